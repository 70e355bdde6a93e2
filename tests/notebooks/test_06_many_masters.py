"""The run of lesson 06 shows what its text says."""

import re

import pytest
from lessons_run import Lesson

LESSON = "06-many-masters"

#: By cell, what the three regions show in the end.
ENDS = {
    "update": "50 50 100",
    "update-cured": "50 50 50",
    "delete": "no row no row 100",
    "delete-cured": "no row no row no row",
    "withdrawals": "70 90 90",
    "withdrawals-cured": "60 60 60",
    "reply": "1 1 1",
    "reply-cured": "0 0 0",
    "bookings": "-60 -60 -60",
    "bookings-cured": "20 20 20",
    "names": "us eu eu",
    "names-cured": "us us us",
    "tickets": "1 us 1 eu 1 eu",
    "tickets-ordered": "1 us 1 us 1 us",
}

UNIQUE = """mine = dict(
    schema="create table desk (id int primary key, room int unique)",
    alice="insert into desk values (1, 7)",
    bob="insert into desk values (2, 7)",
    query="select room from desk group by room having count(*) > 1",
)"""


def row(lesson: Lesson, tag: str, label: str) -> str:
    [line] = [line for line in lesson.shows(tag).splitlines() if line.startswith(label)]
    return " ".join(line.removeprefix(label).split())


def test_the_answer_comes_first_only_with_plain_replication(lesson: Lesson) -> None:
    assert row(lesson, "answer", "while held") == "question, answer question, answer answer"
    assert row(lesson, "answer-cured", "while held") == "question, answer question, answer no row"


def test_each_experiment_ends_as_the_text_says(lesson: Lesson) -> None:
    assert {tag: row(lesson, tag, "in the end") for tag in ENDS} == ENDS


def test_only_a_key_that_is_taken_twice_stops_replication(lesson: Lesson) -> None:
    assert {tag for tag in ENDS if "has stopped" in lesson.shows(tag)} == {"names", "tickets"}


def test_in_order_bob_waits_and_is_refused_by_constraints(lesson: Lesson) -> None:
    assert "Bob waits" in lesson.shows("withdrawals-cured")
    assert "Bob gets ForeignKeyViolation" in lesson.shows("reply-cured")
    assert "Bob gets UniqueViolation" in lesson.shows("names-cured")
    assert "Bob gets UniqueViolation" in lesson.shows("tickets-ordered")


def test_an_experiment_counts_no_conflict_of_an_earlier_one(lesson: Lesson) -> None:
    assert set(re.findall(r"confl_\w+", lesson.shows("names"))) == {"confl_insert_exists"}
    assert "confl_update" not in lesson.shows("delete")
    assert "Conflicts counted: none" in lesson.shows("bookings")


def test_the_check_is_grey_without_an_answer(lesson: Lesson) -> None:
    assert lesson.shows("check-anomaly").startswith("GREY")


def test_a_broken_rule_and_a_stopped_link_are_both_anomalies(exercise: Lesson) -> None:
    assert re.match("GREEN.*no doctor is on call", exercise.answer("anomaly", exercise.solution("anomaly")))
    assert re.match("GREEN.*stops.*UniqueViolation", exercise.answer("anomaly", UNIQUE))


@pytest.mark.parametrize(
    ("part", "instead", "reason"),
    [
        ("where on_call) > 1", "where on_call) > 0", "also goes wrong in order: your query finds"),
        ('leave.format("bob")', 'leave.format("carol")', "nothing went wrong"),
        ("select 'no doctor is on call'", "select count(*)", r"Before any transaction, your query finds \[\(0,\)\]"),
        ("update doctor", "update nurse", '`alice` fails even on its own: relation "nurse"'),
        ("create table", "create tabel", "Postgres refused `schema`"),
    ],
)
def test_a_typical_mistake_is_red_for_its_reason(exercise: Lesson, part: str, instead: str, reason: str) -> None:
    assert re.match(f"RED.*{reason}", exercise.mistake("anomaly", part, instead))


def test_serial_ids_are_red_because_order_does_not_cure_them(exercise: Lesson) -> None:
    serial = UNIQUE.replace("id int", "id serial").replace("(1, 7)", "(default, 7)").replace("(2, 7)", "(default, 8)")
    assert re.match("RED.*one primary would not give", exercise.answer("anomaly", serial))
