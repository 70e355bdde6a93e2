"""A write has run only if a table that it can write has changed. Other tables behind its name show nothing."""

from functools import partial, wraps

import pytest

from tests.helpers.exploring import exploring

COLUMNS = "(id uuid primary key default gen_random_uuid(), who text)"
SCHEMA = f"""
    create table token {COLUMNS};
    create table member {COLUMNS};
    create view live as select *, (select count(*) from member where false) from token;
    create schema "The API";
    create view "The API"."Token" as select * from only live;
    create schema archive;
    create table archive.token {COLUMNS};
    create table note {COLUMNS};
    create table archive.note {COLUMNS};
    create table event {COLUMNS} partition by hash (id);
    create table every_event partition of event for values with (modulus 1, remainder 0);
    create function greet() returns trigger language plpgsql as
        $$ begin insert into member (who) values ('new'); delete from member where who = 'new'; return null; end $$;
    create trigger greeted after insert on event for each row execute function greet();
    create view signed_in as select token.id, who from token join member using (who);
    create function sign_in() returns trigger language plpgsql as
        $$ begin insert into token (who) values (new.who); return new; end $$;
    create trigger signing instead of insert on signed_in for each row execute function sign_in();
    create view request as select * from token;
    create rule filed as on insert to request do instead insert into archive.note (who) values (new.who);
    create rule noted as on delete to request do instead insert into note (who) values (old.who);
    create view draft as select * from member;
    create trigger signing instead of insert on draft for each row execute function sign_in();
    create function purge() returns void language sql as $$ delete from token where who = 'old' $$;
    create table team (id uuid primary key default gen_random_uuid(), who text unique);
    create table player (id int primary key, who text references team (who) on update cascade);
    insert into team (who) values ('old'); insert into player values (1, 'old');"""


@pytest.fixture(scope="module")
def explored():
    with exploring(SCHEMA) as explorer:
        yield partial(explorer, repeats=0)


def insert(table):
    return f"insert into {table} (who) values ('new');"


def insert_and_delete(table):
    return f"{insert(table)} delete from {table} where who = 'new';"


def delete_nothing(table):
    return f"delete from {table} where false;"


@pytest.mark.parametrize(
    ("body", "name"),
    [
        (delete_nothing("live") + insert("token") + insert_and_delete("member"), "live"),
        (delete_nothing('"The API"."Token"') + insert("token") + insert_and_delete("member"), "token"),
        (delete_nothing("archive.token") + insert("archive.token") + insert_and_delete("token"), "token"),
        (delete_nothing("token") + insert("token") + insert_and_delete("archive.token"), "token"),
        (delete_nothing("event") + insert("event"), "event"),
        (delete_nothing("token") + insert("token") + "update live set who = 'newer' where who = 'new'", "token"),
        (delete_nothing("request") + insert("note"), "request"),
        (delete_nothing("draft") + insert("draft") + insert("member") + insert_and_delete("token"), "draft"),
    ],
    ids=["view", "view of a view", "schema", "no schema", "partition", "update", "rule", "trigger of another event"],
)
def test_no_other_write_hides_a_delete_that_never_ran(explored, body, name):
    result = explored({"it": body})
    assert result.plan.anywhere == ()
    assert f"accept [no delete: {name} for it]" in str(result)


def test_a_stored_function_that_python_never_calls_has_a_delete_that_never_ran(explored):
    def sign_in(db):
        db.execute(insert("token"))
        if db.execute("select from member").rowcount:
            db.execute("set local lock_timeout = 1000; select purge()")

    assert "accept [no delete: token for it]" in str(explored({"it": sign_in}))


PURGE = "delete from token where who = 'old'"


def signs_in_again(db):
    db.execute(insert("token"))
    return db.execute("select from member").rowcount


def in_a_list(db):
    if signs_in_again(db):
        for statement in ["select 1", "select 2", "delete from token"]:
            db.execute(statement)


def in_bytes(db):
    if signs_in_again(db):
        db.execute(b"delete from token")


def in_an_inner_function(db):
    def purge():
        db.execute("delete from token")

    if signs_in_again(db):
        purge()


def after_a_quoted_value(db):
    if count := signs_in_again(db):
        db.execute(f"select '{count} days'; delete from token where who = '{count}'")


def in_a_global_variable(db):
    if signs_in_again(db):
        db.execute(PURGE)


def in_an_argument(db, statement):
    if signs_in_again(db):
        db.execute(statement)


