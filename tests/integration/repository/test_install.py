"""scripts/venv.sh installs through the servers that pip's configuration names, with the real pip and the real uv."""

import hashlib
import os
import shutil
import signal
import ssl
import subprocess
import sys
import threading
from base64 import b64encode
from contextlib import contextmanager
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlsplit
from zipfile import ZipFile

import pip
import pytest
from uv import find_uv_bin

from tests.helpers import ROOT
from tests.helpers.scripted import WAIT

FURTHER = pytest.mark.exhaustive("a further configuration of pip")

#: The index's uv notes its arguments and starts the real one, whose wheel has 20 MB.
UV = f"""import os, pathlib, sys
pathlib.Path("arguments").write_text(" ".join(sys.argv))
os.execv({find_uv_bin()!r}, ["uv", *sys.argv[1:]])
"""


class Request(NamedTuple):
    program: str
    authorization: str | None


class Files(SimpleHTTPRequestHandler):
    """An index of the files in a folder. It answers as a proxy, too."""

    def send_head(self):
        self.server.requests.append(Request(self.headers["User-Agent"].split("/")[0], self.headers["Authorization"]))
        self.path = urlsplit(self.path).path
        self.server.before_answer(self.path)
        return super().send_head()


@contextmanager
def serving(folder, tls=None):
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(Files, directory=folder)) as server:
        server.requests, server.before_answer = [], lambda path: None
        server.host = f"127.0.0.1:{server.server_port}"
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


class Checkout:
    """The scripts, and locks for an index in which the hub needs one package, called `greeting`."""

    def __init__(self, root):
        self.root, self.python = root, root / ".venv-hub/bin/python"
        shutil.copytree(ROOT / "scripts", root / "scripts")
        (root / "pyproject.toml").touch()
        (root / "requirements").mkdir()
        (root / "requirements/uv.txt").write_text(self.publish("uv", UV))
        (root / "requirements/hub.txt").write_text(self.publish("greeting", "print('hello')"))
        subprocess.run([sys.executable, "-m", "venv", "--without-pip", root / ".venv-hub"], check=True, timeout=WAIT)
        [self.packages] = root.glob(".venv-hub/lib/*/site-packages")
        (self.packages / "pip").symlink_to(Path(pip.__file__).parent)  # ensurepip would take seconds
        self.variables = {"PATH": os.defpath, "HOME": str(root), "PIP_CONFIG_FILE": str(root / "pip.conf")}

    def publish(self, name, source, version=1):
        """Put a package on the index, and return its line for a lock."""
        metadata = f"{name}-{version}.dist-info"
        files = {
            f"{name}.py": source,
            f"{metadata}/METADATA": f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n",
            f"{metadata}/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
        }
        files[f"{metadata}/RECORD"] = "".join(f"{file},,\n" for file in [*files, f"{metadata}/RECORD"])
        wheel = self.root / f"index/{name}/{name}-{version}-py3-none-any.whl"
        wheel.parent.mkdir(parents=True, exist_ok=True)
        with ZipFile(wheel, "w") as archive:
            for file, text in files.items():
                archive.writestr(file, text)
        return f"{name}=={version} --hash=sha256:{hashlib.sha256(wheel.read_bytes()).hexdigest()}\n"

    def configure(self, *lines):
        (self.root / "pip.conf").write_text("\n".join(["[install]", *lines]))  # it overrides the system's [global]

    def start(self):
        output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        return subprocess.Popen(
            ["scripts/venv.sh", "hub"], cwd=self.root, env=self.variables, process_group=0, **output
        )

    def install(self, code=0):
        process = self.start()
        said, _ = process.communicate(timeout=WAIT)
        assert process.returncode == code, said
        return said

    def result(self):
        """What the package prints, and which program has installed it."""
        said = subprocess.check_output([self.python, "-m", "greeting"], text=True, timeout=WAIT)
        [installer] = self.packages.glob("greeting-*/INSTALLER")
        return said.strip(), installer.read_text().strip()


@pytest.fixture
def index(tmp_path):
    with serving(tmp_path / "index") as server:
        yield server


@pytest.fixture
def empty(tmp_path):
    with serving(tmp_path / "empty") as server:
        yield server


@pytest.fixture
def checkout(tmp_path, index):
    checkout = Checkout(tmp_path)
    checkout.configure(f"index-url = http://{index.host}")
    with serving(tmp_path / "outside") as outside:  # a request for a public index would end here
        checkout.variables |= {"HTTPS_PROXY": f"http://{outside.host}", "NO_PROXY": "127.0.0.1"}
        yield checkout


