"""Derives marks from a test's own, sorts the tests, and shares them among processes."""

from collections import Counter
from fnmatch import fnmatch
from pathlib import Path

import pytest
from xdist.scheduler import LoadFileScheduling

TESTS = Path(__file__).parent

#: These selections need only the unit tests, and the files that contain one of these marks.
MARKS_OF_SELECTION = {
    "basic": ("mark.make_test",),
    "essential": ("mark.make_test", "mark.thorough"),
    "essential or django": ("mark.make_test", "mark.thorough", "mark.django"),
}

#: Long files whose tests share only cheap fixtures, so that all processes may take a part.
SPREAD = (
    "integration/cli/test_commands.py",
    "integration/core/test_rules.py",
    "integration/writers/test_invariants.py",
    "released/test_lessons.py",
)

#: Unit tests fail soonest. On Kubernetes, the cluster itself is tested before the lessons use it.
FIRST = ("unit/*", "kind/*")

#: A test with one of these fixtures starts the cluster of its process, which then runs until the end.
WITH_CLUSTER = {"running_cluster", "lesson", "exercise", "named_cluster"}


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Every process imports every file that it collects, which takes seconds."""
    marks = MARKS_OF_SELECTION.get(config.option.markexpr)
    if not marks or not collection_path.match("test_*.py") or _is_unit_test(collection_path):
        return None
    source = collection_path.read_text()
    return None if any(mark in source for mark in marks) else True


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(items: list[pytest.Item]):
    for item in items:
        _mark(item)
    yield  # pytest selects by the markers
    _sort(items)


def _is_worker(config: pytest.Config) -> bool:
    return hasattr(config, "workerinput")


def _is_among(path: Path, patterns: tuple[str, ...]) -> bool:
    """A star in a pattern also stands for folders."""
    if not path.is_relative_to(TESTS):
        return False
    name = str(path.relative_to(TESTS))
    return any(fnmatch(name, pattern) for pattern in patterns)


def _is_unit_test(path: Path) -> bool:
    return _is_among(path, ("unit/*",))


def _mark(item: pytest.Item) -> None:
    if item.get_closest_marker("exhaustive"):
        item.add_marker("slow")
    if item.get_closest_marker("kind") and "kind" not in item.config.option.markexpr:
        item.add_marker(pytest.mark.skip(reason="it may create a cluster or an image, so it runs only with `-m kind`"))
    if item.get_closest_marker("slow") or item.get_closest_marker("kind"):
        return
    is_thorough = item.get_closest_marker("thorough")
    if item.get_closest_marker("make_test") or (_is_unit_test(item.path) and not is_thorough):
        item.add_marker("basic")
    if item.get_closest_marker("basic") or is_thorough:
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
    """Files without the shared cluster come first, because five idle clusters take half a core.

    Then long files come early, so that at the end no process works alone. A slow test counts as five others, and the
    run of a lesson as twenty.
    """
    length = Counter[Path]()
    for item in items:
        length[item.path] += 5 if item.get_closest_marker("slow") else 1
    length.update(dict.fromkeys({item.path for item in items if "lesson" in item.fixturenames}, 20))
    with_cluster = {item.path for item in items if WITH_CLUSTER.intersection(item.fixturenames)}

    def place(item: pytest.Item) -> tuple[bool, int, bool, int, Path]:
        pauses_kubernetes = item.path.match("kind/test_clusters.py")  # other tests would have to wait for it
        return pauses_kubernetes, _rank(item.path), item.path in with_cluster, -length[item.path], item.path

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
