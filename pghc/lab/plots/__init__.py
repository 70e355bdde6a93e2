"""Figures for the lessons, as functions of plain data. None of them asks a server. Read ``base`` first.

Each returns a `Plot`, a matplotlib figure whose title states the conclusion and whose ``alt`` describes it in words.
Colours are those of Okabe and Ito, which colour-blind readers can tell apart. What is wrong is also drawn heavier, so
that it shows in black and white.
"""

from pghc.lab.plots.appends_over_time import appends
from pghc.lab.plots.base import Plot
from pghc.lab.plots.causality import causes, happens_before
from pghc.lab.plots.fork_trees import ancestry, fork_tree
from pghc.lab.plots.judged_calls import calls
from pghc.lab.plots.losses import comeback
from pghc.lab.plots.over_time import lag, progress, times_given
from pghc.lab.plots.rates import Rung, ladder, ladders
from pghc.lab.plots.spacetime_diagrams import spacetime
from pghc.lab.writes import Message, behind_refused, inversions, shown

__all__ = [
    "Message",
    "Plot",
    "Rung",
    "ancestry",
    "appends",
    "behind_refused",
    "calls",
    "causes",
    "comeback",
    "fork_tree",
    "happens_before",
    "inversions",
    "ladder",
    "ladders",
    "lag",
    "progress",
    "shown",
    "spacetime",
    "times_given",
]
