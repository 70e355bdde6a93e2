"""A copy of pghc/core runs the example of docs/core/index.md on servers that the page alone has set up."""

import ast
import os
import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest.mock import Mock

import psycopg
import pytest
from fastapi.testclient import TestClient
from kazoo.client import TransactionRequest
from kazoo.exceptions import ConnectionLoss

from pghc import core
from pghc.core import (
    MaybeCommitted,
    NotCommitted,
    Sequencer,
    SetupError,
    Writer,
    approve_setup,
    change_schema,
    check_setup,
    only_here,
    operations,
    restore_zookeeper,
    verify,
    waits_for,
)
from pghc.core.setup import change, check
from tests.helpers import ROOT, recipes
from tests.helpers.ordered import end
from tests.helpers.own_servers import AP, EU, US, everywhere, is_unchanged, left_out
from tests.helpers.waiting import until


def test_the_core_imports_only_kazoo_psycopg_and_the_standard_library():
    imported = set()
    for path in (ROOT / "pghc/core").rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.Import):
                imported |= {name.name for name in node.names}
            elif isinstance(node, ast.ImportFrom) and node.level == 0:
                imported.add(node.module)
    assert {name.partition(".")[0] for name in imported} - sys.stdlib_module_names == {"kazoo", "psycopg"}


def test_the_lines_that_the_core_quotes_for_its_rules_stand_where_it_says():
    quotes = re.findall(r"``(\w+\.\w+)``, ``(\w+)``: ``(.*)``", core.__doc__)
    assert len(quotes) == 6
    for file, function, line in quotes:
        text = (ROOT / "pghc/core" / file).read_text()
        body = re.search(rf"(?s)(def |public\.){function}\(.*?(\n    def |\Z)", text)[0]
        assert line.partition("...")[0] in body


def test_a_copy_of_the_core_runs_the_example_on_servers_that_the_lab_has_not_started(servers, operator):
    without_the_lab = "import sys; sys.modules['pghc'] = None\n"
    with_batches = servers.blocks["python"].replace("zookeeper.stop()", servers.blocks["py"])
    example = [sys.executable, "-c", without_the_lab + with_batches]
    options = {"cwd": servers.project, "env": servers.login, "capture_output": True, "text": True}
    done = subprocess.run(example, **options, timeout=200, check=False)
    assert done.stdout == servers.blocks["text"], done.stderr
    assert operator.run(EU, "select balance from account") == [(20 + 80,)], done.stderr


def test_the_recipe_for_fastapi_serves_more_requests_at_once_than_it_has_threads(servers, operator, monkeypatch):
    code = re.search(r"(?s)```python\n(.*?)```", (ROOT / "docs/core/services.md").read_text())[1]
    code = code.replace("pghc_core", "pghc.core").replace("2181", servers.ports["2181"])
    exec(code, names := {"connect": operator.connect})  # noqa: S102 (the manual's own text)
    monkeypatch.setenv("NODE_ID", US)
    ticket_0_breaks_the_connection = "check (id > 0 or pg_terminate_backend(pg_backend_pid()))"
    ddl = f"create table ticket (id int primary key {ticket_0_breaks_the_connection}, home text)"
    change_schema(operator.primaries, ddl)
    with TestClient(names["app"]) as client, ThreadPoolExecutor(61) as pool:
        answers = list(pool.map(client.post, [f"/tickets/{number}" for number in range(61)]))
    sold = everywhere(operator, "select count(*) from ticket")
    change_schema(operator.primaries, "drop table ticket")
    assert [answer.status_code for answer in answers] == [503] + [200] * 60
    assert sold == [(60,)]


def test_the_schema_changes_everywhere_or_nowhere(operator):
    operator.primaries[AP].execute("create type taken as (id int)")
    with pytest.raises(psycopg.errors.DuplicateTable, match="error of ap-south"):
        change_schema(operator.primaries, "BEGIN;\ncreate table taken (added int primary key);\nCOMMIT;\n")
    assert is_unchanged(operator)
    operator.add_notes(operator.primaries)
    operator.run(US, "insert into tag values ('first'); update account set notes = 'changed'")
    assert everywhere(operator, "select name, notes from tag, account") == [("first", "changed")]


