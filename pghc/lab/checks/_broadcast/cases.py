"""The runs of lesson 13's check, from the calm to the hard ones. So a reader meets one fault at a time."""

from __future__ import annotations

from concurrent.futures import Future
from contextlib import ExitStack, closing
from dataclasses import replace

from pghc.lab import election
from pghc.lab._course.captured_prints import new_case
from pghc.lab._course.checking import Wrong, checker
from pghc.lab._course.interruptible_clients import CONNECT_SECONDS, Client, Interruption
from pghc.lab._course.streaks import lost_requests, overtaken_by
from pghc.lab._course.trial import LOSSES, interruptions
from pghc.lab.checks._broadcast.banks import Banks, Payment
from pghc.lab.checks._broadcast.run import Broadcast, BroadcastRun, Deliver, RunningCall
from pghc.lab.database import Database
from pghc.lab.lab import Lab
from pghc.plumbing._lifetime import polls

# The balance is 100 at first. It covers the car only after the salary. No order of the names is the order of sending.
RENT = Payment("rent", "- 30")
INTEREST = Payment("interest", "* 2")
SALARY = Payment("salary", "+ 1000")
CAR = Payment("car", "- 500")
NO_AMOUNT = Payment("no-amount", "- null")
#: A command may contain any separator that an answer has chosen.
FEE = Payment("fee", "- 5", comment='-- Zoë\'s "fee":\t5 % | a/b; #1\n')

LAG_MS = 500
#: A second deliverer gets this long to overtake a paused one, unless it waits for a lock in Postgres.
OVERTAKING_SECONDS = 2.0
MOST_CALLS_OF_DELIVER = 80
#: Within these calls, a deliverer has listed the log.
FIRST_CALLS_OF_DELIVER = 5


@checker
def total_order_broadcast(lab: Lab, broadcast: Broadcast, deliver: Deliver) -> str:
    """Check that ``broadcast`` and ``deliver`` keep integrity, validity, agreement and total order under faults."""
    with lab.database() as db, ExitStack() as stack:
        cases = _BroadcastCases(lab, db, stack, broadcast, deliver)
        cases.no_fault()
        for lose in LOSSES:
            for interruption in interruptions(lose):
                cases.lost_message(interruption)
        cases.refused_commands()
        cases.failing_database()
        cases.unlucky_sender()
        cases.lagging_server()
        for interruption in interruptions(None):
            cases.crashed_sender(interruption)
        for interruption in interruptions(None):
            cases.overtaken_sender(interruption)
        for interruption in interruptions(None, MOST_CALLS_OF_DELIVER):
            cases.crashed_deliverer(interruption)
        for interruption in interruptions(None, MOST_CALLS_OF_DELIVER):
            cases.two_deliverers(interruption)
        cases.outdated_deliverers()
        cases.long_log()
        cases.clock_set_back()
    return f"Integrity, validity, agreement and total order held in all {cases.count} runs."


