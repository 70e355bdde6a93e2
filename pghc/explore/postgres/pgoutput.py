"""Reads what a database has committed, as Postgres' output plugin pgoutput sends it to a subscriber."""

import io
from collections.abc import Mapping
from typing import Literal, NamedTuple

from pghc.host.postgres_connections import BoundedConnection

#: By the name of the column, as text. A large value that an update has left alone is missing.
Values = Mapping[str, str | None]

#: A slot decodes again from the last list of running transactions in the WAL, so such a list is written this often.
READS_PER_SNAPSHOT = 20

_MESSAGES = """
    select data from pg_logical_slot_get_binary_changes(
        %s, null, null, 'proto_version', '1', 'publication_names', 'explore', 'origin', 'none')"""


class RowChange(NamedTuple):
    """One changed row, or one truncated table.

    ``old`` finds the row of an update or a delete. It has the columns of the table's replica identity.
    """

    kind: Literal["insert", "update", "delete", "truncate"]
    relation: int
    old: Values
    new: Values


class _RelationMessage(NamedTuple):
    columns: list[str]
    identity: list[str]


class Decoder:
    """A replication slot. It leaves out the writes of connections with a replication origin.

    Decoding empties the caches of ``connection``, so do not use that for anything else.
    """

    def __init__(self, connection: BoundedConnection, slot: str) -> None:
        self._connection = connection
        self._slot = slot
        self._relations: dict[int, _RelationMessage] = {}
        self._reads = 0
        # Whatever the schema has set, another connection must read these texts as the same values
        connection.execute("set datestyle = iso; set intervalstyle = postgres; set extra_float_digits = 3")
        connection.execute("select pg_create_logical_replication_slot(%s, 'pgoutput', temporary => true)", [slot])

    def commits(self) -> list[list[RowChange]]:
        """The writes of each transaction that has committed since the last call, in the order of the commits."""
        self._reads += 1
        if self._reads % READS_PER_SNAPSHOT == 0:
            self._connection.execute("select pg_log_standby_snapshot()")
        # A slot sees only flushed commits, and a client may have turned synchronous_commit off
        self._connection.execute("select pg_logical_emit_message(false, 'flush', '', flush => true)")
        commits: list[list[RowChange]] = []
        for (data,) in self._connection.execute(_MESSAGES, [self._slot], binary=True):
            message = _FieldReader(data)
            kind = message.letter()
            if kind == "B":
                commits.append([])
            elif kind == "R":
                self._read_relation(message)
            elif kind == "T":
                commits[-1] += _truncations(message)
            elif kind in "IUD":
                commits[-1].append(self._read_change(kind, message))
        return commits

    def close(self) -> None:
        """Drop the slot now. Otherwise it ends a moment after its connection."""
        self._connection.execute("select pg_drop_replication_slot(%s)", [self._slot])

    def _read_relation(self, message: _FieldReader) -> None:
        oid = message.number(4)
        message.name()  # the schema
        message.name()  # the table
        message.letter()  # the kind of replica identity
        relation = self._relations[oid] = _RelationMessage([], [])
        for _ in range(message.number(2)):
            is_identity, name = message.number(1), message.name()
            message.number(8)  # the type
            relation.columns.append(name)
            if is_identity:
                relation.identity.append(name)

    def _read_change(self, kind: str, message: _FieldReader) -> RowChange:
        oid = message.number(4)
        relation = self._relations[oid]
        rows: dict[str, Values] = {}
        while part := message.letter():
            rows["new" if part == "N" else "old"] = message.row(relation.columns)
        if kind == "I":
            return RowChange("insert", oid, {}, rows["new"])
        before = rows.get("old") or rows["new"]  # the old key is sent only if it changes
        old = {name: before[name] for name in relation.identity}
        return RowChange("update", oid, old, rows["new"]) if kind == "U" else RowChange("delete", oid, old, {})


def _truncations(message: _FieldReader) -> list[RowChange]:
    count = message.number(4)
    message.number(1)  # CASCADE and RESTART IDENTITY
    return [RowChange("truncate", message.number(4), {}, {}) for _ in range(count)]


class _FieldReader:
    """Reads the fields of one message in turn."""

    def __init__(self, data: bytes) -> None:
        self._read = io.BytesIO(data).read

    def letter(self) -> str:
        return self._read(1).decode()

    def number(self, size: int) -> int:
        return int.from_bytes(self._read(size), "big")

    def name(self) -> str:
        return b"".join(iter(lambda: self._read(1), b"\0")).decode()

    def row(self, columns: list[str]) -> Values:
        values: dict[str, str | None] = {}
        for column in columns[: self.number(2)]:
            form = self.letter()
            if form == "t":
                values[column] = self._read(self.number(4)).decode()
            elif form == "n":
                values[column] = None
        return values
