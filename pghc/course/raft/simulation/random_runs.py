"""The steps of a simulated run. They depend only on the seed, and any selection of them is a possible run.

Evenly random steps would rarely elect a leader. So a run has episodes, in which one server tries to lead with a few
partners. Each run also has its own mix of faults, because frequent restarts would hide a mistake that needs none.

An episode mostly finishes its work. So some runs are duels, in which two leaders interrupt each other's work.
Others are rematches, in which no server restarts, so that what it remembers of an earlier term can do harm.
"""

from collections.abc import Iterator
from random import Random

from pghc.course.raft.simulation.steps import SimulationStep

#: The share of the runs that end by watching an idle leader, which takes many heartbeats.
_IDLE = 0.05
#: The share of the runs that are duels.
_DUELS = 0.2
#: The share of the runs that are rematches.
_REMATCHES = 0.1
#: The share of the runs that lead to a hard state.
_HARD_STATES = 0.06
#: A run picks one weight for each kind of step.
_WEIGHTS = {
    "alarm": (0, 1, 2),
    "talk": (2, 5),
    "deliver": (0, 2, 6),
    "repeat": (0, 0, 1, 4),
    "lose": (0, 0, 1),
    "restart": (0, 0, 1, 3),
    "request": (1, 3),
    "retry": (0, 1),
    "read": (1, 3),
}


def random_steps(seed: int, names: str, *, reads: bool) -> list[SimulationStep]:
    if _is_long(seed):
        return list(_long_run(seed, names, reads=reads))
    chance = Random(f"duel {seed}")  # noqa: S311 (no secret)
    share = chance.random()
    if share < _DUELS:
        return _Duel(chance, names, reads=reads).run()
    if share < _DUELS + _HARD_STATES:
        return _HardState(chance, names).run()
    if share >= 1 - _REMATCHES:
        return _Rematch(chance, names, reads=reads).run()
    return _EpisodeGenerator(seed, names, reads=reads).run()


class _Duel:
    """Two servers lead in turn, and each turn stops halfway. Then the deposed one gets its late replies."""

    def __init__(self, chance: Random, names: str, *, reads: bool) -> None:
        self._chance = chance
        self._names = names
        self._reads = reads

    def run(self) -> list[SimulationStep]:
        main, rival, *others = self._chance.sample(self._names, len(self._names))
        count = len(self._names) // 2
        steps: list[SimulationStep] = []
        turns = self._chance.choice([2, 3] if self._reads else [3])
        for turn in range(1, turns + 1):
            voters = others[:count]
            if turn == turns:  # a bare quorum, or one server less
                followers = self._chance.choice([voters, [rival, *voters[:-1]], voters[1:] or [rival]])
            elif turns == 2:  # the rival has all entries, so it can win
                followers = [rival, *voters]
            elif turn == 1:  # no quorum, so the logs diverge
                followers = voters[:-1]
            else:  # no quorum either, but it may overwrite the rival's log
                followers = self._chance.choice([voters, [rival, *voters]])[: count - 1]
            steps += self._elect(main, rival, voters, announce=turn < turns)
            steps += self._work(main, followers)
            main, rival = rival, main
            others.reverse()  # the two quorums share as few servers as possible
        steps += self._resume(main, others[:count])
        others.sort(key=followers.__contains__)  # servers that missed the last turn expose a lost entry
        survivors = [main, *others[:count]]
        steps += [SimulationStep("restart", name) for name in survivors if self._chance.random() < 0.7]
        return [*steps, SimulationStep("calm", "".join(sorted(survivors)))]

    def _elect(self, main: str, rival: str, voters: list[str], *, announce: bool) -> Iterator[SimulationStep]:
        yield SimulationStep("campaign", main)
        if announce:  # a leader campaigns again only after it has heard of a higher term
            yield SimulationStep("deliver", main + rival, -1)
        yield from self._round_trips(main, voters)

    def _work(self, main: str, followers: list[str]) -> Iterator[SimulationStep]:
        """Steps in which ``main`` gets client requests and has a few rounds to replicate them to its followers."""
        for _ in range(self._chance.choice([0, 1, 1, 5])):
            yield SimulationStep("request", main)
        yield SimulationStep("retry", main)
        for _ in range(self._chance.randint(1, 6)):  # perhaps too few to copy the whole log
            yield SimulationStep("alarm", main)
            yield from self._round_trips(main, followers)
        if self._reads:
            yield SimulationStep("read", main)
            yield from (SimulationStep("deliver", main + follower, -1) for follower in followers)

    def _resume(self, deposed: str, voters: list[str]) -> Iterator[SimulationStep]:
        """A client asks the deposed leader, which then gets its voters' late replies."""
        yield SimulationStep("read" if self._reads else "retry", deposed, -1)
        yield from (SimulationStep("deliver", voter + deposed, -1) for voter in voters)

    def _round_trips(self, main: str, partners: list[str]) -> Iterator[SimulationStep]:
        for partner in partners:
            yield SimulationStep("deliver", main + partner, -1)
            yield SimulationStep("deliver", partner + main, -1)


