"""The check of lesson 14: the reader's acknowledged payments survive one lost disk after another.

A promoted replica holds its primary's past. The check gets the same state more quickly: it gives another region's table
the first rows of the lost one, and continues there. The faults combine, because the check restores from every state
that the table has had, also from those in the middle of an overtaken or failed payment.
"""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future
from contextlib import closing, suppress
from dataclasses import dataclass, field
from functools import partial

from kazoo.client import KazooClient
from kazoo.exceptions import ConnectionLoss

from pghc.cluster.connections import Connection
from pghc.lab._course.checking import Wrong, checker
from pghc.lab._course.interruptible_clients import Client, Interruption
from pghc.lab._course.numbering_trials import clients_of
from pghc.lab._course.streaks import lost_requests, overtaken_by
from pghc.lab._course.trial import CheckCase, Work, interruptions, with_steps
from pghc.lab._notebook.time_limits import ends_within, in_thread
from pghc.lab.database import Database
from pghc.lab.lab import Lab

__all__ = ["logged_payments"]

Pay = Callable[[Connection, KazooClient, str], object]
Restore = Callable[[Connection, KazooClient], object]

PAYMENTS = "create table payment (payer text primary key)"
LAG_MS = 800
OVERTAKING_SECONDS = 2.0


@checker
def logged_payments(lab: Lab, pay: Pay, restore: Restore) -> str:
    """Check that after each loss, ``restore`` brings back every payment for which ``pay`` has returned."""
    with lab.database() as db, clients_of(db) as clients:
        for region in db.regions:
            db[region].execute(PAYMENTS)  # by hand, so that it does not replicate
        bank = _Bank(db, pay, restore, clients[1])
        _lose_last_payment(lab, bank, "mia", clients[1], clients[-1])
        for payer in ("bob", "zoe"):
            bank.pay(payer)
        bank.lose_disk(clients[1], bank.rows()[:2])
        bank.restore()
        for interruption in interruptions("request"):
            bank.pay_with_loss(f"guest{interruption.at}", interruption)
        with closing(Client(db, clients[1].region)) as rival:
            for interruption in interruptions(None):
                bank.pay_at_once(rival, interruption)
            bank.pay_with_bad_luck(rival)
        bank.pay_with_loss("dan", Interruption(1, "reply"))
        bank.pay("carol")
        _lose_last_payment(lab, bank, "alice", clients[1], clients[0])
        for past in sorted(bank.states, key=len):
            bank.lose_disk(clients[1], list(past))
        if not clients[1].changes:
            raise Wrong("ZooKeeper holds nothing. A new primary cannot read your Python variables.")
    return f"All {len(bank.acknowledged)} acknowledged payments have survived {bank.lost_disks} lost disks."


def _lose_last_payment(lab: Lab, bank: _Bank, payer: str, primary: Client, successor: Client) -> None:
    """Make a payment and lose the disk, before the promoted replica or its ZooKeeper server has got that payment."""
    with lab.faults.slow(primary.region, successor.region, LAG_MS):
        bank.pay(payer)
        bank.trial.note(f"The ZooKeeper server of {successor.region} lags.")
        bank.lose_disk(successor, bank.rows()[:-1])


@dataclass
class _Scene:
    """Some payments, or a lost disk. A red result shows only the scenes that can explain it."""

    trial: CheckCase
    payers: set[str] = field(default_factory=set)
    can_harm_the_log: bool = False  # a session has expired with its nodes, or `restore` has changed ZooKeeper


