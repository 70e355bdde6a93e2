"""An assignment's deadline and its extensions.

The deadline is nbgrader's. The extensions are in a file, because nbgrader can extend only a submission that it has
already collected, and ignores that extension when it collects.
"""

import json
import re
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

from pghc.course.marking.exchange import HubSubmission, for_nbgrader
from pghc.errors import BadInput

_COLLECTED = ("submitted", "autograded")


def parse_due(text: str) -> datetime:
    """The teacher's date and time. Without an offset, it is in this machine's time zone. Raises `BadInput`."""
    with suppress(ValueError):
        if re.search(r"[ T]\d\d:", text):  # a day alone could mean its beginning or its end
            return datetime.fromisoformat(text.replace(" UTC", "Z")).astimezone(UTC)
    raise BadInput(f"{text!r} is not a date with a time, so nothing has changed", 'Write DUE="2030-03-02 12:00".')


def in_words(time: datetime) -> str:
    return f"{time.astimezone():%Y-%m-%d %H:%M:%S %Z}"


class Deadline:
    """Decides which submissions of an assignment are late. If ``due`` is None, every submission is on time.

    ``extensions`` has the later deadline of each student who has got one.
    """

    def __init__(self, course: Path, assignment: str, due: datetime | None) -> None:
        self._file = course / "extensions" / f"{assignment}.json"
        self._course = course
        self._assignment = assignment
        self.due = due
        self.extensions: dict[str, str] = json.loads(self._file.read_text()) if self._file.exists() else {}

    def extend(self, student: str, due: datetime) -> None:
        self.extensions[student] = due.isoformat()
        self._file.parent.mkdir(exist_ok=True)
        self._file.write_text(json.dumps(self.extensions, indent=1))

    def is_late(self, student: str, time: datetime) -> bool:
        extension = self.extensions.get(student)
        return self.due is not None and time > self.due and (not extension or time > parse_due(extension))

    def about_late(self, late: HubSubmission) -> str:
        """A sentence for the review list."""
        collected = [self._course / step / late.student / self._assignment / "timestamp.txt" for step in _COLLECTED]
        if any(file.exists() and file.read_text() == for_nbgrader(late.time) for file in collected):
            fate = "It was collected before this deadline was set, and still counts"
        else:
            fate = "It does not count, unless you run `make extend`"
        if late.time_for_deadline != late.claimed:
            fate += f". Its name claims {for_nbgrader(late.claimed)}, but its files were written or copied later"
        return f"{late.student}: the submission of {in_words(late.time_for_deadline)} is late. {fate}."
