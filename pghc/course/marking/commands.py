"""`make release`, `make extend`, `make mark` and `make return`. Each is a series of nbgrader's own commands.

Marking also lists the marks that would surprise a student, so that the teacher can look at them first.
"""

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import AbstractContextManager
from datetime import datetime
from difflib import get_close_matches
from fnmatch import fnmatchcase
from functools import cached_property
from glob import escape
from pathlib import Path

from pghc.course.copies.lesson_files import is_unanswered
from pghc.course.copies.progress import colour_of
from pghc.course.marking.assignments import read_notebook
from pghc.course.marking.cell_metadata import graded_cells, other_documents, restore_metadata
from pghc.course.marking.collecting import Collection
from pghc.course.marking.configuration import has_our_rules, migrate_configuration
from pghc.course.marking.deadlines import Deadline, in_words, parse_due
from pghc.course.marking.exchange import FILES_OF_SUBMIT, add_witness, exchange_of_hub, from_nbgrader, has_submitted
from pghc.course.marking.file_names import is_from_canvas
from pghc.course.marking.harmless_names import as_line
from pghc.course.marking.nbgrader_program import Nbgrader, log_messages
from pghc.course.marking.releasing import (
    changed_cells,
    has_source_changed,
    record_source,
    refusal_of_new_cells,
    refuse_solutions,
    staged_release,
)
from pghc.course.marking.submissions import Submissions, known_uploads, zip_feedback
from pghc.course.marking.teachers_edits import keeping_edits
from pghc.course.marking.verdicts import errors_in, is_check
from pghc.errors import BadInput, PghcError
from pghc.host import processes
from pghc.host.whole_files import write_whole

#: nbgrader's feedback lists each graded cell by its kind alone, and its template has no block for that list.
_UNNAMED_LINK = re.compile(r'<a href="#([\w-]+)">(?:Test cell|Written response)</a>')
#: macOS has 32 segments of shared memory. Each job's cluster takes nine, and so does the teacher's own.
_MOST_TRUSTED_JOBS_ON_MACOS = 2


