"""Carries the chain of a cluster that an older version made into a new cluster in the same directory.

The older cluster's files move to ``format-N`` in the directory and stay there until the user deletes them. Once the new
cluster runs, each older primary writes its chain to a file, and the longest chain whose links hold is applied to the
new primaries, with its request ids. The file ``pending`` stays until that is done, so that the next `up` resumes an
interrupted migration.
"""

import json
import os
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from itertools import islice
from pathlib import Path
from typing import Any
from uuid import uuid4

from psycopg import sql

from pghc.app.fold import Cursor
from pghc.app.postgres.reader import Primary
from pghc.app.postgres.store import Store
from pghc.app.zookeeper.log import Log
from pghc.cluster import topology_files
from pghc.cluster.embedded.directory import ClusterDirectory, lock_within
from pghc.core.chain import ROOT, Row, link
from pghc.errors import ClusterError
from pghc.host import Progress, processes
from pghc.host.concurrency import polls
from pghc.host.programs.servers import Tools
from pghc.topology import Topology, View

#: Rows of one transaction; seconds for a primary to write its chain, and for the new servers to get all of it.
BATCH, DUMP, ARRIVE = 5_000, 600.0, 120.0

#: The chain's table has been the same in every format, and so have these two columns of ``pghc.request``.
_ENTRIES = (
    t"select c.*, min(r.request_id::text) from public.chain c left join pghc.request r using (zk_id) "
    t"group by c.zk_id order by c.zk_id"
)


@dataclass(frozen=True)
class Older:
    """The cluster that was set aside in ``directory``."""

    directory: Path
    saved: Mapping[str, Any]  # its cluster.json

    @property
    def pending(self) -> Path:
        return self.directory / "pending"

    @property
    def data(self) -> Path:
        saved = Path(self.saved["data"])
        return self.directory / "data" if saved.parent.name == self.directory.name else saved  # also after a move

    @property
    def places(self) -> str:
        """Where its files are: servers of root keep their data elsewhere."""
        outside = self.directory not in self.data.parents
        return f"{self.directory} and {self.data}" if outside else str(self.directory)

    @property
    def topology(self) -> Topology:
        return topology_files.parse(self.saved["topology"], str(self.directory / "cluster.json"))

    def primaries(self) -> Iterator[tuple[str, Path]]:
        """Each region that has data, and where."""
        for region in self.topology.regions:
            directory = self.data / self.saved.get("primaries", {}).get(region.name, region.primary)
            if (directory / "PG_VERSION").exists():
                yield region.name, directory


def waiting(directory: Path) -> Older | None:
    """The older cluster whose chain is still to be carried over, if there is one."""
    for pending in sorted(directory.glob("format-*/pending")):
        return Older(pending.parent, json.loads((pending.parent / "cluster.json").read_text()))
    return None


def has_begun(files: ClusterDirectory) -> bool:
    """Whether `set_aside` was interrupted, so that the older cluster's data may have moved already."""
    return files.is_older() and any(files.directory.glob("format-*"))


