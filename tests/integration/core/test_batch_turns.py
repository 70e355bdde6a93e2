"""The connection of a BatchWriter keeps its locks, its limits and the work of ``connect`` from turn to turn."""

import time
from dataclasses import replace
from functools import partial
from unittest.mock import Mock

import psycopg
import pytest

from pghc.core import SetupError
from pghc.core.guards.owners import OWNS, statement_to_own
from pghc.lab.database import Database
from tests.helpers.ordered import end, one_batch

US = "us-east"
SCHEMA = "create procedure choose(name text) language sql as $$ select set_config('app.' || name, 'ours', false) $$"
OWN_LOCKS = "select count(distinct objid) from pg_locks where locktype = 'advisory' and pid = pg_backend_pid()"
LOCKED_NUMBERS = f"{OWN_LOCKS} and classid = {OWNS}"
kept_or_new_connection = pytest.mark.parametrize("in_connect", [None, "listen news"], ids=["kept", "new"])


@pytest.fixture(scope="module")
def shared(running_cluster, left_healed):
    running_cluster.up()
    with Database(running_cluster, SCHEMA) as db:
        yield db


@pytest.fixture
def db(shared, cluster, closed_afterwards):
    return shared


def new_writer(db, in_connect=None, *parameters):
    """A patient writer whose ``connect`` runs this statement, if there is one."""

    def connect(name):
        connection = db.connect(name)
        if in_connect:
            connection.execute(in_connect, parameters or None)
        return connection

    return replace(db.batch_writer(US, timeout=120, patience=60, idle_timeout=60), connect=connect)


def one(query, connection):
    return connection.execute(query).fetchone()[0]


def answers(writer, *queries):
    return [each.result() for each in one_batch(writer, [partial(one, query) for query in queries])]


def test_the_next_caller_fills_the_number_of_a_lost_connection_without_waiting(db, monkeypatch):
    def lose(connection):
        monkeypatch.setattr(
            "pghc.core.guards.guard.TransactionGuard.wait_for_entry", Mock(side_effect=AssertionError("it waits"))
        )
        connection.close()

    before, _, after = one_batch(new_writer(db), [end, lose, end])
    assert after.result() == before.result() + 2


@kept_or_new_connection
def test_a_batch_locks_its_numbers_again_after_it_has_lost_its_connection(db, in_connect):
    count = partial(one, LOCKED_NUMBERS)
    _, *later = one_batch(new_writer(db, in_connect), [psycopg.Connection.close, count, count])
    assert [each.result() for each in later] == [2, 1]


def test_the_numbers_of_a_batch_stay_locked_while_the_other_locks_are_released(db):
    release, _ = statement_to_own(range(1001, 1004), release_others=True).split(";")
    with db[US].transaction():
        db[US].execute(release)
        assert one(LOCKED_NUMBERS, db[US]) == 3


@kept_or_new_connection
def test_the_server_limits_the_silence_of_a_writer_that_holds_a_batch(db, in_connect):
    assert answers(new_writer(db, in_connect), *["show idle_session_timeout"] * 2) == ["2min"] * 2


def test_the_time_that_one_caller_has_waited_does_not_shorten_the_statements_of_the_next(db, monkeypatch):
    monkeypatch.setattr("pghc.core.guards.line.time", Mock(monotonic=lambda: time.monotonic() - 60))
    limit = "select current_setting('statement_timeout')::interval > '100s'"
    assert answers(new_writer(db), limit, limit) == [True, True]


@pytest.mark.parametrize(
    ("in_connect", "count"),
    [
        ("listen news", "select count(*) from pg_listening_channels() name where name = 'news'"),
        ("select pg_advisory_lock_shared(7)", f"{OWN_LOCKS} and classid = 0"),
    ],
    ids=["channel", "lock"],
)
def test_each_block_gets_what_connect_has_opened(db, in_connect, count):
    assert answers(new_writer(db, in_connect), count, count) == [1, 1]


@pytest.mark.parametrize(
    "in_connect",
    [
        ["set app.tenant = 'ours'"],
        ["set timezone = 'UTC'; set app.tenant = 'ours'"],
        ["select set_config(%s, 'ours', false)", "app.tenant"],
        ["call choose('tenant')"],
    ],
    ids=["alone", "among others", "by a parameter", "in a procedure"],
)
def test_each_block_gets_a_custom_setting_however_connect_has_made_it(db, in_connect):
    queries = "show app.tenant", "select set_config('app.tenant', 'theirs', false)", "show app.tenant"
    assert answers(new_writer(db, *in_connect), *queries) == ["ours", "theirs", "ours"]


def test_each_block_gets_a_custom_setting_that_a_trigger_has_made_at_the_login(db, stack):
    admin = stack.enter_context(db.connect(US, admin=True))
    admin.execute("""create function greet() returns event_trigger language plpgsql
                         as $$ begin call public.choose('tenant'); end $$;
                     create event trigger greet on login execute function greet()""")
    stack.callback(admin.execute, "drop function greet cascade")
    assert answers(new_writer(db), *["show app.tenant"] * 2) == ["ours"] * 2


def test_a_block_that_changes_the_encoding_does_not_garble_the_settings_of_connect(db):
    writer = new_writer(db, "set app.owner = 'Zoë'")
    assert answers(writer, "select set_config('client_encoding', 'latin1', false)", "show app.owner")[1] == "Zoë"


def test_a_setting_of_connect_stays_although_its_role_may_not_set_it(db):
    def connect(name):
        connection = psycopg.connect(**db.conninfo(name, admin=True), autocommit=True)
        connection.execute("set deadlock_timeout = '7s'; set role pghc")
        return connection

    writer = replace(new_writer(db), connect=connect)
    assert answers(writer, "show deadlock_timeout", "select current_user") == ["7s", "pghc"]


def test_notifications_do_not_pile_up_from_batch_to_batch(db):
    writer = new_writer(db)
    with writer.transaction() as connection:
        connection.execute("listen news; notify news")
    with writer.transaction() as connection:
        assert list(connection.notifies(timeout=0)) == []


def test_a_connection_that_the_writer_has_refused_is_replaced(db):
    writer = new_writer(db)
    refused = answers(writer, "select pg_backend_pid()")
    db[US].execute("alter table chain disable trigger in_order")
    try:
        with pytest.raises(SetupError), writer.transaction():
            pass
    finally:
        db[US].execute("alter table chain enable always trigger in_order")
    assert answers(writer, "select pg_backend_pid()") != refused
