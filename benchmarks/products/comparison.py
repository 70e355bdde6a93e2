"""Plays a suite on the emulation and on the real product, and compares their rows after every step."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

from benchmarks.products import real
from benchmarks.products.cases import Play, Suite
from benchmarks.products.programs import Programs
from pghc.explore import exploration
from pghc.explore.input import sources
from pghc.explore.model.history import PlayedRun
from pghc.explore.model.schedule import REGIONS
from pghc.explore.model.schema import FIRST_ROWS
from pghc.explore.replication.regions import ReplicatedRegions
from pghc.host import scratch_postgres

#: A UUID or a time, which two servers cannot have in common.
_NEW_VALUE = re.compile(r"[0-9a-f]{8}-[0-9a-f-]{27}|\d{4}-\d\d-\d\d \d\d:.*")
_LONG_VALUE = re.compile(r"(.)\1{20,}")


class Compared(NamedTuple):
    """``theirs`` is None if the emulation calls its own run unknown."""

    play: Play
    ours: PlayedRun
    theirs: PlayedRun | None

    @property
    def disagrees(self) -> bool:
        return self.theirs is not None and steps(self.ours) != steps(self.theirs)

    def __str__(self) -> str:
        lines = [f"{self.play.name}, {self.play.schedule}"]
        for number, transaction in enumerate(self.play.transactions):
            lines.append(f"  {number}: {' '.join(statement.sql for statement in transaction.statements)}")
        for title, run in (("the emulation", self.ours), ("the product", self.theirs)):
            if run is not None:
                lines += [f"  {title}:", *(f"    {step}" for step in steps(run))]
        return "\n".join(lines)


@contextmanager
def emulated(product: str, suite: Suite) -> Iterator[ReplicatedRegions]:
    schema = sources.read([suite.schema, {"nothing": "select"}]).schema
    with exploration.started(schema, scratch_postgres.PATIENCE_SECONDS, lambda _: None, product) as regions:
        yield regions


def compare(regions: ReplicatedRegions, programs: Programs, suite: Suite) -> Iterator[Compared]:
    """``regions``: the suite's, from `emulated`. Raises `ClusterError`."""
    with real.started(regions.replication, programs) as mesh:
        mesh.load(suite.schema, {play.namespace for play in suite.plays})
        for play in suite.plays:
            ours = regions.play(FIRST_ROWS, play.transactions, play.schedule, {})
            yield Compared(play, ours, None if ours.unmatched else mesh.play(play))


def steps(run: PlayedRun) -> list[str]:
    """A line for each step, with the rows that its region has gained and lost since the start."""
    lines = []
    names: dict[str, str] = {}
    for number, (step, state) in enumerate(run.states.items(), 1):
        rows = []
        for row, count in state:
            values = [_shown(value, names, number) for value in row.values]
            rows.append(f"{count:+} {row.table.name}({', '.join(values)})")
        lines.append(f"{step.transaction} in {REGIONS[step.region]}: {'; '.join(sorted(rows))}")
    if run.blocked:
        lines.append(f"{run.blocked.transaction} in {REGIONS[run.blocked.region]}: stops")
    return lines


def _shown(value: object, names: dict[str, str], step: int) -> str:
    if value is None:
        return "null"
    assert isinstance(value, str)  # only normalized rows have symbols
    if _NEW_VALUE.fullmatch(value):
        return names.setdefault(value, f"<new in step {step}>")
    return repr(_LONG_VALUE.sub(lambda run: f"{run[1]} x {len(run[0])}", value))
