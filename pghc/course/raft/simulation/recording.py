"""A world that records each call of a server. Only a failed run is played in it, so a green check pays nothing."""

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

from pghc.course.checking.captured_prints import new_case, printed
from pghc.course.raft.simulation.judge import Broken
from pghc.course.raft.simulation.world import World
from pghc.course.raft.state import copy_attributes

Message = dict[str, Any]
#: The old value of a new attribute, and the new value of one that is gone.
UNSET = ...


@dataclass
class ServerCall:
    """The record of one call of a server, with its cause and its effects.

    ``step`` counts from 1, and is 0 for the first start. ``event``: "start", "restart", "alarm" or "message".

    ``changed``: each attribute's old and new value. ``saved``: the last value that went to the disk, if the disk has
    changed. ``is_saved_late``: only after the last message. ``sent``: each receiver and message. ``time``: on the
    server's clock. ``has_raised``: the call has not ended normally.
    """

    step: int
    server: str
    event: str
    sender: str | None = None
    message: Message | None = None
    changed: dict[str, tuple[object, object]] = field(default_factory=dict)
    loaded: object = None
    saved: object = None
    is_saved_late: bool = False
    sent: list[tuple[str, Message]] = field(default_factory=list)
    printed: str = ""
    time: float = 0.0
    has_raised: bool = False


class RecordingWorld(World):
    """A world that records each call of a server as a `ServerCall`.

    ``record`` gets each call with its server, also one that fails. ``finds_changes`` takes most of the time.
    """

    def __init__(
        self, record: Callable[[ServerCall, Any], None], *arguments: Any, finds_changes: bool = True, **options: Any
    ) -> None:
        self._finds_changes = finds_changes
        self._record = record
        self._step = 0
        self._sent: list[tuple[str, Message]] = []
        self._attributes: dict[str, dict[str, object]] = {}
        super().__init__(*arguments, **options)

    def begin_step(self) -> None:
        self._step += 1
        super().begin_step()

    def restart(self, name: str) -> None:
        call = ServerCall(self._step, name, "restart" if self._step else "start")
        call.loaded = json.loads(self._saved_before_sending[name])
        with self._recorded(call, self._saved_before_sending[name]):
            super().restart(name)

    def ring(self, name: str) -> None:
        """Let a server's timeout expire, and record the call."""
        with self._recorded(ServerCall(self._step, name, "alarm"), self._disks[name].text):
            super().ring(name)

    def _arrive(self, sender: str, receiver: str, message: Message) -> None:
        call = ServerCall(self._step, receiver, "message", sender, _copy(message))
        with self._recorded(call, self._disks[receiver].text):
            super()._arrive(sender, receiver, message)

    def _send(self, sender: str, receiver: str, message: Message) -> None:
        super()._send(sender, receiver, message)
        self._sent.append((receiver, _copy({**message})))

    @contextmanager
    def _recorded(self, call: ServerCall, old_disk: str) -> Iterator[None]:
        """Fill ``call`` with the effects of the block, and pass it to ``record``, even if the block fails."""
        name = call.server
        self._sent = call.sent
        new_case()
        try:
            yield
        except BaseException as error:
            call.has_raised = not isinstance(error, Broken)
            raise
        finally:
            call.time = self._times[name]
            call.printed = printed()
            disk = self._disks[name].text
            if disk != old_disk:
                call.saved = json.loads(disk)
                call.is_saved_late = bool(call.sent) and disk != self._saved_before_sending[name]
            server = self.servers.get(name)  # None if its constructor has failed
            if self._finds_changes:
                attributes = copy_attributes(server)
                call.changed = _changes(self._attributes.get(name, {}), attributes)
                self._attributes[name] = attributes
            self._record(call, server)


def _changes(old: dict[str, object], new: dict[str, object]) -> dict[str, tuple[object, object]]:
    changes = {}
    for name in old | new:
        before, after = old.get(name, UNSET), new.get(name, UNSET)
        if before != after:
            changes[name] = (before, after)
    return changes


def _copy(message: Message) -> Message:
    """A copy of the message through JSON, as it is on a link."""
    return dict(json.loads(json.dumps(message)))
