"""BatchWriter shares a chain with the released Writer. With -s, this prints how long it waits after a fault."""

import importlib
import json
import shutil
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest

from benchmarks.transfers import trial
from pghc.core import BatchWriter, Sequencer, verify
from pghc.lab.database import Database
from tests.helpers import ROOT
from tests.helpers.ordered import catch_up, end, everywhere, one_batch
from tests.helpers.release import VERSION_0_8
from tests.helpers.waiting import until

US, AP = "us-east", "ap-south"


@pytest.fixture(scope="module")
def released_core(files_of, tmp_path_factory):
    folder = tmp_path_factory.mktemp("project")
    shutil.copytree(files_of(VERSION_0_8) / "pghc/core", folder / "released_order")
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(folder)
        return importlib.import_module("released_order")


@pytest.fixture(scope="module")
def db(running_cluster, left_healed):
    running_cluster.up()
    with Database(running_cluster, "create table note (id uuid primary key default gen_random_uuid())") as db:
        yield db
        catch_up(db)
        assert verify(*(db[region] for region in db.regions))


@pytest.fixture
def released_write(db, cluster, released_core):
    """Runs a statement with the released writer in us-east, and returns its number."""

    def write(statement="select", **limits):
        sequencer = released_core.Sequencer(db.zookeeper(US), "/order")
        writer = released_core.Writer(sequencer, US, partial(db.connect, client_in=US), timeout=120, **limits)
        with writer.transaction() as connection:
            connection.execute(statement)
            return end(connection)

    write("delete from note")
    return write


def test_the_released_writer_does_not_take_a_living_batch_for_dead(db, released_write):
    filling = "select from pg_stat_activity where datname = current_database() and wait_event = 'transactionid'"

    def linger(connection):
        impatient.append(pool.submit(released_write))
        until("the released writer tries to fill this number", lambda: db[AP].execute(filling).rowcount > 0, 50)
        return end(connection)

    impatient, limits = [], {"timeout": 240, "patience": 60, "idle_timeout": 60}
    sequencer = Sequencer(db.zookeeper(AP), "/order")
    with ThreadPoolExecutor() as pool, BatchWriter(sequencer, AP, db.connect, **limits) as writer:
        numbers = [each.result() for each in one_batch(writer, [end, linger, end, end]) + impatient]
    assert numbers == list(range(numbers[0], numbers[0] + 5))


@pytest.mark.parametrize("fault", ["killed", "frozen in a block", "frozen between blocks", "reply lost"])
def test_the_released_writer_fills_a_batch_after_a_fault_without_waiting_for_each_number(db, released_write, fault):
    zookeeper = db.zookeeper_options(AP)
    primaries = {region: db.conninfo(region, client_in=AP) for region in db.regions}
    given = {"primaries": primaries, "hosts": zookeeper["hosts"], "auth_data": zookeeper["auth_data"]}
    command = [sys.executable, "-m", "tests.stored_data.stopping_batch", fault]
    with subprocess.Popen(command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            print(json.dumps(given), file=process.stdin, flush=True)
            assert process.stdout.readline() == "now\n"
            began = time.monotonic()
            released_write()
            waited = time.monotonic() - began
            process.send_signal(signal.SIGCONT)
            process.wait(150)
        finally:
            process.kill()
        acknowledged = 9 if fault == "killed" else int(process.stdout.read())
    print(f"{fault}: us-east has waited for {waited:.1f} s")
    assert waited < 40  # each of 54 numbers would cost the patience, and a connection across the ocean
    assert everywhere(db, "select count(*) from note") == [[(acknowledged,)]] * 3
    assert fault == "killed" or acknowledged >= 62


def test_transfers_of_batches_and_the_released_writer_happen_once_under_random_faults(cluster, files_of):
    done = trial(cluster, seed=2, batches=True, released=files_of(VERSION_0_8))
    assert not done.complaints, done
    assert done.outcomes["acknowledged"], done
