"""A command writes only the files that it is asked to, whatever kind of file or terminal they are."""

import gzip
import json
import os
import signal
import stat
import subprocess
import sys

import pytest
import typer
from matplotlib.figure import Figure

from benchmarks.figure_files import figure_file, save_figure
from pghc.app.histories.exports import to_edn, to_shiviz
from pghc.app.histories.history import Recorder, read_history
from pghc.cli import explore, runs
from pghc.errors import BadInput
from pghc.host import output_files
from pghc.lab.live import saved
from pghc.lab.runs import runner
from tests.helpers import ROOT

RECORDING = ROOT / "docs/recordings/causal-none.jsonl.gz"
LINE = '{"time": 1}\n'


@pytest.fixture(autouse=True)
def state(tmp_path_factory, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(folder := tmp_path_factory.mktemp("state")))
    return folder


def write(path, meanwhile=lambda: None):
    with output_files.replacing(path, "history") as new:
        new.write_text(LINE)
        meanwhile()


@pytest.mark.parametrize(
    ("edn", "shiviz"), [("history", None), (None, "history"), ("link", None), (None, "hard"), ("new", "new")]
)
def test_check_writes_no_file_over_another_one_of_its_files(tmp_path, edn, shiviz):
    content = gzip.decompress(RECORDING.read_bytes())
    (tmp_path / "history").write_bytes(content)
    (tmp_path / "link").symlink_to("history")
    (tmp_path / "hard").hardlink_to(tmp_path / "history")
    with pytest.raises(BadInput, match="is the same file as"):
        runs.check(tmp_path / "history", edn and tmp_path / edn, shiviz and tmp_path / shiviz, False)
    assert (tmp_path / "history").read_bytes() == content
    assert not (tmp_path / "new").exists()


def test_an_output_writes_through_a_link_keeps_the_mode_and_touches_no_neighbour(tmp_path):
    (tmp_path / "real").touch(0o600)
    (tmp_path / "out").symlink_to("real")
    (tmp_path / "out.partial").write_text("mine")
    write(tmp_path / "out")
    assert ((tmp_path / "real").read_text(), (tmp_path / "out.partial").read_text()) == (LINE, "mine")
    assert stat.S_IMODE((tmp_path / "real").stat().st_mode) == 0o600
    assert {path.name for path in tmp_path.iterdir()} == {"real", "out", "out.partial"}


def test_an_output_writes_into_a_pipe_and_does_not_replace_it(tmp_path):
    os.mkfifo(tmp_path / "pipe")
    with open(os.open(tmp_path / "pipe", os.O_RDONLY | os.O_NONBLOCK)) as pipe:
        write(tmp_path / "pipe")
        assert pipe.read() == LINE
    assert (tmp_path / "pipe").is_fifo()


def test_a_run_refuses_a_directory_and_a_pipe_for_its_history(tmp_path):
    os.mkfifo(tmp_path / "pipe")
    for path, why in ((tmp_path, "is a directory"), (tmp_path / "pipe", "not a plain file")):
        with pytest.raises(BadInput, match=why):
            runner.run(None, history_path=path)
    output_files.check_plain(tmp_path / "new")


THEIRS = {
    "notes": b"my thesis\n",
    "notes that quote an export": b'Why?\n{:index 0, :time 5, :type :invoke, :process 0, :f :a, :client "a", :region "',
    "a picture": b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR",
    "a damaged archive": b"\x1f\x8b\x08",
    "their history": b'{"time": 1, "process": "a/1", "region": "a", "type": "invoke", "op": "append", "node": "n"}\n',
    "their history with our order of keys": gzip.decompress(RECORDING.read_bytes()),
    "Jepsen's history": b"{:index 0, :time 5, :type :invoke, :process 0, :f :append, :value nil}\n",
    "their log for ShiViz": b'(?<host>\\S+) (?<clock>\\{.*\\})\\n(?<event>.*)\n\na {"a": 1}\nsent a message\n',
}
COMMANDS = {
    "--history": lambda path: runner.run(None, history_path=path),
    "--edn": lambda path: runs.check(RECORDING, path, None, False),
    "--shiviz": lambda path: runs.check(RECORDING, None, path, False),
    "--figure": figure_file,
    "--html": lambda path: explore.run(None, replays=False, json=False, everything=False, html=path),
    "view.save": lambda path: saved.save(None, None, None, path),
}


@pytest.mark.parametrize("option", COMMANDS)
@pytest.mark.parametrize("content", THEIRS)
def test_no_output_replaces_a_file_of_the_user(tmp_path, option, content):
    (tmp_path / "mine.png").write_bytes(THEIRS[content])
    (tmp_path / "link.png").symlink_to("mine.png")
    for name in ("mine.png", "link.png"):
        with pytest.raises(BadInput, match=rf"{name} exists.*nothing was written"):
            COMMANDS[option](tmp_path / name)
    assert (tmp_path / "mine.png").read_bytes() == THEIRS[content]