class _Rematch(_Duel):
    """Two servers lead up to twice each, without restarts. Followers catch up one by one, between requests."""

    def run(self) -> list[SimulationStep]:
        chance = self._chance
        main, rival, *others = chance.sample(self._names, len(self._names))
        count = len(self._names) // 2
        steps: list[SimulationStep] = []
        turns = 4 if self._reads else chance.randint(2, 3)
        for turn in range(1, turns + 1):
            steps += self._elect(main, rival, others[:count], announce=turn < turns)
            if turn == turns:  # a bare quorum, or one server less or more
                chance.shuffle(others)
                followers = [*others, rival][: count + chance.randint(-1, 1)]
            elif self._reads:  # a read needs a quorum, and the rival needs all entries to win
                followers = [*others, rival]
            else:  # no quorum, so the logs diverge
                followers = (others if turn == 1 else [rival, *others])[: count - 1]
            steps += [SimulationStep("request", main)] * (
                4 if turn == 1 else chance.randint(0, 1)
            )  # a long log can shrink
            steps += self._catch_up(main, followers)
            if turn > 2:
                steps += self._old_replies(main, others)
            main, rival = rival, main
            others.reverse()
        if self._reads:  # a retry could put a lost request back in its place
            steps += self._resume(main, others[:count])
        others.sort(key=followers.__contains__)
        return [*steps, SimulationStep("calm", "".join(sorted([main, *others[:count]])))]

    def _catch_up(self, main: str, followers: list[str]) -> Iterator[SimulationStep]:
        if self._reads and self._chance.random() < 0.5:
            yield SimulationStep("read", main)
        for follower in followers:
            if follower != followers[0]:
                yield SimulationStep("request", main)
            yield from self._round_trips(main, [follower])
            yield SimulationStep("alarm", main)  # after a refusal, the next heartbeat begins further back
            yield SimulationStep("talk", main + follower)

    def _old_replies(self, main: str, others: list[str]) -> Iterator[SimulationStep]:
        """The last two replies of each server come again. Some are from this leader's earlier term."""
        for other in others:
            yield SimulationStep("repeat", other + main, -1)
            yield SimulationStep("repeat", other + main, -2)


