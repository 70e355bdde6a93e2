"""The command line and a lesson's first cell after losses: they repair, or say what is lost and offer a fresh start."""

import signal
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import replace

import pytest

from pghc.app.postgres.reader import Reader
from pghc.cluster.embedded.backend import Embedded
from pghc.cluster.faults.injection import Faults
from pghc.cluster.lost_data import GONE, LostForGood
from pghc.errors import ClusterError
from pghc.lab.lab import Lab
from tests.helpers.appending import check_nothing_lost
from tests.helpers.clusters import embedded, near, now
from tests.helpers.commands import call, output_of
from tests.helpers.replacing import data_of
from tests.helpers.waiting import until

US, EU, AP = "us-east", "eu-west", "ap-south"


@pytest.fixture
def small(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Embedded]:
    """A cluster without replicas."""
    topology = near()
    regions = tuple(replace(region, replicas=0) for region in topology.regions)
    with embedded(tmp_path_factory, "repair", replace(topology, regions=regions)) as backend:
        yield backend


def test_without_a_majority_of_zookeepers_disks_each_way_in_says_so_and_only_a_fresh_start_deletes_data(
    small: Embedded,
) -> None:
    lab = Lab(small)
    row = lab.append(US)
    small.lose(f"{US}-zookeeper")
    assert now(small, f"{US}-zookeeper").lack == GONE
    small.lose(f"{EU}-zookeeper")

    for command in (["up"], ["status"], ["rebuild", f"{US}-zookeeper"]):
        done = call(small.directory, *command)
        said = " ".join((done.stdout + done.stderr).split())
        assert done.returncode, command
        assert "ZooKeeper's log is lost for good" in said
        assert "up --afresh" in said
        assert "java" not in said
    for first_cell in (lambda: Lab.attach(small.directory), lab.reset):
        with pytest.raises(LostForGood, match=r"us-east-zookeeper and eu-west-zookeeper.*Lab.attach\(afresh=True\)"):
            first_cell()
    assert list(lab.chain(US).hash) == [row.hash]

    backup = data_of(small) / f"old-{AP}-zookeeper"
    backup.mkdir()
    topology = small.topology
    output_of(small.directory, "up", "--afresh")
    assert small.owned
    assert small.topology == topology
    assert backup.exists(), "it deletes none of the user's files"
    assert lab.chain(US).empty
    assert lab.append(US).zk_id == 1


@pytest.mark.exhaustive("it starts a cluster three times")
def test_an_interrupted_fresh_start_keeps_the_regions_and_the_durability(
    small: Embedded, monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupt(step: str) -> None:
        if step.startswith("starting ZooKeeper"):
            raise KeyboardInterrupt

    topology, durable = small.topology, small.status().durable
    monkeypatch.setenv("PGHC_DURABLE", "0" if durable else "1")  # for a new cluster
    small.down()
    with pytest.raises(KeyboardInterrupt):
        small.up(interrupt, afresh=True)
    small.down()

    lab = Lab.attach(small.directory)
    assert (lab.topology, lab.backend.status().durable) == (topology, durable)
    assert lab.append(US).zk_id == 1


@pytest.mark.exhaustive("it starts a cluster twice")
def test_a_fresh_start_after_a_promotion_has_the_first_primaries(tmp_path_factory: pytest.TempPathFactory) -> None:
    topology = near()
    regions = tuple(replace(region, replicas=int(region.name == US)) for region in topology.regions)
    with embedded(tmp_path_factory, "promoted", replace(topology, regions=regions)) as backend:
        backend.promote(US)
        lab = Lab.attach(backend.directory, afresh=True)
        assert lab.view(US).primary() == f"{US}-primary"
        assert lab.append(US).zk_id == 1


@pytest.mark.exhaustive("a further loss")
def test_up_and_a_first_cell_say_that_a_replaced_primary_may_lack_acknowledged_appends(
    small: Embedded, capsys: pytest.CaptureFixture[str]
) -> None:
    small.lose(f"{AP}-primary")
    Lab.attach(small.directory)
    assert f"has replaced {AP}-primary" in capsys.readouterr().out

    small.lose(f"{EU}-primary")
    done = call(small.directory, "up")
    said = " ".join(done.stderr.split())
    assert done.returncode == 0, said
    assert f"has replaced {EU}-primary" in said
    assert f"is now missing in {EU}, even if it was acknowledged" in said
    assert "has replaced" not in call(small.directory, "up").stderr


@pytest.mark.exhaustive("it starts a cluster three times")
@pytest.mark.parametrize("role", ["zookeeper", "primary"])
def test_the_live_page_starts_on_a_stopped_cluster_whose_data_is_lost_for_good(small: Embedded, role: str) -> None:
    for region in small.topology.names:
        small.lose(f"{region}-{role}")
    small.down()
    command = [sys.executable, "-m", "pghc", "watch", "--no-browser", "--dir", str(small.directory)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as watch:
        try:
            assert watch.stdout.readline().startswith("Live page: http://")
        finally:
            watch.send_signal(signal.SIGINT)
            errors = watch.communicate(timeout=120)[1]
    assert "lost for good" in " ".join(errors.split())
    assert Lab.attach(small.directory, afresh=True).append(US).zk_id == 1


@pytest.mark.exhaustive("a further loss")
def test_a_zookeeper_server_without_a_majority_starts_at_once_and_its_rebuild_is_refused(small: Embedded) -> None:
    small.lose(f"{US}-zookeeper")
    small.kill(f"{EU}-zookeeper")
    small.kill(f"{AP}-zookeeper")
    small.start(f"{EU}-zookeeper")
    assert now(small, f"{EU}-zookeeper").detail == "no quorum"
    with pytest.raises(ClusterError, match=r"reaches no majority.*`pghc up`"):
        small.rebuild(f"{US}-zookeeper")
    output_of(small.directory, "up")
    assert small.status().healthy
    with pytest.raises(LostForGood), Faults(small).lose(US), Faults(small).lose(EU):
        pass


@pytest.mark.exhaustive("a further loss")
@pytest.mark.parametrize("way", ["pghc up", "first cell"])
def test_a_region_is_copied_even_if_all_other_primaries_are_lost_too(lossy: Embedded, way: str) -> None:
    lab = Lab(lossy)
    rows = lab.appends(US, "causal")
    for name in (US, lossy.view(EU).primary(), lossy.view(AP).primary()):
        lossy.lose(name)
    if way == "pghc up":
        output_of(lossy.directory, "up")
        check_nothing_lost(lossy, rows)
    else:
        Lab.attach(lossy.directory).reset()
    assert lossy.status().healthy
    assert lab.run("causal", clients=1, seconds=1).verdict


@pytest.mark.exhaustive("a further fault")
def test_a_subscription_that_only_tries_to_connect_is_not_at_work(small: Embedded) -> None:
    worker = "select pid from pg_stat_subscription where subname = 'from_ap_south' and pid is not null"
    with Faults(small).pause(f"{AP}-primary"), Reader(small.view(US), f"{US}-primary", admin=True) as primary:
        [(before,)] = primary.rows(worker)
        primary.rows("select pg_terminate_backend(%s)", before)
        until("another worker waits for an answer", lambda: primary.rows(worker) not in ([], [(before,)]))
        assert now(small, f"{US}-primary").detail == "1 of 2 subscriptions at work"
