"""A notebook's client of an API node."""

import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

import httpx

from pghc.errors import Unavailable
from pghc.host.concurrency import polls
from pghc.topology import View

#: For an answer of an API node.
ANSWER_SECONDS = 30.0
#: Until an API node has reconnected to its servers.
READY_SECONDS = 20.0


@contextmanager
def ready_client(view: View, token: str) -> Iterator[httpx.Client]:
    """A client of the API node in ``view``'s region, once that node accepts appends. Raises `Unavailable`."""
    name = view.topology.region(view.region).api
    with httpx.Client(
        base_url=f"http://{view.addresses[name]}",
        headers={"Authorization": f"Bearer {token}"} if token else None,
        timeout=ANSWER_SECONDS,
        transport=Patient(httpx.HTTPTransport(trust_env=False)),  # by no proxy
        trust_env=False,
    ) as client:
        if not any(_takes_appends(client) for _ in polls(READY_SECONDS, 0.1)):
            remedy = "`pghc status` says why. If it lists no API node, run `pip install '.[lab]'` in a clone."
            raise Unavailable(f"the API node of {view.region} takes no appends", remedy, node=name)
        yield client


class Patient(httpx.BaseTransport):
    """Retries for up to `READY_SECONDS` if a node answers that it did nothing and that a retry may succeed."""

    def __init__(self, way: httpx.BaseTransport) -> None:
        self._way = way

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        deadline = time.monotonic() + READY_SECONDS
        while True:
            answer = self._way.handle_request(request)
            if answer.status_code != 503 or "Retry-After" not in answer.headers or time.monotonic() > deadline:
                return answer
            answer.close()
            time.sleep(0.2)

    def close(self) -> None:
        self._way.close()


def _takes_appends(node: httpx.Client) -> bool:
    with suppress(httpx.TransportError):
        answer = node.get("/health/ready")
        return answer.is_success and bool(answer.json()["appends"])
    return False