class Assignment:
    """One assignment of a course. ``problems`` collects what has failed, and ``to_review`` what needs a look."""

    def __init__(self, course: Path, name: str, jobs: int) -> None:
        known = sorted(folder.name for folder in course.glob("source/*"))
        if not known:
            raise BadInput(f"{course} has no course", "Run `make course`, or name its directory with COURSE=.")
        if name not in known:
            raise BadInput(f"there is no assignment {name!r}", f"Add ASSIGNMENT= with one of {', '.join(known)}.")
        migrate_configuration(course)
        self.problems: list[str] = []
        self.to_review: list[str] = []
        self._course = course.resolve()
        self._name = name
        self._jobs = jobs
        self._exchange = exchange_of_hub()
        add_witness(self._exchange)
        self._nbgrader = Nbgrader(self._course)
        self._submissions = Submissions(self._course, name)

    def release(self, due: datetime | None = None) -> str:
        if any((self._course / "source" / self._name).rglob("solutions/*")):
            raise BadInput(f"source/{self._name} has a folder of solutions, so nothing was released", "Move it away.")
        for lesson in (self._course / "source" / self._name).glob("*.ipynb"):
            read_notebook(lesson)  # nbgrader's own reader has no limits
        with self._rewriting("release/{}"), staged_release(self._course, self._name) as stage:
            options = self._name, "--force", f"--CourseDirectory.release_directory={stage.name}"
            done = self._nbgrader.run("generate_assignment", *options)
            if "there are submissions associated with it" in done.stderr:
                raise refusal_of_new_cells(self._course, self._name)
            if done.returncode:
                reasons = re.findall(r"^ *[\w.]*(?:Error|Exception): (.*)", done.stderr, re.MULTILINE)
                reason = reasons[-1] if reasons else done.stderr.strip()
                raise BadInput(f"nothing has changed, because nbgrader says: {reason}", f"Repair source/{self._name}.")
            refuse_solutions(self._name, stage / self._name)
            if due:
                self._nbgrader.run_or_raise("db", "assignment", "add", self._name, f"--duedate={due:%F %T} UTC")
            if self._exchange.is_dir():
                shared = self._exchange / "shared"
                self._nbgrader.run_or_raise("release_assignment", *options, f"--Exchange.root={shared}")
        if has_source_changed(self._course, self._name):  # the students' files may be the same as before
            for student in self._submissions.students_in("autograded"):
                self._submissions.withdraw_mark(student)
        record_source(self._course, self._name)
        files = f"The students' files are in {self._course / 'release' / self._name}."
        if due:
            files += f" They are due on {in_words(due)}."
        if not self._exchange.is_dir():
            return f"{files} No hub has run here, so hand them out yourself, or release again after `make hub`."
        return f"{files} On the hub, they can now fetch {self._name}."

    def extend(self, student: str, due: datetime | None) -> str:
        if not student or not due:
            raise BadInput("an extension needs a student and a time", "Add STUDENT= and DUE=.")
        if not self._deadline.due:
            raise BadInput(f"{self._name} has no deadline", "`make release` with DUE= sets one.")
        if due < self._deadline.due:
            what = f"{self._name} is due on {in_words(self._deadline.due)}, which is after the time that you gave"
            raise BadInput(what, "Give a later one.")
        self._deadline.extend(student, due)
        said = f"{student} has until {in_words(due)}. `make mark` collects their work."
        uploaders = known_uploads(self._course, self._name)
        if (self._exchange / "students" / student).exists() or student in uploaders:
            return said
        said += " Neither the hub nor a download knows this name yet, so check its spelling."
        if similar := get_close_matches(student, uploaders):
            said += f" A download has {', '.join(similar)}."
        return said

    def mark(self, *, is_trusted: bool = False) -> str:
        """Collect and mark. ``is_trusted``: without containers. Returns a summary for the teacher."""
        if not (self._course / "release" / self._name).is_dir():
            raise BadInput(f"{self._name} is not released, so nothing was marked", "Run `make release` first.")
        if not has_our_rules(self._course):
            what = "this course would mark by nbgrader's own rules and outside containers, so nothing was marked"
            raise BadInput(what, "Run `make course` to update nbgrader_config.py.")
        if not is_trusted:
            _demand_image()
        if has_source_changed(self._course, self._name):
            self.to_review.append(
                f"source/{self._name} has changed since its release, so no further submission is marked. "
                "Undo the change, or run `make release` and mark again."
            )
        marked_earlier = self._submissions.students_in("autograded")
        before = {student: self._submissions.digest_for(student) for student in marked_earlier}
        try:
            self._collect()
        finally:
            self._submissions.withdraw_outdated_marks(before)
        students = self._submissions.students_in("submitted")
        place = ["--RunChecks.trusted=True", "--RunChecks.image="] if is_trusted else [f"--RunChecks.image={_image()}"]
        self._for_each("marking", students, lambda student: self._mark_student(student, place))
        self.to_review += self._export()
        marked = [student for student in students if self._submissions.is_marked(student)]
        self._write_review(marked)
        grades = self._course / "grades.csv"
        said = f"The code of {len(marked)} of {len(students)} collected submissions is marked: {grades}"
        if students:
            return said
        downloads = self._course / "downloaded" / self._name / "archive"
        return f"{said}. If your students hand in on a website, put its download into {downloads}"

    def give_back(self) -> str:
        """Generate the feedback, and return it to the hub's students. Returns a summary for the teacher."""
        if not self._submissions.students_in("autograded"):
            raise BadInput(f"no submission of {self._name} is marked, so nothing was returned", "Run `make mark`.")
        for student in self._submissions.students_in("submitted"):
            if not self._submissions.is_marked(student):
                self.problems.append(f"{student} is not marked, and got no new feedback. `make mark` says why.")
        for student in self._uncollected_students():
            _say(f"{student} has handed in work that is not collected, and has no row in grades.csv. Run `make mark`.")
        for warning in self._export():
            _say(warning)
        waiting = self._waiting_students()
        ready = []
        with self._rewriting("feedback/*/{}"):
            for student in self._submissions.students_in("autograded"):
                if self._submissions.is_marked(student) and student not in waiting:
                    ready.append(student)
                elif self._submissions.folder("feedback", student).exists():  # it is for earlier work
                    shutil.rmtree(self._submissions.folder("feedback", student))
            self._for_each("writing feedback", ready, self._write_feedback)
        marked = [student for student in ready if self._submissions.folder("feedback", student).is_dir()]
        on_hub = []
        for student in marked:
            if (self._submissions.folder("feedback", student) / "submission_secret.txt").exists():
                on_hub.append(student)
        total = len(self._submissions.students_in("autograded"))
        pages = f"The feedback of {len(marked)} of {total} students is in {self._course / 'feedback'}."
        with self._rewriting("feedback/{}.zip"):
            archive = zip_feedback(self._course, self._name, marked)
        if archive:
            pages += f" For your course's website, upload {archive}."
            if any(map(is_from_canvas, known_uploads(self._course, self._name).values())):
                pages += " Canvas names each page after the student's upload, so they must rename it to feedback.html."
        if not on_hub:
            return pages
        returned = self._for_each("returning", on_hub, self._return_to_student)
        return f"{pages} {returned} students can fetch it on the hub."

    @cached_property
    def _deadline(self) -> Deadline:
        listed = self._nbgrader.run_or_raise("db", "assignment", "list")
        found = re.search(rf"^{re.escape(self._name)} \(due: (\d.*)\)$", listed, re.MULTILINE)
        return Deadline(self._course, self._name, from_nbgrader(found[1]) if found else None)

    def _rewriting(self, pattern: str) -> AbstractContextManager[None]:
        """Keep a copy of each teacher's file that the block rewrites. ``{}`` stands for the assignment."""
        return keeping_edits(self._course, pattern.format(escape(self._name)), _say)

    def _collect(self) -> None:
        collection = Collection(self._submissions, self._exchange, self._deadline)
        with self._rewriting("submitted/*/{}"):
            collection.run()
        self.problems += collection.problems
        self.to_review += collection.to_review

    def _uncollected_students(self) -> list[str]:
        """The students who have handed in work, of which none is collected, such as late work."""
        handed_in = set(known_uploads(self._course, self._name))
        for folder in self._exchange.glob("students/*"):
            if has_submitted(self._exchange, folder.name, self._name):
                handed_in.add(folder.name)
        return sorted(handed_in - set(self._submissions.students_in("submitted")))

    def _waiting_students(self) -> set[str]:
        """The students who have an answer without the teacher's mark."""
        said = self._nbgrader.run_or_raise("export", "--exporter=pghc.course.marking.nbgrader_steps.ListWaiting")
        listed = map(json.loads, re.findall(r'(?m)^\[".*', said))
        return {student for assignment, student in listed if assignment == self._name}

    def _write_feedback(self, student: str) -> bool:
        done = self._nbgrader.run("generate_feedback", self._name, f"--student={student}", "--force")
        if done.returncode:
            log = self._submissions.record_of(student).parent / f"{student}.log"
            write_whole(log, done.stderr.encode())
            self.problems.append(f"{student} got no feedback, because their notebook cannot be shown. See {log}")
            return False
        pages = {f"{notebook.stem}.html" for notebook in self._submissions.notebooks_of(student)}
        for file in list(self._submissions.folder("feedback", student).glob("*")):
            if file.name in pages:
                named = _UNNAMED_LINK.sub(r'<a href="#\1">\1</a>', file.read_text("utf-8", "surrogateescape"))
                file.write_text(named, "utf-8", "surrogateescape")
            elif file.is_dir():
                shutil.rmtree(file)
            elif file.name not in FILES_OF_SUBMIT:  # a page that the student has handed in could run scripts
                file.unlink()
        return True

    def _write_review(self, marked: Sequence[str]) -> None:
        """Print and save the list of what needs a look."""
        for student in marked:
            folders = [self._submissions.folder(step, student) for step in ("submitted", "autograded")]
            try:
                found = list(surprises(self._course / "release" / self._name, *folders))
            except BadInput as error:
                found = [f"{error.what}."]
            self.to_review += [f"{student}: {surprise}" for surprise in found]
        file = self._course / "review" / f"{self._name}.txt"
        file.parent.mkdir(exist_ok=True)
        with self._rewriting("review/{}.txt"):
            file.write_text("".join(f"{as_line(line)}\n" for line in sorted(self.to_review + self.problems)), "utf-8")
        if self.to_review:
            _say(f"Look at these before you return the marks ({file}):")
        for line in sorted(self.to_review):
            _say(f"  {line}")

    def _export(self) -> list[str]:
        """Export the marks with nbgrader, and return the warnings about this assignment and about held-back rows."""
        with self._rewriting("grades.csv"):
            log = self._nbgrader.run_or_raise("export", "--ExportMarked.by_record=True")
        warnings = log_messages("WARNING", log)
        return [each for each in warnings if each.startswith(f"{self._name}: ") or "no row in grades.csv" in each]

    def _mark_student(self, student: str, place: Sequence[str]) -> bool:
        """Whether the student is marked afterwards. ``place`` has the options that say where their code runs."""
        record = self._submissions.record_of(student)
        digest = self._submissions.digest_for(student)
        is_current = record.exists() and record.read_text() == digest and self._submissions.is_marked(student)
        if is_current and not self._submissions.lacks_a_box(student):
            return True
        if cells := changed_cells(self._course, self._name):
            self.problems.append(f"{student} is not marked, because source and release differ in {cells}. Undo that.")
            return False
        if has_source_changed(self._course, self._name):
            self.problems.append(f"{student} is not marked, because source/{self._name} has an unreleased change.")
            return False
        if [each for each in self._submissions.students_in("submitted") if fnmatchcase(each, student)] != [student]:
            what = f"{student} is not marked, because nbgrader reads the [, * or ? in this name as a pattern"
            self.problems.append(f"{what}. Put their work among the downloads, under a plain name.")
            return False
        # Without a record, nbgrader keeps the marks that its own command has given
        again = ["--force"] if record.exists() else []
        self._submissions.withdraw_mark(student)
        if refusal := self._submissions.refusal_for(student):
            self.problems.append(f"{student} is not marked, because {refusal}. Ask for a smaller file.")
            return False
        with tempfile.TemporaryDirectory() as earlier:
            for notebook in self._submissions.notebooks_of(student):
                shutil.copy(notebook, earlier)
            options = f"--student={student}", f"--SaveMarks.earlier={earlier}", *place, *again
            done = self._nbgrader.run("autograde", self._name, *options)
        log = record.parent / f"{student}.log"
        log.write_text(done.stderr)
        if done.returncode:
            reasons = [error for error in log_messages("ERROR", done.stderr) if error.startswith(f"{student} ")]
            reason = reasons[0] if reasons else f"{student} is not marked. The submission may be damaged."
            self.problems.append(f"{reason} See {log}")
            return False
        if "Skipping existing assignment" in done.stderr:
            marked = self._submissions.folder("autograded", student)
            _say(f"{student} keeps the mark of an earlier `nbgrader autograde`. To mark again, delete {marked}")
        record.write_text(digest)
        return True

    def _return_to_student(self, student: str) -> bool:
        own = self._exchange / "students" / student
        done = self._nbgrader.run("release_feedback", self._name, f"--student={student}", f"--Exchange.root={own}")
        if done.returncode:
            self.problems.append(f"{student} got no feedback: {done.stderr.strip()}")
        return done.returncode == 0

    def _for_each(self, doing: str, students: Sequence[str], work: Callable[[str], bool]) -> int:
        """Work on the students in parallel, with a line of progress. Returns for how many that has succeeded."""
        pool = ThreadPoolExecutor(self._jobs)
        try:
            running = [pool.submit(work, student) for student in students]
            _show_progress(f"{doing}: 0 of {len(students)}")
            for count, _ in enumerate(as_completed(running), 1):
                _show_progress(f"{doing}: {count} of {len(students)}")
            return len([each for each in running if each.result()])
        finally:
            pool.shutdown(cancel_futures=True)


