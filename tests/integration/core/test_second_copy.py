"""What counts as a second copy, and that no acknowledged transaction is lost with a primary's disk.

test_rules.py has the basic case on the lab's servers. These here are set up as the manual says.
"""

import os
import random
import re
import shutil
import signal
import struct
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial
from uuid import uuid4

import psycopg
import pytest

from pghc.core import (
    BatchWriter,
    MaybeCommitted,
    NotCommitted,
    Sequencer,
    Writer,
    change_schema,
    check_setup,
    install,
    verify,
)
from pghc.core.guards.second_copy import Receivers, receivers_of
from tests.helpers import ROOT
from tests.helpers.clusters import free_ports
from tests.helpers.own_servers import AP, EU, US, everywhere
from tests.helpers.waiting import until

PATH = "/shop/order"
SHORT = 3  # seconds, for a transaction that must not be acknowledged


@pytest.fixture
def operator(operator, servers, closed_afterwards):
    """With a table of payments, and an ordinary role that may write it."""
    if not operator.primaries[EU].execute("select from pg_tables where tablename = 'payment'").rowcount:
        change_schema(operator.primaries, "create table payment (id uuid primary key)")
    for db in operator.primaries.values():
        if not db.execute("select from pg_roles where rolname = 'app'").rowcount:
            db.execute(
                f"create role app login in role pg_read_all_data, pg_write_all_data password '{password(servers)}'"
            )
    return operator


def password(servers):
    return servers.login["PGPASSWORD"]


def new_writer(operator, kind=Writer, node_id=EU, user="postgres", timeout=60):
    return kind(
        Sequencer(operator.zookeeper, PATH),
        node_id,
        partial(operator.connect, user=user, dbname="postgres"),
        timeout=timeout,
    )


def pay(writer, payment=None):
    payment = payment or uuid4()
    with writer.transaction() as db:
        db.execute("insert into payment values (%s)", [payment])
    return payment


def payments(db):
    return {payment for (payment,) in db.execute("select id from payment")}


def senders(db, kind):
    """The processes that send the log to the regions ("logical"), or to the others."""
    rows = db.execute("select pid, datid is not null from pg_stat_activity where backend_type = 'walsender'")
    return [pid for pid, is_logical in rows if is_logical == (kind == "logical")]


@contextmanager
def frozen(pids):
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        for pid in pids:
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGCONT)


@contextmanager
def regions_cut_off(operator):
    """No other region hears from eu-west."""
    db = operator.primaries[EU]
    streaming = "select pid from pg_stat_replication where application_name ~ '^from_' and state = 'streaming'"
    until("both regions read", lambda: db.execute(streaming).rowcount == 2, 60)
    with frozen([pid for (pid,) in db.execute(streaming)]):
        yield


@contextmanager
def replica(servers, operator, options=""):
    """A replica of eu-west in the folder data-replica. Gives its port."""
    [port] = free_ports(1)
    servers.shell(f"""pg_basebackup -p {servers.ports["5502"]} -D data-replica -R --checkpoint fast --no-sync {options}
                      pg_ctl start -D data-replica -l replica.log -o '-p {port} -c unix_socket_directories='""")
    try:
        connected = "select from pg_stat_replication where application_name = 'walreceiver' and state = 'streaming'"
        until("the replica reads", lambda: operator.primaries[EU].execute(connected).rowcount == 1, 60)
        yield port
    finally:
        servers.shell("[ ! -d data-replica ] || { pg_ctl stop -m immediate -D data-replica; rm -r data-replica; }")


@contextmanager
def slot(operator, name, plugin=None):
    db = operator.primaries[EU]
    create = (
        f"logical_replication_slot('{name}', '{plugin}')" if plugin else f"physical_replication_slot('{name}', true)"
    )
    db.execute(f"select pg_create_{create}")
    try:
        yield
    finally:
        drop = "select pg_terminate_backend(active_pid, 60000), pg_drop_replication_slot(slot_name)"
        db.execute(f"{drop} from pg_replication_slots where slot_name = %s", [name])


