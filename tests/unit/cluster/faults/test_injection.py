"""Faults on a backend that only remembers what it was told."""

import threading
from contextlib import AbstractContextManager, suppress
from typing import Any

import pytest

from pghc.cluster.faults.injection import Faults
from pghc.cluster.interface import Breakable, Status
from pghc.cluster.links import LinkState, LinkStatus
from pghc.cluster.topology_files import load
from pghc.errors import BadInput, ClusterError
from pghc.lab.runs.nemesis import Event, Nemesis
from pghc.lab.runs.stopwatch import Stopwatch
from pghc.topology import Topology, View


class Idle:
    """A backend that cannot inject faults."""

    name = "idle"
    can_start_afresh = False

    @property
    def topology(self) -> Topology:
        return load()

    def up(self, progress: Any = None, *, afresh: bool = False) -> None: ...

    def down(self, *, purge: bool = False) -> None: ...

    def status(self) -> Status:
        return Status(self.name, "", True, [], [])

    def view(self, region: str) -> View:
        raise NotImplementedError


class Remembering(Idle, Breakable):
    """A backend that notes its faults."""

    name = "remembering"

    def __init__(self) -> None:
        self.told: list[str] = []
        self._links = {pair: (delay, "open") for pair, delay in load().delays_ms.items()}

    def kill(self, node: str) -> None:
        self.told.append(f"kill {node}")

    def start(self, node: str) -> None:
        self.told.append(f"start {node}")

    def pause(self, node: str) -> None:
        self.told.append(f"pause {node}")

    def resume(self, node: str) -> None:
        self.told.append(f"resume {node}")

    def set_link(
        self, source: str, target: str, *, delay_ms: float | None = None, state: LinkState | None = None
    ) -> None:
        delay, was = self._links[source, target]
        self._links[source, target] = (delay if delay_ms is None else delay_ms, state or was)

    def links(self) -> list[LinkStatus]:
        nominal = self.topology.delays_ms
        return [LinkStatus(a, b, delay, nominal[a, b], state) for (a, b), (delay, state) in self._links.items()]  # type: ignore[arg-type]

    def take_loss_notes(self) -> list[str]:
        return []

    def changed(self) -> set[tuple[str, str, float, LinkState]]:
        """Links that are not as the topology says."""
        usual: set[tuple[str, str, float, LinkState]] = {
            (x.source, x.target, x.nominal_ms, "open") for x in self.links()
        }
        return {(x.source, x.target, x.delay_ms, x.state) for x in self.links()} - usual


@pytest.fixture
def backend() -> Remembering:
    return Remembering()


@pytest.mark.parametrize(
    ("fault", "changed"),
    [
        (lambda f: f.cut("us-east", "eu-west"), {("us-east", "eu-west", 40, "cut")}),
        (
            lambda f: f.partition("us-east", "eu-west"),
            {("us-east", "eu-west", 40, "cut"), ("eu-west", "us-east", 40, "cut")},
        ),
        (
            lambda f: f.reset("us-east", "eu-west"),
            {("us-east", "eu-west", 40, "reset"), ("eu-west", "us-east", 40, "reset")},
        ),
        (lambda f: f.slow("us-east", "ap-south", 500), {("us-east", "ap-south", 500, "open")}),
    ],
)
def test_a_link_fault_changes_its_links_and_restores_them_also_after_an_error(
    backend: Remembering, fault: Any, changed: set[tuple[str, str, float, str]]
) -> None:
    seen = set()
    with suppress(RuntimeError), fault(Faults(backend)):
        seen = backend.changed()
        raise RuntimeError
    assert seen == changed
    assert not backend.changed()


def test_an_inner_fault_leaves_what_an_outer_one_did(backend: Remembering) -> None:
    faults = Faults(backend)
    with faults.partition("us-east", "eu-west"):
        outer = backend.changed()
        with faults.cut("us-east", "eu-west"), faults.slow("us-east", "eu-west", 400):
            pass
        assert backend.changed() == outer


@pytest.mark.parametrize(("fault", "undo"), [("kill", "start"), ("pause", "resume")])
def test_a_server_is_healed_also_after_an_error(backend: Remembering, fault: str, undo: str) -> None:
    block: AbstractContextManager[None] = getattr(Faults(backend), fault)("us-east-primary")
    with suppress(RuntimeError), block:
        raise RuntimeError
    assert backend.told == [f"{fault} us-east-primary", f"{undo} us-east-primary"]


@pytest.mark.parametrize(
    "fault", [lambda f: f.kill("us-east-primary"), lambda f: f.lose("us-east"), lambda f: f.cut("us-east", "eu-west")]
)
def test_a_backend_that_cannot_inject_faults_says_so(fault: Any) -> None:
    with pytest.raises(BadInput, match="idle cannot inject faults"), fault(Faults(Idle())):
        pass


@pytest.mark.parametrize(
    "fault", [lambda f: f.kill("us-west-primary"), lambda f: f.pause("x"), lambda f: f.cut("us-east", "mars")]
)
def test_an_unknown_name_breaks_nothing(backend: Remembering, fault: Any) -> None:
    with pytest.raises(BadInput, match="there is no"), fault(Faults(backend)):
        pass
    assert not backend.told
    assert not backend.changed()


# A schedule on a busy machine


class SlowToHeal(Remembering):
    """A server starts, and a link opens, only after ap-south-replica-1 has been paused."""

    def __init__(self) -> None:
        super().__init__()
        self.stopped: set[str] = set()
        self._later = threading.Event()

    def kill(self, node):
        self.stopped.add(node)
        super().kill(node)

    def start(self, node):
        assert self._later.wait(60)
        self.stopped.discard(node)
        super().start(node)

    def pause(self, node):
        if node in self.stopped:
            raise ClusterError(f"{node} cannot be paused: it does not run")
        super().pause(node)
        if node == "ap-south-replica-1":
            self._later.set()

    def set_link(self, source, target, *, delay_ms=None, state=None):
        assert state != "open" or self._later.wait(60)
        super().set_link(source, target, delay_ms=delay_ms, state=state)


def inject(backend, *events):
    nemesis = Nemesis(Faults(backend), [*events, Event(0.2, 0, "pause", ("ap-south-replica-1",))])
    nemesis(Stopwatch())
    assert nemesis.troubles == []


def test_a_fault_waits_for_the_restart_of_its_server_and_other_servers_do_not():
    primary = ("eu-west-primary",)
    inject(backend := SlowToHeal(), Event(0, 0, "kill", primary), Event(0.1, 0, "pause", primary))
    assert [told.split()[0] for told in backend.told if "eu-west" in told] == ["kill", "start", "pause", "resume"]


def test_a_link_that_opens_late_is_not_left_cut_by_its_next_fault():
    ends = ("us-east", "eu-west")
    inject(backend := SlowToHeal(), Event(0, 0, "cut", ends), Event(0.1, 0.2, "partition", ends[::-1]))
    assert not backend.changed()


def test_faults_that_overlap_in_the_schedule_overlap_on_the_cluster():
    seen = []
    backend, clock, ends = Remembering(), Stopwatch(), ("us-east", "eu-west")

    def say(line):
        if "slow" in line:
            seen.append(clock.ended.is_set())
            clock.end()

    Nemesis(Faults(backend), [Event(0, 60, "cut", ends), Event(0.1, 0, "slow", ends, 500)], say)(clock)
    assert seen == [False]
    assert clock.elapsed < 60
