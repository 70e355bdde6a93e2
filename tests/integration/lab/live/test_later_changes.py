"""A chain that changes after its verdict is not called valid, and a chain that rests causes no events."""

from unittest.mock import patch

import pytest

from pghc.app.histories.checker import check_history
from pghc.app.histories.history import read_history
from pghc.cluster.connections import connected
from pghc.lab.live import observer
from pghc.lab.live.events import Stream, make
from pghc.lab.live.saved import save
from pghc.lab.runs import runner
from tests.helpers.clusters import begun
from tests.helpers.waiting import until
from tests.integration.lab.live.test_observer import chain_of, insert, watched

#: Each change to a chain of 100 entries, and the first entry that is wrong after it.
CHANGES = {
    "update chain set node_id = 'another' where zk_id = 3": 3,
    "delete from chain where zk_id = 3": 4,
    "delete from chain where zk_id > 90": 91,
    "truncate chain": 1,
    "update chain c set node_id = 'a', hash = md5('100a' || p.hash) from chain p "
    "where c.zk_id = 100 and p.zk_id = 99": 100,
}


def change(view, statement):
    with connected(view, view.primary()) as connection:
        connection.execute("set session_replication_role = replica")
        connection.execute(statement)


@pytest.mark.parametrize(("statement", "wrong"), CHANGES.items())
def test_the_page_finds_a_change_to_entries_that_it_has_called_valid(views, cluster, statement, wrong):
    insert(views["us-east"], chain_of(100))
    with watched(cluster) as told:
        until("the chain is valid", lambda: told.verdict_is(True, 100))
        change(views["eu-west"], statement)
        until("the change is found", lambda: told.verdict_is(False, wrong))


def test_a_short_forked_chain_causes_no_events_while_it_rests(cluster, views):
    for link in cluster.links():
        cluster.set_link(link.source, link.target, state="cut")
    for name, view in views.items():
        insert(view, chain_of(3, name))
    with patch.object(observer, "_read_mark", wraps=observer._read_mark) as read, watched(cluster) as told:
        until("the fork is found", lambda: told.verdict_is(False, 1))
        until("every database has been read often", lambda: read.call_count > 100)
        assert len(told.events("row")) <= 3 * 9


def test_a_file_has_the_worse_verdict_of_the_run_and_of_the_present_chains(cluster, tmp_path):
    run = runner.run(cluster, "causal", seconds=0.5)
    (stream := Stream()).put(make("run", state="done", valid=True, chain=run.chain))

    def saved():
        warning = save(cluster, stream, run.path, path := tmp_path / "saved.jsonl")
        return check_history(read_history(path)), warning

    assert saved() == (run.verdict, "")
    cluster.kill("ap-south-primary")
    verdict, warning = saved()
    assert (verdict.valid, verdict.checked["appends"]) == (None, run.appends)
    assert "ap-south could not be read" in warning
    cluster.up()
    for name in cluster.topology.names:  # the chains alone are still valid
        change(cluster.view(name), "delete from chain where zk_id > 1")
    assert "lost" in saved()[0].counts
    insert(begun(cluster)["us-east"], chain_of(2, "eu-west"))  # before the page has seen the new chain
    verdict, _ = saved()
    assert verdict.valid is not False
    assert not verdict.checked["appends"]
