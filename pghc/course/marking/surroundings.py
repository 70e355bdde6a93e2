"""Watches which packages and files a student's code uses during Validate.

`Lacking` hides the ones that exist only on the student's machine, and notes which the code asks for. So Validate gives
the verdict that marking will give, also for an answer that can do without them. `UsedFiles` notes the student's own
files, so that Validate can ask them to hand those in.
"""

import builtins
import errno
import importlib
import os
import re
import site
import sys
import time
from collections.abc import Collection, Iterable
from contextlib import suppress
from importlib.metadata import packages_distributions
from pathlib import Path
from types import FrameType
from typing import Any

from pghc.course.marking.mentions import imported_modules

#: The packages of requirements/course.txt. scripts/install/lock.sh writes this file.
MARKING_PACKAGES = Path(__file__).with_name("marking_packages.txt")
#: Marking has its own version of these folders.
_OF_ANY_MACHINE = ("/dev", "/etc", "/proc", "/sys", "/usr", Path(__file__).parents[2])
#: These modules open a file for their caller.
_OPENERS = ("pathlib", "codecs", "shutil", "IPython.core.interactiveshell")


class Lacking:
    """Records what the code in ``folder`` asks for, if marking will lack it. ``log`` is a new file.

    ``own_folder`` has the student's notebook. The packages that ``teachers_code`` imports are the teacher's concern.
    """

    def __init__(self, folder: Path, own_folder: Path, code: str, teachers_code: str, log: Path) -> None:
        known = set(MARKING_PACKAGES.read_text().split())
        modules = {"pghc", "__main__", *(name.partition(".")[0] for name in imported_modules(teachers_code))}
        for module, packages in packages_distributions().items():
            if known.intersection(re.sub(r"[-_.]+", "-", str(package)).lower() for package in packages):
                modules.add(module)
        names = set(re.findall(r"[\w.-]+\.\w+", code))
        self._arguments = str(folder), str(own_folder.resolve()), modules, names, str(log), time.time()
        self._log = log
        log.touch()

    def preamble(self) -> str:
        """The code that each kernel must run first."""
        return f"import {__name__}\n{__name__}.Curtain(*{self._arguments!r}).close()"

    def names(self) -> set[str]:
        return set(self._log.read_text("utf-8").splitlines())


class Curtain:
    """The part of `Lacking` that runs in a kernel. Libraries still find all that they need for themselves.

    Marking can import ``modules``. ``names`` has the words in the student's code that may be file names.
    """

    def __init__(
        self, folder: str, own_folder: str, modules: Iterable[str], names: Iterable[str], log: str, start: float
    ) -> None:
        self._folder = Path(folder).resolve()
        self._own_folder = Path(own_folder)
        self._modules = {*modules, *sys.stdlib_module_names}
        self._names = set(names)
        self._log = Path(log)
        self._start = start
        libraries = sys.prefix, sys.base_prefix, site.getusersitepackages()
        self._shared = [Path(each).resolve() for each in (*_OF_ANY_MACHINE, *libraries)]

    def close(self) -> None:
        builtins.__import__ = self._checking(builtins.__import__)
        importlib.import_module = self._checking(importlib.import_module)
        sys.addaudithook(self._check_file)

    def _checking(self, importer: Any) -> Any:
        def checked(name: str, *arguments: Any, **options: Any) -> Any:
            module = importer(name, *arguments, **options)
            top = getattr(module, "__name__", name).partition(".")[0]
            if top not in self._modules and self._is_students(sys._getframe(1)):  # noqa: SLF001 (it is documented)
                places = list(filter(None, [getattr(module, "__file__", None), *getattr(module, "__path__", [])]))
                if places and not any(map(self._is_inside, places)):
                    self._note(f"the module {top}")
                    raise ModuleNotFoundError(f"No module named {top!r} where this is marked", name=top)
            return module

        return checked

    def _check_file(self, event: str, arguments: tuple[Any, ...]) -> None:
        if event not in ("open", "sqlite3.connect") or isinstance(arguments[0], int):
            return
        name = os.fsdecode(arguments[0])
        if "\0" in name or (event == "open" and arguments[2] & (os.O_WRONLY | os.O_TRUNC)):
            return
        frame: FrameType | None = sys._getframe().f_back  # noqa: SLF001 (it is documented)
        while frame and frame.f_globals.get("__name__", "").startswith(_OPENERS):
            frame = frame.f_back
        if not (frame and self._is_students(frame)) and Path(name).name not in self._names:
            return
        is_relative = not Path(name).is_absolute()
        if (is_relative or self._is_inside(name)) and os.path.exists(name):  # noqa: PTH110 (it never raises)
            return
        if self._is_inside(name):
            name = os.path.relpath(os.path.realpath(name), self._folder)
        own = Path(os.path.realpath(self._own_folder / name))
        is_shared = any(map(own.is_relative_to, self._shared)) and not own.is_relative_to(self._own_folder)
        if is_shared or not os.path.isfile(own) or own.stat().st_mtime >= self._start:  # noqa: PTH113 (as above)
            return
        self._note(f"the file {name}")
        if Path(name).is_absolute():  # any other is missing anyway
            raise FileNotFoundError(errno.ENOENT, "No such file where this is marked", name)

    def _is_students(self, frame: FrameType) -> bool:
        return frame.f_globals.get("__name__") == "__main__" or self._is_inside(frame.f_globals.get("__file__") or "/")

    def _is_inside(self, path: str) -> bool:
        return Path(os.path.realpath(path)).is_relative_to(self._folder)

    def _note(self, what: str) -> None:
        """Write at once, because the answer may crash its kernel later."""
        with self._log.open("a", encoding="utf-8", errors="backslashreplace") as file:
            file.write(f"{what}\n")


# The student's own files

#: Begins each line of Validate's report that asks for a file
HAND_IN = "Hand in"


class UsedFiles:
    """Those of the files ``names`` in ``folder`` that a kernel has imported, run or read. ``log`` is a new file."""

    def __init__(self, folder: Path, names: Collection[str], log: Path) -> None:
        self._names = {str(folder.resolve() / name): name for name in names}
        self._log = log
        log.touch()

    def preamble(self) -> str:
        """The code that each kernel must run first."""
        if not self._names:
            return ""
        return f"import {__name__}\n{__name__}.watch_used_files({self._names!r}, {str(self._log)!r})"

    def names(self) -> set[str]:
        return set(self._log.read_text("utf-8").splitlines())


def watch_used_files(names: dict[str, str], log: str) -> None:
    """Log a file's name when this process first opens it. ``names`` has the absolute paths as its keys.

    It writes at once, because the answer may crash its kernel later.
    """

    def note_opening(event: str, arguments: tuple[Any, ...]) -> None:
        if event != "open" or isinstance(arguments[0], int):
            return
        with suppress(OSError, ValueError):  # an error here would fail the student's own call
            if name := names.pop(os.path.realpath(os.fsdecode(arguments[0])), None):
                with Path(log).open("a", encoding="utf-8") as file:
                    file.write(f"{name}\n")

    sys.addaudithook(note_opening)
