"""A fault lasts as long as its block, and no longer than its process.

While a block is open, a guard waits for the end of its process. It then runs this module, which ends the fault. If the
guard was killed too, the next program that uses the cluster's faults does so.
"""

import os
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace

import psutil

from pghc.cluster.faults import overlap
from pghc.cluster.faults.ledger import JournalEntry, Ledger, OpenFault, address_of, backend_at
from pghc.cluster.interface import Backend
from pghc.errors import PghcError
from pghc.host import environments, ownership
from pghc.host.ownership import Guard

#: Seconds for retries when a lost server is replaced.
PERSIST = 40.0

#: The names of this program's faults that it has healed itself before their end.
_healed_here: set[str] = set()


@contextmanager
def in_force(
    backend: Backend, fault: OpenFault, on_healed: Callable[[OpenFault], None], retry_seconds: float
) -> Iterator[None]:
    """Keep ``fault`` in effect during the block. ``on_healed`` is called if another program has healed it early."""
    ledger = Ledger(backend)

    def end() -> None:
        end_orphans(backend)
        with ledger.locked(fault):
            if not ledger.has(fault):
                fault.before = [replace(x, delay_ms=x.nominal_ms, state="open", jitter_ms=0) for x in fault.before]
                if fault.name not in _healed_here:
                    on_healed(fault)
            _end(backend, ledger, fault, retry_seconds)

    end_orphans(backend)
    with ExitStack() as stack:
        guard = _tie_to_process(backend, fault, stack)
        stack.callback(_let_go, ledger, fault, guard)
        with ledger.locked(fault):
            _forget_healed_by_hand(backend, ledger, fault)
            others = ledger.faults()
            fault.before = overlap.links_before(backend, fault, others)
            ledger.add(fault)
            stack.callback(end)  # also if it begins only in part
            overlap.begin(backend, fault, others)
        yield


def end_orphans(backend: Backend, also: str = "") -> None:
    """End the faults whose process has ended, and the one of the name ``also``. Waits if a guard is doing so."""
    ledger = Ledger(backend)
    for fault in ledger.faults():
        if fault.name == also or _is_orphan(fault):
            with suppress(PghcError), ledger.locked(fault):  # the cluster has stopped, or needs `pghc up`
                if fault.opener == "command":
                    ledger.remove(fault)
                elif ledger.has(fault):
                    _end(backend, ledger, fault, PERSIST)
            ownership.forget(fault.name)


def announce_healing(backend: Backend) -> None:
    """Note in the journal that this program heals the whole cluster, and let the guards finish first."""
    Ledger(backend).note(JournalEntry(os.getpid()))
    end_orphans(backend)


def forget_healed(backend: Backend) -> list[OpenFault]:
    """Delete all records, after this program has healed the cluster. Returns those of other programs that still run."""
    ledger = Ledger(backend)
    ledger.note(JournalEntry(os.getpid()))
    of_others = []
    for fault in ledger.faults():
        if _is_orphan(fault):
            ownership.forget(fault.name)
        elif fault.pid == os.getpid():
            _healed_here.add(fault.name)
        else:
            of_others.append(fault)
        ledger.remove(fault)
    return of_others


def _end(backend: Backend, ledger: Ledger, fault: OpenFault, retry_seconds: float) -> None:
    """End a fault whose lock is held. If the process dies or is interrupted, the record stays for the guard."""
    others = [other for other in ledger.faults() if other.name != fault.name]
    try:
        overlap.end(backend, fault, others, retry_seconds)
    except Exception:
        ledger.remove(fault)
        raise
    ledger.remove(fault)


def _let_go(ledger: Ledger, fault: OpenFault, guard: Guard | None) -> None:
    """After a block, dismiss its guard. If an interrupt has cut the repair short, the guard completes it."""
    if guard is None:
        ledger.remove(fault)
    elif ledger.has(fault):
        guard.trigger()
    else:
        guard.dismiss()


def _forget_healed_by_hand(backend: Backend, ledger: Ledger, new: OpenFault) -> None:
    """Delete the records that `pghc up` or a button has made obsolete. Or the end of ``new`` would revive them."""
    for healed in overlap.without_effect(backend, new, ledger.faults()):
        if healed.pid == os.getpid():
            _healed_here.add(healed.name)
        ledger.remove(healed)


def _is_orphan(fault: OpenFault) -> bool:
    owner = ownership.owner_of(fault.name)
    return owner is ownership.ClaimOwner.ENDED or (
        owner is ownership.ClaimOwner.UNKNOWN and not psutil.pid_exists(fault.pid)
    )


def _tie_to_process(backend: Backend, fault: OpenFault, stack: ExitStack) -> Guard | None:
    """Claim the fault until ``stack`` closes, and start its guard. None unless other processes can find the cluster."""
    if address := address_of(backend):
        ownership.claim(fault.name)
        stack.callback(ownership.forget, fault.name)
        command = [sys.executable, "-m", __name__, *address, fault.name]
        environment = os.environ | environments.python_environment()
        with suppress(OSError):  # no room for a process: the fault must work nevertheless
            return Guard(command, _detached=True, _environment=environment)
    return None


if __name__ == "__main__":
    _backend_name, _place, _fault_name = sys.argv[1:]
    end_orphans(backend_at(_backend_name, _place), also=_fault_name)
