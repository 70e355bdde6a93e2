"""Writes the files that a user names, and replaces only an empty file or an unchanged earlier output.

The content of a file cannot show who wrote it. So each output leaves a receipt in the user's state directory: an empty
file whose name is a checksum of the output's kind, path and content.
"""

import hashlib
import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from pghc.errors import BadInput
from pghc.host.directories import users_own
from pghc.host.input_files import StrPath

_NOTHING_WRITTEN = "; nothing was written"


@contextmanager
def replacing(path: StrPath, kind: str) -> Iterator[Path]:
    """A new file for the block to write, which takes the place of ``path`` when it is complete. Raises `BadInput`.

    If `check_writable` refuses ``path`` at that moment, both files stay, and the error names the new one. A link stays
    a link, and an existing file keeps its mode. A device or a pipe is written to, and /dev/stdout is continued.
    """
    given, target = Path(path), Path(os.path.realpath(path))
    try:
        if (descriptor := _redirected(given)) is not None:
            # Linux would open the file again at its start, so the output and the printed text would overlap
            with tempfile.NamedTemporaryFile() as whole, open(descriptor, "wb", closefd=False) as stream:
                yield Path(whole.name)
                shutil.copyfileobj(whole, stream)
            return
        if _is_stream(given):
            check_writable(given, kind)
            yield given
            return
        beside = _takes_files(target.parent)
        with ExitStack() as cleanup:
            new = Path(tempfile.mkdtemp(prefix="pghc-new-", dir=target.parent if beside else None), given.name)
            cleanup.callback(shutil.rmtree, new.parent, ignore_errors=True)
            yield new
            with suppress(OSError, BadInput):  # without a receipt, only the next output to this path is refused
                receipt = _receipt(kind, target, new)
                receipt.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
                receipt.touch()
            try:
                check_writable(given, kind)
            except BadInput as error:
                cleanup.pop_all()
                raise BadInput(error.what.removesuffix(_NOTHING_WRITTEN), f"Take the new {kind} from {new}") from None
            if not beside:
                shutil.copyfile(new, target)
                return
            if target.exists():
                shutil.copymode(target, new)
            new.replace(target)
    except OSError as error:
        raise BadInput(f"{path} cannot be written: {error.strerror or error}", "Name another file.") from error


def check_writable(path: Path | None, kind: str) -> None:
    """Refuse a file that cannot be written, or that holds something of the user's. Raises `BadInput`.

    Call it before long work. ``kind`` is a noun, such as "history". An output replaces only one of its own kind.
    """
    if path is None or _redirected(path) is not None:
        return
    exists, target = os.access(path, os.F_OK), Path(os.path.realpath(path))
    if exists and path.is_dir():
        raise BadInput(f"{path} cannot be written: it is a directory", "Name a file in it.")
    if not (os.access(path, os.W_OK) if exists else _takes_files(target.parent)):
        raise BadInput(f"{path} cannot be written", "Name a file in a directory that exists and is yours.")
    if path.is_file() and path.stat().st_size and not _has_receipt(kind, target):
        raise BadInput(
            f"{path} exists, and is not an unchanged {kind} that PGHC has written there{_NOTHING_WRITTEN}",
            "Choose another name, or remove that file.",
        )


def _receipt(kind: str, target: Path, content: Path) -> Path:
    with content.open("rb") as file:
        checksum = hashlib.file_digest(file, "sha256")
    checksum.update(os.fsencode(f"\0{kind}\0{target}"))
    state = users_own("XDG_STATE_HOME", ".local/state")  # this is the default cluster's directory
    return state.with_name("pghc-outputs") / checksum.hexdigest()


def _has_receipt(kind: str, target: Path) -> bool:
    try:
        return _receipt(kind, target, target).exists()
    except OSError, BadInput:
        return False


def _takes_files(folder: Path) -> bool:
    return os.access(folder, os.W_OK | os.X_OK) and folder.is_dir()


def _is_stream(path: Path) -> bool:
    """Whether it is a device or a pipe. /dev/stdout is one, even if it leads to a plain file."""
    is_device = path.absolute().parent in (Path("/dev"), Path("/dev/fd"))
    return os.access(path, os.F_OK) and not path.is_dir() and (is_device or not path.is_file())


def _redirected(path: Path) -> int | None:
    """The descriptor of /dev/stdout or /dev/stderr, if the shell has redirected it to a plain file."""
    descriptor = {"/dev/stdout": 1, "/dev/stderr": 2}.get(str(path))
    return descriptor if descriptor and path.is_file() else None


def check_plain(path: Path | None) -> None:
    """Refuse a device or a pipe for a history, which is read again for its verdict. Raises `BadInput`."""
    if path and _is_stream(path):
        raise BadInput(f"{path} is not a plain file, so a history could not be read from it", "Name a plain file.")


def check_distinct(*paths: Path | None) -> None:
    """Refuse a command that would write one of its files over another. Raises `BadInput`."""
    seen: dict[object, Path] = {}
    for path in filter(None, paths):
        if os.access(path, os.F_OK) and not path.is_file():  # a terminal, a pipe or /dev/null can take both
            continue
        identity = (path.stat().st_dev, path.stat().st_ino) if os.access(path, os.F_OK) else os.path.realpath(path)
        if identity in seen:
            raise BadInput(f"{path} is the same file as {seen[identity]}; nothing was written", "Name another file.")
        seen[identity] = path
