"""The kinds of result: how bad a run is, what has gone wrong in it, and the warnings, doubts and notes.

A warning says what the runs could not test. It makes the result false unless the user accepts it, and a note does not.
"""

from collections.abc import Iterable
from enum import Enum, auto
from typing import Literal, NamedTuple, get_args

from pghc.explore.model.history import Answer
from pghc.explore.model.values import Column, Field

#: Worst first.
Finding = Literal["stops", "differ", "unserial", "reader", "unknown", "safe"]
#: The part after the colon in the name of a cause or a warning. ``target``: the table or view that a statement writes.
Subject = Literal["operation", "operations", "table", "target", "column", "sequence", "other"]


def rank(finding: Finding) -> int:
    """A sort key for findings. Lower is worse."""
    return get_args(Finding).index(finding)


def worst(findings: Iterable[Finding]) -> Finding:
    return min(findings, key=rank, default="safe")


class NameKind(Enum):
    """The base of all kinds of causes, warnings and doubts that a user can accept by name.

    A name for ``[accept]`` is ``LABEL: SUBJECT``. Users keep these names, so a label never changes.
    """

    def __init__(self, label: str, subject: Subject) -> None:
        self.label = label
        self.subject = subject

    def name_for(self, *subjects: str | Column) -> str:
        return f"{self.label}: {', '.join(map(str, subjects))}"


class AnomalyKind(NameKind):
    """The kind of an anomaly, and so of a cause. ``docs/explore/report.md`` explains each."""

    SEQUENCE = "sequence", "sequence"
    UNLOGGED = "unlogged", "table"
    KEY = "key", "table"
    CONSTRAINT = "constraint", "table"
    COLUMN = "column", "column"
    UNDONE = "undone", "column"
    ROW = "row", "table"
    FOREIGN_KEY = "foreign key", "table"
    STALE_READ = "stale read", "table"
    READER = "reader", "table"
    PAIR = "pair", "operations"
    # These make a run unknown
    CHANCE = "chance", "operation"
    RANDOM_VALUE = "random value", "operation"
    ROW_COUNT = "row count", "table"
    EMULATION = "emulation", "other"


class Variant(Enum):
    """A special case within a kind of anomaly. All variants have the same name, but may need different advice."""

    PLAIN = auto()
    TIME = auto()  # the column gets the present time
    COUNTER = auto()  # its new value is a number that depends on the old one
    CLAIM = auto()  # on one database, only the first transaction would write it
    INDIRECT = auto()  # the run is right apart from this column, although no write of it is lost here
    REPLACED = auto()  # last-writer-wins has dropped one of two rows with the same key
    DISCARDED = auto()  # a product has dropped a whole transaction
    TRUNCATE = auto()  # a product does not send it
    ALONE = auto()  # a region refuses the transaction on the very rows on which it ran
    POLICY = auto()  # row-level security refuses the row
    CONCURRENT = auto()  # a reader is misled although no transaction has overtaken another
    DRAW = auto()  # the transaction has visibly asked for a random choice
    OPAQUE = auto()  # the value is an object that does not show its contents


#: The anomalies with one topic have one name.
Topic = tuple[AnomalyKind, str | Column]


class RunAnomaly(NamedTuple):
    """One reason why a run is not safe."""

    kind: AnomalyKind
    subject: str | Column
    variant: Variant = Variant.PLAIN
    #: The columns that undo it, the parent of a foreign key, the fields that have varied, a refusal or a gap.
    related: tuple[str | Field, ...] = ()
    #: The tables in which it shows. Empty if that may be any.
    tables: frozenset[str] = frozenset()
    #: The columns that it spoils.
    spoiled: frozenset[Column] = frozenset()

    @property
    def topic(self) -> Topic:
        """The anomaly's kind and subject, which identify it across runs."""
        return self.kind, self.subject


# Warnings, doubts and notes


class WarningKind(NameKind):
    """The kind of a warning. ``docs/explore/limits.md`` explains each."""

    UNTESTED = "untested", "operation"
    NO_ROW = "no row", "operation"
    NO_WRITES = "no writes", "other"
    PARAMETER = "parameter", "operation"
    POLICY = "policy", "table"
    SEQUENCE = "sequence", "sequence"
    SORTS = "sorts", "operation"
    CLOCK_CHECK = "clock check", "table"
    TIME_KEY = "time key", "table"
    ADVISORY_LOCK = "advisory lock", "operation"
    COUNTER = "counter", "operation"
    CLIENT = "client", "operation"
    COMMITS = "commits", "operation"
    CACHE = "cache", "operation"
    STRAY_WRITE = "stray write", "table"
    STRAY_READ = "stray read", "table"
    SECOND_DATABASE = "second database", "other"
    REFUSED = "refused", "operation"

    @property
    def is_local(self) -> bool:
        """Whether it concerns only its own operation."""
        return self in (WarningKind.SORTS, WarningKind.ADVISORY_LOCK, WarningKind.COUNTER)


class DoubtKind(NameKind):
    """The kind of a doubt: a sign of a conflict that no run has shown. Unlike a warning, it is settled by order."""

    LIMIT = "limit", "table"
    IDLE = "idle", "operations"
    UNTRIED = "untried", "operations"
    # A write in an operation's SQL that no run has made
    INSERT = "no insert", "target"
    UPDATE = "no update", "target"
    DELETE = "no delete", "target"


class Sign(Enum):
    """The reason for a warning, for the kinds that have several signs."""

    ALWAYS_FAILS = auto()
    ALWAYS_LISTS_ERRORS = auto()
    NEVER_CONNECTS = auto()
    DOES_NOTHING = auto()
    SENDS_NO_SQL = auto()
    NEVER_MATTERS = auto()
    NEVER_WRITES = auto()
    WRITES_SAME_VALUES = auto()
    CLIENTS_HAVE_OWN_ROWS = auto()
    READS_AT_TIMES = auto()
    WRITES_OTHER_TABLES = auto()
    GIVES_OTHER_VALUES = auto()
    DEPENDS_ON_PREVIOUS = auto()
    READS_AT_START = auto()


class OperationWrites(NamedTuple):
    """An operation's writes on the first rows as one client."""

    client: int
    failed: bool
    tables: tuple[str, ...]


class Caveat(NamedTuple):
    """A warning. ``items``: the tables, fields or functions that it is about. The rest is for some kinds only."""

    kind: WarningKind
    subject: str
    sign: Sign | None = None
    items: tuple[str, ...] = ()
    answer: Answer = Answer()
    output: str = ""
    commits: int = 0
    clients: tuple[OperationWrites, ...] = ()
    #: The SQL that has caused it.
    statement: str = ""
    #: The tables in which it may hide a conflict, if they are fewer than those of its subject.
    tables: frozenset[str] = frozenset()

    @property
    def name(self) -> str:
        return self.kind.name_for(self.subject)


class Note(NamedTuple):
    """A remark in the report that fails no run."""

    kind: Literal["errors", "midnight", "only", "same values", "same values of a command", "no ranges", "ranges"]
    subjects: tuple[str, ...] = ()
