"""The environment variables and the time zone of the user's code."""

import os
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

import psycopg

#: A time without a zone then means the same on every machine.
IN_UTC = {"TZ": "UTC"}
#: The variables of libpq, of Postgres' programs, and of other drivers.
_OF_POSTGRES = {option.envvar.decode() for option in psycopg.pq.Conninfo.get_defaults() if option.envvar} | {
    "PGCLUSTER",
    "PGDATA",
    "PGDATESTYLE",
    "PGGEQO",
    "PGLOCALEDIR",
    "PGREQUIRESSL",
    "PGSERVICEFILE",
    "PGSYSCONFDIR",
    "PGTZ",
    "PGSSL",
    "PGUSERNAME",
}


def users_variables() -> dict[str, str]:
    """The user's environment, without Postgres' own variables."""
    variables = {}
    for name, value in os.environ.items():
        if name not in _OF_POSTGRES:
            variables[name] = value
    if any(name.lower() in ("http_proxy", "all_proxy") for name in variables):
        direct = variables.get("no_proxy") or variables.get("NO_PROXY")
        if direct != "*":
            variables["no_proxy"] = variables["NO_PROXY"] = ",".join(filter(None, [direct, "localhost,127.0.0.1,::1"]))
    return variables | IN_UTC


@contextmanager
def in_our_process(variables: Mapping[str, str]) -> Iterator[None]:
    """Give this process the variables, because functions read them here. Afterwards it has its own again."""
    changed = {name for name in {*os.environ, *variables} if os.environ.get(name) != variables.get(name)}
    before = dict(os.environ)
    _set(changed, variables)
    try:
        yield
    finally:
        _set(changed, before)


def _set(names: set[str], values: Mapping[str, str]) -> None:
    """Set the named environment variables, unset those that ``values`` lacks, and reload the time zone."""
    for name in names:
        if name in values:
            os.environ[name] = values[name]
        else:
            os.environ.pop(name, None)
    time.tzset()
