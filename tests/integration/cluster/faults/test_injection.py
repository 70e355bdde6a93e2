"""Faults on real servers: what they break, and that nothing of it stays."""

import time
from contextlib import ExitStack
from itertools import chain

import psycopg
import pytest

from pghc.app.zookeeper.client import connect
from pghc.cluster.connections import connected, value
from pghc.cluster.embedded.backend import Embedded
from pghc.cluster.faults.injection import Faults
from pghc.cluster.interface import State
from pghc.errors import BadInput
from pghc.lab.runs.crew import Crew
from pghc.lab.runs.runner import run
from tests.helpers.clusters import begun, leader
from tests.helpers.waiting import Stalls, until

#: Seconds for what works, on a busy machine.
PATIENCE = 60.0


def state(cluster: Embedded, name: str) -> State:
    return next(node.state for node in cluster.status().nodes if node.name == name)


def query(cluster: Embedded, region: str, name: str, seconds: float = 3) -> float:
    """Seconds that a query on an open connection from ``region`` takes; infinite when it is not answered in time."""
    arguments = cluster.view(region).conninfo(name) | {"connect_timeout": max(2, int(seconds))}
    try:
        with psycopg.connect(**arguments, autocommit=True) as connection:  # type: ignore[arg-type]
            begin = time.perf_counter()
            connection.execute("select 1")
            return time.perf_counter() - begin
    except psycopg.OperationalError:
        return float("inf")


@pytest.mark.parametrize("name", ["us-east-primary", "us-east-replica-1"])
def test_a_killed_postgres_refuses_and_is_accessible_after_the_block(cluster: Embedded, name: str) -> None:
    with Faults(cluster).kill(name):
        assert state(cluster, name) == "stopped"
        assert query(cluster, "us-east", name) == float("inf")
    assert query(cluster, "us-east", name, PATIENCE) < PATIENCE


def test_a_paused_postgres_hangs_and_is_accessible_after_the_block(cluster: Embedded) -> None:
    with Faults(cluster).pause("us-east-primary"):
        assert state(cluster, "us-east-primary") == "paused"
        assert query(cluster, "us-east", "us-east-primary") == float("inf")
    assert query(cluster, "us-east", "us-east-primary", PATIENCE) < PATIENCE


@pytest.mark.timing
def test_zookeepers_majority_goes_on_without_its_leader_and_takes_it_back(cluster: Embedded) -> None:
    first = leader(cluster)
    others = [name for name in cluster.topology.names if name != first.region]
    with Faults(cluster).kill(first.name):
        begin = time.monotonic()
        with Stalls() as stalls:
            client = connect(cluster.view(others[0]), timeout=PATIENCE)
            took = time.monotonic() - begin
        try:
            assert took - stalls.lost < 6, "the two that are left have to vote once, not until a timeout helps"
            assert client.exists("/zookeeper")
        finally:
            client.stop()
            client.close()
    until("it is back", lambda: state(cluster, first.name) == "running")


def test_a_session_lasts_through_as_much_silence_as_was_asked_for(cluster: Embedded) -> None:
    view = cluster.view("us-east")
    with ExitStack() as stack:
        silent, other = connect(view, session=9), connect(view, session=10)
        stack.callback(silent.end)
        stack.callback(other.end)
        began = heard = looked = time.monotonic()
        silent.create("/pghc/silent", ephemeral=True)
        silent.set_hosts("127.0.0.1:1")
        while other.exists("/pghc/silent"):
            before, looked = looked, time.monotonic()
            if silent.connected:  # it tries those that it knew before first
                silent.hang_up()
                heard = before  # or later: it has connected since
            assert time.monotonic() - began < 100
            time.sleep(0.1)
    assert time.monotonic() - heard > 8


@pytest.mark.parametrize("session", [0, -1, 0.99, 10.1, float("nan"), float("inf")])
def test_a_session_that_servers_would_not_grant_is_refused(cluster: Embedded, session: float) -> None:
    with pytest.raises(BadInput, match="Use 1 to 10 seconds"):
        connect(cluster.view("us-east"), session=session)


def test_a_partition_stops_both_directions_and_leaves_the_third_region_alone(cluster: Embedded) -> None:
    with Faults(cluster).partition("us-east", "ap-south"):
        assert query(cluster, "us-east", "ap-south-primary") == float("inf")
        assert query(cluster, "ap-south", "us-east-primary") == float("inf")
        assert query(cluster, "us-east", "eu-west-primary", PATIENCE) < PATIENCE
    assert query(cluster, "us-east", "ap-south-primary", PATIENCE) < PATIENCE


def test_a_reset_link_refuses_at_once(cluster: Embedded) -> None:
    with Faults(cluster).reset("us-east", "ap-south"):
        begin = time.perf_counter()
        assert query(cluster, "us-east", "ap-south-primary", PATIENCE) == float("inf")
        assert time.perf_counter() - begin < PATIENCE / 2
    assert query(cluster, "us-east", "ap-south-primary", PATIENCE) < PATIENCE


def test_a_slow_link_slows_one_direction(cluster: Embedded) -> None:
    cluster.heal_links()
    usual = cluster.topology.round_trip_ms("us-east", "eu-west")
    with Faults(cluster).slow("us-east", "eu-west", 400):
        back = cluster.topology.delay_ms("eu-west", "us-east")
        assert query(cluster, "us-east", "eu-west-primary", PATIENCE) >= (400 + back) / 1000 * 0.99
    assert query(cluster, "us-east", "eu-west-primary", PATIENCE) >= usual / 1000 * 0.99


@pytest.mark.exhaustive("a rare fault")
def test_replication_logs_in_again_over_a_link_that_takes_six_seconds(cluster: Embedded) -> None:
    receiver = "select max(pid) from pg_stat_subscription where subname = 'from_us_east' and received_lsn is not null"
    faults = Faults(cluster)
    with connected(begun(cluster)["ap-south"], "ap-south-primary") as primary:
        until("ap-south receives", lambda: value(primary, receiver))
        before = value(primary, receiver)
        with faults.slow("us-east", "ap-south", 6000):
            with faults.reset("us-east", "ap-south"):
                until("the connection has broken", lambda: value(primary, receiver) != before)
            until("ap-south receives again", lambda: value(primary, receiver), 3 * PATIENCE)


def test_the_time_of_a_run_is_that_of_all_lives_of_a_client_that_was_killed(cluster: Embedded) -> None:
    def kill_them(crew: Crew) -> None:
        crew.wait(3)
        for region in cluster.topology.names:
            crew.kill(region, "numbered")

    done = run(cluster, "causal", clients=1, seconds=9, during=kill_them)  # time for each to come to that step
    assert done.verdict
    assert done.verdict.valid
    assert done.seconds > 9, "else the rate would be that of the last life's seconds"
    assert done.rate == done.appends / done.seconds
    counted = done.verdict.checked
    assert (done.appends, len([*chain.from_iterable(done.latencies_ms.values())])) == (counted["appends"],) * 2
    assert done.unknown >= counted["indefinite"] >= len(cluster.topology.names) - 1, "what the killed had under way"
