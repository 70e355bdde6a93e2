"""The reader's own copy of the lessons: made without outputs, and updated without touching what the reader changed.

The copy has a record with the hashes of every version of a file that was put there. A file whose hash is in it was not
changed, so a newer version replaces it. A file that the reader changed is kept, and the new version is put beside it,
once. The record is written before a file is replaced and each file is replaced as a whole, so an update that was
interrupted is completed by the next one.

Files that only an earlier version had are removed if the reader has changed none of them. Otherwise they all stay.
The start page lists each lesson that is left from an earlier version, because it may no longer run.
"""

import os
import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from hashlib import sha256
from itertools import count
from pathlib import Path, PurePath
from urllib.parse import quote

from msgspec import DecodeError, json

from pghc.course.copies.lesson_files import fold, lesson_number, originals, with_answer_cells
from pghc.course.copies.notebook_files import is_too_large
from pghc.errors import BadInput
from pghc.host.version import own_version
from pghc.host.whole_files import write_whole

#: The copy's default directory.
COPY = "~/pghc-lessons"
#: The names of lessons, and of the folders that hold them.
LESSON = "[0-9][0-9]-*.ipynb"
PART = "[0-9]-*"
START = "README.md"
RECORD = ".pghc-lessons.json"

#: By name, the hashes of the versions of a file that were put into the copy, the newest last.
#: Under a lesson's name with `_NEWEST` after it: the files into which its newest version was put.
Record = dict[str, list[str]]
_NEWEST = "/newest"

ELSEWHERE = "Name another directory: pghc lab DIRECTORY."


@dataclass(frozen=True)
class Copy:
    """The lessons in ``directory``. ``release`` is empty where they are not a copy of ours, and were left alone.

    ``new``: how many files were added or replaced. ``kept``: files that the reader changed, and their new versions.
    ``start``: the start page, which has another name if the reader changed an earlier one.
    ``earlier``: the edited lessons of earlier versions, and today's lessons in their place.
    """

    directory: Path
    release: str = ""
    new: int = 0
    kept: Mapping[str, str] = field(default_factory=dict)
    start: str = START
    earlier: Mapping[str, list[str]] = field(default_factory=dict)


def find(chosen: Path | None = None) -> Copy:
    """The lessons to open: those in ``chosen`` (default: `COPY`), copied there or updated. Raises `BadInput`."""
    return update((chosen or Path(COPY)).expanduser(), originals(), own_version())


def update(directory: Path, source: Path, release: str) -> Copy:
    """Make or update the copy of ``source`` in ``directory``. ``release``: the version of the lessons in ``source``.

    Lessons that are there without our record, such as those of a checkout, are left alone. Raises `BadInput` when the
    directory holds something else or cannot be written.
    """
    try:
        record = _read_record(directory)
        if record is None:
            return Copy(directory)
        files = dict(_files(source))
        _remove_earlier(directory, record, files)
        page = files.pop(START, None)
        written = {name: _update_file(directory, record, name, content, release) for name, content in files.items()}
        earlier = _with_successors(directory, record, files)
        if page is not None:
            page = _with_earlier_lessons(page.decode(), earlier).encode()
            written[START] = _update_file(directory, record, START, page, release)
        edited = {name: lessons for name, lessons in earlier.items() if not _is_untouched(directory, record, name)}
        new = {name: place for name, place in written.items() if place}
        kept = {name: place for name, place in new.items() if place != name}
        return Copy(directory, release, len(new), kept, _start_page(directory, record), edited)
    except OSError as error:
        where = f" ({error.filename})" if error.filename else ""
        what = f"the lessons cannot be copied to {directory}: {error.strerror or error}{where}"
        raise BadInput(what, ELSEWHERE) from error


def _update_file(directory: Path, record: Record, name: str, content: bytes, release: str) -> str | None:
    """Bring one file up to date. Returns the name under which it was written, or None if it was not."""
    path = directory / name
    digest = sha256(content).hexdigest()
    now = _digest(path)
    versions = record.get(name, [])
    changed = now not in (None, *versions)
    if now == digest or (changed and versions[-1:] == [digest]):
        return None  # the reader has this version, or changed it
    if changed:
        path = _free_path_beside(path, content, release)
    if path.suffix == ".ipynb":
        others = _newest_files(directory, record, name) if versions[-1:] == [digest] else []
        record[name + _NEWEST] = [*others, str(path.relative_to(directory))]
    record[name] = [*versions, digest]
    if changed:
        write_whole(path, content)
        _save_record(directory, record)
    else:
        _save_record(directory, record)
        write_whole(path, content)
    return str(path.relative_to(directory))


