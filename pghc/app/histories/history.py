"""Records and reads histories: the requests and answers of clients, and the chain of each region at the end.

A history is a file with one JSON object per line::

    {"time": 1200, "process": "us-east/3", "region": "us-east", "type": "invoke", "op": "append",
     "request_id": "5e0c...", "node": "us-east-primary", "value": null}

========  ======================================================================================================
type      meaning
========  ======================================================================================================
invoke    a client sends a request
ok        the request succeeded; ``value`` is the row of an append, or the `Read` of a read
fail      definite: the request did not happen and will not; ``error`` says why
info      indefinite, as after a timeout: the request may have happened, or may still happen
final     not from a client: a region's whole chain after the run, on as many lines as it needs
========  ======================================================================================================

``time`` is in nanoseconds, and all lines use the same clock. ``process`` is one client: each answer limits what later
answers to the same process may say. A retry is another ``invoke`` with the same ``request_id``. A program can add its
own keys to a line, unless one looks like a misspelling of a key that the line lacks, or is a key that its ``value``
lacks. The ``value`` of a read or a final takes other keys only if it has all of its own. A line that cannot be read, or
that has a key twice, raises `BadInput`, which names the file and the line.

The ``value`` of a final is a list of rows, or an object that needs only ``rows``::

    {"rows": [...], "more": true, "requests": [["5e0c...", 7], ...], "caught_up": false, "alone": false}

``more``: the region's final continues on its next line. ``requests``: the region's table of requests (``pghc.request``)
as pairs of request id and zk_id, complete over all lines of the final and read in the same snapshot as the rows. With
this table the checker knows which append made each entry. Without it the checker can only count entries. ``caught_up``
false: the region was still receiving entries when it was read, so a missing entry there proves nothing. ``alone``
false: other programs wrote to the chain during the run, so the checker accepts entries that no client asked for.

A region that could not be read has a final without rows, with ``caught_up`` false and with an ``error``.
"""

import json
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from difflib import get_close_matches
from functools import lru_cache, partial
from itertools import chain, islice
from operator import attrgetter
from threading import Lock
from typing import Annotated, Any, Literal, NamedTuple, Self, cast, get_args

from msgspec import DecodeError, Meta, Raw, Struct, ValidationError
from msgspec.json import Decoder, encode

from pghc.app.histories.json_files import MAKE_ONE, MOST_LEVELS, lines, not_json, open_file, too_deep
from pghc.core.chain import Row
from pghc.errors import BadInput
from pghc.host.input_files import StrPath as StrPath
from pghc.host.input_files import is_deeper

# Events

Type = Literal["invoke", "ok", "fail", "info", "final"]
Op = Literal["append", "read"]
TYPES, OPS = get_args(Type), get_args(Op)
#: The remedy for an unknown type or op.
TYPES_AND_OPS = f"The types are {', '.join(TYPES)}. The ops are {' and '.join(OPS)}."


class Read(NamedTuple):
    """The answer to a read.

    ``position``: the zk_id that the client passed as already seen, or 0. ``watermark``: the server has every entry up
    to this zk_id. ``rows``: the newest entries, ascending.
    """

    position: int
    watermark: int
    rows: tuple[Row, ...] = ()


class Final(NamedTuple):
    """A part of a region's chain after the run. `pghc.app.histories.history` describes the fields.

    ``rows`` ascend. ``requests``: pairs of request id and zk_id, or None if they were not read.
    """

    rows: tuple[Row, ...]
    more: bool = False
    requests: tuple[tuple[str, int], ...] | None = None
    caught_up: bool = True
    alone: bool = True


class Event(NamedTuple):
    """One line of a history.

    ``value``: a `Row` for a successful append, a `Read` for a successful read, a `Final` for a final. ``node``: the
    server that the client asked. ``request_id``: the append's id, the same in each retry.
    """

    time: int
    process: str
    region: str
    type: Type
    op: Op
    request_id: str | None = None
    node: str | None = None
    value: Any = None
    error: str | None = None


# Writing


#: Rows, or requests, in one line of a final: about 100 kB.
ROWS_A_LINE = 1_000
#: Servers with a final. The checker compares the chain of each with all others.
MOST_FINALS = 100


