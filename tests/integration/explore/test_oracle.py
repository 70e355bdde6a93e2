"""No form of a generated program turns unsafe into safe, or safe into a finding."""

import pytest

from benchmarks.oracle.comparison import compare, judge_plan, judge_quotas, started
from benchmarks.oracle.forms import FORMS

#: In this program, one conflict shows only in a stored number, and one only in an answer.
SEED = 7210


@pytest.fixture(scope="module")
def regions():
    with started() as regions:
        yield regions


@pytest.mark.parametrize("form", FORMS)
def test_explore_agrees_with_the_model(regions, form):
    compared = list(compare(regions, form, SEED, count=3))
    assert [pair for pair in compared if pair.is_wrong] == []
    assert {pair.said == "safe" for pair in compared} == {True, False}


def test_a_pair_that_is_unsafe_within_six_steps_is_found_or_assumed(regions):
    fates = set(judge_plan(regions, "sql", seed=5))
    assert "found later" in fates
    assert "wrong" not in fates


def test_the_search_reaches_the_limits_of_a_generated_program(regions):
    assert set(judge_quotas(regions, seed=15)) == {"found later"}
