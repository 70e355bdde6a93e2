"""A program for the released versions, whose subclasses override the methods of a writer.

``python subclasses.py NAME`` reads a view from its standard input, and appends two entries. It prints their numbers,
and the overrides that were called.
"""

from __future__ import annotations

import inspect
import json
import sys
from uuid import uuid4

from pghc.topology import View
from pghc.writers import open_writer, writer_class

NAME = sys.argv[1]
called = set()


def noted(name, method):
    def override(self, *arguments, **options):
        called.add(name)
        return method(self, *arguments, **options)

    return override


def overriding(kind):
    """A subclass that overrides every public method."""
    methods = inspect.getmembers(kind, inspect.isfunction)
    return type("Overriding", (kind,), {name: noted(name, each) for name, each in methods if name[0] != "_"})


Overriding = overriding(writer_class(NAME))


class WithSteps(Overriding):
    """Also overrides the steps of `Causal`, with the parameters that they had in 0808f06."""

    def write(self, requests):
        return super().write(requests)

    def _wait_for_predecessors(self, position, requests):
        called.add("_wait_for_predecessors")
        super()._wait_for_predecessors(position, requests)

    def _settle(self, first, entries):
        called.add("_settle")
        return super()._settle(first, entries)


kind = "WithSteps" if NAME == "causal" else "Overriding"
with open_writer(f"__main__:{kind}", View.from_dict(json.load(sys.stdin))) as writer:
    numbers = [writer.append(str(uuid4()), 60).zk_id for _ in range(2)]
print(json.dumps({"numbers": numbers, "called": sorted(called)}))
