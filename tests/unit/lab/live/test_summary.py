"""What the summary of a full stream keeps, so that the page can still draw any later moment."""

from typing import Any

from pghc.lab.live.events import Event, Stream, field, make
from tests.helpers.lecturing import events_in

HOUR = 3_600_000


def summary(older: list[Event], newer: list[Event] | None = None) -> list[Event]:
    """What is left of the ``older`` events when the stream is full, and the ``newer`` ones follow them."""
    newer = newer or [make("trip", 2 * HOUR)]
    stream = Stream(most=2 * len(newer))
    stream.put(*older, *newer)
    first, *kept = events_in(stream)[: -len(newer)]
    assert first["k"] == "summary"
    return kept


def values(events: list[Event], kind: str, name: str) -> list[Any]:
    return [field(event, name) for event in events if event["k"] == kind]


def rows(count: int, region: str = "us-east") -> list[Event]:
    """One entry per second."""
    return [make("row", 1000 * number, region=region, number=number) for number in range(1, count + 1)]


def test_it_keeps_the_newest_entries_of_each_region_even_of_one_that_is_far_behind() -> None:
    kept = [event for event in summary([*rows(500), *rows(100, "ap-south")]) if field(event, "region") == "us-east"]
    assert values(kept, "row", "number") == [*range(37, 101), *range(437, 501)]


def test_it_keeps_no_entry_of_an_earlier_chain() -> None:
    kept = summary([*rows(500), make("chain", HOUR, position=7), *rows(2)])
    assert values(kept, "row", "number") == [1, 2]


def test_it_keeps_an_old_entry_that_a_newer_verdict_calls_wrong_unless_that_is_about_the_next_chain() -> None:
    wrong = make("verdict", HOUR, valid=False, number=5)
    assert 5 in values(summary(rows(500), [wrong]), "row", "number")
    assert 5 not in values(summary(rows(500), [make("chain", HOUR, position=7), wrong]), "row", "number")


def test_it_keeps_the_place_where_the_chain_forks_and_not_every_later_one() -> None:
    forks = [make("rivals", 1000 * number, number=number) for number in (200, 300, 500)]
    assert values(summary([*rows(500), *forks]), "rivals", "number") == [200, 500]


def test_it_keeps_the_last_minute_for_the_charts_and_only_the_last_state_before_it() -> None:
    marks = [make("at", 1000 * second, server="us-east-primary", greatest=second) for second in range(1, 601)]
    kept = values(summary(marks), "at", "greatest")
    assert kept[-61:] == list(range(540, 601))
    assert len(kept) < 70


def test_it_keeps_the_delay_that_a_link_had_when_a_kept_entry_was_written() -> None:
    changes = [(0, 10), (500, 20), (5000, 30), (6000, 40)]
    links = [make("link", time, source="us-east", target="eu-west", delay=delay) for time, delay in changes]
    assert values(summary([*links, *rows(1), make("trip", HOUR)]), "link", "delay") == [20, 40]


def test_it_keeps_the_first_report_after_an_entry_which_has_the_writers_times() -> None:
    reports = [make("clients", 1000 + at, region="us-east", acknowledged=at) for at in (1, 2, 3)]
    assert values(summary([*rows(1), *reports, make("trip", HOUR)]), "clients", "acknowledged") == [1, 3]


def test_a_refused_start_does_not_replace_the_result_of_the_run_before_it() -> None:
    runs = [make("run", at, state=state, writer="causal") for at, state in enumerate(("done", "refused"))]
    assert values(summary([*runs, make("trip", HOUR)]), "run", "state") == ["done", "refused"]
