"""One of the user's transactions, in any of its three forms."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from pghc._sql.statements import Statement
from pghc.explore._model import python_text

#: A shell command, or a function that opens its own connection.
Operation = str | Callable[..., object]

_UPDATE = r"update\s+(only\s+)?\S+\s+((as\s+)?\S+\s+)?set"  # the table may have an alias
_WRITE = re.compile(rf"(?i)\b(insert\s+into|delete\s+from|merge\s+into|{_UPDATE})\b")


@dataclass(frozen=True)
class Transaction:
    """Statements, a function of our connection, or an ``operation`` of an application that connects by itself.

    ``is_ordered``: it goes through `pghc.core`. ``client``: its CLIENT, if that is not its place in the group.
    """

    name: str
    statements: tuple[Statement, ...] = ()
    function: Callable[[Any], object] | None = None
    is_ordered: bool = False
    operation: Operation | None = None
    client: int | None = None

    @property
    def writing_texts(self) -> list[str]:
        """The SQL of the writes in its function, which an early return may skip."""
        return [text for text in self.texts if _WRITE.search(text)]

    @property
    def texts(self) -> list[str]:
        """The strings in its function."""
        return python_text.strings(self.function or self.operation)
