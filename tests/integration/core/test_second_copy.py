"""What counts as a second copy, and that no acknowledged transaction is lost with a primary's disk.

test_rules.py has the basic case on the lab's servers. These here are set up as the manual says.
"""

import os
import random
import re
import shutil
import signal
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from functools import partial
from uuid import uuid4

import psutil
import psycopg
import pytest

from pghc.core import (
    BatchWriter,
    MaybeCommitted,
    NotCommitted,
    OrderError,
    Sequencer,
    SetupError,
    Writer,
    approve_setup,
    change_schema,
    check_setup,
    install,
    verify,
)
from tests.helpers import ROOT
from tests.helpers.clusters import free_ports
from tests.helpers.ordered import end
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
def replica(servers, operator, *, has_slot=True):
    """A replica of eu-west in the folder data-replica. Gives its port."""
    [port] = free_ports(1)
    options = "--create-slot --slot replica" if has_slot else ""
    servers.shell(f"""pg_basebackup -p {servers.ports["5502"]} -D data-replica -R --checkpoint fast --no-sync {options}
                      printf '%s\\n' port={port} "unix_socket_directories=''" >>data-replica/postgresql.conf
                      pg_ctl start -D data-replica -l replica.log""")
    try:
        connected = "select from pg_stat_replication where application_name = 'walreceiver' and state = 'streaming'"
        until("the replica reads", lambda: operator.primaries[EU].execute(connected).rowcount == 1, 60)
        yield port
    finally:
        servers.shell("pg_ctl stop -m immediate -D data-replica || true; rm -rf data-replica")
        drop = "select pg_terminate_backend(active_pid, 60000), pg_drop_replication_slot(slot_name)"
        with suppress(psycopg.OperationalError):  # the primary is lost
            operator.primaries[EU].execute(f"{drop} from pg_replication_slots where slot_name = 'replica'")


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
        approve_setup({EU: db})
        with kind(Sequencer(operator.zookeeper, f"/{uuid4()}"), EU, connect).transaction():
            pass
        assert db.execute("table chain").rowcount == 1


# What counts


def test_a_replica_counts_for_any_role_once_it_has_a_slot_and_is_approved(operator, servers):
    with replica(servers, operator, has_slot=False):
        assert "walreceiver has no slot" in str(approve_setup(operator.primaries))
    with replica(servers, operator):
        with regions_cut_off(operator), pytest.raises(MaybeCommitted):
            pay(new_writer(operator, timeout=SHORT))
        assert "does not cover the reader of the slot replica" in str(check_setup(operator.primaries))
        assert approve_setup(operator.primaries)
        servers.shell("pg_ctl stop -D data-replica")
        assert approve_setup(operator.primaries)  # it stays one while it is away
        servers.shell("pg_ctl start -D data-replica -l replica.log")
        with regions_cut_off(operator):
            assert pay(new_writer(operator, user="app"))


def test_a_feed_of_changes_and_an_archive_of_the_log_do_not_count(operator, servers, stack, tmp_path):
    feed = ["-S", "feed", "-d", "postgres", "--start", "-f", tmp_path / "feed", "-s", "1", "-F", "1"]
    feed += ["-o", "proto_version=1", "-o", "publication_names=everything"]
    stack.enter_context(slot(operator, "feed", "pgoutput"))
    stack.enter_context(slot(operator, "archive"))
    stack.enter_context(running(servers, "pg_recvlogical", *feed))
    stack.enter_context(running(servers, "pg_receivewal", "-S", "archive", "--synchronous", "-D", tmp_path))
    db = operator.primaries[EU]
    until("both read", lambda: db.execute("select from pg_stat_replication where flush_lsn > '0/0'").rowcount == 4, 50)
    assert approve_setup(operator.primaries)
    [(before,)] = db.execute("select pg_current_wal_lsn()")
    confirmed = "select from pg_replication_slots where coalesce(confirmed_flush_lsn, restart_lsn) > %s::pg_lsn + 50000"
    with ThreadPoolExecutor() as pool, regions_cut_off(operator):
        waiting = pool.submit(pay, new_writer(operator), payment := uuid4())
        until("it has committed", lambda: payment in payments(db), 50)
        time.sleep(0.2)
        db.execute("select pg_logical_emit_message(true, 'later', repeat('x', 60000))")
        until("both tools have confirmed it", lambda: db.execute(confirmed, [before]).rowcount == 2, 50)
        time.sleep(0.3)
        assert not waiting.done()
    assert waiting.result()


