"""The report as HTML, for a notebook and as one page to pass on. It has no script, and loads nothing."""

import re
from collections.abc import Iterable, Sequence
from datetime import datetime
from html import escape
from pathlib import Path
from typing import NamedTuple

from pghc.explore.analysis.causes import RootCause
from pghc.explore.analysis.summary import Summary
from pghc.explore.model.findings import Finding, worst
from pghc.explore.report import story
from pghc.explore.report.diagram import RED
from pghc.explore.report.layout import Line, bullet, line
from pghc.explore.report.overview import overview_rows, verdict_of
from pghc.explore.report.plan import plan_paragraph, sentences
from pghc.explore.report.text import Page
from pghc.explore.report.values import WORDS
from pghc.explore.wording import printable, title
from pghc.host.wording import listed


class ReportOrigin(NamedTuple):
    """Which files were explored, and when."""

    paths: Sequence[Path]
    began: datetime

    def __str__(self) -> str:
        names = listed(str(Path(path.parent.name, path.name)) for path in self.paths)  # the page is passed on
        return printable(f"pghc explore ran {names or 'a Python program'} on {self.began:%Y-%m-%d at %H:%M %Z}.")


class _MatrixCell(NamedTuple):
    """A cell of the matrix."""

    letter: str
    meaning: str
    colour: str = ""

    @property
    def style(self) -> str:
        return "text-align: center" + (f"; color: white; background: {self.colour}" if self.colour else "")


_MARKS = {
    "stops": _MatrixCell("S", WORDS["stops"], "#8B0000"),
    "differ": _MatrixCell("D", WORDS["differ"], "#B34700"),
    "unserial": _MatrixCell("N", WORDS["unserial"], "#8E3A8E"),
    "reader": _MatrixCell("R", WORDS["reader"], "#0060A0"),
    "unknown": _MatrixCell("?", WORDS["unknown"], "#666666"),
    "safe": _MatrixCell("·", WORDS["safe"]),
}

