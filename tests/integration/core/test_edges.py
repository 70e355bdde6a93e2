"""Narrow cases on which a guarantee rests: the wait for a second copy, what a trim deletes, and sequences."""

import time
from unittest.mock import Mock

import pytest

from pghc.core import NotCommitted, SetupError, forget_numbers, trim_chain, verify
from pghc.core.guards.observer import Observer
from pghc.core.guards.second_copy import Receipt, Receiver, Receivers
from pghc.core.guards.sequences import Values
from pghc.lab.database import Database
from tests.helpers.ordered import catch_up, end, everywhere

US, EU, AP = "us-east", "eu-west", "ap-south"
PATIENT = {"timeout": 120, "patience": 60, "idle_timeout": 60}
SCHEMA = """
create sequence ticket;
create table draft (id int primary key default nextval('ticket'));
create table invoice (id int primary key default nextval('ticket'));
"""
FIRST = "select min(zk_id) from chain"


# The second copy. No test can time these answers on real servers.


def answer(end, *flushed, regions=0):
    """Of a primary whose log has this ``end``, with one replica for each of the positions ``flushed``."""
    return Receivers("server", end, regions, [Receiver("replica", False, "", True, each) for each in flushed])


@pytest.mark.parametrize(
    ("answers", "is_confirmed"),
    [
        pytest.param([answer(100, 99)], False, id="the only replica lags, and there is no other region"),
        pytest.param([answer(100, regions=2)], False, id="the other regions have lost their slots"),
        pytest.param([answer(100, 99), answer(100)], False, id="a replica without a slot fails during the wait"),
        pytest.param([answer(100, 99), answer(200, 100)], True, id="the replica lacks only later transactions"),
    ],
)
def test_the_wait_ends_exactly_when_a_second_server_has_the_transaction(answers, is_confirmed):
    receipt = Receipt(Mock())
    for each in answers:
        receipt.take_in(each)
    assert receipt.is_decided() is is_confirmed


def slot(reader, flushed, is_logical=True):
    """As an ordinary role sees it, which cannot identify the ``reader``."""
    return Receiver("slot", is_logical, reader, None, flushed)


@pytest.mark.parametrize(
    ("slots", "flushed"),
    [
        pytest.param([slot("from_us", 1), slot("from_ap", 2)], 2, id="the faster of two regions counts"),
        pytest.param([slot("from_us", 1)], 1, id="one region counts while the others have no slot"),
        pytest.param([slot("from_us", 1), slot("feed", 2)], 1, id="a feed does not replace a region's slot"),
        pytest.param(
            [slot(f"from_{n}", n) for n in (1, 2, 3, 4)], 3, id="one of four slots is not of the three regions"
        ),
        pytest.param([slot("from_us", None), slot("from_ap", 2)], 2, id="a slot has no position yet"),
        pytest.param([slot("own_from_us", 1)], 1, id="the word 'from' may stand anywhere in the name"),
        pytest.param([slot("slot", 1)], 1, id="a subscription is named like its slot"),
        pytest.param([slot("fromage", 1)], 0, id="a part of another word does not count"),
        pytest.param([slot("slot", 1, is_logical=False)], 0, id="an archive named after its slot does not count"),
    ],
)
def test_an_ordinary_role_infers_what_a_region_has_from_the_slots_and_their_readers(slots, flushed):
    assert Receivers("server", 4, 3, slots).flushed() == flushed


@pytest.mark.parametrize(
    ("slots", "flushed"),
    [
        pytest.param([slot(None, 2)], 2, id="a feed that polls does not stop it"),
        pytest.param([slot("feed", 2), slot("from_us", 1)], 1, id="any of the readers may be the subscriber"),
        pytest.param([slot("feed", 2), slot(None, None)], 0, id="a slot has no position yet"),
        pytest.param([slot("slot", 2), slot(None, 1, is_logical=False)], 0, id="no name replaces a replica"),
    ],
)
def test_a_lone_primary_waits_for_its_replica_or_else_for_all_slots(slots, flushed):
    assert Receivers("server", 4, 0, slots).flushed() == flushed


