"""The checks of lesson 18: the decision and the recovery of two-phase commit.

A transaction must get one decision in ZooKeeper, whoever proposes what. The reader's recovery runs beside a coordinator
that dies or stalls at each step.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from functools import partial
from itertools import chain, cycle, islice
from uuid import uuid4

from kazoo.client import KazooClient
from kazoo.exceptions import NodeExistsError, NoNodeError
from psycopg import errors, sql

from pghc.cluster.connections import Connection
from pghc.course.checking.checker import checker
from pghc.course.checking.faults import Interruption, losses, pauses
from pghc.course.checking.harness import CheckCase, RunningCall
from pghc.course.checking.quick_links import quick_links
from pghc.course.checking.watched_clients import WatchedClient, clients_of
from pghc.lab.database import Database
from pghc.lab.lab import Lab
from pghc.lab.transient_errors import OF_ZOOKEEPER

Decide = Callable[[KazooClient, str, str], object]

OPPOSITE = {"commit": "abort", "abort": "commit"}
#: Each is part of an earlier one, or differs from it only in its case.
SIMILAR_ORDERS = ("Order-{}-10", "Order-{}-1", "order-{}-1", "{}")
EXPECTED_DECISION = "all clients get the same one of their proposals, and the znode of the transaction holds it"


@checker
def commit_decision(lab: Lab, decide: Decide) -> str:
    """Check that ``decide`` returns the same proposed value to all callers, and keeps it in the transaction's node."""
    with lab.database() as db, clients_of(db) as clients:
        proposals = partial(_Proposals, decide, clients, db.zookeeper(db.regions[1]))
        for proposal in OPPOSITE:
            proposals().in_turn(proposal)
        for pause in pauses():
            proposals().interrupted("commit", pause)
        for is_overtaken in (False, True):
            for loss in losses():
                proposals().interrupted("commit", loss, is_overtaken=is_overtaken)
        proposals().interrupted("abort", Interruption(1, "reply"))
        with quick_links(lab):
            for fault in chain(pauses(), losses()):
                proposals().interrupted("abort", fault)
            stem = uuid4().hex[:6]
            for name, proposal in zip(SIMILAR_ORDERS, cycle(OPPOSITE)):
                proposals(name.format(stem)).in_turn(proposal)
    return "Each transaction got one decision, despite pauses, lost messages and rival proposals."


class _Proposals:
    """The proposals for one new transaction id."""

    def __init__(self, decide: Decide, clients: list[WatchedClient], observer: KazooClient, name: str = "") -> None:
        self._observer = observer
        self._decide = decide
        self._clients = clients
        self._case = CheckCase("clients propose outcomes for one transaction", EXPECTED_DECISION, OF_ZOOKEEPER)
        self._id = name or f"transfer-{uuid4().hex[:6]}"
        self._proposed: set[str] = set()
        self._decision: object = None

    def in_turn(self, proposal: str) -> None:
        """Let clients propose ``proposal``, its opposite and ``proposal`` again, one after another."""
        first, second = self._clients[:2]
        self._propose(second, proposal)
        self._propose(self._clients[-1], OPPOSITE[proposal])  # its server has probably not heard of the first yet
        self._propose(first, proposal)
        self._examine_node()

    def interrupted(self, proposal: str, interruption: Interruption, *, is_overtaken: bool = True) -> None:
        """A rival proposes the other outcome: during the interruption if ``is_overtaken``, or else afterwards."""
        victim, rival = self._clients[:2]
        call = self._begin(victim, proposal, interruption)
        if call.is_interrupted and is_overtaken:
            self._propose(rival, OPPOSITE[proposal])
        self._judge(call)
        if not is_overtaken:
            self._propose(rival, OPPOSITE[str(self._decision)])
        self._examine_node()

    def _begin(self, client: WatchedClient, proposal: str, fault: Interruption | None = None) -> RunningCall:
        self._proposed.add(proposal)
        work = partial(self._decide, client.zk, self._id, proposal)
        return self._case.begin(client, f"decide(zk, {self._id!r}, {proposal!r})", work, fault)

    def _propose(self, client: WatchedClient, proposal: str) -> None:
        self._judge(self._begin(client, proposal))

    def _judge(self, call: RunningCall) -> None:
        """Raise `Wrong` unless the call returns a proposed decision that agrees with all earlier answers."""
        answer = self._case.finish(call)
        call.client.end_session()
        if answer not in ("commit", "abort"):
            raise self._case.wrong(f"Your function returns {answer!r} instead of the string 'commit' or 'abort'.")
        if answer not in self._proposed:
            raise self._case.wrong(f"You return {answer!r}, which no client has proposed for this transaction.")
        if self._decision not in (None, answer):
            raise self._case.wrong(f"One transaction has two decisions: first {self._decision!r}, then {answer!r}.")
        self._decision = answer

    def _examine_node(self) -> None:
        """Raise `Wrong` unless the node holds the decision. A process on another computer knows only this node."""
        zk, path = self._observer, f"/{self._id}"
        zk.sync(path)
        stored = zk.get(path)[0] if zk.exists(path) else None
        if stored != str(self._decision).encode():
            found = "does not exist" if stored is None else f"holds {stored!r}"
            what = f"The decision is {self._decision!r}, but the znode {path} {found}."
            raise self._case.wrong(f"{what} A later process would not learn the decision.")


