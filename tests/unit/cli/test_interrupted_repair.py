"""The last line of `pghc up` after an interrupt on a running cluster."""

from unittest.mock import Mock

import pytest

from pghc.cli import interrupts
from pghc.cli.cluster import start_cluster


@pytest.mark.parametrize(("healthy", "left"), [(True, "runs as before"), (False, "half done: `pghc up` completes it")])
def test_only_a_cluster_that_needed_no_repair_is_said_to_run_as_before(monkeypatch, healthy, left):
    monkeypatch.setattr(interrupts, "_left", "")
    backend = Mock(status=lambda: Mock(running=True, healthy=healthy), up=Mock(side_effect=KeyboardInterrupt))
    with pytest.raises(KeyboardInterrupt):
        start_cluster(backend)
    assert left in interrupts.farewell()
