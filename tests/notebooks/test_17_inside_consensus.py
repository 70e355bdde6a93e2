"""What lesson 17 says, its run shows."""

import re

from lessons_run import Lesson

LESSON = "17-inside-consensus"


def test_one_value_is_decided_unless_old_leaders_are_obeyed(lesson: Lesson) -> None:
    second, first = (line.split()[1:] for line in lesson.shows("late").splitlines()[-2:])
    assert second == ["coffee", "coffee"]
    assert first in (["NaN", "tea"], ["None", "tea"]), "two values are decided only if old leaders are obeyed"
    assert lesson.value("[first, second]") == ["tea", "tea"]


def test_a_new_leader_has_a_larger_epoch(lesson: Lesson) -> None:
    before, after = re.findall(r"\d+", lesson.shows("epochs"))
    assert int(before) < int(after)


def test_a_read_from_a_slow_follower_is_old_and_after_sync_it_is_not(lesson: Lesson) -> None:
    assert lesson.value("[at_once.decode(), synced.decode()]") == ["old", "new"]
