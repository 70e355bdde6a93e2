"""What is seen and asked live at the same moment: threads of the page's server do not get in each other's way."""

import json
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock, patch

import pytest
from psycopg import OperationalError

from pghc.cluster.embedded.backend import Embedded
from pghc.cluster.interface import Breakable
from pghc.cluster.kubernetes.kind import Kind
from pghc.cluster.lost_data import LostForGood
from pghc.cluster.topology_files import load
from pghc.errors import BadInput, ClusterError
from pghc.lab.live.control import Control, hello
from pghc.lab.live.events import Stream, field
from pghc.lab.live.observer import Observer
from pghc.lab.live.outage import Outage
from pghc.lab.live.own_runs import OwnRuns
from tests.helpers.waiting import until

REGIONS = load().names


@pytest.fixture
def hasty() -> Iterator[None]:
    """Threads take turns as often as they can."""
    before = sys.getswitchinterval()
    sys.setswitchinterval(1e-6)
    yield
    sys.setswitchinterval(before)


@pytest.mark.usefixtures("hasty")
def test_regions_that_are_seen_at_once_do_not_end_each_others_threads() -> None:
    with patch.object(threading.Thread, "start"):  # its own threads would look for servers
        observer: Any = Observer(Mock(topology=load()), Stream(most=1))

    def tell(at: int) -> None:
        for first in range(at, 60_000, 30 * len(REGIONS)):
            positions = range(first, first + 30 * len(REGIONS), len(REGIONS))
            rows = [{"k": "row", "t": 0, "n": 1, "d": "a", "h": "", "o": "here", "p": each} for each in positions]
            observer.tell(REGIONS[at], {"k": "at", "t": 0, "v": REGIONS[at], "w": 0, "m": 0}, rows, 0, None, 1)

    with ThreadPoolExecutor(len(REGIONS)) as pool:
        list(pool.map(tell, range(len(REGIONS))))


class Links(Breakable):
    """A backend of which only links can be changed. The first change waits a moment for one that would overtake it."""

    name, topology = "links", load()

    def __init__(self) -> None:
        self.changes: list[str] = []
        self._entered: list[str] = []
        self._another = threading.Event()

    def set_link(self, _source: str, _target: str, *, state: str, delay_ms: None) -> None:
        self._entered.append(state)
        if len(self._entered) == 1:
            self._another.wait(0.5)
        else:
            self._another.set()
        self.changes.append(state)

    def take_loss_notes(self):
        return []

    def links(self) -> list[Any]:
        return []

    def heal_links(self) -> None:
        self.changes.append("healed")


def control(backend: Any) -> Control:
    return Control(backend, Stream(), Mock(chain=0))


def test_what_is_asked_last_of_a_link_is_what_holds() -> None:
    backend = Links()
    asked = control(backend)
    link = {"source": REGIONS[0], "target": REGIONS[1]}
    asked.do({"do": "partition", **link})
    asked.do({"do": "mend", **link})
    until("both are done", lambda: len(backend.changes) == 4)
    assert backend.changes == ["cut", "cut", "open", "open"]
    asked.close()


def test_a_link_that_is_cut_mended_and_cut_again_stays_cut_although_the_first_cut_was_still_under_way() -> None:
    backend, may_end = Links(), threading.Event()
    backend.set_link = Mock(side_effect=lambda *_, **__: may_end.wait(60))
    with closing(control(backend)) as asked:
        for order in ("partition", "mend", "partition"):
            asked.do({"do": order, "source": REGIONS[0], "target": REGIONS[1]})
        may_end.set()
        until("all are done", lambda: backend.set_link.call_count == 6)
    assert backend.set_link.call_args.kwargs["state"] == "cut"


def test_a_failed_connection_is_reported_without_the_text_of_the_database_driver() -> None:
    failure = ClusterError("us-east-primary: connection failed: port 1 failed", node="us-east-primary")
    failure.__cause__ = OperationalError("connection failed: port 1 failed")
    stream = Stream()
    backend = SimpleNamespace(topology=load(), up=Mock(side_effect=failure))
    with closing(Control(backend, stream, Mock())) as asked:
        asked.do({"do": "heal"})
        until("the order has ended", lambda: stream.last == 2)
    _, did = json.loads(b"[" + stream.since(0)[1] + b"]")
    assert field(did, "error").startswith("us-east-primary does not answer. Look at its state")