def test_a_migration_runs_as_it_is_written_and_its_rows_do_not_replicate_as_well(operator, stack):
    berlin = {}
    for node_id in (US, EU, AP):
        berlin[node_id] = stack.enter_context(operator.connect(node_id, options="-c timezone=Europe/Berlin"))
    create = "-- first\nbegin; create table meeting (id int primary key, at timestamp); commit;"
    assert change_schema(berlin, [create, "insert into meeting values (1, '2020-01-01')"])
    body = "\nBEGIN\nperform '100% \\n';\nCOMMIT;\nEND "
    ddl = f"""truncate meeting; insert into meeting values (1, '2024-07-01 12:00');
              alter table meeting alter at type timestamptz;
              create procedure tidy() language plpgsql as $${body}$$; set role pg_monitor"""
    assert change_schema(berlin, ddl)
    assert everywhere(operator, "select to_char(at at time zone 'Europe/Berlin', 'HH24') from meeting") == [("12",)]
    assert everywhere(operator, "select prosrc from pg_proc where proname = 'tidy'") == [(body,)]


@pytest.mark.parametrize(
    ("ddl", "refusal"),
    [
        ("alter table account add added int; update account set added = pg_backend_pid()", "account would differ"),
        ("insert into account (id, balance) values (99, inet_server_port())", "account would differ"),
        ("create table t as select random() as added", "public.t would differ"),
        ("alter table account add added uuid default gen_random_uuid()", "would differ"),
        ("alter table account add added timestamptz default now()", "would differ"),
        ("alter table account add added int;\nCOMMIT;\nselect 1 / 0", "controls transactions"),
        (Path("migration.sql"), "not SQL text"),
        ("-- +goose Up\r\nselect 1;\r\n-- +goose Down\r\nselect 0;", "undo"),
        ("-- migrate:up\nselect 1;\n-- migrate:down\nselect 0;", "undo"),
    ],
)
def test_a_migration_that_would_make_regions_differ_is_refused(operator, ddl, refusal):
    with pytest.raises(SetupError, match=refusal):
        change_schema(operator.primaries, ddl)
    assert is_unchanged(operator)


def test_comments_may_surround_the_begin_and_commit_of_a_migration(operator):
    texts = [
        "/* a\n * b */ BEGIN; comment on table account is 'first'; COMMIT; -- done",
        "-- a\n/**/ begin work /* b */; select 1; /* c */ commit work; /* d */\n",
        "/* /* nested */ begin; */ comment on column account.id is '; commit; -- text'",
    ]
    assert change_schema(operator.primaries, texts)
    comments = "select obj_description('account'::regclass), col_description('account'::regclass, 1)"
    assert operator.run(EU, comments) == [("first", "; commit; -- text")]


@pytest.mark.parametrize("table", ["account", "chain"])
def test_a_write_to_a_table_after_except_is_refused_and_the_other_regions_continue(operator, table):
    before = everywhere(operator, "select * from account order by id")
    with left_out(operator.primaries[US], table):
        with pytest.raises(SetupError, match="publication everything has changed"):
            operator.run(US, "update account set balance = balance + 1")
        operator.run(EU, "select")
    assert everywhere(operator, "select * from account order by id") == before


def test_the_check_names_a_newer_postgres_and_still_checks_it(operator, monkeypatch):
    version = operator.primaries[US].info.server_version // 10_000
    monkeypatch.setattr(check, "NEWEST_POSTGRES", version - 1)
    report = check_setup(operator.primaries, local=["missing"])
    assert [problem.kind for problem in report.problems] == ["version"] * 3 + ["local"]
    assert f"This is Postgres {version}" in str(report)


def test_a_migration_that_writes_a_table_only_on_the_last_primary_is_refused(operator):
    ddl = f"""do $$ begin if inet_server_port() = {operator.primaries[AP].info.port} then
                  insert into account (id, balance) values (98, 0);
              end if; end $$"""
    with pytest.raises(SetupError, match="account would differ between us-east and ap-south"):
        change_schema(operator.primaries, ddl)


def test_a_migration_may_give_each_primary_its_own_rows_in_a_local_table(operator, stack):
    for db in operator.primaries.values():
        stack.callback(db.execute, "drop table if exists home")
    report = change_schema(
        operator.primaries, "create unlogged table home as select inet_server_port()", local=["home"]
    )
    for db in operator.primaries.values():
        assert db.execute("table home").fetchall() == [(db.info.port,)]
    assert report


