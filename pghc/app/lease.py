"""Leases on the cluster's chain, so that a run does not begin on a chain that another run uses.

::

    /pghc/users              the generation: a lease on an unused chain, or on a fresh one, increments it
    /pghc/users/u-...        one lease, an ephemeral node that ends with the holder's session

One transaction takes a lease: it sets the parent, at the version that was read *before* the other leases, and creates
the holder's node. If two processes try at the same time, only one finds that version. A holder whose session has
expired (after a long pause) takes its lease again if the generation is unchanged. Otherwise another process has used
the chain, and the holder's writes cannot be judged.

Leases are advisory. The log itself refuses writers that would order one chain in two ways.
"""

import getpass
import json
import os
import socket
import threading
import time
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, NamedTuple

import psutil
from kazoo import exceptions as zk
from kazoo.handlers.threading import KazooTimeoutError
from kazoo.protocol.states import KazooState

from pghc.app.arguments import remaining
from pghc.app.writers.base import Appender
from pghc.app.writers.queue import Queued
from pghc.app.zookeeper.client import LOST, SESSION_SECONDS, connect
from pghc.errors import ClusterError, InUse, Unavailable
from pghc.host import ownership
from pghc.host.concurrency import Closing, polls
from pghc.topology import View

USERS = "/pghc/users"


class Holder(NamedTuple):
    """The process that holds a lease, as the lease's node in ZooKeeper describes it.

    ``what``: the purpose of the lease. ``ordering``: how its writers order the chain; empty if it only begins a chain.
    """

    what: str
    ordering: str
    pid: int
    user: str
    host: str
    since: float  # seconds since 1970

    def __str__(self) -> str:
        since = time.strftime("%H:%M:%S", time.localtime(self.since))
        return f"{self.what}: process {self.pid} of {self.user} on {self.host}, since {since}"

    @property
    def is_gone(self) -> bool:
        """Whether the process has ended, as far as this machine can tell, or has released its lease.

        Then its session ends soon, although a server that was paused may still list it.
        """
        if self in _GIVEN_BACK:
            return True
        claimant = ownership.owner_of(_claim_of(self))
        if claimant is not ownership.ClaimOwner.UNKNOWN:
            return claimant is ownership.ClaimOwner.ENDED
        is_local = self.host == socket.gethostname()
        return is_local and not psutil.pid_exists(self.pid)


def _claim_of(holder: Holder) -> str:
    return f"lease-{holder.pid}-{holder.since}"


#: The latest leases that this process has released.
_GIVEN_BACK = deque[Holder](maxlen=100)


