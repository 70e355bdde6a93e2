"""The settings of every Jupyter server that delivers the lessons: that of `pghc lab`, of the image, or of a hub."""

import os
import sys
import sysconfig
from pathlib import Path

lazy import zmq

#: This configuration turns on our extension beside the user's own, renders Markdown, and does not ask about news.
SETTINGS = Path(__file__).parent / "config"
#: Jupyter's data in this environment, with the kernel that runs this Python.
KERNELS = Path(sysconfig.get_path("data"), "share/jupyter")


def for_students() -> dict[str, object]:
    """Settings by name, such as "LabApp.news_url"."""
    path = _search_path(str(Path(sys.executable).parent), os.environ.get("PATH"))  # so a terminal finds pghc
    return {
        "ServerApp.contents_manager_class": "pghc.course.jupyter.reopening.LessonFiles",
        "LabApp.check_for_updates_class": "jupyterlab.NeverCheckForUpdate",
        "LabApp.news_url": None,
        "LabApp.extension_manager": "readonly",
        # A login shell, the default without a terminal, would reset PATH and lose kubectl
        "ServerApp.terminado_settings": {"shell_command": ["env", f"PATH={path}", os.environ.get("SHELL") or "sh"]},
        # Kernels warn about connections in plain text
        "KernelManager.transport_encryption": "auto" if zmq.has("curve") else "disabled",
    }


def use_our_files() -> None:
    """Let the Jupyter of this process find our settings and this Python's kernel."""
    os.environ["JUPYTER_CONFIG_PATH"] = _search_path(os.environ.get("JUPYTER_CONFIG_PATH"), str(SETTINGS))
    # The user may have a kernel called python3 that belongs to another environment
    os.environ["JUPYTER_PATH"] = _search_path(str(KERNELS), os.environ.get("JUPYTER_PATH"))


def _search_path(*parts: str | None) -> str:
    return os.pathsep.join(filter(None, parts))
