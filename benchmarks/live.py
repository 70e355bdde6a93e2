"""Measure what the live page costs: the same runs with and without it, its frames per second, and its first paint.

This needs Chromium (scripts/install/browser.sh) and a running cluster.
"""

import argparse
import os
import shutil
import statistics
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any

import psutil
from playwright.sync_api import Page, sync_playwright

from benchmarks.growth import memory
from pghc.cluster.backends import open_backend
from pghc.cluster.embedded.backend import Embedded
from pghc.cluster.interface import Backend
from pghc.host import processes
from pghc.lab.live import show
from pghc.lab.live.page import Server
from pghc.lab.runs import runner

PAINTED = "performance.getEntriesByName('first-contentful-paint')[0]?.startTime"
#: The frames of one second.
FRAMES = """new Promise((tell) => {
    let frames = 0;
    const end = performance.now() + 1000;
    const count = (now) => (now < end ? requestAnimationFrame(count, frames++) : tell(frames));
    requestAnimationFrame(count);
})"""


@contextmanager
def page_of(backend: Backend) -> Iterator[Page]:
    told: list[str] = []
    with closing(show.watch(backend)) as shown, sync_playwright() as playwright:
        server = Server(shown, tell=told.append)
        thread = threading.Thread(target=server.run)
        thread.start()
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=["--no-sandbox"])
        try:
            while not server.started:
                thread.join(0.05)
            page = browser.new_page(viewport={"width": 1440, "height": 900})
            page.goto(told[0])
            page.wait_for_selector(".card")
            yield page
        finally:
            browser.close()
            server.should_exit = True
            thread.join()


def remember(backend: Embedded, minutes: int) -> None:
    """Print the megabytes of all processes each minute while clients write. They should not grow."""
    appends = 0

    def count(_seconds: float, acknowledged: int, _failed: int) -> None:
        nonlocal appends
        appends = acknowledged

    def run() -> None:
        runner.run(backend, "causal+broadcast", clients=1, seconds=60 * minutes, keep_history=False, progress=count)

    clients = threading.Thread(target=run)
    with page_of(backend) as page:
        clients.start()
        names: list[str] = []
        for minute in range(1, minutes + 1):
            for _ in range(60):
                page.wait_for_timeout(1000)
            page.request_gc()
            heap = page.evaluate("performance.memory.usedJSHeapSize") / 2**20
            sizes = memory(backend) | {"clients": written_by(psutil.Process()), "page": heap}
            sizes["this"] = processes.memory(os.getpid()) / 2**20
            if not names:
                names = list(sizes)
                print(f"{'minute':>6} {'appends':>9}", *(f"{name:>11}" for name in names), flush=True)
            print(f"{minute:6} {appends:9}", *(f"{sizes[name]:11.1f}" for name in names), flush=True)
        clients.join()


def written_by(process: psutil.Process) -> float:
    """Megabytes of the processes of a run's clients."""
    ours = [each for each in process.children(recursive=True) if "pghc.lab.runs.child" in each.cmdline()]
    return sum(processes.memory(each.pid) for each in ours) / 2**20


def main() -> None:
    options = argparse.ArgumentParser(description=__doc__)
    options.add_argument("--rounds", type=int, default=3)
    options.add_argument("--seconds", type=float, default=5)
    options.add_argument("--dir")
    options.add_argument("--memory", type=int, metavar="MINUTES", help="Only measure memory, each minute.")
    given = options.parse_args()
    backend = open_backend("embedded", given.dir)
    assert isinstance(backend, Embedded)
    if given.memory:
        remember(backend, given.memory)
        return
    kinds: dict[str, dict[str, Any]] = {
        "causal": {"clients": 8},
        "broadcast": {"clients": 40},
        "broadcast, many in flight": {"in_flight": 2_000},
    }
    rates: dict[tuple[str, bool], list[float]] = {(kind, looked): [] for kind in kinds for looked in (False, True)}
    frames: dict[str, list[int]] = {kind: [] for kind in kinds}
    painted: list[float] = []
    for _ in range(given.rounds):
        for kind, how in kinds.items():
            writer = kind.partition(",")[0]

            def run(kind: str = kind, writer: str = writer, how: dict[str, Any] = how) -> float:
                return runner.run(backend, writer, seconds=given.seconds, keep_history=False, **how).rate

            rates[kind, False].append(run())
            with page_of(backend) as page:
                result: list[float] = []
                thread = threading.Thread(target=lambda: result.append(run()))  # noqa: B023
                thread.start()
                while thread.is_alive():
                    drawn = page.evaluate(FRAMES)
                    if result or page.evaluate("document.querySelector('.lanes .entry') !== null"):
                        frames[kind].append(drawn)
                rates[kind, True].append(result[0])
                painted.append(page.evaluate(PAINTED))
    print(f"{'':28} {'without':>9} {'with page':>9} {'ratio':>6} {'frames/s':>9}")
    for kind in kinds:
        alone, looked = (statistics.median(rates[kind, each]) for each in (False, True))
        print(f"{kind:28} {alone:9.0f} {looked:9.0f} {looked / alone:6.2f} {statistics.median(frames[kind]):9.0f}")
        print(f"{'':28} {rates[kind, False]} {rates[kind, True]}")
    print(f"first paint: {statistics.median(painted):.0f} ms")


if __name__ == "__main__":
    main()
