"""What lesson 09 says, its run shows."""

from lessons_run import Lesson

LESSON = "09-verify"


def test_each_repair_of_the_forgery_moves_the_broken_link_until_only_the_others_know_better(lesson: Lesson) -> None:
    assert lesson.value("in_place.valid") is True
    k = lesson.value("k")
    assert lesson.value("[caught.anomalies[0].zk_id, moved.anomalies[0].zk_id]") == [k, k + 1]
    assert lesson.value("alone.valid") is True
    assert lesson.value("compared.anomalies[0].zk_id") == k


def test_an_empty_chain_is_unknown(lesson: Lesson) -> None:
    assert lesson.shows("clean").startswith("Unknown")
