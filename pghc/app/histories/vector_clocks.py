"""Vector clocks: how they merge, and which of two stamps is the earlier one. Pure."""

from collections.abc import Mapping

#: By region, the number of its writes. A missing region counts as 0.
Vector = Mapping[str, int]


def join(clock: dict[str, int], other: Vector) -> None:
    """Update ``clock`` with ``other``: the greater count for each region."""
    for region, count in other.items():
        if clock.get(region, 0) < count:
            clock[region] = count


def precedes(one: Vector, other: Vector) -> bool:
    """Whether one stamp is before the other: no count is greater, and one is less."""
    counts = [(one.get(region, 0), other.get(region, 0)) for region in one.keys() | other.keys()]
    return all(a <= b for a, b in counts) and any(a < b for a, b in counts)
