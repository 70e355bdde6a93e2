"""The batches, the line and the one connection of BatchWriter. test_rules.py tests its guarantees."""

import os
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import partial
from unittest.mock import Mock

import psycopg
import pytest
from kazoo.security import make_acl
from psycopg.rows import dict_row

from pghc.core import NotCommitted, SetupError, approve_setup, verify
from pghc.core.guards.owners import OWNS
from pghc.lab.database import Database
from tests.helpers.ordered import catch_up, end, everywhere, one_batch
from tests.helpers.waiting import until

US, EU, AP = "us-east", "eu-west", "ap-south"
PATIENT = {"timeout": 120, "patience": 60, "idle_timeout": 60}
SCHEMA = """
create table note (says text primary key);
create unlogged table cart (id int);
create table visit (id uuid primary key default gen_random_uuid(), buys boolean);
create function buy() returns trigger language plpgsql as $$ begin insert into cart values (1); return null; end $$;
create constraint trigger buy after insert on visit initially deferred
    for each row when (new.buys) execute function buy();
create sequence ticket;
create function shop() returns text language sql as $$ select current_setting('app.shop') $$;
"""
LOCKED = f"""select coalesce(array_agg(objid::bigint order by objid), '{{}}') from pg_locks join pg_database d
             on d.oid = database where datname = current_database() and locktype = 'advisory' and classid = {OWNS}"""


@pytest.fixture(scope="module")
def shared(running_cluster, left_healed):
    running_cluster.up()
    with Database(running_cluster, SCHEMA) as db:
        yield db


@pytest.fixture
def db(shared, cluster, closed_afterwards):
    yield shared
    run(shared.writer(US, timeout=120, patience=0.3), "delete from note")
    catch_up(shared)
    assert verify(*(shared[region] for region in shared.regions))


@pytest.fixture
def connections():
    """The connections that `writer` has opened."""
    return []


@pytest.fixture
def writer(db, connections):
    """It would not fill a number by losing its patience within any test."""

    def connect(name):
        connections.append(db.connect(name))
        return connections[-1]

    return replace(db.batch_writer(US, local=[], **PATIENT), connect=connect)


def one(query, connection):
    cursor = connection.execute(query)
    return cursor.fetchone()[0] if cursor.description else None


def run(writer, query):
    with writer.transaction() as connection:
        return one(query, connection)


def say(words):
    return partial(one, f"insert into note values ('{words}')")


def notes(db):
    first, *others = everywhere(db, "select says from note order by says")
    assert all(other == first for other in others)
    return [says for (says,) in first]


def no_number_is_empty(db):
    return end(db[US]) == db.writer(US).sequencer.last(sync=True)


# Batches


def test_waiting_callers_take_their_numbers_in_one_request_and_commit_one_by_one(db, writer, connections):
    numbers = [each.result() for each in one_batch(writer, [end] * 70)]
    assert numbers == list(range(numbers[0], numbers[0] + 70))
    requests = [writer.sequencer.zookeeper.exists(writer.sequencer._node(number)).czxid for number in numbers]
    assert [requests.count(each) for each in sorted(set(requests))] == [64, 6]
    assert one(f"select count(distinct xmin::text) from chain where zk_id >= {numbers[0]}", db[US]) == 70
    assert len(connections) == 2  # the second one waits for the second copies


def test_a_batch_holds_the_locks_of_the_numbers_that_it_has_left(db, writer):
    first, second, third = [each.result() for each in one_batch(writer, [partial(one, LOCKED)] * 3)]
    assert (len(first), second, third) == (3, first[1:], first[2:])
    assert one(LOCKED, db[US]) == []


def test_a_batch_of_slow_transactions_lets_another_region_in(db, writer):
    def let_another_region_wait(_):
        taken = writer.sequencer.last(sync=True)
        others.append(pool.submit(run, db.writer(EU, **PATIENT), "select max(zk_id) from chain"))
        until("it has a number", lambda: writer.sequencer.last(sync=True) > taken)
        time.sleep(1)

    others = []
    with ThreadPoolExecutor() as pool:
        _, second = one_batch(replace(writer, patience=1), [let_another_region_wait, end])
    assert others[0].result() < second.result()


