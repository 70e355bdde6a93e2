"""Ctrl-C during the first use of a feature leaves no package half imported."""

import signal
import sys

import pytest

from pghc.lab.notebook.import_errors import needs_lab

PRESS = "signal.raise_signal(signal.SIGINT)\n"


@pytest.mark.parametrize(("presses", "is_imported"), [(1, True), (2, False)])
def test_one_interrupt_waits_for_the_import_and_a_second_one_does_not(tmp_path, monkeypatch, presses, is_imported):
    (tmp_path / "slow_to_import.py").write_text(f"import signal\n{PRESS * presses}")
    monkeypatch.syspath_prepend(tmp_path)
    usual = signal.getsignal(signal.SIGINT)
    with pytest.raises(KeyboardInterrupt), needs_lab("a figure"):
        import slow_to_import  # noqa: F401
    assert bool(sys.modules.pop("slow_to_import", None)) is is_imported
    assert signal.getsignal(signal.SIGINT) is usual


def test_an_interrupt_outside_an_import_is_not_held_back():
    with needs_lab("a figure"), pytest.raises(KeyboardInterrupt):
        signal.raise_signal(signal.SIGINT)
