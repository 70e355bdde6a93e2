"""Runs a ZooKeeper server for a moment, to learn which Java classes the servers of a cluster need."""

from __future__ import annotations

import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from kazoo.exceptions import KazooException
from kazoo.handlers.threading import KazooTimeoutError
from kazoo.security import make_digest_acl

from pghc.cluster.probes import ask_zookeeper, within
from pghc.cluster.settings import JVM, JVM_ENVIRONMENT, JVM_NO_TLS, ZOOKEEPER, ZOOKEEPER_MAIN
from pghc.cluster.surroundings import environment
from pghc.topology import Address
from pghc.zookeeper import Client

OPTIONS = (*JVM, *JVM_NO_TLS)

#: Seconds for the server to start or to end, and for each of its answers.
START, ANSWER = 60.0, 10.0

#: A script that runs its arguments, and ends them when its input ends. That also happens if this process is killed.
_UNTIL_INPUT_ENDS = 'exec 3<&0; (read -r _ <&3; kill 0) & exec "$@"'


@contextmanager
def owned(command: list[str], directory: Path) -> Iterator[subprocess.Popen[bytes]]:
    """A process that ends with the block, or with this process."""
    with subprocess.Popen(
        ["/bin/sh", "-c", _UNTIL_INPUT_ENDS, "sh", *command],
        cwd=directory,
        env=environment() | JVM_ENVIRONMENT,
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
    ) as process:
        try:
            yield process
        finally:
            process.kill()


def list_classes(java: list[str], names: Path) -> bool:
    """Write the names of the classes to the file ``names``. Returns whether the list is complete."""
    election, port = _free_ports()
    settings = ZOOKEEPER | {"dataDir": "./.", "server.1": f"127.0.0.1:0:{election};127.0.0.1:{port}"}
    (names.parent / "zoo.cfg").write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
    (names.parent / "myid").write_text("1")
    command = [*java, *OPTIONS, f"-XX:DumpLoadedClassList={names}", ZOOKEEPER_MAIN, "zoo.cfg"]
    with owned(command, names.parent) as server:
        deadline = time.monotonic() + START
        while "Mode: " not in _ask(port, "srvr"):
            if server.poll() is not None or time.monotonic() > deadline:
                return False
            time.sleep(0.05)
        try:
            _use(port)
            server.communicate(timeout=START)  # closes the input; Java completes the list when it exits
        except (KazooException, KazooTimeoutError, subprocess.TimeoutExpired):
            return False
    return True


def _free_ports() -> tuple[int, int]:
    with socket.create_server(("127.0.0.1", 0)) as one, socket.create_server(("127.0.0.1", 0)) as other:
        return one.getsockname()[1], other.getsockname()[1]


def _ask(port: int, word: str) -> str:
    """The answer to a four-letter word; empty if there is none."""
    with suppress(OSError):
        return within(ANSWER, ask_zookeeper(Address("127.0.0.1", port), word))
    return ""


def _use(port: int) -> None:
    """Send each kind of request that a writer sends. Raises kazoo's errors."""
    access = [make_digest_acl("a", "b", all=True)]
    client = Client(hosts=f"127.0.0.1:{port}", auth_data=[("digest", "a:b")], default_acl=access)
    try:
        client.start(ANSWER)
        client.get_children_async("/", watch=lambda _: None)
        both = client.transaction()
        both.create("/a", ephemeral=True)
        both.set_data("/a", b"")
        both.commit_async()
        client.get_async("/a").get(timeout=ANSWER)
        _ask(port, "mntr")
    finally:
        client.end()
