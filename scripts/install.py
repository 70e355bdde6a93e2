"""Installs a lock's packages, with their hashes, into the environment of the Python that runs this script.

pip fetches uv, which is several times faster. uv does not read pip's configuration, so this script translates it.
pip installs the packages itself if a setting has no translation, or if uv is unavailable or fails.
"""

import argparse
import ast
import os
import re
import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path

_UV_LOCK = Path(__file__).parent.parent / "requirements/uv.txt"
_PIP = (sys.executable, "-m", "pip")
_AS_LOCKED = ("--no-deps", "--require-hashes", "--requirement")  # a lock lists all dependencies
_TIMEOUT = 3 * 3600  # enough for a slow network. Both installers give up much sooner on a silent server

#: uv's variables for each setting of pip. Options would show the password of an address in the list of processes.
_VARIABLES = {
    "cache-dir": ("XDG_CACHE_HOME",),
    "cert": ("SSL_CERT_FILE",),
    "default-timeout": ("UV_HTTP_TIMEOUT",),
    "extra-index-url": ("UV_INDEX",),
    "find-links": ("UV_FIND_LINKS",),
    "index-url": ("UV_DEFAULT_INDEX",),
    "no-cache-dir": ("UV_NO_CACHE",),
    "proxy": ("HTTP_PROXY", "HTTPS_PROXY", "http_proxy", "https_proxy"),
    "retries": ("UV_HTTP_RETRIES",),
    "timeout": ("UV_HTTP_TIMEOUT",),
    "trusted-host": ("UV_INSECURE_HOST",),
}
#: These settings are lists, which uv wants on one line.
_SEPARATORS = {"extra-index-url": " ", "find-links": ",", "trusted-host": " "}
#: These settings do not change where a locked package comes from.
_IRRELEVANT = {
    "break-system-packages", "config-file", "disable-pip-version-check", "no-color", "no-input", "prefer-binary",
    "progress-bar", "quiet", "require-hashes", "require-virtualenv", "root-user-action", "user", "verbose",
}  # fmt: skip


class _NeedsPip(Exception):
    """uv cannot do the work. The message says why, and never contains the value of a setting."""


def _pip_settings() -> dict[str, str]:
    """The settings that `pip install` takes from its files and from the environment."""
    audible = os.environ | {"PIP_QUIET": "0"}  # a quiet pip lists nothing
    done = subprocess.run([*_PIP, "config", "list"], env=audible, capture_output=True, text=True, timeout=_TIMEOUT)
    sections: dict[str, dict[str, set[str]]] = {"global": {}, "install": {}, ":env:": {}}
    for section, name, quoted in re.findall(r"^(global|install|:env:)\.([^=\n]+)=(.+)$", done.stdout, re.MULTILINE):
        sections[section].setdefault(name, set()).add(ast.literal_eval(quoted))
    if "quiet" not in sections[":env:"]:
        raise _NeedsPip("pip's configuration could not be read")
    # A later section overrides an earlier one, unless its value is empty
    settings = {name: values for section in sections.values() for name, values in section.items() if any(values)}
    for name, values in settings.items():
        if len(values) > 1:  # the list does not say which file wins
            raise _NeedsPip(f"pip's configuration has two values for {name}")
    return {name: value for name, [value] in settings.items()}


def _uv_environment(settings: dict[str, str]) -> dict[str, str]:
    """The environment in which uv asks the same servers as pip, whatever the user has set for uv itself."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("UV_")}
    environment["UV_NO_CONFIG"] = "1"
    environment["UV_SYSTEM_CERTS"] = "1"
    environment["UV_INDEX_STRATEGY"] = "unsafe-best-match"  # as in pip, and the hashes make it safe
    if bundle := os.environ.get("REQUESTS_CA_BUNDLE") or os.environ.get("CURL_CA_BUNDLE"):
        environment["SSL_CERT_FILE"] = bundle
    for name, value in settings.items():
        if name in _IRRELEVANT:
            continue
        if name not in _VARIABLES:
            raise _NeedsPip(f"pip's configuration sets {name}")
        parts = value.split() if name in _SEPARATORS else [value]
        parts = [os.path.expanduser(part) for part in parts]  # noqa: PTH111 (Path would mangle an address)
        if name == "find-links":  # pip ignores a missing folder, but uv fails
            parts = [part for part in parts if ":" in part or Path(part).exists()]
        if parts:
            environment |= dict.fromkeys(_VARIABLES[name], _SEPARATORS.get(name, "").join(parts))
    return environment


def _forget_unfinished(lock: Path) -> None:
    """Delete the metadata of the lock's half-installed packages, which both installers would take for complete.

    An installer's last step is to rewrite a package's RECORD, which then lists the file INSTALLER.
    """
    locked = re.findall(r"^([\w-]+)==", lock.read_text(), re.MULTILINE)
    for metadata in Path(sysconfig.get_path("purelib")).glob("*.dist-info"):
        package = re.sub(r"[_.]", "-", metadata.name.partition("-")[0]).lower()
        record = metadata / "RECORD"
        finished = record.exists() and f"{metadata.name}/INSTALLER".encode() in record.read_bytes()
        if package in locked and not finished:
            shutil.rmtree(metadata)


def _install_with_uv(lock: Path, bytecode: bool) -> None:
    environment = _uv_environment(_pip_settings())
    _forget_unfinished(_UV_LOCK)
    # If no index answers, pip will retry and say so when it installs the packages
    fetch = [*_PIP, "install", "--retries=0", "--only-binary=uv", *_AS_LOCKED, str(_UV_LOCK)]
    if subprocess.run(fetch, capture_output=True, timeout=_TIMEOUT).returncode:
        raise _NeedsPip("uv could not be fetched")
    _forget_unfinished(lock)
    command = [sys.executable, "-m", "uv", "pip", "install", "--python", sys.executable, *_AS_LOCKED, str(lock)]
    if bytecode:
        command.append("--compile-bytecode")
    if not sys.stderr.isatty():
        command.append("--quiet")
    if subprocess.run(command, env=environment, timeout=_TIMEOUT).returncode:
        raise _NeedsPip("uv has failed")


def _install_with_pip(lock: Path, bytecode: bool) -> int:
    _forget_unfinished(lock)
    command = [*_PIP, "install", "--quiet", "--compile" if bytecode else "--no-compile", *_AS_LOCKED, str(lock)]
    return subprocess.run(command, timeout=_TIMEOUT).returncode


def _main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("lock", type=Path)
    parser.add_argument("--installer", choices=("uv", "pip"), default="uv")
    parser.add_argument("--bytecode", action="store_true", help="compile the modules now")
    options = parser.parse_args()
    if sys.prefix == sys.base_prefix:
        parser.error("this Python has no virtual environment. Run scripts/venv.sh, which makes one.")
    if options.installer == "uv":
        try:
            _install_with_uv(options.lock, options.bytecode)
        except _NeedsPip as reason:
            sys.stderr.write(f"Using pip, which is slower than uv, because {reason}.\n")
        else:
            return 0
    return _install_with_pip(options.lock, options.bytecode)


if __name__ == "__main__":
    try:
        sys.exit(_main())
    except KeyboardInterrupt:
        sys.exit(130)
    except subprocess.TimeoutExpired:
        sys.exit(f"The installation did not finish in {_TIMEOUT // 3600} hours. Try again, and it will continue.")
