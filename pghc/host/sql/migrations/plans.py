"""Finds the scripts that Sqitch's plan or Drizzle's journal lists, in order."""

import json
from pathlib import Path

from pghc.errors import BadInput
from pghc.host.sql.decoding import text_of

PLAN = "sqitch.plan"
JOURNAL = "meta/_journal.json"


def is_plan(path: Path) -> bool:
    """Whether the file is a plan of Sqitch. A project may give its plan another name than `PLAN`."""
    return path.name == PLAN or (path.suffix == ".plan" and path.with_name("deploy").is_dir())


def scripts_to_deploy(plan: Path) -> list[Path]:
    """The deploy scripts of a plan of Sqitch, in order. Raises `BadInput`."""
    names = []  # of changes, and of tags, which begin with @
    for line in text_of(plan).splitlines():
        words = line.strip().removeprefix("+").split()
        if words and not words[0].startswith(("#", "%")):
            names.append(words[0])
    scripts = []
    for index, name in enumerate(names):
        if not name.startswith("@"):
            scripts.append(_script(plan, name, names[index + 1 :]))
    return scripts


def _script(plan: Path, change: str, later: list[str]) -> Path:
    """The script of a change. If the plan reworks it later, the old script has the name of a tag in between."""
    stems = [change]
    if change in later:
        stems = [change + name for name in later[: later.index(change)] if name.startswith("@")]
    for stem in stems:
        script = plan.parent / "deploy" / f"{stem}.sql"
        if script.is_file():
            return script
    what = f"{plan} has the change {change}, but {plan.parent / 'deploy'} lacks its script"
    raise BadInput(what, "Add the script. If Sqitch is set up with other folders, give the scripts as a list.")


def in_journal(folder: Path) -> list[str]:
    """The names of the SQL files that Drizzle's journal lists, in order. Raises `BadInput`."""
    try:
        entries = json.loads(text_of(folder / JOURNAL))["entries"]
        return [f"{entry['tag']}.sql" for entry in entries]
    except (ValueError, KeyError, TypeError, RecursionError) as error:
        raise BadInput(f"{folder / JOURNAL} is not a journal of Drizzle: {error}") from None
