"""Reads Liquibase's formatted SQL, and the changelogs in XML, YAML or JSON that only name SQL files."""

from __future__ import annotations

import re
import warnings
from pathlib import Path

from pghc._sql.decoding import text_of
from pghc._sql.migrations.sections import Section, with_semicolons
from pghc._sql.migrations.tools import Migration, Tool
from pghc._sql.statements import place
from pghc._sql.tokens import Kind, tokens
from pghc.errors import BadInput

__all__ = ["changesets", "included", "is_changelog", "is_formatted", "roots", "sections"]

_DUMP = "Let Liquibase migrate a database, and load its dump."
#: After each changeset, Liquibase puts its default schema first.
_PUBLIC_FIRST = "select set_config('search_path', rtrim('public, ' || current_setting('search_path'), ', '), false)"

_HEADER = re.compile(r"[\s\ufeff]*--[ \t]*liquibase[ \t]*formatted", re.IGNORECASE)
_DIRECTIVE = r"(?im)^[ \t]*--[ \t]*"
_CHANGESET = re.compile(rf"{_DIRECTIVE}changeset[ \t]+(?:\"[^\"]*\"|[^\n:]+):[ \t]*(?:\"[^\"]*\"|\S+)(.*)")
_PROPERTY = re.compile(rf"{_DIRECTIVE}property[ \t]+(.*\bname:.*)")
_IGNORED_LINES = re.compile(rf"{_DIRECTIVE}ignoreLines:(?:start(?s:.*?)(?:ignoreLines:end|\Z)|([0-9]+))")
_PRECONDITIONS = re.compile(rf"{_DIRECTIVE}preconditions\b(.*)")
_PRECONDITION = re.compile(rf"{_DIRECTIVE}precondition-([\w-]+)(.*)")
_SKIPPING = ("MARK_RAN", "CONTINUE")
_SQL_CHECK = re.compile(r"""\s*expectedResult:(?:"([^"]*)"|'([^']*)'|(\S+))\s+(.*?)[;\s]*""", re.IGNORECASE)
_INCLUDE = re.compile(rf"{_DIRECTIVE}include(?:All)?[ \t]+(?:file|path):")
_ATTRIBUTE = re.compile(r'(\w+):(?:"([^"]*)"|(\S*))')
#: Liquibase allows a blank after these attributes, and not after the others.
_PADDED = re.compile(r"\b(dbms|name|value):[ \t]+", re.IGNORECASE)
#: Without an endDelimiter, such a line may follow a statement.
_DEFAULT_DELIMITER = re.compile(r"(?im)(?<=;)\s*^[ \t]*(?:/|go)[ \t\r]*$")

_CHANGELOG_SUFFIXES = (".xml", ".yaml", ".yml", ".json")
_CHANGELOG_COMMENT = re.compile(r"(?s:<!--.*?-->)|(?m:(?:^|\s)#.*)")
#: The start of an entry: an element of XML, or a key of YAML or JSON.
_ENTRY = re.compile(r"""(?:<|\b(?=\w+["']?\s*:))(includeAll|include|changeSet)\b""")
#: What does not change the files that a changeset runs: its undo, its comment, and that it is for Postgres.
_BESIDE_THE_POINT = re.compile(
    r"""<(rollback|comment)\b[^>]*(?:/>|>.*?</\1>)|\brollback["']?\s*:(?!.*\bchanges\b).*"""
    r"""|\bdbms["']?\s*[:=]\s*["']?postgresql\b""",
    re.DOTALL,
)
#: An undo in YAML ends at the next key of its changeset.
_YAML_ROLLBACK = re.compile(r"(?m)^( *)rollback:.*(?:\n+\1[ -].*)*")
_KEY = re.compile(r"""(?<=<)\w+|\b\w+(?=["']?\s*[:=])""")
#: The elements, attributes and keys of a changeset that only runs SQL files.
_PLAIN_KEY = re.compile(
    r"id|author|comment|labels|changes|sqlFile|path|classpath|relativeToChangelogFile|encoding"
    r"|splitStatements|stripComments|runOnChange|runAlways|runInTransaction|logicalFilePath"
)


def is_formatted(text: str) -> bool:
    return bool(_HEADER.match(text))


def sections(text: str, migration: Migration) -> list[Section]:
    """The changesets of a file. A sqlFile is one changeset, and so is a file without the header. Raises `BadInput`."""
    if is_formatted(text) and not migration.is_sql_file:
        return changesets(text, str(migration.path))
    body = _delimited(text, "")
    is_expanded = migration.is_sql_file
    return [Section(body, 1, migration.in_transaction, has_placeholders=is_expanded, path_repair=_PUBLIC_FIRST)]


