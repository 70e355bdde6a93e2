"""The step of `nbgrader zip_collect` that says which student and which file of the assignment a download is."""

import json
import shutil
import tarfile
import zipfile
from collections.abc import Iterable
from contextlib import suppress
from functools import cached_property
from itertools import accumulate
from pathlib import Path
from typing import Any

from nbgrader.plugins import ExtractorPlugin, FileNameCollectorPlugin
from nbgrader.utils import unzip
from traitlets import Bool

from pghc.course.copies.notebook_files import MOST_BYTES, is_too_large
from pghc.course.marking.deadlines import Deadline
from pghc.course.marking.file_names import ARCHIVES, SortedDownload, sort_download, uploads_in
from pghc.course.marking.submissions import Submissions, remember_uploads

#: A class's archive holds a student's, which may hold one more.
_DEEPEST_ARCHIVE = 3
_MOST_UNPACKED_BYTES = 2_000_000_000


class WebsiteExtractor(ExtractorPlugin):  # type: ignore[misc]  # nbgrader has no types
    """Extracts a course website's download, and repairs what a browser or an editor has done to its files.

    nbgrader needs the released suffix, and UTF-8.
    """

    def extract(self, archive_path: str, extracted_path: str) -> None:
        shutil.copytree(archive_path, extracted_path, dirs_exist_ok=True)
        _unpack_below(Path(extracted_path), _DEEPEST_ARCHIVE)
        for path, handed_in in sort_download(*_folders_of(self.parent)).recognized.items():
            suffix = Path(handed_in.file).suffix
            if suffix == ".ipynb" and not is_too_large(path):
                content = path.read_bytes()
                with suppress(ValueError):  # marking names a file that cannot be read
                    path.write_bytes(content.decode(json.detect_encoding(content)).encode())
            if path.suffix != suffix:
                path.rename(path.with_name(path.name + suffix))


def _unpack_below(folder: Path, depth: int) -> None:
    """Replace each archive by a folder of its files. A damaged or too large one stays, and the collector names it."""
    for archive in list(folder.rglob("*")):
        if archive.is_file() and archive.suffix.lower() in ARCHIVES:
            target = archive.with_name(f"{archive.name}.files")
            try:
                target.mkdir()
                _unpack(archive, target)
            except Exception:  # each format and each kind of damage has an error of its own
                shutil.rmtree(target, ignore_errors=True)
                continue
            archive.unlink()
            if depth > 1:
                _unpack_below(target, depth - 1)


def _unpack(archive: Path, target: Path) -> None:
    if zipfile.is_zipfile(archive):
        _unpack_zip(archive, target)
        return
    with tarfile.open(archive) as opened:
        _check_total(member.size for member in opened)
    unzip(str(archive), str(target), zip_ext=[archive.suffix])


def _unpack_zip(archive: Path, target: Path) -> None:
    """Unpack only enough of an oversized file to have it refused by its name. The other students' files are whole."""
    with zipfile.ZipFile(archive) as opened:
        members = [each for each in opened.infolist() if not each.filename.startswith("/")]
        members = [each for each in members if ".." not in Path(each.filename).parts]
        _check_total(map(_unpacked_size, members))
        for member in members:
            if _unpacked_size(member) == member.file_size:
                opened.extract(member, target)
                continue
            (target / member.filename).parent.mkdir(parents=True, exist_ok=True)
            with opened.open(member) as content:
                (target / member.filename).write_bytes(content.read(_unpacked_size(member)))


def _unpacked_size(member: zipfile.ZipInfo) -> int:
    is_archive = Path(member.filename).suffix.lower() in ARCHIVES
    limit = _MOST_UNPACKED_BYTES if is_archive else MOST_BYTES
    return member.file_size if member.file_size <= limit else MOST_BYTES + 1


def _check_total(sizes: Iterable[int]) -> None:
    if any(total > _MOST_UNPACKED_BYTES for total in accumulate(sizes)):
        raise ValueError("the archive is too large")


class WebsiteCollector(FileNameCollectorPlugin):  # type: ignore[misc]  # nbgrader has no types
    """Tells nbgrader whose file a download is. It knows the names of Moodle and Canvas, and STUDENT_FILE."""

    has_deadline = Bool(help="Leave out what Canvas calls late, unless its student has an extension.").tag(config=True)

    def collect(self, submitted_file: str) -> dict[str, str] | None:
        handed_in = self._download.recognized.get(Path(submitted_file))
        return {"student_id": handed_in.student, "file_id": handed_in.file} if handed_in else None

    @cached_property
    def _download(self) -> SortedDownload:
        """The extracted files, classified as submissions or problems. Logs each problem."""
        course, assignment = Path(self.parent.coursedir.root), self.parent.coursedir.assignment_id
        extended = Deadline(course, assignment, None).extensions
        by_path = {path: each for path, each in uploads_in(*_folders_of(self.parent)).items() if each}
        late = [path for path, each in by_path.items() if each.is_late]
        for path in late:
            if self.has_deadline and by_path[path].student not in extended:
                path.unlink()  # only the extracted copy
        download = sort_download(*_folders_of(self.parent))
        for problem in download.problems:
            self.log.error(problem)
        punctual = {each.student for each in by_path.values() if not each.is_late}
        with_earlier_work = set(Submissions(course, assignment).students_in("submitted"))
        collected = {each.student for each in download.recognized.values()}
        for student in sorted((punctual - collected) & with_earlier_work):
            self.log.error("%s has no usable file in this download, so their earlier submission still counts.", student)
        uploads = [by_path[path] for path in [*download.recognized, *late]]
        remember_uploads(course, assignment, {each.student: each for each in uploads})
        return download


def _folders_of(zip_collect: Any) -> tuple[Path, Path]:
    """The folder of the extracted files, and that of the release."""
    course = zip_collect.coursedir
    extracted = zip_collect.collect_directory_structure.format(
        downloaded=zip_collect.downloaded_directory,
        assignment_id=course.assignment_id,
        collect_step=zip_collect.extracted_directory,
    )
    release = course.format_path(course.release_directory, ".", course.assignment_id)
    return Path(course.root, extracted), Path(release)
