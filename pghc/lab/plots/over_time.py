"""Figures over time: replica lag and the newest entry of each server. Also how often each number was given."""

import math
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from itertools import groupby, pairwise
from numbers import Integral
from typing import NamedTuple

from matplotlib.axes import Axes
from matplotlib.ticker import MaxNLocator

from pghc.errors import BadInput
from pghc.lab.plots.base import MOST_LABELLED, Plot, bands, bare, check_count, colour_of, shade, title
from pghc.lab.plots.colours import FAULT, GREY, INK, PLAIN, RED
from pghc.lab.plots.labels import ABOVE, TEXT, label, points

#: From when to when something was broken, in seconds, and its name.
Fault = tuple[float, float, str]
#: A shorter silence does not count as an outage, because a busy server also misses a few questions.
_OUTAGE_SECONDS = 1.0
#: More than the largest cluster has.
MOST_SERVERS = 60
#: This many strokes fill the width of a figure.
_STROKES = 1000


class _Outage(NamedTuple):
    """From when to when a server did not answer."""

    server: str
    begin: float
    end: float


def lag(
    seconds: Sequence[float],
    behind: Mapping[str, Sequence[float]],
    unit: str = "entries",
    faults: Iterable[Fault] = (),
    heading: str = "",
    silent: Mapping[str, Sequence[bool]] | None = None,
) -> Plot:
    """A panel for each server, with how far it lagged. ``silent``: by server, at which moments it did not answer.

    Raises `BadInput` for more than 60 servers.
    """
    check_count(len(behind), MOST_SERVERS, "servers", "Give only some of them.")
    plot, _ = _draw_servers(seconds, behind, list(faults), silent or {}, f"{unit} behind")
    for axes, (name, values) in zip(plot.axes, behind.items(), strict=False):
        most = max(values, default=0)
        title(axes, f"{name}: up to {most:,.0f} {unit} behind" if most > 0 else f"{name}: no lag was seen")
    worst = max(((name, max(values, default=0.0)) for name, values in behind.items()), key=lambda each: each[1],
                default=("", 0.0))  # fmt: skip
    if not heading:
        heading = f"The server “{worst[0]}” fell {worst[1]:,.0f} {unit} behind"
        if worst[1] <= 0:
            mute = ", ".join(name for name, moments in (silent or {}).items() if any(moments))
            heading = f"No lag was seen, but {mute} did not always answer" if mute else "No server fell behind"
    words = ", ".join(f"{name} at most {max(values, default=0):,.0f}" for name, values in behind.items())
    return plot.state(heading, f"Lag over {max(seconds, default=0):.1f} s in {unit}: {words}")


def progress(
    seconds: Sequence[float],
    has: Mapping[str, Sequence[int]],
    faults: Iterable[Fault] = (),
    heading: str = "",
    silent: Mapping[str, Sequence[bool]] | None = None,
    regions: Sequence[str] = (),
) -> Plot:
    """A panel for each server with the number of its newest entry, in its region's colour if ``regions`` lists that.

    ``silent``: by server, at which moments it did not answer.
    """
    faults = list(faults)
    plot, outages = _draw_servers(seconds, has, faults, silent or {}, "number of the newest entry", regions)
    last = {name: values[-1] for name, values in has.items() if values}
    words = ", ".join(f"{name} {value:,}" for name, value in last.items())
    alt = f"Newest entry on each server over {max(seconds, default=0):.1f} s, in the end: {words}"
    return plot.state(heading or _progress_heading(seconds, has, faults, outages), alt)


def _draw_servers(
    seconds: Sequence[float],
    values: Mapping[str, Sequence[float]],
    faults: Sequence[Fault],
    silent: Mapping[str, Sequence[bool]],
    quantity: str,
    regions: Sequence[str] = (),
) -> tuple[Plot, list[_Outage]]:
    """A figure with a panel for each server, because in one panel equal values would hide each other."""
    count = max(len(values), 1)
    plot = Plot(9, 1.2 + (1.2 if count <= 10 else 0.9) * count)
    panels = plot.subplots(count, sharex=True, sharey=True, squeeze=False)[:, 0]
    answers = {name: _answers(seconds, series, silent.get(name)) for name, series in values.items()}
    outages = [outage for name in values for outage in _outages(name, answers[name], seconds)]
    for axes, name in zip(panels, values, strict=False):
        shade(axes, faults, named=axes is panels[0])
        _draw_server(axes, name, answers[name], outages, colour_of(name, regions))
    top = max(panels[0].get_ylim()[1], 1)
    panels[-1].set_ylim(-0.08 * top, 1.25 * top)  # keeps a line at zero off the axis, and leaves room for labels
    panels[-1].set_xlabel("seconds")
    plot.supylabel(quantity, fontsize=points(TEXT))
    return plot, outages


def _answers(seconds: Sequence[float], values: Sequence[float], silent: Sequence[bool] | None) -> dict[float, float]:
    """A server's value at each time at which it answered."""
    samples = zip(seconds, values, silent or [False] * len(values), strict=True)
    return {second: value for second, value, is_silent in samples if not is_silent}


def _outages(server: str, answers: Mapping[float, float], seconds: Sequence[float]) -> list[_Outage]:
    """The long times in which the server was asked, and did not answer."""
    outages = []
    for has_answered, group in groupby(seconds, answers.__contains__):
        times = list(group)
        if not has_answered and times[-1] - times[0] >= _OUTAGE_SECONDS:
            outages.append(_Outage(server, times[0], times[-1]))
    return outages


