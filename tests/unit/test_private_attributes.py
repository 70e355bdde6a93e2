"""The libraries still have each private attribute that we use. Some of our code would miss one silently.

This file imports nothing of ours, so that it also runs in an environment with only the newest libraries.
"""

import asyncio
import inspect
import re
import subprocess
import sys
import tomllib
import venv
from operator import attrgetter
from pathlib import Path

import psycopg
import pytest
import uvicorn
from IPython.core.interactiveshell import InteractiveShell
from kazoo.client import KazooClient
from kazoo.protocol.connection import ConnectionHandler
from psycopg_pool import ConnectionPool
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol, RequestResponseCycle
from uvicorn.server import ServerState
from xdist.scheduler import LoadFileScheduling

LIBRARIES = {"httptools", "ipykernel", "kazoo", "psycopg", "pytest-xdist", "uvicorn"}


@pytest.mark.parametrize(
    "name",
    [
        "_conn_retry.copy",
        "_connection._connection_routine",
        "_connection._socket",
        "_pending.copy",
        "_queue",
        "_session_timeout",
        "_stopped.wait",
    ],
)
def test_a_client_of_kazoo_has_the_attribute(name):
    attrgetter(name)(KazooClient())  # it is never started


@pytest.mark.parametrize("name", ["_adapters", "_notice_handlers", "_notify_handlers"])
def test_a_connection_of_psycopg_has_the_attribute(name):
    unconnected = psycopg.pq.PGconn.connect_start(b"not a connection string")
    assert hasattr(psycopg.Connection(unconnected), name)


def test_a_pool_of_psycopg_names_itself_in_its_connections():
    assert "._pool = self" in inspect.getsource(ConnectionPool)  # only a server could give it a connection


def test_a_connection_of_uvicorn_has_the_attributes_that_our_subclass_reads():
    async def connection():
        return HttpToolsProtocol(uvicorn.Config(lambda scope: None, log_config=None), ServerState(), {})

    assert {"cycle", "loop", "transport"} <= vars(asyncio.run(connection())).keys()
    for name in ("response_complete", "response_started", "disconnected", "message_event"):
        assert f"self.{name} = " in inspect.getsource(RequestResponseCycle)


@pytest.mark.parametrize(
    ("owner", "method", "parameters"),
    [
        (KazooClient, "_call", "request async_object"),
        (ConnectionHandler, "_read_response", "header buffer offset"),
        (ConnectionHandler, "zk_loop", ""),
        (InteractiveShell, "_showtraceback", "etype evalue stb"),
        (LoadFileScheduling, "_split_scope", "nodeid"),
        (HttpToolsProtocol, "on_headers_complete", ""),
        (HttpToolsProtocol, "on_message_complete", ""),
        (HttpToolsProtocol, "on_response_complete", ""),
        (HttpToolsProtocol, "send_400_response", "msg"),
        (HttpToolsProtocol, "timeout_keep_alive_handler", ""),
    ],
)
def test_a_method_that_we_call_or_override_has_its_parameters(owner, method, parameters):
    assert list(inspect.signature(getattr(owner, method)).parameters) == ["self", *parameters.split()]


@pytest.mark.exhaustive("it installs the libraries once more")
def test_all_this_holds_for_the_newest_versions_that_a_user_can_get(tmp_path):
    project = tomllib.loads((Path(__file__).parents[2] / "pyproject.toml").read_text())["project"]
    groups = [project["dependencies"], *project["optional-dependencies"].values()]
    wanted = [each for group in groups for each in group if re.match(r"[\w-]+", each)[0] in LIBRARIES]
    venv.create(tmp_path / "venv", symlinks=True)
    python = tmp_path / "venv/bin/python"
    install = [sys.executable, "-m", "pip", "--python", python, "install", "--quiet", "--no-compile", *wanted]
    subprocess.run(install, check=True, timeout=450)
    (tmp_path / "test_copy.py").write_text(Path(__file__).read_text())
    subprocess.run(
        [python, "-m", "pytest", "test_copy.py", "-m", "not exhaustive"], cwd=tmp_path, check=True, timeout=120
    )
