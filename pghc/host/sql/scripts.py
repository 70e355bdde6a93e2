"""Finds and reads SQL scripts as tools write them: dumps, migrations and files for psql. It needs no server."""

import os
import re
import warnings
from collections.abc import Callable, Iterator, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, replace
from itertools import takewhile
from pathlib import Path

from pghc.errors import BadInput
from pghc.host.input_files import naming_lack_of_memory
from pghc.host.sql import rules
from pghc.host.sql.decoding import archive_remedy, text_of
from pghc.host.sql.errors import USE_THE_TOOL, advising_the_tool
from pghc.host.sql.migrations import liquibase, marks, settings
from pghc.host.sql.migrations.folders import files_to_run
from pghc.host.sql.migrations.tools import Migration, Section, Tool
from pghc.host.sql.statements import Statement, place, split

#: Stands between two files, so that the next has only the settings that its tool would leave it.
_RESET = Statement("", 0, "reset all", "reset all")
CONNECT = "\\connect"
_NUMBERED = re.compile(r"[0-9]+_")
_PLACEHOLDER = re.compile(r"(?<!\$)\$\{[\w:.-]+\}")


#: SQL as text, the path of a file or of a folder of migrations, or several of these.
Source = str | os.PathLike[str] | Sequence[str | os.PathLike[str]]


@dataclass(frozen=True)
class Script:
    """The statements that psql is to run, from any number of texts and files."""

    statements: tuple[Statement, ...]
    #: Whether it is only SQL that was given as text, and says nothing about transactions.
    is_plain_text: bool = False

    def __bool__(self) -> bool:
        return bool(self.statements)


def read(source: Source | Script) -> Script:
    """The script in a text, a file, a folder of migrations, or a list of these. Raises `BadInput`."""
    if isinstance(source, Script):
        return source
    statements: list[Statement] = []
    is_plain_text = True
    for run in find_runs(source):
        script = read_text(run, "") if isinstance(run, str) else read_files(run)
        statements += [_RESET, *script.statements] if statements else script.statements
        is_plain_text = is_plain_text and script.is_plain_text
    return Script(tuple(statements), is_plain_text)


def read_text(text: str, file: str) -> Script:
    """The script in ``text``, which is from ``file``, or from none if that is empty. Raises `BadInput`."""
    return _script(marks.sections(text, file), file)


def read_files(migrations: list[Migration], sql_of: Callable[[Path], str] = text_of) -> Script:
    """The script of one run of a tool. ``sql_of`` reads a file. Raises `BadInput`."""
    statements: list[Statement] = []
    latest: list[Statement] = []  # those since the last reset
    for index, migration in enumerate(migrations):
        file = str(migration.path)
        with naming_lack_of_memory(file), nullcontext() if migration.is_named else advising_the_tool():
            text = sql_of(migration.path)
            is_liquibases = migration.tool is Tool.LIQUIBASE
            script = _script(liquibase.sections(text, migration), file) if is_liquibases else read_text(text, file)
        inherited = []
        if statements:
            # Sqitch starts a new psql for each script
            statements.append(Statement(file, 1, command=CONNECT) if migration.tool is Tool.SQITCH else _RESET)
            inherited = settings.inherited_settings(migration, migrations[index - 1], latest)
        latest = inherited + [replace(each, is_migration=not migration.is_named) for each in script.statements]
        statements += latest
    return Script(tuple(statements))


def _script(sections: list[Section], file: str) -> Script:
    """Split the sections into statements, check them, and combine them into one script."""
    statements: list[Statement] = []
    for section in sections:
        statements += _section_statements(section, file)
    _check_blocks(statements)
    has_tool = any(section.in_transaction is not None for section in sections)
    is_for_psql = any(statement.command or rules.transaction_word(statement) for statement in statements)
    return Script(tuple(_with_one_database(statements)), is_plain_text=not (file or has_tool or is_for_psql))


def _section_statements(section: Section, file: str) -> list[Statement]:
    """The statements of a section, with the transaction and the condition that its tool would put around them."""
    statements = _statements(section.text, file, section.line, ())
    if not statements:
        return []
    if section.has_placeholders:
        _check_placeholders(statements)
    first_line, last_line = section.line, statements[-1].line
    if _gets_transaction(section, statements, file):
        statements = _in_transaction(statements, file, first_line)
    if section.path_repair and any(map(settings.sets_search_path, statements)):
        statements += split(section.path_repair, file, last_line)
    if section.condition:
        question = f"select {section.condition} as pghc_applies \\gset\n\\if :pghc_applies"
        statements = [*split(question, file, first_line), *statements, *split("\\endif", file, last_line)]
    return statements


