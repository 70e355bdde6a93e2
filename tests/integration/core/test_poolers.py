"""Behind a real PgBouncer, the package refuses before it sets anything, unless the caller declares session mode."""

import os
import shutil
import subprocess
from functools import partial

import psycopg
import pytest

from pghc.core import (
    BatchWriter,
    Sequencer,
    SessionPooled,
    SetupError,
    Writer,
    approve_setup,
    change_schema,
    check_setup,
    forget_numbers,
    only_here,
    restore_zookeeper,
    trim_chain,
)
from tests.helpers.clusters import free_ports
from tests.helpers.own_servers import EU, US, everywhere, is_unchanged, listens
from tests.helpers.waiting import until

PGBOUNCER = shutil.which("pgbouncer", path=f"{os.environ['PATH']}:/usr/sbin")
pytestmark = pytest.mark.skipif(not PGBOUNCER, reason="scripts/install/pgbouncer.sh installs PgBouncer")

SESSION = """select pg_backend_pid(), current_setting('application_name'),
                    array(select name from pg_settings where source = 'session' order by 1),
                    array(select objid from pg_locks where locktype = 'advisory')"""


@pytest.fixture
def pooler(operator, servers, stack, closed_afterwards):
    """Starts PgBouncer before all primaries, and gives a ``connect`` for it."""

    def start(mode, size, kind=psycopg.Connection):
        [port], password = free_ports(1), servers.login["PGPASSWORD"]
        databases = [
            f"{name} = host=127.0.0.1 port={db.info.port} dbname=postgres" for name, db in operator.primaries.items()
        ]
        settings = [f"listen_port = {port}", f"pool_mode = {mode}", f"default_pool_size = {size}"]
        settings += ["listen_addr = 127.0.0.1", "unix_socket_dir =", "auth_type = scram-sha-256", "auth_file = users"]
        (servers.project / "pooler.ini").write_text("\n".join(["[databases]", *databases, "[pgbouncer]", *settings]))
        (servers.project / "users").write_text(f'"postgres" "{password}"\n')
        user = {} if servers.tools.uid is None else {"user": servers.tools.uid}
        process = subprocess.Popen([PGBOUNCER, "--quiet", "pooler.ini"], cwd=servers.project, **user)
        stack.callback(stack.enter_context(process).kill)
        until("PgBouncer listens", lambda: listens(port), 60)
        login = {"host": "127.0.0.1", "port": port, "user": "postgres", "password": password, "autocommit": True}
        return lambda node_id: kind.connect(**login, dbname=node_id)

    return start


@pytest.mark.parametrize("mode", ["transaction", "session"])
def test_the_writers_and_the_procedures_refuse_a_pooler_and_leave_its_session_untouched(operator, pooler, mode):
    def session():
        with connect(US) as db:
            return db.execute(SESSION).fetchone()

    def write(kind):
        with kind(sequencer, US, connect).transaction():
            pass

    def call(function, *arguments):
        with connect(US) as db:
            return function(operator.primaries | {US: db}, *arguments)

    connect, sequencer = (
        pooler(mode, size=1 if mode == "transaction" else 2),
        Sequencer(operator.zookeeper, "/shop/order"),
    )
    before, taken = session(), sequencer.last(sync=True)
    for attempt in (
        partial(write, Writer),
        partial(write, BatchWriter),
        partial(call, approve_setup),
        partial(call, change_schema, "alter table account add added int"),
        partial(call, forget_numbers, sequencer),
        partial(call, trim_chain, Writer(sequencer, EU, operator.connect)),
        partial(call, restore_zookeeper, operator.zookeeper, "/restored"),
        partial(call, lambda primaries: only_here(primaries[US], "select")),
    ):
        with pytest.raises(SetupError, match=r"leads to a pooler.*SessionPooled"):
            attempt()
        assert session()[1:] == before[1:]
    assert [(each.node, each.kind) for each in call(check_setup).problems] == [(US, "pooler")]
    assert sequencer.last(sync=True) == taken
    assert is_unchanged(operator)


def test_a_pooler_that_is_declared_to_be_in_session_mode_serves_all(operator, pooler, stack):
    connect = pooler("session", size=5, kind=SessionPooled)
    primaries = {node_id: stack.enter_context(connect(node_id)) for node_id in operator.primaries}
    assert change_schema(primaries, "create table visit (id int primary key)")
    for key, kind in enumerate([Writer, BatchWriter, Writer]):
        writer = kind(Sequencer(operator.zookeeper, "/shop/order"), US, connect)
        for step in (0, 10):
            with writer.transaction() as db:
                db.execute("insert into visit values (%s)", [key + step])
    assert everywhere(operator, "select count(*) from visit") == [(6,)]
    with connect(US) as later:
        assert later.execute("show default_transaction_read_only").fetchone() == ("off",)
