"""Chooses the files of a folder of migrations, and puts them in the order of their tool."""

import os
import re
import warnings
from collections import Counter
from collections.abc import Callable
from itertools import groupby
from pathlib import Path

from pghc.errors import BadInput
from pghc.host.sql.decoding import text_of
from pghc.host.sql.errors import advising_the_tool
from pghc.host.sql.migrations import flyway, liquibase, marks, plans
from pghc.host.sql.migrations.tools import Migration, Tool
from pghc.host.wording import listed

#: As Diesel, golang-migrate and sqlx name it, then yoyo, Postgrator and Flyway.
_UNDO = re.compile(r"(?i:(.*\.)?down\.sql)|.*\.rollback\.sql|[0-9]+\.undo\..*|U[0-9].*__.*")
#: This may also be a migration: 002_add_cool_down.sql.
_MAYBE_UNDO = re.compile(r"(?P<stem>.*)(?P<separator>[_-])down\.sql", re.IGNORECASE)
_NUMBER = re.compile(r"[0-9]+(?:[._][0-9]+)*")
#: goose and Flyway run these programs in turn with the SQL files.
_PROGRAM = re.compile(r"[0-9]+_.*(?<!_test)\.go|(?:V[0-9][0-9._]*|R)__.*\.(?:java|kt|scala|class|py|sh|bash|ps1)")
#: Other files that may be a part of the schema: all with a version, except notes, data and the tools' own files.
_NOT_SQL = re.compile(
    r"V?[0-9]+[_.-].*(?<!_test)\.(?!(?i:sql|md|txt|csv|tsv|json|conf|pyc)$)\w+|(?:[0-9].*\.)?up\.(?!(?i:sql)$)\w+"
    r"|.*\.(?:sql\.(?:gz|xz|zst|bz2|tmpl|tpl|j2)|pgsql|psql|ddl)"
)
#: The files that a tool may run, by their paths within its folder.
_RUNS = {
    Tool.ATLAS: r"[^/]+",
    Tool.SQL_MIGRATE: r"[^/]+",
    Tool.DBMATE: r"[0-9][^/]*",
    Tool.GOLANG_MIGRATE: r"[0-9]+_[^/]*",
    Tool.GOOSE: r"[0-9]+_[^/]*",
    Tool.DIESEL: r"[^/]+/up\.sql",
    Tool.PRISMA: r"[^/]+/migration\.sql",
}
#: For the other tools, only a numbered migration shows that a folder is theirs.
_UNNUMBERED = (Tool.ATLAS, Tool.DRIZZLE, Tool.FLYWAY, Tool.SQL_MIGRATE)
_DIESEL_FOLDER = re.compile(r"[0-9][0-9-]{7,}_.*")

#: Files, each with the tool that it shows.
Tools = dict[Path, Tool | None]


@advising_the_tool()
def files_to_run(path: Path, is_wanted: Callable[[Path], bool] | None = None) -> list[Migration]:
    """The SQL files that a path stands for: a folder, a plan of Sqitch, a changelog of Liquibase, or one such file.

    If a folder has SQL in several places, the rules of one tool must explain all of it. Otherwise a file that is left
    out gives a warning, unless it is hidden, an undo, or older than a baseline. Raises `BadInput`.
    ``is_wanted``: whether to keep a file that the folder's tool would not run.
    """
    if plans.is_plan(path):
        return [Migration(script, Tool.SQITCH) for script in plans.scripts_to_deploy(path)]
    if liquibase.is_changelog(path):
        return liquibase.included_files(path)
    if not path.is_dir():
        return [Migration(path, is_named=True)]
    files = sorted(_files_below(path), key=lambda file: _by_numbers(file.relative_to(path)))
    scripts = [file for file in files if file.suffix.lower() == ".sql"]
    if index := _index(path, files):
        return _listed_migrations(path, index, scripts)
    _check_other_files(files)
    migrations = _without_undo(scripts)
    if not migrations:
        what = f"the folder {path} has no file *.sql" + (" that is not an undo" if scripts else "")
        raise BadInput(what, "Name a file, or a folder of migrations.")
    tools = {file: _tool_of(file) for file in migrations}
    if _is_spread(scripts) and (stray := _unexplained(tools)):
        remedy = "Name only the folder of the migrations, and then each further file that is to run."
        raise _not_certain(path, scripts, f"no one migration tool explains {stray}", remedy)
    if any(tools.values()):
        return _order_migrations(_without_strays(path, tools, is_wanted))
    numbered = {file for file in migrations if _NUMBER.match(file.name)}
    for file in migrations:
        if numbered and file not in numbered and not (is_wanted and is_wanted(file)):
            warnings.warn(f"{file} is loaded first, although a tool such as sqlx would not run it.", stacklevel=2)
    return [Migration(file) for file in migrations]


