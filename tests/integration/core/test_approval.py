"""A writer relies on the record of `approve_setup`, and refuses once that is missing or no longer true."""

import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import psycopg
import pytest

from pghc.core import (
    BatchWriter,
    MaybeCommitted,
    Sequencer,
    SetupError,
    Writer,
    approve_setup,
    change_schema,
    check_setup,
    only_here,
    verify,
)
from pghc.core.setup import contents
from pghc.core.setup.catalog import PrimaryCatalog
from pghc.core.setup.records import new_records
from pghc.core.support.record import RECORD, TABLE_VERSION, Tools, statement_to_begin_at
from tests.helpers.ordered import end
from tests.helpers.own_servers import AP, EU, US, everywhere
from tests.helpers.waiting import until

TOUCH = "update account set balance = balance"


@pytest.fixture
def operator(operator, closed_afterwards):
    yield operator
    everywhere(operator, "select")  # each test leaves a set-up that works


@pytest.fixture
def sequencer(operator):
    return Sequencer(operator.zookeeper, "/shop/order")


@pytest.fixture
def app(operator, servers, stack):
    """The ``connect`` of a role with the rights that the manual names."""
    for db in operator.primaries.values():
        db.execute(t"create role app login password {servers.login['PGPASSWORD']:l}")
        db.execute("grant select, insert on chain to app; grant all on account to app")
        stack.callback(db.execute, "drop owned by app; drop role app")
    return partial(operator.connect, user="app", dbname="postgres")


def link(operator, source, target):
    return f"from_{operator.primaries[source].info.port}_to_{operator.primaries[target].info.port}"


def records(operator):
    return [db.execute(f"select {RECORD}").fetchone() for db in operator.primaries.values()]


def kinds(report):
    return {(each.node, each.kind) for each in report.problems}


def run(writer, statement):
    with writer.transaction() as db:
        db.execute(statement)


def settle(operator):
    everywhere(operator, "select")
    until("all have every entry", lambda: len({end(db) for db in operator.primaries.values()}) == 1)


REWRITE = """do $$ declare comment text := col_description('chain'::regclass, 3);
             begin execute format('comment on column chain.hash is %L', {}); end $$"""

CHANGES = {
    "no record": ("comment on column chain.hash is null", "has not been approved"),
    "a record with a note": (REWRITE.format("comment || ' Ask Operations.'"), "record is unreadable"),
    "a record with a wrong type": (
        REWRITE.format("""replace(comment, '"copies":', '"copies":5,"x":')"""),
        "unreadable",
    ),
    "a publication that is made again": (
        "drop publication everything; create publication everything for all tables",
        "the publication everything has changed",
    ),
    "a publication that was narrower for a while": (
        """alter publication everything set (publish = 'update');
           alter publication everything set (publish = 'insert, update, delete, truncate')""",
        "the publication everything has changed",
    ),
}


@pytest.mark.parametrize("kind", [Writer, BatchWriter])
@pytest.mark.parametrize("change", CHANGES)
def test_a_writer_takes_no_number_until_a_change_is_approved(operator, sequencer, change, kind):
    statement, words = CHANGES[change]
    run(writer := kind(sequencer, US, operator.connect), TOUCH)
    operator.primaries[US].execute(statement)
    taken = sequencer.last(sync=True)
    with pytest.raises(SetupError, match=f"us-east: .*{words}.* Nothing was committed. Call approve_setup"):
        run(writer, TOUCH)
    assert sequencer.last(sync=True) == taken
    assert kinds(check_setup(operator.primaries)) == {(US, "approval")}
    assert str(approve_setup(operator.primaries)).startswith("The set-up is approved. Found no problem")
    run(writer, TOUCH)