def test_a_migration_is_refused_if_a_local_table_would_begin_to_replicate(operator):
    with pytest.raises(SetupError, match=r"`local` names (public\.)?home, but it is published"):
        change_schema(operator.primaries, "create table home (id int primary key)", local=["home"])
    assert operator.run(EU, "select to_regclass('home')") == [(None,)]


def test_a_migration_that_calls_the_chain_local_is_refused_before_it_runs(operator):
    with pytest.raises(SetupError, match="names the table chain"):
        change_schema(operator.primaries, "select 1 / 0", local=["chain"])


def test_a_migration_accepts_equal_rows_that_the_primaries_display_differently(operator):
    operator.primaries[AP].execute("set timezone = 'Asia/Kathmandu'; set bytea_output = 'escape'")
    ddl = "create table photo (at timestamptz primary key, data bytea); insert into photo values ('epoch', 'x')"
    change_schema(operator.primaries, ddl)
    assert [db.execute("table photo").rowcount for db in operator.primaries.values()] == [1, 1, 1]


def test_a_migration_runs_in_read_committed_and_the_server_knows_its_time_out(operator):
    us, notices = operator.primaries[US], []
    us.execute("set default_transaction_isolation = 'serializable'")
    us.add_notice_handler(lambda notice: notices.append(notice.message_primary))
    ddl = """do $$ begin raise notice '%', current_setting('transaction_isolation');
                         raise notice '%', setting from pg_settings where name = 'statement_timeout'; end $$"""
    change_schema({US: us}, ddl, timeout=100, partial=True)
    assert notices[0] == "read committed"
    assert 0 < int(notices[1]) <= 100_000


@pytest.fixture
def expendable(operator):
    """A connection to us-east that a migration may lose. Afterwards, a retry with another connection must work."""
    us = operator.primaries[US]
    with operator.connect(US) as db:
        pid = db.info.backend_pid
        yield db
    us.execute("select pg_terminate_backend(%s, 60000)", [pid])  # the session holds the origin until it has ended
    change_schema({US: us}, "select", partial=True)
    assert is_unchanged(operator)


def test_a_migration_keeps_its_time_out_although_the_server_does_not(expendable, monkeypatch):
    monkeypatch.setattr(change, "_migrate", lambda node, *_: node.run("select pg_sleep(30)"))
    with pytest.raises(NotCommitted, match=r"us-east: .* timed out .*Nothing was changed"):
        change_schema({US: expendable}, "select", timeout=0.1, partial=True)


def make_fail(monkeypatch, node_id, words):
    """On that primary, each statement of change_schema() with these words fails."""
    run = change.ChangeTarget.run

    def failing(node, statement):
        return run(node, "select 1 / 0" if node.name == node_id and words in statement else statement)

    monkeypatch.setattr(change.ChangeTarget, "run", failing)


def test_a_migration_closes_a_connection_whose_later_writes_would_not_replicate(expendable, monkeypatch):
    with monkeypatch.context() as patch:
        make_fail(patch, US, "select pg_replication_origin_session_reset")
        change_schema({US: expendable}, "select", partial=True)
    assert expendable.closed


def test_a_migration_whose_refresh_fails_says_that_it_has_committed(operator, monkeypatch):
    make_fail(monkeypatch, EU, "refresh publication")
    problems = change_schema(operator.primaries, "select").problems
    assert [each.node for each in problems if "is committed, but a subscription" in each.what] == [EU]


def test_a_migration_that_writes_a_foreign_table_is_refused(operator):
    ddl = """create foreign data wrapper far; create server far foreign data wrapper far;
             create foreign table far (added int) server far;
             prepare adding as insert into far values (1); deallocate adding"""  # locks as a write does, with no server
    with pytest.raises(SetupError, match="writes to the foreign table"):
        change_schema(operator.primaries, ddl)
    assert is_unchanged(operator)


def test_a_deferred_constraint_fails_before_any_primary_commits(operator):
    ddl = "create table t (added int primary key deferrable initially deferred); insert into t values (1), (1)"
    with pytest.raises(psycopg.errors.UniqueViolation, match="Nothing was changed"):
        change_schema(operator.primaries, ddl)


def test_a_migration_does_not_commit_an_open_transaction_of_the_caller(operator):
    operator.primaries[AP].execute("begin")
    with pytest.raises(SetupError, match="in a transaction"):
        change_schema(operator.primaries, "select")


