"""Rule 1: numbers that all regions agree on.

A number is a sequential node in ZooKeeper. A quorum of servers has stored the node before its creation returns, so no
number is given out twice. The node holds the name of the primary that owns the number::

    /shop/order/n-0000000000    "us-east"      number 1
    /shop/order/n-0000000001    "ap-south"     number 2
"""

import time
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

from kazoo import exceptions as zk
from kazoo.client import KazooClient
from kazoo.handlers.threading import KazooTimeoutError

from .errors import SetupError

__all__ = ["Owner", "Sequencer"]


class Owner(NamedTuple):
    """The primary that owns a number, and for how many seconds it has owned it."""

    node_id: str
    age: float


class Sequencer:
    """Gives out the numbers 1, 2, 3, ... under ``path``, which must hold nothing else. Safe for many threads.

    Every call raises `TimeoutError` if ZooKeeper does not answer within ``timeout`` seconds.
    """

    def __init__(self, zookeeper: KazooClient, path: str, timeout: float = 10.0) -> None:
        self.zookeeper = zookeeper
        self.path = path
        self._ask(lambda: zookeeper.ensure_path_async(path), timeout)

    def take(self, node_id: str, timeout: float = 10.0) -> int:
        """The next number, now owned by the primary ``node_id``.

        If ZooKeeper's reply is lost, the retry takes another number. The first one stays unused, and rule 4 fills it.
        """
        prefix = f"{self.path}/n-"
        node = self._ask(lambda: self.zookeeper.create_async(prefix, node_id.encode(), sequence=True), timeout)
        return int(node[-10:]) + 1

    def owner(self, number: int, timeout: float = 10.0) -> Owner | None:
        """The owner of ``number``. None if the number is not given out yet, or forgotten."""
        try:
            node_id, stat = self._ask(lambda: self.zookeeper.get_async(self._node(number)), timeout)
        except zk.NoNodeError:
            return None
        return Owner(node_id.decode(), time.time() - stat.created)

    def last(self, timeout: float = 10.0, *, sync: bool = False) -> int:
        """The highest number given out so far. The client's server may lag, unless ``sync`` lets it catch up first."""
        if sync:
            self._ask(lambda: self.zookeeper.sync_async(self.path), timeout)
        stat = self._ask(lambda: self.zookeeper.exists_async(self.path), timeout)
        if stat is None:
            raise SetupError(f"ZooKeeper has lost {self.path}. Nothing was committed. Restore it from a backup.")
        return int(stat.cversion + stat.numChildren) // 2  # (creations + deletions) + (creations - deletions)

    def forget(self, up_to: int, timeout: float = 10.0) -> None:
        """Delete the numbers up to ``up_to``, which must be an entry of the chain. The numbering continues.

        ZooKeeper keeps every node in memory, and an owner is needed only until its entry exists.
        """
        names = self._ask(lambda: self.zookeeper.get_children_async(self.path), timeout)
        old = [f"{self.path}/{name}" for name in names if name.startswith("n-") and int(name[-10:]) < up_to]
        for start in range(0, len(old), 100):  # one by one, each deletion would wait for a quorum
            self._ask(partial(self._delete, old[start : start + 100]), timeout)

    def _delete(self, nodes: list[str]) -> Any:
        deletion = self.zookeeper.transaction()
        for node in nodes:
            deletion.delete(node)
        return deletion.commit_async()

    def _node(self, number: int) -> str:
        return f"{self.path}/n-{number - 1:010d}"

    def _ask(self, send: Callable[[], Any], timeout: float) -> Any:
        """ZooKeeper's reply to a request, which is sent again if the connection breaks."""
        deadline = time.monotonic() + timeout
        while (left := deadline - time.monotonic()) > 0:
            try:
                return send().get(timeout=left)
            except (zk.ConnectionLoss, zk.SessionExpiredError, zk.SessionMovedError, KazooTimeoutError):
                time.sleep(0.05)  # kazoo reconnects meanwhile
            except zk.NoAuthError as error:
                what = f"ZooKeeper denies access to {self.path}"
                raise SetupError(f"{what}. Nothing was committed. Give the client its auth_data.") from error
        raise TimeoutError("ZooKeeper did not answer in time. The client must be started and reach a quorum")
