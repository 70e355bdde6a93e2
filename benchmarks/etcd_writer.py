"""The end of the chain in one key of etcd, moved by compare-and-set.

`benchmarks.ladder` measures it if etcd is installed (Debian: ``apt-get install etcd-server``).
"""

import json
from base64 import b64decode, b64encode
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import httpx

from pghc.app.writers.base import Step, no_step
from pghc.app.zookeeper.log import Log
from pghc.core.chain import Row
from pghc.topology import View

from . import etcd_servers
from .alternatives import EMPTY, CompareAndSet

#: The node in ZooKeeper that tells the clients' processes the members' addresses.
MEMBERS = "/pghc/bench-etcd"


@contextmanager
def members(view: View) -> Iterator[None]:
    """Run an empty etcd with one member per region."""
    with etcd_servers.running(view.topology) as urls, Log(view) as session:
        session.client.ensure_path_async(MEMBERS).get(timeout=20)
        session.client.set_async(MEMBERS, json.dumps(urls).encode()).get(timeout=20)
        yield


class Etcd(CompareAndSet):
    """A client of the region's member, over its JSON interface. Use it within `members`."""

    def __init__(self, view: View, step: Step = no_step) -> None:
        super().__init__(view, step)
        url = json.loads(self.sequencer.client.get_async(MEMBERS).get(timeout=20)[0])[view.region]
        self._http = self._resources.enter_context(httpx.Client(base_url=url, timeout=20, trust_env=False))
        self._seen = self._ask("range", key=_text(b"end"))

    def end(self) -> tuple[Row, int]:
        for found in self._seen.get("kvs", ()):
            return Row(*json.loads(b64decode(found["value"]))), int(found["mod_revision"])
        return EMPTY, 0

    def swap(self, version: int, last: Row, batch: bytes) -> bool:
        values = {b"end": json.dumps(last).encode(), b"batch/%020d" % last.zk_id: batch}
        puts = [{"request_put": {"key": _text(key), "value": _text(value)}} for key, value in values.items()]
        read = {"request_range": {"key": _text(b"end")}}  # saves the next attempt a round trip
        unchanged = {"key": _text(b"end"), "target": "MOD", "result": "EQUAL", "mod_revision": version}
        answer = self._ask("txn", compare=[unchanged], success=[*puts, read], failure=[read])
        self._seen = answer["responses"][-1]["response_range"]
        return bool(answer.get("succeeded"))

    def batches(self) -> list[bytes]:
        found = self._ask("range", key=_text(b"batch/"), range_end=_text(b"batch0"))
        return [b64decode(each["value"]) for each in found.get("kvs", ())]

    def _ask(self, path: str, **question: object) -> Any:
        return self._http.post(f"/v3/kv/{path}", json=question).raise_for_status().json()


def _text(data: bytes) -> str:
    return b64encode(data).decode()
