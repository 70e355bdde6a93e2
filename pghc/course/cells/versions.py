"""Finds the newest version of a reader's answer, because a check must never judge an older one.

Python keeps a function after its code has changed, and imports each file only once. So this module runs the reader's
changed files again, and refuses objects that come from an earlier text of a cell.
"""

import dis
import inspect
import linecache
import sys
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path
from types import CodeType, FunctionType, ModuleType
from typing import NamedTuple, cast

import psutil

from pghc.course.cells.cell_history import DefinitionOrigin, is_outdated, origin_of
from pghc.errors import OUR_FOLDERS, BadInput, raised
from pghc.host.lazy_imports import resolve_imports
from pghc.lab.notebook.shell import current_shell


def newest[T](answer: T) -> T:
    """The answer itself, or its new version if its file has changed. Raises `BadInput` if it has outdated parts."""
    answer = _from_newest_file(answer)
    for part in parts_of(answer):
        _demand_current_cell(part)
        _demand_current_file(part)
    return answer


# Cells


def _demand_current_cell(value: object) -> None:
    """Raise `BadInput` if the cell that has made ``value`` has since run with another text."""
    origin = origin_of(value)
    if origin is None or not (is_outdated(origin) or _has_rival(origin)):
        return
    name = origin.name
    if current_shell().user_ns.get(name) is value:
        what = f"`{name}` is older than its cell, whose last run has failed or has not defined it"
        raise BadInput(what, "Correct that cell, and run it again.")
    what = f"your code still builds on an older `{name}` than the one on the screen"
    raise BadInput(what, f"Run the cells below `{name}` again, down to this one.")


def _has_rival(origin: DefinitionOrigin) -> bool:
    """Whether another text has since made a class of this name that does not extend this class.

    This recognizes an old class if the client sends no ids of cells.
    """
    rival = current_shell().user_ns.get(origin.name)
    rivals_origin = origin_of(rival)
    if origin.cell or not isinstance(origin.value, type) or not isinstance(rival, type) or rivals_origin is None:
        return False
    return rivals_origin.text != origin.text and not issubclass(rival, origin.value)


# The reader's own files


class _LoadedModule(NamedTuple):
    """One of the reader's imported modules, with a copy of its file.

    ``content``: of the file when we first saw the module. ``is_certain``: Python has imported just that.
    """

    module: ModuleType
    file: Path
    content: bytes
    is_certain: bool


class _Member(NamedTuple):
    """A function, class or text that a module has or had. It keeps ``value`` alive, so that its id stays unique."""

    value: object
    module: ModuleType
    name: str

    @property
    def is_outdated(self) -> bool:
        return vars(self.module).get(self.name) is not self.value


#: By the name of each imported module. None for one that is not the reader's.
_loaded: dict[str, _LoadedModule | None] = {}
#: By the id of their value.
_members: dict[int, _Member] = {}
#: The folders from which an answer has had code.
_checked_folders: set[Path] = set()


def _remember_imports(_result: object = None) -> None:
    """Note the files that have just been imported."""
    for name in sys.modules.keys() - _loaded.keys():
        _loaded[name] = _inspect_module(name, is_new=True)


def _follow_changes(_cell: object = None) -> None:
    """Reload the files of the checked folders if one of them has changed.

    This runs before a cell, so that its `import` gets the new version. The next check reports a file that is broken.
    """
    loaded = _in_folders(_checked_folders)
    if any(map(_has_changed, loaded)):
        with suppress(BadInput):
            _reload(loaded)


def own_modules(answer: object) -> list[ModuleType]:
    """The reader's modules in the folders from which ``answer`` has code."""
    return [each.module for each in _modules_beside(answer)]


def folder_of(module: ModuleType) -> Path:
    """The entry of ``sys.path`` in which the module was found."""
    file = Path(module.__file__ or "")
    depth = module.__name__.count(".")
    return file.parents[depth + 1 if file.name == "__init__.py" else depth]


