"""`pghc up` carries the chain of a cluster that an older version made into a new one."""

import fcntl
import json
import shutil
import subprocess
import sys
from itertools import takewhile
from pathlib import Path

import pytest

from pghc.app.audit import audit_regions
from pghc.cluster.embedded.backend import Embedded
from pghc.core.chain import extend
from pghc.errors import ClusterError
from tests.helpers.commands import output_of
from tests.helpers.release import environment, unpack

#: The last version whose clusters have format 1.
OLDER = "339f74f"


def older_data(directory: Path) -> Path:
    """Servers of root keep it outside of the cluster's directory."""
    return Path(json.loads((directory / "format-1/cluster.json").read_text())["data"])


def valid_part(rows: list[list]) -> list[list]:
    """A region that has fallen behind may have accepted rows of another branch of the fork."""
    expected = extend(None, (node_id for _, node_id, _ in rows))
    return list(takewhile(lambda row: tuple(row) == next(expected), rows))


def test_the_longest_valid_chain_is_carried_over_with_its_requests(tmp_path: Path) -> None:
    tree, directory = tmp_path / "code", tmp_path / "cluster"
    tree.mkdir()
    command = [sys.executable, "-P", str(Path(__file__).with_name("format_1.py")), str(directory)]
    options = {"env": environment(unpack(OLDER, tree)), "cwd": tree, "stdout": subprocess.PIPE}
    made = json.loads(subprocess.run(command, **options, timeout=240, check=True).stdout)
    longest = max(map(valid_part, made["chains"].values()), key=len)
    lost = {name: sum(row not in longest for row in rows) for name, rows in made["chains"].items()}
    assert any(lost.values()), "the older chain should have forked"

    backend = Embedded(directory, owner=True)
    try:
        backend.up()
        views = {name: backend.view(name) for name in backend.topology.names}
        rows = [json.loads(line) for line in output_of(directory, "tail", "-n", "1000000", "--json").splitlines()]
        assert [[*row.values()] for row in rows] == longest
        told = "\n".join(backend.news)
        assert f"{len(longest)} entries" in told
        assert all(f"{name}: {count} entries" in told for name, count in lost.items() if count)
        assert len((directory / "format-1/left-out.tsv").read_text().splitlines()) == sum(lost.values())

        again = json.loads(output_of(directory, "append", "--request-id", made["request"], "--json"))
        assert [*again.values()] == made["first"]
        assert json.loads(output_of(directory, "append", "--json"))["zk_id"] == len(longest) + 1
        verdict, _ = audit_regions(views, None)
        assert verdict.valid, verdict
        output_of(directory, "down", "--purge")
        assert (older_data(directory) / "us-east-primary/PG_VERSION").exists()  # until the user deletes it
    finally:
        backend.down(purge=True)
        shutil.rmtree(older_data(directory), ignore_errors=True)


def test_an_older_cluster_that_still_runs_is_left_alone(tmp_path: Path) -> None:
    """Its supervisor holds the lock in the directory."""
    (tmp_path / "cluster.json").write_text('{"format": 1, "replicator_password": ""}')
    with (tmp_path / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        with pytest.raises(ClusterError, match="older version"):
            Embedded(tmp_path, owner=True).up()
    assert json.loads((tmp_path / "cluster.json").read_text()) == {"format": 1, "replicator_password": ""}
