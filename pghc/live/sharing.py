"""One observer per cluster for all widgets of a program, because a notebook's cell may be run any number of times."""

from __future__ import annotations

import threading
from dataclasses import dataclass, field
from functools import partial

from pghc.cluster import Backend
from pghc.live.show import Show, watch

__all__ = ["share"]


@dataclass
class _Watched:
    show: Show
    users: set[Show] = field(default_factory=set)


_watched: dict[tuple[object, ...], _Watched] = {}
_lock = threading.Lock()


def share(backend: Backend) -> Show:
    """Like `watch`, but the threads that read a cluster are shared, and end when the last result is closed."""
    view = backend.view(backend.topology.central)
    cluster = (view.credentials.password, *view.addresses.values())
    with _lock:
        if cluster not in _watched:
            _watched[cluster] = _Watched(watch(backend))
        watched = _watched[cluster]
        user = Show(watched.show.view, watched.show.stream)
        user.backend = watched.show.backend
        user.control = watched.show.control
        user.close = partial(_leave, cluster, user)
        watched.users.add(user)
        return user


def _leave(cluster: tuple[object, ...], user: Show) -> None:
    with _lock:
        watched = _watched.get(cluster)
        if watched is None:
            return
        watched.users.discard(user)
        if watched.users:
            return
        del _watched[cluster]
    watched.show.close()
