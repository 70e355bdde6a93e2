"""Which submission on the hub counts, and when it has arrived."""

import os
import shutil
import subprocess
import time
from datetime import UTC, datetime
from pathlib import Path

import pytest

from pghc.course.marking import exchange
from pghc.course.marking.collecting import Collection
from pghc.course.marking.deadlines import Deadline
from pghc.course.marking.exchange import add_witness, for_nbgrader, from_nbgrader
from pghc.course.marking.file_names import uploads_in
from pghc.course.marking.nbgrader_program import Nbgrader
from pghc.course.marking.submissions import Submissions, remember_uploads


@pytest.fixture
def collect(monkeypatch):
    """Collects in a folder with a course and an exchange. Gives each student's text and time, and all messages."""
    collected = {}

    def nbgrader(_self, *arguments):
        [root] = [each.partition("=")[2] for each in arguments if each.startswith("--Exchange.root")]
        for file in Path(root).rglob("02.ipynb"):
            stamp = from_nbgrader(file.with_name("timestamp.txt").read_text())
            collected[file.parent.name.partition("+")[0]] = file.read_text(), stamp

    def run(folder, due=None):
        collected.clear()
        course = folder / "course"
        collection = Collection(Submissions(course, "02"), folder / "exchange", Deadline(course, "02", due))
        collection.run()
        return dict(collected), collection.problems + collection.to_review

    monkeypatch.setattr(Nbgrader, "run_or_raise", nbgrader)
    return run


def submit(folder, text, day="2020-01-01", student="ann"):
    submission = folder / f"exchange/students/{student}/pghc/inbound/ann+02+{day} 10:00:00.000000 UTC+x"
    submission.mkdir(parents=True)
    (submission / "02.ipynb").write_text(text)
    (submission / "timestamp.txt").write_text("yesterday")
    return submission


def now():
    """A time that the file system's coarse clock tells from all that comes before and after."""
    time.sleep(0.03)
    moment = datetime.now(UTC)
    time.sleep(0.03)
    return moment


@pytest.mark.parametrize("day", ["2020-01-01", "2120-01-01"])
def test_a_submission_has_the_time_of_its_arrival_and_not_that_of_its_name(collect, tmp_path, day):
    before = now()
    submit(tmp_path, "mine", day)
    after = now()
    assert before < collect(tmp_path)[0]["ann"][1] < after


def test_an_early_name_and_early_modification_times_make_no_work_punctual(collect, tmp_path):
    submit(tmp_path, "punctual")
    add_witness(tmp_path / "exchange")
    due = now()
    forged = submit(tmp_path, "late", "2020-01-02")
    for path in (*forged.iterdir(), forged, forged.parent):
        os.utime(path, (0, 0))
    collected, [said] = collect(tmp_path, due)
    assert collected["ann"][0] == "punctual"
    assert "is late. It does not count" in said
    assert "Its name claims 2020-01-02" in said


@pytest.mark.parametrize("was_seen", [False, True])
def test_a_change_inside_a_punctual_folder_is_late(collect, tmp_path, was_seen):
    folder = submit(tmp_path, "punctual")
    due = now()
    if was_seen:
        collect(tmp_path, due)
    (folder / "02.ipynb").write_text("improved")
    assert collect(tmp_path, due)[0] == {}


def test_a_file_that_is_removed_from_a_punctual_folder_makes_it_late(collect, tmp_path):
    folder = submit(tmp_path, "punctual")
    (folder / "wrong.py").touch()
    due = now()
    (folder / "wrong.py").unlink()
    assert collect(tmp_path, due)[0] == {}


def test_a_name_from_before_the_collected_submission_makes_no_work_punctual(collect, tmp_path):
    submit(tmp_path, "punctual")
    due = now()
    _, arrived = collect(tmp_path, due)[0]["ann"]
    (tmp_path / "course/submitted/ann/02").mkdir(parents=True)
    (tmp_path / "course/submitted/ann/02/timestamp.txt").write_text(for_nbgrader(arrived))
    submit(tmp_path, "late", "2020-01-02")
    assert collect(tmp_path, due)[0]["ann"][0] == "punctual"


def test_a_name_in_the_future_does_not_outrank_a_later_submission(collect, tmp_path):
    submit(tmp_path, "first", "2120-01-01")
    click = now()
    folder = submit(tmp_path, "second")
    folder.rename(folder.with_name(f"ann+02+{for_nbgrader(click)}+x"))
    assert collect(tmp_path)[0]["ann"][0] == "second"


@pytest.fixture
def east_of_greenwich():
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "CET-1")
        time.tzset()
        yield
    time.tzset()


@pytest.mark.usefixtures("east_of_greenwich")
def test_a_name_at_the_end_of_the_calendar_stops_no_other_student(collect, tmp_path):
    submit(tmp_path, "mine", student="bo")
    folder = submit(tmp_path, "mine")
    folder.rename(folder.with_name("ann+02+9999-12-31 23:30:00.000000 UTC+x"))
    collected, [problem] = collect(tmp_path, now())
    assert list(collected) == ["bo"]
    assert problem.startswith("A submission of ann was not collected")


