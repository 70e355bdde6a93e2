"""The first check of lesson 18: a transaction gets one decision in ZooKeeper, whoever proposes what."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from uuid import uuid4

from kazoo.client import KazooClient

from pghc.lab._course.checking import checker
from pghc.lab._course.interruptible_clients import Client, Interruption
from pghc.lab._course.numbering_trials import clients_of
from pghc.lab._course.trial import LOSSES, CheckCase, interruptions
from pghc.lab.lab import Lab

__all__ = ["commit_decision"]

Decide = Callable[[KazooClient, str, str], object]

OPPOSITE = {"commit": "abort", "abort": "commit"}


@checker
def commit_decision(lab: Lab, decide: Decide) -> str:
    """Check that ``decide`` returns the same proposed value to all callers, and keeps it in the transaction's node."""
    with lab.database() as db, clients_of(db) as clients:
        for proposal in OPPOSITE:
            _Proposals(decide, clients).in_turn(proposal)
        for interruption in interruptions(None):
            _Proposals(decide, clients).interrupted("commit", interruption)
        for lose in LOSSES:
            for interruption in interruptions(lose):
                _Proposals(decide, clients).interrupted("commit", interruption)
            for interruption in interruptions(lose):
                _Proposals(decide, clients).interrupted("commit", interruption, is_overtaken=False)
        _Proposals(decide, clients).interrupted("abort", Interruption(1, "reply"))
    return "Each transaction got one decision, despite pauses, lost messages and rival proposals."


class _Proposals:
    """The proposals for one new transaction id."""

    def __init__(self, decide: Decide, clients: list[Client]) -> None:
        self._decide = decide
        self._clients = clients
        self._trial = CheckCase("proposals for one transaction", clients)
        self._id = f"transfer-{uuid4().hex[:6]}"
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
        running = self._trial.interrupt(victim, interruption, self._begin(victim, proposal))
        if interruption.call and is_overtaken:
            self._propose(rival, OPPOSITE[proposal])
        self._judge(victim, self._trial.resume(victim, running))
        if not is_overtaken:
            self._propose(rival, OPPOSITE[str(self._decision)])
        self._examine_node()

    def _begin(self, client: Client, proposal: str) -> Callable[[], object]:
        """Note a proposal, and return the function that makes it."""
        self._trial.note(f"A client in {client.region} proposes {proposal!r} for {self._id}.")
        self._proposed.add(proposal)
        return partial(self._decide, client.zk, self._id, proposal)

    def _propose(self, client: Client, proposal: str) -> None:
        self._judge(client, self._trial.call(self._begin(client, proposal)))

    def _judge(self, client: Client, answer: object) -> None:
        """Raise `Wrong` unless the answer is a proposed decision that agrees with all earlier answers."""
        self._trial.note(f"The client in {client.region} gets {answer!r}.")
        self._trial.end_session(client)
        if answer not in ("commit", "abort"):
            raise self._trial.wrong(f"Your function returns {answer!r} instead of the text 'commit' or 'abort'.")
        if answer not in self._proposed:
            raise self._trial.wrong(f"The decision is {answer!r}, which no client has proposed for this transaction.")
        if self._decision not in (None, answer):
            raise self._trial.wrong(f"One transaction has two decisions: first {self._decision!r}, then {answer!r}.")
        self._decision = answer

    def _examine_node(self) -> None:
        """Raise `Wrong` unless the node holds the decision. A process on another computer knows only this node."""
        zk, path = self._clients[1].zk, f"/{self._id}"
        self._trial.note("The check looks at the node.")
        zk.sync(path)
        stored = zk.get(path)[0] if zk.exists(path) else None
        if stored != str(self._decision).encode():
            found = "does not exist" if stored is None else f"holds {stored!r}"
            what = f"The decision is {self._decision!r}, but the node {path} {found}."
            raise self._trial.wrong(f"{what} A later process would not learn the decision.")
