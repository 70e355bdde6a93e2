"""A breadth-first search through the runs of three servers, for the shortest one that loses a committed entry.

A message and its reply are one step. A lost message is a step that is left out, and a server that is down takes no
steps. A leader may send any part of its log at any time, which covers late and repeated messages. A server ignores
messages of older terms, and keeps its term and its log when it crashes.

Any two quorums share a server, so each election is for the next higher term. A committed entry is lost if the leader
of the highest term does not have it at its position: that leader will fill the position with another entry.
"""

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import permutations
from typing import NamedTuple

from pghc.course.raft.search.rules import RaftRules, entry, last_term
from pghc.course.raft.state import Log

NAMES = "ABC"
TERMS = 4
ENTRIES = 2


class SearchedServer(NamedTuple):
    """The state of one server in the search.

    ``copies``: how many of its entries each server is known to have. Only a leader has them.
    """

    term: int = 0
    log: Log = ()
    copies: tuple[int, ...] = ()


Servers = tuple[SearchedServer, ...]


class SearchStep(NamedTuple):
    """A sentence about the step, the servers afterwards, and the sender and receiver of its message.

    ``part``: the ``before``, ``term_before`` and ``entries`` of a leader's message.
    """

    text: str
    servers: Servers
    message: tuple[int, int] | None = None
    part: tuple[int, int, Log] | None = None


class SearchState(NamedTuple):
    """The last step, the entries that some leader has called committed, and the state before."""

    step: SearchStep
    committed: Log
    earlier: SearchState | None


@dataclass(frozen=True)
class LostEntrySearch:
    """The result of a search, with the number of states that it has visited.

    ``run``: the shortest one that loses the committed entry at ``position``. It is empty if there is none.
    """

    states: int
    run: tuple[SearchState, ...] = ()
    position: int = 0


def search(rules: RaftRules) -> LostEntrySearch:
    start = SearchState(SearchStep("", (SearchedServer(), SearchedServer(), SearchedServer())), (), None)
    queue = deque([start])
    seen: set[tuple[Servers, Log]] = set()
    states = 0
    while queue:
        state = queue.popleft()
        states += 1
        for step in _steps(state.step.servers, rules):
            if (step.servers, state.committed) in seen:
                continue
            seen.update((servers, state.committed) for servers in _permute_servers(step.servers))
            claims = [state.committed, *_claims(step.servers, rules)]
            newest = newest_leader(step.servers)
            for claim in claims:
                if position := _first_missing(claim, step.servers[newest].log):
                    return LostEntrySearch(states, _path_to(SearchState(step, claim, state)), position)
            queue.append(SearchState(step, max(claims, key=len), state))
    return LostEntrySearch(states)


def ask_again(run: tuple[SearchState, ...], rules: RaftRules) -> None:
    """Call the rules as this run has called them, for what they print."""
    earlier: Servers = (SearchedServer(), SearchedServer(), SearchedServer())
    for step, _, _ in run:
        if step.message:
            source, target = step.message
            if step.part:
                rules.receive(earlier[target].log, *step.part)
            else:
                rules.may_vote(earlier[source].log, earlier[target].log)
        list(_claims(step.servers, rules))
        earlier = step.servers


def newest_leader(servers: Servers) -> int:
    leaders = [index for index, server in enumerate(servers) if server.copies]
    return max(leaders, key=lambda index: servers[index].term)


def _steps(servers: Servers, rules: RaftRules) -> Iterator[SearchStep]:
    """All possible next steps within the search's limits: appends, messages from a leader, and elections."""
    for index, server in enumerate(servers):
        if server.copies and len(server.log) < ENTRIES:
            yield _append(servers, index)
    for one, other in permutations(range(len(servers)), 2):
        if servers[one].copies and servers[other].term <= servers[one].term:
            yield from _messages(servers, one, other, rules)
        term = max(servers[one].term, servers[other].term) + 1
        if term <= TERMS and rules.may_vote(servers[other].log, servers[one].log):
            yield _election(servers, one, other, term)


def _append(servers: Servers, leader: int) -> SearchStep:
    term, log, copies = servers[leader]
    new = entry(term, len(log) + 1)
    return SearchStep(
        f"{NAMES[leader]} appends {new.request}",
        _replace_servers(servers, {leader: SearchedServer(term, (*log, new), copies)}),
    )


def _election(servers: Servers, winner: int, voter: int, term: int) -> SearchStep:
    changes = {
        winner: SearchedServer(term, servers[winner].log, (0, 0, 0)),
        voter: SearchedServer(term, servers[voter].log),
    }
    text = f"{NAMES[winner]} wins term {term} with the vote of {NAMES[voter]}"
    return SearchStep(text, _replace_servers(servers, changes), (voter, winner))


def _messages(servers: Servers, leader: int, follower: int, rules: RaftRules) -> Iterator[SearchStep]:
    """Each message that the follower accepts. One without entries is a heartbeat."""
    term, log, copies = servers[leader]
    for end in range(len(log), -1, -1):
        for before in range(end + 1):
            part = (before, last_term(log[:before]), log[before:end])
            stored = rules.receive(servers[follower].log, *part)
            if stored is None or len(stored) > ENTRIES + 1:  # a wrong rule could let a log grow without end
                continue
            known = list(copies)
            known[follower] = max(copies[follower], end)
            changes = {leader: SearchedServer(term, log, tuple(known)), follower: SearchedServer(term, stored)}
            requests = " and ".join(request for _, request in log[before:end]) or "no entries"
            text = f"{NAMES[leader]} sends {requests} to {NAMES[follower]}"
            if before < copies[follower] and end <= copies[follower]:
                text = f"an older message of {NAMES[leader]}, with {requests}, reaches {NAMES[follower]} late"
            yield SearchStep(text, _replace_servers(servers, changes), (leader, follower), part)


def _claims(servers: Servers, rules: RaftRules) -> Iterator[Log]:
    """The entries that each leader takes for committed. One that has been replaced may not know that yet."""
    for index, (term, log, copies) in enumerate(servers):
        if copies and log:
            yield log[: rules.committed(log, term, (len(log), *copies[:index], *copies[index + 1 :]))]


def _first_missing(claim: Log, log: Log) -> int:
    """The position of the first entry of ``claim`` that ``log`` does not have there, or 0."""
    for position in range(1, len(claim) + 1):
        if log[:position] != claim[:position]:
            return position
    return 0


def _replace_servers(servers: Servers, changes: dict[int, SearchedServer]) -> Servers:
    return tuple(changes.get(index, server) for index, server in enumerate(servers))


def _permute_servers(servers: Servers) -> Iterator[Servers]:
    """Yield the servers in every order, including this one. The orders are equivalent, so only one is searched."""
    for order in permutations(range(len(servers))):
        renamed = []
        for index in order:
            term, log, copies = servers[index]
            renamed.append(SearchedServer(term, log, tuple(copies[other] for other in order) if copies else ()))
        yield tuple(renamed)


def _path_to(last: SearchState) -> tuple[SearchState, ...]:
    """The states that lead to ``last``, from the first step on."""
    run = []
    while last.earlier:
        run.append(last)
        last = last.earlier
    return tuple(reversed(run))
