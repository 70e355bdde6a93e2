"""These tests start no server either, but they run whole parts: scripts, child processes and simulations."""

from tests.helpers.raft_lesson import raft  # noqa: F401 (a fixture)
from tests.unit.conftest import no_aim  # noqa: F401 (a fixture; that module also sets up Hypothesis)
