"""The settings of an exploration, from a TOML file or from Python's keyword arguments. It needs no server."""

import difflib
import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field, fields, replace
from pathlib import Path

from pghc.errors import BadInput
from pghc.explore.model.products import REPLICATIONS
from pghc.explore.model.schema import Schema
from pghc.explore.model.transaction import Operation
from pghc.explore.model.values import Column
from pghc.host.input_files import parse_toml

KEYS = (
    "migrate",
    "serve",
    "ready",
    "seed",
    "repeats",
    "ranges",
    "ordered",
    "ignore",
    "replication",
    "operations",
    "accept",
)
#: An operation may well have one of these names.
_ALSO_NAMES = ("accept", "ready", "repeats")
REPEATS, MOST_REPEATS = 50, 10_000
#: In place of all names of `REPLICATIONS`.
ALL = "all"
#: The kind of the names in ``[accept]`` that let the commands run, and that no report can have.
OTHER_DATABASE = "other database"

#: No SQL begins with a table's header or with an assignment.
_TOML = re.compile(r"""(?:\s|#.*+)*+(?:\[|[\w"'-]+[ \t]*=)""")


@dataclass(frozen=True)
class ExploreSettings:
    """The settings of an exploration, one field per key of the TOML file. ``folder``: where the commands run.

    ``other_databases``: the files, variables and commands that are accepted as `OTHER_DATABASE`.
    """

    migrate: Operation | None = None
    serve: str | None = None
    seed: Operation | None = None
    ranges: bool = False
    ordered: tuple[str, ...] = ()
    ignore: tuple[str, ...] = ()
    replication: tuple[str, ...] = ()
    operations: Mapping[str, Operation] = field(default_factory=dict)
    accept: Mapping[str, str] = field(default_factory=dict)
    ready: str | None = None
    repeats: int | None = None
    folder: Path = Path()
    other_databases: tuple[str, ...] = ()

    @property
    def has_application(self) -> bool:
        return any([self.migrate, self.serve, self.seed, self.operations])

    @property
    def has_functions(self) -> bool:
        return any(map(callable, [self.migrate, self.seed, *self.operations.values()]))

    def merge_with(self, options: ExploreSettings) -> ExploreSettings:
        """Add the caller's ``ordered``, ``ignore``, ``operations`` and ``accept``, and override other given values."""
        given = {}
        for setting in fields(ExploreSettings):
            if setting.name in KEYS and (value := getattr(options, setting.name)):
                given[setting.name] = value
        return replace(
            replace(self, **given),
            repeats=self.repeats if options.repeats is None else options.repeats,
            ordered=(*self.ordered, *options.ordered),
            ignore=(*self.ignore, *options.ignore),
            operations={**self.operations, **options.operations},
            accept={**self.accept, **options.accept},
            other_databases=(*self.other_databases, *options.other_databases),
        )


def is_toml(path: Path, text: str) -> bool:
    return bool(_TOML.match(_strip_code_fence(text))) or (path.suffix.lower() == ".toml" and ";" not in text)


def from_toml(path: Path, text: str) -> ExploreSettings:
    """The settings in the text of a TOML file. Raises `BadInput`."""
    remedy = "Put a name with a space or a colon in quotes, and a command with quotes or backslashes in '''...'''."
    values = parse_toml(_strip_code_fence(text), path, remedy)
    for key in values:
        if key in ("timeout", "triples", "together", "only", "once", "html"):
            raise BadInput(f"{path} has the unknown key {key!r}", f"Give the option --{key} in its place.")
        if key not in KEYS:
            raise BadInput(f"{path} has the unknown key {key!r}", choices(key, KEYS))
    for table in ("operations", "accept"):
        _check_misplaced(path, table, values.get(table))
    try:
        return replace(parse_settings(values), folder=path.absolute().parent)
    except BadInput as error:
        raise BadInput(f"{path}: {error.what}", error.remedy) from None


def parse_settings(values: Mapping[str, object]) -> ExploreSettings:
    """The settings with these values, by key. None stands for a missing one. Raises `BadInput`."""
    serve, ranges = _step("serve", values.get("serve")), values.get("ranges", False)
    ready, repeats = _step("ready", values.get("ready")), values.get("repeats")
    if callable(serve) or callable(ready):
        raise BadInput(f"`{'serve' if callable(serve) else 'ready'}` is a function", "Give a shell command.")
    if repeats is not None and (
        not isinstance(repeats, int) or isinstance(repeats, bool) or not 0 <= repeats <= MOST_REPEATS
    ):
        raise BadInput(f"`repeats` is {repeats!r}", f"Give a whole number from 0 to {MOST_REPEATS:,}.")
    if not isinstance(ranges, bool):
        raise BadInput(f"`ranges` is {ranges!r}", "Write true or false, without quotes.")
    reasons = _reasons(values.get("accept"))
    databases = [name for name in reasons if name.startswith(f"{OTHER_DATABASE}:")]
    return ExploreSettings(
        migrate=_step("migrate", values.get("migrate")),
        serve=serve,
        ready=ready,
        repeats=repeats,
        seed=_step("seed", values.get("seed")),
        ranges=ranges,
        ordered=_names("ordered", values.get("ordered")),
        ignore=_names("ignore", values.get("ignore")),
        replication=_replications(values.get("replication")),
        operations=_operations(values.get("operations")),
        accept={name: reason for name, reason in reasons.items() if name not in databases},
        other_databases=tuple(name.partition(":")[2].strip() for name in databases),
    )


