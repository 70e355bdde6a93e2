"""What lesson 02 says, its run shows."""

from lessons_run import Lesson

LESSON = "02-many-masters"


def test_both_regions_sold_the_same_seat_and_an_undisputed_one_waits_behind_it(lesson: Lesson) -> None:
    assert "it depends on where you ask" in lesson.shows("outcome")
    assert lesson.value("sold[sold['id'] == 'seat-3'].index.to_list()") == ["us-east"]
    assert "seat-3 waits behind" in lesson.shows("refused")


def test_after_the_repair_all_regions_hold_the_same(lesson: Lesson) -> None:
    held = lesson.shows("repair")
    assert "bob" not in held
    assert held.count("seat-3") == 3


def test_with_one_home_for_each_seat_the_second_buyer_is_refused(lesson: Lesson) -> None:
    assert "seat 10: yes, alice" in lesson.shows("cure")
    assert "seat 10: no, bob" in lesson.shows("cure")