def test_uv_asks_only_the_index_of_pip_conf_and_shows_its_password_nowhere(checkout, index, empty):
    wrong, right = f"http://{empty.host}", f"http://me:secret@{index.host}"
    checkout.configure(f"index-url = {right}", "find-links = gone", "[global]", "quiet = 1", f"index-url = {wrong}")
    checkout.variables["UV_INDEX"] = wrong
    (checkout.root / "uv.toml").write_text(f'[[index]]\nurl = "{wrong}"')
    said = checkout.install()
    assert checkout.result() == ("hello", "uv")
    assert Request("uv", f"Basic {b64encode(b'me:secret').decode()}") in index.requests
    assert empty.requests == []
    assert "secret" not in said + (checkout.root / "arguments").read_text()


@FURTHER
def test_the_index_of_an_overridden_file_is_not_asked(checkout, empty):
    (checkout.root / ".venv-hub/pip.conf").write_text(f"[install]\nindex-url = http://{empty.host}")
    checkout.install()
    assert empty.requests == []


def test_both_installers_refuse_a_package_with_another_hash(checkout, index):
    checkout.configure(f"index-url = http://me:secret@{index.host}")
    checkout.publish("greeting", "print('changed')")
    said = checkout.install(code=2)
    assert "because uv has failed" in said
    assert "The packages could not be installed" in said
    assert "secret" not in said
    assert not list(checkout.packages.glob("greeting*"))


@FURTHER
def test_uv_uses_the_proxy_of_pip_conf(checkout, index, empty):
    checkout.configure(f"index-url = http://{empty.host}", f"proxy = http://{index.host}")
    del checkout.variables["NO_PROXY"]
    checkout.install()
    assert checkout.result() == ("hello", "uv")


@FURTHER
def test_uv_uses_each_extra_index(checkout, index, empty):
    checkout.configure(
        f"index-url = http://{empty.host}", "extra-index-url =", f"  http://{empty.host}/a", f"  http://{index.host}"
    )
    checkout.install()
    assert checkout.result() == ("hello", "uv")


@FURTHER
@pytest.mark.skipif(not shutil.which("openssl"), reason="openssl makes the certificate")
@pytest.mark.parametrize("setting", ["cert = ~/cert.pem", "trusted-host = 127.0.0.1"])
def test_uv_trusts_the_server_that_pip_trusts(checkout, setting):
    command = "openssl req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out cert.pem -subj /CN=index"
    command += " -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"
    subprocess.run(command.split(), cwd=checkout.root, check=True, timeout=WAIT)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(checkout.root / "cert.pem", checkout.root / "key.pem")
    with serving(checkout.root / "index", tls) as index:
        checkout.configure(f"index-url = https://{index.host}", setting)
        checkout.install()
    assert checkout.result() == ("hello", "uv")


def test_pip_does_the_work_if_a_setting_has_no_translation(checkout, index):
    checkout.configure(f"index-url = http://{index.host}", "no-index = true", "find-links = index/greeting")
    assert "because pip's configuration sets no-index" in checkout.install()
    assert checkout.result() == ("hello", "pip")
    assert index.requests == []


def test_pip_does_the_work_if_the_index_lacks_uv_and_uv_can_later_update_that_environment(checkout):
    shutil.rmtree(checkout.root / "index/uv")
    assert "because uv could not be fetched" in checkout.install()
    assert checkout.result() == ("hello", "pip")
    (checkout.root / "requirements/uv.txt").write_text(checkout.publish("uv", UV))
    (checkout.root / "requirements/hub.txt").write_text(checkout.publish("greeting", "print('newer')", version=2))
    checkout.install()
    assert checkout.result() == ("newer", "uv")


def test_ctrl_c_ends_the_installation_quietly_and_the_next_one_completes_it(checkout, index):
    def interrupt(path):
        if path == "/greeting/":
            os.killpg(process.pid, signal.SIGINT)

    index.before_answer = interrupt
    process = checkout.start()
    said, _ = process.communicate(timeout=WAIT)
    assert (process.returncode, said) == (130, "Installing 1 packages into .venv-hub.\n")
    index.before_answer = lambda path: None
    checkout.install()
    assert checkout.result() == ("hello", "uv")


def test_a_half_installed_package_is_completed_and_one_of_the_user_is_left_alone(checkout):
    checkout.publish("mine", "")
    for wheel in checkout.root.glob("index/*/*.whl"):
        with ZipFile(wheel) as archive:
            archive.extractall(checkout.packages, [name for name in archive.namelist() if ".dist-info/" in name])
    checkout.install()
    assert checkout.result() == ("hello", "uv")
    assert (checkout.packages / "mine-1.dist-info").exists()
