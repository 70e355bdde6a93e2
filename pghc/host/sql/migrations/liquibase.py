"""Reads Liquibase's formatted SQL, and finds the SQL files that a changelog in XML, YAML or JSON names."""

import json
import os
import re
import warnings
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from xml.etree import ElementTree

import yaml

from pghc.errors import BadInput
from pghc.host.sql.decoding import text_of
from pghc.host.sql.errors import USE_THE_TOOL
from pghc.host.sql.migrations.tools import Migration, Section, Tool
from pghc.host.sql.statements import place, place_in
from pghc.host.sql.tokens import TokenKind, tokens, with_semicolons

# Formatted SQL

TRUE = ("true", "yes", "on")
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
_ATTRIBUTE = re.compile(r'\b(\w++):(?:"([^"]*)"|(\S*))')
#: Liquibase allows a blank after these attributes, and not after the others.
_PADDED = re.compile(r"\b(dbms|name|value):[ \t]+", re.IGNORECASE)
#: Without an endDelimiter, such a line may follow a statement.
_DEFAULT_DELIMITER = re.compile(r"(?im)(?<=;)\s*^[ \t]*(?:/|go)[ \t\r]*$")


def is_formatted(text: str) -> bool:
    """Whether the text begins with the header of Liquibase's formatted SQL."""
    return bool(_HEADER.match(text))


def sections(text: str, migration: Migration) -> list[Section]:
    """The changesets of a file. A sqlFile is one changeset, and so is a file without the header. Raises `BadInput`."""
    if is_formatted(text) and not migration.is_sql_file:
        return changesets(text, str(migration.path))
    body = _replace_delimiter(text, "")
    is_expanded = migration.is_sql_file
    return [Section(body, 1, migration.in_transaction, has_placeholders=is_expanded, path_repair=_PUBLIC_FIRST)]


def changesets(text: str, file: str) -> list[Section]:
    """The changesets that ``liquibase update`` runs on Postgres if it is given no context. Raises `BadInput`."""
    text = _with_properties(_without_ignored_lines(text))
    if include := _INCLUDE.search(text):
        raise BadInput(f"{place_in(text, include.start(), file)}: PGHC does not follow this include", USE_THE_TOOL)
    marks = list(_CHANGESET.finditer(text))
    ends = [mark.start() for mark in marks] + [len(text)]
    for token in tokens(text[: ends[0]]):
        if token.kind is not TokenKind.COMMENT:
            what = f"{place_in(text, token.start, file)} is in no changeset, so Liquibase would not run it"
            raise BadInput(what, "Write a line `--changeset AUTHOR:ID` above it.")
    found = []
    line, counted = 1, 0
    for mark, end in zip(marks, ends[1:], strict=True):
        line, counted = line + text.count("\n", counted, mark.end()), mark.end()
        attributes = _attributes(mark[1])
        if applies(attributes):
            body = _replace_delimiter(text[mark.end() : end], attributes.get("enddelimiter", ""))
            in_transaction = attributes.get("runintransaction", "").lower() != "false"
            condition = _condition(body, place(file, line))
            found.append(
                Section(body, line, in_transaction, condition, has_placeholders=True, path_repair=_PUBLIC_FIRST)
            )
    return found


def _attributes(text: str) -> dict[str, str]:
    """The ``name:value`` pairs in the text, by lowercase name."""
    text = _PADDED.sub(r"\1:", text)
    return {name.lower(): quoted or plain for name, quoted, plain in _ATTRIBUTE.findall(text)}


def applies(attributes: dict[str, str]) -> bool:
    """Whether a changeset, an include or a property is meant for Postgres, and needs no context."""
    context = attributes.get("context") or attributes.get("contextfilter", "")
    if attributes.get("ignore", "").lower() in TRUE or _needs_context(context):
        return False
    systems = re.findall(r"!?\w+", attributes.get("dbms", "").lower())
    wanted = {system for system in systems if not system.startswith("!")}
    return "!postgresql" not in systems and (not wanted or not wanted.isdisjoint({"postgresql", "all"}))


def _needs_context(expression: str) -> bool:
    """Whether each alternative begins with @, and so applies only if its context is given."""
    return all(alternative.strip().startswith("@") for alternative in re.split(r",|\sor\s", expression))


def _without_ignored_lines(text: str) -> str:
    """Empty each line of the text that ``--ignoreLines`` names."""
    while found := _IGNORED_LINES.search(text):
        end = found.end()
        line_count = min(int(found[1]), len(text)) + 1 if found[1] else 0  # its own line, and so many more
        for _ in range(line_count):
            end = text.find("\n", end) + 1 or len(text)
        text = text[: found.start()] + "\n" * text.count("\n", found.start(), end) + text[end:]
    return text


