"""Imports the reader's own files again after one of them has changed. Python itself imports each file only once."""

from __future__ import annotations

import importlib
import linecache
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from types import FunctionType, ModuleType
from typing import NamedTuple, TypeVar, cast

import psutil

from pghc.errors import BadInput, raised
from pghc.lab._versions.parts import is_readers, parts_of

T = TypeVar("T")


class Loaded(NamedTuple):
    """``content``: of the file when we first saw the module. ``is_certain``: Python has imported just that."""

    module: ModuleType
    file: Path
    content: bytes
    is_certain: bool


#: By the name of each imported module. None for one that is not the reader's.
_loaded: dict[str, Loaded | None] = {}
#: By their id, the replaced modules with their functions and classes, each with its file.
_outdated: dict[int, tuple[object, Path]] = {}
#: The folders from which an answer has had code.
_checked_folders: set[Path] = set()


def remember_imports(_result: object = None) -> None:
    """Note the files that a cell has just imported."""
    for name in sys.modules.keys() - _loaded.keys():
        _loaded[name] = _described(name, is_new=True)


def follow_changes(_cell: object = None) -> None:
    """Before a cell, so that its `import` gets the new version. The next check reports a file that is broken."""
    loaded = _in_folders(_checked_folders)
    if any(map(_has_changed, loaded)):
        with suppress(BadInput):
            _import_again(loaded)


def own_modules(answer: object) -> list[ModuleType]:
    """The reader's modules in the folders from which ``answer`` has code."""
    return [each.module for each in _beside(answer)]


def folder_of(module: ModuleType) -> Path:
    """The entry of ``sys.path`` in which the module was found."""
    file = Path(module.__file__ or "")
    depth = module.__name__.count(".")
    return file.parents[depth + 1 if file.name == "__init__.py" else depth]


def newest(answer: T) -> T:
    """The version of a function or class that its file has now. Raises `BadInput` if that cannot be imported."""
    loaded = _beside(answer)
    may_have_changed = not all(each.is_certain for each in loaded)
    is_in_file = any(answer is value for each in loaded for value in vars(each.module).values())
    if any(map(_has_changed, loaded)) or (may_have_changed and is_in_file):
        _import_again(loaded)
    if id(answer) not in _outdated or not isinstance(answer, type | FunctionType):
        return answer
    new = getattr(_module_of(answer), answer.__qualname__, None)
    if new is None:
        what = f"{_outdated[id(answer)][1].name} has changed, and no longer has `{answer.__qualname__}`"
        raise BadInput(what, "Put it back, or import its new name.")
    return cast(T, new)


def changed_file_of(part: object) -> Path | None:
    """The file of an outdated module, function or class."""
    return _outdated[id(part)][1] if id(part) in _outdated else None


def _module_of(part: object) -> ModuleType | None:
    if isinstance(part, ModuleType):
        return part
    return sys.modules.get(part.__module__) if isinstance(part, type | FunctionType) else None


def _beside(answer: object) -> list[Loaded]:
    """A file may get a constant from a neighbour, which leaves no trace. So all files of a folder count together."""
    folders = set()
    for part in parts_of(answer):
        if (module := _module_of(part)) and (loaded := _look_up(module.__name__)):
            folders.add(folder_of(loaded.module))
    _checked_folders.update(folders)
    return _in_folders(folders)


def _in_folders(folders: set[Path]) -> list[Loaded]:
    if not folders:
        return []
    readers = filter(None, map(_look_up, list(sys.modules)))
    return [each for each in readers if folder_of(each.module) in folders]


def _look_up(name: str) -> Loaded | None:
    known = _loaded.get(name)
    if name not in _loaded or (known and known.module is not sys.modules.get(name)):
        _loaded[name] = _described(name, is_new=False)
    return _loaded[name]


def _described(name: str, *, is_new: bool) -> Loaded | None:
    """``is_new``: the module was imported just now. Otherwise its file may have changed since."""
    module = sys.modules.get(name)
    names = vars(module) if isinstance(module, ModuleType) else {}
    path = str(names.get("__file__"))
    is_imported = getattr(names.get("__spec__"), "name", None) == name  # the main program is not
    if module is None or not is_imported or not is_readers(path):
        return None
    file = Path(path)
    if file.suffix != ".py" or not file.is_file():
        return None
    is_certain = is_new or file.stat().st_mtime < psutil.Process().create_time()
    return Loaded(module, file, file.read_bytes(), is_certain)


def _has_changed(loaded: Loaded) -> bool:
    with suppress(FileNotFoundError):  # then the imported version is the only one
        return loaded.content != loaded.file.read_bytes()
    return False


def _import_again(loaded: list[Loaded]) -> None:
    """New modules keep no name that was deleted from a file, unlike those of `importlib.reload`."""
    old = {each.module.__name__: each for each in loaded if each.file.exists()}
    for name in old:
        del sys.modules[name]
    linecache.checkcache()
    try:
        with _without_old_bytecode():
            for name in old:
                importlib.import_module(name)
    except (Exception, SystemExit) as error:
        sys.modules.update({name: each.module for name, each in old.items()})  # the next check tries again
        what = f"your file has changed, and cannot be imported: {raised(error)}"
        raise BadInput(what, "Correct it, and save it.") from error
    for name, each in old.items():
        _loaded[name] = _described(name, is_new=True)
        _mark_outdated(each)
    remember_imports()  # the new versions may import further files


def _mark_outdated(loaded: Loaded) -> None:
    _outdated[id(loaded.module)] = (loaded.module, loaded.file)
    for value in vars(loaded.module).values():
        if isinstance(value, type | FunctionType) and value.__module__ == loaded.module.__name__:
            _outdated[id(value)] = (value, loaded.file)


@contextmanager
def _without_old_bytecode() -> Iterator[None]:
    """Python takes cached bytecode for current if its file has the same size, and changed within the same second."""
    usual = sys.pycache_prefix
    with tempfile.TemporaryDirectory(prefix="pghc-bytecode-") as sys.pycache_prefix:
        try:
            yield
        finally:
            sys.pycache_prefix = usual
