"""The folders through which the students of a hub fetch and submit. cluster/hub/jupyterhub_config.py mounts them.

All students have one uid, so a shared exchange would keep nothing private. Each has an exchange of their own in
``students``, and only the released assignments in ``shared`` are the same for all.
"""

import json
import os
import stat
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime, timedelta
from hashlib import sha256
from pathlib import Path
from typing import NamedTuple

from pghc.course.marking.course_folder import MARKED
from pghc.host.whole_files import write_whole

#: The course's id in nbgrader's configuration
COURSE = "pghc"
MOST_MEGABYTES = 50
#: Where a student's container sees the released assignments
RELEASED_ON_HUB = Path("/usr/local/share/nbgrader/exchange", COURSE, "outbound")
#: The files that Submit adds to the student's
FILES_OF_SUBMIT = ("timestamp.txt", "submission_secret.txt")
#: Submit reads the clock, and then copies the files.
_TIME_TO_SUBMIT = timedelta(seconds=10)


class HubSubmission(NamedTuple):
    """A folder in the exchange. ``claimed`` is the time in its name, and ``time`` that of its arrival."""

    student: str
    claimed: datetime
    time: datetime
    files: dict[Path, bytes]

    @property
    def time_for_deadline(self) -> datetime:
        """The time that Submit has shown the student, unless the files have arrived much later."""
        return self.time if self.time - self.claimed > _TIME_TO_SUBMIT else self.claimed

    @property
    def rank(self) -> tuple[datetime, datetime]:
        """Orders a student's submissions. If the exchange was copied unnoticed, only their names can."""
        return min(self.claimed, self.time), self.claimed


def exchange_of_hub() -> Path:
    """The exchange in the state directory of cluster/hub/trial.sh. Only its owner may enter it."""
    state = Path(os.environ.get("XDG_STATE_HOME") or Path.home() / ".local/state")
    return state / "pghc-hub" / os.environ.get("PGHC_HUB_NAME", "pghc-class") / "exchange"


def has_submitted(exchange: Path, student: str, assignment: str) -> bool:
    return any((exchange / "students" / student / COURSE / "inbound").glob(f"*+{assignment}+*+*"))


def read_submissions(own: Path, assignment: str, arrivals: Arrivals, problems: list[str]) -> Iterator[HubSubmission]:
    """The submissions in a student's ``own`` exchange. ``problems`` gets a sentence about each refused one.

    The student's folder says who has handed in, and no name that the student has typed.
    """
    for folder in sorted((own / COURSE / "inbound").glob(f"*+{assignment}+*+*")):
        try:
            claimed = from_nbgrader(folder.name.rsplit("+", 2)[1])
            claimed.astimezone()  # a year such as 9999 would fail later, for all students
            files = _read_plain_files(folder)
            yield HubSubmission(own.name, claimed, arrivals.time_of(own.name, folder, claimed, files), files)
        except (OSError, OverflowError, ValueError) as error:
            problems.append(f"A submission of {own.name} was not collected ({error}). Look at {folder}, and remove it.")


def write_submission(submission: HubSubmission, assignment: str, inbound: Path) -> None:
    """Put the submission into the folder from which nbgrader collects."""
    time = for_nbgrader(submission.time)
    for name, content in (submission.files | {Path("timestamp.txt"): time.encode()}).items():
        copy = inbound / f"{submission.student}+{assignment}+{time}+x" / name
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.write_bytes(content)


def _read_plain_files(folder: Path) -> dict[Path, bytes]:
    """The files below ``folder``. It follows no link, because a student's link could lead to the teacher's files."""
    files = {}
    bytes_left = MOST_MEGABYTES * 1_000_000
    for parent, _, names, parent_descriptor in os.fwalk(folder):
        for name in names:
            descriptor = os.open(name, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK, dir_fd=parent_descriptor)
            with os.fdopen(descriptor, "rb") as file:
                if not stat.S_ISREG(os.fstat(descriptor).st_mode):
                    raise ValueError(f"{name} is not a plain file")
                content = file.read(bytes_left + 1)
            bytes_left -= len(content)
            if bytes_left < 0:
                raise ValueError(f"it has more than {MOST_MEGABYTES} MB")
            files[Path(parent, name).relative_to(folder)] = content
    if not files:
        raise ValueError("it has no file")
    return files


