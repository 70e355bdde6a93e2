"""A trial: a run with the faults of a seed, and diagnostics if its verdict is not valid."""

import json
import shutil
import tempfile
import time
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Protocol, runtime_checkable

from pghc.app.histories.verdict import HistoryVerdict
from pghc.app.writers.choosing import writer_class
from pghc.cluster.interface import Backend
from pghc.lab.runs import runner
from pghc.lab.runs.nemesis import Event
from pghc.lab.runs.results import Run, own_place
from pghc.lab.runs.runner import assign

#: How many diagnostics of failed runs, some ten megabytes each, are kept in the temporary directory.
DIAGNOSTICS = 20


@runtime_checkable
class HasLogs(Protocol):
    """A backend that writes each server's log to a file."""

    def log(self, node: str) -> Path: ...


@dataclass(frozen=True)
class Trial:
    """The result of a trial. ``diagnostics``: a directory, if any were kept."""

    seed: int
    run: Run
    diagnostics: Path | None

    @property
    def events(self) -> Sequence[Event]:
        return self.run.schedule

    @property
    def verdict(self) -> HistoryVerdict:
        return self.run.verdict

    @property
    def stuck(self) -> bool:
        """Whether the regions still differed at the end, after all faults were healed."""
        return self.run.caught_up_seconds is None

    def __bool__(self) -> bool:
        return bool(self.verdict) and not self.stuck

    def __str__(self) -> str:
        lines = [f"{self.run.writer}, seed {self.seed}: {self.verdict}", str(self.run.progress), str(self.run.faults)]
        lines += [f"{region}: {reason}" for region, reason in self.run.behind.items()]
        if self.diagnostics:
            lines.append(f"diagnostics: {self.diagnostics}")
        return "\n".join(lines)


def trial(
    backend: Backend, writer: str, seed: int, seconds: float, *, run: Callable[..., Run] = runner.run, **options: Any
) -> Trial:
    """Run clients of ``writer`` for ``seconds`` with the faults of ``seed``.

    ``run``: `runner.run`, or a function that calls it with these ``options``. The diagnostics are kept if the writer
    should be exact, but the verdict is not valid or the regions differ at the end.
    """
    done = run(backend, writer, seconds=seconds, seed=seed, nemesis=True, **options)
    exact = all(writer_class(name).exactly_once for _, name in assign(writer, backend.topology.names))
    wrong = exact and (done.verdict.valid is not True or done.caught_up_seconds is None)
    return Trial(seed, done, save_diagnostics(backend, done, seed) if wrong else None)


def save_diagnostics(backend: Backend, run: Run, seed: int) -> Path:
    """Write the schedule, the history and each server's log to a new directory, and return it.

    Only the newest `DIAGNOSTICS` of these directories are kept.
    """
    place = own_place("diagnostics")
    for old in sorted(place.glob("[0-9]*-[0-9]*-seed-*"))[: 1 - DIAGNOSTICS]:  # the names begin with the time
        shutil.rmtree(old, ignore_errors=True)
    directory = Path(tempfile.mkdtemp(prefix=time.strftime(f"%Y%m%d-%H%M%S-seed-{seed}-"), dir=place))
    report = {
        "seed": seed,
        "writer": run.writer,
        "verdict": run.verdict.to_dict(),
        "behind": run.behind,
        "errors": run.errors,
        "events": [asdict(event) for event in run.schedule],
        "troubles": run.faults.troubles,
    }
    (directory / "schedule.json").write_text(json.dumps(report, indent=1) + "\n")
    if run.path:
        shutil.copy(run.path, directory / "history.jsonl")
    if isinstance(backend, HasLogs):
        for node in backend.status().nodes:
            if (log := backend.log(node.name)).exists():
                shutil.copy(log, directory / f"{node.name}.log")
    return directory
