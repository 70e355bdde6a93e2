"""pghc.core continues a chain whose tables an earlier version has installed and filled."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from pghc.core import install, verify
from pghc.lab.database import Database
from tests.helpers import ROOT
from tests.helpers.release import RELEASED, VERSION_0_7, environment

ACCOUNT = """
create table account (id int primary key, balance int check (balance >= 0));
insert into account values (1, 1000);
"""


def shop(tree, db):
    """The balance after ``shop.py`` has run with the package in ``tree``."""
    zookeeper = db.zookeeper_options("us-east")
    given = {
        "primaries": {region: db.conninfo(region) for region in db.regions},
        "hosts": zookeeper["hosts"],
        "auth_data": zookeeper["auth_data"],
    }
    command = [sys.executable, "-P", str(Path(__file__).with_name("shop.py"))]
    options = {"env": environment(tree), "input": json.dumps(given), "timeout": 240}
    done = subprocess.run(command, **options, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return int(done.stdout)


@pytest.mark.parametrize("release", [RELEASED, VERSION_0_7, "997a494"], ids=["with a note", "with ids", "without ids"])
def test_the_chain_goes_on_before_and_after_the_tables_are_installed_again(cluster, files_of, release):
    released = files_of(release)
    with Database(cluster, (released / "pghc/core/schema.sql").read_text() + ACCOUNT) as db:
        assert shop(released, db) == 970
        assert shop(ROOT, db) == 940
        for region in db.regions:
            install(db[region])  # a program may call it at every start
        assert shop(ROOT, db) == 910
        assert db.settle(120)
        assert db.differences() == []
        assert verify(*(db[region] for region in db.regions))
