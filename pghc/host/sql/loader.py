"""Runs a script through psql on any Postgres server, as the owner of a database.

::

    script = scripts.read(Path("structure.sql"))      # needs no server, so wrong input is refused early
    load(psql, superuser_conninfo, script, role="app", server="the scratch server")
"""

import json
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from psycopg import sql

from pghc.host.sql import errors, rules
from pghc.host.sql.psql import Psql, Stopped, ignore_errors_of, started
from pghc.host.sql.scripts import CONNECT, Script
from pghc.host.sql.statements import Statement

#: How long one statement may run, and how long it may wait for a lock.
STATEMENT_SECONDS = 120.0
LOCK_SECONDS = 5.0


def load(
    psql: str, conninfo: Mapping[str, Any], script: Script, *, role: str, server: str, keep_roles: bool = False
) -> None:
    """Run ``script`` as psql would, up to its first error. For the arguments and the errors, see `session`."""
    if script:
        with session(psql, conninfo, role=role, server=server, keep_roles=keep_roles) as loading:
            loading.run(script)


@contextmanager
def session(
    psql: str, conninfo: Mapping[str, Any], *, role: str, server: str, keep_roles: bool = False
) -> Iterator[PsqlSession]:
    """A connection for scripts. A transaction that is open at the end of the block is rolled back.

    ``psql``: the program, of version 13 or later. ``conninfo``: libpq's options for a superuser and the database.
    ``role``: the database's owner, which runs the script. ``server``: the server's name in messages.
    ``keep_roles``: create the script's roles, and keep its grants and policies. Roles outlive a database, so this is
    only for a scratch server.

    Its methods raise `BadInput` with the file and the line, or `ClusterError`. These errors do not say what has been
    committed. After an error the connection is closed.
    """
    settings = {
        "statement_timeout": f"{STATEMENT_SECONDS:g}s",
        "lock_timeout": f"{LOCK_SECONDS:g}s",
        "client_min_messages": "error",
        "client_connection_check_interval": "1s",  # a statement ends when its psql is killed
    }
    if keep_roles:
        settings |= rules.ROLE_SETTINGS
    with started(psql, conninfo, settings, STATEMENT_SECONDS + 5) as process:
        yield PsqlSession(process, role, server, keep_roles=keep_roles)


class PsqlSession:
    """A superuser's psql on one database. It runs the user's scripts as the database's owner."""

    def __init__(self, psql: Psql, role: str, server: str, *, keep_roles: bool = False) -> None:
        self.psql = psql
        self.server = server
        self._role = role
        self._quoted_role = sql.as_string(t"{role:i}")
        self._as_role = f"set session authorization {self._quoted_role};"
        self._keep_roles = keep_roles

    def run(self, script: Script, *, in_transaction: bool = False) -> None:
        """Run ``script`` as the role. ``in_transaction``: the caller has begun one, which the script must not end."""
        inputs = [self._as_role]
        in_block = False  # whether the script's own BEGIN is open
        for statement in script.statements:
            word = rules.transaction_word(statement)
            ends_nothing = word in ("commit", "rollback") and not in_block  # Postgres would only warn
            inputs.append("" if in_transaction and ends_nothing else self._input(statement, in_transaction))
            if word:
                in_block = word == "begin"
        if self._keep_roles:
            self.execute(rules.lend_powers(self._quoted_role))
        try:
            self.psql.send([*inputs, "reset session authorization; reset all;"])
        except Stopped as stop:
            failed = script.statements[stop.index - 1] if 0 < stop.index < len(inputs) else None
            raise errors.explain_failure(stop.output, self.server, failed) from None
        if self._keep_roles:
            self.execute(rules.take_powers_back(self._quoted_role))

    def execute(self, commands: str) -> str:
        """Run psql's input as the superuser. SQL must end with a semicolon. Returns psql's messages."""
        try:
            return self.psql.send([commands])
        except Stopped as stop:
            raise errors.explain_failure(stop.output, self.server, None) from None

    def value(self, query: str) -> Any:
        """The one value of a superuser's query, as JSON gives it."""
        output = self.execute(f"select coalesce(to_jsonb(({query})), 'null') as pghc_value \\gset\n\\warn :pghc_value")
        return json.loads(output.rpartition("\n")[2])

    def _input(self, statement: Statement, in_transaction: bool) -> str:
        """What psql gets for a statement. Empty if it is left out."""
        if statement.command == CONNECT:
            return "reset all;" if in_transaction else f"{CONNECT}\n{self._as_role}"
        rows = "" if statement.rows is None else f"\n{statement.rows}\\."
        if not statement.sql:
            return statement.command + rows
        if self._keep_roles and (about_roles := rules.adapt_role_statement(statement)):
            return about_roles
        sql = rules.in_one_transaction(statement) if in_transaction else None
        if sql is None:
            sql = rules.adapt_statement(statement, self._role)
        if not sql:
            return ""
        # Unlike a semicolon, \g also sends a statement that lacks a closing parenthesis
        ending = statement.command or "\\g"
        text = ignore_errors_of([sql]) if statement.may_fail else f"{sql}\n{ending}{rows}"
        return f"reset session authorization;\n{text}\n{self._as_role}" if rules.needs_superuser(statement) else text