def test_a_subscriber_on_the_same_server_does_not_count(operator, servers, stack):
    eu = operator.primaries[EU]
    eu.execute("create database reports")
    stack.callback(eu.execute, "drop database reports with (force)")
    stack.enter_context(slot(operator, "from_eu_west", "pgoutput"))
    reports = stack.enter_context(operator.connect(EU, dbname="reports"))
    reports.execute("create table chain (zk_id bigint, node_id text, hash text); create table payment (id uuid)")
    alter = "alter subscription reports"
    reports.execute("create table account (id int, balance int)")
    reports.execute(
        f"""create subscription reports connection 'host=127.0.0.1 port={servers.ports["5502"]} dbname=postgres'
            publication everything with (origin = none, copy_data = false, synchronous_commit = local,
                                         create_slot = false, slot_name = from_eu_west)"""
    )
    stack.callback(
        reports.execute,
        f"{alter} disable; {alter} set (slot_name = none); drop subscription reports",
    )
    assert approve_setup(operator.primaries)
    with regions_cut_off(operator):
        with pytest.raises(MaybeCommitted, match="no second server"):
            pay(new_writer(operator, timeout=SHORT))
        until("the subscriber has it", lambda: payments(reports), 50)


def test_a_lone_primary_with_a_slot_needs_a_replica_and_waits_for_it(operator, servers, stack):
    operator.primaries[EU].execute("create database lone")
    stack.callback(operator.primaries[EU].execute, "drop database lone with (force)")
    connect = partial(operator.connect, dbname="lone")
    install(db := stack.enter_context(connect(EU)))
    approve_setup({EU: db})
    writer = Writer(Sequencer(operator.zookeeper, f"/{uuid4()}"), EU, connect, timeout=SHORT)
    with slot(operator, "replica_that_is_down"):
        with pytest.raises(SetupError, match="the slot replica_that_is_down is new"), writer.transaction():
            pass
        with pytest.raises(SetupError, match="none of its readers is a connected replica"):
            approve_setup({EU: db})
    with replica(servers, operator):
        approve_setup({EU: db})
        with replace(writer, timeout=60).transaction():
            pass
        servers.shell("pg_ctl stop -D data-replica")
        with pytest.raises(MaybeCommitted, match="readers of the slots replica are not"), writer.transaction():
            pass


# Lost disks


def pay_until(ended, writer, acknowledged, pause):
    while not ended.wait(pause):
        try:
            acknowledged.append(pay(writer))
        except OrderError:
            ended.wait(0.05)


@contextmanager
def under_load(operator):
    """All regions pay during the block. Gives the acknowledged payments."""
    acknowledged, ended = [], threading.Event()
    batches = new_writer(operator, BatchWriter, timeout=SHORT)
    clients = [(batches, 0)] * 4 + [(new_writer(operator, node_id=each, timeout=SHORT), 0.1) for each in (US, EU, AP)]
    with ThreadPoolExecutor(len(clients)) as pool, ExitStack() as stack:
        stack.callback(ended.set)
        paying = [pool.submit(pay_until, ended, writer, acknowledged, pause) for writer, pause in clients]
        yield acknowledged
    for each in paying:
        each.result()


def let_pay(acknowledged, count):
    enough = len(acknowledged) + count
    until("the load runs", lambda: len(acknowledged) > enough, 120)


def destroy_europe(servers, pids=()):
    data = servers.project / f"data-{servers.ports['5502']}"
    os.kill(int((data / "postmaster.pid").read_text().split()[0]), signal.SIGQUIT)
    for pid in pids:
        os.kill(pid, signal.SIGKILL)
    until("it has ended", lambda: not (data / "postmaster.pid").exists(), 60)
    shutil.rmtree(data)


def start_europe(operator, servers, stack, how):
    """Start the primary of eu-west again: "empty", from the folder "data-snapshot", or by promoting "data-replica"."""
    port = servers.ports["5502"]
    prepare = {
        "empty": f'echo "$PGPASSWORD" | initdb -D data-{port} -U postgres -A scram-sha-256 --pwfile <(cat) -E UTF8 -N',
        "data-replica": f"pg_ctl promote -D data-replica; pg_ctl stop -D data-replica; mv data-replica data-{port}",
        "data-snapshot": f"mv data-snapshot data-{port}; rm data-{port}/postmaster.pid",
    }
    options = f"-p {port} -c wal_level=logical -c unix_socket_directories= -c scram_iterations=1"
    servers.shell(f"""{prepare[how]}; pg_ctl start -D data-{port} -l {port}.log -o '{options}'
                      psql -q -p {port} -c "alter role postgres password '$PGPASSWORD'" """)
    operator.primaries[EU] = stack.enter_context(operator.connect(EU))


