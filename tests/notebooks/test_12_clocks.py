"""What lesson 12 says, its run shows."""

from lessons_run import Lesson

LESSON = "12-clocks"


def test_last_writer_wins_forgets_an_acknowledged_sale(lesson: Lesson) -> None:
    assert lesson.value("answers") == ["committed, 1 row"] * 2
    assert "alice" not in lesson.shows("sell-twice").split("\n", 1)[1]


def test_a_fast_clock_drops_a_write_that_knew_the_other_and_lamport_s_does_not(lesson: Lesson) -> None:
    assert lesson.value("[*set(by_wall_clock['seat-7'])]") == ["bob"]
    assert lesson.value("[*set(by_lamport['seat-7'])]") == ["carol"]


def test_only_vector_clocks_tell_which_pairs_are_concurrent(lesson: Lesson) -> None:
    assert lesson.value("[name for name, each in verdicts.items() if each.exact]") == ["vector clocks"]
    assert lesson.value("verdicts['wall clocks'].wrong") > 0
    assert "4 are concurrent" in lesson.shows("graph")
