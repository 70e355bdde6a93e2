"""Runs one check with the statements that it needs, in a kernel of its own."""

import os
import re
import subprocess
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Literal, NamedTuple

from nbclient import NotebookClient
from nbclient.exceptions import CellExecutionError, CellTimeoutError, DeadKernelError
from nbformat import NotebookNode
from nbformat.v4 import new_code_cell, new_notebook, new_output

from pghc.course.cells.statements import CellStatement
from pghc.errors import PghcError
from pghc.lab.lab import Lab

KERNEL_START_SECONDS = 300
#: A statement before the check gets this share of the check's time.
_SHARE_OF_A_STATEMENT = 0.2
#: The variables that a kernel keeps: those of the system, of Python and of the lab. Marking would lack any other.
_VARIABLES = re.compile(
    r"PATH|HOME|USER|LOGNAME|SHELL|LANG|TZ|TMPDIR|KUBECONFIG|VIRTUAL_ENV|(JAVA|ZOOKEEPER)_HOME|PYTHON(?!STARTUP).*"
    r"|(PGHC|JUPYTER|XDG|LC|LD|DYLD|NSS|CONDA|DOCKER|KIND|SSL)_.*|MPLCONFIGDIR|.*_NUM_THREADS"
)


class NotMarked(Exception):
    """The marking machine could not judge a submission. The text says why."""


class CodeEnding(NamedTuple):
    """How some code has ended. "verdict" is a check's own red or grey, and "error" is any other exception."""

    kind: Literal["success", "verdict", "error", "timeout", "crash"]
    outputs: list[NotebookNode]
    reason: str = ""


class Attempts:
    """Runs checks in ``folder``, each for up to ``seconds``. Each kernel first runs ``preamble``.

    ``failures`` has the statements that have failed so far.
    """

    def __init__(self, folder: Path, seconds: int, preamble: str = "") -> None:
        self.failures: dict[CellStatement, CodeEnding] = {}
        self._folder = folder
        self._seconds = seconds
        self._preamble = preamble

    def run(self, statements: Sequence[CellStatement], check: str) -> CodeEnding:
        """The ending of the check. A statement that hangs or crashes is left out. Raises `NotMarked`."""
        while True:
            if needs_cluster(statements):
                _prepare_cluster()
            if ending := self._run_in_new_kernel([each for each in statements if not self._is_fatal(each)], check):
                return ending

    def _is_fatal(self, statement: CellStatement) -> bool:
        """Whether the statement has already timed out or crashed a kernel."""
        return statement in self.failures and self.failures[statement].kind in ("timeout", "crash")

    def _run_in_new_kernel(self, statements: Sequence[CellStatement], check: str) -> CodeEnding | None:
        """Run the statements and then the check. Returns None if a statement has made the kernel useless."""
        kernel = NotebookClient(new_notebook(), startup_timeout=KERNEL_START_SECONDS, shutdown_kernel="immediate")
        kernel.iopub_timeout = KERNEL_START_SECONDS
        environment = {name: value for name, value in os.environ.items() if _VARIABLES.fullmatch(name)}
        environment["NBGRADER_EXECUTION"] = "autograde"
        silent = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        with (
            tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as profile,  # without the user's startup files
            kernel.setup_kernel(cwd=str(self._folder), env=environment | {"IPYTHONDIR": profile}, **silent),
        ):
            start = _execute(kernel, f"import pghc.course.checks\n{self._preamble}", KERNEL_START_SECONDS)
            if start.kind != "success":
                raise NotMarked(f"a kernel cannot import the checks ({start.reason})")
            for statement in statements:
                same_line = "#\n" * (statement.line - 1)  # so that an error names its line in the cell
                ending = _execute(kernel, same_line + statement.code, round(_SHARE_OF_A_STATEMENT * self._seconds) or 1)
                if ending.kind == "success":  # it may have failed as a helper of an earlier check
                    self.failures.pop(statement, None)
                else:
                    self.failures[statement] = ending
                if self._is_fatal(statement):
                    if needs_cluster([statement]):
                        raise NotMarked(f"`{statement.code}` has failed ({ending.reason})")
                    return None
            return _execute(kernel, check, self._seconds)


def needs_cluster(statements: Sequence[CellStatement]) -> bool:
    return any("Lab" in statement.uses and not statement.is_cheap for statement in statements)


def _prepare_cluster() -> None:
    """Start the cluster if necessary, and reset it.

    The cluster belongs to this process, so it outlives each kernel. An earlier answer may have left a fault.
    """
    try:
        Lab.attach().reset()
    except (PghcError, OSError) as error:
        raise NotMarked(f"the cluster does not work ({error})") from error


def _execute(kernel: NotebookClient, code: str, seconds: int) -> CodeEnding:
    cell = new_code_cell(code)
    kernel.nb.cells.append(cell)
    kernel.timeout = seconds
    try:
        kernel.execute_cell(cell, len(kernel.nb.cells) - 1)
    except CellExecutionError as error:
        ending = CodeEnding(
            "verdict" if error.ename == "AssertionError" else "error", [], f"{error.ename}: {error.evalue}"
        )
    except CellTimeoutError:
        ending = CodeEnding("timeout", [], f"This code was stopped after {seconds} s.")
    except DeadKernelError:
        ending = CodeEnding("crash", [], "The kernel died in this code. It has crashed, or has filled the memory.")
    else:
        return CodeEnding("success", cell.outputs)
    # nbgrader takes the point for an error among the outputs. The reason says more than a traceback of the check
    return ending._replace(outputs=[new_output("error", ename=ending.kind, evalue="", traceback=[ending.reason])])
