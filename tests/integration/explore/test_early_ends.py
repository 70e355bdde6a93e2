"""`pghc explore` prints a finding when it is known, and every end of a run gives a report."""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path

import psutil
import pytest

from pghc.errors import BadInput
from pghc.explore import explore
from tests.helpers.waiting import lives, until

COMMAND = [sys.executable, "-m", "pghc", "explore", "--timeout=600"]
SERVER = f"{sys.executable} {Path(__file__).with_name('executors') / 'restless_server.py'}"
SCHEMA = """create table counter (id int primary key, n int); insert into counter values (1, 0);
    create table note (id uuid primary key default gen_random_uuid());"""
COUNT, NOTE = "update counter set n = n + 1", "insert into note default values"


@contextmanager
def running(temporary, *arguments):
    """The command, with its output in files. Nothing of it may be left after the block."""
    out, err = temporary / "out", temporary / "err"
    (scratch := temporary / "tmp").mkdir()
    with out.open("w") as stdout, err.open("w") as stderr:
        variables = os.environ | {"TMPDIR": str(scratch)}
        with subprocess.Popen([*COMMAND, *arguments], env=variables, stdout=stdout, stderr=stderr) as command:
            try:
                yield command, out, err
            finally:
                command.kill()
    assert list(scratch.iterdir()) == []


def interrupt(command, number):
    started = psutil.Process(command.pid).children(recursive=True)
    command.send_signal(number)
    assert command.wait(100) == 128 + number
    until("no process is left", lambda: not any(map(lives, started)), 100)


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_gives_the_findings_so_far_and_nothing_runs_anywhere(tmp_path, temporary, number):
    work = {"note": NOTE, "count": COUNT, "sleep": "select pg_sleep(600)"}
    (tmp_path / "all.sql").write_text(SCHEMA + "".join(f"\n-- name: {name}\n{sql};" for name, sql in work.items()))
    options = ["--json", "--replication=postgres", "--replication=spock", "--html", tmp_path / "page.html"]
    with running(temporary, tmp_path / "all.sql", *options) as (command, out, err):
        until("the finding is printed", lambda: "Found: count + count: regions differ\n" in err.read_text(), 200)
        assert out.read_text() == ""
        interrupt(command, number)

    report = json.loads(out.read_text())
    assert (report["safe"], report["incomplete"]) == (False, "it was interrupted")
    assert [case["plain"] for case in report["cases"]] == ["unknown"] * 3 + ["differ"] + ["unknown"] * 2
    assert {case["total"] for case in report["replications"]["spock"]["cases"]} == {"unknown"}
    assert [cause["name"] for cause in report["causes"]] == ["column: counter.n"]
    assert [report["plan"][key] for key in ("anywhere", "groups", "untested")] == [[], [["note", "count"]], ["sleep"]]
    page = (tmp_path / "page.html").read_text()
    assert "The run is incomplete: it was interrupted. It has found 1 unsafe pair." in page
    assert re.search(rf"all\.sql on {datetime.now(UTC):%Y}-\d\d-\d\d", page)
    assert not re.search(r"Anywhere|`|>\s*- ", page)


@pytest.mark.exhaustive("other tests have a signal and the crash of a server")
def test_a_signal_during_the_migration_gives_a_report(tmp_path, temporary):
    (tmp_path / "explore.toml").write_text('migrate = "touch began; sleep 600"\n[operations]\na = "true"\nb = "true"')
    with running(temporary, tmp_path / "explore.toml", "--all") as (command, out, _):
        until("the migration runs", (tmp_path / "began").exists, 200)
        interrupt(command, signal.SIGINT)
    assert out.read_text().startswith("The run is incomplete: it was interrupted.")
    assert "Not tested, so not placed: a, b" in out.read_text()


@pytest.mark.skipif(not shutil.which("curl"), reason="curl is not installed")
def test_a_crash_of_the_server_gives_the_report_and_then_the_error(tmp_path, temporary):
    crash_later = "if [ $CLIENT = 2 ]; then curl -s localhost:$PORT/crash; else curl -s localhost:$PORT/note; fi"
    (tmp_path / "explore.toml").write_text(
        f"migrate = '{SERVER} migrate'\nserve = '{SERVER}'\n"
        f"[operations]\nlate = 'curl -s localhost:$PORT/late'\nnote = '{crash_later}'"
    )
    with running(temporary, tmp_path / "explore.toml") as (command, out, err):
        assert command.wait(200) == 2
    text = out.read_text()
    assert text.startswith("The run is incomplete: the server of `serve` has ended during operation 'note'.")
    assert "2 pairs are unknown, because the run is incomplete" in text
    assert "] late + late: " in text
    assert "Anywhere" not in text
    assert "Correct the server" in err.read_text()


@pytest.mark.exhaustive("other tests have a signal and the crash of a server")
def test_a_closed_standard_error_does_not_lose_the_report(tmp_path):
    (tmp_path / "all.sql").write_text(f"{SCHEMA}\n-- name: count\n{COUNT};")
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with subprocess.Popen([*COMMAND, tmp_path / "all.sql"], text=True, **pipes) as command:
        command.stderr.readline()
        command.stderr.close()
        assert "count + count" in command.stdout.read()


@pytest.mark.exhaustive("other tests have a signal and the crash of a server")
def test_in_python_an_error_carries_the_findings_so_far():
    with pytest.raises(BadInput, match=r"'wrong' .*cannot run") as caught:
        explore(SCHEMA, {"count": COUNT, "wrong": "select nonsense"}, timeout=60)
    (note,) = caught.value.__notes__
    assert note.startswith("The run is incomplete")
    assert "[column: counter.n] count + count: regions differ" in note