def test_the_batch_after_one_that_was_cut_short_is_smaller(writer):
    def numbers_left(connection):
        return writer.sequencer.last() - end(connection)

    done = one_batch(replace(writer, patience=0.5), [lambda _: time.sleep(0.6)] + [numbers_left] * 12)
    assert done[1].result() == 8 - 1


def test_a_batch_that_waits_for_a_slow_transaction_is_not_taken_for_frozen(db, writer):
    waiting = replace(writer, patience=0.1, idle_timeout=2)
    with ThreadPoolExecutor() as pool, db.writer(EU, **PATIENT).transaction():
        done = pool.submit(run, waiting, "select 1")
        time.sleep(waiting._guards.limits.silence + 1.5)
    assert done.result() == 1


def test_a_batch_that_zookeeper_refuses_says_why(db, writer):
    zookeeper, path = writer.sequencer.zookeeper, writer.sequencer.path
    acls, _ = zookeeper.get_acls(path)
    forbid = partial(zookeeper.set_acls, path, [make_acl("world", "anyone", read=True, admin=True)])
    done = one_batch(writer, [end, end], before=forbid)
    zookeeper.set_acls(path, acls)
    assert all("denies access" in str(each.exception()) for each in done)


# One fails, and the others


def interrupt(_):
    raise KeyboardInterrupt


def leave_a_statement_running(connection):
    connection.pgconn.send_query(b"select pg_sleep(1000)")
    raise SystemExit


@pytest.mark.parametrize(
    ("failure", "error"),
    [
        (partial(one, "select 1 / 0"), psycopg.errors.DivisionByZero),
        (partial(one, "insert into cart values (1)"), SetupError),
        (partial(one, "select pg_terminate_backend(pg_backend_pid())"), NotCommitted),
        (psycopg.Connection.close, NotCommitted),
        (interrupt, KeyboardInterrupt),
        (leave_a_statement_running, SystemExit),
    ],
)
def test_a_failure_in_a_batch_costs_only_its_own_transaction_and_number(db, writer, failure, error):
    def fail(connection):
        say("failed")(connection)
        failure(connection)

    before, failed, after, _ = one_batch(writer, [end, fail, end, say("last")])
    assert isinstance(failed.exception(), error)
    assert after.result() == before.result() + 2
    assert notes(db) == ["last"]


@pytest.mark.parametrize("as_on_linux", [True, False])
def test_a_block_that_pauses_beyond_its_idle_timeout_loses_its_turn(db, writer, monkeypatch, as_on_linux):
    if not as_on_linux:
        monkeypatch.delattr("select.POLLRDHUP", raising=False)
    overtaken, tried = threading.Event(), threading.Event()

    def pause(connection):
        connection.execute("set idle_in_transaction_session_timeout = '50ms'")
        assert overtaken.wait(50)
        try:
            say("paused")(connection)
        finally:
            tried.set()

    def overtake(connection):
        overtaken.set()
        assert tried.wait(50)
        say("next")(connection)

    paused, _ = one_batch(writer, [pause, overtake])
    assert isinstance(paused.exception(), NotCommitted)
    assert notes(db) == ["next"]


@pytest.mark.timing
def test_a_block_that_never_returns_loses_its_turn_at_its_deadline_and_a_later_caller_has_its_own(db, writer):
    hasty = replace(writer, timeout=4)
    with ThreadPoolExecutor() as pool, pytest.raises(NotCommitted), hasty.transaction() as connection:  # noqa: PT012
        connection.execute("set transaction_timeout = 0")
        time.sleep(3)
        pool.submit(run, hasty, "insert into note values ('later')").result()
    assert notes(db) == ["later"]


