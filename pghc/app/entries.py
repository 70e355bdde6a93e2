"""The log's format in ZooKeeper: entries, the segments that hold them, and their positions. Pure.

Creating a node is agreed on by a quorum, and its place among its siblings is its *log position*. Positions start at 1,
have no gaps, and continue across sessions, servers and segments::

    /pghc/log                                         {"first": 1}       the number of the oldest segment
    /pghc/log/s0000000001                             {"base": 0}        a segment: positions base + 1, base + 2, ...
    /pghc/log/s0000000001/n-0000000000                position 1: {"node_id": ..., "requests": ...}
"""

import json
import re
import struct
from base64 import b64decode, b64encode
from collections.abc import Sequence
from typing import NamedTuple

from pghc.app.arguments import REQUEST_ID
from pghc.core.chain import NODE_ID

LOG = "/pghc/log"
SEGMENT_NAME = re.compile(r"s[0-9]{10}")

_GROUPS = struct.Struct("8s4s4s4s12s")  # of a UUID's text, between the hyphens


class Entry(NamedTuple):
    """An entry of the log: the database node that accepts the rows, and the request ids of the appends.

    ``everywhere``: the entry is of "broadcast", so each region inserts the rows itself, and none are replicated.
    ``begins``: a new chain begins here.
    """

    node_id: str
    requests: tuple[str, ...]
    everywhere: bool = False
    begins: bool = False

    def encode(self) -> bytes:
        """JSON, with the ids in base64: as a list of strings they cost ZooKeeper a third more time."""
        flags = {name: True for name in ("everywhere", "begins") if getattr(self, name)}
        packed = b64encode(bytes.fromhex("".join(self.requests).replace("-", ""))).decode()
        return json.dumps({"node_id": self.node_id, "requests": packed} | flags).encode()

    @classmethod
    def decode(cls, data: bytes | None) -> Entry:
        """The entry; ``VOID``, which has no appends, if ``data`` cannot be read.

        All readers must agree on it. So nested data is refused, and numbers stay text: how deep and how long they may
        be depends on the reader's Python.
        """
        if not data or data.count(b"{") > 1 or data.count(b"[") > 1:
            return VOID
        try:
            fields = json.loads(data, parse_int=str)
            node_id = fields["node_id"]
            requests = fields["requests"]
            if fields.get("begins") is True:
                return BEGIN
            if type(requests) is list and all(map(REQUEST_ID.fullmatch, requests)):  # an older format
                found = tuple(requests)
            else:
                groups = _GROUPS.iter_unpack(b64decode(requests, validate=True).hex().encode())
                found = tuple([b"-".join(each).decode() for each in groups])
            if NODE_ID.fullmatch(node_id):
                return cls(node_id, found, fields.get("everywhere") is True)
        except ValueError, TypeError, KeyError, AttributeError, struct.error:
            pass
        return VOID


VOID = Entry("", ())
BEGIN = Entry("", (), begins=True)


class Segment(NamedTuple):
    """A node whose children are the entries from position ``base + 1`` on."""

    number: int
    base: int

    @property
    def path(self) -> str:
        return f"{LOG}/s{self.number:010d}"

    def node(self, position: int) -> str:
        return f"{self.path}/n-{position - self.base - 1:010d}"

    def position(self, created: str) -> int:
        return self.base + int(created[-10:]) + 1


def position_of(segment: Segment, results: Sequence[object]) -> int | None:
    """The position of the created entry, from its transaction's results; None if ``segment`` has ended."""
    created = results[-1]
    return segment.position(created) if isinstance(created, str) else None


def node_data(**fields: object) -> bytes:
    """The content of the log's node, or of a segment's."""
    return json.dumps(fields).encode()
