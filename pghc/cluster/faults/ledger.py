"""The faults that are open on a cluster, as all programs of this user see them.

Each cluster has a folder in the cache. It has a record for each open block of `Faults`, a lock file for each server and
link, and a journal. Faults must also work when the cache cannot be written. Their records
then stay in memory, where only this program sees them.
"""

import fcntl
import json
import os
import shutil
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import asdict, dataclass, field
from hashlib import sha256
from pathlib import Path
from typing import Literal, NamedTuple
from uuid import uuid4

from pghc.cluster.embedded.backend import Embedded
from pghc.cluster.faults.actions import ACTIONS
from pghc.cluster.interface import Backend
from pghc.cluster.kubernetes.kind import Kind
from pghc.cluster.links import LinkStatus
from pghc.errors import ClusterError
from pghc.host import directories
from pghc.host.ownership import flock_within
from pghc.host.whole_files import write_whole

#: The kind of a block's owner. A notebook is told if its fault is healed early. A command's fault stays if its process
#: is killed.
Opener = Literal["notebook", "program", "command"]

#: This kind of fault is not in `ACTIONS`. Its servers are the databases of its region.
SPLIT = "split brain"

#: How long another block may take to change a server. The slowest change rebuilds a region.
LOCK_SECONDS = 600.0
#: How long the folder of a cluster without new faults is kept.
KEPT_SECONDS = 30 * 24 * 3600


@dataclass
class OpenFault:
    """One open block. ``kind`` and ``targets``: the action and its first arguments, as in `ACTIONS`.

    ``servers``: the servers that it hits. ``before``: its links as they were before the first overlapping fault.
    """

    kind: str
    targets: Sequence[str]
    opener: Opener
    servers: Sequence[str] = ()
    delay_ms: float | None = None
    jitter_ms: float = 0
    seed: int = 0
    before: Sequence[LinkStatus] = ()
    began: float = 0.0
    pid: int = field(default_factory=os.getpid)
    name: str = field(default_factory=lambda: f"fault-{uuid4().hex}")

    @property
    def place(self) -> str:
        """The server, region or link in words."""
        if self.servers:
            return self.targets[0]
        source, target = self.targets
        return f"between {source} and {target}" if ACTIONS[self.kind].both_ways else f"from {source} to {target}"

    def __str__(self) -> str:
        return f"{self.kind} {self.place}"


class JournalEntry(NamedTuple):
    """A fault has begun, or a process heals the whole cluster. Then ``fault`` is empty."""

    pid: int
    fault: str = ""
    servers: Sequence[str] = ()


#: By cluster and name, the records that are not in a file.
_in_memory: dict[object, dict[str, OpenFault]] = {}
#: By cluster and by server or link.
_thread_locks: dict[tuple[object, str], threading.Lock] = {}


def address_of(backend: Backend) -> tuple[str, str] | None:
    """The two words by which another process finds this cluster. None unless it is an embedded or a kind cluster."""
    if isinstance(backend, Embedded):
        return "embedded", os.path.realpath(backend.directory)
    return ("kind", backend.cluster) if isinstance(backend, Kind) else None


def backend_at(name: str, place: str) -> Backend:
    """The cluster with this `address_of`."""
    return Embedded(place) if name == "embedded" else Kind(place)


class Ledger:
    """The records, locks and journal of one cluster."""

    def __init__(self, backend: Backend) -> None:
        address = address_of(backend)
        self._cluster = address or id(backend)
        self._unwritten = _in_memory.setdefault(self._cluster, {})
        self._folder: Path | None = None
        if address:
            self._folder = directories.cache() / "open-faults" / sha256(repr(address).encode()).hexdigest()[:16]

    # Records

    def faults(self) -> list[OpenFault]:
        """The open faults, the oldest first."""
        found = list(self._unwritten.values())
        with suppress(OSError):
            for file in self._made_folder().glob("fault-*.json"):
                with suppress(OSError, ValueError, TypeError, KeyError):  # its block has just ended, or it is damaged
                    fields = json.loads(file.read_text(encoding="utf-8"))
                    fields["before"] = [LinkStatus(**link) for link in fields["before"]]
                    found.append(OpenFault(**fields))
        return sorted(found, key=lambda fault: fault.began)

    def add(self, fault: OpenFault) -> None:
        fault.began = time.time()
        try:
            write_whole(self._made_folder() / f"{fault.name}.json", json.dumps(asdict(fault)).encode(), 0o600)
        except OSError:
            self._unwritten[fault.name] = fault
        self.note(JournalEntry(fault.pid, str(fault), fault.servers))

    def has(self, fault: OpenFault) -> bool:
        return any(other.name == fault.name for other in self.faults())

    def remove(self, fault: OpenFault) -> None:
        self._unwritten.pop(fault.name, None)
        with suppress(OSError):
            (self._made_folder() / f"{fault.name}.json").unlink()

    # The journal

    def note(self, entry: JournalEntry) -> None:
        with suppress(OSError), open(self._made_folder() / "journal", "a", encoding="utf-8") as journal:
            journal.write(json.dumps(entry) + "\n")

    def journal_end(self) -> int:
        """The position of the next entry."""
        with suppress(OSError):
            return (self._made_folder() / "journal").stat().st_size
        return 0

    def entries_since(self, position: int) -> list[JournalEntry]:
        entries = []
        with suppress(OSError), open(self._made_folder() / "journal", "rb") as journal:
            journal.seek(position)
            for line in journal:
                with suppress(ValueError, TypeError):  # a full disk has cut it short
                    entries.append(JournalEntry(*json.loads(line)))
        return entries

    # Locks

    @contextmanager
    def locked(self, fault: OpenFault) -> Iterator[None]:
        """Keep other blocks from changing the servers or links of ``fault``. Raises `ClusterError`."""
        places = sorted(fault.servers) or ["+".join(sorted(fault.targets))]
        with ExitStack() as stack:
            for place in places:
                if not self._lock(place, stack):
                    what = f"another fault has been changing {place} for {LOCK_SECONDS:g} s, so nothing was changed"
                    raise ClusterError(what, "Restart the kernel that runs it. Then run `pghc up`.")
            yield

    def _lock(self, place: str, stack: ExitStack) -> bool:
        """Lock a server or link until ``stack`` closes. False after `LOCK_SECONDS`."""
        of_threads = _thread_locks.setdefault((self._cluster, place), threading.Lock())
        if not of_threads.acquire(timeout=LOCK_SECONDS):
            return False
        stack.callback(of_threads.release)
        with suppress(OSError):  # only the threads of this program take turns
            file = stack.enter_context(open(self._made_folder() / f"{place}.lock", "a"))  # noqa: SIM115 (the stack closes it)
            if not flock_within(LOCK_SECONDS, file):
                return False
            stack.callback(fcntl.flock, file, fcntl.LOCK_UN)  # a forked child may keep the file open
        return True

    def _made_folder(self) -> Path:
        """The cluster's folder, which this creates if necessary. Raises `OSError` if there can be none."""
        if self._folder is None:
            raise FileNotFoundError
        if not self._folder.exists():
            self._folder.mkdir(parents=True, exist_ok=True)
            _delete_old_folders(self._folder.parent)
        return self._folder


def _delete_old_folders(parent: Path) -> None:
    for folder in parent.iterdir():
        with suppress(OSError):
            if time.time() - folder.stat().st_mtime > KEPT_SECONDS:
                shutil.rmtree(folder)
