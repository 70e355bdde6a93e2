"""Gives a name to a user id that has none, as in a container that was started with ``--user 12345``.

initdb asks the C library for the name of its user, and ends if there is none. The library nss_wrapper answers that
question from files of ours. Running servers do not ask.
"""

import os
import pwd
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from pghc.errors import ClusterError
from pghc.host import Progress
from pghc.host.programs import conda

LIBRARY = "libnss_wrapper.so"
#: Where Debian installs it, below /usr. Our image has it there, because it must start without a network.
INSTALLED = f"lib/*-linux-gnu/{LIBRARY}"


def find_nss_wrapper(uid: int | None, progress: Progress) -> Path | None:
    """Find or fetch the library, if user ``uid`` (None: the current one) has no name. Raises `ClusterError`."""
    user = os.geteuid() if uid is None else uid
    with suppress(KeyError):
        pwd.getpwuid(user)
        return None
    for library in Path("/usr").glob(INSTALLED):
        return library
    try:
        return conda.install("nss_wrapper", ["nss_wrapper"], progress).with_name("lib") / LIBRARY
    except conda.NotFetched as error:
        raise ClusterError(
            f"the user id {user} has no name, which Postgres needs, and {error.what}",
            f"{error.remedy} Or add a line for this user id to /etc/passwd, or install Debian's libnss-wrapper.",
        ) from error


@contextmanager
def named(uid: int | None, nss_wrapper: Path | None, directory: Path) -> Iterator[dict[str, str]]:
    """The variables with which a program sees a name for user ``uid``. Their files are in ``directory`` meanwhile."""
    if nss_wrapper is None:
        yield {}
        return
    user = os.geteuid() if uid is None else uid
    group = os.getegid() if uid is None else uid
    users = directory / "initdb-users"
    groups = directory / "initdb-groups"
    try:
        for path, line in ((users, f"pghc:x:{user}:{group}::/:/bin/false"), (groups, f"pghc:x:{group}:")):
            path.write_text(f"{line}\n")
            path.chmod(0o644)
        yield {
            "LD_PRELOAD": nss_wrapper.name,  # it cannot hold a path with a space
            "LD_LIBRARY_PATH": str(nss_wrapper.parent),
            "NSS_WRAPPER_PASSWD": str(users),
            "NSS_WRAPPER_GROUP": str(groups),
        }
    finally:
        users.unlink(missing_ok=True)
        groups.unlink(missing_ok=True)
