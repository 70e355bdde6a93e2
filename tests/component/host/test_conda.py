"""Installing from a conda channel, by the real py-rattler. The channel is on loopback and has one small package."""

import hashlib
import io
import json
import os
import shutil
import socket
import subprocess
import sys
import tarfile
import threading
from base64 import b64encode
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import psutil
import pytest
from rattler import Subdir

from pghc.host import directories, environments
from pghc.host.programs import conda
from tests.helpers.waiting import lives, until

PACKAGE = "where-1-0.tar.bz2"
PLACEHOLDER = "/opt/placeholder"
#: conda would run this script after it has installed the package.
SCRIPT = "bin/.where-post-link.sh"


def package() -> bytes:
    """Its program prints the folder that it was installed for."""
    program = {"_path": "bin/where", "path_type": "hardlink", "file_mode": "text", "prefix_placeholder": PLACEHOLDER}
    script = {"_path": SCRIPT, "path_type": "hardlink"}
    files = {
        SCRIPT: '#!/bin/sh\necho > "$PREFIX/script-has-run"\n',
        "bin/where": f"#!/bin/sh\necho '{PLACEHOLDER}'\n",
        "info/index.json": json.dumps({"name": "where", "version": "1", "build": "0", "build_number": 0}),
        "info/paths.json": json.dumps({"paths_version": 1, "paths": [program, script]}),
    }
    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w:bz2") as archive:
        for name, text in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(text)
            member.mode = 0o755
            archive.addfile(member, io.BytesIO(text.encode()))
    return content.getvalue()


class Channel(ThreadingHTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Request)
        content = package()
        record = {"name": "where", "version": "1", "build": "0", "build_number": 0, "depends": [], "timestamp": 1}
        record |= {"size": len(content), "sha256": hashlib.sha256(content).hexdigest()}
        self.files = {
            "/noarch/repodata.json": b'{"packages": {}}',
            f"/{Subdir.current()}/repodata.json": json.dumps({"packages": {PACKAGE: record}}).encode(),
            f"/{Subdir.current()}/{PACKAGE}": content,
        }
        self.login = ""
        self.downloads = 0
        self.delivers = threading.Event()
        self.delivers.set()


class Request(BaseHTTPRequestHandler):
    server: Channel

    def do_HEAD(self) -> None:
        login = self.server.login and f"Basic {b64encode(self.server.login.encode()).decode()}"
        is_refused = self.headers.get("Authorization", "") != login
        self.send_response(401 if is_refused else 200 if self.path in self.server.files else 404)
        self.send_header("Content-Length", str(len(self.server.files.get(self.path, b""))))
        self.end_headers()

    def do_GET(self) -> None:
        if self.path.endswith(PACKAGE):
            self.server.downloads += 1
            self.server.delivers.wait(120)
        with suppress(OSError):  # the installer was interrupted
            self.do_HEAD()
            self.wfile.write(self.server.files.get(self.path, b""))


@pytest.fixture
def channel(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Channel]:
    monkeypatch.setattr(directories, "cache", lambda: tmp_path / "my cache")
    for name in environments.NETWORK:
        monkeypatch.delenv(name, raising=False)
    with Channel() as channel:
        monkeypatch.setenv("PGHC_CONDA_CHANNEL", f"http://127.0.0.1:{channel.server_port}")
        threading.Thread(target=channel.serve_forever, daemon=True).start()
        yield channel
        channel.delivers.set()
        channel.shutdown()


def installers() -> list[psutil.Process]:
    found = []
    for child in psutil.Process().children(recursive=True):
        with suppress(psutil.Error):
            if "pghc.host.programs.conda_installer" in child.cmdline():
                found.append(child)
    return found


def test_a_program_is_fetched_once_knows_its_place_and_is_open_to_all_users(channel: Channel) -> None:
    said: list[str] = []
    umask = os.umask(0o077)
    try:
        programs = conda.install("Where", ["where=1"], said.append)
    finally:
        os.umask(umask)
    assert subprocess.check_output([programs / "where"], text=True) == f"{programs.parent}\n"
    assert all(path.stat().st_mode & 0o005 == 0o005 for path in (programs.parent, programs, programs / "where"))
    assert "fetching Where from conda-forge, 1 MB, once" in said
    assert conda.install("Where", ["where=1"], pytest.fail) == programs
    assert channel.downloads == 1


