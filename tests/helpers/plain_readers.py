"""A reader who knows only SQL and MD5, and reads the last entries of every server again and again."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from hashlib import md5
from itertools import pairwise
from types import SimpleNamespace

import psycopg

from pghc.app.direct_connections import open_postgres
from pghc.app.postgres.reader import Primary
from pghc.app.writers.choosing import new_request_id, open_writer
from pghc.cluster.faults.injection import Faults
from tests.helpers.waiting import until

LAST = 30


def holds(rows):
    """Whether these entries follow each other. Fewer than `LAST` must begin at the first."""
    for (number, _, previous), (zk_id, node_id, found) in pairwise(rows if len(rows) == LAST else [(0, "", ""), *rows]):
        if (
            zk_id != number + 1
            or found != md5(f"{zk_id}{node_id}{previous}".encode(), usedforsecurity=False).hexdigest()
        ):
            return False
    return True


@contextmanager
def polling(backend, pause=0.03):
    """Gives the ``count`` of the reads so far, and a list of the ``wrong`` reads."""
    reads, ended = SimpleNamespace(count=0, wrong=[]), threading.Event()

    def poll(region, node):
        while not ended.wait(0.2):
            with suppress(psycopg.OperationalError), open_postgres(backend.view(region).conninfo(node)) as connection:
                while not ended.wait(pause):
                    rows = connection.execute("select * from chain order by zk_id desc limit %s", [LAST]).fetchall()
                    reads.count += 1
                    if not holds(rows[::-1]):
                        reads.wrong.append((node, [row[0] for row in rows]))

    servers = [(region.name, node) for region in backend.topology.regions for node in region.databases]
    with ThreadPoolExecutor(len(servers)) as pool:
        threads = [pool.submit(poll, *server) for server in servers]
        try:
            until("the servers answer", lambda: reads.count >= len(servers), 60)
            yield reads
        finally:
            ended.set()
    for thread in threads:
        thread.result()


def overtake(backend):
    """Let an entry of eu-west reach ap-south before the one of us-east that precedes it."""
    with (
        open_writer("causal", backend.view("us-east")) as alice,
        open_writer("causal", backend.view("eu-west")) as bob,
        Primary(backend.view("eu-west")) as bobs,
        Primary(backend.view("ap-south")) as carols,
        Faults(backend).slow("us-east", "ap-south", 2500),
    ):
        question = alice.append(new_request_id(), 60)
        bobs.reached(question.zk_id, 60)  # otherwise Bob's writer might insert both
        answer = bob.append(new_request_id(), 60)
        carols.reached(answer.zk_id, 60)
