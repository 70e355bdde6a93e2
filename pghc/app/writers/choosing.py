"""Opens a writer by its name: one of the five, or a user's own ``module:Class``."""

import sys
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from importlib import import_module, invalidate_caches
from importlib.util import find_spec, module_from_spec
from pathlib import Path
from types import ModuleType
from typing import Any, Protocol, cast, runtime_checkable
from uuid import uuid7

from pghc.app.writers.base import Appender, Base, Step, no_step, require_parts
from pghc.app.writers.batching import Batches
from pghc.core.chain import Row
from pghc.errors import OUR_FOLDERS, BadInput, PghcError, raised
from pghc.topology import View

#: From the simplest to the fastest.
NAMES = ("naive", "numbered", "locked", "causal", "broadcast")


def new_request_id() -> str:
    """A request id that begins with the time (UUID version 7, RFC 9562), which is cheaper to index."""
    return str(uuid7())


@runtime_checkable
class Submits(Protocol):
    """A writer that takes many appends from one thread, which is cheaper: see `pghc.app.writers.queue`."""

    def submit_many(self, request_ids: Sequence[str], timeout: float = ...) -> Future[list[Row]]:
        """Queue these appends. Returns a future of their rows, in the order of ``request_ids``."""

    def give_up(self, pending: Any, timeout: float) -> PghcError:
        """Stop waiting for a future of `submit_many`. Returns the error that says whether it may have happened."""


def check_name(name: str) -> None:
    """Raise `BadInput` unless ``name`` is one of `NAMES` or reads "module:Class"."""
    if name in NAMES:
        return
    _, _, class_name = name.partition(":")
    if not class_name.isidentifier():
        raise BadInput(
            f"there is no writer {name!r}", f'The writers are {", ".join(NAMES)}; one of your own is "module:Class".'
        )


def short_name(name: str) -> str:
    """The writer's name for display: "Class" for "module:Class", and any other name unchanged."""
    _, _, short = name.rpartition(":")
    return short


def writer_class(name: str, *needed: str) -> type[Appender]:
    """The class of the writer called ``name``; for a writer of your own, "module:Class".

    The module may be a file in the working directory. Raises `BadInput`, also if the class lacks one of the ``needed``
    parts of `Appender`.
    """
    return _load(name, needed, _import)


def current_class(name: str, *needed: str) -> type[Appender]:
    """As `writer_class`, but as a new process would find it: the user may have edited its file since the import."""
    return _load(name, needed, _import_afresh)


def _load(name: str, needed: Sequence[str], importing: Callable[[str], ModuleType]) -> type[Appender]:
    check_name(name)
    if ":" in name:
        module, _, class_name = name.partition(":")
    else:
        module = f"pghc.app.writers.{name}"
        class_name = name.capitalize()
    try:
        found = getattr(importing(module), class_name)
    except (ImportError, AttributeError) as error:
        remedy = "Python looks for the module in the working directory, and in the directories of PYTHONPATH."
        raise BadInput(f"the writer {name!r} cannot be loaded: {error}", remedy) from error
    except Exception as error:
        raise BadInput(f"the writer {name!r} cannot be loaded: {raised(error)}", "Correct its file.") from error
    require_parts(name, found, needed)
    return cast(type[Appender], found)


def _import(module: str) -> ModuleType:
    """Import a module, from the working directory if it is nowhere else."""
    package = module.partition(".")[0]
    if package not in sys.modules:
        invalidate_caches()  # its file may be new
        if not find_spec(package) and str(Path.cwd()) not in sys.path:
            sys.path.append(str(Path.cwd()))
    return import_module(module)


def _import_afresh(module: str) -> ModuleType:
    """Import a module. If it is the user's and has been imported, return a new copy, and leave the old one alone."""
    known = sys.modules.get(module)
    if not (known and is_users(known) and known.__spec__ and known.__spec__.loader):
        return _import(module)
    copy = module_from_spec(known.__spec__)
    known.__spec__.loader.exec_module(copy)
    return copy


def is_users(module: ModuleType | None) -> bool:
    """Whether this is an imported file of the user's own, and not a part of PGHC, of Python or of a library."""
    file = getattr(module, "__file__", None)
    if not module or not file or module.__name__ == "__main__":
        return False
    return not any(map(Path(file).is_relative_to, OUR_FOLDERS))


def open_writer(name: str, view: View, step: Step = no_step) -> Appender:
    """An open writer called ``name``, for the clients of ``view``'s region. Close it, or use it in a ``with`` block.

    The writer calls ``step`` after each step of an append. A subclass of `Base` without ``append`` is returned inside
    ``Batches``, which provides that method. Raises `BadInput` if the class cannot be loaded, and `Unavailable` if the
    servers do not answer.
    """
    return open_class(writer_class(name, "__init__"), view, step)


def open_class(kind: type[Appender], view: View, step: Step) -> Appender:
    """An open writer of this class, see `open_writer`."""
    writer = cast(Callable[[View, Step], Appender], kind)(view, step)
    if isinstance(writer, Base) and not hasattr(writer, "append"):
        return Batches(writer)
    return writer