def _files_below(folder: Path) -> list[Path]:
    """All files that are not hidden, also behind symbolic links."""

    def refuse(error: OSError) -> None:
        raise BadInput(f"cannot read {error.filename}: {error.strerror}", "Name a folder that you may read.")

    files: list[Path] = []
    for parent, subfolders, names in os.walk(folder, onerror=refuse, followlinks=True):
        files += [Path(parent, name) for name in names if not name.startswith(".")]
        above = {path.resolve() for path in (Path(parent), *Path(parent).parents)}  # a link to these is a loop
        visible = [name for name in subfolders if not name.startswith(".")]
        subfolders[:] = [name for name in visible if Path(parent, name).resolve() not in above]
    return files


def _index(folder: Path, files: list[Path]) -> Path | None:
    """The plan or the changelog that lists the folder's migrations, if it has one."""
    indexes = [file for file in files if file.name == plans.PLAN] or list(filter(plans.is_plan, files))
    if folder.resolve().name == "deploy" and (plan := folder.resolve().with_name(plans.PLAN)).is_file():
        indexes.append(plan)
    indexes += liquibase.roots([file for file in files if liquibase.is_changelog(file)])
    if len(indexes) > 1:
        raise BadInput(f"both {indexes[0]} and {indexes[1]} list migrations", "Name the one to load.")
    return indexes[0] if indexes else None


def _listed_migrations(folder: Path, index: Path, scripts: list[Path]) -> list[Migration]:
    """The migrations that a plan or a changelog lists. Warns of a script beside it that it leaves out."""
    migrations = files_to_run(index)
    known = {migration.path.resolve() for migration in migrations}
    not_deployed = {index.parent / "revert", index.parent / "verify"}  # Sqitch's undo and its tests
    for script in scripts:
        if script.resolve() not in known and not_deployed.isdisjoint(script.parents):
            if _is_spread(scripts):
                raise _not_certain(
                    folder, scripts, f"{script} is not a migration of {index.name}", f"Name {index} itself."
                )
            warnings.warn(f"{script} is left out, because {index.name} does not list it.", stacklevel=2)
    return migrations


def _is_spread(scripts: list[Path]) -> bool:
    return len({script.parent for script in scripts}) > 1


def _unexplained(tools: Tools) -> Path | None:
    """A file that shows that these are not the migrations of one tool that uses subfolders, or None."""
    if Tool.FLYWAY in tools.values():
        return next((file for file in tools if not flyway.has_flyway_name(file)), None)
    first = next((file for file in tools if _has_own_folder(file)), None)
    if first is None:
        return next(iter(tools))
    siblings = {file for file in tools if (file.name, file.parent.parent) == (first.name, first.parent.parent)}
    return next((file for file in tools if file not in siblings or not _has_own_folder(file)), None)


def is_numbered(file: Path) -> bool:
    """Whether the file, or the folder that it has to itself, begins with a version."""
    return bool(_NUMBER.match(file.name)) or _has_own_folder(file)


def _has_own_folder(file: Path) -> bool:
    """Whether it is named like a migration of Diesel or Prisma."""
    return file.name in ("up.sql", "migration.sql") and bool(_NUMBER.match(file.parent.name))


def _not_certain(folder: Path, scripts: list[Path], cause: str, remedy: str) -> BadInput:
    places = list(dict.fromkeys(str(script.parent) for script in scripts))
    named = listed(places if len(places) <= 3 else [*places[:2], f"{len(places) - 2} more folders"])
    return BadInput(f"{folder} was not loaded, because it has SQL in {named}, and {cause}", remedy)


def _check_other_files(files: list[Path]) -> None:
    """Refuse a migration that is a program, and warn of other files that look like migrations but are not *.sql."""
    for file in files:
        if _PROGRAM.fullmatch(file.name):
            raise BadInput(f"the migration {file} is a program, and PGHC runs only SQL")
        if _NOT_SQL.fullmatch(file.name):
            warnings.warn(f"{file} is left out, because only a folder's files *.sql are loaded.", stacklevel=2)


def _without_undo(scripts: list[Path]) -> list[Path]:
    """The scripts that are no undo. One that may be either is left out with a warning."""
    files = [file for file in scripts if not _UNDO.fullmatch(file.name)]
    forward_names = {file.name.lower() for file in files}
    files_per_number = Counter(map(_number, files))
    migrations = []
    for file in files:
        name = _MAYBE_UNDO.fullmatch(file.name.lower())
        if name and forward_names & {f"{name['stem']}{name['separator']}up.sql", f"{name['stem']}.sql"}:
            continue
        has_own_number = _number(file) and files_per_number[_number(file)] == 1
        if not name or has_own_number or _tool_of(file) in (Tool.FLYWAY, Tool.DRIZZLE):
            migrations.append(file)
        else:
            warnings.warn(
                f"{file} is left out, because it is named like an undo. Rename it if it is none.", stacklevel=2
            )
    return migrations


def _number(file: Path) -> str:
    """The first version number in the file's name, such as 003 or 1.2. Empty if there is none."""
    found = _NUMBER.search(file.name)
    return found[0] if found else ""


