"""An API node as a process: its HTTP server and connections, its log, and its end."""

import asyncio
import json
import logging
import os
import signal
import socket
import sys
import time
from http import HTTPStatus
from typing import NoReturn

import uvicorn
import uvicorn.lifespan.on
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

from pghc.app.api.problems import problem
from pghc.app.api.routes import create
from pghc.app.api.service import CLOSING, VERIFY
from pghc.app.api.settings import Settings
from pghc.errors import ClusterError
from pghc.topology import View

KEEP_ALIVE_SECONDS = 30
GRACE = 20  # seconds for a request's head and for a slow reader, beside the time for the answer itself
BACKLOG = 1024

log = logging.getLogger("pghc.api")


class Server(uvicorn.Server):
    """A uvicorn server that logs the port on which it listens."""

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        await super().startup(sockets)
        if self.started and sockets:
            host, port = sockets[0].getsockname()[:2]
            log.info("listening", extra={"fields": {"host": host, "port": port}})


def serve(view: View, settings: Settings) -> NoReturn:
    """Run the node of ``view``'s region until SIGTERM or SIGINT, then end this process.

    Raises `BadInput` for an unknown writer, and `ClusterError` if the port cannot be used.
    """
    _log_as_json(view.region, settings.log_level)
    listener = _listen(settings)
    Connection.seconds = max(settings.append_seconds, VERIFY) + GRACE
    config = uvicorn.Config(
        create(view, settings),
        http=Connection,
        ws="none",
        lifespan="on",
        log_config=None,
        access_log=False,
        server_header=False,
        proxy_headers=False,
        timeout_keep_alive=KEEP_ALIVE_SECONDS,
        timeout_graceful_shutdown=CLOSING,
        backlog=BACKLOG,
    )
    for number in (signal.SIGTERM, signal.SIGINT):  # uvicorn raises the signal again at its end
        signal.signal(number, lambda *_: None)
    server = Server(config)
    try:
        server.run(sockets=[listener])
    finally:
        logging.shutdown()
        # Threads may still wait for servers that are gone. Every request has its answer, so do not wait for them
        os._exit(0 if server.should_exit else 1)


def _listen(settings: Settings) -> socket.socket:
    family = socket.AF_INET6 if ":" in settings.host else socket.AF_INET
    try:
        listener = socket.create_server((settings.host, settings.port), family=family, backlog=BACKLOG)
    except OSError as error:
        raise ClusterError(
            f"the API cannot listen on {settings.host}, port {settings.port}: {error.strerror or error}",
            "Choose another port; 0 takes a free one.",
        ) from error
    # Connections inherit this. Otherwise an answer's body waits 40 ms for the client to acknowledge its head
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return listener


class _JsonLines(logging.Formatter):
    """One JSON object per line. Of a request only its method, path and status are logged."""

    def __init__(self, region: str) -> None:
        super().__init__()
        self._region = region

    def format(self, record: logging.LogRecord) -> str:
        line = {
            "time": time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(record.created)) + f".{int(record.msecs):03d}Z",
            "level": record.levelname.lower(),
            "region": self._region,
            "event": record.getMessage(),
            **getattr(record, "fields", {}),
        }
        if record.exc_info:
            line["exception"] = self.formatException(record.exc_info)
        return json.dumps(line)


def _log_as_json(region: str, level: str) -> None:
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(_JsonLines(region))
    logging.basicConfig(level=logging.WARNING, handlers=[handler], force=True)
    log.setLevel(level.upper())
    logging.getLogger("psycopg.pool").setLevel(logging.ERROR)  # our own errors name the server that does not answer
    logging.getLogger("uvicorn.error").setLevel(logging.CRITICAL)


# One connection

MAX_HEAD_BYTES = 16_384


class Connection(HttpToolsProtocol):
    """An HTTP connection that ends when a request takes over ``seconds`` from its first byte to its answer's end.

    It also limits the size of a request's head. A client takes each answer for that of its oldest open request. So a
    refusal, which says that nothing was written, waits for the answers to the earlier requests of its connection.
    """

    seconds = 60.0
    _timer: asyncio.TimerHandle | None = None
    _head = b""  # of the request that is arriving
    _is_in_body = False
    _unanswered = 0  # requests that the application has yet to answer
    _last_answer: bytes | None = None  # once it is set, no further request is read

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self._start_timer()

    def data_received(self, data: bytes | memoryview) -> None:
        self._start_timer()
        data = bytes(data)
        start = 0
        while start < len(data) and self._last_answer is None:
            if self._is_in_body:
                super().data_received(data[start:])
                return
            end = data.find(b"\n", start) + 1 or len(data)  # by lines, because the parser does not say where it is
            self._read_head(data[start:end])
            start = end

    def _read_head(self, line: bytes) -> None:
        self._head += line
        if len(self._head) <= MAX_HEAD_BYTES:
            super().data_received(line)
        elif b"\n" in self._head[:MAX_HEAD_BYTES]:
            self._end_with(_refusal(431, f"the head of the request has more than {MAX_HEAD_BYTES} bytes"))
        else:
            self._end_with(_refusal(414, f"the address of the request has more than {MAX_HEAD_BYTES} bytes"))

    def on_headers_complete(self) -> None:
        super().on_headers_complete()
        self._head, self._is_in_body = b"", True
        self._unanswered += 1

    def on_message_complete(self) -> None:
        super().on_message_complete()
        self._is_in_body = False

    def on_response_complete(self) -> None:
        self._unanswered -= 1
        self._stop_timer()
        if self._unanswered:
            self._start_timer()
        self._close_if_answered()
        super().on_response_complete()

    def eof_received(self) -> bool:  # type: ignore[override]
        """Keep the connection for the answers to a client that has closed its own direction."""
        is_cut_off = self._is_in_body or self._head.strip()
        self._end_with(_refusal(400, "the request is cut off") if is_cut_off else b"")
        return True

    def connection_lost(self, exc: Exception | None) -> None:
        self._stop_timer()
        super().connection_lost(exc)

    def timeout_keep_alive_handler(self) -> None:
        self.transport.abort()  # close() would wait for a client that never reads its last answer

    def send_400_response(self, msg: str) -> None:
        self._end_with(_refusal(400, f"the {'body' if self._is_in_body else 'head'} of the request is not valid HTTP"))

    def _start_timer(self) -> None:
        self._timer = self._timer or self.loop.call_later(self.seconds, self.transport.abort)

    def _stop_timer(self) -> None:
        if self._timer:
            self._timer.cancel()
            self._timer = None

    def _end_with(self, answer: bytes) -> None:
        """Drop the request that is arriving. Send ``answer`` after those to all earlier requests, and then close."""
        if self._last_answer is not None:
            return
        self._last_answer = answer
        if self._is_in_body:  # the application has its head, and `Edge` waits for the rest
            self.cycle.disconnected = True
            self.cycle.message_event.set()
            if not self.cycle.response_complete:
                self._unanswered -= 1
            if self.cycle.response_started:  # `Edge` has refused it already
                self._last_answer = b""
        self._close_if_answered()

    def _close_if_answered(self) -> None:
        if self._last_answer is not None and not self._unanswered and not self.transport.is_closing():
            self.transport.write(self._last_answer)
            self.transport.close()


def _refusal(status: int, why: str) -> bytes:
    """A whole HTTP answer with a problem document."""
    answer = problem(status, "request", why, headers={"Connection": "close"})
    head = b"".join(b"%s: %s\r\n" % header for header in answer.raw_headers)
    return b"HTTP/1.1 %d %s\r\n%s\r\n%s" % (status, HTTPStatus(status).phrase.encode(), head, answer.body)
