"""The exercise of lesson 05, which needs no cluster. tests/kind runs the lesson."""

import pytest
from lessons_run import NOTEBOOKS

from pghc import checks

MODEL = (NOTEBOOKS / "solutions/05-common.py").read_text()
BY_PREFIX = """
from os.path import commonprefix

def last_common(chains):
    return len(commonprefix(list(chains.values())))
"""


def judged(answer):
    names = {}
    exec(answer, names)  # noqa: S102
    return checks.last_common(names["last_common"])


def test_the_model_solution_and_a_common_prefix_are_green():
    assert judged(MODEL).passed
    assert judged(BY_PREFIX).passed


@pytest.mark.parametrize(
    ("part", "instead", "because"),
    [
        ("*chains.values()", "*[*chains.values()][:2]", "all regions count"),
        ("set(entries)", "{entry[0] for entry in entries}", "their entries 3 differ"),
        ("set(entries)", "set(entries if len({*map(len, chains.values())}) == 1 else ())", "is behind"),
        ("break", "continue", "the first difference counts"),
    ],
)
def test_a_typical_mistake_is_red_for_its_reason(part, instead, because):
    assert because in judged(MODEL.replace(part, instead)).text
