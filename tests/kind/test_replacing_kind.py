"""Servers that are lost with their volumes on Kubernetes: what is refused, what goes on, and that no append is lost.

The same is claimed of the embedded cluster in tests/integration/cluster/test_losses.py.
"""

import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from functools import partial

import pytest

from pghc import Lab
from pghc.app.writers.choosing import new_request_id, open_writer
from pghc.cluster import lost_data
from pghc.cluster.kubernetes.kind import Kind
from pghc.cluster.kubernetes.manifests.objects import VOLUMES, pod
from pghc.cluster.repair import repair
from pghc.errors import ClusterError
from pghc.lab.runs.chains import begin_chain
from tests.helpers.appending import Appending, check_nothing_lost
from tests.helpers.clusters import now
from tests.helpers.split_brain import check_split_brain
from tests.helpers.waiting import RECOVERY, until


@pytest.fixture
def lossy(running_kind: Kind) -> Iterator[Kind]:
    """With an empty chain, and every server up again afterwards."""
    make_whole(running_kind)
    begin_chain([running_kind.view(name) for name in running_kind.topology.names])
    yield running_kind
    make_whole(running_kind)


def make_whole(kind: Kind) -> None:
    if kind.status().healthy:
        return
    repair(kind, print)
    until("every server answers", partial(whole, kind))


def on_machine(kind: Kind, node: str, script: str) -> str:
    """A command where the volumes are, at that of a server."""
    server = kind.topology.node(node)
    command = ["docker", "exec", "--workdir", f"{VOLUMES}/{pod(server)}", kind.access.machine(server.region)]
    return subprocess.run([*command, "sh", "-c", script], check=True, capture_output=True, text=True, timeout=60).stdout


# `pghc status` answers within 5 s. What it has not been told by then, on a busy machine, it tells the next time.


def whole(kind: Kind) -> bool:
    return kind.status().healthy


def is_a(kind: Kind, node: str, role: str) -> bool:
    return now(kind, node).role == role


def has(kind: Kind, node: str, words: str) -> bool:
    """Whether it says so of a server."""
    return words in now(kind, node).detail


def log_of(kind: Kind, node: str) -> str:
    server = kind.topology.node(node)
    with suppress(ClusterError):
        return kind.kubectl("logs", pod(server), "-n", server.region)
    return ""  # its container is being made


def test_a_primary_that_is_lost_with_its_volume_under_load_is_followed(lossy: Kind) -> None:
    region, *others = lossy.topology.names
    with Appending(lossy, "causal") as clients:
        for name in (region, *others):
            clients.next_in(name)
        lost = lossy.view(region).primary()
        begin = time.monotonic()
        lossy.lose(lost)
        clients.next_in(others[0])
        until("status names the command", partial(has, lossy, lost, f"`pghc promote {region} "))
        asked = time.monotonic()
        promoted = lossy.promote(region, progress=print)
        while (row := clients.next_in(region)).node_id != promoted:
            assert time.monotonic() < asked + RECOVERY, row
        first = next(at for at, name, row in clients.acknowledged if name == region and row.node_id == promoted)
        lossy.rebuild(lost, print)
        clients.next_in(region)
        pauses = {name: clients.longest_pause(name, begin) for name in others}
    print(f"from lose to the next append in {region}: {first - begin:.1f} s, from promote on {first - asked:.1f} s;")
    print("longest pauses elsewhere:", ", ".join(f"{name} {pause:.1f} s" for name, pause in pauses.items()))
    until("the lost one is a replica", partial(is_a, lossy, lost, "replica"))
    until("the promoted one is the primary", partial(is_a, lossy, promoted, "primary"))
    until("it follows", partial(has, lossy, lost, "reads its primary's log"))
    check_nothing_lost(lossy, [row for _, _, row in clients.acknowledged])


