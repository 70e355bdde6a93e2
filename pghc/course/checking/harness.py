"""Runs a reader's answer on real servers: in a thread, with a time limit, with retries, and with a record of its calls.

`faults` lists what can happen to those calls, and `steps` turns the record into a red result.
"""

from collections.abc import Callable, Iterable
from concurrent.futures import Future
from functools import partial
from typing import NamedTuple

import psycopg
from psycopg.pq import TransactionStatus

from pghc.course.checking.captured_prints import new_case
from pghc.course.checking.checker import Wrong
from pghc.course.checking.faults import Interruption, Streak
from pghc.course.checking.steps import CaseStep, brief, counterexample
from pghc.course.checking.watched_clients import WatchedClient
from pghc.errors import raised
from pghc.lab.notebook.time_limits import ends_within, in_thread, is_set_within
from pghc.lab.transient_errors import Errors

Work = Callable[[], object]

ANSWER_SECONDS = 20.0
ATTEMPTS = 12


class RunningCall(NamedTuple):
    """A call of the reader's function in its own thread. ``label``: that call as Python code."""

    client: WatchedClient
    label: str
    future: Future[object]
    fault: Interruption | None

    @property
    def is_interrupted(self) -> bool:
        return bool(self.fault and self.fault.call)


class CheckCase:
    """One case of a check. ``situation`` completes "In this case, ...", and ``expected`` completes "Expected: ...".

    ``may_escape``: the errors that the exercise allows. After one, the function is called again if ``retries`` is true.
    Sessions expire only in an exercise that allows some.
    """

    def __init__(self, situation: str, expected: str, may_escape: Errors = (), *, retries: bool = True) -> None:
        new_case(situation)
        self.situation = situation
        self.steps: list[CaseStep] = []
        self._expected = expected
        self._may_escape = may_escape
        self._retries = retries

    def note(self, text: str, within: CaseStep | None = None, *, is_fault: bool = False) -> CaseStep:
        step = CaseStep(text, within, is_fault=is_fault)
        self.steps.append(step)
        return step

    def wrong(self, happened: str, expected: str = "") -> Wrong:
        """The failure of this case, with its steps so far."""
        return counterexample(f"{happened}\nIn this case, {self.situation}.", expected or self._expected, self.steps)

    def call(self, client: WatchedClient, label: str, work: Work) -> object:
        """The result of the reader's function. Raises `Wrong` if it fails or hangs."""
        return self.finish(self.begin(client, label, work))

    def begin(
        self,
        client: WatchedClient,
        label: str,
        work: Work,
        fault: Interruption | None = None,
        *,
        also: Iterable[WatchedClient] = (),
    ) -> RunningCall:
        """Begin ``work``, which uses ``client`` and those in ``also``. With a ``fault``, wait until that has hit it."""
        heading = self.note(f"{client.name} calls {label}.")
        heading.who = client.name
        for each in (client, *also):
            each.note = partial(self.note, within=heading)
        if fault:
            fault.note = partial(self.note, within=heading, is_fault=True)
            client.resources.callback(fault.resumed.set)  # a crashed call stays paused until then
        client.interruption = fault
        call = RunningCall(client, label, in_thread(partial(self._attempt, work, heading, fault)), fault)
        if fault:
            call.future.add_done_callback(lambda _: fault.reached.set())
            if not is_set_within(fault.reached, ANSWER_SECONDS):
                raise self._late(call, ANSWER_SECONDS)
            if call.is_interrupted and self._may_escape:
                client.end_session()
        return call

    def finish(self, call: RunningCall, seconds: float = ANSWER_SECONDS) -> object:
        """Let the call continue if it is paused, and return its result. Raises `Wrong` if it fails or hangs."""
        if call.fault:
            call.fault.resumed.set()
        if not ends_within(call.future, seconds):
            raise self._late(call, seconds)
        call.client.interruption = None
        error = call.future.exception()
        if isinstance(error, NotImplementedError):
            raise error
        if error:
            when = f"In the last of {ATTEMPTS} attempts, your" if isinstance(error, self._may_escape) else "Your"
            package = "psycopg.errors." if isinstance(error, psycopg.Error) else ""  # it has a SyntaxError, too
            raise self.wrong(f"{when} function raised the exception {package}{raised(error)}") from error
        return call.future.result()

    def demand_no_transaction(self, client: WatchedClient) -> None:
        """Raise `Wrong` if the answer has left a transaction open, whose locks would block the check's own queries."""
        if client.connection.info.transaction_status in (TransactionStatus.INTRANS, TransactionStatus.INERROR):
            raise self.wrong("Your function has left a transaction open.", "you end it before you return")

    def _late(self, call: RunningCall, seconds: float) -> Wrong:
        return self.wrong(f"In {call.client.name}, {call.label} had not returned after {seconds:g} s.")

    def _attempt(self, work: Work, heading: CaseStep, fault: Interruption | None) -> object:
        """Call ``work`` until it returns, or raises an error that the exercise does not allow."""
        for attempt in range(1, ATTEMPTS + 1):
            try:
                result = work()
            except Exception as error:
                self.note(f"raises {type(error).__name__}", heading)
                if isinstance(fault, Streak):  # to give up is right here, with an error of any class
                    fault.escapes += 1
                elif not isinstance(error, self._may_escape):
                    raise
                if attempt == ATTEMPTS:
                    raise
                if not self._retries:
                    break
                self.note("is called again", heading)
            else:
                if result is not None or fault:
                    self.note(f"returns {brief(result)}", heading)
                return result
        return None
