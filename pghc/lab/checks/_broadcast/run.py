"""One run of the reader's ``broadcast`` and ``deliver``: it calls them, interrupts them, and judges the deliveries."""

from __future__ import annotations

from collections.abc import Callable, Collection
from concurrent.futures import Future
from dataclasses import dataclass, field, replace
from typing import NamedTuple

import psycopg
from kazoo.client import KazooClient
from kazoo.exceptions import KazooException

from pghc.cluster.connections import Connection
from pghc.errors import raised
from pghc.lab._broadcast_properties import first_broken
from pghc.lab._course.checking import Wrong
from pghc.lab._course.interruptible_clients import Client, Interruption
from pghc.lab._course.streaks import STREAK_LENGTH
from pghc.lab._course.trial import ANSWER_SECONDS, with_steps
from pghc.lab._notebook.time_limits import ends_within, in_thread, is_set_within
from pghc.lab.checks._broadcast.banks import Banks, Payment

Broadcast = Callable[[KazooClient, str, str], object]
Deliver = Callable[[Connection, KazooClient], object]

#: How often a function is called while it fails with an error of a server
ATTEMPTS = STREAK_LENGTH + 2
#: A red result shows the calls of only the last deliverers in the regions that went wrong.
SHOWN_DELIVERERS = 3


class RunningCall(NamedTuple):
    """A call of one of the reader's functions in its own thread. ``who``: its name in the steps."""

    who: str
    client: Client
    future: Future[None]


class _Deliverer(NamedTuple):
    """Identifies one call of ``deliver`` among the lines of a run's story."""

    first_line: int
    region: str


class _StoryLine(NamedTuple):
    """One step in the description of a run."""

    text: str
    deliverer: _Deliverer | None  # for a call within ``deliver``