def _gets_transaction(section: Section, statements: list[Statement], file: str) -> bool:
    needs_one = any(map(rules.needs_transaction, statements))
    # A new value of an enum cannot be used within the transaction that adds it
    adds_value = any(rules.matches(r"alter type\b.*\badd value\b", statement) for statement in statements)
    words = [word for word in map(rules.transaction_word, statements) if word]
    if section.in_transaction is None:  # sqlx would use one, and psql would not
        leaves_and_returns = words[:1] == ["commit"] and words[-1] == "begin"
        return bool(_NUMBERED.match(Path(file).name)) and (leaves_and_returns or (needs_one and not adds_value))
    return section.in_transaction and (needs_one or bool(words) or not adds_value)


def _in_transaction(statements: list[Statement], file: str, first_line: int) -> list[Statement]:
    """The statements within their tool's transaction. A migration may leave it with COMMIT, and return with BEGIN."""
    begin = list(split("begin", file, first_line))
    commit = list(split("commit", file, statements[-1].line))
    fitting = list(takewhile(rules.fits_in_transaction, statements))
    if len(fitting) == len(statements):
        return begin + statements + commit
    if rules.transaction_word(statements[len(fitting)]) != "commit":
        return statements
    words = [word for word in map(rules.transaction_word, statements) if word]
    return begin + statements + (commit if words[-1] == "begin" else [])


def _statements(text: str, file: str, first_line: int, including: tuple[Path, ...]) -> list[Statement]:
    """The statements of a text, and those of the files that it includes."""
    including = (*including, Path(file).resolve())
    statements: list[Statement] = []
    open_conditions: list[Statement] = []
    for statement in split(text, file, first_line):
        name, argument = re.findall(r"(\S*)\s*(.*)", statement.command)[0]
        if statement.sql:
            if not name or rules.check_command(statement):
                statements.append(statement)
        elif name in ("\\i", "\\include", "\\ir", "\\include_relative"):
            path = _find_file(
                argument.rstrip("; ").strip("'"), statement, beside=name in ("\\ir", "\\include_relative")
            )
            if path.resolve() in including:
                raise BadInput(f"{place(file, statement.line)}: {path} includes itself", "Remove that command.")
            statements += _statements(text_of(path), str(path), 1, including)
        elif name in ("\\q", "\\quit"):
            if not open_conditions:
                break
            statements.append(statement)  # if psql gets there, the script has given up
        elif name in ("\\c", CONNECT):
            statements.append(replace(statement, command=f"{CONNECT} {argument}"))
        elif rules.check_command(statement):
            if name == "\\if":
                open_conditions.append(statement)
            elif name == "\\endif" and open_conditions:
                open_conditions.pop()
            statements.append(_with_found_file(statement) if name.lower() == "\\copy" else statement)
    if open_conditions:
        raise BadInput(f"{place(file, open_conditions[-1].line)}: this \\if is never closed", "Add \\endif.")
    return _adapt_dump(statements) if _is_dump(text) else statements


def _check_placeholders(statements: list[Statement]) -> None:
    """Refuse a placeholder such as ${schema}. Within quotes it may be meant as it stands, and gives a warning."""
    for statement in statements:
        where = place(statement.file, statement.line)
        if found := _PLACEHOLDER.search(statement.shape):
            what = f"{where}: PGHC does not know the value of the placeholder {found[0]}"
            raise BadInput(what, f"Write the value in its place. {USE_THE_TOOL}")
        if found := _PLACEHOLDER.search(statement.sql):
            warnings.warn(f"{where}: the placeholder {found[0]} is not replaced.", stacklevel=2)


def _find_file(name: str, statement: Statement, *, beside: bool = False) -> Path:
    """The file that a command names. psql looks in the current folder, but authors often mean that of the script."""
    path = Path(os.path.expanduser(name))  # noqa: PTH111 (that of pathlib raises for an unknown user)
    if not beside and os.path.isfile(path):  # noqa: PTH113 (that of pathlib raises for a long name)
        return path
    if os.path.isfile(neighbour := Path(statement.file).parent / path):  # noqa: PTH113
        return neighbour
    raise BadInput(f"{place(statement.file, statement.line)}: there is no file {name}", "Correct its path.")