class Recorder:
    """Writes the history of one program. It is thread-safe.

    ``clock`` returns nanoseconds. Programs whose histories will be merged need the same clock. The default is the same
    for all programs on one machine. Lines are buffered until `flush`, `close` or the end of the ``with`` block. Raises
    `BadInput` if the file cannot be written.
    """

    def __init__(self, path: StrPath, clock: Callable[[], int] = time.monotonic_ns) -> None:
        self._file = open_file(path)
        self._clock = clock
        self._lock = Lock()
        self._begun_finals: set[str] = set()

    def invoke(self, process: str, region: str, op: Op, request_id: str | None, node: str, value: Any = None) -> None:
        """Record a request. Call this before the client sends it to ``node``."""
        self._write(process, region, "invoke", op, request_id, node, value)

    def ok(self, process: str, region: str, op: Op, request_id: str | None, node: str, value: Row | Read) -> None:
        """Record that the request succeeded. ``value`` is the `Row` of an append or the `Read` of a read."""
        self._write(process, region, "ok", op, request_id, node, value)

    def fail(self, process: str, region: str, op: Op, request_id: str | None, node: str, error: object = "") -> None:
        """Record a definite failure: the request did not happen and will not. Use `info` for a timeout."""
        self._write(process, region, "fail", op, request_id, node, None, str(error))

    def info(self, process: str, region: str, op: Op, request_id: str | None, node: str, error: object = "") -> None:
        """Record an indefinite outcome: the request may have happened, or may still happen."""
        self._write(process, region, "info", op, request_id, node, None, str(error))

    def final(
        self,
        region: str,
        node: str,
        rows: Iterable[Row],
        requests: Iterable[tuple[str, int]] | None = None,
        *,
        caught_up: bool = True,
        alone: bool = True,
    ) -> None:
        """Records ``node``'s whole chain after the run, ascending.

        ``requests``: its table of requests as pairs of request id and zk_id, read in the same snapshot. It is iterated
        after ``rows``. ``caught_up`` False: ``node`` was still receiving entries, so a missing entry proves nothing.
        ``alone`` False: other programs wrote to the chain, too.
        """
        none = None if requests is None else ()
        parts = chain(
            (Final(batch, True, none, caught_up, alone) for batch in _batches(rows)),
            (Final((), True, batch, caught_up, alone) for batch in _batches(requests or ())),
        )
        part = next(parts, Final((), True, none, caught_up, alone))
        for following in parts:
            self._write(f"{region}/final", region, "final", "read", None, node, part)
            self._begun_finals.add(region)
            part = following
        self._write(f"{region}/final", region, "final", "read", None, node, part._replace(more=False))

    def unreadable(self, region: str, node: str, error: object, *, alone: bool = True) -> None:
        """Record that ``node``'s chain could not be read. The verdict is unknown unless there is an anomaly.

        Call this in place of `final`, or after it has raised.
        """
        if region not in self._begun_finals:  # else that final stays incomplete, which says the same
            nothing = Final((), caught_up=False, alone=alone)
            self._write(f"{region}/final", region, "final", "read", None, node, nothing, str(error))

    def flush(self) -> None:
        with self._lock:
            self._file.flush()

    def close(self) -> None:
        with self._lock:
            self._file.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _write(
        self,
        process: str,
        region: str,
        kind: Type,
        op: Op,
        request_id: str | None,
        node: str,
        value: Any,
        error: str | None = None,
    ) -> None:
        fields: dict[str, Any] = {"time": 0, "process": process, "region": region, "type": kind, "op": op}
        if request_id is not None:
            fields["request_id"] = request_id
        fields["node"], fields["value"] = node, _plain(value)
        if error is not None:  # it may quote bytes that are not valid UTF-8
            fields["error"] = error.encode(errors="backslashreplace").decode()
        with self._lock:  # read the clock under the lock, so that times ascend in the file
            fields["time"] = self._clock()
            self._file.write(encode(fields) + b"\n")


def _batches[T](items: Iterable[T]) -> Iterator[tuple[T, ...]]:
    rest = iter(items)
    while batch := tuple(islice(rest, ROWS_A_LINE)):
        yield batch


def _plain(value: Any) -> Any:
    """The value for JSON. A named tuple becomes an object."""
    if isinstance(value, Row):
        return value._asdict()
    if isinstance(value, Read | Final):
        fields = value._asdict() | {"rows": [row._asdict() for row in value.rows]}
        if isinstance(value, Final):
            defaults = {"requests": None, "caught_up": True, "alone": True}
            return {name: field for name, field in fields.items() if defaults.get(name, ...) != field}
        return fields
    return value


# Reading


