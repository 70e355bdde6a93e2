"""With default arguments, a block commits only what will reach every region unchanged."""

import re
import time
from contextlib import suppress
from dataclasses import replace

import psycopg
import pytest
from kazoo.exceptions import NoNodeError
from kazoo.security import make_acl

from pghc.core import NotCommitted, Sequencer, SetupError, change_schema, verify
from pghc.core.guards.confirmed import path_beside
from pghc.lab.database import Database
from tests.helpers import ROOT
from tests.helpers.ordered import everywhere, one_batch

both_writers = pytest.mark.usefixtures("writer_class")

US, EU, AP = "us-east", "eu-west", "ap-south"
PATIENT = {"timeout": 120, "patience": 30, "idle_timeout": 60}
SCHEMA = """
create type mood as enum ('fine');
create table account (id int primary key, balance int default 0 constraint covered check (balance >= 0));
insert into account values (1, 100);
create index by_balance on account (balance);
create view rich as select id from account where id > 1000;
create table part (id int primary key) partition by range (id);
create table part_low partition of part for values from (0) to (10);
create unlogged table cart (id serial);
create materialized view total as select count(*) from account;
create unique index on total (count);

create table visit (id uuid primary key default gen_random_uuid());
create table late_visit (id uuid primary key default gen_random_uuid());
create function fill_cart() returns trigger language plpgsql
    as $$ begin insert into cart values (1); return null; end $$;
create function shop() returns int language sql as 'insert into cart values (1) returning id';
create trigger at_once after insert on visit for each row execute function fill_cart();
create constraint trigger at_commit after insert on late_visit initially deferred
    for each row execute function fill_cart();

create table invoice (id uuid primary key default gen_random_uuid(), number serial);
create table receipt (id uuid primary key default gen_random_uuid(), number int generated always as identity);
create sequence ticket;
"""


@pytest.fixture(scope="module")
def shared(running_cluster, left_healed):
    running_cluster.up()
    with Database(running_cluster, SCHEMA) as db:
        yield db
        assert db.settle(120)
        assert verify(*(db[region] for region in db.regions))


@pytest.fixture
def db(shared, cluster):
    return shared


@pytest.fixture
def admins(db, stack):
    return {region: stack.enter_context(db.connect(region, admin=True)) for region in db.regions}


def run(writer, *statements, on=None):
    with writer.transaction(on) as connection:
        for statement in statements:
            connection.execute(statement)


def restarted(db, region, *, down=(), **options):
    """A writer that shares no memory with the earlier ones, and cannot reach the regions that are ``down``."""

    def connect(name):
        if name in down:
            raise psycopg.OperationalError("connection refused")
        return db.connect(name)

    writer = db.writer(region, **PATIENT | options)
    return replace(writer, sequencer=Sequencer(writer.sequencer.zookeeper, writer.sequencer.path), connect=connect)


def forget_all_regions(db):
    """Leave no trace of the other regions' names, as on servers where no writer or change_schema() has run."""
    sequencer = db.writer(US).sequencer
    sequencer.zookeeper.set(sequencer.path, b"")
    with suppress(NoNodeError):
        sequencer.zookeeper.delete(path_beside(sequencer.path))
    for region in db.regions:
        db[region].execute("comment on column chain.node_id is null")
        db.writer(region).sequencer.last(sync=True)


def refresh(admin):
    own = "select subname from pg_subscription join pg_database d on d.oid = subdbid where datname = current_database()"
    for (name,) in admin.execute(own).fetchall():
        admin.execute(f"alter subscription {name} refresh publication with (copy_data = false)")


# Rows


@pytest.mark.parametrize(
    ("write", "name"),
    [
        ("insert into cart values (1)", "cart"),
        ("truncate cart", "cart"),
        ("insert into visit default values", "cart"),
        ("insert into late_visit default values", "cart"),
        ('declare "Unread" cursor with hold for select shop()', "cart"),
        ("refresh materialized view total", "public.total"),
        ("refresh materialized view concurrently total", "total"),
        ("select lo_from_bytea(0, 'x')", "pg_largeobject"),
    ],
)
@both_writers
def test_a_write_that_stays_in_one_region_commits_only_if_local_names_it(db, write, name):
    with pytest.raises(SetupError, match=r"us-east: .*Nothing was committed.*`local`") as caught:
        run(db.writer(US), write)
    assert name in str(caught.value)
    run(db.writer(US, local=[name]), write)


