"""Keeps the application away from every other database that its environment, its files or its commands name.

An inherited variable is pointed at the scratch server. That is not enough for a file, because its loader may override
the environment, or for a function, whose module may have read the variable already. Only the user knows that.

It reads ``.env``, ``.env.*``, ``*.env``, ``.flaskenv`` and the settings of migration tools and Spring in the commands'
folder, in a folder to which they ``cd``, beside a script that they name, and three levels below each. It also reads
``.env`` and ``.env.*`` in the folders above, and the files that a command or a variable names.
"""

import os
import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import lru_cache
from io import StringIO
from itertools import pairwise
from pathlib import Path
from string import Template
from typing import NamedTuple

from dotenv.parser import parse_stream

from pghc.errors import BadInput
from pghc.explore.executors.environment import users_variables
from pghc.explore.input.config import OTHER_DATABASE, ExploreSettings
from pghc.explore.wording import printable, some
from pghc.host.input_files import MB, read_text
from pghc.host.wording import listed

_MOST_NAMES = 6
_HOW_TO_ACCEPT = 'To accept a [NAME], write `"NAME" = "your reason"` under `[accept]`, or in Python under `accept`.'


class _EnvFile(NamedTuple):
    """A file of variables. ``name``: its path from the commands' folder. ``error``: why it could not be read."""

    name: str
    overrides: bool
    variables: list[_Variable]
    error: str = ""

    @property
    def is_of_a_tool(self) -> bool:
        return bool(SETTINGS_OF_A_TOOL.fullmatch(Path(self.name).name))


def variables_for(address: Address, settings: ExploreSettings) -> dict[str, str]:
    """The variables that lead the application to ``address``. Raises `BadInput` if it could still go elsewhere."""
    ours = {
        "DATABASE_URL": address.url(),
        "PGHOST": address.host,
        "PGPORT": address.port,
        "PGDATABASE": address.database,
        "PGUSER": address.user,
        "PGPASSWORD": address.password,
    }
    if not settings.has_application:
        return ours
    inherited, found = _variables(users_variables()), list(_read_files(settings))
    files = [file for file in found if not file.is_of_a_tool]
    in_files = [variable for file in files for variable in file.variables]
    pointed = _pointed_at(address, [*in_files, *inherited, *_variables(ours)]) | ours
    unpointed = [name for name in _naming_a_database([*inherited, *in_files]) if name not in pointed]
    reasons = [
        *_in_files(files, settings, set(unpointed)),
        *_in_settings_of_tools([file for file in found if file.is_of_a_tool], settings, pointed),
        *_in_variables([name for name in unpointed if name not in settings.other_databases], inherited, files),
        *_in_commands(settings, pointed),
        *_in_this_process(settings, unpointed),
    ]
    if reasons:
        what = "no command has run, because the application could reach a database other than the scratch one"
        raise BadInput(what, "\n".join([*map(printable, reasons), _HOW_TO_ACCEPT]))
    return pointed


@contextmanager
def leaving_none_set() -> Iterator[None]:
    """Unset the addresses that the user's functions set during the block, so that a second run is not refused."""
    before = set(os.environ)
    try:
        yield
    finally:
        for name in set(_naming_a_database(_variables(os.environ))) - before:
            del os.environ[name]


def _in_files(files: list[_EnvFile], settings: ExploreSettings, unpointed: set[str]) -> Iterator[str]:
    """The files whose loader may override our variables."""
    condition = "never prefers it to a variable that is set already"
    if settings.has_functions:
        condition += ", and reads it only once `explore` calls a function"
    for file in files:
        names = [name for name in _naming_a_database(file.variables) if name not in unpointed]
        what = f"{file.name} sets {some(names, _MOST_NAMES)}"
        if names and file.overrides:
            yield f"{what}, and the shell loads it over the environment. Let it load a copy without that."
        elif (names or file.error) and file.name not in settings.other_databases:
            yield (
                f"{file.error or what}. Rename the file to {Path(file.name).name}.off. Or, if the application "
                f"{condition}, accept {_tag(file.name)}."
            )


