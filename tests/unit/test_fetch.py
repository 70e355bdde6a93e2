"""Finding and fetching the servers' programs."""

from __future__ import annotations

import hashlib
import os
import subprocess
import sys
import time
from contextlib import suppress
from errno import EACCES
from pathlib import Path
from typing import Any

import psutil
import pytest

from pghc.cluster.local import fetch, prepared, rehearsal
from pghc.errors import ClusterError


def program(path: Path, says: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f'#!/bin/sh\necho "{says}"\n')
    path.chmod(0o755)


def postgres(place: Path, version: str) -> Path:
    program(place / "initdb", "")
    program(place / "postgres", f"postgres (PostgreSQL) {version}")
    return place


@pytest.fixture
def no_cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(fetch, "cache", lambda: tmp_path / "cache")
    monkeypatch.setattr(fetch, "_installed", lambda _: None)
    monkeypatch.setattr(fetch, "_from_debian", lambda _: None)
    return tmp_path / "cache"


class Maven:
    """A Maven repository that holds ``content`` for every jar."""

    content = b"jar"
    asked: list[str]

    def __init__(self, repo_cache: Path, **_: Any) -> None:
        self.cache = repo_cache

    def project(self, group: str, artifact: str) -> Maven:
        self.name = f"{group}:{artifact}"
        return self

    def at_version(self, version: str) -> Maven:
        self.name += f":{version}"
        return self

    def artifact(self) -> Maven:
        return self

    def resolve(self) -> Path:
        Maven.asked.append(self.name)
        path = self.cache / self.name.replace(":", "-")
        path.write_bytes(self.content)
        return path


@pytest.fixture
def maven(monkeypatch: pytest.MonkeyPatch) -> type[Maven]:
    monkeypatch.setattr("jgo.maven.MavenContext", Maven)
    monkeypatch.setattr(fetch, "JARS", dict.fromkeys(fetch.JARS, hashlib.sha256(Maven.content).hexdigest()))
    Maven.asked = []
    return Maven


def test_jars_are_fetched_once(no_cache: Path, maven: type[Maven]) -> None:
    said: list[str] = []
    jars = fetch._zookeeper(said.append)
    assert jars[-1].name == "zookeeper-3.9.4.jar"
    assert all(jar.is_relative_to(no_cache) for jar in jars)
    assert fetch._zookeeper(said.append) == jars
    assert maven.asked == list(fetch.JARS)
    assert len(said) == 1


def test_a_jar_that_was_changed_on_disk_is_fetched_again(no_cache: Path, maven: type[Maven]) -> None:
    jars = fetch._zookeeper(lambda _: None)
    jars[3].write_bytes(b"rotten")
    maven.asked.clear()
    assert fetch._zookeeper(lambda _: None) == jars
    assert maven.asked == [list(fetch.JARS)[2]]
    assert jars[3].read_bytes() == maven.content


