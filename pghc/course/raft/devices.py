"""The disk and the clock that lesson 16's server gets as arguments, in a process and in the simulation."""

import json
from collections.abc import Callable
from pathlib import Path
from random import Random
from typing import Any

#: Like `json.dumps`, on which a simulation spends a quarter of its time. A cycle raises RecursionError.
to_json = json.JSONEncoder(check_circular=False, separators=(",", ":")).encode
_DECODER = json.JSONDecoder()


def from_json(text: str) -> Any:
    """Parse a text of `to_json`. It has no spaces around it, so this can be quicker than `json.loads`."""
    return _DECODER.raw_decode(text)[0]


class Clock:
    """A server's source of time and of random timeouts. ``now()`` is the time in seconds."""

    def __init__(self, now: Callable[[], float], seed: str | None = None) -> None:
        self.now = now
        self._chance = Random(seed)  # noqa: S311 (no secret)

    def between(self, least: float, most: float) -> float:
        """A random time, from ``least`` to ``most`` seconds ahead."""
        return self.now() + self._chance.uniform(least, most)


class FileDisk:
    """Keeps one JSON value. It survives a killed process, but no power failure."""

    def __init__(self, file: Path) -> None:
        self._file = file

    def load(self) -> Any:
        return json.loads(self._file.read_text()) if self._file.exists() else None

    def save(self, value: object) -> None:
        draft = self._file.with_suffix(".new")
        draft.write_text(json.dumps(value))
        draft.replace(self._file)


class MemoryDisk:
    """Keeps one JSON value as text, so that a later change of that value does not reach the disk."""

    def __init__(self) -> None:
        self.text = "null"
        self._last: tuple[object, str] = (None, self.text)  # a copy of the value that was saved last, and its text

    def load(self) -> Any:
        return from_json(self.text)

    def save(self, value: object) -> None:
        """Store the value as JSON.

        A server may save the same value before each message. Comparing it is quicker than making JSON again.
        """
        copy, text = self._last
        if value != copy:
            text = to_json(value)
            self._last = (from_json(text), text)
        self.text = text
