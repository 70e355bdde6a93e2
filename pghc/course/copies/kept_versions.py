"""The folder for versions that would be lost because two tabs, or a tab and a program, have changed one file."""

from datetime import datetime
from itertools import count
from pathlib import Path, PurePath
from typing import Literal

from pghc.host.whole_files import write_whole

#: Beside the start page.
FOLDER = "kept"
#: Leaves room for the time within the limit on a file's name.
MOST_LETTERS = 50


def keep(directory: Path, name: str, reason: Literal["overwritten", "unsaved"], content: bytes) -> Path:
    """Write this version of the file ``name`` to a new file in the `FOLDER` of ``directory``, and return that."""
    file = PurePath(name)
    stem = f"{file.stem[:MOST_LETTERS]}.{reason}-{datetime.now().astimezone():%Y-%m-%d-%H%M%S}"
    paths = (directory / FOLDER / f"{stem}{f'-{n}' if n > 1 else ''}{file.suffix}" for n in count(1))
    path = next(path for path in paths if not path.exists())
    write_whole(path, content, 0o600)  # the original may have been private
    return path


def kept_in(directory: Path) -> list[str]:
    """The kept files by their paths from ``directory``, the newest first."""
    paths = [path for path in directory.glob(f"{FOLDER}/[!.]*") if path.is_file()]
    paths.sort(key=lambda path: path.stat().st_mtime_ns, reverse=True)
    return [path.relative_to(directory).as_posix() for path in paths]