@pytest.mark.parametrize("suffix", ["", ".gz"])
def test_an_export_replaces_an_empty_file_and_an_earlier_export(tmp_path, suffix):
    with Recorder(tmp_path / "history") as recorder:
        recorder.invoke("a/1", "a", "append", "id", "a-primary")
    edn, shiviz = tmp_path / f"edn{suffix}", tmp_path / f"log{suffix}"
    edn.touch()
    for _ in range(2):
        with pytest.raises(typer.Exit):
            runs.check(tmp_path / "history", edn, shiviz, False)
    with pytest.raises(BadInput, match="exists"):
        runs.check(tmp_path / "history", shiviz, None, False)


def test_an_output_that_the_user_has_changed_or_copied_is_theirs(tmp_path):
    write(tmp_path / "out")
    (tmp_path / "copy").write_text(LINE)
    (tmp_path / "out").write_text(LINE + "my notes")
    for name in ("out", "copy"):
        with pytest.raises(BadInput, match="is not an unchanged history"):
            output_files.check_writable(tmp_path / name, "history")


def test_a_file_that_appears_during_the_work_stays_and_so_does_the_output(tmp_path):
    with pytest.raises(BadInput, match="out exists") as refused:
        write(tmp_path / "out", meanwhile=lambda: (tmp_path / "out").write_text("mine"))
    (kept,) = tmp_path.glob("*/out")
    assert ((tmp_path / "out").read_text(), kept.read_text()) == ("mine", LINE)
    assert str(kept) in refused.value.remedy
    assert "nothing was written" not in str(refused.value)


@pytest.mark.parametrize(
    "save",
    [
        lambda path: to_edn([], path),
        lambda path: to_shiviz([], path),
        lambda path: save_figure(Figure(), path),
        lambda path: explore._write_page(path, "<p>"),
    ],
)
def test_each_output_checks_again_when_it_is_complete(tmp_path, save):
    (tmp_path / "mine.svg").write_text("mine")
    with pytest.raises(BadInput, match="Take the new"):
        save(tmp_path / "mine.svg")
    assert (tmp_path / "mine.svg").read_text() == "mine"


def test_an_interrupt_leaves_the_earlier_output_which_the_next_run_replaces(tmp_path):
    write(tmp_path / "out")
    with pytest.raises(KeyboardInterrupt):
        write(tmp_path / "out", meanwhile=lambda: signal.raise_signal(signal.SIGINT))
    assert [(path.name, path.read_text()) for path in tmp_path.iterdir()] == [("out", LINE)]
    write(tmp_path / "out")


def test_an_output_is_written_even_if_its_receipt_cannot_be(tmp_path, state):
    (state / "pghc-outputs").touch()
    write(tmp_path / "out")
    assert (tmp_path / "out").read_text() == LINE


@pytest.mark.parametrize(("name", "written"), [("a.png", "a.png"), ("a.svg", "a.svg"), ("a", "a.png")])
def test_a_benchmark_replaces_its_own_figure_but_no_other(tmp_path, name, written):
    for _ in range(2):
        save_figure(Figure(), figure_file(tmp_path / name))
    Figure(figsize=(1, 1)).savefig(tmp_path / written)
    with pytest.raises(BadInput, match="exists"):
        figure_file(tmp_path / name)


@pytest.mark.parametrize("encoding", ["ascii", "latin-1"])
def test_a_terminal_without_utf8_gets_substitutes_and_exact_json(encoding):
    program = """
from pghc.cli import commands, main, terminal
commands.run = lambda app: (terminal.say("a \\u2192 b"), terminal.put_json("\\u65e5"))
main()"""
    env = os.environ | {"PYTHONIOENCODING": encoding}
    done = subprocess.run([sys.executable, "-c", program], env=env, capture_output=True, timeout=90, check=True)
    text, value = done.stdout.splitlines()
    assert (text, json.loads(value)) == (b"a ? b", "\u65e5")


@pytest.mark.parametrize("mode", ["w", "a"])
def test_an_export_to_redirected_standard_output_is_whole_and_keeps_what_was_there(tmp_path, mode):
    to_edn(read_history(RECORDING), tmp_path / "edn")
    with (tmp_path / "log").open(mode) as log:
        log.write(LINE)
        log.flush()
        subprocess.run(
            [sys.executable, "-m", "pghc", "check", RECORDING, "--edn", "/dev/stdout"], stdout=log, check=True
        )
    assert (tmp_path / "log").read_text().startswith(f"{LINE}{(tmp_path / 'edn').read_text()}Valid")
