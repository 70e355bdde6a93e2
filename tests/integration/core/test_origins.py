"""No commit of a writer stays in one region because an earlier client of a pooler has left its replication origin."""

import re
import time

import pytest

from pghc.core import BatchWriter, Sequencer, SetupError, Writer, change_schema, check_setup, only_here, operations
from pghc.core.connections import connected
from pghc.core.setup import change
from tests.helpers import ROOT
from tests.helpers.own_servers import EU, US, is_unchanged

[GRANT] = re.findall(r"(?ms)^```sql\n(.*?)^```", (ROOT / "docs/core/operations.md").read_text())


@pytest.fixture
def pooled(operator, servers):
    """A connection to us-east of a role that has the manual's grant. The role "clerk" may only write."""
    us = operator.primaries[US]
    us.execute(f"""create role clerk; grant all on chain, account to clerk;
                   create role migrator login password '{servers.login["PGPASSWORD"]}' in role clerk; {GRANT}""")
    with operator.connect(US, user="migrator", dbname="postgres") as db:
        yield db
    us.execute("select pg_terminate_backend(pid, 60000) from pg_stat_activity where usename = 'migrator'")
    us.execute("drop owned by migrator, clerk; drop role migrator, clerk")
    us.execute("select pg_replication_origin_drop(roname) from pg_replication_origin where roname !~ '^pg_'")


class Killed(Exception):
    pass


def die(*_):
    raise Killed


def kill_change_schema(db, operator):
    with pytest.MonkeyPatch.context() as patch:

        def die_silently(_):
            patch.setattr(change.ChangeTarget, "run", die)
            die()

        patch.setattr(change, "_last_entries", die_silently)
        with pytest.raises(Killed):
            change_schema({US: db}, "select", partial=True)
    db.execute("discard all")  # as PgBouncer does for the next client


def kill_only_here(db, operator):
    with pytest.MonkeyPatch.context() as patch:

        def die_silently(*_, **__):
            patch.setattr(change.ChangeTarget, "run", die)
            die()

        patch.setattr(operations, "query", die_silently)
        with pytest.raises(Killed):
            only_here(db, "select")
    db.execute("discard all")


def kill_another_tool(db, operator):
    db.execute("select pg_replication_origin_create('other'), pg_replication_origin_session_setup('other')")


def write(operator, db):
    """Commit on ``db``, and see the row in another region."""
    key = db.info.backend_pid
    with Writer(Sequencer(operator.zookeeper, "/shop/order"), US, operator.connect).transaction(db):
        db.execute("insert into account values (%s, 7)", [key])
    assert operator.run(EU, f"select balance from account where id = {key}", timeout=30) == [(7,)]


def left_origins(operator):
    return [problem for problem in check_setup(operator.primaries).problems if problem.kind == "origin"]


@pytest.mark.parametrize(
    ("kill", "role"),
    [
        (kill_change_schema, "clerk"),
        (kill_only_here, "clerk"),
        (kill_another_tool, "migrator"),
        (kill_another_tool, "clerk"),
    ],
)
def test_a_writer_resets_the_origin(pooled, operator, kill, role, caplog):
    kill(pooled, operator)
    pooled.execute(f"set role {role}")
    write(operator, pooled)
    assert "has left a replication origin" in caplog.text


def test_a_batch_writer_resets_the_origin(pooled, operator):
    kill_change_schema(pooled, operator)
    pooled.execute("set role clerk")
    sequencer, first = Sequencer(operator.zookeeper, "/shop/order"), [pooled]
    with (
        BatchWriter(sequencer, US, lambda name: first.pop() if first else operator.connect(name)) as writer,
        writer.transaction() as db,
    ):
        db.execute("insert into account values (-1, 7)")
    assert operator.run(EU, "select balance from account where id = -1", timeout=30) == [(7,)]


def test_a_writer_keeps_its_role_after_the_reset(pooled, operator):
    kill_only_here(pooled, operator)
    pooled.execute("set role clerk")
    with connected(lambda _: pooled, US, time.monotonic() + 60) as db:
        assert db.execute("select current_user").fetchone() == ("clerk",)


def test_a_writer_accepts_a_session_that_another_one_has_reset(pooled, operator):
    kill_only_here(pooled, operator)
    pooled.execute("select pg_replication_origin_session_reset(); set role clerk")
    write(operator, pooled)


def test_a_writer_that_may_not_reset_the_origin_refuses_only_that_session(pooled, operator):
    kill_change_schema(pooled, operator)
    operator.primaries[US].execute("drop owned by migrator")  # its grants
    with pytest.raises(SetupError, match=r"us-east: .* replication origin.* Nothing was committed"):
        write(operator, pooled)
    write(operator, operator.connect(US, user="migrator", dbname="postgres"))


@pytest.mark.parametrize("on_that_session", [True, False])
def test_the_check_reports_and_repairs_a_leftover(pooled, operator, on_that_session):
    kill_change_schema(pooled, operator)
    [problem] = left_origins(operator)
    db = pooled if on_that_session else operator.primaries[problem.node]
    for statement in problem.repair:
        db.execute(statement)
    assert is_unchanged(operator)


def test_a_running_change_is_no_leftover(operator, monkeypatch):
    found = []
    monkeypatch.setattr(change, "_check_equal", lambda _: found.append(left_origins(operator)))
    with operator.connect(US) as db:
        change_schema({US: db}, "select", partial=True)
    assert found == [[]]


def test_the_next_change_removes_the_origin_of_an_ended_session(pooled, operator):
    kill_change_schema(pooled, operator)
    operator.primaries[US].execute("select pg_terminate_backend(%s, 60000)", [pooled.info.backend_pid])
    assert not left_origins(operator)
    assert change_schema(operator.primaries, "select")
    assert is_unchanged(operator)


def test_the_next_change_works_on_that_session_without_a_superuser(pooled, operator):
    kill_change_schema(pooled, operator)
    change_schema({US: pooled}, "select", partial=True)
    assert is_unchanged(operator)


@pytest.mark.parametrize("lacking", ["create", "session_setup"])
def test_a_change_without_the_rights_names_the_grant(pooled, operator, lacking):
    operator.primaries[US].execute(f"revoke all on function pg_replication_origin_{lacking} from migrator")
    with pytest.raises(SetupError, match="grant this role EXECUTE") as raised:
        change_schema({US: pooled}, "select", partial=True)
    assert set(re.findall(r"pg_\w+", str(raised.value))) == set(re.findall(r"pg_\w+", GRANT))
    assert is_unchanged(operator)
