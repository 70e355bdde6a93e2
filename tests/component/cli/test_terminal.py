"""What is printed says what people must know, and nothing that a pipe cannot carry."""

import json
import os
import re
import subprocess
import sys
from io import StringIO
from pathlib import Path

import pytest
from rich.console import Console
from typer.testing import CliRunner

from pghc.app.histories.hashchain import verify_chain
from pghc.app.writers.choosing import NAMES
from pghc.cli import commands, terminal
from pghc.cli.advice import aimed
from pghc.cli.cluster import status_table
from pghc.cli.options import WRITERS
from pghc.cli.terminal import (
    COLOURS,
    colour,
    put_error,
    put_json,
    put_table,
    put_verdict,
    rows_table,
    table,
    wrapped,
)
from pghc.cluster.embedded.backend import Embedded
from pghc.cluster.interface import NodeStatus, Status, default_directory
from pghc.cluster.topology_files import load
from pghc.core.chain import Row
from pghc.errors import Indefinite, Unavailable
from pghc.lab.live.commands_elsewhere import for_any_terminal

APP = commands.load()
COMMANDS = [command.name or command.callback.__name__ for command in APP.registered_commands if command.callback]
REGIONS = ("us-east", "us-east-2", "ap-south")


def test_an_error_names_what_went_wrong_and_the_remedy_on_standard_error(capsys: pytest.CaptureFixture[str]) -> None:
    put_error(Unavailable("us-east-primary: no answer [1]", "See `pghc status`"))
    said = capsys.readouterr()
    assert said.out == ""
    assert said.err.startswith("error: us-east-primary: no answer [1]\n  See `")
    assert said.err.endswith("pghc status`\n")


@pytest.mark.parametrize(
    ("given", "advice"),
    [
        (["--dir", "/a b"], "pghc up --dir '/a b'"),
        (["--backend", "kind"], "pghc up --backend kind"),
        ([], "pghc up"),
    ],
)
def test_an_advised_command_means_the_same_cluster_and_works_as_printed_where_it_is_printed(
    given: list[str], advice: str, tmp_path: Path
) -> None:
    env = {"PATH": os.environ["PATH"], "PGHC_DIR": str(tmp_path / "none"), "HOME": str(tmp_path)}
    command = [sys.executable, "-m", "pghc", "verify", *given]
    done = subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 2
    [advised] = re.findall(r"`(.*?)`", done.stderr)
    assert advised.endswith(advice)
    tried = subprocess.run(f"{advised} --help", shell=True, cwd=tmp_path, env=env, capture_output=True, check=False)  # noqa: S602
    assert b"Start the cluster" in tried.stdout


