"""Settings and migrations that would let regions differ without a word, if nothing noticed them."""

import psycopg
import pytest

from pghc.cluster.databases import schemas
from pghc.core import SetupError, install
from pghc.core.guards.tables import WRITTEN, ChangedTable
from pghc.errors import BadInput
from pghc.lab.database import Database

US = "us-east"
SCHEMA = """
create table pair (id int primary key, other int references pair deferrable initially deferred);
create unlogged table cart (id int);
create table login (id uuid primary key default gen_random_uuid());
insert into login default values;
create materialized view logins as table login;
"""


@pytest.fixture(scope="module")
def db(running_cluster, left_healed):
    running_cluster.up()
    with Database(running_cluster, SCHEMA) as db:
        yield db


@pytest.fixture
def draft(db):
    """A superuser's connection whose changes are never committed."""
    with psycopg.connect(**db.conninfo(US, admin=True)) as connection, connection.transaction(force_rollback=True):
        yield connection


def test_a_trigger_that_does_not_fire_for_replicated_rows_is_refused(draft):
    draft.execute("alter table chain enable trigger in_order")
    with pytest.raises(SetupError, match="without the trigger"):
        install(draft)


def test_rows_that_do_not_replicate_are_noticed_on_a_server_that_counts_no_rows(draft):
    draft.execute("set local track_counts = off")
    draft.execute("insert into cart values (1)")
    [written] = map(ChangedTable._make, draft.execute(WRITTEN))
    assert (written.table, written.obstacle) == ("public.cart", "unlogged")


def test_a_materialized_view_shows_the_random_rows_that_its_region_ends_with(db):
    rows = db[US].execute("table login").fetchall()
    assert [db[region].execute("table logins").fetchall() for region in db.regions] == [rows] * 3


def test_a_migration_that_breaks_a_deferred_constraint_is_refused_before_any_commit(db):
    with pytest.raises(BadInput, match=r"nothing was changed.*foreign key"):
        db.alter("create table shelf (id int primary key); insert into pair values (1, 2)")


def test_a_table_that_others_were_writing_in_every_region_is_not_overwritten():
    after = [{"book": schemas.TableDigest(1, digest)} for digest in "abc"]
    assert schemas._was_equal("book", [{1: "same"}] * 3, after)
    assert not schemas._was_equal("book", [{1: None}] * 3, after)
