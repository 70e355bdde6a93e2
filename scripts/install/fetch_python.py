"""Installs conda-forge's Python: fetch_python.py VERSION FOLDER CERTIFICATES. python.sh calls it, under a lock.

This runs on Python 3.9 with an older py-rattler, so it cannot use `pghc.host.programs.conda`. FOLDER becomes a link to
the installation once that is complete. A second attempt keeps the packages that have arrived.
"""

import asyncio
import os
import re
import shutil
import signal
import sys
from pathlib import Path

from rattler import Client, Gateway, VirtualPackage, install, solve
from rattler.networking import RetryMiddleware

_SECONDS = 1800
_REMEDY = """\
Check the free disk space and the network. Set HTTPS_PROXY to your proxy, PGHC_CONDA_CHANNEL to the address of a mirror,
or SSL_CERT_FILE to your organisation's certificates. Or install Python 3.15 or later yourself."""


async def _fetch(version: str, target: Path, certificates: str) -> None:
    files = target.with_name(f"{target.name}-files")
    downloads = target.with_name("downloads")
    target.unlink(missing_ok=True)
    shutil.rmtree(files, ignore_errors=True)
    for private in (downloads, files / "conda-meta"):  # their files hold the channel's address with its password
        private.mkdir(mode=0o700, parents=True, exist_ok=True)
    channel = os.environ.get("PGHC_CONDA_CHANNEL") or "conda-forge"
    client = Client([RetryMiddleware()])
    gateway = Gateway(cache_dir=downloads / "index", client=client)
    records = await solve([channel], [f"python={version}"], gateway=gateway, virtual_packages=VirtualPackage.detect())
    await install(records, files, cache_dir=downloads / "packages", client=client, show_progress=False)
    if certificates:  # conda-forge's own list lacks the certificates that were added to this system
        trusted = files / "ssl/cert.pem"
        trusted.unlink(missing_ok=True)
        trusted.symlink_to(certificates)
    target.symlink_to(files.name)
    shutil.rmtree(downloads, ignore_errors=True)


def _main(version: str, target: str, certificates: str) -> int:
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # py-rattler's threads cannot be interrupted
    try:
        asyncio.run(asyncio.wait_for(_fetch(version, Path(target), certificates), _SECONDS))
    except asyncio.TimeoutError:
        why = f"it has not arrived within {_SECONDS // 60} minutes"
    except Exception as error:  # py-rattler's errors have no common base
        why = re.sub(r"//\S*@", "//", " ".join(str(error).split()))  # without a password
    else:
        return 0
    sys.stderr.write(f"Python could not be fetched from conda-forge: {why}\n{_REMEDY}\n")
    return 2


if __name__ == "__main__":
    os._exit(_main(*sys.argv[1:]))  # py-rattler's threads may still call Python, which is not safe while it shuts down
