"""Unit tests start no server."""

import pytest
from hypothesis import HealthCheck, settings

from pghc.cli import advice

# On a busy machine one example may take long; that says nothing about the code.
# Every run tries the same examples. A test that needs more of them says so.
settings.register_profile(
    "unhurried", derandomize=True, max_examples=30, deadline=None, suppress_health_check=[HealthCheck.too_slow]
)
settings.load_profile("unhurried")


@pytest.fixture(autouse=True)
def no_aim(monkeypatch: pytest.MonkeyPatch) -> None:
    """What a command was given it keeps until its process ends; here many share one."""
    monkeypatch.setattr(advice, "aim", {})
