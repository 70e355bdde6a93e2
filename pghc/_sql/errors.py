"""Turns psql's last messages into an error with the script's line and a remedy for that cause."""

from __future__ import annotations

import re

from pghc._sql.statements import Statement, place
from pghc.errors import BadInput, ClusterError

__all__ = ["Locked", "explained"]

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
    r"\w+ (extension .* is not available|could not open extension control)": (
        "Only the extensions that ship with Postgres are installed. Remove this one, and all that uses it."
    ),
    r"42501 query would be affected by row-level security": (
        "The script runs as the table's owner. Move FORCE ROW LEVEL SECURITY to the end of the script."
    ),
    r"42501": "The script runs as the database's owner, which is not a superuser. Remove that statement.",
    r"42704 role": "The database's owner is its only role. Remove that statement, or name current_user.",
    r"55P04": "Use the new value in a later call, because one call is one transaction.",
    r"25001|2D000": "Run that statement on each primary yourself, because it cannot be part of a transaction.",
    r"53200": "One transaction cannot lock so many tables. Give a schema as a file, and split a migration.",
    r"57014": "Make that statement faster, or use fewer rows.",
}


class Locked(ClusterError):
    """A statement has waited too long for another transaction."""


def explained(output: str, server: str, statement: Statement | None) -> BadInput | ClusterError:
    """The error for psql's messages. ``statement``: the one that it ran, if that is the user's."""
    error = _ERROR.search(output)
    code, message = (error[1], error[2]) if error else ("", output)
    message = _NOISE.sub("", message).strip()
    where = place(statement.file, _line(statement, message)) if statement else "the script"
    message = re.sub(r"(?m)^LINE \d+: ", "at: ", message).removesuffix(".")
    if not error and statement and statement.command.startswith("\\q"):
        return BadInput(f"{where}: the script has given up", "See the condition of its \\if.", node=server)
    if code in _LOCKED:
        what = f"{server}: {where} waits for a lock that an open transaction holds"
        return Locked(what, "Commit that transaction or roll it back, and try again.", node=server)
    if not error and (not statement or re.search(r"connection|no answer within", output)):
        one_line = " ".join(message.split())
        return ClusterError(f"{server}: {one_line}", "See whether it runs, and try again.", node=server)
    return BadInput(f"{server} refused {where}: {message}", _remedy(code, message, statement), node=server)


def _remedy(code: str, message: str, statement: Statement | None) -> str:
    if statement and (invisible := _INVISIBLE.search(statement.shape)):
        return f"Remove the invisible character U+{ord(invisible[0]):04X} from that statement."
    for cause, remedy in _REMEDIES.items():
        if re.match(cause, f"{code} {message}"):
            return remedy
    if statement and statement.is_dumped and code in _UNDEFINED:
        return (
            "The dump lacks it, as happens with pg_dump's --table, --schema, --data-only and --section. "
            "Dump the whole database, or give a list that begins with the missing part."
        )
    return "Correct the SQL."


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
