"""Rows, changes and answers as short, printable text."""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from itertools import chain

from pghc.explore.model.findings import Finding
from pghc.explore.model.history import Answer, AnswerForm
from pghc.explore.model.schema import State, TableRow
from pghc.explore.model.values import (
    IGNORED,
    SECOND,
    Column,
    Field,
    Fresh,
    Ignored,
    NewUuid,
    Noise,
    Opaque,
    Stamp,
    Symbol,
    Time,
    Uuid,
    Value,
    is_number,
    only_symbol,
    parts_of,
    pieces_of,
)
from pghc.explore.wording import printable, some

SHOWN_ROWS = 4
MOST_COLUMNS = 6
#: Of an inserted row in a short story, besides its key.
FEW_COLUMNS = 2
LONGEST_VALUE = 60
LONGEST_ANSWER = 180
SHORT_ANSWER = 48


WORDS: dict[Finding, str] = {
    "stops": "replication stops",
    "differ": "regions differ",
    "unserial": "no serial order",
    "reader": "a reader is misled",
    "unknown": "unknown",
    "safe": "safe",
}


def shorten(text: str, longest: int) -> str:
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
            phrases.append(_describe_update(removed[0], added[0], briefly))
            continue
        for row in removed:
            phrases.append(f"deletes {identify_row(row, briefly)}")
        for row in added:
            phrases.append(
                f"inserts {_row(row, _informative_columns(row) if briefly else _filled_columns(row), briefly)}"
            )
    return _some(phrases)


def identify_row(row: TableRow, briefly: bool) -> str:
    """The row's table and its key. Without a key, that is the whole row."""
    return _row(row, () if row.table.key else row.table.columns, briefly)


def answer(given: Answer) -> str:
    """A client's answer as text. An answer in the form of a value is cut to a maximum length."""
    text = _whole_answer(given, briefly=False)
    return shorten(text, LONGEST_ANSWER) if given.form is AnswerForm.VALUE else text


def some_fields(fields: Iterable[str | Field]) -> str:
    """The names of the fields as text, abridged if there are many."""
    return some(map(str, fields), MOST_COLUMNS)


def text_of(value: Value, where: Field | None = None, *, briefly: bool = False) -> str:
    """A value as text, with each symbol in angle brackets.

    ``briefly``: with only the ends of each UUID, and only the time of day of each exact time.
    """
    text = ""
    for part in parts_of(value):
        if isinstance(part, Symbol):
            text += f"<{_symbol(part, where)}>"
        else:
            text += "".join(map(_short, pieces_of(part))) if briefly else part
    return text


def _symbol(symbol: Symbol, where: Field | None) -> str:
    """The words for a symbol, such as "uuid of buy". In its own field, a new value need not repeat that field."""
    if isinstance(symbol, Fresh):
        kind = "uuid" if isinstance(symbol, NewUuid) else "random"
        origin = "" if symbol.field == where else f" {symbol.field}"
        number = "" if symbol.number == 1 else f" {symbol.number}"
        return f"{kind}{origin}{number} of {symbol.maker}"
    if isinstance(symbol, Time):
        length = str(timedelta(microseconds=abs(symbol.offset))).removesuffix(", 0:00:00")
        offset = f" {'+' if symbol.offset > 0 else '-'} {length}" if symbol.offset else ""
        return f"time of {symbol.maker}{offset}" if symbol.maker else f"about now{offset}"
    return {Ignored: "ignored", Opaque: "object", Noise: "random value"}[type(symbol)]


def _short(piece: str | Stamp) -> str:
    """Abbreviate a UUID to its ends, and a subsecond timestamp to its time of day. Other text is unchanged."""
    if isinstance(piece, str):
        return piece
    if isinstance(piece, Uuid):
        return f"{piece.text[:4]}...{piece.text[-4:]}"
    if piece.tick >= SECOND or is_number(piece.text):
        return piece.text
    return f"...{datetime.fromisoformat(piece.text).time().isoformat('milliseconds')}"


def _whole_answer(given: Answer, *, briefly: bool) -> str:
    if not given:
        return "no row"
    if given.form is AnswerForm.ROWS:
        rows = [list(zip(part.fields, part.values, strict=True)) for part in given.parts]
        return _some([f"({_cells(row, briefly)})" for row in rows], ", ")
    texts = [printable(text_of(value, where, briefly=briefly)) for where, value in given.fields()]
    if given.form is AnswerForm.VALUE:
        return "".join(texts)
    kind, message = texts
    return f"the error {kind} ({message})" if message else f"the error {kind}"