def test_a_migration_is_refused_while_a_subscription_is_disabled(operator):
    us = operator.primaries[US]
    [(link,)] = us.execute("select quote_ident(subname) from pg_subscription limit 1")
    us.execute(f"alter subscription {link} disable")
    try:
        with pytest.raises(SetupError, match="is disabled"):
            change_schema(operator.primaries, "select")
    finally:
        us.execute(f"alter subscription {link} enable")


def test_a_migration_commits_durably_at_one_entry_while_no_writer_can_write(operator, monkeypatch):
    begin, commit = change._begin_without_writers, change._commit

    def write_before_the_last_lock(node, lock_timeout):
        if node.name == AP:
            monkeypatch.setattr(change, "_begin_without_writers", begin)
            with monkeypatch.context() as patch:  # the other regions are locked, and could not confirm it
                patch.setattr("pghc.core.guards.second_copy.Receipt.confirm", lambda *_: None)
                operator.run(AP, "select")
        begin(node, lock_timeout)

    def check_and_commit(nodes):
        assert len(set(change._last_entries(nodes).values())) == 1
        for node in nodes:
            assert node.run("show synchronous_commit") == [("local",)]
            with operator.connect(node.name) as writer, pytest.raises(psycopg.errors.LockNotAvailable):
                writer.execute("begin; lock table chain in row exclusive mode nowait")
        commit(nodes)

    everywhere(operator, "select")  # no number is left for the writer to fill
    monkeypatch.setattr(change, "_begin_without_writers", write_before_the_last_lock)
    monkeypatch.setattr(change, "_commit", check_and_commit)
    change_schema(operator.primaries, "set local synchronous_commit = off", lock_timeout=60)


def test_a_migration_subscribes_to_no_older_table_whose_rows_differ(operator):
    for db in operator.primaries.values():
        db.execute("create table by_hand (id int primary key)")
    for db in operator.primaries.values():
        db.execute("insert into by_hand values (pg_backend_pid())")
    for node_id in operator.primaries:  # a row that arrives after the table is dropped would stop its subscription
        operator.run(node_id, "select")
    try:
        with pytest.raises(SetupError, match="by_hand would differ"):
            change_schema(operator.primaries, "select")
    finally:
        change_schema(operator.primaries, "drop table by_hand")


def test_a_writer_that_is_quicker_than_the_refresh_of_a_migration_is_refused(operator, monkeypatch):
    refresh, tried = change._refresh, []

    def write_first(node):
        with pytest.raises(SetupError, match=r"public\.early|subscription has changed"):
            operator.run(US, "insert into early values (1)")
        tried.append(node.name)
        return refresh(node)

    monkeypatch.setattr(change, "_refresh", write_first)
    change_schema(operator.primaries, "create table early (id int primary key)")
    assert tried == [US, EU, AP]
    operator.run(US, "insert into early values (2)")
    assert everywhere(operator, "table early") == [(2,)]


def test_a_migration_that_is_interrupted_between_its_commits_says_how_far_it_came(operator, monkeypatch):
    run = change.ChangeTarget.run

    def interrupted(node, statement):
        if (node.name, statement) == (EU, "commit"):
            raise KeyboardInterrupt
        return run(node, statement)

    monkeypatch.setattr(change.ChangeTarget, "run", interrupted)
    with pytest.raises(KeyboardInterrupt, match="interrupted on eu-west, and succeeded on us-east"):
        change_schema(operator.primaries, "select")


def test_a_writer_that_pauses_too_long_before_its_entry_is_told_to_retry(operator, monkeypatch):
    def late_insert(db, entry):
        monkeypatch.undo()
        time.sleep(1)
        return core.writer.insert(db, entry)

    everywhere(operator, "select")  # no number is left for this writer to fill
    monkeypatch.setattr(core.writer, "insert", late_insert)
    writer = Writer(Sequencer(operator.zookeeper, "/shop/order"), AP, operator.connect, idle_timeout=0.1)
    with pytest.raises(NotCommitted), writer.transaction():
        pass
    operator.run(AP, "select")


