"""Goes through all groups of transactions under one replication."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace

from pghc.cluster import Progress
from pghc.explore._checker.partial_order_reduction import Footprint, footprint, share_no_table
from pghc.explore._checker.serializability import Check
from pghc.explore._checker.survey import Survey
from pghc.explore._model.anomaly import rank
from pghc.explore._model.evidence import Evidence, Reach
from pghc.explore._model.groups import Groups, joined, share_a_group
from pghc.explore._model.rows import Row, StartState
from pghc.explore._model.schedule import Schedule, anywhere
from pghc.explore._model.transaction import Transaction
from pghc.explore._model.values import Column
from pghc.explore._replication.regions import Regions
from pghc.explore._search import sequences
from pghc.explore._search.group import GroupPlayer
from pghc.explore._search.start_states import Lead
from pghc.explore._wording import title

Group = tuple[Sequence[Transaction], Sequence[Schedule]]


class Search:
    """``played`` is called once for each schedule that a group has."""

    def __init__(
        self,
        regions: Regions,
        start: StartState,
        ignored: frozenset[Column],
        played: Callable[[], None],
        *,
        ranges: bool,
    ) -> None:
        self._regions, self._start, self._ignored, self._played = regions, start, ignored, played
        #: From the first collision on, all groups run with ranges. Otherwise it would hide their findings.
        self._has_ranges = ranges
        self._collision: Check | None = None
        self._checks: list[Check] = []
        self._footprints: dict[str, Footprint] = {}
        self._numbered: dict[Column, Row] = {}
        self._draws: dict[str, frozenset[str]] = {}
        self._numbering = sequences.Numbering(regions)
        self._orders = 0

    def run(self, groups: Sequence[Group], progress: Progress) -> None:
        """``progress`` gets the name of each group. Raises `BadInput`."""
        players = [GroupPlayer(self._regions, self._start, *group, self._ignored) for group in groups]
        checks = {}
        # A transaction beside itself comes first, because that tells which others it can meet
        for player in sorted(players, key=lambda player: not player.unplayed.is_one_twice):
            progress(title(player.unplayed.names))
            checks[player] = self._explore(player)
        self._checks += [checks[player] for player in players]
        if self._has_ranges:
            trials = [check.trial for check in checks.values()]
            self._numbered |= self._numbering.columns_in(trials)

    def follow(self, leads: Iterable[Lead], reach: Reach, progress: Progress) -> None:
        """Play pairs from further start states. Raises `BadInput`.

        If the plan has a pair in one group already, its runs can only add a cause. `repeats` bounds those runs.
        """
        groups: Groups = []
        for check in self._checks:
            groups = _with_order_for(check, groups)
        left = reach.repeats
        for start, pair in leads:
            one, other = names = pair[0].name, pair[1].name
            is_bound = share_a_group(groups, names)
            if is_bound and not left:
                reach.untried.append(names)
                continue
            left -= is_bound
            progress(f"{title(names)} from another start state")
            player = GroupPlayer(self._regions, start, pair, anywhere(2), self._ignored)
            may_skip = one != other and one in self._footprints and other in self._footprints
            self._checks.append(self._check(player, lambda: None, may_skip=may_skip))
            groups = _with_order_for(self._checks[-1], groups)
        if self._has_ranges:
            reach.numbered |= self._numbering.columns_in(check.trial for check in self._checks)

    def survey(self, given: Evidence) -> Survey:
        """Hand the runs over to the checker. The server is no longer needed."""
        evidence = replace(
            given,
            replication=self._regions.replication,
            has_ranges=self._has_ranges,
            orders=self._orders,
            numbered=self._numbered,
        )
        return Survey(evidence, self._checks, self._collision)

    def _explore(self, player: GroupPlayer) -> Check:
        trial = player.unplayed
        self._orders += trial.orders
        footprints = [self._footprints[name] for name in trial.names if name in self._footprints]
        may_skip = len(footprints) == len(trial.names)
        has_third_client = len(trial.names) > 2 and any(member.operation for member in trial.transactions)
        if may_skip and not has_third_client and share_no_table(footprints):
            check = Check(trial, self._ignored)
        else:
            check = self._check(player, self._played, may_skip=may_skip)
        for _ in range(0 if check.trial.runs.replicated else trial.orders):
            self._played()
        if trial.is_one_twice and (found := footprint(check, self._regions.catalog.schema)):
            self._footprints[trial.names[0]] = found
        return check

    def _check(self, player: GroupPlayer, played: Callable[[], None], *, may_skip: bool) -> Check:
        """If the group is unsafe and shares a sequence, try whether ranges help."""
        draws = [self._draws.get(name, ()) for name in player.unplayed.names]
        check = player.check(played, with_ranges=self._has_ranges, may_skip=may_skip, draws=draws)
        self._draws.setdefault(check.trial.names[0], check.trial.runs.serial[0].effects[0].draws)
        if not check.trial.shares_numbers or check.finding(check.trial.deliveries["marked"]) == "safe":
            return check
        ranged = player.check(lambda: None, with_ranges=True, may_skip=False)
        self._orders += 0 if ranged.trial.is_further else ranged.trial.orders
        if all(
            rank(check.finding(admits)) >= rank(ranged.finding(admits)) for admits in check.trial.deliveries.values()
        ):
            return check
        self._collision, self._has_ranges = check, True
        return ranged


def _with_order_for(check: Check, groups: Groups) -> Groups:
    return groups if check.finding(lambda _: True) == "safe" else joined(groups, check.trial.names)
