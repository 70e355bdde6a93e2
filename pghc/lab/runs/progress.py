"""Progress: whether each region made appends after the last fault. `Shift` gives it the chance, and `judge` decides."""

import html
import math
import threading
import time
from array import array
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from pghc.app.histories.history import Event
from pghc.host.wording import listed
from pghc.lab.runs.fault_log import FaultLog

#: A region may be silent for an append's timeout and this many seconds, which is the longest session of ZooKeeper.
RECOVERY_MARGIN = 10.0


class Shift:
    """Decides when the clients of one region stop. All times are those of the monotonic clock.

    They work until ``end``, and then until an append that began after ``calm`` is acknowledged. They give up after
    ``recovery`` seconds without a fault and without an acknowledgement. With 0, they stop at ``end``.
    """

    def __init__(self, recovery: float) -> None:
        self.end = math.inf
        self.calm = 0.0  # when the last fault ended; infinity while random faults continue
        self._recovery = recovery
        self._asked = -math.inf  # when the newest acknowledged append began
        self._answered = 0.0
        self._lock = threading.Lock()

    def begin(self, seconds: float) -> None:
        with self._lock:
            self._answered = time.monotonic()
            self.end = min(self.end, self._answered + seconds)  # `stop` may have been called already

    def stop(self) -> None:
        with self._lock:
            self.end = self._recovery = 0.0

    def skip_recovery(self) -> None:
        """Stop at ``end``, because no further append can succeed."""
        self._recovery = 0.0

    def acknowledged(self, asked: float) -> None:
        with self._lock:
            self._asked = max(self._asked, asked)
            self._answered = time.monotonic()

    @property
    def is_proving(self) -> bool:
        """Whether the time and the faults are over, and the clients continue only to show their progress."""
        return 0 < self.end < time.monotonic() and self.calm < math.inf

    @property
    def is_over(self) -> bool:
        now = time.monotonic()
        if now < self.end:
            return False
        if not self._recovery or (self._answered >= self.end and self._asked >= self.calm):
            return True
        return now > max(self.calm, self._answered) + self._recovery


@dataclass
class Appends:
    """The appends of one region, in seconds since the clients began.

    ``times``: of the acknowledgements. ``asked``: when the newest acknowledged append began. ``is_silent``: an append
    began after the last acknowledgement, so it failed or got no answer. ``stopped``: when the clients stopped.
    """

    stopped: float
    times: array[float] = field(default_factory=lambda: array("d"))
    asked: float = -math.inf
    is_silent: bool = False

    @property
    def last(self) -> float:
        """The time of the last acknowledgement, or 0."""
        return self.times[-1] if self.times else 0.0


def appends_by_region(events: Iterable[Event], began: float, stopped: Mapping[str, float]) -> dict[str, Appends]:
    """The appends in a history, whose time 0 is ``began``. ``stopped``: by region, when its clients stopped."""
    regions = {region: Appends(seconds) for region, seconds in stopped.items()}
    asked: dict[str | None, float] = {}
    for event in events:
        if event.op != "append":
            continue
        region, now = regions[event.region], event.time / 1e9 - began
        if event.type == "invoke" and event.request_id not in asked:  # not a retry
            asked[event.request_id] = now
            region.is_silent = True
        elif event.type == "ok":
            region.times.append(now)
            region.asked = max(region.asked, asked.pop(event.request_id, -math.inf))
            region.is_silent = False
    return regions


@dataclass(frozen=True)
class Progress:
    """Whether each region made appends after the last fault, and until the end. It is true only if ``live``.

    ``live`` is None if the run gave a region no fair chance. ``silent``: each region whose last appends did not
    succeed, with the second of its last acknowledgement, or 0.
    """

    live: bool | None
    reason: str
    silent: Mapping[str, float] = field(default_factory=dict)

    def __bool__(self) -> bool:
        return self.live is True

    def __str__(self) -> str:
        return f"{self.word.capitalize()}: {self.reason}."

    @property
    def word(self) -> str:
        return {True: "progress", False: "no progress", None: "progress unknown"}[self.live]

    def _repr_pretty_(self, printer: Any, _cycle: bool) -> None:
        printer.text(str(self))

    def _repr_html_(self) -> str:
        return f"<p><b>{self.word.capitalize()}</b>: {html.escape(self.reason)}.</p>"


def judge(regions: Mapping[str, Appends], faults: FaultLog, recovery: float) -> Progress:
    """The progress of a run. A region has none if it has tried in vain for ``recovery`` seconds without a fault."""
    end = max(each.stopped for each in regions.values())
    met = [fault for fault in faults if fault.begin < end]
    lasting = [fault for fault in met if fault.end > end]
    calm = max((fault.end for fault in met if fault.end <= end), default=0.0)
    silent = {name: each.last for name, each in regions.items() if each.is_silent}
    silence = _silence(silent)
    unproven = [name for name, each in regions.items() if each.is_silent or each.asked < calm]

    def unknown(why: str) -> Progress:
        return Progress(None, f"{silence}, but {why}" if silent else why, silent)

    # Appends under a fault that lasts from before the run to after it do show progress
    if lasting and (unproven or lasting[-1].begin > 0):
        return unknown(f"the fault “{lasting[-1].name}” lasted until the clients had stopped")
    if not unproven:
        after = f"after the last fault had ended at {calm:.1f} s" if calm else "until the end"
        return Progress(True, f"{listed(regions)} made appends {after}")
    if faults.troubles:
        return unknown(f"a fault may not have been healed: {faults.troubles[0]}")
    dead = [name for name, last in silent.items() if regions[name].stopped - max(calm, last) >= recovery]
    if dead:
        context = f"The last fault ended at {calm:.1f} s" if calm else "There was no fault"
        return Progress(False, f"{silence}. {context}, and the clients tried until {end:.1f} s", silent)
    return unknown(f"the clients of {listed(unproven)} stopped before they had had {recovery:g} s to recover")


def _silence(silent: Mapping[str, float]) -> str:
    """Since when these regions are silent, in words."""
    since = [f"{name} since {last:.1f} s" for name, last in silent.items() if last]
    never = [name for name, last in silent.items() if not last]
    clauses = []
    if since:
        clauses.append(listed(since).replace(" since", " has been silent since", 1))
    if never:
        clauses.append(f"{listed(never)} made no append")
    return ", and ".join(clauses)