def changesets(text: str, file: str) -> list[Section]:
    """The changesets that ``liquibase update`` runs on Postgres if it is given no context. Raises `BadInput`."""
    text = _with_properties(_without_ignored_lines(text))
    if include := _INCLUDE.search(text):
        raise BadInput(f"{_place(text, include.start(), file)}: PGHC does not follow this include", _DUMP)
    marks = list(_CHANGESET.finditer(text))
    ends = [mark.start() for mark in marks] + [len(text)]
    for token in tokens(text[: ends[0]]):
        if token.kind is not Kind.COMMENT:
            what = f"{_place(text, token.start, file)} is in no changeset, so Liquibase would not run it"
            raise BadInput(what, "Write a line `--changeset AUTHOR:ID` above it.")
    found = []
    line, counted = 1, 0
    for mark, end in zip(marks, ends[1:], strict=True):
        line, counted = line + text.count("\n", counted, mark.end()), mark.end()
        attributes = _attributes(mark[1])
        if _applies(attributes):
            body = _delimited(text[mark.end() : end], attributes.get("enddelimiter", ""))
            in_transaction = attributes.get("runintransaction", "").lower() != "false"
            condition = _condition(body, place(file, line))
            found.append(
                Section(body, line, in_transaction, condition, has_placeholders=True, path_repair=_PUBLIC_FIRST)
            )
    return found


def _attributes(text: str) -> dict[str, str]:
    text = _PADDED.sub(r"\1:", text)
    return {name.lower(): quoted or plain for name, quoted, plain in _ATTRIBUTE.findall(text)}


def _applies(attributes: dict[str, str]) -> bool:
    """Whether a changeset or a property is meant for Postgres, and needs no context."""
    context = attributes.get("context") or attributes.get("contextfilter", "")
    if attributes.get("ignore", "").lower() == "true" or _needs_context(context):
        return False
    systems = re.findall(r"!?\w+", attributes.get("dbms", "").lower())
    wanted = {system for system in systems if not system.startswith("!")}
    return "!postgresql" not in systems and (not wanted or not wanted.isdisjoint({"postgresql", "all"}))


def _needs_context(expression: str) -> bool:
    """Whether each alternative begins with @, and so applies only if its context is given."""
    return all(alternative.strip().startswith("@") for alternative in re.split(r",|\sor\s", expression))


def _without_ignored_lines(text: str) -> str:
    """``text`` with empty lines for those that ``--ignoreLines`` names."""
    while found := _IGNORED_LINES.search(text):
        end = found.end()
        for _ in range(min(int(found[1]), len(text)) + 1 if found[1] else 0):  # its own line, and so many more
            end = text.find("\n", end) + 1 or len(text)
        text = text[: found.start()] + "\n" * text.count("\n", found.start(), end) + text[end:]
    return text


def _with_properties(text: str) -> str:
    """``text`` with the values of its own ``--property`` lines. The first value of a name counts."""
    for definition in _PROPERTY.findall(text):
        attributes = _attributes(definition)
        if _applies(attributes) and "name" in attributes:
            text = text.replace("${" + attributes["name"] + "}", attributes.get("value", ""))
    return text


def _delimited(body: str, delimiter: str) -> str:
    """``body`` with semicolons for its endDelimiter, which is written like a regular expression."""
    delimiter = re.sub(r"\\[nrs][*+?]?|\\|^\^", "", delimiter)
    if delimiter in ("", ";"):
        return with_semicolons(body, _DEFAULT_DELIMITER)
    is_also_sql = delimiter.lower() in ("/", "go", "$$")  # then it counts only on a line of its own
    before = r"^[ \t]*" if is_also_sql else ""
    return with_semicolons(body, re.compile(rf"(?im){before}{re.escape(delimiter)}[ \t\r]*$"))


def _condition(body: str, where: str) -> str:
    """The preconditions that decide whether a changeset runs, as SQL. Those that can only stop Liquibase do not."""
    options = _PRECONDITIONS.search(body)
    reactions = _attributes(options[1]) if options else {}
    on_failure = reactions.get("onfail", "").upper()
    on_error = reactions.get("onerror", "").upper()
    if on_failure not in _SKIPPING:
        if on_error in _SKIPPING:
            what = f"{where}: this changeset runs, although Liquibase would skip it if its precondition had an error."
            warnings.warn(what, stacklevel=2)
        return ""
    conditions = []
    for kind, rest in _PRECONDITION.findall(body):
        check = _SQL_CHECK.fullmatch(rest)
        if kind.lower() != "sql-check" or not check:
            raise BadInput(f"{where}: PGHC cannot evaluate this changeset's precondition {kind}", _DUMP)
        expected = (check[1] or check[2] or check[3] or "").replace("'", "''")
        conditions.append(f"concat(({check[4]}\n)) = '{expected}'")  # unlike a cast, concat writes true as t
    return " and ".join(conditions)


def _place(text: str, index: int, file: str) -> str:
    return place(file, text.count("\n", 0, index) + 1)


# Changelogs in XML, YAML and JSON


