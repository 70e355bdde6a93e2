"""Finds the schema and the transactions in the user's files, texts and functions. It needs no server.

In SQL, a line ``-- name: NAME`` begins a transaction. A misspelt marker is refused, because a missed name would merge
two transactions, or make one part of the schema.
"""

import inspect
import os
import re
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, NamedTuple

import psycopg

from pghc.errors import BadInput
from pghc.explore.input import config
from pghc.explore.input.config import ExploreSettings
from pghc.explore.model.transaction import Transaction
from pghc.host.sql import rules, scripts
from pghc.host.sql.decoding import text_of
from pghc.host.sql.migrations.folders import is_numbered
from pghc.host.sql.migrations.tools import Migration
from pghc.host.sql.scripts import find_runs
from pghc.host.sql.statements import Comment, Statement, parts, place, split

Function = Callable[[psycopg.Connection[Any]], object]
Source = str | os.PathLike[str] | Mapping[str, str | Function]


#: Statements that the server's own guard against DDL does not see.
_UNJUDGED = r"(?:alter (?:role|user|database|system)|cluster|copy|prepare transaction)\b"
_CHANGES_ROWS = r"(?:with\b.*\b)?(?:update|delete|merge)\b"


@dataclass(frozen=True)
class Input:
    """All that the user has given."""

    schema: tuple[scripts.Script, ...]
    transactions: tuple[Transaction, ...]
    settings: ExploreSettings = field(default_factory=ExploreSettings)
    left_out: tuple[str, ...] = ()
    #: The files and folders that the user has named.
    paths: tuple[Path, ...] = ()

    def only(self, names: Collection[str]) -> Input:
        """The input with only these transactions, or with all if there are no names. Raises `BadInput`."""
        known = dict.fromkeys(transaction.name for transaction in self.transactions)
        wanted = dict.fromkeys([names] if isinstance(names, str) else names) or known
        for name in wanted:
            if name not in known:
                raise BadInput(f"`only` has {name!r}, which is not an operation", config.choices(str(name), known))
        kept = tuple(transaction for transaction in self.transactions if transaction.name in wanted)
        return replace(self, transactions=kept, left_out=tuple(name for name in known if name not in wanted))


def read(sources: Sequence[Source], ordered: Collection[str] = (), options: ExploreSettings | None = None) -> Input:
    """Read the schema, the transactions and the settings from the user's sources.

    ``options`` are added to the settings of a TOML file among the sources. Raises `BadInput`.
    """
    reader = _SourceSorter()
    for source in sources:
        reader.add(source)
    transactions, from_files = reader.transactions, reader.settings
    if len(from_files) > 1:
        raise BadInput(f"there are {len(from_files)} TOML files", "Give one, or explore them one after the other.")
    settings = from_files[0] if from_files else ExploreSettings()
    settings = settings.merge_with(config.parse_settings({"ordered": ordered})).merge_with(options or ExploreSettings())
    for name, operation in settings.operations.items():
        transactions.append(Transaction(name, operation=operation))
    _check_names(transactions, settings)
    marked, ordered = [], set(settings.ordered)
    for transaction in transactions:
        marked.append(replace(transaction, is_ordered=transaction.is_ordered or transaction.name in ordered))
    return Input(tuple(reader.schema), tuple(marked), settings, paths=tuple(reader.paths))