def test_a_table_that_was_created_by_hand_is_refused_until_the_remedy_of_the_lab_has_run(db):
    db.alter("")
    for region in db.regions:
        db[region].execute("create table payment (id int primary key)")
    with pytest.raises(SetupError, match=r"payment, which is in no publication.*db\.alter\(\)"):
        run(db.writer(US), "insert into payment values (1)")
    db.alter("")
    run(restarted(db, US, down=[EU, AP]), "insert into payment values (2)")
    assert db.settle()
    assert everywhere(db, "table payment") == [[(2,)]] * 3


@pytest.mark.parametrize(
    ("narrow", "widen", "write"),
    [
        ("drop table account; {alter} add table account where (id < 10)", "", "insert into account values (10)"),
        ("drop table account; {alter} add table account (id)", "", "update account set balance = 1"),
        ("set (publish = 'insert')", "set (publish = 'insert, update, delete, truncate')", "delete from account"),
        ("set (publish_via_partition_root)", "set (publish_via_partition_root = false)", "truncate part_low"),
    ],
    ids=["row filter", "column list", "actions", "via root"],
)
def test_a_table_that_is_published_in_part_is_refused_even_if_another_publication_has_it_all(
    db, admins, stack, narrow, widen, write
):
    alter = "alter publication everything"
    admins[US].execute(f"create publication for_analysts for all tables; {alter} {narrow.format(alter=alter)}")
    widen = widen or f"drop table account; {alter} add table account"
    stack.callback(admins[US].execute, f"drop publication for_analysts; {alter} {widen}")
    with pytest.raises(SetupError, match=r"published only in part.*check_setup"):
        run(db.writer(US), write)


def test_a_publication_without_truncate_refuses_only_a_truncate(db, admins, stack):
    publish = "alter publication everything set (publish = 'insert, update, delete{}')"
    admins[US].execute(publish.format(""))
    stack.callback(admins[US].execute, publish.format(", truncate"))
    run(db.writer(US), "update account set balance = balance")
    with pytest.raises(SetupError, match="visit, which is published only in part"):
        run(db.writer(US), "truncate visit")


def test_a_write_to_a_foreign_table_is_refused(db, admins, stack):
    address = db.conninfo(US, admin=True)
    admins[US].execute(
        f"""create extension postgres_fdw;
        create server here foreign data wrapper postgres_fdw options (host '{address["host"]}',
            port '{admins[US].execute("show port").fetchone()[0]}', dbname '{db.name}');
        create user mapping for current_user server here
            options (user '{address["user"]}', password '{address["password"]}');
        create foreign table far (id int) server here options (table_name 'cart')"""
    )
    stack.callback(admins[US].execute, "drop extension postgres_fdw cascade")
    with pytest.raises(SetupError, match="far, which is a foreign table"):
        run(db.writer(US), "insert into far values (7)", on=db.connect(US, admin=True))


# DDL

DDL = [
    "alter table account alter balance type bigint using balance * 100",
    "alter table account add notes text; insert into account values (2)",
    "alter table account drop balance",
    "alter table account alter balance drop default",
    "alter table account drop constraint covered",
    "alter table account rename to wallet",
    "alter table account rename to wallet; insert into wallet values (2); alter table wallet rename to account",
    "alter table part detach partition part_low",
    "truncate account; alter table account replica identity nothing",
    "create unique index on account (balance)",
    "drop index by_balance",
    "drop table visit",
    "drop view rich",
    "drop trigger at_once on visit",
    "create table fresh (id int)",
    "create table fresh as select 1; drop table fresh",
    "create schema fresh",
    "create function one() returns int return 1",
    "alter type mood add value 'great'",
    "alter sequence ticket increment by 5",
    "grant select on account to public",
    "do $$ begin execute 'alter table account add notes text'; end $$",
    "savepoint inner_one; alter table account add notes text; release inner_one",
]


@both_writers
def test_a_block_that_changes_the_schema_commits_nothing(db):
    writer = db.writer(US, **PATIENT)
    before = everywhere(db, "table account")
    for statement in DDL:
        print(statement)
        with pytest.raises(SetupError, match=r"us-east: the block (changed|created).* Nothing was committed"):
            run(writer, statement)
    assert db.settle()
    assert everywhere(db, "table account") == before


@pytest.mark.parametrize(
    "mistake",
    [
        "create function one() returns int return 1",
        "grant select on cart to public",
    ],
)
def test_ddl_is_refused_after_a_block_of_the_same_batch_that_has_held_the_same_locks(db, mistake):
    blocks = [lambda connection, each=each: connection.execute(each) for each in ("select 1", mistake)]
    done = one_batch(db.batch_writer(US, **PATIENT), blocks)
    assert [type(each.exception()) for each in done] == [type(None), SetupError]