@pytest.mark.exhaustive("another test has one loss on Kubernetes")
def test_the_emptied_volume_of_a_primary_is_refused_and_not_initialised(lossy: Kind) -> None:
    region = lossy.topology.names[1]
    primary = lossy.view(region).primary()
    with ExitStack() as stack:
        writers = [stack.enter_context(open_writer("causal", lossy.view(name))) for name in lossy.topology.names]
        rows = [each.append(new_request_id(), 60) for each in writers]
        lossy.kill(primary)
        on_machine(lossy, primary, "rm -rf data")
        until("status says so", partial(has, lossy, primary, lost_data.GONE))
        with pytest.raises(ClusterError, match="its data is gone"):
            lossy.start(primary)
        lossy.delete_pod(primary)  # another pod, that remembers nothing
        refusal = f"{primary} cannot start: {lost_data.GONE}"
        until("it says why it does not start", lambda: refusal in log_of(lossy, primary))
        said: list[str] = []
        lossy.up(said.append)
        rows.append(writers[-1].append(new_request_id(), 60))
    until("it is stopped", lambda: (now(lossy, primary).state, now(lossy, primary).accessible) == ("stopped", False))
    assert f"{primary} has lost its data" in said
    assert on_machine(lossy, primary, "ls data/base 2>/dev/null || true") == "", "it was initialised"
    lossy.promote(region, progress=print)
    lossy.rebuild(primary, print)
    until("every server answers", partial(whole, lossy))
    check_nothing_lost(lossy, rows)


@pytest.mark.exhaustive("another test has one loss on Kubernetes")
def test_a_former_primary_does_not_start_until_it_gets_its_successors_data(lossy: Kind) -> None:
    region = lossy.topology.names[0]
    former = lossy.view(region).primary()
    with open_writer("causal", lossy.view(region)) as writer:
        rows = [writer.append(new_request_id(), 60)]
        lossy.promote(region, progress=print)
        lossy.delete_pod(former)  # another pod, that does not know that it was stopped
        until("it says why it does not start", lambda: lost_data.FORMER in log_of(lossy, former))
        assert not now(lossy, former).accessible
        rows.append(writer.append(new_request_id(), 60))
        lossy.start(former)
    until("it follows", partial(has, lossy, former, "reads its primary's log"))
    until("every server answers", partial(whole, lossy))
    check_nothing_lost(lossy, rows)


@pytest.mark.exhaustive("another test has one loss on Kubernetes")
def test_a_region_that_is_lost_is_brought_back_from_the_others_while_they_write(lossy: Kind) -> None:
    region, other = lossy.topology.names[:2]
    with Appending(lossy, "causal") as clients:
        clients.next_in(region)
        begin = time.monotonic()
        lossy.lose(region)
        clients.next_in(other)
        until("status names the command", partial(has, lossy, lossy.view(region).primary(), f"`pghc rebuild {region} "))
        asked = time.monotonic()
        lossy.rebuild(region, print)
        rebuilt = time.monotonic()
        clients.next_in(region, RECOVERY)
        clients.next_in(other)
        pause = clients.longest_pause(other, begin)
    print(f"{region} was rebuilt in {rebuilt - asked:.1f} s; longest pause in {other}: {pause:.1f} s")
    until("every server answers", partial(whole, lossy))
    check_nothing_lost(lossy, [row for _, _, row in clients.acknowledged])


@pytest.mark.exhaustive("another test has one loss on Kubernetes")
def test_one_repair_replaces_a_lost_primary_and_a_lost_region_and_opens_a_cut_link(lossy: Kind) -> None:
    first, second, third = lossy.topology.names
    with open_writer("causal", lossy.view(third)) as writer:
        rows = [writer.append(new_request_id(), 60)]
    lossy.lose(lossy.view(first).primary())
    lossy.lose(second)
    lossy.set_link(first, third, state="cut")
    repair(lossy, print)
    assert len(lossy.take_loss_notes()) == 2, "a note for each replaced primary"
    until("every server answers", partial(whole, lossy))
    for name in lossy.topology.names:
        with open_writer("causal", lossy.view(name)) as writer:
            rows.append(writer.append(new_request_id(), 60))
    check_nothing_lost(lossy, rows)


def test_a_split_brain_has_two_primaries_and_ends_with_one(running_kind, capsys):
    lab = Lab(running_kind)
    try:
        check_split_brain(lab, capsys)
    finally:
        lab.reset()
    assert running_kind.status().healthy