# The time of arrival

#: An empty file in the exchange. Only a command for the whole tree, such as `cp -r` or `chmod -R`, changes its ctime.
_WITNESS = "witness"
#: Such a command reaches all other files within this time.
_COPYING_SECONDS = 900


def from_nbgrader(time: str) -> datetime:
    return datetime.fromisoformat(time.strip().removesuffix(" UTC")).replace(tzinfo=UTC)


def for_nbgrader(time: datetime) -> str:
    return f"{time.replace(tzinfo=None).isoformat(' ', 'microseconds')} UTC"


def add_witness(exchange: Path) -> None:
    """From now on, `Arrivals` notices any copy of the exchange."""
    witness, note = exchange / _WITNESS, exchange / f"{_WITNESS}.ctime"
    if exchange.is_dir() and not note.exists():
        witness.touch()
        write_whole(note, str(witness.stat().st_ctime_ns).encode())


class Arrivals:
    """The record of when each submission of one assignment has arrived.

    A student can choose a folder's name and its modification time, but cannot set back its time of change (ctime). A
    copy of the exchange loses that time, so the course records it when it first sees the submission. If the exchange
    was copied before that, only the time in the name is left.
    """

    def __init__(self, course: Path, assignment: str, exchange: Path) -> None:
        self._course = course
        self._exchange = exchange
        self._assignment = assignment
        self._file = course / MARKED / f"{assignment}.times"
        #: By student, and by the digest of a submission's name and files
        self._times: dict[str, dict[str, str]] = json.loads(self._file.read_text()) if self._file.exists() else {}
        self._recorded_students = set(self._times)

    def time_of(self, student: str, folder: Path, claimed: datetime, files: Mapping[Path, bytes]) -> datetime:
        """The time that counts for the ``files`` that were read from ``folder``, whose name has ``claimed``."""
        digests = sorted((str(name), sha256(content).hexdigest()) for name, content in files.items())
        key = sha256(json.dumps([folder.name, digests]).encode()).hexdigest()
        times = self._times.setdefault(student, {})
        if key not in times:
            parts = {folder / part for name in files for part in (name, *name.parents)}
            changed = max(part.lstat().st_ctime for part in parts)
            keeps_its_claim = changed <= self._end_of_copy(folder) or self._was_accepted(student, claimed)
            times[key] = for_nbgrader(claimed if keeps_its_claim else datetime.fromtimestamp(changed, UTC))
        return from_nbgrader(times[key])

    def save(self) -> None:
        write_whole(self._file, json.dumps(self._times, indent=1).encode())

    def _was_accepted(self, student: str, claimed: datetime) -> bool:
        """Whether this or a newer submission was collected without a record, as up to 0.7.0."""
        collected = self._course / "submitted" / student / self._assignment / "timestamp.txt"
        if student in self._recorded_students or not collected.exists():
            return False
        return claimed <= from_nbgrader(collected.read_text())

    def _end_of_copy(self, folder: Path) -> float:
        """When the last copying of the exchange had ended, or 0. No student can reach the files that tell.

        Without a witness, the folder above ``inbound`` still shows `cp -a` or `tar`, which set its time last.
        """
        witness, note = self._exchange / _WITNESS, self._exchange / f"{_WITNESS}.ctime"
        if witness.exists() and note.exists() and note.read_text() != str(witness.stat().st_ctime_ns):
            return witness.stat().st_ctime + _COPYING_SECONDS
        above = folder.parent.parent.stat()
        return above.st_ctime if above.st_mtime_ns < above.st_ctime_ns else 0
