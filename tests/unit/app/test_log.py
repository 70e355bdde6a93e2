"""The log and what regions make of it, without any server."""

import json
import sys
from collections.abc import Sequence
from uuid import UUID, uuid4

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pghc.app.arguments import canonical
from pghc.app.entries import BEGIN, VOID, Entry
from pghc.app.fold import Cursor, fold
from pghc.app.histories.hashchain import verify_chain
from pghc.app.writers import broadcast, causal
from pghc.app.writers.choosing import NAMES
from pghc.cluster.app_database.mesh import subscriber
from pghc.cluster.settings import slot
from pghc.core.chain import Row, link
from pghc.errors import BadInput
from pghc.topology import REGION_NAME

NODES = ("us-east-primary", "eu-west-primary", "ap-south-primary")
REQUEST = "018f2a6e-5c1b-7d3e-9f00-0123456789ab"
requests = st.integers(0, 12).map(lambda n: str(UUID(int=n)))
appends = st.builds(Entry, st.sampled_from(NODES), st.lists(requests, max_size=4).map(tuple), begins=st.just(False))
entries = st.lists(appends | st.just(VOID), max_size=12)


def settled(log: Sequence[Entry]) -> list[tuple[str, str]]:
    """By definition: of all (request, node) in the order of the log, the first of each request."""
    first: dict[str, str] = {}
    for entry in log:
        for request in entry.requests:
            first.setdefault(request, entry.node_id)
    return list(first.items())


@given(entries)
def test_a_request_is_settled_by_its_first_position_and_later_ones_are_void(log: list[Entry]) -> None:
    folded = fold(Cursor(), log)
    expected = settled(log)
    assert [request for request, _, _ in folded.requests] == [request for request, _ in expected]
    assert [row.node_id for row in folded.rows] == [node for _, node in expected]
    assert [row.zk_id for row in folded.rows] == list(range(1, len(expected) + 1))
    assert all(request in log[position - 1].requests for request, _, position in folded.requests)


@given(entries)
def test_what_a_log_makes_of_the_chain_is_a_valid_chain(log: list[Entry]) -> None:
    rows = fold(Cursor(), log).rows
    assert verify_chain(rows).valid is (True if rows else None)
    previous = ""
    for row in rows:
        assert row.hash == link(row.zk_id, row.node_id, previous)
        previous = row.hash


@given(entries, st.integers(0, 12))
def test_an_applier_that_stops_anywhere_is_continued_by_another_with_the_same_rows(log: list[Entry], at: int) -> None:
    whole = fold(Cursor(), log)
    before = fold(Cursor(), log[:at])
    known = [request for request, _, _ in before.requests]
    after = fold(before.cursor, log[at:], known)
    assert before.rows + after.rows == whole.rows
    assert before.requests + after.requests == whole.requests
    assert after.cursor == whole.cursor


@given(entries)
def test_the_cursor_is_the_end_of_the_rows_it_covers(log: list[Entry]) -> None:
    cursor, rows, _ = fold(Cursor(), log)
    assert cursor.position == len(log)
    last = rows[-1] if rows else Row(0, "", "")
    assert (cursor.zk_id, cursor.hash) == (last.zk_id, last.hash)


@given(appends | st.sampled_from([VOID, BEGIN]))
def test_an_entry_survives_its_encoding(entry: Entry) -> None:
    assert Entry.decode(entry.encode()) == entry


def test_an_append_takes_less_than_22_bytes_of_a_full_entry() -> None:
    """As text in a list it took 40, and ZooKeeper a third more time."""
    entry = Entry(NODES[0], tuple(str(uuid4()) for _ in range(1000)), everywhere=True)
    assert len(entry.encode()) < 22_000


@given(appends)
def test_an_entry_whose_ids_stand_as_text_in_a_list_is_read_as_well(entry: Entry) -> None:
    """So were they written once, and a log may outlive the program."""
    listed = json.dumps({"node_id": entry.node_id, "requests": entry.requests, "everywhere": entry.everywhere})
    assert Entry.decode(listed.encode()) == entry


junk = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text() | requests | requests.map(str.upper),
    lambda inner: st.lists(inner) | st.dictionaries(st.sampled_from(["node_id", "requests", "begins", "x"]), inner),
)


