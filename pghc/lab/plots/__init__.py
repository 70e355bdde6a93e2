"""Figures for the lessons, as functions of plain data. None of them asks a server.

Each returns a `Plot`, a matplotlib figure whose title states the conclusion and whose ``alt`` describes it in words.
Colours are those of Okabe and Ito, which colour-blind readers can tell apart. What is wrong is also drawn heavier, so
that it shows in black and white.
"""

from pghc.lab.plots.base import HALO, Plot
from pghc.lab.plots.causality import calls, causes, happens_before
from pghc.lab.plots.chains import ancestry, fork_tree
from pghc.lab.plots.losses import comeback
from pghc.lab.plots.maps import FIBRE_KM_PER_MS, distances, floor_ms, kilometres, world
from pghc.lab.plots.progress import Answer, Taken, answers, lag, numbers, progress, times_given
from pghc.lab.plots.rates import Rung, ladder, ladders, latencies
from pghc.lab.plots.spacetime import spacetime
from pghc.lab.writes import Message, behind_refused, inversions, shown

__all__ = [
    "FIBRE_KM_PER_MS",
    "HALO",
    "Answer",
    "Message",
    "Plot",
    "Rung",
    "Taken",
    "ancestry",
    "answers",
    "behind_refused",
    "calls",
    "causes",
    "comeback",
    "distances",
    "floor_ms",
    "fork_tree",
    "happens_before",
    "inversions",
    "kilometres",
    "ladder",
    "ladders",
    "lag",
    "latencies",
    "numbers",
    "progress",
    "shown",
    "spacetime",
    "times_given",
    "world",
]