def test_everyday_work_needs_no_approval(operator, stack):
    us, name = operator.primaries[US], link(operator, EU, US)
    for statement in (
        "create index by_balance on account (balance); drop index by_balance",
        "grant select on account to public; revoke select on account from public",
        "vacuum full account, chain",
        "reindex table concurrently account",
        "vacuum freeze pg_publication, pg_subscription_rel",
        f"alter subscription {name} disable",
        f"alter subscription {name} enable",
        f"alter subscription {name} set (origin = 'NONE')",
        REWRITE.format("""replace(comment, '{"node_id"', '{"of_a_later_version":1,"node_id"')"""),
        "create publication feed for table account",
        "select pg_create_logical_replication_slot('feed', 'pgoutput')",
    ):
        us.execute(statement)
    stack.callback(us.execute, "drop publication feed; select pg_drop_replication_slot('feed')")
    assert check_setup(operator.primaries)
    for node_id in (US, EU):
        operator.run(node_id, TOUCH)
    approve_setup(operator.primaries)  # drops the field


def test_an_approval_under_load_disturbs_no_writer(operator, sequencer):
    def work(writer):
        while not finished.is_set():
            run(writer, TOUCH)

    finished, before = threading.Event(), records(operator)
    operator.primaries[EU].execute("drop function chain_keep cascade")
    writers = [Writer(sequencer, US, operator.connect), BatchWriter(sequencer, EU, operator.connect)]
    with ThreadPoolExecutor() as pool:
        working = [pool.submit(work, writer) for writer in writers]
        try:
            for _ in range(2):
                assert approve_setup(operator.primaries)
        finally:
            finished.set()
    for each in working:
        each.result()
    assert records(operator) == before


@pytest.mark.parametrize("statement", ["delete from chain", "truncate chain"])
def test_a_plain_delete_on_the_chain_is_refused(operator, statement):
    with pytest.raises(psycopg.errors.RaiseException, match=r"only trim_chain\(\)"):
        operator.primaries[EU].execute(statement)
    with pytest.raises(psycopg.errors.RaiseException):
        operator.run(US, statement)


@pytest.mark.parametrize(
    ("change", "undo"),
    [
        ("alter table account add notes text", "alter table account drop notes"),
        ("alter table account alter balance type bigint", "alter table account alter balance type int"),
        ("alter table account alter balance set not null", "alter table account alter balance drop not null"),
        (
            "alter table account drop constraint account_balance_check",
            "alter table account add constraint account_balance_check check (balance >= 0)",
        ),
        ("create unique index one_each on account (id, balance)", "drop index one_each"),
    ],
)
def test_a_table_that_is_altered_on_one_primary_is_refused_there_and_not_approved(operator, change, undo):
    operator.primaries[US].execute(change)
    with pytest.raises(SetupError, match="account, which has changed since"):
        operator.run(US, TOUCH)
    assert not approve_setup(operator.primaries)
    for node_id in (US, EU):
        with pytest.raises(SetupError, match="account, which was not in all regions"):
            operator.run(node_id, TOUCH)
    operator.primaries[US].execute(undo)
    assert "does not cover public.account" in str(check_setup(operator.primaries))
    assert approve_setup(operator.primaries)


def test_a_value_that_one_primary_has_added_to_an_enum_is_refused_in_any_encoding(operator, sequencer):
    change_schema(
        operator.primaries, """create type size as enum ('s'); create table shirt ("größen" size[] primary key)"""
    )
    writer = Writer(sequencer, US, partial(operator.connect, client_encoding="latin1"))
    run(writer, "insert into shirt values ('{s}')")
    operator.primaries[US].execute("alter type size add value 'm'")
    for words in ("has changed since", "was not in all regions"):
        with pytest.raises(SetupError, match=f"shirt, which {words}"):
            run(writer, "insert into shirt values ('{m}')")
        assert not approve_setup(operator.primaries)
    with pytest.raises(SetupError, match="client_encoding='utf8'"):
        run(Writer(sequencer, US, partial(operator.connect, client_encoding="sql_ascii")), "select")
    assert change_schema(operator.primaries, "drop table shirt; drop type size")


