"""A writer as a student writes it: take a position, wait, insert. Everything else is attached by `open_writer`."""

from pghc.app.arguments import remaining
from pghc.app.entries import Entry
from pghc.app.fold import fold
from pghc.app.writers.base import Base, may_have_happened
from pghc.errors import Indefinite


class Mine(Base):
    ordered = True

    def write(self, requests, deadline):  # type: ignore[no-untyped-def]
        entry = Entry(self.node_id, tuple(requests))
        position = self.sequencer.take(entry, remaining(deadline))
        with may_have_happened(self.node_id, f"log position {position} is taken"):
            before = self.store.wait_for(position - 1, remaining(deadline))
            new, rows, places = fold(before, [entry])
            if new.position != position or not self.store.apply(before, new, rows, places):
                raise Indefinite(f"{self.node_id}: the entries before have not arrived")
            return dict(zip(requests, rows, strict=True))
