"""A course's nbgrader_config.py: the one call of PGHC in it, and the migration of the files of earlier versions.

The file is the teacher's, and the module names in it are stored data. If this package moves, add it to `_MOVED`.
"""

import re
import stat
from collections.abc import Iterator
from pathlib import Path

from traitlets.config import Config

from pghc.errors import BadInput
from pghc.host.whole_files import write_whole

FILE = "nbgrader_config.py"
CHECK_SECONDS = 300
AS_TEXT = "pghc.course.marking.harmless_pages.AsText"
_CALL = f"""\
# PGHC's rules for collecting and marking. Put your own settings below them
try:
    from {__name__} import configure_nbgrader
except ImportError as error:  # nbgrader would ignore this file, and mark by its own rules
    raise SystemExit(f"This course needs PGHC ({{error}}). Run `make course`, and use .venv-course/bin/nbgrader.")
configure_nbgrader(c)
"""
CONFIGURATION = f"""\
c = get_config()
c.CourseDirectory.course_id = "pghc"
c.ClearSolutions.code_stub = {{"python": ""}}  # the lesson's empty exercise is above each solution
c.ExecutePreprocessor.timeout = {CHECK_SECONDS}  # seconds per cell
{_CALL}"""

#: By the name that an earlier version wrote into the file, today's name. They are replaced in this order.
_MOVED = {
    b"pghc.cli._grading": b"pghc._teaching.cell_metadata",
    b"pghc.cli._teaching": b"pghc._teaching",
    b"pghc._teaching.marking": b"pghc.course.marking.nbgrader_steps",
    b"pghc._teaching.pages": b"pghc.course.marking.harmless_pages",
    b"pghc._teaching": b"pghc.course.marking",
}
#: The lines that the versions up to 0.7.0 had in place of the call. Their names are replaced like the teacher's.
_FORMER_LINES = b"""\
# alice_02-chain.ipynb; a name may have an underscore
c.FileNameCollectorPlugin.named_regexp = r".*/(?P<student_id>[^/]+)_(?P<file_id>[0-9][0-9]-[^/.]+)"
# Only a check's verdict decides its point, and no warning on standard error
c.IgnorePattern.enabled = True
c.IgnorePattern.pattern = "."
# A copied or damaged cell does not stop the grading
c.Autograde.sanitize_preprocessors.prepend(["pghc.cli._grading.RestoreMetadata"])
# The project is also handed in as alice_raft.py, which the starter file must not replace
c.Autograde.exclude_overwriting = {"project-raft": ["raft.py"]}
c.FileNameCollectorPlugin.valid_ext = [".ipynb", ".py"]
files = r"[0-9][0-9]-[^/.]+|project-raft|raft[.]py$"
c.FileNameCollectorPlugin.named_regexp = rf".*/(?P<student_id>[^/]+)_(?P<file_id>{files})"
# Each check runs by itself, without the experiments. A failure of this machine gives no zero
c.Autograde.autograde_preprocessors = [
    "pghc.cli._teaching.marking.RunChecks",
    "nbgrader.preprocessors.IgnorePattern",
    "nbconvert.preprocessors.ClearMetadataPreprocessor",
    "nbgrader.preprocessors.LimitOutput",
    "nbgrader.preprocessors.SaveAutoGrades",
    "nbgrader.preprocessors.AssignLatePenalties",
    "nbgrader.preprocessors.CheckCellMetadata",
]
c.ExportApp.plugin_class = "pghc.cli._teaching.marking.ExportMarked"
# The names of Moodle, of Canvas and of browsers
c.ZipCollectApp.extractor_plugin = "pghc.cli._teaching.downloads.WebsiteExtractor"
c.ZipCollectApp.collector_plugin = "pghc.cli._teaching.downloads.WebsiteCollector"
"""


