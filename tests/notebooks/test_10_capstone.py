"""Lesson 10 shows what its text says, and each stage of its check finds a typical mistake."""

import re

import pytest

from pghc.course.checks.lesson_10_capstone import SKIP_COPIES
from tests.helpers.lessons_run import NOTEBOOKS, Lesson

LESSON = "10-capstone"

#: The folds with the solutions of the four steps
STEPS = re.findall(r"<summary>Step \d.*?</details>", (NOTEBOOKS / "solutions/answers.md").read_text(), re.DOTALL)

#: Without a transaction: each writer records the request of an entry before it inserts the row
HELPING = """
from contextlib import suppress
from kazoo.exceptions import NodeExistsError

def append(connection, zk, node_id, request_id):
    while True:
        last, previous = last_entry(connection)
        if zk.exists(f"/{last + 1}"):
            owner, request = zk.get(f"/{last + 1}")[0].decode().split()
            if not zk.exists(f"/r{request}"):
                with suppress(NodeExistsError):
                    zk.create(f"/r{request}", str(last + 1).encode())
            entry = [last + 1, owner, link(last + 1, owner, previous)]
            connection.execute("insert into chain values (%s, %s, %s)", entry)
            continue
        zk.sync("/")
        if not zk.exists(f"/r{request_id}"):
            with suppress(NodeExistsError):
                zk.create(f"/{last + 1}", f"{node_id} {request_id}".encode())
        elif (number := int(zk.get(f"/r{request_id}")[0])) <= last:
            return number
"""

#: The list of lesson 07, which is right but grows
ONE_LIST = """
import json
from contextlib import suppress
from kazoo.exceptions import BadVersionError, NodeExistsError

def append(connection, zk, node_id, request_id):
    if not zk.exists("/log"):
        with suppress(NodeExistsError):
            zk.create("/log", b"{}")
    while request_id not in (log := json.loads((read := zk.get("/log"))[0])):
        with suppress(BadVersionError):
            zk.set("/log", json.dumps(log | {request_id: node_id}).encode(), version=read[1].version)
    last, previous = last_entry(connection)
    for number, owner in list(enumerate(log.values(), 1))[last:]:
        previous = link(number, owner, previous)
        connection.execute("insert into chain values (%s, %s, %s)", [number, owner, previous])
    return list(log).index(request_id) + 1
"""

#: Claims a number and records the request in two steps
TWO_STEPS = """
from contextlib import suppress
from kazoo.exceptions import NodeExistsError

def append(connection, zk, node_id, request_id):
    zk.sync("/")
    while not (number := read(zk, f"/request-{request_id}")):
        last = catch_up(connection, zk)
        with suppress(NodeExistsError):
            zk.create(f"/entry-{last + 1}", node_id.encode())
            zk.create(f"/request-{request_id}", str(last + 1).encode())
    catch_up(connection, zk)
    return int(number)
"""

#: Relies on a lock between its look at the request and its claim
LOCK_ALONE = """
def append(connection, zk, node_id, request_id):
    with zk.Lock("/lock"):
        if not (number := read(zk, f"/request-{request_id}")):
            number = catch_up(connection, zk) + 1
            claim = zk.transaction()
            claim.create(f"/entry-{number}", node_id.encode())
            claim.create(f"/request-{request_id}", str(number).encode())
            claim.commit()
    catch_up(connection, zk)
    return int(number)
"""

#: Asks the table for the last hash before each insert. It spares stage 1, whose replication would expose that by chance
TABLE_STANDS_STILL = """
carrying_the_hash = catch_up

def catch_up(connection, zk):
    last = last_entry(connection)[0]
    if last < 10:
        return carrying_the_hash(connection, zk)
    while owner := read(zk, f"/entry-{last + 1}"):
        last += 1
        entry = [last, owner, link(last, owner, last_entry(connection)[1])]
        connection.execute("insert into chain values (%s, %s, %s)", entry)
    return last
"""

