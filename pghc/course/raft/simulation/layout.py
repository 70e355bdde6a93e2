"""Finds out where and how a reader's server keeps its log, by watching three of them on a day without faults."""

from bdb import BdbQuit
from dataclasses import replace

from pghc.course.raft.simulation.judge import Judge
from pghc.course.raft.simulation.playing import serve
from pghc.course.raft.simulation.world import World, is_request
from pghc.course.raft.state import SEQUENCES, Layout, ServerState, StateReader, attributes_of, layout_of_new

#: A server that takes no snapshot within this many requests takes none in a simulated run.
_REQUESTS = 100
#: After the last request, the followers get this long to catch up.
_CATCH_UP_SECONDS = 10


def layout_of(server: type) -> Layout:
    """Find out how this class keeps its log by running three servers. The default layout, if they do not start."""
    world = None
    candidates = []
    try:
        world = World(server, "ABC", 0, Judge(None))
        candidates = _candidates(world.servers["A"])
        for _ in range(_REQUESTS):
            world.begin_step()
            serve(world, world.names)
        world.pass_time(world.names, _CATCH_UP_SECONDS)
    except BdbQuit:  # the reader has left the debugger
        raise
    except Exception, SystemExit:  # the simulation reports it
        if world is None:
            return Layout()

    servers = world.servers.values()
    layout = _find_log(world, candidates)
    return replace(
        layout,
        is_readable=layout.attribute == "log" and all(state.has_positions for state in _states(world, layout)),
        has_vote=all(isinstance(getattr(each, "voted_for", ...), str | None) for each in servers),
        has_commit=all(isinstance(getattr(each, "commit", None), int) for each in servers),
    )


def _candidates(new_server: object) -> list[Layout]:
    """The possible layouts of a server: one for `log`, or without that attribute, one for each list."""
    layout = layout_of_new(new_server)
    if isinstance(getattr(new_server, "log", None), SEQUENCES):
        return [layout]
    lists = {name: value for name, value in attributes_of(new_server).items() if isinstance(value, list)}
    return [replace(layout, attribute=name, dummies=len(value)) for name, value in lists.items()]


def _find_log(world: World, candidates: list[Layout]) -> Layout:
    """The list that has the first request on all servers. If `log` lacks that request, a snapshot may have it."""
    answered = list(world.judge.numbers)[:1]
    has_snapshot = any(getattr(each, "snapshot_index", 0) for each in world.servers.values())
    for layout in candidates:
        states = _states(world, replace(layout, counts_dropped=False))
        if not all(state.has_positions for state in states):
            continue
        is_kept = all(any(entry.request in answered for entry in state.log) for state in states)
        if layout.attribute == "log" or is_kept:
            compacts = bool(answered) and not is_kept
            return replace(layout, compacts=compacts, counts_dropped=not (is_kept and has_snapshot))
    return Layout()


def _states(world: World, layout: Layout) -> list[ServerState]:
    """The state of each server, read on the assumption that its log has this layout."""
    reader = StateReader(layout, world.names, is_request)
    return [reader.read(name, server) for name, server in world.servers.items()]
