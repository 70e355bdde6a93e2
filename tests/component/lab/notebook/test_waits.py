"""In a real kernel, a cell that runs for long says what it waits for, and leaves nothing of that behind."""

import re
import subprocess
import sys
import time

import pytest
from jupyter_client.manager import start_new_kernel

from pghc.lab.notebook.progress_line import VANISHES

SETUP = """
import time
from pghc.lab.notebook import progress_line, waits
progress_line.LONG_SECONDS = progress_line.TICK_SECONDS = 0.05
"""
#: It ends when the test answers, which it does once it has seen the line that it expects.
WAIT = "input()"


@pytest.fixture(scope="module")
def kernel():
    manager, client = start_new_kernel(startup_timeout=120)
    client.execute_interactive(SETUP, timeout=120)
    yield client
    client.stop_channels()
    manager.shutdown_kernel(now=True)


def lines_until(kernel, code, expected):
    """Each text that the cell's lines have shown, without clocks, and what they show in the end."""
    shown = []
    places = {}
    kernel.execute(code)
    kernel.get_stdin_msg(timeout=60)
    deadline = time.monotonic() + 60
    while (message := kernel.get_iopub_msg(timeout=60))["content"].get("execution_state") != "idle":
        if message["msg_type"] in ("display_data", "update_display_data"):
            text = re.sub(r" \(\d+:\d\d\)", "", message["content"]["data"].get("text/plain", ""))
            places[message["content"]["transient"]["display_id"]] = text
            if text == expected and text not in shown:
                kernel.input("")
            shown.append(text)
            assert expected in shown or time.monotonic() < deadline, f"the cell shows only {set(shown)}"
    return set(shown), set(places.values())


def test_a_wait_in_the_readers_code_shows_the_line_of_the_cell(kernel):
    code = f"def reload():\n    {WAIT}\n\nif True:\n    page = reload()"
    _, in_the_end = lines_until(kernel, code, "waiting for this line: page = reload()")
    assert in_the_end == {""}


def test_a_line_with_ipythons_own_syntax_is_shown_as_it_was_typed(kernel):
    lines_until(kernel, f"if True:\n    %time {WAIT}", f"waiting for this line: %time {WAIT}")


def test_a_wait_of_the_lab_is_named_by_what_the_reader_has_called(kernel):
    code = f"with waits.waiting_for('the race'), waits.waiting_for('the rows'):\n    {WAIT}\n1 / 0"
    shown, in_the_end = lines_until(kernel, code, "waiting for the race")
    assert "waiting for the rows" not in shown
    assert in_the_end == {""}


def test_a_wait_that_has_ended_does_not_lend_its_name_to_the_next(kernel):
    code = f"with waits.waiting_for('the load'):\n    pass\nwith waits.waiting_for('the vote'):\n    {WAIT}"
    lines_until(kernel, code, "waiting for the vote")


def test_work_with_a_line_of_its_own_gets_no_second_one(kernel):
    code = f"with progress_line.if_long('checking'):\n    {WAIT}\n    time.sleep(0.3)"
    shown, _ = lines_until(kernel, code, "checking")
    assert not any(WAIT in text or "sleep" in text for text in shown)


def test_a_program_that_runs_the_notebook_gets_no_line(kernel):
    kinds = []
    kernel.execute_interactive(
        "time.sleep(0.3)", allow_stdin=False, timeout=60, output_hook=lambda message: kinds.append(message["msg_type"])
    )
    assert "display_data" not in kinds


@pytest.mark.parametrize("name", ["checks", "predict"])
def test_a_name_of_the_course_alone_gives_cells_their_line(name):
    manager, client = start_new_kernel(startup_timeout=120)
    try:
        client.execute_interactive(f"from pghc import {name}", timeout=120)
        lines_until(client, WAIT, f"waiting for this line: {WAIT}")
    finally:
        client.stop_channels()
        manager.shutdown_kernel(now=True)


def test_the_line_costs_a_child_process_no_further_part_of_the_lab():
    code = "import sys, pghc.lab; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", code], text=True, timeout=120).split()
    ours = {name.removeprefix("pghc.lab.notebook.") for name in loaded if name.startswith("pghc.")}
    assert ours == {"pghc.lab", "pghc.lab.notebook", "progress_line", "shell", "waits"}
    assert "IPython" not in loaded


def test_a_line_of_progress_is_marked_to_vanish_until_its_work_has_ended(kernel):
    messages = []
    code = "with progress_line.line('starting') as tell:\n    tell('10 appends')"
    kernel.execute_interactive(code, allow_stdin=False, output_hook=messages.append, timeout=60)
    shown = [each["content"] for each in messages if "data" in each["content"]]
    lines = [(each["data"]["text/plain"], VANISHES in each["metadata"]) for each in shown]
    assert lines == [("starting", True), ("10 appends", True), ("10 appends", False)]
