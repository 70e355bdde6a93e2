"""Subclasses that were written for a released version have their overrides called, and append as before."""

from __future__ import annotations

import ast
import json
import subprocess
import sys
from collections.abc import Callable, Sequence
from importlib import import_module
from pathlib import Path
from typing import Any

import pytest

import pghc
from pghc.chain import Row
from pghc.cluster import Backend
from pghc.plumbing.entries import Entry
from pghc.plumbing.sequencer import Sequencer
from pghc.topology import View
from pghc.writers import NAMES, new_request_id, open_writer
from pghc.writers.causal import Causal
from tests.helpers import ROOT
from tests.helpers.clusters import begun
from tests.helpers.release import environment

QUEUE = {"append", "admit", "next_batch", "mark_sent", "answer", "join", "follow", "stop", "close"}
#: The overrides that two appends without faults call.
CALLED = {
    "naive": {"append", "close"},
    "numbered": {"append", "join", "close"},
    "locked": {"append", "join", "close"},
    "causal": QUEUE | {"until", "write", "_wait_for_predecessors", "_settle"},
    "broadcast": QUEUE | {"sent_requests", "unless_moved", "hear"},
}


@pytest.fixture
def view(cluster: Backend) -> View:
    return begun(cluster)["us-east"]


def overridden(tree: Path, name: str, view: View) -> set[str]:
    """The overrides that the package in ``tree`` calls in ``subclasses.py``."""
    command = [sys.executable, "-P", str(Path(__file__).with_name("subclasses.py")), name]
    given = json.dumps(view.to_dict())
    done = subprocess.run(command, env=environment(tree), input=given, capture_output=True, text=True, timeout=200)
    assert done.returncode == 0, done.stderr
    answer = json.loads(done.stdout)
    assert answer["numbers"] == [1, 2]
    return set(answer["called"])


@pytest.mark.parametrize("name", NAMES)
def test_the_overrides_of_a_subclass_are_called(name: str, view: View) -> None:
    assert overridden(ROOT, name, view) >= CALLED[name]


@pytest.mark.exhaustive("it runs only released code")
@pytest.mark.parametrize("name", NAMES)
def test_the_first_release_called_the_same_overrides(name: str, view: View, files_of: Callable[[str], Path]) -> None:
    assert overridden(files_of("0808f06"), name, view) >= CALLED[name]


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
@pytest.mark.parametrize(("commit", "kind"), [("0808f06", "Causal"), ("2fb4eb7", "InOrder")])
def test_a_subclass_with_the_source_that_the_lessons_showed_completes_a_dead_writers_entry(
    commit: str, kind: str, view: View, files_of: Callable[[str], Path]
) -> None:
    module = ast.parse((files_of(commit) / "pghc/writers/causal.py").read_text())
    [released] = [node for node in module.body if isinstance(node, ast.ClassDef) and node.name == kind]
    shown = [node for node in released.body if getattr(node, "name", "") in ("write", "_settle")]
    space: dict[str, Any] = vars(import_module("pghc.writers.causal")) | {"sent": pghc.sent, "Row": Row}
    space["remaining"] = import_module("pghc.arguments").remaining
    exec(compile(ast.Module(shown, []), commit, "exec"), space)  # noqa: S102  # our own released code
    copied = type("Copied", (Causal,), {"write": space["write"], "_settle": space["_settle"]})
    with Sequencer(view) as log, copied(view) as writer:
        log.take(Entry("eu-west-primary", (new_request_id(),)))
        assert writer.append(new_request_id(), 60).zk_id == 2


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_a_subclass_of_in_order_gets_a_deadline_and_completes_a_dead_writers_entry(
    view: View, monkeypatch: pytest.MonkeyPatch
) -> None:
    deadlines: list[float] = []
    completed: list[Entry] = []

    class Mine(import_module("pghc.writers.causal").InOrder):
        def write(self, requests: Sequence[str], deadline: float) -> dict[str, Row]:
            deadlines.append(deadline)
            return super().write(requests, deadline)

        def complete(self, first: int, entries: Sequence[Entry]) -> None:
            completed.extend(entries)
            super().complete(first, entries)

    monkeypatch.setattr(sys.modules["__main__"], "Mine", Mine, raising=False)
    abandoned = Entry("eu-west-primary", (new_request_id(),))
    with Sequencer(view) as log, open_writer("__main__:Mine", view) as writer:
        log.take(abandoned)
        assert writer.append(new_request_id(), 60).zk_id == 2
    assert len(deadlines) == 1
    assert deadlines[0] > 0
    assert abandoned in completed


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_the_removed_halves_of_the_store_and_the_log_still_work(view: View) -> None:
    database = import_module("pghc.database")
    with Sequencer(view) as sequencer, database.open_primary(view) as primary:

        class Mine(database.Database):
            def connection(self, what: str, **options: Any) -> Any:
                return primary.connection(what, **options)

            def snapshot(self) -> Any:
                return primary.snapshot()

        assert isinstance(primary, database.Database)
        log = import_module("pghc.log").Log(sequencer.client, view.region, 30.0, 1000)
        entry = Entry("us-east-primary", (new_request_id(),))
        position = log.take(entry)
        assert log.read(position, position) == [entry]
        assert Mine().cursor().chain == position - 1