#: Holds the trigger's lock during a pause
OPEN_TRANSACTION = """
without_transaction = catch_up

def catch_up(connection, zk):
    with connection.transaction():
        return without_transaction(connection, zk)
"""

#: Asks the table twice for its last entry, which goes wrong if only some of the missing entries arrive in between
TWO_QUERIES = """
in_one_query = catch_up

def catch_up(connection, zk):
    previous, last = last_entry(connection)[1], last_entry(connection)[0]
    if last > 10 and (owner := read(zk, f"/entry-{last + 1}")):
        connection.execute("insert into chain values (%s, %s, %s)", [last + 1, owner, link(last + 1, owner, previous)])
    return in_one_query(connection, zk)
"""


def before_append(code: str) -> str:
    return f"""
def append(connection, zk, node_id, request_id, then=append):
    {code}
    return then(connection, zk, node_id, request_id)
"""


IGNORES_CASE = before_append("request_id = request_id.lower()")
LOOKS_BEFORE_IT_CREATES = before_append('zk.sync("/") and zk.exists("/log") or zk.create("/log")')
SHORT_MEMORY = before_append(
    'if 0 < int(read(zk, f"/request-{request_id}") or 0) < last_entry(connection)[0] - 150: request_id += "-new"'
)
FURTHER = pytest.mark.exhaustive("a further wrong answer")


def test_the_first_try_forks_although_each_append_has_its_own_number(lesson: Lesson) -> None:
    assert lesson.value("numbers") == [3, 4, 5, 6]
    assert "entries have the number 3" in lesson.shows("fork")
    assert lesson.has_figure("fork")
    assert "It was: two entries have one number" in lesson.shows("outcome")


def test_control_if_the_entries_arrive_the_first_try_does_not_fork(lesson: Lesson) -> None:
    change = {"db.hold()": 'db.hold(target="ap-south")', "time.monotonic() + 1": "time.monotonic() + 30"}
    with lesson.control("first-try", "fork", "outcome", change=change) as shown:
        assert "It was: there is one valid chain" in shown


def test_control_if_the_writers_agree_on_the_entries_the_hold_does_not_fork_the_chain(lesson: Lesson) -> None:
    with lesson.control("fork", "outcome", change={'region, "unused")': '"us-east", "unused")'}) as shown:
        assert "It was: there is one valid chain" in shown


def test_the_check_uses_the_trigger_that_the_lesson_shows(lesson: Lesson) -> None:
    assert SKIP_COPIES in lesson.source("schema")


def test_a_refused_transaction_creates_nothing_and_raises_nothing(lesson: Lesson) -> None:
    assert "Bob gets [RolledBackError(), NodeExistsError()]" in lesson.shows("transaction")
    assert "Booked: ['seat-1', 'seat-2']" in lesson.shows("transaction")


def code_up_to(step: int) -> str:
    """A step's solution, after the earlier ones whose helpers it keeps."""
    return "\n".join(re.findall(r"```python\n(.*?)```", "".join(STEPS[:step]), re.DOTALL))


def test_the_check_of_the_first_step_stops_before_the_retries(lesson: Lesson) -> None:
    lesson.run(code_up_to(1))
    assert re.match("GREEN.*up to 2.*later stages were not tried", lesson.rerun("stage-2"))


@pytest.mark.parametrize("step", [1, 2, 3])
def test_the_solution_of_a_step_passes_its_stages_and_fails_the_next_as_its_text_says(
    lesson: Lesson, step: int
) -> None:
    [(passed, failed, complaint)] = re.findall(r'passes stages 1 \w+ (\d)\. Stage (\d) [^"]*"(.*?)"', STEPS[step - 1])
    assert (int(passed), int(failed)) == (step + 1, step + 2)
    said = lesson.answer("append", code_up_to(step))
    assert said.startswith(f"RED: Stage {failed},"), said
    assert complaint in said


def test_a_stage_that_does_not_exist_is_refused(lesson: Lesson) -> None:
    assert "no stage 6" in lesson.output_of("checks.independent_writer(lab, impatient, last_stage=6)")


