"""The page sorts verdicts by time, and a region that was read first may be reported last."""

from pghc.core.chain import extend
from pghc.lab.live.events import field
from pghc.lab.live.evidence import Evidence

ROWS = list(extend(None, ["a"] * 3))


def shown(events):
    """The verdict that the page shows after these events."""
    *_, last = sorted((event for event in events if event["k"] == "verdict"), key=lambda event: event["t"])
    return field(last, "valid"), field(last, "number")


def valid_at_20(evidence):
    return [*evidence.take(10, "a", 1, ROWS[:2], 2, None), *evidence.take(20, "b", 1, ROWS[:2], 2, None)]


def test_a_wrong_entry_that_is_reported_late_is_the_last_verdict():
    events = valid_at_20(evidence := Evidence("ab"))
    assert shown(events) == (True, 2)
    assert shown(events + evidence.take(15, "a", 1, ROWS[2:], 2, (3, "wrong"))) == (False, 3)


def test_a_chain_that_is_reported_late_does_not_get_the_verdict_of_the_chain_before_it():
    events = valid_at_20(evidence := Evidence("ab"))
    assert shown(events + evidence.take(15, "a", 2, [], 0, None)) == (None, 0)
