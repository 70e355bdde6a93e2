"""Remedies for the failures that the operating system or a server reports, such as a full disk."""

from pghc.host.resource_limits import TOO_MANY

#: How systems and servers word the cause of a failure, and what to do about it.
REMEDIES = {
    "could not create shared memory segment": "Each Postgres server takes a segment of shared memory, and this machine "
    "has none left (macOS has 32). Stop another cluster, or raise `kern.sysv.shmmni` (on Linux `kernel.shmmni`).",
    "was initialized by PostgreSQL version": "Another version of Postgres has written this data. Install that "
    "version, or choose another --dir.",
    'postgresql.auto.conf" contains errors': "Remove the setting that `alter system` has written to that file.",
    "No locks available": "This file system has no locks. Choose a --dir on a local disk.",
    "No space left on device": "The disk is full. Free some space, or choose another --dir.",
    "Disk quota exceeded": "Your disk quota is used up. Free some space, or choose another --dir.",
    "Read-only file system": "Choose a --dir on a disk that can be written to.",
    "Permission denied": "Choose a --dir that you can write to.",
    "Too many open files": "Raise `ulimit -n`.",
    "Resource temporarily unavailable": TOO_MANY,
    "Cannot allocate memory": "A cluster needs 500 MB of memory. End other programs, or raise the container's limit.",
}


def remedy(text: str) -> str:
    """What to do about the cause that an error or the end of a log names; empty for an unknown cause."""
    return next((remedy for cause, remedy in REMEDIES.items() if cause in text), "")
