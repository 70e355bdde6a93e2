"""Collects an assignment from the hub and from downloads, and finds the work that is late or may be."""

import tempfile
from pathlib import Path

from pghc.course.marking.deadlines import Deadline
from pghc.course.marking.exchange import (
    COURSE,
    Arrivals,
    HubSubmission,
    has_submitted,
    read_submissions,
    write_submission,
)
from pghc.course.marking.file_names import has_lost_characters
from pghc.course.marking.nbgrader_program import Nbgrader, log_messages
from pghc.course.marking.submissions import Submissions, known_uploads, later_uploads, remember_later_upload


class Collection:
    """One round of collecting. ``problems`` gets what has failed, and ``to_review`` what needs a look."""

    def __init__(self, submissions: Submissions, exchange: Path, deadline: Deadline) -> None:
        self.problems: list[str] = []
        self.to_review: list[str] = []
        self._submissions = submissions
        self._course = submissions.course
        self._name = submissions.assignment
        self._nbgrader = Nbgrader(submissions.course)
        self._exchange = exchange
        self._deadline = deadline

    def run(self) -> None:
        earlier_uploads = known_uploads(self._course, self._name)
        before = {student: self._submissions.digest_for(student) for student in earlier_uploads}
        self._collect_from_hub()
        if not (self._course / "downloaded" / self._name / "archive").is_dir():
            return
        self._collect_download()
        if self._deadline.due and earlier_uploads:
            self._remember_changed_uploads(before)
        self._review_uploads()

    def _collect_from_hub(self) -> None:
        arrivals = Arrivals(self._course, self._name, self._exchange)
        with tempfile.TemporaryDirectory() as copy:
            inbound = Path(copy, COURSE, "inbound")
            inbound.mkdir(parents=True)
            for own in sorted(self._exchange.glob("students/*")):
                if newest := self._newest_punctual(own, arrivals):
                    write_submission(newest, self._name, inbound)
            arrivals.save()
            options = "--update", f"--Exchange.root={copy}", "--ExchangeCollect.check_owner=0"
            self._nbgrader.run_or_raise("collect", self._name, *options)

    def _newest_punctual(self, own: Path, arrivals: Arrivals) -> HubSubmission | None:
        newest = None
        for submission in read_submissions(own, self._name, arrivals, self.problems):
            if self._deadline.is_late(submission.student, submission.time_for_deadline):
                self.to_review.append(self._deadline.about_late(submission))
            elif not newest or submission.rank >= newest.rank:
                newest = submission
        return newest

    def _collect_download(self) -> None:
        options = "--force", f"--WebsiteCollector.has_deadline={self._deadline.due is not None}"
        self.problems += log_messages("ERROR", self._nbgrader.run_or_raise("zip_collect", self._name, *options))

    def _remember_changed_uploads(self, before: dict[str, str]) -> None:
        """A download has no times, and only Canvas says what is late. So any change since ``before`` may be late."""
        for student, upload in known_uploads(self._course, self._name).items():
            has_changed = before.get(student) != self._submissions.digest_for(student)
            if has_changed and not upload.is_late and self._submissions.is_from_download(student):
                remember_later_upload(self._course, self._name, student)

    def _review_uploads(self) -> None:
        if self._deadline.due:
            self.to_review.append("A download has no times. Unless it is from Canvas, ask the website who was late.")
        came_later = later_uploads(self._course, self._name)
        for student, upload in known_uploads(self._course, self._name).items():
            is_refused = upload.is_late and self._deadline.due is not None and student not in self._deadline.extensions
            if is_refused:
                has_earlier = self._submissions.folder("submitted", student).is_dir()
                meanwhile = "their earlier submission counts" if has_earlier else "they get no mark"
                self.to_review.append(
                    f"{student}: the upload is late, and needs `make extend`. Until then, {meanwhile}."
                )
            if not self._submissions.is_from_download(student):
                continue
            if has_lost_characters(upload):
                self.to_review.append(
                    f"{student}: this is the id of {upload.prefix.rstrip('_/')} in Formgrader and grades.csv, "
                    "because nbgrader would misread the other characters."
                )
            if has_submitted(self._exchange, student, self._name):
                self.to_review.append(f"{student}: the download overrides the hub. Remove their file to undo that.")
            if upload.is_late and not is_refused:
                self.to_review.append(f"{student}: the upload is late, and counts.")
            if student in came_later:
                self.to_review.append(f"{student}: the upload that counts came in a later download. Look up its time.")
