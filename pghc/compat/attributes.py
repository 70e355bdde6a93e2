"""Released attributes that today's classes do without. `table.ATTRIBUTES` lists them, and `finder` adds them.

Three were hooks of every `Store` or `Sequencer`. Today each check has a subclass in `pghc.plumbing.guards`, so setting
a hook turns its object into an instance of the subclass.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from pghc.chain import Row
from pghc.plumbing.guards import CheckedSequencer, CheckedStore, LoneStore
from pghc.plumbing.queue import Condition, Queued

__all__ = ["allowed", "alone", "before_taking", "check_chain", "writer"]


class _OptionallyLoneStore(LoneStore):
    _alone: bool

    def insert(self, row: Row, request_id: str, chain: int, timeout: float | None = None) -> None:
        insert = super().insert if self._alone else super(LoneStore, self).insert
        insert(row, request_id, chain, timeout)


def _add_guard(target: object, guard: type) -> None:
    """Make ``target`` an instance of ``guard``. The overrides of its class still come first."""
    kind = type(target)
    if not issubclass(kind, guard):
        target.__class__ = guard if issubclass(guard, kind) else type(kind.__name__, (kind, guard), {})


def _is_alone(store: Any) -> bool:
    return store._alone if isinstance(store, _OptionallyLoneStore) else isinstance(store, LoneStore)


def _set_alone(store: Any, value: bool) -> None:
    store._alone = value
    store._free = None
    _add_guard(store, _OptionallyLoneStore)


def _check_of(guard: type[CheckedStore | CheckedSequencer]) -> property:
    """The check that ``guard`` calls. An object without that guard refuses nothing."""

    def get(target: object) -> Callable[[Any], object]:
        return target._guard if isinstance(target, guard) else lambda _: None

    def replace(target: Any, check: Callable[[Any], object]) -> None:
        target._guard = check
        _add_guard(target, guard)

    return property(get, replace)


def _all_conditions(queue: Queued) -> Condition:
    conditions = list(queue._conditions)  # as they are now, because a new condition may call the result

    def check(timeout: float) -> None:
        for condition in conditions:
            condition(timeout)

    return check


def _replace_conditions(queue: Queued, condition: Condition) -> None:
    queue._conditions = [condition]


alone = property(_is_alone, _set_alone)
check_chain = _check_of(CheckedStore)
before_taking = _check_of(CheckedSequencer)
allowed = property(_all_conditions, _replace_conditions)
writer = property(lambda causal: causal)  # the object that has ``write``
