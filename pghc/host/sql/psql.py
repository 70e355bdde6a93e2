"""A psql process that stays connected between inputs, and that nothing of the user's environment reaches."""

import os
import re
import secrets
import selectors
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

from psycopg import pq

from pghc.errors import ClusterError

#: What a program may need in order to start.
_INHERITED = ("PATH", "LD_LIBRARY_PATH", "DYLD_LIBRARY_PATH")
_OPTIONS = ("--no-psqlrc", "--no-password", "--quiet", "--set=ON_ERROR_STOP=on", "--set=VERBOSITY=verbose", "--file=-")


class Stopped(Exception):
    """psql has ended or is silent. ``index``: the input that it was running. ``output``: its messages about that."""

    def __init__(self, index: int, output: str) -> None:
        super().__init__(output)
        self.index = index
        self.output = output


class Psql:
    """A running psql that takes one batch of inputs after another. An input may take ``seconds``."""

    def __init__(self, process: subprocess.Popen[bytes], seconds: float) -> None:
        assert process.stdin and process.stderr  # noqa: PT018  # for the type checker
        self._input, self._messages = process.stdin.fileno(), process.stderr.fileno()
        os.set_blocking(self._input, False)
        self._process = process
        self.seconds = seconds

    def send(self, inputs: Sequence[str]) -> str:
        """Run the inputs, each of whole lines. Returns the messages about the last one. Raises `Stopped`."""
        # psql prints a mark after each input, except in a branch of \if that it skips. So the marks have numbers.
        mark = secrets.token_hex(8)
        marks = re.compile(rf"{mark} (\d+)\n".encode())
        marked = [f"{text}\n\\warn {mark} {number}\n" for number, text in enumerate(inputs, 1)]
        unsent = memoryview("".join(marked).encode(errors="surrogateescape"))
        done, output, last = 0, b"", b""
        with selectors.DefaultSelector() as selector:
            selector.register(self._input, selectors.EVENT_WRITE)
            selector.register(self._messages, selectors.EVENT_READ)
            while done < len(inputs):
                ready = {key.fd for key, _ in selector.select(self.seconds)}
                if not ready:
                    raise Stopped(done, f"no answer within {self.seconds:g} s")
                if self._input in ready and not (unsent := self._write(unsent)):
                    selector.unregister(self._input)
                if self._messages in ready:
                    if not (more := os.read(self._messages, 1 << 16)):
                        raise Stopped(done, output.decode(errors="replace").strip() or "psql has ended")
                    *finished, output = marks.split(output + more)  # messages and numbers in turn
                    if finished:
                        last, done = finished[-2], int(finished[-1])
        return last.decode(errors="replace").strip()

    def kill(self) -> None:
        """End psql, so that a `send` in another thread returns. The server rolls back."""
        self._process.kill()

    def _write(self, unsent: memoryview) -> memoryview:
        """Write one chunk to psql's input and return the rest, which is empty if psql has ended."""
        try:
            return unsent[os.write(self._input, unsent[: 1 << 16]) :]
        except BrokenPipeError:  # its messages say why it has ended
            return unsent[:0]


def ignore_errors_of(statements: Sequence[str]) -> str:
    """The input that runs SQL statements and ignores their errors, also within a transaction."""
    lines = ["\\set ON_ERROR_STOP off", "\\set ON_ERROR_ROLLBACK on"]
    for sql in statements:
        lines += [sql, "\\g"]
    return "\n".join([*lines, "\\set ON_ERROR_ROLLBACK off", "\\set ON_ERROR_STOP on"])


@contextmanager
def started(program: str, conninfo: Mapping[str, Any], settings: Mapping[str, str], seconds: float) -> Iterator[Psql]:
    """psql, connected with ``settings`` as its session's defaults. It ends with the block, or with this process."""
    try:
        process = subprocess.Popen(
            [program, *_OPTIONS],
            bufsize=0,
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
            env=_environment(conninfo, settings),
            process_group=0,  # Ctrl-C must not end one of several commits
        )
    except OSError as error:
        raise ClusterError(f"cannot start {program}: {error.strerror}", "Install psql, and try again.") from error
    with process:
        try:
            yield Psql(process, seconds)
        except BaseException:
            process.kill()
            raise
        try:
            process.communicate(timeout=1)  # the end of its input lets it log out
        except subprocess.TimeoutExpired:
            process.kill()


def _environment(conninfo: Mapping[str, Any], settings: Mapping[str, str]) -> dict[str, str]:
    """The options as variables. No list of processes shows those, and an older psql ignores the ones that it lacks."""
    environment = {name: os.environ[name] for name in _INHERITED if name in os.environ}
    environment["HOME"] = "/nonexistent"  # for ~/.pgpass and ~/.postgresql
    environment["LC_ALL"] = "C"
    environment["PGCONNECT_TIMEOUT"] = "10"
    for option in pq.Conninfo.get_defaults():
        value = conninfo.get(option.keyword.decode(), "")
        if option.envvar and value != "":
            environment[option.envvar.decode()] = str(value)
    environment["PGCLIENTENCODING"] = "UTF8"
    environment["PGOPTIONS"] = " ".join(f"-c {name}={value}" for name, value in settings.items())
    return environment
