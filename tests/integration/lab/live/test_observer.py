"""The observer's events for a chain that the lab's writers did not write."""

import json
import os
import re
import subprocess
import sys
from contextlib import contextmanager
from dataclasses import replace
from unittest.mock import patch

from kazoo.security import OPEN_ACL_UNSAFE

from pghc.app.audit import audit_regions
from pghc.cluster.connections import connected, zookeeper
from pghc.core.chain import extend
from pghc.lab.live.events import Stream
from pghc.lab.live.observer import Observer
from tests.helpers import ROOT
from tests.helpers.clusters import begun
from tests.helpers.waiting import until


class Told:
    def __init__(self, cluster, stream):
        self.stream = stream
        self.databases = [name for region in cluster.topology.regions for name in region.databases]

    def events(self, kind):
        return [event for event in json.loads(b"[" + self.stream.since(0)[1] + b"]") if event["k"] == kind]

    def marks_are(self, complete, greatest):
        """Whether every primary and replica has this much of the newest chain."""
        chain = max((event["c"] for event in self.events("chain")), default=None)
        marks = {event["v"]: (event["c"], event["w"], event["m"]) for event in self.events("at")}
        return marks == dict.fromkeys(self.databases, (chain, complete, greatest))

    def verdict_is(self, valid, number):
        return [(event["v"], event["n"]) for event in self.events("verdict")][-1:] == [(valid, number)]

    def states(self, server):
        return [event["s"] for event in self.events("up") if event["v"] == server]


@contextmanager
def watched(cluster):
    with Observer(cluster, stream := Stream()):
        yield Told(cluster, stream)


def insert(view, rows):
    with connected(view, view.primary()) as db, db.cursor().copy("copy chain from stdin") as copy:
        for row in rows:
            copy.write_row(row)


def chain_of(length, region="us-east", after=None):
    return list(extend(after, [f"{region}-primary"] * length))


def test_the_manuals_sample_writer_fills_an_abandoned_number_and_the_page_follows_it_and_the_next_chain(
    cluster, views, tmp_path
):
    page = (ROOT / "examples/writer/README.md").read_text()
    (sample := tmp_path / "writer.py").write_text(re.search(r"```python\n(.*?)```", page, re.DOTALL)[1])
    path = f"/sample-{os.urandom(4).hex()}"
    with zookeeper(views["eu-west"]) as client:  # as after a lost reply: the number is taken, and no writer knows it
        client.create(f"{path}/n-", b"eu-west-primary", sequence=True, makepath=True, acl=OPEN_ACL_UNSAFE)
    script = f'eval "$("$0" -m pghc env "$1")" && exec "$0" "$2" {path} 4'
    environment = os.environ | {"PGHC_DIR": str(cluster.directory)}
    with watched(cluster) as told:
        writers = [
            subprocess.Popen(["sh", "-c", script, sys.executable, name, sample], env=environment) for name in views
        ]
        try:
            assert [writer.wait(200) for writer in writers] == [0, 0, 0]
        finally:
            for writer in writers:
                writer.kill()
        with zookeeper(views["eu-west"]) as client:
            client.sync(path)
            taken = len(client.get_children(path))
        assert taken >= 13
        until("every server has every number", lambda: told.marks_are(taken, taken))
        until("the page calls the chain valid", lambda: told.verdict_is(True, taken))
        verdict, _ = audit_regions(views, None)
        assert verdict.valid
        begun(cluster)
        until("the page shows an empty chain", lambda: told.marks_are(0, 0) and told.verdict_is(None, 0))


def test_entries_behind_a_gap_are_all_reported_and_a_wrong_hash_is_found_when_the_gap_closes(cluster, views):
    rows = chain_of(700)
    rows[649] = rows[649]._replace(hash="wrong")

    def reported():
        return {(event["r"], event["n"]) for event in told.events("row")}

    with watched(cluster) as told:
        until("the empty chain is seen", lambda: told.marks_are(0, 0))
        insert(views["us-east"], [*rows[:3], rows[-1]])
        until("the gap is seen", lambda: told.marks_are(3, 700) and told.verdict_is(True, 3))
        insert(views["us-east"], rows[4:-1])  # this changes neither the gap nor the greatest entry
        until("no entry is left on its way", lambda: len(reported()) == 3 * 699)
        insert(views["eu-west"], rows[3:4])
        until("the wrong hash is found", lambda: told.marks_are(700, 700) and told.verdict_is(False, 650))


def test_an_entry_that_is_held_back_is_reported_when_it_arrives(cluster, views):
    view, row = views["ap-south"], chain_of(2)[-1]
    with watched(cluster) as told:
        until("the empty chain is seen", lambda: told.marks_are(0, 0))
        with connected(view, view.primary()) as db:
            db.execute("insert into pghc.early select %s, position + 2, %s, %s from pghc.cursor", row)
        until("the gap is seen", lambda: (0, 2) in {(event["w"], event["m"]) for event in told.events("at")})
        until("the entry is reported", lambda: [event["n"] for event in told.events("row")] == [2])


def test_a_page_that_opens_late_finds_a_fork_between_regions_that_are_far_apart(cluster, views):
    common = chain_of(5)
    insert(views["us-east"], common)
    with watched(cluster) as told:
        until("all regions have the first entries", lambda: told.marks_are(5, 5))
    for link in cluster.links():
        cluster.set_link(link.source, link.target, state="cut")
    for name, length in zip(views, (60, 200, 400), strict=True):
        insert(views[name], chain_of(length, name, common[-1]))
    with watched(cluster) as told:
        until("the first fork is found", lambda: told.verdict_is(False, 6))


def test_the_variables_of_libpq_do_not_make_a_healthy_server_unreachable(cluster, views, monkeypatch):
    monkeypatch.setenv("PGTARGETSESSIONATTRS", "read-write")
    with watched(cluster) as told:
        until("every database is read", lambda: told.marks_are(0, 0))
        until("every database runs", lambda: all(told.states(name)[-1] == "running" for name in told.databases))


def test_a_status_from_before_a_kill_does_not_show_the_server_as_running(cluster):
    name = "us-east-replica-1"
    status = cluster.status()
    old = replace(status, nodes=[replace(node, state="running") for node in status.nodes])
    cluster.kill(name)
    with patch.object(cluster, "status", return_value=old) as asked, watched(cluster) as told:
        until("the server is missed", lambda: told.states(name))
        calls = asked.call_count
        until("the old status has been read", lambda: asked.call_count >= calls + 2)
        assert set(told.states(name)) == {"unreachable"}