def _with_successors(directory: Path, record: Record, today: Collection[str]) -> dict[str, list[str]]:
    """Each lesson that is left from an earlier version, and today's lessons in its place."""
    newest = {name: _newest_files(directory, record, name) for name in today if name.endswith(".ipynb")}
    earlier = {}
    for name, files in newest.items():
        for file in _versions_of(directory, name):
            if files and file not in files and _digest(directory / file) not in record.get(name, []):
                earlier[file] = files[:1]
    for name in _flat_lessons(directory, today):
        if lessons := [file for successor in _successors(name) for file in newest.get(successor, [])[:1]]:
            earlier[name] = lessons
    return earlier


def _newest_files(directory: Path, record: Record, name: str) -> list[str]:
    """The files that began as the newest version of a lesson, and that are still there."""
    files = record.get(name + _NEWEST, _versions_of(directory, name)[-1:])  # 0.7.0 did not record them
    return [file for file in dict.fromkeys(files) if (directory / file).exists()]


def _versions_of(directory: Path, name: str) -> list[str]:
    """The lesson's file, and the new versions that `_free_path_beside` has put beside it, the oldest first."""
    path = directory / name
    numbers: dict[Path, list[int]] = {path: []} if path.exists() else {}
    for beside in path.parent.glob(f"{path.stem}.[0-9]*.ipynb"):
        if re.fullmatch(r"(\.[0-9]+){3}(-[0-9]+)?", version := beside.stem.removeprefix(path.stem)):
            numbers[beside] = [int(number) for number in re.findall("[0-9]+", version)]
    return [str(file.relative_to(directory)) for file in sorted(numbers, key=numbers.__getitem__)]


def _flat_lessons(directory: Path, today: Collection[str]) -> list[str]:
    """The lessons that are left from version 0.1.0, which had no folders for them."""
    return [path.name for path in directory.glob(LESSON) if path.name not in today]


def _remove_earlier(directory: Path, record: Record, today: Collection[str]) -> None:
    """Remove the files that only an earlier version had, unless the reader has changed one or added a lesson.

    Then all of them stay, because a lesson shows its pictures, and links to its solution and to other lessons.
    """
    earlier = {name for name in record if name not in today and os.path.lexists(directory / name)}
    earlier.update(_flat_lessons(directory, today))
    if not earlier or not all(_is_untouched(directory, record, name) for name in earlier):
        return
    for name in sorted(earlier):
        path = directory / name
        path.unlink()
        if path.parent != directory and not any(path.parent.iterdir()):
            path.parent.rmdir()


def _is_untouched(directory: Path, record: Record, name: str) -> bool:
    """Did we put this file there as it is? A symbolic link, or a file behind one, is the reader's."""
    inside = directory.resolve()
    path = inside / name
    return path.is_relative_to(inside) and path.resolve() == path and _digest(path) in record.get(name, [])


def _start_page(directory: Path, record: Record) -> str:
    """The file with the newest start page, which may be beside one that the reader changed."""
    newest = record.get(START, [])[-1:]
    pages = [directory / START, *sorted(directory.glob("README.*.md"))]
    return next((page.name for page in pages if _digest(page) in newest), START)


def _files(source: Path) -> Iterator[tuple[str, bytes]]:
    """The name and content of each file of the lessons; notebooks without the answers to their predictions."""
    for path in sorted(source.rglob("*")):
        if path.is_file() and not {"__pycache__", ".ipynb_checkpoints"} & {*path.parts}:
            content = path.read_bytes()
            if path.suffix == ".ipynb":
                content = _for_the_reader(content, lesson_number(path.stem))
            yield str(path.relative_to(source)), content


def _for_the_reader(notebook: bytes, number: str) -> bytes:
    """The lesson without results, with their explanations folded, and with a cell for each written answer."""
    content = json.decode(notebook)
    cells = []
    for cell in content["cells"]:
        if cell["cell_type"] == "code":
            cell |= {"outputs": [], "execution_count": None}
        fold(cell)
        cells += with_answer_cells(cell, number)
    content["cells"] = cells
    return json.format(json.encode(content), indent=1)


