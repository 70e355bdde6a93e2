"""The four properties of total-order broadcast, judged on the messages that each region has delivered."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import chain, combinations
from typing import NamedTuple

Delivered = Mapping[str, Sequence[str]]


class BrokenProperty(NamedTuple):
    """A violation of the property ``name`` of total-order broadcast. ``what``: a clause that says what broke it."""

    name: str
    what: str
    message: str  # the one that is repeated, missing or out of place

    def __str__(self) -> str:
        return f"{self.name} is broken: {self.what}"


def first_broken(
    sent: Sequence[str], acknowledged: Sequence[str], delivered: Delivered, caught_up: Collection[str]
) -> BrokenProperty | None:
    """The first broken property, or None. Two messages may have the same name.

    Only the regions in ``caught_up`` must have all messages by now. A message that was sent but not acknowledged may
    be delivered everywhere or nowhere.
    """
    violations = chain(
        _integrity_violations(sent, delivered),
        _agreement_violations(delivered, caught_up),
        _validity_violations(acknowledged, delivered, caught_up),
        _total_order_violations(delivered),
    )
    return next(violations, None)  # only one is explained, because an explanation searches all messages


def _integrity_violations(sent: Sequence[str], delivered: Delivered) -> Iterator[BrokenProperty]:
    for region, messages in delivered.items():
        for name in Counter(messages) - Counter(sent):
            what = f"{name!r} {messages.count(name)} times" if name in sent else f"{name!r}, which no client has sent"
            yield BrokenProperty("Integrity", f"{region} has delivered {what}", name)


def _agreement_violations(delivered: Delivered, caught_up: Collection[str]) -> Iterator[BrokenProperty]:
    for region in caught_up:
        for other, messages in delivered.items():
            for name in Counter(messages) - Counter(delivered[region]):
                yield BrokenProperty("Agreement", f"{other} has delivered {name!r}, but {region} has not", name)


def _validity_violations(
    acknowledged: Sequence[str], delivered: Delivered, caught_up: Collection[str]
) -> Iterator[BrokenProperty]:
    for region in caught_up:
        for name in Counter(acknowledged) - Counter(delivered[region]):
            which = f"a second {name!r}" if name in delivered[region] else repr(name)
            what = f"the broadcast of {which} has returned, but {region} has not delivered it"
            yield BrokenProperty("Validity", what, name)


def _total_order_violations(delivered: Delivered) -> Iterator[BrokenProperty]:
    for one, other in combinations(delivered, 2):
        for place, (first, second) in enumerate(zip(delivered[one], delivered[other], strict=False), 1):
            if first != second:
                what = f"message {place} is {first!r} in {one}, but {second!r} in {other}"
                yield BrokenProperty("Total order", what, first)
                break
