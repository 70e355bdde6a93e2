"""Connections that refuse to write into a chain of another ordering.

`Base` gives them to its subclasses, so a short writer of your own is safe without calling a check itself.
"""

from collections.abc import Callable

from pghc.app.arguments import remaining
from pghc.app.entries import Entry
from pghc.app.postgres.store import Store
from pghc.app.zookeeper.log import Log
from pghc.core.chain import Row
from pghc.errors import WrongKind
from pghc.topology import View


class LoneStore(Store):
    """Inserts only into a chain on whose ordering no writers have agreed, as far as this region knows."""

    def __init__(self, view: View) -> None:
        super().__init__(view)
        self._free: int | None = None  # a chain without such an agreement: its first entry prevents a later one

    def insert(self, row: Row, request_id: str, chain: int, timeout: float | None = None) -> None:
        if chain != self._free:
            if ordering := self.marked(chain, timeout):
                raise WrongKind(
                    f"{self.node}: the writers of this chain have agreed to order it by {ordering!r}, and this writer "
                    "does without an agreement; nothing was sent",
                    "Begin a new chain, as `pghc run` does, or use a writer with that ordering",
                    node=self.node,
                )
            self._free = chain
        super().insert(row, request_id, chain, timeout)


class CheckedStore(Store):
    """Applies the log only after ``check``, which gets the position where the chain began, has raised no error."""

    def __init__(self, view: View, check: Callable[[int], None]) -> None:
        super().__init__(view)
        self.add_check(check)


class CheckedLog(Log):
    """Takes a position only after ``check``, which gets the seconds that it may take, has raised no error."""

    def __init__(self, view: View, check: Callable[[float], None]) -> None:
        super().__init__(view)
        self._guard = check

    def take(self, entry: Entry, timeout: float | None = None) -> int:
        deadline = self._deadline(timeout)
        self._guard(remaining(deadline))
        return super().take(entry, remaining(deadline))
