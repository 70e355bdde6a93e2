"""pghc.core keeps its timeouts with a stock kazoo client, and refuses the surroundings that it cannot work in."""

import asyncio
import multiprocessing
import os
import struct
import subprocess
import zlib
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from uuid import uuid4

import psycopg
import pytest
from kazoo.client import KazooClient
from kazoo.protocol.serialization import Sync
from psycopg.types.string import TextLoader

from pghc.cluster.faults.injection import Faults
from pghc.core import Sequencer, SetupError, restore_zookeeper
from pghc.host.programs.servers import find_tools
from pghc.lab.database import Database
from tests.helpers import ROOT, recipes
from tests.helpers.clusters import free_ports
from tests.helpers.waiting import until

US, EU, AP = "us-east", "eu-west", "ap-south"
[KEYS] = recipes.under("Generated keys")
MANUAL = {"connection_retry": {"max_tries": -1, "max_delay": 1}}


@pytest.fixture(scope="module")
def shared(running_cluster, left_healed):
    running_cluster.up()
    with Database(running_cluster, "create table ticket (id serial primary key, home text not null)") as db:
        for number, region in enumerate(db.regions, 1):
            db[region].execute(KEYS.replace("with 1", f"with {number}"))
        db.alter("")
        yield db
        running_cluster.up()


@pytest.fixture
def db(shared, cluster):
    return shared


def started(stack, **options):
    client = KazooClient(**options)
    client.start(60)
    stack.callback(client.close)
    stack.callback(client.stop)
    return client


def homes(db, like):
    """What an ordered read in another region sees."""
    with db.writer(AP).transaction() as connection:
        return sorted(home for (home,) in connection.execute("select home from ticket where home like %s", [like]))


@pytest.fixture
def chrooted(db):
    """A client whose chroot does not exist, nor does its parent, and that chroot as the database's client sees it."""
    options, below = db.zookeeper_options(US), f"/{uuid4()}/shop"
    with ExitStack() as stack:
        with pytest.warns(UserWarning, match="chroot"):
            client = started(stack, **options | {"hosts": options["hosts"] + below})
        yield client, below


def test_a_missing_chroot_is_named_and_works_once_it_is_created(db, chrooted):
    client, below = chrooted
    primaries = {region: db[region] for region in db.regions}
    for call in (partial(Sequencer, client), partial(restore_zookeeper, primaries, client)):
        for path in ("/", "/order", "/a/order"):
            with pytest.raises(SetupError, match=r"the client's chroot\. Nothing was created"):
                call(path)
    db.zookeeper(US).ensure_path(below)
    assert Sequencer(client, "/order").take(US) == 1


def test_the_lab_gives_writers_the_client_of_the_manual(db):
    page = (ROOT / "docs/core/index.md").read_text()
    assert f"connection_retry={MANUAL['connection_retry']}".replace("'", '"') in page
    assert type(db.writer(US).sequencer.zookeeper) is KazooClient


# ZooKeeper fails


def zookeeper_answers(cluster):
    return any(node.accessible for node in cluster.status().nodes if node.role == "zookeeper")


def test_every_call_keeps_its_time_out_while_zookeeper_is_down(db, cluster, stack):
    sequencer = Sequencer(started(stack, **db.zookeeper_options(US)), "/down")

    def fail(_):
        with pytest.raises(TimeoutError):
            sequencer.last(0.02)

    with Faults(cluster).kill(f"{US}-zookeeper"), Faults(cluster).kill(f"{EU}-zookeeper"):
        # The last server answers reads until it misses the others, and the client may have moved there
        until("the last server has noticed", lambda: not zookeeper_answers(cluster), 60)
        until("the client has noticed", lambda: not sequencer.zookeeper.connected, 60)
        with ThreadPoolExecutor(10) as pool:
            list(pool.map(fail, range(1000), timeout=60))  # kazoo blocks after about 280 requests
        assert len(sequencer.zookeeper._queue) < 10
    assert sequencer.take(US, 90) == 1


def test_a_busy_client_leaves_a_frozen_server(db, cluster, stack):
    sequencer = Sequencer(started(stack, **db.zookeeper_options(US) | MANUAL), "/frozen")

    def answers():
        try:
            return sequencer.last(0.2) == 0
        except TimeoutError:
            return False

    with Faults(cluster).pause(f"{US}-zookeeper"):
        until("another server answers", answers, 60)


@pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")
def test_a_client_whose_thread_has_ended_after_an_answer_out_of_order_is_restarted(db, stack):
    client = started(stack, **db.zookeeper_options(US) | MANUAL)
    sequencer = Sequencer(client, "/out-of-order")
    client._pending.append((Sync("/"), client.handler.async_result(), 1_000_000))  # the server drops this answer
    client.exists_async("/")
    until("kazoo gives up", lambda: not client.connected)
    assert sequencer.take(US, 60) == 1
    client.stop()
    with pytest.raises(TimeoutError):
        sequencer.last(0.2)