# A transfer between two regions, whose coordinator can stop after any step

#: Each transfer has an account of its own in each region, so that several can be in doubt at once.
ACCOUNTS = "create table account (transfer text primary key, balance int check (balance >= 0))"
BALANCE = 100
#: The steps of a coordinator: two votes, the decision, and two messages with the decision.
VOTED, DECIDED, STEPS = 2, 3, 5


class _Transfer:
    """A transfer by two-phase commit, whose coordinator runs step by step.

    ``changes``: by region, the amount that its account gains. ``decision``: what the coordinator has learnt.
    """

    def __init__(self, db: Database, case: CheckCase, changes: Mapping[str, int], name: str = "") -> None:
        self.id = name or f"transfer-{uuid4().hex[:6]}"
        self.decision: str | None = None
        self._db = db
        self._case = case
        self._changes = changes
        self._zk = db.zookeeper(next(iter(changes)))
        for region in changes:
            db[region].execute("insert into account values (%s, %s)", [self.id, BALANCE])
        self._steps = self._coordinate()

    def run(self, steps: int = STEPS) -> None:
        """Let the coordinator take this many more steps."""
        for sentence in islice(self._steps, steps):
            self._case.note(sentence)

    def is_in_doubt(self, region: str) -> bool:
        query = "select exists (select from pg_prepared_xacts where gid = %s)"
        return self._db[region].execute(query, [self.id]).fetchone() == (True,)

    def examine(self) -> None:
        """Raise `Wrong` unless all participants have done the same, and what the coordinator has told its client."""
        balances = {region: self._balance(region) for region in self._changes}
        if gained := sum(balances.values()) - BALANCE * len(balances):
            what = f"Money has {'appeared' if gained > 0 else 'disappeared'}: after {self.id}, the accounts hold"
            raise self._case.wrong(f"{what} {balances}. Each began with {BALANCE}.")
        has_moved = BALANCE not in balances.values()
        if self.decision and has_moved != (self.decision == "commit"):
            what = f"The coordinator has told its client {self.decision!r}"
            raise self._case.wrong(f"{what}, but after {self.id} the accounts hold {balances}.")

    def _balance(self, region: str) -> int:
        [(balance,)] = self._db[region].execute("select balance from account where transfer = %s", [self.id])
        return int(balance)

    def _coordinate(self) -> Iterator[str]:
        """Take the coordinator's steps, and yield a sentence after each."""
        votes = []
        for region, change in self._changes.items():
            votes.append(self._prepare(region, change))
            if votes[-1]:
                yield f"{region} prepares {change:+} for {self.id}, and votes yes."
            else:
                yield f"{region} cannot cover {change:+} for {self.id}, and votes no."
        proposal = "commit" if all(votes) else "abort"
        self.decision = self._decide(proposal)
        yield f"The coordinator proposes {proposal!r}, and the decision in ZooKeeper is {self.decision!r}."
        for region in self._changes:
            verb = "commit" if self.decision == "commit" else "rollback"
            with suppress(errors.UndefinedObject):  # it has voted no, or a recovery was faster
                self._db[region].execute(t"{sql.SQL(verb):q} prepared {self.id:l}")
            yield f"The coordinator sends “{verb} prepared” to {region}."

    def _prepare(self, region: str, change: int) -> bool:
        connection = self._db[region]
        connection.execute("begin")
        try:
            connection.execute("update account set balance = balance + %s where transfer = %s", [change, self.id])
        except errors.CheckViolation:
            connection.execute("rollback")
            return False
        connection.execute(t"prepare transaction {self.id:l}")
        return True

    def _decide(self, proposal: str) -> str:
        """Decide in a way that fits both kinds of right `decide`: the first create wins, or the first set."""
        path = f"/{self.id}"
        with suppress(NodeExistsError):
            self._zk.create(path, proposal.encode())
        with suppress(NoNodeError):
            stored, stat = self._zk.get(path)
            decision: str = stored.decode(errors="replace")
            if stat.version == 0:
                decision = decision or proposal
                self._zk.set(path, decision.encode())
            if decision in OPPOSITE:
                return decision
        raise self._case.wrong(f"The coordinator finds the znode {path} without 'commit' or 'abort'.")


