"""pghc.core on real servers: its four rules, its errors, its refusals and its verifier."""

import signal
import socket
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, nullcontext
from dataclasses import replace
from uuid import uuid4

import psycopg
import pytest
from kazoo.client import KazooClient
from kazoo.exceptions import ConnectionLoss
from kazoo.security import make_acl
from psycopg.rows import dict_row

from pghc import replicas_away
from pghc.cluster.faults.injection import Faults
from pghc.core import MaybeCommitted, NotCommitted, Row, Sequencer, SetupError, Writer, install, link, verify
from pghc.core.chain import successor
from pghc.core.connections import insert
from pghc.core.support.record import statement_to_begin_at
from pghc.core.support.statements import MAY_DELETE
from pghc.lab.database import Database
from tests.helpers.ordered import catch_up, end, everywhere
from tests.helpers.waiting import until

both_writers = pytest.mark.usefixtures("writer_class")

US, EU, AP = "us-east", "eu-west", "ap-south"
SCHEMA = """
create table note (says text primary key, seen bigint);
create table pair (id int primary key, other int references pair deferrable initially deferred);
"""


@pytest.fixture(scope="module")
def shared(running_cluster, left_healed):
    running_cluster.up()
    with Database(running_cluster, SCHEMA) as db:
        yield db
        running_cluster.up()
        assert db.settle(120)
        assert db.differences() == []


@pytest.fixture
def db(shared, cluster):
    """After each test, the order continues, and all regions have the same notes and a valid chain."""
    yield shared
    assert len({tuple(notes) for notes in everywhere(shared, "select * from note order by says")}) == 1
    with shared.writer(US, timeout=120, patience=0.3).transaction() as connection:
        connection.execute("delete from note")
    catch_up(shared)
    assert verify(*(shared[region] for region in shared.regions))


def note(writer, says, then=lambda connection: None):
    """Insert a note that records how many it has seen."""
    with writer.transaction() as connection:
        connection.execute("insert into note select %s, count(*) from note", [says])
        then(connection)


def meanwhile(writer, says):
    """Let another client insert a note while this one is paused."""
    with ThreadPoolExecutor() as pool:
        pool.submit(note, writer, says).result()


def holders(db, says):
    found = everywhere(db, "select says from note")
    return [region for region, notes in zip(db.regions, found, strict=True) if (says,) in notes]


def no_number_is_empty(db, region):
    return end(db[region]) == db.writer(region).sequencer.last(sync=True)


# Order


@both_writers
def test_concurrent_transactions_of_all_regions_each_see_all_earlier_ones(db):
    writers = [db.writer(region, timeout=120, patience=30) for region in db.regions] * 8
    with ThreadPoolExecutor(9) as pool:
        list(pool.map(note, writers, [f"race {number}" for number in range(len(writers))]))
    assert db.settle()
    seen = [each for (each,) in db[AP].execute("select seen from note where says like 'race%' order by seen")]
    assert seen == list(range(seen[0], seen[0] + len(writers)))


@both_writers
def test_the_entry_is_written_before_the_block_and_commits_only_with_it(db):
    writer = db.writer(US)
    with writer.transaction() as connection:
        number = writer.sequencer.last(sync=True)
        assert (end(connection), end(db[US])) == (number, number - 1)


@both_writers
def test_a_region_and_its_replicas_hold_a_transaction_until_the_one_before_it_has_arrived(db):
    before = end(db[AP])
    with db.hold(US, AP):
        note(db.writer(US), "question")
        note(db.writer(EU), "answer")
        assert db.settle().waiting == ((EU, AP),)
        for server in (AP, f"{AP}-replica-1"):
            assert end(db[server]) <= before
            assert not db[server].execute("select from note where says = 'answer'").rowcount
    assert holders(db, "answer") == [US, EU, AP]


@both_writers
def test_a_connection_cannot_be_used_out_of_order_after_its_block(db):
    with db.writer(US).transaction() as connection:
        pass
    with pytest.raises(psycopg.OperationalError, match="closed"):
        connection.execute("insert into note values ('afterwards')")


