"""After any faults, the first button that the live page advises leads back to a valid run."""

import random
import re
from collections.abc import Iterator
from contextlib import closing
from typing import Any

import pytest
from playwright.sync_api import Browser, Page, expect

from pghc.cluster.embedded.backend import Embedded
from pghc.cluster.interface import Status
from pghc.cluster.repair import repair
from pghc.lab.live import show
from pghc.lab.live.events import Event, field
from pghc.topology import Topology
from tests.helpers.browsing import looking, part, run, serving, stop
from tests.helpers.clusters import embedded, near
from tests.helpers.lecturing import events_in
from tests.helpers.waiting import until

Order = dict[str, Any]

AFRESH = "Start afresh: delete all data"
#: The stories of a cluster without a fault.
CALM = re.compile(r"^(idle|finished|failed|forked|unlinked|invalid)$")
ADVICE = re.compile(f"^(Repair all|Rebuild .*|Promote .*|{AFRESH})$")
PRESS = "(buttons) => buttons.map((button) => (button.click(), button.textContent))"


class Lecturer:
    """Uses the live page of a cluster."""

    def __init__(self, page: Page, shown: show.Show) -> None:
        self.page, self.stream, self._do = page, shown.stream, shown.do
        self._awaited: Event | None = None

    def do(self, order: Order) -> None:
        self._do(order)
        self._await_order()

    def _await_order(self) -> None:
        """Wait until the next order has ended. It must succeed."""
        until("the order has ended", lambda: self._last_order() not in (None, self._awaited))
        self._awaited = self._last_order()
        print(field(self._awaited, "python"))
        assert field(self._awaited, "error") is None

    def _last_order(self) -> Event | None:
        ended = (each for each in reversed(events_in(self.stream)) if each["k"] == "did")
        return next((each for each in ended if field(each, "name") not in ("run", "stop")), None)

    def _shows(self, status: Status) -> bool:
        """Whether the page shows each server as it is, and as many cut links."""
        nodes = [node for node in status.nodes if node.role != "api"]
        states = {node.name: "lost" if node.lack else node.state.replace("unreachable", "running") for node in nodes}
        cuts = sum(link.state != "open" for link in status.links)
        agrees = """([states, cuts]) => document.querySelectorAll(".wire.cut").length === cuts
            && Object.entries(states).every(
                ([name, state]) => document.querySelector(`[data-server="${name}"]`).classList.contains(state))"""
        return self.page.evaluate(agrees, [states, cuts])

    def follow_advice(self, cluster: Embedded) -> list[str]:
        """Press the first button after "Try" until the cluster is whole. Returns the labels."""
        pressed: list[str] = []
        first = self.page.locator('[data-part="tries"] button:first-of-type', has_text=ADVICE)

        def is_whole() -> bool:
            """If it is not, and the page has advice for its present state, follow that."""
            status = cluster.status()
            if status.healthy and not any(link.is_impaired for link in status.links):
                return True
            if self._shows(status) and (labels := first.evaluate_all(PRESS)):
                pressed.extend(labels)
                self._await_order()
            return False

        until("the advice has led to a whole cluster", is_whole, 480)
        return pressed


def random_faults(topology: Topology, primaries: dict[str, str], seed: int) -> list[Order]:
    """Two to six faults that the page offers one after the other. The first is a loss."""
    dice = random.Random(seed)
    states = {node.name: "running" for node in topology.nodes if node.role != "api"}
    orders: list[Order] = []
    kinds = ["disk", "disk", "disk", "region", "kill", "kill", "pause", "partition", "cut", "slow"]
    for kind in [dice.choice(kinds[:4]), *dice.choices(kinds, k=dice.randint(1, 5))]:
        source, target = dice.sample(topology.names, 2)
        region = topology.region(source)
        replicas = [name for name in region.databases if name != primaries[source]]
        node = dice.choice([primaries[source], region.zookeeper, dice.choice([primaries[source], *replicas])])
        if kind == "region":
            orders.append({"do": "lose", "name": source})
            states |= dict.fromkeys([*region.databases, region.zookeeper], "lost")
        elif kind == "disk":
            orders.append({"do": "lose", "name": node})
            states[node] = "lost"
        elif kind in ("partition", "cut", "slow"):
            delay = {"delay_ms": 600} if kind == "slow" else {}
            orders.append({"do": kind, "source": source, "target": target, **delay})
        elif states[node] == "running":
            orders.append({"do": kind, "node": node})
            states[node] = kind
    return orders


@pytest.fixture(scope="module")
def own_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Embedded]:
    with embedded(tmp_path_factory, "way-back", near()) as backend:
        yield backend


@pytest.fixture
def lecturer(chromium: Browser, own_cluster: Embedded) -> Iterator[Lecturer]:
    if not own_cluster.status().healthy:  # the test before has failed
        repair(own_cluster, print, afresh=True)
    with (
        closing(show.watch(own_cluster)) as shown,
        serving(shown) as address,
        looking(chromium, address, 853, 480, reduced_motion="reduce") as page,
    ):
        shown.control.think_seconds = 0.2
        yield Lecturer(page, shown)


#: The first loses two regions. The second loses one, and pauses a replica of another.
IN_EACH_RUN = (88, 64)
FURTHER = pytest.mark.exhaustive("a further sequence of faults")


@pytest.mark.parametrize("seed", [*IN_EACH_RUN, *(pytest.param(seed, marks=FURTHER) for seed in range(100, 112))])
def test_after_random_faults_the_advice_of_the_page_leads_to_a_valid_run(
    lecturer: Lecturer, own_cluster: Embedded, seed: int
) -> None:
    page, topology = lecturer.page, own_cluster.topology
    orders = random_faults(topology, {name: own_cluster.view(name).primary() for name in topology.names}, seed)
    writer = [None, "causal", "naive", "broadcast"][seed % 4]  # its clients write during the faults
    if writer:
        run(page, writer)
    for order in orders:
        lecturer.do(order)
    if writer:
        stop(page)

    pressed = lecturer.follow_advice(own_cluster)
    steps = [field(each, "step") for each in events_in(lecturer.stream) if each["k"] == "doing"]
    assert not [step for step in steps if "`pghc " in step or "connection failed" in step]
    destroyed = {order.get("name") for order in orders}
    voters = [region for region in topology.regions if destroyed & {region.name, region.zookeeper}]
    assert (AFRESH in pressed) == (len(voters) >= 2), "data is deleted only if nothing else helps"

    expect(part(page, "story")).to_have_attribute("data-state", CALM)
    run(page, "locked" if writer == "causal" else "causal")
    expect(part(page, "verdict")).to_contain_text("Valid up to entry")
    stop(page)
    expect(part(page, "verdict").locator(".word")).to_have_text("Valid")
    expect(part(page, "error")).to_be_hidden()
