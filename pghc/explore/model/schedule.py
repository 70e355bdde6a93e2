"""Every order in which three regions can see some transactions. Transactions and regions are numbers here."""

from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, replace
from functools import cache
from itertools import combinations, permutations, product
from typing import NamedTuple

#: With two regions, no transaction could overtake its cause.
REGIONS = ("us-east", "eu-west", "ap-south")

Order = tuple[int, ...]


class Step(NamedTuple):
    """One transaction in one region. It runs there if that is its home, and otherwise it arrives there."""

    region: int
    transaction: int


@dataclass(frozen=True)
class Schedule:
    """Says where each transaction runs, and in which order each region sees them.

    ``homes``: the region of each transaction. ``orders``: the order of each region.
    ``clock``: the order in which the transactions run, if that matters for concurrent ones.
    """

    homes: tuple[int, ...]
    orders: tuple[Order, ...]
    clock: Order = ()

    def runs(self, step: Step) -> bool:
        """Whether the step runs its transaction, and is not an arrival."""
        return self.homes[step.transaction] == step.region

    def before(self, step: Step) -> Order:
        """The transactions that the step's region has seen before the step."""
        order = self.orders[step.region]
        return order[: order.index(step.transaction)]

    def seen_by(self, transaction: int) -> Order:
        """The transactions that its home had seen when it ran."""
        return self.before(Step(self.homes[transaction], transaction))

    def steps(self, *, arrive_early: bool = False) -> list[Step]:
        """Steps that give these orders. Some are missing if a transaction would have to arrive before it runs."""
        left, ran = [list(order) for order in self.orders], set[int]()
        steps: list[Step] = []
        while True:
            heads = [Step(region, order[0]) for region, order in enumerate(left) if order]
            due = self.clock[len(ran) : len(ran) + 1] or range(len(self.homes))
            running = [step for step in heads if self.runs(step) and step.transaction in due]
            arriving = [step for step in heads if step.transaction in ran]
            if not (possible := arriving + running if arrive_early else running + arriving):
                return steps
            steps.append(possible[0])
            ran.add(left[possible[0].region].pop(0))

    def other_clocks(self) -> list[Schedule]:
        """The same orders of arrival, with each other order in which concurrent transactions can run."""
        steps = self.steps()
        own = tuple(step.transaction for step in steps if self.runs(step))
        others = (replace(self, clock=clock) for clock in permutations(range(len(self.homes))) if clock != own)
        return [other for other in others if len(other.steps()) == len(steps)]

    def past(self, steps: Collection[Step]) -> list[Step]:
        """These steps, and all that must happen before them."""
        needed = set(steps)
        for step in reversed(everything := self.steps()):
            if step in needed:
                needed |= {Step(step.region, earlier) for earlier in self.before(step)}
                needed.add(Step(self.homes[step.transaction], step.transaction))
        return [step for step in everything if step in needed]

    @property
    def is_causal(self) -> bool:
        """Every region sees a transaction after all that its home had seen."""
        for order in self.orders:
            for position, transaction in enumerate(order):
                if not set(self.seen_by(transaction)).issubset(order[:position]):
                    return False
        return True

    @property
    def is_total(self) -> bool:
        """Whether all regions see the same order."""
        return len(set(self.orders)) == 1

    def agrees_on(self, transactions: Collection[int]) -> bool:
        """All regions see these transactions in one order, as if they went through `pghc.core`."""
        return len({_only(transactions, order) for order in self.orders}) == 1

    @property
    def concurrency(self) -> int:
        """The number of pairs in which neither transaction has seen the other."""
        pairs = combinations(range(len(self.homes)), 2)
        return sum(one not in self.seen_by(other) and other not in self.seen_by(one) for one, other in pairs)


#: Whether a kind of delivery admits a schedule.
Admits = Callable[[Schedule], bool]


def deliveries(ordered: Collection[int]) -> dict[str, Admits]:
    """The kinds of delivery, each with a test of whether it admits a schedule.

    Each is a column of the report's table. ``ordered``: the marked transactions.
    """
    return {
        "plain": lambda _: True,
        "causal": lambda schedule: schedule.is_causal,
        "total": lambda schedule: schedule.is_total,
        "marked": lambda schedule: schedule.agrees_on(ordered),
    }


def serial(order: Order) -> Schedule:
    """The schedule in which one database runs the transactions one at a time."""
    return Schedule((0,) * len(order), (order,))


@cache
def in_turn(count: int) -> tuple[Schedule, ...]:
    """All schedules if the first transaction runs in the first region, the second in the second, and so on."""
    return tuple(schedules(tuple(transaction % len(REGIONS) for transaction in range(count))))


@cache
def anywhere(count: int) -> tuple[Schedule, ...]:
    """All schedules of all placements, apart from the names of the regions. A single home would be one database."""
    found: list[Schedule] = []
    for homes in product(reversed(range(len(REGIONS))), repeat=count):
        used = list(dict.fromkeys(homes))
        is_renamed = used != list(range(len(used)))  # (2, 0, 2) is (0, 1, 0) with other names for the regions
        if len(used) > 1 and not is_renamed:
            found.extend(schedules(homes))
    return tuple(found)


def schedules(homes: tuple[int, ...]) -> Iterator[Schedule]:
    """All schedules of transactions with these homes."""
    sent_by: dict[int, list[int]] = {}
    for transaction, home in enumerate(homes):
        sent_by.setdefault(home, []).append(transaction)
    alike: dict[tuple[Order, ...], list[Order]] = {}  # a link keeps the order of its source
    for order in permutations(range(len(homes))):
        orders_of_sources = tuple(_only(sent, order) for sent in sent_by.values())
        alike.setdefault(orders_of_sources, []).append(order)
    for choices in alike.values():
        for orders in product(choices, repeat=len(REGIONS)):
            schedule = Schedule(homes, orders)
            if len(schedule.steps()) == len(homes) * len(REGIONS):
                yield schedule


def _only(transactions: Collection[int], order: Order) -> Order:
    """The order, restricted to the given transactions."""
    return tuple(transaction for transaction in order if transaction in transactions)
