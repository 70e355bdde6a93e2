"""Pages for people: at ``/`` what this node is, at ``/docs`` its interface. They load nothing from another host."""

import re
from base64 import b64encode
from hashlib import sha256
from html import escape

from fastapi import FastAPI, Response
from fastapi.openapi.docs import get_swagger_ui_html
from starlette.staticfiles import StaticFiles

from pghc.app.api.settings import Settings

STYLE = """
body { font: 1rem/1.5 system-ui, sans-serif; max-width: 44rem; margin: 3rem auto; padding: 0 1rem; color: #222 }
code { background: #eee; padding: 0 .2em } h1 { font-size: 1.4rem } dt { font-weight: bold }
"""
NOTHING = "default-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
# Swagger UI has a style at each of its elements, and its pictures in its style sheet
SWAGGER = f"{NOTHING}; style-src 'self' 'unsafe-inline'; img-src 'self' data:; connect-src 'self'; script-src 'self'"


def add_pages(app: FastAPI, settings: Settings) -> None:
    """Add the pages to a node's application. Their addresses are relative, so they work under a path prefix."""
    front = _front_page(app.summary or "", settings.live_page)
    docs = bytes(
        get_swagger_ui_html(
            openapi_url="openapi.json",
            title="PGHC: the HTTP API",
            swagger_js_url="docs/swagger-ui-bundle.js",
            swagger_css_url="docs/swagger-ui.css",
            swagger_favicon_url="data:,",
        ).body
    ).decode()

    @app.get("/", include_in_schema=False)
    async def root() -> Response:
        return _page(front, f"{NOTHING}; style-src {_hash(STYLE)}")

    @app.get("/docs", include_in_schema=False)
    async def interface() -> Response:
        scripts = re.findall(r"<script>(.*?)</script>", docs, re.DOTALL)
        return _page(docs, f"{SWAGGER} {' '.join(map(_hash, scripts))}")

    app.mount("/docs", StaticFiles(packages=[("fastapi_offline", "static")]))


def _page(text: str, policy: str) -> Response:
    """An HTML response with ``policy`` as its Content-Security-Policy."""
    return Response(text, media_type="text/html", headers={"Content-Security-Policy": policy})


def _hash(inline: str) -> str:
    """The entry of a Content-Security-Policy that allows this inline script or style."""
    return f"'sha256-{b64encode(sha256(inline.encode()).digest()).decode()}'"


def _front_page(summary: str, live_page: str) -> str:
    live = (
        f'<a href="{escape(live_page)}">The live page</a> shows the regions at work.'
        if live_page
        else "To see the regions at work, run <code>pghc watch</code> on the machine of the cluster."
    )
    return f"""<!doctype html>
<html lang="en"><meta charset="utf-8"><title>PGHC</title><meta name="viewport" content="width=device-width">
<style>{STYLE}</style>
<h1>PGHC: {escape(summary)}</h1>
<p>PGHC is a laboratory for consensus, total-order broadcast and causality on real Postgres and ZooKeeper servers.
This is the API node of one region. Programs append entries to the chain and read it here.</p>
<p>{live}</p>
<dl>
<dt><a href="docs">/docs</a></dt><dd>all requests, to read and to try</dd>
<dt><a href="chain/recent">/chain/recent</a></dt><dd>the newest entries;
<code>curl -X POST http://&lt;this address&gt;/chain</code> appends one</dd>
<dt><a href="chain/verify">/chain/verify</a></dt><dd>checks the last 1,000 entries</dd>
<dt><a href="cluster/config">/cluster/config</a></dt><dd>regions and servers</dd>
<dt><a href="metrics">/metrics</a></dt><dd>metrics for Prometheus</dd>
</dl>
"""