def _from_newest_file[T](answer: T) -> T:
    """The version of an answer that its file has now. Raises `BadInput` if that cannot be imported."""
    loaded = _modules_beside(answer)
    member = _members.get(id(answer))
    may_have_changed = not all(each.is_certain for each in loaded)
    if any(map(_has_changed, loaded)) or (member and may_have_changed):
        _reload(loaded)
    if member is None:
        return answer
    if member.name not in vars(member.module):
        what = f"{member.module.__name__}.py has changed, and no longer has `{member.name}`"
        raise BadInput(what, "Put it back, or import its new name.")
    return cast(T, vars(member.module)[member.name])


def _demand_current_file(part: object) -> None:
    """Raise `BadInput` if ``part`` comes from an earlier version of a file."""
    if (member := _members.get(id(part))) and member.is_outdated:
        what = f"{member.module.__name__}.py has changed, and your code still uses the older `{member.name}`"
        raise BadInput(what, "Run the cell that imports it again, and then the cells with that code.")


def _module_of(part: object) -> ModuleType | None:
    if isinstance(part, ModuleType):
        return part
    if id(part) in _members:
        return _members[id(part)].module
    return sys.modules.get(part.__module__) if isinstance(part, type | FunctionType) else None


def _modules_beside(answer: object) -> list[_LoadedModule]:
    """The reader's loaded modules in the folders from which ``answer`` has code.

    A file may get a constant from a neighbour, which leaves no trace. So all files of a folder count together.
    """
    folders = set()
    for part in parts_of(answer):
        if (module := _module_of(part)) and (loaded := _look_up(module.__name__)):
            folders.add(folder_of(loaded.module))
    _checked_folders.update(folders)
    return _in_folders(folders)


def _in_folders(folders: set[Path]) -> list[_LoadedModule]:
    """The reader's modules in the order of ``sys.modules``, which lists each module after its imports."""
    if not folders:
        return []
    readers = filter(None, map(_look_up, list(sys.modules)))
    return [each for each in readers if folder_of(each.module) in folders]


def _look_up(name: str) -> _LoadedModule | None:
    """The cached record of a module, or None if the module is not one of the reader's files."""
    known = _loaded.get(name)
    if name not in _loaded or (known and known.module is not sys.modules.get(name)):
        _loaded[name] = _inspect_module(name, is_new=False)
    return _loaded[name]


def _inspect_module(name: str, *, is_new: bool) -> _LoadedModule | None:
    """Note a module's members and read its file. Returns None if the module is not one of the reader's files.

    ``is_new``: the module was imported just now. Otherwise its file may have changed since.
    """
    module = sys.modules.get(name)
    names = vars(module) if isinstance(module, ModuleType) else {}
    path = str(names.get("__file__"))
    is_imported = getattr(names.get("__spec__"), "name", None) == name  # the main program is not
    if module is None or not is_imported or not _is_readers(path):
        return None
    file = Path(path)
    if file.suffix != ".py" or not file.is_file():
        return None
    _note_members(module)
    is_certain = is_new or file.stat().st_mtime < psutil.Process().create_time()
    return _LoadedModule(module, file, file.read_bytes(), is_certain)


def _note_members(module: ModuleType) -> None:
    """Record the module and name under which each of its functions, classes and SQL strings is defined."""
    for name, value in list(vars(module).items()):
        is_its_code = callable(value) and getattr(value, "__module__", None) == module.__name__
        is_sql = isinstance(value, str) and " " in value and name != "__doc__"  # Python shares texts of one word
        if is_its_code or is_sql:
            _members.setdefault(id(value), _Member(value, module, name))


def _has_changed(loaded: _LoadedModule) -> bool:
    with suppress(FileNotFoundError):  # then the imported version is the only one
        return loaded.content != loaded.file.read_bytes()
    return False


