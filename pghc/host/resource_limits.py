"""The limits of `ulimit` that a cluster needs: raises them, or says how the user can."""

import resource
from contextlib import suppress
from dataclasses import dataclass

from pghc.errors import ClusterError


@dataclass(frozen=True)
class Limit:
    """One limit of `ulimit`, with the values that a cluster needs and prefers.

    ``least``: a cluster needs this much. ``wanted``: set if the hard limit allows it; None: unlimited.
    """

    which: int
    option: str
    what: str
    least: int
    wanted: int | None = None


#: Enough for a cluster, measured by `benchmarks/surroundings.py`. Java reserves more address space than it uses.
LIMITS = (
    Limit(resource.RLIMIT_NOFILE, "-n", "open files", 512, 1 << 16),
    Limit(resource.RLIMIT_NPROC, "-u", "processes", 512, 1 << 15),
    Limit(resource.RLIMIT_FSIZE, "-f", "bytes of a file", 1 << 28),
    Limit(resource.RLIMIT_AS, "-v", "bytes of address space", 4 << 30),
    Limit(resource.RLIMIT_DATA, "-d", "bytes of data", 2 << 30),
    Limit(resource.RLIMIT_STACK, "-s", "bytes of stack", 1 << 20, 8 << 20),
    Limit(resource.RLIMIT_CPU, "-t", "seconds of processor time", 3600),
)


TOO_MANY = "The servers' user has as many processes as `ulimit -u` allows, in all clusters together. Raise the limit."


def raise_limits() -> None:
    """Raise this process's soft limits as far as the hard limits allow. Child processes inherit them."""
    for limit in LIMITS:
        soft, hard = map(_number, resource.getrlimit(limit.which))
        wanted = _number(limit.wanted)
        for most in (max(wanted, hard), hard):  # root may raise the hard limit, too
            with suppress(ValueError, OSError):
                if soft < wanted:
                    resource.setrlimit(limit.which, (_limit(min(wanted, most)), _limit(most)))
                break


def check_limits() -> None:
    """Raise `ClusterError` if a limit is too low for a cluster; it says how to raise the limit."""
    for limit in LIMITS:
        soft, _ = resource.getrlimit(limit.which)
        if _number(soft) < limit.least:
            raise ClusterError(
                f"this shell allows a process {soft} {limit.what} (`ulimit {limit.option}`), "
                f"a cluster needs {limit.least}",
                f"Start a new shell without that limit. `ulimit -H {limit.option}` shows the highest possible value. "
                "It is set in /etc/security/limits.conf, or by the service that started the shell.",
            )


def _number(limit: int | None) -> float:
    """A resource limit as a comparable number, with infinity for no limit."""
    return float("inf") if limit is None or limit == resource.RLIM_INFINITY else limit


def _limit(number: float) -> int:
    """The number as ``setrlimit`` takes it, with ``RLIM_INFINITY`` for infinity."""
    return resource.RLIM_INFINITY if number == float("inf") else int(number)
