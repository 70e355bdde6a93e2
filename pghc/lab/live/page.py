"""The web server of the live page. It listens on loopback.

Everything but the static files needs the token in the address that `pghc watch` prints. The token is in the fragment,
which browsers never send. The page sends it as a bearer token, which pages of other origins cannot do.
"""

import asyncio
import secrets
import socket
import tempfile
import time
from collections.abc import AsyncIterator, Callable
from importlib.resources import files
from pathlib import Path
from typing import Annotated, Any

import uvicorn
from fastapi import FastAPI, Query, Request, Response
from fastapi.concurrency import run_in_threadpool
from fastapi.responses import JSONResponse, StreamingResponse
from msgspec import DecodeError
from msgspec.json import decode, encode

from pghc.app.api.access import refusal
from pghc.app.api.settings import NO_TELEMETRY
from pghc.errors import BadInput, PghcError
from pghc.lab.live.bundle import script
from pghc.lab.live.show import PACE, Show

#: Greatest size of an order in bytes; number of streams of /events that may be open at once.
ORDER, PAGES = 2_000, 8

STATIC = {
    "/": ("index.html", "text/html"),
    "/live.js": ("live.js", "text/javascript"),
    "/live.css": ("live.css", "text/css"),
}
HEADERS = {
    "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; "
    "img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    "Cache-Control": "no-store",
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "no-referrer",
}


def create(show: Show, token: str, ending: Callable[[], bool] = lambda: False) -> FastAPI:
    """The application. Its streams end when ``ending`` returns True."""
    app = FastAPI(openapi_url=None, telemetry=NO_TELEMETRY)
    listening = 0

    @app.middleware("http")
    async def guard(request: Request, go_on: Any) -> Response:
        """Reject a request that `refusal` objects to, and add `HEADERS` to the response either way."""
        found = refusal(request.headers, token, public=request.url.path in STATIC)
        answer = JSONResponse({"error": found[1]}, found[0]) if found else await go_on(request)
        answer.headers.update(HEADERS)
        return answer

    def static(name: str, kind: str) -> Callable[[], Response]:
        """A handler that serves the file ``name`` from memory, with the media type ``kind``."""
        content = script() if name == "live.js" else files("pghc.lab.live").joinpath("static", name).read_bytes()
        return lambda: Response(content, media_type=kind)

    for path, (name, kind) in STATIC.items():
        app.get(path)(static(name, kind))

    @app.get("/hello")
    def hello() -> Response:
        return Response(encode(show.view), media_type="application/json")

    # The page polls. A browser opens six connections to one address, so six tabs with a stream each would block it.
    @app.get("/news")
    def news(after: Annotated[int, Query(ge=0)] = 0) -> Response:
        last, found = show.stream.since(after)
        body = b'{"now":%.1f,"last":%d,"events":[%b]}' % (1000 * time.time(), last, found)
        return Response(body, media_type="application/json")

    @app.get("/events")
    async def events() -> Response:
        if listening >= PAGES:
            return JSONResponse({"error": f"{PAGES} pages are open already: close one"}, 503)

        async def flow() -> AsyncIterator[bytes]:
            nonlocal listening
            listening += 1
            try:
                yield b"event: hello\ndata: " + encode(show.view) + b"\n\n"
                number, beat = 0, 0.0
                while not ending():
                    number, news = await run_in_threadpool(show.stream.since, number)
                    if news or time.monotonic() - beat > 1:
                        beat = time.monotonic()
                        yield b'data: {"now":%.1f,"events":[%b]}\n\n' % (1000 * time.time(), news)
                    await asyncio.sleep(PACE)
            finally:
                listening -= 1

        return StreamingResponse(flow(), media_type="text/event-stream")

    @app.post("/do")
    async def do(request: Request) -> Response:
        body = b""
        async for part in request.stream():
            body += part
            if len(body) > ORDER:
                return JSONResponse({"error": "the order is too long"}, 413)
        try:
            show.do(decode(body))
        except DecodeError as error:
            return JSONResponse({"error": f"the order is not JSON: {error}"}, 400)
        except BadInput as error:
            return JSONResponse({"error": str(error)}, 400)
        return Response(status_code=202)

    @app.get("/save")
    async def keep() -> Response:
        def write() -> Response:
            with tempfile.TemporaryDirectory(prefix="pghc-live-") as place:
                path = Path(place) / "seen.jsonl.gz"
                warning = show.save(path)
                return Response(path.read_bytes(), media_type="application/gzip", headers={"PGHC-Warning": warning})

        try:
            return await run_in_threadpool(write)
        except PghcError as error:
            return JSONResponse({"error": str(error)}, 409)

    return app


class Server(uvicorn.Server):
    """Serves the page of ``show`` until a signal or ``should_exit`` ends it. Raises `BadInput` if the port is in use.

    Calls ``tell`` with the address, which includes the token, as soon as the page can be opened.
    """

    def __init__(self, show: Show, port: int = 0, tell: Callable[[str], None] = print) -> None:
        token = secrets.token_urlsafe(24)
        options: dict[str, Any] = {"log_level": "warning", "access_log": False, "server_header": False, "ws": "none"}
        app = create(show, token, lambda: self.should_exit)
        super().__init__(uvicorn.Config(app, timeout_graceful_shutdown=2, **options))
        try:
            self._listener = socket.create_server(("127.0.0.1", port))
        except OSError as error:
            what = f"port {port} cannot be used: {error.strerror}"
            raise BadInput(what, "Choose another port; 0 takes a free one.") from error
        self._address, self._tell = f"http://127.0.0.1:{self._listener.getsockname()[1]}/#{token}", tell

    async def startup(self, sockets: Any = None) -> None:
        await super().startup(sockets)
        self._tell(self._address)

    def run(self, sockets: Any = None) -> None:
        with self._listener:
            super().run(sockets or [self._listener])