def test_the_refusal_of_ddl_names_the_object_and_the_tool(db):
    db.alter("")
    with pytest.raises(SetupError, match=r"definition of public\.account.*db\.alter\(\)"):
        run(db.writer(US), "drop index by_balance")
    with pytest.raises(SetupError, match=r"definition of function public\.fill_cart\(\)"):
        run(db.writer(US), "alter function fill_cart cost 7")


def test_a_change_of_a_catalog_that_only_superusers_can_read_is_refused(db):
    with pytest.raises(SetupError, match="changed the catalog pg_authid"):
        run(db.writer(US), "create role fresh", on=db.connect(US, admin=True))


HARMLESS = [
    "truncate part; insert into part values (1)",
    "truncate invoice restart identity",
    "lock account; analyze account; reindex table account",
    "create temporary table scratch (id serial primary key, says text, how mood); insert into scratch default values",
    "create temporary table scratch (id int primary key) on commit drop; insert into scratch values (1)",
    "create temporary table scratch as table part; truncate part; insert into part table scratch; drop table scratch",
    "create temporary view mine as table account; create function pg_temp.one() returns int return 1",
    "savepoint undone; alter table account add notes text; create table fresh as select 1; rollback to undone",
    "create table if not exists account (id int)",
]


@both_writers
def test_temporary_objects_truncate_and_undone_ddl_commit(db):
    writer = db.writer(US, **PATIENT)
    for statement in HARMLESS:
        run(writer, statement)
    assert db.settle()
    assert everywhere(db, "table part") == [[(1,)]] * 3


def test_a_block_may_create_alter_and_drop_a_local_table(db):
    writer = db.writer(US, local=["cache"], **PATIENT)
    run(writer, "create table cache (id serial primary key, says text); insert into cache default values")
    run(writer, "alter table cache add more int; create index on cache (says); truncate cache")
    run(writer, "drop table cache; create table cache (id int)")
    run(writer, "drop table cache")


def test_emptying_a_local_table_excuses_no_staging_table(db):
    staging = "create table stage (id int primary key); insert into stage values (1); drop table stage"
    with pytest.raises(SetupError, match="created and dropped a table"):
        run(db.writer(US, local=["cart"], **PATIENT), "truncate cart", staging)


def test_a_block_may_not_create_a_local_table_whose_rows_would_stop_the_other_regions(db, admins, stack):
    admins[US].execute("create schema shop; grant all on schema shop to pghc")
    stack.callback(admins[US].execute, "drop schema shop cascade")
    admins[US].execute("alter publication everything add tables in schema shop")
    writer = db.writer(US, local=["cache"], **PATIENT)
    with pytest.raises(SetupError, match=r"shop\.cache, which is local but published.*unlogged"):
        run(writer, "create table shop.cache (id int primary key)")
    run(writer, "create unlogged table shop.cache (id int primary key)", "insert into shop.cache values (1)")


def test_ddl_is_noticed_on_a_server_that_counts_no_rows(db):
    def run_uncounted(statement):
        connection = db.connect(US, admin=True)
        connection.execute("set track_counts = off")
        run(db.writer(US, **PATIENT), statement, on=connection)

    run_uncounted("update account set balance = balance")
    with pytest.raises(SetupError, match="definition of"):
        run_uncounted("drop view rich")


def test_a_truncate_that_cannot_be_checked_is_not_committed(db):
    with pytest.raises(NotCommitted, match="second connection"):
        run(restarted(db, US, down=[US]), "truncate account", on=db.connect(US))
    assert db[US].execute("table account").rowcount


# New tables


@pytest.fixture
def new_table(db, admins, stack):
    """A published table that no subscription has yet, on primaries that do not know each other's names."""
    forget_all_regions(db)
    for region in db.regions:
        db[region].execute("create table fresh (id int primary key)")
        admins[region].execute("alter publication everything add table fresh")
        stack.callback(db[region].execute, "drop table fresh")
    stack.callback(db.settle)


@pytest.mark.usefixtures("new_table")
def test_a_new_table_needs_a_region_that_has_never_written_and_change_schema_speaks_for_it(db, admins):
    run(db.writer(EU))
    refresh(admins[US])
    refresh(admins[EU])
    with pytest.raises(SetupError, match=r"fresh, but not every other primary has confirmed.*change_schema\(\)"):
        run(db.writer(US), "insert into fresh values (1)")
    run(db.writer(US), "update account set balance = balance")
    change_schema(admins, "")
    run(restarted(db, US, down=[EU, AP]), "insert into fresh values (2)")
    assert db.settle()
    assert everywhere(db, "table fresh") == [[(2,)]] * 3