def _image() -> str:
    """The name of the Docker image in which submissions are marked."""
    return os.environ.get("PGHC_IMAGE", "pghc-lab")


def _demand_image() -> None:
    """Raise `BadInput` unless Docker can run an image that has the code for marking."""
    probe = [
        "docker",
        "run",
        "--rm",
        "--pull=never",
        "--network=none",
        _image(),
        "python",
        "-c",
        f"import {__package__}",
    ]
    try:
        processes.run(probe, 300, None).check_returncode()
    except (OSError, subprocess.SubprocessError) as error:
        what = f"Docker cannot run a current image {_image()}, so nothing was marked"
        remedy = (
            "Start Docker, and build the image with cluster/hub/image.sh. "
            "Or add TRUSTED=yes, if the students' code may run with your rights, outside containers."
        )
        raise BadInput(what, remedy) from error


def _show_progress(text: str) -> None:
    sys.stdout.write(f"{text}\r" if sys.stdout.isatty() else f"{text}\n")
    sys.stdout.flush()


def _say(text: str) -> None:
    sys.stdout.write(f"{as_line(text)}\n")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("action", choices=["release", "extend", "mark", "return"])
    parser.add_argument("course", type=Path)
    parser.add_argument("assignment")
    parser.add_argument("--jobs", type=int)
    parser.add_argument("--trusted")
    parser.add_argument("--due")
    parser.add_argument("--student")
    arguments = parser.parse_args()
    if arguments.trusted not in (None, "yes", "no"):
        parser.exit(2, f"TRUSTED={arguments.trusted} is neither yes nor no, so nothing was marked.\n")
    if arguments.trusted and arguments.action != "mark":
        parser.error("TRUSTED= belongs to `make mark`.")
    is_trusted = arguments.trusted == "yes"
    # Outside containers, nothing limits a job's memory
    usual_jobs = 1 if is_trusted else min(os.cpu_count() or 1, 8)
    jobs = usual_jobs if arguments.jobs is None else max(arguments.jobs, 1)
    if is_trusted and sys.platform == "darwin":
        jobs = min(jobs, _MOST_TRUSTED_JOBS_ON_MACOS)
    try:
        assignment = Assignment(arguments.course.expanduser(), arguments.assignment, jobs)
        due = parse_due(arguments.due) if arguments.due else None
        if arguments.action == "extend":
            _say(assignment.extend(arguments.student, due))
        elif arguments.student or (due and arguments.action != "release"):
            parser.error("DUE= belongs to `make release` and `make extend`, and STUDENT= only to `make extend`.")
        elif arguments.action == "release":
            _say(assignment.release(due))
        else:
            _say(assignment.mark(is_trusted=is_trusted) if arguments.action == "mark" else assignment.give_back())
    except PghcError as error:
        sys.stderr.write(f"{error}\n")
        return 2
    except KeyboardInterrupt:
        sys.stderr.write("Interrupted. Run the same command again to continue, before you rely on grades.csv.\n")
        return 130
    for problem in sorted(assignment.problems):
        sys.stderr.write(f"{as_line(problem)}\n")
    return 1 if assignment.problems else 0


