"""What a caller gives to an append, checked before anything is sent."""

import re
import time
from uuid import UUID

from pghc.errors import BadInput

MAX_TIMEOUT_SECONDS = 86_400
REQUEST_ID = re.compile(r"[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}")


def canonical(request_id: str) -> str:
    """The request id as the log has it: a UUID in lower case with hyphens. Raises `BadInput` for anything else."""
    try:
        # Most have this form already, and UUID takes five times as long
        return request_id if REQUEST_ID.fullmatch(request_id) else str(UUID(request_id))
    except (ValueError, AttributeError, TypeError) as error:
        what = f"the request id {request_id!r} is not a UUID, nothing was sent"
        raise BadInput(what, "Use `uuid.uuid4()`.") from error


def deadline_after(timeout: float) -> float:
    """The time of the monotonic clock in ``timeout`` seconds. Raises `BadInput` for more than a day, or no number."""
    if not timeout <= MAX_TIMEOUT_SECONDS:
        remedy = f"Use at most {MAX_TIMEOUT_SECONDS:,} seconds."
        raise BadInput(f"a timeout of {timeout} seconds, nothing was sent", remedy)
    return time.monotonic() + timeout


def remaining(deadline: float) -> float:
    """Seconds until ``deadline`` of the monotonic clock, at least a moment."""
    return max(deadline - time.monotonic(), 0.001)
