"""Turns a history of the chain into the operations that `pghc.verify.promises` judges."""

from __future__ import annotations

from collections.abc import Iterable

from pghc.chain import Row
from pghc.errors import BadInput
from pghc.verify.history import Event, Read
from pghc.verify.promises import Operation

__all__ = ["operations_of"]


def operations_of(events: Iterable[Event]) -> list[Operation]:
    """The operations in a history of the chain, ordered by invocation. Appends get letters in this order.

    Entries that were read before the first append belong to an earlier run and are left out. So are requests that
    failed for certain. Reads must return all later entries. Raises `BadInput` if a read returned an entry that may
    belong to an append without an answer.
    """
    happened = [event for event in events if event.type != "final"]
    appends = _appends(happened)
    names = {request: _letter(n) for n, request in enumerate(appends)}
    start = next((n for n, event in enumerate(happened) if event.op == "append"), len(happened))
    told = [event.value.watermark for event in happened[:start] if isinstance(event.value, Read)]
    inherited = max(told, default=0)
    name_of: dict[Row, str] = {}
    found = []
    for request, attempts in appends.items():
        answers = [event for event in attempts if event.type == "ok"]
        refused = sum(event.type == "fail" for event in attempts)
        invocations = [event for event in attempts if event.type == "invoke"]
        if not answers and refused == len(invocations):
            continue
        answered = min((event.time for event in answers), default=None)
        name_of |= {event.value: names[request] for event in answers}
        found.append(Operation(attempts[0].process, "append", (names[request],), attempts[0].time, answered))
    pending = any(each.answered is None for each in found)
    invoked: dict[str, int] = {}
    for event in happened[start:]:
        if event.op == "append":
            continue
        if event.type == "invoke":
            invoked[event.process] = event.time
        elif isinstance(event.value, Read) and event.process in invoked:
            rows = [row for row in event.value.rows if row.zk_id > inherited]
            if pending and (strange := next((row for row in rows if row not in name_of), None)):
                what = f"{event.process} read entry {strange.zk_id}, which no acknowledged append of this history made"
                raise BadInput(what, "It may belong to an append without an answer. The history does not show which.")
            values = tuple(name_of.get(row, f"entry {row.zk_id} of {row.node_id}") for row in rows)
            found.append(Operation(event.process, "read", values, invoked.pop(event.process), event.time))
    return sorted(found, key=lambda each: each.invoked)


def _appends(events: Iterable[Event]) -> dict[str, list[Event]]:
    """The events of each append, by request, in the order of their first invocations."""
    found: dict[str, list[Event]] = {}
    for event in events:
        if event.op == "append" and event.request_id is not None:
            found.setdefault(event.request_id, []).append(event)
    return found


def _letter(number: int) -> str:
    """a, b, c, ... and after z: a2, b2, ..."""
    turn, letter = divmod(number, 26)
    return f"{chr(ord('a') + letter)}{turn + 1 if turn else ''}"