def _in_settings_of_tools(files: list[_EnvFile], settings: ExploreSettings, pointed: Collection[str]) -> Iterator[str]:
    """The files, such as alembic.ini, that have an address of their own. Only their values count."""
    for file in files:
        has_address = _naming_a_database([_Variable("", value) for _, value in file.variables], pointed)
        if (has_address or file.error) and file.name not in settings.other_databases:
            yield (
                f"{file.error or f'{file.name} has the address of a database'}. Remove it, and let the tool use "
                f"$DATABASE_URL. Or, if your code or your command always overrides it, accept {_tag(file.name)}."
            )


def _in_variables(names: list[str], inherited: list[_Variable], files: list[_EnvFile]) -> Iterator[str]:
    """The variables that cannot be pointed at the scratch server."""
    places = {"the environment": inherited} | {file.name: file.variables for file in files}
    names_in = {place: {variable.name for variable in variables} for place, variables in places.items()}
    for name in names[:_MOST_NAMES]:
        yield (
            f"{name}, in {listed(place for place in places if name in names_in[place])}, cannot be pointed at the "
            "scratch server. That needs a Postgres URL, or a variable for the port beside it, as DB_PORT is for "
            f"DB_HOST. Set that, or remove {name}. Or, if the application ignores it or may change that database, "
            f"accept {_tag(name)}."
        )


def _in_commands(settings: ExploreSettings, pointed: Collection[str]) -> Iterator[str]:
    """The commands that have an address of their own."""
    for key, command in _commands(settings):
        names = [name or "an address" for name in _naming_a_database(_variables_of_command(command), pointed)]
        if _chooses_server(command):
            names.append("a port or a service")
        if names and key not in settings.other_databases:
            yield (
                f"The command `{key}` has {listed(names)} of its own. Use "
                f"$DATABASE_URL, or $PGHOST and $PGPORT. Or, if it may change that database, accept {_tag(key)}."
            )


def _in_this_process(settings: ExploreSettings, unpointed: Collection[str]) -> Iterator[str]:
    """The variables that the modules of the user's functions could read before we had changed them."""
    if settings.has_functions:
        known = {*unpointed, *settings.other_databases}
        if names := [name for name in _naming_a_database(_variables(os.environ)) if name not in known]:
            yield (
                f"Your functions may have read {listed(names)} already. Start Python without that, as after `unset "
                f"{' '.join(names)}`. Or, if they read it only once `explore` calls them, accept "
                f"{listed(map(_tag, names))}."
            )


def _read_files(settings: ExploreSettings) -> Iterator[_EnvFile]:
    folder = settings.folder.resolve()
    found = _env_files(Path.cwd(), [], {}) if settings.has_functions else {}
    found |= _env_files(folder, [command for _, command in _commands(settings)], os.environ)
    for path, overrides in found.items():
        name = os.path.relpath(path, folder)
        try:
            yield _EnvFile(name, overrides, _variables_of_file(path))
        except BadInput as error:
            yield _EnvFile(name, overrides, [], f"{name} may name one, but {error.what}")


def _commands(settings: ExploreSettings) -> list[tuple[str, str]]:
    """The shell commands, each after its key."""
    steps = {"migrate": settings.migrate, "serve": settings.serve, "ready": settings.ready, "seed": settings.seed}
    return [(key, step) for key, step in [*steps.items(), *settings.operations.items()] if isinstance(step, str)]


def _variables(values: Mapping[str, str]) -> list[_Variable]:
    return [_Variable(name, value) for name, value in values.items()]


def _tag(subject: str) -> str:
    return f"[{OTHER_DATABASE}: {subject}]"


# Recognizing the variables that name a database, and rewriting them for the scratch server

_POSTGRES = (
    r"(?:\w+\+)?(?:postgres\w{0,12}|postgis|pgsql|psql|pg|pgx5?|asyncpg|aiopg|psycopg\d?|ecto"
    r"|(?:cockroach|timescale|yugabyte)(?:db)?)"
)
_OTHER_PRODUCTS = r"(?:mysql2?|mariadb|mssql|sqlserver|oracle|sqlite3?|mongodb|prisma)"
_AFTER_PRODUCT = r"(?:\+\w+)?://[\w/\[%$:?@]"
_ANY_URL = re.compile(
    rf"(?i)\b(?:{_POSTGRES}|{_OTHER_PRODUCTS}){_AFTER_PRODUCT}|\b(?:jdbc|r2dbc|dbi):(?!h2:mem)\w+:[\w/]"
)
_IN_MEMORY = re.compile(r"(?i)[\w+:/= ]*:mem(?:ory)?:")
_POSTGRES_URL = re.compile(rf"(?i)(?P<scheme>(?:\w+:)*{_POSTGRES}(?:\+\w+)?):(?://|[a-z]\w*$)")
_OTHER_SERVICE = re.compile(r"(?i)(?:https?|wss?|rediss?|valkeys?|amqps?|memcached?)://")