def test_the_second_of_two_installations_waits_and_fetches_nothing(channel: Channel) -> None:
    channel.delivers.clear()
    said: list[str] = []
    with ThreadPoolExecutor(2) as pool:
        both = [pool.submit(conda.install, "Where", ["where"], said.append) for _ in range(2)]
        until("one waits", lambda: any("another process" in line for line in said))
        channel.delivers.set()
    assert both[0].result() == both[1].result()
    assert said.count("looking for Where on conda-forge") == 1


def test_ctrl_c_leaves_no_process_and_no_folder_and_the_next_try_succeeds(channel: Channel) -> None:
    def interrupt(line: str) -> None:
        if line.startswith("fetching"):
            until("the download has begun", lambda: channel.downloads > 0)
            assert installers()
            raise KeyboardInterrupt

    channel.delivers.clear()
    with pytest.raises(KeyboardInterrupt):
        conda.install("Where", ["where"], interrupt)
    assert not installers()
    assert not conda.folder("Where", ["where"]).exists()
    channel.delivers.set()
    assert (conda.install("Where", ["where"], print) / "where").exists()


def test_the_installer_ends_when_its_parent_is_killed(channel: Channel) -> None:
    program = f"""
from pathlib import Path
from pghc.host.programs import conda; from pghc.host import directories
directories.cache = lambda: Path({str(directories.cache())!r})
conda.install("Where", ["where"], print)
"""
    channel.delivers.clear()
    with subprocess.Popen([sys.executable, "-c", program], stdout=subprocess.DEVNULL) as parent:
        try:
            until("the download has begun", lambda: channel.downloads > 0)
            [installer] = installers()
        finally:
            parent.kill()
    until("the installer has ended", lambda: not lives(installer), 30)


def test_nothing_that_a_killed_installation_has_left_gets_into_the_next(channel: Channel) -> None:
    left = conda.folder("Where", ["where"]).with_name("unfinished") / "bin"
    left.mkdir(parents=True)
    (left / "half-of-another").touch()
    assert not (conda.install("Where", ["where"], print) / "half-of-another").exists()


def test_no_script_of_a_package_is_run(channel: Channel) -> None:
    folder = conda.install("Where", ["where"], print).parent
    assert (folder / SCRIPT).exists()
    assert not (folder / "script-has-run").exists()


def test_a_package_that_was_changed_on_its_way_is_refused(channel: Channel) -> None:
    channel.files[f"/{Subdir.current()}/{PACKAGE}"] += b"more"
    with pytest.raises(conda.NotFetched, match=r"(?i)hash|sha256"):
        conda.install("Where", ["where"], print)
    assert not conda.folder("Where", ["where"]).exists()


