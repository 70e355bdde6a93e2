"""All that the search has executed. The later stages need nothing else, so they can judge it again without a server."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import chain
from typing import NamedTuple

from pghc.explore.model.history import Effect, PlayedRun
from pghc.explore.model.products import POSTGRES
from pghc.explore.model.schedule import Admits, deliveries
from pghc.explore.model.schema import FIRST_ROWS, Change, Schema, SequencePosition, StartState, TableRow
from pghc.explore.model.transaction import Transaction
from pghc.explore.model.values import Column

#: For each transaction, the positions that give it a range of its own in each sequence.
Ranges = Mapping[int, Sequence[SequencePosition]]


@dataclass(frozen=True)
class Runs:
    """The runs of one group. Each of the ``passes`` has one run of each serial order on one database.

    The first and the last pass enclose the ``replicated`` runs in time.
    """

    passes: Sequence[Sequence[PlayedRun]] = ()
    replicated: Sequence[PlayedRun] = ()

    def __iter__(self) -> Iterator[PlayedRun]:
        return chain(*self.passes, self.replicated)

    @property
    def serial(self) -> Sequence[PlayedRun]:
        """The runs of the first serial pass."""
        return self.passes[0] if self.passes else ()

    @property
    def executed(self) -> list[PlayedRun]:
        """The runs that are not replays. Only they have new values."""
        return [run for run in self if not run.is_replay]

    def mapped(self, change: Callable[[PlayedRun], PlayedRun]) -> Runs:
        return Runs([list(map(change, runs)) for runs in self.passes], list(map(change, self.replicated)))


@dataclass(frozen=True)
class PlayedGroup:
    """One pair or group of transactions with its runs. If they cannot meet, none of the runs is replicated."""

    transactions: Sequence[Transaction]
    runs: Runs = field(default_factory=Runs)
    replication: str = POSTGRES
    #: How many schedules the trial covers.
    orders: int = 0
    #: Serial runs whose read sets have rows.
    watched: Sequence[PlayedRun] = ()
    #: The sequences from which several of the transactions draw.
    shared: tuple[str, ...] = ()
    ranges: Ranges = field(default_factory=dict)
    #: Each schedule was played with every order of its commits.
    all_clocks: bool = False
    start: StartState = FIRST_ROWS

    @property
    def has_one_client(self) -> bool:
        """Whether both transactions run with the same CLIENT."""
        return any(transaction.client for transaction in self.transactions)

    @property
    def is_further(self) -> bool:
        """Whether the search for start states has added it."""
        return bool(self.start.path) or self.has_one_client

    @cached_property
    def names(self) -> tuple[str, ...]:
        return tuple(transaction.name for transaction in self.transactions)

    @cached_property
    def labels(self) -> list[str]:
        """The names, with a number for a transaction that runs beside itself."""
        labels = []
        for position, name in enumerate(self.names, 1):
            labels.append(name if self.names.count(name) == 1 else f"{name} #{self.names[:position].count(name)}")
        return labels

    @property
    def is_one_twice(self) -> bool:
        """Whether the group is one transaction beside itself."""
        return len(self.names) == 2 and self.names[0] == self.names[1]

    @property
    def ranged(self) -> tuple[str, ...]:
        """The shared sequences in which each transaction has a range of its own."""
        return self.shared if self.ranges else ()

    @property
    def shares_numbers(self) -> bool:
        """Whether two regions may draw the same number, so that even a total order is not like one database."""
        return bool(self.shared) and not self.ranges

    @property
    def deliveries(self) -> dict[str, Admits]:
        """The kinds of delivery for this group, each with a test of whether it admits a schedule."""
        return deliveries([number for number, transaction in enumerate(self.transactions) if transaction.is_ordered])


class Request(NamedTuple):
    """One run of an operation. ``scanned``: the tables that it has read, if it ran on the first rows and we know."""

    client: int
    commits: Sequence[Sequence[Change]]
    scanned: frozenset[str] | None
    is_first: bool = False  # since the server has started


class Probe(NamedTuple):
    """One operation on the first rows, on a new and on a used server. The later two have the reverse order."""

    new: Effect
    used: Effect
    used_later: Effect
    new_later: Effect


@dataclass
class UnrepeatableWork:
    """Observations that may reveal work that no region can repeat. *Stray* means: while no operation ran."""

    requests: dict[str, list[Request]] = field(default_factory=dict)
    probes: dict[str, Probe] = field(default_factory=dict)
    #: For each operation, what its first run has printed, with the server's output and the errors of Postgres.
    outputs: dict[str, str] = field(default_factory=dict)
    read_at_start: set[str] = field(default_factory=set)
    stray_reads: set[str] = field(default_factory=set)
    stray_commits: list[Sequence[Change]] = field(default_factory=list)
    #: For each table, a statement that has used it at the start or as a stray.
    statements: dict[str, str] = field(default_factory=dict)
    #: The other databases of the scratch server that it has written.
    second_databases: set[str] = field(default_factory=set)
    password: str = field(default="", repr=False)


class PossibleLimit(NamedTuple):
    """A limit on a table's rows, or on a counter in it, that may lie beyond the search for start states.

    The repeats of ``writer`` found no end, and ``reader`` looks at their rows. It may act on them, up to a limit.
    """

    reader: str
    writer: str
    table: str


@dataclass
class Reach:
    """How far the search for start states has gone."""

    repeats: int = 0
    #: The transactions that could have been repeated further.
    endless: list[str] = field(default_factory=list)
    limits: list[PossibleLimit] = field(default_factory=list)
    #: The operations whose repeats ended only because a client could do nothing, each with that client's number.
    unknown_clients: dict[str, int] = field(default_factory=dict)
    #: The pairs that were not played from all their start states.
    untried: list[tuple[str, ...]] = field(default_factory=list)
    #: The transactions that could not be judged on some later state, each with the reason.
    refusals: dict[str, str] = field(default_factory=dict)
    #: The error that has ended the search, and its remedy.
    error: str = ""
    remedy: str = ""
    #: As in `SearchEvidence`, but seen only on the later states.
    observations: UnrepeatableWork = field(default_factory=UnrepeatableWork)
    numbered: dict[Column, TableRow] = field(default_factory=dict)


@dataclass(frozen=True)
class SearchEvidence:
    """What the search under one ``replication`` has learned besides its trials."""

    schema: Schema
    transactions: Sequence[Transaction]
    replication: str = POSTGRES
    together: bool = False
    has_ranges: bool = False
    #: How many schedules the trials on the first rows cover, including the second try with ranges.
    orders: int = 0
    #: With ranges, the columns that get a number from a sequence, each with such a row.
    numbered: Mapping[Column, TableRow] = field(default_factory=dict)
    observations: UnrepeatableWork = field(default_factory=UnrepeatableWork)
    reach: Reach = field(default_factory=Reach)
    #: The transactions that ``only`` has left out.
    left_out: tuple[str, ...] = ()
    #: The accepted files, variables and commands that may lead the application to another server.
    other_databases: tuple[str, ...] = ()
    #: The date is an input like the rows, but we cannot set it back between two runs.
    has_crossed_midnight: bool = False
    #: The interrupt or the error that has ended the run, and that the caller gets.
    stop: str = ""

    @property
    def why_incomplete(self) -> str:
        """The reason why the exploration ended early. Empty if it has reached its end."""
        return self.stop or (f"on a later state, {self.reach.error}" if self.reach.error else "")