def test_an_approval_restores_the_trigger_that_keeps_the_entries_or_names_the_right_that_it_lacks(operator, app, stack):
    us = operator.primaries[US]
    us.execute("alter table chain disable trigger keep_entries; alter table chain owner to app")
    assert "does not cover the trigger" in str(check_setup(operator.primaries))
    with pytest.raises(SetupError, match=r"us-east: .* needs a new trigger .*Grant this role CREATE"):
        approve_setup(operator.primaries | {US: stack.enter_context(app(US))})
    us.execute("alter table chain owner to postgres")
    assert approve_setup(operator.primaries)


def test_a_region_that_has_recreated_a_table_refuses_and_both_calls_report_it(operator):
    change_schema(operator.primaries, "create table tag (name text primary key)")
    operator.primaries[AP].execute("drop table tag; create table tag (name text primary key)")
    with pytest.raises(SetupError, match="ap-south: a subscription has changed"):
        operator.run(AP, "select")
    for call in check_setup, approve_setup:
        assert (AP, "unreplicated") in kinds(call(operator.primaries))
    with pytest.raises(SetupError, match="tag, which was not in all regions"):
        operator.run(US, "insert into tag values ('lost')")
    assert change_schema(operator.primaries, "drop table tag")


def test_a_region_that_reads_a_missing_publication_refuses_and_both_calls_report_it(operator):
    switch = f"alter subscription {link(operator, US, EU)} set publication {{}} with (refresh = false)"
    until("all have every entry", lambda: len({end(db) for db in operator.primaries.values()}) == 1)
    operator.primaries[EU].execute(switch.format("shop"))
    with pytest.raises(SetupError, match="eu-west: a subscription has changed"):
        operator.run(EU, "select")
    assert "The publication shop is missing" in str(check_setup(operator.primaries, timeout=2))
    with pytest.raises(SetupError, match="us-east: it lacks the publication shop, which eu-west reads"):
        approve_setup(operator.primaries)
    operator.primaries[EU].execute(switch.format("everything"))


def test_a_primary_refuses_while_a_region_has_no_slot_on_it(operator):
    us, eu, name = operator.primaries[US], operator.primaries[EU], link(operator, US, EU)
    until("all have every entry", lambda: len({end(db) for db in operator.primaries.values()}) == 1)
    eu.execute(f"alter subscription {name} disable")
    active = "select from pg_replication_slots where slot_name = %s and active"
    until("the slot is free", lambda: not us.execute(active, [name]).rowcount)
    us.execute("select pg_drop_replication_slot(%s)", [name])
    with pytest.raises(SetupError, match=f"the slot {name} has changed"):
        operator.run(US, TOUCH)
    with pytest.raises(SetupError, match="no slot for a subscription of eu-west"):
        approve_setup(operator.primaries)
    us.execute("select pg_create_logical_replication_slot(%s, 'pgoutput')", [name])
    eu.execute(f"alter subscription {name} enable")


@pytest.mark.parametrize("isolation", ["read committed", "serializable"])
@pytest.mark.parametrize("kind", [Writer, BatchWriter])
def test_a_row_is_not_acknowledged_if_its_table_was_unpublished_for_a_part_of_the_block(
    operator, sequencer, kind, isolation
):
    def write_while_unpublished():
        with kind(sequencer, US, connect, idle_timeout=30).transaction() as db:
            us.execute("alter publication everything set (publish = 'insert')")
            db.execute(TOUCH)
            us.execute("alter publication everything set (publish = 'insert, update, delete, truncate')")
            approve_setup(operator.primaries)

    us = operator.primaries[US]
    connect = partial(operator.connect, options="-c default_transaction_isolation=" + isolation.replace(" ", "\\ "))
    everywhere(operator, "select")
    # A snapshot from before the change shows it only after the commit
    with pytest.raises(SetupError if isolation == "read committed" else MaybeCommitted, match="everything has changed"):
        write_while_unpublished()