def surprises(release: Path, submitted: Path, autograded: Path) -> Iterator[str]:
    """A sentence for each surprise in one marked submission. The arguments are nbgrader's three folders."""
    others = other_documents(submitted, release)
    places = " or in ".join(["nearby", *others[:3]])
    for name in others:
        if name.endswith(".ipynb"):
            yield f"{name} was also handed in, and is not marked. Look for answers in it."
    for file in sorted(release.glob("*.ipynb")):
        if not (submitted / file.name).exists() or not (autograded / file.name).exists():
            yield f"{file.name} is missing, and gets 0."
            continue
        original, saved, marked = (read_notebook(folder / file.name) for folder in (release, submitted, autograded))
        yield from restore_metadata(saved, original)
        seen = graded_cells(saved)
        has_lost_a_point = False
        for name, cell in graded_cells(marked).items():
            if is_check(cell):
                has_point = not errors_in(cell.outputs)
                has_lost_a_point |= not has_point
                colour = colour_of(seen[name]) if name in seen else None
                if colour and has_point != (colour == "green"):
                    yield f"{name} was {colour} in the saved file, but gets {'its point' if has_point else '0'}."
            elif cell.cell_type == "markdown" and cell.metadata.nbgrader.solution and is_unanswered(cell):
                yield f"{name} has no answer in its own cell. Look for one {places}, before you return the marks."
        given = {cell.source for cell in original.cells}
        own_cells = [cell for cell in saved.cells if cell.source not in given and not is_check(cell)]
        if has_lost_a_point and "green" in map(colour_of, own_cells):
            yield "a check is green in a cell of the student's own, and an exercise gets 0."


if __name__ == "__main__":
    sys.exit(main())
