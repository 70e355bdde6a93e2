"""An ordinary server gets in, a first look claims no verdict, and another database is named."""

import os
import pty
import shutil
import subprocess
import sys

import psycopg
import pytest

from pghc.errors import BadInput
from pghc.explore import explore

COMMAND = [sys.executable, "-m", "pghc", "explore", "--timeout=60"]
SCHEMA = "create table note (id uuid primary key default gen_random_uuid()); create table line (n int);"
#: It ends with its input, needs its own variable, and refuses its first two requests.
SERVER = """
import http.server, os, sys, threading, psycopg
threading.Thread(target=lambda: (sys.stdin.read(), os._exit(0)), daemon=True).start()
codes = [503, 503]
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        code = codes.pop() if codes else int(self.path[1:])
        if code == 201:
            psycopg.connect(autocommit=True).execute(f"insert into {os.environ['PGRST_TABLE']} default values")
        self.send_response(code)
        self.end_headers()
http.server.HTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
"""
SETTINGS = f"""```toml
serve = "true; {sys.executable} server.py"
ready = "curl -sf localhost:$PORT/200"
[operations]
add = "curl -s localhost:$PORT/201"
refused = "curl -s localhost:$PORT/200 --next localhost:$PORT/403"
other = "no-such-program"
```
"""
ELSEWHERE = {"DIRECT_URL": "postgresql://ann:secret@127.0.0.1:1/mine"}


def run(folder, *arguments, **variables):
    return subprocess.run(
        [*COMMAND, *arguments], cwd=folder, env=os.environ | variables, capture_output=True, text=True
    )


@pytest.mark.skipif(not shutil.which("curl"), reason="curl is not installed")
def test_once_shows_what_the_chosen_operations_of_an_ordinary_server_do(tmp_path):
    for name, text in {"server.py": SERVER, "a.sql": SCHEMA, "a.toml": SETTINGS}.items():
        (tmp_path / name).write_text(text)
    done = run(tmp_path, "a.sql", "a.toml", "--once", "--only=add", "--only=refused", PGRST_TABLE="note", **ELSEWHERE)
    assert done.returncode == 0, done.stderr
    add, refused, keyless, last = done.stdout.split("\n\n")
    assert add.endswith("writes: note")
    assert "HTTP status 403" in refused
    assert keyless.startswith("Tables without a key: line.")
    assert "no verdict" in last
    assert "DIRECT_URL" in done.stderr
    assert "secret" not in done.stderr


def test_a_terminal_is_asked_before_any_command_runs(tmp_path):
    (tmp_path / "a.toml").write_text('migrate = "touch ran"\noperations.a = "true"')
    ours, theirs = pty.openpty()
    os.write(ours, b"\n")
    done = subprocess.run(
        [*COMMAND, tmp_path / "a.toml"], env=os.environ | ELSEWHERE, stdin=theirs, stderr=theirs, timeout=120
    )
    assert b"DIRECT_URL" in os.read(ours, 4096)
    os.close(ours)
    os.close(theirs)
    assert done.returncode == 2
    assert not (tmp_path / "ran").exists()


@pytest.mark.exhaustive("a further variant of explore")
def test_other_databases_are_named_and_no_page_has_the_password(monkeypatch, caplog):
    monkeypatch.setenv("READ_DATABASE_URL", ELSEWHERE["DIRECT_URL"])
    passwords = []

    def migrate():
        passwords.append(os.environ["PGPASSWORD"])
        for name, statement in [
            ("app", "create database mail"),
            ("app", "create table t (key text unique)"),
            ("mail", SCHEMA),
        ]:
            with psycopg.connect(dbname=name, autocommit=True) as db:
                db.execute(statement)

    def add():
        with psycopg.connect() as db, psycopg.connect(dbname="mail") as mail:
            db.execute("insert into t values (%s)", passwords)
            mail.execute("insert into note default values")

    result = explore(migrate=migrate, operations={"add": add}, repeats=0, timeout=60)
    assert result.json()["warning_names"] == ["second database: mail"]
    assert "READ_DATABASE_URL" in result.plan.assumptions[-1].subjects
    assert "READ_DATABASE_URL" in caplog.text
    assert "PASSWORD" in result.html()
    assert passwords[0] not in result.html()


@pytest.mark.exhaustive("it starts Postgres for a rare set-up")
def test_asyncpg_gets_the_line_that_it_needs():
    migrate = """echo "connect() got an unexpected keyword argument 'sslmode'"; exit 1"""
    with pytest.raises(BadInput, match=r"asyncpg.*query=\{\}"):
        explore(migrate=migrate, operations={"a": "true"}, timeout=60)


def test_the_page_overwrites_no_other_file(tmp_path):
    (tmp_path / "a.sql").write_text(SCHEMA)
    assert run(tmp_path, "--html", "a.sql").returncode == 2
    assert (tmp_path / "a.sql").read_text() == SCHEMA