def test_no_entry_is_written_that_its_publication_would_not_send(operator, sequencer):
    us = operator.primaries[US]
    everywhere(operator, "select")
    with pytest.raises(SetupError), Writer(sequencer, US, operator.connect).transaction():
        us.execute("alter publication everything set (publish = 'update')")
    with pytest.raises(SetupError, match="us-east: the publication everything has changed"):  # nor by another region
        operator.run(EU, "select")
    with pytest.raises(SetupError, match="the table chain does not reach every region"):
        approve_setup(operator.primaries)
    us.execute("alter publication everything set (publish = 'insert, update, delete, truncate')")
    assert approve_setup(operator.primaries)


def test_an_ordinary_role_fills_an_identity_column_and_both_calls_report_a_sequence_that_it_cannot_see(
    operator, sequencer, app
):
    assert change_schema(
        operator.primaries,
        "create table bill (id int generated always as identity primary key); grant insert on bill to app",
    )
    for node_id in (US, EU, AP):
        run(Writer(sequencer, node_id, app), "insert into bill default values")
    assert everywhere(operator, "select count(*) from bill") == [(3,)]
    operator.primaries[EU].execute("select setval('bill_id_seq', 100)")
    for call in check_setup, approve_setup:
        assert (EU, "sequence") in kinds(call(operator.primaries))
    with pytest.raises(SetupError, match="could draw, too"):
        run(Writer(sequencer, US, app), "insert into bill default values")
    assert change_schema(operator.primaries, "drop table bill")


def test_an_approval_that_is_refused_changes_no_record(operator, app, stack):
    before, primaries = records(operator), operator.primaries
    primaries[AP].execute("alter table account add notes text")
    stack.callback(primaries[AP].execute, "alter table account drop notes")
    busy = stack.enter_context(operator.connect(AP))
    busy.execute("begin")
    for given, words in [
        ({US: primaries[US]}, "show 3 primaries, but 1 were given"),
        (primaries | {AP: stack.enter_context(operator.connect(US))}, "leads to the database of us-east"),
        (primaries | {AP: stack.enter_context(app(AP))}, "ap-south: this role does not own the table chain"),
        (primaries | {AP: busy}, "ap-south is in a transaction"),
    ]:
        with pytest.raises(SetupError, match=f"{words}.*No approval was written"):
            approve_setup(given)
    assert records(operator) == before


@pytest.mark.parametrize(
    "change",
    [
        "alter table shirt rename to blouse",
        "create schema attic; alter table shirt set schema attic",
        "alter table shirt set unlogged",
        "alter table shirt replica identity full",
        "alter table shirt replica identity using index shirt_code_key",
        "alter domain size drop constraint small",
        "alter type cut add value 'wide'",
        "alter table shirt drop constraint shirt_maker_fkey",
        "alter table sale drop constraint sale_shirt_fkey",
        "alter table shirt disable trigger all",
    ],
)
def test_a_change_that_keeps_the_columns_but_endangers_the_rows_gives_the_table_another_version(operator, change):
    us, version = operator.primaries[US], f"select {TABLE_VERSION} from pg_class c where oid = %s"
    with us.transaction(force_rollback=True):
        us.execute("""create domain size int constraint small check (value < 9);
                      create type cut as enum ('slim'); create type style as (cuts cut[]);
                      create table shirt (id size not null unique, code int not null unique, look style,
                                          maker int references account);
                      create unlogged table sale (shirt int references shirt (code));
                      alter table shirt replica identity using index shirt_id_key""")
        table = us.execute("select 'shirt'::regclass::oid").fetchone()
        before = us.execute(version, table).fetchone()
        us.execute(change)
        assert us.execute(version, table).fetchone() != before


