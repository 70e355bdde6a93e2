"""One history in order of time, from several files or from one that is out of order."""

import heapq
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from operator import itemgetter
from pathlib import Path
from tempfile import TemporaryDirectory

from msgspec import DecodeError, Struct, ValidationError, json

from pghc.app.histories.history import parse
from pghc.app.histories.json_files import lines, not_json, open_file
from pghc.errors import BadInput
from pghc.host.input_files import StrPath, naming_lack_of_memory


def merge(paths: Iterable[StrPath], out: StrPath) -> None:
    """Merges histories by time. Each of them must be in order already. The lines stay as they are.

    An incomplete last line, as a killed program leaves it, is dropped. Raises `BadInput` for a line without a time or
    out of order.
    """
    with open_file(out) as file:
        file.writelines(line for _, line in heapq.merge(*map(_read_timed_lines, paths), key=itemgetter(0)))


@contextmanager
def ordered(path: StrPath) -> Iterator[Path]:
    """The history ``path`` as a file in order of time that can be read more than once.

    That is ``path`` itself, except for a pipe and for a history that is out of order, such as two logs joined with
    ``cat``. Then it is a temporary copy. Raises `BadInput`, which names the first line that is not an event. A
    `BadInput` of the block gets the name of the file.
    """
    readable = Path(path)
    try:
        with naming_lack_of_memory(path), ExitStack() as stack:
            if not (readable.is_file() and _in_order(path)):
                readable = _copy_in_order(path, stack)
            yield readable
    except BadInput as error:  # the checker knows no file, and the user knows no copy
        what = error.what.replace(str(readable), str(path))
        raise BadInput(what if str(path) in what else f"{path}: {what}", error.remedy) from error


def _copy_in_order(path: StrPath, stack: ExitStack) -> Path:
    """A temporary copy in order of time, which ends with ``stack``."""
    try:
        copy = Path(stack.enter_context(TemporaryDirectory(prefix="pghc-history-")), Path(path).name or "history")
        _write_in_order(path, copy)
    except OSError as error:
        what = f"{path} cannot be copied to the temporary folder: {error.strerror or error}"
        raise BadInput(what, "Set TMPDIR to a folder with room for the unpacked history.") from error
    return copy


def _in_order(path: StrPath) -> bool:
    """Whether the file's events are all readable and sorted by time."""
    try:
        for _ in _read_timed_lines(path):
            pass
    except BadInput:
        return False
    return True


def _write_in_order(path: StrPath, copy: Path) -> None:
    latest: dict[str, int] = {}
    asked: dict[tuple[str, str, str | None], int] = {}
    in_order = newest_first = True
    last, two_clocks = None, ""
    with open(copy, "wb") as out:
        for number, line in lines(path, joined=True):
            event = parse(line, f"{path}, line {number}")
            out.write(json.format(line, indent=-1) + b"\n")
            in_order = in_order and event.time >= latest.get(event.process, event.time)
            latest[event.process] = event.time
            newest_first = newest_first and (last is None or event.time <= last)
            last = event.time
            operation = event.process, event.op, event.request_id
            if event.type == "invoke":
                asked[operation] = event.time
            elif event.time < asked.pop(operation, event.time):
                two_clocks = two_clocks or f"{path}, line {number}: {event.process} has its answer before its request"
    if two_clocks and not newest_first:
        raise BadInput(two_clocks, "All times must be from the same clock.")
    if not in_order:
        with open(copy, "rb") as file:
            kept = sorted(file, key=_sort_key)
        with open(copy, "wb") as out:
            out.writelines(kept)


class _TimedLine(Struct):
    time: int
    type: str = ""


_decode = json.Decoder(_TimedLine, strict=False).decode


def _sort_key(line: bytes) -> tuple[int, bool, bool]:
    """The time of a line. At the same time, requests come first, because an answer before them would limit theirs."""
    event = _decode(line)
    return event.time, event.type != "invoke", event.type == "final"


def _read_timed_lines(path: StrPath) -> Iterator[tuple[int, bytes]]:
    before = None
    for number, line in lines(path):
        try:
            when = _decode(line).time
        except ValidationError as error:
            raise BadInput(f"{path}, line {number}: time is not a whole number: {error}") from error
        except (DecodeError, UnicodeDecodeError, RecursionError) as error:
            if not line.endswith(b"\n") and "trailing characters" not in str(error):  # the incomplete last line
                return
            raise not_json(f"{path}, line {number}", line, error) from error
        if before is not None and when < before:
            raise BadInput(f"{path}, line {number}: earlier than the line before it", "Order each file by time first.")
        before = when
        yield when, line if line.endswith(b"\n") else line + b"\n"
