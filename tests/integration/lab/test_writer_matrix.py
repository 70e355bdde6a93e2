"""The filled matrix of the lessons says what runs of the writers show."""

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import pairwise
from uuid import uuid4

import pytest

from pghc.app.histories.history import Final
from pghc.app.postgres.reader import Primary
from pghc.app.writers.choosing import NAMES, open_writer, writer_class
from pghc.app.zookeeper.client import SESSION_SECONDS
from pghc.cluster.app_database.mesh import subscription
from pghc.cluster.embedded.backend import Embedded
from pghc.core.chain import Row
from pghc.errors import PghcError
from pghc.lab.runs.chains import begin_chain
from pghc.lab.runs.crew import Crew
from pghc.lab.runs.results import Run
from pghc.lab.runs.runner import run
from pghc.topology import View
from tests.helpers import ROOT
from tests.helpers.cases import exhaustive_except
from tests.helpers.waiting import until

pytestmark = pytest.mark.timeout(900)

ANSWERS = (ROOT / "notebooks/solutions/answers.md").read_text()
TEXT = ANSWERS.partition("## The matrix of writers")[2].partition("\n## ")[0]
ROWS = dict(re.findall(r"^\| `(\w+)` \| (.*) \|$", TEXT, re.MULTILINE))


def said(writer: str, column: int) -> bool:
    """Does the matrix say that it happens?"""
    cell = ROWS[writer].split(" | ")[column]
    return not cell.startswith("no")


def quiet(run: Run, region: str) -> float:
    """Seconds for which no append of the others was acknowledged, at most, while their clients worked."""
    events = [each for each in run.events() if each.op == "append" and each.region != region]
    times = [each.time / 1e9 for each in events if each.type == "ok"]
    return max(late - early for early, late in pairwise([events[0].time / 1e9, *times, events[-1].time / 1e9]))


def missing_everywhere(run: Run) -> set[int]:
    """The numbers below the greatest that no region has. What one lacks may wait behind a row that it refuses."""
    finals = [each.value for each in run.events() if isinstance(each.value, Final)]
    there = {row.zk_id for final in finals for row in final.rows}
    return {*range(1, max(there, default=0))} - there


def test_the_matrix_has_all_writers() -> None:
    assert set(ROWS) == set(NAMES)


@pytest.mark.parametrize("writer", exhaustive_except(NAMES, ["naive", "causal"], "a further row of the matrix"))
def test_forks_and_broken_links_come_where_the_matrix_says(cluster: Embedded, writer: str) -> None:
    kinds = run(cluster, writer, clients=2, seconds=3).verdict.counts
    assert ("fork" in kinds) == said(writer, 0), kinds
    if not said(writer, 0):  # else broken links hide behind the fork
        assert ("link" in kinds) == said(writer, 1), kinds


@pytest.mark.parametrize("writer", ["numbered", "locked"])
@pytest.mark.exhaustive("it waits for sessions to expire")
def test_a_death_leaves_a_gap_or_stops_the_others_where_the_matrix_says(cluster: Embedded, writer: str) -> None:
    missing, longest, for_long = set[int](), 0.0, SESSION_SECONDS - 1.5
    for step in writer_class(writer).steps:

        def kill(crew: Crew, step: str = step) -> None:
            crew.wait(1)
            crew.kill("us-east", step)

        def stopped(kill: Callable[[Crew], None] = kill) -> float:
            came = run(cluster, writer, clients=2, seconds=4 + SESSION_SECONDS, during=kill)
            missing.update(missing_everywhere(came))
            return quiet(came, "us-east")

        took, more = stopped(), 1 if said(writer, 4) else 5
        # A stall that the death causes comes each time, and one of a busy machine does not
        while took > for_long >= longest and more:
            took, more = min(took, stopped()), more - 1
        longest = max(longest, took)
    assert bool(missing) == said(writer, 2), missing
    assert (longest > for_long) == said(writer, 4), longest


@contextmanager
def no_rows_from(region: str, view: View) -> Iterator[None]:
    """Meanwhile the region of this view gets none by replication."""
    with Primary(view, admin=True) as store:

        def turn(how: str) -> None:
            with store.connection(how, writes=True) as connection:
                connection.execute(f"alter subscription {subscription(region)} {how}".encode())

        turn("disable")
        stream = "select 1 from pg_stat_subscription where subname = %s and pid is not null"
        try:
            until("nothing is taken any more", lambda: not store.rows(stream, subscription(region)))
            yield
        finally:
            turn("enable")


@pytest.mark.parametrize("writer", exhaustive_except(NAMES, ["naive", "causal"], "a further row of the matrix"))
def test_one_request_in_two_regions_stands_twice_where_the_matrix_says(cluster: Embedded, writer: str) -> None:
    views, request = [cluster.view(name) for name in ("us-east", "eu-west")], str(uuid4())
    begin_chain([cluster.view(name) for name in cluster.topology.names], writer_class(writer).ordering)
    rows: list[Row | PghcError] = []
    with no_rows_from(views[0].region, views[1]):
        for view in views:
            with open_writer(writer, view) as one:
                try:
                    rows.append(one.append(request, 8))
                except PghcError as error:
                    rows.append(error)
    twice = not any(isinstance(row, PghcError) for row in rows) and rows[0] != rows[1]
    assert twice == said(writer, 3), rows