@both_writers
def test_a_row_factory_of_the_user_is_kept(db):
    writer = replace(db.writer(US), connect=lambda name: psycopg.connect(**db.conninfo(name), row_factory=dict_row))
    with writer.transaction() as connection:
        assert connection.execute("select 1 as one").fetchone() == {"one": 1}
    with writer.connect(US) as connection:
        assert verify(connection, last=1)
        assert connection.info.transaction_status == psycopg.pq.TransactionStatus.IDLE


# Failed transactions


@pytest.mark.parametrize("error", [ValueError("mine"), TimeoutError(), psycopg.OperationalError(), KeyboardInterrupt()])
@both_writers
def test_an_exception_of_the_block_is_raised_as_it_is_and_leaves_the_entry_alone(db, error):
    def fail(_):
        raise error

    with pytest.raises(type(error)) as caught:
        note(db.writer(US), "failed", fail)
    assert caught.value is error
    assert no_number_is_empty(db, US)
    assert holders(db, "failed") == []


@both_writers
def test_a_constraint_that_fails_at_the_commit_raises_its_own_error(db):
    with pytest.raises(psycopg.errors.ForeignKeyViolation):
        note(db.writer(US), "deferred", lambda connection: connection.execute("insert into pair values (1, 2)"))
    assert no_number_is_empty(db, US)
    assert holders(db, "deferred") == []


@both_writers
def test_rollback_ends_the_block_silently_and_keeps_the_entry(db):
    def roll_back(_):
        raise psycopg.Rollback

    note(db.writer(US), "rolled back", roll_back)
    assert no_number_is_empty(db, US)
    assert holders(db, "rolled back") == []


def hide_an_error(connection):
    with pytest.raises(psycopg.errors.DivisionByZero):
        connection.execute("select 1 / 0")


@pytest.mark.parametrize("mistake", [hide_an_error, psycopg.Connection.close])
@both_writers
def test_a_block_that_hides_a_failure_is_not_acknowledged(db, mistake):
    with pytest.raises(NotCommitted, match="Let the error end the block"):
        note(db.writer(US), "hidden", mistake)
    assert holders(db, "hidden") == []


@pytest.mark.parametrize("statements", ["close all; commit", "close all; commit; select 1 / 0"])
@both_writers
def test_a_block_that_closes_the_writers_cursor_and_commits_is_not_told_that_nothing_has_committed(db, statements):
    with pytest.raises(MaybeCommitted, match="ran COMMIT"):
        note(db.writer(US), statements, lambda connection: connection.execute(statements))


@both_writers
def test_a_nested_transaction_is_refused(db):
    with pytest.raises(SetupError, match="outer block"):
        note(db.writer(US), "outer", lambda _: note(db.writer(EU), "inner"))
    assert holders(db, "outer") == holders(db, "inner") == []


# Dead, paused and late writers


@both_writers
def test_the_number_of_a_dead_writer_is_filled_in_the_name_of_its_primary(db):
    number = db.writer(AP).sequencer.take(AP)
    note(db.writer(US), "after the dead")
    assert db[US].execute("select node_id from chain where zk_id = %s", [number]).fetchone() == (AP,)


def test_a_number_is_filled_at_its_owners_primary_where_its_transaction_may_have_committed(db):
    class Watched(Writer):
        def _fill(self, guard, last):
            super()._fill(guard, last)
            raise InterruptedError

    writer = db.writer(US)
    catch_up(db)
    with db.hold(AP, US):
        note(db.writer(AP), "on its way")
        with pytest.raises(InterruptedError):
            note(Watched(writer.sequencer, US, writer.connect, timeout=120, patience=0.1), "impatient")
        assert end(db[US]) == end(db[AP]) - 1
    assert holders(db, "on its way") == [US, EU, AP]


def test_a_fill_is_skipped_at_a_primary_that_lacks_the_entry_before_it(db):
    """The trigger would hold it, and then raise an error that is no `OrderError`."""
    with db[AP].transaction(force_rollback=True):
        assert not insert(db[AP], Row(end(db[AP]) + 2, AP, "too early"))


