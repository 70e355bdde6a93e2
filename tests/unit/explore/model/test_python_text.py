"""The strings of a Python function are found without running it."""

from functools import wraps
from types import SimpleNamespace
lazy from string import octdigits

import pytest

from pghc.explore.model import sql_text
from pghc.explore.model.python_text import strings
from pghc.explore.model.transaction import Transaction

query = "delete from token"
PICTURE = b"\x89PNG"


def test_an_attribute_is_not_the_global_variable_of_the_same_name():
    settings = SimpleNamespace(query="select 1")
    assert strings(lambda db: db.execute(settings.query)) == []


def test_a_lazily_imported_string_is_found_before_its_first_use():
    assert strings(lambda db: db.execute(octdigits)) == ["01234567"]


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


class Lazy:
    """Like Django's lazy objects, it does its work when code asks for its class."""

    @property
    def __class__(self):
        raise LookupError("not configured")


def test_a_lazy_object_is_not_evaluated():
    mailer = Lazy()
    assert strings(lambda: mailer.send(query)) == [query]


def test_a_function_that_wraps_itself_is_read_once():
    def purge(db):
        db.execute(query)

    assert strings(wraps(purge)(purge)) == [query]


def test_the_strings_of_a_set_are_found():
    assert set(strings(lambda word: word in {"a", "b", "c"})) == {"a", "b", "c"}


def test_an_operation_is_read_like_a_transaction():
    assert Transaction("it", operation=lambda: query).writing_texts == [query]


@pytest.mark.parametrize("before", ["", "select 1; ", "-- at night\n"])
def test_the_body_of_a_do_is_read_wherever_a_statement_begins(before):
    text = before + "do $$ <<purge>> begin null; delete from token; end $$"
    assert query in sql_text.reachable_statements([text], {})


def test_the_do_of_an_upsert_has_no_body():
    text = "insert into note values (1) on conflict (id) do update set who = 'ann; delete from token'"
    assert query not in sql_text.reachable_statements([text], {})