def _with_properties(text: str) -> str:
    """The text with the values of its own ``--property`` lines filled in. The first value of a name counts."""
    for definition in _PROPERTY.findall(text):
        attributes = _attributes(definition)
        if applies(attributes) and "name" in attributes:
            text = text.replace("${" + attributes["name"] + "}", attributes.get("value", ""))
    return text


def _replace_delimiter(body: str, delimiter: str) -> str:
    """The changeset with semicolons in place of its endDelimiter, which is written like a regular expression."""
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
            raise BadInput(f"{where}: PGHC cannot evaluate this changeset's precondition {kind}", USE_THE_TOOL)
        expected = (check[1] or check[2] or check[3] or "").replace("'", "''")
        conditions.append(f"concat(({check[4]}\n)) = '{expected}'")  # unlike a cast, concat writes true as t
    return " and ".join(conditions)


# Changelogs

#: Aliases of aliases can make a short YAML file expand without end.
MOST_EXPANSION = 10

#: The names and contents of an element's attributes and children, or of the keys of YAML or JSON.
Entries = list[tuple[str, "str | Entries"]]

_SUFFIXES = (".xml", ".yaml", ".yml", ".json")
#: These only group other entries. The last one is YAML's merge key.
_GROUPS = ("changes", "modifyChangeSets", "<<")
#: The entries of a changeset that only runs SQL files.
_PLAIN = re.compile(
    r"id|author|comment|labels|dbms|context|contextFilter|ignore|rollback|runOnChange|runAlways|runInTransaction"
    r"|logicalFilePath|sqlFile|path|relativeToChangelogFile|encoding|splitStatements|stripComments"
)


def is_changelog(path: Path) -> bool:
    if path.suffix.lower() in _SUFFIXES and path.is_file():
        with suppress(OSError), path.open("rb") as file:
            start = file.read(2**16).replace(b"\0", b"")  # UTF-16 has zero bytes
            return bool(re.search(rb"\bdatabaseChangeLog\b", start))
    return False


def roots(changelogs: list[Path]) -> list[Path]:
    """The changelogs that no other one includes. Raises `BadInput`."""
    inner: set[Path] = set()
    for changelog in changelogs:
        inner |= {entry.path.resolve() for entry in _includes(changelog)} - {changelog.resolve()}
    return [changelog for changelog in changelogs if changelog.resolve() not in inner]


def included_files(changelog: Path) -> list[Migration]:
    """The SQL files of a changelog and its includes, in order. Only a sqlFile can run twice. Raises `BadInput`."""
    files, seen = [], set()
    left = [Migration(changelog)]
    while left:
        entry = left.pop()
        if entry.is_sql_file:
            files.append(entry)
        elif entry.path.resolve() not in seen:
            seen.add(entry.path.resolve())
            if entry.path.suffix.lower() in _SUFFIXES:
                left += reversed(_includes(entry.path))
            else:
                files.append(entry)
    return files


def _includes(changelog: Path) -> list[Migration]:
    """The SQL files and changelogs that this changelog names directly, in order."""
    files = []
    for kind, content in _parse_changelog(changelog):
        options = _options(content)
        if kind in ("property", "preConditions") or not _applies(options, changelog):
            continue
        if kind == "changeSet":
            files += _sql_files(content, changelog)
        elif kind in ("include", "includeAll"):
            if options.keys() & {"resourcecomparator", "resourcefilter", "filter"}:
                raise _unsupported_error(changelog, "a filter or a comparator in Java")
            target = _find_target(options, changelog)
            paths = [target] if kind == "include" else _all_below(target, options)
            for file in paths:
                files.append(Migration(file, Tool.LIQUIBASE))
        elif _entries(content):
            raise _unsupported_error(changelog, kind)
    return files


def _sql_files(changeset: str | Entries, changelog: Path) -> list[Migration]:
    changes = [content for name, content in _entries(changeset) if name == "sqlFile"]
    for content in (changeset, *changes):
        for name, _ in _entries(content):
            if not _PLAIN.fullmatch(name):
                raise _unsupported_error(changelog, name)
    if not changes:
        raise _unsupported_error(changelog, "a changeset without sqlFile")
    in_transaction = _options(changeset).get("runintransaction", "true").lower() in TRUE
    files = [_find_target(options, changelog) for options in map(_options, changes) if _applies(options, changelog)]
    return [Migration(file, Tool.LIQUIBASE, is_sql_file=True, in_transaction=in_transaction) for file in files]


def _applies(options: dict[str, str], changelog: Path) -> bool:
    """Whether an entry with these options is to be loaded. Refuses a property in ``dbms`` or ``ignore``."""
    if "${" in options.get("dbms", "") + options.get("ignore", ""):
        raise _unsupported_error(changelog, "a property in dbms or ignore")
    return applies(options)


