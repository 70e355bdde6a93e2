"""The metrics of an API node, for Prometheus."""

import threading
import time

from prometheus_client import (
    CollectorRegistry,
    Counter,
    Gauge,
    Histogram,
    ProcessCollector,
    disable_created_metrics,
    generate_latest,
)
from prometheus_client.exposition import CONTENT_TYPE_PLAIN_0_0_4

from pghc.app.fold import Cursor
from pghc.errors import PghcError

disable_created_metrics()  # type: ignore[no-untyped-call]
CONTENT_TYPE = CONTENT_TYPE_PLAIN_0_0_4
#: Seconds: from a local read to a timeout.
BUCKETS = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10)


class Metrics:
    """The metrics of one node. A program can hold several nodes."""

    def __init__(self) -> None:
        registry = self.registry = CollectorRegistry()
        ProcessCollector(registry=registry)
        self.requests = Counter("pghc_requests", "Answered requests", ["method", "route", "status"], registry=registry)
        self.open_requests = Gauge("pghc_open_requests", "Requests in progress", registry=registry)
        appends = Counter(
            "pghc_appends",
            "Appends by outcome: ok (new entry), known (the key was used before), definite error, indefinite error",
            ["outcome"],
            registry=registry,
        )
        self.appends = {name: appends.labels(name) for name in ("ok", "known", "definite", "indefinite")}
        self.append_seconds = Histogram(
            "pghc_append_seconds", "Duration of acknowledged appends", buckets=BUCKETS, registry=registry
        )
        self.wait_seconds = Histogram(
            "pghc_predecessor_wait_seconds",
            "Time that an append waited for the entries before it",
            buckets=BUCKETS,
            registry=registry,
        )
        self.writer_open = Gauge("pghc_writer_open", "1 when the writer is open", registry=registry)
        self._up = Gauge("pghc_server_up", "1 when the server answered the last time", ["node"], registry=registry)
        self._position = Gauge(
            "pghc_log_position", "Log position that this server has applied", ["node"], registry=registry
        )
        self._watermark = Gauge("pghc_watermark", "Greatest entry without a gap before it", ["node"], registry=registry)
        self._lag = Gauge(
            "pghc_replication_lag_entries",
            "Entries by which this replica is behind its primary",
            ["node"],
            registry=registry,
        )
        self._numbered = threading.local()

    def step(self, name: str) -> None:
        """Measure how long an append waits for the entries before it.

        The writer calls this after each step of an append, on the thread of that append.
        """
        if name in ("numbered", "locked"):
            self._numbered.at = time.monotonic()
        elif name == "waited" and (since := self._numbered.__dict__.pop("at", None)):
            self.wait_seconds.observe(time.monotonic() - since)

    def appended(self, seconds: float, *, known: bool) -> None:
        """Count an acknowledged append and its duration. ``known``: its key was used before."""
        self.appends["known" if known else "ok"].inc()
        self.append_seconds.observe(seconds)

    def failed(self, error: PghcError) -> None:
        """Count an append that ended with ``error``."""
        self.appends["definite" if error.definite else "indefinite"].inc()

    def observed(self, node: str, cursor: Cursor | None, primary: Cursor | None) -> None:
        """Record the cursor of a server; None if it does not answer."""
        self._up.labels(node).set(cursor is not None)
        if cursor:
            self._position.labels(node).set(cursor.position)
            self._watermark.labels(node).set(cursor.zk_id)
            if primary and primary is not cursor:
                self._lag.labels(node).set(max(primary.zk_id - cursor.zk_id, 0))

    def exposition(self) -> bytes:
        """The text that Prometheus reads."""
        return generate_latest(self.registry)
