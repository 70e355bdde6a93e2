"""Reads the log of a reader's server, which may have a dummy entry, a snapshot, and entries of its own form."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from pghc.lab._raft.attributes import attributes_of
from pghc.lab._raft.entries import BLANK, Entry, Log
from pghc.lab._raft.moments import Shown
from pghc.lab._raft.simulation.judge import Judge
from pghc.lab._raft.simulation.world import NAMES, World, is_request

#: Takes the place of each entry that a snapshot has replaced.
IN_SNAPSHOT = Entry(0, "")
#: A server that takes no snapshot within this many requests takes none in a simulated run.
_REQUESTS = 100


@dataclass(frozen=True)
class Layout:
    """``attribute``: the name of the log. ``dummies`` and ``no_commit``: the log's length and `commit` at first.

    ``compacts``: the server may drop old entries. It must then count them in `snapshot_index`, or no position is known.
    ``counts_dropped`` is false for a server that has a snapshot, but keeps its entries.
    ``is_readable``: the log is called `log`, and its entries and their positions are known.
    """

    attribute: str = "log"
    dummies: int = 0
    no_commit: int = 0
    compacts: bool = False
    counts_dropped: bool = True
    is_readable: bool = False
    has_vote: bool = False
    has_commit: bool = False

    def log(self, server: Any) -> Log | None:
        """The entries from position 1 on, or None if they cannot be read."""
        entries = _entries(getattr(server, self.attribute, None), self.dummies)
        dropped = getattr(server, "snapshot_index", None if self.compacts else 0) if self.counts_dropped else 0
        if entries is None or type(dropped) is not int:
            return None
        return (IN_SNAPSHOT,) * dropped + entries

    def appended(self, server: Any, known: int) -> Log:
        """The entries behind the first ``known`` items of the log."""
        return _entries(getattr(server, self.attribute), known) or ()

    def commit(self, server: Any) -> int | None:
        """How many entries the server takes for committed, or None if it does not say."""
        commit = getattr(server, "commit", None)
        return commit - self.no_commit if type(commit) is int else None

    def shown(self, name: str, server: Any) -> Shown:
        log = self.log(server)
        if log is None:  # even without their positions, entries help the reader
            log = _entries(getattr(server, self.attribute, None), self.dummies) or ()
        role = getattr(server, "role", "")
        return Shown(name, str(getattr(role, "value", role)), getattr(server, "term", 0), log, vote_of(server))


def vote_of(server: Any) -> str | None:
    vote = getattr(server, "voted_for", None)
    return vote if isinstance(vote, str) and len(vote) == 1 and vote in NAMES else None


def layout_of(server: type) -> Layout:
    """Watch three servers on a day without faults."""
    try:
        world = World(server, "ABC", 0, Judge(None))
    except (Exception, SystemExit):  # the simulation reports it
        return Layout()
    first = world.servers["A"]
    lengths = {name: len(value) for name, value in attributes_of(first).items() if isinstance(value, list)}
    if isinstance(log := getattr(first, "log", None), list | tuple):  # it may be a property
        lengths = {"log": len(log)}
    no_commit = Layout().commit(first) or 0
    with suppress(Exception, SystemExit):
        world.serve(_REQUESTS)

    servers = list(world.servers.values())
    layout = replace(_find_log(world, lengths), no_commit=no_commit)
    return replace(
        layout,
        is_readable=layout.attribute == "log" and all(layout.log(each) is not None for each in servers),
        has_vote=all(isinstance(getattr(each, "voted_for", ...), str | None) for each in servers),
        has_commit=all(layout.commit(each) is not None for each in servers),
    )


def _find_log(world: World, first_lengths: dict[str, int]) -> Layout:
    """The list that has the first request on all servers. If `log` lacks that request, a snapshot may have it."""
    answered = list(world.judge.numbers)[:1]
    for name, dummies in first_lengths.items():
        logs = [_entries(getattr(each, name, None), dummies) for each in world.servers.values()]
        if None in logs:
            continue
        is_kept = all(any(entry.request in answered for entry in log or ()) for log in logs)
        if name == "log" or is_kept:
            has_snapshot = any(getattr(each, "snapshot_index", 0) for each in world.servers.values())
            compacts = bool(answered) and not is_kept
            return Layout(name, dummies, compacts=compacts, counts_dropped=not (is_kept and has_snapshot))
    return Layout()


def _entries(items: object, dummies: int) -> Log | None:
    if not isinstance(items, list | tuple):
        return None
    entries = []
    for item in items[dummies:]:
        if (entry := _entry(item)) is None:
            return None
        entries.append(entry)
    return tuple(entries)


def _entry(item: Any) -> Entry | None:
    """From a dictionary or an object with a `term`, or from a sequence with one whole number. The rest may change."""
    if isinstance(item, dict):
        fields = item
    elif hasattr(item, "term"):
        fields = item._asdict() if hasattr(item, "_asdict") else attributes_of(item)
    elif isinstance(item, list | tuple):
        numbers = [value for value in item if type(value) is int]
        fields = {**dict(enumerate(item)), "term": numbers[0] if len(numbers) == 1 else None}
    else:
        return None
    term = fields.get("term")
    if type(term) is not int:
        return None
    return Entry(term, _request_in(fields) or BLANK)


def _request_in(value: object, depth: int = 3) -> str | None:
    """The simulator knows its request ids, so they may be anywhere in an entry."""
    if isinstance(value, str):
        return value if is_request(value) else None
    if value is None or isinstance(value, int) or depth == 0:
        return None
    if not isinstance(value, dict | list | tuple):
        value = attributes_of(value)
    parts = value.values() if isinstance(value, dict) else value
    for part in parts:
        if request := _request_in(part, depth - 1):
            return request
    return None