class _BroadcastCases:
    """The cases of the broadcast check. Each public method plays a run, and raises `Wrong`.

    ``home`` and ``rival`` are clients beside ZooKeeper's leader, where calls are quickest. ``near`` and ``far`` are in
    other regions.
    """

    def __init__(self, lab: Lab, db: Database, stack: ExitStack, broadcast: Broadcast, deliver: Deliver) -> None:
        self.count = 0
        self._lab = lab
        self._db = db
        self._functions = broadcast, deliver
        self._banks = Banks(db)
        self._paused_threads = stack.enter_context(ExitStack())  # they end after the clients are closed
        leader = election.leader([lab.view(region) for region in db.regions]) or db.regions[0]
        others = [region for region in db.regions if region != leader]
        regions = leader, leader, others[0], others[-1]
        self._clients = [stack.enter_context(closing(Client(db, region))) for region in regions]
        self._home, self._rival, self._near, self._far = self._clients
        self._backlog: BroadcastRun | None = None
        self._changes_after_backlog = 0

    def no_fault(self) -> None:
        run = self._begin("nothing fails, but ZooKeeper's followers lag a little behind its leader")
        run.deliver(self._home)
        run.broadcast(self._far, RENT)
        if not self._far.changes:
            raise Wrong("Agreement is broken: your broadcast writes nothing to ZooKeeper. Regions share no variables.")
        run.deliver(self._home)
        run.broadcast(self._near, FEE)
        run.deliver(self._far)
        run.broadcast(self._home, replace(RENT, twin=True))
        run.deliver(self._home, self._near, self._far, self._home)

    def lost_message(self, interruption: Interruption) -> None:
        run = self._begin("a sender retries after a lost request or reply")
        self._home.interruption = interruption
        sender = run.begin_broadcast(self._home, RENT)
        if run.reaches(sender, interruption):
            run.note(f"The {interruption.lose} of {interruption.call} is lost, so kazoo raises ConnectionLoss.")
            interruption.resumed.set()
        run.finish(sender)
        run.deliver(self._home)
        run.broadcast(self._home, INTEREST)
        run.deliver(self._home)
        run.broadcast(self._near, RENT)
        run.deliver(self._home)
        run.broadcast(self._home, SALARY)
        run.deliver(self._home, self._near)

    def refused_commands(self) -> None:
        run = self._begin("the database refuses 'car' and 'no-amount'")
        run.refused = {CAR, NO_AMOUNT}
        run.broadcast(self._home, RENT, CAR)
        run.deliver(self._home)
        run.broadcast(self._home, NO_AMOUNT, SALARY)
        run.deliver(self._home, self._home, self._near)
        run.broadcast(self._home, CAR, INTEREST)
        run.deliver(self._home, self._near, self._far)

    def failing_database(self) -> None:
        run = self._begin(f"the database of {self._home.region} fails a few times")
        run.broadcast(self._home, RENT, INTEREST, SALARY)
        self._banks.fail_for_a_while(self._home.region, INTEREST)
        run.deliver(self._near, self._home)

    def unlucky_sender(self) -> None:
        """One broadcast loses many requests in a row. Then a rival overtakes another broadcast repeatedly."""
        run = self._begin("a sender fails many times in a row")
        rivals: list[RunningCall] = []

        def begin_rival() -> Future[None]:
            rivals.append(run.begin_broadcast(self._rival, Payment(f"gift-{len(rivals)}", "+ 1")))
            return rivals[-1].future

        self._home.interruption = lost_requests(run.note)
        run.broadcast(self._home, RENT)
        self._home.interruption = overtaken_by(begin_rival, OVERTAKING_SECONDS)
        run.broadcast(self._home, INTEREST)
        self._home.interruption = None
        for rival in rivals:
            run.finish(rival)
        run.deliver(self._home)

    def lagging_server(self) -> None:
        run = self._begin(f"the ZooKeeper server of {self._far.region} lags")
        with self._lab.faults.slow(self._home.region, self._far.region, LAG_MS):
            run.broadcast(self._home, RENT)
            run.deliver(self._home, self._far)

    def crashed_sender(self, interruption: Interruption) -> None:
        run = self._begin("a sender crashes")
        self._home.interruption = interruption
        if not self._crash_at(run, run.begin_broadcast(self._home, RENT), interruption):
            return
        run.broadcast(self._rival, INTEREST)
        run.deliver(self._home, self._near)
        run.broadcast(self._near, RENT)
        run.deliver(self._home, self._near)

    def overtaken_sender(self, interruption: Interruption) -> None:
        """Pause a sender while another client broadcasts and delivers a new payment and the sender's own."""
        run = self._begin("a sender is paused, and others overtake it")
        self._home.interruption = interruption
        sender = run.begin_broadcast(self._home, RENT)
        if self._pause_at(run, sender, interruption):
            run.broadcast(self._near, INTEREST)
            run.deliver(self._near)
            run.broadcast(self._near, RENT)
            run.deliver(self._near)
            self._resume(run, sender, interruption)
            run.deliver(self._home, self._near)

    def crashed_deliverer(self, interruption: Interruption) -> None:
        run = self._begin_with_backlog("a deliverer crashes")
        self._home.interruption = interruption
        self._crash_at(run, run.begin_deliver(self._home), interruption)
        run.deliver(self._home)

    def two_deliverers(self, interruption: Interruption) -> None:
        run = self._begin_with_backlog(f"two deliverers run at once in {self._home.region}")
        self._home.interruption = interruption
        first = run.begin_deliver(self._home, "A")
        if self._pause_at(run, first, interruption):
            self._overtake(run, first, interruption)

    def outdated_deliverers(self) -> None:
        """The second deliverer sees a message that the first one has not seen. One log serves all these pauses."""
        run = self._begin(f"a message arrives between the starts of two deliverers in {self._home.region}")
        for interruption in interruptions(None, FIRST_CALLS_OF_DELIVER):
            run.broadcast(self._rival, Payment(f"old-{interruption.at}", "+ 1"))
            self._home.interruption = interruption
            first = run.begin_deliver(self._home, "A")
            if self._pause_at(run, first, interruption):
                run.broadcast(self._rival, Payment(f"new-{interruption.at}", "* 2"))
                self._overtake(run, first, interruption)

    def long_log(self) -> None:
        """Broadcast twelve payments and retry the first. One region delivers after each, another only at the end."""
        run = self._begin("the regions deliver a long log at different times, and a retry comes late")
        gifts = [Payment(f"gift-{number}", f"+ {number}") for number in range(12, 0, -1)]
        for gift in gifts:
            run.broadcast(self._home, gift)
            run.deliver(self._home)
        run.broadcast(self._home, gifts[0])
        run.deliver(self._home, self._near)

    def clock_set_back(self) -> None:
        """The later of two messages gets the earlier time stamp, as under a new leader with a slow clock."""
        run = self._begin("ZooKeeper's clock is set back")
        run.broadcast(self._home, RENT)
        run.deliver(self._home)
        run.note("The clock is set back by an hour, so later changes get an earlier ctime and mtime.")
        for client in self._clients:
            client.zk.clock_set_back_after = self._home.zk.last_zxid
        run.broadcast(self._home, INTEREST)
        run.deliver(self._home, self._near)

    def _begin(self, description: str) -> BroadcastRun:
        """A run with new tables, and a new folder in ZooKeeper."""
        self.count += 1
        new_case(description)
        zk = self._db.zookeeper(self._home.region)
        with zk.transaction() as transaction:
            transaction.create(f"/{self.count}")
            transaction.create(f"/{self.count}/log")
        syncs = [self._db.zookeeper(region).sync_async("/") for region in self._db.regions]
        for region in self._db.regions:
            self._banks.reset(region)
        for sync in syncs:
            sync.get(timeout=CONNECT_SECONDS)
        for client in self._clients:
            client.zk.chroot = f"{zk.chroot}/{self.count}"
        return BroadcastRun(description, self._banks, *self._functions)

    def _begin_with_backlog(self, description: str) -> BroadcastRun:
        """A run whose log has a retry and a refused command. Another region has delivered it, and ``home`` has not.

        These runs share one log for speed, unless ``deliver`` changes ZooKeeper.
        """
        if self._backlog and self._changes_after_backlog == self._home.changes + self._rival.changes:
            self.count += 1
            new_case(description)
            self._banks.reset(self._home.region)
        else:
            self._backlog = self._begin(description)
            self._backlog.refused = {CAR}
            self._backlog.broadcast(self._home, RENT, CAR)
            self._backlog.deliver(self._near)
            self._backlog.broadcast(self._home, RENT, SALARY)
            self._backlog.deliver(self._near)
            self._changes_after_backlog = self._home.changes + self._rival.changes
        return self._backlog.branch(description)

    def _crash_at(self, run: BroadcastRun, call: RunningCall, interruption: Interruption) -> bool:
        """Let the call crash at the interruption. False if it has returned before."""
        if is_interrupted := self._stop_at(run, call, interruption):
            run.crash(call)
        return is_interrupted

    def _pause_at(self, run: BroadcastRun, call: RunningCall, interruption: Interruption) -> bool:
        """Pause the call at the interruption. False if it has returned before."""
        if is_interrupted := self._stop_at(run, call, interruption):
            run.pause(call)
        return is_interrupted

    def _stop_at(self, run: BroadcastRun, call: RunningCall, interruption: Interruption) -> bool:
        """Wait until the call reaches the interruption. False if it has returned before."""
        self._paused_threads.callback(interruption.resumed.set)
        if run.reaches(call, interruption):
            return True
        run.finish(call)
        return False

    def _resume(self, run: BroadcastRun, call: RunningCall, interruption: Interruption) -> None:
        """Let a paused call continue, and wait for its end."""
        run.note(f"{call.who} continues.")
        interruption.resumed.set()
        run.finish(call)

    def _overtake(self, run: BroadcastRun, first: RunningCall, interruption: Interruption) -> None:
        """A second deliverer gets as far as it can, and then the paused one continues."""
        second = run.begin_deliver(self._rival, "B")
        for _ in polls(OVERTAKING_SECONDS, 0.01):
            if second.future.done() or self._banks.has_waiting_lock(self._rival.region):
                break
        self._resume(run, first, interruption)
        run.finish(second)
        run.judge()
        run.deliver(self._home)
