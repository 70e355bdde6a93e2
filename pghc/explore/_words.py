"""Rows, changes and answers as short, printable text."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence

from pghc.explore._judging._values import RANDOM, UUID
from pghc.explore._runs import ERROR, IGNORED, VALUE, Row, State

MOST_ROWS = 4
MOST_COLUMNS = 6
#: Of an inserted row in a short story, besides its key.
FEW_COLUMNS = 2
LONGEST_VALUE = 60
LONGEST_ANSWER = 180
SHORT_ANSWER = 48

_BARE = re.compile(r"-?[\d.]+|<.*>")
_UUID = re.compile(r"\b([0-9a-f]{4})[0-9a-f]{4}(?:-[0-9a-f]{4}){3}-[0-9a-f]{8}([0-9a-f]{4})\b")
_TIMESTAMP = re.compile(r"\d{4}-\d\d-\d\d (\d\d:\d\d:\d\d\.\d{1,3})\d*(?:\+00)?")

Cell = tuple[str, str | None]


def printable(text: str) -> str:
    """One line, without the characters that would steer a terminal."""
    return "".join(letter if letter.isprintable() else ascii(letter)[1:-1] for letter in text)


def listed(items: Iterable[str], last: str = "and") -> str:
    *others, final = items
    return f"{', '.join(others)} {last} {final}" if others else final


def quoted(names: Iterable[str]) -> str:
    return listed(f'"{printable(name)}"' for name in names)


def counted(count: int, noun: str) -> str:
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def title(names: Iterable[str]) -> str:
    """The name of a pair or of a larger group."""
    return printable(" + ".join(names))


def shortened(text: str, longest: int) -> str:
    return text if len(text) <= longest else f"{text[: longest // 3]}...{text[-longest // 3 :]}"


def changes(before: State, after: State, *, briefly: bool = False) -> str:
    """The inserts, updates and deletes between two states. Empty if they are equal."""
    difference = Counter(dict(after))
    difference.subtract(dict(before))
    changed = [row for row, count in difference.items() if count]
    phrases = []
    for versions in _by_identity(changed).values():
        added = [row for row in versions if difference[row] > 0]
        removed = [row for row in versions if difference[row] < 0]
        if len(added) == len(removed) == 1:
            phrases.append(_update(removed[0], added[0]))
            continue
        for row in removed:
            phrases.append(f"deletes {identified(row)}")
        for row in added:
            phrases.append(f"inserts {_row(row, _telling(row) if briefly else _filled(row))}")
    return _some(phrases)


def identified(row: Row) -> str:
    """The row's table and its key. Without a key, that is the whole row."""
    return _row(row, () if row.table.key else row.table.columns)


def answer(rows: Sequence[Row]) -> str:
    text = _whole_answer(rows)
    return shortened(text, LONGEST_ANSWER) if rows and rows[0].table.name == VALUE else text


def _whole_answer(rows: Sequence[Row]) -> str:
    if not rows:
        return "no row"
    first = rows[0]
    if first.table.name == ERROR:
        return printable(f"the error {first.values[0]} ({first.values[1]})".removesuffix(" ()"))
    if first.table.name == VALUE:
        return printable("".join(filter(None, first.values)))
    phrases = []
    for row in sorted(rows, key=lambda row: row.values[-1] or ""):  # the last value is the row's position
        cells = list(zip(row.table.columns, row.values, strict=True))
        phrases.append(f"({_cells(cells[:-1])})")
    return _some(phrases, ", ")