def take_snapshot(operator, servers):
    """Copy the disk of eu-west at one moment."""
    data = servers.project / f"data-{servers.ports['5502']}"
    postmaster = psutil.Process(int((data / "postmaster.pid").read_text().split()[0]))
    with frozen([postmaster.pid]), ExitStack() as stack:
        for child in postmaster.children():
            with suppress(ProcessLookupError):
                stack.enter_context(frozen([child.pid]))
        servers.shell(f"cp -a {data.name} data-snapshot")


def recover(operator, servers, distrusted=""):
    """The last steps of "Recover from a lost disk"."""
    [script] = re.findall(r"(?ms)^```sh\n(.*?)^```", (ROOT / "docs/core/operations.md").read_text())
    script = script.replace('distrusted=""', f'distrusted="{distrusted}"')
    servers.shell(re.sub("|".join(servers.ports), lambda found: servers.ports[found[0]], script))
    report = approve_setup(operator.primaries)
    assert report, report
    operator.zookeeper.set(PATH, b"")


def missing(operator, acknowledged):
    survivors = everywhere(operator, "select id from payment order by id")
    assert verify(*operator.primaries.values())
    return set(acknowledged) - {payment for (payment,) in survivors}


def lose_a_disk(operator, servers, stack, chance, has_replica):
    """Destroy the primary of eu-west, shortly after its log has stopped leaving it. Returns what was acknowledged."""
    db = operator.primaries[EU]
    with replica(servers, operator) if has_replica else ExitStack():
        approve_setup(operator.primaries)
        with under_load(operator) as acknowledged, ExitStack() as cut:
            let_pay(acknowledged, chance.randrange(20, 60))
            pids = []
            for kind in chance.sample(["logical", "physical"], 2):  # so that either may be ahead
                pids += senders(db, kind)
                cut.enter_context(frozen(pids.copy()))
                time.sleep(chance.uniform(0.05, 0.3))
            until("the primary is ahead", lambda: payments(db) - payments(operator.primaries[US]), 60)
            destroy_europe(servers, pids)
        start_europe(operator, servers, stack, "data-replica" if has_replica else "empty")
    return acknowledged


def promote_a_replica_that_lags(operator, servers, stack, chance):
    with replica(servers, operator):
        approve_setup(operator.primaries)
        with under_load(operator) as acknowledged:
            let_pay(acknowledged, chance.randrange(5, 30))
            with frozen(pids := senders(operator.primaries[EU], "physical")):
                let_pay(acknowledged, chance.randrange(20, 40))
                destroy_europe(servers, pids)
            start_europe(operator, servers, stack, "data-replica")
            with pytest.raises(SetupError, match="eu-west: this server was promoted"):
                pay(new_writer(operator))
            time.sleep(chance.uniform(1, 2))  # the writers try to continue
    return acknowledged


def restore_a_snapshot(operator, servers, stack, chance):
    with under_load(operator) as acknowledged:
        let_pay(acknowledged, chance.randrange(5, 30))
        take_snapshot(operator, servers)
        let_pay(acknowledged, chance.randrange(20, 40))
        destroy_europe(servers)
        start_europe(operator, servers, stack, "data-snapshot")
        time.sleep(chance.uniform(2, 3))  # the writers try to continue
    return acknowledged


LOSSES = {
    "no replica": partial(lose_a_disk, has_replica=False),
    "a replica": partial(lose_a_disk, has_replica=True),
    "a replica that lags": promote_a_replica_that_lags,
    "a snapshot": restore_a_snapshot,
}
REPETITION = pytest.mark.exhaustive("a repetition with other timing")


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=REPETITION) for seed in range(1, 10))])
@pytest.mark.parametrize("left", LOSSES)
def test_every_acknowledged_transaction_survives_a_lost_disk_and_the_manuals_procedure(
    operator, servers, stack, left, seed
):
    acknowledged = LOSSES[left](operator, servers, stack, random.Random(seed))
    recover(operator, servers)
    assert not missing(operator, acknowledged)


@pytest.mark.exhaustive("it shows that the test above can fail")
@pytest.mark.parametrize("left", ["no replica", "a replica"])
def test_without_the_wait_a_lost_disk_takes_acknowledged_transactions(operator, servers, stack, monkeypatch, left):
    monkeypatch.setattr("pghc.core.guards.second_copy.Receipt.confirm", lambda *_: None)
    acknowledged = LOSSES[left](operator, servers, stack, random.Random(0))
    recover(operator, servers)
    assert missing(operator, acknowledged)