# Recovery

Recover = Callable[[Connection, KazooClient], object]

#: The payer's region votes yes to the first amount, and no to the second.
COVERED, TOO_MUCH = 30, 5 * BALANCE
#: Some are part of others, or differ only in their case. Postgres allows 20 prepared transactions on a server.
SIMILAR_TRANSFERS = (
    *(f"transfer-{{}}-{number}" for number in (10, 1, 100, 9, 99, 0, 2, 11)),
    "Order-{}",
    "order-{}",
    "{}",
)
EXPECTED_RECOVERY = "your recovery ends each prepared transaction, and in the same way as all other processes do"


@checker
def commit_recovery(lab: Lab, recover: Recover) -> str:
    """Check that ``recover`` ends every transaction in doubt at a participant, as all other processes end it."""
    payer, payee = lab.regions[:2]
    with lab.database() as db, clients_of(db, payee, payer, payee) as clients:
        for region in (payer, payee):
            db[region].execute(ACCOUNTS)  # by hand, so that the table does not replicate
        cases = _RecoveryCases(db, recover, *clients)
        cases.nothing_in_doubt()
        for steps in range(1, STEPS):  # first, because no lagging server takes part in these runs
            cases.slow_coordinator(steps)
        for amount in (COVERED, TOO_MUCH):
            for steps in range(1, STEPS + 1):
                cases.dead_coordinator(amount, steps)
        cases.several_in_doubt()
        for steps in (VOTED, DECIDED):
            for pause in pauses():
                cases.interrupted_recovery(steps, pause)
            for pause in pauses():
                cases.overtaken_by_a_recovery(steps, pause)
            for loss in losses():
                cases.interrupted_recovery(steps, loss)
        with quick_links(lab):
            cases.many_in_doubt()
            for pause in pauses():
                cases.one_of_several_ends(pause)
            for fault in chain(pauses(), losses()):
                cases.new_transfer_meanwhile(fault)
            with lab.database() as other:
                cases.another_database(other)
    return f"In {cases.count} runs with a dead or slow coordinator, no lock stayed, and no money appeared or vanished."


