"""One observer per cluster for all widgets of a program, because a notebook's cell may be run any number of times."""

import threading
from dataclasses import dataclass, field
from functools import partial

from pghc.cluster.interface import Backend
from pghc.lab.live.show import Show, watch


@dataclass
class _SharedShow:
    """The one `Show` that observes a cluster, and those of the widgets that use it."""

    show: Show
    users: set[Show] = field(default_factory=set)
    resting: set[Show] = field(default_factory=set)  # the users that need no new events now


_watched: dict[tuple[object, ...], _SharedShow] = {}
_lock = threading.Lock()


def share(backend: Backend) -> Show:
    """Like `watch`, but the threads that read a cluster are shared, and end when the last result is closed."""
    view = backend.view(backend.topology.central)
    cluster = (view.credentials.password, *view.addresses.values())
    with _lock:
        if cluster not in _watched:
            _watched[cluster] = _SharedShow(watch(backend))
        watched = _watched[cluster]
        user = Show(watched.show.view, watched.show.stream)
        user.backend = watched.show.backend
        user.control = watched.show.control
        user.close = partial(_leave, cluster, user)
        user.need = partial(_need, watched, user)
        watched.users.add(user)
        _start_or_stop_observer(watched)
        return user


def _need(watched: _SharedShow, user: Show, is_needed: bool) -> None:
    """Record whether ``user`` needs new events, and start or stop the observer accordingly."""
    with _lock:
        if user not in watched.users:  # it is closed
            return
        if is_needed:
            watched.resting.discard(user)
        else:
            watched.resting.add(user)
        _start_or_stop_observer(watched)


def _start_or_stop_observer(watched: _SharedShow) -> None:
    """Let the observer work if any user needs it, and rest otherwise."""
    assert watched.show.control
    observer = watched.show.control.observer
    if watched.users <= watched.resting:
        observer.close()
    elif observer.stopped:
        observer.start()


def _leave(cluster: tuple[object, ...], user: Show) -> None:
    """Remove one user of the cluster's shared observer, and close the observer after the last user."""
    with _lock:
        watched = _watched.get(cluster)
        if watched is None:
            return
        watched.users.discard(user)
        watched.resting.discard(user)
        if watched.users:
            _start_or_stop_observer(watched)
            return
        del _watched[cluster]
    watched.show.close()