@contextmanager
def running(servers, program, *arguments):
    """One of Postgres' programs, connected to eu-west."""
    command = [servers.tools.postgres / program, "-p", servers.ports["5502"], *arguments]
    with subprocess.Popen(command, env=servers.login, stdout=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.kill()


# The wait


@pytest.mark.parametrize("kind", [Writer, BatchWriter])
def test_later_transactions_commit_while_an_earlier_one_waits_for_its_second_copy(operator, kind):
    writer, made = new_writer(operator, kind, user="app"), [uuid4() for _ in range(3)]
    with ThreadPoolExecutor() as pool:
        with regions_cut_off(operator):
            waiting = [pool.submit(pay, writer, payment) for payment in made]
            until("all have committed", lambda: payments(operator.primaries[EU]) >= set(made), 50)
            assert not any(each.done() for each in waiting)
        for each in waiting:
            assert each.result() in payments(operator.primaries[US]) | payments(operator.primaries[AP])


@pytest.mark.parametrize("kind", [Writer, BatchWriter])
def test_a_retry_is_not_told_of_its_first_attempt_while_only_one_disk_has_that(operator, kind):
    writer, payment = new_writer(operator, kind, timeout=SHORT), uuid4()
    with regions_cut_off(operator):
        with pytest.raises(MaybeCommitted, match=r"eu-west: .* no second server .* Check the replicas"):
            pay(writer, payment)
        with pytest.raises(NotCommitted, match="no second server") as caught:
            pay(writer, payment)
        assert isinstance(caught.value.__cause__, psycopg.errors.UniqueViolation)
    with pytest.raises(psycopg.errors.UniqueViolation):
        pay(new_writer(operator, kind), payment)


@pytest.mark.parametrize("kind", [Writer, BatchWriter])
def test_an_error_of_postgres_during_the_wait_does_not_pass_for_a_rollback(operator, kind, monkeypatch):
    monkeypatch.setattr("pghc.core.guards.second_copy.RECEIVERS", "select 1 / 0")
    with pytest.raises(MaybeCommitted, match="division by zero"):
        pay(new_writer(operator, kind))


def test_a_confirmation_does_not_count_if_another_server_has_answered(operator):
    connect, regions = operator.connect, iter([EU, US])
    operator.primaries[US].execute("select pg_logical_emit_message(true, 'ahead', repeat('x', 100000))")
    writer = BatchWriter(Sequencer(operator.zookeeper, PATH), EU, lambda name: connect(next(regions, name)))
    with pytest.raises(MaybeCommitted, match="another server"):
        pay(writer)
    assert pay(writer)


@pytest.mark.parametrize("kind", [Writer, BatchWriter])
def test_a_primary_without_replica_and_subscriber_has_nothing_to_wait_for(operator, stack, kind):
    operator.primaries[EU].execute("create database alone")
    stack.callback(operator.primaries[EU].execute, "drop database alone with (force)")
    connect = partial(operator.connect, dbname="alone")
    with connect(EU) as db:
        install(db)
        with kind(Sequencer(operator.zookeeper, f"/{uuid4()}"), EU, connect).transaction():
            pass
        assert db.execute("table chain").rowcount == 1


# What counts


def test_a_replica_without_a_slot_counts_and_a_role_that_cannot_see_it_gets_the_remedy(operator, servers, stack):
    with replica(servers, operator), regions_cut_off(operator):
        with pytest.raises(MaybeCommitted, match=r"whether walreceiver .* grant the role pg_read_all_stats"):
            pay(new_writer(operator, user="app", timeout=SHORT))
        operator.primaries[EU].execute("grant pg_read_all_stats to app")
        stack.callback(operator.primaries[EU].execute, "revoke pg_read_all_stats from app")
        assert pay(new_writer(operator, user="app"))


@pytest.mark.parametrize("user", ["app", "postgres"])
def test_a_feed_of_changes_and_an_archive_of_the_log_do_not_count(operator, servers, stack, tmp_path, user):
    feed = ["-S", "feed", "-d", "postgres", "--start", "-f", tmp_path / "feed", "-s", "1", "-F", "1"]
    feed += ["-o", "proto_version=1", "-o", "publication_names=everything"]
    stack.enter_context(slot(operator, "feed", "pgoutput"))
    stack.enter_context(slot(operator, "archive"))
    stack.enter_context(running(servers, "pg_recvlogical", *feed))
    stack.enter_context(running(servers, "pg_receivewal", "-S", "archive", "--synchronous", "-D", tmp_path))
    db = operator.primaries[EU]
    [(before,)] = db.execute("select pg_current_wal_lsn()")
    confirmed = "select from pg_replication_slots where coalesce(confirmed_flush_lsn, restart_lsn) > %s::pg_lsn + 50000"
    with ThreadPoolExecutor() as pool, regions_cut_off(operator):
        waiting = pool.submit(pay, new_writer(operator, user=user))
        until(
            "it has committed",
            lambda: db.execute("select from pg_stat_activity where query ~ '^.with .*with_chain'").rowcount,
            50,
        )
        db.execute("select pg_logical_emit_message(true, 'later', repeat('x', 60000))")
        until("both tools have confirmed it", lambda: db.execute(confirmed, [before]).rowcount == 2, 50)
        time.sleep(0.3)
        assert not waiting.done()
    assert waiting.result()


@pytest.mark.parametrize("user", ["app", "postgres"])
def test_a_feed_of_changes_does_not_stand_in_for_a_region_without_a_slot(operator, servers, stack, tmp_path, user):
    db, writers = operator.primaries[EU], stack.enter_context(operator.connect(EU, user=user, dbname="postgres"))
    db.execute(
        f"""create subscription lost connection 'host=127.0.0.1 port={servers.ports["5501"]}' publication everything
            with (enabled = false, create_slot = false, slot_name = none, copy_data = false)"""
    )
    stack.callback(db.execute, "drop subscription lost")
    feed = ["-S", "feed", "-d", "postgres", "--start", "-f", tmp_path / "feed", "-s", "1", "-F", "1"]
    feed += ["-o", "proto_version=1", "-o", "publication_names=everything"]
    stack.enter_context(slot(operator, "feed", "pgoutput"))
    with regions_cut_off(operator):
        [(position,)] = db.execute("select pg_logical_emit_message(true, 'later', '') - '0/0'")
        confirmed = "select from pg_replication_slots where slot_name = 'feed' and confirmed_flush_lsn - '0/0' > %s"
        with running(servers, "pg_recvlogical", *feed):
            until("the feed has confirmed it", lambda: db.execute(confirmed, [position]).rowcount == 1, 50)
            assert receivers_of(writers).flushed() < position
        until("the feed has left", lambda: db.execute(f"{confirmed} and not active", [position]).rowcount == 1, 50)
        assert receivers_of(writers).flushed() < position


@pytest.fixture
def lone(operator, stack):
    """A connection to the database "lone" of eu-west, which subscribes to nothing, and has the slot "feed"."""
    operator.primaries[EU].execute("create database lone")
    stack.callback(operator.primaries[EU].execute, "drop database lone with (force)")
    db = stack.enter_context(operator.connect(EU, dbname="lone"))
    install(db)
    db.execute("create publication changes for all tables")
    db.execute("select pg_create_logical_replication_slot('feed', 'pgoutput')")
    in_use = "select from pg_replication_slots where database = 'lone' and active"
    stack.callback(until, "the feed has ended", lambda: not db.execute(in_use).rowcount, 50)
    return db


@pytest.mark.parametrize("user", ["app", "postgres"])
def test_a_feed_of_changes_does_not_stand_in_for_the_replica_of_a_lone_primary(
    operator, servers, stack, tmp_path, lone, user
):
    stack.enter_context(slot(operator, "replica_that_is_down"))
    feed = ["-S", "feed", "-d", "lone", "--start", "-f", tmp_path / "feed", "-s", "1", "-F", "1"]
    feed += ["-o", "proto_version=1", "-o", "publication_names=changes"]
    stack.enter_context(running(servers, "pg_recvlogical", *feed))
    connect = partial(operator.connect, dbname="lone", user=user)
    writer = Writer(Sequencer(operator.zookeeper, f"/{uuid4()}"), EU, connect, timeout=5)
    with pytest.raises(MaybeCommitted, match="replica_that_is_down"), writer.transaction():
        pass


@pytest.fixture
def subscribe(operator, servers, stack, lone):
    """Subscribes a database of us-east to a publication of ``lone``, by the slot "feed". Returns that database."""
    operator.primaries[US].execute("create database mirror")
    stack.callback(operator.primaries[US].execute, "drop database mirror with (force)")
    mirror = stack.enter_context(operator.connect(US, dbname="mirror"))
    install(mirror)

    def to(publication):
        mirror.execute(
            f"""create subscription feed connection 'host=127.0.0.1 port={servers.ports["5502"]} dbname=lone'
                publication {publication} with (origin = none, create_slot = false, copy_data = false)"""
        )
        stack.callback(mirror.execute, "drop subscription feed")
        reading = "select from pg_replication_slots where slot_name = 'feed' and active"
        until("it reads", lambda: lone.execute(reading).rowcount, 50)
        return mirror

    return to


def test_a_lone_primary_waits_for_its_subscriber_but_not_in_place_of_its_replica(operator, stack, lone, subscribe):
    odd = '"Ann\'s ""all"""'
    lone.execute(f"create publication {odd} for all tables")
    lone.execute("select pg_replication_slot_advance('feed', pg_current_wal_lsn())")
    mirror = subscribe(odd)
    sequencer = Sequencer(operator.zookeeper, f"/{uuid4()}")
    with Writer(sequencer, EU, partial(operator.connect, dbname="lone"), timeout=60).transaction():
        pass
    assert mirror.execute("table chain").rowcount == 1
    stack.enter_context(slot(operator, "replica_that_is_down"))
    for user in ("app", "postgres"):
        writer = Writer(sequencer, EU, partial(operator.connect, dbname="lone", user=user), timeout=SHORT)
        with pytest.raises(MaybeCommitted, match=r"no second server.*replica_that_is_down"), writer.transaction():
            pass


@pytest.mark.parametrize(
    "sql",
    [
        pytest.param("create publication reports", id="other tables"),
        pytest.param("create publication reports for all tables with (publish = 'delete')", id="no inserts"),
        pytest.param("create publication reports; create publication feed for all tables", id="the slot's namesake"),
    ],
)
def test_a_subscriber_that_does_not_receive_the_chain_is_no_receiver(lone, subscribe, sql):
    lone.execute(sql)
    lone.execute("select pg_replication_slot_advance('feed', pg_current_wal_lsn())")
    subscribe("reports")
    assert receivers_of(lone).is_alone()


def test_a_subscriber_to_the_chain_alone_does_not_stand_in_for_a_region(operator, servers, stack):
    eu = operator.primaries[EU]
    eu.execute("create publication audit for table chain")
    stack.callback(eu.execute, "drop publication audit")
    operator.primaries[US].execute("create database audit")
    stack.callback(operator.primaries[US].execute, "drop database audit with (force)")
    audit = stack.enter_context(operator.connect(US, dbname="audit"))
    audit.execute("create table chain (zk_id bigint, node_id text, hash text)")
    audit.execute(
        f"""create subscription audit connection 'host=127.0.0.1 port={servers.ports["5502"]} dbname=postgres'
            publication audit with (origin = none, copy_data = false, synchronous_commit = local)"""
    )
    stack.callback(audit.execute, "drop subscription audit")
    reading = "select from pg_stat_replication where application_name = 'audit' and state = 'streaming'"
    until("it reads", lambda: eu.execute(reading).rowcount, 50)
    with regions_cut_off(operator):
        with pytest.raises(MaybeCommitted, match="no second server"):
            pay(new_writer(operator, timeout=SHORT))
        until("the subscriber has the entry", lambda: audit.execute("table chain").rowcount, 50)
        assert [each.is_identified for each in receivers_of(eu).receivers if each.name == "audit"] == [False]


def test_regions_count_although_they_read_a_publication_of_another_name(operator, servers, stack):
    eu = operator.primaries[EU]
    eu.execute("create publication renamed for all tables")
    stack.callback(eu.execute, "drop publication renamed")
    from_eu = f"^from_{servers.ports['5502']}_"

    def read(publication):
        for node in operator.primaries.keys() - {EU}:
            db = operator.primaries[node]
            [(name,)] = db.execute("select subname from pg_subscription where subname ~ %s", [from_eu])
            db.execute(f"alter subscription {name} set publication {publication} with (refresh = false)")
        reading = "select from pg_stat_activity where backend_type = 'walsender' and strpos(query, %s) > 0"
        until("both read it", lambda: eu.execute(reading, [publication]).rowcount == 2, 50)

    read("renamed")
    stack.callback(read, "everything")
    assert pay(new_writer(operator))


def test_a_subscriber_to_one_of_the_regions_two_publications_is_not_identified(servers, stack, lone, subscribe):
    lone.execute("create publication entries for table chain")
    lone.execute("select pg_replication_slot_advance('feed', pg_current_wal_lsn())")
    lone.execute(
        f"""create subscription lost connection 'host=127.0.0.1 port={servers.ports["5502"]} dbname=lone'
            publication entries, changes with (enabled = false, create_slot = false, slot_name = none)"""
    )
    stack.callback(lone.execute, "drop subscription lost")
    subscribe("entries")
    reported = "select from pg_stat_replication where application_name = 'feed' and replay_lsn is not null"
    until("it has reported", lambda: lone.execute(reported).rowcount, 50)
    assert [each.is_identified for each in receivers_of(lone).receivers] == [False]


@pytest.mark.parametrize(
    ("command", "is_in_mesh", "applied", "counts"),
    [
        pytest.param("{}, origin 'none')", True, 1, True, id="as a region does"),
        pytest.param("{}, origin 'any')", False, 1, True, id="the subscriber of a lone primary may take any origin"),
        pytest.param("{}, origin 'any')", True, 1, False, id="a subscriber to a mesh that takes any origin"),
        pytest.param("{}, origin 'none')", True, 0, False, id="a feed that applies nothing"),
        pytest.param(" {})", False, 1, False, id="a feed that indents its command"),
    ],
)
def test_a_reader_is_identified_only_if_it_asks_and_reports_like_a_region(
    operator, servers, stack, lone, command, is_in_mesh, applied, counts
):
    if is_in_mesh:
        lone.execute(
            f"""create subscription lost connection 'host=127.0.0.1 port={servers.ports["5502"]} dbname=lone'
                publication changes with (enabled = false, create_slot = false, slot_name = none, copy_data = false)"""
        )
        stack.callback(lone.execute, "drop subscription lost")
    start = """START_REPLICATION SLOT feed LOGICAL 0/0 (proto_version '1', publication_names '"changes"'"""
    with closing(psycopg.connect(lone.info.dsn, password=password(servers), replication="database")) as reader:
        reader.pgconn.exec_(command.format(start).encode())
        reader.pgconn.put_copy_data(struct.pack("!cQQQQ?", b"r", 1, 0, applied, 0, False))  # a status update
        reader.pgconn.flush()
        reported = "select from pg_stat_replication where write_lsn = '0/1'"
        until("it has reported", lambda: lone.execute(reported).rowcount, 50)
        assert any(each.is_identified for each in receivers_of(lone).receivers) is counts


def test_unused_slots_hide_the_regions_only_from_a_role_that_cannot_identify_them(operator):
    with slot(operator, "unused", "pgoutput"):
        assert pay(new_writer(operator, user="app"))
        with slot(operator, "forgotten", "pgoutput"):
            assert pay(new_writer(operator))
            with pytest.raises(MaybeCommitted, match="grant the role pg_read_all_stats"):
                pay(new_writer(operator, user="app", timeout=SHORT))


# Lost disks


def pay_until(ended, writer, acknowledged, pause):
    while not ended.wait(pause):
        with suppress(NotCommitted, MaybeCommitted):
            acknowledged.append(pay(writer))


def lose_a_disk_under_load(operator, servers, seed):
    """Destroy the primary of eu-west, shortly after its log has stopped leaving it. Returns what was acknowledged."""
    db, chance, acknowledged, ended = operator.primaries[EU], random.Random(seed), [], threading.Event()
    batches = new_writer(operator, BatchWriter, timeout=SHORT)
    clients = [(batches, 0)] * 4 + [(new_writer(operator, node_id=each, timeout=SHORT), 0.1) for each in (US, EU, AP)]
    with ThreadPoolExecutor(len(clients)) as pool, ExitStack() as stack:
        stack.callback(ended.set)
        paying = [pool.submit(pay_until, ended, writer, acknowledged, pause) for writer, pause in clients]
        enough = chance.randrange(20, 60)
        until("the load runs", lambda: len(acknowledged) > enough, 120)
        pids = []
        for kind in chance.sample(["logical", "physical"], 2):  # so that either may be ahead
            pids += senders(db, kind)
            stack.enter_context(frozen(pids.copy()))
            time.sleep(chance.uniform(0.05, 0.3))
        until("the primary is ahead", lambda: payments(db) - payments(operator.primaries[US]), 60)
        data = servers.project / f"data-{servers.ports['5502']}"
        os.kill(int((data / "postmaster.pid").read_text().split()[0]), signal.SIGQUIT)
        for pid in pids:
            os.kill(pid, signal.SIGKILL)
        until("it has ended", lambda: not (data / "postmaster.pid").exists(), 60)
        shutil.rmtree(data)
    for each in paying:
        each.result()
    return set(acknowledged)


def recover(operator, servers, stack):
    """The steps of "Recover from a lost disk"."""
    port = servers.ports["5502"]
    servers.shell(f"""
        if [ -d data-replica ]; then
            pg_ctl promote -D data-replica; pg_ctl stop -D data-replica; mv data-replica data-{port}
        else
            echo "$PGPASSWORD" | initdb -D data-{port} -U postgres -A scram-sha-256 --pwfile <(cat) -E UTF8 --no-sync
        fi
        pg_ctl start -D data-{port} -l {port}.log -o '-p {port} -c wal_level=logical -c unix_socket_directories='""")
    [script] = re.findall(r"(?ms)^```sh\n(.*?)^```", (ROOT / "docs/core/operations.md").read_text())
    servers.shell(re.sub("|".join(servers.ports), lambda found: servers.ports[found[0]], script))
    operator.primaries[EU] = stack.enter_context(operator.connect(EU))
    report = check_setup(operator.primaries)
    assert report, report
    operator.zookeeper.set(PATH, b"")


def lost_payments(operator, servers, stack, seed, has_replica):
    with replica(servers, operator) if has_replica else ExitStack():
        acknowledged = lose_a_disk_under_load(operator, servers, seed)
        recover(operator, servers, stack)
    survivors = everywhere(operator, "select id from payment order by id")
    assert verify(*operator.primaries.values())
    return acknowledged - {payment for (payment,) in survivors}


REPETITION = pytest.mark.exhaustive("a repetition with other timing")


@pytest.mark.parametrize("seed", [0, 1, *(pytest.param(seed, marks=REPETITION) for seed in range(2, 20))])
def test_every_acknowledged_transaction_survives_a_lost_disk_and_the_manuals_procedure(operator, servers, stack, seed):
    assert not lost_payments(operator, servers, stack, seed, has_replica=seed % 2 == 1)


@pytest.mark.exhaustive("it shows that the test above can fail")
@pytest.mark.parametrize("has_replica", [False, True])
def test_without_the_wait_a_lost_disk_takes_acknowledged_transactions(
    operator, servers, stack, monkeypatch, has_replica
):
    monkeypatch.setattr(Receivers, "is_alone", lambda _: True)
    assert lost_payments(operator, servers, stack, 0, has_replica)