def _without_strays(root: Path, tools: Tools, is_wanted: Callable[[Path], bool] | None) -> Tools:
    """Leave out each file in or below a tool's folder that the tool would not run."""
    homes: dict[Path, set[Tool]] = {}
    for file, tool in tools.items():
        migration = file.parent if tool in (Tool.DIESEL, Tool.PRISMA) else file
        has_version = migration != root and migration.name[0].isdigit()
        if tool in _UNNUMBERED or (tool in _RUNS and has_version and _would_run(tool, migration.parent, file)):
            homes.setdefault(migration.parent, set()).add(tool)
    kept = {}
    for file, tool in tools.items():
        home = next((folder for folder in reversed(file.parents) if folder in homes), None)
        if not home or any(_would_run(owner, home, file) for owner in homes[home]):
            kept[file] = tool
        elif is_wanted and is_wanted(file):
            kept[file] = None
        else:
            names = " or ".join(sorted(owner.value for owner in homes[home]))
            what = f"{file} is left out, because {names} would not run it."
            warnings.warn(f"{what} To load it, give it by its own name.", stacklevel=2)
    return kept


def _would_run(tool: Tool, home: Path, file: Path) -> bool:
    if tool is Tool.FLYWAY:
        return flyway.would_run(file)
    if tool is Tool.DRIZZLE:
        return file.relative_to(home).as_posix() in plans.in_journal(home)
    return bool(re.fullmatch(_RUNS[tool], file.relative_to(home).as_posix()))


def _order_migrations(tools: Tools) -> list[Migration]:
    """The files in the order in which their tool applies them. ``tools`` must be sorted by the files' numbers."""
    if Tool.FLYWAY in tools.values():
        tools = {file: Tool.FLYWAY if flyway.has_flyway_name(file) else None for file in tools}
    known = {file: tool for file, tool in tools.items() if tool}
    names = " or ".join(sorted({tool.value for tool in known.values()}))
    order: list[Migration] = []
    for tool, files in groupby(known, key=lambda file: known[file]):
        order += [Migration(file, tool) for file in _as_applied(list(files), tool)]
    earlier: set[Path] = set()
    for file in tools:
        if not tools[file]:  # it runs after all files that sort before it
            places = [place for place, other in enumerate(order, 1) if other.path in earlier]
            order.insert(max(places, default=0), Migration(file))
            if known and Tool.LIQUIBASE not in known.values():  # it also runs plain SQL
                warnings.warn(f"{file} is loaded, although {names} may not apply it.", stacklevel=2)
        earlier.add(file)
    return order


def _tool_of(file: Path) -> Tool | None:
    """The migration tool that the file is written for, judged by its name, the files beside it and its text."""
    if (file.parent / plans.JOURNAL).is_file():
        return Tool.DRIZZLE
    if flyway.is_migration(file):
        return Tool.FLYWAY
    if file.name == "up.sql" and _DIESEL_FOLDER.fullmatch(file.parent.name):
        return Tool.DIESEL
    if file.name == "migration.sql":
        return Tool.PRISMA
    if file.with_name("atlas.sum").is_file():
        return Tool.ATLAS
    if file.is_file() and (marked := marks.tool_of(text_of(file, warn=False))):
        return marked
    return Tool.GOLANG_MIGRATE if file.name.lower().endswith(".up.sql") else None


def _as_applied(migrations: list[Path], tool: Tool) -> list[Path]:
    """The migrations that the tool applies, in its order."""
    if tool is Tool.FLYWAY:
        return flyway.order_scripts(migrations)
    if tool is Tool.DRIZZLE:
        folder = migrations[0].parent
        return [folder / name for name in plans.in_journal(folder)]
    if tool is Tool.DIESEL:
        return sorted(migrations, key=lambda file: file.parent.name.partition("_")[0].replace("-", ""))
    if tool is Tool.PRISMA:
        return sorted(migrations, key=lambda file: str(file.parent))
    if tool is Tool.ATLAS:
        by_name = sorted(migrations, key=str)
        last_checkpoint = max((file.name for file in by_name if marks.is_checkpoint(text_of(file))), default="")
        return [file for file in by_name if file.name >= last_checkpoint]
    if tool is Tool.DBMATE:
        return sorted(migrations, key=str)
    if tool is Tool.SQL_MIGRATE:
        return sorted(migrations, key=lambda file: _by_first_number(file.name))
    return migrations


def _by_first_number(name: str) -> tuple[bool, int, str]:
    """Sorts by the number at the start, and then as text. Names without such a number are last."""
    number = re.match("[0-9]+", name)
    return number is None, int(number[0]) if number else 0, name


def _by_numbers(path: Path) -> list[tuple[list[int], str]]:
    """A sort key that puts 2 before 2.1 and 10."""
    key = []
    for version, text in re.findall(f"({_NUMBER.pattern})|([^0-9]+)", str(path)):
        numbers = [int(number) for number in re.findall("[0-9]+", version)]
        key.append((numbers, text))
    return key
