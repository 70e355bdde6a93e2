"""Fetching ZooKeeper's jars."""

import hashlib
from collections.abc import Sequence
from errno import EACCES
from pathlib import Path

import pytest

from pghc.errors import ClusterError
from pghc.host import directories
from pghc.host.programs import zookeeper
from pghc.host.programs.zookeeper import find_jars


@pytest.fixture
def cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """An empty cache, on a machine without Debian's jars."""
    monkeypatch.setattr(directories, "cache", lambda: tmp_path / "cache")
    monkeypatch.setattr(zookeeper, "_debian_jars", lambda _: None)
    monkeypatch.setattr(zookeeper, "_from_debian", lambda _: None)
    monkeypatch.delenv("ZOOKEEPER_HOME", raising=False)
    return tmp_path / "cache"


class Maven:
    """A Maven repository that holds ``content`` for every jar."""

    def __init__(self) -> None:
        self.content = b"jar"
        self.asked: list[str] = []

    def download(self, wanted: Sequence[str], directory: Path) -> list[Path]:
        self.asked += wanted
        paths = [directory / coordinates for coordinates in wanted]
        for path in paths:
            path.write_bytes(self.content)
        return paths


@pytest.fixture
def maven(monkeypatch: pytest.MonkeyPatch) -> Maven:
    maven = Maven()
    monkeypatch.setattr(zookeeper, "_download", maven.download)
    monkeypatch.setattr(zookeeper, "JARS", dict.fromkeys(zookeeper.JARS, hashlib.sha256(maven.content).hexdigest()))
    return maven


@pytest.fixture
def no_network(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("HTTPS_PROXY", "https_proxy", "ALL_PROXY"):
        monkeypatch.setenv(name, "http://127.0.0.1:9")  # nothing listens there


def refuse_new_files(monkeypatch: pytest.MonkeyPatch) -> None:
    """Permissions would not stop root."""

    def refuse(**_: object) -> None:
        raise PermissionError(EACCES, "Permission denied")

    monkeypatch.setattr("tempfile.TemporaryDirectory", refuse)


def test_jars_are_fetched_once(cache: Path, maven: Maven) -> None:
    said: list[str] = []
    found = find_jars(said.append)
    assert found[-1].name == "zookeeper-3.10.0.jar"
    assert all(jar.is_relative_to(cache) for jar in found)
    assert find_jars(said.append) == found
    assert maven.asked == list(zookeeper.JARS)
    assert len(said) == 1


def test_a_jar_that_was_changed_on_disk_is_fetched_again(cache: Path, maven: Maven) -> None:
    found = find_jars(print)
    found[2].write_bytes(b"rotten")
    maven.asked.clear()
    assert find_jars(print) == found
    assert maven.asked == [list(zookeeper.JARS)[2]]
    assert found[2].read_bytes() == maven.content


def test_a_jar_that_was_changed_on_its_way_is_refused(cache: Path, maven: Maven) -> None:
    maven.content = b"something else"
    with pytest.raises(ClusterError, match="is not the file it must be"):
        find_jars(print)
    assert not list(cache.rglob("*.jar"))


def test_without_a_network_the_error_says_what_is_needed(cache: Path, no_network: None) -> None:
    with pytest.raises(ClusterError, match=r"could not be fetched from Maven Central.* refused.*first time"):
        find_jars(print)
    assert not list(cache.rglob("*.jar"))


def test_an_installed_zookeeper_serves_without_a_network(
    cache: Path, no_network: None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "zookeeper/lib").mkdir(parents=True)
    jar = tmp_path / "zookeeper/lib/zookeeper.jar"
    jar.touch()
    monkeypatch.setenv("ZOOKEEPER_HOME", str(tmp_path / "zookeeper"))
    assert find_jars(print) == (jar,)


@pytest.mark.parametrize(("version", "is_taken"), [("3.8.0", True), ("3.10.1", True), ("3.4.14", False)])
def test_an_installed_zookeeper_comes_before_a_download_unless_it_is_old(
    cache, maven, tmp_path, monkeypatch, version, is_taken
):
    jar = tmp_path / f"zookeeper/lib/zookeeper-{version}.jar"
    jar.parent.mkdir(parents=True)
    jar.touch()
    monkeypatch.setenv("ZOOKEEPER_HOME", str(tmp_path / "zookeeper"))
    assert (find_jars(print) == (jar,)) is is_taken
    assert (maven.asked == []) is is_taken


def test_a_cache_that_cannot_be_written_is_used_as_it_is(
    cache: Path, maven: Maven, monkeypatch: pytest.MonkeyPatch
) -> None:
    found = find_jars(print)
    refuse_new_files(monkeypatch)
    assert find_jars(print) == found


def test_a_cache_that_lacks_something_and_cannot_be_written_is_named(
    cache: Path, maven: Maven, monkeypatch: pytest.MonkeyPatch
) -> None:
    refuse_new_files(monkeypatch)
    with pytest.raises(ClusterError, match=f"{cache} cannot be written: Permission denied"):
        find_jars(print)