def _unsupported_error(changelog: Path, part: str) -> BadInput:
    return BadInput(f"{changelog} does more than include files: PGHC does not read {part}")


def _all_below(folder: Path, options: dict[str, str]) -> list[Path]:
    """The files of an includeAll. Those directly in the folder have the depth 1."""
    if not folder.is_dir():
        raise BadInput(f"an includeAll names {folder}, which is not a folder", "Use include for a file.")
    least, most = options.get("mindepth", ""), options.get("maxdepth", "")
    ending = options.get("endswithfilter", "").lower()
    files = []
    for file in sorted(folder.rglob("*"), key=str):
        depth = len(file.relative_to(folder).parts)
        if (least.isdecimal() and depth < float(least)) or (most.isdecimal() and depth > float(most)):
            continue
        is_chosen = str(file).lower().endswith(ending) and not file.name.startswith(".")
        if is_chosen and (file.suffix.lower() == ".sql" or is_changelog(file)):
            files.append(file)
    return files


def _find_target(options: dict[str, str], changelog: Path) -> Path:
    """The file or folder that an include or a sqlFile names.

    Liquibase has a search path, which usually holds a folder above the changelog.
    """
    name = options.get("file") or options.get("path")
    if not name:
        raise BadInput(f"{changelog} has an include or a sqlFile without a path", "Add it, or correct its indentation.")
    is_beside = options.get("relativetochangelogfile", "").lower() in TRUE
    relative = re.sub(r"^(?:classpath\*?:)?/*", "", name.replace("\\", "/"))
    folders = [changelog.parent] if is_beside else [changelog.parent, *changelog.absolute().parent.parents]
    candidates = [folder / relative for folder in folders if os.path.exists(folder / relative)]  # noqa: PTH110
    if not candidates:
        raise BadInput(f"{changelog} includes {name}, but there is no such file", "Correct its path.")
    nearest, *others = candidates
    for other in others:
        if not other.samefile(nearest):
            what = f"{changelog} includes {name}. {nearest} is loaded, but Liquibase's search path may lead to {other}."
            warnings.warn(what, stacklevel=2)
    return nearest


def _parse_changelog(changelog: Path) -> Entries:
    text = text_of(changelog)
    try:
        if changelog.suffix.lower() == ".xml":
            document = _from_xml([ElementTree.fromstring(text)])  # noqa: S314 (it fetches no external entities)
        else:
            document = _entries(_from_data(_parse_json_or_yaml(text), iter(range(MOST_EXPANSION * len(text) + 1))))
    except (ElementTree.ParseError, yaml.YAMLError, RecursionError) as error:
        why = " ".join(str(error).replace('in "<unicode string>",', "in").split())
        raise BadInput(f"cannot parse {changelog}: {why}") from None
    if "databaseChangeLog" not in dict(document):
        raise BadInput(f"{changelog} has no databaseChangeLog at its top")
    return _entries(dict(document)["databaseChangeLog"])


def _parse_json_or_yaml(text: str) -> object:
    """Parse JSON or YAML. Liquibase reads JSON as YAML, so its JSON may have comments and trailing commas."""
    with suppress(ValueError):
        return json.loads(text)
    return yaml.load(text, yaml.BaseLoader)  # noqa: S506 (it makes only strings, so the folder 1.10 keeps its name)


def _from_xml(elements: list[ElementTree.Element]) -> Entries:
    return [(each.tag.rpartition("}")[2], [*each.items(), *_from_xml(list(each))]) for each in elements]


def _from_data(data: object, budget: Iterator[int]) -> str | Entries:
    """Parsed JSON or YAML as a changelog's nested (name, content) entries. Scalars become text."""
    if next(budget, None) is None:
        raise yaml.YAMLError(f"its aliases make it more than {MOST_EXPANSION} times as long")
    if isinstance(data, dict):
        names = sorted(data, key=lambda name: name != "<<")  # a mapping's own keys override the merged ones
        return [(name, _from_data(data[name], budget)) for name in names]
    if isinstance(data, list) and all(isinstance(item, str) for item in data):
        return ",".join(data)  # as in dbms: [h2, oracle]
    if isinstance(data, list):
        return [entry for item in data for entry in _entries(_from_data(item, budget))]
    return "" if data is None else str(data)


def _entries(content: str | Entries) -> Entries:
    """The entries, with the members of each group in its place. A text has none."""
    if isinstance(content, str):
        return []
    found: Entries = []
    for name, inner in content:
        found += _entries(inner) if name in _GROUPS else [(name, inner)]
    return found


def _options(content: str | Entries) -> dict[str, str]:
    """The entries whose values are plain text, by lowercase name."""
    return {name.lower(): value.strip() for name, value in _entries(content) if isinstance(value, str)}
