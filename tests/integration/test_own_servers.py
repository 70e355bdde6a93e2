"""A copy of pghc/core runs the example of docs/application.md on servers that the page alone has set up."""

import ast
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

import pytest
from waiting import until

from pghc.cluster.local.tools import find_tools

ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "docs/application.md").read_text()


def test_the_core_imports_only_kazoo_psycopg_and_the_standard_library():
    imported = set()
    for path in (ROOT / "pghc/core").glob("*.py"):
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.Import):
                imported |= {name.name for name in node.names}
            elif isinstance(node, ast.ImportFrom) and node.level != 1:
                imported.add(node.module)
    assert {name.partition(".")[0] for name in imported} - sys.stdlib_module_names == {"kazoo", "psycopg"}


def free_ports(*usual):
    with ExitStack() as stack:
        listeners = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in usual]
        return {port: str(each.getsockname()[1]) for port, each in zip(usual, listeners, strict=True)}


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", int(port))) == 0


def test_a_copy_of_the_core_runs_the_example_on_servers_that_the_lab_has_not_started(stack):
    ports = free_ports("5501", "5502", "5503", "2181")
    page = re.sub("|".join(ports), lambda found: ports[found[0]], PAGE)
    blocks = dict(re.findall(r"^```(\w+)\n(.*?)^```", page, re.DOTALL | re.MULTILINE))  # the last of each language
    tools = find_tools(print)
    project = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    shutil.copytree(ROOT / "pghc/core", project / "order", ignore=shutil.ignore_patterns("__pycache__"))
    (project / "zoo.cfg").write_text(blocks["ini"])
    user = {}
    if tools.uid is not None:  # Postgres refuses root
        os.chown(project, tools.uid, tools.uid)
        user = {"user": tools.uid, "group": tools.uid, "extra_groups": []}
    path = os.pathsep.join([str(tools.postgres), os.defpath, os.environ["PATH"]])
    options = {"cwd": project, "env": {"PATH": path, "LC_ALL": "C"}, "text": True, **user}

    java = [tools.java, "-Xmx128m", "-cp", os.pathsep.join(map(str, tools.classpath))]
    server = [*java, "org.apache.zookeeper.server.ZooKeeperServerMain", "zoo.cfg"]
    stack.callback(stack.enter_context(subprocess.Popen(server, **options)).kill)
    stop = 'for data in data-*; do pg_ctl stop --mode immediate --pgdata "$data"; done'
    stack.callback(subprocess.run, ["bash", "-c", stop], **options, timeout=120, check=False)
    script = blocks["sh"] + 'echo "$PGHOST $PGUSER $PGPASSWORD"'
    done = subprocess.run(["bash", "-ec", script], **options, capture_output=True, timeout=200, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "ERROR" not in done.stderr
    until("ZooKeeper listens", lambda: listens(ports["2181"]), 60)

    login = dict(zip(("PGHOST", "PGUSER", "PGPASSWORD"), done.stdout.split()[-3:], strict=True))
    without_the_lab = "import sys; sys.modules['pghc'] = None\n"
    example = [sys.executable, "-c", without_the_lab + blocks["python"]]
    done = subprocess.run(example, cwd=project, env=login, capture_output=True, text=True, timeout=200, check=False)
    assert done.stdout == blocks["text"], done.stderr


@pytest.mark.parametrize("page", ["README.md", "docs/python.md"])
def test_the_example_with_the_labs_servers_prints_what_the_page_says(cluster, page):
    code, said = re.search(r"```python\n(.*?)```\s+```text\n(.*?)```", (ROOT / page).read_text(), re.DOTALL).groups()
    environment = {**os.environ, "PGHC_DIR": str(cluster.directory), "PGHC_BACKEND": "embedded"}
    done = subprocess.run([sys.executable, "-c", code], env=environment, capture_output=True, text=True, timeout=200)
    assert done.stdout == said, done.stderr
