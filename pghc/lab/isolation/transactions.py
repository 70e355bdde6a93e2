"""The record of one transaction, also in words."""

from collections.abc import Hashable, Mapping, Sequence
from typing import Literal, NamedTuple

from pghc.lab.consistency.outcomes import Outcome

Values = Mapping[Hashable, Hashable]

_ITEMS_SHOWN, _LETTERS_SHOWN, _STEPS_SHOWN = 8, 30, 6


class Step(NamedTuple):
    """One thing that a transaction did. A read of a list has a tuple as its value, and one of an absent key None."""

    op: Literal["read", "write", "append"]
    key: Hashable
    value: Hashable

    def __str__(self) -> str:
        if self.op == "append":
            return f"appended {shown(self.value)} to {shown_key(self.key)}"
        return f"{'read' if self.op == 'read' else 'wrote'} {shown_key(self.key)} = {shown(self.value)}"

    @property
    def as_noun(self) -> str:
        """A write or an append as a phrase, such as "write n = 1"."""
        if self.op == "append":
            return f"append of {shown(self.value)} to {shown_key(self.key)}"
        return f"write {shown_key(self.key)} = {shown(self.value)}"

    @property
    def size(self) -> int:
        """The number of values in it."""
        return len(self.value) if isinstance(self.value, tuple) else 1


class Transaction(NamedTuple):
    """The record of one transaction of a process. ``invoked`` and ``answered`` are nanoseconds of one clock.

    ``steps``: triples of "read", "write" or "append", a key and a value, in the order in which they happened.
    ``outcome``: "committed", "failed" or "unknown". For the last, ``answered`` is None. ``error``: why it is not known
    to have committed. ``final``: whether it is a final read, as in `TransactionHistory.transaction`.
    ``abandoned``: when the client stopped waiting for an unknown outcome. Only the timeline uses it.
    """

    process: str
    steps: tuple[Step, ...]
    invoked: int
    answered: int | None
    outcome: Outcome = "committed"
    error: str = ""
    final: bool = False
    abandoned: int | None = None

    def __str__(self) -> str:
        return f"{self.process} {', '.join(in_words(self.steps)) or 'did nothing'}"


def in_words(steps: Sequence[Step]) -> list[str]:
    """A phrase for each step. Of many, the middle ones are only counted."""
    if len(steps) <= _STEPS_SHOWN:
        return list(map(str, steps))
    return [*map(str, steps[:3]), f"… {len(steps) - 5:,} more …", *map(str, steps[-2:])]


def hidden_differences(steps: Sequence[Step]) -> list[str]:
    """A sentence for each two values of a key that `shown` shortens so much that it may hide where they differ."""
    first: dict[Hashable, Hashable] = {}
    found = []
    for _, key, value in steps:
        other = first.setdefault(key, value) if "…" in shown(value) else value
        if other != value and (shown(other) == shown(value) or _are_forks(other, value)):
            one, two = str(other), str(value)
            place = next((place for place, (a, b) in enumerate(zip(one, two, strict=False)) if a != b), len(one))
            around = slice(max(0, place - 8), place + 8)
            found.append(f"Two values of {shown_key(key)} first differ in “…{one[around]}…” and “…{two[around]}…”")
    return found


def _are_forks(one: Hashable, other: Hashable) -> bool:
    """Whether both are long lists, and neither begins with the other."""
    if not (isinstance(one, tuple) and isinstance(other, tuple)):
        return False
    return len(one) > _ITEMS_SHOWN and one[: len(other)] != other[: len(one)]


def shown(value: object) -> str:
    """A value in a few letters. Of a long list, these are its ends."""
    if isinstance(value, tuple):
        if len(value) <= _ITEMS_SHOWN:
            return f"[{', '.join(map(shown, value))}]"
        return f"[{shown(value[0])}, … {len(value) - 3:,} more …, {shown(value[-2])}, {shown(value[-1])}]"
    return _short(repr(value) if isinstance(value, str) else str(value))


def shown_key(key: object) -> str:
    return _short(str(key))


def _short(text: str) -> str:
    """Of a long text, both ends, because ids may differ at either."""
    return text if len(text) <= _LETTERS_SHOWN else f"{text[:7]}…{text[-7:]}"
