"""The result of `check_setup`, `approve_setup` and `change_schema`."""

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass
from typing import NamedTuple

from ..support.redaction import redacted

UNCHANGED = "Nothing was changed"
#: An approval may be the last step of a migration or a recovery, which has changed much.
NOT_APPROVED = "No approval was written"


class Problem(NamedTuple):
    """One thing that would break a guarantee. ``what`` describes it, and ``kind`` is its category, such as "chain".

    ``repair`` holds statements to run on ``node``, one by one and in autocommit. It is empty if no SQL can repair the
    problem, and then ``what`` says what to do.

    The kinds are:

    - server, version: a replica, Postgres before 16 or after 19, ``wal_level``, too few workers, slots or origins
    - approval: the record of `approve_setup` is missing or out of date, or it would refuse these primaries
    - identity, chain: a primary's id, or the table ``chain`` with its key and trigger, is missing or wrong
    - entries: a primary lacks an entry that its subscriptions will never bring
    - rows: `approve_setup` has found that the rows of a table differ, or could not compare them
    - pooler: the connection leads to a pooler, and is not a `SessionPooled`
    - subscription, stopped, slot: a subscription is missing, has a wrong option, does not run, or has lost its slot
    - publication, unreplicated: a table, action, row or column does not replicate, or a local table or sequence does
    - difference: the primaries differ in tables, columns, constraints, indexes, functions, encoding or locale
    - key, foreign-key: a table has no usable replica identity, or a key joins a local table to a replicated one
    - sequence: two primaries generate the same values, or values that are in use
    - check, search-path, trigger: a constraint, a function or a trigger acts differently on replicated rows
    - rights, role: a subscription or a writing role lacks a privilege, or has a harmful setting
    - durability, slot-limit, time-out: a setting can lose commits, invalidate a slot, or break or hang a connection
    - origin: a killed `change_schema` or `only_here` has left its replication origin
    - local: a name in ``local`` matches nothing
    - unchecked: the check could not read something, or a primary did not answer
    """

    node: str
    kind: str
    what: str
    repair: tuple[str, ...] = ()

    @property
    def stops_writers(self) -> bool:
        """Whether some transactions are refused or wait until the repair. Otherwise they commit, and run the risk."""
        return isinstance(self, Obstacle)


class Obstacle(Problem):
    """A problem that stops writers."""


@dataclass(frozen=True, repr=False)
class Report:
    """The result of `check_setup`. True if there is no problem.

    ``nodes`` has the node_id of each given primary. Run the repairs in the order of ``problems``.
    """

    nodes: tuple[str, ...]
    problems: tuple[Problem, ...]

    def __bool__(self) -> bool:
        return not self.problems

    def __repr__(self) -> str:
        if not self.problems:
            return f"Found no problem in the set-up of {listed(self.nodes)}."
        nodes_with = defaultdict(list)
        for each in self.problems:
            label = f"{each.kind}, stops writers" if each.stops_writers else each.kind
            nodes_with[label, each.what, each.repair].append(each.node)
        count = "1 problem" if len(nodes_with) == 1 else f"{len(nodes_with)} problems"
        paragraphs = [f"Found {count} in the set-up of {listed(self.nodes)}."]
        for (label, what, repair), nodes in nodes_with.items():
            lines = [f"{listed(nodes)} [{label}]: {what}"]
            for statement in repair:
                lines.append(f"    {statement};")
            paragraphs.append("\n".join(lines))
        return "\n\n".join(paragraphs)


class ReportAfterChange(Report):
    """A report that first says that the migration has committed, so that its problems do not read as a failure."""

    def __repr__(self) -> str:
        return f"The change is committed. {super().__repr__()}"


class ReportAfterApproval(Report):
    """A report that first says that the set-up is approved, although it may have problems."""

    def __repr__(self) -> str:
        return f"The set-up is approved. {super().__repr__()}"


def listed(names: Iterable[str]) -> str:
    """The names, separated by commas."""
    return ", ".join(names)


def first_line(error: Exception) -> str:
    return redacted(error).strip().partition("\n")[0]
