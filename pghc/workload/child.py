"""``python -m pghc.workload.child``: the process of one region's clients.

It reads its `Job` and then commands from one pipe, reports on another, and ends with the run.
"""

from __future__ import annotations

import ctypes
import gc
import json
import os
import pickle
import signal
import sys
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack, suppress
from functools import partial
from typing import BinaryIO

from pghc.errors import PghcError, Unavailable, raised
from pghc.plumbing.zookeeper import Client
from pghc.topology import View
from pghc.verify.history import Recorder
from pghc.workload.activity import Activity
from pghc.workload.clients import COUNTS, Job, RegionClients
from pghc.workload.forks import split
from pghc.writers import Base, Writer, open_writer

#: Seconds for new ZooKeeper sessions, after a pause that was longer than the old ones.
RENEWED = 5.0


def _report(reports: BinaryIO, **message: object) -> None:
    reports.write(json.dumps(message).encode() + b"\n")
    reports.flush()


def main() -> None:
    commands, reports = split()
    say = partial(_report, reports)
    sys.stdout = sys.stderr  # for a writer that prints
    job: Job = pickle.load(commands)  # noqa: S301  # from our own parent
    gc.set_threshold(100_000)  # with tens of thousands of appends in flight, each garbage collection is slow
    words: set[str] = set()
    heard = threading.Condition()
    doom: list[str] = []
    naps: dict[str, tuple[float, float]] = {}
    breaks: list[str] = []
    activity = Activity()

    def step(name: str) -> None:
        activity.step(name)
        if name in doom:
            os.kill(os.getpid(), signal.SIGKILL)
        if nap := naps.pop(name, None):
            say(word=f"paused {name}")
            _sleep(writer, *nap)
            say(word=f"over {name}")
        elif name in breaks:
            breaks.remove(name)
            threading.Timer(_on_its_way(job.view), _break_connections, (writer,)).start()

    def listen() -> None:
        for line in commands:
            word, _, argument = line.decode().strip().partition(" ")
            if word == "die":
                doom.append(argument)
            elif word == "watch":
                activity.wanted = True
            elif word == "end":
                clients.end = 0.0
            elif word == "break" and argument:
                breaks.append(argument)
            elif word == "break":
                _break_connections(writer)
            elif word == "pause":
                duration, behind, *when = argument.split(" ", 2)
                if when:
                    naps[when[0]] = float(duration), float(behind)
                else:
                    stop_all_threads(float(duration))
            with heard:
                words.add(word)
                heard.notify_all()
        os._exit(0)  # the parent has ended

    def wait_for(word: str) -> None:
        with heard:
            heard.wait_for(lambda: word in words)

    threading.Thread(target=listen, daemon=True).start()  # before the writer is opened, which may hang
    try:
        with ExitStack() as stack:
            path = job.path.format(life=job.life) if job.path else None
            recorder = stack.enter_context(Recorder(path)) if path else None
            writer = stack.enter_context(_open(job, step))
            clients = RegionClients(job, writer, recorder)
            stack.callback(clients.close)
            threading.excepthook = partial(_complain, say, clients.region)
            say(word="ready")
            wait_for("go")
            ended = threading.Event()

            def report() -> None:
                while not ended.wait(0.2):
                    say(counts=dict(clients.counts))
                    report_activity()

            def report_activity() -> None:
                if activity.wanted:
                    say(activity=activity.report(clients))

            threading.Thread(target=report, daemon=True).start()
            seconds = clients.run()
            ended.set()
            report_activity()
            if recorder:
                recorder.flush()
            counts = {name: clients.counts[name] for name in COUNTS}
            common = dict(clients.errors.most_common(20))
            result = {**counts, "seconds": seconds, "errors": common, "latencies_ms": list(clients.latencies)}
            say(word="finished", counts=counts, result=result)
            wait_for("stop")  # the writer still applies entries of other regions
    except PghcError as error:
        say(error=str(error))
    except Exception as error:  # the parent reports it
        say(error=raised(error))
    os._exit(0)  # a normal exit would wait for the thread that reads commands


def _complain(say: Callable[..., None], region: str, problem: threading.ExceptHookArgs) -> None:
    """Report the error of a writer that ended a client's thread."""
    if problem.thread and problem.thread.name.startswith(f"{region}/"):
        say(error=f"the writer raised {raised(problem.exc_value or problem.exc_type())}")
    else:
        threading.__excepthook__(problem)


def _open(job: Job, step: Callable[[str], None]) -> Writer:
    """Open the job's writer. The replacement of a killed process waits for unavailable servers."""
    deadline = time.monotonic() + 25
    while True:
        try:
            writer = open_writer(job.writer, job.view, step)
        except Unavailable:
            if job.life == 1 or time.monotonic() > deadline:
                raise
        else:
            if job.segment_size and (sequencer := getattr(writer, "sequencer", None)):
                sequencer.segment_size = job.segment_size
            if isinstance(writer, Base):  # before the time is measured
                with suppress(PghcError):
                    writer.join(job.view, writer.store.cursor().chain, 5.0)
            return writer


def stop_all_threads(seconds: float) -> None:
    """Stop all threads of this process for ``seconds``, like a pause of its machine.

    This calls a C function without releasing the interpreter's lock. Unlike SIGSTOP, the pause always ends.
    """
    ctypes.PyDLL(None).poll(None, 0, int(1000 * seconds))


def _sleep(writer: Writer, seconds: float, behind: float) -> None:
    """Pause the process. Then pause this thread alone until ``behind`` seconds after the others have new sessions."""
    sessions = {client: client.client_id for client in _clients(writer)}
    stop_all_threads(seconds)
    if behind:
        await_renewal(sessions, RENEWED)
    time.sleep(behind)


def await_renewal(sessions: Mapping[Client, object], timeout: float) -> None:
    """Wait until each client has a new session, at most ``timeout`` seconds."""
    deadline = time.monotonic() + timeout
    while time.monotonic() < deadline:
        if all(client.connected and client.client_id != session for client, session in sessions.items()):
            break
        time.sleep(0.02)


def _on_its_way(view: View) -> float:
    """Seconds after which ZooKeeper has received a request, but has no quorum for it yet."""
    others = [name for name in view.topology.names if name != view.region]
    return max(min((view.topology.delay_ms(view.region, other) for other in others), default=0.0) / 1000, 0.01)


def _break_connections(writer: Writer) -> None:
    """Close the writer's connections to ZooKeeper, so that it loses the next replies."""
    for client in _clients(writer):
        client.hang_up()


def _clients(writer: Writer) -> set[Client]:
    """The ZooKeeper clients of a writer and its parts."""
    parts: list[object] = [writer, *vars(writer).values()]
    found = [*parts, *(getattr(part, "client", None) for part in parts)]
    return {each for each in found if isinstance(each, Client)}


if __name__ == "__main__":
    main()
