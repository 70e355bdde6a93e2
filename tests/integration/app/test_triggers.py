"""What the triggers do with replicated rows. The tests play the subscriber, in a database that is not replicated."""

from collections.abc import Iterator
from random import Random
from uuid import UUID

import psycopg
import pytest

from pghc.cluster.interface import Backend
from tests.helpers.clusters import SCRATCH_SCHEMA, scratch_database


@pytest.fixture
def subscriber(cluster: Backend) -> Iterator[psycopg.Connection]:
    """A session whose inserts count as replicated, on an empty chain."""
    with scratch_database(cluster.view("us-east")) as connection:
        connection.execute(SCRATCH_SCHEMA)
        connection.execute("set session_replication_role = replica")
        yield connection


def arrive(subscriber: psycopg.Connection, *numbers: int, by_log: bool = False, node: str = "a-primary") -> None:
    """One transaction brings these entries. Each has ten times its number as its log position."""
    rows = [t"insert into public.chain values ({n}, {node}, {f'hash {n}'})" for n in numbers]
    requests = [t"insert into pghc.request values ({UUID(int=n)}, {n}, {10 * n})" for n in numbers]
    with subscriber.transaction():
        for statement in requests + rows if by_log else rows + requests:
            subscriber.execute(statement)


def numbers_in(subscriber: psycopg.Connection, table: str) -> list[int]:
    return [n for (n,) in subscriber.execute(f"select zk_id from {table} order by zk_id".encode())]


def cursor(subscriber: psycopg.Connection) -> tuple[object, ...] | None:
    return subscriber.execute("select zk_id, position, hash from pghc.cursor").fetchone()


@pytest.mark.parametrize("number", [1, 2], ids=["settled", "early"])
def test_an_entry_that_arrives_twice_is_kept_once(subscriber: psycopg.Connection, number: int) -> None:
    arrive(subscriber, number)
    arrive(subscriber, number)
    assert numbers_in(subscriber, "public.chain") == numbers_in(subscriber, "pghc.request") == [number]


def test_the_cursor_stops_at_a_gap_until_it_is_filled(subscriber: psycopg.Connection) -> None:
    arrive(subscriber, 1, 2, 4)
    assert cursor(subscriber) == (2, 20, "hash 2")
    arrive(subscriber, 3)
    assert cursor(subscriber) == (4, 40, "hash 4")


@pytest.mark.parametrize("by_log", [False, True])
def test_the_cursor_is_before_the_first_gap_however_entries_arrive(
    subscriber: psycopg.Connection, by_log: bool
) -> None:
    chance, arrived, end = Random(1), {1}, 1
    arrive(subscriber, 1)
    for _ in range(200):
        first = max(1, end + chance.choice([-2, 1, 1, 1, 2, 4]))
        numbers = sorted(range(first, first + chance.randint(1, 5)), reverse=chance.random() < 0.2)
        arrive(subscriber, *numbers, by_log=by_log)
        arrived.update(numbers)
        while end + 1 in arrived:
            end += 1
        assert cursor(subscriber) == (end, 10 * end, f"hash {end}")
        assert numbers_in(subscriber, "pghc.early") == sorted(n for n in arrived if n > end)
        assert numbers_in(subscriber, "public.chain") == sorted(n for n in arrived if n <= end or not by_log)
    assert numbers_in(subscriber, "pghc.request") == sorted(arrived)


def test_another_row_than_the_one_that_is_held_back_is_refused(subscriber: psycopg.Connection) -> None:
    arrive(subscriber, 2, by_log=True)
    with pytest.raises(psycopg.errors.UniqueViolation):
        arrive(subscriber, 2, by_log=True, node="b-primary")
    arrive(subscriber, 1, by_log=True)
    assert subscriber.execute("select distinct node_id from chain").fetchall() == [("a-primary",)]


def test_another_row_than_the_one_in_the_chain_is_refused(subscriber: psycopg.Connection) -> None:
    arrive(subscriber, 1, by_log=True)
    with pytest.raises(psycopg.errors.UniqueViolation):
        arrive(subscriber, 1, by_log=True, node="b-primary")


def test_a_row_that_a_local_writer_releases_is_not_replicated_again(subscriber: psycopg.Connection) -> None:
    arrive(subscriber, 2, by_log=True)
    subscriber.execute("reset session_replication_role; create publication entries for table chain")
    subscriber.execute("select pg_create_logical_replication_slot('entries', 'pgoutput', temporary => true)")
    subscriber.execute("set synchronous_commit = local")  # only the flushed log is decoded
    subscriber.execute("select pghc.insert(1, 'a-primary', 'hash 1', gen_random_uuid(), 0)")
    sent = subscriber.execute("""
        select data from pg_logical_slot_get_binary_changes(
            'entries', null, null, 'proto_version', '1', 'publication_names', 'entries', 'origin', 'none')""")
    subscriber.execute("select pg_drop_replication_slot('entries')")
    assert numbers_in(subscriber, "public.chain") == [1, 2]
    assert [message[-6:] for (message,) in sent if message.startswith(b"I")] == [b"hash 1"]


def test_a_session_returns_the_origin_that_it_has_borrowed_even_if_the_release_fails(subscriber) -> None:
    arrive(subscriber, 2, by_log=True)
    subscriber.execute("reset session_replication_role; insert into chain values (2, 'b-primary', '')")
    with pytest.raises(psycopg.errors.UniqueViolation):
        subscriber.execute("delete from pghc.early")
    assert subscriber.execute("select pg_replication_origin_session_is_setup()").fetchone() == (False,)


def test_applying_the_log_does_not_search_all_early_entries_for_each_row(subscriber) -> None:
    subscriber.execute("reset session_replication_role; set statement_timeout = '30s'")  # such a search takes minutes
    subscriber.execute("insert into pghc.early select n, n, 'a-primary', 'h' from generate_series(2, 200000, 2) n")
    subscriber.execute("""
        select pghc.apply(0, 0, 0, max(n), max(n), 'h', array_agg(n), array_agg('a-primary'::text),
                          array_agg('h'::text), array_agg(gen_random_uuid()), array_agg(n))
        from generate_series(1::bigint, 200000) n""")
    assert subscriber.execute("select count(*), max(zk_id) from chain").fetchone() == (200_000, 200_000)
