"""The faults that a process of clients inflicts on itself: it dies, pauses, or loses ZooKeeper's replies."""

import ctypes
import threading
import time
from collections.abc import Mapping
from dataclasses import dataclass

from pghc.app.zookeeper.client import Client, open_clients
from pghc.host.channel import end_process
from pghc.host.concurrency import polls
from pghc.topology import View

#: For new ZooKeeper sessions, after a pause that was longer than the old ones.
RENEWAL_SECONDS = 5.0


@dataclass(frozen=True)
class Kill:
    """The order to kill the clients' process. See `Crew.kill`."""

    step: str


@dataclass(frozen=True)
class LoseReplies:
    """The order to break the clients' connections to ZooKeeper. See `Crew.lose_replies`."""

    step: str


@dataclass(frozen=True)
class Pause:
    """The order to pause all threads of the clients' process. See `Crew.pause`."""

    step: str
    seconds: float
    behind_seconds: float


#: Each happens once, after the writer's next step of that name. Without a step it happens at once.
Fault = Kill | LoseReplies | Pause


class ClientFaults:
    """Keeps each fault until its step."""

    def __init__(self, view: View) -> None:
        self._view = view
        self._waiting: list[Fault] = []
        self._lock = threading.Lock()

    def add(self, fault: Fault) -> None:
        match fault:
            case Kill(step=""):
                end_process()
            case LoseReplies(step=""):
                _hang_up()
            case Pause(step=""):
                stop_all_threads(fault.seconds)
            case _:
                with self._lock:
                    self._waiting.append(fault)

    def step(self, name: str) -> None:
        """Trigger the next fault that waits for this step, which the writer has just done in the calling thread."""
        match self._take(name):
            case Kill():
                end_process()
            case LoseReplies():
                threading.Timer(_seconds_on_its_way(self._view), _hang_up).start()
            case Pause() as pause:
                _pause(pause)

    def _take(self, step: str) -> Fault | None:
        """Remove and return the first fault that waits for this step, or None."""
        with self._lock:
            fault = next((each for each in self._waiting if each.step == step), None)
            if fault:
                self._waiting.remove(fault)
            return fault


def stop_all_threads(seconds: float) -> None:
    """Stop all threads of this process for ``seconds``, like a pause of its machine.

    This calls a C function without releasing the interpreter's lock. Unlike SIGSTOP, the pause always ends.
    """
    ctypes.PyDLL(None).poll(None, 0, int(1000 * seconds))


def await_renewal(sessions: Mapping[Client, object], timeout: float) -> None:
    """Wait until each client has a new session, at most ``timeout`` seconds."""
    for _ in polls(timeout):
        if all(client.connected and client.client_id != session for client, session in sessions.items()):
            break


def _pause(pause: Pause) -> None:
    """Pause the process. Then pause this thread alone until some time after the others have new sessions."""
    sessions = {client: client.client_id for client in open_clients()}
    stop_all_threads(pause.seconds)
    if pause.behind_seconds:
        await_renewal(sessions, RENEWAL_SECONDS)
        time.sleep(pause.behind_seconds)


def _seconds_on_its_way(view: View) -> float:
    """The time after which ZooKeeper has received a request, but has no quorum for it yet."""
    others = [name for name in view.topology.names if name != view.region]
    nearest_ms = min((view.topology.delay_ms(view.region, other) for other in others), default=0.0)
    return max(nearest_ms / 1000, 0.01)


def _hang_up() -> None:
    """Shut the TCP connection of every open ZooKeeper client in this process."""
    for client in open_clients():
        client.hang_up()
