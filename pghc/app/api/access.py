"""Access rules of the API nodes and of the live page."""

import hmac
from collections.abc import Iterable, Mapping
from urllib.parse import urlsplit

from pghc.app.api.settings import is_loopback


def refusal(
    headers: Mapping[str, str], token: str, origins: Iterable[str] = (), *, public: bool = False
) -> tuple[int, str] | None:
    """The status and the reason if a request must be refused.

    Pages of other origins may not call, unless ``origins`` has theirs or ``*``. With a token, requests must show it.
    Without one they must be addressed to loopback. That keeps out a web page whose own host name resolves to loopback.
    ``public``: this path needs no token.
    """
    origin, host = headers.get("origin"), headers.get("host", "")
    own = origin in (None, f"http://{host}", f"https://{host}") or headers.get("sec-fetch-site") == "same-origin"
    if not own and not {origin, "*"} & set(origins):
        return 403, "pages of this origin may not call this server: PGHC_API_ORIGINS allows them"
    if not token:
        return None if _is_local(host) else (403, "without a token, call this node by localhost or a loopback address")
    if public:
        return None
    scheme, _, shown = headers.get("authorization", "").partition(" ")
    if scheme.lower() == "bearer" and hmac.compare_digest(shown.strip().encode(), token.encode()):
        return None
    return 401, "a valid bearer token is needed"


def _is_local(host: str) -> bool:
    try:
        return is_loopback(urlsplit(f"//{host}").hostname or "")
    except ValueError:
        return False
