"""Finds an installed ZooKeeper, or fetches its jars into the cache, once.

They come from Maven Central, and their SHA-256 is known here. Where Maven Central cannot be reached, an older
ZooKeeper or Debian's packages serve.
"""

import hashlib
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from pghc.errors import ClusterError
from pghc.host import Progress, directories, environments, processes
from pghc.host.environments import NETWORK, environment

#: What a ZooKeeper server needs: Maven coordinates, and the SHA-256 of the jar.
JARS = {
    "org.slf4j:slf4j-api:2.0.20": "7e1446499b359675d8aabe6af2de86b85e72ae8a2a932c0b40d0e5ba57097439",
    "org.slf4j:slf4j-simple:2.0.20": "8e701404786a4f87219d39d4853c86dfe4e86ae99376a39749df6c08e75022e0",
    "io.dropwizard.metrics:metrics-core:4.2.40": "401a3e1bbd64d7a652344b293a8d83b7e31f51df4dd2328190024fcbdf65583d",
    "org.xerial.snappy:snappy-java:1.1.10.13": "4294712aff08eabe2c077a89c6c5b61421ab42f8a5ab367b7cc0ef27aa0c84e1",
    "org.apache.zookeeper:zookeeper-jute:3.10.0": "259993a72bf784ac62b504a30088e8f1fadc26003fd1be7dc83effce662b5d12",
    "org.apache.zookeeper:zookeeper:3.10.0": "2af778e1a39308e975b8425b29c8263c4d096f20c6f876ae60335920f8f76bd5",
}

DEBIAN_PACKAGES = ("libslf4j-java", "libdropwizard-metrics-java", "libsnappy-java", "libzookeeper-java")
#: Where their jars are in the cache.
DEBIAN = Path("debian/usr/share/java")
#: The same jars as Debian names them. The last one's manifest names absolute paths, so it is last on the class path.
DEBIAN_JARS = ("slf4j-api", "slf4j-simple", "metrics-core", "snappy-java", "zookeeper-jute", "zookeeper")

#: The system's certificates. The list that requests brings lacks an organisation's proxy.
CERTIFICATES = Path("/etc/ssl/certs/ca-certificates.crt")

DOWNLOAD_SECONDS = 600

#: An installed ZooKeeper of this version or a later one comes before a download. Debian 12 has 3.8.
_OLDEST = (3, 8)


class _NoMavenError(Exception):
    """Maven Central has not delivered the jars."""


def find_jars(progress: Progress) -> tuple[Path, ...]:
    """The class path of a ZooKeeper server: an installed one, or else ours. Raises `ClusterError`."""
    installed = _installed_jars()
    return installed if installed and _version(installed) >= _OLDEST else cached_jars(progress)


def cached_jars(progress: Progress) -> tuple[Path, ...]:
    """The jars in the cache, fetched if they are missing. Raises `ClusterError`."""
    try:
        return _find_jars(progress)
    except OSError as error:
        raise directories.unwritable_cache(error) from error


def _find_jars(progress: Progress) -> tuple[Path, ...]:
    missing = [coordinates for coordinates, digest in JARS.items() if not _is_sound(_jar(coordinates), digest)]
    if missing:
        if unpacked := _debian_jars(directories.cache() / DEBIAN):
            return unpacked
        progress("fetching ZooKeeper's jars from Maven Central, 4 MB, once")
        try:
            _from_maven(missing)
        except _NoMavenError as error:
            if found := _installed_jars() or _from_debian(progress):
                return found
            raise ClusterError(
                f"ZooKeeper's jars could not be fetched from Maven Central: {error}",
                "A network that reaches Maven Central is needed the first time. Or install Debian's "
                "libzookeeper-java, or set ZOOKEEPER_HOME to an unpacked ZooKeeper.",
            ) from error
    return tuple(_jar(coordinates) for coordinates in JARS)


def _jar(coordinates: str) -> Path:
    """The path in the cache for the jar with these Maven coordinates."""
    _, artifact, version = coordinates.split(":")
    return directories.cache() / "jars" / f"{artifact}-{version}.jar"


def _is_sound(jar: Path, digest: str) -> bool:
    return jar.is_file() and hashlib.sha256(jar.read_bytes()).hexdigest() == digest


def _from_maven(wanted: Sequence[str]) -> None:
    """Download jars from Maven Central, check their SHA-256, and move them into the cache."""
    home = directories.cache() / "jars"
    directories.make_in_cache(home)
    with tempfile.TemporaryDirectory(dir=home) as temporary:
        for coordinates, fetched in zip(wanted, _download(wanted, Path(temporary)), strict=True):
            if not _is_sound(fetched, JARS[coordinates]):
                raise ClusterError(
                    f"{fetched.name} from Maven Central is not the file it must be (SHA-256 differs)",
                    "Something between here and Maven Central changes files.",
                )
            fetched.chmod(0o644)
            fetched.replace(_jar(coordinates))


def _download(wanted: Sequence[str], directory: Path) -> list[Path]:
    """Download jars from Maven Central into ``directory``, and return their paths.

    A child process does it, because every command would otherwise import jgo, which takes half a second.
    """
    variables = environment(*NETWORK, "REQUESTS_CA_BUNDLE") | environments.python_environment()
    if CERTIFICATES.exists():
        variables.setdefault("REQUESTS_CA_BUNDLE", str(CERTIFICATES))
    command = [sys.executable, "-m", "pghc.host.programs.maven_downloader", str(directory), *wanted]
    try:
        done = processes.run(command, DOWNLOAD_SECONDS, variables)
    except subprocess.TimeoutExpired:
        raise _NoMavenError(f"they did not arrive within {DOWNLOAD_SECONDS} s") from None
    if done.returncode != 0:
        raise _NoMavenError(done.stderr.strip().rpartition("\n")[2])
    return [directory / line for line in done.stdout.splitlines()]


def _installed_jars() -> tuple[Path, ...] | None:
    if home := os.environ.get("ZOOKEEPER_HOME"):
        return tuple(sorted(Path(home).glob("lib/*.jar"))) or None
    return _debian_jars(Path("/usr/share/java"))


def _version(jars: Sequence[Path]) -> tuple[int, ...]:
    """ZooKeeper's version, such as (3, 9), by the name of its jar. Debian's jars are links to such a name."""
    for jar in jars:
        if found := re.match(r"zookeeper-(\d+)\.(\d+)\.", jar.resolve().name):
            return int(found[1]), int(found[2])
    return ()


def _from_debian(progress: Progress) -> tuple[Path, ...] | None:
    """Debian's packages, unpacked without installing them; apt checks their signatures."""
    if not (shutil.which("apt-get") and shutil.which("dpkg")):
        return None
    progress("fetching ZooKeeper's jars from Debian, 4 MB, once")
    home = directories.cache() / "debian"
    directories.make_in_cache(home)
    with tempfile.TemporaryDirectory(dir=home) as temporary:
        try:
            download = ["apt-get", "download", *DEBIAN_PACKAGES]
            processes.run(download, 120, environment(*NETWORK), cwd=temporary).check_returncode()
            for package in Path(temporary).glob("*.deb"):
                processes.run(["dpkg", "-x", package, home], 60, environment()).check_returncode()
        except OSError, subprocess.SubprocessError:
            return None
    return _debian_jars(directories.cache() / DEBIAN)


def _debian_jars(place: Path) -> tuple[Path, ...] | None:
    jars = tuple(place / f"{name}.jar" for name in DEBIAN_JARS)
    return jars if all(jar.exists() for jar in jars) else None
