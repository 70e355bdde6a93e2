"""Space-time diagrams of a protocol's requests and replies, which the protocol's own code reports while it runs."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from matplotlib.axes import Axes

from pghc.errors import BadInput
from pghc.lab.plots.base import Plot, bare, bridge, check_count, key, legend_below
from pghc.lab.plots.colours import GREY, INK, PLAIN
from pghc.lab.plots.labels import ABOVE, BELOW, BELOW_RIGHT, label
from pghc.lab.plots.spacetime_diagrams import draw_lanes

#: A column holds an event, a single message, or one request with its reply. More would leave no room for labels.
MOST_COLUMNS = 16
#: A phase needs no column of its own, so it has its own limit.
_MOST_PHASES = 100
#: A request and its reply take this share of their column.
_ROUND_TRIP = 0.76
_PHASE_SHADES = ("#F4F4F4", "#E6E6E6")


class _TracedRequest(NamedTuple):
    sender: str
    text: str
    replies: dict[str, str]


class _Message(NamedTuple):
    sender: str
    text: str
    receiver: str
    is_reply: bool


class _LocalEvent(NamedTuple):
    process: str
    text: str


class _Phase(NamedTuple):
    name: str


_Record = _TracedRequest | _Message | _LocalEvent | _Phase


class MessageTrace:
    """A record of a protocol's messages, which your code fills while it runs, and `figure` draws."""

    def __init__(self) -> None:
        self._records: list[_Record] = []

    def request(self, sender: str, text: str, replies: Mapping[str, object]) -> None:
        """Record that ``sender`` has sent ``text`` to some processes in turn.

        ``replies``: by process, its reply. The figure shows True as "yes", and False or None as "no".
        """
        self._records.append(_TracedRequest(sender, text, {name: _as_text(reply) for name, reply in replies.items()}))

    def send(self, sender: str, text: str, receiver: str) -> None:
        """Record a request that is not answered at once. Record its answer later, with `reply`."""
        self._records.append(_Message(sender, text, receiver, is_reply=False))

    def reply(self, sender: str, text: str, receiver: str) -> None:
        """Record the answer to an earlier `send`."""
        self._records.append(_Message(sender, text, receiver, is_reply=True))

    def event(self, process: str, text: str) -> None:
        """Record a step within one process. ``text`` continues the name of the process, as in "decides"."""
        self._records.append(_LocalEvent(process, text))

    def phase(self, name: str) -> None:
        """Begin a phase of the protocol, which lasts until the next one."""
        self._records.append(_Phase(name))

    def clear(self) -> None:
        """Forget all records, before a new run."""
        self._records.clear()

    def figure(self, processes: Sequence[str], title: str) -> Plot:
        """The space-time diagram of the first 16 requests and events. The heading is ``title`` and the events.

        ``processes``: from top to bottom. Any other process of the run gets a line below these. Raises `BadInput`.
        """
        records = _that_fit(self._records)
        columns = sum(map(_columns, records))
        if not columns:
            raise BadInput("the trace has no request and no event", "Run the protocol first, then draw it.")
        phases = [record for record in records if isinstance(record, _Phase)]
        check_count(len(phases), _MOST_PHASES, "phases", "Begin a phase only before a request or an event.")
        names = dict.fromkeys([*processes, *(name for record in records for name in _processes(record))])
        heights = {name: -float(index) for index, name in enumerate(names)}

        plot = Plot(max(9, 0.7 * columns), 1.9 + 0.75 * len(heights))
        axes = plot.subplots()
        draw_lanes(axes, heights)
        _draw_records(axes, records, heights)
        axes.set_yticks(list(heights.values()), list(heights))
        axes.set_ylim(-len(heights) + 0.3, 0.9 if phases else 0.6)
        axes.set_xlim(-0.2, columns + 0.2)
        axes.set_xticks([])
        axes.set_xlabel("time runs to the right, not to scale")
        bare(axes)
        keys = [key("a request", colour=INK), key("its reply, labelled where it begins", colour=GREY)]
        if events := [_in_words(record) for record in records if isinstance(record, _LocalEvent)]:
            keys.append(key("an event in one process", "o", PLAIN, 8))
            title = f"{title}: {', then '.join(events)}"
        if len(records) < len(self._records):
            title += " (only the beginning of the run)"
        legend_below(plot, handles=keys, ncols=3)
        return plot.state(title, f"Space-time diagram: {'; '.join(map(_in_words, records))}")