class _EpisodeGenerator:
    """Generates a run of random episodes, with a mix of faults that depends on the seed."""

    def __init__(self, seed: int, names: str, *, reads: bool) -> None:
        self._chance = chance = Random(seed)  # noqa: S311 (no secret)
        self._names = names
        self._quorum = len(names) // 2 + 1
        self._weights = {kind: chance.choice(some) for kind, some in _WEIGHTS.items() if reads or kind != "read"}
        self._orderly = chance.choice([0, 0.5, 1, 1])
        self._last_talk = dict.fromkeys(names, 0)
        self._mains: list[str] = []
        self._steps: list[SimulationStep] = []

    def run(self) -> list[SimulationStep]:
        for _ in range(self._chance.randint(2, 6)):
            main, *others = self._candidates()
            if len(self._mains) > 1 and self._chance.random() < 0.4:  # the deposed leader comes back
                main = self._mains[-2]
                others = [name for name in self._candidates() if name != main]
            self._mains.append(main)
            if self._chance.random() < self._orderly:
                self._orderly_episode(main, others)
            else:
                self._wild_episode(main, others)
        survivors = "".join(sorted(self._candidates()[: self._quorum]))
        self._add("calm", survivors, int(self._chance.random() < _IDLE))
        return self._steps

    def _candidates(self) -> list[str]:
        """All servers. Those that have heard least mostly come first, because they expose a lost entry."""
        names = self._chance.sample(self._names, len(self._names))
        if self._chance.random() < 0.7:
            names.sort(key=self._last_talk.__getitem__)
        return names

    def _orderly_episode(self, main: str, others: list[str]) -> None:
        """Add steps in which ``main`` asks a quorum for votes, takes requests, and copies its log to some servers."""
        chance = self._chance
        voters, bystanders = others[: self._quorum - 1], others[self._quorum - 1 :]
        self._add("campaign", main)
        for voter in voters:
            self._round_trip(main, voter)
            if self._sometimes("repeat"):  # a reply, perhaps of an earlier term
                self._add("repeat", voter + main, -chance.randint(1, 3))
        followers = chance.choice([[], [chance.choice(others)], voters[:1], voters, voters, others])
        for again in range(chance.choice([1, 2])):
            if again:  # after a refusal, the next heartbeat begins further back
                self._add("alarm", main)
            for _ in range(chance.choice([0, 1, 1, 4])):
                self._add("request", main)
            for follower in followers:
                self._add("talk", main + follower)
        if main in self._mains[:-1]:  # replies from its last time as leader
            for other in others:
                self._add("repeat", other + main, -1 if other in bystanders else -2)
        if followers and self._sometimes("repeat"):
            self._add("repeat", main + chance.choice(followers), -chance.randint(2, 4))
        if self._sometimes("read"):
            self._add_read(main, voters)
        for deposed in bystanders:
            if deposed in self._mains and self._sometimes("read"):
                self._add_read(deposed, [name for name in bystanders if name != deposed] or voters)
            if deposed in self._mains and self._sometimes("request"):
                self._add("request", deposed)
        self._add_faults(main, others, chance.choice([0, 0, 3]))

    def _wild_episode(self, main: str, others: list[str]) -> None:
        """Add a loosely ordered episode: a likely timeout of ``main``, some exchanges, then random steps and faults."""
        chance = self._chance
        partners = others[: chance.choice([1, self._quorum - 1])]
        if chance.random() < 0.8:
            self._add("alarm", main)
        for partner in partners:
            if self._sometimes("restart"):
                self._add("restart", partner)
            if chance.random() < 0.6:
                self._add("talk", main + partner)
            elif chance.random() < 0.7:
                self._round_trip(main, partner)
        self._add_faults(main, partners, chance.randrange(12))

    def _add_faults(self, main: str, partners: list[str], count: int) -> None:
        chance = self._chance
        for kind in chance.choices(list(self._weights), list(self._weights.values()), k=count):
            partner = chance.choice(partners)
            pick = chance.choice([0, -1, chance.randrange(1000)])  # the oldest, the newest, or any
            if kind == "talk":
                self._add(kind, main + partner)
            elif kind in ("deliver", "repeat", "lose"):
                self._add(kind, chance.choice([main + partner, partner + main]), pick)
            elif kind == "restart":
                self._add(kind, chance.choice([main, partner, partner]))
            elif kind == "read":
                self._add_read(main, partners)
            else:
                self._add(kind, chance.choice([main, main, main, partner]), pick)

    def _add_read(self, name: str, partners: list[str]) -> None:
        """Add a read. It is in danger while it waits, so old replies, new replies and a request may follow it."""
        self._add("read", name)
        if self._chance.random() < 0.7:
            for partner in partners:
                self._add("deliver", name + partner, -1)
        if self._sometimes("request"):
            self._add("request", name)
        for partner in partners:
            self._add("deliver", partner + name, -1)
            self._add("repeat", partner + name, -1)

    def _sometimes(self, kind: str) -> bool:
        """Decide at random whether to add a step of this kind, with a probability of its weight divided by five."""
        return self._chance.randrange(5) < self._weights.get(kind, 0)

    def _round_trip(self, sender: str, receiver: str) -> None:
        self._add("deliver", sender + receiver, -1)
        self._add("deliver", receiver + sender, -1)

    def _add(self, kind: str, names: str, pick: int = 0) -> None:
        self._steps.append(SimulationStep(kind, names, pick))
        if kind == "talk":
            self._last_talk.update(dict.fromkeys(names, len(self._steps)))


# Runs that lead straight to states which random steps rarely reach. They know no message by its name


