"""Compares a reader's invariant with Leader Completeness, in the states of a run and in seeded states."""

from bdb import BdbQuit
from dataclasses import dataclass
from random import Random
from typing import Any

from pghc.course.checking.checker import Wrong
from pghc.course.checking.inputs import smallest_first
from pghc.course.raft.simulation.judge import INVARIANT, INVARIANT_RAISES, INVARIANT_TOO_WEAK, Broken, Invariant, Judge
from pghc.course.raft.simulation.world import World
from pghc.course.raft.state import BLANK, Log, RaftEntry, lacks, show_log
from pghc.errors import raised


@dataclass
class ComparedInvariant:
    """The reader's invariant ``answer`` on the servers of the class called ``name``, which have lesson 16's attributes.

    The simulation gets `demand_true` or `demand_false_if_incomplete` as its invariant.
    ``incomplete_states``: how many the second one has seen.
    """

    answer: Invariant
    name: str
    incomplete_states: int = 0

    def demand_true(self, servers: list[Any]) -> object:
        """The answer's result for a correct server. Raises `Broken` if it is false although the guarantee holds."""
        holds = self._ask(servers)
        if holds is not None and not holds and not _describe_lacking_leader(servers):
            correct = f"{self.name} is correct, and keeps Raft's guarantee in this state"
            raise Broken(INVARIANT, f"{correct}, so your invariant demands too much. {_describe_state(servers)}")
        return holds

    def demand_false_if_incomplete(self, servers: list[Any]) -> bool | None:
        """Raise `Broken` if the answer is true although a leader lacks an entry. Otherwise a mutant's run continues."""
        if any(server.commit > len(server.log) for server in servers):  # the exercise promises that it has the entries
            return True
        lacking = _describe_lacking_leader(servers)
        holds = self._ask(servers)
        if holds is None:
            return None
        if lacking:
            self.incomplete_states += 1
            if holds:
                missed = f"it returns {holds!r} for the mutant {self.name}, although {lacking}"
                raise Broken(INVARIANT_TOO_WEAK, f"{missed}. {_describe_state(servers)}")
        return True

    def _ask(self, servers: list[Any]) -> object:
        try:
            return self.answer(list(servers))
        except BdbQuit, NotImplementedError:
            raise
        except Exception as error:
            raise Broken(INVARIANT_RAISES, f"{raised(error)}\n{_describe_state(servers)}") from error


def _describe_lacking_leader(servers: list[Any]) -> str:
    """A clause about a leader that lacks an entry which was committed in an earlier term. Empty if there is none.

    A server has committed its entries in its present term or before. Another leader of that same term is a later one,
    because a term has only one.
    """
    for leader in servers:
        for other in servers:
            if leader.role != "leader" or leader.term < other.term:
                continue
            if leader.log[: other.commit] == other.log[: other.commit]:
                continue
            for position, entry in enumerate(_log_of(other)[: other.commit], 1):
                if lacks(_log_of(leader), position, entry):
                    without = (
                        f"{leader.name} leads term {leader.term} without {show_log((entry,))} at position {position}"
                    )
                    return f"{without}, which {other.name} has committed in an earlier term"
    return ""


def _describe_state(servers: list[Any]) -> str:
    return f"It got the servers of the last panel:\n{_describe_servers(servers)}"


def _describe_servers(servers: list[Any]) -> str:
    lines = []
    for server in servers:
        attributes = f"{server.role}, term {server.term}, commit {server.commit}, log {show_log(_log_of(server))}"
        lines.append(f"    {server.name}: {attributes}")
    return "\n".join(lines)


def _log_of(server: Any) -> Log:
    return tuple(RaftEntry(entry["term"], entry["request"] or BLANK) for entry in server.log)


# Seeded states in which a leader lacks a committed entry, as the mutants' runs rarely reach some of them

_NAMES = "ABC"


def demand_false_in_incomplete_states(invariant: Invariant, server: type) -> None:
    """Raise `Wrong` if the invariant is true for objects of ``server`` whose attributes break the guarantee."""
    for state in smallest_first(_some_state, [2, 3, 4, 6], 500):
        servers = list(World(server, _NAMES, 0, Judge(None)).servers.values())
        for each, attributes in zip(servers, state, strict=True):
            for name, value in attributes.items():
                setattr(each, name, value)
        if (lacking := _describe_lacking_leader(servers)) and (holds := invariant(list(servers))):
            missed = f"it returns {holds!r}, although {lacking}"
            raise Wrong(f"{INVARIANT_TOO_WEAK}: {missed}. It got these servers:\n{_describe_servers(servers)}")


def _some_state(chance: Random, leaders: int) -> list[dict[str, Any]]:
    """The servers' attributes after so many leaders. Their logs match as in Raft, and a term has one leader."""
    first = chance.choice([1, 1, 7, 97])
    terms = sorted(chance.sample(range(first, first + leaders + 2), leaders))
    logs: dict[int, list[dict[str, object]]] = {0: []}  # of each term's leader
    for term in terms:
        earlier = chance.choice(list(logs.values()))
        requests = [None, *chance.choices([None, "tea", "milk"], k=2)][: chance.randrange(4)]
        logs[term] = earlier[: chance.randint(0, 2 * len(earlier))]
        logs[term] += [{"term": term, "request": request} for request in requests]
    state: list[dict[str, Any]] = []
    for _ in _NAMES:
        term = chance.choice(terms)
        is_led = any(other["role"] == "leader" and other["term"] == term for other in state)
        role = chance.choice(["follower", "candidate"] if is_led else ["follower", "candidate", "leader", "leader"])
        source = term if role == "leader" else chance.choice([each for each in logs if each <= term])
        log = [dict(entry) for entry in logs[source]]
        state.append({"role": role, "term": term, "log": log, "commit": chance.randint(0, len(log))})
    return state
