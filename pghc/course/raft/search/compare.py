"""Where a reader's rule differs from Raft's. Each function raises `Wrong` with the smallest such input.

A rule that never votes, accepts or commits loses nothing, so the search cannot reject it. Nor can the search see a
mistake that needs a longer log than it has, a no-op entry, or one request in two terms.
"""

from collections.abc import Iterator
from functools import cache
from itertools import combinations_with_replacement, product
from random import Random

from pghc.course.checking.captured_prints import one_case
from pghc.course.checking.checker import Wrong
from pghc.course.checking.inputs import smallest_first
from pghc.course.raft.search import rules as raft
from pghc.course.raft.search.rules import RaftRules, describe_arguments, entry, last_term, on_quorum
from pghc.course.raft.search.runs import TERMS
from pghc.course.raft.state import BLANK, Log, RaftEntry, show_log

LONGEST = 4
#: Beyond that, seeded logs have up to so many entries.
_SEEDED_LENGTHS = (2, 3, 5, 8, 12, 24, 110)
_REQUESTS = (BLANK, BLANK, "tea", "tea", "teapot", "milk")

_NOT_FOUND = "The search finds no lost entry, but"


def check_votes(rules: RaftRules) -> None:
    """Raise `Wrong` if neither of two servers votes for the other, or if one grants a vote that Raft refuses."""
    pairs = [*_pairs(), *product(_long_logs(), _long_logs())]
    for one, other in smallest_first(_some_pair, _SEEDED_LENGTHS, 100):
        pairs += [(one, other), (other, one)]
    may_vote = cache(rules.may_vote)
    for mine, theirs in pairs:
        if not may_vote(mine, theirs) and not may_vote(theirs, mine):
            with one_case():  # for what these two calls print
                rules.may_vote(mine, theirs)
                rules.may_vote(theirs, mine)
            logs = f"Two servers have the logs {show_log(mine)} and {show_log(theirs)}, and the third is down."
            raise Wrong(f"Liveness is broken. {logs} Neither votes for the other, so there is never a leader.")
    for mine, theirs in pairs:
        if may_vote(mine, theirs) and not raft.may_vote(mine, theirs):
            rules.may_vote(mine, theirs)  # for what it prints
            vote = f"for {describe_arguments(mine=mine, theirs=theirs)} you vote"
            raise Wrong(f"{_NOT_FOUND} {vote}. The candidate lacks your last entry, which may be committed.")


def check_messages(rules: RaftRules) -> None:
    """Raise `Wrong` if a follower handles a leader's message differently than in Raft."""
    for log, before, term_before, entries in dict.fromkeys(_messages()):
        found = rules.receive(log, before, term_before, entries)
        expected = raft.receive(log, before, term_before, entries)
        if found == expected:
            continue
        arguments = describe_arguments(log=log, before=before, term_before=term_before, entries=entries)
        if found is None:
            reason = "This log has all that the leader's has before these entries, so they fit."
            raise Wrong(f"You refuse too much. For {arguments} you return None. {reason}")
        if expected is None:
            reason = "This log does not have the leader's entries before the new ones, yet the leader would count them"
        elif found[: before + len(entries)] != expected[: before + len(entries)]:
            reason = f"The leader now believes that this log begins with {show_log(expected[: before + len(entries)])}"
        elif len(found) < len(expected):
            reason = f"Nothing in this message contradicts {expected[-1].request}, which may be committed"
        else:
            reason = f"It should be {show_log(expected)}. The leader may have none of the entries behind that"
        raise Wrong(f"{_NOT_FOUND} for {arguments} you return {show_log(found)}. {reason}.")


def check_commits(rules: RaftRules) -> None:
    """Raise `Wrong` if a leader commits fewer entries than in Raft, or more than is safe."""
    for log, term, copies in dict.fromkeys(_commit_inputs()):
        found = rules.committed(log, term, copies)
        arguments = describe_arguments(log=log, term=term, copies=list(copies))
        if found < (least := raft.committed(log, term, copies)):
            reason = (
                f"No leader after term {term} can lack {log[least - 1].request}, and the third server may stay down."
            )
            raise Wrong(f"You commit too little. For {arguments} you return {found}. {reason}")
        if found > _most_committable(log, term, copies):
            reason = f"Raft does not commit {log[found - 1].request} here. Could a server without it still be elected?"
            raise Wrong(f"{_NOT_FOUND} for {arguments} you return {found}. {reason}")


