"""The products that use last-writer-wins, and the rules in which they differ.

These rules hold for all three, in the versions below. In Spock 6, a delete loses to a newer row.

- If an insert or an update meets a row with its key, the later commit wins the whole row.
- A delete always wins. A delete of a missing row is skipped.
- An update does not send a large value that it leaves unchanged.
- A write that breaks a unique key fails, unless a rule below resolves that conflict.
- Foreign keys are not checked. Rules, and triggers per statement or per column, do not fire.
"""

from enum import Enum
from typing import Literal, NamedTuple


class ProductRules(NamedTuple):
    """How one last-writer-wins product replicates writes and handles their conflicts."""

    #: The unique keys in which an insert looks for a row to replace. The first row that it finds decides.
    insert_searches: Literal["the primary key", "the primary key, then the others", "all keys, oldest first"]
    #: Whether these include partial indexes, even if the new row is outside the index's condition.
    searches_partial_keys: bool
    update_of_missing_row: Literal["is skipped", "fails"]
    #: Even a duplicate that the same transaction removes again.
    duplicate_in_deferrable_key: Literal["fails", "is stored"]
    failed_transaction: Literal["stops the link", "is discarded"]
    #: Row triggers after ``enable replica`` or ``enable always``.
    fires_replica_triggers: bool
    sends_truncate: bool


class Gap(Enum):
    """Where one product differs from its emulation. The value is a clause that can follow "because"."""

    BEFORE_TRIGGER = "{product} fires the BEFORE replica trigger of {table} before it resolves a conflict"
    TRUNCATE_OF_A_PARENT = "{product} truncates one table at a time, and a foreign key refers to {table}"
    BROKEN_CHECK = "{product} stores a row that breaks a check constraint of {table}"
    INCLUDED_COLUMNS = "{product} may treat the INCLUDE columns of a unique index of {table} as part of its key"


class Product(NamedTuple):
    """A replication product with last-writer-wins, as it is emulated.

    ``version``: the one that the emulation was compared with. ``settings``: what the emulation assumes.
    """

    title: str
    version: str
    settings: tuple[str, ...]
    rules: ProductRules
    gaps: tuple[Gap, ...] = ()


PRODUCTS = {
    "pglogical": Product(
        "pglogical",
        "2.4.2",
        ("pglogical.conflict_resolution = last_update_wins", "track_commit_timestamp = on"),
        ProductRules(
            insert_searches="the primary key, then the others",
            searches_partial_keys=False,
            update_of_missing_row="is skipped",
            duplicate_in_deferrable_key="fails",
            failed_transaction="stops the link",
            fires_replica_triggers=True,
            sends_truncate=True,
        ),
        (Gap.BEFORE_TRIGGER, Gap.TRUNCATE_OF_A_PARENT),
    ),
    "pgactive": Product(
        "pgactive",
        "2.1.8",
        ("pgactive.skip_ddl_replication = on", "track_commit_timestamp = on"),
        ProductRules(
            insert_searches="all keys, oldest first",
            searches_partial_keys=True,
            update_of_missing_row="is skipped",
            duplicate_in_deferrable_key="fails",
            failed_transaction="stops the link",
            fires_replica_triggers=False,
            sends_truncate=False,
        ),
        (Gap.BROKEN_CHECK, Gap.INCLUDED_COLUMNS),
    ),
    "spock": Product(
        "Spock",
        "5.0.11",
        (
            "spock.conflict_resolution = last_update_wins",
            "spock.exception_behaviour = transdiscard",
            "spock.check_all_uc_indexes = off",
            "track_commit_timestamp = on",
        ),
        ProductRules(
            insert_searches="the primary key",
            searches_partial_keys=False,
            update_of_missing_row="fails",
            duplicate_in_deferrable_key="is stored",
            failed_transaction="is discarded",
            fires_replica_triggers=True,
            sends_truncate=True,
        ),
    ),
}

#: Postgres' own logical replication, which is not emulated.
POSTGRES = "postgres"
REPLICATIONS = (POSTGRES, *PRODUCTS)


def title_of(replication: str) -> str:
    """The name of a replication in a sentence."""
    return "Postgres" if replication == POSTGRES else PRODUCTS[replication].title
