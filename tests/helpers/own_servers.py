"""Three primaries and a ZooKeeper that docs/core/index.md alone has set up."""

import os
import re
import shutil
import socket
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace

from pghc.host.programs.servers import find_tools
from tests.helpers import ROOT
from tests.helpers.clusters import free_ports
from tests.helpers.waiting import until

US, EU, AP = "us-east", "eu-west", "ap-south"
PAGE = (ROOT / "docs/core/index.md").read_text()


#: The tests log in and restart subscriptions hundreds of times.
QUICKER = """for port in {ports}; do psql -q -p $port <<END
    set scram_iterations = 1;
    alter role postgres password '$PGPASSWORD';
    alter system set wal_retrieve_retry_interval = '500ms';
    alter system set wal_writer_delay = '20ms';
    select pg_reload_conf();
END
done
"""


def in_memory():
    """A folder in which fsync costs nothing, or None. The page's servers flush thousands of files."""
    folder = "/dev/shm"  # noqa: S108 (tempfile makes a private folder in it)
    return folder if os.access(folder, os.W_OK) and shutil.disk_usage(folder).free > 4 * 2**30 else None


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", int(port))) == 0


def set_up_as_the_page_says(stack):
    ports = dict(zip(("5501", "5502", "5503", "2181"), map(str, free_ports(4)), strict=True))
    page = re.sub("|".join(ports), lambda found: ports[found[0]], PAGE)
    blocks = dict(re.findall(r"^```(\w+)\n(.*?)^```", page, re.DOTALL | re.MULTILINE))  # the last of each language
    tools = find_tools(print)
    project = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=in_memory())))
    for name in ("pghc_core", "order"):  # as pip installs it, and as a copy under another name
        shutil.copytree(ROOT / "pghc/core", project / name, ignore=shutil.ignore_patterns("__pycache__"))
    (project / "zoo.cfg").write_text(blocks["ini"])
    user = {}
    if tools.uid is not None:  # Postgres refuses root
        os.chown(project, tools.uid, tools.uid)
        user = {"user": tools.uid, "group": tools.uid, "extra_groups": []}
    path = os.pathsep.join([str(tools.postgres), os.defpath, os.environ["PATH"]])
    options = {"cwd": project, "env": {"PATH": path, "LC_ALL": "C"}, "text": True, **user}

    java = [tools.java, "-Xmx128m", "-cp", os.pathsep.join(map(str, tools.classpath))]
    server = [*java, "org.apache.zookeeper.server.ZooKeeperServerMain", "zoo.cfg"]
    stack.callback(stack.enter_context(subprocess.Popen(server, **options)).kill)
    stop = 'for data in data-*; do pg_ctl stop --mode immediate --pgdata "$data"; done'
    stack.callback(subprocess.run, ["bash", "-c", stop], **options, timeout=120, check=False)
    quicker = QUICKER.format(ports=" ".join(ports[each] for each in ("5501", "5502", "5503")))
    script = blocks["sh"] + quicker + 'echo "$PGHOST $PGUSER $PGPASSWORD"'
    done = subprocess.run(["bash", "-ec", script], **options, capture_output=True, timeout=200, check=False)
    assert done.returncode == 0, done.stdout + done.stderr + "".join(log.read_text() for log in project.glob("*.log"))
    assert "ERROR" not in done.stderr
    until("ZooKeeper listens", lambda: listens(ports["2181"]), 60)

    login = dict(zip(("PGHOST", "PGUSER", "PGPASSWORD"), done.stdout.split()[-3:], strict=True))

    def shell(script):
        """Run commands as the page's reader does, in the servers' folder."""
        as_reader = options | {"env": options["env"] | login}
        ended = subprocess.run(["bash", "-ec", script], **as_reader, capture_output=True, timeout=200, check=False)
        assert ended.returncode == 0, ended.stdout + ended.stderr

    return SimpleNamespace(project=project, login=login, blocks=blocks, ports=ports, shell=shell, tools=tools)


def everywhere(operator, query):
    """The rows, which must be the same on all primaries once an ordered transaction of each has arrived."""
    for node_id in (US, EU, AP):
        operator.run(node_id, "select")
    rows = [operator.run(node_id, query) for node_id in (US, EU, AP)]
    assert rows == [rows[0]] * 3
    return rows[0]


@contextmanager
def left_out(db, table):
    """The publication `everything` has an EXCEPT of this table. Before Postgres 19, only its catalog says so."""
    if db.info.server_version >= 190_000:
        db.execute(t"alter publication everything set all tables except (table {table:i})")
        undo = t"alter publication everything set all tables"
    else:
        [(row,)] = db.execute(
            t"""insert into pg_publication_rel (oid, prpubid, prrelid)
                select pg_nextoid('pg_publication_rel', 'oid', 'pg_publication_rel_oid_index'), oid, {table}::regclass
                from pg_publication where pubname = 'everything' returning oid"""
        )
        undo = t"delete from pg_publication_rel where oid = {row}"
    try:
        yield
    finally:
        db.execute(undo)


def is_unchanged(operator):
    left = """select from pg_attribute where attname = 'added'
              union all select from pg_replication_origin where roname !~ '^pg_'"""
    return not any(db.execute(left).rowcount for db in operator.primaries.values())
