"""What lesson 13 says, its run shows."""

from lessons_run import Lesson

LESSON = "13-promises"
KEPT = {
    "naive": "causal",
    "causal, not older": "sequentially consistent",
    "broadcast, any replica": "only session guarantees",
    "broadcast, not older": "sequentially consistent",
    "broadcast, up to the log": "linearizable",
}


def test_each_way_of_reading_kept_its_promise_and_no_more(lesson: Lesson) -> None:
    assert lesson.value("{name: history.kept.strongest for name, history in histories.items()}") == KEPT
    for promise in KEPT.values():
        assert promise in lesson.shows("outcome")


def test_reads_cost_a_quorum_only_where_they_wait_for_the_log(lesson: Lesson) -> None:
    reads = {name: lesson.value(f"histories[{name!r}].median_ms('read')") for name in KEPT}
    assert reads["broadcast, up to the log"] == max(reads.values())
