"""Histories as other programs save them: judged by what they contain, or refused with the real cause."""

import bz2
import gzip
import json
import os
import re
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from threading import Thread
from typing import Any

import pytest
from typer.testing import CliRunner

from pghc.app.histories.checker import check_history
from pghc.app.histories.history import read_history
from pghc.app.histories.merge import ordered
from pghc.cli import commands
from pghc.core.chain import extend
from pghc.errors import BadInput
from pghc.lab.live.saved import load_saved

ONE, TWO = extend(None, ["r1-primary"] * 2)
ANA = {"process": "ana", "region": "r1", "node": "r1-primary"}
FINAL = {"time": 99, "type": "final", "op": "read", "value": [ONE._asdict(), TWO._asdict()]} | ANA


def appends() -> list[dict[str, Any]]:
    lines = []
    for start, row in ((10, ONE), (50, TWO)):
        ask = {**ANA, "op": "append", "request_id": f"a{row.zk_id}"}
        lines += [{**ask, "time": start, "type": "invoke"},
                  {**ask, "time": start + 10, "type": "ok", "value": row._asdict()}]  # fmt: skip
    return lines


def reads(first: int, second: int) -> list[dict[str, Any]]:
    """Two reads, each after one of the appends. They see everything up to these entries."""
    lines = []
    for start, mark in ((30, first), (70, second)):
        lines += [{**ANA, "op": "read", "time": start, "type": "invoke"},
                  {**ANA, "op": "read", "time": start + 10, "type": "ok", "value": {"watermark": mark}}]  # fmt: skip
    return lines


def in_time(lines: list[dict[str, Any]]) -> list[dict[str, Any]]:
    return sorted(lines, key=lambda line: line["time"])


def plain(lines: list[dict[str, Any]]) -> bytes:
    return "".join(json.dumps(line) + "\n" for line in lines).encode()


RIGHT = [*in_time(appends() + reads(1, 2)), FINAL]
WRONG = [*in_time(appends() + reads(0, 0)), FINAL]


def reworded(change: Callable[[Any], Any]) -> Callable[[list[dict[str, Any]]], bytes]:
    def whole(value: Any) -> Any:
        if isinstance(value, dict):
            return {key: whole(item) for key, item in value.items()}
        return list(map(whole, value)) if isinstance(value, list) else change(value)

    return lambda lines: plain([whole(line) for line in lines])


SAVED: dict[str, Callable[[list[dict[str, Any]]], bytes]] = {
    "as it was": plain,
    "Notepad, UTF-8 with a byte-order mark": lambda lines: b"\xef\xbb\xbf" + plain(lines),
    "PowerShell, UTF-16": lambda lines: plain(lines).decode().replace("\n", "\r\n").encode("utf-16"),
    "UTF-32": lambda lines: plain(lines).decode().encode("utf-32"),
    "UTF-16 without a byte-order mark": lambda lines: plain(lines).decode().encode("utf-16-le"),
    "old Macintosh line ends": lambda lines: plain(lines).replace(b"\n", b"\r"),
    "Windows line ends": lambda lines: plain(lines).replace(b"\n", b"\r\n"),
    "jq .": lambda lines: b"".join(json.dumps(line, indent=2).encode() + b"\n" for line in lines),
    "jq -s .": lambda lines: json.dumps(lines, indent=2).encode(),
    "jq -s -c .": lambda lines: json.dumps(lines).encode(),
    "gzip, whatever the name": lambda lines: gzip.compress(plain(lines)),
    "hashes in upper case": lambda lines: re.sub(rb"[0-9a-f]{32}", lambda found: found[0].upper(), plain(lines)),
    "a program that has only one kind of number": reworded(lambda v: float(v) if isinstance(v, int) else v),
    "a program that saves numbers as text": reworded(lambda v: str(v) if isinstance(v, int) else v),
}


@pytest.mark.parametrize("name", SAVED)
def test_a_history_is_judged_by_its_content_whatever_program_saved_it(tmp_path: Path, name: str) -> None:
    path = tmp_path / "history.txt"
    for lines, valid in ((RIGHT, True), (WRONG, False)):
        path.write_bytes(SAVED[name](lines))
        assert list(read_history(path)) == list(read_plain(lines, tmp_path))
        assert check_history(read_history(path)).valid is valid