def test_a_channel_that_falls_silent_is_given_up(channel: Channel, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(conda, "SILENCE_SECONDS", 2)
    channel.delivers.clear()
    with pytest.raises(conda.NotFetched, match="has sent nothing"):
        conda.install("Where", ["where"], print)
    assert not installers()


def test_without_a_network_the_error_has_the_cause_and_a_remedy(
    channel: Channel, monkeypatch: pytest.MonkeyPatch
) -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        monkeypatch.setenv("PGHC_CONDA_CHANNEL", f"http://127.0.0.1:{closed.getsockname()[1]}")
        with pytest.raises(conda.NotFetched, match=r"(?s)refused.*HTTPS_PROXY"):
            conda.install("Where", ["where"], print)


def test_a_package_that_is_not_built_for_this_system_is_named_as_the_cause(channel: Channel) -> None:
    with pytest.raises(conda.NotFetched, match="No candidates were found for where"):
        conda.install("Where", ["where=2"], print)


def test_a_socks_proxy_is_named_as_the_cause(channel: Channel, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ALL_PROXY", f"socks5://127.0.0.1:{channel.server_port}")
    with pytest.raises(conda.NotFetched, match=r"(?s)unsupported scheme socks.*HTTP proxy"):
        conda.install("Where", ["where"], print)


# A cache in another place


def place_known_to_program(cache: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(directories, "cache", lambda: cache)
    programs = conda.install("Where", ["where"], print)
    known = Path(subprocess.check_output([programs / "where"], text=True).strip())
    assert known.samefile(programs.parent)
    return known


def test_a_moved_cache_works_without_a_network_also_after_a_second_move_and_back(
    channel: Channel, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cache = tmp_path / "first"
    first = place_known_to_program(cache, monkeypatch)
    channel.files.clear()
    for name in ("second", "third", "first"):
        cache = cache.rename(tmp_path / name)
        known = place_known_to_program(cache, monkeypatch)
        assert conda.install("Where", ["where"], pytest.fail).parent == known
    assert known == first
    assert channel.downloads == 1


def test_a_copied_cache_does_not_depend_on_the_original(
    channel: Channel, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    place_known_to_program(tmp_path / "original", monkeypatch)
    copy = shutil.copytree(tmp_path / "original", tmp_path / "copy")
    assert place_known_to_program(copy, monkeypatch).is_relative_to(copy)


def test_a_moved_cache_without_its_packages_fetches_them_from_todays_channel(
    channel: Channel, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    place_known_to_program(tmp_path / "old", monkeypatch)
    shutil.rmtree(tmp_path / "old/conda/packages")
    channel.files = {f"/other{path}": content for path, content in channel.files.items()}
    monkeypatch.setenv("PGHC_CONDA_CHANNEL", f"http://127.0.0.1:{channel.server_port}/other")
    place_known_to_program((tmp_path / "old").rename(tmp_path / "new"), monkeypatch)


def test_a_cache_behind_a_link_is_installed_again_only_if_the_link_is_renamed(
    channel: Channel, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "disk").mkdir()
    (tmp_path / "home").symlink_to(tmp_path / "disk")
    known = place_known_to_program(tmp_path / "home/cache", monkeypatch)
    assert conda.install("Where", ["where"], pytest.fail).parent == known
    place_known_to_program((tmp_path / "home").rename(tmp_path / "new home") / "cache", monkeypatch)


def test_a_folder_that_a_backup_has_restored_without_its_contents_is_filled(
    channel: Channel, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    place_known_to_program(tmp_path / "cache", monkeypatch)
    for tag in list(tmp_path.rglob("CACHEDIR.TAG")):  # as `tar --exclude-caches` does
        shutil.rmtree(tag.parent)
        tag.parent.mkdir()
        tag.touch()
    assert not list(tmp_path.glob("cache/conda/where-*/bin"))
    place_known_to_program(tmp_path / "cache", monkeypatch)


# A mirror with a password


def test_other_users_see_the_password_of_a_mirror_in_no_command_line_and_no_file(
    channel: Channel, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def look(line: str) -> None:
        if line.startswith("fetching"):
            commands.extend(" ".join(installer.cmdline()) for installer in installers())
            channel.delivers.set()

    def is_open(path: Path) -> bool:
        return all(step.stat().st_mode & 0o044 for step in (path, *path.parents) if tmp_path in step.parents)

    commands: list[str] = []
    channel.login = "anna:s3cret"
    channel.delivers.clear()
    monkeypatch.setenv("PGHC_CONDA_CHANNEL", f"http://anna:s3cret@127.0.0.1:{channel.server_port}")
    program = conda.install("Where", ["where"], look) / "where"
    files = [path for path in tmp_path.rglob("*") if path.is_file() and is_open(path)]
    assert commands
    assert "s3cret" not in " ".join(commands)
    assert program in files
    assert [file for file in files if b"s3cret" in file.read_bytes()] == []


@pytest.mark.parametrize(("login", "said"), [("anna:s3cret", "401 Unauthorized.*USER:PASSWORD"), ("anna:s3cret/#", "")])
def test_a_wrong_login_is_reported_without_the_password(
    channel: Channel, monkeypatch: pytest.MonkeyPatch, login: str, said: str
) -> None:
    channel.login = "anna:another"
    monkeypatch.setenv("PGHC_CONDA_CHANNEL", f"http://{login}@127.0.0.1:{channel.server_port}")
    with pytest.raises(conda.NotFetched, match=f"(?s)could not be fetched.*{said}") as raised:
        conda.install("Where", ["where"], print)
    assert "s3cret" not in str(raised.value)
