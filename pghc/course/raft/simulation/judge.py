"""Judges a simulated run by the promises of a sequencer, and names each way in which a run can fail.

The judge sees what the clients see, and each server's role and term.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from pghc.course.raft.state import ServerState

Invariant = Callable[[list[Any]], object]

INVARIANT = "Your invariant is false"
INVARIANT_TOO_WEAK = "Your invariant demands too little"
INVARIANT_RAISES = "Your invariant raised an exception"
INVARIANT_GIVES_NO_ANSWER = "Your invariant gives no answer"
OF_INVARIANT = (INVARIANT, INVARIANT_TOO_WEAK, INVARIANT_RAISES, INVARIANT_GIVES_NO_ANSWER)
REAL_TIME = "Real-time order is broken"
EXCEPTION = "Your code raised an exception"
NO_PROGRESS = "There is no progress"
NO_LASTING_LEADER = "The leader does not last"
NEVER_REST = "Your servers never rest"
LIVENESS = (NO_PROGRESS, NO_LASTING_LEADER, NEVER_REST)


class Broken(Exception):
    """A run has failed. A shorter run shows the same failure if it has the same ``kind``."""

    def __init__(self, kind: str, detail: str) -> None:
        super().__init__(f"{kind}: {detail}")
        self.kind = kind
        self.detail = detail


class RunRule:
    """A further demand on the servers of one run. Its methods raise `Broken`."""

    def after_call(self, name: str, state: ServerState, *, has_sent: bool) -> None:
        """Check a server's state after it has handled a message or an alarm.

        ``has_sent``: in this call, the server has sent a message to another server.
        """

    def after_restart(self, name: str, state: ServerState) -> None:
        """Check a server's state after a restart, and after its first start."""


class Judge:
    """Checks the answers, the leaders and the reader's invariant in one run. Its methods raise `Broken`."""

    def __init__(self, invariant: Invariant | None, rules: Sequence[RunRule] = ()) -> None:
        self.rules = rules
        self.requests: list[str] = []
        self.reads: list[str] = []
        self.numbers: dict[str, int] = {}
        self.leaders: dict[int, str] = {}
        self._invariant = invariant
        self._owners: dict[int, str] = {}
        self._highest = 0
        self._highest_before: dict[str, int] = {}

    def record_request(self, kind: str, request: str) -> None:
        """Record that a client sends a "request" or a "read" for the first time."""
        (self.reads if kind == "read" else self.requests).append(request)
        self._highest_before[request] = self._highest

    def check_answer(self, message: Mapping[str, Any]) -> None:
        """Check a server's answer to a client against all earlier answers, and record its number."""
        request, number = message.get("request"), message.get("number")
        if not isinstance(request, str) or request not in self._highest_before or type(number) is not int:
            raise Broken("An answer is malformed", f"{message} needs the client's request and a whole number")
        least = 0 if request in self.reads else 1
        got = f"“{request}” gets {number}"
        if not least <= number <= len(self.requests):
            raise Broken("A number is out of range", f"{got}, and the count of all requests is {len(self.requests)}")
        if request not in self.reads:
            if self.numbers.get(request, number) != number:
                raise Broken("A request has two numbers", f"{got}, but it got {self.numbers[request]} before")
            if self._owners.setdefault(number, request) != request:
                raise Broken("Two requests have one number", f"{got}, which “{self._owners[number]}” already has")
        before = self._highest_before[request]
        if number < before + least:
            raise Broken(REAL_TIME, f"{got}, but it began after a client had got {before}")
        self.numbers[request] = number
        self._highest = max(self._highest, number)

    def check_servers(self, name: str, state: ServerState, servers: Mapping[str, Any]) -> None:
        """Judge all ``servers`` after a call of the server ``name``, which is now in ``state``."""
        if state.role == "leader" and self.leaders.setdefault(state.term, name) != name:
            raise Broken("A term has two leaders", f"{self.leaders[state.term]} and {name} in term {state.term}")
        if self._invariant:
            holds = self._invariant(list(servers.values()))
            if holds not in (True, False):
                raise Broken(INVARIANT_GIVES_NO_ANSWER, f"it must return True or False, and not {type(holds).__name__}")
            if not holds:
                raise Broken(INVARIANT, "the last panel shows the servers that it got")
