"""The actions of the buttons, and the commands and Python code that do the same."""

import threading
import tomllib
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from importlib.resources import files
from itertools import count
from pathlib import Path
from typing import Any, NamedTuple

from pghc.app.writers.choosing import NAMES
from pghc.cluster.connections import is_unanswered
from pghc.cluster.faults.actions import ACTIONS, act
from pghc.cluster.interface import Backend, Breakable, loss_notes
from pghc.cluster.lost_data import LostForGood
from pghc.cluster.repair import repair
from pghc.errors import BadInput, PghcError
from pghc.host import Progress
from pghc.lab.live.commands_elsewhere import for_any_terminal
from pghc.lab.live.events import Stream, make
from pghc.lab.live.observer import Observer
from pghc.lab.live.own_runs import OwnRuns

#: Limits: seconds of a run, clients per region, milliseconds of a link's delay.
MOST_SECONDS, MOST_CLIENTS, MOST_DELAY = 600, 20, 2_000


class Saying(NamedTuple):
    """The command and the Python code that do what a button does. Names in braces are arguments of the order."""

    command: str
    python: str


def _fault_saying(name: str) -> Saying:
    """Templates of the shell command and the Python code that inject this fault."""
    fields = [f"{{{parameter}}}" for parameter in ACTIONS[name].parameters]
    arguments = ", ".join(each if each.endswith("_ms}") else f'"{each}"' for each in fields)
    return Saying(f"pghc fault {name} {' '.join(fields)} --seconds 60", f"with lab.faults.{name}({arguments}): ...")


SAYINGS = {name: _fault_saying(name) for name in ACTIONS} | {
    "run": Saying(
        "pghc run --writer {writer} --clients {clients} --seconds {seconds}",
        'lab.run("{writer}", clients={clients}, seconds={seconds})',
    ),
    "stop": Saying("Ctrl-C", "interrupt the kernel"),
    **dict.fromkeys(("open", "mend"), Saying("Ctrl-C, or wait until the seconds are over", "leave the with block")),
    "start": Saying("pghc up", 'lab.backend.start("{node}")'),
    "heal": Saying("pghc up", "lab.repair()"),
    "afresh": Saying("pghc up --afresh", "Lab.attach(afresh=True)"),
    "resume": Saying("Ctrl-C, or wait until the seconds are over", 'lab.backend.resume("{node}")'),
    "lose": Saying("pghc fault lose {name}", 'with lab.faults.lose("{name}"): ...'),
    "promote": Saying("pghc promote {region} --to {node}", 'lab.replacing.promote("{region}", "{node}")'),
    "rebuild": Saying("pghc rebuild {name}", 'lab.replacing.rebuild("{name}")'),
}


def hello(backend: Backend) -> dict[str, Any]:
    """What a view needs before the first event: the regions, and the possible actions."""
    return {
        "topology": backend.topology.to_dict(),
        "coasts": coasts(),
        "servers": [[node.name, node.region, node.role] for node in backend.topology.nodes if node.role != "api"],
        "breakable": isinstance(backend, Breakable),
        "afresh": backend.can_start_afresh,
        "writers": list(NAMES),
        "sayings": {
            name: [_portable_command(saying.command, backend), saying.python] for name, saying in SAYINGS.items()
        },
        "limits": {"seconds": MOST_SECONDS, "clients": MOST_CLIENTS, "delay": MOST_DELAY},
    }


def _portable_command(command: str, backend: Backend) -> str:
    """Add the program's path and the cluster's options to a ``pghc`` command. Other commands stay unchanged."""
    return for_any_terminal(command, backend) if command.startswith("pghc ") else command


def coasts() -> list[list[float]]:
    """Outlines of the continents, as alternating longitudes and latitudes."""
    return list(tomllib.loads(files("pghc").joinpath("coastlines.toml").read_text()).values())