def test_a_caller_that_ctrl_c_has_kept_from_leaving_holds_the_line_only_until_its_timeout(writer, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(writer._turns._line, "leave", lambda place, **_: interrupt(place))
        with pytest.raises(KeyboardInterrupt):
            run(writer, "select 1")
    writer._turns._line.holder.came -= writer.timeout
    assert run(writer, "select 1") == 1


def test_a_connect_that_hangs_beyond_the_timeout_does_not_hold_the_line(db, writer):
    def connect(name):
        if threading.current_thread() is first:
            hanging._turns._line.holder.came -= hanging.timeout
            with ThreadPoolExecutor() as pool:
                pool.submit(run, hanging, "insert into note values ('second')").result()
        return db.connect(name)

    first, hanging = threading.current_thread(), replace(writer, connect=connect)
    run(hanging, "insert into note select 'after the ' || says from note")
    assert notes(db) == ["after the second", "second"]


@contextmanager
def callers_leave_the_line(writer):
    """The next batch has three numbers, but two of its callers are gone when the first block begins."""
    take = writer.sequencer.take_consecutive
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(writer.sequencer, "take_consecutive", lambda node_id, _, timeout: take(node_id, 3, timeout))
        yield


def test_numbers_that_are_left_over_are_filled_at_once(db, writer):
    with callers_leave_the_line(writer):
        number = run(writer, "select max(zk_id) from chain")
    assert end(db[US]) == number + 2
    assert no_number_is_empty(db)


def test_numbers_that_are_left_over_are_filled_although_the_connection_has_broken(db, writer):
    with callers_leave_the_line(writer), pytest.raises(NotCommitted):
        run(writer, "select pg_terminate_backend(pg_backend_pid())")
    writer.close()
    assert no_number_is_empty(db)


def test_callers_take_new_numbers_if_another_writer_has_filled_theirs(db, writer):
    def connect(name):
        if opened:
            with ThreadPoolExecutor() as pool:
                pool.submit(run, db.writer(US, patience=0.1), "select 1").result()
        opened.append(name)
        return db.connect(name)

    opened = []
    one_batch(replace(writer, connect=connect), [psycopg.Connection.close, say("a"), say("b")])
    assert notes(db) == ["a", "b"]


def test_callers_who_each_have_less_time_than_patience_get_past_a_dead_writer(db, writer):
    def retry(delay):
        time.sleep(delay)
        for _ in range(6):
            with suppress(NotCommitted):
                return run(hasty, "select 1")
        return None

    hasty = replace(writer, timeout=2)
    writer.sequencer.take(US)
    with ThreadPoolExecutor() as pool:  # the line is never empty, so the batch stays
        assert list(pool.map(retry, [0, 0.9])) == [1, 1]


@pytest.mark.timing
def test_overload_is_refused_in_line_and_the_others_have_time_to_commit(db, writer):
    def client(_):
        while time.monotonic() < finish:
            try:
                run(overloaded, "select pg_sleep(0.4)")
                commits.append(time.monotonic())
            except NotCommitted as error:
                refusals.append(str(error))

    overloaded, commits, refusals = replace(writer, timeout=3), [], []
    finish = time.monotonic() + 7
    with ThreadPoolExecutor(30) as pool:
        for number in range(30):
            pool.submit(client, number)
            time.sleep(0.1)
    assert any("did not get its turn in time" in each for each in refusals)
    assert len([at for at in commits if finish - 3 < at < finish + 1]) >= 3


# The one connection


@pytest.mark.parametrize(
    ("change", "question"),
    [
        ("set search_path = pg_catalog", "show search_path"),
        ("set work_mem = '1MB'", "show work_mem"),
        ("reset all", "show work_mem"),
        ("set statement_timeout = 0", "select current_setting('statement_timeout') = '0'"),
        ("set default_transaction_read_only = on", "show transaction_read_only"),
        ("set client_encoding = latin1", "show application_name"),
        ("set app.user_id = 7", "select nullif(current_setting('app.user_id', true), '')"),
        ("set app.tenant = 'theirs'", "show app.tenant"),
        ("set app.shop = 'theirs'", "select shop()"),
        ("reset role", "select current_user"),
        ("set session authorization pghc", "select session_user || current_user"),
        ("create temporary table note (id int)", "select 'note'::regclass::oid"),
        ("select pg_advisory_lock(7)", "select pg_advisory_unlock(7)"),
        ("listen news", "select 'news' in (select pg_listening_channels())"),
        ("prepare mine as select 1", "select count(*) from pg_prepared_statements where from_sql"),
    ],
)
def test_each_block_gets_the_session_as_connect_has_made_it(shared, closed_afterwards, change, question):
    def connect(name):
        options = "-c work_mem=7MB -c app.shop=ours -c app.tenant=ours -c role=pghc"
        address = shared.conninfo(name, admin=True) | {"options": options, "application_name": "100% ours"}
        return psycopg.connect(**address, autocommit=True)

    with connect(US) as new:
        new.execute("set statement_timeout = '1min'")
        expected = one(question, new)
    writer = replace(shared.batch_writer(US, **PATIENT), connect=connect)
    changed, asked = one_batch(writer, [partial(one, change), partial(one, question)])
    changed.result()
    assert asked.result() == expected


def test_settings_in_the_options_of_connect_cost_no_new_connection(db, writer):
    address = db.conninfo(US, admin=True) | {"options": "-c app.tenant=ours -c role=pghc"}
    writer = replace(writer, connect=lambda _: psycopg.connect(**address))
    assert run(writer, "select pg_backend_pid()") == run(writer, "select pg_backend_pid()")


def test_a_connect_that_gives_no_second_connection_fails_before_the_commit(db, writer):
    only = db.connect(US)
    with pytest.raises(SetupError, match="the same connection twice"):
        run(replace(writer, connect=lambda _: only), "select 1")
    connect = Mock(side_effect=[db.connect(US), psycopg.OperationalError("too many clients")])
    with pytest.raises(NotCommitted, match=r"needs two connections.*too many clients"):
        run(replace(writer, connect=connect), "select 1")


def test_a_second_connection_that_has_broken_is_replaced_without_an_error(db, writer, connections):
    run(writer, "select 1")
    db[US].execute("select pg_terminate_backend(%s, 60000)", [connections[1].info.backend_pid])
    assert run(writer, "select 1") == 1


def test_a_block_does_not_get_the_row_factory_or_the_last_key_of_the_block_before(writer):
    writer = replace(writer, local=["ticket"])
    with writer.transaction() as connection:
        connection.row_factory = dict_row
        connection.execute("select nextval('ticket')")
    assert run(writer, "select 1") == 1
    with pytest.raises(psycopg.errors.ObjectNotInPrerequisiteState):
        run(writer, "select lastval()")


def test_a_temporary_table_of_connect_is_there_for_each_block_as_new(db, writer):
    def connect(name):
        connection = db.connect(name)
        connection.execute("create temporary table scratch as select 1 as id")
        return connection

    block = partial(one, "update scratch set id = id + 1 returning id")
    assert [each.result() for each in one_batch(replace(writer, connect=connect), [block, block])] == [2, 2]


def test_a_block_is_not_blamed_for_what_the_block_before_has_written(writer):
    blocks = [partial(one, "insert into cart values (1)"), partial(one, "delete from cart where false")] * 2
    assert [each.exception() is None for each in one_batch(writer, blocks)] == [False, True] * 2


@pytest.mark.parametrize(
    ("harmless", "mistake"),
    [
        ("delete from cart where false", "insert into cart values (1)"),
        ("select 1", "select lo_from_bytea(0, 'x')"),
        ("lock cart", "truncate cart"),
        ("insert into visit (buys) values (false)", "insert into visit (buys) values (true)"),
        ("insert into note values ('a')", "alter table note add more int; insert into note values ('b')"),
    ],
)
def test_a_mistake_is_refused_after_a_harmless_block_on_the_same_tables(writer, harmless, mistake):
    done = one_batch(writer, [partial(one, query) for query in (harmless, mistake, mistake)])
    assert [type(each.exception()) for each in done] == [type(None), SetupError, SetupError]


@pytest.mark.parametrize(
    ("published", "change"),
    [
        ("table chain, visit, note", "drop table note"),
        ("table chain, tables in schema public", "drop tables in schema public"),
        ("table chain, visit, note", "set (publish = 'insert')"),
    ],
    ids=["table", "schema", "actions"],
)
@pytest.mark.exhaustive("each case takes a minute, and another test has this refusal without a batch")
def test_a_table_that_has_left_the_publication_is_refused_even_within_a_batch(db, writer, published, change):
    alter, primaries = "alter publication everything", {region: db[region] for region in db.regions}
    with db.connect(US, admin=True) as admin:
        admin.execute(f"{alter} set {published}")
        approve_setup(primaries)

        def change_and_write(connection):
            admin.execute(f"{alter} {change}")
            say("b")(connection)

        _, *refused = one_batch(writer, [say("a"), change_and_write, say("c")])
        admin.execute(f"{alter} set table chain, visit, note")
        admin.execute(f"{alter} set (publish = 'insert, update, delete, truncate')")
    approve_setup(primaries)
    assert all("publication everything has changed" in str(each.exception()) for each in refused)
    with writer.transaction():
        pass
    assert notes(db) == ["a"]


def test_the_handlers_of_a_block_get_nothing_of_a_later_one_and_those_of_connect_stay(db, writer):
    def connect(name):
        connection = db.connect(name)
        connection.add_notice_handler(of_connect.append)
        return connection

    of_connect, of_block = [], []
    writer = replace(writer, connect=connect)
    with writer.transaction() as earlier:
        earlier.add_notice_handler(of_block.append)
        earlier.add_notify_handler(of_block.append)
        earlier.remove_notice_handler(of_connect.append)
        earlier.execute("do $$ begin raise notice 'mine'; end $$")
    assert (len(of_block), len(of_connect)) == (1, 0)
    with writer.transaction() as later:
        earlier.add_notice_handler(of_block.append)
        later.execute("listen news; notify news; do $$ begin raise notice 'theirs'; end $$")
    assert (len(of_block), len(of_connect)) == (1, 1)


def test_a_cursor_of_an_earlier_block_cannot_write_in_a_later_one(db, writer):
    with writer.transaction() as earlier:
        cursor = earlier.cursor()
    with writer.transaction() as later:
        with pytest.raises(psycopg.OperationalError, match="closed"):
            say("earlier")(cursor)
        earlier.close()
        say("later")(later)
    assert notes(db) == ["later"]


def test_a_statement_does_not_keep_the_types_that_its_table_had_in_an_earlier_block(writer):
    def store_as(kind, connection):
        connection.execute(f"create temporary table address (zip {kind})")
        connection.cursor().executemany("insert into address values (%s)", [["01234"]])
        return one("table address", connection)

    done = one_batch(writer, [partial(store_as, "int"), partial(store_as, "text")])
    assert [each.result() for each in done] == [1234, "01234"]


def test_a_connection_that_has_broken_in_a_pause_is_replaced_without_an_error(db, writer):
    db[US].execute("select pg_terminate_backend(%s, 60000)", [run(writer, "select pg_backend_pid()")])
    assert run(writer, "select 1") == 1


def test_a_connection_that_has_fallen_silent_in_a_pause_is_replaced_without_an_error(writer, stack):
    writer = replace(writer, patience=0.5, idle_timeout=2)
    server_process = run(writer, "select pg_backend_pid()")
    os.kill(server_process, signal.SIGSTOP)
    stack.callback(os.kill, server_process, signal.SIGCONT)
    assert run(writer, "select pg_backend_pid()") != server_process


def test_a_connection_in_a_pause_has_no_time_limit_and_does_not_listen(writer, connections):
    run(writer, "listen chain")
    assert one("show idle_session_timeout", connections[0]) == "0"
    assert one("select count(*) from pg_listening_channels()", connections[0]) == 0


def test_a_chain_that_is_changed_after_the_first_transaction_is_refused(db, writer):
    run(writer, "select 1")
    db[US].execute("alter table chain disable trigger in_order")
    try:
        with pytest.raises(SetupError, match="without the trigger"):
            run(writer, "select 1")
    finally:
        db[US].execute("alter table chain enable always trigger in_order")
    run(writer, "select 1")


def test_a_batch_does_not_continue_on_a_new_connection_to_another_primary(db, writer):
    regions = iter([US, US])
    moved = replace(writer, connect=lambda _: db.connect(next(regions, EU)))
    first, _, third = one_batch(moved, [end, psycopg.Connection.close, end])
    moved.close()
    assert "approved as eu-west" in str(third.exception())
    assert everywhere(db, "select max(zk_id) from chain") == [[(first.result(),)]] * 3


def test_a_connection_of_the_caller_is_used_and_closed(db, writer, connections):
    with writer.transaction(given := db.connect(US)) as connection:
        assert connection is given
    assert given.closed
    assert not connections


# Closing


def test_close_lets_the_line_finish_and_refuses_new_transactions(db, writer, connections):
    def close():
        writer.close()
        return notes(db), all(each.closed for each in connections)

    with ThreadPoolExecutor() as pool:
        closing = []
        one_batch(writer, [say("a"), say("b")], before=lambda: closing.append(pool.submit(close)))
    assert closing[0].result() == (["a", "b"], True)
    with pytest.raises(SetupError, match="closed"):
        run(writer, "select 1")


def test_a_block_may_close_its_writer(db, writer, connections):
    with writer.transaction() as connection:
        writer.close()
        say("last words")(connection)
    assert all(each.closed for each in connections)
    assert notes(db) == ["last words"]
