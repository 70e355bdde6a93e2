"""Logical clocks, computed from the regions' journals: which write happened before which, and which clock shows it.

A *journal* lists what one region did, in its own order. Each step is a write in this region or the receipt of a write
from another one. Only writes get a stamp. All functions here are pure.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import combinations
from typing import Any, NamedTuple

from pghc.errors import BadInput
from pghc.verify.clocks import join, precedes

__all__ = ["Journals", "Judged", "Step", "judged", "lamport", "links", "pasts", "vectors"]


class Step(NamedTuple):
    """A region wrote ``name`` if ``origin`` is the region itself. Otherwise it received this write from ``origin``."""

    name: str
    origin: str


#: By region, its steps in its own order. The name of each write is unique.
Journals = Mapping[str, Sequence[Step]]


def pasts(journals: Journals) -> dict[str, frozenset[str]]:
    """The writes that happened before each write: its region had written or received them, or they precede these.

    This is Lamport's relation (1978), restricted to writes. Raises `BadInput` if the journals contradict each other.
    """
    known: dict[str, frozenset[str]] = dict.fromkeys(journals, frozenset())
    found: dict[str, frozenset[str]] = {}
    for region, step in _causally(journals):
        if step.origin == region:
            found[step.name] = known[region]
        known[region] |= found[step.name] | {step.name}
    return found


def links(journals: Journals) -> list[tuple[str, str]]:
    """The pairs (cause, effect) without a write between them. All other pairs of `pasts` follow from these."""
    before = pasts(journals)
    return [
        (cause, effect)
        for effect, past in before.items()
        for cause in sorted(past)
        if not any(cause in before[between] for between in past)
    ]


def lamport(journals: Journals) -> dict[str, int]:
    """The stamp of each write by Lamport's clock (1978): one more than the greatest stamp that its region had seen.

    If a write happened before another, it has the smaller stamp. The reverse is not true.
    """
    clock = dict.fromkeys(journals, 0)
    stamps: dict[str, int] = {}
    for region, step in _causally(journals):
        if step.origin == region:
            clock[region] += 1
            stamps[step.name] = clock[region]
        else:
            clock[region] = max(clock[region], stamps[step.name])
    return stamps


def vectors(journals: Journals) -> dict[str, dict[str, int]]:
    """The stamp of each write by a vector clock (Fidge 1988, Mattern 1989): for each region, how many writes it knows.

    It includes itself. One write happened before another if and only if its vector `precedes` the other's.
    """
    clock = {region: dict.fromkeys(journals, 0) for region in journals}
    stamps: dict[str, dict[str, int]] = {}
    for region, step in _causally(journals):
        if step.origin == region:
            clock[region][region] += 1
            stamps[step.name] = dict(clock[region])
        else:
            join(clock[region], stamps[step.name])
    return stamps


def _causally(journals: Journals) -> Iterator[tuple[str, Step]]:
    """All steps, in the order of each region, and each write before its receipts."""
    written: set[str] = set()
    waiting = {region: list(reversed(steps)) for region, steps in journals.items()}
    while any(waiting.values()):
        moved = False
        for region, steps in waiting.items():
            while steps and (steps[-1].origin == region or steps[-1].name in written):
                step = steps.pop()
                if step.origin == region:
                    if step.name in written:
                        raise BadInput(f"two writes are called {step.name!r}", "Use unique names.")
                    written.add(step.name)
                moved = True
                yield region, step
        if not moved:
            stuck = next((region, steps[-1].name) for region, steps in waiting.items() if steps)
            raise BadInput(f"{stuck[0]} received {stuck[1]!r} before any region can have written it")


class Judged(NamedTuple):
    """How many pairs of writes the stamps of a clock order correctly.

    If one write happened before the other: ``right`` counts pairs in this order, ``wrong`` the others. If the writes
    were concurrent: ``told`` counts pairs without an order, ``invented`` pairs that got one.
    """

    right: int
    wrong: int
    told: int
    invented: int

    @property
    def exact(self) -> bool:
        """Whether one stamp is before another if and only if its write happened before."""
        return not (self.wrong or self.invented)


def judged(past: Mapping[str, frozenset[str]], stamps: Mapping[str, Any]) -> Judged:
    """Compare the order of ``stamps`` with ``past``, the result of `pasts`, for each pair of writes."""
    right = wrong = told = invented = 0
    for a, b in combinations(past, 2):
        if a in past[b] or b in past[a]:
            cause, effect = (a, b) if a in past[b] else (b, a)
            agrees = precedes(stamps[cause], stamps[effect])
            right, wrong = right + agrees, wrong + (not agrees)
        else:
            orders = precedes(stamps[a], stamps[b]) or precedes(stamps[b], stamps[a])
            told, invented = told + (not orders), invented + orders
    return Judged(right, wrong, told, invented)
