"""An API node as a process whose servers are all away: how it treats odd clients, and how it ends."""

import json
import os
import random
import re
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from tests.unit.app.api.test_requests import VIEW

# The limit of a request is one second here, beside the timeout of an append
NODE = """import runpy, sys, pghc.app.api.server as process
process.VERIFY, process.GRACE = 0, 1
runpy.run_module("pghc.app.api", run_name="__main__")"""
HEAD = b"Host: localhost\r\nConnection: close\r\n"


class Node:
    def __init__(self, orders: Path) -> None:
        self.process = subprocess.Popen(
            [sys.executable, "-c", NODE, str(orders)],
            stderr=subprocess.PIPE,
            text=True,
            env=os.environ | {"PGHC_API_APPEND_SECONDS": "3"},
        )
        assert self.process.stderr
        self.log: list[str] = []
        self.port = next(json.loads(line)["port"] for line in self.process.stderr if '"listening"' in line)
        threading.Thread(target=self.log.extend, args=(self.process.stderr,), daemon=True).start()

    def exchange(self, data: bytes) -> bytes:
        """The answer to these bytes, up to the end of the connection."""
        received = b""
        with socket.create_connection(("127.0.0.1", self.port), timeout=60) as connection:
            with suppress(OSError):  # the node may refuse and close before it has everything
                connection.sendall(data)
            with suppress(ConnectionError):
                while chunk := connection.recv(65536):
                    received += chunk
        return received

    def status(self, data: bytes) -> int:
        found = re.match(rb"HTTP/1\.1 (\d+) ", self.exchange(data))
        assert found, data[:100]
        return int(found[1])


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    orders = tmp_path_factory.mktemp("node") / "orders.json"
    orders.write_text(json.dumps({"view": VIEW.to_dict(), "host": "127.0.0.1", "port": 0}))
    node = Node(orders)
    yield node
    node.process.kill()
    node.process.wait()


def test_a_request_with_a_body_or_a_large_head_is_refused(node: Node) -> None:
    assert node.exchange(b"GET /ping HTTP/1.1\r\n" + HEAD + b"\r\n").endswith(b"\r\n\r\npong")
    assert node.status(b"POST /chain HTTP/1.1\r\n" + HEAD + b"Content-Length: 2\r\n\r\n{}") == 413
    chunked = b"Transfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n"
    assert node.status(b"POST /chain HTTP/1.1\r\n" + HEAD + chunked) == 413
    assert node.status(b"GET / HTTP/1.1\r\nX: " + b"y" * 20_000) == 431


def test_random_bytes_and_headers_never_make_a_node_fail(node: Node) -> None:
    dice = random.Random(20)
    names = b"Authorization Origin Idempotency-Key PGHC-Position Accept Cookie Range If-Match Host".split()
    alphabets = [bytes(range(32, 127)), b"0123456789-", b'"\\;,= \t', bytes(range(128, 256))]
    for _ in range(60):
        value = bytes(dice.choices(dice.choice(alphabets), k=dice.choice([0, 1, 20, 500])))
        request = b"GET /cluster/config HTTP/1.1\r\n%s%s: %s\r\n\r\n" % (HEAD, dice.choice(names), value)
        assert node.status(request) in (200, 400, 403)
        assert node.status(b"\x00" + dice.randbytes(dice.choice([1, 200, 5000])) + b"\r\n\r\n") in (400, 431)
    assert not [line for line in node.log if "exception" in line]


def test_a_client_that_never_ends_its_request_loses_its_connection(node: Node) -> None:
    assert node.exchange(b"GET /ping HTTP/1.1\r\nHost: local") == b""


def test_an_open_append_is_answered_when_the_node_is_told_to_end(node: Node) -> None:
    answers: list[bytes] = []
    request = b"POST /chain HTTP/1.1\r\n" + HEAD + b"\r\n"
    asking = threading.Thread(target=lambda: answers.append(node.exchange(request)))
    asking.start()
    asking.join(0.5)
    node.process.send_signal(signal.SIGTERM)
    assert node.process.wait(30) == 0
    asking.join()
    document = json.loads(answers[0].partition(b"\r\n\r\n")[2])
    assert document["outcome"] in ("definite", "indefinite")
    assert document["request_id"]
