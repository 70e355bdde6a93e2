"""`decide` on lists, sets and registers: against two other judges, at full size, and as graph, table and figure."""

import math
from collections import Counter
from itertools import repeat
from random import Random

import networkx as nx
import pytest

from pghc import Operation, decide
from pghc.errors import BadInput
from pghc.lab.consistency import exports, operations, search
from pghc.lab.consistency.operations import WRITE
from pghc.lab.consistency.orders import MODELS
from pghc.lab.plots import calls
from pghc.lab.plots.colours import RED
from tests.helpers import models
from tests.helpers.judging import build_for_lists
from tests.helpers.operations import any_history, served

KINDS = ["list", "set", "register"]
MANY = pytest.mark.exhaustive("a repetition with more seeds")


def story(kind, text):
    """Calls one after the other: who, + for a write or : for a read, and the values."""
    return [
        Operation(who, WRITE[kind] if sign == "+" else "read", tuple(values), 10 * n, 10 * n + 5)
        for n, (who, sign, *values) in enumerate(map(str.split, text.split(", ")))
    ]


def without_search(monkeypatch):
    monkeypatch.setattr(search, "MOST_STEPS", 0)
    monkeypatch.setattr(search, "STEPS_PER_CALL", 0)


def seeded(count, lengths):
    return [any_history(Random(seed), lengths[seed % len(lengths)]) for seed in range(count)]


@pytest.mark.parametrize("count", [400, pytest.param(10_000, marks=MANY)])
def test_each_verdict_is_definite_and_agrees_with_a_search_of_all_orders(count):
    met = Counter()
    for kind, history in seeded(count, range(3, 11)):
        kept = decide(history, kind)
        assert (kept.broken.keys(), kept.unknown) == (models.broken(history, kind), ()), (kind, history)
        met[kind, kept.strongest] += 1
    assert all(met[kind, model] for kind in KINDS for model in MODELS), met


@pytest.mark.exhaustive("Go must compile the other judge")
def test_each_verdict_on_longer_histories_is_definite_and_agrees_with_porcupine(tmp_path):
    many = seeded(10_000, range(5, 21))
    said = build_for_lists(tmp_path)([history for _, history in many])
    verdicts = [decide(history, kind) for kind, history in many]
    assert not [kept for kept in verdicts if "linearizable" in kept.unknown]
    assert said == ["linearizable" not in kept.broken for kept in verdicts]
    assert 1000 < said.count(False) < 9000


def test_a_violation_is_one_without_the_other_operations_and_needs_each_of_its_own():
    def is_broken(promise, those):
        forgotten = [each for each in history if each.op != "read" and each not in those]
        free = [each._replace(process=str(n), invoked=-1, answered=None) for n, each in enumerate(forgotten)]
        return promise in models.broken([*those, *free], kind)

    for kind, history in seeded(150, range(4, 8)):
        for promise, contradiction in decide(history, kind).broken.items():
            those = contradiction.operations
            assert is_broken(promise, those)
            assert not any(is_broken(promise, [each for each in those if each != one]) for one in those)


def test_the_graph_has_a_cycle_exactly_if_no_order_exists():
    for kind, history in seeded(400, range(5, 25)):
        written = [each.values for each in history if each.op != "read"]
        if len(written) == len(set(written)):
            kept = decide(history, kind)
            assert nx.is_directed_acyclic_graph(kept.graph()) != ("sequentially consistent" in kept.broken)
            if kind != "register":
                assert nx.is_directed_acyclic_graph(kept.graph(real_time=True)) != ("linearizable" in kept.broken)


# By name

FORK = "a + x, b + y, p : x, q : y"


def test_a_long_fork_is_named_and_its_cycle_alternates_between_shown_and_missed_writes():
    kept = decide(story("set", FORK), "set")
    assert (kept.strongest, kept.why_no_more.anomaly) == ("causal", "long fork")
    assert sorted(kept.graph().edges) == [(0, 2, "wr"), (1, 3, "wr"), (2, 1, "rw"), (3, 0, "rw")]
    assert kept.graph().nodes[2] == {"label": "p read x", "operation": kept.operations[2]}
    assert kept.table().violates.tolist() == [False, False, True, True]


