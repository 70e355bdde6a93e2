"""What happens to every request before and after its route: access, limits, shutdown, metrics and the log."""

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, MutableMapping
from contextlib import suppress
from typing import Any

from starlette.datastructures import Headers
from starlette.responses import Response

from pghc.app.api.access import refusal
from pghc.app.api.metrics import Metrics
from pghc.app.api.problems import problem, problem_of
from pghc.app.api.settings import Settings
from pghc.errors import Unavailable

MAX_OPEN = 8_192  # requests in progress
#: A client that pauses for so long no longer sends its refused body.
SILENT_SECONDS = 1.0

#: Paths that need no token, for probes.
OPEN_TO_ALL = ("/ping", "/health/live", "/health/ready")

Scope = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[MutableMapping[str, Any]]]
Send = Callable[[MutableMapping[str, Any]], Awaitable[None]]
App = Callable[[Scope, Receive, Send], Awaitable[None]]

log = logging.getLogger("pghc.api")


class Edge:
    """Refuses requests that may not be served, then measures and logs the rest. Answers HEAD as GET.

    ``paths``: the routes that exist, for the metrics.
    """

    def __init__(self, app: App, settings: Settings, metrics: Metrics, paths: frozenset[str] = frozenset()) -> None:
        self._app, self._settings, self._metrics, self._paths = app, settings, metrics, paths
        self._open = 0
        metrics.open_requests.set_function(lambda: self._open)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            await self._app(scope, receive, send)
            return
        began, status, method = time.monotonic(), 0, scope["method"]
        scope = {**scope, "method": "GET" if method == "HEAD" else method}

        async def answer(message: MutableMapping[str, Any]) -> None:
            """Send an ASGI message. At the start of a response, note the status and add no-store and nosniff."""
            nonlocal status
            if message["type"] == "http.response.start":
                status = message["status"]
                message["headers"] += (b"cache-control", b"no-store"), (b"x-content-type-options", b"nosniff")
            await send(message)

        self._open += 1
        try:
            refused = self._refusal(scope) or await _body_refusal(scope, receive)
            await (refused or self._app)(scope, receive, answer)
        except asyncio.CancelledError:  # uvicorn ends a request that outlasts the shutdown
            if status:
                raise
            await _unavailable(scope, "the API node is shutting down")(scope, receive, answer)
        finally:
            self._open -= 1
            self._record(scope, method, status or 500, time.monotonic() - began)

    def _refusal(self, scope: Scope) -> Response | None:
        """The error response if too many requests are open or access is denied, otherwise None."""
        if self._open > MAX_OPEN:
            return _unavailable(scope, f"the node has {MAX_OPEN} requests in progress")
        settings, public = self._settings, scope["path"] in OPEN_TO_ALL
        if found := refusal(Headers(scope=scope), settings.token, settings.origins, public=public):
            status, why = found
            return problem(status, "request", why, headers={"WWW-Authenticate": "Bearer"} if status == 401 else None)
        return None

    def _record(self, scope: Scope, method: str, status: int, seconds: float) -> None:
        """Count a finished request in the metrics. Log it if it failed or debug logging is on."""
        path = scope["path"] if scope["path"] in self._paths else "other"
        self._metrics.requests.labels(method if path != "other" else "other", path, status).inc()
        if status >= 400 or log.isEnabledFor(logging.DEBUG):
            request = {"method": method[:20], "path": scope["path"][:200]}
            fields = request | {"status": status, "ms": round(1000 * seconds, 1)}
            log.log(logging.DEBUG if status < 400 else logging.INFO, "request", extra={"fields": fields})


def _unavailable(scope: Scope, why: str) -> Response:
    """The answer to a request that this node cannot take now."""
    has_key = scope["method"] == "POST" and "idempotency-key" in Headers(scope=scope)
    return problem_of(Unavailable(f"{why}; nothing was written"), has_key=has_key)


async def _body_refusal(scope: Scope, receive: Receive) -> App | None:
    """The answer to a request that has a body or does not end. None only once the whole request is here.

    No request has a body. A client that sends one expects something that does not happen.
    """
    headers = dict(scope["headers"])
    if headers.get(b"content-length", b"").strip().strip(b"0"):
        return _refuse_body
    if b"transfer-encoding" not in headers:
        return None
    if b"upgrade" in headers:  # the parser skips the chunks of such a request
        return _refuse_body
    while (message := await receive())["type"] == "http.request":
        if message.get("body"):
            return _refuse_body
        if not message.get("more_body"):
            return None
    return problem(400, "request", "the request is cut off")


async def _refuse_body(_scope: Scope, receive: Receive, send: Send) -> None:
    """Answer 413 at once, but close only after the body. A client that is still sending would see only a reset."""
    why = "the request has a body, but no request may have one"
    answer = problem(413, "request", why, headers={"Connection": "close"})
    await send({"type": "http.response.start", "status": answer.status_code, "headers": answer.raw_headers})
    await send({"type": "http.response.body", "body": answer.body, "more_body": True})
    with suppress(TimeoutError):
        while (await asyncio.wait_for(receive(), SILENT_SECONDS)).get("more_body"):
            pass
    await send({"type": "http.response.body"})
