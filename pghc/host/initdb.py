"""The command that makes the data directory of a new Postgres, and the files that it needs meanwhile."""

import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from pghc.host.programs import nameless_user


class Initdb(NamedTuple):
    """A command line, and the ``variables`` that it needs in addition to those of any Postgres program."""

    argv: list[str | Path]
    variables: dict[str, str]


@contextmanager
def prepared_initdb(
    programs: Path, data: Path, options: Sequence[str], password: str, uid: int | None, nss_wrapper: Path | None = None
) -> Iterator[Initdb]:
    """The command that makes ``data``. Run it as user ``uid`` within the block. Raises `OSError`.

    Its files are beside ``data`` until the block ends. ``password``: the superuser's, or empty for none.
    ``nss_wrapper``: from `nameless_user.find_nss_wrapper`.
    """
    argv: list[str | Path] = [programs / "initdb", "-D", data, *options]
    password_file = data.parent / "initdb-password"
    try:
        if password:
            _write_private(password_file, password, uid)
            argv += ["--pwfile", password_file]
        with nameless_user.named(uid, nss_wrapper, data.parent) as variables:
            yield Initdb(argv, variables)
    finally:
        password_file.unlink(missing_ok=True)


def _write_private(path: Path, text: str, uid: int | None) -> None:
    """Write a file that only user ``uid`` (None: the current one) can read."""
    path.touch(0o600)
    path.chmod(0o600)  # it may have existed
    path.write_text(text)
    if uid is not None:
        os.chown(path, uid, uid)
