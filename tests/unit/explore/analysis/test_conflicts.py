"""Neither an entry nor a pair excuses more than its own conflict."""

from types import SimpleNamespace

import pytest

from pghc.explore._analysis.conflicts import conflicts_of
from pghc.explore._checker.outcome import Witness
from pghc.explore._input.accept import entry_of
from pghc.explore._model.anomaly import AnomalyKind, RunAnomaly
from pghc.explore._model.evidence import PlayedGroup
from pghc.explore._model.transaction import Transaction


def outcome(names, replication="postgres", formerly=()):
    witness = Witness(RunAnomaly(AnomalyKind.READER, "item", formerly=formerly), None, 0)
    trial = PlayedGroup(list(map(Transaction, names)), replication=replication)
    return SimpleNamespace(trial=trial, witnesses=lambda _: [witness], collisions=())


@pytest.mark.parametrize(("tables", "is_accepted"), [("bill", False), ("log", False), ("bill, log", True)])
def test_former_names_accept_a_conflict_only_together(tables, is_accepted):
    entry = entry_of(f"reader: {tables}", "Known.", ["a", "b"])
    (conflict,) = conflicts_of([outcome("ab", formerly=("bill", "log"))], [entry])
    assert (conflict.entry is entry) == is_accepted