def set_aside(files: ClusterDirectory, tools: Tools) -> None:
    """Make room for a new cluster if there is one of an older format. Raises `ClusterError`, and then nothing moved."""
    cluster = files.directory / "cluster.json"
    with files.locked(0) as stopped:
        if not files.is_older():
            return
        if not stopped:
            raise ClusterError(
                f"an older version of PGHC still runs the cluster in {files.directory}",
                "Stop it with `pghc down`, then `pghc up` carries its chain into a new cluster.",
            )
        saved = json.loads(cluster.read_text())
        aside, data = files.directory / f"format-{saved['format']}", files.data()
        moved = aside / "data" if data.parent == files.directory else data.with_name(f"{data.name}-{aside.name}")
        for _, directory in Older(aside, saved | {"data": str(data)}).primaries():
            _check_version(directory, tools)
        try:
            aside.mkdir(mode=0o711 if os.geteuid() == 0 else 0o700, exist_ok=True)
            for path, target in ((data, moved), (files.logs, aside / "logs")):
                if path.exists():  # else it was moved before an interruption
                    path.rename(target)
            (aside / "pending").touch()
            with open(os.open(aside / "cluster.json", os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w") as file:
                json.dump(saved | {"data": str(moved)}, file, indent=1)
            cluster.unlink()
        except OSError as error:
            what = f"could not move the older cluster of {files.directory} to {aside}: {error.strerror}"
            raise ClusterError(what, "Nothing is lost: `pghc up` tries again. Or choose another --dir.") from error


def _check_version(data: Path, tools: Tools) -> None:
    version = (data / "PG_VERSION").read_text().strip()
    if version != str(tools.postgres_version):
        raise ClusterError(
            f"{data} was written by Postgres {version}, and Postgres {tools.postgres_version} is installed",
            f"Install Postgres {version} to carry its chain over, or choose another --dir for a new cluster.",
        )


def carry(older: Older, views: Mapping[str, View], tools: Tools, progress: Progress) -> list[str]:
    """Apply the older cluster's chain to the new one; returns what the user should know. Raises `PghcError`."""
    with open(older.pending, "r+") as lock:
        if not lock_within(DUMP, lock) or not older.pending.exists():  # another `up` has done it
            return []
        chains = {}
        for region, directory in older.primaries():
            progress(f"reading the older chain of {region}")
            chains[region] = _dump(directory, older.data / f"{region}.chain", tools)
        lengths = {region: _valid_length(path) for region, path in chains.items()}
        chosen = max(lengths, key=lengths.__getitem__, default="")
        told = []
        if chosen and lengths[chosen]:
            progress(f"carrying {lengths[chosen]} entries over")
            told = _apply(chains[chosen], lengths[chosen], views)
        told += _write_left_out(chains, chosen, lengths.get(chosen, 0), older.directory / "left-out.tsv")
        for path in chains.values():
            path.unlink()
        older.pending.unlink()
    return [*told, f"The older cluster is kept in {older.places}. Delete it when you no longer need it."]


def _dump(data: Path, target: Path, tools: Tools) -> Path:
    """Write the chain of a primary that does not run to ``target``.

    Postgres' single-user mode listens nowhere, replicates nothing and ends with its input, so also with this process.
    """
    command: list[str | Path] = [tools.postgres / "postgres", "--single", "-c", "exit_on_error=on", "-D", data, "pghc"]
    statement = sql.as_string(t"copy ({_ENTRIES:q}) to {str(target)}")  # on one line, because a line's end would end it
    environment = {"LC_ALL": "C", "PATH": os.defpath}
    done = processes.run(command, DUMP, environment, cwd=data, uid=tools.uid, stdin=f"{statement}\n")
    if done.returncode:
        raise ClusterError(f"the chain in {data} could not be read: {done.stderr[-500:]}")
    return target


def _read(path: Path) -> Iterator[tuple[Row, str]]:
    """The entries of a dumped chain with their request ids. An entry without one gets one, for the new schema."""
    with open(path) as file:
        for line in file:
            zk_id, node_id, digest, request = line.rstrip("\n").split("\t")
            yield Row(int(zk_id), node_id, digest), request if request != "\\N" else str(uuid4())


def _valid_length(path: Path) -> int:
    """How many entries there are from the first on whose links hold."""
    count, digest = 0, ROOT
    for row, _ in _read(path):
        if row != (count + 1, row.node_id, link(count + 1, row.node_id, digest)):
            break
        count, digest = row.zk_id, row.hash
    return count


def _apply(path: Path, length: int, views: Mapping[str, View]) -> list[str]:
    """Apply the first ``length`` entries in one region, and wait until every server has them.

    They get log position 0, before all positions of the new log. Only writers that follow the log may add to them.
    """
    first = next(iter(views.values()))
    with Log(first) as sequencer, Store(first, timeout=60) as store:
        cursor = store.cursor()
        last = next(row for row, _ in islice(_read(path), length - 1, None))
        there = store.rows("select from public.chain where zk_id = %s and hash = %s", last.zk_id, last.hash)
        if cursor.place != (0, 0) and not there:
            return [f"The new cluster has entries of its own already, so the older chain's {length} were not added."]
        sequencer.ordering(0, "log")
        entries = islice(_read(path), cursor.zk_id, length)  # after an interruption some are there
        while batch := list(islice(entries, BATCH)):
            rows = [row for row, _ in batch]
            end = Cursor(0, rows[-1].zk_id, rows[-1].hash, 0)
            if not store.apply(cursor, end, rows, [(request, row.zk_id, 0) for row, request in batch]):
                raise ClusterError("the new chain changed while the older one was carried over", "Try `pghc up` again.")
            cursor = end
    for view in views.values():
        with Primary(view) as primary:
            primary.reached(length, ARRIVE)
            _await_replica(primary)
    return [f"{length} entries of the older version's cluster were carried over."]


def _await_replica(primary: Primary) -> None:
    """Wait until a replica has the carried entries, because the log cannot replace them."""
    end = primary.ends().end
    for _ in polls(ARRIVE, 0.1):
        if (replicated := primary.ends().replicated) is None or replicated >= end:
            return
    raise ClusterError(f"no replica of {primary.node} has the carried entries", "`pghc up` waits again.")


def _write_left_out(chains: Mapping[str, Path], chosen: str, length: int, file: Path) -> list[str]:
    """Write the entries that are not in the chosen chain to ``file``, and say how many each region had."""
    told = []
    with open(file, "w") as out:
        for region, path in chains.items():
            kept = (row for row, _ in islice(_read(chains[chosen]), length))
            there, missing = next(kept, None), []
            for row, _ in _read(path):
                while there and there.zk_id < row.zk_id:
                    there = next(kept, None)
                if row != there:
                    missing.append(row.zk_id)
                    out.write("\t".join(map(str, (region, *row))) + "\n")
            if missing:
                told.append(f"{region}: {len(missing)} entries from {missing[0]} to {missing[-1]}")
    if not told:
        file.unlink()
        return []
    return [f"The regions' chains had forked. Left out, and listed in {file}: {'; '.join(told)}."]
