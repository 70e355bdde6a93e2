"""The entries of ``[accept]``, which refer to causes, warnings and doubts by their names.

A name is a kind and its subjects, as in ``undone: item.price, item.stock``. An entry is a name, which may end with the
operations for which it holds: ``column: item.stock for buy, refund``.
"""

import difflib
from collections.abc import Collection, Iterable
from typing import NamedTuple

from pghc.errors import BadInput
from pghc.explore.model.findings import AnomalyKind, DoubtKind, NameKind, WarningKind
from pghc.explore.model.schema import Table
from pghc.explore.model.values import Column
from pghc.explore.wording import printable

_FOR = " for "


class AcceptLine(NamedTuple):
    """One line of ``[accept]``. ``operations``: those after "for". If there are none, all operations are covered.

    ``as_operations``: the ``subjects``, split as a list of operations. So "pay, then ship" does not list "pay".
    """

    name: str
    reason: str
    kind: str
    subjects: str
    as_operations: tuple[str, ...]
    operations: tuple[str, ...] = ()

    def covers(self, kind: NameKind, subject: str | Column, operations: Iterable[str]) -> bool:
        if kind.subject == "operation":
            is_listed = _is_among(str(subject), self.as_operations)
        else:
            is_listed = _lists(self.subjects, str(subject))
        if kind.label != self.kind or not is_listed:
            return False
        return not self.operations or all(_is_among(operation, self.operations) for operation in operations)

    def covers_warning(self, kind: NameKind, subject: str | Column) -> bool:
        """A warning is about the whole run, so an entry for some operations does not accept it."""
        return not self.operations and self.covers(kind, subject, ())


def entry_of(name: str, reason: str, operations: Collection[str]) -> AcceptLine:
    """Parse one entry of ``[accept]``.

    ``operations``: all names of operations. They tell the "for" of an entry from that of "search for items".
    """
    kind, _, rest = name.partition(":")
    kind, rest = kind.strip(), rest.strip()
    position = rest.find(_FOR)
    while position >= 0 and _first_unknown(rest, operations):
        subjects, narrowing = rest[:position], rest[position + len(_FOR) :]
        if not _first_unknown(narrowing, operations):
            return AcceptLine(name, reason, kind, subjects, _items(subjects, operations), _items(narrowing, operations))
        position = rest.find(_FOR, position + 1)
    return AcceptLine(name, reason, kind, rest, _items(rest, operations))


def name_for_operation(kind: NameKind, subject: str, operation: str) -> str:
    """The name of an entry that holds for this operation only."""
    return f"{kind.name_for(subject)}{_FOR}{operation}"


def check_names(accepted: Iterable[str], operations: Collection[str], tables: Iterable[Table] | None = None) -> None:
    """Check that a report on this input can have each accepted name.

    ``tables``: the schema's, once known. Raises `BadInput`.
    """
    kinds = {kind.label: kind.subject for kind in (*WarningKind, *AnomalyKind, *DoubtKind)}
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
            operation = _first_unknown(entry.subjects.partition(_FOR)[2], operations)
            raise _refusal(name, f"there is no operation {operation!r}", operation, operations)
        if noun == "operations":
            for operation in entry.subjects.split(" + "):
                if not any(operation in known_name for known_name in operations):
                    raise _refusal(name, f"there is no operation {operation!r}", operation, operations)
        if noun in known and (subject := _first_unknown(entry.subjects, known[noun])):
            raise _refusal(name, f"there is no {noun} {subject!r}", subject, known[noun])


def _lists(text: str, item: str) -> bool:
    """Whether the item is in this list with commas. The item may have commas of its own."""
    return f", {item}, " in f", {text}, " or f", {printable(item)}, " in f", {text}, "


def _is_among(name: str, items: Collection[str]) -> bool:
    """Whether ``items`` contains the name, as it is or in its printable form."""
    return name in items or printable(name) in items


def _items(text: str, known: Collection[str]) -> tuple[str, ...]:
    """Split a list at its commas, but not within a known name."""
    items = []
    rest = f"{text}, "
    longest_first = sorted([*known, *map(printable, known)], key=len, reverse=True)
    while rest:
        up_to_a_comma = rest.partition(", ")[0]
        item = next((name for name in longest_first if rest.startswith(f"{name}, ")), up_to_a_comma)
        items.append(item)
        rest = rest.removeprefix(f"{item}, ")
    return tuple(items)


def _first_unknown(text: str, known: Collection[str]) -> str:
    """The first item of this list with commas that is not known. Empty if all are."""
    names = {*known, *map(printable, known)}
    for item in _items(text, known):
        if item not in names:
            return item or text
    return ""


def _refusal(name: str, why: str, wrong: str, choices: Collection[str]) -> BadInput:
    """The error for an invalid entry of ``[accept]``. It suggests a choice that resembles ``wrong``, if any."""
    remedy = "Copy the name from the report, such as `column: item.stock`, or remove the entry."
    if similar := difflib.get_close_matches(wrong, list(choices), n=1):
        remedy = f"Did you mean {similar[0]!r}? {remedy}"
    return BadInput(f"{name!r} cannot be accepted, because {why}", remedy)