@pytest.mark.usefixtures("new_table")
def test_a_restarted_writer_uses_what_was_confirmed_while_a_region_is_down(db, admins):
    for region in (EU, AP, US):
        refresh(admins[region])
        run(db.writer(region))
    run(restarted(db, US, down=[AP]), "insert into fresh values (1)")

    assert db.settle()
    for region in db.regions:  # another table of the same name
        db[region].execute("drop table fresh; create table fresh (id int primary key)")
        admins[region].execute("alter publication everything add table fresh")
    refresh(admins[US])
    refresh(admins[EU])
    with pytest.raises(SetupError, match="not every other primary has confirmed"):
        run(restarted(db, US, down=[AP]), "insert into fresh values (2)")


@pytest.mark.usefixtures("new_table")
def test_a_second_node_id_does_not_confirm_for_a_third_region(db, admins):
    refresh(admins[US])
    refresh(admins[EU])

    def connect(name):
        return db.connect(EU if name == "renamed" else name)

    run(db.writer(EU))
    run(replace(db.writer(EU), node_id="renamed", connect=connect))
    assert db.settle()
    with pytest.raises(SetupError, match="not every other primary has confirmed"):
        run(replace(db.writer(US), connect=connect), "insert into fresh values (1)")


def test_a_first_table_that_a_region_was_seen_to_lack_stays_refused_while_that_region_is_down(db, admins, stack):
    forget_all_regions(db)
    run(db.writer(AP))
    assert db.settle()
    stack.callback(db.alter, "")
    db[AP].execute("drop table part_low; create table part_low partition of part for values from (0) to (10)")
    for down in [], [AP]:
        with pytest.raises(SetupError, match="part_low, which was last seen missing from a subscription of ap-south"):
            run(restarted(db, US, down=down), "insert into part values (5)")


# Sequences


@pytest.mark.parametrize(
    "draw",
    [
        "insert into invoice default values",
        "insert into receipt default values",
        "insert into account values (1000 + nextval('ticket'))",
        "savepoint undone; select nextval('ticket'); rollback to undone",
        "insert into invoice default values; select setval('invoice_number_seq', 7, false)",
    ],
)
@both_writers
def test_a_number_that_another_region_could_draw_is_refused(db, draw):
    with pytest.raises(SetupError, match=r"drew a number from .* could draw, too\. Nothing was committed"):
        run(restarted(db, US, down=[EU, AP]), draw)


def test_a_number_of_an_identity_column_is_refused_if_the_role_cannot_see_its_sequence(db, stack):
    db[US].execute("alter sequence receipt_number_seq increment 10; revoke all on receipt_number_seq from pghc")
    stack.callback(db[US].execute, "alter sequence receipt_number_seq increment 1")
    stack.callback(db[US].execute, "grant all on receipt_number_seq to pghc")
    with pytest.raises(SetupError, match=r"grant usage on sequence public\.receipt_number_seq"):
        run(restarted(db, US, down=[EU, AP]), "insert into receipt default values")


def test_a_sequence_needs_no_values_of_its_own_if_it_or_its_table_is_local(db):
    run(db.writer(US, local=["cart", "ticket"]), "insert into cart default values", "select nextval('ticket')")


@pytest.fixture
def counter(db, stack):
    """Creates a sequence with other options in each region. No region knows the name of another."""

    def create(*options):
        forget_all_regions(db)
        for region, own in zip((US, EU, AP), options, strict=True):
            db[region].execute(f"create sequence counter {own}")
            stack.callback(db[region].execute, "drop sequence counter")
        return "select nextval('counter')"

    return create


@pytest.mark.parametrize(
    "options",
    [
        [f"increment 3 start {start}" for start in (1, 2, 3)],
        [f"increment -10 start {start}" for start in (-1, -2, -3)],
        ["maxvalue 999", "start 1000 maxvalue 1999", "start 2000"],
    ],
    ids=["interleaved", "descending", "ranges"],
)
def test_sequences_with_values_of_their_own_work_from_the_first_transaction_and_in_an_outage(db, counter, options):
    draw = counter(*options)
    for region in US, EU, AP:
        run(restarted(db, region, down={US, EU, AP} - {region}), draw)


def test_a_region_cannot_draw_what_an_unreachable_one_has_claimed(db, counter):
    draw = counter("increment 10", "increment 10", "increment 10 start 3")
    run(db.writer(US), draw)
    with pytest.raises(SetupError, match="that us-east could draw, too"):
        run(restarted(db, EU, down=[US]), draw)
    db[US].execute("alter sequence counter restart with 102")  # us-east gives up its claim
    run(db.writer(EU), draw)


