"""`History` on real servers: what it records of plain psycopg, and what `decide` makes of it."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial

import psycopg
import pytest
from psycopg.rows import dict_row

from pghc import History, Lab
from pghc.errors import BadInput
from tests.helpers.waiting import until

US, EU, AP = "us-east", "eu-west", "ap-south"


@pytest.fixture(scope="module")
def database(running_cluster, left_healed):
    running_cluster.up()
    with Lab(running_cluster).database("create table item (id int primary key)") as db:
        yield db


@pytest.fixture
def db(database):
    database.settle()
    database[US].execute("delete from item")
    database.settle()
    return database


def add(history, process, connection, value):
    return history.write(process, value, lambda: connection.execute("insert into item values (%s)", [value]))


def read(history, process, connection):
    return history.read(process, lambda: connection.execute("select id from item"))


def test_many_threads_on_one_primary_are_linearizable(db):
    history = History("set")

    def client(number):
        with db.connect(US) as connection:
            for value in range(number, 200, 8):
                add(history, f"client {number}", connection, value)
                read(history, f"client {number}", connection)

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(client, range(8)))
    kept = history.decide()
    assert (kept.summary, len(kept.operations)) == ("linearizable", 400)


def test_two_primaries_whose_links_are_held_show_a_long_fork(db):
    history = History("set")
    with db.hold():
        assert add(history, "Alice", db[US], 1) is add(history, "Bob", db[EU], 2) is True
        assert [read(history, "Carol", db[US]), read(history, "Dan", db[EU])] == [(1,), (2,)]
    kept = history.decide()
    assert (kept.strongest, kept.why_no_more.anomaly) == ("causal", "long fork")


def test_a_register_is_one_column_of_one_row(db):
    db[US].execute("insert into item values (0)")
    db.settle()
    history = History("register", initial=0)
    with db.hold(US, AP):
        history.write("Alice", 1, lambda: db[US].execute("update item set id = 1"))
        assert read(history, "Carol", db[AP]) == (0,)
    assert history.decide().why_no_more.anomaly == "stale read"


def test_a_write_that_postgres_has_refused_or_that_changed_nothing_has_failed(db):
    history = History("set")
    add(history, "Alice", db[US], 1)
    with pytest.raises(psycopg.errors.UniqueViolation):
        add(history, "Bob", db[US], 1)
    assert history.write("Bob", 2, lambda: db[US].execute("update item set id = 2 where id = 9")) is False
    with db.connect(US) as hasty:
        hasty.execute("set statement_timeout = 200")
        assert history.write("Bob", 3, lambda: hasty.execute("insert into item select 3 from pg_sleep(60)")) is False
    read(history, "Bob", db[US])
    kept = history.decide()
    assert (bool(kept), kept.counts) == (True, {"committed": 2, "failed": 3, "unknown": 0})
    errors = [error.partition(":")[0] for error in kept.table().query("outcome == 'failed'").error]
    assert errors == ["UniqueViolation", "no row was changed", "QueryCanceled"]


def test_a_write_whose_session_ends_may_have_happened_and_here_it_has(db):
    history = History("set")
    with db.connect(US) as doomed:
        script = "begin; insert into item values (1); commit; select pg_terminate_backend(pg_backend_pid())"
        assert history.write("Alice", 1, lambda: doomed.execute(script)) is None
        assert add(history, "Alice", doomed, 2) is None
        assert read(history, "Alice", doomed) is None
    assert read(history, "Bob", db[US]) == (1,)
    kept = history.decide()
    assert not kept.broken
    assert kept.table().outcome.tolist() == ["unknown", "unknown", "committed", "unknown"]


def test_a_write_that_is_still_in_flight_is_judged_as_one_without_an_answer(db):
    history, may_answer = History("set"), threading.Event()

    def slow():
        db[EU].execute("insert into item values (1)")
        may_answer.wait(60)

    with ThreadPoolExecutor(1) as pool:
        pool.submit(history.write, "Alice", 1, slow)
        try:
            until("Bob reads the row", partial(read, history, "Bob", db[US]))
            assert not history.decide().broken
        finally:
            may_answer.set()


def test_a_write_that_is_not_committed_is_not_taken_for_acknowledged(db):
    history = History("set")
    with db[US].transaction(), pytest.raises(BadInput, match="has not committed"):
        add(history, "Alice", db[US], 1)
    assert [each.answered for each in history.operations] == [None]


def test_a_read_of_several_columns_is_refused(db):
    add(history := History("set"), "Alice", db[US], 1)
    with pytest.raises(BadInput, match="rows of 2 columns"):
        history.read("Bob", lambda: db[US].execute("select id, id from item"))


def test_rows_of_one_column_may_be_dictionaries(db):
    add(history := History("set"), "Alice", db[US], 1)
    assert history.read("Bob", lambda: db[US].cursor(row_factory=dict_row).execute("select id from item")) == (1,)


def with_a_closed_cursor(db):
    with db[US].cursor() as cursor:
        return cursor.execute("update item set id = 1 where id = 9")


def with_a_failed_check(db):
    transaction = db.zookeeper(US).transaction()
    transaction.check("/missing", 0)
    return transaction.commit()


@pytest.mark.parametrize(
    ("write", "said"),
    [
        (with_a_closed_cursor, "closed cursor"),
        (lambda db: db[US].execute("update item set id = 9; insert into item values (1)"), "several results"),
        (lambda db: db[US].cursor(), "has not waited"),
        (lambda db: db.zookeeper(US).exists_async("/"), "has not waited"),
        (lambda db: db.zookeeper(US).transaction(), "has not waited"),
        (lambda db: db[US].transaction(), "has not waited"),
        (with_a_failed_check, "has returned NoNodeError"),
    ],
)
def test_a_result_that_does_not_tell_the_outcome_is_refused_and_blames_no_server(db, write, said):
    history = History("set")
    with pytest.raises(BadInput, match=said):
        history.write("Alice", 1, lambda: write(db))
    read(history, "Alice", db[US])
    assert not history.decide().broken


def test_each_answer_of_kazoo_acknowledges_a_write(db):
    zookeeper, history = db.zookeeper(US), History("set")
    transaction = zookeeper.transaction()
    transaction.create("/c"), transaction.set_data("/c", b"1"), transaction.delete("/c")
    calls = [
        lambda: zookeeper.create("/a"),
        lambda: zookeeper.create("/b", include_data=True),
        lambda: zookeeper.set("/a", b"1"),
        lambda: zookeeper.delete("/a"),
        transaction.commit,
    ]
    assert [history.write("Alice", n, call) for n, call in enumerate(calls)] == [True] * 5


def test_a_value_that_a_failed_write_has_stored_points_to_the_rule(db):
    history = History("set")
    stores = "with new as (insert into item values (1)) update item set id = 2 where false"
    assert history.write("Alice", 1, lambda: db[US].execute(stores)) is False
    history.write("Alice", 3, lambda: db[US].cursor().executemany("insert into item values (%s)", [[3]]))
    read(history, "Alice", db[US])
    assert "The write of 1 counts as failed (no row was changed)" in str(history.decide())


# Transactions


def insert(t, sql, value):
    t.read("row", None)
    sql.execute("insert into item values (%s)", [t.write("row", value)])


def blocks(db):
    return {
        "plain": db[US].transaction,
        "ordered": db.writer(US).transaction,
        "batched": db.batch_writer(US).transaction,
    }


@pytest.mark.parametrize("kind", ["plain", "ordered", "batched"])
def test_a_transaction_has_failed_unless_its_commit_has_begun(db, kind):
    history, block = History(), blocks(db)[kind]
    for error in (psycopg.Rollback(), TimeoutError("slow"), ValueError()):
        with suppress(ValueError), history.transaction("Alice") as t, t.around(block()) as sql:
            insert(t, sql, 1)
            raise error
    with history.transaction("Alice") as t, t.around(block()) as sql:
        insert(t, sql, 1)
    assert [each.outcome for each in history.transactions] == ["failed", "failed", "failed", "committed"]
    assert history.decide()


@pytest.mark.parametrize(
    ("at_commit", "outcome"), [("pg_terminate_backend(pg_backend_pid())", "unknown"), ("1 / 0", "failed")]
)
def test_a_commit_that_is_refused_has_failed_and_one_without_an_answer_is_unknown(db, at_commit, outcome):
    history = History()
    with db.connect(US) as doomed, suppress(psycopg.errors.DivisionByZero):
        doomed.execute(f"""
            create temporary table note (n int);
            create function pg_temp.fail() returns trigger language plpgsql
                as 'begin perform {at_commit}; perform pg_sleep(1); return null; end';
            create constraint trigger fail after insert on note initially deferred
                for each row execute function pg_temp.fail()""")
        with history.transaction("Alice") as t, t.around(doomed.transaction()):
            doomed.execute("insert into note values (%s)", [t.write("note", 1)])
    assert t.outcome == outcome


def catching_an_error(t, sql):
    with t.around(sql.transaction()), suppress(psycopg.errors.DivisionByZero):
        insert(t, sql, 1)
        sql.execute("select 1 / 0")


def committing_itself(t, sql):
    with t.around(sql.transaction()):
        insert(t, sql, 1)
        sql.execute("commit")


def in_a_savepoint(t, sql):
    with sql.transaction(), t.around(sql.transaction()):
        insert(t, sql, 1)


def never_committing(t, sql):
    with t.around(sql.transaction(force_rollback=True)):
        insert(t, sql, 1)


def around_a_cursor(t, sql):
    with t.around(sql.cursor()):
        insert(t, sql, 1)


def telling_too_late(t, sql):
    with t.around(sql.transaction()):
        sql.execute("insert into item values (1)")
    t.write("row", 1)


@pytest.mark.parametrize(
    ("misuse", "said"),
    [
        (catching_an_error, "ended before its block"),
        (committing_itself, "ended before its block"),
        (in_a_savepoint, "does not commit"),
        (never_committing, "does not commit"),
        (around_a_cursor, "has passed a Cursor"),
        (telling_too_late, "after the commit began"),
        (lambda t, sql: insert(t, sql, 1), "did not see"),
        (lambda t, sql: t.commit(lambda: sql.execute("select")), "Return True or False"),
        (lambda t, sql: t.commit(sql.execute("select").rowcount == 1), "Pass a function"),
        (lambda t, sql: t.read("row", sql.execute("select")), "fetch it first"),
    ],
)
def test_a_misuse_is_refused_at_once_and_its_history_gets_no_verdict(db, misuse, said):
    history = History()
    with db.connect(US) as sql, pytest.raises(BadInput, match=said), history.transaction("Alice") as t:
        misuse(t, sql)
    with pytest.raises(BadInput, match=f"cannot be judged.*{said}"):
        history.decide()
