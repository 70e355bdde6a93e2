"""The faults that programs have in force on a cluster, so that a program which heals another's fault can say so.

Each open block of `Lab.faults` has a file in the cache. The healing program deletes it, which tells the block's owner.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from hashlib import sha256
from pathlib import Path
from uuid import uuid4

from pghc._host import claims, directories
from pghc.cluster import Backend


@contextmanager
def recorded(backend: Backend, fault: str) -> Iterator[None]:
    """Record during the block that ``fault`` is in force. Afterwards, say if another program has healed it."""
    name = f"{os.getpid()}.{uuid4().hex}"
    claims.claim(name)
    record = _write(backend, name, fault)
    try:
        yield
    finally:
        if record and not _remove(record):
            _say(f"Another notebook has healed your fault ({fault}) before its end. Repeat this experiment.")
        claims.forget(name)


def _write(backend: Backend, name: str, fault: str) -> Path | None:
    """Write the record of an open fault, and return its file.

    Returns None if the cache cannot be written. The fault must work nevertheless.
    """
    with suppress(OSError):
        record = _folder(backend) / name
        record.parent.mkdir(parents=True, exist_ok=True)
        record.write_text(fault, encoding="utf-8")
        return record
    return None


def report_healed(backend: Backend) -> None:
    """After all faults were healed, name those of other programs that still run."""
    for record in sorted(_folder(backend).glob("*.*")):
        with suppress(OSError, ValueError):  # its block has just ended, or the file is not ours
            pid = int(record.stem)
            fault = record.read_text(encoding="utf-8")
            if claims.owner_of(record.name) is not claims.Owner.RUNS:
                _remove(record)
                claims.forget(record.name)
            elif pid != os.getpid() and _remove(record):
                _say(f"This cell has healed a fault of another running notebook ({fault}). Repeat its experiment.")


def _folder(backend: Backend) -> Path:
    """The folder with the records of this cluster's open faults.

    Its name is a hash of the password, because each cluster has its own, whatever its backend.
    """
    password = backend.view(backend.topology.central).credentials.password
    return directories.cache() / "faults" / sha256(password.encode()).hexdigest()[:12]


def _remove(record: Path) -> bool:
    """Delete the record, and return whether it was still there."""
    try:
        record.unlink()
    except FileNotFoundError:
        return False
    with suppress(OSError):  # it has other records
        record.parent.rmdir()
    return True


def _say(text: str) -> None:
    sys.stdout.write(f"{text}\n")