@both_writers
def test_a_writer_whose_number_was_filled_does_not_run_its_block(db):
    writer = db.writer(AP, timeout=120)

    class Late(Sequencer):
        def take(self, node_id, timeout=10.0):
            number = super().take(node_id, timeout)
            meanwhile(db.writer(US), "overtaker")
            return number

    late = replace(writer, sequencer=Late(writer.sequencer.zookeeper, writer.sequencer.path))
    with pytest.raises(NotCommitted, match="too slow"), late.transaction():
        pytest.fail("the block ran")


def test_a_writer_that_loses_its_number_at_the_last_moment_does_not_run_its_block(db, writer_class):
    class Overtaken(writer_class):
        def _write(self, *arguments):
            meanwhile(db.writer(US), "last moment")
            return super()._write(*arguments)

    writer = db.writer(AP)
    with pytest.raises(NotCommitted, match="too slow"):
        note(Overtaken(writer.sequencer, AP, writer.connect, timeout=120), "overtaken")
    assert holders(db, "overtaken") == []


@both_writers
def test_a_slow_transaction_keeps_its_number_although_another_region_tries_to_fill_it(db):
    inside = threading.Event()
    waiting = "select from pg_stat_activity where datname = current_database() and wait_event = 'transactionid'"

    def linger(_):
        inside.set()
        until("the other writer tries to fill the number here", lambda: db[AP].execute(waiting).rowcount > 0, 30)

    with ThreadPoolExecutor() as pool:
        slow = pool.submit(note, db.writer(AP, timeout=120, idle_timeout=60), "slow", linger)
        assert inside.wait(60)
        note(db.writer(US, timeout=120, patience=0.1), "impatient")
        slow.result()
    assert holders(db, "slow") == [US, EU, AP]


@both_writers
def test_a_writer_that_pauses_in_its_transaction_is_overtaken_and_commits_nothing(db):
    def pause(_):
        meanwhile(db.writer(US, timeout=60), "during the pause")

    with pytest.raises(NotCommitted, match=AP):
        note(db.writer(AP, timeout=120, idle_timeout=1), "paused", pause)
    assert holders(db, "paused") == []
    assert holders(db, "during the pause") == [US, EU, AP]


@pytest.fixture
def no_timers(monkeypatch):
    """As in a frozen process."""
    monkeypatch.setattr("pghc.core.support.sockets.hang_up", lambda _: None)
    monkeypatch.setattr("pghc.core.guards.timers.Watchdog.watching", lambda *_: nullcontext())


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has tcp_user_timeout")
@both_writers
def test_a_writer_that_stops_reading_a_result_does_not_block_the_others_for_good(db, no_timers):
    def freeze(connection):
        connection.pgconn.send_query(b"select repeat('x', 1000000) from generate_series(1, 200)")
        meanwhile(db.writer(EU, timeout=60), "after the deaf")
        connection.close()

    with pytest.raises(NotCommitted):
        note(db.writer(US, timeout=3), "deaf", freeze)
    assert holders(db, "after the deaf") == [US, EU, AP]


@both_writers
def test_a_writer_that_stops_amid_a_pipeline_does_not_block_the_others_for_good(db, no_timers):
    def freeze(connection):
        connection.pgconn.enter_pipeline_mode()
        connection.pgconn.send_query_params(b"select 1", None)
        connection.pgconn.flush()
        meanwhile(db.writer(EU, timeout=60), "after the mute")
        connection.close()

    with pytest.raises(NotCommitted):
        note(db.writer(US, timeout=3, idle_timeout=60), "mute", freeze)
    assert holders(db, "after the mute") == [US, EU, AP]


@both_writers
def test_an_endless_statement_ends_with_the_time_out_and_frees_the_number(db):
    with pytest.raises(NotCommitted, match="timed out"):
        note(db.writer(US, timeout=3), "endless", lambda connection: connection.execute("select pg_sleep(1000)"))
    note(db.writer(EU, timeout=60), "after the endless")
    assert holders(db, "endless") == []


# Lost replies and servers