_LEFT = "text-align: left"
_PAGE = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>pghc explore</title>
<style>
body { font: 15px/1.5 system-ui, sans-serif; max-width: 64rem; margin: 2rem auto; padding: 0 1rem; }
table { border-collapse: collapse; }
th, td { padding: 0.15rem 0.6rem; border-bottom: 1px solid #ddd; }
h2 { margin-top: 2rem; }
summary { cursor: pointer; padding: 0.2rem 0; }
</style>
<h1>Is this application safe on active-active Postgres?</h1>
"""


def html_page(summary: Summary, origin: ReportOrigin | None) -> str:
    first_screen = f"<p>{escape(str(origin))}</p>" if origin else ""
    first_screen += _verdict(summary) + _table(overview_rows(summary))
    rest = f"{_sections(summary, 'h2')}<h2>Warnings, doubts and notes</h2>{_remarks(Page(summary, everything=True))}"
    return _without_password(summary, f"{_PAGE}{first_screen}{rest}</html>\n")


def html_fragment(summary: Summary) -> str:
    """The report for a notebook. It shows what a terminal shows first, and the rest is folded."""
    page = Page(summary)
    if page.is_large:
        top = _verdict(summary) + _table(overview_rows(summary))
    else:
        top = _verdict(summary) if summary.why_incomplete else ""
        top += _table(page.table.cells()) + _lines(map(line, page.table.rest()))
    folded = f"<details><summary>Causes and plan</summary>{_sections(summary, 'h4')}</details>"
    return _without_password(summary, f'<div class="tex2jax_ignore mathjax_ignore">{top}{_remarks(page)}{folded}</div>')


def _verdict(summary: Summary) -> str:
    return f"<p><b>{_with_code(verdict_of(summary))}</b></p>"


def _sections(summary: Summary, heading: str) -> str:
    """The sections Plan, Pairs and Causes as HTML, with ``heading`` as the tag of their titles."""
    page = Page(summary, everything=True)
    causes = [_cause(page, cause, is_first=not index) for index, cause in enumerate(summary.causes)]
    assumed = _lines(map(bullet, sentences(summary, everything=True)))
    all_assumed = f"<details><summary>All assumptions</summary>{assumed}</details>" if assumed else ""
    sections = {
        "Plan": _lines(plan_paragraph(summary, everything=False).lines[1:]) + all_assumed,
        "Pairs": _matrix(summary),
        "Causes": "".join(causes),
    }
    return "".join(f"<{heading}>{name}</{heading}>{body}" for name, body in sections.items() if body)


def _remarks(page: Page) -> str:
    """The report's closing paragraphs as HTML: warnings, doubts, accepted findings, notes and scope."""
    return "".join(_lines(paragraph.lines) for paragraph in page.remarks())


def _cause(page: Page, cause: RootCause, *, is_first: bool) -> str:
    """A cause as a collapsible HTML block with its figure. Only the first cause starts expanded."""
    first, *others = page.cause_lines(cause)
    state = "" if cause.is_open else " (accepted)" if cause.entry else " (as marked)"
    figure = story.figure_of(cause.example) if cause.example else ""
    return f"<details{' open' * is_first}><summary>{_spans(first)}{state}</summary>{figure}{_lines(others)}</details>"


def _matrix(summary: Summary) -> str:
    """The worst finding of each pair as marked, under any replication."""
    found: dict[frozenset[str], Finding] = {}
    for result in summary.results:
        if len(result.trial.names) == 2:
            pair = frozenset(result.trial.names)
            found[pair] = worst([found.get(pair, "safe"), result.findings["marked"]])
    marks = {pair: _MARKS[finding] for pair, finding in found.items()}
    rows = ["<td></td>" + "".join(f"<th>{number}</th>" for number in range(1, len(summary.operations) + 1))]
    for number, one in enumerate(summary.operations, 1):
        rows.append(f'<th style="{_LEFT}; white-space: nowrap">{number}. {escape(printable(one))}</th>')
        for other in summary.operations:
            mark = marks.get(frozenset([one, other]), _MatrixCell("", "not explored"))
            tip = escape(f"{title([one, other])}: {mark.meaning}")
            rows[-1] += f'<td title="{tip}" style="{mark.style}">{mark.letter}</td>'
    keys = [f'<span style="{mark.style}">&ensp;{mark.letter}&ensp;</span> {mark.meaning}' for mark in _MARKS.values()]
    return f"{_scrollable_table(rows)}<p>{'&emsp;'.join(keys)}</p>" if found else ""


def _table(cells: Sequence[Line]) -> str:
    head, *body = cells
    rows = ["".join(f'<th style="{_LEFT}">{escape(cell.text)}</th>' for cell in head)]
    for name, *others in body:
        rows.append(f'<th style="{_LEFT}">{escape(name.text)}</th>')
        for text, role in others:
            style = _LEFT if role in ("safe", None) else f"{_LEFT}; color: {RED}; font-weight: bold"
            rows[-1] += f'<td style="{style}">{escape(text)}</td>'
    return _scrollable_table(rows) if body else ""


def _scrollable_table(rows: Iterable[str]) -> str:
    return f'<div style="overflow-x: auto"><table>{"".join(f"<tr>{row}</tr>" for row in rows)}</table></div>'


def _lines(lines: Iterable[Line]) -> str:
    """Each line as an HTML paragraph with a hanging indent."""
    style = "white-space: pre-wrap; overflow-wrap: anywhere; margin: 0.3em 0 0.3em 2em; text-indent: -2em"
    return "".join(f'<p style="{style}">{_spans(spans)}</p>' for spans in lines)


def _spans(spans: Line) -> str:
    """One line as inline HTML, with each span formatted for its role."""
    html = ""
    for text, role in spans:
        if role == "bullet":
            html += text.replace("-", "•")
        elif role == "data":
            html += escape(text)
        elif text:
            html += f"<b>{_with_code(text)}</b>" if role else _with_code(text)
    return html


def _with_code(text: str) -> str:
    """The text as HTML, with each part between backticks as code."""
    return re.sub(r"`([^`\n]+)`", r"<code>\1</code>", escape(text))


def _without_password(summary: Summary, html: str) -> str:
    """Mask the database's password, because an application may have stored its settings in a row."""
    password = summary.surveys[0].evidence.observations.password
    return html.replace(password, "PASSWORD") if password else html
