"""Errors as problem documents (RFC 9457), which say whether a write may have happened."""

import json
import re
from collections.abc import Mapping, Sequence
from http import HTTPStatus
from typing import Any

from fastapi import Response
from pydantic import BaseModel

from pghc.app.api.service import NeverGiven
from pghc.errors import BadInput, Behind, ClusterError, Conflict, Indefinite, PghcError, Unavailable, WrongKind


class Problem(BaseModel):
    """A problem document (RFC 9457)."""

    type: str
    title: str
    status: int
    detail: str
    outcome: str
    node: str | None = None
    remedy: str | None = None
    request_id: str | None = None


STATUS: tuple[tuple[type[PghcError], HTTPStatus], ...] = (
    (BadInput, HTTPStatus.BAD_REQUEST),
    (NeverGiven, HTTPStatus.CONFLICT),
    (Conflict, HTTPStatus.CONFLICT),
    (Indefinite, HTTPStatus.GATEWAY_TIMEOUT),
    (Unavailable, HTTPStatus.SERVICE_UNAVAILABLE),
    (Behind, HTTPStatus.SERVICE_UNAVAILABLE),
    (ClusterError, HTTPStatus.SERVICE_UNAVAILABLE),
)

#: Titles of types whose name says too little. One type has one title, whatever the status (RFC 9457).
TITLES = {
    "request": "Request refused",
    "surprise": "Unexpected error",
    "never-given": "Unknown position",
    "wrong-kind": "Wrong writer for this chain",
}


def problem(
    status: int, kind: str, detail: str, *, definite: bool = True, headers: Mapping[str, str] | None = None, **more: Any
) -> Response:
    """An answer with a problem document."""
    document = {
        "type": f"urn:pghc:{kind}",
        "title": TITLES.get(kind, kind.replace("-", " ").capitalize()),
        "status": status,
        "detail": detail,
        "outcome": "definite" if definite else "indefinite",
        **{name: value for name, value in more.items() if value},
    }
    retry = {"Retry-After": "1"} if status in (503, 504) else {}
    return Response(json.dumps(document), status, {**retry, **(headers or {})}, media_type="application/problem+json")


def problem_of(error: PghcError, request: str | None = None, *, has_key: bool = False) -> Response:
    """The answer to a request that ended with ``error``. ``has_key``: it may be a retry.

    A node cannot know what other nodes did with a key. So such an answer is definite only if every attempt gets it.
    """
    is_doubtful = has_key and error.definite and not isinstance(error, BadInput | WrongKind)
    earlier = "; an earlier request with this key may have appended its entry" if is_doubtful else ""
    status = next((status for kind, status in STATUS if isinstance(error, kind)), HTTPStatus.INTERNAL_SERVER_ERROR)
    return problem(
        status,
        re.sub(r"(?<!^)([A-Z])", r"-\1", type(error).__name__).lower(),
        error.what + earlier,
        definite=error.definite and not is_doubtful,
        node=error.node,
        remedy=error.remedy,
        request_id=request,
    )


def described(statuses: Sequence[int]) -> dict[int | str, dict[str, Any]]:
    """The OpenAPI descriptions of problem documents with these statuses."""
    example = {
        "type": "urn:pghc:unavailable",
        "title": "Unavailable",
        "status": 503,
        "detail": "us-east: append to the log: no ZooKeeper server with a quorum answered in time",
        "outcome": "definite",
        "node": "us-east-zookeeper",
        "remedy": "A quorum is more than half of the servers: see `pghc status`",
    }
    content = {"schema": {"$ref": "#/components/schemas/Problem"}}
    return {
        status: {
            "description": HTTPStatus(status).phrase,
            "content": {"application/problem+json": content | ({"example": example} if status == 503 else {})},
        }
        for status in statuses
    }