@both_writers
def test_a_transaction_is_acknowledged_only_once_a_replica_or_another_region_has_it(db, cluster):
    with db.hold(US):
        note(db.writer(US), "on a replica")
    with replicas_away(cluster, US):
        note(db.writer(US), "in another region")
        with db.hold(US), pytest.raises(MaybeCommitted, match=f"{US}: .* no second server"):
            note(db.writer(US, timeout=3), "on one disk")
    assert holders(db, "on one disk") == [US, EU, AP]


@both_writers
def test_a_lost_reply_of_zookeeper_leaves_no_gap_and_runs_the_block_once(db, monkeypatch):
    writer = db.writer(US)
    zookeeper = writer.sequencer.zookeeper
    before = end(db[US])

    def lose_the_reply(*arguments, **options):
        monkeypatch.undo()
        zookeeper.create_async(*arguments, **options).get(30)
        raise ConnectionLoss

    monkeypatch.setattr(zookeeper, "create_async", lose_the_reply)
    note(writer, "lost reply")
    assert end(db[US]) == before + 2
    assert holders(db, "lost reply") == [US, EU, AP]


@contextmanager
def commit_held(db, disturb):
    """Gives a step for a block in us-east. That block's commit waits until the end, and ``disturb`` runs meanwhile."""
    committing = "select from pg_stat_activity where datname = current_database() and wait_event = 'advisory'"
    watchers = []

    def slow_commit(connection):
        connection.execute("set client_connection_check_interval = 0")  # the server must not notice in time
        connection.execute("declare at_commit cursor with hold for select pg_advisory_xact_lock(1)")
        watchers.append(pool.submit(watch, connection.fileno()))

    def watch(descriptor):
        until("the commit is under way", lambda: db[US].execute(committing).rowcount > 0, 60)
        disturb(descriptor)

    with ThreadPoolExecutor() as pool, db.connect(US) as gate:
        gate.execute("select pg_advisory_lock(1)")
        yield slow_commit
    watchers[0].result()


@both_writers
@pytest.mark.usefixtures("cursors_run_at_commit")
def test_a_commit_without_an_answer_may_have_happened(db):
    def cut(descriptor):
        with socket.fromfd(descriptor, socket.AF_INET, socket.SOCK_STREAM) as line:
            line.shutdown(socket.SHUT_RDWR)

    with commit_held(db, cut) as slow_commit, pytest.raises(MaybeCommitted):
        note(db.writer(US, timeout=120), "unanswered", slow_commit)
    until("it has committed", lambda: holders(db, "unanswered") == [US, EU, AP], 30)


@both_writers
@pytest.mark.usefixtures("cursors_run_at_commit")
def test_an_exception_of_a_signal_handler_during_the_commit_does_not_pass_for_a_rollback(db, stack):
    class SoftTimeLimit(Exception):
        pass

    def too_late(*_):
        raise SoftTimeLimit

    def interrupt(_):
        signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)

    stack.callback(signal.signal, signal.SIGUSR1, signal.signal(signal.SIGUSR1, too_late))
    with commit_held(db, interrupt) as slow_commit, pytest.raises(MaybeCommitted) as caught:
        note(db.writer(US, timeout=120), "interrupted", slow_commit)
    assert isinstance(caught.value.__cause__, SoftTimeLimit)
    until("it has committed", lambda: holders(db, "interrupted") == [US, EU, AP], 30)


@both_writers
def test_a_frozen_primary_does_not_hold_the_writer_beyond_its_time_out(db, cluster, stack):
    def freeze(connection):
        stack.enter_context(Faults(cluster).pause(f"{US}-primary"))
        connection.execute("select 1")

    with stack, pytest.raises(NotCommitted, match=US):
        note(db.writer(US, timeout=3), "frozen", freeze)
    assert holders(db, "frozen") == []


@both_writers
def test_a_writer_without_its_primary_takes_no_number_so_the_others_continue(db, cluster):
    writer = db.writer(AP)
    assert db.settle()
    with Faults(cluster).kill(f"{AP}-primary"):
        with pytest.raises(NotCommitted, match=AP):
            note(writer, "no primary")
        note(db.writer(US), "without ap-south")