def _read_record(directory: Path) -> Record | None:
    """Read the copy's record, which is empty for a new directory. None if the lessons are not our copy."""
    if (directory / RECORD).exists():
        try:
            return json.decode((directory / RECORD).read_bytes(), type=Record)
        except DecodeError:  # then every file counts as changed by the reader
            return {}
    if os.path.lexists(directory) and not directory.is_dir():
        raise BadInput(f"{directory} is a file", ELSEWHERE)
    if any(directory.glob(LESSON)) or any(directory.glob(f"{PART}/{LESSON}")):
        return None
    others = [path.name for path in directory.glob("[!.]*")]
    if others:
        raise BadInput(f"{directory} holds other files ({min(others)})", "Name an empty or a new directory.")
    return {}


def _save_record(directory: Path, record: Record) -> None:
    write_whole(directory / RECORD, json.format(json.encode(record), indent=1))


def _digest(path: Path) -> str | None:
    """The hash of a file; None if there is nothing, and "not ours" for a huge file or anything else."""
    if path.is_file() and not is_too_large(path):
        return sha256(path.read_bytes()).hexdigest()
    return "not ours" if os.path.lexists(path) else None


def _free_path_beside(path: Path, content: bytes, release: str) -> Path:
    """A free name for the new version beside a changed file: 02-chain.1.2.ipynb, then 02-chain.1.2-2.ipynb."""
    names = (path.with_name(f"{path.stem}.{release}{f'-{n}' if n > 1 else ''}{path.suffix}") for n in count(1))
    return next(name for name in names if _digest(name) in (None, sha256(content).hexdigest()))


# The lessons of an earlier version, and their successors

#: For each lesson of version 0.1.0, today's lessons on its subject.
_SUCCESSORS = {
    "00-tour": ["1-core/01-causality.ipynb"],
    "01-one-region": ["2-deeper/11-replicas.ipynb"],
    "02-many-masters": ["2-deeper/06-many-masters.ipynb"],
    "03-causality": ["1-core/01-causality.ipynb"],
    "04-chain": ["1-core/02-chain.ipynb"],
    "05-consensus": ["1-core/03-consensus.ipynb"],
    "06-total-order": ["1-core/04-total-order.ipynb"],
    "07-failures": ["2-deeper/07-lost-replies.ipynb", "2-deeper/08-dead-writers.ipynb"],
    "08-price": ["2-deeper/13-price.ipynb"],
    "09-verify": ["1-core/02-chain.ipynb"],
    "10-sequencer": ["2-deeper/07-lost-replies.ipynb"],
    "11-data-centre": ["2-deeper/14-lost-disks.ipynb"],
    "12-clocks": ["2-deeper/12-clocks.ipynb"],
    "13-promises": ["2-deeper/11-replicas.ipynb"],
    "14-capstone": ["2-deeper/10-capstone.ipynb"],
    "15-kubernetes": ["1-core/05-kubernetes.ipynb"],
    "16-kubernetes-faults": ["1-core/05-kubernetes.ipynb", "1-core/05b-ticket-shop.ipynb"],
    "17-inside-consensus": ["2-deeper/09-paxos.ipynb"],
    "18-old-leader": ["2-deeper/08-dead-writers.ipynb"],
    "19-counting": ["2-deeper/12-clocks.ipynb"],
}

_NOTE = "> You have lessons of an earlier version, which may no longer run. The last section lists the new ones."
_SECTION = """\
## Your earlier lessons

These notebooks come from an earlier version of PGHC. They are as you left them, but they may no longer run.
Copy your answers into the new lesson. To take a notebook off this list, move it to another folder.

| earlier lesson | new lesson |
|---|---|
"""


def _with_earlier_lessons(page: str, earlier: Mapping[str, list[str]]) -> str:
    """The start ``page`` with a table of the ``earlier`` lessons and their successors."""
    if not earlier:
        return page
    rows = [f"| {_link(name)} | {', '.join(map(_link, earlier[name]))} |\n" for name in sorted(earlier)]
    title, _, text = page.partition("\n")
    return f"{title}\n\n{_NOTE}\n{text}\n{_SECTION}{''.join(rows)}"


def _successors(name: str) -> list[str]:
    """The lessons that have replaced a lesson of 0.1.0, or a copy of it such as 04-chain-Copy1.ipynb."""
    return next((lessons for old, lessons in _SUCCESSORS.items() if name.startswith(old)), [])


def _link(name: str) -> str:
    """A Markdown link to the file, labelled with its name without the suffix."""
    return f"[{PurePath(name).with_suffix('')}]({quote(name)})"
