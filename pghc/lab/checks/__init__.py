"""The checks of the lessons' exercises, one module per lesson. Each takes an answer and returns a `Result`."""

from pghc.lab.checks.causality import visible
from pghc.lab.checks.chain import append, wrong_entries
from pghc.lab.checks.consensus import may_continue, take_number
from pghc.lab.checks.kubernetes import last_common
from pghc.lab.checks.order import may_deliver, numbered_append, wait_for

__all__ = [
    "append",
    "last_common",
    "may_continue",
    "may_deliver",
    "numbered_append",
    "take_number",
    "visible",
    "wait_for",
    "wrong_entries",
]
