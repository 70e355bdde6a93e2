"""Tells a teacher what `make course` has made of the folder with their own lessons."""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from urllib.parse import unquote

import nbformat

from pghc.course.copies.lesson_files import lesson_number
from pghc.course.marking.assignments import files_below, without_solutions
from pghc.course.marking.cell_metadata import graded_cells
from pghc.errors import BadInput


def inventory(folder: Path, assignments: Mapping[str, Mapping[str, bytes]]) -> Iterator[str]:
    """Each assignment's files and points, and then all that none of them uses. Raises `BadInput`."""
    used = set()
    answers = folder / "solutions/answers.md"
    text = answers.read_text("utf-8-sig") if answers.is_file() else ""
    unused_headings = set(re.findall(r"^(?:##+ +\w+|# +\d+)", text, re.MULTILINE))
    for name, files in assignments.items():
        number = lesson_number(name)
        notebook = without_solutions(nbformat.reads(files[f"{name}.ipynb"].decode(), 4))
        handed_out = {file: content.decode(errors="replace") for file, content in files.items()}
        handed_out[f"{name}.ipynb"] = "\n".join(cell.source for cell in notebook.cells)
        points = {}
        filled = []
        for grade_id, cell in graded_cells(notebook).items():
            if "points" in cell.metadata.nbgrader:
                points[grade_id] = cell.metadata.nbgrader.points
            for tag in cell.metadata.get("tags", []):
                if tag.startswith("exercise-"):
                    solution = f"solutions/{number}-{tag.removeprefix('exercise-')}.py"
                    _refuse_copies(folder / solution, handed_out)
                    used.add(solution)
                    if not re.search(r"\.\.\.|\bpass\b|NotImplementedError", cell.source):
                        filled.append(tag)
        used.update(files)
        yield f"{name} has the files {', '.join(sorted(files))}."
        yield f"  Points: {', '.join(f'{each} ({worth:g})' for each, worth in points.items()) or 'none'}."
        for outside in sorted(set(re.findall(r"""\.\./[^\s"'()<>#?]{1,200}""", handed_out[f"{name}.ipynb"]))):
            if (folder / unquote(outside)).is_file() and not outside.endswith(".ipynb"):
                yield f"  Students do not get {outside}. Move it into {folder}, and change its path in the lesson."
        for tag in filled:
            yield f"  Students get all code in the cell {tag}, which has no `...`. Does that code solve the task?"
        if f"{number}-question-1" not in points:
            yield "  It has no written question. Those need “## Questions” and their numbered list in one cell."
        elif f"## {number}" in unused_headings:
            unused_headings.remove(f"## {number}")
            used.add("solutions/answers.md")
    for file in sorted(files_below(folder).keys() - used):
        yield f"Not used: {folder / file}"
    for heading in sorted(unused_headings):
        yield f"Not used: the answers under “{heading}” in {answers}"


def _refuse_copies(solution: Path, handed_out: Mapping[str, str]) -> None:
    code = _code_lines(solution.read_text("utf-8-sig"))
    for name, text in handed_out.items():
        if code.strip() and code in _code_lines(text):
            raise BadInput(f"students would get {solution}, because {name} has the same code", "Remove it there.")


def _code_lines(text: str) -> str:
    """The lines without imports, comments and spaces, each between two line breaks."""
    lines = [re.sub(r"^(import|from) .*|#.*|\s", "", line) for line in text.splitlines()]
    return "\n".join(["", *filter(None, lines), ""])
