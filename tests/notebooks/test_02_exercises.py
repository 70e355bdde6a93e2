"""The checks of lesson 02 accept right answers, and explain wrong ones."""

import pytest

FURTHER = pytest.mark.exhaustive("a further wrong answer, whose check takes seconds")

LESSON = "02-chain"


IN_SQL = '''
def append(connection, node_id):
    return connection.execute("""
        insert into chain select zk_id + 1, %(node)s::text, md5((zk_id + 1) || %(node)s::text || hash)
        from (select zk_id, hash from chain union select 0, '' order by 1 desc limit 1) last
        returning zk_id""", {"node": node_id}).fetchone()[0]
'''
BY_JOIN = '''
WRONG_ENTRIES = """
    select c.zk_id from chain c left join chain p on p.zk_id = c.zk_id - 1
    where c.hash is distinct from md5(c.zk_id || c.node_id || case when c.zk_id = 1 then '' else p.hash end)
    union select zk_id from chain group by zk_id having count(*) > 1"""
'''
#: Fails in the lesson's race, where several entries have the highest number.
SINGLE_LAST_ENTRY = "where hash = (select hash from chain where zk_id = (select max(zk_id) from chain))"


@pytest.mark.parametrize(("name", "other"), [("append", IN_SQL), ("verify", BY_JOIN)], ids=["append", "verify"])
def test_the_model_solution_and_another_right_one_are_green(exercise, name, other):
    for answer in (exercise.solution(name), other):
        said = exercise.answer(name, answer)
        assert said.startswith("GREEN"), said


def test_a_red_result_has_the_table_the_expected_entry_and_the_answers_statements(exercise):
    said = exercise.mistake("append", 'order by zk_id desc limit 1"', 'where node_id = %s", [node_id]')
    assert "the table in eu-west holds (1, us-east, f672…).\nExpected: you commit the entry (2, 'eu-west'," in said
    assert "execute('select zk_id, hash from chain where node_id = %s', ['eu-west']) → no row" in said


def test_a_red_result_shows_a_template_string_as_sql(exercise):
    answer = """def append(connection, node_id): connection.execute(t"insert into chain values (1, {node_id}, 'x')")"""
    said = exercise.answer("append", answer)
    assert """execute("insert into chain values (1, {node_id}, 'x')", ['us-east'])""" in said


@pytest.mark.parametrize(
    ("name", "part", "instead", "because"),
    [
        ("append", '(0, "")', '(-1, "")', "the next number is 1"),
        pytest.param("append", "zk_id desc", "zk_id", "the next number is 3", marks=FURTHER),
        pytest.param("append", "order by zk_id desc", "order by ctid desc", "the next number is 3", marks=FURTHER),
        ("append", "link(number + 1,", "link(number,", "is link(0, 'us-east', ''), and not link(1, 'us-east', '')"),
        ("append", "    last =", "    connection.execute('begin; lock table chain'); last =", "a transaction open"),
        ("append", "return number", "connection.close(); return number", "has closed the connection"),
        ("append", "order by zk_id desc limit 1", SINGLE_LAST_ENTRY, "the chain is damaged"),
        ("append", "zk_id desc", "zk_id::text desc", "has the zk_id 10, but"),
        pytest.param("append", "values (%s,", "values (%s::smallint,", "smallint out of range", marks=FURTHER),
        ("append", "from chain", "from (select * from chain limit 1000) part", "one entry 70001 that follows"),
        ("verify", "select zk_id\n", "select zk_id::smallint\n", "smallint out of range"),
        pytest.param("verify", "from chain", "from (table chain limit 1000) part", "For a large table", marks=FURTHER),
        ("verify", "order by zk_id\n", "order by zk_id desc limit 1\n", "For a random chain"),
        pytest.param("verify", "(order by zk_id)", "(order by zk_id::text)", "entry 10 follows entry 9", marks=FURTHER),
        ("verify", "zk_id <> previous_id", "zk_id > previous_id", "fitting hashes that repeat a number"),
        ("verify", "lag(hash, 1, '')", "lag(hash)", "For a changed first entry, your query returns no row"),
        pytest.param("verify", "zk_id <> previous_id + 1 or ", "", "must follow entry 3", marks=FURTHER),
        ("verify", "as (order by zk_id)", "as ()", "arrived backwards"),
    ],
)
def test_a_typical_mistake_is_red_for_its_reason(exercise, name, part, instead, because):
    said = exercise.mistake(name, part, instead)
    assert said.startswith("RED"), said
    assert because in said
