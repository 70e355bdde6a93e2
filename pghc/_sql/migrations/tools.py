"""The migration tools, and a file as one of them runs it."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum
from pathlib import Path

__all__ = ["Migration", "Tool"]


class Tool(Enum):
    """A migration tool. The value is its name in messages."""

    ATLAS = "Atlas"
    DBMATE = "dbmate"
    DIESEL = "Diesel"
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
