"""Groups of operations, each of which needs one order. No operation is in two groups."""

from collections.abc import Collection, Iterable, Sequence

Groups = Sequence[set[str]]


def join_groups(groups: Groups, names: Collection[str]) -> Groups:
    """Put these operations into one group, together with the groups that they were in."""
    touched = [group for group in groups if not group.isdisjoint(names)]
    return [*(group for group in groups if group not in touched), set(names).union(*touched)]


def share_a_group(groups: Iterable[Collection[str]], names: Collection[str]) -> bool:
    return any(set(names).issubset(group) for group in groups)