@both_writers
def test_a_writer_without_zookeeper_says_so(db):
    writer = db.writer(US, timeout=1)
    unstarted = Sequencer(writer.sequencer.zookeeper, writer.sequencer.path)
    unstarted.zookeeper = KazooClient()
    with pytest.raises(NotCommitted, match="ZooKeeper did not answer"):
        note(replace(writer, sequencer=unstarted), "no quorum")


def test_retries_during_an_outage_name_the_missing_entry_and_abandon_no_more_numbers(db):
    writer = db.writer(AP, timeout=6, patience=0.2)
    with db.hold(US, AP):
        note(db.writer(US), "held")
        missing = f"entry {end(db[US])} did not arrive.*{US}"
        with pytest.raises(NotCommitted, match=missing):
            note(writer, "first try")
        taken = writer.sequencer.last(sync=True)
        with pytest.raises(NotCommitted, match=missing):
            note(writer, "second try")
        assert writer.sequencer.last(sync=True) == taken


@both_writers
def test_a_writer_with_less_time_than_patience_gets_past_a_dead_one_by_retrying(db):
    writer = db.writer(US, timeout=4, patience=30)
    writer.sequencer.take(US)
    with pytest.raises(NotCommitted):
        note(writer, "hasty")
    note(writer, "hasty")


def test_old_numbers_can_be_deleted_and_the_numbering_continues(db):
    writer = db.writer(US)
    sequencer = writer.sequencer
    note(writer, "before forgetting")
    last = end(db[US])
    assert sequencer.take(EU) == last + 1
    sequencer.forget(last)
    assert len(sequencer.zookeeper.get_children(sequencer.path)) == 1
    assert sequencer.owner(last) is None
    assert sequencer.owner(last + 1).node_id == EU
    note(writer, "after forgetting")
    assert end(db[US]) == last + 2


def test_numbers_that_may_not_be_deleted_are_not_reported_as_forgotten(db, stack):
    sequencer = Sequencer(db.zookeeper(US), f"/{uuid4()}")
    sequencer.take(US)
    acls, _ = sequencer.zookeeper.get_acls(sequencer.path)
    stack.callback(sequencer.zookeeper.set_acls, sequencer.path, acls)
    sequencer.zookeeper.set_acls(sequencer.path, [make_acl("world", "anyone", read=True, admin=True)])
    with pytest.raises(SetupError, match=r"refused to delete .*NoAuthError"):
        sequencer.forget(1)
    assert sequencer.owner(1)


# Refusals


def test_a_sequencer_that_is_behind_the_chain_is_refused_before_it_gives_out_a_number(db):
    writer = db.writer(US)
    note(writer, "numbered by the right path")
    other = Sequencer(writer.sequencer.zookeeper, f"/{uuid4()}")
    with pytest.raises(SetupError, match="has not given out"):
        note(replace(writer, sequencer=other), "other path")
    assert other.last(sync=True) == 0
    other.zookeeper.delete(other.path)
    with pytest.raises(SetupError, match="has lost"):
        note(replace(writer, sequencer=other), "lost path")


def test_a_connect_that_ignores_the_node_id_fills_nothing(db):
    writer = db.writer(US, patience=0.1)
    number = writer.sequencer.take(AP)
    with pytest.raises(SetupError, match="own primary"):
        note(replace(writer, connect=lambda _: db.connect(US)), "one server")
    assert end(db[US]) == number - 1


@both_writers
def test_connections_that_a_writer_cannot_use_are_refused_with_the_cause(db, cluster):
    closed = db.connect(US)
    closed.close()
    lab = cluster.view(US).conninfo(f"{US}-primary")
    causes = {
        "new psycopg connection": lambda _: closed,
        "returned None": lambda _: None,
        "read-only": lambda _: db.connect(f"{US}-replica-1"),
        "without the trigger": lambda _: psycopg.connect(**lab),
        "Call install": lambda _: psycopg.connect(**lab | {"dbname": "postgres"}),
    }
    for cause, connect in causes.items():
        with pytest.raises(SetupError, match=cause):
            note(replace(db.writer(US), connect=connect), "refused")
    assert no_number_is_empty(db, US)


