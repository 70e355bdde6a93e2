"""The released lessons on Kubernetes: see released_lessons.py."""

import pytest
from release import RELEASES
from released_lessons import check_after_running, lessons_of

pytestmark = [pytest.mark.kind, pytest.mark.timeout(900)]

LESSONS = [(name, release) for release in RELEASES for name in lessons_of(release, on_kind=True)]


@pytest.mark.parametrize(("name", "release"), LESSONS)
def test_a_released_lesson_runs_to_its_end_and_accepts_its_solution(name, release, files_of, running_kind):
    assert "GREEN" in check_after_running(name, files_of(release), running_kind)