def _draw_server(
    axes: Axes, name: str, answers: Mapping[float, float], outages: Sequence[_Outage], colour: str
) -> None:
    """Draw a server's line, with a gap for each of its own outages. Dotted lines mark those of all servers."""
    line = dict(answers)
    frame = axes.get_xaxis_transform()
    if edges := sorted({second for outage in outages for second in (outage.begin, outage.end)}):
        axes.vlines(edges, 0, 1, color=GREY, linewidth=0.8, linestyle=":", transform=frame)
    if own := [(outage.begin, outage.end) for outage in outages if outage.server == name]:
        line |= {begin: math.nan for begin, _ in own}
        bands(axes, own, [FAULT])
    for begin, end in own[:MOST_LABELLED]:
        label(axes, "no answer", ((begin + end) / 2, 0.4), ABOVE, xycoords=frame)
    times = sorted(line)
    axes.step(times, [line[second] for second in times], where="post", color=colour, linewidth=1.8)
    title(axes, name)
    axes.yaxis.set_major_locator(MaxNLocator(3, integer=True))
    bare(axes, left=True)


def _progress_heading(
    seconds: Sequence[float], has: Mapping[str, Sequence[int]], faults: Sequence[Fault], outages: Sequence[_Outage]
) -> str:
    """What the servers got during the longest outage or else the first fault, and how far they are in the end."""
    last = [values[-1] for values in has.values() if values]
    if not last:
        return "No server was asked"
    apart = max(last) - min(last)
    end = f"In the end, all servers had at least {min(last):,} entries"
    if apart > max(last) / 20:
        end = f"In the end, the servers were {apart:,} entries apart"
    if outages:
        server, begin, until = max(outages, key=lambda outage: outage.end - outage.begin)
        gained = _gains(seconds, has, begin, until)
        least = min((count for name, count in gained.items() if name != server), default=0)
        meanwhile = f", while each other server got at least {least:,} entries" if least else ""
        return f"{server} did not answer for {until - begin:.0f} s{meanwhile}. {end}"
    if not faults:
        return end
    gained = _gains(seconds, has, *faults[0][:2])
    slow = min(gained, key=gained.__getitem__)
    most = max(gained.values())
    if most == gained[slow]:
        return f"Every server got {most:,} entries during the fault. {end}"
    return f"During the fault, {slow} got {gained[slow] or 'no'} entries, while another server got {most:,}. {end}"


def _gains(seconds: Sequence[float], has: Mapping[str, Sequence[int]], begin: float, until: float) -> dict[str, int]:
    """How many entries each server got in this time."""
    during = [place for place, second in enumerate(seconds) if begin <= second <= until]
    return {server: values[during[-1]] - values[during[0]] if during else 0 for server, values in has.items()}


def times_given(sequences: Mapping[str, Sequence[int]], heading: str = "") -> Plot:
    """How often each sequencer gave each number, one panel per sequencer, one dot each time.

    ``sequences``: a dictionary from each sequencer's name to its numbers. Repeated and missing numbers are red.
    Raises `BadInput` unless each is an integer of at most 40 digits.
    """
    plot = Plot(9, 1.0 + 1.15 * max(len(sequences), 1))
    every = plot.subplots(max(len(sequences), 1), 1, sharex=True, squeeze=False)[:, 0]
    said, words = [], []
    for axes, (name, given) in zip(every, sequences.items(), strict=False):
        count = _counted_numbers(name, given)
        twice = [number for number, times in count.items() if times > 1]
        positive = sorted(number for number in count if number > 0)
        left_out = max(positive, default=0) - len(positive)
        _draw_numbers(axes, count, _strokes(positive))
        parts = [f"{len(twice)} of {len(count)} numbers more than once"] if twice else []
        parts += [f"left out {left_out} of the numbers up to {positive[-1]}"] if left_out else []
        told = " and ".join(parts) if parts else f"each of {len(count)} numbers once"
        said.append(f"The run “{name}” {'gave ' if twice or not left_out else ''}{told}")
        words.append(f"{name}: {count.total()} answers, {len(twice)} numbers more than once, {left_out} left out")
        title(axes, said[-1], RED if parts else INK)
        axes.set_ylim(0, max([3, *count.values()]) + 0.6)
        axes.set_yticks([1, *([max(count.values())] if twice else [])])
        bare(axes, left=True)
    every[-1].xaxis.set_major_locator(MaxNLocator(integer=True))
    every[-1].set_xlabel("number (red cross: given more than once; red stroke: left out)")
    plot.supylabel("times given", fontsize=points(TEXT))
    return plot.state(heading or ". ".join(said) or "Nothing was given", f"Dots by number. {'; '.join(words)}")


def _counted_numbers(name: str, given: Iterable[object]) -> Counter[int]:
    """How often each number was given. Raises `BadInput`."""
    count: Counter[int] = Counter()
    for number in given:
        if not isinstance(number, Integral) or abs(int(number)) >= 10**40:
            raise BadInput(f"the numbers of {name!r} cannot be drawn", "Give only integers of at most 40 digits.")
        count[int(number)] += 1  # NumPy's integers could overflow
    return count


def _strokes(positive: Sequence[int]) -> list[float]:
    """The missing numbers below these ascending ones. A wide gap gets only enough of them to look filled."""
    step = max(positive, default=0) // _STROKES + 1
    return [float(number) for low, high in pairwise([0, *positive]) for number in range(low + 1, high, step)]


def _draw_numbers(axes: Axes, count: Mapping[int, int], missing: Sequence[float]) -> None:
    once = [float(number) for number, times in count.items() if times == 1]
    again = [(float(number), time + 1) for number, times in count.items() if times > 1 for time in range(times)]
    axes.plot(once, [1] * len(once), "o", color=PLAIN, markersize=7)
    axes.plot([x for x, _ in again], [y for _, y in again], "X", color=RED, markersize=7)
    axes.plot(missing, [0.2] * len(missing), "|", color=RED, markersize=12, markeredgewidth=2.5)
