"""The process of one server, started with ``python -m``. It calls the lesson's class, one event at a time.

Its parent sends a `ServerJob`, and then orders: ("message", sender, text), ("alarm",) and ("report",). It sends back
("message", receiver, text), ("role", time, role, term), ("report", state) and ("error", text). It opens no port.
"""

import json
import pickle
import shutil
import sys
import threading
import time
import traceback
from collections.abc import Iterator
from pathlib import Path
from queue import Empty, SimpleQueue
from typing import Any, NamedTuple

from pghc.course.raft.devices import Clock, FileDisk, MemoryDisk
from pghc.course.raft.state import Layout, Log, StateReader, layout_of_new
from pghc.host.channel import Channel, end_process, to_parent


class Code(NamedTuple):
    """The reader's class and rules. ``folders``: those of the reader's files, from which a method may import."""

    pickled: bytes
    folders: list[str]


class ServerJob(NamedTuple):
    """The arguments with which a process starts its server. ``folder``: the disks of all three servers."""

    name: str
    others: list[str]
    folder: Path
    code: Code


def main() -> None:
    channel = to_parent()
    messages = channel.messages()
    job = ServerJob(*next(messages))
    orders: SimpleQueue[tuple[Any, ...]] = SimpleQueue()
    # In a thread of its own, so that the process also ends with its parent while a rule loops
    listener = threading.Thread(target=_listen, args=(messages, orders, job.folder))
    listener.start()
    try:
        _serve(job, channel, orders)
    except Exception as error:
        place = traceback.extract_tb(error.__traceback__)[-1]
        channel.send(("error", f"raised {type(error).__name__}: {error}, in {place.name}, line {place.lineno}"))
    listener.join()


def _listen(messages: Iterator[Any], orders: SimpleQueue[tuple[Any, ...]], folder: Path) -> None:
    """Queue the parent's orders. When the channel closes, remove the data folder and end this process."""
    for order in messages:
        orders.put(order)
    shutil.rmtree(folder, ignore_errors=True)  # the parent was killed, and cannot do it
    end_process()


def _serve(job: ServerJob, channel: Channel, orders: SimpleQueue[tuple[Any, ...]]) -> None:
    """Create the server and run its event loop, which handles alarms, messages and requests for a report."""

    def network(receiver: str, message: object) -> None:
        channel.send(("message", receiver, json.dumps(message)))

    sys.path += job.code.folders
    kind, rules = pickle.loads(job.code.pickled)  # noqa: S301 (from the parent process, through a pipe)
    file = job.folder / f"{job.name}.json"
    if rules is None:
        clock = Clock(time.monotonic)
        layout = layout_of_new(kind(job.name, job.others, lambda *_: None, MemoryDisk(), clock))
        server = kind(job.name, job.others, network, FileDisk(file), clock)
    else:
        layout = Layout()
        server = kind(job.name, job.others, network, file, rules)
    reader = StateReader(layout, [job.name, *job.others], is_request=bool)  # only the parent knows all request ids
    committed: Log = ()
    role_and_term = None
    call_began = time.monotonic()
    while True:
        state = reader.read(job.name, server)
        if state.unreadable:
            channel.send(("error", f"cannot be read: {state.unreadable}"))
            return
        if (state.role, state.term) != role_and_term:
            role_and_term = (state.role, state.term)
            channel.send(("role", call_began, *role_and_term))  # so the call's messages belong to the new role
        if state.role == "leader":
            committed = state.log[: state.commit]
        try:
            order = orders.get(timeout=max(server.alarm - time.monotonic(), 0))
        except Empty:
            order = ("alarm",)
        call_began = time.monotonic()
        match order:
            case ("alarm",):
                server.on_alarm()
            case ("message", sender, text):
                server.on_message(sender, **json.loads(text))
            case ("report",):
                channel.send(("report", (state.role, state.term, state.log, committed, state.dropped)))


if __name__ == "__main__":
    main()