def test_a_migration_gives_up_behind_a_reader_and_frees_the_other_regions(operator):
    with operator.connect(AP) as reader, reader.transaction():
        reader.execute("table account")
        with pytest.raises(psycopg.errors.LockNotAvailable):
            change_schema(operator.primaries, "alter table account add added int", lock_timeout=0.5)
    assert is_unchanged(operator)


def test_a_migration_needs_each_primary_once_and_all_at_one_entry(operator, monkeypatch):
    ddl = "alter table account add added int"
    with operator.connect(US) as again, pytest.raises(SetupError, match="two node_ids"):
        change_schema(operator.primaries | {AP: again}, ddl)
    with pytest.raises(SetupError, match="the same connection"):
        change_schema(operator.primaries | {AP: operator.primaries[US]}, ddl)
    monkeypatch.setattr(change, "CATCH_UP_SECONDS", 0.3)
    with operator.connect(AP) as blocker, blocker.transaction():
        blocker.execute("lock table account")
        operator.run(US, "update account set balance = balance")
        with pytest.raises(NotCommitted, match="end at different entries"):
            change_schema(operator.primaries, ddl)
    assert is_unchanged(operator)


def test_a_migration_that_loses_a_primary_at_the_commit_is_finished_as_its_error_says(operator, monkeypatch):
    eu = operator.primaries[EU].info.backend_pid
    ddl = "create table late (id int primary key); insert into late values (1)"

    def lose_eu(nodes):
        monkeypatch.undo()
        with operator.connect(EU) as other:
            other.execute("select pg_terminate_backend(%s, 60000)", [eu])
        change._commit(nodes)

    monkeypatch.setattr(change, "_commit", lose_eu)
    with pytest.raises(MaybeCommitted, match=r"failed on eu-west .* succeeded on us-east, ap-south"):
        change_schema(operator.primaries, ddl)
    with operator.connect(EU) as again:
        change_schema({EU: again}, ddl, partial=True)
        primaries = operator.primaries | {EU: again}
        for problem in check_setup(primaries).problems:
            for statement in problem.repair:
                primaries[problem.node].execute(statement)
        approve_setup(primaries)
    operator.run(EU, "insert into late values (2)")
    assert everywhere(operator, "select id from late order by id") == [(1,), (2,)]


def test_a_migration_that_leaves_out_a_primary_is_refused(operator):
    two = {node_id: operator.primaries[node_id] for node_id in (US, EU)}
    with pytest.raises(SetupError, match=r"show 3 primaries, but change_schema\(\) got 2"):
        change_schema(two, "alter table account add added int")
    assert is_unchanged(operator)


def test_a_migration_leaves_the_connections_their_settings_and_says_that_it_has_committed(operator):
    us = operator.primaries[US]
    us.execute("set work_mem = '7MB'; load 'plpgsql'")
    before = us.execute("show all").fetchall()
    ddl = """set search_path = ''; set session_replication_role = replica; set work_mem = '1MB'; set lock_timeout = 900;
             set default_transaction_isolation = serializable; set session authorization pg_monitor"""
    assert str(change_schema(operator.primaries, ddl)).startswith("The change is committed.")
    assert us.execute("show all").fetchall() == before
    assert us.execute("select session_user").fetchone() == (us.info.user,)


def test_the_procedure_names_the_region_and_the_session_for_which_all_wait(operator):
    sequencer = Sequencer(operator.zookeeper, "/shop/order")

    def answer(connect=operator.connect):
        return waits_for(sequencer, US, connect, seconds=0)

    def connect_without_ap(node_id):
        return operator.connect(node_id, dbname="missing" if node_id == AP else "postgres")

    operator.run(US, "select")
    number = sequencer.last() + 1
    assert answer() == f"no transaction waits: number {number} is not taken"
    behind = Sequencer(operator.zookeeper, "/behind")
    assert waits_for(behind, US, operator.connect, seconds=0) == f"/behind in ZooKeeper lacks number {number}"
    assert waits_for(sequencer, AP, connect_without_ap, seconds=0) == f"{AP} is not available"
    with operator.connect(US) as blocker, blocker.transaction():
        blocker.execute("lock table account")  # holds up the subscription
        with Writer(sequencer, AP, operator.connect, idle_timeout=30).transaction() as db:
            db.execute("update account set balance = balance")
            assert answer().startswith(
                f"{AP} holds number {number}: pid {db.info.backend_pid} (idle in transaction: update"
            )
            assert answer(connect_without_ap) == f"{AP} owns number {number}, and is not available"
        assert answer() == f"replication lags: {US} and {AP} end at different entries"
    operator.run(US, "select")
    abandoned = sequencer.take(EU)
    until("the number has no session", lambda: answer() == f"{EU} holds number {abandoned}: no session")
    assert operator.run(US, "select max(zk_id) from chain") == [(abandoned + 1,)]


