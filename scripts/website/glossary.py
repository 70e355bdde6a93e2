"""The words of notebooks/glossary.md as Sphinx's glossary, and where a page mentions them first. Pure."""

import re
from collections.abc import Collection, Iterator
from typing import NamedTuple


class Word(NamedTuple):
    """``terms``: its spellings."""

    terms: tuple[str, ...]
    meaning: str
    source: str


def words(section: str) -> list[Word]:
    """The rows of the table. "broadcast, total-order" is "total-order broadcast"; other commas separate terms."""
    found = []
    for line in section.splitlines():
        cells = [cell.strip() for cell in line.strip().strip("|").split("|")]
        if len(cells) == 3 and cells[0] not in ("word", "") and not set(cells[0]) <= set("-: "):
            one, *others = cells[0].split(", ")
            adjective = [other for other in others if other.endswith("-order")]
            terms = (f"{adjective[0]} {one}",) if adjective else (one, *others)
            found.append(Word(terms, cells[1], cells[2]))
    return found


def glossary(found: list[Word]) -> str:
    """The glossary in MyST's syntax."""
    lines = ["```{glossary}", ":sorted:", ""]
    for word in found:
        lines += [*word.terms, f"  {word.meaning[0].upper()}{word.meaning[1:]}."]
        if word.source:
            lines += ["", f"  {word.source}"]
        lines += [""]
    return "\n".join([*lines, "```", ""])


def first_mentions(text: str, terms: Collection[str]) -> Iterator[tuple[str, str | None]]:
    """``text`` in pieces, each with the term that it mentions for the first time, or None. Longer terms win.

    "Primary key" does not mention the term "primary".
    """
    left, at = {term.lower(): term for term in terms}, 0
    if not left:
        yield text, None
        return
    longest = "|".join(re.escape(term) for term in sorted(left, key=lambda term: (-len(term), term)))
    for mention in re.finditer(rf"(?<![\w-])({longest})(?:s|es)?(?![\w-]| keys?\b)", text, re.IGNORECASE):
        term = left.pop(mention[1].lower(), None)
        if term is None:  # not the first
            continue
        if mention.start() > at:
            yield text[at : mention.start()], None
        yield mention[0], term
        at = mention.end()
    if at < len(text):
        yield text[at:], None