def test_the_model_solution_is_green(lesson: Lesson) -> None:
    said = lesson.answer("append", lesson.solution("append"))
    assert said.startswith("GREEN"), said


@pytest.mark.exhaustive("a further right answer")
def test_a_writer_that_needs_no_transaction_is_green(lesson: Lesson) -> None:
    said = lesson.answer("append", HELPING)
    assert said.startswith("GREEN"), said


def test_the_first_try_is_red_and_its_fork_is_drawn(lesson: Lesson) -> None:
    said = lesson.answer("append", "append = impatient")
    assert "The chain forks: number" in said
    assert "Your run: The chain forks" in said


@pytest.mark.parametrize(
    ("code", "stage", "complaint"),
    [
        pytest.param(TWO_STEPS, 3, "No request has number", marks=FURTHER),
        (TABLE_STANDS_STILL, 4, "another writer adds entries to the same primary"),
        pytest.param(LOCK_ALONE, 4, "its session expires", marks=FURTHER),
        pytest.param(OPEN_TRANSACTION, 4, "waits for its server", marks=FURTHER),
        pytest.param(ONE_LIST, 5, "bytes with ZooKeeper at first", marks=FURTHER),
        pytest.param(IGNORES_CASE, 3, "a7 and A7 both got", marks=FURTHER),
        pytest.param(TWO_QUERIES, 4, "arrive one by one", marks=FURTHER),
        pytest.param(LOOKS_BEFORE_IT_CREATES, 4, "the very first request is paused", marks=FURTHER),
        pytest.param(SHORT_MEMORY, 5, "One request has two numbers", marks=FURTHER),
    ],
    ids=[
        "two steps",
        "a table that stands still",
        "a lock alone",
        "an open transaction",
        "one list",
        "similar ids",
        "two queries",
        "an empty folder",
        "a short memory",
    ],
)
def test_a_typical_mistake_is_red_in_its_stage(lesson: Lesson, code: str, stage: int, complaint: str) -> None:
    said = lesson.answer("append", lesson.solution("append") + code)
    assert said.startswith(f"RED: Stage {stage},"), said
    assert complaint in said


#: Each writer files the entry before its own, so the very first append is cheaper than all others.
CHEAP_FIRST_APPEND = """
import json
from contextlib import suppress
from kazoo.exceptions import BadVersionError, NodeExistsError
from pghc import link

def last_number(connection):
    return connection.execute("select coalesce(max(zk_id), 0) from chain").fetchone()

def append(connection, zk, node_id, request_id):
    zk.ensure_path("/head")
    while True:
        zk.sync("/")
        data, stat = zk.get("/head")
        head = json.loads(data) if data else {"number": 0, "hash": ""}
        if data:  # help: file the newest entry before it is replaced
            for path in (f"/entry-{head['number']}", f"/request-{head['request']}"):
                with suppress(NodeExistsError):
                    zk.create(path, data)
        if zk.exists(f"/request-{request_id}"):
            mine = json.loads(zk.get(f"/request-{request_id}")[0])
            break
        number = head["number"] + 1
        mine = {"number": number, "node": node_id, "hash": link(number, node_id, head["hash"]), "request": request_id}
        with suppress(BadVersionError):
            zk.set("/head", json.dumps(mine).encode(), stat.version)
            break
    for n in range(last_number(connection)[0] + 1, mine["number"] + 1):
        entry = mine if n == mine["number"] else json.loads(zk.get(f"/entry-{n}")[0])
        connection.execute("insert into chain values (%s, %s, %s)", [n, entry["node"], entry["hash"]])
    return mine["number"]
"""


@pytest.mark.exhaustive("a further right answer, whose check takes a minute")
def test_a_writer_whose_first_append_is_cheaper_than_the_others_has_a_constant_cost(exercise):
    result = exercise.output_of(f"{CHEAP_FIRST_APPEND}\nchecks.independent_writer(lab, append)")
    assert result.startswith("GREEN"), result
