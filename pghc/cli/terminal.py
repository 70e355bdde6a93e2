"""The output that several commands share: paragraphs, errors, JSON, tables, verdicts and progress bars.

Results go to standard output; progress, notes and errors to standard error, so that a pipe carries results only. Colour
and moving bars appear only on a terminal, and never under ``NO_COLOR``.
"""

import json
import os
import re
import signal
import textwrap
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from rich.console import Console
from rich.markup import escape
from rich.measure import Measurement
from rich.progress import BarColumn, Progress, SpinnerColumn, TextColumn, TimeElapsedColumn
from rich.table import Column, Table
from rich.text import Text

from pghc.app.histories.verdict import HistoryVerdict
from pghc.cli.advice import aimed
from pghc.core.chain import Row
from pghc.errors import PghcError

#: One colour per region. They also differ in brightness.
COLOURS = ("cyan", "magenta", "yellow", "blue", "green")
VERDICTS = {True: "bold green", False: "bold red", None: "bold yellow"}

#: So many characters are kept at each end of an endless message.
_ENDS = 1500


class _Console(Console):
    """A console that exits quietly, with the exit code of SIGPIPE, when its pipe is closed."""

    def on_broken_pipe(self) -> None:
        """The reader of our output has closed the pipe: end as programs do that a closed pipe ends."""
        os.dup2(os.open(os.devnull, os.O_WRONLY), self.file.fileno())
        raise SystemExit(128 + signal.SIGPIPE)


def _console(*, stderr: bool = False) -> Console:
    """A console that is as wide as the terminal, or 160 columns wide for a file or a pipe."""
    console = _Console(stderr=stderr, highlight=False, soft_wrap=True)
    if not console.is_terminal:
        console.width = 160
    return console


out = _console()
err = _console(stderr=True)


def say(text: str, *, style: str = "") -> None:
    """Print a paragraph on standard output."""
    _put(out, text, style)


def note(text: str, *, style: str = "dim") -> None:
    """Print a paragraph on standard error, with its commands aimed at this command's cluster."""
    _put(err, aimed(text), style)


def _put(console: Console, text: str, style: str, indent: str = "") -> None:
    for line in text.splitlines():
        console.print(Text(wrapped(line, console, indent), style))


def wrapped(text: str, console: Console, indent: str = "") -> str:
    """The text in lines that fit the terminal. No command, path or address is broken; a pipe gets one line."""
    if not console.is_terminal:
        return indent + text
    joined = re.sub(r"`[^`]*`", lambda command: command[0].replace(" ", "\0"), text)
    lines = textwrap.wrap(
        joined,
        max(console.width, 20),
        initial_indent=indent,
        subsequent_indent=indent,
        break_long_words=False,
        break_on_hyphens=False,
    )
    return "\n".join(lines).replace("\0", " ")


def put_json(value: Any) -> None:
    """Print one JSON document, on one line of standard output."""
    out.print(Text(json.dumps(value, ensure_ascii=out.options.ascii_only, default=str)))


def put_error(error: PghcError, *, write: bool = False) -> None:
    """Print what went wrong and what to do next. For a ``write``, also say whether it may have happened."""
    first, *others = wrapped(f"error: {_shortened(error.what)}", err).split("\n")
    err.print(f"[bold red]error:[/]{escape(first.removeprefix('error:'))}")
    for line in others:
        err.print(Text(line))
    if write:
        may = "indefinite: this write may have happened, or may yet happen"
        _put(err, "definite: this attempt wrote nothing" if error.definite else may, "", "  ")
    if error.remedy:
        _put(err, aimed(_shortened(error.remedy)), "", "  ")


def _shortened(text: str) -> str:
    """The text without its middle if it is endless, as when it quotes a huge value of the user's."""
    left_out = len(text) - 2 * _ENDS
    return f"{text[:_ENDS]} [{left_out:,} characters are left out] {text[-_ENDS:]}" if left_out > _ENDS else text


def put_verdict(verdict: HistoryVerdict, regions: Sequence[str] = ()) -> None:
    """Print the verdict as a sentence, and the entries of its first anomaly."""
    word, _ = str(verdict).split(": ", 1)
    text = Text(wrapped(str(verdict), out))
    text.stylize(VERDICTS[verdict.valid], 0, len(word))
    out.print(text)
    if verdict.anomalies and verdict.anomalies[0].rows:
        put_table(rows_table(verdict.anomalies[0].rows, regions))


def rows_table(rows: Iterable[Row], regions: Sequence[str]) -> Table:
    """Entries, each in the colour of the region that accepted it."""
    entries = table("zk_id", "node_id", "hash")
    entries.columns[0].justify = "right"
    for row in rows:
        entries.add_row(str(row.zk_id), row.node_id, row.hash, style=colour(row.node_id, regions))
    return entries


def colour(name: str, regions: Sequence[str]) -> str:
    """The colour of the region that a node belongs to; the default one for an unknown node."""
    owner = max((region for region in regions if name == region or name.startswith(f"{region}-")), key=len, default="")
    return COLOURS[regions.index(owner) % len(COLOURS)] if owner else "default"


def table(*columns: str) -> Table:
    """An empty table in the lab's style."""
    empty = Table(box=None, pad_edge=False, header_style="dim")
    for column in columns:
        empty.add_column(column, no_wrap=True)
    return empty


def put_table(full: Table, console: Console | None = None) -> None:
    """Print a table. If it does not fit the console, it becomes a list, so that no value is cut."""
    console = console or out
    needed = Measurement.get(console, console.options.update(max_width=10_000), full)
    wraps = not all(column.no_wrap for column in full.columns)
    if (needed.minimum if wraps else needed.maximum) <= console.width:
        console.print(full)
        return
    names = [Text(str(column.header), "dim") for column in full.columns]
    for cells in zip(*(column.cells for column in full.columns), strict=True):
        first, *others = [Text(cell) if isinstance(cell, str) else cell for cell in cells]
        console.print(first)
        for name, cell in zip(names[1:], others, strict=True):
            if str(cell):
                console.print(Text.assemble("  ", name, "  " if str(name) else "", cell))


# Work that takes longer than two seconds


class _NoteColumn(TextColumn):
    """A text column of a progress bar that stays on one line."""

    def render(self, task: Any) -> Text:
        text = super().render(task)
        text.no_wrap = True  # if the column said so, rich would narrow the others
        return text


@contextmanager
def bar(what: str) -> Iterator[tuple[Progress, Any]]:
    """A progress bar, which disappears with the block. The note beside it is shortened to what fits."""
    columns = (
        SpinnerColumn("line" if err.options.ascii_only else "dots"),
        TextColumn("{task.description}"),
        BarColumn(bar_width=20),
        TimeElapsedColumn(),
        _NoteColumn("{task.fields[note]}", table_column=Column(overflow="ellipsis")),
    )
    with Progress(*columns, console=err, transient=True, disable=not err.is_terminal) as progress:
        yield progress, progress.add_task(what, total=None, note="")


@contextmanager
def steps(what: str) -> Iterator[Callable[[str], None]]:
    """A progress bar; the block calls what it gets with the name of each step."""
    with bar(what) as (progress, task):
        yield lambda step: progress.update(task, note=escape(step))
