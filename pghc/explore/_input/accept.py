"""The entries of ``[accept]``, which refer to causes, warnings and writes that never ran by their names.

A name is a kind and its subjects, as in ``undone: item.price, item.stock``. An entry is a name, which may end with the
operations for which it holds: ``column: item.stock for buy, refund``.
"""

from __future__ import annotations

import difflib
from collections.abc import Collection, Iterable
from typing import NamedTuple

from pghc.errors import BadInput
from pghc.explore._model.anomaly import Kind, NameKind
from pghc.explore._model.schema import Table
from pghc.explore._model.values import Column
from pghc.explore._model.warning import UnrunWrite, WarningKind
from pghc.explore._wording import printable

_FOR = " for "


class Entry(NamedTuple):
    """One line of ``[accept]``. ``operations``: the text after "for". If it is empty, all operations are covered.

    ``with_commas``: the names of operations that look like a list, such as "pay, then ship".
    """

    name: str
    reason: str
    kind: str
    subjects: str
    operations: str
    with_commas: tuple[str, ...]

    def covers(self, kind: NameKind, subject: str | Column, operations: Iterable[str]) -> bool:
        if kind.label != self.kind or not self._lists(self.subjects, str(subject)):
            return False
        return not self.operations or all(self._lists(self.operations, operation) for operation in operations)

    def _lists(self, text: str, item: str) -> bool:
        """Whether the item is in this list with commas. It may have commas, but not be a part of a longer name."""
        for name in self.with_commas:
            if name not in item:
                text = text.replace(name, "(another name)")
        return f", {item}, " in f", {text}, " or f", {printable(item)}, " in f", {text}, "


def entry_of(name: str, reason: str, operations: Collection[str]) -> Entry:
    """``operations``: all names of operations. They tell the "for" of an entry from that of "search for items"."""
    kind, _, rest = name.partition(":")
    kind, rest = kind.strip(), rest.strip()
    with_commas = tuple(sorted((operation for operation in operations if ", " in operation), key=len, reverse=True))
    position = rest.find(_FOR)
    while position >= 0 and _unknown(rest, operations):
        narrowing = rest[position + len(_FOR) :]
        if not _unknown(narrowing, operations):
            return Entry(name, reason, kind, rest[:position], narrowing, with_commas)
        position = rest.find(_FOR, position + 1)
    return Entry(name, reason, kind, rest, "", with_commas)


def name_for_operation(kind: NameKind, subject: str, operation: str) -> str:
    """The name of an entry that holds for this operation only."""
    return f"{kind.name_for(subject)}{_FOR}{operation}"


def check_names(accepted: Iterable[str], operations: Collection[str], tables: Iterable[Table] | None = None) -> None:
    """Raises `BadInput` for a name that no report on this input can have. ``tables``: the schema's, once known."""
    kinds = {kind.label: kind.subject for kind in (*WarningKind, *Kind, *UnrunWrite)}
    known: dict[str, Collection[str]] = {"operation": operations}
    if tables is not None:
        table_names, column_names = [], []
        for table in tables:
            table_names.append(table.name)
            column_names += [f"{table.name}.{column}" for column in table.columns]
        known |= {"table": table_names, "column": column_names}
    for name in accepted:
        entry = entry_of(name, "", operations)
        if entry.kind not in kinds or not entry.subjects:
            raise _refusal(name, "it does not begin with a kind of cause or warning and a colon", entry.kind, kinds)
        noun = kinds[entry.kind]
        if noun in ("table", "target", "column", "sequence") and _FOR in entry.subjects and '"' not in entry.subjects:
            operation = _unknown(entry.subjects.partition(_FOR)[2], operations)
            raise _refusal(name, f"there is no operation {operation!r}", operation, operations)
        if noun == "operations":
            for operation in entry.subjects.split(" + "):
                if not any(operation in known_name for known_name in operations):
                    raise _refusal(name, f"there is no operation {operation!r}", operation, operations)
        if noun in known and (subject := _unknown(entry.subjects, known[noun])):
            raise _refusal(name, f"there is no {noun} {subject!r}", subject, known[noun])


def _unknown(text: str, known: Collection[str]) -> str:
    """The first item of this list with commas that is not known. Empty if all are."""
    rest = f"{text}, "
    longest_first = sorted([*known, *map(printable, known)], key=len, reverse=True)
    while rest:
        item = next((item for item in longest_first if rest.startswith(f"{item}, ")), None)
        if item is None:
            return rest.partition(", ")[0] or text
        rest = rest.removeprefix(f"{item}, ")
    return ""


def _refusal(name: str, why: str, wrong: str, choices: Collection[str]) -> BadInput:
    remedy = "Copy the name from the report, such as `column: item.stock`, or remove the entry."
    if similar := difflib.get_close_matches(wrong, list(choices), n=1):
        remedy = f"Did you mean {similar[0]!r}? {remedy}"
    return BadInput(f"{name!r} cannot be accepted, because {why}", remedy)
