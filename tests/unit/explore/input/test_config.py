"""The TOML file of `pghc explore` is read as people save it, and a wrong one is refused before a server starts."""

import re
from pathlib import Path

import pytest

from pghc.errors import BadInput
from pghc.explore import explore
from pghc.explore.exploration import Exploration
from pghc.explore.input import config, sources

FILE = '''# Grüße
migrate = """
./migrate &&
echo done"""
ranges = true
ordered = ["log in"]
replication = "Spock"

[operations]
"log in" = "curl localhost:$PORT/login"
'''
OPERATION = '\n[operations]\nbuy = "true"\n'


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("name", ["explore.toml", "explore.toml.txt"])
def test_the_file_may_be_saved_as_windows_saves_it(tmp_path, encoding, name):
    (tmp_path / name).write_text(FILE, encoding=encoding, newline="\r\n")
    given = sources.read([tmp_path / name])
    assert given.settings.migrate == "./migrate &&\necho done"
    assert (given.settings.ranges, given.settings.replication, given.settings.folder) == (True, ("spock",), tmp_path)
    [log_in] = given.transactions
    assert (log_in.name, log_in.operation, log_in.is_ordered) == ("log in", "curl localhost:$PORT/login", True)


def test_the_callers_options_add_names_and_replace_values(tmp_path):
    (tmp_path / "explore.toml").write_text(FILE)
    options = config.parse_settings({"replication": "all", "operations": {"ping": print}})
    given = sources.read([str(tmp_path / "explore.toml"), {"count": "select 1"}], ["ping"], options)
    assert given.settings.replication == ("postgres", "pglogical", "pgactive", "spock")
    assert {each.name: each.is_ordered for each in given.transactions} == {"count": False, "log in": True, "ping": True}


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (f'migrat = "x"{OPERATION}', r"unknown key 'migrat'\. Did you mean 'migrate'\?"),
        (f"timeout = 5{OPERATION}", "Give the option --timeout"),
        (f'{OPERATION}seed = "./seed"', r"key 'seed' below \[operations\]"),
        (f'{OPERATION}log in = "x"', r"not valid TOML.*line 4"),
        (f'{OPERATION}a.b = "x"', "Put a name with a dot in quotes"),
        (f'{OPERATION}sell = ["curl", "x"]', "operation 'sell' is .* not a command"),
        (f'serve = " "{OPERATION}', "`serve` is ' ', which is not a command"),
        (f'ranges = "yes"{OPERATION}', "Write true or false"),
        (f'ordered = ["sell"]{OPERATION}', "no transaction 'sell' to order"),
        (f"ignore = [1]{OPERATION}", "Give a list of names"),
        (f'ignore = ["last_login"]{OPERATION}', r"Write TABLE\.COLUMN"),
        (f'replication = "bdr"{OPERATION}', "no replication 'bdr'. Use one of postgres, pglogical"),
        (f'{OPERATION}[accept]\n"commits: buy" = ""', "accepted without a reason"),
        (f'{OPERATION}[accept]\n"commits: sell" = "why"', "commits: sell"),
        (f'{OPERATION}[accept]\n"everything" = "why"', "everything"),
        (f"repeats = -1{OPERATION}", "whole number from 0"),
        (f"{OPERATION}repeats = 0", r"key 'repeats' below"),
        (f'ready = "true"{OPERATION}', "`ready`, but no `serve`"),
        ('migrate = "x"', "there is no operation"),
        ("", "there is no transaction"),
    ],
)
@pytest.mark.filterwarnings("ignore:.*is empty")
def test_a_wrong_file_is_refused_before_a_server_starts(tmp_path, monkeypatch, text, message):
    monkeypatch.delattr(Exploration, "run")
    (tmp_path / "explore.toml").write_text(text)
    with pytest.raises(BadInput, match=message):
        explore(tmp_path / "explore.toml")


def test_a_missing_file_is_not_taken_for_sql():
    with pytest.raises(BadInput, match=r"cannot read .*nowhere\.toml"):
        explore("nowhere.toml")


def test_a_second_file_is_refused(tmp_path):
    (tmp_path / "explore.toml").write_text(OPERATION)
    with pytest.raises(BadInput, match="there are 2 TOML files"):
        explore(tmp_path / "explore.toml", tmp_path / "explore.toml")


def test_the_manual_shows_the_examples_as_they_are():
    root = Path(__file__).parents[4]
    page = (root / "docs/explore/index.md").read_text()
    assert (root / "examples/fastapi/explore.toml").read_text() in page
    page = (root / "examples/django/README.md").read_text()
    for function in re.search(r"```python\n(.*?)```", page, re.DOTALL)[1].split("\n\n\n"):
        assert function in (root / "examples/django/test_accounts.py").read_text()


def test_an_error_inside_a_code_fence_has_the_line_of_the_file():
    with pytest.raises(BadInput, match="line 4"):
        config.from_toml(Path("pghc.toml"), "\n\n```toml\nranges = yes\n```\n")
