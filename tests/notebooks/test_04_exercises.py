"""The checks of lesson 04 accept right answers, and explain wrong ones."""

import pytest

FURTHER = pytest.mark.exhaustive("a further wrong answer, whose check takes seconds")

LESSON = "04-total-order"


IN_SQL = '''
def append(connection, zk, node_id):
    return connection.execute("""
        insert into chain select %(n)s, %(node)s::text, md5(%(n)s || %(node)s::text || coalesce(max(hash), ''))
        from chain where zk_id = (select max(zk_id) from chain) returning zk_id""",
        {"n": take_number(zk), "node": node_id}).fetchone()[0]
'''
COUNTS_ATTEMPTS = """
def wait_for(connection, number, timeout):
    for _ in range(int(timeout * 20)):
        hashes = {0: ""} | dict(connection.execute("select zk_id, hash from chain").fetchall())
        if number in hashes:
            return hashes[number]
        time.sleep(0.05)
    raise TimeoutError
"""
BY_MAXIMUM = 'MAY_DELIVER = "new.zk_id = (select coalesce(max(zk_id), 0) + 1 from chain)  -- the next one"'
OTHERS = {"numbered": IN_SQL, "wait": COUNTS_ATTEMPTS, "deliver": BY_MAXIMUM}


@pytest.mark.parametrize("name", OTHERS)
def test_the_model_solution_and_another_right_one_are_green(exercise, name):
    for answer in (exercise.solution(name), OTHERS[name]):
        said = exercise.answer(name, answer)
        assert said.startswith("GREEN"), said


@pytest.mark.exhaustive("a further answer to the same exercise")
def test_a_condition_may_compare_the_hashes(exercise):
    follows = "md5(new.zk_id || new.node_id || hash) = new.hash"
    assert exercise.mistake("deliver", "zk_id = new.zk_id - 1", follows).startswith("GREEN")


@pytest.mark.exhaustive("a further answer to the same exercise")
def test_a_writer_may_lock_its_table_and_name_the_lessons_key(exercise):
    said = exercise.answer("numbered", LOCKS)
    assert said.startswith("GREEN"), said


def test_a_writer_that_reads_before_it_has_its_number_misses_an_entry(exercise):
    answer = exercise.solution("numbered").replace("    number = take_number(zk)\n", "")
    said = exercise.answer("numbered", answer.replace("    previous =", "    number = take_number(zk)\n    previous ="))
    assert said.startswith("RED"), said
    assert "Entry 6 arrives" in said


LOCKS = """
def append(connection, zk, node_id):
    with connection.transaction():
        connection.execute("lock table chain")
        number = take_number(zk)
        [previous] = connection.execute("select hash from chain order by zk_id desc").fetchone() or [""]
        entry = [number, node_id, link(number, node_id, previous)]
        connection.execute("insert into chain values (%s, %s, %s) on conflict (zk_id) do nothing", entry)
    return number
"""
WAITS_ALREADY = """
def append(connection, zk, node_id):
    number = take_number(zk)
    previous = wait_for(connection, number - 1, TIMEOUT)
    connection.execute("insert into chain values (%s, %s, %s)", [number, node_id, link(number, node_id, previous)])
    return number
"""


@pytest.mark.parametrize("timeout", [1, pytest.param(600, marks=FURTHER)])
def test_a_writer_that_already_waits_is_told_that_it_is_ahead(exercise, timeout):
    said = exercise.answer("numbered", exercise.solution("wait") + WAITS_ALREADY.replace("TIMEOUT", str(timeout)))
    assert "It must not wait in this exercise" in said


GIVES_UP = 'raise TimeoutError(f"entry {number} has not arrived")'
COUNTS_ON = 'connection.execute("select count(*) + 1 from chain").fetchone()[0]'


@pytest.mark.parametrize(
    ("name", "part", "instead", "because"),
    [
        ("numbered", "= take_number(zk)", f"= {COUNTS_ON}", "the zk_id 4, but the next number is 5"),
        ("numbered", 'order by zk_id desc limit 1"', 'where zk_id = %s", [number - 1]', "its entry is late"),
        pytest.param(
            "numbered",
            "[number, node_id, link(number,",
            f"[n := {COUNTS_ON}, node_id, link(n,",
            "the zk_id 4, but the next number is 5",
            marks=FURTHER,
        ),
        ("wait", "return row[0]", "with connection: return row[0]", "has closed the connection"),
        ("wait", GIVES_UP, 'return ""', "would break the chain"),
        ("wait", "if row:", 'if connection.execute("table chain").fetchone()[0] and row:', "holds no entry"),
        pytest.param(
            "wait",
            "time.monotonic() + timeout",
            "time.monotonic() + 4",
            "you still waited",
            marks=FURTHER,
        ),
        pytest.param("wait", "zk_id = %s", "zk_id >= %s order by zk_id", "would break the chain", marks=FURTHER),
        pytest.param("wait", "time.monotonic() < deadline", "True", "you still waited", marks=FURTHER),
        ("wait", "while time.monotonic() < deadline", "for _ in range(round(timeout / 0.005))", "The server was busy"),
        ("wait", "zk_id = %s", "zk_id >= %s order by zk_id desc", "wait_for(connection, 1, 1.0) returned"),
        ("wait", "time.sleep(0.005)", "pass", "you pause between two queries"),
        ("wait", "sleep(0.005)", "sleep(3)", "comes long after the entry has arrived"),
        pytest.param("wait", "+ timeout", "+ int(timeout)", "You gave up after only", marks=FURTHER),
        pytest.param("wait", "+ timeout", "+ (timeout or 4)", "You gave up only after", marks=FURTHER),
        pytest.param("numbered", "zk_id desc", "zk_id::text desc", "an entry that follows 102", marks=FURTHER),
        ("deliver", "new.zk_id = 1", "new.zk_id::text like '1%'", "no entry, and entry 10 arrives"),
        ("deliver", "new.zk_id = 1 or ", "", "the first entry has no predecessor"),
        ("deliver", "- 1)", "- 1 and node_id <> new.node_id)", "entry 2 arrives from us-east"),
        pytest.param("deliver", "- 1)", "- 1);", "Leave out the final semicolon", marks=FURTHER),
        pytest.param("deliver", "zk_id = new.zk_id - 1", "zk_id < new.zk_id", "entry 2 is missing", marks=FURTHER),
    ],
)
def test_a_typical_mistake_is_red_for_its_reason(exercise, name, part, instead, because):
    said = exercise.mistake(name, part, instead)
    assert said.startswith("RED"), said
    assert because in said
