"""The figure of a run says what its verdict says."""

import time

from matplotlib.text import Text

from pghc import Lab
from pghc.app.postgres.store import Store
from pghc.app.writers.choosing import new_request_id
from pghc.core.chain import successor
from pghc.lab import timeline
from pghc.lab.figures import Figures
from tests.helpers.plain_readers import overtake


def test_two_entries_of_one_request_are_two_writes(cluster, views):
    request = new_request_id()
    with Lab(cluster).faults.partition("us-east", "ap-south"), Lab(cluster).faults.partition("eu-west", "ap-south"):
        for region in ("us-east", "ap-south"):
            with Store(views[region]) as store:
                store.insert(successor(None, store.node), request, store.cursor().chain)
            time.sleep(0.2)  # longer than the link's delay
    writes = {each.label: each for each in timeline.writes(list(views.values()))}
    assert set(writes) == {"1 us-east", "1 ap-south"}
    assert writes["1 us-east"].refused["ap-south"] >= writes["1 ap-south"].seen["ap-south"]


def test_an_entry_that_its_own_region_lacks_begins_where_it_was_made(cluster, views):
    with Lab(cluster).faults.partition("us-east", "eu-west"):
        for region, named in (("us-east", "eu-west-primary"), ("eu-west", "us-east-primary")):
            with Store(views[region]) as store:
                store.insert(successor(None, named), new_request_id(), store.cursor().chain)
    writes = timeline.writes(list(views.values()))
    assert all(each.origin in each.seen for each in writes)
    assert ("1 eu-west", "us-east") in {(each.label, each.origin) for each in writes}


def test_an_entry_that_was_held_back_does_not_come_from_the_region_whose_entry_released_it(cluster, views):
    overtake(cluster)
    _, answer = timeline.writes(list(views.values()))
    assert answer.source["ap-south"] != "us-east"


def test_the_entries_before_an_anomaly_are_not_drawn_under_a_heading_that_says_all_is_well(cluster):
    run = Lab(cluster).run("numbered", seconds=2, clients=4)
    figure = Figures(cluster).spacetime(run, first=1, entries=1)
    assert run.verdict.valid is False
    assert any(text.get_text().startswith("The run is invalid at entry") for text in figure.findobj(Text))
