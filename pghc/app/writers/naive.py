"""Writer 1: every region believes that it is alone.

The next number and the hash before it come from the region's own database. Two regions that append at the same time
both see the same last entry, so both add an entry under the same number after it: the chain forks.

It needs no quorum, only its own primary.
"""

import time

from pghc.app.arguments import canonical, deadline_after, remaining
from pghc.app.writers.base import Base
from pghc.core.chain import Row, successor
from pghc.errors import Conflict, WrongKind


class Naive(Base):
    """Appends after the last entry of its own region, without any agreement. Concurrent regions fork the chain."""

    steps = ("read", "inserted")
    alone = True

    def append(self, request_id: str, timeout: float = 10.0) -> Row:
        """Insert a successor of the primary's last entry, and return it. Not idempotent.

        Retries while other clients of the region take the number first, and raises `Conflict` after ``timeout``
        seconds of that. Its other errors are those of `Appender.append`.
        """
        request_id = canonical(request_id)
        deadline = deadline_after(timeout)
        while True:
            chain = self.store.cursor(remaining(deadline)).chain
            last = self.store.last(remaining(deadline))
            row = successor(last, self.node_id)
            self.step("read")
            try:
                self.store.insert(row, request_id, chain, remaining(deadline))
            except Conflict as error:  # another client of this region took the number: read again
                if isinstance(error, WrongKind) or time.monotonic() > deadline:
                    raise
            else:
                self.step("inserted")
                return row