@pytest.mark.parametrize(("kind", "remedy"), [(Embedded, 'Press "Start afresh".'), (Kind, "Run a command.")])
def test_the_page_offers_to_start_afresh_only_where_the_backend_can(monkeypatch, kind, remedy):
    monkeypatch.setattr("pghc.lab.live.control._portable_command", lambda command, _: command)
    stream, up = Stream(), Mock(side_effect=LostForGood("the chain is lost for good", "Run a command."))
    backend = SimpleNamespace(topology=load(), up=up, can_start_afresh=kind.can_start_afresh)
    assert hello(backend)["afresh"] == (kind is Embedded)
    with closing(Control(backend, stream, Mock())) as asked:
        asked.do({"do": "heal"})
        until("the order has ended", lambda: stream.last == 2)
    _, did = json.loads(b"[" + stream.since(0)[1] + b"]")
    assert field(did, "error") == f"the chain is lost for good. {remedy}"


@pytest.mark.parametrize(
    ("order", "notes"),
    [
        ({"do": "heal"}, ["Writes are missing."]),
        ({"do": "rebuild", "name": "us-east"}, ["Writes are missing."]),
        ({"do": "run", "writer": "causal", "clients": 1, "seconds": 1}, []),
        ({"do": "stop"}, []),
    ],
)
def test_only_an_order_that_the_log_shows_takes_the_loss_notes(monkeypatch, order, notes) -> None:
    monkeypatch.setattr("pghc.lab.live.control.OwnRuns", Mock())
    stream = Stream()
    backend = Mock(Breakable, topology=load(), up=Mock(), view=Mock(), lacking=dict)
    backend.take_loss_notes.side_effect = [["Writes are missing."], []]
    with closing(Control(backend, stream, Mock())) as asked:
        asked.do(order)
        until("the order has ended", lambda: b'"did"' in stream.since(0)[1])
    *_, did = json.loads(b"[" + stream.since(0)[1] + b"]")
    assert (field(did, "error"), field(did, "notes")) == (None, notes)


def test_a_run_that_was_ordered_and_had_not_begun_does_not_begin_when_nobody_looks_any_more() -> None:
    runs = OwnRuns(Mock(), Stream(), Mock())
    runs.close()
    runs.reserve("causal")
    with pytest.raises(BadInput):
        runs.run(1, 1, 0)


def test_a_run_is_reserved_once_and_until_its_last_event() -> None:
    stream, observer = Stream(), Mock()
    observer.outage.return_value = Outage(REGIONS, {}, (), ())
    runs = OwnRuns(SimpleNamespace(topology=load()), stream, observer)  # which has no servers
    assert runs.reserve("causal")
    assert not runs.reserve("causal")
    with pytest.raises(BadInput, match="a run of causal is in progress"):
        runs.reserve("naive")
    with pytest.raises(AttributeError):
        runs.run(1, 1, 0)
    assert [field(event, "state") for event in json.loads(b"[" + stream.since(0)[1] + b"]")] == ["starting", "refused"]
    assert runs.reserve("naive")


def test_an_order_is_ignored_while_the_same_one_is_carried_out_and_not_afterwards() -> None:
    may_end, stream = threading.Event(), Stream()
    backend = SimpleNamespace(topology=load(), up=Mock(side_effect=lambda _progress, afresh: may_end.wait(60)))
    with closing(Control(backend, stream, Mock())) as asked:
        asked.do({"do": "heal"})
        asked.do({"do": "heal"})
        may_end.set()
        until("the order has ended", lambda: b'"did"' in stream.since(0)[1])
        asked.do({"do": "heal"})
        until("the next one has ended", lambda: stream.last >= 4)
    assert backend.up.call_count == 2


@pytest.mark.parametrize(
    ("primaries", "voters", "cuts", "reason"),
    [
        ({}, ["us-east"], [], None),
        ({}, [], [("us-east", "ap-south")], None),
        ({}, ["us-east"], [("us-east", "ap-south")], None),
        ({"eu-west": "paused"}, [], [], "that of eu-west is down"),
        ({"eu-west": "lost"}, ["eu-west"], [], 'has lost its data. Press "Repair all"'),
        ({}, ["us-east", "eu-west"], [], "ZooKeeper has no majority"),
        ({}, ["eu-west"], [("us-east", "ap-south")], "ZooKeeper has no majority"),
        ({}, [], [("us-east", "ap-south"), ("ap-south", "eu-west")], "ap-south cannot reach ZooKeeper's majority"),
    ],
)
def test_only_a_fault_that_keeps_a_run_from_beginning_is_an_obstacle(primaries, voters, cuts, reason) -> None:
    obstacle = Outage(REGIONS, primaries, voters, cuts).obstacle()
    assert reason in str(obstacle) if reason else obstacle is None


def test_half_of_the_zookeeper_servers_are_no_majority() -> None:
    assert "no majority" in str(Outage(["a", "b", "c", "d"], {}, ["a", "b"], ()).obstacle())
