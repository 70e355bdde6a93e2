"""The figure of a table's replication claims only what the servers have recorded."""

from pghc import Lab
from pghc.lab.tracing import changes
from tests.helpers.waiting import until

US, EU, AP = "us-east", "eu-west", "ap-south"
SCHEMA = "create table seat (id int primary key); create table member (name text primary key)"


def test_a_change_that_is_held_or_waits_behind_another_table_is_neither_skipped_nor_refused(cluster):
    lab = Lab(cluster)
    with lab.database(SCHEMA) as db:
        db.trace("seat")
        with db.hold(US, EU):
            db[US].execute("insert into member values ('ada')")
            db[US].execute("insert into seat values (1)")
            db[US].execute("delete from seat")
            assert lab.plot.replication(db, "seat").alt.count(f"never seen in {EU}, seen in {AP}") == 2
            db[EU].execute("insert into member values ('ada')")
        plot = lab.plot.replication(db, "seat", {US: "Alice"})
        assert (US, EU) in db.settle().stopped
    assert "Alice's delete (1) written" in plot.alt
    assert plot.alt.count(f"never seen in {EU}, seen in {AP}") == 2


def test_of_two_equal_rows_the_one_that_came_first_is_drawn_as_applied(cluster):
    lab = Lab(cluster)
    with lab.database(SCHEMA) as db:
        db.trace("seat")
        with db.hold(US):
            db[US].execute("insert into seat values (1)")
            db[EU].execute("insert into seat values (1)")
            db.settle()
        heading = lab.plot.replication(db, "seat").heading
    assert heading == f"{EU} and {AP} refused {US}'s insert (1), and {US} refused {EU}'s insert of the same row"


def test_deletes_are_told_apart_by_their_keys_even_if_the_rows_differ(cluster):
    lab = Lab(cluster)
    with lab.database("create table seat (id int primary key, price int)") as db:
        db[US].execute("insert into seat values (1, 10), (2, 10)")
        db.settle()
        db.trace("seat")
        with db.hold(US), db.hold(EU):
            db[US].execute("delete from seat where id = 1")
            db[US].execute("delete from seat where id = 2")
            db[EU].execute("delete from seat where id = 1")
            db[EU].execute("update seat set price = 20")
        heading = lab.plot.replication(db, "seat").heading
    assert f"skipped {US}'s delete (1, 10)" in heading
    assert "delete (2, 10)" not in heading


def test_an_update_is_not_drawn_as_skipped_before_the_delete_that_took_its_row(cluster):
    lab = Lab(cluster)
    with lab.database("create table seat (id int primary key, price int); insert into seat values (1, 10)") as db:
        db.trace("seat")
        with db.hold(US, EU), lab.faults.cut(US, AP):
            db[US].execute("update seat set price = 20")
            db[EU].execute("select pg_sleep(0.3)")  # longer than the update's way to ap-south
            db[EU].execute("delete from seat")
            until("the delete has arrived", lambda: not db[AP].execute("select from seat").fetchall())
        links = db.settle()
        with db.open_primaries() as primaries:
            update, delete = changes(primaries, ["seat"], links, db.past_holds, lab.topology, {})
    assert update.skipped[AP] >= delete.seen[AP]