def test_a_region_on_the_same_server_is_no_second_copy_if_another_is_elsewhere(operator):
    us, eu, ap = (PrimaryCatalog(node_id, db, (), 60) for node_id, db in operator.primaries.items())
    eu.server = eu.server._replace(process=us.server.process)
    assert list(new_records([us, eu, ap], Tools())[us].copies) == [link(operator, US, AP)]


def test_primaries_whose_last_entries_differ_are_not_approved(operator):
    settle(operator)
    flip = "update chain set node_id = reverse(node_id) where zk_id = (select max(zk_id) from chain)"
    only_here(operator.primaries[AP], flip)
    try:
        with pytest.raises(SetupError, match=r"The chain is invalid.*Make the primaries equal"):
            approve_setup(operator.primaries)
    finally:
        only_here(operator.primaries[AP], flip)


@pytest.mark.parametrize(
    ("lacking", "unrecorded"),
    [([AP], [US, EU, AP]), ([US, EU, AP], [AP])],
    ids=["the first approval", "a rebuilt primary"],
)
def test_an_approval_does_not_take_a_lost_first_entry_for_a_trim(operator, stack, lacking, unrecorded):
    settle(operator)
    primaries = operator.primaries
    first = primaries[US].execute("select zk_id, node_id, hash from chain where zk_id = 1").fetchone()
    for node_id in lacking:
        only_here(primaries[node_id], "delete from chain where zk_id = 1")
        stack.callback(only_here, primaries[node_id], f"insert into chain values {first}")
    for node_id in unrecorded:
        primaries[node_id].execute("comment on column chain.zk_id is null")
        stack.callback(primaries[node_id].execute, statement_to_begin_at(1))
    approve_setup(primaries)
    assert verify(primaries[AP]).reason.endswith("lacks entry 1")


def test_a_subscription_that_would_pass_rows_on_stops_its_writers_and_is_not_approved(operator):
    eu, alter = operator.primaries[EU], f"alter subscription {link(operator, US, EU)}"
    settle(operator)
    eu.execute(f"{alter} disable; {alter} set (origin = any)")
    try:
        with pytest.raises(SetupError, match="eu-west: a subscription has changed"):
            operator.run(EU, "select", timeout=15)
        with pytest.raises(SetupError, match=r"eu-west: its subscription .* lacks origin = none"):
            approve_setup(operator.primaries)
    finally:
        eu.execute(f"{alter} set (origin = none); {alter} enable")


def test_a_primary_refuses_if_a_region_has_confirmed_more_than_it_has_written(operator):
    def continue_at(position):
        eu.execute(f"alter subscription {name} disable")
        until("the worker has ended", lambda: not eu.execute(working, [name]).rowcount, 60)
        until("the slot is free", lambda: not us.execute(f"{slot} and active", [name]).rowcount, 60)
        us.execute("select pg_drop_replication_slot(%s)", [name])
        us.execute("select pg_create_logical_replication_slot(%s, 'pgoutput')", [name])
        advance = "select pg_replication_origin_advance('pg_' || oid, %s) from pg_subscription where subname = %s"
        eu.execute(advance, [position, name])
        eu.execute(f"alter subscription {name} enable")

    us, eu, name = operator.primaries[US], operator.primaries[EU], link(operator, US, EU)
    working = "select from pg_stat_subscription where subname = %s and pid is not null"
    slot = "select from pg_replication_slots where slot_name = %s"
    settle(operator)
    continue_at("FF/0")  # as after a restore of us-east
    try:
        until("it confirms", lambda: us.execute(f"{slot} and confirmed_flush_lsn = 'FF/0'", [name]).rowcount, 60)
        with pytest.raises(SetupError, match="eu-west has received more than this server has written"):
            approve_setup(operator.primaries)
        with pytest.raises(SetupError, match=f"the slot {name} has changed"):
            operator.run(US, TOUCH)
    finally:
        continue_at("0/0")


