"""`pghc lab` works whatever the user has configured for another Jupyter."""

import json
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import httpx
import pytest

from pghc.host import web_browser
from tests.helpers.waiting import until

SETTINGS = """
c.ServerApp.root_dir = c.FileContentsManager.root_dir = "/"
c.ServerApp.preferred_dir = c.ContentsManager.preferred_dir = "/usr"

# As on a busy machine, so that an address that is printed too early leads nowhere
import time, tornado.httpserver
listen = tornado.httpserver.HTTPServer.listen
tornado.httpserver.HTTPServer.listen = lambda *arguments: (time.sleep(2), listen(*arguments))
"""


@pytest.mark.timeout(600)  # the first start of JupyterLab compiles it
def test_the_lab_opens_the_lessons_with_its_own_kernel_and_pghc_and_says_what_ctrl_c_leaves(cluster, tmp_path):
    (tmp_path / "jupyter_server_config.py").write_text(SETTINGS)
    (tmp_path / "kernels/python3").mkdir(parents=True)
    stale = {"argv": ["/gone/python"], "display_name": "Old", "language": "python"}
    (tmp_path / "kernels/python3/kernel.json").write_text(json.dumps(stale))
    shell, found = tmp_path / "shell", tmp_path / "found"
    shell.write_text(f"#!/bin/sh\npwd -P >'{tmp_path}/cwd'\ncommand -v pghc >'{found}'\nread -r line\n")
    shell.chmod(0o755)
    env = os.environ | dict.fromkeys(("JUPYTER_CONFIG_DIR", "JUPYTER_DATA_DIR"), str(tmp_path))
    env |= {"JUPYTER_PREFER_ENV_PATH": "0", "PGHC_DIR": str(cluster.directory), "SHELL": str(shell), "PATH": os.defpath}
    browser, opened = tmp_path / "browser", tmp_path / "opened"
    browser.write_text(f"#!/bin/sh\necho \"$1\" >'{opened}'\n")
    browser.chmod(0o755)
    env |= {"BROWSER": str(browser), "HOME": str(tmp_path)}
    command = [sys.executable, "-m", "pghc", "lab", tmp_path / "lessons", "--port", "0"]
    with subprocess.Popen(command, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as lab:
        try:
            addresses = (re.search(r"(http://127.0.0.1:\d+)/\S*token=(\w+)", line) for line in lab.stdout)
            address, token = next(filter(None, addresses)).groups()
            with httpx.Client(base_url=address, params={"token": token}, timeout=120, trust_env=False) as jupyter:
                assert jupyter.get("/api/contents/1-core/01-causality.ipynb").is_success
                assert jupyter.post("/api/kernels", json={"name": "python3"}).is_success
                assert jupyter.post("/api/terminals").is_success
                until("the terminal has found pghc", lambda: found.exists() and found.read_text())
            if not web_browser._is_wsl():
                until("the browser has started", lambda: opened.exists() and opened.read_text())
                [file] = tmp_path.glob("*.html")
                assert opened.read_text().strip() == file.as_uri()
                assert f"{address}/lab/tree/README.md?token={token}" in file.read_text()
        finally:
            lab.send_signal(signal.SIGINT)
            said = lab.communicate(timeout=120)[0]
    assert Path(found.read_text().strip()) == Path(sys.executable).with_name("pghc")
    assert Path((tmp_path / "cwd").read_text().strip()) == (tmp_path / "lessons").resolve()
    assert not list(tmp_path.glob("*.html"))
    assert "The cluster still runs" in said
    assert "Nothing is left" not in said
    until("all is well", lambda: cluster.status().healthy)
