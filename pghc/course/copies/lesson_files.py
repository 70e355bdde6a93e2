"""The built-in lessons: where they are, and how their questions and predictions are prepared for a student."""

import re
from collections.abc import Mapping, MutableMapping
from pathlib import Path
from typing import Any

#: The lessons that a built package contains (see setup.py).
CARRIED = Path(__file__).parents[2] / "notebooks"

#: The lessons of a checkout.
CHECKOUT = Path(__file__).parents[3] / "notebooks"


def originals() -> Path:
    return CARRIED if CARRIED.is_dir() else CHECKOUT


# A cell for the answer to each written question, in the student's copy and in the course

Cell = dict[str, Any]

POINTS_PER_QUESTION = 1
#: nbgrader's own text. It gives 0 points for this answer without asking the teacher.
NO_ANSWER = "YOUR ANSWER HERE"
#: The heading, and its numbered list. The list ends before a paragraph that is neither numbered nor indented.
_QUESTIONS = re.compile(
    r"^## Questions *\n.*?^(?P<list>\d+\. .*?)(?=\n\n(?!\d+\. |\s)|\nCompare |\Z)", re.MULTILINE | re.DOTALL
)


def with_answer_cells(cell: Mapping[str, Any], number: str) -> list[Cell]:
    """The cell, split so that an empty answer follows each of its written questions. ``number``: of the lesson."""
    text = "".join(cell["source"])  # a file has either a text or its lines
    found = _QUESTIONS.search(text) if cell["cell_type"] == "markdown" else None
    if not found:
        return [dict(cell)]
    cells = [{**cell, "source": text[: found.start("list")].rstrip()}]
    for index, question in enumerate(numbered_items(found["list"]), 1):
        marks = nbgrader_metadata(f"{number}-question-{index}", is_answer=True, points=POINTS_PER_QUESTION)
        cells.append(_text_cell(f"question-{index}", f"**Question {index}.** {question}"))
        cells.append(_text_cell(f"answer-{index}", NO_ANSWER, nbgrader=marks))
    if rest := text[found.end() :].strip():
        cells.append(_text_cell("after-questions", rest))
    return cells


def is_unanswered(cell: Mapping[str, Any] | None) -> bool:
    return cell is None or cell["source"].strip() in ("", NO_ANSWER)


def numbered_items(text: str) -> list[str]:
    """The items of the numbered list at the end of a text."""
    return [item.strip() for item in re.split(r"^\d+\. ", text, flags=re.MULTILINE)[1:]]


def lesson_number(file_stem: str) -> str:
    """The part of a lesson's name before its first hyphen. It begins the names of its solutions and graded cells."""
    return file_stem.partition("-")[0]


def nbgrader_metadata(grade_id: str, *, is_answer: bool, points: float | None = None) -> dict[str, object]:
    """nbgrader's description of a cell: an exercise, a check with ``points``, or a written answer with both."""
    marks = {"grade": points is not None, "grade_id": grade_id, "locked": not is_answer, "solution": is_answer}
    if points is not None:
        marks["points"] = points
    return {**marks, "schema_version": 3, "task": False}


def _text_cell(cell_id: str, text: str, **metadata: object) -> Cell:
    return {"cell_type": "markdown", "id": cell_id, "metadata": metadata, "source": text}


# Folding the answer to a prediction

FOLD_TAG = "explanation"
FOLD_SUMMARY = "<b>The explanation.</b> Click to open it, after you have run the experiment above."


def fold(cell: MutableMapping[str, Any], summary: str = FOLD_SUMMARY) -> None:
    """Fold a notebook's cell if it has the tag. A heading in its first line stays in view.

    A text cell with the tag `FOLD_TAG` gives an answer away. In the repository it is plain text. A student's copy has
    no outputs, so the text would stand right below the prediction.
    """
    if cell["cell_type"] != "markdown" or FOLD_TAG not in cell.get("metadata", {}).get("tags", []):
        return
    text = "".join(cell["source"])  # a file has either a text or its lines
    heading = ""
    if text.startswith("#"):
        heading, _, text = text.partition("\n")
    cell["source"] = f"{heading}\n\n<details><summary>{summary}</summary>\n\n{text.strip()}\n\n</details>".lstrip()
