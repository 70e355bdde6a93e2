"""The migration tools, and a file and its parts as one of them runs them."""

import re
from dataclasses import dataclass
from enum import Enum
from pathlib import Path

from pghc.host.sql.decoding import text_of


class Tool(Enum):
    """A migration tool. The value is its name in messages."""

    ATLAS = "Atlas"
    DBMATE = "dbmate"
    DIESEL = "Diesel"
    DRIZZLE = "Drizzle"
    FLYWAY = "Flyway"
    GOLANG_MIGRATE = "golang-migrate or sqlx"
    GOOSE = "goose"
    LIQUIBASE = "Liquibase"
    PRISMA = "Prisma"
    SQITCH = "Sqitch"
    SQL_MIGRATE = "sql-migrate"


@dataclass(frozen=True)
class Migration:
    """A file to run, with the facts that come from its folder or its changelog."""

    path: Path
    tool: Tool | None = None
    #: Whether a changeset of Liquibase names it as a sqlFile, and whether that changeset is a transaction.
    is_sql_file: bool = False
    in_transaction: bool = True
    #: Whether the user has given this file by its own name.
    is_named: bool = False


@dataclass(frozen=True)
class Section:
    """SQL that begins in ``line`` of its file."""

    text: str
    line: int = 1
    #: Whether its tool runs it in a transaction. None if no tool is known.
    in_transaction: bool | None = None
    #: An SQL expression. The section is skipped unless it is true.
    condition: str = ""
    #: Whether its tool would replace ``${name}`` by a value from its configuration.
    has_placeholders: bool = False
    #: SQL that its tool runs afterwards, which matters only if the section has set search_path.
    path_repair: str = ""


def setting(configuration: Path, name: str) -> str:
    """The value of ``name`` in a migration's own file of settings, in lower case. Empty if there is none."""
    text = text_of(configuration, warn=False) if configuration.is_file() else ""
    found = re.search(rf"(?im)^[ \t]*{name}\s*=([^#\n]*)", text)
    return found[1].strip().lower() if found else ""