def in_an_outer_variable(statement):
    return lambda db: in_an_argument(db, statement)


def decorated(function):
    @wraps(function)
    def wrapper(db):
        return function(db)

    return wrapper


class Accounts:
    def in_a_method(self, db):
        in_an_argument(db, PURGE)

    def __call__(self, db):
        in_an_argument(db, PURGE)


UNSENT = {
    "list": in_a_list,
    "bytes": in_bytes,
    "inner function": in_an_inner_function,
    "f-string": after_a_quoted_value,
    "global variable": in_a_global_variable,
    "outer variable": in_an_outer_variable(PURGE),
    "default": lambda db, statement=PURGE: in_an_argument(db, statement),
    "keyword default": lambda db, *, statement=PURGE: in_an_argument(db, statement),
    "keyword of a partial": partial(in_an_argument, statement=PURGE),
    "argument of a partial": partial(lambda statement, db: in_an_argument(db, statement), PURGE),
    "function of a partial": partial(in_a_global_variable),
    "decorator": decorated(in_a_global_variable),
    "method": Accounts().in_a_method,
    "callable object": Accounts(),
}


@pytest.mark.parametrize("place", UNSENT)
def test_a_delete_that_python_never_sends_is_found_in_any_string_of_the_function(explored, place):
    result = explored({"it": UNSENT[place]})
    assert result.plan.anywhere == ()
    assert "accept [no delete: token for it]" in str(result)


def test_an_update_with_an_alias_that_python_never_sends_is_found(explored):
    def sign_in(db):
        if signs_in_again(db):
            db.execute("update token t set who = 'old'")

    assert "accept [no update: token for it]" in str(explored({"it": sign_in}))


def test_a_docstring_a_comment_and_a_value_are_no_writes(explored):
    def sign_in(db):
        """Others delete from token at night."""
        db.execute("insert into note (who) values ('may not delete from token') -- don't delete from token")

    assert explored({"it": sign_in}).plan.anywhere == ("it",)


def test_a_message_and_an_unsent_query_are_no_reason_for_doubt(explored):
    def sign_in(db):
        db.execute(insert("note"))
        if db.execute("select from member").rowcount:
            db.execute("select * from event")
            raise ValueError("Select a token to purge")

    assert explored({"it": sign_in}).plan.anywhere == ("it",)


def test_the_update_of_a_cascade_does_not_pass_for_a_delete(explored):
    rename = "update team set who = 'new' where who = 'old'; update team set who = 'old' where who = 'new';"
    result = explored({"it": delete_nothing("player") + rename + insert("token")})
    assert "accept [no delete: player for it]" in str(result)


@pytest.mark.parametrize(
    "body",
    [
        insert("live") + insert_and_delete("member"),
        insert('"The API"."Token"'),
        insert("event"),
        insert("signed_in"),
        insert("archive.token") + insert_and_delete("token"),
        insert("public.note") + insert("note"),
        insert("request"),
        insert("member") + insert_and_delete("token") + "update member set who = 'newer' where who = 'new'",
        insert("draft"),
    ],
    ids=["view", "view of a view", "partition", "join", "two schemas", "two spellings", "rule", "update", "trigger"],
)
def test_a_write_that_has_run_is_no_reason_for_doubt(explored, body):
    plan = explored({"it": body}).plan
    assert (plan.anywhere, plan.reasons) == (("it",), ())


def count_tokens(db, purge):
    if purge:
        db.execute("delete from token")
    return db.execute("select count(*) from token").fetchone()


def count_or_reset(db):
    """It does not delete from token."""
    if db.execute("select from member").rowcount:
        db.execute("update token t set who = 'old'")
    return count_tokens(db, purge=False)


READERS = {
    "partial": partial(count_tokens, purge=False),
    "global variable": lambda db, purge=False: db.execute(PURGE if purge else "select count(*) from token").rowcount,
    "alias": count_or_reset,
}


@pytest.mark.parametrize("place", READERS)
def test_a_reader_that_is_only_suspected_of_a_write_passes_but_does_not_run_anywhere(explored, place):
    result = explored({"it": READERS[place], "note": insert("note")})
    assert result, result
    assert result.plan.anywhere == ("note",)


def test_a_function_that_never_runs_the_write_in_its_own_body_fails_the_run(explored):
    def sign_out(db):
        if db.execute("select from member").rowcount:
            db.execute("delete from token")
        return "done"

    result = explored({"it": sign_out, "note": insert("note")})
    assert result.json()["warning_names"] == ["untested: it"]
