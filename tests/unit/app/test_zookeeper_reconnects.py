"""A client of ZooKeeper keeps its timeouts during a long outage."""

import socket
from concurrent.futures import ThreadPoolExecutor

import pytest
from kazoo.exceptions import ConnectionLoss
from kazoo.protocol.states import KeeperState

from pghc.app.zookeeper.client import Client


def test_no_request_blocks_while_the_client_reconnects():
    client = Client()  # never started: this is its state during an outage, when no thread reads the socket
    client._state = KeeperState.CONNECTING
    unread, client._connection._write_sock = socket.socketpair()
    with ThreadPoolExecutor(1) as pool, unread, client._connection._write_sock:
        answers = pool.submit(lambda: [client.exists_async("/") for _ in range(20_000)]).result(60)
    assert not answers[0].ready()
    with pytest.raises(ConnectionLoss):
        answers[-1].get(timeout=0)
