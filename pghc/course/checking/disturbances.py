"""Notices what disturbs a check from outside: another notebook, a server that fails, or the computer's sleep.

Only evidence counts that does not come from the answer. Its errors and its delays prove nothing.
"""

import os
import threading
from collections.abc import Iterable
from contextlib import suppress
from time import process_time, time
from typing import Any, NamedTuple

from pghc.cluster.embedded.backend import Embedded
from pghc.cluster.embedded.supervisor_client import SupervisorClient
from pghc.cluster.faults.ledger import JournalEntry, Ledger, address_of
from pghc.cluster.faults.ownership import end_orphans
from pghc.cluster.interface import Backend
from pghc.errors import NotRunning, PghcError
from pghc.lab.lab import Lab
from pghc.lab.notebook.short_errors import FULL_REFUSAL, FULL_REMEDY
from pghc.lab.notebook.time_limits import is_debugging

#: A shorter standstill exceeds no time limit of a check.
STANDSTILL_SECONDS = 5.0
_TICK_SECONDS = 0.25

_REPEAT = "Run the check again."
_WAIT = "Wait until that has finished, and run the check again."
_REPAIR = "Run the lesson's first cell, and then the check again."


class Disturbance(NamedTuple):
    """A reason to distrust a result. ``what`` completes "because ...". ``may_help``: it can let a wrong answer pass."""

    what: str
    remedy: str
    may_help: bool = False


class Surroundings:
    """Watches the computer, and the cluster among a check's ``arguments``, from now until `stop`."""

    def __init__(self, arguments: Iterable[object]) -> None:
        backend = _cluster_among(arguments)
        self._cluster = _ClusterWatch(backend) if backend else None
        self._clock = _ClockWatch()

    def stop(self) -> None:
        self._clock.stop()

    def disturbance(self, *, is_green: bool, has_server_failed: bool) -> Disturbance | None:
        """The reason to distrust the check's result, if any. ``has_server_failed``: it ended with a server's error."""
        found = self._cluster.of_other_programs() if self._cluster else None
        if is_green:
            return found if found and found.may_help else None
        if found:
            return found
        if self._clock.standstill:
            what = f"this computer was asleep or frozen for {self._clock.standstill:.0f} s"
            return Disturbance(what, _REPEAT)
        return self._cluster.of_servers(has_server_failed) if self._cluster else None


def _cluster_among(arguments: Iterable[object]) -> Backend | None:
    for argument in arguments:
        backend: Any = argument.backend if isinstance(argument, Lab) else argument
        if address_of(backend):
            return backend  # type: ignore[no-any-return]  # only a backend has an address
    return None


class _ClockWatch:
    """A thread that notices when the wall clock jumps. ``standstill``: the longest jump in seconds, or 0."""

    def __init__(self) -> None:
        self.standstill = 0.0
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._watch, args=(time(), process_time()), name="clock", daemon=True)
        vars(self._thread)["pydev_do_not_trace"] = True  # it keeps running at a breakpoint of JupyterLab's debugger
        self._thread.start()

    def stop(self) -> None:
        self._stopped.set()
        self._thread.join(STANDSTILL_SECONDS)

    def _watch(self, wall: float, processor: float) -> None:
        is_last = False
        while not is_last:
            is_last = self._stopped.wait(_TICK_SECONDS)
            gap, used = time() - wall, process_time() - processor
            wall, processor = wall + gap, processor + used
            # An answer that computes inside one call of C code also stops this thread, but it uses the processor
            if gap > STANDSTILL_SECONDS and used < gap / 20 and not is_debugging():
                self.standstill = max(self.standstill, gap)


class _ClusterWatch:
    """Compares a cluster with its state at the beginning of a check."""

    def __init__(self, backend: Backend) -> None:
        end_orphans(backend)
        self._backend = backend
        self._ledger = Ledger(backend)
        self._position = self._ledger.journal_end()
        self._open = [JournalEntry(fault.pid, str(fault)) for fault in self._ledger.faults()]
        self._processes: dict[str, int | None] = {}
        self._broken = ""
        with suppress(PghcError):  # the check itself reports that
            self._processes = self._process_ids()
            self._broken = self._broken_part()

    def of_other_programs(self) -> Disturbance | None:
        entries = [*self._open, *self._ledger.entries_since(self._position)]
        of_others = [entry for entry in entries if entry.pid != os.getpid()]
        if any(not entry.fault for entry in of_others):  # it ends the check's own faults and prepared transactions
            return Disturbance("the first cell of another notebook has reset the cluster", _WAIT, may_help=True)
        if of_others:
            return Disturbance(f"another notebook or command had a fault open ({of_others[0].fault})", _WAIT)
        return None

    def of_servers(self, has_server_failed: bool) -> Disturbance | None:
        try:
            what = self._broken or self._broken_part() or self._restarted_server()
            if has_server_failed and not what:
                return self._silent_server()
        except NotRunning:
            what = "the cluster does not run"
        except PghcError:
            what = "the cluster does not answer"
        return Disturbance(what, _REPAIR) if what else None

    def _servers(self) -> list[dict[str, Any]]:
        """What the supervisor knows of the servers that checks use. Kubernetes takes seconds to say the same."""
        if not isinstance(self._backend, Embedded):
            return []
        topology = self._backend.topology
        servers = SupervisorClient(self._backend.directory).ask("nodes")
        return [server for server in servers if topology.node(server["name"]).role != "api"]

    def _process_ids(self) -> dict[str, int | None]:
        return {server["name"]: server["pid"] for server in self._servers()}

    def _broken_part(self) -> str:
        """A server or link that does not work now, in words. A lesson may leave a database without its data."""
        for server in self._servers():
            may_be_lost = self._backend.topology.node(server["name"]).role != "zookeeper"
            if server["state"] != "running" and not (server["lack"] and may_be_lost):
                return f"the server {server['name']} was {server['state']}"
        if isinstance(self._backend, Embedded):
            for link in self._backend.links():
                if link.is_impaired:
                    state = "slow" if link.state == "open" else link.state
                    return f"the link from {link.source} to {link.target} was {state}"
        return ""

    def _restarted_server(self) -> str:
        """A server whose process has changed. Empty if the check has had faults of servers, whose repair does that."""
        if any(entry.servers for entry in self._ledger.entries_since(self._position)):
            return ""
        for name, pid in self._process_ids().items():
            if self._processes.get(name, pid) != pid:
                return f"the server {name} has failed meanwhile"
        return ""

    def _silent_server(self) -> Disturbance | None:
        """A server that does not answer, unless it is a database that a lesson has left without its data."""
        for node in self._backend.status().nodes:
            if node.role == "api" or node.accessible or (node.lack and node.role != "zookeeper"):
                continue
            if FULL_REFUSAL.search(node.detail):
                return Disturbance(f"the server {node.name} has too many open connections", FULL_REMEDY)
            return Disturbance(f"the server {node.name} does not answer", _REPAIR)
        return None
