"""The exercise that readers have in copies of an earlier lesson 05."""

import pytest

from pghc import checks
from tests.helpers.lessons_run import NOTEBOOKS

MODEL = (NOTEBOOKS / "solutions/05-early.py").read_text()
#: Follows happens-before along all paths, as lesson 01 defines it.
BY_PATHS = """
def too_early(logs):
    past = {each: set(log[:i]) for region, log in logs.items() for i, each in enumerate(log) if each[0] == region}
    for _ in past:
        past = {write: causes.union(*map(past.get, causes)) for write, causes in past.items()}
    early = {region: [each for i, each in enumerate(log) if past[each] - {*log[:i]}] for region, log in logs.items()}
    return {region: writes[0] for region, writes in early.items() if writes}
"""
CAUSES = "at_home[: at_home.index(write)]"


def judged(answer):
    names = {}
    exec(answer, names)  # noqa: S102
    return checks.early_writes(names["too_early"])


def test_the_model_solution_and_the_definition_are_green():
    assert judged(MODEL).passed
    assert judged(BY_PATHS).passed


@pytest.mark.parametrize(
    ("part", "instead", "because"),
    [
        ("logs[write[0]]", "logs['us-east'] + [write]", "concurrent, so causal order allows both"),
        (CAUSES, f"[each for each in {CAUSES} if each[0] == write[0]]", "from another region than its effect"),
        (CAUSES, f"{CAUSES}[-1:]", "not only the last write"),
        ("set(causes) <=", "set(causes) & set(log) <=", "missing from a log altogether"),
        ("found[region] = write", "found[region] = causes[-1]", "the late cause, not the write that overtook it"),
        ("found[region] = write", "found[region] = write[1]", "one whole write of the log, as a tuple"),
        ("found[region] = write", "found[region] = [write]", "one whole write of the log, as a tuple"),
        ("set(causes) <= set(log[:place])", "len(causes) <= place", "not their number"),
        ("break", "continue", "the first write"),
        ("return found", "return list(found)", "Return a dict"),
    ],
    ids=["total", "FIFO", "one cause", "only late", "the cause", "a text", "in a list", "counts", "the last", "a list"],
)
def test_a_typical_mistake_is_red_for_its_reason(part, instead, because):
    assert part in MODEL
    result = judged(MODEL.replace(part, instead))
    assert result.passed is False
    assert because in result.text