def snapshot(numbers):
    """ZooKeeper's data after each path has given out and forgotten that many numbers."""

    def text(value):
        return struct.pack(">i", len(value)) + value.encode()

    data = b"ZKSN" + struct.pack(">iqii", 2, -1, 0, 0)
    for path, created in ({"": 0, "/zookeeper": 0, "/zookeeper/quota": 0} | numbers).items():
        data += text(path) + text("") + struct.pack(">qqqqqiiiqq", -1, 1, 1, 0, 0, 0, created, 0, 0, 1)
    data += text("/")
    return data + struct.pack(">q", zlib.adler32(data)) + text("/")


def test_a_path_has_all_the_numbers_that_the_manual_promises_and_then_refuses(tmp_path, stack):
    tools = find_tools(print)
    [port] = free_ports(1)
    (tmp_path / "version-2").mkdir()
    (tmp_path / "version-2/snapshot.1").write_bytes(
        snapshot({"/half": 2**30 - 1, "/end": 2**31 - 2, "/batch": 2**31 - 3})
    )
    (tmp_path / "zoo.cfg").write_text(
        f"dataDir={tmp_path}\nclientPortAddress=127.0.0.1\nclientPort={port}\nadmin.enableServer=false"
    )
    java = [tools.java, "-Xmx128m", "-cp", os.pathsep.join(map(str, tools.classpath))]
    server = subprocess.Popen([*java, "org.apache.zookeeper.server.ZooKeeperServerMain", "zoo.cfg"], cwd=tmp_path)
    stack.callback(stack.enter_context(server).kill)
    client = started(stack, hosts=f"127.0.0.1:{port}", **MANUAL)
    half, end = Sequencer(client, "/half"), Sequencer(client, "/end")
    assert [half.take(US), half.take(US), half.last()] == [2**30, 2**30 + 1, 2**30 + 1]
    assert [end.take(US), end.last()] == [2_147_483_647, 2_147_483_647]
    for _ in range(3):
        with pytest.raises(SetupError, match="no number left"):
            end.take(US)
    batch, numbers = Sequencer(client, "/batch"), []
    with pytest.raises(SetupError, match="no number left"):  # noqa: PT012
        for _ in range(3):
            numbers += batch.take_consecutive(US, 5, 10)
    assert numbers == [2_147_483_646, 2_147_483_647]


# Surroundings


@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
def test_a_client_that_was_inherited_by_a_fork_is_refused_at_once(db, writer_class):
    writer = db.writer(US, timeout=600)
    with writer.transaction():
        pass

    def child():
        with pytest.raises(SetupError, match="after the fork"), writer.transaction():
            pass
        with pytest.raises(SetupError, match="after the fork"):
            Sequencer(writer.sequencer.zookeeper, writer.sequencer.path, 600)

    process = multiprocessing.get_context("fork").Process(target=child)
    process.start()
    process.join(60)
    process.kill()
    assert process.exitcode == 0


def test_a_second_task_of_one_event_loop_is_refused_and_run_works(db, writer_class):
    writer, home = db.writer(US), writer_class.__name__

    def sell(connection):
        connection.execute("insert into ticket (home) values (%s)", [home])

    async def holder():
        with writer.transaction():
            await asyncio.sleep(0)

    async def main():
        _, second = await asyncio.gather(holder(), holder(), return_exceptions=True)
        await asyncio.gather(writer.run(sell), writer.run(sell))
        return second

    assert "await writer.run" in str(asyncio.run(main()))
    assert homes(db, home) == [home] * 2


def test_run_returns_the_result_of_a_function_once_it_has_committed(db, writer_class):
    def sell(connection):
        return connection.execute("insert into ticket (home) values ('awaited') returning id").fetchone()

    key = asyncio.run(db.writer(US).run(sell))
    assert db[US].execute("select home from ticket where id = %s", key).fetchall() == [("awaited",)]


def test_run_refuses_an_async_function(db, writer_class):
    async def sell(connection):
        connection.execute("insert into ticket (home) values ('never')")

    with pytest.raises(SetupError, match="has not run yet"):
        asyncio.run(db.writer(US).run(sell))


def test_the_adapters_of_a_block_reach_neither_the_writer_nor_the_next_block(db, writer_class):
    writer = db.writer(US)
    with writer.transaction() as connection:
        for name in ("int4", "bool"):
            connection.adapters.register_loader(name, TextLoader)
        connection.execute("insert into ticket (home) values ('adapted')")
        assert connection.execute("select 1, false").fetchone() == ("1", "f")
    with writer.transaction() as connection:
        assert connection.execute("select 1, false").fetchone() == (1, False)


def test_a_connection_in_a_transaction_is_refused(db, writer_class):
    with psycopg.connect(**db.conninfo(US)) as connection:
        connection.execute("select 1")
        with pytest.raises(SetupError, match="no open transaction"), db.writer(US).transaction(connection):
            pass
