"""What the figures make of a replica's times."""

from types import SimpleNamespace

import pytest

from pghc.errors import BadInput
from pghc.lab.plots.deliveries import deliveries
from pghc.lab.plots.spacetime_layout import lay_out
from pghc.lab.replica_watch import ReplicaWatch
from pghc.lab.tracing import _with_replicas
from pghc.lab.writes import Message

REGIONS = US, EU, AP = "us-east", "eu-west", "ap-south"
REPLICA = "us-east-replica-1"


def write(label, origin, seen):
    return Message(label, origin, seen, source={REPLICA: US})


@pytest.mark.parametrize(("in_primary", "finding"), [(15, "after its causes"), (90, "before its cause")])
def test_rows_that_one_read_has_found_keep_the_order_of_the_primary(in_primary, finding):
    post = write("post", AP, {AP: 0, EU: 10, US: in_primary, REPLICA: 100})
    comment = write("comment", EU, {EU: 20, US: 30, AP: 30, REPLICA: 100})
    assert finding in deliveries(REGIONS, REPLICA, {"run": [post, comment]}).alt


def test_a_replica_has_its_line_below_its_region_and_changes_no_colour():
    diagram = lay_out(REGIONS, [write("post", EU, {EU: 0, US: 10, AP: 10})], {})
    assert list(diagram.heights) == [US, REPLICA, EU, AP]
    assert diagram.writes[0].region_index == 1
    assert diagram.heading == f"“post” has not arrived in {REPLICA}"


def test_a_replica_answers_for_the_writes_since_its_trace_began_even_if_its_primary_lacks_them():
    watch = ReplicaWatch(REPLICA, US, {})
    watch.began_ms, watch.visible_ms = 5, {1: 5, 2: 20}
    traced = [
        (Message("early", US, {US: 0}), {US: SimpleNamespace(transaction_id=1)}),
        (Message("shown", US, {US: 10}), {US: SimpleNamespace(transaction_id=2)}),
        (Message("held", EU, {EU: 10}), {EU: SimpleNamespace(transaction_id=2)}),
    ]
    found = [(each.source.get(REPLICA), each.seen.get(REPLICA)) for each in _with_replicas(traced, [watch])]
    assert found == [(None, None), (US, 20), (US, None)]


def test_a_write_from_before_the_trace_of_a_replica_is_not_drawn_as_missing():
    writes = [Message("early", US, {US: 0}), write("late", US, {US: 10, REPLICA: 20})]
    with pytest.raises(BadInput, match="not traced as a replica when “early” was written"):
        lay_out(REGIONS, writes, {})