@given(junk.map(lambda value: json.dumps(value).encode()) | st.binary() | st.just(b"[" * 100_000))
def test_whatever_stands_in_the_log_is_an_entry_for_everybody(data: bytes) -> None:
    entry = Entry.decode(data)
    assert entry in (VOID, BEGIN) or (Entry.decode(entry.encode()) == entry and entry.node_id)
    assert all(canonical(request) == request for request in entry.requests)


@pytest.mark.parametrize(
    "requests",
    ["hello", [REQUEST.upper()], [REQUEST, REQUEST[1:]], [None], [7], {}, 7, "A" * 24, "AAAA*" + "A" * 18 + "=="],
)
def test_an_entry_with_a_request_id_that_is_none_is_void_for_everybody(requests: object) -> None:
    assert Entry.decode(json.dumps({"node_id": NODES[0], "requests": [REQUEST]}).encode()) != VOID
    assert Entry.decode(json.dumps({"node_id": NODES[0], "requests": requests}).encode()) == VOID


@pytest.mark.parametrize("node_id", ["", "1-primary", "Upper", "a b", "a" * 32])
def test_an_entry_of_a_node_that_no_row_can_name_is_void_for_everybody(node_id: str) -> None:
    assert Entry.decode(Entry(node_id, (REQUEST,)).encode()) == VOID


def test_only_true_is_true_in_an_entry() -> None:
    fields = json.loads(Entry(NODES[0], (REQUEST,)).encode())
    assert Entry.decode(json.dumps(fields | {"begins": 1, "everywhere": "yes"}).encode()) == Entry(NODES[0], (REQUEST,))


def at_depth(depth: int, data: bytes) -> Entry:
    return at_depth(depth - 1, data) if depth else Entry.decode(data)


@pytest.mark.parametrize("nested", [1, 100, 600, 900, 950])
def test_how_deep_an_entry_may_be_nested_does_not_depend_on_who_reads_it(nested: int) -> None:
    """The parser gives up by the depth of the reader's own stack: regions would have made different rows of one log."""
    entry = Entry(NODES[0], (REQUEST,))
    data = entry.encode()[:-1] + b', "x": ' + b"[" * nested + b"]" * nested + b"}"
    assert {at_depth(depth, data) for depth in (1, 100, 500)} == {entry if nested == 1 else VOID}


def test_nor_how_long_a_number_may_be() -> None:
    entry = Entry(NODES[0], (REQUEST,)).encode()[:-1] + b', "x": ' + b"1" * 5000 + b"}"
    assert Entry.decode(entry) == Entry(NODES[0], (REQUEST,))
    limit = sys.get_int_max_str_digits()
    try:
        sys.set_int_max_str_digits(0)
        assert Entry.decode(entry) == Entry(NODES[0], (REQUEST,))
    finally:
        sys.set_int_max_str_digits(limit)


@given(entries, entries)
def test_a_chain_ends_where_the_log_says_that_another_begins(log: list[Entry], others: list[Entry]) -> None:
    assert fold(Cursor(), [*log, BEGIN, *others]) == fold(Cursor(), log)


@given(st.uuids())
def test_a_request_id_has_one_form_whoever_writes_it_how(request_id: UUID) -> None:
    text = str(request_id)
    for form in (text, text.upper(), request_id.hex, f"{{{text}}}", request_id.urn):
        assert canonical(form) == text


@pytest.mark.parametrize("text", ["hello", "", "\0", "0" * 31, "5e0c" * 9, None, 7, b"x"])
def test_what_is_no_uuid_is_refused_before_anything_is_sent(text: object) -> None:
    with pytest.raises(BadInput, match="nothing was sent"):
        canonical(text)  # type: ignore[arg-type]


@given(st.from_regex(REGION_NAME, fullmatch=True), st.integers(0, 99), st.integers(0, 99))
def test_a_slot_tells_which_region_reads_it_in_whatever_term(name: str, publisher_epoch: int, epoch: int) -> None:
    assert subscriber(slot(name, publisher_epoch, epoch)) == name
    assert slot(name, publisher_epoch, epoch) != slot(name, publisher_epoch, epoch + 1)


def test_each_writer_names_the_steps_after_which_it_may_die() -> None:
    assert NAMES[-2:] == ("causal", "broadcast")
    assert causal.Causal.steps == ("numbered", "waited", "inserted")
    assert broadcast.Broadcast.steps == ("queued", "sent", "applied")