def read_plain(lines: list[dict[str, Any]], folder: Path) -> Any:
    (folder / "plain").write_bytes(plain(lines))
    return read_history(folder / "plain")


@pytest.mark.parametrize(
    "joined",
    [
        lambda told: [*appends(), *told, FINAL],
        lambda told: [*told, *appends(), FINAL],
        lambda told: [FINAL, *told, *appends()],
        lambda told: in_time([*appends(), *told, FINAL])[::-1],
    ],
    ids=["appends, then reads", "reads, then appends", "the final first", "newest first"],
)
def test_logs_joined_with_cat_are_judged_in_order_of_time(tmp_path: Path, joined: Any) -> None:
    for told, valid in ((reads(1, 2), True), (reads(0, 0), False)):
        (tmp_path / "joined").write_bytes(plain(joined(told)))
        with ordered(tmp_path / "joined") as path:
            assert check_history(read_history(path)).valid is valid
        with pytest.raises(BadInput, match="Order the events by time"):
            check_history(read_history(tmp_path / "joined"))


@pytest.mark.parametrize(
    "save",
    [
        lambda lines: b"\xef\xbb\xbf" + plain(lines),
        lambda lines: plain(lines).decode().replace("\n", "\r\n").encode("utf-16"),
        lambda lines: b"\xef\xbb\xbf" + json.dumps(lines, indent=2).encode() + b"\n",
    ],
    ids=["UTF-8", "UTF-16", "an array"],
)
def test_joined_logs_may_each_have_a_byte_order_mark(tmp_path: Path, save: Any) -> None:
    for told, valid in ((reads(1, 2), True), (reads(0, 0), False)):
        (tmp_path / "joined").write_bytes(save(appends()) + save([*told, FINAL]))
        with ordered(tmp_path / "joined") as path:
            assert check_history(read_history(path)).valid is valid


@pytest.mark.parametrize("mark", [b"", b"\xef\xbb\xbf"], ids=["", "byte-order mark"])
@pytest.mark.parametrize("indent", [None, 2])
@pytest.mark.parametrize("array", [False, True])
def test_joined_logs_need_no_newline_between_them(tmp_path: Path, mark: bytes, indent: int, array: bool) -> None:
    def save(lines: list[dict[str, Any]]) -> bytes:
        return mark + "\n".join(json.dumps(line, indent=indent) for line in ([lines] if array else lines)).encode()

    for told, valid in ((reads(1, 2), True), (reads(0, 0), False)):
        quoting = {**ANA, "time": 99, "type": "info", "op": "read", "error": 'not }{ or "]['}
        for logs in ([appends(), [*told, quoting, FINAL]], [in_time(appends() + told), [FINAL]]):
            (tmp_path / "joined").write_bytes(b"".join(map(save, logs)))
            with ordered(tmp_path / "joined") as path:
                assert check_history(read_history(path)).valid is valid
                assert len(list(read_history(path))) == sum(map(len, logs))


def test_whole_numbers_name_processes_and_requests(tmp_path: Path) -> None:
    final = {"rows": FINAL["value"], "requests": [[1, 1], [2, 2]]}
    lines = [line | {"process": 7} for line in [*RIGHT[:-1], FINAL | {"value": final}]]
    for line in lines:
        if "request_id" in line:
            line["request_id"] = int(line["request_id"][1:])
    (tmp_path / "numbers").write_bytes(plain(lines))
    events = list(read_history(tmp_path / "numbers"))
    assert {event.process for event in events} == {"7"}
    assert {event.request_id for event in events} == {"1", "2", None}
    assert events[-1].value.requests == (("1", 1), ("2", 2))
    assert check_history(events).valid


def test_joined_logs_of_different_clocks_are_refused(tmp_path: Path) -> None:
    late, answer, *rest = appends()
    (tmp_path / "joined").write_bytes(plain([late | {"time": 40}, answer, *rest]))
    with (
        pytest.raises(BadInput, match=r"joined, line 2: ana has its answer before its request\. All times"),
        ordered(tmp_path / "joined"),
    ):
        pass


