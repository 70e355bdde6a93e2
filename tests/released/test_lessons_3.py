"""Part 3 of the released lessons: see released_lessons.py."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest
from released_lessons import MARKS, check_after_running, part

from pghc.cluster.local.embedded import Embedded

pytestmark = MARKS


@pytest.mark.parametrize(("name", "release"), part(3))
def test_a_released_lesson_runs_to_its_end_and_accepts_its_solution(
    name: str, release: str, files_of: Callable[[str], Path], running_cluster: Embedded
) -> None:
    assert "GREEN" in check_after_running(name, files_of(release), running_cluster)