def test_a_table_whose_replica_identity_differs_is_not_approved(operator, stack):
    change_schema(operator.primaries, "create table badge (id int primary key, code int not null unique)")
    stack.callback(change_schema, operator.primaries, "drop table badge")
    operator.primaries[US].execute("alter table badge replica identity using index badge_code_key")
    assert "replica identity of public.badge" in str(approve_setup(operator.primaries))
    with pytest.raises(SetupError, match="badge"):
        operator.run(US, "insert into badge values (1, 1)")


def test_a_rebuild_of_an_index_and_an_unrelated_extension_stop_no_writer(operator, stack):
    us = operator.primaries[US]
    assert change_schema(operator.primaries, "create extension citext; create table member (mail citext primary key)")
    stack.callback(change_schema, operator.primaries, "drop table member; drop extension citext")
    us.execute("create extension earthdistance cascade; create type mood as enum ('good')")
    stack.callback(us.execute, "drop extension earthdistance, cube; drop type mood")
    with ThreadPoolExecutor() as pool, operator.connect(US) as report:
        report.execute("begin isolation level repeatable read; table member")  # makes the rebuild last
        rebuild = pool.submit(us.execute, "reindex table concurrently member")
        with operator.connect(US) as other:
            until("it has begun", lambda: other.execute("select from pg_class where relname ~ '_ccnew'").rowcount, 60)
        operator.run(US, "insert into member values ('during')")
        assert not rebuild.done()
    rebuild.result()
    operator.run(US, "insert into member values ('after')")


def test_a_concurrent_unique_index_needs_an_approval_as_the_manual_says(operator, stack):
    for db in operator.primaries.values():
        db.execute("create unique index concurrently one_each on account (id, balance)")
    stack.callback(change_schema, operator.primaries, "drop index one_each")
    with pytest.raises(SetupError, match="account, which has changed since"):
        operator.run(US, TOUCH)
    assert approve_setup(operator.primaries)
    operator.run(US, TOUCH)


def test_no_region_writes_either_table_of_a_foreign_key_that_one_primary_lacks(operator, stack):
    change_schema(operator.primaries, "create table sale (id int primary key, buyer int references account)")
    stack.callback(change_schema, operator.primaries, "drop table sale")
    operator.primaries[US].execute("alter table sale drop constraint sale_buyer_fkey")
    for words in ("has changed since", "was not in all regions"):
        for statement in ("insert into sale values (1, 999)", "delete from account"):
            with pytest.raises(SetupError, match=words):
                operator.run(US, statement)
        assert "[difference, stops writers]: The constraint FOREIGN KEY" in str(approve_setup(operator.primaries))


@pytest.mark.parametrize("what", ["table chain", "column chain.hash", "column chain.zk_id"])
def test_a_migration_cannot_remove_what_a_primary_keeps_in_comments(operator, what):
    with pytest.raises(SetupError, match="changes the comments of the table chain"):
        change_schema(operator.primaries, f"comment on {what} is null")
    assert check_setup(operator.primaries)


def test_a_migration_interleaves_only_the_plain_sequences_that_it_creates(operator, stack):
    for db in operator.primaries.values():
        db.execute("create sequence older")
    stack.callback(change_schema, operator.primaries, "drop table tag; drop sequence older, blocks")
    ddl = """create table tag (id serial primary key, home text); insert into tag (home) values ('a'), ('b');
             create sequence blocks increment by 50"""
    report = change_schema(operator.primaries, ddl)
    assert {each.what.split()[2] for each in report.problems} == {"public.older", "public.blocks"}
    for node_id in (US, EU, AP):
        operator.run(node_id, "insert into tag (home) values ('c'), ('d')")
    assert everywhere(operator, "select count(*) from tag") == [(8,)]


# The rows


@pytest.fixture
def compared(monkeypatch):
    """The tables that each reading of us-east has compared."""
    readings, read = [], contents._read

    def noting(primary, tables, timeout):
        if primary.node == US:
            readings.append(list(tables))
        return read(primary, tables, timeout)

    monkeypatch.setattr(contents, "_read", noting)
    return readings


