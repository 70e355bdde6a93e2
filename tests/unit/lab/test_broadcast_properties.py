"""The verdict on total-order broadcast names the broken property, in lesson 13's check and in its figure."""

import pytest

from pghc.lab.broadcast_properties import first_broken
from pghc.lab.election import Given, Observation
from pghc.lab.plots.replicated import replicated


@pytest.mark.parametrize(
    ("us", "eu", "heading"),
    [
        ("ab", "ab", "All regions delivered all 2 messages once, in the same order"),
        ("aab", "aab", "Integrity is broken: us has delivered 'a' 2 times"),
        ("ab", "abx", "Integrity is broken: eu has delivered 'x', which no client has sent"),
        ("a", "a", "Validity is broken: the broadcast of 'b' has returned, but us has not delivered it"),
        ("ab", "", "Agreement is broken: us has delivered 'a', but eu has not"),
        ("ab", "ba", "Total order is broken: message 1 is 'a' in us, but 'b' in eu"),
    ],
)
def test_the_title_of_the_figure_is_the_verdict(us, eu, heading):
    seen = Observation([Given("us", 0.5, 1)], [(0.0, "eu")], began=1, in_force=1, ended=2)
    assert replicated(seen, "a fault", ["a", "b"], {"us": list(us), "eu": list(eu)}).heading == heading


def test_each_line_of_the_figure_ends_at_the_final_count_of_its_region():
    seen = Observation([Given("us", 0.5, 1), Given("eu", 1.5, 2)], [(0.0, "eu")], began=1, in_force=1, ended=2)
    counts = replicated(seen, "a fault", list("abc"), {"us": list("abc"), "eu": list("ab")}).axes[1]
    us, eu = (line.get_ydata() for line in counts.lines if line.get_linestyle() == ":")
    assert [us[0] / us[-1], (eu[-1] + 1) / us[-1]] == pytest.approx([1 / 3, 2 / 3])
    assert [text.get_text() for text in counts.texts] == ["3", "2"]


def test_a_region_may_lag_until_it_has_caught_up():
    assert first_broken("ab", "ab", {"us": "ab", "eu": "a"}, ["us"]) is None


def test_a_message_without_an_acknowledgement_is_delivered_everywhere_or_nowhere():
    assert first_broken("ab", "a", {"us": "a", "eu": "a"}, ["us", "eu"]) is None
    assert first_broken("ab", "a", {"us": "ab", "eu": "ab"}, ["us", "eu"]) is None
    assert first_broken("ab", "a", {"us": "ab", "eu": "a"}, ["us", "eu"]).name == "Agreement"


def test_a_lagging_region_does_not_hide_that_the_other_two_differ_in_order():
    broken = first_broken("ab", "ab", {"us": "ab", "eu": "", "ap": "ba"}, ["us", "ap"])
    assert str(broken) == "Total order is broken: message 1 is 'a' in us, but 'b' in ap"
