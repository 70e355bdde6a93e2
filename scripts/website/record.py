"""Record the site's runs on real servers: ``record.py [NAME...]`` writes docs/recordings/NAME.jsonl.gz."""

import gzip
import json
import shutil
import sys
import tempfile
import time
from contextlib import closing
from pathlib import Path

from pghc.app.writers.choosing import NAMES
from pghc.cluster.embedded.backend import Embedded
from pghc.lab.live import show
from pghc.lab.live.events import field
from pghc.lab.live.show import Show
from pghc.lab.runs.chains import begin_chain

KEPT = Path(__file__).resolve().parents[2] / "docs/recordings"
LIMIT = 1_200_000  # bytes of all together
PATIENCE_SECONDS = 240

Order = dict[str, object]
LINK: Order = {"source": "us-east", "target": "ap-south"}
BACK: Order = {"source": "ap-south", "target": "us-east"}

#: Orders to the page, each with the seconds until the next one or until the clients stop.
MISFORTUNES: dict[str, list[tuple[Order, float]]] = {
    "none": [],
    "slow": [
        ({"do": "slow", **LINK, "delay_ms": 600}, 0),
        ({"do": "slow", **BACK, "delay_ms": 600}, 3),
        ({"do": "slow", **LINK, "delay_ms": 95}, 0),
        ({"do": "slow", **BACK, "delay_ms": 95}, 2),
    ],
    "cut": [({"do": "partition", **LINK}, 3), ({"do": "mend", **LINK}, 2)],
    "killed": [({"do": "kill", "node": "eu-west-primary"}, 3), ({"do": "start", "node": "eu-west-primary"}, 2)],
    "quorum": [
        ({"do": "kill", "node": "us-east-zookeeper"}, 1.5),
        ({"do": "kill", "node": "ap-south-zookeeper"}, 4),
        ({"do": "heal"}, 2),
    ],
    "lost": [({"do": "lose", "name": "ap-south"}, 3), ({"do": "rebuild", "name": "ap-south"}, 3)],
}
WRITERS = NAMES
#: Clients pause between appends in these recordings, to keep them small: naive is fast, and a rebuild is long.
THINK_SECONDS = {"naive": 0.15, "lost": 0.45}


def record(backend: Embedded, writer: str, misfortune: str, path: Path) -> None:
    """Let one client in each region append while the misfortune happens, and save what the page shows."""
    backend.up()  # repairs the damage of the recording before
    begin_chain([backend.view(name) for name in backend.topology.names])
    with closing(show.watch(backend)) as shown:
        assert shown.control
        shown.control.think_seconds = max(THINK_SECONDS.get(name, 0.0) for name in (writer, misfortune))
        time.sleep(1)
        shown.do({"do": "run", "writer": writer, "clients": 1, "seconds": 600})
        wait_for(shown, "run", state="running")
        time.sleep(3)
        for order, pause in MISFORTUNES[misfortune]:
            before = shown.stream.last
            shown.do(order)
            wait_for(shown, "did", before, name=order["do"])
            time.sleep(pause)
        shown.do({"do": "stop"})
        wait_for(shown, "run", state="done")
        time.sleep(0.5)
        shown.save(path)
    shrink(path)


def shrink(path: Path) -> None:
    """Remove what the page saw of the chain before, and compress better than a run has time for."""
    *lines, last = gzip.decompress(path.read_bytes()).splitlines()
    final = json.loads(last)
    events = final["live"]["events"]
    begun = max(at for at, event in enumerate(events) if event["k"] == "chain")
    old = ("row", "num", "at", "rivals", "bad", "verdict", "chain")
    final["live"]["events"] = [event for event in events[:begun] if event["k"] not in old] + events[begun:]
    content = b"\n".join([*lines, json.dumps(final, separators=(",", ":")).encode(), b""])
    path.write_bytes(gzip.compress(content, mtime=0))


def wait_for(shown: Show, kind: str, after: int = 0, **wanted: object) -> None:
    """Wait for an event of this kind with these fields that follows event number ``after``."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < deadline:
        after, news = shown.stream.since(after)
        for event in json.loads(b"[" + news + b"]"):
            if event["k"] == "did" and (error := field(event, "error")):
                raise RuntimeError(error)
            if event["k"] == kind and all(field(event, name) == value for name, value in wanted.items()):
                return
        time.sleep(0.1)
    raise RuntimeError(f"no event {kind} with {wanted} came within {PATIENCE_SECONDS} s")


def main() -> int:
    known = [f"{writer}-{misfortune}" for misfortune in MISFORTUNES for writer in WRITERS]
    names = sys.argv[1:] or known
    if unknown := set(names).difference(known):
        sys.stderr.write(f"There is no recording {min(unknown)}. Choose from {', '.join(known)}.\n")
        return 2
    with tempfile.TemporaryDirectory() as directory:
        backend = Embedded(Path(directory) / "cluster", owner=True, durable=False)
        try:
            for name in names:
                writer, _, misfortune = name.partition("-")
                record(backend, writer, misfortune, path := Path(directory) / f"{name}.jsonl.gz")
                shutil.copyfile(path, KEPT / path.name)  # only a finished recording replaces the old one
                sys.stdout.write(f"{path.stat().st_size:9,} bytes  {name}\n")
                sys.stdout.flush()
        finally:
            backend.down(purge=True)
    size = sum(path.stat().st_size for path in KEPT.glob("*.gz"))
    sys.stdout.write(f"{size:9,} bytes in all\n")
    return 0 if size < LIMIT else 1


if __name__ == "__main__":
    sys.exit(main())