#: Of a connection string, as libpq, ADO.NET, ODBC and PDO write it.
_KEY = re.compile(r"(?:^(?:\w+:)?|[\s;])(\w+|data source|initial catalog|user id|ssl mode)\s*=")
_DATABASE_KEYS = {"dbname", "database", "initial catalog", "sslmode"}
_SERVER_KEYS = {"host", "hostaddr", "port", "server", "data source", "service"}
#: Under such a name, a connection string need not name its database, because the default is the user's name.
_OF_A_CONNECTION = re.compile(r"(?i)(?:^|_)(?:DSN|CONN(?:INFO|ECTION)?(?:_?STR(?:ING)?)?)$")

#: The last word of a variable's name, for each part of an address.
_PARTS = {
    "url": "URL|URI|DSN|CONN|CONNINFO|CONNECTION(?:_?STRING)?",
    "file": "(?:URL|URI|DSN|HOST)_FILE|SERVICE",
    "host": "HOST(?:NAME|ADDR|S)?|SERVER|ADDR(?:ESS)?|ENDPOINT|SOCKET",
    "port": "PORT",
    "user": "USER(?:_?NAME)?",
    "password": "PASS(?:WORD|WD)?|PWD",
    "database": "(?:DB_?|DATABASE_?)?NAME|DB|DATABASE",
}
_NAME = re.compile(
    r"(?P<prefix>(?:\w*?_)??(?:DB|DATABASES?|DATASOURCE|SQL|RDS|TYPEORM|PG|PG?SQL|PGBOUNCER|POSTGRES(?:QL)?|POSTGIS"
    r"|MYSQL|MARIADB|MSSQL|MONGO(?:DB)?)\d*)(?P<middle>_\w+?(?=_))??(?P<separator>_*)"
    + "(?:{})".format("|".join(f"(?P<{part}>{words})" for part, words in _PARTS.items()))
    + r"(?P<suffix>_?\d+|_(?:DEV|DEVELOPMENT|TEST|STAGING|PROD|PRODUCTION|LOCAL|READ|WRITE|RO|RW|REPLICA|UNPOOLED))?"
)
#: WAREHOUSE_DATABASE is part of an address if WAREHOUSE_HOST is set, too.
_ENDS_WITH_DATABASE = re.compile(r"(?i)(\w*_|)(?:DB|DATABASE)")
_OF_A_CACHE = re.compile("REDIS|VALKEY|MEMCACHE")
_OF_ANOTHER_PRODUCT = re.compile("MYSQL|MARIADB|MSSQL|MONGO")
_POSTGRES_PORT = re.compile(r"(?i)(_PORT=|_(HOST|ADDR|ADDRESS|ENDPOINT|SERVER)=[\w.-]+:)5432$")
_REFERENCE = re.compile(r"\$\{?(\w+)")
_IN_PARTS = {"PGHOST", "PGPORT", "PGDATABASE"}
#: The time for `_NAME` grows with the square of a name's length.
_LONGEST_NAME = 100


class Address(NamedTuple):
    """The scratch database, and the login to it."""

    host: str
    port: str
    database: str
    user: str
    password: str

    def url(self, scheme: str = "postgresql") -> str:
        place = f"{self.host}:{self.port}/{self.database}"
        if scheme.lower().startswith("jdbc:"):
            return f"{scheme}://{place}?user={self.user}&password={self.password}&sslmode=disable"
        query = "" if "+" in scheme or scheme == "asyncpg" else "?sslmode=disable"  # some of those drivers refuse it
        return f"{scheme}://{self.user}:{self.password}@{place}{query}"


class _Variable(NamedTuple):
    """A name with one of its values. A word of a command has no name."""

    name: str
    value: str


