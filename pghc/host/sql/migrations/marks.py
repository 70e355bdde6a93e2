"""Reads the comments by which tools mark the undo in a file, and a migration that runs outside a transaction."""

import re
import warnings
from bisect import bisect_left
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path

from pghc.errors import BadInput
from pghc.host.sql.errors import USE_THE_TOOL
from pghc.host.sql.migrations import flyway, liquibase
from pghc.host.sql.migrations.tools import Section, Tool, setting
from pghc.host.sql.statements import place_in
from pghc.host.sql.tokens import TokenKind, tokens, with_semicolons


def _comment(pattern: str) -> re.Pattern[str]:
    """Matches a line that is such a comment. In ``pattern``, a space stands for any blanks."""
    blank = r"[^\S\n]"  # also the no-break space of a web page
    words = pattern.replace(" ", f"{blank}+")
    return re.compile(rf"^\ufeff?{blank}*--{blank}*(?:{words}){blank}*$", re.IGNORECASE | re.MULTILINE)


_DASHES = re.compile("--.*")
#: As goose and sql-migrate write it, then dbmate, then the undo of tern, MyBatis and Play.
_DIRECTION = _comment(
    r"(?:\+goose |\+migrate |migrate:)(?:(?P<up>up)|down)\b.*|-- create above / drop below ----|//@undo|(?:-+ )?!downs"
)
#: With other words behind it, and without its counterpart, such a line is an ordinary comment.
_SENTENCE = _comment(r"(?:\+goose |\+migrate |migrate:)down(?! (?:notransaction|transaction:))\b.*\w.*")
#: As node-pg-migrate and others write it. These are ordinary words, so they count only if both are there.
_PLAIN_DIRECTION = _comment(r"(?:(?P<up>up)|down)(?P<migration> migration)?")
_STATEMENT_END = _comment(r"\+(?:goose|migrate) StatementEnd")
_ENVSUB = _comment(r"\+goose envsub (?:(?P<on>on)|off)")
_VARIABLE = re.compile(r"(?<![\w$])\$(?:\{[A-Za-z_]\w*\}?|[A-Za-z_]\w*+(?!\$))")
#: For a whole file, as goose, sqlx, Atlas and tern write it.
_NO_TRANSACTION = _comment(r"\+goose no transaction|no-transaction|atlas:txmode none|-- tern: disable-tx ----")
#: For one direction, as sql-migrate and dbmate write it.
_NO_TRANSACTION_OPTION = re.compile(r"\b(?:notransaction|transaction:false)\b", re.IGNORECASE)

_ARCHIVE = _comment("atlas:txtar")
_ARCHIVED_FILE = _comment(r"(?P<up>migration\.sql) --|\S+\.sql --")
_DELIMITER = _comment(r"atlas:delimiter (?P<delimiter>\S.*?)")
_CHECKPOINT = _comment(r"atlas:checkpoint\b.*")
_UP = {
    Tool.GOOSE: _comment(r"\+goose up\b.*"),
    Tool.DBMATE: _comment(r"migrate:up\b.*"),
    Tool.SQL_MIGRATE: _comment(r"\+migrate up\b.*"),
}


def sections(text: str, file: str) -> list[Section]:
    """The parts of ``text`` that its tool would apply. ``file``: its path, or empty. Raises `BadInput`."""
    if liquibase.is_formatted(text):
        return liquibase.changesets(text, file)
    in_transaction = False if _marks(_NO_TRANSACTION, text) else _in_transaction(file)
    if delimiters := _marks(_DELIMITER, text):
        delimiter = delimiters[0]["delimiter"].replace("\\n", "\n")
        header = delimiters[0].end() + 1
        text = text[:header] + with_semicolons(text[header:], re.compile(re.escape(delimiter)))
    directions = _directions(text, file)
    if not directions:
        return [Section(text, 1, in_transaction, has_placeholders=flyway.is_script(Path(file)))]
    found = []
    variables, line, counted = list(_goose_variables(text)), 1, 0
    for start, end, mark in _forward_parts(text, directions, file):
        line, counted = line + text.count("\n", counted, start), start
        _check_variables(variables, start, end, file)
        is_outside = in_transaction is False or bool(_NO_TRANSACTION_OPTION.search(mark))
        found.append(Section(_STATEMENT_END.sub(";", text[start:end]), line, not is_outside))
    return found


def is_checkpoint(text: str) -> bool:
    """Whether Atlas has written the whole schema into this file."""
    return bool(_marks(_CHECKPOINT, text))


