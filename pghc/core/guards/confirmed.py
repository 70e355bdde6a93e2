"""Keeps what the other primaries have confirmed in ZooKeeper, so that a restarted writer need not reach them.

The node lies beside the sequencer's path, because each node below that would use up a number. Its data is JSON, with
one part for ``subscribers.py`` and one for ``sequences.py``. If it is lost, the writers ask again.
"""

import json
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

from kazoo import exceptions as zk

from ..errors import NotCommitted, SetupError
from .primaries import Primaries
from .requests import ask
from .stalls import log
from .timers import heartbeat

#: ZooKeeper ends a connection that sends a megabyte.
MOST_BYTES = 900_000
#: Below any sensible ``idle_timeout``.
HEARTBEAT_SECONDS = 0.05

#: No node has this version.
_UNREADABLE = -2

Part = dict[str, Any]


def path_beside(sequencer_path: str) -> str:
    return sequencer_path.rstrip("/") + ".confirmed"


def read(primaries: Primaries, name: str) -> Part:
    """The part ``name``. It is empty if nothing is stored, or the client may not read it."""
    part: Part = _load(primaries)[0].get(name, {})
    return part


def update(primaries: Primaries, name: str, change: Callable[[Part], Part]) -> bool:
    """Replace the part ``name`` with ``change(part)``, which runs again if another writer was first.

    Returns False if ZooKeeper refuses to store it.
    """
    zookeeper, path = primaries.sequencer.zookeeper, path_beside(primaries.sequencer.path)
    while True:
        stored, version = _load(primaries)
        data = json.dumps(stored | {name: change(stored.get(name, {}))}, separators=(",", ":")).encode()
        if not primaries.sequencer.path.strip("/"):
            return _not_stored(primaries, path, "nothing lies beside the root, so use another path for the sequencer")
        if len(data) > MOST_BYTES:
            return _not_stored(primaries, path, "it would be too large")
        try:
            if version is None:
                _request(primaries, partial(zookeeper.create_async, path, data))
            else:
                _request(primaries, partial(zookeeper.set_async, path, data, version))
        except zk.BadVersionError, zk.NodeExistsError:
            if version == _UNREADABLE:
                return _not_stored(primaries, path, "the client may not read it")
        except SetupError:
            return _not_stored(primaries, path, "the client may not write it")
        else:
            return True


def _load(primaries: Primaries) -> tuple[dict[str, Part], int | None]:
    """All parts, and the node's version, which is None if the node does not exist."""
    path = path_beside(primaries.sequencer.path)
    try:
        data, stat = _request(primaries, partial(primaries.sequencer.zookeeper.get_async, path))
    except zk.NoNodeError:
        return {}, None
    except SetupError:
        return {}, _UNREADABLE
    return json.loads(data or b"{}"), stat.version


def _request(primaries: Primaries, send: Callable[[], Any]) -> Any:
    sequencer = primaries.sequencer
    return ask(sequencer.zookeeper, path_beside(sequencer.path), send, primaries.deadline - time.monotonic())


def _not_stored(primaries: Primaries, path: str, why: str) -> bool:
    message = "%s could not update %s in ZooKeeper, because %s. After a restart, it must ask the other primaries again."
    log.warning(message, primaries.node_id, path, why)
    return False


@contextmanager
def asking_in_block(primaries: Primaries) -> Iterator[None]:
    """Surrounds questions to other servers while the transaction is open, which must not count as idle meanwhile."""
    try:
        with heartbeat(primaries.db, HEARTBEAT_SECONDS):
            yield
    except TimeoutError as error:
        raise NotCommitted(f"{primaries.node_id}: {error}. Nothing was committed. Retry later.") from error
