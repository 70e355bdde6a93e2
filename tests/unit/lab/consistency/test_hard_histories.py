"""Histories with heavy overlap, long cycles, and values from pandas and NumPy."""

from concurrent.futures import Future

import numpy as np
import pandas as pd
import pytest

from pghc import History, Operation, decide
from pghc.errors import BadInput
from pghc.lab.consistency.registers import Register
from pghc.lab.linearizability import Call, checked_history
from pghc.lab.plots.histories import histories


@pytest.mark.parametrize(
    ("kind", "result"),
    [
        ("set", pd.DataFrame({"id": [7]})),
        ("list", pd.Series([7])),
        ("list", np.array([7])),
        ("register", pd.DataFrame([[7]])),
        ("register", np.int64(7)),
    ],
)
def test_a_read_from_pandas_or_numpy_is_recorded_by_its_values(kind, result):
    assert History(kind).read("Bob", lambda: result) == (7,)


@pytest.mark.parametrize("result", [pd.DataFrame({"id": [7], "name": ["x"]}), bytearray(b"7"), memoryview(b"7")])
def test_a_set_is_not_read_from_several_columns_or_from_bytes(result):
    with pytest.raises(BadInput):
        History("set").read("Bob", lambda: result)


@pytest.mark.parametrize("call", [Future, lambda: (each for each in [7])])
def test_a_write_that_nobody_has_waited_for_blames_no_read(call):
    history = History("set")
    with pytest.raises(BadInput, match="has not waited"):
        history.write("Alice", 7, call)
    history.read("Bob", list)
    assert not history.decide().broken


def test_a_history_in_place_of_its_operations_is_refused():
    with pytest.raises(BadInput, match="method decide"):
        decide(History("list"))
    with pytest.raises(BadInput, match="For a History"):
        checked_history("mine", History("register"))


@pytest.mark.parametrize("value", [pd.NA, np.float32("nan"), np.array([1, 2])])
def test_a_value_that_does_not_equal_itself_is_refused(value):
    with pytest.raises(BadInput, match="No read can equal"):
        checked_history("mine", [("Alice", "write", value, 0, 1)])


def test_dollars_in_names_and_values_are_drawn_as_they_are():
    kept = decide([Operation("$a_$", "add", ("$5 #1 $6",), 0, 1), Operation("b", "read", (), 2, 3)], "set")
    assert kept.plot().html()
    assert histories({"$_$": [Call("$a_$", "write", "$_$", 0, 1), Call(1, "read", None, 2, 3)]}).html()


@pytest.mark.parametrize("kind", ["register", "set"])
def test_heavy_overlap_is_judged_without_a_list_of_all_pairs(kind, monkeypatch):
    monkeypatch.delattr("pghc.lab.consistency.orders.real_time")
    writes = [Operation(f"w{n}", "add" if kind == "set" else "write", (n,), 0, 1) for n in range(200)]
    reads = [Operation(f"r{n}", "read", (), 2, 3) for n in range(200)]
    assert decide(writes + reads, kind).why_no_more.anomaly == "stale read"


def ring(processes):
    """Each process writes, and then reads the value of the next one. No operation can be left out."""
    writes = [Operation(f"p{n}", "write", (n,), 0, 1) for n in range(processes)]
    return writes + [Operation(f"p{n}", "read", ((n + 1) % processes,), 2, 3) for n in range(processes)]


def test_a_long_cycle_is_not_searched_once_for_each_of_its_operations(monkeypatch):
    asked = []
    keeps = Register.keeps
    monkeypatch.setattr(Register, "keeps", lambda *given: asked.append(given[1]) or keeps(*given))
    assert decide(ring(500), "register").strongest == "causal"
    assert len(asked) < 500


def test_a_short_history_keeps_its_whole_cycle_and_nothing_else():
    noise = [Operation("other", "write", (100 + n,), n, n) for n in range(10)]
    assert set(decide(ring(20) + noise, "register").why_no_more.operations) == set(ring(20))
