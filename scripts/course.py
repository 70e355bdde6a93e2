"""Make an nbgrader course of the lessons: ``scripts/course.py DIRECTORY``. `make course` installs what it needs.

Each lesson becomes an assignment with its model solution between nbgrader's markers, so that students do not get it.
Files that are already in the directory belong to the teacher and stay as they are.
"""

from __future__ import annotations

import re
import shutil
import sys
from pathlib import Path

import nbformat

ROOT = Path(__file__).resolve().parent.parent
LESSONS = ROOT / "notebooks"
CONFIGURATION = """\
c = get_config()
c.CourseDirectory.course_id = "pghc"
c.ClearSolutions.code_stub = {"python": ""}  # the lesson's empty exercise is above each solution
c.ExecutePreprocessor.timeout = 300  # seconds a cell
# alice_04-chain.ipynb; a name may have an underscore
c.FileNameCollectorPlugin.named_regexp = r".*/(?P<student_id>[^/]+)_(?P<file_id>[0-9][0-9]-[^/.]+)"
"""


def source(lesson: Path) -> nbformat.NotebookNode:
    """The teacher's version of a lesson."""
    notebook = nbformat.read(lesson, as_version=4)
    solution = (LESSONS / f"solutions/{lesson.name[:2]}.py").read_text()
    [exercise] = [cell for cell in notebook.cells if cell.metadata.get("nbgrader", {}).get("solution")]
    exercise.source = f"{exercise.source}\n\n### BEGIN SOLUTION\n{solution}### END SOLUTION"
    return notebook


def main() -> int:
    if len(sys.argv) != 2:
        sys.stderr.write(f"{__doc__}\n")
        return 2
    course = Path(sys.argv[1])
    course.mkdir(parents=True, exist_ok=True)
    configuration = course / "nbgrader_config.py"
    if not configuration.exists():
        configuration.write_text(CONFIGURATION)
    made = 0
    for lesson in sorted(LESSONS.glob("*.ipynb")):
        place = course / "source" / lesson.stem
        if (place / lesson.name).exists():
            continue
        place.mkdir(parents=True, exist_ok=True)
        for picture in re.findall(r"\(pictures/([\w.-]+)\)", lesson.read_text()):
            (place / "pictures").mkdir(exist_ok=True)
            if not (place / "pictures" / picture).exists():
                shutil.copy(LESSONS / "pictures" / picture, place / "pictures")
        nbformat.write(source(lesson), place / lesson.name)  # last, so that an interrupted run starts again here
        made += 1
    sys.stdout.write(f"Made {made} assignments in {course}. Next, in there: nbgrader generate_assignment NN-....\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