class _SourceSorter:
    """Sorts the parts of each source into schema, transactions and the settings of TOML files."""

    def __init__(self) -> None:
        self.schema: list[scripts.Script] = []
        self.transactions: list[Transaction] = []
        self.settings: list[ExploreSettings] = []
        self.paths: list[Path] = []
        self._has_sql = False  # whether an earlier source has had SQL

    def add(self, source: Source) -> None:
        if isinstance(source, Mapping):
            self.transactions += [_make_transaction(name, body) for name, body in source.items()]
            return
        if isinstance(source, str) and re.fullmatch(r"\S+\.toml", source):
            source = Path(source)
        if os.path.exists(str(source)):  # noqa: PTH110 (that of pathlib raises for a long text)
            self.paths.append(Path(source).resolve())
        for run in find_runs(source, is_wanted=_has_transaction):
            known = len(self.transactions)
            if isinstance(run, str):
                self._add_schema(scripts.read_text(self._schema_of_text(run, ""), ""), [])
                self._check_unnamed(self.schema[-1:], [], has_names=len(self.transactions) > known)
                continue
            if os.path.isdir(str(source)):  # noqa: PTH112 (that of pathlib raises for a long text)
                # In a folder, "vote_down.sql" counts as the undo of a migration
                _check_unread(set(Path(source).rglob("*down.sql")) - {migration.path for migration in run})
            # A tool applies its migrations in one session. Other files get a session each, as with psql
            has_tool = any(migration.tool for migration in run)
            sessions = [run] if has_tool else [[migration] for migration in run]
            for migrations in sessions:
                self._add_schema(scripts.read_files(migrations, self._schema_of_file), migrations)
            self._check_unnamed(self.schema[-len(sessions) :], run, has_names=len(self.transactions) > known)

    def _check_unnamed(self, schemas: list[scripts.Script], run: list[Migration], *, has_names: bool) -> None:
        """Refuse a change of rows that is probably a transaction without its name.

        The first file may change rows, and so may a tool's migrations, and numbered files in a folder without names.
        """
        statements = [statement for script in schemas for statement in script.statements]
        is_first = not self._has_sql
        self._has_sql = self._has_sql or has_names or bool(statements)
        if is_first and len(run) <= 1:
            return
        exempt = [each for each in run if each.tool or (is_numbered(each.path) and not (has_names or each.is_named))]
        may_change = {str(each.path) for each in ([run[0], *exempt] if is_first else exempt)}
        for statement in statements:
            if statement.file not in may_change and rules.matches(_CHANGES_ROWS, statement):
                what = f"{place(statement.file, statement.line)} changes rows, but is in no transaction with a name"
                raise BadInput(what, "Write `-- name: NAME` above it. If it prepares rows, move it to your first file.")

    def _add_schema(self, script: scripts.Script, migrations: list[Migration]) -> None:
        files = {statement.file for statement in script.statements if statement.file}
        included = files - {str(migration.path) for migration in migrations}
        _check_unread(map(Path, included))
        self.schema.append(script)

    def _schema_of_file(self, path: Path) -> str:
        """Keep the settings or the transactions of a file, and return its schema."""
        text = text_of(path)
        if config.is_toml(path, text):
            self.settings.append(config.from_toml(path, text))
            return ""
        return self._schema_of_text(text, str(path))

    def _schema_of_text(self, text: str, file: str) -> str:
        """Keep the transactions of a text, and return the part before them."""
        schema, *named = _sections(text.removeprefix("\ufeff"), file)
        _check_spelling(schema, file)
        if _ordered_lines(schema):
            raise _misplaced_mark_error(file or "the schema")
        self.transactions += [_parse_transaction(section, file) for section in named]
        return schema.text


def _check_names(transactions: Sequence[Transaction], settings: ExploreSettings) -> None:
    names = Counter(transaction.name for transaction in transactions)
    if not names and settings.has_application:
        raise BadInput("there is no operation", 'Write a line "NAME" = "COMMAND" for each one below [operations].')
    if not names:
        raise BadInput("there is no transaction", "Write a line `-- name: NAME` before the SQL of each transaction.")
    if len(names) < len(transactions):
        raise BadInput(f"two transactions have the name {names.most_common(1)[0][0]!r}", "Rename one.")
    if settings.ready and not settings.serve:
        raise BadInput("there is `ready`, but no `serve`", "Add the command that starts the server.")
    for name in settings.ordered:
        if name not in names:
            raise BadInput(f"there is no transaction {name!r} to order", f"Use one of {', '.join(names)}.")


def _make_transaction(name: object, body: object) -> Transaction:
    if not isinstance(name, str) or not name.strip():
        raise BadInput(f"{name!r} is not a name for a transaction", "Use some text.")
    if isinstance(body, str):
        return _parse_transaction(_Section(name, _without_name(body), 1), "")
    if not callable(body) or inspect.iscoroutinefunction(body):
        what = f"transaction {name!r} is neither SQL nor a plain function"
        raise BadInput(what, "Give SQL as text, or a function of a psycopg connection that is not async.")
    return Transaction(name, function=body)


