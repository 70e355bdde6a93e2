"""Goes through all groups of transactions under one replication."""

from collections.abc import Callable, Sequence
from dataclasses import replace

from pghc.explore.checker.partial_order_reduction import Footprint, footprint, share_no_table
from pghc.explore.checker.serializability import Check
from pghc.explore.checker.survey import Survey
from pghc.explore.model.evidence import PlayedGroup, Reach, SearchEvidence
from pghc.explore.model.findings import rank
from pghc.explore.model.order_groups import Groups, join_groups, share_a_group
from pghc.explore.model.schedule import Schedule, anywhere
from pghc.explore.model.schema import FIRST_ROWS, TableRow
from pghc.explore.model.transaction import Transaction
from pghc.explore.model.values import Column
from pghc.explore.replication.regions import ReplicatedRegions
from pghc.explore.search import sequences
from pghc.explore.search.group import GroupPlayer
from pghc.explore.search.listener import Listener
from pghc.explore.search.start_states import Lead
from pghc.explore.wording import title

Group = tuple[Sequence[Transaction], Sequence[Schedule]]


class Search:
    """Plays and checks all groups under one replication. It may end at any moment, and still has a `survey`."""

    def __init__(
        self,
        regions: ReplicatedRegions,
        groups: Sequence[Group],
        ignored: frozenset[Column],
        listener: Listener,
        *,
        ranges: bool,
    ) -> None:
        self._regions, self._groups, self._ignored, self._listener = regions, groups, ignored, listener
        #: From the first collision on, all groups run with ranges. Otherwise it would hide their findings.
        self._has_ranges = ranges
        self._collision: Check | None = None
        self._checks = unplayed_checks(groups, regions.replication, ignored)
        self._footprints: dict[str, Footprint] = {}
        self._numbered: dict[Column, TableRow] = {}
        self._draws: dict[str, frozenset[str]] = {}
        self._numbering = sequences.Numbering(regions)
        self.orders = 0

    def run(self) -> None:
        """Play all groups from the first rows. Raises `BadInput`."""
        players = [GroupPlayer(self._regions, FIRST_ROWS, *group, self._ignored) for group in self._groups]
        self._listener.stage("playing from the first rows", sum(player.unplayed.orders for player in players))
        # A transaction beside itself comes first, because that tells which others it can meet
        for position, player in sorted(enumerate(players), key=lambda item: not item[1].unplayed.is_one_twice):
            self._listener.begins(title(player.unplayed.names))
            self._checks[position] = self._explore(player)
            self._report_finding(self._checks[position])
        if self._has_ranges:
            trials = sorted((check.trial for check in self._checks), key=lambda trial: not trial.is_one_twice)
            self._numbered |= self._numbering.columns_in(trials)

    def follow(self, leads: Sequence[Lead], reach: Reach) -> None:
        """Play pairs from further start states. Raises `BadInput`.

        If the plan has a pair in one group already, its runs can only add a cause. `repeats` bounds those runs.
        """
        self._listener.stage("playing from later states", len(leads))
        groups: Groups = []
        for check in self._checks:
            groups = _with_order_for(check, groups)
        budget = reach.repeats
        for start, pair in leads:
            one, other = names = pair[0].name, pair[1].name
            is_bound = share_a_group(groups, names)
            if is_bound:
                budget -= 1
            if is_bound and budget < 0:
                reach.untried.append(names)
            else:
                self._listener.begins(title(names))
                player = GroupPlayer(self._regions, start, pair, anywhere(2), self._ignored)
                may_skip = one != other and one in self._footprints and other in self._footprints
                self._checks.append(self._check(player, lambda: None, may_skip=may_skip))
                self._report_finding(self._checks[-1])
                groups = _with_order_for(self._checks[-1], groups)
            self._listener.advances()
        if self._has_ranges:
            reach.numbered |= self._numbering.columns_in(check.trial for check in self._checks)

    def survey(self, given: SearchEvidence) -> Survey:
        """Hand the runs over to the checker. The server is no longer needed."""
        evidence = replace(
            given,
            replication=self._regions.replication,
            has_ranges=self._has_ranges,
            orders=self.orders,
            numbered=self._numbered,
        )
        return Survey(evidence, self._checks, self._collision)

    def _report_finding(self, check: Check) -> None:
        finding = check.finding(check.trial.deliveries["marked"])
        if finding != "safe":
            self._listener.finds(check.trial, finding)

    def _explore(self, player: GroupPlayer) -> Check:
        """Check one group from the first rows. Skip its schedules if its transactions cannot meet."""
        trial = player.unplayed
        footprints = [self._footprints[name] for name in trial.names if name in self._footprints]
        may_skip = len(footprints) == len(trial.names)
        has_third_client = len(trial.names) > 2 and any(member.operation for member in trial.transactions)
        if may_skip and not has_third_client and share_no_table(footprints):
            check = Check(trial, self._ignored)
        else:
            check = self._check(player, self._listener.advances, may_skip=may_skip)
        self.orders += trial.orders
        if not check.trial.runs.replicated:
            for _ in range(trial.orders):
                self._listener.advances()
        if trial.is_one_twice and (found := footprint(check, self._regions.catalog.schema)):
            self._footprints[trial.names[0]] = found
        return check

    def _check(self, player: GroupPlayer, played: Callable[[], None], *, may_skip: bool) -> Check:
        """Play and check one group. If it is unsafe and shares a sequence, try whether ranges help."""
        draws = [self._draws.get(name, ()) for name in player.unplayed.names]
        check = player.check(played, with_ranges=self._has_ranges, may_skip=may_skip, draws=draws)
        self._draws.setdefault(check.trial.names[0], check.trial.runs.serial[0].effects[0].draws)
        if not check.trial.shares_numbers or check.finding(check.trial.deliveries["marked"]) == "safe":
            return check
        ranged = player.check(lambda: None, with_ranges=True, may_skip=False)
        self.orders += 0 if ranged.trial.is_further else ranged.trial.orders
        if all(
            rank(check.finding(admits)) >= rank(ranged.finding(admits)) for admits in check.trial.deliveries.values()
        ):
            return check
        self._collision, self._has_ranges = check, True
        self._report_finding(check)
        return ranged


def unplayed_checks(groups: Sequence[Group], replication: str, ignored: frozenset[Column] = frozenset()) -> list[Check]:
    """The checks of groups that cover no schedule yet."""
    return [Check(PlayedGroup(transactions, replication=replication), ignored) for transactions, _ in groups]


def _with_order_for(check: Check, groups: Groups) -> Groups:
    """The groups, with the check's transactions joined into one unless they are safe."""
    return groups if check.finding(lambda _: True) == "safe" else join_groups(groups, check.trial.names)
