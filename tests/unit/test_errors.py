"""What an error says, and whether the write happened."""

import json
import linecache
import pickle
from pathlib import Path

import pytest

from pghc import errors
from pghc.errors import Behind, ClusterError, Conflict, Indefinite, NotRunning, PghcError, Unavailable, raised

ALL = [kind for kind in vars(errors).values() if isinstance(kind, type) and issubclass(kind, PghcError)]


def test_only_an_indefinite_write_may_have_happened() -> None:
    assert [kind for kind in ALL if not kind.definite] == [Indefinite]


@pytest.mark.parametrize("kind", [Unavailable, Conflict, Behind, Indefinite, ClusterError])
def test_every_error_can_be_caught_as_one_of_ours(kind: type[PghcError]) -> None:
    with pytest.raises(PghcError):
        raise kind("x")


def test_a_cluster_that_does_not_run_is_a_cluster_error() -> None:
    assert issubclass(NotRunning, ClusterError)


@pytest.mark.parametrize("kind", ALL)
def test_an_error_survives_the_way_from_another_process(kind: type[PghcError]) -> None:
    error = pickle.loads(pickle.dumps(kind("what", "remedy", node="us-east-primary")))  # noqa: S301 - our own pickle
    assert type(error) is kind
    assert (error.what, error.remedy, error.node, str(error)) == ("what", "remedy", "us-east-primary", "what. remedy")


def test_an_error_from_another_process_does_not_become_definite() -> None:
    error = ClusterError("a primary failed during the commit")
    error.definite = False
    assert not pickle.loads(pickle.dumps(error)).definite  # noqa: S301 - our own pickle


def test_what_somebody_elses_code_raised_is_said_with_its_line_and_not_with_one_of_ours() -> None:
    def theirs() -> None:
        json.loads("{")  # it is the library that raises

    with pytest.raises(ValueError, match="Expecting property name") as found:
        theirs()
    said = raised(found.value)
    assert said.startswith("JSONDecodeError: Expecting property name")
    assert said.endswith('json.loads("{")  # it is the library that raises')
    assert f"in line {theirs.__code__.co_firstlineno + 1}: " in said
    assert raised(ValueError("never raised")) == "ValueError: never raised"


@pytest.mark.parametrize(
    ("name", "where"), [(f"{Path(errors.__file__).parent}_mine.py", ", in line 1: 1 / 0"), ("<string>", "")]
)
def test_a_line_is_quoted_from_the_users_file_but_not_from_exec(
    name: str, where: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(linecache.cache, name, (6, None, ["1 / 0\n"], name))
    with pytest.raises(ZeroDivisionError) as found:
        exec(compile("1 / 0", name, "exec"), {})  # noqa: S102
    assert raised(found.value).endswith(f"division by zero{where}")
