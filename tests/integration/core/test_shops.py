"""The route of examples/service works as the pages' files, served by uvicorn in three regions."""

import os
import re
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from uuid import uuid4

import httpx
import pytest
from psycopg.conninfo import make_conninfo

from pghc.core import Sequencer
from pghc.lab.database import Database
from tests.helpers import ROOT, recipes
from tests.helpers.waiting import until

US, EU, AP = "us-east", "eu-west", "ap-south"
SCHEMA = """
create table account (id int primary key, balance int check (balance >= 0));
create table purchase (id uuid primary key, account_id int references account initially deferred, price int)"""
SHOP, *_ = recipes.under("FastAPI")
ROUTES, TEST = re.findall(r"(?ms)^```python\n(.*?)^```", (ROOT / "examples/service/README.md").read_text())

#: What the page leaves to the reader.
CONNECT = """
import psycopg
def connect(node_id):
    return psycopg.connect({addresses!r}[node_id])
"""
#: A synchronous route that tells how many threads wait in the writer. It needs one of the framework's threads.
WAITING = "sum(thread.name == 'pghc caller' for thread in threading.enumerate())"
MAIN = f"import threading\nfrom routes import app\napp.get('/waiting')(lambda: {WAITING})\n"


@pytest.fixture(scope="module")
def db(running_cluster, left_healed):
    running_cluster.up()
    with Database(running_cluster, SCHEMA) as db:
        yield db


class Project:
    """The page's files in one region."""

    def __init__(self, folder, db, region):
        self.folder = folder
        self.environment = os.environ | {"NODE_ID": region}
        addresses = {name: make_conninfo(**db.conninfo(name, client_in=region)) for name in db.regions}
        connect = CONNECT.format(addresses=addresses)
        files = {"shop.py": connect + SHOP, "routes.py": ROUTES, "main.py": MAIN, "test_shop.py": TEST}
        for name, text in files.items():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_text(text.replace('"127.0.0.1:2181"', zookeeper_arguments(db, region)))
        (folder / "pghc_core").symlink_to(ROOT / "pghc/core")

    def serve(self, stack):
        """The server's address. It accepts requests at once, and answers them when it has started."""
        with socket.create_server(("127.0.0.1", 0), backlog=256) as listener:
            command = [sys.executable, "-m", "uvicorn", "main:app", "--no-access-log", "--fd", str(listener.fileno())]
            server = subprocess.Popen(command, cwd=self.folder, env=self.environment, pass_fds=[listener.fileno()])
            stack.callback(stack.enter_context(server).kill)
            return f"http://127.0.0.1:{listener.getsockname()[1]}"


def zookeeper_arguments(db, region):
    options = db.zookeeper_options(region)
    return f"{options['hosts']!r}, auth_data={options['auth_data']!r}, randomize_hosts=False"


def in_order(db, region, statements):
    """Run them on the chain's path of the page."""
    writer = replace(db.writer(region), sequencer=Sequencer(db.zookeeper(region), "/shop/order"))
    with writer.transaction() as connection:
        connection.execute(statements)


def test_a_shop_in_three_regions_keeps_every_purchase_and_serves_others_during_a_stall(db, tmp_path, stack):
    def buy(region, purchase, price=10, account=1):
        url = f"{servers[region]}/accounts/{account}/purchases/{purchase}"
        return client.post(url, params={"price": price})

    servers = {region: Project(tmp_path / region, db, region).serve(stack) for region in db.regions}
    client = stack.enter_context(httpx.Client(timeout=120, trust_env=False))
    pool = stack.enter_context(ThreadPoolExecutor(60))
    in_order(db, EU, "delete from purchase; delete from account; insert into account values (1, 500)")

    purchases = [uuid4() for _ in range(60)]
    answers = list(pool.map(buy, [US, EU, AP] * 20, purchases))
    assert sorted(answer.status_code for answer in answers) == [200] * 50 + [402] * 10
    paid = {
        purchase: each.json()["balance"] for purchase, each in zip(purchases, answers, strict=True) if each.is_success
    }
    assert sorted(paid.values()) == list(range(0, 500, 10))
    db.settle()
    for region in db.regions:
        assert {purchase for (purchase,) in db[region].execute("select id from purchase")} == set(paid)
        assert db[region].execute("select balance from account").fetchall() == [(0,)]
    assert buy(EU, next(iter(paid))).status_code == 409
    assert buy(EU, uuid4(), account=2).status_code == 404
    assert buy(EU, uuid4(), price=-1).status_code == 422

    with db.hold(US, EU):  # so eu-west lacks an acknowledged deposit, and its writer waits
        in_order(db, US, "update account set balance = balance + 450")
        waiting = [pool.submit(buy, EU, uuid4()) for _ in range(45)]
        until("all requests wait", lambda: client.get(f"{servers[EU]}/waiting").json() == 45, 60)
    assert [answer.result().status_code for answer in waiting] == [200] * 45
    assert db[EU].execute("select balance from account").fetchall() == [(0,)]


def test_the_test_of_the_route_passes_on_one_ordinary_database(db, tmp_path, stack):
    admin = stack.enter_context(db.connect(EU, admin=True))
    admin.execute("create database route_test")
    stack.callback(admin.execute, "drop database route_test with (force)")
    url = make_conninfo(**db.conninfo(EU, admin=True) | {"dbname": "route_test"})
    environment = Project(tmp_path, db, EU).environment | {"DATABASE_URL": url}
    program = [sys.executable, "-c", "import test_shop; test_shop.test_a_purchase_lowers_the_balance()"]
    done = subprocess.run(program, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=200)
    assert done.returncode == 0, done.stderr