def _suggestion(wrong: str, right: Collection[str]) -> str:
    """A remedy for a misspelt name. Empty if no right name is close."""
    close = difflib.get_close_matches(wrong, right, n=1, cutoff=0.7)
    return f"Did you mean {close[0]!r}?" if close else ""


def choices(wrong: str, right: Collection[str]) -> str:
    """A remedy for a wrong name: the closest right one, or else all of them."""
    return _suggestion(wrong, right) or f"Use one of {', '.join(right)}."


def _strip_code_fence(text: str) -> str:
    """The text without the code fence with which it was copied from a README."""
    fence = re.match(r"(\s*+)```\w*", text)
    return fence[1] + text[fence.end() :].rstrip().removesuffix("```") if fence else text


def _check_misplaced(path: Path, table: str, entries: object) -> None:
    """Refuse a top-level key that the user has written below a table's header.

    TOML counts a key below ``[operations]`` as an operation, such as a ``seed`` that was added at the file's end.
    """
    if not isinstance(entries, dict):
        return
    for key, value in entries.items():
        if key in KEYS and not (key in _ALSO_NAMES and isinstance(value, str)):
            remedy = "Move it above the first [table]. If it is meant as a name, choose another."
            raise BadInput(f"{path} has the key {key!r} below [{table}]", remedy)


def _step(key: str, value: object) -> Operation | None:
    """Parse an optional setting that holds a command or a function, such as ``serve``."""
    return None if value is None else _operation(f"`{key}`", value)


def _operation(what: str, value: object) -> Operation:
    if callable(value) or (isinstance(value, str) and value.strip() and "\0" not in value):
        return value
    remedy = "Put a name with a dot in quotes." if isinstance(value, dict) else "Give one shell command as text."
    raise BadInput(f"{what} is {value!r}, which is not a command", remedy)


def _names(key: str, value: object) -> tuple[str, ...]:
    """Parse an optional setting that holds one name or a list of names."""
    if value is None:
        return ()
    if isinstance(value, str):
        return (value,)
    if isinstance(value, Iterable):
        names = tuple(value)
        if all(isinstance(name, str) for name in names):
            return names
    raise BadInput(f"`{key}` is {value!r}", 'Give a list of names, such as ["a", "b"].')


def _replications(value: object) -> tuple[str, ...]:
    chosen: list[str] = []
    for name in _names("replication", value):
        if name.lower() not in (*REPLICATIONS, ALL):
            raise BadInput(f"there is no replication {name!r}", choices(name.lower(), [*REPLICATIONS, ALL]))
        chosen += REPLICATIONS if name.lower() == ALL else [name.lower()]
    return tuple(dict.fromkeys(chosen))


def _table(key: str, value: object, example: str) -> Mapping[str, object]:
    """Parse an optional setting that holds a TOML table, whose keys must not be blank."""
    if value is None:
        return {}
    if not isinstance(value, Mapping) or not all(isinstance(name, str) and name.strip() for name in value):
        raise BadInput(f"`{key}` is not a table of names", f"Give each entry a name, as in {example}.")
    return value


def _operations(value: object) -> dict[str, Operation]:
    table = _table("operations", value, '"log in" = "curl ..."')
    return {name: _operation(f"operation {name!r}", operation) for name, operation in table.items()}


def _reasons(value: object) -> dict[str, str]:
    """Parse ``[accept]`` into the reason for each name. Refuse an entry without a reason."""
    reasons = {}
    for name, reason in _table("accept", value, '"NAME" = "your reason"').items():
        if not isinstance(reason, str) or not reason.strip():
            raise BadInput(f"{name!r} is accepted without a reason", 'Write "NAME" = "your reason", both in quotes.')
        reasons[name] = reason
    return reasons


# The columns that ``ignore`` names


def check_ignore_form(names: Collection[str]) -> None:
    """Refuse a name without a dot, which cannot be a column. Needs no schema. Raises `BadInput`."""
    for name in names:
        if "." not in name:
            raise BadInput(f"`ignore` has {name!r}, which is not a column", "Write TABLE.COLUMN.")


def ignored_in(names: Collection[str], schema: Schema) -> frozenset[Column]:
    """The columns of names such as ``users.last_login`` and ``auth.users.last_login``. Raises `BadInput`."""
    if not names:
        return frozenset()
    known: dict[str, set[Column]] = {}
    for table in schema.tables.values():
        for namespace, relation in schema.aliases[table.name]:
            is_qualified = table.name.replace('"', "").startswith(f"{namespace}.")  # then the short name means another
            for column in table.fields:
                known.setdefault(f"{namespace}.{relation}.{column.name}", set()).add(column)
                if not is_qualified:
                    known.setdefault(f"{relation}.{column.name}", set()).add(column)
    found: set[Column] = set()
    for name in names:
        plain = name.replace('"', "")
        if plain not in known:
            remedy = _suggestion(plain, known) or "Write TABLE.COLUMN or SCHEMA.TABLE.COLUMN."
            raise BadInput(f"there is no column {name!r} to ignore", remedy)
        found |= known[plain]
    return frozenset(found)
