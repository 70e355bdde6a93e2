"""The events of a lecture, on a clock that the test advances. No server runs."""

import gzip
import json
import time
from pathlib import Path
from typing import Any

from pghc.core.chain import extend
from pghc.lab.live.events import Event, make
from tests.helpers import ROOT

REGIONS = ("us-east", "eu-west", "ap-south")


def events_in(stream: Any) -> list[Event]:
    return json.loads(b"[" + stream.since(0)[1] + b"]")


def recorded(name: str) -> tuple[list[bytes], dict[str, Any]]:
    """Of one of the site's recordings: the lines of its history, and the page's part."""
    *lines, last = gzip.decompress((ROOT / f"docs/recordings/{name}.jsonl.gz").read_bytes()).splitlines()
    final = json.loads(last)
    live = final.pop("live")
    return [*lines, json.dumps(final).encode()], live


def _later(value: Any, by: float) -> Any:
    """The value with all its times moved."""
    if isinstance(value, dict):
        return {key: _later(each, by) for key, each in value.items()}
    if isinstance(value, list):
        return [_later(each, by) for each in value]
    return value + by if isinstance(value, int | float) and value > 1e12 else value


class Lecture:
    """Puts events into ``stream``. ``history`` is that of the last recorded run."""

    def __init__(self, stream: Any, directory: Path) -> None:
        self.stream, self.history = stream, directory / "run.jsonl"
        self.ahead = 0.0  # of the real clock, in seconds
        self.chain = 0
        self.entries_at: list[float] = []  # when each entry of the last long run was in all regions

    def time(self) -> float:
        return time.time() + self.ahead

    def run(self, name: str) -> None:
        """A run as real servers have recorded it."""
        lines, live = recorded(name)
        self.history.write_bytes(b"\n".join(lines))
        times = [event["t"] for event in live["events"]]
        self.chain += 1
        for event in _later(live["events"], 1000 * self.time() - min(times)):
            event |= {"c": self.chain} if event["k"] in ("chain", "at") else {}
            event |= {"i": 100 * self.chain + event["i"]} if "i" in event else {}
            self.stream.put(event)
        self.ahead += (max(times) - min(times)) / 1000 + 1

    def talk(self, seconds: int, per_second: float = 0.3) -> None:
        """Nothing happens, except that round trips are measured."""
        start, count = 1000 * self.time(), int(seconds * per_second)
        for at in range(1, count + 1):
            self.stream.put(make("trip", start + 1000 * at / per_second, source="us-east", target="eu-west", took=80))
        self.ahead += seconds

    def long_run(self, seconds: int, per_second: int, wrong: int = 0) -> None:
        """A run that is still in progress: of causal or, with a first ``wrong`` entry, of numbered."""
        put, start = self.stream.put, 1000 * self.time()
        writer = "numbered" if wrong else "causal"
        self.chain += 1
        put(*(event | {"t": start} for event in recorded("causal-none")[1]["events"] if event["k"] in ("up", "link")))
        put(make("run", start, state="starting", writer=writer, clients=1, acknowledged=0))
        put(make("user", start, writer=writer), make("chain", start, position=self.chain))
        self.entries_at, early = [], []
        for number, node, digest in extend(None, [f"{REGIONS[n % 3]}-primary" for n in range(seconds * per_second)]):
            now = start + 1000 * number / per_second
            self.entries_at.append(now)
            entry = {"number": number, "node": node, "hash": digest, "position": number, "timed": 1}
            put(make("num", now - 15, position=number))
            for region in REGIONS:
                here = node.startswith(region)
                times = {"asked": now - 20, "committed": now - 10, "origin": "here" if here else "mesh"}
                put(row := make("row", now - 10 if here else now, region=region, **entry, **times))
                put(make("at", now, server=f"{region}-primary", complete=number, greatest=number, chain=self.chain))
                early += [row] if number == 57 else []
            put(make("run", now, state="running", writer=writer, clients=1, acknowledged=number))
            if wrong and number >= wrong:
                put(make("bad", now, region="us-east", number=number, text=f"entry {number} does not follow"))
            if number == wrong:
                put(make("verdict", now, valid=False, number=number, text=f"entry {number} does not follow"))
            elif number < wrong or not wrong:
                put(make("verdict", now, valid=True, number=number, text=""))
        put(*early)  # the observer reads an old entry again when it compares the regions there
        self.ahead += seconds + 1
