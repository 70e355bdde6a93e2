"""Fill each row of the Python reference with the first sentence of its docstring: ``scripts/website/reference.py``."""

import inspect
import re
from pathlib import Path
from pkgutil import resolve_name

PAGE = Path(__file__).resolve().parents[2] / "docs/lab/python.md"
HEAD = "| name | summary |\n|---|---|\n"
TABLE = re.compile(re.escape(HEAD) + r"(?:\|.*\n)+")
_ROW = re.compile(r"^\| `([\w.]+)` \|.*", re.MULTILINE)


def names(text: str) -> list[str]:
    """The name in each row, relative to ``pghc``."""
    return _ROW.findall(text)


def owner(name: str) -> str | None:
    """The class of a member, such as "Lab" for "Lab.reset". None for any other name."""
    parent = name.rpartition(".")[0]
    return parent if parent.rpartition(".")[2][:1].isupper() else None


def find(name: str) -> object:
    """The class, function or member with this name."""
    return resolve_name(f"pghc.{name}")


def summary(name: str) -> str:
    """The first sentence of the name's docstring, in Markdown."""
    paragraph = " ".join(inspect.cleandoc(find(name).__doc__ or "").partition("\n\n")[0].split())
    sentence = re.split(r"(?<=\w\.|[`\")]\.) ", paragraph)[0]
    return sentence.replace("``", "`")


def filled(page: str) -> str:
    """The page with today's summaries."""
    return _ROW.sub(lambda row: f"| `{row[1]}` | {summary(row[1])} |", page)


if __name__ == "__main__":
    PAGE.write_text(filled(PAGE.read_text()))