def _parse_transaction(section: _Section, file: str) -> Transaction:
    name, statements = section.name, list(split(section.text, file, section.line))
    _check_spelling(section, file)
    marks = _ordered_lines(section)
    if statements and marks and marks[-1] > statements[0].line:
        raise _misplaced_mark_error(place(file, marks[-1]))
    # The transactions never overlap within a region, so their isolation level makes no difference
    if statements and rules.transaction_word(statements[0]) == "begin":
        del statements[0]
    if statements and rules.transaction_word(statements[-1]) == "commit":
        del statements[-1]
    statements = [statement for statement in statements if not rules.matches(r"set transaction\b", statement)]
    if not statements:
        raise BadInput(f"transaction {name!r} has no statement", "Write its SQL after its name.")
    for statement in statements:
        where = f"transaction {name!r} ({place(file, statement.line)})"
        if rules.transaction_word(statement):
            raise BadInput(f"{where} begins or ends a transaction midway", "Give each transaction its own name.")
        if statement.command:
            raise BadInput(f"{where} has a command of psql", "Use only SQL in a transaction.")
        if found := rules.matches(_UNJUDGED, statement):
            what = f"{where} cannot be judged, because it runs {found[0].upper()}"
            raise BadInput(what, "Use SELECT, INSERT, UPDATE, DELETE, MERGE and TRUNCATE.")
    return Transaction(name, tuple(statements), is_ordered=bool(marks))


def _misplaced_mark_error(where: str) -> BadInput:
    what = f"{where}: it is not clear which transaction `-- ordered` marks"
    return BadInput(what, "Write it between a transaction's `-- name:` and its first statement.")


# The markers `-- name: NAME` and `-- ordered`

_NAME = re.compile(r"^[ \t]*(--)[ \t]*name[ \t]*:(.*)$", re.MULTILINE)
_ORDERED = re.compile(r"^[ \t]*(--)[ \t]*ordered[ \t\r]*$", re.MULTILINE | re.IGNORECASE)
#: sqlc and aiosql write the kind of a query after its name.
_SUFFIX = re.compile(r"(?<!\s)\s++:\w++$|(?<=\w)(\([\w\s,]*\))?(<!|\*!|[!^$#])?$")
#: A comment of any kind that begins with one of the two words, and the rest of its line. pg_dump writes "Type:".
_SUSPECT = re.compile(r"(?i)(?:--|/\*\s*+|#|//)[^\w\n]*+(n[ame]{2,4}|ordered)\b(?!.*Type:)(.*?)(?:\*/|\n|\Z)")
#: Has a group wherever `_SUSPECT` may match. Most dumps have no such place, and need not be split for the search.
_HINT = re.compile(r"(?i)(?:--|/\*|#|//)\W*+((?:n[ame]{2,4}|ordered)\b(?!.{0,300}Type:))?")
#: Comments such as "name of the customer" or "name must be unique".
_PROSE = re.compile(
    r"(?i)\s+(of|the|an?|and|or|in|for|to|from|as|on|by|with|it)\b|.*\b(is|are|was|be|has|must|can|may|should|not)\b"
)
_LONGEST_NAME = 4  # words
#: No transaction begins like this.
_DEFINITION = r"(?:create|alter|drop|comment|grant|revoke)\b"


class _Section(NamedTuple):
    """The SQL after a name, and the line of the file in which it begins. The schema has an empty name."""

    name: str
    text: str
    line: int


def _sections(text: str, file: str) -> Iterator[_Section]:
    """The schema, then each name with its SQL. Raises `BadInput`."""
    name, start, line = "", 0, 1
    while found := next(_marker_lines(_NAME, text, line, start), None):
        yield _Section(name, text[start : found[0].start()], line)
        marker, line = found
        name, start = _SUFFIX.sub("", marker[2].strip()), marker.end()
        if not name or "--" in name:
            what = f"{place(file, line)}: {marker[0].strip()!r} is not a name"
            raise BadInput(what, "Write `-- name: NAME`, and `-- ordered` on a line of its own.")
    yield _Section(name, text[start:], line)


