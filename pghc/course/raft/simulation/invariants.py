"""Four invariants of the Raft paper, for ``strict=True``. They fail at the call that does the damage.

Leader Completeness is not among them, because it is an exercise of lesson 16.
"""

from pghc.course.raft.simulation.judge import Broken, RunRule
from pghc.course.raft.state import IN_SNAPSHOT, Layout, Log, RaftEntry, ServerState, show_log

TERMS = "a term never falls"
VOTES = "a vote lasts for its term"
LOGS = "logs match"
COMMITS = "committed entries agree"


class Invariants(RunRule):
    """Checks the Raft paper's invariants during one run.

    An invariant is left out if the server lacks its attributes: see `unchecked_invariants`.
    """

    def __init__(self, layout: Layout) -> None:
        self._layout = layout
        self._states: dict[str, ServerState] = {}
        self._sent: dict[str, ServerState] = {}  # when each server last sent to another
        self._entries: dict[tuple[int, int], tuple[str, Log]] = {}  # by position and term: a server, its log up to it
        self._committed: dict[int, tuple[str, RaftEntry]] = {}  # by position: the first server that said so, the entry

    def after_call(self, name: str, state: ServerState, *, has_sent: bool) -> None:
        if has_sent:
            self._sent[name] = state
        old = self._states[name]
        if state is not old:
            self._states[name] = state
            self._demand_term_and_vote(name, old, state, "")
            self._look_at_log(name, old, state)

    def after_restart(self, name: str, state: ServerState) -> None:
        """Check a restarted server's log, and compare its term and vote with those at its last message.

        A server may forget what it has learnt since its last message, because no other server relies on that.
        """
        old = self._states.get(name, ServerState())
        self._states[name] = state
        self._demand_term_and_vote(name, self._sent.get(name, state), state, " in a restart")
        self._look_at_log(name, old, state)

    def _demand_term_and_vote(self, name: str, old: ServerState, new: ServerState, when: str) -> None:
        if new.term < old.term:
            raise _broken(TERMS, f"{name} goes from term {old.term} back to {new.term}{when}")
        if new.term == old.term and old.vote and new.vote != old.vote:
            change = f"changes its vote to {new.vote}" if new.vote else "forgets that"
            raise _broken(VOTES, f"{name} has voted for {old.vote} in term {old.term}, and {change}{when}")

    def _look_at_log(self, name: str, old: ServerState, new: ServerState) -> None:
        """Check the entries that are new, or newly committed."""
        log, commit = new.log, new.commit
        if not self._layout.is_readable or (log == old.log and commit == old.commit):
            return
        known = len(old.log) if log[: len(old.log)] == old.log else 0
        for position in range(known + 1, len(log) + 1):
            if log[position - 1] is not IN_SNAPSHOT:
                self._demand_match(name, log[:position])
        for position in range(min(known, old.commit) + 1, min(commit, len(log)) + 1):
            if log[position - 1] is not IN_SNAPSHOT:
                self._demand_agreement(name, position, log[position - 1])

    def _demand_match(self, name: str, log: Log) -> None:
        """Raise `Broken` if the log's end differs from an earlier log with the same term at that position.

        Each entry is compared with its predecessor, so by induction the logs are equal up to it.
        """
        position, term = len(log), log[-1].term
        other, theirs = self._entries.setdefault((position, term), (name, log))
        ours, theirs_end = log[-2:], theirs[-2:]
        if IN_SNAPSHOT in (ours[0], theirs_end[0]):
            ours, theirs_end = ours[-1:], theirs_end[-1:]
        if ours != theirs_end:
            both = f"{name} has {show_log(log)}, and {other} had {show_log(theirs)}"
            raise _broken(LOGS, f"{both}. Logs with the same term at position {position} must be equal up to there")

    def _demand_agreement(self, name: str, position: int, entry: RaftEntry) -> None:
        other, theirs = self._committed.setdefault(position, (name, entry))
        if entry != theirs:
            claim = f"{name} has {show_log((entry,))} at position {position}, and its commit covers that position"
            raise _broken(COMMITS, f"{claim}. But {other} has committed {show_log((theirs,))} there before")


def unchecked_invariants(layout: Layout) -> dict[str, str]:
    """The invariants that cannot be checked, each with the attribute that the server lacks."""
    lacks = {}
    if not layout.has_vote:
        lacks[VOTES] = "`voted_for`, with a name or None"
    if not layout.is_readable:
        wanted = "`snapshot_index`, the count of the entries that it has dropped"
        lacks[LOGS] = lacks[COMMITS] = wanted if layout.compacts else "`log`, a list of entries with a term"
    elif not layout.has_commit:
        lacks[COMMITS] = "`commit`, the count of the committed entries"
    return lacks


def _broken(invariant: str, detail: str) -> Broken:
    return Broken(f"The invariant “{invariant}” is broken", detail)
