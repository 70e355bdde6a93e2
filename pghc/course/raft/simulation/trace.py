"""The calls of a failed run: as a DataFrame, as text, and folded step by step for a notebook."""

from dataclasses import dataclass, field
from html import escape
from itertools import groupby
from typing import NamedTuple

lazy import pandas as pd

from pghc.course.checking.captured_prints import excerpt
from pghc.course.raft.simulation.recording import UNSET, Message, ServerCall

COLUMNS = ("step", "server", "time", "event", "sender", "message", "changed", "loaded", "saved", "sent", "printed")
#: A step shows this many of its first calls, and of its last. The DataFrame has all.
_SHOWN = 25
_HEADINGS = ("call", "server", "gets", "changes", "saves", "sends", "prints")
_CELL = 'style="text-align: left; vertical-align: top; white-space: pre-wrap; overflow-wrap: anywhere; min-width: 4em"'


@dataclass
class Trace:
    """The recorded calls of a run, which it can show as a DataFrame, as text or as HTML.

    ``titles``: of the steps. ``damage``: the index of a call, and what it does wrong if that is known.
    """

    calls: list[ServerCall] = field(default_factory=list)
    titles: list[str] = field(default_factory=list)
    damage: tuple[int, str] | None = None

    def frame(self) -> pd.DataFrame:
        rows = [[getattr(call, column) for column in COLUMNS] for call in self.calls]
        frame = pd.DataFrame(rows, columns=list(COLUMNS), dtype=object)
        return frame.astype({"step": int, "time": float}).rename_axis("call")

    def text(self) -> str:
        lines = [self._heading()]
        for title, _, rows in self._steps():
            lines.append(title)
            for row in rows:
                lines += [f"  {line}" for line in _lines(row)]
        return "\n".join(lines)

    def html(self) -> str:
        """The calls as a folded table for each step. The step with the damage is open."""
        head = "".join(f"<th {_CELL}>{heading}</th>" for heading in _HEADINGS)
        steps = ""
        for title, has_damage, rows in self._steps():
            table = f"<table><tr>{head}</tr>{''.join(map(_table_row, rows))}</table>"
            opening = '<details open><summary style="color: #D55E00">' if has_damage else "<details><summary>"
            steps += f"{opening}{escape(title)}</summary>{table}</details>"
        body = f'<div class="tex2jax_ignore" style="padding-left: 1em">{steps}</div>'
        return f"<details><summary>{escape(self._heading())}</summary>{body}</details>"

    def _heading(self) -> str:
        return f"The trace: {len(self.calls):,} calls of your servers. They are also in result.trace."

    def _steps(self) -> list[tuple[str, bool, list[_TraceRow | str]]]:
        """Each step's title, whether it has the damage, and its rows. A text among them is a remark."""
        steps = []
        for step, numbers in groupby(range(len(self.calls)), lambda number: self.calls[number].step):
            in_step = list(numbers)
            title = f"Step {step}. {self.titles[step - 1]}" if step else "The servers start"
            has_damage = self.damage is not None and self.damage[0] in in_step
            steps.append((title, has_damage, self._rows(in_step)))
        return steps

    def _rows(self, numbers: list[int]) -> list[_TraceRow | str]:
        damaging, damage = self.damage or (None, "")
        shown = self._without_repeats(numbers)
        if len(shown) > 2 * _SHOWN:
            shown = shown[:_SHOWN] + shown[-_SHOWN:]
        kept = {*shown, damaging, numbers[-1]}
        rows: list[_TraceRow | str] = []
        for is_kept, run in groupby(numbers, kept.__contains__):
            if not is_kept:
                count = len(list(run))
                rows.append(f"... {count:,} more {'call' if count == 1 else 'calls'}")
                continue
            for number in run:
                rows.append(_row_of(number, self.calls[number]))
                if number == damaging and damage:
                    rows.append(f"↑ The damage: {damage}.")
                elif damaging is not None and number == len(self.calls) - 1:
                    rows.append("↑ The check notices the failure here.")
        return rows

    def _without_repeats(self, numbers: list[int]) -> list[int]:
        """The numbers of the calls that do not repeat an earlier one of them, apart from changed times.

        Heartbeats and retries differ only in their times, which are floats.
        """
        first_of_kind: dict[str, int] = {}
        for number in numbers:
            call = self.calls[number]
            changes = [change for change in call.changed.items() if not isinstance(change[1][1], float)]
            kind = repr([call.server, call.sender, call.message, changes, call.sent, call.printed])
            first_of_kind.setdefault(kind, number)
        return list(first_of_kind.values())