def other_answer(given: Answer, other: Answer) -> str:
    """An answer in short. Of a long one, that is the part in which it first differs from the other."""
    text, other_text = _whole_answer(given, briefly=True), _whole_answer(other, briefly=True)
    if len(text) <= SHORT_ANSWER:
        return text
    same = 0
    while same < min(len(text), len(other_text)) and text[same] == other_text[same]:
        same += 1
    start = max(0, same - SHORT_ANSWER // 2)
    end = start + SHORT_ANSWER
    return f"{'...' if start else ''}{text[start:end]}{'...' if end < len(text) else ''}"


def contrast(states: Sequence[State], *, briefly: bool = False) -> list[str]:
    """Describe each state's version of the rows in which the states differ. All are empty if the states are equal.

    ``briefly``: if they differ only in the values of one row, give those values without the row's name.
    """
    if briefly and (versions := _versions_of_one_row(states)):
        return [_cells(_fields_of(row, _varying_columns(versions)), briefly) for row in versions]
    present: list[list[str]] = [[] for _ in states]
    missing: list[list[str]] = [[] for _ in states] if briefly else present
    for identity, versions in _by_identity(_rows_of(states)).items():
        copies = _copies(states, versions)
        if all(held == copies[0] for held in copies):
            continue
        columns = _varying_columns(list(chain(*copies))) if identity.table.key else identity.table.columns
        for index, held in enumerate(copies):
            if held:
                present[index].append(
                    " and ".join(_times(count, _row(row, columns, briefly)) for row, count in held.items())
                )
            else:
                missing[index].append(f"no {identify_row(identity, briefly)}")
    return list(map(_join_with_but, present, missing, strict=True) if briefly else map(_some, present))


def _join_with_but(present: Sequence[str], missing: Sequence[str]) -> str:
    """Join the present and the missing rows, as in "review (id=7), but no item (id=2)"."""
    return ", but ".join(_some(part, " and ") for part in (present, missing) if part)


def _rows_of(states: Sequence[State]) -> list[TableRow]:
    rows: list[TableRow] = []
    for state in states:
        rows.extend(row for row, _ in state)
    return rows


def _versions_of_one_row(states: Sequence[State]) -> list[TableRow]:
    """Each state's version of the only row in which they differ. Empty if that is not how they differ."""
    disputed = frozenset.union(*states) - frozenset.intersection(*states)
    identities = {row.identity for row, _ in disputed}
    versions = list({row for row in _rows_of(states) if row.identity in identities})
    if len(identities) != 1 or not versions[0].table.key:
        return []
    copies = _copies(states, versions)
    return [next(iter(present)) for present in copies] if all(len(present) == 1 for present in copies) else []


def _copies(states: Sequence[State], versions: Sequence[TableRow]) -> list[dict[TableRow, int]]:
    """How many copies of each version each state holds. A version that a state removes was there at first."""
    counts = [dict(state) for state in states]
    copies: list[dict[TableRow, int]] = [{} for _ in states]
    for row in versions:
        at_first = max(0, *(-count.get(row, 0) for count in counts))
        for count, present in zip(counts, copies, strict=True):
            if total := at_first + count.get(row, 0):
                present[row] = total
    return copies


def _times(count: int, text: str) -> str:
    """Prefix the text with "N times" if the count is above one."""
    return f"{count} times {text}" if count > 1 else text


def _describe_update(old: TableRow, new: TableRow, briefly: bool) -> str:
    cells = []
    for column, value in _fields_of(new, _varying_columns([old, new])):
        before, after = _value(old.cells[column.name], column, briefly), _value(value, column, briefly)
        cells.append(f"{printable(column.name)} {before} -> {after}")
    return f"{_row(new, (), briefly)} has {', '.join(cells)}"


def _by_identity(rows: Iterable[TableRow]) -> Mapping[TableRow, list[TableRow]]:
    """Group the distinct versions of each row under the row's identity, in sorted order."""
    found: dict[TableRow, list[TableRow]] = {}
    for row in sorted(set(rows), key=lambda row: (row.table.name, list(map(text_of, row.values)))):
        found.setdefault(row.identity, []).append(row)
    return found


def _filled_columns(row: TableRow) -> list[str]:
    return [name for name, value in row.cells.items() if value not in (None, IGNORED)]


def _informative_columns(row: TableRow) -> list[str]:
    """The first few columns that the transaction has chosen. Times and new UUIDs tell a reader little."""
    chosen = [name for name, value in row.cells.items() if value and not only_symbol(value)]
    return [name for name in chosen if name not in row.table.key][:FEW_COLUMNS]


def _varying_columns(versions: Sequence[TableRow]) -> list[str]:
    columns = []
    for name in versions[0].table.columns:
        values = {row.cells[name] for row in versions}
        if len(values) > 1:
            columns.append(name)
    return columns


def _row(row: TableRow, columns: Collection[str], briefly: bool) -> str:
    """The row's key, and these columns."""
    return f"{printable(row.table.name)} ({_cells(_fields_of(row, {*row.table.key, *columns}), briefly)})"


def _fields_of(row: TableRow, names: Collection[str]) -> list[tuple[Column, Value]]:
    return [(column, value) for column, value in row.fields() if column.name in names]


def _cells(cells: Sequence[tuple[Field, Value]], briefly: bool) -> str:
    """The first cells as "name=value" pairs, followed by "..." if there are more."""
    shown = []
    for where, value in cells[:MOST_COLUMNS]:
        name = where.name if isinstance(where, Column) else where.path[-1]
        shown.append(f"{printable(name)}={_value(value, where, briefly)}")
    return ", ".join([*shown, "..."] if len(cells) > MOST_COLUMNS else shown)


def _value(value: Value, where: Field, briefly: bool) -> str:
    """A cell's value as short text, quoted unless it is null, a number or a symbol."""
    if value is None:
        return "null"
    text = text_of(value, where, briefly=briefly)
    if only_symbol(value):
        return printable(text)
    text = printable(shorten(text, LONGEST_VALUE))
    return text if is_number(value) else f"'{text}'"


def _some(phrases: Sequence[str], separator: str = "; ") -> str:
    """Join the first few phrases, and count the rest."""
    shown = list(phrases[:SHOWN_ROWS])
    if len(phrases) > SHOWN_ROWS:
        more = f"{len(phrases) - SHOWN_ROWS:,} more"
        shown.append(more if separator == " and " else f"and {more}")
    return separator.join(shown)
