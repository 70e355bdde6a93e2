"""The check of lesson 01."""

from __future__ import annotations

from collections.abc import Callable
from itertools import permutations

from pghc.lab.checking import Wrong, checker

__all__ = ["visible"]

Comment = dict[str, str | None]


@checker
def visible(visible: Callable[[list[Comment]], list[str]]) -> str:
    """`visible` gives the ids of the comments that may be shown, none before the one that it answers."""
    thread: list[tuple[str, str | None]] = [("c", None), ("r", "c"), ("rr", "r"), ("x", None), ("a", "rr"), ("s", "c")]
    for size in range(len(thread) + 1):
        for arrived in permutations(thread, size):
            given: list[Comment] = [{"id": name, "reply_to": parent} for name, parent in arrived]
            shown: object = visible([dict(comment) for comment in given])
            names = [name for name, _ in arrived]
            if not isinstance(shown, list) or not all(isinstance(each, str) for each in shown):
                raise Wrong(f"Return a list of ids, not {shown!r}.")
            for name, parent in thread:
                whole, at = True, parent
                while at:
                    whole, at = whole and at in names, dict(thread)[at]
                order = ", ".join(f"{n} (answers {p})" if p else n for n, p in arrived)
                told = f"comments arrive in the order {order}" if order else "nothing arrived"
                if name in names and whole and name not in shown:
                    raise Wrong(f"When {told}, you hide {name}, but everything that it answers has arrived.")
                if name in shown and name not in names:
                    raise Wrong(f"When {told}, you show {name}, which has not arrived.")
                if name in shown and not whole:
                    raise Wrong(f"When {told}, you show {name}, but not everything that it answers, directly or not.")
                if name in shown and parent in shown and shown.index(name) < shown.index(parent):
                    raise Wrong(f"When {told}, you show {name} above {parent}, which it answers.")
            if len(set(shown)) != len(shown):
                raise Wrong(f"You show a comment twice: {shown!r}.")
    return "In whatever order comments arrive, your page never shows an answer without everything that it answers."
