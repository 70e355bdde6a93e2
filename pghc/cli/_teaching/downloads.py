"""The step of `nbgrader zip_collect` that says which student and which file of the assignment a download is."""

from __future__ import annotations

import json
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import Any

from nbgrader.plugins import ExtractorPlugin, FileNameCollectorPlugin

from pghc.cli._teaching.file_names import SortedDownload, sort_download


class WebsiteExtractor(ExtractorPlugin):  # type: ignore[misc]  # nbgrader has no types
    """Extracts a course website's download, and repairs what a browser or an editor has done to its files.

    nbgrader needs the released suffix, and UTF-8.
    """

    def extract(self, archive_path: str, extracted_path: str) -> None:
        super().extract(archive_path, extracted_path)
        for path, handed_in in _sort_extracted_files(self.parent).recognized.items():
            suffix = Path(handed_in.file).suffix
            if suffix == ".ipynb":
                content = path.read_bytes()
                with suppress(ValueError):  # marking names a file that cannot be read
                    path.write_bytes(content.decode(json.detect_encoding(content)).encode())
            if path.suffix != suffix:
                path.rename(path.with_name(path.name + suffix))


class WebsiteCollector(FileNameCollectorPlugin):  # type: ignore[misc]  # nbgrader has no types
    """Tells nbgrader whose file a download is. It knows the names of Moodle and Canvas, and STUDENT_FILE."""

    def collect(self, submitted_file: str) -> dict[str, str] | None:
        handed_in = self._download.recognized.get(Path(submitted_file))
        return {"student_id": handed_in.student, "file_id": handed_in.file} if handed_in else None

    @cached_property
    def _download(self) -> SortedDownload:
        """The extracted files, classified as submissions or problems. Logs each problem."""
        download = _sort_extracted_files(self.parent)
        for problem in download.problems:
            self.log.error(problem)
        return download


def _sort_extracted_files(zip_collect: Any) -> SortedDownload:
    course = zip_collect.coursedir
    extracted = zip_collect.collect_directory_structure.format(
        downloaded=zip_collect.downloaded_directory,
        assignment_id=course.assignment_id,
        collect_step=zip_collect.extracted_directory,
    )
    release = course.format_path(course.release_directory, ".", course.assignment_id)
    return sort_download(Path(course.root, extracted), Path(release))
