"""A Postgres that can load a product. It is made once, in PGHC's cache. Nothing is installed, and no cluster starts."""

import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from pghc.errors import ClusterError
from pghc.explore.model.products import PRODUCTS
from pghc.host import directories
from pghc.host.postgres_settings import POSTGRES_VERSION
from pghc.host.programs import servers

PACKAGES = ("postgresql-15", "postgresql-client-15", "postgresql-15-pglogical")
REPOSITORIES = {"pgactive": "https://github.com/aws/pgactive", "spock": "https://github.com/pgEdge/spock"}
PATIENCE_SECONDS = 1800

#: The packages depend on these libraries, but only for JIT and for Debian's scripts.
_UNNEEDED = re.compile(r"libllvm|libz3|.*perl")


class NotOffered(ClusterError):
    """No package source of this machine offers the product."""


class Programs(NamedTuple):
    """``variables`` and ``settings``: what the server needs to find its libraries and the product."""

    folder: Path
    variables: dict[str, str]
    settings: dict[str, str]


def of(product: str, source: Path | None = None) -> Programs:
    """``source``: a git repository of pgactive or Spock. Default: that of its makers. Raises `ClusterError`."""
    home = directories.cache() / "products" / f"{product}-{PRODUCTS[product].version}"
    if product == "pglogical":
        _make_once(home, _unpack_pglogical)
        libraries = [*home.glob("usr/lib/*-linux-*"), *home.glob("lib/*-linux-*")]
        return Programs(home / "usr/lib/postgresql/15/bin", {"LD_LIBRARY_PATH": ":".join(map(str, libraries))}, {})
    _make_once(home, lambda folder, work: _build(product, str(source or REPOSITORIES[product]), folder, work))
    settings = {
        "dynamic_library_path": f"$libdir:{home / product}",
        "extension_control_path": f"$system:{home / product}",
        "max_active_replication_origins": "20",
    }
    return Programs(home / "bin", {}, settings)


def _make_once(home: Path, make: Callable[[Path, Path], None]) -> None:
    """``make`` gets the folder to fill, and one to work in."""
    if home.exists():
        return
    directories.make_in_cache(home.parent)
    with tempfile.TemporaryDirectory(dir=home.parent) as temporary:
        folder, work = Path(temporary, "result"), Path(temporary, "work")
        folder.mkdir()
        work.mkdir()
        make(folder, work)
        _run(["chmod", "-R", "a+rX", folder], work)  # root runs the server as another user
        with suppress(OSError):  # another process was quicker
            folder.rename(home)


def _run(command: Sequence[str | Path], folder: Path) -> str:
    try:
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=PATIENCE_SECONDS)
    except FileNotFoundError:
        raise ClusterError(f"{command[0]} is not installed", "Install it, and try again.") from None
    if done.returncode != 0:
        last_words = "\n".join((done.stderr or done.stdout).splitlines()[-15:])
        raise ClusterError(f"{command[0]} failed:\n{last_words}", "Remove the cause, and try again.")
    return done.stdout


# pglogical, from Debian's packages


def _unpack_pglogical(folder: Path, work: Path) -> None:
    remedy = "Use Debian 12, or add the apt repository of postgresql.org."
    if not shutil.which("apt-get"):
        raise NotOffered("pglogical comes from Debian's packages, and this machine has no apt-get", remedy)
    # With lists of its own, apt needs no root, and does not depend on the last `apt-get update`
    (work / "lists/partial").mkdir(parents=True)
    options = [f"-oDir::State::lists={work / 'lists'}", f"-oDir::Cache={work}", "-oDebug::NoLocking=1"]
    apt = ["apt-get", "-qq", *options]
    _run([*apt, "update", "--error-on=any"], work)
    offered = _run(["apt-cache", *options, "pkgnames", "postgresql-"], work).split()
    if not set(PACKAGES) <= set(offered):
        raise NotOffered(f"the package sources of this machine lack {PACKAGES[-1]}", remedy)
    plan = _run(["apt-get", *options, "--simulate", "--no-install-recommends", "install", *PACKAGES], work)
    missing = re.findall(r"(?m)^Inst (lib\S+) \(", plan)
    _run([*apt, "download", *PACKAGES, *(name for name in missing if not _UNNEEDED.match(name))], work)
    for package in work.glob("*.deb"):
        _run(["dpkg", "--extract", package, folder], work)


# pgactive and Spock, from their sources


def _build(product: str, repository: str, folder: Path, work: Path) -> None:
    postgres, _ = servers.find_postgres(print)
    source = work / "source"
    tag = f"v{PRODUCTS[product].version}"
    _run(["git", "clone", "--quiet", "--depth=1", "--branch", tag, "--", repository, source], work)

    # pgactive wants its program beside the server's, so the server runs from a copy
    shutil.copytree(postgres, folder / "bin")
    for sibling in postgres.parent.iterdir():
        if sibling != postgres:
            (folder / sibling.name).symlink_to(sibling)

    headers = work / "src/include"
    headers.mkdir(parents=True)
    (headers / "xlocale.h").write_text("#include <locale.h>\n")  # conda-forge has built Postgres with an older libc
    flags = f"-O1 -fPIC -fno-strict-aliasing -fwrapv -I{headers}"
    make = ["make", f"-j{os.cpu_count()}", f"PG_CONFIG={postgres / 'pg_config'}", "CC=gcc", "with_llvm=no"]
    if product == "pgactive":
        _run(["env", f"PATH={postgres}:{os.environ['PATH']}", "sh", "./configure"], source)
        _run([*make, f"CFLAGS={flags}", "all"], source)
        shutil.copy(source / "pgactive_dump", folder / "bin")
    else:
        _do_without_patches(postgres, source, work)
        _run([*make, f"CFLAGS={flags}", "spock.so", "spock_output.so", "spock.control"], source)

    extension = folder / product / "extension"
    extension.mkdir(parents=True)
    for library in source.glob("*.so"):
        shutil.copy(library, extension.parent)
    for file in (source / f"{product}.control", *source.glob("*--*.sql"), *source.glob("sql/*--*.sql")):
        shutil.copy(file, extension)


def _do_without_patches(postgres: Path, source: Path, work: Path) -> None:
    """Spock expects a patched Postgres. Only a copy of the headers is patched, and stubs define the rest."""
    headers = _run([postgres / "pg_config", "--includedir-server"], work).strip()
    shutil.copytree(headers, work / "src/include", dirs_exist_ok=True)
    _run(["git", "init", "--quiet"], work)  # else git would apply the patches to a repository further up
    for patch in sorted(source.glob(f"patches/{POSTGRES_VERSION}/*.diff")):
        _run(["git", "apply", "-C1", "--include=src/include/*", patch], work)
    shutil.copy(Path(__file__).with_name("unpatched.c"), source / "src")
