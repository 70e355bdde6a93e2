"""Turns psql's last messages into an error with the script's line and a remedy for that cause."""

import re
from collections.abc import Iterator
from contextlib import contextmanager

from pghc.errors import BadInput, ClusterError
from pghc.host.postgres_settings import POSTGRES_VERSION
from pghc.host.sql.statements import Statement, place

USE_THE_TOOL = (
    "If your migration tool accepts these files, load a dump of a database that it has migrated. "
    'Or let `pghc explore` run the tool: in place of the files, give a TOML file with migrate = "COMMAND".'
)
NO_EXTENSION = re.compile(r"extension \S+ is not available|could not open extension control")
GET_THE_EXTENSION = (
    f"Use a Postgres {POSTGRES_VERSION} that has this extension: "
    "PGHC takes that of the active conda environment, or else that on PATH. For example, activate an environment "
    f"and run `conda install -c conda-forge postgresql={POSTGRES_VERSION} pgvector`. "
    "A running lab then needs `pghc down` and `pghc up`. The backend kind cannot add extensions."
)

_ERROR = re.compile(r"^(?:psql:<stdin>:\d+: )?ERROR:  (\w{5}): (.*)", re.MULTILINE | re.DOTALL)
_NOISE = re.compile(r"^(?:(?:LOCATION|\w+ NAME):  .*| *\^)$\n?|psql:(?:<stdin>:\d+:)? (?:error: )?", re.MULTILINE)

#: Colour codes of a terminal, and the spaces of a web page.
_INVISIBLE = re.compile(r"[\x1b\xa0\u2000-\u200d\u202f\u3000]")

#: Postgres' codes for a wait that has timed out and for a deadlock.
_LOCKED = ("55P03", "40P01")
#: Its codes for a schema, a table, a type and a function that do not exist.
_UNDEFINED = ("3F000", "42P01", "42704", "42883")

#: By a pattern for the error's code and message.
_REMEDIES = {
    r"42501 query would be affected by row-level security": (
        "The script runs as the table's owner. Move FORCE ROW LEVEL SECURITY to the end of the script."
    ),
    r"55P04": "Use the new value in a later call, because one call is one transaction.",
    r"25001|2D000": "Run that statement on each primary yourself, because it cannot be part of a transaction.",
    r"53200": "One transaction cannot lock so many tables. Give a schema as a file, and split a migration.",
    r"57014": "Make that statement faster, or use fewer rows.",
}
#: Why the loader cannot run a statement that may be right elsewhere.
_LIMITS = {
    r"42501": "The script runs as the database's owner, which is not a superuser.",
    r"42704 role": "The database's owner, current_user, is its only role.",
}


class LockWaitTimeout(ClusterError):
    """A statement has waited too long for another transaction."""


@contextmanager
def advising_the_tool() -> Iterator[None]:
    """Add `USE_THE_TOOL` to the remedy of the block's `BadInput`."""
    try:
        yield
    except BadInput as error:
        error.remedy = f"{error.remedy.removesuffix(USE_THE_TOOL).strip()} {USE_THE_TOOL}".strip()
        raise


def with_tool_advice(remedy: str, statement: Statement) -> str:
    """The remedy, followed by `USE_THE_TOOL` if the statement belongs to a migration."""
    return f"{remedy} {USE_THE_TOOL}".strip() if statement.is_migration else remedy


def explain_failure(output: str, server: str, statement: Statement | None) -> BadInput | ClusterError:
    """The error for psql's messages. ``statement``: the one that it ran, if that is the user's."""
    error = _ERROR.search(output)
    code, message = (error[1], error[2]) if error else ("", output)
    message = _NOISE.sub("", message).strip()
    where = place(statement.file, _line(statement, message)) if statement else "the script"
    message = re.sub(r"(?m)^LINE \d+: ", "at: ", message).removesuffix(".")
    if not error and statement and statement.command.startswith("\\q"):
        remedy = with_tool_advice("See the condition of its \\if.", statement)
        return BadInput(f"{where}: the script has given up", remedy, node=server)
    if code in _LOCKED:
        what = f"{server}: {where} waits for a lock that an open transaction holds"
        return LockWaitTimeout(what, "Commit that transaction or roll it back, and try again.", node=server)
    if not error and (not statement or re.search(r"connection|no answer within", output)):
        one_line = " ".join(message.split())
        return ClusterError(f"{server}: {one_line}", "See whether it runs, and try again.", node=server)
    return BadInput(f"{server} refused {where}: {message}", _remedy(code, message, statement), node=server)


def _remedy(code: str, message: str, statement: Statement | None) -> str:
    if NO_EXTENSION.match(message):  # the tool and a dump would need it, too
        return GET_THE_EXTENSION
    advice = next((text for cause, text in (_REMEDIES | _LIMITS).items() if re.match(cause, f"{code} {message}")), "")
    if statement and (invisible := _INVISIBLE.search(statement.shape)):
        advice = f"Remove the invisible character U+{ord(invisible[0]):04X} from that statement."
    elif statement and statement.is_dumped and code in _UNDEFINED and not advice:
        advice = (
            "The dump lacks it, as happens with pg_dump's --table, --schema, --data-only and --section. "
            "Dump the whole database, or give a list that begins with the missing part."
        )
    elif code == "3F000":
        advice = "Create that schema in an earlier file, with the objects that a platform such as Supabase puts there."
    if statement and statement.is_migration:
        return with_tool_advice(advice, statement)
    if advice in _LIMITS.values():
        return f"{advice} Remove that statement."
    return advice or "Correct the SQL."


def _line(statement: Statement, message: str) -> int:
    """The line of the wrong row or word, if Postgres names one. Otherwise the statement's first line."""
    if statement.rows is not None and (row := re.search(r"(?m)^CONTEXT:  COPY .*?, line (\d+)", message)):
        return statement.line + statement.sql.count("\n") + int(row[1])
    if shown := re.search(r"(?m)^LINE (\d+): (?:\.\.\.)?(.*?)(?:\.\.\.)?$", message):
        # psql does not send empty lines, so Postgres may have counted too few
        for index, line in enumerate(statement.sql.split("\n")):
            if index + 1 >= int(shown[1]) and shown[2].strip() in line.replace("\t", " "):
                return statement.line + index
    return statement.line