def _lines(row: _TraceRow | str) -> list[str]:
    if isinstance(row, str):
        return [row]
    lines = [f"call {row.call}: {row.server} {row.gets}"]
    for heading, text in zip(_HEADINGS[3:], row[3:], strict=True):
        lines += [f"    {heading} {line}" for line in text.splitlines()]
    return lines


def _table_row(row: _TraceRow | str) -> str:
    if isinstance(row, str):
        return f'<tr><td colspan="{len(_HEADINGS)}" {_CELL}><b>{escape(row)}</b></td></tr>'
    return f"<tr>{''.join(f'<td {_CELL}>{escape(cell)}</td>' for cell in row)}</tr>"


# One call in few words

#: A longer value loses its middle.
_CHARACTERS = 400


class _TraceRow(NamedTuple):
    """One call of a server as a row of the trace's table. A cell with several parts has a line for each."""

    call: str
    server: str
    gets: str
    changes: str
    saves: str
    sends: str
    prints: str


def _row_of(number: int, call: ServerCall) -> _TraceRow:
    changes = []
    for name, (old, new) in call.changed.items():
        changes += _describe_changes(name, old, new)
    saves = "" if call.saved is None else _format_value(call.saved)
    if call.is_saved_late:
        saves += " after its last message"
    sends = []
    for message, equal in groupby(call.sent, lambda sent: sent[1]):
        sends.append(f"to {', '.join(receiver for receiver, _ in equal)}: {_format_message(message)}")
    changed = (", " if call.event == "start" else "\n").join(changes)
    return _TraceRow(
        str(number), call.server, _cause(call), changed, saves, excerpt("\n".join(sends)), excerpt(call.printed)
    )


def _cause(call: ServerCall) -> str:
    """Describe the event that triggered a call, such as a message, a restart or a timeout."""
    if call.message is not None:
        return f"from {call.sender}: {_format_message(call.message)}"
    if call.event == "restart":
        return f"restart, with the disk {_format_value(call.loaded)}"
    return f"timeout at {call.time:.2f}" if call.event == "alarm" else call.event


def _format_message(message: Message) -> str:
    content = [f"{name}={_format_value(value)}" for name, value in message.items() if name != "kind"]
    return f"{message.get('kind', '')}({', '.join(content)})"


def _describe_changes(name: str, old: object, new: object) -> list[str]:
    """Describe an attribute's change. Of a dictionary or a list, the lines show only the part that has changed."""
    if old is UNSET:
        return [f"{name} = {_format_value(new)}"]
    if new is UNSET:
        return [f"{name} is gone"]
    if isinstance(old, dict) and isinstance(new, dict):
        changes = []
        for key in old | new:
            if old.get(key, UNSET) != new.get(key, UNSET):
                changes += _describe_changes(f"{name}[{key}]", old.get(key, UNSET), new.get(key, UNSET))
        return changes
    if isinstance(old, list) and isinstance(new, list):
        same = 0
        while same < min(len(old), len(new)) and old[same] == new[same]:
            same += 1
        if same > 1:
            return [f"{name}[{same}:]: {_format_value(old[same:])} → {_format_value(new[same:])}"]
    return [f"{name}: {_format_value(old)} → {_format_value(new)}"]


def _format_value(value: object) -> str:
    text = _format_unquoted(value)
    half = _CHARACTERS // 2
    return text if len(text) <= _CHARACTERS else f"{text[:half]} ... {text[-half:]}"


def _format_unquoted(value: object) -> str:
    if isinstance(value, float):
        return f"{value:.2f}"
    if isinstance(value, list):
        return f"[{', '.join(map(_format_unquoted, value))}]"
    if isinstance(value, dict):
        items = [f"{key}: {_format_unquoted(item)}" for key, item in value.items()]
        return f"{{{', '.join(items)}}}"
    is_word = isinstance(value, str) and value[:1].isalpha() and value not in ("None", "True", "False")
    return str(value) if is_word else repr(value)
