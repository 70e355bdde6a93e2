"""Finds the files that a lesson names in its text, its code or its modules."""

import html
import re
import unicodedata
from collections.abc import Collection
from fnmatch import fnmatchcase
from pathlib import Path, PurePosixPath
from urllib.parse import unquote

#: A string such as "data/*.csv" or f"run-{number}.json". It has a folder or a suffix, or it would match too much.
_PATTERN = re.compile(r"""["'](?:\./)?([\w -]+/[^"'\n]{0,200}|[^"'\n]{1,200}\.\w+)(?=["'])""")
_WILDCARD = re.compile(r"\*\*/\*?|\{[^{}]*\}|%[ds]")
#: As in f"{name}.csv". Only a name that the code has as a string counts for it.
_ANY_NAME = re.compile(r"(\{[^{}]*\}|%s)\.")
#: As in f"{HERE}/cases.json" or HERE + "/cases.json", if a plain name follows
_COMPUTED_FOLDER = re.compile(r"""(?:["']\{[^{}]*\}|\+\s*["'])/(?=[\w ./-]+["'])""")
_LISTS_A_FOLDER = re.compile(r"\b(?:iterdir|listdir|scandir|walk|copytree)\(|glob\([\"']\*[\"']")
_IMPORT = re.compile(r"(?:^|[;:])[ \t]*(?:from ([\w.]+) )?import (\([^()]*\)|[^\n#;]*)", re.MULTILINE)


def mentioned_files(text: str, folder: Path, candidates: Collection[str]) -> dict[str, bytes]:
    """Those of the ``candidates`` in ``folder`` that ``text`` needs. Each module adds the files that it needs."""
    files: dict[str, bytes] = {}
    unread = [(text, PurePosixPath())]
    while unread:
        source, place = unread.pop()
        for name in _needed_by(source, place, candidates) - files.keys():
            files[name] = (folder / name).read_bytes()
            if name.endswith(".py"):
                unread.append((files[name].decode("utf-8-sig", errors="replace"), PurePosixPath(name).parent))
    return files


def imported_modules(code: str) -> set[str]:
    """The dotted names that the code imports. A relative one begins with its dots."""
    modules = set()
    for package, listed in _IMPORT.findall(code):
        for name in re.findall(r"(?:^|[,(])\s*([\w.*]+)", listed):
            modules.add(f"{package}.{name}" if package.strip(".") else package + name)
    return modules


def _needed_by(source: str, place: PurePosixPath, candidates: Collection[str]) -> set[str]:
    """The files that ``source`` needs. It may also name them relative to its folder, ``place``."""
    unescaped = re.sub(r"\\([ _()\[\]])", r"\1", html.unescape(unquote(source)))
    relative = _COMPUTED_FOLDER.sub('"', unescaped)
    text = unicodedata.normalize("NFC", f"{source}\n{relative}")
    ways = {name: _ways_to_name(name, place, text) for name in candidates}
    imported = _imported_files(source, place)
    needed = {name for name, paths in ways.items() if any(path in imported or _is_named(path, text) for path in paths)}
    data = {name: paths for name, paths in ways.items() if not name.endswith(".py")}
    if _LISTS_A_FOLDER.search(text):
        needed |= {name for name, paths in data.items() if len(paths) > 1}
    for found in _PATTERN.findall(text):
        pattern = _WILDCARD.sub("*", found)
        if "*" in pattern and not _ANY_NAME.match(found):
            # "*.csv" beside "data" means the files in there, and not the teacher's marks.csv beside the lesson
            inner = {name for name, paths in data.items() if any(_fits(path, pattern) for path in paths[1:])}
            needed |= inner or {name for name, paths in data.items() if _fits(paths[0], pattern)}
    return needed


def _imported_files(source: str, place: PurePosixPath) -> set[str]:
    """The paths that the imported modules and their packages may have."""
    files = set()
    for module in imported_modules(source):
        name = module.lstrip(".")
        dots = len(module) - len(name)
        package = [place, *place.parents][dots - 1 : dots] if dots else []
        path = PurePosixPath(*package, *name.split("."))
        for part in (path, *path.parents):
            files |= {f"{part}.py", f"{part}/__init__.py"}
    return files


def _ways_to_name(name: str, place: PurePosixPath, text: str) -> list[str]:
    """The file's whole path, and then its path from each folder that the text is in, or has as a string."""
    path = PurePosixPath(unicodedata.normalize("NFC", name))
    ways = [str(path)]
    for folder in path.parents[:-1]:
        if folder == place or _is_quoted(str(folder), text) or all(_is_quoted(part, text) for part in folder.parts):
            ways.append(str(path.relative_to(folder)))
    return ways


def _is_named(path: str, text: str) -> bool:
    whole = rf"(?:\./)?{re.escape(path)}(?![\w/~-]|\.\w)"
    stem, _, suffix = path.rpartition(".")
    if suffix == "py":  # a comment may well name the teacher's own script
        return bool(re.search(rf"""(?:["']|\]\(|(?:%run|%load|python3?)(?: -\w+)* ){whole}""", text))
    if not stem:  # it may be an ordinary word
        return bool(re.search(rf"""["'(]{whole}["')]""", text))
    return bool(re.search(rf"(?<![\w./-]){whole}", text)) or (f"}}.{suffix}" in text and _is_quoted(stem, text))


def _fits(path: str, pattern: str) -> bool:
    return fnmatchcase(path, pattern) and ("/" in pattern or "/" not in path)


def _is_quoted(name: str, text: str) -> bool:
    return bool(re.search(rf"""["'](?:\./)?{re.escape(name)}/?["']""", text))