@pytest.mark.parametrize(
    ("change", "cause"),
    [("alter table chain add column more int", "other columns"), ("revoke insert on chain from pghc", "Grant it")],
)
def test_install_accepts_its_own_table_and_refuses_a_changed_one(db, change, cause):
    install(db[US])
    with db[US].transaction(force_rollback=True):
        db[US].execute(change)
        with pytest.raises(SetupError, match=cause):
            install(db[US])


@pytest.mark.parametrize(
    "wrong", [{"node_id": "1st"}, {"timeout": 0}, {"patience": float("nan")}, {"idle_timeout": -1}]
)
@both_writers
def test_a_wrong_argument_is_refused(shared, wrong):
    with pytest.raises(SetupError):
        replace(shared.writer(US), **wrong)


# The verifier


def rewrite(connection, nodes):
    """Replace the chain by a valid one with an entry of each of these nodes."""
    connection.execute(f"{MAY_DELETE}; delete from chain")
    previous = ""
    for number, node in enumerate(nodes, 1):
        previous = link(number, node, previous)
        connection.execute("insert into chain values (%s, %s, %s)", [number, node, previous])


@pytest.fixture
def drafts(shared, cluster):
    """A connection per region, whose changes are never committed. `db` has left nothing on its way."""
    connections = [psycopg.connect(**shared.conninfo(region)) for region in shared.regions]
    yield connections
    for connection in connections:
        connection.close()


def test_an_empty_chain_proves_nothing(drafts):
    rewrite(drafts[0], "")
    verdict = verify(drafts[0])
    assert verdict.valid is None
    assert not verdict


@pytest.mark.parametrize(
    ("damage", "last", "first_wrong"),
    [
        ("update chain set node_id = 'x' where zk_id = 4", None, 4),
        ("update chain set node_id = 'x' where zk_id = 1", 100, 1),
        ("update chain set hash = 'x' where zk_id = 8", 1, 8),
        ("update chain set node_id = 'x' where zk_id = 6", 3, 6),
        ("update chain set node_id = 'x' where zk_id = 5", 3, None),
        ("delete from chain where zk_id = 6", None, 6),
        ("delete from chain where zk_id = 5", 3, 5),
        ("delete from chain where zk_id = 2", None, 2),
        ("delete from chain where zk_id between 2 and 6", 3, 5),
        ("delete from chain where zk_id in (1, 2, 4)", None, 1),
        ("delete from chain where zk_id < 3", 100, 1),
        ("delete from chain where zk_id < 3", 6, 2),
        ("delete from chain where zk_id < 3", 5, None),
        ("delete from chain where zk_id < 8", None, 1),
        (f"{statement_to_begin_at(3)}; delete from chain where zk_id < 3", None, None),
        (f"{statement_to_begin_at(3)}; delete from chain where zk_id < 2", None, None),
        (f"{statement_to_begin_at(3)}; delete from chain where zk_id < 4", None, 3),
        (f"{statement_to_begin_at(3)}; delete from chain where zk_id in (1, 2, 4)", None, 4),
    ],
)
def test_the_verifier_names_the_first_wrong_one_of_the_last_entries(drafts, monkeypatch, damage, last, first_wrong):
    monkeypatch.setattr("pghc.core.verifier.BATCH_ROWS", 2)
    rewrite(drafts[0], "abcabcab")
    drafts[0].execute(damage)
    verdict = verify(drafts[0], last=last)
    assert verdict.zk_id == first_wrong
    assert verdict.valid is (first_wrong is None)


@pytest.mark.parametrize("damaged", range(3))
def test_the_verifier_finds_damage_on_each_server_although_their_last_entries_agree(drafts, damaged):
    for connection in drafts:
        rewrite(connection, "abcab")
    drafts[damaged].execute("update chain set node_id = 'x' where zk_id = 2")
    verdict = verify(*drafts)
    assert (verdict.valid, verdict.zk_id) == (False, 2)