def _marker_lines(
    pattern: re.Pattern[str], text: str, line: int, start: int = 0
) -> Iterator[tuple[re.Match[str], int]]:
    """Each line that matches and is not inside a string, a comment or parentheses, with its number."""
    found = pattern.search(text, start)
    if not found:
        return
    for part in _readable_parts(text, line, start):
        while isinstance(part, Comment) and found.start(1) <= part.token.start:
            if found.start(1) == part.token.start:
                yield found, part.line
            if not (found := pattern.search(text, found.end())):
                return


def _readable_parts(text: str, line: int, start: int = 0) -> Iterator[Statement | Comment]:
    """The parts up to a string or a comment that is never closed. Whoever reads the SQL will report that."""
    with suppress(BadInput):
        yield from parts(text, "", line, start)


def _without_name(text: str) -> str:
    """The SQL of a transaction that is named elsewhere, without a name on its first line."""
    return _NAME.sub("", text, count=1) if _NAME.match(text.lstrip()) else text


def _ordered_lines(section: _Section) -> list[int]:
    """The numbers of the lines `-- ordered` that are not inside a string, a comment or parentheses."""
    return [line for _, line in _marker_lines(_ORDERED, section.text, section.line)]


def _check_spelling(section: _Section, file: str) -> None:
    """Refuse a comment between two statements that was probably meant as a marker, such as ``-- name buy``."""
    if not any(hint[1] for hint in _HINT.finditer(section.text)):
        return
    marks = set(_ordered_lines(section))
    may_hide_a_name = not section.name  # no comment before a transaction's first statement can hide another one
    error = None
    for part in _readable_parts(section.text, section.line):
        if isinstance(part, Comment):
            if not part.is_inside and part.line not in marks:
                error = error or _misspelling(part.token.text, place(file, part.line), may_hide_a_name)
        elif rules.matches(_DEFINITION, part):
            error, may_hide_a_name = None, True
        else:  # another language's comment, such as "# name: buy", is read as the beginning of a statement
            if error := error or _misspelling(part.sql, place(file, part.line), may_hide_a_name):
                raise error
            may_hide_a_name = True
    if error:
        raise error


def _misspelling(text: str, where: str, may_hide_a_name: bool) -> BadInput | None:
    """The error for a text that begins with a misspelt marker."""
    comment = _SUSPECT.match(text)
    if not comment or not _looks_like_a_marker(comment[1], comment[2]):
        return None
    if comment[1].lower() == "ordered":
        what = f"{where} looks like a mark, but would order nothing"
        return BadInput(what, "Write `-- ordered` on a line of its own, or reword the comment.")
    if may_hide_a_name:
        what = f"{where} looks like a name, but would not begin a transaction"
        return BadInput(what, "Write `-- name: NAME` on a line of its own, or reword the comment.")
    return None


def _has_transaction(file: Path) -> bool:
    return file.is_file() and any(section.name for section in _sections(text_of(file, warn=False), str(file)))


def _check_unread(files: Iterable[Path]) -> None:
    """Refuse transactions in files that are not searched for them."""
    for file in sorted(files):
        if _has_transaction(file):
            what = f"{file} has a transaction, which would not be explored"
            raise BadInput(what, "Give this file by its own name, in place of its folder or a line that includes it.")


def _looks_like_a_marker(word: str, rest: str) -> bool:
    """Whether a comment's first word and its rest look like a marker, and not like prose.

    ``name buy`` and ``ordered = yes`` do. ``name, email``, ``name of the buyer`` and ``ordered by price`` do not.
    """
    if rest.lstrip().startswith((":", "=")):
        return True
    words = re.findall(r"\w++(?:-++\w++)*+", rest.lower())
    if word.lower() == "ordered":
        return set(words) <= {"true", "false", "yes", "no"}
    is_heading = word == "Name" and len(words) > 1 and ":" not in rest  # such as "Name uniqueness check"
    is_prose = is_heading or "," in rest or _PROSE.match(rest)
    return word.lower() == "name" and 0 < len(words) <= _LONGEST_NAME and not is_prose
