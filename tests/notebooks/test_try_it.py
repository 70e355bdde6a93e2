"""Each "Try it" of the later lessons, done where a reader meets it, gives what solutions/answers.md says."""

from contextlib import ExitStack

import pytest

from tests.helpers.lessons_run import Lesson, in_kernel, path_of

pytestmark = pytest.mark.exhaustive("the change that the lesson invites")


@pytest.fixture
def up_to_try_it(cluster, tmp_path):
    with ExitStack() as stack:

        def run(name):
            kernel = stack.enter_context(in_kernel(path_of(name), tmp_path, cluster))
            invitation = next(place for place, cell in enumerate(kernel.cells) if "**Try it.**" in cell.source)
            kernel.execute_cell(range(invitation))
            return Lesson(name, kernel)

        yield run


def test_06_payments_that_are_not_concurrent_leave_20(up_to_try_it):
    lesson = up_to_try_it("06-many-masters")
    assert lesson.try_it().endswith("{'us-east': 20, 'eu-west': 20, 'ap-south': 20}")


def test_07_lost_requests_leave_no_gaps(up_to_try_it):
    assert up_to_try_it("07-lost-replies").try_it() == str(list(range(1, 13)))


def test_08_a_longer_lease_does_not_protect_the_notice(up_to_try_it):
    lesson = up_to_try_it("08-dead-writers")
    lesson.variant("alice", "timeout=4", "timeout=8")
    assert "It was: by Alice" in lesson.rerun("wakes")


def test_09_the_seat_depends_on_whether_leader_2_hears_of_alice(up_to_try_it):
    lesson = up_to_try_it("09-paxos")
    assert "leader 3 decides Bob" in lesson.variant("complete", "propose_to=[a, b]", "propose_to=[a]")
    assert "leader 3 decides Alice" in lesson.variant("complete", "propose_to=[a, b]", "propose_to=[b]")


@pytest.mark.timing
def test_10_the_impatient_writer_looks_right_if_entries_arrive_in_time(up_to_try_it):
    assert "4 entries, 0 repeated numbers, 0 wrong hashes" in up_to_try_it("10-capstone").try_it()


def test_11_the_clients_position_can_give_a_linearizable_history_by_luck(up_to_try_it):
    lesson = up_to_try_it("11-replicas")
    lesson.variant("history", '("Bob", first), ("Bob", second)', '("Bob", second)')
    assert lesson.try_it() == "'linearizable'"


def test_12_three_sales_are_concurrent(up_to_try_it):
    lesson = up_to_try_it("12-clocks")
    said = lesson.variant("run", '"us-east", "D"', '"ap-south", "D"')
    assert [line[-10:-1] for line in said.strip().splitlines()[-2:]] == ["(1, 0, 1)", "(2, 1, 2)"]
    assert lesson.rerun("pairs").count("concurrent") == 3


def test_13_random_numbers_make_the_regions_differ(up_to_try_it):
    shown = up_to_try_it("13-price").try_it()
    assert len({line.partition(":")[2].strip(" ,}") for line in shown.splitlines()}) == 3


def test_14_one_replica_is_enough_for_an_acknowledgement(up_to_try_it):
    assert "Bob has an acknowledgement" in up_to_try_it("14-lost-disks").try_it()


def test_15_a_leader_that_waits_for_all_loses_no_entry(up_to_try_it):
    assert up_to_try_it("15-raft").try_it().startswith("GREEN: No committed entry is lost")


def test_16_a_forgotten_log_gives_a_number_twice(up_to_try_it):
    assert "Two requests have one number" in up_to_try_it("16-simulation").try_it()


def test_17_bobs_read_must_overlap_alices_write(up_to_try_it):
    lesson = up_to_try_it("17-quorums")
    assert "With Bob's read: No order" in lesson.variant("points", "90, 100", "65, 100")
    assert "With Bob's read: This order fits" in lesson.variant("points", "90, 100", "55, 100")


def test_18_a_stored_decision_is_carried_out_once(up_to_try_it):
    last_row = up_to_try_it("18-two-phase-commit").variant("recovered", "run(slow, 2)", "run(slow, 3)").splitlines()[-1]
    assert last_row.startswith("stalls after “the decision is commit”")
    assert last_row.split()[-2:] == ["130", "70"]


def test_19_the_first_of_two_writers_of_a_key_wins(up_to_try_it):
    said = up_to_try_it("19-isolation").try_it()
    assert said.count("('standing', 6)") == 3
    assert "strictly serializable.\nTransactions: 1 committed, 1 failed" in said