@pytest.mark.parametrize(
    ("kind", "text", "strongest", "anomaly"),
    [
        ("set", "p + a, q :", "sequentially consistent", "stale read"),
        ("set", "p + a, q + b, r : a, r : b", "none", ""),
        ("set", "p + a, q : z", "none", "unwritten value"),
        ("set", "p + a, q : a a", "none", ""),
        ("set", "p : a, p + a", "only session guarantees", ""),
        ("register", "p + a, p + b, q : a", "sequentially consistent", "stale read"),
        ("register", "p + a, q + b, p : b, q : a", "causal", "stale read"),
        ("register", "p + a, p + b, q : b, q : a", "none", "stale read"),
        ("register", "p + a, q : z", "none", "unwritten value"),
        ("register", "q : a, p + a", "sequentially consistent", ""),
    ],
)
def test_an_anomaly_gets_a_name_only_if_it_has_one(kind, text, strongest, anomaly):
    kept = decide(story(kind, text), kind)
    assert (kept.strongest, kept.why_no_more.anomaly) == (strongest, anomaly)


@pytest.mark.parametrize("kind", KINDS)
def test_an_answer_precedes_a_request_of_the_same_moment_only_within_a_process(kind):
    write = Operation("p", WRITE[kind], ("a",), 0, 5)
    assert not decide([write, Operation("p", "read", (), 5, 9)], kind)
    assert decide([write, Operation("q", "read", (), 5, 9)], kind)


def test_a_read_of_a_register_is_not_drawn_as_stale_because_it_lacks_a_replaced_value():
    [axes] = decide(story("register", "p + a, p + b, q : b"), "register").plot().axes
    assert [text.get_text() for text in axes.texts] == ["writes a", "writes b", "reads b"]


def test_order_by_id_breaks_a_list_and_the_explanation_points_to_the_set_which_it_keeps():
    text = "p + b, p + a, p : a b"
    assert "judge them as a set" in str(decide(story("list", text)))
    assert "as a set" not in str(decide(story("list", "p + a, p :")))
    assert decide(story("set", text), "set")


def test_the_figure_names_the_session_guarantee_that_its_operations_break():
    heading = decide(story("set", "p + a, p :"), "set").plot().heading
    assert heading == "The history is not causal: it breaks “read your writes”"


def test_a_register_may_begin_with_a_value_and_may_get_it_again():
    history = story("register", "q : zero, p + one, q : one, p + zero, q : zero")
    assert decide(history, "register", initial="zero")
    assert not decide(history, "register")
    assert not decide(story("register", "q :"), "register", initial="zero")
    assert "read your writes" not in decide(history, "register")._repr_html_()


@pytest.mark.parametrize(
    ("history", "options", "said"),
    [
        (story("register", "p + a"), {}, 'For a register, pass "register"'),
        (story("list", "p + a"), {"kind": "set"}, 'For a list, pass "list"'),
        (story("set", "p + a"), {"kind": "queue"}, "not a kind"),
        (story("set", "p + a"), {"kind": "set", "initial": "a"}, "no initial value"),
        (story("set", "p + a, q + a"), {"kind": "set"}, "a was added twice"),
        (story("register", "p : a b"), {"kind": "register"}, "one value, or none"),
        (story("register", "p : 0"), {"kind": "register", "initial": 0}, "returned '0', but the written value is 0"),
        (story("register", "p :"), {"kind": "register", "initial": [0]}, "cannot hold"),
        (repeat(story("list", "p :")[0]), {}, "more than 50,000 operations"),
    ],
)
def test_a_history_that_does_not_fit_its_object_is_refused(history, options, said):
    with pytest.raises(BadInput, match=said):
        decide(history, **options)


def test_too_many_values_or_edges_are_refused(monkeypatch):
    kept = decide(story("set", FORK), "set")
    monkeypatch.setattr(exports, "MOST_EDGES", 3)
    monkeypatch.setattr(operations, "MOST_VALUES", 1)
    with pytest.raises(BadInput, match="more than 3 edges"):
        kept.graph()
    with pytest.raises(BadInput, match="more than 1 values"):
        decide(kept.operations, "set")


# Long histories


