"""Writer 3: a distributed lock around read, hash and insert.

Only the holder of the lock may append. It reads the last number from ZooKeeper, waits until that entry has reached its
own region, claims the next number and inserts. This is correct while no client fails, but slow: each append waits for
the lock and then for replication from the previous holder. If a holder dies, all others wait until its session ends.
If it dies between claim and insert, its number stays empty, and no later append succeeds.

The lock is kazoo's, after the recipe in ZooKeeper's documentation. The claim is a compare-and-set, so a holder that was
paused for longer than its session cannot claim a number twice (a fencing token, Kleppmann, 2016).
"""

from contextlib import ExitStack

from pghc.app.arguments import canonical, deadline_after, remaining
from pghc.app.postgres.store import Store
from pghc.app.writers.base import Base, Step, may_have_happened, no_step
from pghc.app.zookeeper.mutex import Mutex
from pghc.core.chain import Row, successor
from pghc.errors import Conflict, Unavailable
from pghc.topology import View


class Locked(Base):
    """Appends under one lock for all regions. The chain stays valid, but stalls if a holder dies after its claim."""

    steps = ("locked", "waited", "claimed", "inserted")
    ordered = True

    def __init__(self, view: View, step: Step = no_step) -> None:
        super().__init__(step=step)
        self.view = view
        with ExitStack() as stack:
            self.store = stack.enter_context(Store(view))
            self.mutex = stack.enter_context(Mutex(view, "chain"))
            self.store.follow(self.mutex.client)
            self._resources = stack.pop_all()

    def append(self, request_id: str, timeout: float = 10.0) -> Row:
        """Take the lock, wait for the previous entry, insert its successor, and return that. Not idempotent.

        Raises `Unavailable` if the lock or the previous entry does not come in time, and `Conflict` if another holder
        has taken the number. Nothing was written in these cases. Once the number may be claimed, every error is
        `Indefinite`. Its other errors are those of `Appender.append`.
        """
        request_id = canonical(request_id)
        deadline = deadline_after(timeout)
        base = self.store.cursor(timeout).chain
        self.join(self.view, base, remaining(deadline))
        with self.mutex.hold(remaining(deadline)):
            self.step("locked")
            number, version = self.mutex.read(base, remaining(deadline))
            cursor = self.store.wait_for(base + number, remaining(deadline))
            if cursor.zk_id < number:
                raise Unavailable(
                    f"{self.node_id}: entry {number} was claimed but has not arrived within {timeout:g} s",
                    "Its writer died, or replication has stalled. No other client may insert it with this writer",
                    node=self.node_id,
                )
            self.step("waited")
            row = successor(cursor, self.node_id)
            lost = f"{self.node_id}: the lock was lost while waiting; another holder took entry {row.zk_id}"
            if cursor.zk_id > number or cursor.chain != base:
                raise Conflict(lost, "Append again", node=self.node_id)
            if not self.mutex.claim(base, row.zk_id, version, remaining(deadline)):
                raise Conflict(lost, "Append again", node=self.node_id)
            with may_have_happened(self.node_id, f"insert entry {row.zk_id}, whose number is claimed"):
                self.step("claimed")
                self.store.insert(row, request_id, base, remaining(deadline))
                self.step("inserted")
            return row