@pytest.mark.parametrize(
    ("receiver", "advice"),
    [
        pytest.param(slot(None, 2), "Nothing reads the slots", id="the reader has confirmed it and left"),
        pytest.param(slot("", 2), "This role cannot tell", id="a reader without a name has confirmed it"),
        pytest.param(slot("", 1), "Check the replicas", id="a reader without a name lags"),
    ],
)
def test_the_advice_tells_a_slot_without_a_reader_from_a_reader_without_a_name(receiver, advice):
    assert Receivers("server", 2, 2, [receiver]).advice(2).startswith(advice)


def test_an_answer_does_not_confirm_a_transaction_that_has_committed_after_the_question(monkeypatch):
    def ask(*_):
        observer._waiting.add(late)
        return answer(100, 100)

    observer, early, late = Observer(Mock(), EU, Mock()), Receipt(Mock()), Receipt(Mock())
    monkeypatch.setattr(observer, "ask", ask)
    observer.wait_for_second_copy(early, time.monotonic() + 60, pause=0)
    assert early.is_decided()
    assert not late.is_decided()


# Trimming


@pytest.fixture(scope="module")
def shared(healed_once):
    with Database(healed_once, SCHEMA) as db:
        yield db


@pytest.fixture
def db(shared, cluster):
    return shared


@pytest.fixture
def primaries(db):
    add_entries(db, 3)
    return {region: db[region] for region in db.regions}


def add_entries(db, count):
    for _ in range(count):
        with db.writer(EU, **PATIENT).transaction():
            pass
    catch_up(db)


def test_entries_that_arrive_after_the_verification_are_not_trimmed(db, primaries, monkeypatch):
    def verify_and_write(*connections):
        verdict = verify(*connections)
        add_entries(db, 3)
        return verdict

    verified = end(db[EU])
    monkeypatch.setattr("pghc.core.operations.verify", verify_and_write)
    trim_chain(primaries, db.writer(EU, **PATIENT), keep=1)
    assert everywhere(db, FIRST) == [[(verified - 1,)]] * 3


def test_a_chain_whose_verdict_is_unknown_is_not_trimmed(db, primaries):
    first = everywhere(db, FIRST)
    with db[AP].transaction(force_rollback=True):
        db[AP].execute("delete from chain where zk_id < %s", [end(db[AP])])
        with pytest.raises(NotCommitted, match=r"could not be verified: .* no link to check"):
            trim_chain(primaries, db.writer(EU, **PATIENT), keep=1)
    assert everywhere(db, FIRST) == first


def test_a_second_connection_to_one_primary_does_not_stand_for_another(db, primaries):
    writer = db.writer(EU, **PATIENT)
    with db.connect(US) as again:
        with pytest.raises(SetupError, match=r"show 3 primaries, but trim_chain\(\) got 2"):
            trim_chain(primaries | {AP: again}, writer, keep=1)
        with pytest.raises(SetupError, match=r"show 3 primaries, but forget_numbers\(\) got 2"):
            forget_numbers(primaries | {AP: again}, writer.sequencer)


# Sequences


def test_ranges_that_share_only_their_end_overlap():
    assert Values(1, 1000, 1, 0).overlap(Values(1000, 2000, 1, 0))


def test_interleaved_sequences_are_refused_if_they_cycle_to_the_same_number(db, stack):
    for start, region in enumerate(db.regions, 1):
        db[region].execute(f"create sequence wheel increment 3 start {start} maxvalue 9 cycle")
        stack.callback(db[region].execute, "drop sequence wheel")
    with pytest.raises(SetupError, match=r"wheel .* could draw, too"), db.writer(US, **PATIENT).transaction() as block:
        block.execute("select nextval('wheel')")


def test_a_sequence_of_a_local_table_is_refused_if_it_also_fills_a_replicated_one(db):
    writer = db.writer(US, local=["draft"], **PATIENT)
    with pytest.raises(SetupError, match=r"ticket .* could draw, too"), writer.transaction() as block:
        block.execute("insert into invoice default values")
