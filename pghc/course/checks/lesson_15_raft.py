"""The checks of lesson 15. Each searches the short runs with one rule of the reader and the two others of Raft.

Then it compares that rule with Raft's, which also finds a rule that is safe only because it refuses too much.
"""

from collections.abc import Callable
from dataclasses import dataclass

from pghc.course.checking.captured_prints import one_case
from pghc.course.checking.checker import Result, Wrong, checker, run_check
from pghc.course.raft.moments import Moment, ShownServer, describe_loss
from pghc.course.raft.search import compare
from pghc.course.raft.search.rules import Answer, RaftRules, cache_rules, wrap_readers_rules
from pghc.course.raft.search.runs import ENTRIES, NAMES, TERMS, LostEntrySearch, ask_again, newest_leader, search
lazy from pghc.course.raft.figures import draw_logs


@dataclass(frozen=True, repr=False)
class SearchResult(Result):
    """The result of a search for a lost entry, which is green if there is none.

    ``leaders``: how many the shortest run has that loses a committed entry, or 0.
    """

    leaders: int = 0


def raft_search(
    *, may_vote: Answer | None = None, receive: Answer | None = None, committed: Answer | None = None
) -> SearchResult:
    """The shortest run that loses a committed entry. Rules that are not given are Raft's.

    This is an experiment: it gives no points, and does not ask whether the servers ever commit anything.
    """
    leaders = 0

    def examine(may_vote: Answer | None, receive: Answer | None, committed: Answer | None) -> str:
        """Raise `Wrong` if the search loses a committed entry with these rules. Otherwise return its summary."""
        nonlocal leaders
        found = _search_for_loss(wrap_readers_rules(may_vote, receive, committed))
        leaders = found.leaders
        if not found:
            raise Wrong(found.text, found.picture)
        return found.text

    result = run_check(examine, [may_vote, receive, committed], {})
    return SearchResult(result.passed, result.text, result.picture, leaders, printed=result.printed)


@checker
def raft_vote(may_vote: Answer) -> str:
    """Check that ``may_vote`` loses no committed entry, and any two servers can elect a leader."""
    return _check(wrap_readers_rules(may_vote=may_vote), compare.check_votes, "any two servers can elect a leader")


@checker
def raft_receive(receive: Answer) -> str:
    """Check that ``receive`` loses no committed entry, and accepts all entries that fit."""
    return _check(
        wrap_readers_rules(receive=receive), compare.check_messages, "a follower accepts exactly the entries that fit"
    )


@checker
def raft_commit(committed: Answer) -> str:
    """Check that ``committed`` loses no committed entry, and two servers are enough to commit."""
    return _check(wrap_readers_rules(committed=committed), compare.check_commits, "two servers are enough to commit")


def _check(rules: RaftRules, compare_with_raft: Callable[[RaftRules], None], progress: str) -> str:
    """Search for a lost entry, then compare the rules with Raft's. Returns the success message, or raises `Wrong`."""
    found = _search_for_loss(rules)
    if not found:
        raise Wrong(found.text, found.picture)
    compare_with_raft(rules)
    return f"{found.text} With logs of up to {compare.LONGEST} entries, {progress}."


def _search_for_loss(rules: RaftRules) -> SearchResult:
    """Search the short runs under these rules, and draw the shortest one that loses a committed entry."""
    searched = search(cache_rules(rules))
    if not searched.run:
        covered = f"three servers reach with up to {TERMS} terms and {ENTRIES} entries in a log"
        text = f"No committed entry is lost in the {searched.states:,} states that {covered}"
        return SearchResult(True, f"{text}, where a message and its reply are one step.")

    with one_case():
        ask_again(searched.run, cache_rules(rules))
    last = searched.run[-1]
    row = newest_leader(last.step.servers)
    moments = _moments(searched)
    moments[-1] = moments[-1]._replace(lost=[(row, searched.position)])
    leader = moments[-1].servers[row]
    heading = describe_loss(last.committed[searched.position - 1], searched.position, leader)
    text = f"A committed entry is lost. The shortest such run has {len(moments)} steps."
    return SearchResult(False, text, draw_logs(moments, heading), leaders=leader.term)


def _moments(searched: LostEntrySearch) -> list[Moment]:
    """The servers and the committed entries after each step of the run that the search found."""
    moments = []
    earlier: set[object] = set()
    for step, committed, _ in searched.run:
        servers = []
        for name, server in zip(NAMES, step.servers, strict=True):
            servers.append(ShownServer(name, "leader" if server.copies else "follower", server.term, server.log))
        new = [entry.request for entry in committed if entry not in earlier]
        earlier.update(committed)
        text = f"{step.text}, and commits {' and '.join(new)}" if new else step.text
        moments.append(Moment(text, servers, set(enumerate(committed, 1)), step.message))
    return moments
