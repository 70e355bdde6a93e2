"""A cell that runs for long says what it waits for, in a line that vanishes at the cell's end.

The lab names its own waits with `waiting_for`. Of any other wait, the line shows the reader's statement.
"""

import linecache
import sys
import threading
import traceback
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial

from pghc.lab.notebook import progress_line
from pghc.lab.notebook.shell import current_shell

#: By the id of a thread, its outermost wait. That is the one which the reader has asked for.
_waits: dict[int, str] = {}
#: Holds the line of the cell that runs.
_line = ExitStack()


@contextmanager
def waiting_for(what: str) -> Iterator[None]:
    """A block or a function that waits for ``what``, such as "the rows to arrive in all regions"."""
    thread = threading.get_ident()
    if thread in _waits:
        yield
        return
    _waits[thread] = what
    try:
        yield
    finally:
        del _waits[thread]


def report_in_cells() -> None:
    """Give the running cell and all later ones a line. Outside a notebook, this does nothing."""
    shell = current_shell()
    if getattr(shell, "kernel", None) is None:
        return
    shell.events.register("pre_run_cell", _begin_cell)
    shell.events.register("post_run_cell", _end_cell)
    _begin_cell()


def _begin_cell(_cell: object = None) -> None:
    _line.close()  # a cell may run other cells
    request = current_shell().get_parent()
    if request.get("content", {}).get("allow_stdin"):  # otherwise a program runs the notebook, and nobody watches
        describe = partial(_describe, threading.get_ident(), request["content"].get("code", ""))
        _line.enter_context(progress_line.vanishing(describe))


def _end_cell(_result: object) -> None:
    _line.close()


def _describe(thread: int, cell: str, clock: str) -> str:
    """The line for the cell that runs in this thread. It is empty while other work has a line of its own."""
    if progress_line.is_reporting():
        return ""
    if what := _waits.get(thread):
        return f"waiting for {what} ({clock})"
    if statement := _running_statement(thread, cell):
        return f"waiting for this line ({clock}): {statement}"
    return f"waiting for this cell ({clock})"


def _running_statement(thread: int, cell: str) -> str:
    """The line of the cell at which the thread is. Empty if it is in none, as during an ``await``."""
    notebooks_names = current_shell().user_global_ns
    for frame, number in traceback.walk_stack(sys._current_frames()[thread]):
        if frame.f_globals is notebooks_names and frame.f_code.co_name == "<module>":
            line = linecache.getline(frame.f_code.co_filename, number).strip()
            if line:  # the code of %time has no file
                return _as_typed(line, cell) if "get_ipython()." in line else line
    return ""


def _as_typed(call: str, cell: str) -> str:
    """The line of the cell, such as ``!kubectl wait``, that IPython has turned into this call. Empty if none is."""
    for line in cell.splitlines():
        if call in current_shell().input_transformer_manager.transform_cell(line):
            return line.strip()
    return ""
