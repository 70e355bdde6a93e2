"""The check of lesson 14: the reader's acknowledged payments survive one lost disk after another.

A promoted replica holds its primary's past. The check gets the same state more quickly: it gives another region's table
the first rows of the lost one, and continues there. The faults combine, because the check restores from every state
that the table has had, also from those in the middle of an overtaken or failed payment.
"""

from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass, field
from functools import partial

from kazoo.client import KazooClient

from pghc.cluster.connections import Connection
from pghc.course.checking.checker import checker
from pghc.course.checking.faults import OVERTAKING_SECONDS, Interruption, Overtaking, Streak, losses, pauses
from pghc.course.checking.harness import CheckCase, RunningCall
from pghc.course.checking.quick_links import LONG_LOG, quick_links
from pghc.course.checking.steps import CaseStep, brief
from pghc.course.checking.watched_clients import WatchedClient, clients_of, move_to_new_folder
from pghc.lab.database import Database
from pghc.lab.lab import Lab
from pghc.lab.notebook.time_limits import ends_within
from pghc.lab.transient_errors import OF_ZOOKEEPER

Pay = Callable[[Connection, KazooClient, str], object]
Restore = Callable[[Connection, KazooClient], object]

PAYMENTS = "create table payment (payer text primary key)"
LAG_MS = 800
#: Each resembles an earlier one, or means something else to Python, JSON or SQL.
SIMILAR_PAYERS = ("joanna", "anna", "ann", "Ann", "annabel", "Zoë", "007", "7", "0", "null", "None", "1e3")
EXPECTED = "your functions return, and then the table has every acknowledged payment"


@checker
def logged_payments(lab: Lab, pay: Pay, restore: Restore) -> str:
    """Check that after each loss, ``restore`` brings back every payment for which ``pay`` has returned."""
    with lab.database() as db, clients_of(db, *db.regions, db.regions[1]) as [*clients, rival]:
        for region in db.regions:
            db[region].execute(PAYMENTS)  # by hand, so that it does not replicate
        bank = _Bank(db, pay, restore, clients[1])
        bank.lose_disk(clients[1], [], "the disk is lost before the first payment")
        move_to_new_folder(db, [*clients, rival])  # `pay` must not rely on what that restore has created
        _lose_last_payment(lab, bank, "mia", clients[1], clients[-1])
        for payer in ("bob", "zoe"):
            bank.pay(payer)
        bank.lose_disk(clients[1], bank.rows()[:2])
        bank.restore()
        bank.lose_disk(clients[1], [])
        for pause in pauses():
            bank.pay_at_once(rival, pause)
        bank.pay_among_quicker_ones(rival)
        # These come late, because the entries that they leave would hide a restore that skips the log's beginning
        for number, loss in enumerate(losses(), 1):
            bank.pay(f"guest{number}", loss)
        bank.pay("carol")
        _lose_last_payment(lab, bank, "alice", clients[1], clients[0])
        for past in sorted(bank.states.values(), key=len):
            bank.lose_disk(clients[1], past)
        if not clients[1].changes:
            raise bank.case.wrong("ZooKeeper holds nothing.", "the payments are where another process can read them")
        banks = [bank]

        def new_bank() -> _Bank:
            move_to_new_folder(db, [*clients, rival])
            db[rival.region].execute("truncate payment")
            banks.append(_Bank(db, pay, restore, clients[1]))
            return banks[-1]

        with quick_links(lab):
            _disturb_first_payments(new_bank, rival)
            _pay_with_similar_names(new_bank())
            _pay_many_times(new_bank())
    payments, disks = sum(len(each.acknowledged) for each in banks), sum(each.lost_disks for each in banks)
    return f"All {payments} acknowledged payments have survived {disks} lost disks."


def _disturb_first_payments(new_bank: Callable[[], _Bank], rival: WatchedClient) -> None:
    """The very first payment is overtaken or loses a message. The disk is lost before another one tidies up."""
    for pause in pauses():
        bank = new_bank()
        bank.pay_at_once(rival, pause)
        bank.lose_last_rows()
    for loss in losses():
        if not isinstance(loss, Streak):
            bank = new_bank()
            bank.pay("dan", loss)
            bank.pay("carol")
            bank.lose_last_rows()


def _pay_with_similar_names(bank: _Bank) -> None:
    for payer in SIMILAR_PAYERS:
        bank.pay(payer)
        bank.lose_last_rows()


def _pay_many_times(bank: _Bank) -> None:
    for number in range(LONG_LOG, 0, -1):
        bank.pay(f"guest{number}")
    bank.lose_last_rows()


def _lose_last_payment(lab: Lab, bank: _Bank, payer: str, primary: WatchedClient, successor: WatchedClient) -> None:
    """Make a payment and lose the disk, before the promoted replica or its ZooKeeper server has got that payment."""
    with lab.faults.slow(primary.region, successor.region, LAG_MS):
        bank.pay(payer)
        bank.lose_disk(successor, bank.rows()[:-1], f"the disk is lost, and ZooKeeper in {successor.region} lags")


@dataclass
class _Scene:
    """Some payments, or a lost disk. A red result shows only the scenes that can explain it."""

    case: CheckCase
    payers: set[str] = field(default_factory=set)
    can_harm_the_log: bool = False  # a session has expired with its nodes, or `restore` has changed ZooKeeper