class _Role(NamedTuple):
    """What a variable's name says. DB_HOST and DB_PORT are two parts of one ``family``.

    ``is_direct``: there is no word in between, as in DB_NAME, but not in DB_POOL_NAME.
    """

    family: str = ""
    part: str = ""
    is_direct: bool = False


def _naming_a_database(variables: Sequence[_Variable], pointed: Collection[str] = ()) -> list[str]:
    """The names of the variables that may lead to another database.

    A value leads to the scratch server if it is built from ``$DATABASE_URL``, ``$PGPORT``, or one of ``pointed``.
    """
    leading_here = {"DATABASE_URL", "PGPORT"}
    leading_here |= {name for name in pointed if _role_of(name).part in ("", "url", "port")}
    others, settled = [], set()
    for variable in variables:
        role, references = _role_of(variable.name), set(_REFERENCE.findall(variable.value))
        if references & leading_here:
            if role.part == "port":
                settled.add(role.family)
        elif _is_whole_address(variable) or (_is_part_of_address(variable) and not references & _IN_PARTS):
            others.append(variable)
    names = []
    for variable in others:
        role = _role_of(variable.name)
        if _is_whole_address(variable) or role.part == "port" or role.family not in settled:
            names.append(variable.name)
    return list(dict.fromkeys([*names, *_beside_a_host(variables, leading_here)]))


def _pointed_at(address: Address, variables: Sequence[_Variable]) -> dict[str, str]:
    """New values, each in the form of the old one, for all variables that can be made to lead to ``address``.

    A family without a port is left out. With our host and its usual port, it would reach the user's local server.
    """
    with_port = {_role_of(variable.name).family for variable in variables if _gives_port(variable)}
    families = with_port & {_role_of(variable.name).family for variable in variables if _is_part_of_address(variable)}
    values = {}
    for variable in variables:
        role = _role_of(variable.name)
        if _is_whole_address(variable):
            if value := _in_form_of(variable, address):
                values[variable.name] = value
        elif role.family in families and role.part in Address._fields and not _OF_ANOTHER_PRODUCT.search(role.family):
            port = f":{address.port}" if role.part == "host" and _gives_port(variable) else ""
            values[variable.name] = getattr(address, role.part) + port
    return values


def _beside_a_host(variables: Sequence[_Variable], leading_here: set[str]) -> Iterator[str]:
    """The hosts whose name says nothing, but which have a database beside them, and not our port."""
    given = {variable.name.upper(): variable for variable in variables if variable.value.strip()}
    for name in given:
        if (found := _ENDS_WITH_DATABASE.fullmatch(name)) and not _OF_A_CACHE.search(name):
            host, port = given.get(f"{found[1]}HOST"), given.get(f"{found[1]}PORT")
            is_ours = port and not leading_here.isdisjoint(_REFERENCE.findall(port.value))
            if host and not is_ours and not _role_of(host.name).part and not _OTHER_SERVICE.match(host.value):
                yield host.name


@lru_cache(maxsize=2**16)
def _role_of(name: str) -> _Role:
    name = re.sub(r"\W", "_", name.upper())
    if name == "DIRECT_URL":  # of Prisma
        return _Role(name, "url")
    found = _NAME.fullmatch(name) if len(name) <= _LONGEST_NAME and not _OF_A_CACHE.search(name) else None
    if not found:
        return _Role()
    family = "{prefix}{middle}{separator} {suffix}".format(**found.groupdict(""))
    return _Role(family, next(part for part in _PARTS if found[part]), not found["middle"])


def _is_whole_address(variable: _Variable) -> bool:
    """Whether the value has a database's URL or connection string, or the name says so."""
    value = variable.value.strip()
    if _IN_MEMORY.match(value):
        return False
    if _ANY_URL.search(value):
        return True
    if _OTHER_SERVICE.match(value):
        return False
    keys = _keys_of(value)
    if keys & _SERVER_KEYS and (keys & _DATABASE_KEYS or _OF_A_CONNECTION.search(variable.name)):
        return True
    if part := _role_of(variable.name).part:
        return part == "url" and bool(re.search(r"[:=/`]|\$\(", value))
    return bool(_POSTGRES_PORT.search(f"{variable.name}={value}"))