class Control:
    """Carries out orders on the cluster. Results appear in ``stream``, and ``observer`` looks at the cluster again."""

    def __init__(self, backend: Backend, stream: Stream, observer: Observer) -> None:
        self._backend, self._stream, self.observer = backend, stream, observer
        self._pool = ThreadPoolExecutor(4, "live")
        self._links = ThreadPoolExecutor(1, "live links")  # one thread, so that the last order wins
        self._lock = threading.Lock()
        self._runs = OwnRuns(backend, stream, observer)
        self._open: list[tuple[str, Mapping[str, Any]]] = []  # the orders for servers that have not ended
        self._ids = count(1)
        self.think_seconds = 0.0  # of the clients of later runs
        self._orders: dict[str, tuple[Callable[..., object], tuple[str, ...]]] = {  # each with its parameters
            "run": (self._run, ("writer", "clients", "seconds")),
            "stop": (self._runs.stop, ()),
            "heal": (self._heal, ("progress",)),
            "afresh": (self._start_afresh, ("progress",)),
            **{name: (partial(act, backend, name), action.parameters) for name, action in ACTIONS.items()},
        }

    def close(self) -> None:
        """End a run that was started here."""
        self._runs.close()
        for pool in (self._pool, self._links):
            pool.shutdown(wait=False, cancel_futures=True)

    @property
    def history(self) -> Path | None:
        """The history of the last run, if its chain is still the current one."""
        return self._runs.history

    def do(self, order: Mapping[str, Any]) -> None:
        """Start an order such as ``{"do": "kill", "node": "eu-west-primary"}``. Raises `BadInput`.

        An order that is already being carried out is ignored, because it comes from a second click or a second tab.
        """
        if not isinstance(order, Mapping):
            raise BadInput("the order is not a JSON object", 'Send one such as {"do": "stop"}.')
        name = order.get("do")
        if not isinstance(name, str) or name not in self._orders:
            raise BadInput(f"there is no order {name!r}", f"Orders are {', '.join(self._orders)}.")
        given = {key: self._check_argument(key, value) for key, value in order.items() if key != "do"}
        if other := {*given} ^ {*self._orders[name][1]} - {"progress"}:
            raise BadInput(f"the order {name} has missing or unknown arguments: {', '.join(sorted(other))}")
        if self._admit(name, given):
            pool = self._links if "source" in given else self._pool
            pool.submit(self._execute_order, name, SAYINGS[name].python.format_map(given), given)

    def _admit(self, name: str, given: Mapping[str, Any]) -> bool:
        """Note that this order begins. Returns False if the same one has begun and not ended."""
        if name == "run":
            return self._runs.reserve(given["writer"])
        if name == "stop" or "source" in given:  # repeating these changes nothing, and the last one must win
            return True
        with self._lock:
            if (name, given) in self._open:
                return False
            self._open.append((name, given))
            return True

    def _check_argument(self, key: str, value: object) -> Any:
        topology = self._backend.topology
        if key in ("source", "target", "region") and isinstance(value, str):
            return topology.region(value).name
        if key == "name" and value in topology.names:
            return value
        if key in ("node", "name") and isinstance(value, str):
            return topology.node(value).name
        if key == "writer" and value in NAMES:
            return value
        limits = {"clients": (1, MOST_CLIENTS), "seconds": (1, MOST_SECONDS)}
        limits |= dict.fromkeys(("delay_ms", "jitter_ms"), (0, MOST_DELAY))
        if key in limits and isinstance(value, int) and limits[key][0] <= value <= limits[key][1]:
            return value
        raise BadInput(f"{key} cannot be {value!r}")

    def _execute_order(self, name: str, said: str, given: Mapping[str, Any]) -> None:
        number = next(self._ids)

        def progress(step: str) -> None:
            self._stream.put(make("doing", id=number, name=name, given=given, step=step))
            self.observer.look()

        progress("")
        does, parameters = self._orders[name]
        error = None
        notes = []
        try:
            does(*(progress if each == "progress" else given[each] for each in parameters))
            if name not in ("run", "stop"):  # the page's log does not show these
                notes = loss_notes(self._backend)
        except PghcError as trouble:
            error = self._for_the_page(name, trouble)
        except Exception as trouble:
            error = f"unexpected {type(trouble).__name__}: {trouble}"
        with self._lock, suppress(ValueError):  # first, because the event may lead to the same order again
            self._open.remove((name, given))
        self._stream.put(make("did", id=number, name=name, given=given, python=said, error=error, notes=notes))
        self.observer.look()

    def _for_the_page(self, name: str, trouble: PghcError) -> str:
        """The error's sentences, with a button as the remedy where the page has one."""
        if isinstance(trouble, LostForGood) and self._backend.can_start_afresh:
            return f'{trouble.what}. Press "Start afresh".'
        if is_unanswered(trouble):
            return f"{trouble.node} does not answer. Look at its state on the map, repair it, and try again."
        if name in ("promote", "rebuild") and not isinstance(trouble, BadInput):
            return f'{trouble.what}. Press "Repair all".'
        return str(trouble)

    def _run(self, _writer: str, clients: int, seconds: int) -> None:
        self._runs.run(clients, seconds, self.think_seconds)

    def _heal(self, progress: Progress) -> None:
        """Repair all servers and links. Raises `LostForGood`."""
        if isinstance(self._backend, Breakable):  # after the orders for links that were given before
            self._links.submit(self._backend.heal_links).result()
        repair(self._backend, progress)

    def _start_afresh(self, progress: Progress) -> None:
        self._runs.end()
        repair(self._backend, progress, afresh=True)
        self.observer.follow_restart()