@pytest.fixture
def restored(operator, servers, stack):
    """Restores eu-west to the moment before ``write()``, and gives its result. No other primary has noticed."""

    def restore(write):
        everywhere(operator, "select")
        for node_id in (US, AP):
            until("all have every entry", lambda: end(operator.primaries[node_id]) == end(operator.primaries[EU]))  # noqa: B023
        take_snapshot(operator, servers)
        result = write()
        for node_id in (US, AP):
            until("all have every entry", lambda: end(operator.primaries[node_id]) >= end(operator.primaries[EU]))  # noqa: B023
        [(position,)] = operator.primaries[EU].execute("select pg_current_wal_lsn()")
        links = [
            (operator.primaries[node], f"from_{servers.ports['5502']}_to_{operator.primaries[node].info.port}")
            for node in (US, AP)
        ]
        for db, name in links:
            db.execute(f"alter subscription {name} disable")
        destroy_europe(servers)
        start_europe(operator, servers, stack, "data-snapshot")
        behind = "select pg_logical_emit_message(true, 'later', repeat('x', 10000)) <= %s"
        while operator.primaries[EU].execute(behind, [position]).fetchone() == (True,):
            pass  # until its log is longer than the lost one
        for db, name in links:
            db.execute(f"alter subscription {name} enable")
        return result

    return restore


@pytest.mark.parametrize("kind", [Writer, BatchWriter])
def test_a_restored_primary_does_not_fill_the_number_of_a_transaction_that_another_has(
    operator, servers, restored, kind
):
    writer = new_writer(operator, kind)
    payment = restored(lambda: pay(writer))
    last = end(operator.primaries[EU])
    with pytest.raises(SetupError, match=f"eu-west has lost transaction {last + 1}, which ap-south has"):
        pay(writer)
    assert end(operator.primaries[EU]) == last
    [problem] = check_setup(operator.primaries).problems
    assert f"lost its transaction {last + 1}, which us-east has" in problem.what
    with pytest.raises(SetupError, match=f"eu-west: The primary has lost its transaction {last + 1}"):
        approve_setup(operator.primaries)
    recover(operator, servers)
    assert not missing(operator, [payment])


def test_a_restored_primary_that_lacks_the_entry_of_another_is_named_even_if_its_number_is_forgotten(
    operator, servers, restored
):
    def pay_and_forget():
        payment = pay(writer := new_writer(operator, node_id=US))
        until("eu-west has it", lambda: payment in payments(operator.primaries[EU]))
        passed = "select from pg_replication_slots where confirmed_flush_lsn < %s"
        [(position,)] = operator.primaries[US].execute("select pg_current_wal_lsn()")
        until("its slots have passed it", lambda: not operator.primaries[US].execute(passed, [position]).rowcount, 60)
        writer.sequencer.forget(end(operator.primaries[US]))
        return payment

    payment = restored(pay_and_forget)
    with pytest.raises(SetupError, match=r"eu-west has lost transaction .* recover as from a lost disk"):
        pay(new_writer(operator))
    until(
        "the check names it", lambda: "The primary lacks entry" in str(check_setup(operator.primaries, timeout=2)), 60
    )
    with pytest.raises(SetupError, match="eu-west: The primary lacks entry"):
        approve_setup(operator.primaries, timeout=1)
    recover(operator, servers)
    assert not missing(operator, [payment])


def test_a_batch_does_not_fill_its_own_numbers_on_a_restored_primary(operator, servers, restored):
    writer = replace(new_writer(operator, BatchWriter, timeout=120), idle_timeout=60)
    shared = writer._turns._shared

    def write():
        payment = pay(writer)
        return payment, end(operator.primaries[EU])

    payment, number = restored(write)
    shared.batch.replace(range(number, number + 1))  # as if the server had failed within that batch
    shared.batch.use_up_to(number)
    with pytest.raises(SetupError, match="has lost transaction"):
        pay(writer)
    recover(operator, servers)
    assert not missing(operator, [payment])


def test_the_recovery_copies_nothing_from_a_restored_primary_whose_chain_has_grown_while_its_peers_were_silent(
    operator, servers, restored
):
    def connect(node_id):
        return operator.connect(node_id, dbname="postgres" if node_id == EU else "missing")

    payment = restored(lambda: pay(new_writer(operator)))
    with pytest.raises(MaybeCommitted):
        pay(replace(new_writer(operator, timeout=SHORT + 2), connect=connect))
    assert end(operator.primaries[EU]) > end(operator.primaries[US])
    with pytest.raises(SetupError, match="lacks entry"):
        approve_setup(operator.primaries, timeout=1)
    recover(operator, servers, distrusted="5502")
    assert not missing(operator, [payment])