def is_changelog(path: Path) -> bool:
    if path.suffix.lower() not in _CHANGELOG_SUFFIXES or not path.is_file():
        return False
    try:
        with path.open("rb") as file:
            start = file.read(2**16).replace(b"\0", b"")  # UTF-16 has zero bytes
            return bool(re.search(rb"\bdatabaseChangeLog\b", start))
    except OSError:
        return False


def roots(changelogs: list[Path]) -> list[Path]:
    """The changelogs that no other one includes. Raises `BadInput`."""
    inner: set[Path] = set()
    for changelog in changelogs:
        inner.update(entry.path.resolve() for entry in _includes(changelog))
    return [changelog for changelog in changelogs if changelog.resolve() not in inner]


def included(changelog: Path) -> list[Migration]:
    """The SQL files of a changelog and its includes, in order. Only a sqlFile can run twice. Raises `BadInput`."""
    files, seen = [], set()
    left = [Migration(changelog)]
    while left:
        entry = left.pop()
        if entry.is_sql_file:
            files.append(entry)
        elif entry.path.resolve() not in seen:
            seen.add(entry.path.resolve())
            if entry.path.suffix.lower() in _CHANGELOG_SUFFIXES:
                left += reversed(_includes(entry.path))
            else:
                files.append(entry)
    return files


def _includes(changelog: Path) -> list[Migration]:
    _, *pieces = _ENTRY.split(_CHANGELOG_COMMENT.sub("", text_of(changelog)))
    files = []
    for kind, entry in zip(pieces[::2], pieces[1::2], strict=True):
        if kind == "changeSet" and (sql_files := _sql_files(entry, changelog)):
            files += sql_files
            continue
        name = _value("(?:file|path)", entry)
        if kind == "changeSet" or not name or _value("(?:resourceComparator|resourceFilter|filter)", entry):
            what = f"{changelog} does more than include files, and PGHC reads only the changesets that are in SQL files"
            raise BadInput(what, f"{_DUMP} Or give the SQL files as a list.")
        if _value("ignore", entry) == "true" or _needs_context(_value("context(?:Filter)?", entry)):
            continue
        target = _found(name, changelog, is_beside=_value("relativeToChangelogFile", entry) == "true")
        for file in [target] if kind == "include" else _all_below(target, entry):
            files.append(Migration(file, Tool.LIQUIBASE))
    return files


def _all_below(folder: Path, entry: str) -> list[Path]:
    """The files of an includeAll. Those directly in the folder have the depth 1."""
    least, most = _value("minDepth", entry), _value("maxDepth", entry)
    ending = _value("endsWithFilter", entry).lower()
    files = []
    for file in sorted(folder.rglob("*"), key=str):
        depth = len(file.relative_to(folder).parts)
        if (least.isdecimal() and depth < int(least)) or (most.isdecimal() and depth > int(most)):
            continue
        is_chosen = str(file).lower().endswith(ending) and not file.name.startswith(".")
        if is_chosen and (file.suffix.lower() == ".sql" or is_changelog(file)):
            files.append(file)
    return files


def _sql_files(changeset: str, changelog: Path) -> list[Migration]:
    """The files of a changeset whose only changes are ``sqlFile``. Empty for any other changeset."""
    changeset = _BESIDE_THE_POINT.sub("", _YAML_ROLLBACK.sub("", changeset))
    if not all(map(_PLAIN_KEY.fullmatch, _KEY.findall(changeset))):
        return []
    files = []
    in_transaction = _value("runInTransaction", changeset) != "false"
    for change in re.split(r"(?<!/)\bsqlFile\b", changeset)[1:]:
        if not (name := _value("path", change)):
            return []
        file = _found(name, changelog, is_beside=_value("relativeToChangelogFile", change) == "true")
        files.append(Migration(file, Tool.LIQUIBASE, is_sql_file=True, in_transaction=in_transaction))
    return files


def _value(key: str, entry: str) -> str:
    """The value of an attribute of XML, or of a key of YAML or JSON. Empty if the entry has none."""
    found = re.search(rf"""\b{key}["']?\s*[:=]\s*(?:"([^"]*)"|'([^']*)'|([^,}}\n]*))""", entry)
    return (found[1] or found[2] or found[3] or "").strip() if found else ""


def _found(name: str, changelog: Path, *, is_beside: bool) -> Path:
    """Liquibase has a search path, which usually holds a folder above the changelog."""
    relative = re.sub(r"^(?:classpath\*?:)?/*", "", name.replace("\\", "/"))
    folders = [changelog.parent] if is_beside else [changelog.parent, *changelog.absolute().parent.parents]
    candidates = [folder / relative for folder in folders if (folder / relative).exists()]
    if not candidates:
        raise BadInput(f"{changelog} includes {name}, but there is no such file", "Correct its path.")
    nearest, *others = candidates
    for other in others:
        if not other.samefile(nearest):
            what = f"{changelog} includes {name}. {nearest} is loaded, but Liquibase's search path may lead to {other}."
            warnings.warn(what, stacklevel=2)
    return nearest
