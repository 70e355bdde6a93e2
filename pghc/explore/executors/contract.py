"""The promises of every executor. They give SQL, a function and an application the same verdict for the same work."""

import time
from collections.abc import Iterable
from dataclasses import replace
from enum import Enum
from typing import Protocol

from pghc.errors import BadInput
from pghc.explore.model import sql_text
from pghc.explore.model.history import Effect
from pghc.explore.model.schema import Schema
from pghc.explore.model.transaction import Transaction
from pghc.explore.postgres.catalog import Catalog
from pghc.explore.postgres.database import ScratchDatabase
from pghc.explore.wording import printable


class Executor(Protocol):
    """Runs transactions for one database, their home."""

    #: The database that gets their SQL.
    database: ScratchDatabase

    def run(self, number: int, transaction: Transaction) -> Effect:
        """Run a transaction on the rows of its home, and commit its writes there behind the marker ``number``.

        - An error that a client could get is an answer. Work that no region could repeat raises `BadInput`.
        - The read set has every table that the transaction has read, or says that it is incomplete.
        - The answer has all that the client gets, or a symbol for each part that cannot be seen.
        """

    def can_watch(self, table: str) -> bool:
        """Whether the table can get a policy between two transactions."""


class TooSlow(BadInput):
    """A transaction has not ended in time. It may still run, so nothing else can."""


class Crashed(BadInput):
    """The application's server has ended, so no operation can run."""


class Unreplicated(Enum):
    """Work that no region could repeat, with the remedy."""

    DDL = "DDL", "Postgres does not replicate DDL. Move it to the schema, or to `migrate`."
    REFRESH = (
        "DDL that refreshes a materialized view",
        "Each region would have to refresh its own. Leave the refresh out here, and use a plain view in the schema.",
    )
    LARGE_OBJECT = "a large object", "Postgres does not replicate large objects. Use a column of type bytea."
    FOREIGN_TABLE = "a foreign table", "Use a plain table in its place."

    def __init__(self, what: str, remedy: str) -> None:
        self.what = what
        self.remedy = remedy


def kind_of_ddl(statements: Iterable[str], schema: Schema) -> Unreplicated:
    is_refresh = sql_text.has_phrase(
        sql_text.reachable_statements(statements, schema.definitions), "refresh", "materialized"
    )
    return Unreplicated.REFRESH if is_refresh else Unreplicated.DDL


def missing_key_remedy(catalog: Catalog) -> str:
    """The remedy for a table without a replica identity."""
    return (
        "Give the table a primary key, or `replica identity full`, so that replication can find a row. "
        f"All tables without a key: {printable(', '.join(catalog.keyless))}."
    )


def now() -> int:
    """Microseconds since the epoch."""
    return time.time_ns() // 1000


def with_hidden_sql(effect: Effect, schema: Schema) -> Effect:
    """The effect with the SQL of the functions, views, defaults and triggers that its statements have used."""
    on_writes = [schema.definitions.get(sql_text.on_write(table), "") for table in effect.targets | effect.writes]
    return replace(effect, sql=sql_text.reachable_statements([*effect.sql, *on_writes], schema.definitions))


def complete_from_sql(effect: Effect) -> Effect:
    """The effect with what only its SQL can tell.

    An EXCEPTION block frees the locks of its statements, and a statement that fails in it has no plan. Nor has
    TRUNCATE or COPY. EXECUTE may run any of these.
    """
    hides_reads = sql_text.has_phrase(effect.sql, "exception", "when")
    hides_reads |= not sql_text.all_words(effect.sql).isdisjoint({"truncate", "copy", "execute"})
    reads = replace(effect.reads, is_complete=False) if hides_reads else effect.reads
    chose = effect.chose or any(sql_text.chooses(statement, effect.used_random) for statement in effect.sql)
    return replace(effect, reads=reads, chose=chose)