@pytest.fixture
def plan(operator, stack):
    """A table that is not approved yet, because a column was added by hand. Gives a function that fills that."""
    change_schema(operator.primaries, "create table plan (id int primary key); insert into plan values (1)")
    stack.callback(change_schema, operator.primaries, "drop table plan")

    def add_column(default):
        for db in operator.primaries.values():
            db.execute(f"alter table plan add price int default {default}")

    return add_column


def test_a_table_whose_rows_differ_is_refused_until_they_are_equal(operator, plan):
    plan("inet_server_port()")
    for _ in range(2):
        first, *_ = approve_setup(operator.primaries).problems
        assert (first.kind, first.stops_writers) == ("rows", True)
        assert first.what.startswith("The rows of public.plan on eu-west, ap-south differ from us-east's.")
        with pytest.raises(SetupError, match=r"plan, which was not in all regions.* with equal rows"):
            operator.run(EU, "update plan set price = 20")
    operator.run(EU, TOUCH)
    for db in operator.primaries.values():
        only_here(db, "update plan set price = 10")
    assert approve_setup(operator.primaries)
    operator.run(EU, "update plan set price = 20")


@pytest.mark.parametrize(
    ("kind", "usual", "odd"),
    [("jsonb", "null", "'null'"), ("int[]", "'{1,2}'", "'[0:1]={1,2}'"), ("json", """'{"a":1}'""", """'{"a": 1}'""")],
)
def test_values_that_only_look_alike_in_json_differ(operator, plan, kind, usual, odd):
    for node_id, db in operator.primaries.items():
        db.execute(f"alter table plan add extra {kind} default {odd if node_id == EU else usual}")
    first, *_ = approve_setup(operator.primaries).problems
    assert (first.kind, first.node) == ("rows", EU)


def test_an_approval_reads_only_the_tables_that_its_record_does_not_cover(operator, plan, compared):
    plan(10)
    assert approve_setup(operator.primaries)
    assert approve_setup(operator.primaries)
    assert change_schema(operator.primaries, "create table tag (id int primary key)")
    assert change_schema(operator.primaries, "drop table tag")
    assert {table for tables in compared for table in tables} == {"public.plan"}
    compared.clear()
    operator.primaries[AP].execute("alter publication everything set (publish = 'insert, update, delete, truncate')")
    assert change_schema(operator.primaries, "")  # rows may have been skipped before it
    assert compared[0] == ["public.account", "public.plan"]


def test_an_operator_can_state_that_a_table_is_equal(operator, plan, compared):
    plan(10)
    with pytest.raises(SetupError, match="has no 'plans', which `equal` names"):
        approve_setup(operator.primaries, equal=["plans"])
    with pytest.raises(SetupError, match="`equal` is not a collection"):
        approve_setup(operator.primaries, equal="plan")
    catalogs = [PrimaryCatalog(node_id, db, (), 60) for node_id, db in operator.primaries.items()]
    with operator.connect(US) as blocker, blocker.transaction():
        blocker.execute("lock table plan")  # as if it were very large
        with pytest.raises(SetupError, match="`equal`"):
            list(contents.compare_rows(catalogs, ["public.plan"], 0.1))
    compared.clear()
    assert approve_setup(operator.primaries, equal=["plan"])
    assert not compared
    operator.run(EU, "update plan set price = 20")


def test_a_row_that_is_still_on_its_way_does_not_count_as_a_difference(operator, plan, monkeypatch):
    def let_it_arrive(primaries):
        blocker.execute("rollback")
        wait(primaries)

    plan(10)
    wait = contents.wait_for_streams
    monkeypatch.setattr(contents, "wait_for_streams", let_it_arrive)
    with operator.connect(AP) as blocker:
        blocker.execute("begin; lock table plan in share mode")  # holds up the subscription
        operator.primaries[US].execute("insert into plan values (2, 20)")
        assert approve_setup(operator.primaries)