@pytest.mark.parametrize("kind", KINDS)
def test_5000_operations_get_a_definite_verdict_a_short_text_and_a_small_figure(kind, monkeypatch):
    without_search(monkeypatch)
    kept = decide(served(Random(1), kind, 5000, 8, lag=60, is_ordered=False), kind)
    assert not kept.unknown
    assert "sequentially consistent" in kept.broken
    assert len(str(kept)) < 500
    assert len(kept._repr_html_()) < 3000
    [axes] = kept.plot().axes
    assert "of 5,000 operations are drawn" in axes.get_title()
    assert len(kept.why_no_more.operations) <= len(axes.lines) <= 12


def test_of_long_reads_only_the_values_that_matter_are_told_and_drawn():
    old = " ".join(map(str, range(20)))
    text = ", ".join([*(f"w + {n}" for n in range(20)), "a + x", "b + y", f"p : {old} x", f"q : y {old}"])
    kept = decide(story("set", text), "set")
    assert kept.why_no_more.explanation.startswith("p read x but not y; q read y but not x: ")
    plot = kept.plot()
    red = {text.get_text().replace("\n", " ") for text in plot.axes[0].texts if text.get_color() == RED}
    others = {text.get_text() for text in plot.axes[0].texts if text.get_color() != RED}
    note = "stale, not sequentially consistent"
    assert (red, others) == ({"reads x but not y", "reads y but not x", note}, {"adds x", "adds y"})
    assert plot.heading == "The history is causal, but is not sequentially consistent: it has a long fork"


def test_a_register_that_repeats_its_values_is_searched():
    assert decide(served(Random(2), "register", 1000, 5, distinct=5), "register")


def test_a_search_that_explodes_ends_with_unknown_which_is_not_true(monkeypatch):
    monkeypatch.setattr(search, "MOST_STEPS", 2000)
    writes = [Operation(f"w{n}", "write", (n % 10,), 0, 100) for n in range(20)]
    reads = [Operation("r", "read", (n % 2,), 200 + 2 * n, 201 + 2 * n) for n in range(4)]
    kept = decide(writes + reads, "register")
    assert (bool(kept), kept.strongest, kept.broken) == (False, "unknown", {})
    assert str(kept).startswith("The history is sequentially consistent, and it is unknown whether it is linearizable.")
    assert "The search gave up" in str(kept)
    assert "<td>linearizable</td><td>unknown</td>" in kept._repr_html_()
    assert "unknown" in kept.plot().heading
    assert "unknown" in calls({"mine": kept}).heading


def test_the_search_of_each_model_has_a_bound(monkeypatch):
    without_search(monkeypatch)
    assert decide(story("register", "p + a, q + a, r : a"), "register").unknown == MODELS


@pytest.mark.parametrize(("reader", "answered", "broken"), [("q", None, MODELS[:1]), ("p", 100, MODELS)])
def test_unread_writes_hide_no_violation_if_they_are_unanswered_or_it_is_not_causal(
    reader, answered, broken, monkeypatch
):
    monkeypatch.setattr(search, "MOST_STEPS", 2000)
    unread = [Operation(f"w{n}", "write", (n,), 0, answered) for n in range(20)]
    kept = decide(unread + story("register", f"p + a, p + a, p + b, {reader} : a"), "register")
    assert (tuple(kept.broken), kept.unknown) == (broken, ())


def test_the_table_has_milliseconds_and_keeps_integers():
    table = decide([Operation("p", "add", (7,), 10**6, None), Operation("q", "read", (7,), 3e6, 5e6)], "set").table()
    assert table.written[0] == 7
    assert isinstance(table.written[0], int)
    assert math.isnan(table.answered_ms[0])
    assert table.loc[1, ["returned", "invoked_ms", "answered_ms"]].tolist() == [(7,), 2, 4]
    assert table.outcome.tolist() == ["unknown", "committed"]


def test_a_stale_read_is_named_and_drawn_although_its_value_is_written_again_later():
    later = ", ".join(f"p + {'ab'[n % 2]}" for n in range(40))
    kept = decide(story("register", f"p + a, p + b, q : a, {later}"), "register")
    assert kept.why_no_more.anomaly == "stale read"
    assert kept.why_no_more.calls == ("p wrote a", "p wrote b", "q read a")
    assert "reads a" in [text.get_text() for text in kept.plot().axes[0].texts]


def test_the_search_of_a_register_takes_steps_in_proportion_to_its_length(monkeypatch):
    monkeypatch.setattr(search, "MOST_STEPS", 0)
    assert decide(served(Random(2), "register", 3000, 5, distinct=5), "register")
