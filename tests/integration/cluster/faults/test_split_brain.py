"""A region has two primaries during a split brain, and one after its end or any repair, which says what is gone."""

from functools import partial
from unittest.mock import Mock

import pytest

from pghc import Lab
from pghc.cli.cluster import rebuild
from pghc.cluster.failover import promotion
from pghc.cluster.faults.injection import Faults
from pghc.cluster.interface import loss_notes
from pghc.cluster.repair import repair
from pghc.errors import BadInput
from pghc.host import quiet
from tests.helpers.split_brain import GONE, check_split_brain, writable
from tests.helpers.waiting import until

US = "us-east"


@pytest.fixture
def lab(cluster):
    lab = Lab(cluster)
    yield lab
    lab.reset()


def test_both_primaries_accept_writes_and_the_end_keeps_only_those_of_the_new_one(lab, capsys):
    check_split_brain(lab, capsys)


def notes_of_repair(backend):
    repair(backend, quiet)
    return loss_notes(backend)


REPAIRS = {
    "pghc up": lambda lab: print(*notes_of_repair(lab.backend)),
    "repair": Lab.repair,
    "reset": Lab.reset,
    "restore": Lab.restore,
    "rebuild": lambda lab: lab.replacing.rebuild(US),
    "a first cell after a repair that printed no note": lambda lab: (
        lab.backend.up(),
        Lab.attach(lab.backend.directory),
    ),
    "a paused second primary": lambda lab: (lab.backend.pause(f"{US}-primary"), lab.repair()),
}


@pytest.mark.parametrize("way", REPAIRS)
def test_every_repair_leaves_one_primary_and_says_once_which_writes_are_gone(lab, cluster, capsys, way):
    with lab.faults.split_brain(US):
        with lab.faults.cut(US, "eu-west"):
            pass
        assert GONE not in capsys.readouterr().out, "the second primary still has its writes"
        REPAIRS[way](lab)
        assert capsys.readouterr().out.count(GONE) == 1
        assert len(writable(lab)) == 1
        assert cluster.status().healthy
    assert GONE not in capsys.readouterr().out


def test_the_repair_after_an_interrupted_one_says_which_writes_are_gone(lab, cluster, monkeypatch, capsys):
    lab.replacing.lose(f"{US}-primary")
    with monkeypatch.context() as patch:
        patch.setattr(promotion, "_settle_begun", Mock(side_effect=KeyboardInterrupt))
        with pytest.raises(KeyboardInterrupt):
            repair(cluster, quiet)
    lab.reset()
    assert capsys.readouterr().out.count(GONE) == 1


def test_a_promotion_that_was_interrupted_before_its_term_has_cost_nothing_also_after_a_clean_one(
    cluster, lab, monkeypatch
):
    cluster.kill(f"{US}-primary")
    with monkeypatch.context() as patch:
        patch.setattr(promotion, "_succeed", Mock(side_effect=KeyboardInterrupt))
        with pytest.raises(KeyboardInterrupt):
            cluster.promote(US)
    assert notes_of_repair(cluster) == []
    cluster.promote(US)
    assert notes_of_repair(cluster) == []


def test_the_promotion_after_a_kill_says_at_once_which_writes_are_missing(lab, cluster, capsys):
    cluster.kill(f"{US}-primary")
    lab.replacing.promote(US)
    assert GONE in capsys.readouterr().out


def test_a_random_fault_that_replaces_a_primary_says_so(lab, caplog):
    run = lab.run("broadcast", clients=1, seconds=8, nemesis=["lose"], seed=4)
    assert [event.targets for event in run.schedule] == [(f"{US}-primary",)]
    assert GONE in caplog.text


def test_the_command_that_rebuilds_the_second_primary_says_which_writes_are_gone(lab, cluster, capsys):
    with Faults(cluster).split_brain(US):
        rebuild(US, directory=cluster.directory)
        assert GONE in " ".join(capsys.readouterr().out.split())


def test_a_fenced_primary_is_no_second_one_and_its_repair_loses_nothing(lab, cluster):
    with lab.faults.promote(US):
        assert cluster.status().second_primaries == []
        promoted = [node.name for node in cluster.status().nodes if node.detail.startswith("now the primary")]
        assert promoted == [cluster.view(US).primary()]
        assert notes_of_repair(cluster) == []


def test_a_region_is_not_split_twice(lab):
    with lab.faults.split_brain(US):
        with pytest.raises(BadInput, match="already has two primaries"), lab.faults.split_brain(US):
            pass
        assert len(writable(lab)) == 2


@pytest.mark.parametrize("step", ["_succeed", "_settle_begun"])
def test_an_interrupt_while_the_split_begins_leaves_one_primary_with_all_replicas(lab, cluster, monkeypatch, step):
    def interrupt(*_):
        raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr(promotion, step, interrupt)
        with pytest.raises(KeyboardInterrupt), lab.faults.split_brain(US):
            pass
    assert len(writable(lab)) == 1
    readers = partial(lab.sql, US, "select from pg_stat_replication")
    until("two replicas and two regions read the primary", lambda: len(readers()) == 4)


def test_a_paused_client_keeps_its_lock_until_its_session_expires_and_notices_that_only_afterwards(lab):
    with lab.database() as db:
        alice, bob = db.zookeeper(US), db.zookeeper("eu-west")
        states = []
        alice.add_listener(states.append)
        alice.create("/lock", ephemeral=True)
        with lab.faults.pause_client(alice):
            until("the lock is free", lambda: not bob.exists("/lock"), 30)
            assert states == []
        until("Alice has a new session", lambda: states[-2:] == ["LOST", "CONNECTED"], 30)
        with pytest.raises(BadInput, match="cannot be paused"), lab.faults.pause_client(db[US]):
            pass
