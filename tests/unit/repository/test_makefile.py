"""The Makefile's variables are text, and `make clean` deletes only what PGHC has made."""

import os
import re
import shutil
import subprocess

import pytest

from tests.helpers import ROOT

AWKWARD = ["ann`touch ran`", "$(shell touch ran)", '"; touch ran; "', "a; touch ran", "o'neil $HOME #1 \\n", "-x"]


@pytest.fixture
def checkout(tmp_path):
    """The Makefile, with programs that only print their arguments."""
    shutil.copy(ROOT / "Makefile", tmp_path)
    shutil.copytree(ROOT / "scripts", tmp_path / "scripts")
    write(tmp_path / "scripts/install/venv.sh", "#!/bin/sh\n")
    programs = [f".venv/bin/{name}" for name in ("python", "pghc", "ruff", "mypy", "lint-imports")]
    programs += [".venv-course/bin/python", ".venv-site/bin/python", "cluster/hub/trial.sh"]
    for name in ("scripts/make/pghc.sh", "scripts/checks/pytest.sh", *programs):
        write(tmp_path / name, '#!/bin/sh\nprintf "%s\\n" "$@"\nexit "${CODE:-0}"\n')
    return tmp_path


def write(path, text=""):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(0o755)


def make(checkout, *arguments, **environment):
    env = {"PATH": os.environ["PATH"], "HOME": "/home/ann", **environment}
    command = ["make", "--old-file=check", *arguments]
    return subprocess.run(command, cwd=checkout, env=env, capture_output=True, text=True, timeout=60, check=False)


@pytest.mark.parametrize("value", AWKWARD)
def test_a_teachers_value_reaches_the_command_unchanged(checkout, value):
    given = [f"{name}={value}" for name in ("COURSE", "ASSIGNMENT", "STUDENT", "DUE", "JOBS", "TRUSTED", "LESSONS")]
    options = [f"--{name}={value}" for name in ("jobs", "due", "student", "trusted")]
    assert make(checkout, "extend", *given).stdout.splitlines()[2:] == [*options, "--", "extend", value, value]
    assert make(checkout, "course", *given).stdout.splitlines()[1:] == [value, value]
    assert make(checkout, "formgrader", *given).stdout.splitlines()[2:] == [value]
    assert not (checkout / "ran").exists()


@pytest.mark.parametrize("value", [*AWKWARD, "touch ran"])
def test_no_value_runs_from_the_command_line_or_the_environment(checkout, value):
    text = (ROOT / "Makefile").read_text()
    used, assigned = re.findall(r"\$[$({]+(?:value )?(\w+)", text), re.findall(r"(\w+) *[:?+]?=", text)
    names = {*used, *assigned, "MAKE", "MAKE_COMMAND", "MAKEFILE_LIST", "UNKNOWN"} - {"PATH"}
    assert {"name", "PYTEST", "LISTED", "CHOSEN", "CURDIR", "TESTS", "JOBS", "FILES"} < names
    targets = ("--keep-going", *re.findall(r"^([a-z-]+):", text, re.MULTILINE))
    write(checkout / "scripts/make/clean.sh", "#!/bin/sh\n")
    assert "formgrader\n" in make(checkout, *targets, *(f"{name}={value}" for name in names)).stdout
    for options in ([], ["--environment-overrides"]):
        assert "formgrader\n" in make(checkout, *options, *targets, **dict.fromkeys(names, value)).stdout
    assert not (checkout / "ran").exists()


def test_a_list_of_files_may_have_quotes_patterns_and_the_home_directory(checkout):
    for name in ("a 1.sql", "a2.sql", "[a].toml", "a.toml"):
        write(checkout / name)
    done = make(checkout, "explore", "FILES=*.sql ~/b.sql [a].toml", "OPTIONS=--html 'my page.html' ''")
    words = ["--html", "my page.html", "", "a 1.sql", "a2.sql", "/home/ann/b.sql", "[a].toml"]
    assert done.stdout.splitlines() == ["run", "explore", *words]


def test_an_open_quote_is_refused(checkout):
    done = make(checkout, "explore", "OPTIONS=--html ann's.html")
    assert (done.returncode, done.stdout) == (2, "")
    assert "A quote is not closed" in done.stderr


@pytest.mark.parametrize(("files", "code", "fails"), [("", "1", False), ("", "2", True), ("a.sql", "1", True)])
def test_only_the_findings_of_the_shop_are_no_failure(checkout, files, code, fails):
    assert bool(make(checkout, "explore", f"FILES={files}", CODE=code).returncode) is fails


def test_without_a_venv_clean_says_how_to_delete_the_cluster(checkout):
    shutil.rmtree(checkout / ".venv")
    assert "no cluster was deleted" in make(checkout, "clean").stdout


def test_clean_deletes_only_what_pghc_has_made(checkout):
    ours = [".venv-course/lib/a.py", ".venv-course.lock", "docs/_build/html/lab/a.html"]
    ours += ["pghc/__pycache__/a.cpython-311.pyc", "tests/__pycache__/a.cpython-311-pytest-9.0.pyc"]
    shutil.rmtree(checkout / ".venv-site")
    theirs = [".venv/lib/__pycache__/a.pyc", ".venv-mine.lock", "build/a", "dist/a", "mine.egg-info/a", "course/a"]
    theirs += ["docs/_build/html/.git/HEAD", "docs/_build/html/CNAME", "elsewhere/lib/a.py"]
    folders = ["docs/_build", "docs/_build/gathered", "docs/_build/extra", "docs/_build/doctrees", "pghc/__pycache__"]
    folders += [".hypothesis", ".mypy_cache", ".pytest_cache", ".ruff_cache", ".import_linter_cache", "pghc.egg-info"]
    theirs += [*(f"{folder}/notes.txt" for folder in folders), "pghc/a.pyc", ".venv-hub.lock"]
    for name in ours + theirs:
        write(checkout / name)
    write(checkout / ".venv-hub.lock", "mine")
    write(checkout / "docs/_build/html/.built", "lab/a.html\n")
    write(checkout / ".venv/pyvenv.cfg", "command = /usr/bin/python3 -m venv .venv\n")
    for name in (".venv-course", "elsewhere"):
        write(checkout / name / "pyvenv.cfg", f"command = python3 -m venv --without-pip --clear {checkout / name}\n")
    (checkout / ".venv-site").symlink_to("elsewhere")
    (checkout / "docs/_build/html/.git/refs").mkdir()
    done = make(checkout, "clean")
    assert done.returncode == 0, done.stderr
    assert "down\n--purge\n.venv stays" in done.stdout
    assert [name for name in ours + theirs if (checkout / name).exists()] == theirs
    assert (checkout / "docs/_build/html/.git/refs").is_dir()
    assert (checkout / ".venv-site").is_symlink()
    assert not (checkout / "tests/__pycache__").exists()
