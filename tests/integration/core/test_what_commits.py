"""With default arguments, a block commits only what will reach every region unchanged."""

import re
import time
from contextlib import suppress
from dataclasses import replace

import psycopg
import pytest

from pghc.core import MaybeCommitted, NotCommitted, Sequencer, SetupError, approve_setup, verify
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


# Rows


@pytest.mark.parametrize(
    ("write", "name"),
    [
        ("insert into cart values (1)", "cart"),
        ("truncate cart", "cart"),
        ("insert into visit default values", "cart"),
        ("insert into late_visit default values", "cart"),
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
    with pytest.raises(SetupError, match=r"payment, which was not in all regions.*db\.alter\(\)"):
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
        ("set (publish_via_partition_root)", "set (publish_via_partition_root = false)", "truncate part_low"),
    ],
    ids=["row filter", "column list", "via root"],
)
def test_a_table_that_is_published_in_part_is_refused_even_if_another_publication_has_it_all(
    db, admins, stack, narrow, widen, write
):
    alter = "alter publication everything"
    admins[US].execute(f"create publication for_analysts for all tables; {alter} {narrow.format(alter=alter)}")
    widen = widen or f"drop table account; {alter} add table account"
    stack.callback(db.alter, "")
    stack.callback(admins[US].execute, f"drop publication for_analysts; {alter} {widen}")
    approve_setup(admins)
    with pytest.raises(SetupError, match=r"was not in all regions, publications.*check_setup"):
        run(db.writer(US), write)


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
    stack.callback(db.alter, "")
    stack.callback(admins[US].execute, "drop schema shop cascade")
    admins[US].execute("alter publication everything add tables in schema shop")
    approve_setup(admins)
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


# A block's own COMMIT and ROLLBACK

RAISE = "update account set balance = balance + 1000"


@pytest.mark.parametrize(
    "script",
    [
        f"begin; {RAISE}; commit",
        f"{RAISE}; end; {RAISE}",
        f"{RAISE}; commit and chain",
        f"savepoint mine; rollback to mine; {RAISE}; commit",
    ],
)
@both_writers
def test_a_script_that_ends_the_transaction_commits_nothing(db, script):
    writer, before = db.writer(US, **PATIENT), everywhere(db, "table account")
    with pytest.raises(SetupError, match=r"ran COMMIT or ROLLBACK\. Nothing was committed"):
        run(writer, script)
    run(writer, "update account set balance = balance")  # its number is filled, and the session can write again
    assert everywhere(db, "table account") == before


@pytest.mark.parametrize(
    "script",
    [
        "rollback; {write}",
        "{write}; close all; commit; {write}",
        "{write}; close all; commit; begin; select 1 / 0",
        "rollback and chain; {write}; commit; {write}",
        "rollback and chain; {write}; commit and chain; {write}",
    ],
)
@both_writers
def test_a_script_that_has_got_past_the_end_of_its_transaction_is_never_told_that_nothing_has_committed(db, script):
    with pytest.raises(MaybeCommitted, match="ran COMMIT or ROLLBACK"):
        run(db.writer(US, **PATIENT), script.format(write="update cart set id = id"))


@pytest.mark.parametrize("ending", ["commit", "rollback"])
def test_a_block_that_continues_after_the_end_of_its_transaction_can_only_read(db, ending):
    def continue_after_the_end(connection):
        with suppress(psycopg.Error):
            connection.execute(ending)
        assert connection.execute("table account").rowcount
        with pytest.raises(psycopg.errors.ReadOnlySqlTransaction):
            connection.execute(f"begin; {RAISE}; commit")
        connection.execute("rollback")

    before = everywhere(db, "table account")
    with pytest.raises(MaybeCommitted), db.writer(US, **PATIENT).transaction() as connection:
        continue_after_the_end(connection)
    assert everywhere(db, "table account") == before


@both_writers
def test_a_block_may_close_its_cursors_but_leave_none_for_the_commit(db):
    writer = db.writer(US, **PATIENT)
    run(writer, "declare mine cursor with hold for select 1", "close all")
    run(writer, "select")
    with pytest.raises(SetupError, match="WITH HOLD open"):
        run(writer, 'declare "Unread" cursor with hold for select 1')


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


def test_a_sequence_needs_no_values_of_its_own_if_it_or_its_table_is_local(db):
    run(db.writer(US, local=["cart", "ticket"]), "insert into cart default values", "select nextval('ticket')")


@pytest.fixture
def counter(db, stack):
    """Creates a sequence with other options in each region, and approves the set-up."""

    def create(*options):
        for region, own in zip((US, EU, AP), options, strict=True):
            db[region].execute(f"create sequence counter {own}")
            stack.callback(db[region].execute, "drop sequence counter")
        approve_setup({region: db[region] for region in db.regions})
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


@pytest.mark.parametrize("third", ["", "increment 10", "increment 3 start 3"])
def test_no_region_draws_from_a_sequence_that_overlaps_in_one(db, counter, third):
    draw = counter("increment 10", "increment 10 start 2", third)
    for region in US, EU:
        with pytest.raises(SetupError, match="could draw, too"):
            run(db.writer(region), draw)


@pytest.mark.parametrize("change", ["increment 1", "cycle", "restart 2"])
def test_a_sequence_that_has_changed_since_the_approval_is_refused(db, counter, change):
    draw = counter(*(f"increment 10 start {start}" for start in (1, 2, 3)))
    db[US].execute(f"alter sequence counter {change}")
    with pytest.raises(SetupError, match="could draw, too"):
        run(db.writer(US), draw)


def test_a_sequence_may_return_to_its_start_only_if_those_values_are_its_own(db, counter):
    draw = counter("maxvalue 999", "start 1000 maxvalue 1999", "start 2000")
    run(db.writer(EU), draw)
    db[AP].execute("alter sequence counter start 1 restart 2000")
    admins = {region: db[region] for region in db.regions}
    approve_setup(admins)
    run(db.writer(AP), draw)
    with pytest.raises(SetupError, match="could draw, too"):
        run(db.writer(AP), "select setval('counter', 1, false)", draw)
    db[AP].execute("alter sequence counter start 2000 restart 2500")
    approve_setup(admins)
    run(db.writer(AP), "select setval('counter', 2000, false)", draw)


def test_a_sequence_that_is_set_to_the_values_of_another_region_is_refused_even_within_a_batch(db, counter):
    draw = counter(*(f"increment 10 start {start}" for start in (1, 2, 3)))
    run(db.writer(EU), draw)

    def execute(statement):
        return lambda connection: connection.execute(statement)

    blocks = [execute(draw), execute("select setval('counter', 102)"), execute(draw)]
    first, *refused = one_batch(db.batch_writer(US, **PATIENT), blocks)
    assert first.exception() is None
    assert all("that another region could draw, too" in str(each.exception()) for each in refused)


def test_a_restart_hides_no_number_after_a_block_of_the_same_batch_that_has_only_restarted(db, counter):
    draw, restart = counter("", "", ""), "select setval('counter', 7, false)"
    blocks = [lambda connection, each=each: connection.execute(each) for each in (restart, f"{draw}; {restart}")]
    done = one_batch(db.batch_writer(US, **PATIENT), blocks)
    assert [type(each.exception()) for each in done] == [type(None), SetupError]


@pytest.mark.timing
def test_a_block_is_not_idle_while_the_writer_opens_its_second_connection(db):
    def connect(name):
        time.sleep(1.5)
        return db.connect(name)

    run(replace(db.writer(US, timeout=120, idle_timeout=1), connect=connect), "truncate visit", on=db.connect(US))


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
