"""Finds a Postgres and a Java that are installed: in the active conda environment, on PATH, or where systems put them.

A program counts only if the servers' user can run it. For root that excludes everything below root's home.
"""

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

from pghc.host import processes
from pghc.host.environments import environment

OLDEST_POSTGRES = 16  # subscriptions have "origin" since then
OLDEST_JAVA = 25

HOMEBREW = ("/opt/homebrew", "/usr/local", "/home/linuxbrew/.linuxbrew")

#: Where packages put a version of Postgres without adding it to PATH.
POSTGRES_PLACES = (
    "/usr/lib/postgresql/{version}/bin",  # Debian, Ubuntu
    "/usr/pgsql-{version}/bin",  # Red Hat
    "/Applications/Postgres.app/Contents/Versions/{version}/bin",
    *(f"{prefix}/opt/postgresql@{{version}}/bin" for prefix in HOMEBREW),
)
JAVA_PLACES = tuple(f"{prefix}/opt/openjdk/bin" for prefix in HOMEBREW)

POSTGRES_PROGRAMS = ("postgres", "initdb", "pg_basebackup")

#: Without these, even `java -version` reserves more address space than `ulimit -v` may allow.
SMALL_JAVA = ("-Xmx16m", "-XX:MaxMetaspaceSize=48m", "-XX:+UseSerialGC", "-XX:-UsePerfData")

#: A program that is too slow counts as missing, and is then downloaded.
ANSWER_SECONDS = 120


def find_postgres(version: int, uid: int | None) -> Path | None:
    """The directory of the programs of this major version that user ``uid`` can run."""
    if version < OLDEST_POSTGRES:
        return None
    for programs in _postgres_directories(version):
        if all(os.access(programs / name, os.X_OK) for name in POSTGRES_PROGRAMS):
            said = output([programs / "postgres", "--version"], uid)
            if _number_after(r"\(PostgreSQL\) ", said) == version:
                return programs
    return None


def find_java(uid: int | None) -> Path | None:
    """A ``java`` of version `OLDEST_JAVA` or later that user ``uid`` can run."""
    for java in _programs("java", _java_directories()):
        said = output([java, *SMALL_JAVA, "-version"], uid)
        if _number_after('version "', said) >= OLDEST_JAVA:
            return java
    return None


def output(command: Sequence[str | Path], uid: int | None = None) -> str:
    """What a short program prints. Empty if it does not start or does not end in time."""
    try:
        done = processes.run(command, ANSWER_SECONDS, environment() | {"LC_ALL": "C"}, cwd="/", uid=uid)
    except OSError, subprocess.SubprocessError:
        return ""
    return done.stdout + done.stderr


def _postgres_directories(version: int) -> Iterator[Path]:
    for postgres in _programs("postgres", _users_directories()):
        yield postgres.parent
    for place in POSTGRES_PLACES:
        yield Path(place.format(version=version))
    if config := shutil.which("pg_config"):
        yield Path("/", output([config, "--bindir"]).strip())


def _java_directories() -> list[str]:
    home = os.environ.get("JAVA_HOME")
    chosen = [f"{home}/bin"] if home else []
    return [*chosen, *_users_directories(), *JAVA_PLACES]


def _users_directories() -> list[str]:
    """The active conda environment, this Python's (a notebook's kernel may run without activation), then PATH."""
    prefixes = [os.environ.get("CONDA_PREFIX"), sys.prefix]
    return [f"{prefix}/bin" for prefix in prefixes if prefix] + os.get_exec_path()


def _programs(name: str, directories: Sequence[str]) -> list[Path]:
    """The programs of this name, without links, each once."""
    paths = [Path(directory, name) for directory in directories]
    found = [path.resolve() for path in paths if path.is_absolute() and os.access(path, os.X_OK)]
    return list(dict.fromkeys(found))


def _number_after(pattern: str, text: str) -> int:
    found = re.search(rf"{pattern}(\d+)", text)
    return int(found[1]) if found else 0
