"""A signal ends a command's work even if it comes where exceptions are ignored."""

import signal
import subprocess
import sys
from functools import partial

import pytest

PROGRAM = """
import atexit, contextlib, signal, time
from pghc.cli import commands, interrupts, main

class Garbage:
    def __del__(self):
        signal.raise_signal(signal.SIGINT)

def library():
    with contextlib.suppress(BaseException):
        signal.raise_signal(signal.SIGTERM)
    with contextlib.suppress(BaseException):
        time.sleep(100)

def slowly(text, seconds):
    time.sleep(seconds)
    print(text)

def command(app):
    interrupts.GRACE = {grace}
    atexit.register(slowly, "exited", 1.2)
    try:
        {loser}()
        with interrupts.limited(100, int):
            time.sleep(100)
    finally:
        slowly("cleaned up", {clean_up})

commands.run = command
main()
"""


def run(loser, clean_up=1.2, grace=30):
    code = PROGRAM.format(loser=loser, clean_up=clean_up, grace=grace)
    return subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, timeout=90, check=False)


@pytest.mark.parametrize(("loser", "code"), [("Garbage", 130), ("library", 143)])
def test_a_lost_signal_still_ends_the_work_but_not_the_clean_up(loser, code):
    done = run(loser)
    assert (done.returncode, done.stdout) == (code, "cleaned up\nexited\n"), done.stderr
    assert "Traceback" not in done.stderr


def test_the_clean_up_after_a_lost_signal_has_its_time_out():
    done = run("Garbage", clean_up=100, grace=2)
    assert done.returncode == 130
    assert "did not end within 2 s" in done.stderr


def test_a_report_is_not_cut_off_by_a_signal_or_by_the_timeout_of_the_clean_up():
    program = """if True:
        import signal, time
        from pghc.cli import interrupts
        interrupts.install()
        interrupts.GRACE = 1
        with interrupts.reporting(60):
            signal.raise_signal(signal.SIGTERM)
            time.sleep(2.2)
            print("reported")
        print("went on")"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=90, check=False)
    assert (done.returncode, done.stdout) == (143, "reported\n"), done.stderr


@pytest.mark.parametrize(("prefix", "code"), [(["nohup"], 0), ([], 129)])
def test_a_closed_terminal_ends_a_command_unless_nohup_has_started_it(prefix, code):
    program = "import signal; from pghc.cli import interrupts; interrupts.install(); signal.raise_signal(signal.SIGHUP)"
    default = partial(signal.signal, signal.SIGHUP, signal.SIG_DFL)  # the tests themselves may run under nohup
    command = [*prefix, sys.executable, "-c", program]
    assert subprocess.run(command, capture_output=True, preexec_fn=default, timeout=90, check=False).returncode == code