class _Bank:
    """Calls the reader's functions at the current primary, and compares its table with the acknowledgements."""

    def __init__(self, db: Database, pay: Pay, restore: Restore, primary: Client) -> None:
        self.states: list[tuple[str, ...]] = []  # the rows that the table has had at any time
        self.lost_disks = 0
        self.acknowledged: set[str] = set()
        self._db = db
        self._pay = pay
        self._restore = restore
        self._primary = primary
        self._requested: set[str] = set()
        self._scenes: list[_Scene] = []

    @property
    def trial(self) -> CheckCase:
        """The case of the current scene."""
        return self._scenes[-1].trial

    def rows(self) -> list[str]:
        """The payers in the primary's table, oldest first."""
        return [payer for (payer,) in self._db[self._primary.region].execute("select payer from payment order by ctid")]

    def pay(self, payer: str) -> None:
        self._begin("a payment", self._primary)
        self.trial.call(self._prepare_payment(self._primary, payer))
        self._examine()

    def pay_at_once(self, rival: Client, interruption: Interruption) -> None:
        """The client ``rival`` pays while another payment is paused. A lock may make the rival wait."""
        self._begin("one payment overtakes another", self._primary, rival)
        slow = self.trial.interrupt(
            self._primary, interruption, self._prepare_payment(self._primary, f"slow{interruption.at}")
        )
        fast = in_thread(self._prepare_payment(rival, f"fast{interruption.at}"))
        ends_within(fast, OVERTAKING_SECONDS)
        self.trial.resume(self._primary, slow)
        self.trial.result(fast)
        self._examine()

    def pay_with_bad_luck(self, rival: Client) -> None:
        """One payment loses many requests in a row. Then ``rival`` overtakes another one before each of its changes."""
        self._begin("a payment fails many times in a row", self._primary, rival)
        rivals: list[Future[object]] = []

        def begin_rival() -> Future[object]:
            rivals.append(in_thread(self._prepare_payment(rival, f"quick{len(rivals)}")))
            return rivals[-1]

        self._primary.interruption = lost_requests(self.trial.note)
        self.trial.call(self._prepare_payment(self._primary, "erin"))
        self.trial.end_session(self._primary)
        self._primary.interruption = overtaken_by(begin_rival, OVERTAKING_SECONDS)
        self.trial.call(self._prepare_payment(self._primary, "frank"))
        self._primary.interruption = None
        for each in rivals:
            self.trial.result(each)
        self._examine()

    def pay_with_loss(self, payer: str, interruption: Interruption) -> None:
        """Make a payment that loses a message at ``interruption``, then check the table."""
        self._begin("a payment loses a message", self._primary)
        running = self.trial.interrupt(self._primary, interruption, self._prepare_payment(self._primary, payer))
        self.trial.resume(self._primary, running)
        self.trial.note(f"This payment is {'' if payer in self.acknowledged else 'not '}acknowledged.")
        self._examine()

    def lose_disk(self, successor: Client, past: list[str]) -> None:
        """Continue at ``successor``, whose table gets the rows ``past``, and restore it."""
        self._begin("a lost disk", successor)
        self._scenes[-1].can_harm_the_log = self._primary.has_ephemeral_nodes
        self.lost_disks += 1
        self.trial.end_session(self._primary)
        self._primary = successor
        connection = self._db[successor.region]
        connection.execute("truncate payment")
        connection.execute("insert into payment select unnest(%s::text[])", [past])
        self.trial.note(f"The disk is lost. The promoted replica has {past}.")
        self.restore()

    def restore(self) -> None:
        """Run the reader's ``restore`` on the current primary, then check the table."""
        self.trial.note(f"Your restore runs, with the ZooKeeper server of {self._primary.region}.")
        changes_before = self._primary.changes
        self.trial.call(partial(self._restore, self._primary.connection, self._primary.zk))
        self._scenes[-1].can_harm_the_log |= self._primary.changes > changes_before
        self._examine()

    def _begin(self, description: str, *clients: Client) -> None:
        """Start a new scene with these clients."""
        self._scenes.append(_Scene(CheckCase(description, clients)))

    def _prepare_payment(self, client: Client, payer: str) -> Work:
        """Note a payment as requested, and return the function that attempts it."""

        def attempt() -> None:
            with suppress(ConnectionLoss):  # the payer gets no acknowledgement
                self._pay(client.connection, client.zk, payer)
                self.acknowledged.add(payer)

        self._requested.add(payer)
        self._scenes[-1].payers.add(payer)
        self.trial.note(f"{payer!r} pays.")
        return attempt

    def _examine(self) -> None:
        """Raise `Wrong` if the table has an unknown payer or lacks an acknowledged one. Then record its past states."""
        rows = self.rows()
        if unknown := sorted({*rows} - self._requested):
            raise self.trial.wrong(f"The table has the payer {unknown[0]!r}, who has never paid.")
        if missing := sorted(self.acknowledged - {*rows}):
            what = f"The payment of {missing[0]!r} was acknowledged, but the table has only {rows}."
            raise Wrong(with_steps(what, self._story_of(missing[0])))
        for length in range(len(rows) + 1):
            if not any(set(state) == set(rows[:length]) for state in self.states):
                self.states.append(tuple(rows[:length]))

    def _story_of(self, payer: str) -> list[str]:
        """The steps of this payment, of the first later scene that may have harmed the log, and of the last scene."""
        paid = next(index for index, scene in enumerate(self._scenes) if payer in scene.payers)
        last = len(self._scenes) - 1
        harmed = next((index for index in range(paid, last) if self._scenes[index].can_harm_the_log), last)
        steps = []
        for index in sorted({paid, harmed, last}):
            steps += self._scenes[index].trial.steps
        return steps