def _is_part_of_address(variable: _Variable) -> bool:
    """Whether it chooses a server or a database. A login alone does not."""
    role = _role_of(variable.name)
    if not variable.value.strip() or _OTHER_SERVICE.match(variable.value) or _IN_MEMORY.match(variable.value):
        return False
    return role.part == "host" or (role.part in ("port", "database", "file") and role.is_direct)


def _gives_port(variable: _Variable) -> bool:
    """Whether it is a port, or a host with its port."""
    part = _role_of(variable.name).part
    return part == "port" or (part == "host" and bool(re.fullmatch(r"[\w.-]+:\d+", variable.value)))


def _keys_of(value: str) -> set[str]:
    """The keys of a connection string. None, if the value begins like something else."""
    return set(_KEY.findall(value.lower())) if _KEY.match(value.lower()) else set()


def _in_form_of(variable: _Variable, address: Address) -> str | None:
    """The address, written as the variable writes its own. None for another product, or within a longer text."""
    value = variable.value.strip()
    host, port, database, user, password = address
    if url := _POSTGRES_URL.match(value):
        return None if url["scheme"].lower().startswith("prisma") else address.url(url["scheme"])
    if _OF_ANOTHER_PRODUCT.search(variable.name.upper()):
        return None
    if value.startswith("encrypted:"):  # by dotenvx
        return address.url()
    if value.startswith("pgsql:"):
        return f"pgsql:host={host};port={port};dbname={database};user={user};password={password}"
    keys = _keys_of(value)
    if not keys or re.match(r"\w+:", value) or keys & {"driver", "data source"}:
        return None
    if ";" in value:
        return f"Host={host};Port={port};Database={database};Username={user};Password={password}"
    return f"host={host} port={port} dbname={database} user={user} password={password} sslmode=disable"


# The variables in files and in commands

#: So many levels below a folder are searched, as far as apps/api/prisma/.env.
DEPTH = 3
_ENV_FILE = re.compile(r"\.env([._-].*)?|.*\.env|\.flaskenv")
#: Tools take an address from these files, whatever ``DATABASE_URL`` says.
SETTINGS_OF_A_TOOL = re.compile(
    r"alembic\.ini|flyway\.(conf|toml)|liquibase\.properties|dbconfig\.yml|atlas\.hcl|application\.(properties|ya?ml)"
)
_NEVER_LOADED = re.compile(r"(^|[._-])(example|sample|template|tpl|dist|off|bak|old|orig|swp)([._-]|$)|~$")
_OF_OTHERS = {"node_modules", "site-packages", "vendor", "venv", "__pycache__"}
_SCRIPTS = {".py", ".js", ".mjs", ".cjs", ".ts", ".rb", ".php", ".sh"}
#: Such as DOTENV_CONFIG_PATH and UV_ENV_FILE.
_NAMES_A_FILE = re.compile(r"(^|_)(DOT)?ENV_?(CONFIG_)?(FILE|PATH)$")
_FILE_OPTION = re.compile(r"--(dot)?env[\w-]*")
_WORD = re.compile(r"""(?:"[^"]*"|'[^']*'|`[^`]*`|\$\([^)]*\)|[^\s;&|()<>])+""")
_ASSIGNMENT = re.compile(r"(?s)([A-Za-z_][\w.]*)=(.*)")
#: Other loaders take lines that python-dotenv does not, such as `NAME: value`.
_LOOSE_ASSIGNMENT = re.compile(r"""\b(\w++)[ \t]*+(?:=|: )[ \t"']*+((?:(?![ \t][A-Z_]+=)[^\n"'])*)""")
_OWN_SERVER = re.compile(
    r"""\b(psql|pg_restore|pgbench|createdb|dropdb)\b[^;&|\n]*(\s-p ?\d|\s--port[ =]\d|[\s"'](port=\d|service=\w))"""
)
#: Of a value, so much is put into the next, or else references to references could grow without end.
_LONGEST_REFERENCE = 100


