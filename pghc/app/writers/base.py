"""What a writer is (`Appender`), what all writers share (`Base`), and what a user's own class lacks to be one."""

import inspect
import threading
import time
from annotationlib import Format
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from typing import Any, Protocol, Self, runtime_checkable

from pghc.app.arguments import remaining
from pghc.app.postgres.store import Store
from pghc.app.writers.checked_connections import CheckedLog, CheckedStore, LoneStore
from pghc.app.writers.housekeeping import Housekeeping
from pghc.app.zookeeper.log import Log
from pghc.app.zookeeper.orderings import connect_and_decide
from pghc.core.chain import Row
from pghc.errors import BadInput, Indefinite, WrongKind
from pghc.host.concurrency import Closing
from pghc.topology import View

#: The timeout of `Base.check_chain`.
CHECK_SECONDS = 1.0

#: Called with the name of each step that a writer has just done, so tests can stop it there.
Step = Callable[[str], None]


def no_step(_name: str) -> None:
    """The default `Step`, which does nothing."""


class Appender(Protocol):
    """Appends entries to the chain from one region. Safe for many threads.

    ``steps``: the names of an append's steps, in order; a writer may be killed after any of them. ``ordered``: there
    is one total order of entries, so readers can ask for a prefix. ``exactly_once``: a retry with the same request id
    is safe. ``ordering``: how this writer orders a chain. Only writers with the same ordering can share one.

    A run makes one with ``MyWriter(view, step)`` for the region ``view.region``, and uses it in a ``with`` block. The
    writer calls ``step(name)`` after each step. Without ``steps``, random faults kill it at any point. `Base` provides
    all but `append`: no steps, neither ordered nor exactly once, and the class's name as the ordering.
    """

    steps: tuple[str, ...]
    ordered: bool
    exactly_once: bool
    ordering: str

    def append(self, request_id: str, timeout: float = 10.0) -> Row:
        """Append one entry and return it once it is in this region's primary.

        ``request_id``: a UUID, new for each append, the same for each retry of it. Ends within ``timeout`` seconds and
        a tenth. Raises `BadInput`, `WrongKind`, `Unavailable` or `Conflict` if the append certainly did not happen,
        `Indefinite` if it may have happened or may still happen.
        """

    def close(self) -> None:
        """Close connections and sessions, end threads."""

    def __enter__(self) -> Self: ...

    def __exit__(self, *_: object) -> None: ...


@runtime_checkable
class _Writes(Protocol):
    """A writer that needs a queue in front of it: see `Base`."""

    def write(self, requests: Sequence[str], deadline: float) -> dict[str, Row]: ...


