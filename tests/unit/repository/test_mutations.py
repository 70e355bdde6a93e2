"""The mutants with which authors try a check."""

import pytest
from lessons.mutations import mutants_of
from mutants import SCRIPTS, Exercise, Judge, Outcome, chosen_exercises, reasons_in, report, try_mutants

ANSWER = """
def withdraw(connection, amount):
    with connection.transaction():
        connection.execute("lock table account")
        connection.execute("update account set total = total - %s where total >= %s and open", [amount, amount])
    return amount > 0
"""


@pytest.mark.parametrize(
    "expected",
    [
        "return amount >= 0",
        "return amount > 1",
        "transaction():\n        connection.execute('update",
        "amount):\n    connection.execute('lock",
        "amount])\n        connection.execute('lock",
        "total + %s",
        "total > %s",
        "%s or open",
        "and (true or open)",
        "total = coalesce(account.total, total - %s) where",
    ],
)
def test_comparisons_constants_and_statements_are_changed_in_python_and_in_sql(expected):
    assert [mutant for mutant in mutants_of(ANSWER) if expected in mutant.code]


def test_a_mutant_is_named_by_its_one_change():
    changes = [mutant.change for mutant in mutants_of("def is_late(a, b):\n    return a < b")]
    assert changes == ["- return a < b\n+ return a <= b", "- return a < b\n+ return a > b"]


def test_every_exercise_has_mutants_and_every_reason_belongs_to_one():
    exercises = chosen_exercises([], None)
    for exercise in exercises:
        changes = {mutant.change for mutant in mutants_of(exercise.solution)}
        assert changes, exercise.name
        assert reasons_in(exercise.reasons).keys() <= changes, exercise.name
    assert set(SCRIPTS.glob("right_mutants/*")) <= {exercise.reasons for exercise in exercises}


@pytest.fixture
def exercise(tmp_path):
    """Its solution has the same line twice."""
    solution = "def f(a, b):\n    a = not a\n    b.note(a)\n    a = not a\n    return a"
    return Exercise("20-f", solution, "check(f)", "", tmp_path, tmp_path / "20-f.toml")


def test_a_check_that_refuses_the_model_solution_ends_the_run(exercise, monkeypatch):
    monkeypatch.setattr(Judge, "outcome_of", lambda *_: Outcome("red", "Wrong."))
    with pytest.raises(SystemExit, match="The model solution 20-f is red"):
        try_mutants(exercise, None)


@pytest.mark.parametrize("place", [0, 1])
def test_a_green_mutant_is_not_hidden_by_a_red_one_with_the_same_change(exercise, monkeypatch, place):
    change = "- a = not a\n+ a = a"
    twins = [mutant.code for mutant in mutants_of(exercise.solution) if mutant.change == change]
    green = {exercise.solution, twins[place]}
    monkeypatch.setattr(Judge, "outcome_of", lambda _, code: Outcome("green" if code in green else "red", ""))
    assert try_mutants(exercise, None)[change].colour == "green"


@pytest.mark.parametrize(
    ("colour", "reason", "said"),
    [("red", "It is right.", "listed as right, but is red"), ("green", "", "1 unexplained")],
    ids=["a right answer is red", "the reason is empty"],
)
def test_a_listed_mutant_fails_the_run_if_it_is_red_or_has_no_reason(exercise, capsys, colour, reason, said):
    exercise.reasons.write_text(f'[[mutant]]\nchange = "- a"\nreason = "{reason}"')
    assert not report(exercise, {"- a": Outcome(colour, "")})
    assert said in capsys.readouterr().out
