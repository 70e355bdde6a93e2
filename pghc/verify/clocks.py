"""Vector clocks: how they merge, and which of two stamps is the earlier one. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

__all__ = ["Vector", "join", "precedes"]

#: By region, the number of its writes. A missing region counts as 0.
Vector = Mapping[str, int]


def join(clock: dict[str, int], other: Vector) -> None:
    """Update ``clock`` with ``other``: the greater count for each region."""
    for region, count in other.items():
        if clock.get(region, 0) < count:
            clock[region] = count


def precedes(one: Any, other: Any) -> bool:
    """Whether one stamp is before the other. A vector is before another if no count is greater and one is less."""
    if isinstance(one, Mapping):
        regions = one.keys() | other.keys()
        counts = [(one.get(region, 0), other.get(region, 0)) for region in regions]
        return all(a <= b for a, b in counts) and any(a < b for a, b in counts)
    return bool(one < other)
