"""Released attributes that today's classes do without. `table.ATTRIBUTES` lists them, and `finder` adds them.

The checks behind ``alone`` and ``before_taking`` are in subclasses today (`pghc.plumbing.guards`), so setting one of
these hooks turns its object into an instance of the subclass.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from pghc.chain import Row
from pghc.plumbing.guards import CheckedSequencer, LoneStore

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


def _before_taking(sequencer: object) -> Callable[[float], object]:
    return sequencer._guard if isinstance(sequencer, CheckedSequencer) else lambda _: None


def _set_before_taking(sequencer: Any, check: Callable[[float], object]) -> None:
    sequencer._guard = check
    _add_guard(sequencer, CheckedSequencer)


def _as_one(attribute: str) -> property:
    """A single hook that stands for the list of checks in ``attribute``."""

    def get(target: object) -> Callable[[Any], None]:
        checks = list(getattr(target, attribute))  # as they are now, because a new check may call the result

        def call_all(argument: object) -> None:
            for check in checks:
                check(argument)

        return call_all

    return property(get, lambda target, check: setattr(target, attribute, [check]))


alone = property(_is_alone, _set_alone)
check_chain = _as_one("_checks")
before_taking = property(_before_taking, _set_before_taking)
allowed = _as_one("_conditions")
writer = property(lambda causal: causal)  # the object that has ``write``