class Lease(Closing):
    """The right to use the chain, as a context manager.

    ``what`` describes the use in the errors of other processes. With ``fresh`` the lease is exclusive, to begin a
    chain; otherwise writers with the same ``ordering`` share it. Raises `Unavailable`, or `InUse` with the holder's
    name. If that holder's process has ended, it first waits for the session to expire. ``alone``: no other process has
    used the chain since the lease was taken, as of the last `check`. ``is_in_doubt``: `try_check` has found no quorum.
    """

    def __init__(self, view: View, what: str, ordering: str = "", *, fresh: bool, timeout: float = 10.0) -> None:
        self._me = Holder(what, ordering, os.getpid(), _user(), socket.gethostname(), time.time())
        self._timeout = timeout
        self.alone = True
        self.is_in_doubt = False
        self._changed = threading.Event()  # set by the watch on the list of leases
        self.lost = threading.Event()  # set when the session expires
        self._region = view.region
        self.client = connect(view, timeout=timeout)
        self.client.add_listener(self._on_state)
        ownership.claim(_claim_of(self._me))
        try:
            self._ask("ensure_path", USERS)
            self._path, self._generation, self._version = self._join(fresh)
        except LOST as error:
            self.close()
            raise self._unavailable("take the lease of the chain") from error
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        """Release the lease by ending its ZooKeeper session."""
        _GIVEN_BACK.append(self._me)
        ownership.forget(_claim_of(self._me))
        self.client.remove_listener(self._on_state)
        self.client.end()

    def keep(self) -> None:
        """Take the lease again if its session has expired. Raises `ClusterError` if the chain was used meanwhile."""
        if self.lost.is_set() and self.client.connected:
            try:
                self._take_again()
            except LOST:  # the next call tries again
                self.lost.set()

    def check(self, timeout: float | None = None) -> None:
        """Check that no other process has begun a chain since the lease was taken, and update ``alone``.

        Takes the lease again if its session has expired. Raises `ClusterError` if the chain was used meanwhile, and
        `Unavailable` without a quorum for ``timeout`` seconds.
        """
        if timeout is None:
            timeout = self._timeout
        deadline = time.monotonic() + timeout
        for _ in polls(timeout, 0.1):  # while kazoo reconnects
            with suppress(*LOST):
                self.client.sync_async(USERS).get(timeout=min(remaining(deadline), self._timeout))
                if not self._ask("exists", self._path):
                    self._take_again()
                stat = self._ask("exists", USERS)
                if stat.version != self._version:  # another process has taken a lease
                    self.alone = False
                return
        raise self._unavailable("check the lease of the chain")

    def try_check(self, timeout: float) -> None:
        """As `check`, but without a quorum it sets ``is_in_doubt``. After that it does nothing."""
        if not self.is_in_doubt:
            try:
                self.check(timeout)
            except Unavailable:
                self.is_in_doubt = True

    def _join(self, fresh: bool) -> tuple[str, int, int]:
        """Take the lease. Returns the node's path, the generation, and the parent's version after it."""
        deadline = time.monotonic() + self._timeout + 2 * SESSION_SECONDS
        while True:
            self._changed.clear()
            data, stat = self._ask("get", USERS)
            holders = self._holders()
            conflicting = [holder for holder in holders if fresh or holder.ordering != self._me.ordering]
            if not conflicting:
                generation = int(data or 0)
                if fresh or not holders:
                    generation += 1
                with suppress(zk.RolledBackError, zk.BadVersionError):  # another process was faster: read again
                    path = self._create(generation, stat.version)
                    self.alone = not holders
                    return path, generation, stat.version + 1
                continue
            timed_out = time.monotonic() > deadline
            if timed_out or not all(holder.is_gone for holder in conflicting):
                names = "; ".join(map(str, conflicting))
                raise InUse(
                    f"the chain is in use by {names}; nothing was done",
                    "Wait until it ends, or end it. To share its chain, continue it with the same writer",
                )
            self._changed.wait(SESSION_SECONDS / 4)  # their sessions will expire

    def _holders(self) -> Sequence[Holder]:
        """The holders of all leases, oldest first. Sets a watch on their list."""
        names = self._ask("get_children", USERS, lambda _event: self._changed.set())
        holders = []
        for name in sorted(names):
            with suppress(zk.NoNodeError):  # released just now
                data, _ = self._ask("get", f"{USERS}/{name}")
                holders.append(Holder(*json.loads(data)))
        return holders

    def _create(self, generation: int, version: int) -> str:
        """Create the lease's node if the parent still has ``version``. Returns the node's path."""
        transaction = self.client.transaction()
        transaction.set_data(USERS, str(generation).encode(), version)
        transaction.create(f"{USERS}/u-", json.dumps(self._me).encode(), ephemeral=True, sequence=True)
        results = transaction.commit_async().get(timeout=self._timeout)
        for result in results:
            if isinstance(result, Exception):
                raise result
        path = results[-1]
        return str(path)

    def _take_again(self) -> None:
        """Recreate the lease's node in a new session. Raises `ClusterError` if the generation has changed."""
        self.lost.clear()
        while True:
            data, stat = self._ask("get", USERS)
            if int(data) != self._generation:
                users = "; ".join(map(str, self._holders())) or "a process that has ended"
                raise ClusterError(
                    f"{self._me.what}: its session with ZooKeeper ended, and the chain has been used by {users}",
                    "What was written cannot be judged: do it again",
                )
            with suppress(zk.RolledBackError, zk.BadVersionError):
                self._path = self._create(self._generation, stat.version)
                if stat.version != self._version:  # another process has taken a lease
                    self.alone = False
                self._version = stat.version + 1
                return

    def _ask(self, call: str, *arguments: object) -> Any:
        """The result of kazoo's method ``call``. Only its asynchronous form has a timeout."""
        send = getattr(self.client, f"{call}_async")
        return send(*arguments).get(timeout=self._timeout)

    def _on_state(self, state: str) -> None:
        """Mark the lease as lost when its ZooKeeper session ends."""
        if state == KazooState.LOST:
            self.lost.set()

    def _unavailable(self, what: str) -> Unavailable:
        return Unavailable(
            f"{self._region}: {what}: no ZooKeeper server with a quorum answered in time",
            "A quorum is more than half of the servers: see `pghc status`",
        )


