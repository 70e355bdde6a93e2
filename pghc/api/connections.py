"""uvicorn's HTTP connection, with the two limits that it lacks: the size of a request's head, and time."""

from __future__ import annotations

import asyncio
from http import HTTPStatus

from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol, RequestResponseCycle

from pghc.api.problems import problem

MAX_HEAD_BYTES = 16_384


class Connection(HttpToolsProtocol):
    """An HTTP connection that ends when a request takes over ``seconds`` from its first byte to its answer's end."""

    seconds = 60.0
    _timer: asyncio.TimerHandle | None = None
    _head_bytes = 0

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self._timer = self.loop.call_later(self.seconds, transport.abort)

    def data_received(self, data: bytes) -> None:
        cycle: RequestResponseCycle | None = self.cycle
        if cycle is None or cycle.response_complete:
            if not self._timer:
                self._timer = self.loop.call_later(self.seconds, self.transport.abort)
            self._head_bytes += len(data)
            if self._head_bytes > MAX_HEAD_BYTES:
                self._refuse(431, f"the head of the request has more than {MAX_HEAD_BYTES} bytes")
                return
        super().data_received(data)

    def on_response_complete(self) -> None:
        self._reset_limits()
        super().on_response_complete()

    def connection_lost(self, exc: Exception | None) -> None:
        self._reset_limits()
        super().connection_lost(exc)

    def timeout_keep_alive_handler(self) -> None:
        self.transport.abort()  # close() would wait for a client that never reads its last answer

    def send_400_response(self, msg: str) -> None:
        self._refuse(400, msg)

    def _reset_limits(self) -> None:
        """Cancel the timeout of the request and its answer, and reset the count of the head's bytes."""
        self._head_bytes = 0
        if self._timer:
            self._timer.cancel()
            self._timer = None

    def _refuse(self, status: int, why: str) -> None:
        answer = problem(status, "request", why, headers={"Connection": "close"})
        head = b"".join(b"%s: %s\r\n" % header for header in answer.raw_headers)
        phrase = HTTPStatus(status).phrase.encode()
        self.transport.write(b"HTTP/1.1 %d %s\r\n%s\r\n%s" % (status, phrase, head, answer.body))
        self.transport.close()
