"""The parts of a report's text, so that a terminal can colour and wrap it."""

from collections.abc import Sequence
from typing import Literal, NamedTuple

from pghc.explore.model.findings import Finding
from pghc.explore.wording import printable


class TextSpan(NamedTuple):
    text: str
    role: Finding | Literal["heading", "bullet", "data"] | None = None


Line = list[TextSpan]


class Paragraph(NamedTuple):
    """A block of a report's lines. ``is_prose``: its lines may be wrapped, unlike those of a table or of code."""

    lines: Sequence[Line]
    is_prose: bool = True

    def __str__(self) -> str:
        return "\n".join(map(plain, self.lines))


def line(text: str = "", heading: str = "") -> Line:
    """A report line that consists of an optional heading and plain text."""
    return [TextSpan(heading, "heading"), TextSpan(text)]


def bullet(text: str, indent: str = "    ") -> Line:
    return [TextSpan(f"{indent}- ", "bullet"), TextSpan(text)]


def plain(spans: Line) -> str:
    return "".join(span.text for span in spans)


def tag(name: str) -> str:
    """The name of a cause or a warning, as the report shows it."""
    return f"[{printable(name)}]"


def align_columns(rows: Sequence[Line]) -> list[Line]:
    """A table whose first row is its heading. Empty if it has no other row."""
    if len(rows) == 1:
        return []
    widths = [max(len(cell.text) for cell in column) + 3 for column in zip(*rows, strict=True)]
    widths[-1] = 0
    lines = []
    for row in rows:
        lines.append([TextSpan(text.ljust(width), role) for (text, role), width in zip(row, widths, strict=True)])
    return lines
