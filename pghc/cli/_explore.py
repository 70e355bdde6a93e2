"""Runs an exploration with a progress bar, and prints its report."""

from __future__ import annotations

import os
import threading
import warnings
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import typer
from rich.markup import escape
from rich.text import Text

from pghc.cli import terminal
from pghc.errors import BadInput
from pghc.explore._exploration import Exploration, caution
from pghc.explore._report.html import PAGE_TITLE, html_page
from pghc.explore._report.json import as_json
from pghc.explore._report.layout import Paragraph, plain
from pghc.explore._report.text import Page

#: Without a terminal there is no bar, so a line tells of the progress this often.
PROGRESS_SECONDS = 10.0
_STYLES = {"heading": "bold", "safe": "green", "unknown": "yellow"}


def run(exploration: Exploration, *, replays: bool, json: bool, everything: bool, html: Path | None) -> int:
    """Returns the exit code. ``everything``: show every pair."""
    if html:
        _check_page(html)
    _confirm_variables(exploration)
    terminal.note(f"Running {exploration.orders:,} schedules: {exploration.scope}.")
    with _showing_progress(exploration.orders) as (begins, played):
        summary = exploration.run(begins, played)
        if json:  # the analysis is lazy, and a large one needs the progress bar, too
            put = partial(terminal.put_json, as_json(summary, replays=replays))
        else:
            put = partial(_put_all, list(Page(summary, everything=everything, replays=replays).paragraphs()))
    put()
    if html:
        try:
            html.write_text(html_page(summary), encoding="utf-8")
        except OSError as error:
            raise BadInput(f"cannot write {html}: {error.strerror}", "Choose another file.") from None
        terminal.note(f"The page is in {html}.")
    return 0 if summary.is_passed else 1


def run_once(exploration: Exploration, *, json: bool) -> int:
    _confirm_variables(exploration)
    with _showing_progress(0) as (begins, _):
        look = exploration.run_once(begins)
    if json:
        terminal.put_json(look.json())
    else:
        _put_all(look.paragraphs())
    return 2 if any(isinstance(effect, BadInput) for effect in look.effects.values()) else 0


@contextmanager
def plain_warnings() -> Iterator[None]:
    """Print the block's warnings without Python's file and line, also before an error."""
    with warnings.catch_warnings(record=True) as caught:
        try:
            yield
        finally:
            for warning in caught:
                terminal.note(f"warning: {warning.message}", style="yellow")


def _check_page(path: Path) -> None:
    """Before the runs, which may take minutes. ``--html explore.toml`` must not cost the user that file."""
    if path.is_dir() or not path.parent.is_dir() or not os.access(path if path.exists() else path.parent, os.W_OK):
        raise BadInput(f"cannot write {path}", "Name a file in a folder that exists.")
    if path.is_file() and path.stat().st_size:
        with path.open(errors="replace") as file:
            if PAGE_TITLE not in file.read(1000):
                raise BadInput(
                    f"{path} exists, and `pghc explore` did not write it", "Choose another name, or remove it."
                )


def _confirm_variables(exploration: Exploration) -> None:
    if variables := exploration.other_databases:
        terminal.note(caution(variables), style="yellow")
        if os.isatty(0) and os.isatty(2) and not typer.confirm("Run the commands anyway?", err=True):
            raise BadInput("no command has run", f"Run `unset {' '.join(variables)}`, and try again.")


@contextmanager
def _showing_progress(orders: int) -> Iterator[tuple[Callable[[str], None], Callable[[], None]]]:
    """Two functions, to call when a step begins and when a schedule has run."""
    done, step, ended = 0, "", threading.Event()
    with terminal.bar("exploring") as (progress, task):

        def begins(name: str) -> None:
            nonlocal step
            step = name
            progress.update(task, note=escape(step))

        def played() -> None:
            nonlocal done
            done += 1
            progress.update(task, total=orders + 1, completed=done)  # the last part is the search for start states

        def tell() -> None:
            while not ended.wait(PROGRESS_SECONDS):
                count = f"{done:,} of {orders:,} schedules have run. " if 0 < done < orders else ""
                terminal.note(f"{count}Now: {step}.")

        if not terminal.err.is_terminal:
            threading.Thread(target=tell, daemon=True).start()
        try:
            yield begins, played
        finally:
            ended.set()


def _put_all(paragraphs: Iterable[Paragraph]) -> None:
    for index, paragraph in enumerate(paragraphs):
        if index:
            terminal.out.print()
        _put(paragraph)


def _put(paragraph: Paragraph) -> None:
    for spans in paragraph.lines:
        text = Text("\n".join(map(_wrapped, plain(spans).split("\n"))) if paragraph.is_prose else plain(spans))
        start = 0
        for words, role in spans:
            if role:
                text.stylize(_STYLES.get(role, "red"), start, start + len(words))
            start += len(words)
        terminal.out.print(text)


def _wrapped(line: str) -> str:
    """The line within the terminal's width. What is left over stands further in."""
    indent = line[: len(line) - len(line.lstrip())]
    first, *others = terminal.wrapped(line.lstrip(), terminal.out, indent and f"{indent}   ").split("\n")
    return "\n".join([indent + first.lstrip(), *others])
