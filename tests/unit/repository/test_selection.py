"""Which tests run when, and in which process."""

import os
import re
import shutil
import subprocess
import sys

import pytest

from tests.helpers import ROOT
from tests.helpers.cases import exhaustive_except
from tests.helpers.scripted import WAIT
from tests.selection import SPREAD, TESTS

pytestmark = pytest.mark.thorough

[BY_FILE] = re.findall(r"^PYTEST = .* (--dist .*)", (ROOT / "Makefile").read_text(), re.MULTILINE)


@pytest.fixture
def run(tmp_path):
    """Runs pytest with our plugins on files that are given by name and source. Returns its output."""

    def run(files, *options):
        for name, source in files.items():
            path = tmp_path / "tests" / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(f"import pytest\n{source}")
        command = [sys.executable, "-m", "pytest", "tests", "-v", "-p", "xdist", *options]
        for plugin in ("parts", "selection", "timing"):
            shutil.copy(TESTS / f"{plugin}.py", tmp_path / "tests")
            command += ["-p", f"tests.{plugin}"]
        (tmp_path / "tests/__init__.py").touch()
        env = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        return subprocess.check_output(command, cwd=tmp_path, env=env, text=True, timeout=WAIT)

    return run


def passed(output):
    return re.findall(r"::test_(\w+) PASSED", output)


def test_every_mark_that_postpones_a_test_gives_a_reason():
    without_reason = re.compile(r"""mark\.exhaustive(?!\(\s*("[^"]|reason))|add_marker\(.*exhaustive""")
    assert [path for path in TESTS.rglob("*.py") if without_reason.search(path.read_text())] == []


def test_a_table_postpones_its_cases_by_name_and_refuses_an_unknown_name():
    rare, common = exhaustive_except(["rare", "common"], ["common"], "it is rare")
    assert [(mark.name, *mark.args) for mark in rare.marks] == [("exhaustive", "it is rare")]
    assert not common.marks
    with pytest.raises(AssertionError, match="renamed"):
        exhaustive_except(["common"], ["renamed"], "it is rare")


def test_make_test_has_the_unit_tests_and_the_marked_ones_unless_they_are_long(run):
    files = {
        "unit/test_a.py": 'def test_unit(): pass\n@pytest.mark.exhaustive("rare")\ndef test_rare(): pass',
        "test_b.py": "def test_plain(): pass\n@pytest.mark.make_test\ndef test_marked(): pass",
        "test_c.py": "pytestmark = pytest.mark.make_test\n@pytest.mark.kind\ndef test_kind(): pass",
        "test_d.py": "raise ImportError('a file without the mark is not even imported')",
    }
    assert passed(run(files, "-m", "basic")) == ["unit", "marked"]


@pytest.mark.parametrize(
    ("markers", "tests"), [("basic", {"chosen"}), ("essential or django", {"unit", "chosen", "variant", "other"})]
)
def test_make_test_leaves_the_thorough_tests_to_ci_except_for_chosen_ones(run, markers, tests):
    thorough = "pytestmark = pytest.mark.thorough\n"
    files = {
        "unit/test_a.py": thorough + "def test_unit(): pass",
        "test_b.py": thorough + "def test_variant(): pass\n@pytest.mark.make_test\ndef test_chosen(): pass",
        "test_c.py": thorough + "def test_other(): pass",
    }
    assert set(passed(run(files, "-m", markers))) == tests


@pytest.mark.parametrize(("markers", "test"), [("", "local"), ("not slow", "local"), ("kind", "cluster")])
def test_a_test_on_kubernetes_runs_only_if_its_mark_is_asked_for(run, markers, test):
    files = {"test_a.py": "def test_local(): pass\n@pytest.mark.kind\ndef test_cluster(): pass"}
    assert passed(run(files, "-m", markers)) == [test]


def test_a_plain_run_prints_no_times(run, monkeypatch):
    monkeypatch.delenv("PGHC_TEST_TIMES", raising=False)
    assert not re.search("seconds per file|slowest", run({"test_a.py": "def test_a(): pass"}))


@pytest.mark.parametrize(("part", "test"), [("releases", "old"), ("others", "new"), ("others_kind", "new_on_kind")])
def test_a_test_is_in_one_part_even_if_no_part_names_its_folder(run, part, test):
    files = {
        "released/test_a.py": "def test_old(): pass",
        "new/test_b.py": "def test_new(): pass\n@pytest.mark.kind\ndef test_new_on_kind(): pass",
    }
    assert passed(run(files, f"--part={part}", "-m", "kind or not kind")) == [test]


def test_no_cluster_idles_during_the_files_that_need_none(run):
    files = {
        "test_a.py": "@pytest.fixture\ndef running_cluster(): pass\ndef test_with(running_cluster): pass",
        "test_b.py": "def test_without(): pass",
    }
    assert passed(run(files)) == ["without", "with"]


@pytest.mark.parametrize("pattern", SPREAD)
def test_every_file_that_is_spread_exists(pattern):
    assert any(TESTS.glob(pattern))


@pytest.mark.slow
def test_one_process_runs_a_whole_file_unless_it_is_spread(run):
    """Otherwise each process would run every lesson, and several would build the site in one directory."""
    whole, spread = "integration/test_whole.py", SPREAD[0]
    source = "".join(f"def test_{number}(): pass\n" for number in range(20))
    output = run({whole: source, spread: source}, "-n", "2", *BY_FILE.split())
    ran = set(re.findall(r"^\[(gw\d)\] .* PASSED tests/(.*)::", output, re.MULTILINE))
    assert sorted(file for _, file in ran) == [spread, spread, whole]


def test_a_run_in_several_processes_prints_the_time_of_each_file_with_its_fixtures(run, monkeypatch):
    monkeypatch.setenv("PGHC_TEST_TIMES", "1")
    fixture = "import time\n@pytest.fixture\ndef pause(): time.sleep(0.2); yield; time.sleep(0.2)\n"
    files = {"test_a.py": "def test_a(): pass", "test_b.py": f"{fixture}def test_b(pause): time.sleep(0.2)"}
    lines = re.findall(r"^ *([\d.]+) tests/(\S+)$", run(files, "-n", "2"), re.MULTILINE)
    seconds_of_file = {file: float(seconds) for seconds, file in lines}
    assert seconds_of_file.keys() == files.keys()
    assert seconds_of_file["test_b.py"] >= 0.6
