"""The result of a run, and where its history is kept."""

import os
import tempfile
import time
from array import array
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path

from pghc.app.histories import history
from pghc.app.histories.checker import check_history
from pghc.app.histories.verdict import HistoryVerdict
from pghc.app.writers.choosing import short_name
from pghc.errors import BadInput
from pghc.lab.runs.fault_log import FaultLog
from pghc.lab.runs.nemesis import Event
from pghc.lab.runs.progress import Appends, Progress, appends_by_region, judge

#: How many histories are kept of runs whose caller has not named a file.
HISTORIES = 50
#: The names that `new_history` gives. A file that the user has renamed or put there is kept.
_OUR_NAMES = f"{'[0-9]' * 8}-{'[0-9]' * 6}-{'?' * 8}.jsonl"


@dataclass
class Run:
    """The counts, faults and verdict of a run. Latencies are those of acknowledged appends, in ms, with retries.

    ``caught_up_seconds``: how long after the last answer all regions had the same chain, or None if they had not.
    ``behind``: each region that still lacked entries of the others, and what its servers say about it.
    ``late``: how many of each region's acknowledged appends were still in flight when the time was over.
    ``faults``: each fault's ``begin``, ``end`` and ``name``. ``stopped``: when each region's clients stopped. Both are
    in seconds since the clients began. ``schedule``: the random faults that were planned. ``recovery``: see
    `RunSettings`. ``ordered``: as the writer says of itself. ``chain``: the log position at which the run began its
    chain, or None if it continued one.
    """

    writer: str
    seconds: float
    path: Path | None
    acknowledged: dict[str, int]
    failed: int
    unknown: int
    reads: int
    errors: Counter[str]
    latencies_ms: dict[str, array[float]] = field(repr=False)
    caught_up_seconds: float | None = None
    behind: dict[str, str] = field(default_factory=dict)
    late: dict[str, int] = field(default_factory=dict)
    faults: FaultLog = field(default_factory=FaultLog, repr=False)
    schedule: Sequence[Event] = field(default=(), repr=False)
    stopped: dict[str, float] = field(default_factory=dict, repr=False)
    recovery: float = field(default=0.0, repr=False)
    ordered: bool = field(default=False, repr=False)
    chain: int | None = field(default=None, repr=False)

    @property
    def appends(self) -> int:
        """The number of acknowledged appends in all regions."""
        return sum(self.acknowledged.values())

    @property
    def rate(self) -> float:
        """Acknowledged appends per second, in all regions together."""
        return self.appends / self.seconds

    def latency_ms(self, quantile: float = 0.5, region: str | None = None) -> float:
        """The ``quantile`` (0 to 1) of the latencies, in one region or in all. NaN if nothing was acknowledged."""
        chosen = [self.latencies_ms[region]] if region else list(self.latencies_ms.values())
        ordered = sorted(value for values in chosen for value in values)
        return ordered[min(int(quantile * len(ordered)), len(ordered) - 1)] if ordered else float("nan")

    @cached_property
    def verdict(self) -> HistoryVerdict:
        """The checker's verdict on the run's history."""
        return check_history(self.events())

    @cached_property
    def progress(self) -> Progress:
        """Whether each region made appends after the last fault, and until the end. The verdict ignores this."""
        return judge(self.over_time, self.faults, self.recovery)

    @cached_property
    def over_time(self) -> dict[str, Appends]:
        """By region, when its appends were acknowledged."""
        return appends_by_region(self.events(), self.faults.began, self.stopped)

    def __bool__(self) -> bool:
        """Whether its verdict is valid."""
        return bool(self.verdict)

    def events(self) -> Iterator[history.Event]:
        """The requests and answers of the run's history."""
        if self.path is None:
            raise BadInput("this run kept no history", "Run with a history.")
        return history.read_history(self.path)


def by_name(runs: Sequence[Run], named: Mapping[str, Run]) -> list[tuple[str, Run]]:
    """The runs that a figure compares, each with its given name or that of its writer. Raises `BadInput`."""
    given: list[object] = [*runs, *named.values()]
    for run in given:
        if not isinstance(run, Run):
            remedy = "Give the results of lab.run or lab.race one by one, such as (first, second) or (mine=first)."
            raise BadInput(f"the figure needs runs, and got a value of the type {type(run).__name__}", remedy)
    return [*((short_name(run.writer), run) for run in runs), *named.items()]


def new_history() -> Path:
    """A new file for a history. Only the newest `HISTORIES` of these files are kept."""
    directory = own_place("runs")
    for old in sorted(directory.glob(_OUR_NAMES))[: 1 - HISTORIES]:  # the names begin with the time
        old.unlink(missing_ok=True)
    handle, name = tempfile.mkstemp(prefix=time.strftime("%Y%m%d-%H%M%S-"), suffix=".jsonl", dir=directory)
    os.close(handle)
    return Path(name)


def own_place(what: str) -> Path:
    """The user's directory for files such as "runs" that outlive the program, below the machine's temporary one."""
    directory = Path(tempfile.gettempdir()) / f"pghc-{os.getuid()}" / what
    directory.mkdir(parents=True, exist_ok=True, mode=0o700)
    return directory
