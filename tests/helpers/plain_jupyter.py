"""A Jupyter server with only the settings that a test gives it."""

import json
import os
import secrets
import subprocess
from contextlib import contextmanager

from tests.helpers.waiting import until


@contextmanager
def plain_server(command, root, home, environment=os.environ):
    """Serves the folder ``root``, with the configuration in ``home``. Gives its address and its token."""
    token = secrets.token_hex()
    variables = dict.fromkeys(("JUPYTER_CONFIG_DIR", "JUPYTER_CONFIG_PATH", "JUPYTER_RUNTIME_DIR"), str(home))
    options = ["--allow-root", "--ip=127.0.0.1", "--port=0", "--no-browser"]
    with subprocess.Popen(
        [*command, *options], cwd=root, env=environment | variables | {"JUPYTER_TOKEN": token}
    ) as server:
        try:
            started = home / f"jpserver-{server.pid}.json"
            until("Jupyter starts", lambda: started.exists() and started.read_text().endswith("}"), 300)
            yield json.loads(started.read_text())["url"], token
        finally:
            server.terminate()
            server.wait(120)