def tool_of(text: str) -> Tool | None:
    """The tool whose marks the text has."""
    if liquibase.is_formatted(text):
        return Tool.LIQUIBASE
    for tool, pattern in _UP.items():
        if _marks(pattern, text):
            return tool
    return None


def _directions(text: str, file: str) -> list[re.Match[str]]:
    """The marks at which a part of the file begins. Their group "up" is set if that part is to be applied."""
    if _marks(_ARCHIVE, text):
        return _marks(_ARCHIVED_FILE, text)
    directions = _marks(_DIRECTION, text)
    if not all(_SENTENCE.match(mark[0]) for mark in directions):
        return directions
    return _plain_directions(text, file)


def _plain_directions(text: str, file: str) -> list[re.Match[str]]:
    """The comments "up" and "down", if they divide the file into a migration and its undo.

    A bare "up" and "down" may also label columns or functions. So "up" must be on top, and "down" follow a ";".
    """
    marks = _marks(_PLAIN_DIRECTION, text)
    if [bool(mark["up"]) for mark in marks] != [True, False]:
        return []
    up, down = marks
    if up["migration"] and down["migration"]:
        return marks
    code = [token for token in tokens(text[: down.start()]) if token.kind is not TokenKind.COMMENT]
    if not code or code[0].start < up.start() or code[-1].text != ";":
        return []
    where = place_in(text, down.start(), file)
    warnings.warn(f"{where}: the rest is left out, because `{down[0].strip()}` seems to begin an undo.", stacklevel=2)
    return marks


def _forward_parts(text: str, directions: list[re.Match[str]], file: str) -> Iterator[tuple[int, int, str]]:
    """The start, the end and the mark of each part except the undo."""
    first = directions[0]
    if not _UP[Tool.SQL_MIGRATE].match(first[0]):
        yield 0, first.start(), ""
    elif any(token.kind is not TokenKind.COMMENT for token in tokens(text[: first.start()])):
        where = place_in(text, first.start(), file)
        warnings.warn(f"{where}: the SQL above this mark is left out, as sql-migrate would skip it.", stacklevel=2)
    ends = [mark.start() for mark in directions[1:]] + [len(text)]
    for mark, end in zip(directions, ends, strict=True):
        if mark["up"]:
            yield mark.end(), end, mark[0]


def _marks(pattern: re.Pattern[str], text: str) -> list[re.Match[str]]:
    """The lines that match, from the first one on that is a comment, and not part of a string or a function."""
    marks = []
    for dashes in _DASHES.finditer(text):  # in the rows of a large dump, this is much faster than the pattern
        if mark := pattern.match(text, text.rfind("\n", 0, dashes.start()) + 1):
            marks.append(mark)
    for token in tokens(text):
        while marks and marks[0].end() <= token.start:
            del marks[0]
        if not marks or (token.kind is TokenKind.COMMENT and token.start >= marks[0].start()):
            break
    else:
        return []
    return marks


def _in_transaction(file: str) -> bool | None:
    """Whether the tool that names its files like this uses a transaction. None if the name does not show a tool."""
    path = Path(file)
    if flyway.is_script(path):
        return setting(Path(f"{path}.conf"), "executeInTransaction") != "false"
    if path.name == "up.sql":  # Diesel
        return setting(path.with_name("metadata.toml"), "run_in_transaction") != "false"
    if path.name == "migration.sql" or path.name.endswith(".up.sql"):  # Prisma, golang-migrate, sqlx
        return True
    if file and path.with_name("atlas.sum").is_file():
        return True
    return None


def _goose_variables(text: str) -> Iterator[re.Match[str]]:
    """The variables that goose would take from the environment."""
    for switch, following in pairwise([*_ENVSUB.finditer(text), None]):
        if switch and switch["on"]:
            yield from _VARIABLE.finditer(text, switch.end(), following.start() if following else len(text))


def _check_variables(variables: list[re.Match[str]], start: int, end: int, file: str) -> None:
    """Refuse the first of the variables between ``start`` and ``end``."""
    first = bisect_left(variables, start, key=lambda variable: variable.start())
    if first < len(variables) and (variable := variables[first]).start() < end:
        where = place_in(variable.string, variable.start(), file)
        what = f"{where}: goose would take {variable[0]} from the environment, and PGHC does not"
        raise BadInput(what, f"Write the value in its place. {USE_THE_TOOL}")