class Users(Closing):
    """Watches the leases, for clients that must not append during a run, such as API nodes. Takes no lease itself.

    A run's checker could not explain their entries. A context manager. Raises `Unavailable`.
    """

    def __init__(self, view: View, *, timeout: float = 10.0) -> None:
        self._region = view.region
        self._timeout = timeout
        self._holders: Sequence[Holder] = ()
        self._known = threading.Event()
        deadline = time.monotonic() + timeout
        self._client = connect(view, timeout=timeout)
        try:
            self._client.ensure_path_async(USERS).get(timeout=remaining(deadline))
            self._client.handler.spawn(self._watch)  # kazoo would retry endlessly
            if not self._known.wait(remaining(deadline)):
                raise KazooTimeoutError
        except LOST as error:
            self.close()
            raise self._unavailable() from error

    def check(self) -> None:
        """Raise `InUse` with the holders' names if any process has a lease. Reads a cache, which a watch updates.

        Without a connection the cache may be stale, so call `ask` before appends that have waited are sent.
        """
        self._refuse(self._holders)

    def ask(self, timeout: float) -> None:
        """Raise `InUse` if the region's ZooKeeper server lists a lease, or `Unavailable` after ``timeout`` seconds."""
        deadline = time.monotonic() + timeout
        while True:
            try:
                names = self._client.get_children_async(USERS).get(timeout=remaining(deadline))
                read = partial(self._read, timeout=remaining(deadline))
                holders = self._read_all(names, read)
            except zk.NoNodeError:  # ZooKeeper's data has been emptied
                return
            except LOST as error:
                if time.monotonic() > deadline:
                    raise self._unavailable() from error
                time.sleep(0.05)  # the connection has broken, and the next request waits for a new one
            else:
                self._refuse(holders)
                return

    def guard(self, writer: Appender) -> None:
        """Make a writer with a queue call `ask` before each batch, as a run may have begun while the appends waited.

        Other writers are left unchanged.
        """
        if isinstance(writer, Queued):
            writer.add_condition(self.ask)

    def _refuse(self, holders: Sequence[Holder]) -> None:
        """Raise `InUse` if there are any holders."""
        if holders:
            raise InUse(
                f"{self._region}: the chain is in use by {'; '.join(map(str, holders))}; nothing was written",
                "Append when it has ended",
            )

    def _unavailable(self) -> Unavailable:
        return Unavailable(
            f"{self._region}: ask who uses the chain: no answer from ZooKeeper in time, nothing was written",
            "A quorum is more than half of the servers: see `pghc status`",
        )

    def close(self) -> None:
        """End the watch and its ZooKeeper session."""
        self._client.end()

    def _watch(self) -> None:
        """Set a ZooKeeper watch that refreshes the holders whenever a lease is taken or released."""
        with suppress(zk.KazooException):  # closed before the first answer
            self._client.ChildrenWatch(USERS, self._refresh_holders)

    def _refresh_holders(self, names: Sequence[str]) -> None:
        # Retried if the connection breaks, because kazoo calls this again only for changed names
        read = partial(self._client.retry, self._read, timeout=self._timeout)
        self._holders = self._read_all(names, read)
        self._known.set()

    def _read_all(self, names: Sequence[str], read: Callable[[str], Holder]) -> Sequence[Holder]:
        holders = []
        for name in names:
            with suppress(zk.NoNodeError):  # released just now
                holders.append(read(name))
        return holders

    def _read(self, name: str, timeout: float) -> Holder:
        try:
            data, _ = self._client.get_async(f"{USERS}/{name}").get(timeout=timeout)
        except KazooTimeoutError as error:  # which kazoo does not retry
            raise zk.OperationTimeoutError from error
        return Holder(*json.loads(data))


def _user() -> str:
    """The login name of this process's user, or the numeric id if the user has no name."""
    try:
        return getpass.getuser()
    except KeyError, OSError:  # a container's user may have no name
        return str(os.getuid())