def read_history(path: StrPath) -> Iterator[Event]:
    """The events in a file, one at a time. Raises `BadInput`, which names the file and the line.

    The file may be compressed, in UTF-16, or one JSON array. For logs that were joined with ``cat``, use the command
    ``pghc check``, which puts them in order.
    """
    finals = set()
    for number, line in lines(path):
        event = parse(line, f"{path}, line {number}")
        if event.type == "final":
            finals.add((event.region, event.node))
            if len(finals) > MOST_FINALS:
                raise BadInput(f"{path}: more than {MOST_FINALS} servers have a final", "Record one for each region.")
        yield event


def parse(line: str | bytes, source: str = "history") -> Event:
    """The event on one line. Raises `BadInput`, which begins with ``source``."""
    text = line.encode(errors="surrogatepass") if isinstance(line, str) else line
    try:
        when, process, region, kind, op, request_id, node, raw, message = _fields(_decode_line(text))
        keys = _checked_keys(text, ("request_id",), _MISSPELT, source)
        value, value_keys = _parse_value(kind, op, raw, keys, source)
        if text.count(b":") > len(keys) + value_keys:  # each key has a colon, so most lines need no second parser
            _check_unique_keys(text, source)
    except ValidationError as error:
        remedy = f"{TYPES_AND_OPS} {MAKE_ONE}" if str(error).endswith(("`$.type`", "`$.op`")) else MAKE_ONE
        raise BadInput(f"{source}: not an event of a history: {error}", remedy) from error
    except (DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise not_json(source, text, error) from error
    if message and kind == "final" and (value.rows or value.caught_up):
        remedy = 'Give a region that could not be read no rows and "caught_up": false. Otherwise remove the error.'
        raise BadInput(f"{source}: this final has an error, but says that its chain was read", remedy)
    if message is not None:
        message = str(_within_depth(message, source))
    if type(process) is int:
        process = str(process)
    if type(request_id) is int:
        request_id = str(request_id)
    return _make_event((when, process, region, kind, op, request_id, node, value, message))


def _parse_value(kind: Type, op: Op, raw: Raw, beside: tuple[str, ...], source: str) -> tuple[Any, int]:
    """The value of an event, and how many different keys its objects have at least. ``beside``: the line's keys."""
    if kind not in ("ok", "final"):
        return None if raw == b"null" else _within_depth(_decode_any(raw), source), 0
    if (kind, op) not in _VALUES:
        raise BadInput(f"{source}: there is no event of type {kind!r} and op {op!r}", MAKE_ONE)
    decode, shape = _VALUES[kind, op]
    try:
        value = decode(raw)
    except ValidationError as error:
        raise BadInput(f"{source}: the value of this {kind} {op} is {shape}: {error}") from error
    if op == "append":
        return value, len(Row._fields)
    known = (_ReadJson if kind == "ok" else _FinalJson).__struct_fields__
    keys = _checked_keys(raw, known, _ANY_NAME, source)
    for key in known:
        if key in beside and key not in (keys or ("rows",)):  # a list stands for its rows
            what = f"{source}: the key {key!r} is outside `value`, where the verdict would ignore it"
            raise BadInput(what, "Move it into `value`. If it is a key of your own, rename it.")
    return value, len(keys) + len(Row._fields) * len(value.rows)


def _checked_keys(text: bytes | Raw, known: tuple[str, ...], similarity: float, source: str) -> tuple[str, ...]:
    """The different keys of a JSON object. An array has none.

    Raises `BadInput` if an unknown key may stand for a missing ``known`` one, because the verdict would ignore it.
    """
    parts = _decode_parts(text)
    if not isinstance(parts, dict):
        return ()
    keys = tuple(parts)
    if found := _stand_in(keys, known, similarity):
        key, missing = found
        what = f"{source}: the key {key!r} is unknown, and {missing!r} is missing"
        raise BadInput(what, "Correct it. A key of your own belongs outside `value`, under a clearly different name.")
    return keys


@lru_cache(maxsize=256)  # the lines of a history have few different sets of keys
def _stand_in(keys: tuple[str, ...], known: tuple[str, ...], similarity: float) -> tuple[str, str] | None:
    """An unknown key, and the missing key that it resembles most."""
    missing = [name for name in known if name not in keys]
    for key in keys:
        if key not in known and (meant := get_close_matches(key[:100].lower(), missing, 1, similarity)):
            return key, meant[0]
    return None


def _check_unique_keys(text: bytes, source: str) -> None:
    """Raise `BadInput` if an object has a key of the format twice. msgspec would keep the last one silently."""

    def check(pairs: list[tuple[str, Any]]) -> None:
        if len(dict(pairs)) < len(pairs):
            for key, times in Counter(key for key, _ in pairs).items():
                if times > 1 and key in _KEYS:
                    raise BadInput(f"{source}: an object has the key {key!r} more than once", "Give each key once.")

    json.loads(text.decode(errors="replace"), object_pairs_hook=check, parse_int=str)  # `int` limits the digits


def _within_depth(value: Any, source: str) -> Any:
    if is_deeper(value, MOST_LEVELS):
        raise too_deep(source)
    return value


# Creates named tuples without calling Python code, because finals contain millions of rows.
_make_row = cast(Callable[[Iterable[Any]], Row], partial(tuple.__new__, Row))
_make_event = cast(Callable[[Iterable[Any]], Event], partial(tuple.__new__, Event))


_Number = Annotated[int, Meta(ge=-(1 << 63), le=(1 << 63) - 1)]
_Place = Annotated[int, Meta(ge=0, le=(1 << 63) - 1)]


class _EventJson(Struct, gc=False):
    time: Annotated[int, Meta(gt=-(1 << 62), lt=1 << 62)]
    process: str | int  # Jepsen numbers its processes
    region: str
    type: Type
    op: Op
    request_id: str | int | None = None
    node: str | None = None
    value: Raw = Raw(b"null")
    error: Any = None


class _RowJson(Struct, gc=False):
    zk_id: _Number
    node_id: str
    hash: str


class _ReadJson(Struct):
    watermark: _Place
    position: _Place | None = 0
    rows: list[_RowJson] = []


class _FinalJson(Struct):
    rows: list[_RowJson]
    more: bool = False
    requests: list[tuple[str | int, _Number]] | None = None
    caught_up: bool = True
    alone: bool = True


_KEYS = {key for shape in (_EventJson, _RowJson, _ReadJson, _FinalJson) for key in shape.__struct_fields__}
#: How much an unknown key must resemble a missing one to be refused: on a line, and in the value of a read or a final.
_MISSPELT, _ANY_NAME = 0.8, 0.0

# Not strict: other programs save 12 as 12.0 or "12".
_decode_line = Decoder(_EventJson, strict=False).decode
_decode_row = Decoder(_RowJson, strict=False).decode
_decode_read = Decoder(list[_RowJson] | _ReadJson, strict=False).decode
_decode_final = Decoder(list[_RowJson] | _FinalJson, strict=False).decode
_decode_any = Decoder().decode
_decode_parts = Decoder(dict[str, Raw] | list[Raw]).decode
_fields = attrgetter(*_EventJson.__struct_fields__)
_columns = attrgetter(*_RowJson.__struct_fields__)
_CAPITALS = tuple(bytes([letter]) for letter in b"ABCDEF")


def _rows(value: Iterable[_RowJson], raw: Raw) -> tuple[Row, ...]:
    """Convert decoded JSON rows to `Row` tuples with lowercase hashes."""
    text = bytes(raw)
    if any(letter in text for letter in _CAPITALS):  # faster than a look at each hash
        return tuple(Row(row.zk_id, row.node_id, row.hash.lower()) for row in value)
    return tuple(map(_make_row, map(_columns, value)))


def _parse_append(raw: Raw) -> Row:
    row = _decode_row(raw)
    return _make_row((row.zk_id, row.node_id, row.hash.lower()))


def _parse_read(raw: Raw) -> Read:
    value = _decode_read(raw)
    if isinstance(value, list):
        return Read(0, value[-1].zk_id if value else 0, _rows(value, raw))
    return Read(value.position or 0, value.watermark, _rows(value.rows, raw))


def _parse_final(raw: Raw) -> Final:
    value = _decode_final(raw)
    if isinstance(value, list):
        return Final(_rows(value, raw))
    requests = None if value.requests is None else tuple((str(request), zk_id) for request, zk_id in value.requests)
    return Final(_rows(value.rows, raw), value.more, requests, value.caught_up, value.alone)


#: How to decode the value of each type and op, and its form in words.
_VALUES: dict[tuple[str, str], tuple[Callable[[Raw], Any], str]] = {
    ("ok", "append"): (_parse_append, 'a row, {"zk_id": 7, "node_id": "...", "hash": "..."}'),
    ("ok", "read"): (_parse_read, '{"position": 0, "watermark": 7, "rows": [rows]} or a list of rows'),
    ("final", "read"): (_parse_final, '{"rows": [rows], "more": false} or a list of rows'),
}
