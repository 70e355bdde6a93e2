"""The clients of one region in `benchmarks.transfers`.

The first line of input is the job. Each further line is an order, "WHAT WHEN SECONDS". The output names each transfer
with its outcome so far. The process ends with its input.

Of PGHC, it imports only the core, so that it also runs on an earlier version.
"""

import ctypes
import json
import logging
import os
import random
import signal
import socket
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any, TypedDict
from uuid import uuid4

import psutil
import psycopg
from kazoo.client import KazooClient
from kazoo.handlers.threading import KazooTimeoutError
from kazoo.security import make_digest_acl

from pghc import core

CLIENTS = 2
CLIENTS_OF_BATCHES = 6


class Job(TypedDict):
    """``primaries``: psycopg's arguments for each region. ``path``: the sequencer's, in ZooKeeper."""

    region: str
    primaries: dict[str, dict[str, Any]]
    zookeeper_hosts: str
    zookeeper_user: str
    zookeeper_password: str
    path: str
    batches: bool


class Teller:
    def __init__(self, job: Job) -> None:
        def dial(region: str) -> psycopg.Connection:
            return psycopg.connect(**job["primaries"][region])

        user, password = job["zookeeper_user"], job["zookeeper_password"]
        self.zookeeper = KazooClient(  # the client of docs/core/index.md, with the lab's password
            job["zookeeper_hosts"],
            connection_retry={"max_tries": -1, "max_delay": 1},
            randomize_hosts=False,
            auth_data=[("digest", f"{user}:{password}")],
            default_acl=[make_digest_acl(user, password, all=True)],
        )
        self.zookeeper.start(60)
        sequencer = core.Sequencer(self.zookeeper, job["path"], timeout=60)
        writer_class = core.BatchWriter if job["batches"] else core.Writer
        self.writer = writer_class(sequencer, job["region"], dial, timeout=6, idle_timeout=2, local=[])
        self.orders: dict[str, tuple[str, float]] = {}  # by the step at which they happen

    def work(self, ended: threading.Event) -> None:
        dice = random.Random()  # noqa: S311 (no secrets)
        while not ended.is_set():
            transfer = str(uuid4())
            source, target = dice.sample(range(1, 5), 2)
            report(transfer, "unknown")
            try:
                self.transfer(transfer, source, target, dice.randint(1, 60))
            except psycopg.errors.CheckViolation:
                report(transfer, "overdraft")
            except core.NotCommitted:
                report(transfer, "refused")
                time.sleep(0.2)
            except core.MaybeCommitted:
                pass
            else:
                report(transfer, "acknowledged")

    def transfer(self, transfer: str, source: int, target: int, amount: int) -> None:
        """Read, then write: without one order, updates would be lost."""
        self.step("before")
        with self.writer.transaction() as db:
            balances = dict(db.execute("select id, balance from account").fetchall())
            db.execute("insert into transfer values (%s, %s, %s, %s)", [transfer, source, target, amount])
            db.execute("update account set balance = %s where id = %s", [balances[target] + amount, target])
            self.step("inside")
            db.execute("update account set balance = %s where id = %s", [balances[source] - amount, source])

    def step(self, name: str) -> None:
        what, seconds = self.orders.pop(name, ("", 0.0))
        if what == "die":
            os.kill(os.getpid(), signal.SIGKILL)
        elif what == "pause":
            ctypes.PyDLL(None).poll(None, 0, int(1000 * seconds))  # holds the interpreter's lock, so all threads stop
        elif what == "disconnect":  # while the request for a number is on its way
            threading.Timer(0.06, self.hang_up).start()

    def hang_up(self) -> None:
        """Shut this process's connection to ZooKeeper, as a network fault would."""
        ports = {port for _, port in self.zookeeper.hosts}
        for line in psutil.Process().net_connections("tcp"):
            if ports.intersection(line.raddr[1:]):
                with suppress(OSError), socket.fromfd(line.fd, line.family, line.type) as copy:
                    copy.shutdown(socket.SHUT_RDWR)


def report(transfer: str, outcome: str) -> None:
    os.write(sys.stdout.fileno(), f"{transfer} {outcome}\n".encode())


def main() -> None:
    logging.getLogger("kazoo").setLevel(logging.CRITICAL)  # it warns at every reconnection
    logging.getLogger("pghc.core.stalls").setLevel(logging.ERROR)  # the stalls are intended
    job: Job = json.loads(sys.stdin.readline())
    try:
        teller = Teller(job)
    except KazooTimeoutError, TimeoutError:  # no quorum: the next process tries again
        return
    ended = threading.Event()
    count = CLIENTS_OF_BATCHES if job["batches"] else CLIENTS
    with ThreadPoolExecutor(count) as pool:
        clients = [pool.submit(teller.work, ended) for _ in range(count)]
        for line in sys.stdin:
            what, when, seconds = line.split()
            if what == "end":
                break
            teller.orders[when] = what, float(seconds)
            teller.step("now")
        ended.set()
    teller.zookeeper.stop()
    for client in clients:
        client.result()


if __name__ == "__main__":
    main()