def test_a_jar_that_was_changed_on_its_way_is_refused(
    no_cache: Path, maven: type[Maven], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(maven, "content", b"something else")
    with pytest.raises(ClusterError, match="is not the file it must be"):
        fetch._zookeeper(lambda _: None)
    assert not list(no_cache.rglob("*.jar"))


def test_without_a_network_the_error_says_what_is_needed(no_cache: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("HTTPS_PROXY", "https_proxy", "ALL_PROXY"):
        monkeypatch.setenv(name, "http://127.0.0.1:9")  # nothing listens there
    with pytest.raises(ClusterError, match=r"could not be fetched from Maven Central.* refused.*first time"):
        fetch._zookeeper(lambda _: None)
    assert not list(no_cache.rglob("*.jar"))


def test_an_installed_zookeeper_serves_without_a_network(
    no_cache: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.undo()
    monkeypatch.setattr(fetch, "cache", lambda: no_cache)
    monkeypatch.setattr(fetch, "_from_maven", lambda _: (_ for _ in ()).throw(OSError("no network")))
    (tmp_path / "zookeeper/lib").mkdir(parents=True)
    jar = tmp_path / "zookeeper/lib/zookeeper.jar"
    jar.touch()
    monkeypatch.setenv("ZOOKEEPER_HOME", str(tmp_path / "zookeeper"))
    assert fetch._zookeeper(lambda _: None) == (jar,)


def test_the_first_postgres_that_is_new_enough_serves(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    old, new = postgres(tmp_path / "15/bin", "15.4 (Debian 15.4-1)"), postgres(tmp_path / "17/bin", "17.2")
    monkeypatch.setattr(fetch, "_postgres_places", lambda: iter([tmp_path / "none", old, new]))
    assert fetch._postgres() == (new, 17)


def test_an_old_postgres_does_not_serve(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(fetch, "_postgres_places", lambda: iter([postgres(tmp_path, "15.4")]))
    with pytest.raises(ClusterError, match="no Postgres 16 or newer found"):
        fetch._postgres()


def test_an_installed_java_serves_where_there_is_no_package(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    program(tmp_path / "bin/java", "openjdk version 21.0.2 2024-01-16")
    monkeypatch.setattr(fetch, "_package", lambda _: None)
    monkeypatch.setenv("JAVA_HOME", str(tmp_path))
    assert fetch._java() == tmp_path / "bin/java"


def test_an_old_java_does_not_serve(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    program(tmp_path / "bin/java", "java version 1.8.0_392")
    monkeypatch.setattr(fetch, "_package", lambda _: None)
    monkeypatch.setenv("JAVA_HOME", str(tmp_path))
    monkeypatch.setenv("PATH", str(tmp_path / "empty"))
    with pytest.raises(ClusterError, match="no Java 11 or newer found"):
        fetch._java()


def test_programs_in_a_closed_directory_are_copied_to_where_servers_can_run_them(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fetch, "cache", lambda: tmp_path / "cache")
    closed = tmp_path / "home/tool"
    program(closed / "bin/run", "$(cat $(dirname $0)/../../../home.libs/words)")
    (tmp_path / "home.libs").mkdir()
    (tmp_path / "home.libs/words").write_text("hello")
    (tmp_path / "home").chmod(0o700)
    said: list[str] = []
    copy = fetch._reachable(closed, said.append)
    assert copy.is_relative_to(tmp_path / "cache")
    assert subprocess.run([copy / "bin/run"], capture_output=True, text=True, check=True).stdout == "hello\n"
    assert (copy / "bin/run").stat().st_mode & 0o555 == 0o555
    assert fetch._reachable(closed, said.append) == copy
    assert len(said) == 1, "copied once"


def test_two_clusters_that_copy_a_tool_at_once_share_the_copy(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(fetch, "cache", lambda: tmp_path / "cache")
    program(tmp_path / "home/tool/bin/run", "hello")
    (tmp_path / "home").chmod(0o700)
    others = []
    copy = fetch._reachable(
        tmp_path / "home/tool", lambda _: others.append(fetch._reachable(tmp_path / "home/tool", str))
    )
    assert others == [copy]
    assert (copy / "bin/run").exists()


def java_that_archives(place: Path, exit_code: int = 0) -> Path:
    program(java := place / "java/bin/java", "")
    archive = 'for word; do case $word in -XX:SharedArchiveFile=*) echo classes > "${word#*=}"; esac; done'
    java.write_text(f"#!/bin/sh\n{archive}\nexit {exit_code}\n")
    return java


def test_no_archive_is_kept_if_the_server_or_the_archiving_fails(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    java = java_that_archives(tmp_path)  # it exits at once, so the rehearsal fails
    assert prepared.class_archive(java, (), tmp_path, print) is None
    monkeypatch.setattr(prepared, "list_classes", lambda *_: True)
    assert prepared.class_archive(java_that_archives(tmp_path, exit_code=1), (), tmp_path, print) is None
    assert [each.name for each in tmp_path.iterdir()] == ["java"]


def test_prepared_files_that_were_damaged_are_made_again(no_cache: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    java_that_archives(no_cache)
    monkeypatch.setattr(prepared, "list_classes", lambda *_: True)
    for make in (
        lambda: fetch._snappy(no_cache),
        lambda: prepared.class_archive(no_cache / "java/bin/java", (), no_cache, lambda _: None),
    ):
        made = make()
        assert made
        whole = made.read_bytes()
        for damaged in (b"", whole[:-40], bytes(len(whole))):
            made.write_bytes(damaged)
            assert make() == made
            assert prepared.is_whole(made)


def test_what_was_prepared_once_is_not_prepared_again() -> None:
    said: list[str] = []
    assert fetch.find_tools(lambda _: None) == fetch.find_tools(said.append)
    assert said == []


def test_the_archive_has_the_classes_of_a_server_that_leads_and_answers(tmp_path: Path) -> None:
    tools = fetch.find_tools(lambda _: None)
    java = [str(tools.java), "-cp", os.pathsep.join(map(str, tools.classpath))]
    assert rehearsal.list_classes(java, tmp_path / "names")
    names = (tmp_path / "names").read_text().split()
    assert "org/apache/zookeeper/server/quorum/Leader" in names
    assert "org/apache/zookeeper/proto/GetDataResponse" in names
    assert "@cp" in names, "Java lists what the classes refer to only when it exits in order"


def shows_classes(process: psutil.Process) -> bool:
    with suppress(psutil.Error):
        return any(word.startswith("-XX:DumpLoadedClassList") for word in process.cmdline())
    return False


def test_the_server_that_shows_its_classes_ends_also_if_its_parent_is_killed(tmp_path: Path) -> None:
    code = """import sys; from pathlib import Path; from pghc.cluster.local import fetch, prepared
tools = fetch.find_tools(print); prepared.class_archive(tools.java, tools.classpath, Path(sys.argv[1]), print)"""
    fetch.find_tools(lambda _: None)
    with subprocess.Popen([sys.executable, "-c", code, tmp_path], stdout=subprocess.DEVNULL) as parent:
        while not (servers := [each for each in psutil.Process(parent.pid).children() if shows_classes(each)]):
            assert parent.poll() is None
            time.sleep(0.02)
        parent.kill()
    _, alive = psutil.wait_procs(servers, 180)  # its start alone can take over 20 s on a busy machine
    for each in alive:
        each.kill()
    assert not alive


def test_prepared_files_that_nobody_uses_are_deleted_when_another_is_made(tmp_path: Path) -> None:
    old, used = tmp_path / "data-1.tar", tmp_path / "data-2.tar"
    for each in (old, used):
        (tmp_path / "new").write_text("data")
        prepared.keep(tmp_path / "new", each)
        os.utime(each, (0, 0))
    assert prepared.is_whole(used)
    for name in ("tmp-of-a-killed-process", "tmp-in-use"):
        (tmp_path / name).mkdir()
    os.utime(tmp_path / "tmp-of-a-killed-process", (0, 0))
    (tmp_path / "new").write_text("data")
    prepared.keep(tmp_path / "new", tmp_path / "data-3.tar")
    assert sorted(each.name for each in tmp_path.iterdir()) == ["data-2.tar", "data-3.tar", "tmp-in-use"]


@pytest.fixture
def closed_cache(no_cache: Path, maven: type[Maven], monkeypatch: pytest.MonkeyPatch) -> Path:
    """A cache with ZooKeeper's jars, in which no process can make a file, not even one of root."""

    def refuse(**_: object) -> None:
        raise PermissionError(EACCES, "Permission denied")

    fetch._zookeeper(lambda _: None)
    monkeypatch.setattr(fetch, "_reachable", lambda directory, _: directory)
    monkeypatch.setattr("tempfile.TemporaryDirectory", refuse)
    return no_cache


def test_a_cache_that_cannot_be_written_is_used_as_it_is(closed_cache: Path) -> None:
    tools = fetch.find_tools(lambda _: None)
    assert all(jar.is_relative_to(closed_cache) for jar in tools.classpath)
    assert tools.classes is None


def test_a_cache_that_lacks_something_and_cannot_be_written_is_named(closed_cache: Path) -> None:
    (closed_cache / "jars/snappy.jar").unlink()
    with pytest.raises(ClusterError, match=f"{closed_cache} cannot be written: Permission denied"):
        fetch.find_tools(lambda _: None)
