"""What lesson 11 says, its run shows."""

from lessons_run import Lesson
from waiting import until

LESSON = "11-data-centre"


def test_payments_are_lost_with_the_disk_and_every_entry_comes_back_from_the_log(lesson: Lesson) -> None:
    assert lesson.value("found.groupby('acknowledged')['still there'].all().to_dict()") == {
        "entries": True,
        "payments": False,
    }
    assert "the log gave them back" in lesson.shows("comeback")


def test_the_log_kept_what_no_replica_had(lesson: Lesson) -> None:
    log, reported = (lesson.value(f"int(held.loc['eu-west', '{name}'])") for name in ("log", "reported"))
    assert reported <= log - 4


def test_a_lost_region_loses_no_acknowledged_entry(lesson: Lesson) -> None:
    assert lesson.value("run.verdict.valid") is True
    assert lesson.value("max(lag.behind['ap-south-primary'])") > 5, "the others wrote meanwhile"
    assert lesson.value("any(lag.silent['ap-south-primary'])") is True


def test_it_leaves_every_server_at_work_in_its_first_role(lesson: Lesson) -> None:
    until("every server is at work", lambda: lesson.value("lab.backend.status().healthy") is True)
    assert lesson.value("[lab.view(region).primary() for region in lab.regions]") == [
        f"{region}-primary" for region in lesson.value("list(lab.regions)")
    ]
