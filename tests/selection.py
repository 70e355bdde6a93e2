"""Which tests `make test` runs, in which order all tests run, and how processes share them."""

from collections import Counter
from collections.abc import Iterable
from fnmatch import fnmatch
from itertools import chain
from pathlib import Path

import pytest
from xdist.scheduler import LoadFileScheduling

from tests import weekly

TESTS = Path(__file__).parent

#: The files of `make test`. It leaves out their slow tests, those on Kubernetes, and the answers to exercises.
ESSENTIAL = (
    "unit/*",
    "integration/core/test_rules.py",
    "integration/core/test_clients.py",
    "integration/core/test_deployment_mistakes.py",
    "integration/writers/test_invariants.py",
    "integration/verify/test_sql_and_python.py",
    "integration/lab/test_anomalies.py",
    "notebooks/test_0[1-4]_*",
)

#: The files with tests of Django, which have "django" in their own name or in that of the file.
DJANGO = (
    "*/test_*django*.py",
    "integration/explore/executors/test_application.py",
)

#: These selections by markers need only some files.
FILES = {"essential": ESSENTIAL, "essential or django": ESSENTIAL + DJANGO}

#: Long files whose tests share only cheap fixtures, so that all processes may take a part.
SPREAD = (
    "integration/cli/test_commands.py",
    "integration/core/test_rules.py",
    "integration/writers/test_invariants.py",
    "released/test_lessons.py",
)

#: Unit tests fail soonest. On Kubernetes, the cluster itself is tested before the lessons use it.
FIRST = ("unit/*", "kind/*")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Every process imports every file that it collects, which takes seconds."""
    if config.option.markexpr in FILES and collection_path.match("test_*.py"):
        return None if _is_among(collection_path, FILES[config.option.markexpr]) else True
    return None


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(items: list[pytest.Item]):
    _mark_weekly(items)
    for item in items:
        _mark(item)
    yield  # pytest selects by the markers
    _sort(items)


def _is_worker(config: pytest.Config) -> bool:
    return hasattr(config, "workerinput")


def _is_among(path: Path, patterns: tuple[str, ...]) -> bool:
    """A star in a pattern also stands for folders."""
    return path.is_relative_to(TESTS) and _matches(str(path.relative_to(TESTS)), patterns)


def _mark_weekly(items: list[pytest.Item]) -> None:
    """Give the repetitions of tests/weekly.py their marker."""
    repetitions = list(chain(*weekly.REPETITIONS.values()))
    cases_before = Counter[str]()
    for item in items:
        name = item.nodeid.removeprefix("tests/")
        function = name.partition("[")[0]
        is_left_out = _matches(function, weekly.SAMPLED) and cases_before[function] % weekly.EVERY != 0
        cases_before[function] += 1
        if is_left_out or _matches(name, repetitions):
            item.add_marker("exhaustive")


def _matches(name: str, patterns: Iterable[str]) -> bool:
    return any(fnmatch(name, pattern) for pattern in patterns)


def _mark(item: pytest.Item) -> None:
    if item.get_closest_marker("exhaustive"):
        item.add_marker("slow")
    elif _is_among(item.path, DJANGO) and "django" in item.nodeid:
        item.add_marker("django")
    is_long = item.get_closest_marker("slow") or item.get_closest_marker("kind") or "exercise" in item.fixturenames
    if _is_among(item.path, ESSENTIAL) and not is_long:
        item.add_marker("essential")


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log) -> LoadFileScheduling | None:
    return _ByFile(config, log) if config.option.dist == "loadfile" else None


class _ByFile(LoadFileScheduling):
    """One process runs a whole file, because its tests share fixtures. The files of `SPREAD` are the exception."""

    def _split_scope(self, nodeid: str) -> str:
        file = super()._split_scope(nodeid)
        return nodeid if _is_among(TESTS.parent / file, SPREAD) else file


def _rank(path: Path) -> int:
    for rank, pattern in enumerate(FIRST):
        if _is_among(path, (pattern,)):
            return rank
    return len(FIRST)


def _sort(items: list[pytest.Item]) -> None:
    """Long files come early, so that at the end no process works alone.

    A slow test counts as five others, and the run of a lesson as twenty.
    """
    length = Counter[Path]()
    for item in items:
        length[item.path] += 5 if item.get_closest_marker("slow") else 1
    length.update(dict.fromkeys({item.path for item in items if "lesson" in item.fixturenames}, 20))

    def place(item: pytest.Item) -> tuple[bool, int, int, Path]:
        pauses_kubernetes = item.path.match("kind/test_clusters.py")  # other tests would have to wait for it
        return pauses_kubernetes, _rank(item.path), -length[item.path], item.path

    items.sort(key=place)


def pytest_configure(config: pytest.Config) -> None:
    if not _is_worker(config):
        config.pluginmanager.register(_Failures(config))


class _Failures:
    """Names each failed test at once. pytest itself does so only at the end of the run."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.failed:
            crash = getattr(report.longrepr, "reprcrash", None)
            self._config.get_terminal_writer().line(f"\nFAILED {report.nodeid} {str(crash or '')[:500]}", red=True)
