"""A second verdict on a run that ended during a fault: its clients' history, with the chains as they are now."""

import tempfile
from dataclasses import replace
from pathlib import Path

from pghc.app.histories import history, json_files
from pghc.app.postgres.reader import Primary
from pghc.app.zookeeper.log import Log
from pghc.cluster.interface import Backend
from pghc.lab.runs.chains import catch_up, have_moved, lacks_entries_of, record_finals, require_chain
from pghc.lab.runs.results import Run
from pghc.topology import View


def judge_again(backend: Backend, run: Run, patience: float) -> Run | None:
    """The run with a verdict of valid or invalid, or None if that is not possible yet. Changes nothing in the cluster.

    With a verdict, the present chains replace the finals in the run's history. ``patience``: seconds to wait for a
    region that is behind. Raises `ClusterError` if a new chain has begun, and `Unavailable`.
    """
    assert run.path and run.chain is not None  # noqa: PT018  # not a test
    views = [backend.view(name) for name in backend.topology.names]
    settled = catch_up(views, patience, by_log=True)
    if not settled:
        return None
    with tempfile.TemporaryDirectory(prefix="pghc-run-", dir=run.path.parent) as place:
        finals, whole = Path(place, "final.jsonl"), Path(place, "whole.jsonl")
        record_finals(finals, views, {}, alone=False)  # since the run has ended, other programs may append
        replace_finals(run.path, finals, whole)
        verdict = replace(run, path=whole).verdict
        if verdict.valid is None or ("lost" in verdict.counts and _is_behind_the_log(views[0])):
            return None
        if have_moved(views, settled):
            return None
        require_chain(views, settled, run.chain)
        whole.replace(run.path)
    return replace(run, behind={})


def replace_finals(source: Path, finals: Path, target: Path) -> None:
    """Write the history ``source`` to ``target``, with the lines of ``finals`` in place of its own finals."""
    with target.open("wb") as out:
        out.writelines(line for _, line in json_files.lines(source) if history.parse(line).type != "final")
        out.writelines(line for _, line in json_files.lines(finals))


def _is_behind_the_log(view: View) -> bool:
    """Whether the log may still supply an entry that all regions lack, as after the loss of its writer's region."""
    with Log(view) as log, Primary(view) as primary:
        return lacks_entries_of(log, primary.cursor())
