"""Carries settings such as search_path from one migration to the next, as the tool's connection does.

The loader resets all settings between two files, which also ends a SET LOCAL when the whole script is one transaction.
It then repeats the statements whose settings the tool would still have.
"""

import re
from collections.abc import Sequence

from pghc.host.sql import rules
from pghc.host.sql.migrations.tools import Migration, Tool
from pghc.host.sql.statements import Statement

#: A dump turns row_security off, which suits only a superuser.
_SET = r"set (?!(?:local|constraints|transaction|row_security)\b)|reset\b"
_SET_CONFIG = r"select (?:pg_catalog\.)?set_config\s*\((?!.*\bfrom\b).*,\s*false\s*\)$"
_SEARCH_PATH = re.compile(r"\bsearch_path\b|^set\s+schema\b", re.IGNORECASE)
_EMPTY_PATH = re.compile(r"search_path'?\s*(?:,|=|to)\s*''", re.IGNORECASE)


def inherited_settings(migration: Migration, previous: Migration, statements: Sequence[Statement]) -> list[Statement]:
    """The settings with which ``migration`` begins, if the previous one has run ``statements``."""
    if migration.tool is not previous.tool or migration.tool in (None, Tool.SQITCH):
        return []
    settings = _settings(statements)
    paths = [setting for setting in settings if sets_search_path(setting)]
    # Projects apply the migrations after a dump in later runs, which have a search_path again
    if paths and _EMPTY_PATH.search(paths[-1].sql):
        return []
    is_same_step = previous.path.name.startswith("beforeEach") or migration.path.name.startswith("afterEach")
    if migration.tool is Tool.FLYWAY and not is_same_step:
        return [setting for setting in settings if not sets_search_path(setting)]
    return settings


def sets_search_path(statement: Statement) -> bool:
    """Whether it changes search_path beyond its transaction."""
    return _is_setting(statement) and bool(_SEARCH_PATH.search(statement.sql))


def _settings(statements: Sequence[Statement]) -> list[Statement]:
    """The statements that change a setting unconditionally. A repeated one counts in its last place."""
    found: dict[str, Statement] = {}
    open_conditions = 0
    for statement in statements:
        if statement.command.startswith("\\if"):
            open_conditions += 1
        elif statement.command.startswith("\\endif"):
            open_conditions -= 1
        elif not open_conditions and _is_setting(statement):
            found.pop(statement.sql, None)
            found[statement.sql] = statement
    return list(found.values())


def _is_setting(statement: Statement) -> bool:
    return bool(rules.matches(f"{_SET}|{_SET_CONFIG}", statement))