def _as_text(reply: object) -> str:
    if reply is None or isinstance(reply, bool):
        return "yes" if reply else "no"
    return str(reply)


def _columns(record: _Record) -> int:
    if isinstance(record, _Phase):
        return 0
    return max(len(record.replies), 1) if isinstance(record, _TracedRequest) else 1


def _that_fit(records: Sequence[_Record]) -> Sequence[_Record]:
    """The first records, up to `MOST_COLUMNS`. The first request is kept, however wide it is."""
    columns = 0
    for place, record in enumerate(records):
        if columns and columns + _columns(record) > MOST_COLUMNS:
            return records[:place]
        columns += _columns(record)
    return records


def _processes(record: _Record) -> list[str]:
    if isinstance(record, _Phase):
        return []
    if isinstance(record, _Message):
        return [record.sender, record.receiver]
    return [record.sender, *record.replies] if isinstance(record, _TracedRequest) else [record.process]


def _in_words(record: _Record) -> str:
    if isinstance(record, _Phase):
        return f"“{record.name}” begins"
    if isinstance(record, _LocalEvent):
        return f"{record.process} {record.text}"
    if isinstance(record, _Message):
        return f"{record.sender} {'replies' if record.is_reply else 'sends'} “{record.text}” to {record.receiver}"
    replies = [f"{name} replies “{reply}”" for name, reply in record.replies.items()]
    return f"{record.sender} sends “{record.text}”, and {', '.join(replies) or 'no process replies'}"


def _draw_records(axes: Axes, records: Sequence[_Record], heights: Mapping[str, float]) -> None:
    end = sum(map(_columns, records))
    column = phases = 0
    for record in records:
        if isinstance(record, _Phase):  # the next phase paints over the rest
            axes.axvspan(column, end, color=_PHASE_SHADES[phases % 2], zorder=0)
            frame = ("data", "axes fraction")
            label(axes, record.name, (column, 1), BELOW_RIGHT, xycoords=frame, fontweight="bold")
            phases += 1
        elif isinstance(record, _TracedRequest):
            _draw_request(axes, record, column, heights)
        elif isinstance(record, _Message):
            _draw_message(axes, record, column, heights)
        else:
            x, y = column + 0.5, heights[record.process]
            axes.plot(x, y, "o", color=PLAIN, markersize=8, zorder=4)
            _label(axes, record.text.replace(" ", "\n", 1), x, y, is_below=y == min(heights.values()), weight="bold")
        column += _columns(record)


def _draw_message(axes: Axes, message: _Message, column: int, heights: Mapping[str, float]) -> None:
    start, end = (column + 0.25, heights[message.sender]), (column + 0.75, heights[message.receiver])
    colour = GREY if message.is_reply else INK
    bridge(axes, start, end, colour, early=not message.is_reply, linewidth=1.3, shrinkA=0, shrinkB=0)
    _label(axes, message.text, *start, is_below=end[1] > start[1])


def _draw_request(axes: Axes, request: _TracedRequest, first_column: int, heights: Mapping[str, float]) -> None:
    """Draw a round trip to each receiver. The labels are on the side of a line where these arrows are not."""
    home = heights[request.sender]
    for column, (receiver, reply) in enumerate(request.replies.items(), first_column):
        turn = (column + 0.5, heights[receiver])
        sent, answered = (turn[0] - _ROUND_TRIP / 2, home), (turn[0] + _ROUND_TRIP / 2, home)
        bridge(axes, sent, turn, INK, early=True, linewidth=1.3, shrinkA=0, shrinkB=0)
        bridge(axes, turn, answered, GREY, linewidth=1.1, shrinkA=0, shrinkB=0)
        _label(axes, reply, *turn, is_below=turn[1] < home)
    goes_up = any(heights[receiver] > home for receiver in request.replies)
    _label(axes, request.text, first_column + _columns(request) / 2, home, is_below=goes_up)


def _label(axes: Axes, text: str, x: float, y: float, *, is_below: bool, weight: str = "normal") -> None:
    label(axes, text, (x, y), BELOW if is_below else ABOVE, letters=14, fontweight=weight)