class _RecoveryCases:
    """The cases of the recovery check.

    Each public method plays one run, and raises `Wrong`. ``rival`` is a second client in the payee's region.
    """

    def __init__(
        self, db: Database, recover: Recover, payee: WatchedClient, payer: WatchedClient, rival: WatchedClient
    ) -> None:
        self.count = 0
        self._db = db
        self._function = recover
        self._payee = payee
        self._payer = payer
        self._rival = rival
        self._transfers: list[_Transfer] = []
        self._due: dict[WatchedClient, list[_Transfer]] = {}  # transfers older than a client's recovery

    def nothing_in_doubt(self) -> None:
        self._begin("no transaction is prepared")
        self._recover(self._payee)

    def dead_coordinator(self, amount: int, steps: int) -> None:
        self._begin(f"the coordinator dies after step {steps}")
        self._transfer(amount, steps, "dies")
        self._recover(self._payee)
        self._recover(self._payer)
        self._examine()

    def slow_coordinator(self, steps: int) -> None:
        self._begin(f"the coordinator stalls after step {steps}")
        transfer = self._transfer(COVERED, steps, "stalls")
        self._recover(self._payee)
        self._continue(transfer)
        self._examine()

    def several_in_doubt(self) -> None:
        self._begin("several transactions are in doubt")
        for amount, steps in [(COVERED, VOTED), (COVERED, DECIDED + 1), (TOO_MUCH, DECIDED), (COVERED, DECIDED)]:
            self._transfer(amount, steps, "dies")
        self._recover(self._payer)
        self._recover(self._payee)
        self._examine()

    def many_in_doubt(self) -> None:
        self._begin("many transactions with similar ids are in doubt")
        stem = uuid4().hex[:6]
        for name, steps in zip(SIMILAR_TRANSFERS, cycle([DECIDED, VOTED])):
            self._transfer(COVERED, steps, "dies", name.format(stem))
        self._recover(self._payee)
        self._recover(self._payer)
        self._examine()

    def one_of_several_ends(self, pause: Interruption) -> None:
        """In whatever order the recovery takes the transactions, one is left after the one that it finds finished."""
        self._begin("several transactions are in doubt, and a slow coordinator ends one during your recovery")
        stem = f"transfer-{uuid4().hex[:6]}"
        self._transfer(COVERED, DECIDED, "dies", f"{stem}-1")
        slow = self._transfer(COVERED, VOTED, "stalls", f"{stem}-2")
        self._transfer(COVERED, VOTED, "dies", f"{stem}-3")
        call = self._begin_recovery(self._payee, pause)
        self._continue(slow)
        self._finish(call)
        self._recover(self._payer)
        self._examine()

    def new_transfer_meanwhile(self, interruption: Interruption) -> None:
        """The recovery may leave the new transaction alone, or end it as it was decided."""
        self._begin("several transactions are in doubt, and another is prepared while your recovery is interrupted")
        for steps in (VOTED, DECIDED):
            self._transfer(COVERED, steps, "dies")
        call = self._begin_recovery(self._payee, interruption)
        self._transfer(COVERED, DECIDED, "dies")
        self._finish(call)
        self._recover(self._payee)
        self._recover(self._payer)
        self._examine()

    def another_database(self, other: Database) -> None:
        self._begin("another database on the same server has a prepared transaction, which is not yours to end")
        other[self._payee.region].execute(f"begin; prepare transaction 'other-{uuid4().hex[:6]}'".encode())
        self._transfer(COVERED, VOTED, "dies")
        self._recover(self._payee)
        self._recover(self._payer)
        self._examine()

    def interrupted_recovery(self, steps: int, interruption: Interruption) -> None:
        """The coordinator decides during a pause of the recovery. After a lost message, it decides only later."""
        self._begin("your recovery is interrupted")
        transfer = self._transfer(COVERED, steps, "stalls")
        call = self._begin_recovery(self._payee, interruption)
        if call.is_interrupted and not interruption.lose:  # it does not tell the participants yet
            self._continue(transfer, DECIDED - steps)
        self._finish(call)
        self._continue(transfer)
        self._examine()

    def overtaken_by_a_recovery(self, steps: int, interruption: Interruption) -> None:
        self._begin("two recoveries run at once")
        self._transfer(COVERED, steps, "dies")
        call = self._begin_recovery(self._payee, interruption)
        self._recover(self._rival)
        self._finish(call)
        self._recover(self._payer)
        self._examine()

    def _begin(self, description: str) -> None:
        """Start and count a new case, with no transfers yet."""
        self.count += 1
        self._case = CheckCase(description, EXPECTED_RECOVERY, OF_ZOOKEEPER)
        self._transfers = []

    def _transfer(self, amount: int, steps: int, fate: str, name: str = "") -> _Transfer:
        """Run the first ``steps`` steps of a new transfer. ``fate`` completes the note "The coordinator ..."."""
        transfer = _Transfer(self._db, self._case, {self._payee.region: amount, self._payer.region: -amount}, name)
        self._transfers.append(transfer)
        transfer.run(steps)
        self._case.note(f"The coordinator {fate}.")
        return transfer

    def _continue(self, transfer: _Transfer, steps: int = STEPS) -> None:
        if steps:
            self._case.note("The slow coordinator continues.")
            transfer.run(steps)

    def _begin_recovery(self, client: WatchedClient, fault: Interruption | None = None) -> RunningCall:
        self._due[client] = list(self._transfers)
        work = partial(self._function, client.connection, client.zk)
        return self._case.begin(client, "recover(connection, zk)", work, fault)

    def _recover(self, client: WatchedClient) -> None:
        self._finish(self._begin_recovery(client))

    def _finish(self, call: RunningCall) -> None:
        """End the recovery and its session, and raise `Wrong` if a transfer is still in doubt in its region."""
        client = call.client
        self._case.finish(call)
        client.end_session()
        for transfer in self._due[client]:
            if transfer.is_in_doubt(client.region):
                raise self._case.wrong(f"{transfer.id} is still prepared in {client.region}, and keeps its locks.")

    def _examine(self) -> None:
        """Raise `Wrong` unless each transfer is atomic and agrees with the decision that its client received."""
        for transfer in self._transfers:
            transfer.examine()
