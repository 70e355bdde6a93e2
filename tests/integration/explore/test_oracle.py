"""No form of a generated program turns unsafe into safe, or safe into a finding."""

import pytest

from benchmarks.oracle.comparison import FALSE_PASS, compare, judge_plan, judge_quotas, started
from benchmarks.oracle.forms import FORMS
from tests.helpers.cases import exhaustive_except

#: In this program, one conflict shows only in a stored number, and one only in an answer.
SEED = 7210


@pytest.fixture(scope="module")
def regions():
    with started() as regions:
        yield regions


IN_EACH_RUN = ["sql", "frame", "sql-hash"]


@pytest.mark.parametrize("form", exhaustive_except(FORMS, IN_EACH_RUN, "a further form of the same programs"))
def test_explore_agrees_with_the_model(regions, form):
    compared, endings = compare(regions, form, SEED, count=3)
    assert [pair for pair in compared if pair.is_wrong] == []
    assert FALSE_PASS not in endings
    assert {pair.said == "safe" for pair in compared} == {True, False}


@pytest.mark.exhaustive("a further kind of threshold")
def test_a_pair_that_is_unsafe_within_six_steps_is_found_or_assumed(regions):
    fates = set(judge_plan(regions, "sql", seed=5))
    assert "found later" in fates
    assert "wrong" not in fates


@pytest.mark.exhaustive("other tests search for the limits of written programs")
def test_the_search_reaches_the_limits_of_a_generated_program(regions):
    assert set(judge_quotas(regions, seed=15)) == {"found later", "unsafe programs fail"}
