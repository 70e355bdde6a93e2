"""Carries the messages of the lesson's servers and clients, with the delays and the faults of the lab's links.

Unlike the lab's TCP connections, which hold their bytes until a cut has healed, it loses a message on a cut link.
"""

import json
import sched
import threading
import time
from collections import deque
from collections.abc import Callable, Sequence
from typing import NamedTuple

from pghc.cluster.links import LinkStatus
from pghc.course.raft.moments import RaftDelivery
from pghc.topology import Pair

#: How soon it notices a fault of ``lab.faults``.
REFRESH_SECONDS = 0.1
#: It remembers this many of the latest messages, which is several minutes of heartbeats.
_REMEMBERED = 5000


class Endpoint(NamedTuple):
    """A server or a client. ``deliver`` gets the sender's name and the message."""

    region: str
    deliver: Callable[[str, str], None]


class Network:
    """Carries messages between endpoints, with the delays and cuts of the cluster's links.

    ``links`` asks the cluster for its links. `carry` and `follow_links` each need a thread, until `close`.
    """

    def __init__(self, links: Callable[[], Sequence[LinkStatus]]) -> None:
        self._ask_for_links = links
        self._links: dict[Pair, LinkStatus] = {}
        self._endpoints: dict[str, Endpoint] = {}
        self._in_flight = sched.scheduler(time.monotonic)
        self._deliveries: deque[tuple[float, float, str, str, str]] = deque(maxlen=_REMEMBERED)
        self._sent = threading.Event()
        self._closed = threading.Event()
        self._refreshing = threading.Lock()  # so that an older answer never replaces a newer one
        self._delivering = threading.Lock()  # so that nothing arrives after a cut or a kill has returned
        self.refresh()

    def attach(self, name: str, endpoint: Endpoint) -> None:
        with self._delivering:
            self._endpoints[name] = endpoint

    def detach(self, name: str) -> None:
        """Disconnect an endpoint. Its messages that are in flight are lost, in both directions."""
        with self._delivering:
            self._endpoints.pop(name, None)

    def send(self, sender: str, receiver: str, message: str) -> None:
        source, target = self._endpoints.get(sender), self._endpoints.get(receiver)
        if source and target and self._is_open(source, target):
            link = self._links.get((source.region, target.region))
            seconds = link.delay_ms / 1000 if link else 0
            self._in_flight.enter(
                seconds, 0, self._arrive, (sender, source, receiver, target, message, time.monotonic())
            )
            self._sent.set()

    def deliveries(self) -> list[RaftDelivery]:
        """The latest messages that have arrived."""
        with self._delivering:
            latest = list(self._deliveries)
        return [
            RaftDelivery(sent, arrived, sender, receiver, str(json.loads(text).get("kind")))
            for sent, arrived, sender, receiver, text in latest
        ]

    def refresh(self) -> None:
        """Fetch the current delays and faults of the lab's links."""
        with self._refreshing:
            links = {(link.source, link.target): link for link in self._ask_for_links()}
            with self._delivering:
                self._links = links

    def carry(self) -> None:
        """Deliver each message when its delay has passed, until `close`."""
        while not self._closed.is_set():
            seconds = self._in_flight.run(blocking=False)
            self._sent.wait(REFRESH_SECONDS if seconds is None else seconds)
            self._sent.clear()

    def follow_links(self) -> None:
        """Refresh the state of the links periodically until the network is closed."""
        while not self._closed.wait(REFRESH_SECONDS):
            self.refresh()

    def close(self) -> None:
        self._closed.set()
        self._sent.set()

    def _arrive(
        self, sender: str, source: Endpoint, receiver: str, target: Endpoint, message: str, sent: float
    ) -> None:
        with self._delivering:
            both_live = self._endpoints.get(sender) is source and self._endpoints.get(receiver) is target
            if both_live and self._is_open(source, target):
                self._deliveries.append((sent, time.monotonic(), sender, receiver, message))
                target.deliver(sender, message)

    def _is_open(self, source: Endpoint, target: Endpoint) -> bool:
        if source.region == target.region:
            return True
        there, back = self._links[source.region, target.region], self._links[target.region, source.region]
        return there.state == "open" and back.state != "reset"
