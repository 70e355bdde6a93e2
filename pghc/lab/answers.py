"""A reader's answers after their check: the model solution in place of a missing one, and a file to take home."""

from __future__ import annotations

import inspect
import math
import sys
from collections.abc import Callable
from itertools import count
from pathlib import Path
from textwrap import dedent
from types import FunctionType, ModuleType
from typing import Any, TypeVar, cast

from IPython.display import Code

from pghc.errors import BadInput
from pghc.lab._course.checking import _is_missing, _stand_ins, _was_red
from pghc.lab._course.versions import newest
from pghc.lab._course.versions.parts import global_names

__all__ = ["or_model", "take_home"]

T = TypeVar("T")

#: The model solutions in a built package (see setup.py), in a checkout, and beside a teacher's own lesson.
_SOLUTIONS = [Path(__file__).parents[up] / "notebooks/solutions" for up in (1, 2)] + [Path("solutions")]

RED = "The check of your answer was red. The lesson continues with that answer, so results may differ from the text.\n"


def or_model(answer: T, exercise: str) -> T:
    """The reader's ``answer``. While it is unwritten, the model solution of ``exercise``, such as "04-wait".

    It says so if the lesson continues with the model solution, or with an answer whose check was red.
    """
    try:
        answer = newest(answer)
    except BadInput as error:
        sys.stdout.write(f"The lesson continues with an older version of your answer. {error}\n")
    if not _is_missing(answer):
        if _was_red(answer):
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
    _stand_ins.append(model)
    return cast(T, model)


def take_home(file: str, *functions: Callable[..., object], **constants: str) -> Code:
    """Save functions of this notebook in a Python file, with all that they use. Returns the text of the file.

    A different file of that name is kept, and the new one gets a number.
    """
    module = _Module()
    for name, value in constants.items():
        module.add(name, value)
    for function in functions:
        module.add(function.__name__, function)
    text = module.text()
    path = Path(file)
    numbers = count(2)
    while path.exists() and path.read_bytes() != text.encode():
        path = Path(file).with_stem(f"{Path(file).stem}{next(numbers)}")
    path.write_text(text, encoding="utf-8")
    sys.stdout.write(f"Saved as {path}, beside this notebook.\n")
    return Code(text, language="python")


class _Module:
    """The source of a module that is put together from a notebook's objects."""

    def __init__(self) -> None:
        self._names: set[str] = set()
        self._imports: list[str] = []
        self._definitions: list[str] = []

    def add(self, name: str, value: Any) -> None:
        """Add the import or definition that gives ``name`` its value. Raises `BadInput` if there can be none."""
        if name in self._names:
            return
        self._names.add(name)
        if isinstance(value, ModuleType):
            self._imports.append(f"import {value.__name__}{_alias(value.__name__, name)}")
        elif isinstance(value, str) and "\n" in value and '"' not in value and "\\" not in value:
            self._definitions.append(f'{name} = """{value}"""\n')
        elif isinstance(value, float) and not math.isfinite(value):  # Python has no literal for these
            self._definitions.append(f'{name} = float("{value}")\n')
        elif isinstance(value, str | bytes | int | float | None):
            self._definitions.append(f"{name} = {value!r}\n")
        elif isinstance(value, FunctionType) and value.__module__ == "__main__":
            self._add_function(inspect.unwrap(value))
        elif home := _public_module_of(name, value):
            self._imports.append(f"from {home} import {name}")
        else:
            what = f"your functions use {name}, which exists only in this notebook; no file was written"
            raise BadInput(what, f"Pass {name} to them as an argument.")

    def _add_function(self, function: FunctionType) -> None:
        source = dedent(inspect.getsource(function))
        # The whole definition, because its decorators and defaults may read names, too
        for name in global_names(compile(source, "<your function>", "exec")):
            if name in function.__globals__:
                self.add(name, function.__globals__[name])
        self._definitions.append(source)

    def text(self) -> str:
        imports = sorted(self._imports, key=lambda line: (line.startswith("from"), line))
        return "\n\n".join(["\n".join(imports) + "\n", *self._definitions])


def _public_module_of(name: str, value: object) -> str | None:
    """A public module from which ``value`` can be imported as ``name``. Its own may be private, like that of md5."""
    for module in [getattr(value, "__module__", None) or "_", *sorted(sys.modules, key=len)]:
        is_private = module.startswith("_") or "._" in module
        if not is_private and getattr(sys.modules.get(module), "__dict__", {}).get(name) is value:
            return module
    return None


def _alias(module: str, name: str) -> str:
    """The ``as name`` clause of an import, or an empty string if the module keeps its own name."""
    return "" if module == name else f" as {name}"
