"""Lesson 16's check of the invariant accepts Leader Completeness in any form, and nothing weaker or stronger."""

import re
import time

import pytest

from pghc import checks
from pghc.course.checking import endless_loops
from pghc.errors import BadInput

TERMS = "leader.term >= other.term"
DIFFER = "leader.log[: other.commit] != other.log[: other.commit]"
LAST = "other.commit - 1"


def check(names, answer=None, **options):
    answer = answer or names["leaders_are_complete"]
    options = {"mutants": [names["LongerLog"], names["Hasty"]], "runs": 60} | options
    return checks.raft_invariant(answer, names["Server"], **options)


@pytest.mark.parametrize("runs", [60, pytest.param(3000, marks=pytest.mark.exhaustive("more runs"))])
@pytest.mark.parametrize(
    ("part", "instead"),
    [
        (DIFFER, f"other.commit and leader.log[{LAST} : other.commit] != [other.log[{LAST}]]"),
        (TERMS, f'other.commit and leader.term > other.log[{LAST}]["term"]'),
    ],
    ids=["only the last committed entry", "the term of the last committed entry"],
)
def test_a_right_invariant_of_another_form_is_green(raft, part, instead, runs):
    result = check(raft(part, instead), runs=runs)
    assert result.passed, result
    assert re.search(r"false in all [\d,]+ states in which a leader of LongerLog", result.text)


@pytest.mark.parametrize(
    ("part", "instead"),
    [
        (TERMS, f'{TERMS} and other.role == "leader"'),
        (TERMS, "leader.term > other.term"),
        (DIFFER, "len(leader.log) < other.commit"),
        (DIFFER, "leader.log[: min(leader.commit, other.commit)] != other.log[: min(leader.commit, other.commit)]"),
    ],
    ids=["ignores former leaders", "ignores the voter's term", "only lengths", "only what both have committed"],
)
def test_an_invariant_that_misses_one_incomplete_leader_is_red(raft, part, instead):
    result = check(raft(part, instead))
    assert result.text.startswith("Your invariant demands too little: it returns True for the mutant LongerLog")
    assert re.search(r"leads term \d without .* at position \d, which . has committed in an earlier term", result.text)


@pytest.mark.parametrize(
    ("part", "instead"),
    [
        (TERMS, f'{TERMS} and not any(each.role == "leader" and each.term > leader.term for each in servers)'),
        (DIFFER, "any(mine != theirs for mine, theirs in zip(leader.log, other.log[: other.commit]))"),
        (DIFFER, "any(entry not in leader.log for entry in other.log[: other.commit])"),
    ],
    ids=["only the newest leader", "a log that is too short", "any position"],
)
def test_an_invariant_that_only_fits_the_mutants_runs_is_red_with_another_state(raft, part, instead):
    result = check(raft(part, instead))
    assert re.match(r"Your invariant demands too little.* It got these servers:\n    A: ", result.text), result


def test_an_invariant_that_demands_too_much_is_told_that_the_server_is_correct_and_sees_each_commit(raft):
    result = check(raft(f" and {TERMS}", ""))
    assert result.text.startswith("Your invariant is false: Server is correct")
    commits = re.findall(r"^    [ABC]: \w+, term \d, commit (\d), log ", result.text, re.MULTILINE)
    last_panel = [axes for axes in result.picture.axes if axes.get_title()][-1]
    drawn = [text.get_text() for text in last_panel.texts if text.get_text().startswith("commit")]
    assert len(commits) == 3
    assert drawn == [f"commit = {commit}" for commit in commits]


def test_an_exception_that_only_a_mutant_causes_is_red(raft):
    result = check(raft(DIFFER, f"{DIFFER} and leader.log[99]"))
    assert result.text.startswith("Your invariant raised an exception: IndexError")


def test_a_server_that_breaks_the_guarantee_is_not_called_correct(raft):
    names = raft()
    result = check(names | {"Server": names["LongerLog"]})
    assert result.text.startswith("Your invariant is false")
    assert "correct" not in result.text


def test_a_mutant_that_loses_no_entry_earns_no_green(raft):
    names = raft()
    assert check(names, mutants=[names["Server"]], runs=5).text.startswith("Your invariant could not be judged")
    assert "has not tested it. Remove the seed" in check(names, mutants=[names["Server"]], seed=0).text


def test_an_unwritten_invariant_is_grey(raft):
    def unwritten(servers): ...

    assert check(raft(), unwritten).passed is None


@pytest.mark.parametrize("options", [{"runs": 0}, {"mutants": []}, {"mutants": [1]}])
def test_options_that_test_nothing_are_refused(raft, options):
    with pytest.raises(BadInput):
        check(raft(), **options)


def test_an_invariant_that_never_ends_is_stopped_and_red(raft, monkeypatch):
    def endless(_servers):
        give_up = time.process_time() + 20  # or a check that does not stop it would hang
        while time.process_time() < give_up:
            pass
        return False

    monkeypatch.setattr(endless_loops, "PROCESSOR_SECONDS", 0.5)
    assert check(raft(), endless, runs=1).text.startswith("Your code never ends")