def _env_files(folder: Path, commands: Iterable[str], environment: Mapping[str, str]) -> dict[Path, bool]:
    """For each file from which a command may load addresses, whether it surely overrides the environment."""
    folders, code = [folder], []
    named = [(value, False) for name, value in environment.items() if _NAMES_A_FILE.search(name)]
    named.append((environment.get("BASH_ENV", ""), True))
    for command in commands:
        for before, word in pairwise(["", *_words(command)]):
            word = os.path.expanduser(Template(word).safe_substitute(environment))  # noqa: PTH111  (that one may raise)
            if before in ("cd", "-C", "--prefix", "--cwd", "--directory", "--chdir"):
                folders += [folder / word, folders[-1] / word]
            elif before in (".", "source") or (before == "cat" and _ENV_FILE.fullmatch(Path(word).name)):
                named.append((word, True))
            elif _ENV_FILE.fullmatch(Path(word).name) or _FILE_OPTION.match(before) or _FILE_OPTION.match(word):
                named.append((word.rpartition("=")[2], False))
            elif (path := Path(word.rpartition("=")[2])).parts[:1] == ("..",) or path.suffix in _SCRIPTS:
                code.append(path)
    # An application in another folder loads the files beside its code
    places = [each / path for each in folders for path in code if os.path.exists(each / path)]  # noqa: PTH110  (as above)
    folders += [place if place.is_dir() else place.parent for place in places]
    folders = list(dict.fromkeys(Path(os.path.realpath(each)) for each in folders if os.path.isdir(each)))  # noqa: PTH112
    found = [(file, False) for each in folders for file in _around(each)]
    found += [(each / name, overrides) for each in folders for name, overrides in named]
    files: dict[Path, bool] = {}
    for file, overrides in found:
        if os.path.exists(file) and not file.is_dir() and not file.is_char_device():  # noqa: PTH110  (as above)
            file = Path(os.path.normpath(file))
            files[file] = overrides or files.get(file, False)
    return files


def _variables_of_file(file: Path) -> list[_Variable]:
    """Every assignment in the file, with the earlier ones put in. Raises `BadInput` if it cannot be read."""
    if not file.is_file():
        raise BadInput(f"{file} is a pipe, which only the application may read")
    variables = []
    earlier: dict[str, str] = {}
    for binding in parse_stream(StringIO(read_text(file, MB, ""))):
        pairs = [(binding.key, binding.value or "")] if binding.key else []
        if binding.error or re.search(r"\s[A-Z_]+=", binding.value or ""):  # the shell takes several in a line
            pairs += _LOOSE_ASSIGNMENT.findall(binding.original.string)
        for name, text in pairs:
            if re.fullmatch(r"[\w.:-]+", name, re.ASCII):
                variables.append(_Variable(name, Template(text).safe_substitute(earlier)))
                earlier[name] = variables[-1].value[:_LONGEST_REFERENCE]
    return variables


def _variables_of_command(command: str) -> list[_Variable]:
    """The assignments in a shell command, and its other words."""
    variables = []
    for word in _words(command):
        assignment = _ASSIGNMENT.fullmatch(word)
        if assignment and assignment[1].isupper():
            variables.append(_Variable(assignment[1], assignment[2]))
        else:
            variables.append(_Variable("", word))
    return variables


def _chooses_server(command: str) -> bool:
    """Whether the command gives one of Postgres' programs a port or a service, which then ignores ``$PGPORT``."""
    return bool(_OWN_SERVER.search(command))


def _words(command: str) -> Iterator[str]:
    """The words without their quotes, and those of a command within it, as after ``sh -c`` or in ``$(...)``."""
    for word in _WORD.findall(command):
        yield re.sub("[\"']", "", word)
        if inner := re.search(r"(?s)^[\"'](.*)[\"']$|\$\((.*)\)", word):
            yield from re.findall(r"""[^\s;&|()<>"']+""", inner[1] or inner[2] or "")


def _around(folder: Path) -> Iterator[Path]:
    """The files in and below the folder, and those in the folders above it, where loaders look, too."""
    for parent, folders, names in os.walk(folder):
        is_deepest = len(Path(parent).parts) - len(folder.parts) >= DEPTH
        folders[:] = [] if is_deepest else sorted(name for name in folders if name[0] != "." and name not in _OF_OTHERS)
        yield from (Path(parent, name) for name in sorted(names) if _is_loaded(name))
    for above in folder.parents:
        yield from (file for file in sorted(above.glob(".env*")) if _is_loaded(file.name))


def _is_loaded(name: str) -> bool:
    return bool(_ENV_FILE.fullmatch(name) or SETTINGS_OF_A_TOOL.fullmatch(name)) and not _NEVER_LOADED.search(name)
