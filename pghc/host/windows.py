"""The lab's servers need Unix, so its entry points refuse Windows. WSL2 is Linux."""

import signal
import sys

REFUSAL = (
    "PGHC does not run on Windows outside WSL2. "
    "Run it in WSL2 (`wsl --install`), or with the two Docker commands of docs/install.md."
)


def is_windows() -> bool:
    """Whether this Python runs on Windows, where it lacks Unix's signals or emulates them."""
    return sys.platform in {"win32", "cygwin", "msys"} or not hasattr(signal, "SIGHUP")
