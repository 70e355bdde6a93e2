"""Adapts the statements that were written for another server, with other databases, roles and files.

A script fills one database, and one role owns all that it creates. These rules prevent accidents. They do not stop
a script that was written to evade them.

A scratch server keeps a schema's roles, grants and policies, so that SET ROLE and row-level security work there. The
database's owner creates the roles and becomes a member of each. It is not a superuser, so Postgres refuses
any statement that would give a role more power than the owner has. All objects still belong to the owner.
"""

import re
from functools import cache

from pghc.errors import BadInput
from pghc.host.sql.errors import with_tool_advice
from pghc.host.sql.psql import ignore_errors_of
from pghc.host.sql.statements import Statement, place
from pghc.host.sql.tokens import TokenKind, tokens

# In these patterns, a space stands for any white space
NAME = r'(?:(?:"_*")+|:"_*"|:?[\w$]+)'
NAMES = rf"(?:group )?{NAME}(?:\s*,\s*(?:group )?{NAME})*"
_SET = r"(?:set (?:session |local )?|reset )"

_LEFT_OUT = "|".join(
    (
        # Objects of the whole server, which would outlive the database. A subscription would dial another server.
        r"(?:create|alter|drop|comment on) (?:role|user(?! mapping)|group|tablespace|publication|subscription)\b",
        r"(?:create|drop|comment on) database\b",
        rf"alter database {NAME} (?!set (?!tablespace)|reset )",
        r"(?:grant|revoke)\b(?:.*\bon (?:database|tablespace|parameter|language) |(?!.*\bon\b))",
        r"alter default privileges\b.*\bfor (?:role|user)\b|(?:reassign|drop) owned\b",
        rf"{_SET}(?:role|session authorization|session_authorization)\b|discard all",
        # The loader sets the encoding and the timeouts. The other settings are about files, or are obsolete.
        rf"{_SET}(?:names|client_encoding|default_tablespace|default_with_oids)\b",
        rf"{_SET}(?:statement|lock|transaction|idle_in_transaction_session)_timeout\b",
        r"create (?:or replace )?(?:procedural )?language plpgsql|alter (?:procedural )?language plpgsql",
        r"drop extension (?:if exists )?plpgsql",
    )
)
_SUPERUSER = "|".join(
    (
        r"(?:create|alter|drop|comment on) (?:extension|event trigger|operator class|operator family)\b",
        r"alter table [^,]*\b(?:disable|enable) trigger all$",
        rf"{_SET}session_replication_role\b",
    )
)
_TRANSACTION = {
    "chain": r"(?:commit|end|rollback|abort)\b.*\band chain",
    "begin": r"begin\b|start transaction",
    "commit": r"(?:commit|end)\b(?! prepared)",
    "rollback": r"(?:rollback|abort)\b(?!.*\b(?:to|prepared)\b)",
}
_CONCURRENTLY = (
    r"(?:create (?:unique )?index|drop index|reindex\b.*?|alter table\b.*\bdetach partition .*?)\s*\b(concurrently)\b"
)
#: Postgres runs these only outside a transaction.
_OUTSIDE_TRANSACTION = rf"{_CONCURRENTLY}|vacuum\b|reindex\b.*\b(?:schema|database)\b"
#: These fail or have no effect outside a transaction.
_INSIDE_TRANSACTION = r"(?:lock|savepoint|declare|set local|set constraints)\b|create\b.*\bon commit (?:drop|delete)"

#: Commands that psql runs.
_COMMANDS = re.compile(r"\\(set|unset|if|elif|else|endif|gset|gexec|copy)\b|\\gx?$", re.IGNORECASE)
#: Commands that change only what psql prints, or how it treats errors. The keys of \restrict guard against a server.
_IGNORED = re.compile(
    r"\\((un)?restrict|q?echo|warn|encoding|timing|pset|conninfo|[actxfhzCHT]|[dl][a-zA-Z]*\+?|s[fv]\+?)(\s|$)"
    r"|\\(un)?set\s+(ON_ERROR_\w+|AUTOCOMMIT|ECHO\w*|QUIET|VERBOSITY|SHOW_\w+|SINGLE\w+|FETCH_COUNT|DBNAME)\b"
)


def matches(pattern: str, statement: Statement) -> re.Match[str] | None:
    """Match the keywords at the start of the statement."""
    return _compile_pattern(pattern).match(statement.shape)