@pytest.mark.parametrize(
    ("chains", "fork"),
    [(("abc", "abcab", ""), None), (("ab", "abcab", "abcbb"), 4), (("b", "abc", "abc"), 1), (("abc", "abb", "a"), 3)],
)
def test_the_verifier_accepts_a_region_that_lags_and_finds_where_regions_fork(drafts, chains, fork):
    for connection, nodes in zip(drafts, chains, strict=True):
        rewrite(connection, nodes)
    verdict = verify(*drafts, last=1)
    assert verdict.zk_id == fork
    assert verdict.valid is (fork is None)


def trim(connection, oldest):
    connection.execute(statement_to_begin_at(oldest))
    connection.execute("delete from chain where zk_id < %s", [oldest])


@pytest.mark.parametrize(("oldest", "last"), [(2, None), (4, None), (4, 100), (4, 5), (7, None)])
def test_a_trimmed_chain_is_valid_from_its_oldest_entry_and_the_verdict_names_it(drafts, oldest, last):
    rewrite(drafts[0], "abcabcab")
    trim(drafts[0], oldest)
    caveat = f"Entry {oldest} is the oldest left on us-east-primary, so its own hash is unchecked"
    assert str(verify(drafts[0], last=last)) == f"Valid: every link holds from entry {oldest} to 8. {caveat}"
    assert str(verify(drafts[0], last=1)) == "Valid: every link holds from entry 8 to 8"


@pytest.mark.parametrize(
    ("chains", "oldest", "valid", "said"),
    [
        (["a"], [1], True, "from entry 1 to 1"),
        (["abc"], [3], None, "no link to check"),
        (["abc", "abc"], [1, 3], None, "no link to check"),
        (["abc", "ab", "abc"], [1, 1, 1], True, "1 to 3, and 3 servers have the same chain up to entry 2"),
        (["abc", ""], [1, 1], True, "has no entry to compare"),
        (["abcab", "abca"], [1, 3], True, "3 to 5, and 2 servers have the same chain up to entry 4. Entry 3 is"),
        (["abcab", "ab"], [3, 1], None, "cannot be compared"),
        (["abcab", ""], [3, 1], None, "cannot be compared"),
        (["abcab", "abcbb"], [1, 3], False, "differ from entry 4 on"),
        (["abcab", "bbcab"], [2, 3], False, "differ from entry 3 on"),
        (["abcab", "ab", "bb"], [4, 1, 1], False, "differ from entry 1 on"),
    ],
)
def test_the_verdict_claims_only_what_was_checked_on_every_server(drafts, chains, oldest, valid, said):
    servers = drafts[: len(chains)]
    for connection, nodes, first in zip(servers, chains, oldest, strict=True):
        rewrite(connection, nodes)
        trim(connection, first)
    for verdict in (verify(*servers), verify(*reversed(servers))):
        assert verdict.valid is valid
        assert said in verdict.reason


def test_two_connections_to_one_server_count_as_one_server(db):
    note(db.writer(US), "counted once")
    assert db.settle()
    with db.connect(US) as again:
        assert verify(db[US], again).reason.endswith("but all 2 connections lead to us-east-primary")
        assert "2 servers have the same chain" in verify(db[US], again, db[EU]).reason


def test_the_verifier_checks_the_entries_that_only_another_server_has_trimmed(drafts):
    for connection in drafts:
        rewrite(connection, "abcab")
    trim(drafts[0], 4)
    drafts[1].execute("update chain set node_id = 'x' where zk_id = 2")
    assert verify(*drafts).zk_id == 2


@pytest.mark.parametrize(
    ("deleted", "begins", "valid"), [("zk_id < 6", 6, None), ("zk_id < 6", 1, False), ("zk_id > 2", 1, False)]
)
def test_entries_that_vanish_during_the_check_never_count_as_valid(drafts, monkeypatch, deleted, begins, valid):
    def delete_and_follow(previous, node_id):
        drafts[0].execute(f"{statement_to_begin_at(begins)}; delete from chain where {deleted}")
        return successor(previous, node_id)

    rewrite(drafts[0], "abcabcab")
    monkeypatch.setattr("pghc.core.verifier.BATCH_ROWS", 2)
    monkeypatch.setattr("pghc.core.verifier.successor", delete_and_follow)
    assert verify(drafts[0]).valid is valid