class _HardState:
    """Generates a run in which one server misses what a quorum commits, and is then needed."""

    def __init__(self, chance: Random, names: str) -> None:
        self._chance = chance
        self._outdated, self._leader, *self._others = chance.sample(names, len(names))
        self._quorum = len(names) // 2 + 1

    def run(self) -> list[SimulationStep]:
        scene = self._chance.choice([self._lost_replies, self._fast_clock, self._long_conflict, self._highest_term])
        return list(scene())

    def _lost_replies(self) -> Iterator[SimulationStep]:
        """The outdated server catches up, under this leader or the next one, and each kind of reply is lost once."""
        yield from self._leave_behind()
        quorum = self._quorum_with_outdated(self._chance.choice([[self._leader, *self._others], self._others]))
        yield SimulationStep("lossy", quorum)
        yield SimulationStep("calm", quorum)

    def _fast_clock(self) -> Iterator[SimulationStep]:
        """The leader is gone. The outdated server cannot win, but its timeout always expires first."""
        yield from self._leave_behind()
        quorum = self._quorum_with_outdated(self._others)
        yield SimulationStep("hurry", quorum)
        yield SimulationStep("calm", quorum)

    def _long_conflict(self) -> Iterator[SimulationStep]:
        """A deposed leader has more uncommitted entries than its successor's snapshot replaces."""
        yield from self._elect(self._outdated, [self._leader, *self._others])
        yield from [SimulationStep("request", self._outdated)] * self._chance.randint(5, 8)
        yield from (SimulationStep("lose", self._outdated + name) for name in [self._leader, *self._others])
        yield from self._leave_behind()
        for _ in range(self._chance.randint(1, 3)):  # perhaps it gets only the snapshot
            yield SimulationStep("alarm", self._leader)
            yield SimulationStep("deliver", self._leader + self._outdated, -1)
            yield SimulationStep("deliver", self._outdated + self._leader, -1)
        if self._chance.random() < 0.5:
            yield SimulationStep("restart", self._outdated)
        yield SimulationStep("calm", self._quorum_with_outdated(self._others))

    def _highest_term(self) -> Iterator[SimulationStep]:
        """The outdated server begins an election that the others miss. It has the highest term, but cannot win."""
        yield from self._elect(self._leader, [self._outdated, *self._others])
        for name in self._others:  # with a pre-vote, only a server whose own timeout has expired backs a candidate
            yield SimulationStep("alarm", name)
        yield SimulationStep("alarm", self._outdated)
        for name in self._others:
            yield SimulationStep("deliver", self._outdated + name, -1)
            yield SimulationStep("deliver", name + self._outdated, -1)
            yield SimulationStep("lose", self._outdated + name)
        yield from self._commit_without_outdated()
        yield SimulationStep("calm", self._quorum_with_outdated(self._others))

    def _leave_behind(self) -> Iterator[SimulationStep]:
        """All servers but the outdated one elect a leader, and commit some requests."""
        yield from self._elect(self._leader, self._others)
        yield from self._commit_without_outdated()

    def _commit_without_outdated(self) -> Iterator[SimulationStep]:
        """Steps in which the leader commits a few requests that do not reach the outdated server."""
        for _ in range(self._chance.randint(2, 4)):
            yield SimulationStep("request", self._leader)
            yield SimulationStep("alarm", self._leader)  # a leader may send entries only with its heartbeats
            yield SimulationStep("talk", self._leader + "".join(self._others))
        yield SimulationStep("lose", self._leader + self._outdated)

    def _elect(self, candidate: str, voters: list[str]) -> Iterator[SimulationStep]:
        yield SimulationStep("campaign", candidate)
        yield SimulationStep("talk", candidate + "".join(voters))

    def _quorum_with_outdated(self, others: list[str]) -> str:
        """The names of a smallest quorum, made of the outdated server and the first of ``others``."""
        return self._outdated + "".join(others[: self._quorum - 1])


# Runs with names as in a real system, some of them long. They have late seeds, as they are harder to read

#: In these runs, the first requests have ids that are parts of earlier ones.
SIMILAR_REQUESTS = ("tea0010", "tea001", "tea00", "tea0")

_REQUESTS_PER_TURN = 8
#: The requests and the terms of a long run gain a digit, and those of the longest ones two.
_TURNS, _MOST_TURNS = 3, 13


def is_untidy(seed: int) -> bool:
    """Whether this run has similar request ids, a client for each request, and servers with longer names."""
    return seed % 1000 >= 900


def _is_long(seed: int) -> bool:
    return is_untidy(seed) and seed % 11 == 0


def _long_run(seed: int, names: str, *, reads: bool) -> Iterator[SimulationStep]:
    """In each turn another server is away, while the rest elect a leader, serve clients, and get the oldest retry."""
    chance = Random(seed)  # noqa: S311 (no secret)
    turns = _MOST_TURNS if seed % 1000 >= 990 else _TURNS
    for turn in range(turns):
        away = names[turn % len(names)]
        present = names.replace(away, "")
        candidate = chance.choice(present)
        yield from [SimulationStep("alarm", candidate)] * chance.randint(3, 12)
        yield from (SimulationStep("lose", candidate + name) for name in names if name != candidate)
        yield SimulationStep("campaign", candidate)
        yield from [SimulationStep("serve", present)] * _REQUESTS_PER_TURN
        for name in present:
            yield SimulationStep("retry", name)
            if reads:
                yield SimulationStep("read", name)
        yield SimulationStep("talk", present)
        yield from (SimulationStep("lose", name + away) for name in present)
        yield from (SimulationStep("restart", name) for name in names if chance.random() < 0.5)
    if turns == _TURNS:  # a hundred retries at once would flood a right server that sends its entries one by one
        yield SimulationStep("calm", "".join(sorted([away, *present[: len(names) // 2]])))
