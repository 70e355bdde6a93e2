"""The hooks that objects had in 2fb4eb7 have the same effect today. ``hooks.py`` has the claims."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from pghc.cluster import Backend
from tests.helpers import ROOT
from tests.helpers.cases import exhaustive_except
from tests.helpers.clusters import begun
from tests.helpers.release import environment

PROGRAM = Path(__file__).with_name("hooks.py")
CLAIMS = re.findall(r"^def (\w+)\(view\):", PROGRAM.read_text(), re.MULTILINE)


def run(tree: Path, claim: str, cluster: Backend) -> None:
    command = [sys.executable, "-P", str(PROGRAM), claim]
    given = json.dumps(begun(cluster)["us-east"].to_dict())
    done = subprocess.run(command, env=environment(tree), input=given, capture_output=True, text=True, timeout=200)
    assert done.returncode == 0, done.stderr


IN_EACH_RUN = [
    "a_store_that_is_alone_refuses_an_agreed_chain",
    "a_sequencer_asks_before_it_takes",
    "a_subclass_of_batches_checks_what_its_writer_applies",
]


@pytest.mark.parametrize("claim", exhaustive_except(CLAIMS, IN_EACH_RUN, "a further hook of an older release"))
def test_a_released_hook_has_its_effect(claim: str, cluster: Backend) -> None:
    run(ROOT, claim, cluster)


@pytest.mark.exhaustive("it runs only released code")
@pytest.mark.parametrize("claim", CLAIMS)
def test_it_had_the_same_effect_in_the_release(claim: str, cluster: Backend, files_of: Callable[[str], Path]) -> None:
    run(files_of("2fb4eb7"), claim, cluster)
