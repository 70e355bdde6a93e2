"""A program for 2fb4eb7, which reads and sets the hooks of stores, sequencers and writers.

``python hooks.py NAME`` reads a view from its standard input, and runs the function of that name on a new chain.
"""

from __future__ import annotations

import json
import sys
from unittest import mock
from uuid import uuid4

import pytest
from pghc.writers.log import fold

from pghc import Base, Entry, Sequencer, Store, open_writer, successor
from pghc.errors import Unavailable, WrongKind
from pghc.plumbing.batching import Batches
from pghc.topology import View


class RefusedError(Unavailable):
    pass


class CountingStore(Store):
    inserts = 0

    def insert(self, *arguments):
        self.inserts += 1
        super().insert(*arguments)


def refuse(_):
    raise RefusedError("the hook refuses")


def insert(store):
    cursor = store.cursor()
    store.insert(successor(cursor, store.node), str(uuid4()), cursor.chain)


def apply(store):
    cursor = store.cursor()
    return store.apply(cursor, *fold(cursor, [Entry(store.node, (str(uuid4()),))]))


def a_store_that_is_alone_refuses_an_agreed_chain(view):
    with Store(view) as store, CountingStore(view) as counting, Store(view) as other:
        store.mark(store.cursor().chain, "log")
        for each in (store, counting):
            assert each.alone is False
            each.check_chain = refuse  # the hooks are independent
            each.alone = True
            assert each.alone is True
            with pytest.raises(WrongKind):
                insert(each)
            with pytest.raises(RefusedError):
                apply(each)
        assert counting.inserts == 1
        assert store.last() is None
        insert(other)
        store.alone = False
        insert(store)
        assert store.last().zk_id == 2


def the_store_of_naive_is_alone_until_it_is_told_otherwise(view):
    with open_writer("naive", view) as writer:
        writer.store.mark(writer.store.cursor().chain, "log")
        assert writer.store.alone is True
        with pytest.raises(WrongKind):
            writer.append(str(uuid4()), 60)
        writer.store.alone = False
        assert writer.append(str(uuid4()), 60).zk_id == 1


def a_store_checks_the_chain_before_it_applies(view):
    with Store(view) as store:
        chain = store.cursor().chain
        store.check_chain(chain)
        store.check_chain = refuse
        with pytest.raises(RefusedError):
            apply(store)
        assert store.last() is None
        checked = []
        store.check_chain = checked.append
        assert apply(store)
        assert checked == [chain]


def a_sequencer_asks_before_it_takes(view):
    with Sequencer(view) as log:
        tip = log.tip()
        log.before_taking(1.0)
        log.before_taking = refuse
        with pytest.raises(RefusedError):
            log.take(Entry(view.primary(), (str(uuid4()),)))
        assert log.tip() == tip
        given = []
        log.before_taking = given.append
        assert log.take(Entry(view.primary(), (str(uuid4()),)), 60) == tip + 1
        assert 0 < given[0] <= 60


def the_check_of_numbered_can_be_read_and_replaced(view):
    with open_writer("numbered", view) as writer:
        writer.sequencer.ordering(writer.store.cursor().chain, "log")
        with pytest.raises(WrongKind):
            writer.sequencer.before_taking(60)
        writer.sequencer.before_taking = lambda _timeout: None
        assert writer.append(str(uuid4()), 60).zk_id == 1


def the_hooks_of_causal_can_be_wrapped(view):
    called = set()

    def noted(name, hook):
        def call(argument):
            called.add(name)
            hook(argument)

        return call

    with open_writer("causal", view) as writer:
        writer.allowed = noted("allowed", writer.allowed)
        writer.store.check_chain = noted("check_chain", writer.store.check_chain)
        writer.writer.sequencer.before_taking = noted("before_taking", writer.sequencer.before_taking)
        assert writer.append(str(uuid4()), 60).zk_id == 1
        assert called == {"allowed", "check_chain", "before_taking"}
        writer.allowed = refuse
        with pytest.raises(RefusedError):
            writer.append(str(uuid4()), 60)


def a_subclass_of_batches_checks_what_its_writer_applies(view):
    class Mine(Base):
        def write(self, _requests, _deadline):
            apply(self.store)

    class Refusing(Batches):
        def check_chain(self, chain):
            refuse(chain)

    with Refusing(Mine(view)) as writer:
        with pytest.raises(RefusedError):
            writer.append(str(uuid4()), 60)
        assert writer.store.last() is None


def batches_checks_a_store_that_its_writer_has_opened(view):
    class Mine(Base):
        def write(self, _requests, _deadline):
            raise NotImplementedError

    mine = Mine(view)
    with Store(view) as store:
        mine.store = store
        mine.sequencer.ordering(store.cursor().chain, "numbered")
        with Batches(mine), pytest.raises(WrongKind):
            apply(store)


def a_hook_can_be_patched_for_a_block(view):
    with Store(view) as store:
        with mock.patch.object(store, "check_chain", refuse), pytest.raises(RefusedError):
            apply(store)
        assert apply(store)


globals()[sys.argv[1]](View.from_dict(json.load(sys.stdin)))
