"""More is put into the log than it can hold while a region does not take it out."""

from concurrent.futures import ThreadPoolExecutor
from uuid import uuid4

import pytest

from pghc.app.entries import Entry
from pghc.app.writers.choosing import open_writer
from pghc.app.zookeeper.log import Log
from pghc.app.zookeeper.truncation import LOG_BYTES
from pghc.cluster.embedded.backend import Embedded
from pghc.cluster.faults.injection import Faults
from pghc.errors import PghcError, Unavailable
from pghc.lab.runs.crew import Crew
from pghc.lab.runs.runner import run
from tests.helpers.waiting import until

#: An entry of 22 kB. No node has this name, so it is void, and no region has to insert a million rows.
ENTRY = Entry("?", tuple(str(uuid4()) for _ in range(1000)))


def pour(log: Log) -> None:
    """Put a megabyte into the log."""
    with ThreadPoolExecutor(50) as pool:
        list(pool.map(lambda _: log.take(ENTRY, 30), range(50)))


def zookeepers(cluster: Embedded) -> dict[str, int | None]:
    return {node.name: node.pid for node in cluster.status().nodes if node.role == "zookeeper"}


@pytest.mark.exhaustive("filling the log takes long")
def test_a_flood_while_a_region_is_away_is_held_and_refused_before_zookeeper_is_in_danger(cluster: Embedded) -> None:
    """Without a bound two of three ZooKeeper servers died of memory after 44 MB, in 45 s on a machine of its own."""
    before, sizes, refusals = zookeepers(cluster), list[int](), list[PghcError]()

    def flood(crew: Crew) -> None:
        view = cluster.view("eu-west")
        with Faults(cluster).pause("us-east-primary"), Log(view) as log:
            while not crew.wait(0.1) and (not sizes or sizes[-1] < LOG_BYTES):
                pour(log)
                sizes.append(log.size(5) or 0)
            with open_writer("broadcast", view) as writer:
                while writer.sequencer._room.is_set() and not crew.wait(0.5):  # what it sent would be nobody's
                    pass
                sizes.append(log.size(5) or 0)
                try:
                    writer.append(str(uuid4()), 5)
                except PghcError as error:
                    refusals.append(error)
        crew.end()

    came = run(cluster, "broadcast", in_flight=20, seconds=120, during=flood)  # as long as a slow machine takes
    print(f"{came.appends} appends, most {max(sizes)} bytes; {refusals} {came.errors}")
    assert zookeepers(cluster) == before, "none has died"
    assert LOG_BYTES <= max(sizes) < 1.25 * LOG_BYTES, "those on their way come on top"
    assert [type(error) for error in refusals] == [Unavailable], "definite"
    assert "us-east" in refusals[0].what, "the region that is behind is named"
    assert not came.behind
    assert came.verdict.valid is True
    until("all is well", lambda: cluster.status().healthy)
