"""A region that is down at the end of a run leaves the verdict unknown, and the verdict does not suggest lost data."""

import socket
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from pghc.app.histories.checker import check_history
from pghc.app.histories.history import ROWS_A_LINE, Recorder, read_history
from pghc.cluster.topology_files import load
from pghc.core.chain import Row, extend
from pghc.errors import Unavailable
from pghc.lab.runs import chains
from pghc.topology import Address, Credentials, View

ROWS = tuple(extend(None, ["us-east-primary", "ap-south-primary"] * 2))


def record_run(recorder: Recorder, rows: Sequence[Row]) -> None:
    """An acknowledged append for each row, and the whole chain in us-east."""
    for row in rows:
        region = row.node_id.removesuffix("-primary")
        recorder.invoke(f"{region}/1", region, "append", f"q{row.zk_id}", row.node_id)
        recorder.ok(f"{region}/1", region, "append", f"q{row.zk_id}", row.node_id, row)
    recorder.final("us-east", "us-east-primary", rows)


def test_a_region_whose_primary_refuses_connections_is_not_said_to_lack_entries(tmp_path: Path) -> None:
    with Recorder(tmp_path / "run.jsonl") as recorder:
        record_run(recorder, ROWS)
    behind = {"ap-south": "it did not answer"}
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        addresses = {node.name: Address(*closed.getsockname()) for node in load().nodes}
        view = View("ap-south", load(), addresses, Credentials())
        chains.record_finals(tmp_path / "end.jsonl", [view], behind, alone=True)
    verdict = check_history([*read_history(tmp_path / "run.jsonl"), *read_history(tmp_path / "end.jsonl")])
    assert verdict.word == "unknown"
    assert str(verdict).startswith("Unknown: ap-south did not answer at the end of the run.")
    assert verdict.unchecked == ("the chain of ap-south, which could not be read",)
    assert "lacked" not in str(verdict)


def test_an_anomaly_in_another_region_is_still_found(tmp_path: Path) -> None:
    with Recorder(tmp_path / "run.jsonl") as recorder:
        record_run(recorder, [*ROWS[:3], ROWS[3]._replace(hash="0" * 32)])
        recorder.unreadable("ap-south", "ap-south-primary", "connection refused")
    assert "link" in check_history(read_history(tmp_path / "run.jsonl")).counts


@pytest.mark.parametrize(("caught_up", "word"), [(False, "unknown"), (True, "invalid")])
def test_an_entry_that_an_unreadable_region_may_have_is_lost_only_where_it_is_overdue(
    tmp_path: Path, caught_up: bool, word: str
) -> None:
    with Recorder(tmp_path / "run.jsonl") as recorder:
        recorder.invoke("ap-south/1", "ap-south", "append", "q", "ap-south-primary")
        recorder.ok("ap-south/1", "ap-south", "append", "q", "ap-south-primary", ROWS[0])
        recorder.final("us-east", "us-east-primary", [], caught_up=caught_up)
        recorder.unreadable("ap-south", "ap-south-primary", "connection refused")
    verdict = check_history(read_history(tmp_path / "run.jsonl"))
    assert verdict.word == word
    assert [anomaly.region for anomaly in verdict.anomalies] == ["us-east"] * caught_up


def test_a_region_that_fails_while_its_chain_is_read_leaves_a_history_that_can_be_checked(tmp_path: Path) -> None:
    rows = tuple(extend(None, ["us-east-primary"] * 2 * ROWS_A_LINE))

    def interrupted() -> Iterator[Row]:
        yield from rows
        raise Unavailable("the connection was closed")

    with Recorder(tmp_path / "run.jsonl") as recorder:
        record_run(recorder, rows)
        with pytest.raises(Unavailable):
            recorder.final("ap-south", "ap-south-primary", interrupted())
        recorder.unreadable("ap-south", "ap-south-primary", "the connection was closed")
    assert str(check_history(read_history(tmp_path / "run.jsonl"))).startswith(
        "Unknown: the final chain of ap-south is incomplete"
    )
