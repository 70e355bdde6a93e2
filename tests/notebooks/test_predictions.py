"""In a student's copy, no prediction has its answer on the same screen."""

import ast
import math
import re
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

import nbformat
import pytest

from pghc.course.copies.lesson_files import FOLD_TAG, fold
from tests.helpers.lessons_run import NOTEBOOKS

#: JupyterLab shows this many lines below a prediction in a window of 1400 x 900, and this many characters of prose.
SCREEN_LINES = 42
LINE_CHARACTERS = 150

each_lesson = pytest.mark.parametrize("path", sorted(NOTEBOOKS.glob("[0-9]-*/*.ipynb")), ids=lambda path: path.stem)


@dataclass
class Prediction:
    """``below``: the cells after its own. ``explanation``: the first text after its comparison with the result."""

    name: str
    choices: list[str]
    results: list[str]
    below: list[nbformat.NotebookNode]
    explanation: nbformat.NotebookNode


def predictions(path: Path) -> list[Prediction]:
    cells = nbformat.read(path, as_version=4).cells
    found = []
    for place, cell in enumerate(cells):
        if cell.cell_type != "code" or "predict(" not in cell.source:
            continue
        below = cells[place + 1 :]
        for statement in ast.parse(cell.source).body:
            if isinstance(statement, ast.Assign) and "predict(" in ast.unparse(statement):
                name = ast.unparse(statement.targets[0])
                lists = [node for node in ast.walk(statement) if isinstance(node, ast.List)]
                choices = [item.value for node in lists for item in node.elts if isinstance(item, ast.Constant)]
                compared = next(n for n, later in enumerate(below) if re.search(rf"\b{name}\.", later.source))
                shown = [output.get("data", {}).get("text/plain", "") for output in below[compared].outputs]
                results = re.findall(r"It was: (.*)\.$", "\n".join(shown), re.MULTILINE)
                explanation = next(later for later in below[compared:] if says_something(later))
                found.append(Prediction(name, choices, results, below, explanation))
    return found


def says_something(cell: nbformat.NotebookNode) -> bool:
    """Is this a text, and more than one line in view that leads to the next cell?"""
    leads_on = "\n" not in cell.source and cell.source.endswith(":") and FOLD_TAG not in cell.metadata.get("tags", [])
    return cell.cell_type == "markdown" and not leads_on


def on_screen(cells: list[nbformat.NotebookNode]) -> dict[str, str]:
    """By the type of cell, the text of the first screen of these cells in a student's copy."""
    shown = {"code": "", "markdown": ""}
    used = 0.0
    for original in cells:
        cell = dict(original)
        fold(cell)
        used += 1.5  # the space between two cells
        for line in re.sub(r"</summary>.*?</details>", "", cell["source"], flags=re.DOTALL).splitlines():
            used += 1 if cell["cell_type"] == "code" else 1.3 * math.ceil(len(line) / LINE_CHARACTERS) or 0.8
            if used > SCREEN_LINES:
                return shown
            shown[cell["cell_type"]] += f"{line.lower()}\n"
    return shown


@each_lesson
def test_each_prediction_has_its_own_name_and_a_result(path: Path) -> None:
    found = predictions(path)
    assert found
    assert [name for name, uses in Counter(prediction.name for prediction in found).items() if uses > 1] == []
    assert [prediction.name for prediction in found if not prediction.results] == []


@each_lesson
def test_the_text_after_each_result_is_folded(path: Path) -> None:
    for prediction in predictions(path):
        assert FOLD_TAG in prediction.explanation.metadata.get("tags", []), prediction.name


@each_lesson
def test_a_fold_hides_no_heading(path: Path) -> None:
    for cell in nbformat.read(path, as_version=4).cells:
        if FOLD_TAG in cell.metadata.get("tags", []):
            assert not re.search(r"\n#+ ", cell.source), cell.source


@each_lesson
def test_the_screen_below_a_prediction_has_neither_its_result_nor_the_key_words_of_its_explanation(path: Path) -> None:
    for prediction in predictions(path):
        shown = on_screen(prediction.below)
        key_words = re.findall(r"\*\*(.+?)\.?\*\*", prediction.explanation.source)
        phrases = [result for result in prediction.results if " " in result]  # "no" or "answer" stand anywhere
        assert [words for words in key_words + phrases if words.lower() in shown["markdown"]] == [], prediction.name
        in_code = [choice for choice in prediction.choices if f'"{choice.lower()}"' in shown["code"]]
        assert not (len(in_code) == 1 and in_code[0] in phrases), f"only the right choice of {prediction.name}"
