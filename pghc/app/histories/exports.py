"""Exports histories: as logs with vector clocks for ShiViz, and as EDN for Jepsen and Elle."""

import json
from collections.abc import Iterable, Mapping
from typing import IO, Any

from pghc.app.histories.history import Event, Final, Read
from pghc.app.histories.json_files import text_file
from pghc.app.histories.vector_clocks import join
from pghc.core.chain import Row, link
from pghc.errors import BadInput
from pghc.host.input_files import StrPath

#: The regular expression that ShiViz needs to parse the file. It is the first line.
SHIVIZ = r"(?<host>\S+) (?<clock>\{.*\})\n(?<event>.*)"
SHIVIZ_LOG = "ShiViz log"
#: The clock of each event has a number for every process. Each rival of a fork costs a hash for every successor.
MOST_HOSTS = 1000


def to_shiviz(events: Iterable[Event], out: StrPath | IO[str]) -> None:
    """Writes a log with vector clocks for ShiViz, which can draw some hundreds of events. Raises `BadInput`.

    The hosts are the clients. Messages follow from the chain: an entry's hash depends on the entry before it, so a
    client that receives an entry has indirectly received the requests for all entries before it.
    """
    events = list(events)
    asked_for: dict[str, Row] = {}
    rows_at: dict[int, dict[Row, None]] = {}
    for event in events:
        if event.type == "ok" and event.op == "append":
            if event.request_id is not None:
                asked_for.setdefault(event.request_id, event.value)
            rows_at.setdefault(event.value.zk_id, {})[event.value] = None
        elif event.type in {"ok", "final"}:
            for row in event.value.rows:
                rows_at.setdefault(row.zk_id, {})[row] = None
    if max(len({event.process for event in events}), *map(len, rows_at.values()), 0) > MOST_HOSTS:
        what = f"more than {MOST_HOSTS:,} processes, or as many entries in one place, are too many for ShiViz"
        raise BadInput(what, "Export a shorter run, or one with fewer names of processes.")

    def before(row: Row) -> Row | None:
        """The known row from whose hash this row's hash follows, or None."""
        candidates = rows_at.get(row.zk_id - 1, ())
        return next((one for one in candidates if link(row.zk_id, row.node_id, one.hash) == row.hash), None)

    clocks: dict[str, dict[str, int]] = {}
    asked: dict[Row, dict[str, int]] = {}
    heard: dict[Row, dict[str, int]] = {}

    def hear(row: Row) -> dict[str, int]:
        """The clock of an entry: it includes the requests for this entry and all entries before it."""
        path = []
        at: Row | None = row
        while at is not None and at not in heard:
            path.append(at)
            at = before(at)
        clock = dict(heard[at]) if at is not None else {}
        for one in reversed(path):
            join(clock, asked.get(one, {}))
            heard[one] = dict(clock)
        return clock

    with text_file(out, SHIVIZ_LOG) as file:
        file.write(f"{SHIVIZ}\n\n")
        for event in events:
            if event.type == "final" and event.value.requests and not event.value.rows:
                continue  # tables of requests are not drawn
            host = "_".join(event.process.split()) or "_"
            clock = clocks.setdefault(host, {})
            clock[host] = clock.get(host, 0) + 1
            told: tuple[Row, ...] = ()
            if event.type == "invoke" and event.request_id in asked_for:
                asked.setdefault(asked_for[event.request_id], dict(clock))
            elif event.type == "ok" and event.op == "append":
                told = (event.value,)
            elif event.type in {"ok", "final"}:
                told = event.value.rows
            for row in told:
                join(clock, hear(row))
            file.write(f"{host} {json.dumps(clock)}\n{_caption(event)}\n")


def _caption(event: Event) -> str:
    what = f"{event.op} {event.type} at {event.node or event.region}"
    if isinstance(event.value, Row):
        what += f": entry {event.value.zk_id} by {event.value.node_id}"
    elif isinstance(event.value, Read):
        what += f": up to {event.value.watermark}"
    elif isinstance(event.value, Final):
        what += f": {len(event.value.rows)} entries"
    return f"{what}: {event.error}".replace("\n", " ") if event.error else what


# EDN

EDN_EXPORT = "EDN export"


def to_edn(events: Iterable[Event], out: StrPath | IO[str]) -> None:
    """Writes one EDN map per line, in the format of Jepsen and Elle.

    Jepsen requires that ``:process`` is a number with one operation in flight, which is not used again after an
    ``:info``. So a client with several operations in flight has several numbers, and ``:client`` contains its name.
    Each region's final chain becomes a read by a separate client.
    """
    with text_file(out, EDN_EXPORT) as file:
        free: dict[str, list[int]] = {}
        holder: dict[tuple[str, str, str | None], list[int]] = {}
        processes = index = 0

        def put(event: Event, kind: str, process: int, value: Any) -> None:
            """Write the event as one line of EDN, with the next index."""
            nonlocal index
            fields: dict[str, Any] = {
                "index": index,
                "time": event.time,
                "type": _Keyword(kind),
                "process": process,
                "f": _Keyword(event.op),
                "value": value,
                "client": event.process,
                "region": event.region,
                "node": event.node,
            }
            optional = {"request-id": event.request_id, "error": event.error, "final": event.type == "final" or None}
            fields |= {name: value for name, value in optional.items() if value is not None}
            file.write(_edn(fields) + "\n")
            index += 1

        finals: dict[tuple[str, str | None], tuple[list[Row], list[tuple[str, int]]]] = {}
        for event in events:
            if event.type == "final":
                final = event.value
                rows, requests = finals.setdefault((event.region, event.node), ([], []))
                rows += final.rows
                requests += final.requests or ()
                if not final.more:
                    value: dict[str, Any] = {"rows": rows}
                    value |= {} if final.requests is None else {"requests": requests}
                    value |= {} if final.caught_up else {"caught_up": False}
                    value |= {} if final.alone else {"alone": False}
                    put(event, "invoke", processes, None)
                    put(event, "ok", processes, value)
                    processes += 1
                    del finals[event.region, event.node]
                continue
            operation = (event.process, event.op, event.request_id)
            idle = free.setdefault(event.process, [])
            if event.type == "invoke":
                if not idle:
                    idle.append(processes)
                    processes += 1
                holder.setdefault(operation, []).append(idle.pop())
                put(event, "invoke", holder[operation][-1], event.value)
            elif numbers := holder.get(operation):
                number = numbers.pop()
                if not numbers:
                    del holder[operation]
                put(event, event.type, number, event.value)
                if event.type != "info":
                    idle.append(number)


class _Keyword(str):
    __slots__ = ()


def _edn(value: Any) -> str:
    if value is None:
        return "nil"
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, _Keyword):
        return f":{value}"
    if isinstance(value, str):
        return json.dumps(value, ensure_ascii=False)
    if isinstance(value, Row | Read | Final):
        value = value._asdict()
    if isinstance(value, Mapping):
        return "{" + ", ".join(f":{str(key).replace('_', '-')} {_edn(item)}" for key, item in value.items()) + "}"
    if isinstance(value, list | tuple):
        return "[" + " ".join(map(_edn, value)) + "]"
    return json.dumps(value)