def test_rows_that_change_during_every_reading_are_not_approved(operator, plan, monkeypatch):
    def write_first(primary, tables, timeout):
        operator.primaries[US].execute("update plan set price = price + 1")
        return read(primary, tables, timeout)

    plan(10)
    read, before = contents._read, records(operator)
    monkeypatch.setattr(contents, "_read", write_first)
    with pytest.raises(SetupError, match=r"public\.plan changed whenever .* Stop the writers"):
        approve_setup(operator.primaries, timeout=2)
    assert records(operator) == before
    assert check_setup(operator.primaries).problems  # it waits for the last update


def test_rows_are_compared_again_once_a_server_has_been_replaced(operator, plan):
    ap = operator.primaries[AP]
    only_here(ap, "delete from plan")
    ap.execute(REWRITE.format("""replace(comment, '"server":"', '"server":"1')"""))  # the record of another server
    assert "The rows of public.plan on" in str(approve_setup(operator.primaries))


def test_rows_that_a_policy_hides_from_the_approving_role_do_not_pass_for_equal(operator, plan, app, stack):
    plan("inet_server_port()")
    for db in operator.primaries.values():
        db.execute("grant select on plan to app; alter table plan enable row level security")
    with pytest.raises(SetupError, match=r"may not read all rows of public\.plan"):
        approve_setup({node_id: stack.enter_context(app(node_id)) for node_id in operator.primaries})


def differing(operator, *tables):
    catalogs = [PrimaryCatalog(node_id, db, (), 60) for node_id, db in operator.primaries.items()]
    return [table for table, _ in contents.compare_rows(catalogs, tables, 60)]


def test_a_table_that_differs_is_not_forgotten_while_a_busy_one_is_read_again(operator, plan, monkeypatch):
    def write_before_europe_is_read(primary, tables, timeout):
        if primary.node == EU and amounts:
            operator.run(EU, f"update account set balance = balance + {amounts.pop()}")
        return read(primary, tables, timeout)

    plan("inet_server_port()")
    read, amounts = contents._read, [-1, 1]
    monkeypatch.setattr(contents, "_read", write_before_europe_is_read)
    assert differing(operator, "public.account", "public.plan") == ["public.plan"]


def test_rows_that_are_equal_only_at_different_entries_count_as_a_difference(operator, stack, monkeypatch):
    def let_it_arrive(primaries):
        blocker.execute("rollback")
        wait(primaries)

    change_schema(operator.primaries, "create table note (text text); alter table note replica identity full")
    stack.callback(change_schema, operator.primaries, "drop table note")
    only_here(operator.primaries[AP], "insert into note values ('paid')")
    wait = contents.wait_for_streams
    monkeypatch.setattr(contents, "wait_for_streams", let_it_arrive)
    with operator.connect(AP) as blocker:
        blocker.execute("begin; lock table note in share mode")  # holds up the subscription
        operator.run(US, "insert into note values ('paid')")
        until("eu-west has it", lambda: operator.primaries[EU].execute("table note").rowcount)
        assert differing(operator, "public.note") == ["public.note"]


def test_the_report_says_which_problems_stop_the_writers(operator, stack):
    us, alter = operator.primaries[US], f"alter subscription {link(operator, EU, US)} set (disable_on_error = {{}})"
    us.execute(f"create unlogged table cache (id int); {alter.format('true')}")
    stack.callback(us.execute, f"drop table cache; {alter.format('false')}")
    report = approve_setup(operator.primaries)
    assert {each.kind for each in report.problems if not each.stops_writers} == {"subscription"}
    assert "[unreplicated, stops writers]: The unlogged table" in str(report)
    operator.run(US, TOUCH)
    with pytest.raises(SetupError, match="is unlogged"):
        operator.run(US, "insert into cache values (1)")