class Base(Closing):
    """The base class of all writers: it opens their connections, and checks that a chain has their ordering.

    A subclass has an ``append``, as `Appender` describes it, or a ``write``::

        def write(self, requests: Sequence[str], deadline: float) -> dict[str, Row]: ...

    ``write`` appends several requests at once, until a time of the monotonic clock, and returns their entries.
    `open_writer` puts a queue in front of it. Callers then use ``append``, and ``write`` gets all waiting requests.
    """

    steps: tuple[str, ...] = ()
    ordered = False
    exactly_once = False
    ordering = ""  # default: the class's name
    alone = False  # needs no agreement between regions, so no quorum
    uses_log = False  # has ``sequencer`` to take positions in the log, and ``log`` to read it

    view: View
    store: Store
    sequencer: Log  # takes positions
    log: Log  # reads entries
    _resources: ExitStack
    _joined: int | None = None
    _has_sequencer = False  # a subclass that opens its own connections may have none

    def __init__(self, view: View | None = None, step: Step = no_step) -> None:
        """Connect to the servers of ``view``'s region. Without ``view``, the subclass opens its own connections."""
        self.step = step
        self.closed = threading.Event()
        if view:
            self.view = view
            with ExitStack() as stack:
                self._open(stack)
                self._resources = stack.pop_all()

    def _open(self, stack: ExitStack) -> None:
        queued = isinstance(self, _Writes)  # then the queue joins the chain before a write, and does the housekeeping
        if self.alone:
            self.store = stack.enter_context(LoneStore(self.view))
        elif queued:
            self.store = stack.enter_context(CheckedStore(self.view, self.check_chain))
        else:
            self.store = stack.enter_context(Store(self.view))
        if not self.uses_log:
            return
        # Two sessions: ZooKeeper answers each in order, and reads would wait for entries that are being created
        sequencer = Log(self.view) if queued else CheckedLog(self.view, self._join_current)
        self.sequencer = stack.enter_context(sequencer)
        self._has_sequencer = True
        self.log = stack.enter_context(Log(self.view))
        self.store.follow(self.log.client)
        if not queued:
            housekeeping = Housekeeping(self.store, sequencer, lambda _trouble: None)
            stack.callback(housekeeping.close)

    def __init_subclass__(cls) -> None:
        super().__init_subclass__()
        cls.ordering = cls.ordering or cls.__name__.lower()
        cls.uses_log = cls.uses_log or issubclass(cls, _Writes)

    @property
    def node_id(self) -> str:
        """The database node that accepts appends now: the region's primary."""
        return self.store.node

    def join(self, view: View, chain: int, timeout: float, known: str = "nothing was sent") -> None:
        """Make sure that the chain that began at log position ``chain`` has this writer's ordering.

        The first writer of a chain decides the ordering by consensus, and the primary stores the decision. Raises
        `WrongKind` if the chain has another ordering, and `Unavailable` without a quorum or primary. The message of
        `WrongKind` ends with ``known``, the effects so far. Does nothing for the chain joined last, or if ``alone``.
        """
        if chain == self._joined or self.alone:
            return
        deadline = time.monotonic() + timeout
        cursor = self.store.cursor(timeout)
        has_entries = cursor.chain == chain and cursor.zk_id > 0
        # If a chain has entries and no decision yet, a writer that needs no agreement has begun it
        proposed = "naive" if has_entries else self.ordering
        decided = self._decide(view, chain, proposed, remaining(deadline))
        if decided != self.ordering:
            writers = "causal or broadcast" if decided == "log" else decided
            raise WrongKind(
                f"{view.region}: this chain is ordered by {decided!r}, "
                f"this writer orders by {self.ordering!r}, {known}",
                f"Begin a new chain, as `pghc run` does, or use a writer of this ordering: {writers}",
                node=view.primary(),
            )
        self.store.mark(chain, decided, remaining(deadline))  # for regions without a quorum
        self._joined = chain

    def _decide(self, view: View, chain: int, proposed: str, timeout: float) -> str:
        """The chain's ordering as decided in ZooKeeper, which is ``proposed`` if there was no decision before."""
        if self._has_sequencer:
            return self.sequencer.ordering(chain, proposed, timeout)
        return connect_and_decide(view, chain, proposed, timeout)

    def _join_current(self, timeout: float) -> None:
        """Make sure that the primary's current chain has this writer's ordering."""
        deadline = time.monotonic() + timeout
        chain = self.store.cursor(timeout).chain
        self.join(self.view, chain, remaining(deadline))

    def check_chain(self, chain: int) -> None:
        """Check that log entries may be applied to this chain. Raises `WrongKind` or `Unavailable`, as `join` does.

        A writer may have sent its entry without knowing that a chain with another ordering had begun.
        """
        self.join(self.view, chain, CHECK_SECONDS, "nothing of the log is inserted")

    def close(self) -> None:
        """Close the writer's connections and sessions, and end its housekeeping."""
        self._resources.close()


@contextmanager
def may_have_happened(node: str, what: str) -> Iterator[None]:
    """Make every error in the block `Indefinite`, because part of the append may be in the log by now."""
    try:
        yield
    except Indefinite:
        raise
    except Exception as error:
        cause = getattr(error, "what", None) or repr(error)
        remedy = getattr(error, "remedy", "") or "Retry with the same request id, if this writer is safe to retry"
        raise Indefinite(f"{node}: {what}: {cause}; it may have happened", remedy, node=node) from error


# The check of a ``module:Class`` writer

#: Each part of the contract, as the error names it.
_PARTS = {
    "__init__": "a constructor that takes (view, step)",
    "append": "a method append(request_id, timeout)",
    "__enter__": "__enter__",
    "__exit__": "__exit__",
    "ordering": "the attribute ordering",
    "ordered": "the attribute ordered",
    "exactly_once": "the attribute exactly_once",
    "steps": "the attribute steps",
}
_DERIVE_FROM_BASE = "Derive it from pghc.Base, which has everything but append. docs/lab/writers.md has an example."


def require_parts(name: str, kind: Any, needed: Collection[str]) -> None:
    """Raise `BadInput` unless the writer is a class with the ``needed`` parts. The error lists all that it lacks."""
    if not isinstance(kind, type):
        raise BadInput(f"the writer {name!r} is not a class; nothing was written", _DERIVE_FROM_BASE)
    lacking = [part for part in _PARTS if not _has_part(kind, part)]
    if any(part in needed for part in lacking):
        raise BadInput(
            f"the writer {name!r} lacks {', '.join(_PARTS[part] for part in lacking)}; nothing was written",
            _DERIVE_FROM_BASE,
        )


def _has_part(kind: type, part: str) -> bool:
    """Whether a writer's class provides this member of the `Appender` contract."""
    if part == "__init__":
        return _accepts(kind, "view", "step")
    if part == "append" and issubclass(kind, Base) and "write" in dir(kind):
        return True  # the lab's queue provides it
    return part in dir(kind)


def _accepts(function: Any, *arguments: str) -> bool:
    try:
        inspect.signature(function, annotation_format=Format.STRING).bind(*arguments)
    except TypeError, ValueError:
        return False
    return True
