"""Says why a package cannot be imported, and what to do: install an extra, or rename a file that hides the package."""

import shlex
import sys
import sysconfig
import warnings
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from importlib.machinery import PathFinder
from importlib.metadata import PackageNotFoundError, distribution
from pathlib import Path
from traceback import walk_tb

from pghc.lab.notebook.interrupts import finishing_imports


def remedy(extra: str) -> str:
    """A sentence with the command that installs the optional packages of ``extra``."""
    try:
        installed = distribution("pghc")
    except PackageNotFoundError:  # the environment of `make demo`
        return f"Install all packages: `make -C {shlex.quote(str(Path(__file__).parents[3]))} all`"
    # No package index has PGHC, but pip finds it installed, and adds only the extra's packages
    command = shlex.join([sys.executable, "-m", "pip", "install", f"{installed.name}[{extra}]"])
    return f"Install it: `{command}`"


@contextmanager
def needs_lab(what: str) -> Iterator[None]:
    """A block or a function that imports packages of the extra ``lab``. Its error names the cause and a remedy."""
    before = set(sys.modules)
    try:
        with finishing_imports():
            yield
    except Exception as error:
        if hidden := explain_hiding(error):
            raise ImportError(f"{what} cannot be used, because {hidden}. {HIDING_REMEDY}") from None
        if package := missing_package(error):
            message = f"{what} needs a package that is not installed: {package}. {remedy('lab')}"
            raise ModuleNotFoundError(message, name=package) from None
        raise
    if hidden := _describe_hiding_files(set(sys.modules) - before):  # it may be a working copy of the package
        warnings.warn(f"{what} may fail, because {hidden}. {HIDING_REMEDY}", stacklevel=3)


def missing_package(error: Exception) -> str | None:
    """The package whose absence has caused the error. None if the package is there, and only lacks a part."""
    if not isinstance(error, ModuleNotFoundError) or not error.name:
        return None
    package = error.name.partition(".")[0]
    return None if getattr(sys.modules.get(package), "__file__", None) else package


# A user's file or folder that Python imports in place of an installed package, such as kazoo.py

HIDING_REMEDY = "Give yours another name, and restart the kernel or program."


def explain_hiding(error: Exception) -> str | None:
    """A clause that names the user's files behind the error. None if the error has another cause."""
    importing = _failed_imports(error)
    if isinstance(error, ModuleNotFoundError) and error.name:
        return _describe_hiding_files([*importing, error.name])
    if not importing and not isinstance(error, ImportError | AttributeError):
        return None
    # The error may not name the module: psycopg, for one, reports only that it has no library
    return _describe_hiding_files([*importing, *sys.modules])


def _describe_hiding_files(modules: Iterable[str]) -> str | None:
    """A clause that names the user's files that hide these modules. None if no file does."""
    installed = [folder for folder in sys.path if _holds_installed(Path(folder))]
    own = [folder for folder in sys.path if folder not in installed]
    found = []
    for name in sorted({module.partition(".")[0] for module in modules} - {"pghc", "__main__"}):
        path = _location(name, own)
        if path and path == _location(name, sys.path) and _location(name, installed):
            found.append(f"your {'folder' if path.is_dir() else 'file'} {path} hides the package {name}")
    return ", and ".join(found) or None


def _location(name: str, folders: list[str]) -> Path | None:
    """The first file or package with this name. A folder without __init__.py does not count, as it hides nothing."""
    spec = PathFinder.find_spec(name, folders)
    if spec is None or spec.origin is None:
        return None
    return Path(spec.origin).parent if spec.submodule_search_locations else Path(spec.origin)


def _holds_installed(folder: Path) -> bool:
    """Whether a folder holds installed packages or belongs to the standard library."""
    return folder.name in ("site-packages", "dist-packages") or folder.is_relative_to(sysconfig.get_path("stdlib"))


def _failed_imports(error: BaseException) -> list[str]:
    """The modules whose import the error has ended. Python has removed them from `sys.modules`."""
    frames = [frame for frame, _ in walk_tb(error.__traceback__) if frame.f_code.co_name == "<module>"]
    names = [frame.f_globals.get("__name__", "") for frame in frames]
    if isinstance(error, SyntaxError) and error.filename:
        file = Path(error.filename)
        names.append(file.parent.name if file.stem == "__init__" else file.stem)
    return names + (_failed_imports(error.__context__) if error.__context__ else [])