@dataclass
class BroadcastRun:
    """The messages and the steps of a run. ``description`` completes the sentence "In this run, ..."."""

    description: str
    banks: Banks
    broadcast_function: Broadcast
    deliver_function: Deliver
    sent: set[Payment] = field(default_factory=set)
    acknowledged: set[Payment] = field(default_factory=set)
    refused: set[Payment] = field(default_factory=set)  # the database refuses these at their place in the order
    lines: list[_StoryLine] = field(default_factory=list)

    def branch(self, description: str) -> BroadcastRun:
        """Another continuation of this run, which sends no further message."""
        return replace(self, description=description, lines=list(self.lines))

    def note(self, text: str, deliverer: _Deliverer | None = None) -> None:
        """Add a step to the description of the run."""
        self.lines.append(_StoryLine(text, deliverer))

    def broadcast(self, client: Client, *payments: Payment) -> None:
        for payment in payments:
            self.finish(self.begin_broadcast(client, payment))

    def deliver(self, *clients: Client) -> None:
        """Call ``deliver`` for each client in turn. Raises `Wrong` unless its region then has all messages."""
        for client in clients:
            self.finish(self.begin_deliver(client))
            self.judge(client.region)

    def begin_broadcast(self, client: Client, payment: Payment) -> RunningCall:
        def attempt() -> None:
            self.broadcast_function(client.zk, payment.id, payment.command)
            self.acknowledged.add(payment)

        who = f"The sender in {client.region}"
        self.note(f"{who} {'retries' if payment in self.sent else 'broadcasts'} {payment.id!r}.")
        self.sent.add(payment)
        client._tell = lambda sentence: self.note(f"    {sentence}")
        return self._begin(who, client, attempt)

    def begin_deliver(self, client: Client, label: str = "") -> RunningCall:
        """Start ``deliver``. A ``label`` tells two deliverers of one region apart."""

        def attempt() -> None:
            try:
                self.deliver_function(client.connection, client.zk)
            except (KazooException, psycopg.Error):
                self._reconnect(client)
                raise
            self._reconnect(client)

        who = f"Deliverer {label} in {client.region}" if label else f"The deliverer in {client.region}"
        self.note(f"{who} runs.")
        indent = f"    {label}: " if label else "    "
        deliverer = _Deliverer(len(self.lines), client.region)
        client._tell = client._tell_sql = lambda sentence: self.note(indent + sentence, deliverer)
        return self._begin(who, client, attempt)

    def reaches(self, call: RunningCall, interruption: Interruption) -> bool:
        """Wait until the call is interrupted. False if it has ended first."""
        call.future.add_done_callback(lambda _: interruption.reached.set())
        is_set_within(interruption.reached, ANSWER_SECONDS)
        call.client.interruption = None
        return interruption.call is not None

    def pause(self, call: RunningCall) -> None:
        self.note(f"{call.who} is paused.")
        self._end_session(call)

    def crash(self, call: RunningCall) -> None:
        """End the sessions of an interrupted call. Its thread stays paused, because a crash runs no ``finally``."""
        self.note(f"{call.who} crashes.")
        self._reconnect(call.client)
        self._end_session(call)

    def finish(self, call: RunningCall) -> None:
        """Wait until the call has returned. Raises `Wrong` if it fails or hangs."""
        regions = [call.client.region]
        if not ends_within(call.future, ANSWER_SECONDS):
            what = f"{call.who} has not returned within {ANSWER_SECONDS:g} s"
            raise self._wrong(f"Validity is broken. {what}. Does it wait for a process that has stopped?", regions)
        error = call.future.exception()
        if isinstance(error, NotImplementedError):
            raise error
        if isinstance(error, KazooException | psycopg.Error):
            raise self._wrong(
                f"Validity is broken. {call.who} fails each time, with {raised(error)}", regions
            ) from error
        if error:
            raise self._wrong(f"Validity is broken. {call.who} fails with {raised(error)}", regions) from error
        self._end_session(call)

    def judge(self, *caught_up: str) -> None:
        """Raise `Wrong` if a property is broken. The regions ``caught_up`` must have all messages."""
        executed = self.banks.executed()
        for region, names in executed.items():
            if late := [payment.name for payment in self.refused if payment.name in names]:
                what = f"{late[0]!r} is refused at its place in the order, but {region} has executed it later"
                raise self._wrong(f"Integrity is broken: {what}.", [region])
        sent = [payment.name for payment in self.sent]
        due = sorted(payment.name for payment in self.acknowledged - self.refused)
        if broken := first_broken(sent, due, executed, caught_up):
            raise self._wrong(f"{broken}.", broken.regions)

    def _begin(self, who: str, client: Client, attempt: Callable[[], None]) -> RunningCall:
        """Start ``attempt`` in a thread, with up to `ATTEMPTS` tries after errors of ZooKeeper or Postgres."""

        def attempt_and_retry() -> None:
            failed_at_lines: list[int] = []
            while True:
                try:
                    return attempt()
                except (KazooException, psycopg.Error) as error:
                    self.note(f"{who} fails with {type(error).__name__}, and is called again.")
                    failed_at_lines.append(len(self.lines))
                    if len(failed_at_lines) == ATTEMPTS:
                        del self.lines[failed_at_lines[0] :]  # the later attempts would only repeat the first one
                        raise

        return RunningCall(who, client, in_thread(attempt_and_retry))

    def _reconnect(self, client: Client) -> None:
        pid = None if client.connection.closed else client.connection.info.backend_pid
        client._reconnect()
        if pid:
            self.banks.await_disconnect(client.region, pid)

    def _end_session(self, call: RunningCall) -> None:
        if call.client.has_ephemeral_nodes:
            call.client.expire_session()
            self.note(f"{call.who} loses its ZooKeeper session, and with it its ephemeral nodes.")

    def _wrong(self, what: str, regions: Collection[str]) -> Wrong:
        """The failure, each region's deliveries, and the steps with the calls of the deliverers in ``regions``."""
        parts = [what, f"In this run, {self.description}. These commands took effect:"]
        active = {line.deliverer.region for line in self.lines if line.deliverer}
        for region, names in self.banks.executed().items():
            nothing = "none" if region in {*active, *regions} else "none, because its deliverer has not run yet"
            parts.append(f"    {region}: {', '.join(names) or nothing}")
        suspects = {line.deliverer for line in self.lines if line.deliverer and line.deliverer.region in regions}
        shown = [None, *sorted(suspects)[-SHOWN_DELIVERERS:]]
        steps = [line.text for line in self.lines if line.deliverer in shown]
        return Wrong(with_steps("\n".join(parts), steps))