def check_command(statement: Statement) -> bool:
    """Whether psql should run the backslash command. Raises `BadInput` if it could act outside the database."""
    command, where = statement.command, place(statement.file, statement.line)
    name = command.split()[0]
    if statement.sql and not name.startswith("\\g"):
        raise BadInput(f"{where}: {name} stands inside this statement", "End the statement with a semicolon.")
    if _IGNORED.match(command):
        return False
    unquoted = re.sub(r"'[^']*'|\"[^\"]*\"", "''", command).lower()
    copies_out = name.lower() == "\\copy" and not re.match(
        r"\\copy\s+[^(\s][^(]*(\(.*?\))?\s*from\s+(?!p?stdout|program|pstdin)", unquoted
    )
    if not _COMMANDS.match(command) or "`" in unquoted or copies_out:
        what = f"{where}: a script may only fill its database, so it cannot run {command[:60]}"
        raise BadInput(what, "Remove that command.")
    return True


def needs_superuser(statement: Statement) -> bool:
    return bool(matches(_SUPERUSER, statement))


def transaction_word(statement: Statement) -> str | None:
    """Whether the statement is a "begin", "commit" or "rollback", or ends a transaction with a "chain"."""
    for word, pattern in _TRANSACTION.items():
        if matches(pattern, statement):
            return word
    return None


def needs_transaction(statement: Statement) -> bool:
    return bool(matches(_INSIDE_TRANSACTION, statement))


def fits_in_transaction(statement: Statement) -> bool:
    """Whether it can run between a BEGIN and a COMMIT that its script does not have."""
    return not (statement.command or transaction_word(statement) or matches(_OUTSIDE_TRANSACTION, statement))


def adapt_statement(statement: Statement, role: str) -> str:
    """The SQL for the present database, where ``role`` takes the place of all roles. Empty if it is left out."""
    sql = statement.sql
    if matches(_LEFT_OUT, statement):
        return ""
    if found := matches(rf"alter database ({NAME})", statement):
        return _replace_group(sql, found, ':"DBNAME"')
    if found := matches(rf"(?:grant|revoke|alter default privileges)\b.*\b(?:to|from) ({NAMES})", statement):
        names = _names_in(statement, found)
        ours = [name for name in names if name.strip('"').lower() in (role, "public", "current_user", "session_user")]
        return _replace_group(sql, found, ", ".join(ours)) if ours else ""
    if found := matches(
        rf"create schema (?:if not exists )?(authorization )(?!current_|session_user){NAME}", statement
    ):
        return _replace_group(sql, found, "")  # the schema has the name of that role
    for pattern in (
        rf"alter\b(?!.*\brename\b).*\bowner to ({NAME})",
        rf"create schema [^(]*?\bauthorization ({NAME})",
        rf"(?:create|alter) policy\b(?![^(]*\brename\b)[^(]*?\bto (?!public\b)({NAMES})",
    ):
        if found := matches(pattern, statement):
            return _replace_group(sql, found, "current_user")
    return sql


def in_one_transaction(statement: Statement) -> str | None:
    """The replacement for a statement that would end the loader's transaction or cannot run in it, or None."""
    # A commit checks the deferred constraints, and ALTER TABLE refuses a table whose checks are pending
    blocks = {
        "begin": "savepoint pghc_block",
        "commit": "set constraints all immediate; set constraints all deferred",
        "rollback": "rollback to savepoint pghc_block",
    }
    word = transaction_word(statement)
    if word == "chain" or matches("prepare transaction", statement):
        what = f"{place(statement.file, statement.line)}: this statement cannot be part of one transaction"
        raise BadInput(what, with_tool_advice("Use plain BEGIN and COMMIT.", statement))
    if word:
        return blocks[word]
    if matches(r"vacuum\b|set transaction\b", statement):
        return ""
    found = matches(_CONCURRENTLY, statement)
    return _replace_group(statement.sql, found, "") if found else None


def _names_in(statement: Statement, found: re.Match[str]) -> list[str]:
    """The names in the first group of a match, which is a list of roles, as the statement spells them."""
    names = _compile_pattern(rf"(?:group )?({NAME})").finditer(statement.shape, found.start(1), found.end(1))
    return [statement.sql[name.start(1) : name.end(1)] for name in names]


