"""Opens a page whose address holds a token.

Every user of a machine can read a browser's command line. So the browser gets a private file that leads to the address.
The file is a visible one in the home directory, because a snap reads neither hidden folders there nor /tmp.
In WSL2 the browser runs on Windows, where that file is not certain to be found, so the user opens the printed address.
"""

import atexit
import os
import subprocess
import tempfile
import threading
import webbrowser
from contextlib import suppress
from html import escape
from pathlib import Path

#: A browser gets this long to start. Then its file is removed, so that a command that is killed later leaves none.
START_SECONDS = 300
REDIRECT = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta http-equiv="refresh" content="0;url={address}">
<title>Opening PGHC</title>
<p><a href="{address}">Open PGHC</a></p>
</html>
"""

_files: list[Path] = []


def open_page(address: str, browser: str = "", *, by_file: bool = True) -> None:
    """Start the default browser, or the one with this name, without waiting for it. There may be none."""
    if by_file and _is_wsl():
        return
    if by_file:
        try:
            address = _redirect_file(address).as_uri()
        except OSError:  # the home cannot be written to. The command has printed the address
            return
    threading.Thread(target=_launch, args=(address, browser), daemon=True).start()


def remove_files() -> None:
    """Remove the files that this process has given to browsers."""
    for file in _files:
        with suppress(OSError):
            file.unlink()


def _is_wsl() -> bool:
    return "WSL_DISTRO_NAME" in os.environ


def _redirect_file(address: str) -> Path:
    """A new file that only this user can read. It is removed after `START_SECONDS`, or when this process ends."""
    descriptor, name = tempfile.mkstemp(prefix="pghc-open-", suffix=".html", dir=Path.home())
    _files.append(Path(name))
    atexit.register(remove_files)
    timer = threading.Timer(START_SECONDS, remove_files)
    timer.daemon = True
    timer.start()
    with os.fdopen(descriptor, "w", encoding="utf-8") as file:
        file.write(REDIRECT.format(address=escape(address)))
    return Path(name)


def _launch(address: str, browser: str) -> None:
    with suppress(webbrowser.Error, OSError, subprocess.SubprocessError):  # the command has printed the address
        if browser:
            webbrowser.get(browser).open_new_tab(address)
        else:
            webbrowser.open_new_tab(address)