class _Bank:
    """Calls the reader's functions at the current primary, and compares its table with the acknowledgements."""

    def __init__(self, db: Database, pay: Pay, restore: Restore, primary: WatchedClient) -> None:
        self.states: dict[frozenset[str], list[str]] = {}  # the rows that the table has had at any time
        self.lost_disks = 0
        self.acknowledged: set[str] = set()
        self._db = db
        self._pay = pay
        self._restore = restore
        self._primary = primary
        self._requested: set[str] = set()
        self._scenes: list[_Scene] = []

    @property
    def case(self) -> CheckCase:
        """The case of the current scene."""
        return self._scenes[-1].case

    def rows(self) -> list[str]:
        """The payers in the primary's table, oldest first."""
        return [payer for (payer,) in self._db[self._primary.region].execute("select payer from payment order by ctid")]

    def pay(self, payer: str, loss: Interruption | None = None) -> None:
        self._begin("a payment loses messages" if loss else "one client pays")
        self.case.finish(self._begin_payment(self._primary, payer, loss))
        self._examine()

    def pay_at_once(self, rival: WatchedClient, pause: Interruption) -> None:
        """The client ``rival`` pays while another payment is paused. A lock may make the rival wait."""
        self._begin("one payment overtakes another")
        slow = self._begin_payment(self._primary, f"slow{pause.at}", pause)
        fast = self._begin_payment(rival, f"fast{pause.at}")
        ends_within(fast.future, OVERTAKING_SECONDS)
        self.case.finish(slow)
        self.case.finish(fast)
        self._examine()

    def pay_among_quicker_ones(self, rival: WatchedClient) -> None:
        self._begin("a payment is overtaken many times in a row")
        rivals: list[RunningCall] = []

        def begin_rival() -> Future[object]:
            rivals.append(self._begin_payment(rival, f"quick{len(rivals)}"))
            return rivals[-1].future

        self.case.finish(self._begin_payment(self._primary, "frank", Overtaking(begin_rival)))
        for call in rivals:
            self.case.finish(call)
        self._examine()

    def lose_disk(self, successor: WatchedClient, past: list[str], situation: str = "the disk is lost") -> None:
        """Continue at ``successor``, whose table gets the rows ``past``, and restore it."""
        if self._primary.has_ephemeral_nodes:
            self._scenes[-1].can_harm_the_log = True
            self._primary.end_session()
        self._scenes.append(_Scene(CheckCase(situation, EXPECTED, OF_ZOOKEEPER)))
        self.lost_disks += 1
        self._primary = successor
        connection = self._db[successor.region]
        connection.execute("truncate payment")
        connection.execute("insert into payment select unnest(%s::text[])", [past])
        self.case.note(f"The disk is lost. The promoted replica has {brief(past)}.")
        self.restore()

    def lose_last_rows(self) -> None:
        """Lose a disk with the newest row, and then one with all rows."""
        self.lose_disk(self._primary, self.rows()[:-1])
        self.lose_disk(self._primary, [])

    def restore(self) -> None:
        """Run the reader's ``restore`` on the current primary, then check the table."""
        client = self._primary
        changes_before = client.changes
        self.case.call(client, "restore(connection, zk)", partial(self._restore, client.connection, client.zk))
        self._scenes[-1].can_harm_the_log |= client.changes > changes_before
        self._examine()

    def _begin(self, situation: str) -> None:
        """Start a scene of payments. Each payer pays only once, so an error means no acknowledgement and no retry."""
        self._scenes.append(_Scene(CheckCase(situation, EXPECTED, OF_ZOOKEEPER, retries=False)))

    def _begin_payment(self, client: WatchedClient, payer: str, fault: Interruption | None = None) -> RunningCall:
        def attempt() -> None:
            self._pay(client.connection, client.zk, payer)
            self.acknowledged.add(payer)

        self._requested.add(payer)
        self._scenes[-1].payers.add(payer)
        return self.case.begin(client, f"pay(connection, zk, {payer!r})", attempt, fault)

    def _examine(self) -> None:
        """Raise `Wrong` if the table has an unknown payer or lacks an acknowledged one. Then record its past states."""
        rows = self.rows()
        if unknown := sorted({*rows} - self._requested):
            raise self.case.wrong(f"The table has the payer {unknown[0]!r}, who has never paid.")
        if missing := sorted(self.acknowledged - {*rows}):
            self.case.steps = self._steps_of(missing[0])
            what = f"The payment of {missing[0]!r} was acknowledged, but the table has only {brief(rows)}."
            raise self.case.wrong(what)
        for length in range(len(rows) + 1):
            self.states.setdefault(frozenset(rows[:length]), rows[:length])

    def _steps_of(self, payer: str) -> list[CaseStep]:
        """The steps of this payment, of the first later scene that may have harmed the log, and of the last scene."""
        paid = next(index for index, scene in enumerate(self._scenes) if payer in scene.payers)
        last = len(self._scenes) - 1
        harmed = next((index for index in range(paid, last) if self._scenes[index].can_harm_the_log), last)
        steps = []
        for index in sorted({paid, harmed, last}):
            steps += self._scenes[index].case.steps
        return steps
