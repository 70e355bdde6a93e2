"""Make an nbgrader course of the lessons: ``scripts/course.py DIRECTORY``. `make course` installs what it needs.

Each lesson becomes an assignment with its model solutions between nbgrader's markers, so that students do not get them.
Each written question gets a cell for its answer, which the teacher marks.
The project in scripts/project becomes one more assignment. It has no solution.
Files that are already in the directory belong to the teacher and stay as they are.
"""

from __future__ import annotations

import re
import shutil
import sys
from pathlib import Path

import nbformat
from nbformat.v4 import new_markdown_cell

from pghc.cli._folding import fold

ROOT = Path(__file__).resolve().parent.parent
LESSONS = ROOT / "notebooks"
PROJECT = ROOT / "scripts/project"
ANSWERS = LESSONS / "solutions/answers.md"
QUESTIONS = "## Questions\n"
POINTS_PER_QUESTION = 1
CONFIGURATION = """\
c = get_config()
c.CourseDirectory.course_id = "pghc"
c.ClearSolutions.code_stub = {"python": ""}  # the lesson's empty exercise is above each solution
c.ExecutePreprocessor.timeout = 300  # seconds per cell
# alice_02-chain.ipynb; a name may have an underscore
c.FileNameCollectorPlugin.named_regexp = r".*/(?P<student_id>[^/]+)_(?P<file_id>[0-9][0-9]-[^/.]+)"
"""
#: The rest of the configuration. A course that a released version has made lacks it.
GRADING = """\
# Only a check's verdict decides its point, and no warning on standard error
c.IgnorePattern.enabled = True
c.IgnorePattern.pattern = "."
# A copied or damaged cell does not stop the grading
c.Autograde.sanitize_preprocessors.prepend(["pghc.cli._grading.RestoreMetadata"])
# The project is also handed in as alice_raft.py, which the starter file must not replace
c.Autograde.exclude_overwriting = {"project-raft": ["raft.py"]}
c.FileNameCollectorPlugin.valid_ext = [".ipynb", ".py"]
files = r"[0-9][0-9]-[^/.]+|project-raft|raft[.]py$"
c.FileNameCollectorPlugin.named_regexp = rf".*/(?P<student_id>[^/]+)_(?P<file_id>{files})"
"""


def source(lesson: Path) -> nbformat.NotebookNode:
    """The teacher's version of a lesson."""
    notebook = nbformat.read(lesson, as_version=4)
    cells = []
    for cell in notebook.cells:
        if cell.cell_type == "markdown":
            cell.source = relink(cell.source)
            fold(cell)
        for tag in cell.metadata.get("tags", []):
            if tag.startswith("exercise-"):
                solution = LESSONS / f"solutions/{lesson.name[:2]}-{tag.removeprefix('exercise-')}.py"
                cell.source += f"\n\n### BEGIN SOLUTION\n{solution.read_text()}### END SOLUTION"
            elif tag.startswith("check-"):  # nbgrader would read the value of the cell as partial credit
                cell.source = f"display({cell.source})"
        cells += with_answer_cells(cell.source, lesson.name[:2]) if QUESTIONS in cell.source else [cell]
    notebook.cells = cells
    return notebook


def with_answer_cells(text: str, lesson: str) -> list[nbformat.NotebookNode]:
    """A text with written questions as several cells, with a cell for an answer below each question."""
    before, _, rest = text.partition(QUESTIONS)
    questions, after = re.split(r"Compare your answers with .*", rest)
    [answers] = [part for part in ANSWERS.read_text().split("\n## ") if part.startswith(lesson)]
    cells = [new_markdown_cell(before + QUESTIONS)]
    for number, (question, answer) in enumerate(zip(items(questions), items(answers), strict=True), 1):
        marking = {
            "grade": True,
            "grade_id": f"{lesson}-question-{number}",
            "locked": False,
            "points": POINTS_PER_QUESTION,
            "schema_version": 3,
            "solution": True,
            "task": False,
        }
        cells.append(new_markdown_cell(f"**Question {number}** ({POINTS_PER_QUESTION} point). {question}"))
        cells.append(new_markdown_cell(answer, metadata={"nbgrader": marking}))
    return [*cells, new_markdown_cell(after.strip())]


def items(text: str) -> list[str]:
    """The items of the numbered list at the end of a text."""
    return [item.strip() for item in re.split(r"^\d+\. ", text, flags=re.MULTILINE)[1:]]


def relink(text: str) -> str:
    """Each assignment has a folder of its own. Links to other files become words, since students lack those files."""

    def link(found: re.Match[str]) -> str:
        target = Path(found["target"])
        if target.suffix != ".ipynb":
            return found["label"]
        return f"[{found['label']}](../{target.stem}/{target.name})"

    return re.sub(r"\[(?P<label>[^\[\]]*)\]\((?P<target>[\w./-]+\.(?:ipynb|md|py))(?:#[^()]*)?\)", link, text)


def main() -> int:
    if len(sys.argv) != 2:
        sys.stderr.write(f"{__doc__}\n")
        return 2
    course = Path(sys.argv[1])
    course.mkdir(parents=True, exist_ok=True)
    configuration = course / "nbgrader_config.py"
    old = configuration.read_text() if configuration.exists() else CONFIGURATION
    if old.startswith(CONFIGURATION) and (CONFIGURATION + GRADING).startswith(old):  # an earlier version has made it
        configuration.write_text(CONFIGURATION + GRADING)
    elif "RestoreMetadata" not in old or "exclude_overwriting" not in old:
        sys.stdout.write(f"You have changed {configuration}, so it was kept. Add these lines to it:\n\n{GRADING}\n")
    made = 0
    for lesson in sorted(LESSONS.glob("[0-9]-*/*.ipynb")):
        assignment = course / "source" / lesson.stem / lesson.name
        if not assignment.exists():
            assignment.parent.mkdir(parents=True, exist_ok=True)
            nbformat.write(source(lesson), assignment)
            made += 1
    if not (project := course / "source/project-raft").exists():
        shutil.copytree(PROJECT, project, ignore=shutil.ignore_patterns("__pycache__", ".*"))
        made += 1
    sys.stdout.write(f"Made {made} assignments in {course}. Next, in there: nbgrader generate_assignment NN-....\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
