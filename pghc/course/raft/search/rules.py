"""Raft's three rules for the log, and the reader's functions in the same form.

The reader's logs are lists of dictionaries. Here they are tuples, so that states and results can be remembered.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cache
from numbers import Integral

from pghc.course.checking.captured_prints import new_case
from pghc.course.checking.checker import Wrong
from pghc.course.raft.state import BLANK, Log, RaftEntry, show_log
from pghc.errors import raised

#: The requests of each term, by position. They are not in alphabetical order, so that no rule can rely on that.
_REQUESTS = (
    ("tea", "milk", "soup", "cider"),
    ("coffee", "juice", "broth", "mate"),
    ("water", "cocoa", "lassi", "chai"),
    ("soda", "tonic", "kefir", "punch"),
)

Answer = Callable[..., object]


def entry(term: int, position: int) -> RaftEntry:
    """The one entry that the leader of ``term`` appends at ``position``. Both count from 1."""
    return RaftEntry(term, _REQUESTS[term - 1][position - 1])


def last_term(log: Log) -> int:
    return log[-1].term if log else 0


def may_vote(mine: Log, theirs: Log) -> bool:
    return (last_term(theirs), len(theirs)) >= (last_term(mine), len(mine))


def receive(log: Log, before: int, term_before: int, entries: Log) -> Log | None:
    """The follower's log after a leader's message, or None if the follower refuses the entries."""
    if len(log) < before or last_term(log[:before]) != term_before:
        return None
    if log[before : before + len(entries)] == entries:
        return log
    return log[:before] + entries


def committed(log: Log, term: int, copies: tuple[int, ...]) -> int:
    """How many entries a quorum has, if the last of them is of the leader's ``term``. Otherwise 0."""
    count = on_quorum(copies)
    return count if last_term(log[:count]) == term else 0


def on_quorum(copies: Sequence[int]) -> int:
    """How many entries two of the three servers have."""
    return sorted(copies)[1]


@dataclass(frozen=True)
class RaftRules:
    """The rules that all servers follow. Those that are not given are Raft's."""

    may_vote: Callable[[Log, Log], bool] = may_vote
    receive: Callable[[Log, int, int, Log], Log | None] = receive
    committed: Callable[[Log, int, tuple[int, ...]], int] = committed


def wrap_readers_rules(
    may_vote: Answer | None = None, receive: Answer | None = None, committed: Answer | None = None
) -> RaftRules:
    """Rules that ask the reader's functions. They raise `Wrong` for a result of the wrong kind."""
    return RaftRules(
        _may_vote(may_vote) if may_vote else RaftRules.may_vote,
        _receive(receive) if receive else RaftRules.receive,
        _committed(committed) if committed else RaftRules.committed,
    )


def cache_rules(rules: RaftRules) -> RaftRules:
    """The same rules, but each is asked only once for an input."""
    return RaftRules(cache(rules.may_vote), cache(rules.receive), cache(rules.committed))


def describe_arguments(**arguments: object) -> str:
    """The arguments of a rule in a message. A tuple is a log."""
    shown = {name: show_log(value) if isinstance(value, tuple) else value for name, value in arguments.items()}
    return ", ".join(f"{name} = {value}" for name, value in shown.items())


def _may_vote(answer: Answer) -> Callable[[Log, Log], bool]:
    """Wrap the reader's voting rule for the search. The wrapper raises `Wrong` if the result is None."""

    def rule(mine: Log, theirs: Log) -> bool:
        result = _ask(answer, mine=mine, theirs=theirs)
        if result is None:
            raise Wrong(
                f"For {describe_arguments(mine=mine, theirs=theirs)} your answer returns None. Return True or False."
            )
        return bool(result)

    return rule


def _receive(answer: Answer) -> Callable[[Log, int, int, Log], Log | None]:
    """Wrap the reader's rule for receiving entries. The wrapper validates and converts the returned log."""

    def rule(log: Log, before: int, term_before: int, entries: Log) -> Log | None:
        arguments = {"log": log, "before": before, "term_before": term_before, "entries": entries}
        result = _ask(answer, **arguments)
        if result is None:
            return None
        known = _as_list(log + entries)
        if not isinstance(result, list) or any(item not in known for item in result):
            remedy = "Return a list of entries from log and entries, or None to refuse."
            raise Wrong(f"For {describe_arguments(**arguments)} your answer returns {result!r}. {remedy}")
        return tuple(RaftEntry(item["term"], item["request"] or BLANK) for item in result)

    return rule


def _committed(answer: Answer) -> Callable[[Log, int, tuple[int, ...]], int]:
    """Wrap the reader's commit rule. The wrapper requires an integer from 0 to the length of the log."""

    def rule(log: Log, term: int, copies: tuple[int, ...]) -> int:
        result = _ask(answer, log=log, term=term, copies=list(copies))
        if isinstance(result, bool) or not isinstance(result, Integral) or not 0 <= int(result) <= len(log):
            arguments = describe_arguments(log=log, term=term, copies=list(copies))
            raise Wrong(f"For {arguments} your answer returns {result!r}. Return a number from 0 to {len(log)}.")
        return int(result)

    return rule


def _ask(answer: Answer, /, **arguments: object) -> object:
    """The result of the reader's function. Only a follower that accepts entries may change a list: its own log."""
    logs = {name: value for name, value in arguments.items() if isinstance(value, tuple)}
    lists = {name: _as_list(log) for name, log in logs.items()}
    new_case()
    try:
        result = answer(*(arguments | lists).values())
    except NotImplementedError:
        raise
    except Exception as error:
        raise Wrong(f"For {describe_arguments(**arguments)} your answer raised {raised(error)}") from error
    for name, log in logs.items():
        if lists[name] == _as_list(log):
            continue
        if name == "log" and "entries" in logs:
            if result is not None:
                continue
            remedy = "It also returns None, which refuses the entries. Return the new log, or refuse without a change."
        else:
            remedy = "The server still needs that list, so leave it as it is."
        raise Wrong(f"For {describe_arguments(**arguments)} your answer changes {name}. {remedy}")
    return result


def _as_list(log: Log) -> list[dict[str, object]]:
    """The reader's form of a log. As after a message, each large term is an object of its own, so `is` fails."""
    return [{"term": int(str(term)), "request": None if request == BLANK else request} for term, request in log]