def other_answer(rows: Sequence[Row], other: Sequence[Row]) -> str:
    """An answer in short. Of a long one, that is the part in which it first differs from the other."""
    text, other_text = _whole_answer(rows), _whole_answer(other)
    if len(text) <= SHORT_ANSWER:
        return text
    same = 0
    while same < min(len(text), len(other_text)) and text[same] == other_text[same]:
        same += 1
    start = max(0, same - SHORT_ANSWER // 2)
    end = start + SHORT_ANSWER
    return f"{'...' if start else ''}{text[start:end]}{'...' if end < len(text) else ''}"


def with_short_values(text: str) -> str:
    """The text with only the ends of each UUID, and only the time of day of each exact timestamp."""
    return _TIMESTAMP.sub(r"...\1", _UUID.sub(r"\1...\2", text))


def contrast(states: Sequence[State], *, briefly: bool = False) -> list[str]:
    """For each state, its version of the rows in which the states differ. All are empty if the states are equal.

    ``briefly``: if they differ only in the values of one row, give those values without the row's name.
    """
    if briefly and (versions := _versions_of_one_row(states)):
        columns = _varying(versions)
        values = []
        for row in versions:
            cells = [(name, row.cells[name]) for name in columns]
            values.append(_cells(cells))
        return values
    phrases: list[list[str]] = [[] for _ in states]
    for identity, versions in _by_identity(_rows_of(states)).items():
        copies = _copies(states, versions)
        if all(present == copies[0] for present in copies):
            continue
        existing: list[Row] = []
        for present in copies:
            existing.extend(present)
        columns = _varying(existing) if identity.table.key else list(identity.table.columns)
        for present, own_phrases in zip(copies, phrases, strict=True):
            found = [_times(count, _row(row, columns)) for row, count in present.items()]
            own_phrases.append(" and ".join(found) or f"no {identified(identity)}")
    return [_present_first(own_phrases) if briefly else _some(own_phrases) for own_phrases in phrases]


def _present_first(phrases: Sequence[str]) -> str:
    """As in "review (id=7), but no item (id=2)"."""
    missing = [phrase for phrase in phrases if phrase.startswith("no ")]
    present = [phrase for phrase in phrases if phrase not in missing]
    return ", but ".join(_some(part, " and ") for part in (present, missing) if part)


def _rows_of(states: Sequence[State]) -> list[Row]:
    rows: list[Row] = []
    for state in states:
        rows.extend(row for row, _ in state)
    return rows


def _versions_of_one_row(states: Sequence[State]) -> list[Row]:
    """Each state's version of the only row in which they differ. Empty if that is not how they differ."""
    disputed = frozenset.union(*states) - frozenset.intersection(*states)
    identities = {row.identity for row, _ in disputed}
    versions = list({row for row in _rows_of(states) if row.identity in identities})
    if len(identities) != 1 or not versions[0].table.key:
        return []
    copies = _copies(states, versions)
    return [next(iter(present)) for present in copies] if all(len(present) == 1 for present in copies) else []


def _copies(states: Sequence[State], versions: Sequence[Row]) -> list[dict[Row, int]]:
    """For each state, how many copies of each version it holds. A version that a state removes was there at first."""
    counts = [dict(state) for state in states]
    copies: list[dict[Row, int]] = [{} for _ in states]
    for row in versions:
        at_first = max(0, *(-count.get(row, 0) for count in counts))
        for count, present in zip(counts, copies, strict=True):
            if total := at_first + count.get(row, 0):
                present[row] = total
    return copies


def _times(count: int, text: str) -> str:
    return f"{count} times {text}" if count > 1 else text


def _update(old: Row, new: Row) -> str:
    cells = [f"{name} {_value(old.cells[name])} -> {_value(new.cells[name])}" for name in _varying([old, new])]
    return f"{_row(new, ())} has {', '.join(cells)}"


def _by_identity(rows: Iterable[Row]) -> Mapping[Row, list[Row]]:
    found: dict[Row, list[Row]] = {}
    for row in sorted(set(rows), key=lambda row: (row.table.name, repr(row.values))):
        found.setdefault(row.identity, []).append(row)
    return found


def _filled(row: Row) -> list[str]:
    return [name for name, value in row.cells.items() if value not in (None, IGNORED)]


def _telling(row: Row) -> list[str]:
    """The first few columns that the transaction has chosen. Times and new UUIDs tell a reader little."""
    chosen = [name for name, value in row.cells.items() if value and not value.startswith("<")]
    return [name for name in chosen if name not in row.table.key][:FEW_COLUMNS]


def _varying(versions: Sequence[Row]) -> list[str]:
    columns = []
    for name in versions[0].table.columns:
        values = {row.cells[name] for row in versions}
        if len(values) > 1:
            columns.append(name)
    return columns


def _row(row: Row, columns: Collection[str]) -> str:
    """The row's key, and these columns."""
    cells: list[Cell] = []
    for name, value in row.cells.items():
        if name not in row.table.key and name not in columns:
            continue
        if value and _is_name(value):  # in its own column, a name need not repeat that column
            cells.append((name, value.replace(f" {row.table.name}.{name} ", " ")))
        else:
            cells.append((name, value))
    return f"{printable(row.table.name)} ({_cells(cells)})"


def _is_name(value: str) -> bool:
    """Whether it stands for a new value, as ``<uuid item.id of buy>`` does."""
    return value.startswith((RANDOM, UUID))


def _cells(cells: Sequence[Cell]) -> str:
    shown = [f"{printable(name)}={_value(value)}" for name, value in cells[:MOST_COLUMNS]]
    if len(cells) > MOST_COLUMNS:
        shown.append("...")
    return ", ".join(shown)


def _value(value: str | None) -> str:
    if value is None:
        return "null"
    text = printable(value if _is_name(value) else shortened(value, LONGEST_VALUE))
    return text if _BARE.fullmatch(value) else f"'{text}'"


def _some(phrases: Sequence[str], separator: str = "; ") -> str:
    shown = list(phrases[:MOST_ROWS])
    if len(phrases) > MOST_ROWS:
        more = f"{len(phrases) - MOST_ROWS:,} more"
        shown.append(more if separator == " and " else f"and {more}")
    return separator.join(shown)
