"""What lesson 00 says, its run shows."""

from lessons_run import Lesson

LESSON = "00-tour"


def test_each_region_s_node_appends_and_the_answers_fit_together(lesson: Lesson) -> None:
    answers, regions = lesson.value("answers"), lesson.value("list(lab.regions)")
    assert [(each["zk_id"], each["node_id"]) for each in answers] == [
        (number, f"{region}-primary") for number, region in enumerate(regions, 1)
    ]
    assert lesson.shows("recompute").count(" fits") == 3


def test_no_output_names_a_token(lesson: Lesson) -> None:
    token = lesson.value("lab.backend.api_token()")
    assert bool(token) == (lesson.value("lab.backend.name") == "kind")
    assert not token or token not in lesson.everything()


def test_naive_writers_leave_different_chains_and_causal_ones_the_same(lesson: Lesson) -> None:
    assert "different chains" in lesson.shows("outcome")
    assert lesson.value("causal.verdict.valid") is True
    assert lesson.value("len({lab.chain(region, 1)['hash'].item() for region in lab.regions})") == 1
    assert lesson.value("naive.latency_ms(0) < causal.latency_ms(0)") is True
