"""Postgres' initdb for a user id without a name, as in a container that was started with ``--user 12345``.

initdb and the ``postgres`` that it runs ask the C library for the name of their user (getpwuid) and end when there is
none, although a name is of no use to them here. So temporary copies of both ask for the first user of the system
(getpwent) instead. The usual help, nss_wrapper by LD_PRELOAD, would have to be installed.
"""

from __future__ import annotations

import os
import pwd
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from pghc.cluster.local.fetch import Tools


@contextmanager
def programs_for(tools: Tools, place: Path) -> Iterator[Path]:
    """The directory of Postgres' programs, or of copies in ``place`` if our user has no name."""
    if tools.uid is not None or _has_name(os.geteuid()):
        yield tools.postgres
    else:
        with tempfile.TemporaryDirectory(prefix="pghc-programs-", dir=place) as temporary:
            yield _copy(tools.postgres, Path(temporary))


def _has_name(uid: int) -> bool:
    try:
        return bool(pwd.getpwuid(uid).pw_name)
    except KeyError:
        return False


def _copy(programs: Path, place: Path) -> Path:
    """Both programs find their libraries and other files by relative paths: the directories around them are linked."""
    installation, package = programs.parent, programs.parent.parent
    copies = place / package.name / installation.name / programs.name
    copies.mkdir(parents=True)
    for directory in (*installation.iterdir(), package.with_name(f"{package.name}.libs")):
        link = place / directory.relative_to(package.parent)
        if directory.exists() and not link.exists():
            link.symlink_to(directory)
    for name in ("initdb", "postgres"):
        program = (programs / name).read_bytes()
        (copies / name).write_bytes(program.replace(b"\0getpwuid\0", b"\0getpwent\0"))
        shutil.copymode(programs / name, copies / name)
    return copies