def test_a_click_just_before_the_deadline_is_punctual_although_its_files_arrive_after_it(collect, tmp_path):
    click, due = now(), now()
    folder = submit(tmp_path, "mine")
    folder.rename(folder.with_name(f"ann+02+{for_nbgrader(click)}+x"))
    collected, said = collect(tmp_path, due)
    assert (list(collected), said) == (["ann"], [])


@pytest.mark.parametrize(
    ("command", "has_witness"),
    [
        ("mv exchange old && cp -r old exchange", True),
        ("cp -Rl exchange backup", True),
        ("chmod -R u+r exchange", True),
        ("mv exchange old && cp -a old exchange", False),
    ],
)
def test_a_command_for_the_whole_exchange_makes_no_punctual_work_late(collect, tmp_path, command, has_witness):
    submit(tmp_path, "mine")
    if has_witness:
        add_witness(tmp_path / "exchange")
    due = now()
    subprocess.run(["sh", "-c", command], cwd=tmp_path, check=True)
    add_witness(tmp_path / "exchange")  # as each of the teacher's commands does
    assert collect(tmp_path, due) == ({"ann": ("mine", datetime(2020, 1, 1, 10, tzinfo=UTC))}, [])


def test_some_time_after_a_copy_an_early_name_makes_no_work_punctual(collect, tmp_path, monkeypatch):
    monkeypatch.setattr(exchange, "_COPYING_SECONDS", 0)
    (tmp_path / "first/exchange").mkdir(parents=True)
    add_witness(tmp_path / "first/exchange")
    due = now()
    copy = shutil.copytree(tmp_path / "first", tmp_path / "copy")
    now()
    submit(copy, "late")
    assert collect(copy, due)[0] == {}


def test_a_restored_backup_turns_neither_late_work_punctual_nor_uncollected_work_late(collect, tmp_path):
    due = now()
    submit(tmp_path / "first", "late", student="bo")
    collect(tmp_path / "first", due)
    submit(tmp_path / "first", "uncollected")
    now()
    restored = shutil.copytree(tmp_path / "first", tmp_path / "restored")
    now()
    submit(restored, "after the backup", "2020-01-02")
    assert collect(restored, due)[0] == {"ann": ("uncollected", datetime(2020, 1, 1, 10, tzinfo=UTC))}


def test_after_a_plain_copy_seen_work_keeps_its_time_and_the_newest_of_unseen_work_counts(collect, tmp_path):
    submit(tmp_path / "first", "seen")
    due = now()
    seen, _ = collect(tmp_path / "first", due)
    submit(tmp_path / "copy", "newer", "2020-01-03", student="bo")
    now()
    submit(tmp_path / "copy", "older", "2020-01-02", student="bo")
    submit(tmp_path / "copy", "seen")
    shutil.copytree(tmp_path / "first/course", tmp_path / "copy/course")
    assert collect(tmp_path / "copy", due)[0] == seen
    assert collect(tmp_path / "copy")[0]["bo"][0] == "newer"


def test_of_late_submissions_only_the_one_that_was_collected_earlier_still_counts(collect, tmp_path):
    for day in ("2020-01-02", "2020-01-03"):
        submit(tmp_path, "late", day)
    (tmp_path / "course/submitted/ann/02").mkdir(parents=True)
    (tmp_path / "course/submitted/ann/02/timestamp.txt").write_text("2020-01-02 10:00:00.000000 UTC")
    _, [first, second] = collect(tmp_path, datetime(2020, 1, 1, tzinfo=UTC))
    assert "still counts" in first
    assert "does not count" in second


def test_a_submission_belongs_to_the_owner_of_its_folder_and_no_link_is_followed(collect, tmp_path):
    bos, cys, dis = (submit(tmp_path, "mine", student=name) for name in ("bo", "cy", "di"))
    (cys / "more.ipynb").symlink_to(bos / "02.ipynb")
    shutil.rmtree(dis)
    dis.symlink_to(bos)
    submit(tmp_path, "mine", "the other day", student="ed")
    collected, problems = collect(tmp_path)
    assert list(collected) == ["bo"]
    assert [problem.split()[3] for problem in problems] == ["cy", "di", "ed"]


def test_the_review_list_names_each_id_that_has_lost_more_than_a_comma(tmp_path, monkeypatch):
    course = tmp_path / "course"
    archive, release = course / "downloaded/02/archive", course / "release/02"
    for folder in (archive, release):
        folder.mkdir(parents=True)
    (release / "02.ipynb").touch()
    for name in ("=6^2", "ann[2]", "bo", "Lee, Zoe\N{COMBINING DIAERESIS}_4711_assignsubmission_file"):
        (archive / f"{name}_02.ipynb").touch()
    uploads = {upload.student: upload for upload in uploads_in(archive, release).values()}
    remember_uploads(course, "02", uploads)
    for student in uploads:
        (course / "submitted" / student / "02").mkdir(parents=True)
    monkeypatch.setattr(Nbgrader, "run_or_raise", lambda *_: "")
    collection = Collection(Submissions(course, "02"), tmp_path / "exchange", Deadline(course, "02", None))
    collection.run()
    said = [line.partition(" in Formgrader")[0] for line in collection.to_review]
    assert said == ["6^2: this is the id of =6^2", "ann2: this is the id of ann[2]"]
