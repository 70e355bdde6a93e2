"""Files that are made once and kept in the cache for all clusters, such as an archive of Java classes.

Each ends with its SHA-256, so a damaged one is noticed and made again.
"""

from __future__ import annotations

import hashlib
import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from pghc.cluster.local.rehearsal import OPTIONS, list_classes, owned
from pghc.cluster.surroundings import environment

#: Days after which a file that no cluster has used is deleted, when another of its kind is made.
UNUSED = 30

#: Java 24 and later also link the classes ahead of time, which saves a quarter of each start.
_DUMP = ("-Xshare:dump", "-XX:+IgnoreUnrecognizedVMOptions", "-XX:+AOTClassLinking")


def keep(new: Path, kept: Path) -> None:
    """Append a file's SHA-256 to it, and move it to its place. Java and tar ignore what follows their data."""
    with open(new, "rb+") as file:
        file.write(hashlib.file_digest(file, "sha256").digest())
    new.replace(kept)
    for other in kept.parent.glob(f"{kept.name.partition('-')[0]}-*{kept.suffix}"):
        with suppress(OSError):
            if other.stat().st_atime < time.time() - UNUSED * 86_400:
                other.unlink()
    for left in kept.parent.glob("tmp*/"):  # by a process that was killed while it made a file
        with suppress(OSError):
            if left.stat().st_mtime < time.time() - 86_400:
                shutil.rmtree(left)


def is_whole(path: Path) -> bool:
    """Whether a file exists and is as it was when it was kept. It then counts as used."""
    try:
        with open(path, "rb") as file:
            digest, left = hashlib.sha256(), os.fstat(file.fileno()).st_size - 32
            while left > 0 and (block := file.read(min(left, 1 << 16))):
                digest.update(block)
                left -= len(block)
            whole = digest.digest() == file.read()
    except OSError:
        return False
    with suppress(OSError):  # of another user
        os.utime(path, ns=(time.time_ns(), path.stat().st_mtime_ns))  # an archive depends on its jars' exact mtime
    return whole


def class_archive(
    java: Path, classpath: tuple[Path, ...], cache: Path, progress: Callable[[str], None], *, make: bool = True
) -> Path | None:
    """An archive of the classes of a ZooKeeper server: it saves half of each start, and servers share its pages.

    None if it is missing, and Java cannot or shall not ``make`` it.
    """
    sources = [(str(path), path.stat().st_size, path.stat().st_mtime_ns) for path in (java, *classpath)]
    archive = cache / f"classes-{hashlib.sha256(repr((sources, OPTIONS, _DUMP)).encode()).hexdigest()[:16]}.jsa"
    if is_whole(archive):  # Java notices a short file, and crashes with other damage
        return archive
    if not make:
        return None
    progress("archiving ZooKeeper's classes, once")
    with tempfile.TemporaryDirectory(dir=cache) as temporary:
        names, new = Path(temporary) / "names", Path(temporary) / "new.jsa"
        command = [str(java), "-XX:+UseSerialGC", "-cp", os.pathsep.join(map(str, classpath))]
        dump = [*command, *_DUMP, f"-XX:SharedClassListFile={names}", f"-XX:SharedArchiveFile={new}"]
        if not (list_classes(command, names) and _succeeds(dump, names.parent) and new.exists()):
            return None
        new.chmod(0o644)
        keep(new, archive)
    return archive


def _succeeds(command: list[str], directory: Path) -> bool:
    with owned(command, directory) as process, suppress(subprocess.TimeoutExpired):
        return process.wait(60) == 0
    return False


def output(command: list[str]) -> str:
    """What a short program prints. Empty if it does not start or takes longer than 30 s."""
    try:
        done = subprocess.run(
            command,
            cwd="/",
            env=environment() | {"LC_ALL": "C.UTF-8"},
            capture_output=True,
            text=True,
            timeout=30,
            check=False,
        )
    except (OSError, subprocess.SubprocessError):
        return ""
    return done.stdout + done.stderr