def _reload(loaded: list[_LoadedModule]) -> None:
    """Run the modules' files again. All modules get their new content, or none does."""
    loaded = [each for each in loaded if each.file.exists()]
    changed = [each for each in loaded if _has_changed(each)]
    first = changed if len(loaded) > 1 else []  # an earlier module may have begun to import a later one
    old_names = [dict(vars(each.module)) for each in loaded]
    for each in loaded:
        _note_members(each.module)  # the reader may have reloaded it
    linecache.checkcache()
    try:
        for each in [*first, *loaded]:
            _run_again(each)
    except (Exception, SystemExit) as error:
        for each, names in zip(loaded, old_names, strict=True):
            vars(each.module).clear()
            vars(each.module).update(names)
        what = f"your file has changed, and cannot be imported: {raised(error)}"
        raise BadInput(what, "Correct it, and save it.") from error
    for each in loaded:
        _loaded[each.module.__name__] = _inspect_module(each.module.__name__, is_new=True)
    _remember_imports()  # the new versions may import further files


def _run_again(loaded: _LoadedModule) -> None:
    """Empty a module, and execute its file's current source in it.

    `importlib.reload` would keep deleted names, and take old bytecode after a quick edit of the same length.
    """
    names = vars(loaded.module)
    for name in list(names):
        is_submodule = f"{loaded.module.__name__}.{name}" in sys.modules
        if not name.startswith("__") and not is_submodule:
            del names[name]
    code = compile(loaded.file.read_bytes(), loaded.file, "exec", dont_inherit=True)
    exec(code, names)  # noqa: S102 (the reader's own module, which has run before)
    sys.modules[loaded.module.__name__] = sys.modules.pop(loaded.module.__name__)  # behind what it has imported


# The classes, functions and modules that an answer uses

_OUR_PREFIXES = tuple(f"{folder}/" for folder in OUR_FOLDERS)


def _is_readers(file: str) -> bool:
    """Whether the file is the reader's own, and not one of this package, of a library or of Python."""
    return not file.startswith(_OUR_PREFIXES) and "-packages/" not in file


def parts_of(answer: object) -> list[object]:
    """The answer, and all code that it inherits or names, directly or not. Libraries are not searched."""
    parts = [answer]
    known = {id(answer)}
    for part in parts:  # the list grows
        for used in _used_by(part):
            if (callable(used) or isinstance(used, ModuleType | classmethod | property)) and id(used) not in known:
                known.add(id(used))
                parts.append(used)
    return parts


def _used_by(part: object) -> Iterator[object]:
    """The objects that a class, function or wrapper refers to directly. Some may be None."""
    if isinstance(part, type):
        yield from part.__bases__
        yield from vars(part).values()
    elif isinstance(part, partial):
        yield part.func
    elif isinstance(part, property):
        yield from (part.fget, part.fset)
    elif isinstance(part, FunctionType) and _is_readers(part.__code__.co_filename):
        resolve_imports(part)
        yield from map(part.__globals__.get, _global_names(part.__code__))
        yield from map(sys.modules.get, _operands(part.__code__, ["IMPORT_NAME"]))
    yield inspect.getattr_static(part, "__wrapped__", None)  # of a decorator, such as `cache`
    if isinstance(part, staticmethod | classmethod):
        yield part.__func__


def _global_names(code: CodeType) -> list[str]:
    """The global names that this code reads, also in its inner functions."""
    return _operands(code, ["LOAD_GLOBAL", "LOAD_NAME"])


def _operands(code: CodeType, operations: list[str]) -> list[str]:
    names: list[str] = []
    codes = [code]
    for each in codes:  # the list grows
        names += [step.argval for step in dis.get_instructions(each) if step.opname in operations]
        codes += [constant for constant in each.co_consts if isinstance(constant, CodeType)]
    return names


if shell := current_shell():
    shell.events.register("pre_run_cell", _follow_changes)
    shell.events.register("post_run_cell", _remember_imports)
