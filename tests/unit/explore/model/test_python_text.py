"""The strings of a Python function are found without running it."""

from types import SimpleNamespace

import pytest

from pghc.explore._model.python_text import strings
from pghc.explore._model.transaction import Transaction

query = "delete from token"
PICTURE = b"\x89PNG"


def test_an_attribute_is_not_the_global_variable_of_the_same_name():
    settings = SimpleNamespace(query="select 1")
    assert strings(lambda db: db.execute(settings.query)) == []


def test_binary_data_and_a_variable_without_a_value_do_no_harm():
    found = strings(lambda db: db.execute(later, [PICTURE]))
    later = "select %s"
    assert found == ["\ufffdPNG"]


@pytest.mark.parametrize("after", [" as name", ", 1", ")", ";", "::text", "|| 'x'"])
def test_the_rest_of_an_f_string_is_also_read_from_its_closing_quote(after):
    assert after in strings(lambda db, rest=f" days'{after}": db.execute(rest))


@pytest.mark.parametrize("table", ["token", "token t", "only token", "only shop.token as t"])
def test_an_update_is_a_write_with_or_without_an_alias(table):
    update = f"update {table} set who = null"
    assert Transaction("it", function=lambda db: db.execute(update)).writing_texts == [update]