def test_check_writes_the_same_exports_from_a_pipe_as_from_a_file(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pipe")
    (tmp_path / "file").write_bytes(plain(RIGHT))
    written = {}
    for name in ("file", "pipe"):
        if name == "pipe":
            Thread(target=(tmp_path / name).write_bytes, args=(plain(RIGHT),), daemon=True).start()
        out = [str(tmp_path / f"{name}.{kind}") for kind in ("edn", "log")]
        done = CliRunner().invoke(commands.load(), ["check", str(tmp_path / name), "--edn", out[0], "--shiviz", out[1]])
        assert (done.exit_code, done.output[:6]) == (0, "Valid:")
        written[name] = [Path(file).read_text() for file in out]
    assert written["pipe"] == written["file"]
    assert len(written["file"][0].splitlines()) == len(RIGHT) + 1  # a final becomes a read with a request


def test_check_reads_standard_input_as_a_dash() -> None:
    done = subprocess.run([sys.executable, "-m", "pghc", "check", "-"], input=plain(RIGHT), capture_output=True)
    assert (done.returncode, done.stdout[:6]) == (0, b"Valid:")


def test_a_history_from_a_pipe_is_played_like_one_from_a_file(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pipe")
    (tmp_path / "file").write_bytes(plain(RIGHT))
    Thread(target=(tmp_path / "pipe").write_bytes, args=(plain(RIGHT),), daemon=True).start()
    (of_pipe, events), (of_file, same) = map(load_saved, (tmp_path / "pipe", tmp_path / "file"))
    assert of_pipe | {"saved": "file"} == of_file
    assert events.since(0) == same.since(0)


@pytest.mark.parametrize(
    ("content", "says"),
    [
        (b"time,process,region\n1,ana,r1\n", "line 1: not JSON"),
        (b"# A log\n", "line 1: not JSON"),
        (b'{"format": 5, "topology": {}}\n', "line 1: not an event of a history: Object missing required field `time`"),
        (json.dumps([{"zk_id": 1}], indent=1).encode(), "line 2: not an event of a history"),
        (plain([RIGHT[0] | {"type": "Invoke"}]), "Invalid enum value 'Invoke' - at `$.type`"),
    ],
)
def test_what_is_no_history_is_named_with_how_to_make_one(tmp_path: Path, content: bytes, says: str) -> None:
    (tmp_path / "other").write_bytes(content)
    with pytest.raises(BadInput) as caught:
        list(read_history(tmp_path / "other"))
    assert says in str(caught.value)
    assert "`pghc run --history FILE` writes a history" in str(caught.value)


@pytest.mark.parametrize(
    ("content", "says"),
    [
        (bz2.compress(plain(RIGHT)), "compressed with anything but gzip, unpack it"),
        (plain(RIGHT) + bytes(512), f"line {len(RIGHT) + 1}: zero bytes instead of an event"),
        (bytes(511), "other begins with zero bytes"),
        (json.dumps(RIGHT).encode()[:-1] + b",]", "line 1: not JSON: trailing comma in array"),
    ],
    ids=["bzip2", "a tail of zeros", "only zeros", "a trailing comma"],
)
def test_an_unreadable_file_is_refused_with_the_cause(tmp_path: Path, content: bytes, says: str) -> None:
    (tmp_path / "other").write_bytes(content)
    with pytest.raises(BadInput) as caught, ordered(tmp_path / "other") as path:
        list(read_history(path))
    assert says in str(caught.value)


def test_a_code_page_is_named_as_the_cause(tmp_path: Path) -> None:
    (tmp_path / "ansi").write_bytes(json.dumps(RIGHT[0] | {"process": "Zoë"}, ensure_ascii=False).encode("cp1252"))
    with pytest.raises(BadInput, match=r"line 1: not UTF-8\. Save the file as UTF-8"):
        list(read_history(tmp_path / "ansi"))


def test_a_history_that_ends_within_a_character_is_incomplete_and_in_no_code_page(tmp_path: Path) -> None:
    (tmp_path / "cut").write_bytes('{"time": 1, "process": "Zoë'.encode()[:-1])
    with pytest.raises(BadInput, match="line 1: the file ends within this event"):
        list(read_history(tmp_path / "cut"))
