"""The command that adds an extra of PGHC to this environment, for the installer that has made the environment."""

from __future__ import annotations

import json
import shlex
import sys
from importlib.metadata import Distribution
from importlib.util import find_spec
from pathlib import Path


def command(installed: Distribution, extra: str) -> str:
    """The shell command that installs ``extra`` in this environment.

    It takes PGHC from where ``installed`` came from, because no package index has it.
    """
    python, by_name = shlex.quote(sys.executable), f"'pghc[{extra}]'"
    environment = Path(sys.prefix)
    if (environment / "pipx_metadata.json").exists():
        return f"pipx runpip {shlex.quote(environment.name)} install {by_name}"
    if (environment / "uv-receipt.toml").exists():
        return f"uv tool install {_requirement_with_origin(installed, extra)}"
    if find_spec("pip"):
        return f"{python} -m pip install {by_name}"
    if _is_made_by_uv(environment):
        return f"uv pip install --python {python} {_requirement_with_origin(installed, extra)}"
    return f"{python} -m ensurepip && {python} -m pip install {by_name}"


def _is_made_by_uv(environment: Path) -> bool:
    settings = environment / "pyvenv.cfg"
    return settings.exists() and any(line.startswith("uv =") for line in settings.read_text().splitlines())


def _requirement_with_origin(installed: Distribution, extra: str) -> str:
    """The requirement with the wheel, folder or repository that the installer has recorded (PEP 610)."""
    origin = json.loads(installed.read_text("direct_url.json") or "{}")
    if not origin:
        return f"'pghc[{extra}]'"
    address = origin["url"]
    if repository := origin.get("vcs_info"):
        address = f"{repository['vcs']}+{address}@{repository['commit_id']}"
    editable = "--editable " if origin.get("dir_info", {}).get("editable") else ""
    return editable + shlex.quote(f"pghc[{extra}] @ {address}")