def test_a_command_for_another_terminal_needs_neither_this_environment_nor_this_directory(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    place = Path(sys.executable).parent
    monkeypatch.setenv("VIRTUAL_ENV", str(place.parent))
    monkeypatch.setenv("PATH", str(place), prepend=os.pathsep)
    monkeypatch.setenv("PGHC_DIR", str(tmp_path))
    assert aimed("`pghc watch`") == "`pghc watch`"
    assert for_any_terminal("pghc watch", Embedded(tmp_path)) == f"{place / 'pghc'} watch --dir {tmp_path}"
    monkeypatch.delenv("PGHC_DIR")
    assert for_any_terminal("pghc watch", Embedded(default_directory())) == f"{place / 'pghc'} watch"


def test_a_progress_line_keeps_its_clock_however_long_the_step(monkeypatch: pytest.MonkeyPatch) -> None:
    console = Console(width=80, force_terminal=True, color_system=None, file=StringIO())
    monkeypatch.setattr(terminal, "err", console)
    with terminal.steps("starting the cluster") as say:
        say("fetching something from far away, which takes many words to say, once")
    assert isinstance(console.file, StringIO)
    assert "0:00:00 fetching" in console.file.getvalue()


def test_prose_wraps_between_words_and_never_inside_a_command() -> None:
    console = Console(width=30, force_terminal=True, file=StringIO())
    lines = wrapped("Not everything answers. `pghc up --dir /somewhere/far/away` restarts it.", console).splitlines()
    assert lines == ["Not everything answers.", "`pghc up --dir /somewhere/far/away`", "restarts it."]


def test_help_answers_in_plain_lines_that_are_complete_and_fit_80_columns() -> None:
    assert {*WRITERS} == {*NAMES}
    for words in ([], *([command] for command in COMMANDS)):
        said = CliRunner().invoke(APP, [*words, "--help"], terminal_width=80).output
        assert max(map(len, said.splitlines())) <= 80, said
        assert "..." not in said.partition("Commands:")[2], said


@pytest.mark.parametrize(
    ("error", "says"),
    [(Unavailable("x"), "definite: this attempt wrote nothing"), (Indefinite("x"), "indefinite: this write may")],
)
def test_a_failed_write_says_whether_it_may_have_happened(
    error: Unavailable | Indefinite, says: str, capsys: pytest.CaptureFixture[str]
) -> None:
    put_error(error, write=True)
    assert f"  {says}" in capsys.readouterr().err


def test_json_is_one_line_however_long_and_keeps_its_brackets(capsys: pytest.CaptureFixture[str]) -> None:
    value = {"text": "[bold]→ " + "x" * 1000, "rows": [1, 2]}
    put_json(value)
    [line] = capsys.readouterr().out.splitlines()
    assert json.loads(line) == value


def test_an_invalid_verdict_shows_the_offending_rows(capsys: pytest.CaptureFixture[str]) -> None:
    bad = Row(1, "us-east-primary", "0" * 32)
    put_verdict(verify_chain([bad]), REGIONS)
    said = capsys.readouterr().out
    assert said.startswith("Invalid: ")
    assert bad.hash in said.splitlines()[-1]


def test_a_node_has_the_colour_of_its_own_region_when_one_name_begins_another() -> None:
    assert colour("us-east-primary", REGIONS) == COLOURS[0]
    assert colour("us-east-2-primary", REGIONS) == COLOURS[1]
    assert colour("ap-south", REGIONS) == COLOURS[2]
    assert colour("mars-primary", REGIONS) == "default"
    assert rows_table([Row(1, "mars-primary", "")], REGIONS).row_count == 1


@pytest.mark.parametrize("width", [20, 39, 60, 80, 160])
def test_no_value_of_a_table_is_cut_however_narrow_the_terminal(width: int) -> None:
    full = table("writer", "appends/s", "note")
    rows = [("single primary, synchronous", "1,234.5", "all regions equal 0.31 s after the end"), ("naive", "9", "")]
    for row in rows:
        full.add_row(*row)
    console = Console(width=width, soft_wrap=True, file=StringIO(), color_system=None)
    put_table(full, console)
    assert isinstance(console.file, StringIO)
    said = console.file.getvalue()
    assert all(cell in said for row in rows for cell in row)
    assert "…" not in said
    assert ("  appends/s  1,234.5" in said) == (width < 80)
    assert all(len(line) <= max(width, 48) for line in said.splitlines())


def test_the_status_of_the_default_cluster_fits_80_columns() -> None:
    details = {"primary": "2 of 2 subscriptions at work", "replica": "reads its primary's log", "zookeeper": "leader"}
    nodes = [
        NodeStatus(node.name, node.region, node.role, "running", True, 65_535, 4_194_304, 0, details.get(node.role, ""))
        for node in load().nodes
    ]
    console = Console(width=80, soft_wrap=True, file=StringIO())
    put_table(status_table(Status("embedded", "/", True, nodes, [])), console)
    assert isinstance(console.file, StringIO)
    lines = console.file.getvalue().splitlines()
    assert len(lines) == 1 + len(nodes)
    assert max(map(len, lines)) <= 80
