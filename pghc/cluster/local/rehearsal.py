"""Runs a ZooKeeper server for a moment, to learn which Java classes the servers of a cluster need."""

from __future__ import annotations

import socket
import subprocess
import time
from contextlib import suppress
from pathlib import Path

from kazoo.exceptions import KazooException
from kazoo.handlers.threading import KazooTimeoutError
from kazoo.security import make_digest_acl

from pghc.cluster.settings import JVM, JVM_ENVIRONMENT, JVM_NO_TLS, ZOOKEEPER, ZOOKEEPER_MAIN
from pghc.cluster.surroundings import environment
from pghc.zookeeper import Client

OPTIONS = (*JVM, *JVM_NO_TLS)

#: Seconds for the server to start, and for each of its answers.
START, ANSWER = 60.0, 10.0

#: A script that runs its arguments, and ends them when its input ends. That also happens if this process is killed.
_UNTIL_INPUT_ENDS = 'exec 3<&0; (read -r _ <&3; kill 0) & exec "$@"'


def list_classes(java: list[str], names: Path) -> None:
    """Write the names of the classes to the file ``names``. If the server fails, some or all are missing."""
    election, port = _free_ports()
    settings = ZOOKEEPER | {"dataDir": "./.", "server.1": f"127.0.0.1:0:{election};127.0.0.1:{port}"}
    (names.parent / "zoo.cfg").write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
    (names.parent / "myid").write_text("1")
    command = [*java, *OPTIONS, f"-XX:DumpLoadedClassList={names}", ZOOKEEPER_MAIN, "zoo.cfg"]
    with subprocess.Popen(
        ["/bin/sh", "-c", _UNTIL_INPUT_ENDS, "sh", *command],
        cwd=names.parent,
        env=environment() | JVM_ENVIRONMENT,
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
    ) as server:
        try:
            deadline = time.monotonic() + START
            while server.poll() is None and time.monotonic() < deadline:
                if b"Mode: " in _ask(port, b"srvr"):
                    _use(port)
                    break
                time.sleep(0.05)
            with suppress(subprocess.TimeoutExpired):
                server.communicate(timeout=ANSWER)  # closes the input; Java completes the list when it exits
        finally:
            server.kill()


def _free_ports() -> tuple[int, int]:
    with socket.create_server(("127.0.0.1", 0)) as one, socket.create_server(("127.0.0.1", 0)) as other:
        return one.getsockname()[1], other.getsockname()[1]


def _ask(port: int, word: bytes) -> bytes:
    """The answer to a four-letter word; empty if there is none."""
    with suppress(OSError), socket.create_connection(("127.0.0.1", port), ANSWER) as connection:
        connection.sendall(word)
        with connection.makefile("rb") as answer:
            return answer.read()
    return b""


def _use(port: int) -> None:
    """Send each kind of request that a writer sends."""
    access = [make_digest_acl("a", "b", all=True)]
    client = Client(hosts=f"127.0.0.1:{port}", auth_data=[("digest", "a:b")], default_acl=access)
    try:
        with suppress(KazooException, KazooTimeoutError):
            client.start(ANSWER)
            client.get_children_async("/", watch=lambda _: None)
            both = client.transaction()
            both.create("/a", ephemeral=True)
            both.set_data("/a", b"")
            both.commit_async()
            client.get_async("/a").get(timeout=ANSWER)
            _ask(port, b"mntr")
    finally:
        client.end()
