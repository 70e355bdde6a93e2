"""The other judge: Porcupine on the files that `pghc check` judges, built with Go from ``tests/judge``."""

import json
import os
import shutil
import subprocess
from collections.abc import Callable, Sequence
from pathlib import Path

import pytest

from pghc import Operation
from tests.helpers import ROOT

SOURCE = ROOT / "tests/judge"
Judge = Callable[[Sequence[Path]], list[str]]
ListJudge = Callable[[Sequence[Sequence[Operation]]], list[bool]]


def build(directory: Path) -> Judge:
    """The judge: for each file "" where its appends are linearizable, else why not. Skips where it cannot be built."""
    program = _compiled(directory)

    def judge(paths: Sequence[Path]) -> list[str]:
        done = _run(program, *paths)
        assert not done.returncode, done.stderr
        said = [json.loads(line) for line in done.stdout.splitlines()]
        assert [Path(each["file"]) for each in said] == list(paths)
        return [each["why"] for each in said]

    return judge


def build_for_lists(directory: Path) -> ListJudge:
    """Says whether histories of a list, a register or a set with sorted reads are linearizable. Skips without Go."""
    program = _compiled(directory)

    def judge(histories: Sequence[Sequence[Operation]]) -> list[bool]:
        lines = []
        for operations in histories:
            processes = [each.process for each in operations]
            calls = [each._asdict() | {"process": processes.index(each.process)} for each in operations]
            lines.append(json.dumps(calls))
        done = _run(program, "-lists", text="\n".join(lines))
        assert not done.returncode, done.stderr
        return [line == "true" for line in done.stdout.split()]

    return judge


def _compiled(directory: Path) -> Path:
    go = shutil.which("go")
    if go is None:
        pytest.skip("Go is not installed")
    had = _run(go, "mod", "download")
    if had.returncode:
        pytest.skip(f"Porcupine cannot be had: {had.stderr.strip().splitlines()[-1]}")
    built = _run(go, "build", "-o", directory / "judge", ".")
    assert not built.returncode, built.stderr
    return directory / "judge"


def _run(*arguments: str | Path, text: str = "", seconds: float = 250) -> subprocess.CompletedProcess[str]:
    environment = os.environ | {"GOTOOLCHAIN": "local", "GOFLAGS": "-mod=readonly"}
    return subprocess.run(
        arguments, cwd=SOURCE, env=environment, input=text, capture_output=True, text=True, timeout=seconds
    )
