"""Links without a delay, for cases that need many writes to ZooKeeper in a row, but no lag."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from pghc.lab.lab import Lab

#: A log of this length has positions with one, two and three digits, and outgrows a batch or a window of 100.
LONG_LOG = 105


@contextmanager
def quick_links(lab: Lab) -> Iterator[None]:
    with ExitStack() as stack:
        for source, target in lab.topology.pairs:
            stack.enter_context(lab.faults.slow(source, target, 0))
        yield
