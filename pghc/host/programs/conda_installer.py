"""The child process of `pghc.host.programs.conda`: it resolves and installs packages with py-rattler.

Arguments: the folder to fill, an earlier folder of the same specs, the platform of a Linux container (empty: this
machine), the path that the folder will get, and the specs. Each line of its output has two numbers: the bytes that it
has downloaded, and all that it must download. It ends when its input ends.
py-rattler checks each package against the SHA-256 in the channel's index, and runs none of a package's scripts.
"""

import asyncio
import itertools
import os
import re
import sys
import threading
from collections.abc import Sequence
from pathlib import Path

from rattler import (
    BuildString,
    Client,
    Gateway,
    GenericVirtualPackage,
    PackageName,
    PrefixRecord,
    RepoDataRecord,
    Subdir,
    Version,
    VirtualPackage,
    install,
    solve,
)
from rattler.install import InstallerReporter
from rattler.networking import RetryMiddleware

#: The system that packages may expect in a container: the C library of Debian 13, and a kernel that can run Kubernetes.
CONTAINER_SYSTEM = {"__unix": "0", "__linux": "4.18", "__glibc": "2.41"}


class _Reporter(InstallerReporter):
    """Prints the installation's progress for the parent process. py-rattler calls it from several threads."""

    def __init__(self, total_bytes: int) -> None:
        self._total_bytes = total_bytes
        self._bytes_of_download: dict[int, int] = {}
        self._downloads = itertools.count()
        self._lock = threading.Lock()

    def on_transaction_start(self, total_operations: int) -> None:
        self._print()

    def on_download_start(self, cache_entry: int) -> int:
        return next(self._downloads)

    def on_download_progress(self, download_idx: int, progress: int, total: int | None) -> None:
        with self._lock:
            self._bytes_of_download[download_idx] = progress
        self._print()

    def on_link_complete(self, index: int) -> None:
        self._print()

    def _print(self) -> None:
        """Report the downloaded and the total bytes to the parent process, as one line."""
        with self._lock:
            done_bytes = min(sum(self._bytes_of_download.values()), self._total_bytes)  # a retry counts twice
            sys.stdout.write(f"{done_bytes} {self._total_bytes}\n")
            sys.stdout.flush()


async def _install(unfinished: Path, earlier: Path, platform: str, target: Path, specs: Sequence[str]) -> None:
    """Install into ``unfinished`` for use at ``target``. Reuses the packages of ``earlier`` if all are cached."""
    packages = unfinished.with_name("packages")  # all folders link to these files, so they share their libraries
    index = unfinished.with_name("index")
    for private in (index, unfinished / "conda-meta"):  # their files hold the channel's address with its password
        private.mkdir(parents=True, exist_ok=True)
        private.chmod(0o700)
    client = Client([RetryMiddleware()])
    subdir = Subdir(platform) if platform else Subdir.current()
    records: list[RepoDataRecord] = [PrefixRecord.from_path(path) for path in earlier.glob("conda-meta/*.json")]
    if not records or not all(_is_cached(record, packages) for record in records):  # else no network is needed
        channel = os.environ.get("PGHC_CONDA_CHANNEL") or "conda-forge"
        gateway = Gateway(cache_dir=index, client=client)
        system = _container_system() if platform else VirtualPackage.detect()
        records = await solve([channel], specs, gateway=gateway, platforms=[subdir, "noarch"], virtual_packages=system)
    missing_bytes = sum(record.size or 0 for record in records if not _is_cached(record, packages))
    await install(
        records,
        unfinished,
        alternative_target_prefix=target,
        platform=subdir,
        cache_dir=packages,
        client=client,
        execute_link_scripts=False,
        reporter=_Reporter(missing_bytes),  # type: ignore[abstract]  # the other methods do nothing
    )


def _container_system() -> list[GenericVirtualPackage]:
    """The virtual packages that describe a container's system to the solver, in place of this machine's."""
    return [
        GenericVirtualPackage(PackageName(name), Version(version), BuildString("0"))
        for name, version in CONTAINER_SYSTEM.items()
    ]


def _is_cached(record: RepoDataRecord, packages: Path) -> bool:
    return (packages / f"{record.name.normalized}-{record.version}-{record.build}").exists()


def _end_with_input() -> None:
    """Wait for the end of standard input, then end this process."""
    os.read(sys.stdin.fileno(), 1)
    os._exit(1)


def _main() -> None:
    """Install the packages that the command line names, and exit. An error becomes one line on stderr."""
    unfinished, earlier, platform, target, *specs = sys.argv[1:]
    threading.Thread(target=_end_with_input, daemon=True).start()
    exit_code = 0
    try:
        asyncio.run(_install(Path(unfinished), Path(earlier), platform, Path(target), specs))
    except Exception as error:  # py-rattler's errors have no common base
        sys.stderr.write(re.sub(r"//\S*@", "//", " ".join(str(error).split())) + "\n")  # without a password
        sys.stderr.flush()
        exit_code = 1
    os._exit(exit_code)  # py-rattler's threads may still call Python, which is not safe while it shuts down


if __name__ == "__main__":
    _main()
