"""Each stage of the project demands its own part of Raft, and nothing of a later stage."""

import re
import runpy

import nbformat
import pytest

from pghc import checks
from pghc.course.checks.project_raft import STAGES
from pghc.errors import BadInput
from tests.helpers import ROOT, raft_election, raft_mistakes
from tests.helpers.raft_lesson import source
from tests.helpers.raft_project import Server

PROJECT = ROOT / "notebooks/project"


class WithoutDisk(Server):
    def save(self):
        return


class ForThree(Server):
    def load(self):
        self.quorum = 2
        super().load()


class WithoutReads(Server):
    def on_read(self, sender, term, request):
        return


@pytest.mark.parametrize("runs", [30, pytest.param(3000, marks=pytest.mark.exhaustive("more runs"))])
@pytest.mark.parametrize("stage", STAGES)
def test_the_solution_passes_each_stage(stage, runs):
    result = checks.raft_project(Server, stage, runs=runs)
    assert result, result


@pytest.mark.parametrize(
    ("server", "passed", "failed"),
    [
        (raft_election.Server, "election", "replication"),
        (WithoutDisk, "replication", "restarts"),
        (ForThree, "restarts", "five servers"),
        (WithoutReads, "five servers", "reads"),
        (WithoutReads, "snapshots", "reads"),
    ],
)
def test_a_server_passes_a_stage_without_the_later_ones(server, passed, failed):
    assert checks.raft_project(server, passed, runs=30)
    assert checks.raft_project(server, failed, runs=30).passed is False


class SpellsItsName(Server):
    def start_election(self):
        super().start_election()
        self.votes = set(self.name)


class OneClient(Server):
    def on_request(self, sender, term, request):
        super().on_request(sender, term, request)
        self.waiting = dict.fromkeys(self.waiting, sender)


class FindsPartsOfIds(Server):
    def on_request(self, sender, term, request):
        if request in self.numbers or request not in str(self.numbers):
            super().on_request(sender, term, request)


class ShortMemory(Server):
    def on_request(self, sender, term, request):
        if self.numbers.get(request, 1000) < len(self.numbers) - 100:
            del self.numbers[request]
        super().on_request(sender, term, request)


@pytest.mark.parametrize(
    ("server", "stage", "seed", "said"),
    [
        (SpellsItsName, "five servers", 907, "A server leads without a quorum's votes"),
        (OneClient, "replication", 903, "An answer goes to the wrong client"),
        (FindsPartsOfIds, "replication", 902, "There is no progress"),
        pytest.param(ShortMemory, "snapshots", 990, "", marks=pytest.mark.exhaustive("a long run is shrunk")),
    ],
)
def test_a_server_that_needs_tidy_names_or_short_runs_is_red(server, stage, seed, said):
    assert checks.raft_project(Server, stage, seed=seed)
    result = checks.raft_project(server, stage, seed=seed)
    assert result.passed is False
    assert result.text.startswith(said)
    assert "Your code knew A as “A-site”" in result.text


def test_the_starter_file_is_grey():
    assert checks.raft_project(runpy.run_path(str(PROJECT / "raft.py"))["Server"], "election").passed is None


def test_an_election_needs_a_leader_in_every_quorum_that_lasts():
    class OnlyA(raft_election.Server):
        def on_alarm(self):
            if self.name == "A":
                super().on_alarm()
            self.alarm = max(self.alarm, self.clock.now() + 0.2)

    class Silent(raft_election.Server):
        def send_heartbeats(self):
            self.alarm = self.clock.now() + 0.2

    assert "does not agree on a term and its leader" in checks.raft_project(OnlyA, "election", runs=30).text
    assert "The leader does not last" in checks.raft_project(Silent, "election", runs=100).text


def test_a_server_that_hides_its_vote_from_the_invariants_is_red(raft):
    result = checks.raft_project(raft("voted_for", "ballot")["Server"], "election", runs=5)
    assert "cannot be checked. Give your server `voted_for`" in result.text


def test_lesson_16_gives_away_all_stages_but_the_last(raft):
    passed = [stage for stage in STAGES if checks.raft_project(raft()["Reading"], stage, runs=10)]
    assert passed == list(STAGES)[:-1]


def test_snapshots_are_demanded_of_followers_too_and_after_each_call(raft):
    class DeafFollowers(Server):
        def on_append(self, sender, term, commit, **content):
            super().on_append(sender, term, commit=0, **content)

    class Boasting(Server):
        def on_alarm(self):
            super().on_alarm()
            if self.term > 2:
                self.commit = self.snapshot_index + 3

    assert checks.raft_project(DeafFollowers, "snapshots", runs=5).text.startswith("A log keeps growing")
    assert checks.raft_project(Boasting, "snapshots", runs=30).text.startswith("A log keeps committed entries")


@pytest.mark.parametrize(("server", "stage", "runs"), [(Server, "votes", 1), (Server, "reads", 0), (3, "reads", 1)])
def test_a_call_that_tests_nothing_is_refused(server, stage, runs):
    with pytest.raises(BadInput):
        checks.raft_project(server, stage, runs=runs)


def test_the_notebook_and_the_teaching_notes_have_the_points_that_nbgrader_gives():
    cells = nbformat.read(PROJECT / "project-raft.ipynb", as_version=4).cells
    graded = [cell for cell in cells if "nbgrader" in cell.metadata]
    points = {re.search('"(.*)"', cell.source)[1]: cell.metadata.nbgrader.points for cell in graded}
    assert list(points) == list(STAGES)
    for stage, count in points.items():
        assert re.search(rf"\. {stage} \|.*\| {count} \|", cells[0].source)


def test_each_stage_is_strict_and_repeats_one_seed(raft):
    server = raft(*raft_mistakes.UNSEEN["a heartbeat clears the vote"])["Server"]
    assert checks.raft_project(server, "restarts", seed=0).text.startswith("The invariant")
    assert "in the run of seed 7 with 5 servers" in checks.raft_project(Server, "five servers", seed=7).text
    assert "with 4 servers" in checks.raft_project(Server, "five servers", seed=8).text


@pytest.mark.parametrize(("name", "other"), [("log", "self.journal"), ("commit", "self.done")])
def test_only_the_first_stage_needs_no_log_and_no_commit(raft, name, other):
    code = re.sub(rf"self\.{name}\b", other, source())
    server = raft(source(), code)["Server"]
    assert checks.raft_project(server, "election", runs=3)
    assert f"Give your server `{name}`" in checks.raft_project(server, "replication", runs=3).text