def _most_committable(log: Log, term: int, copies: tuple[int, ...]) -> int:
    """How many entries a rule may commit. Raft's own rule is simpler, and commits fewer in two cases.

    An entry on all servers is safe. So is one of the previous term on a quorum: no leader in between has made a rival.
    """
    count = on_quorum(copies)
    return count if last_term(log[:count]) >= term - 1 else min(copies)


def _logs() -> list[Log]:
    """All logs, the short ones first."""
    logs = []
    for length in range(LONGEST + 1):
        for terms in combinations_with_replacement(range(1, TERMS + 1), length):
            entries = [entry(term, position) for position, term in enumerate(terms, 1)]
            logs.append(tuple(entries))
    return logs


def _pairs() -> list[tuple[Log, Log]]:
    """The pairs of logs that two servers can have: the entries of one term follow the same entries in both."""
    pairs = []
    for one, other in product(_logs(), repeat=2):
        shared = {term for term, _ in one} & {term for term, _ in other}
        if all(_entries_before_term(one, term) == _entries_before_term(other, term) for term in shared):
            pairs.append((one, other))
    pairs.sort(key=lambda pair: len(pair[0]) + len(pair[1]))
    retried = [(_with_same_requests(one), _with_same_requests(other)) for one, other in pairs]
    blank = [(_with_blank_requests(one), _with_blank_requests(other)) for one, other in pairs]
    return pairs + retried + blank


def _with_same_requests(log: Log) -> Log:
    """The log if each leader gets the same requests, because their clients ask again."""
    return tuple(RaftEntry(item.term, entry(1, position).request) for position, item in enumerate(log, 1))


def _with_blank_requests(log: Log) -> Log:
    return tuple(RaftEntry(item.term, BLANK) for item in log)


def _long_logs() -> list[Log]:
    """Logs whose terms and lengths have several digits."""
    terms = [9, 10, *range(99_999, 100_001)]
    return [(RaftEntry(term, BLANK),) * length for length, term in product((1, 9, 10, 1200), terms)]


def _some_pair(chance: Random, longest: int) -> tuple[Log, Log]:
    """Two logs with a common beginning. Behind it, each term belongs to only one of them."""
    term = chance.choice([1, 8, 98, 999])
    common = chance.choice([chance.randint(0, longest), longest - 1, longest - 2])
    logs: list[Log] = [(), ()]
    writers = [0, 1]
    for position in range(2 * longest - common):
        has_parted = position >= common and len(writers) == 2
        if has_parted:
            writers = [chance.randrange(2)]
        elif chance.random() < 0.3:
            term += chance.choice([1, 1, 2, 7])
            writers = writers if position < common else [chance.randrange(2)]
        new = RaftEntry(term, chance.choice(_REQUESTS))
        for writer in writers:
            logs[writer] += (new,)
    one, other = (log[: chance.randint(common, longest)] for log in logs)
    return one, other


def _some_message(chance: Random, longest: int) -> tuple[Log, int, int, Log]:
    log, leaders = _some_pair(chance, longest)
    before = chance.choice([chance.randint(0, len(leaders)), max(0, len(leaders) - chance.randrange(4))])
    return log, before, last_term(leaders[:before]), leaders[before:]


def _some_commit_input(chance: Random, longest: int) -> tuple[Log, int, tuple[int, ...]]:
    log, _ = _some_pair(chance, longest)
    followers = [max(0, len(log) - chance.randint(0, chance.choice([2, longest]))) for _ in range(2)]
    term = max(last_term(log), 1) + chance.choice([0, 0, 0, 1, 2])
    return log, term, tuple(chance.sample([len(log), *followers], 3))


def _entries_before_term(log: Log, term: int) -> Log:
    return tuple(item for item in log if item.term < term)


def _messages() -> Iterator[tuple[Log, int, int, Log]]:
    """A follower's log, with each message that a leader can send to it. One without entries is a heartbeat."""
    for log, leaders in _pairs():
        for before in range(len(leaders) + 1):
            yield log, before, last_term(leaders[:before]), leaders[before:]
    yield from smallest_first(_some_message, _SEEDED_LENGTHS, 150)


def _commit_inputs() -> Iterator[tuple[Log, int, tuple[int, ...]]]:
    """A leader's log, its term, and what it knows of the copies. Its own count comes first, second or last."""
    for place, log in product(range(3), [*_logs(), *map(_with_blank_requests, _logs())]):
        for term in range(max(last_term(log), 1), TERMS + 1):
            for followers in product(range(len(log) + 1), repeat=2):
                yield log, term, (*followers[:place], len(log), *followers[place:])
    yield from smallest_first(_some_commit_input, _SEEDED_LENGTHS, 150)
