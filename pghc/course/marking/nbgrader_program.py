"""Runs nbgrader's own commands in a course, and reads their log."""

import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from pghc.course.marking.configuration import AS_TEXT, FILE
from pghc.course.marking.exchange import COURSE
from pghc.errors import BadInput
from pghc.host import processes

#: A backstop. Marking has its own limits for each check.
NBGRADER_SECONDS = 6 * 3600
_STEPS = ("source", "release", "submitted", "autograded", "feedback")
_STRUCTURE = "{nbgrader_step}/{student_id}/{assignment_id}"


@contextmanager
def own_settings(course: Path) -> Iterator[tuple[Path, list[str], dict[str, str]]]:
    """A path of the course, and the options and variables with which nbgrader works on it and on nothing else.

    The path is a link, because nbgrader would read brackets in the real one as a pattern.
    Of the teacher's settings, only the course's own file counts, and it cannot move the folders that PGHC reads.
    """
    with tempfile.TemporaryDirectory(prefix="pghc-course-") as temporary:
        root = Path(temporary, "course")
        root.symlink_to(course.resolve())
        layout = {f"{step}_directory": step for step in _STEPS}
        layout |= {"root": str(root), "course_id": COURSE, "directory_structure": _STRUCTURE}
        options = [f"--CourseDirectory.{name}={value}" for name, value in layout.items()]
        options += ["--ZipCollectApp.downloaded_directory=downloaded", "--ZipCollectApp.archive_directory=archive"]
        options += [f"--config={root / Path(FILE).stem}", f"--HTMLExporter.preprocessors={[AS_TEXT]}"]
        yield root, options, {"JUPYTER_CONFIG_DIR": temporary, "JUPYTER_CONFIG_PATH": temporary}


class Nbgrader:
    """The program `nbgrader`, with ``course`` as its working directory."""

    def __init__(self, course: Path) -> None:
        self._course = course

    def run(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        """Run a command. Raises `BadInput` only if the course's configuration has an error."""
        command = [sys.executable, "-m", "nbgrader", *arguments]
        if setpriv := shutil.which("setpriv"):  # on Linux, it then also ends with a killed parent
            command = [setpriv, "--pdeathsig=INT", *command]
        path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ.get('PATH', os.defpath)}"  # it calls alembic
        # By default, nbgrader ignores a configuration with an error, and would then mark outside containers
        settings = {"PATH": path, "TRAITLETS_APPLICATION_RAISE_CONFIG_FILE_ERROR": "1"}
        with own_settings(self._course) as (root, options, variables):
            given = {argument.partition("=")[0] for argument in arguments}
            command += [option for option in options if option.partition("=")[0] not in given]
            done = processes.run(command, NBGRADER_SECONDS, os.environ | settings | variables, cwd=self._course)
        done.stderr = done.stderr.replace(str(root), str(self._course))
        if done.returncode and (lines := re.findall(rf'(?m)^ *File ".*{FILE}", line (\d+)', done.stderr)):
            what = f"{self._course / FILE} has an error in line {lines[-1]}: {done.stderr.strip().splitlines()[-1]}"
            raise BadInput(what, "Repair that line, and try again.")
        return done

    def run_or_raise(self, *arguments: str) -> str:
        """Run a command, and return its output and log. Raises `BadInput` if the command fails."""
        done = self.run(*arguments)
        if done.returncode:
            raise BadInput(
                f"nbgrader {arguments[0]} has failed:\n{done.stderr.strip().rstrip('.')}", "Repair that, and try again."
            )
        return done.stdout + done.stderr


def log_messages(level: str, log: str) -> list[str]:
    """The messages of one level, such as "ERROR", in nbgrader's log."""
    return re.findall(rf"^\[\w+ \| {level}\] (.*)", log, re.MULTILINE)
