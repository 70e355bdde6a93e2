"""Checks of the files that a command will write, before its work begins."""

from __future__ import annotations

import os
from pathlib import Path

from pghc.errors import BadInput

__all__ = ["check_distinct", "check_plain", "check_writable"]


def check_writable(path: Path | None) -> None:
    """Refuse a file that cannot be written before the work, not after it. Raises `BadInput`."""
    if path is None:
        return
    exists, folder = os.access(path, os.F_OK), Path(os.path.realpath(path)).parent
    if exists and path.is_dir():
        raise BadInput(f"{path} cannot be written: it is a directory", "Name a file in it.")
    if not (os.access(path, os.W_OK) if exists else os.access(folder, os.W_OK | os.X_OK) and folder.is_dir()):
        raise BadInput(f"{path} cannot be written", "Name a file in a directory that exists and is yours.")


def check_plain(path: Path | None) -> None:
    """Refuse a device or a pipe for a history, which is read again for its verdict. Raises `BadInput`."""
    if path and path.exists() and (not path.is_file() or path.absolute().parent in (Path("/dev"), Path("/dev/fd"))):
        raise BadInput(f"{path} is not a plain file, so a history could not be read from it", "Name a plain file.")


def check_distinct(*paths: Path | None) -> None:
    """Refuse a command that would write one of its files over another. Raises `BadInput`."""
    seen: dict[object, Path] = {}
    for path in filter(None, paths):
        if os.access(path, os.F_OK) and not path.is_file():  # a terminal, a pipe or /dev/null can take both
            continue
        identity = (path.stat().st_dev, path.stat().st_ino) if os.access(path, os.F_OK) else os.path.realpath(path)
        if identity in seen:
            raise BadInput(f"{path} is the same file as {seen[identity]}; nothing was written", "Name another file.")
        seen[identity] = path
