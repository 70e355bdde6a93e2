"""Writer 2: a number from consensus, and no waiting.

ZooKeeper gives each append its own number, so nothing forks. But a number only orders entries, it does not deliver
them: the previous entry may still be in flight from another region, and then the hash is linked to the wrong one.
"""

from pghc.app.arguments import canonical, deadline_after, remaining
from pghc.app.entries import Entry
from pghc.app.writers.base import Base, may_have_happened
from pghc.core.chain import ROOT, Row, link


class Numbered(Base):
    """Takes a unique number from the log, and inserts at once. The chain may get wrong hashes and gaps."""

    steps = ("numbered", "inserted")
    uses_log = True

    def append(self, request_id: str, timeout: float = 10.0) -> Row:
        """Take a number, insert an entry that links to the primary's last one, and return it. Not idempotent.

        Raises as `Appender.append` does. Once the number is taken, every error is `Indefinite` and may leave a gap.
        """
        request_id = canonical(request_id)
        deadline = deadline_after(timeout)
        base = self.store.cursor(timeout).chain  # numbers count from the log position where the chain began
        entry = Entry(self.node_id, (request_id,))
        position = self.sequencer.take(entry, remaining(deadline))
        number = position - base
        with may_have_happened(self.node_id, f"insert entry {number}, whose number is taken"):
            self.step("numbered")
            last = self.store.last(remaining(deadline))  # the last one here, not always the previous one
            previous_hash = last.hash if last else ROOT
            row = Row(number, self.node_id, link(number, self.node_id, previous_hash))
            self.store.insert(row, request_id, base, remaining(deadline))
            self.step("inserted")
        return row
