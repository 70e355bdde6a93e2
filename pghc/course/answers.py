"""A reader's answers after their check: the model solution in place of a missing one, and a file to take home."""

import sys
from collections.abc import Callable
from itertools import count
from pathlib import Path
from types import FunctionType
from typing import Any, cast

from IPython.display import Code

from pghc.course.cells.cell_history import note_model
from pghc.course.cells.home_module import HomeModule, try_import
from pghc.course.cells.versions import newest
from pghc.course.checking.checker import is_missing, stand_ins, was_red
from pghc.errors import BadInput
from pghc.lab.notebook.shell import current_shell

#: The model solutions in a built package (see setup.py), in a checkout, and beside a teacher's own lesson.
_SOLUTIONS = [Path(__file__).parents[up] / "notebooks/solutions" for up in (1, 2)] + [Path("solutions")]

RED = "The check of your answer was red. The lesson continues with that answer, so results may differ from the text.\n"


def or_model[T](answer: T, exercise: str) -> T:
    """The reader's ``answer``, or while it is unwritten the model solution of ``exercise``, such as "04-wait".

    It says so if the lesson continues with the model solution, or with an answer whose check was red.
    """
    try:
        answer = newest(answer)
    except BadInput as error:
        sys.stdout.write(f"The lesson continues with an older version of your answer. {error}\n")
    if not is_missing(answer):
        if was_red(answer):
            sys.stdout.write(RED)
        return answer
    files = [file for folder in _SOLUTIONS if (file := folder / f"{exercise}.py").exists()]
    if not files:
        raise BadInput(f"there is no model solution {exercise}", "Write your own answer.")
    names: dict[str, Any] = {"__name__": "__main__"}
    if isinstance(answer, type):  # the model extends the same classes of the notebook
        names |= {base.__name__: base for base in answer.__mro__[1:]}
    exec(compile(files[0].read_text(), files[0], "exec"), names)  # noqa: S102 (a file of this package)
    sys.stdout.write("You have not answered yet, so the lesson continues with the model solution.\n")
    model = names[answer.__name__] if isinstance(answer, FunctionType) else [*names.values()][-1]
    stand_ins.append(model)
    note_model(exercise, model)
    return cast(T, model)


def take_home(file: str, *functions: Callable[..., object], **constants: str) -> Code:
    """Save functions of this notebook in a Python file, with all that they use. Returns the text of the file.

    A different file of that name is kept, and the new one gets a number. If the file cannot be made or imported, a
    notebook prints the reason and continues with an empty text. Any other program gets `BadInput` or `OSError`.
    """
    try:
        module = HomeModule()
        for name, value in constants.items():
            module.add(value, name)
        for function in functions:
            module.add(function)
        text = module.text()
        try_import(text)
        path = _save(Path(file), text)
    except Exception as error:  # the rest of a lesson does not need the file
        if not current_shell():
            raise
        sys.stdout.write(f"{file} was not saved: {error}\n")
        return Code("", language="python")
    sys.stdout.write(f"Saved as {path}.\n")
    return Code(text, language="python")


def _save(wanted: Path, text: str) -> Path:
    path = wanted
    numbers = count(2)
    while path.exists() and path.read_bytes() != text.encode():
        path = wanted.with_stem(f"{wanted.stem}{next(numbers)}")
    path.write_text(text, encoding="utf-8")
    return path
