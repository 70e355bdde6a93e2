"""A reader's copy of a released lesson on Kubernetes runs on today's package."""

import pytest

from tests.released.conftest import files_of  # noqa: F401 (a fixture)
from tests.released.test_lessons import lessons, play

pytestmark = pytest.mark.exhaustive("an older release")


@pytest.mark.parametrize(("release", "file"), [*lessons(on_kind=True)])
def test_a_released_lesson_runs_to_its_end_and_accepts_its_solutions(release, file, files_of, running_kind):  # noqa: F811
    play(release, file, files_of, running_kind)