def test_the_procedure_blames_nobody_for_an_entry_that_arrives_while_it_watches(operator, monkeypatch):
    def let_it_arrive(_):
        monkeypatch.undo()
        blocker.execute("rollback")
        until("the entry has arrived", lambda: end(operator.primaries[US]) == end(operator.primaries[AP]))

    operator.run(US, "select")
    with operator.connect(US) as blocker:
        blocker.execute("begin; lock table account")  # holds up the subscription
        operator.run(AP, "update account set balance = balance")
        monkeypatch.setattr(operations, "time", Mock(wraps=time, sleep=let_it_arrive))
        assert waits_for(Sequencer(operator.zookeeper, "/shop/order"), US, operator.connect) == "the chain moves"


@pytest.mark.parametrize("restored", [0, 1])
def test_the_procedure_continues_the_chain_after_zookeeper_has_lost_its_newest_numbers(operator, restored):
    for node_id in (US, EU):
        [(last,)] = operator.run(node_id, "select max(zk_id) from chain")
    operator.zookeeper.delete("/shop/order", recursive=True)
    for _ in range(restored):
        Sequencer(operator.zookeeper, "/shop/order").take(US)
    with pytest.raises(SetupError, match=r"[Ss]top all writers,? and call restore_zookeeper"):
        operator.run(EU, "select 1")
    assert restore_zookeeper(operator.primaries, operator.zookeeper, "/shop/order") == last
    assert operator.run(AP, "select max(zk_id) from chain") == [(last + 1,)]
    assert verify(*operator.primaries.values())


def test_zookeeper_is_not_restored_from_primaries_that_may_lack_the_newest_entry(operator):
    def restore(primaries, **options):
        restore_zookeeper(primaries, operator.zookeeper, "/restored", **options)

    with pytest.raises(SetupError, match=r"show 3 primaries, but restore_zookeeper\(\) got 2"):
        restore({node_id: operator.primaries[node_id] for node_id in (US, EU)})
    with operator.connect(US) as again, pytest.raises(SetupError, match="got 2"):
        restore(operator.primaries | {AP: again})
    with pytest.raises(NotCommitted, match=f"^{AP}: the connection ended"):
        restore(operator.primaries | {AP: again})
    with operator.connect(AP) as blocker, blocker.transaction():
        blocker.execute("lock table account")  # holds up the subscription
        operator.run(US, "update account set balance = balance")
        with pytest.raises(NotCommitted, match="end at different entries"):
            restore(operator.primaries, timeout=2)
    assert not operator.zookeeper.exists("/restored")


def test_a_path_that_lacks_the_next_number_does_not_pass_for_restored(operator):
    [(last,)] = operator.run(US, "select max(zk_id) from chain")
    Sequencer(operator.zookeeper, "/ahead").skip(last + 1)
    with pytest.raises(SetupError, match="Use a new path"):
        restore_zookeeper(operator.primaries, operator.zookeeper, "/ahead")


def test_a_procedure_keeps_its_time_out_while_a_primary_does_not_answer(operator, stack):
    primaries = {node_id: stack.enter_context(operator.connect(node_id)) for node_id in (US, EU, AP)}
    with operator.connect(US) as blocker, blocker.transaction():
        blocker.execute("lock table chain")
        with pytest.raises(NotCommitted, match=f"{US}: the connection ended or timed out"):
            restore_zookeeper(primaries, operator.zookeeper, "/restored", timeout=0.5)


def test_the_calls_of_the_operators_page_work_as_shown(operator, capsys):
    operator.run(US, "select")
    sequencer = Sequencer(operator.zookeeper, "/shop/order")
    names = vars(operator) | {"sequencer": sequencer, "writer": Writer(sequencer, EU, operator.connect)}
    everywhere(operator, "select")
    until("all have every entry", lambda: {end(db) for db in operator.primaries.values()} == {sequencer.last()})
    for code in recipes.of_operations():
        exec(code, names)  # noqa: S102 (the manual's own text)
    assert capsys.readouterr().out.startswith("no transaction waits")
    assert sequencer.owner(sequencer.last()) is None