def test_a_claim_that_cannot_be_checked_names_what_its_region_lacks(db, counter):
    draw = counter("increment 10", "increment 10", "increment 10 start 3")
    run(db.writer(US), draw)
    db[US].execute("alter sequence counter restart with 102; revoke select on counter from pghc")
    with pytest.raises(SetupError, match=r"If us-east has changed its values.*`select` on the sequence"):
        run(db.writer(EU), draw)
    db[US].execute("grant select on counter to pghc")
    run(db.writer(EU), draw)


def test_no_number_is_taken_while_no_publication_sends_the_chain(db, admins):
    assert db.settle()
    writer = db.writer(US)
    before = writer.sequencer.last(sync=True)
    [(name,)] = admins[US].execute("select quote_ident(pubname) from pg_publication")
    admins[US].execute(f"alter publication {name} set (publish = 'update')")
    try:
        with pytest.raises(SetupError, match="no publication sends the table chain"):
            run(writer)
    finally:
        admins[US].execute(f"alter publication {name} set (publish = 'insert, update, delete, truncate')")
    assert writer.sequencer.last(sync=True) == before


def test_a_sequence_is_refused_if_another_region_has_not_changed_its_copy(db, counter):
    draw = counter("increment 10", "increment 10 start 2", "")
    run(db.writer(AP))
    assert db.settle()
    with pytest.raises(SetupError, match="that ap-south could draw, too"):
        run(db.writer(US), draw)


def test_a_sequence_that_is_set_to_the_values_of_another_region_is_refused_even_within_a_batch(db, counter):
    draw = counter(*(f"increment 10 start {start}" for start in (1, 2, 3)))
    run(db.writer(EU), draw)

    def execute(statement):
        return lambda connection: connection.execute(statement)

    blocks = [execute(draw), execute("select setval('counter', 102)"), execute(draw)]
    first, *refused = one_batch(db.batch_writer(US, **PATIENT), blocks)
    assert first.exception() is None
    assert all("that eu-west could draw, too" in str(each.exception()) for each in refused)


def test_a_restart_hides_no_number_after_a_block_of_the_same_batch_that_has_only_restarted(db, counter):
    draw, restart = counter("", "", ""), "select setval('counter', 7, false)"
    blocks = [lambda connection, each=each: connection.execute(each) for each in (restart, f"{draw}; {restart}")]
    done = one_batch(db.batch_writer(US, **PATIENT), blocks)
    assert [type(each.exception()) for each in done] == [type(None), SetupError]


def test_a_number_is_refused_if_neither_a_region_can_be_asked_nor_a_claim_be_stored(db, counter, stack):
    draw = counter(*(f"increment 10 start {start}" for start in (1, 2, 3)))
    sequencer = db.writer(US).sequencer
    path = sequencer.zookeeper.create(path_beside(sequencer.path), acl=[make_acl("world", "anyone", read=True)])
    stack.callback(sequencer.zookeeper.delete, path)
    with pytest.raises(SetupError, match=r"read and write .*\.confirmed"):
        run(db.writer(US), draw)


@pytest.mark.timing
def test_a_block_is_not_idle_while_the_writer_asks_the_other_regions(db, counter):
    def connect(name):
        if name != US:
            time.sleep(1.5)
        return db.connect(name)

    draw = counter(*(f"increment 10 start {start}" for start in (1, 2, 3)))
    run(db.writer(EU))
    assert db.settle()
    run(replace(db.writer(US, timeout=120, idle_timeout=1), connect=connect), draw)


def test_the_repairs_of_check_setup_give_each_region_its_own_numbers(cluster):
    schema = "create table invoice (id serial primary key, number int generated always as identity)"
    with Database(cluster, schema) as db:
        with pytest.raises(SetupError, match="repairs of check_setup"):
            run(db.writer(US), "insert into invoice default values")
        run(db.writer(US), "insert into invoice overriding system value select n, n from generate_series(1, 20) n")
        assert db.settle()
        page = (ROOT / "docs/lab/database.md").read_text()
        exec(re.search(r"```py\n([^`]*check_setup[^`]*)```", page)[1], {"db": db})  # noqa: S102 (the manual's own text)
        for region in db.regions:
            run(db.writer(region, timeout=120), "insert into invoice default values")
        assert db.settle()
        assert everywhere(db, "select count(distinct id), count(distinct number) from invoice") == [[(23, 23)]] * 3