def configure_nbgrader(c: Config) -> None:
    """Make nbgrader collect and mark by PGHC's rules. A course's nbgrader_config.py calls this."""
    # Only a check's verdict decides its point, and no warning on standard error
    c.IgnorePattern.enabled = True
    c.IgnorePattern.pattern = "."
    # A copied or damaged cell does not stop the grading
    c.Autograde.sanitize_preprocessors.prepend(["pghc.course.marking.cell_metadata.RestoreMetadata"])
    # The project is also handed in as alice_raft.py, which the starter file must not replace
    c.Autograde.exclude_overwriting = {"project-raft": ["raft.py"]}
    # For a teacher who goes back to nbgrader's own collector
    c.FileNameCollectorPlugin.valid_ext = [".ipynb", ".py"]
    files = r"[0-9][0-9]-[^/.]+|project-raft|raft[.]py$"
    c.FileNameCollectorPlugin.named_regexp = rf".*/(?P<student_id>[^/]+)_(?P<file_id>{files})"
    # Each check runs by itself, without the experiments. A failure of this machine gives no zero
    c.Autograde.autograde_preprocessors = [
        "pghc.course.marking.nbgrader_steps.RunChecks",
        "nbgrader.preprocessors.IgnorePattern",
        "nbconvert.preprocessors.ClearMetadataPreprocessor",
        "nbgrader.preprocessors.LimitOutput",
        "pghc.course.marking.nbgrader_steps.SaveMarks",
        "nbgrader.preprocessors.AssignLatePenalties",
        "nbgrader.preprocessors.CheckCellMetadata",
    ]
    c.ExportApp.plugin_class = "pghc.course.marking.nbgrader_steps.ExportMarked"
    # In Formgrader and in the feedback, nothing of a submission runs
    c.HTMLExporter.preprocessors = [AS_TEXT]
    # The names of Moodle, of Canvas and of browsers
    c.ZipCollectApp.extractor_plugin = "pghc.course.marking.downloads.WebsiteExtractor"
    c.ZipCollectApp.collector_plugin = "pghc.course.marking.downloads.WebsiteCollector"


def update_configuration(course: Path) -> Iterator[str]:
    """Write or migrate the file, and give a message if it lacks our rules. Raises `BadInput`."""
    if not (course / FILE).exists():
        write_whole(course / FILE, CONFIGURATION.encode())
    migrate_configuration(course)
    if not has_our_rules(course):
        yield f"{course / FILE} lacks PGHC's rules, and was kept. Add these lines to it:\n\n{_CALL}"


def has_our_rules(course: Path) -> bool:
    """Whether the file makes the call, or names our step of marking itself, outside a comment."""
    file = course / FILE
    return file.exists() and bool(re.search(rb"(?m)^[^#\n]*(configure_nbgrader\(|RunChecks)", file.read_bytes()))


def migrate_configuration(course: Path) -> None:
    """Bring the file of an earlier version up to date, and keep the teacher's changes. Raises `BadInput`."""
    file = (course / FILE).resolve()  # several courses may link to one file
    if not file.exists():
        return
    try:
        old = file.read_bytes()  # as bytes, it keeps its encoding and its line endings
        new = _with_call(_with_todays_names(old))
        if new != old:
            write_whole(file, new, stat.S_IMODE(file.stat().st_mode))
    except OSError as error:
        what = f"{file} cannot be brought up to date ({error.strerror}), and was not changed"
        raise BadInput(what, "Make it readable and its folder writable, and try again.") from error


def _with_todays_names(text: bytes) -> bytes:
    for former, name in _MOVED.items():
        text = text.replace(former, name)
    return text


def _with_call(text: bytes) -> bytes:
    """The text with the call in place of our former lines, if the teacher has changed none of them.

    In the same place, the call has the same effect. It only lacks the variable ``files``, which a later line may use.
    """
    newline = b"\r\n" if b"\r\n" in text else b"\n"
    above, ours, below = text.partition(_with_todays_names(_FORMER_LINES).replace(b"\n", newline))
    if not ours or re.search(rb"\bfiles\b", below):
        return text
    return above + _CALL.encode().replace(b"\n", newline) + below