def _with_found_file(copy: Statement) -> Statement:
    """The command that copies from a file, with the absolute path of that file."""
    found = re.search(r"\bfrom\s+('(?:[^']|'')*'|[^\s;]+)", copy.command, re.IGNORECASE)
    if copy.rows is not None or not found:
        return copy
    path = str(_find_file(found[1].strip("'").replace("''", "'"), copy).absolute()).replace("'", "''")
    return replace(copy, command=f"{copy.command[: found.start(1)]}'{path}'{copy.command[found.end(1) :]}")


def _with_one_database(statements: list[Statement]) -> Iterator[Statement]:
    """Lead each new connection to the present database. Raises `BadInput` for a script that fills several."""
    names = set()
    for statement in statements:
        if not statement.command.startswith(CONNECT):
            yield statement
            continue
        arguments = re.sub(r"-reuse-previous=\w+|dbname=|[\"';]", "", statement.command).split()[1:]
        if arguments and arguments[0] not in ("-", "postgres", "template1"):
            names.add(arguments[0])
        if len(names) > 1:
            what = f"{place(statement.file, statement.line)}: the script connects to a second database"
            raise BadInput(what, "Give the script of one database, as pg_dump writes it.")
        yield replace(statement, command=CONNECT)


def _check_blocks(statements: list[Statement]) -> None:
    """Refuse a transaction without an end, which psql would roll back without a word."""
    begun = None
    for statement in statements:
        if word := rules.transaction_word(statement):
            begun = statement if word in ("begin", "chain") else None
    if begun:
        what = f"{place(begun.file, begun.line)}: this transaction never ends"
        raise BadInput(what, "Add COMMIT. The file may also be incomplete.")


# The texts and files that the user's argument stands for


def find_runs(source: Source, is_wanted: Callable[[Path], bool] | None = None) -> list[str | list[Migration]]:
    """Each text of ``source``, and for each path the files that one run of its tool applies. Raises `BadInput`."""
    if isinstance(source, list | tuple):
        found = []
        for item in source:
            found += find_runs(item, is_wanted)
        return found
    if isinstance(source, str) and not _is_path(source):
        return [source]
    if not isinstance(source, str | os.PathLike):
        raise BadInput(f"a script cannot be of type {type(source).__name__}", "Give SQL as text, or a file's path.")
    path = Path(os.path.expanduser(source))  # noqa: PTH111 (that of pathlib raises for an unknown user)
    if (path / "toc.dat").is_file():
        raise BadInput(f"{path} has a toc.dat, so it is not a folder of SQL", archive_remedy(path))
    return [files_to_run(path, is_wanted)]


def _is_path(text: str) -> bool:
    """Whether the text is a path, and not SQL.

    No SQL statement is one line that ends like a file's name, or that names an existing file.
    """
    if not text.strip() or re.search(r"[;\n\0]|--\s|^--|^\\", text):
        return False
    looks_like = re.fullmatch(r"\S*(\.sql|\.sql\.gz)|[\w.~-]*/[^\s*]*", text, re.IGNORECASE)
    return bool(looks_like) or os.path.exists(text)  # noqa: PTH110 (that of pathlib raises for a long text)


# Files of pg_dump, which must load into another database than their own

_DUMP_HEADER = re.compile(r"^-- PostgreSQL database dump\r?$", re.MULTILINE)
#: With --clean, a dump begins with these. It first replaces a view by a stub if the view is part of a cycle.
_CLEANING = (
    r"drop\b|alter (?:foreign )?table\b.*\bdrop\b|alter domain\b.*\bdrop\b|create or replace view\b"
    r"|select pg_catalog\.lo_unlink\b"
)
#: With --schema=public, a dump creates the schema that every new database has.
_PUBLIC = re.compile(r'CREATE SCHEMA (?:public|"public")')


def _is_dump(text: str) -> bool:
    return bool(_DUMP_HEADER.search(text, 0, 4096))


def _adapt_dump(statements: list[Statement]) -> list[Statement]:
    """The statements of a dump, of which those of --clean may fail, as pg_dump's manual says."""
    found = []
    has_created = False
    for statement in statements:
        is_cleaning = not has_created and bool(rules.matches(_CLEANING, statement))
        if not is_cleaning and rules.matches(r"create (?!database\b)", statement):
            has_created = True
        may_fail = is_cleaning or bool(_PUBLIC.fullmatch(statement.sql))
        found.append(replace(statement, is_dumped=True, may_fail=may_fail))
    return found