def _replace_group(sql: str, found: re.Match[str], new: str) -> str:
    """The SQL with ``new`` in place of the first group of a match in its shape."""
    return sql[: found.start(1)] + new + sql[found.end(1) :]


@cache
def _compile_pattern(pattern: str) -> re.Pattern[str]:
    return re.compile(pattern.replace(" ", r"\s++"), re.IGNORECASE | re.DOTALL)


# Roles on a scratch server

#: Makes the owner a member of every role that it creates, also in a DO block.
ROLE_SETTINGS = {"createrole_self_grant": "set,inherit"}

_MEMBERSHIP = rf"(?:grant|revoke)\b(?!.*\bon\b).*?\b(?:to|from) ({NAMES})"
_PRIVILEGE = rf"(?:grant|revoke|alter default privileges)\b.*\b(?:to|from) ({NAMES})"
_POLICY = rf"(?:create|alter) policy\b(?![^(]*\brename\b)[^(]*?\bto ({NAMES})"
_ROLE = rf"(create|alter) (?:role|user(?! mapping)|group) ({NAME})(?![\w$])(?! (?:in database|set|reset|rename)\b)"
#: The attributes that decide which rows a role sees.
_ATTRIBUTES = ("inherit", "noinherit", "bypassrls", "nobypassrls")


def lend_powers(owner: str) -> str:
    """The superuser's SQL before a script. ``owner`` is a quoted name."""
    return f"""alter role {owner} createrole bypassrls;
        grant pg_read_all_data, pg_write_all_data to {owner} with admin true, inherit false, set false;"""


def take_powers_back(owner: str) -> str:
    """The superuser's SQL after a script. A DO block may have created a role that can log in."""
    return f"""set session authorization {owner};
        select format('alter role %I nologin', rolname) from pg_roles
            where rolcanlogin and rolname <> current_user and pg_has_role(oid, 'member') \\gexec
        reset session authorization; alter role {owner} nocreaterole nobypassrls;"""


def adapt_role_statement(statement: Statement) -> str | None:
    """psql's input for a statement about roles, grants or policies. None for any other statement.

    A dump names its roles but does not create them, so each role is created where it is first named. These
    statements may fail: the role may exist, or be one such as public or the superuser.
    """
    if found := matches(_POLICY, statement):
        return f"{ignore_errors_of(_creations(_names_in(statement, found)))}\n{statement.sql}\n\\g"
    if found := matches(_ROLE, statement):
        return ignore_errors_of(_definition(statement, statement.sql[found.start(2) : found.end(2)], found.end()))
    if found := matches(_MEMBERSHIP, statement):
        groups = matches(rf"grant ({NAMES})", statement)
        names = _names_in(statement, found) + (_names_in(statement, groups) if groups else [])
        grantor = matches(rf".*\b(granted by {NAME})", statement)
        return ignore_errors_of(
            [*_creations(names), _replace_group(statement.sql, grantor, "") if grantor else statement.sql]
        )
    found = matches(_PRIVILEGE, statement)
    if found and not matches(r".*\bon (?:database|tablespace|parameter|language) ", statement):
        creator = matches(rf"alter default privileges\b.*?\b(for (?:role|user) {NAMES})", statement)
        sql = _replace_group(statement.sql, creator, "") if creator else statement.sql
        return ignore_errors_of([*_creations(_names_in(statement, found)), sql])
    return None


def _definition(statement: Statement, name: str, options_start: int) -> list[str]:
    """CREATE ROLE or ALTER ROLE as several statements, with only the role's memberships and harmless attributes."""
    steps = _creations([name])
    for token in tokens(statement.sql, options_start):
        if token.kind is TokenKind.WORD and token.content in _ATTRIBUTES:
            steps.append(f"alter role {name} {token.content}")
        elif token.kind is TokenKind.WORD and token.content == "superuser":  # it may read and write every row
            steps += [f"alter role {name} bypassrls", f"grant pg_read_all_data, pg_write_all_data to {name}"]
    if found := matches(rf".{{{options_start}}}.*?\bin (?:role|group) ({NAMES})", statement):
        for group in _names_in(statement, found):
            steps += [*_creations([group]), f"grant {group} to {name}"]
    return steps


def _creations(names: list[str]) -> list[str]:
    """A CREATE ROLE statement for each name."""
    return [f"create role {name}" for name in names]
