"""An application server beside one primary, to which the other regions forward whole requests.

A request is one line of text, and costs one round trip. The server runs its statements one by one on a pool of local
connections, and answers after the commit. It has its own process, and the lab's proxy gives each region its delay.
"""

import asyncio
import multiprocessing
import signal
import socket
import socketserver
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from multiprocessing.connection import Connection as Pipe
from typing import Any

from psycopg_pool import ConnectionPool

from pghc.cluster.links import Wan
from pghc.core.support.opening import Connection
from pghc.lab.database import Database
from pghc.topology import Address, Topology

#: The application's code. It gets a connection in a transaction, and the number that the client has sent.
Transaction = Callable[[Connection, int], None]

POOL_SIZE = 8
TIMEOUT_SECONDS = 120
_COMMITTED = b"committed\n"


@contextmanager
def application_server(db: Database, topology: Topology, transaction: Transaction) -> Iterator[dict[str, Address]]:
    """Serves ``transaction`` in the central region. Gives the address that each region dials."""
    context = multiprocessing.get_context("spawn")
    ours, theirs = context.Pipe()
    server = context.Process(target=_serve, args=(theirs, db.conninfo(topology.central), topology, transaction))
    server.start()
    theirs.close()
    try:
        if not ours.poll(TIMEOUT_SECONDS):
            raise SystemExit(f"The application server did not start within {TIMEOUT_SECONDS} s.")
        yield ours.recv()
    finally:
        server.kill()
        server.join(TIMEOUT_SECONDS)
        ours.close()


@contextmanager
def client(address: Address) -> Iterator[Callable[[int], None]]:
    """Gives a function that forwards one request on a kept connection, and returns once it has committed."""
    with (
        socket.create_connection((address.host, address.port), TIMEOUT_SECONDS) as line,
        line.makefile("rb") as answers,
    ):

        def forward(number: int) -> None:
            line.sendall(b"%d\n" % number)
            if answers.readline() != _COMMITTED:
                raise ConnectionError("The application server has failed, and the request may have committed.")

        yield forward


class _ThreadPerClient(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 1024


def _serve(parent: Pipe, conninfo: dict[str, Any], topology: Topology, transaction: Transaction) -> None:
    class Requests(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            for request in self.rfile:
                with pool.connection(TIMEOUT_SECONDS) as connection:  # commits at the end
                    transaction(connection, int(request))
                self.wfile.write(_COMMITTED)

    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the parent ends this process
    with (
        ConnectionPool(kwargs=conninfo, min_size=POOL_SIZE, open=True) as pool,
        _ThreadPerClient(("127.0.0.1", 0), Requests) as server,
    ):
        pool.wait(TIMEOUT_SECONDS)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        asyncio.run(_delay_links(parent, topology, Address("127.0.0.1", server.server_address[1])))


async def _delay_links(parent: Pipe, topology: Topology, server: Address) -> None:
    """Send the parent each region's address, and carry the requests until the parent has gone."""
    wan = Wan(topology)
    addresses = {topology.central: server}
    beside = topology.region(topology.central).databases[0]
    for region in set(topology.names) - {topology.central}:
        addresses[region] = await wan.listen(region, beside, "application", server)
    parent.send(addresses)
    await asyncio.to_thread(parent.poll, None)
    wan.close()