def test_a_repair_in_one_region_stays_there_and_later_writes_of_its_connection_replicate(operator):
    def regions_with_the_row():
        everywhere(operator, "select")
        row = "select from account where id = 77"
        return [node_id for node_id, db in operator.primaries.items() if db.execute(row).rowcount]

    eu, insert = operator.primaries[EU], "insert into account (id, balance) values (77, 100 % 7)"
    with pytest.raises(psycopg.errors.DivisionByZero):
        only_here(eu, f"{insert}; select 1 / 0")
    with pytest.raises(psycopg.errors.QueryCanceled):
        only_here(eu, f"{insert}; select pg_sleep(60)", timeout=0.1)
    with eu.transaction(), pytest.raises(SetupError, match="in a transaction"):  # it would commit without the origin
        only_here(eu, insert)
    assert only_here(eu, insert) == 1
    assert regions_with_the_row() == [EU]
    assert only_here(eu, "delete from account where id = 77") == 1
    eu.execute(insert)
    assert regions_with_the_row() == [US, EU, AP]
    assert is_unchanged(operator)


def test_a_repair_that_loses_its_connection_may_have_committed(expendable):
    with pytest.raises(MaybeCommitted, match="Look at the rows"):
        only_here(expendable, "select pg_terminate_backend(pg_backend_pid())")


def test_skip_uses_up_exactly_the_missing_numbers_although_a_reply_is_lost(operator, monkeypatch):
    sequencer = Sequencer(operator.zookeeper, "/skipped")

    def lose_the_reply(batch):
        monkeypatch.undo()
        batch.commit()
        raise ConnectionLoss

    monkeypatch.setattr(TransactionRequest, "commit_async", lose_the_reply)
    sequencer.skip(700)
    assert sequencer.last() == 700
    sequencer.skip(2_500)
    sequencer.skip(5)
    assert sequencer.take(US) == 2_501


def test_the_procedure_repairs_a_link_that_a_stray_row_has_stopped_and_nothing_is_lost(operator, servers):
    us, eu, _ = operator.primaries.values()
    link = f"from_{servers.ports['5502']}_to_{servers.ports['5501']}"

    def has_the_row(node_id):
        return operator.primaries[node_id].execute("select from account where id = 2").rowcount == 1

    us.execute(f"alter subscription {link} disable")
    worker = f"select from pg_stat_subscription where subname = '{link}' and pid > 0"
    until("the link is held", lambda: not us.execute(worker).rowcount)
    eu.execute("insert into account (id, balance) values (2, 0)")
    until("the stray row has reached ap-south", lambda: has_the_row(AP))
    with pytest.raises(MaybeCommitted):  # no other region can apply it
        operator.run(US, "insert into account (id, balance) values (2, 50)", timeout=3)
    us.execute(f"alter subscription {link} enable")
    with pytest.raises(NotCommitted, match="in time"):  # on a busy machine, the time may end in any of its waits
        operator.run(EU, "select 1", timeout=2)
    log = servers.project / f"{servers.ports['5501']}.log"
    until("us-east has met the stray row", lambda: "finished at" in log.read_text(), 60)
    problems = check_setup(operator.primaries, timeout=3).problems
    assert {each.node for each in problems if "insert_exists" in each.what} == {US, EU, AP}
    lsn = re.findall(r"finished at (\S+)", log.read_text())[-1]
    operator.keep_the_writers_row(operator.primaries, link, lsn)
    for node_id in (EU, US, AP):
        assert operator.run(node_id, "select balance from account where id = 2") == [(50,)]


@pytest.mark.parametrize("page", ["README.md", "docs/lab/database.md"])
def test_the_example_with_the_labs_servers_prints_what_the_page_says(cluster, page):
    code, said = re.search(r"```python\n(.*?)```\s+```text\n(.*?)```", (ROOT / page).read_text(), re.DOTALL).groups()
    environment = {**os.environ, "PGHC_DIR": str(cluster.directory), "PGHC_BACKEND": "embedded"}
    done = subprocess.run([sys.executable, "-c", code], env=environment, capture_output=True, text=True, timeout=200)
    assert done.stdout == said, done.stderr
