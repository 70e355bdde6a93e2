"""A signal ends a command's work even if it comes where Python ignores exceptions."""

from __future__ import annotations

import signal
import subprocess
import sys

import pytest

PROGRAM = """
import signal, time
from pghc.cli import commands, interrupts, main

class Garbage:
    def __del__(self):
        {finalizer}

def command():
    interrupts.GRACE = {grace}
    try:
        Garbage()
        time.sleep({work})
    finally:
        time.sleep({clean_up})
        print("cleaned up")

commands.main = command
main()
"""


def run(finalizer, work=100, clean_up=0.2, grace=20):
    code = PROGRAM.format(finalizer=finalizer, work=work, clean_up=clean_up, grace=grace)
    return subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, timeout=90, check=False)


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_during_a_finalizer_ends_the_work_and_the_command_cleans_up(number):
    done = run(f"signal.raise_signal({number:d})")
    assert (done.returncode, done.stdout) == (128 + number, "cleaned up\n"), done.stderr
    assert "Traceback" not in done.stderr


def test_the_clean_up_after_such_a_signal_has_its_time_out():
    done = run("signal.raise_signal(signal.SIGINT)", clean_up=100, grace=1)
    assert done.returncode == 130
    assert "did not end within 1 s" in done.stderr


def test_another_error_in_a_finalizer_is_printed_and_ends_nothing():
    done = run("1 / 0", work=0)
    assert (done.returncode, done.stdout) == (0, "cleaned up\n")
    assert "ZeroDivisionError" in done.stderr
