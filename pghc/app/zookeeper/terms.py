"""The primary of each region, decided by consensus: one node of ZooKeeper per region, changed by compare-and-set.

::

    /pghc/regions/us-east/primary       {"node": "us-east-replica-1"}       its version is the epoch of the term

A term lasts until the next one begins. Every term has a primary, and every epoch one term. A deposed primary may not
know of its successor, so the epoch is a fencing token (Burrows, 2006; Kleppmann, 2016): ZooKeeper checks it before an
action in the name of a term that could destroy data, see `Log.report`.
"""

import json
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any, NamedTuple

from kazoo import exceptions as zk
from kazoo.interfaces import IAsyncResult
from kazoo.protocol.states import KazooState

from pghc.app.arguments import remaining
from pghc.app.zookeeper.client import Client
from pghc.errors import Conflict
from pghc.topology import View


class Term(NamedTuple):
    """The period in which ``node`` is a region's primary. Each new term has the next ``epoch``."""

    epoch: int
    node: str


def path(region: str) -> str:
    return f"/pghc/regions/{region}/primary"


def current(client: Client, view: View, region: str, timeout: float = 5.0) -> Term:
    """The region's current term. The first one has the primary that ``view`` knows. Raises kazoo's errors."""
    deadline = time.monotonic() + timeout
    with suppress(zk.NodeExistsError):
        with suppress(zk.NoNodeError):
            return _decode_term(client.get_async(path(region)).get(timeout=timeout))
        data = _encode(view.primary(region))
        client.create_async(path(region), data, makepath=True).get(timeout=remaining(deadline))
    return _decode_term(client.get_async(path(region)).get(timeout=remaining(deadline)))


def succeed(
    client: Client,
    region: str,
    term: Term,
    node: str,
    *,
    unchanged: tuple[str, int] | None = None,
    also: tuple[str, bytes] | None = None,
    timeout: float = 5.0,
) -> Term:
    """Begin the term after ``term``, with ``node``. Raises `Conflict` if another one has begun, and kazoo's errors.

    ``unchanged``: the path of another ZooKeeper node and the version that it must still have. ``also``: a path and the
    content to write there in the same transaction.
    """
    transaction = client.transaction()
    if unchanged:
        transaction.check(*unchanged)
    if also:
        transaction.set_data(*also)
    transaction.set_data(path(region), _encode(node), term.epoch)
    if any(isinstance(result, Exception) for result in transaction.commit_async().get(timeout=timeout)):
        raise Conflict(
            f"{region}: {node} did not become the primary, because another server acted first",
            "Look at `pghc status`, and try again",
        )
    return Term(term.epoch + 1, node)


class Follower:
    """Calls ``changed`` with each new term of a region, on kazoo's threads; woken by a watch."""

    def __init__(self, client: Client, region: str, changed: Callable[[Term], None]) -> None:
        self._client = client
        self._path = path(region)
        self._changed = changed
        client.add_listener(self._on_state)
        self._watch_term()

    def _on_state(self, state: str) -> None:
        """Read and watch the term again after each reconnection."""
        if state == KazooState.CONNECTED:  # a watch may have been lost with the connection
            self._watch_term()

    def _watch_term(self, _event: object = None) -> None:
        if self._client.connected:
            self._client.get_async(self._path, watch=self._watch_term).rawlink(self._on_answer)

    def _on_answer(self, answer: IAsyncResult) -> None:
        """Pass the term that ZooKeeper returned to ``changed``. Ignores a failed read."""
        if answer.exception is None:
            self._changed(_decode_term(answer.get_nowait()))


def _encode(node: str) -> bytes:
    return json.dumps({"node": node}).encode()


def _decode_term(found: Any) -> Term:
    data, stat = found
    return Term(stat.version, json.loads(data)["node"])
