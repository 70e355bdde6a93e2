"""Orders the files of a folder as ``flyway migrate`` applies them to an empty database."""

import re
import warnings
from pathlib import Path

from pghc.errors import BadInput
from pghc.host.sql.migrations.tools import setting

#: V is a versioned migration, and B a baseline, which stands for all versions up to its own.
_VERSIONED = re.compile(r"(?P<prefix>V|B(?=.*__))(?P<version>[0-9]+(?:[._][0-9]+)*)(?:__.*)?\.(?i:sql)")
_REPEATABLE = re.compile(r"R__.*\.(?i:sql)")
#: The callbacks whose events occur while a schema is loaded.
_CALLBACK = re.compile(
    r"(?:(?:before|after)(?:Validate|Migrate|EachMigrate)|after(?:Connect|Versioned|MigrateApplied)|beforeRepeatables)"
    r"(?:__.*)?\.sql"
)

Version = tuple[int, ...]


def is_migration(path: Path) -> bool:
    return bool(_VERSIONED.fullmatch(path.name) or _REPEATABLE.fullmatch(path.name))


def is_script(path: Path) -> bool:
    """Whether it is named like a migration or a callback."""
    return is_migration(path) or bool(_CALLBACK.fullmatch(path.name))


def has_flyway_name(path: Path) -> bool:
    """Whether Flyway knows the file's name: a script, or a callback for another event, such as afterClean.sql."""
    return is_script(path) or bool(re.fullmatch(r"(?:(?:before|after)[A-Z][A-Za-z]*|createSchema)(?:__.*)?", path.stem))


def would_run(path: Path) -> bool:
    """Whether the file is a migration or callback that its .conf file does not disable."""
    condition = setting(Path(f"{path}.conf"), "shouldExecute")
    if condition not in ("", "true", "false"):
        warnings.warn(f"{path} is loaded, because PGHC does not evaluate shouldExecute.", stacklevel=2)
    return condition != "false" and is_script(path)


def order_scripts(files: list[Path]) -> list[Path]:
    """The migrations in order, with the callbacks at their events."""
    migrations = list(filter(is_migration, files))
    callbacks = sorted((file for file in files if not is_migration(file)), key=_description)

    def at(*events: str) -> list[Path]:
        """The callback files for these events, in the order of the events."""
        found = []
        for event in events:
            found += [file for file in callbacks if file.stem.partition("__")[0] == event]
        return found

    def with_callbacks(group: list[Path]) -> list[Path]:
        found = []
        for migration in group:
            found += [*at("beforeEachMigrate"), migration, *at("afterEachMigrate")]
        return found

    repeatable = sorted((file for file in migrations if _REPEATABLE.fullmatch(file.name)), key=_description)
    run = at("afterConnect", "beforeValidate", "afterValidate", "beforeMigrate")
    run += with_callbacks(_order_by_version(migrations)) + at("afterVersioned")
    if repeatable:
        run += at("beforeRepeatables") + with_callbacks(repeatable)
    run += at("afterMigrateApplied", "afterMigrate")
    for file in sorted(set(callbacks).difference(run)):
        warnings.warn(f"{file} is left out, because loading a schema is not its event.", stacklevel=2)
    return run


def _order_by_version(migrations: list[Path]) -> list[Path]:
    """The latest baseline, and the later versions in order, whichever subfolder they are in."""
    versions: dict[Version, Path] = {}
    baselines: dict[Version, Path] = {}
    for file in migrations:
        if name := _VERSIONED.fullmatch(file.name):
            known = baselines if name["prefix"] == "B" else versions
            other = known.setdefault(_version(name["version"]), file)
            if other != file:
                what = f"{other} and {file} have the same version, which Flyway refuses"
                raise BadInput(what, "Renumber one. If they belong to different databases, name one folder.")
    if not baselines:
        return [versions[version] for version in sorted(versions)]
    start = max(baselines)
    if len(baselines) > 1 or any(version <= start for version in versions):
        warnings.warn(f"{baselines[start]} is a baseline, so the files before it are left out.", stacklevel=2)
    return [baselines[start]] + [versions[version] for version in sorted(versions) if version > start]


def _version(text: str) -> Version:
    """A version as numbers that can be compared. 1_2, 1.02 and 1.2.0 are the same version."""
    numbers = [int(number) for number in re.split("[._]", text)]
    while numbers and numbers[-1] == 0:
        numbers.pop()
    return tuple(numbers)


def _description(file: Path) -> str:
    """The part of the file's stem after ``__``, with spaces for underscores."""
    return file.stem.partition("__")[2].replace("_", " ")
