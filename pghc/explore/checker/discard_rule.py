"""The one rule for what may differ between two runs that count as alike.

    A comparison may discard a value only if that value cannot depend on the other transaction.

For example, ``md5(now() || last.hash)`` looks random in every run. To discard it would hide that two regions have built
on the same last row. A salt looks just the same, but its transaction has read no row that the other writes.

``normalization`` says what it has discarded, and ``dependencies`` what a transaction may have read.
"""

from collections.abc import Collection, Iterable
from enum import Enum, auto
from typing import NamedTuple

from pghc.explore.checker.dependencies import Dependencies
from pghc.explore.model.values import Column, Field


class Discarded(Enum):
    """The kinds of values that are not compared in full."""

    NEW_UUID = auto()
    #: What a clock showed while the transaction ran, perhaps with an offset that we can measure.
    PRESENT_TIME = auto()
    #: Any other new time. Only its minutes from the present are compared.
    COMPUTED_TIME = auto()
    #: A long text that is new in every run.
    TOKEN = auto()
    #: A long text that varies, although two runs may share it. It may be signed with the present second.
    SIGNATURE = auto()
    #: A short value that varies. It may be the trace of a choice, such as that of a row.
    CHOICE = auto()
    OPAQUE_OBJECT = auto()


#: We assume that these values do not depend on any read. Otherwise nearly every pair would be unknown.
EXCEPTIONS = frozenset({Discarded.NEW_UUID, Discarded.PRESENT_TIME})
NOISY = frozenset({Discarded.SIGNATURE, Discarded.CHOICE})


class Discard(NamedTuple):
    """A value that a transaction has made, and that is not compared in full."""

    transaction: int
    field: Field
    what: Discarded


def violations(
    discards: Iterable[Discard], dependencies: Dependencies, exceptions: Collection[Discarded] = EXCEPTIONS
) -> list[Discard]:
    """The discards that the rule forbids. While there is one, the runs do not show that a group is safe."""
    forbidden = []
    for discard in discards:
        transaction, where, what = discard
        if what in exceptions:
            continue
        known = dependencies.by_table if what is Discarded.CHOICE else dependencies  # it may read other rows next time
        # All noise has one symbol, so we would not see either which of two such values another transaction has read
        is_passed_on = what in NOISY and isinstance(where, Column) and where.table in known.read_by_others(transaction)
        if known.read_from_others(transaction) or is_passed_on:
            forbidden.append(discard)
    return forbidden
