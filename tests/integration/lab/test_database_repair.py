"""A student changes the lab's database as the superuser. A lesson's first cell repairs it, or names the obstacle."""

from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest

from pghc import Lab
from pghc.app.audit import audit
from pghc.app.postgres.reader import Reader
from pghc.cli.cluster import stop_cluster
from pghc.cluster.app_database import drift
from pghc.cluster.connections import connected
from pghc.cluster.embedded.backend import Embedded
from pghc.errors import ClusterError
from pghc.host.postgres_connections import libpq_options
from tests.helpers.clusters import now
from tests.helpers.waiting import until

RARE = {
    "alter table chain drop column hash": "lacks column 3 of public.chain (hash text not null)",
    "alter table chain alter column hash type varchar(3) using 'x'": "(hash character varying(3) not null)",
    "alter table chain add check (zk_id < 2) not valid": "has a check on public.chain (zk_id)",
    "alter table chain drop constraint chain_pkey": "lacks a primary key on public.chain",
    "create unique index one on chain (node_id)": "has unique index one",
    "alter table chain disable trigger guard": "has disabled trigger guard",
    "create rule nothing as on insert to chain do instead nothing": "has rule nothing",
    "alter table chain enable row level security": "with row security",
    "revoke all on chain from pghc": "lacks the right to select on public.chain",
    "create or replace function pghc.replicated() returns pg_lsn return null::pg_lsn": "own version of function",
    "delete from pghc.cursor": "lacks the row of pghc.cursor",
    "drop schema pghc cascade": "lacks table pghc.request",
    "drop schema public cascade": "lacks table public.chain",
    "drop function pghc.locked_top": "lacks function pghc.locked_top",
    "revoke execute on all functions in schema pghc from public": "revoked the right to execute",
    "drop publication pghc": "lacks publication pghc",
    "alter publication pghc drop table chain": "in publication pghc",
    "alter subscription from_ap_south set (origin = any)": "lacks a working subscription from_ap_south",
}
COMMON = {
    "alter table chain add column remark text": "has column 4 of public.chain (remark text)",
    "drop table chain": "lacks table public.chain",
    "drop subscription from_eu_west": "lacks a working subscription from_eu_west",
}


def works(lab):
    rows = [lab.append(region) for region in lab.regions]
    until("all regions have every entry", lambda: all(len(lab.chain(region)) == 3 for region in lab.regions))
    return [row.zk_id for row in rows] == [1, 2, 3] and lab.verify().valid


@pytest.mark.parametrize(
    ("statement", "named"),
    [*COMMON.items(), *(pytest.param(*each, marks=pytest.mark.exhaustive("a rare change")) for each in RARE.items())],
)
def test_up_names_a_change_and_a_new_chain_undoes_it(cluster, views, statement, named):
    lab = Lab(cluster)
    assert not any(drift.find([*views.values()]))
    lab.append("us-east")
    lab.sql("us-east", statement, admin=True)
    try:
        assert cluster.status().running
        cluster.up()
        rejoined = "subscription" in statement and not any(drift.find([*views.values()]))  # after a fail-over
        assert rejoined or named in " ".join(cluster.news)
    finally:
        lab.begin_chain()
    assert not any(drift.find([*views.values()]))
    assert works(lab)


def test_a_view_of_the_user_is_named_and_not_dropped_and_the_chain_can_be_read_meanwhile(cluster, views):
    lab = Lab(cluster)
    lab.append("us-east")
    lab.sql("us-east", "alter table chain add column remark text; create view mine as select * from chain", admin=True)
    try:
        assert "changed by hand: has column 4" in now(cluster, "us-east-primary").detail
        with pytest.raises(ClusterError, match=r"remark.*view mine depends on table chain; nothing was changed"):
            lab.begin_chain()
        assert str(lab.verify("us-east")).startswith("Valid: 1 entry of the lab's chain, every link holds")
    finally:
        lab.sql("us-east", "drop view mine", admin=True)
        lab.begin_chain()


@pytest.mark.exhaustive("a rare change")
def test_the_first_cell_repairs_a_cluster_that_was_stopped_without_its_tables(lossy):
    for region in lossy.topology.names:
        view = lossy.view(region)
        with connected(view, view.primary()) as connection:
            connection.execute("drop schema pghc cascade; drop table chain")
    stop_cluster(lossy, purge=False)
    lab = Lab.attach(lossy.directory)
    lab.begin_chain()
    assert works(lab)


def test_down_stops_a_cluster_whose_status_fails(tmp_path):
    class Broken(Embedded):
        stopped = False

        def status(self):
            raise TypeError

        def down(self, *, purge=False):
            self.stopped = True

    backend = Broken(tmp_path)
    stop_cluster(backend, purge=False)
    assert backend.stopped


def test_a_verification_that_waits_for_a_new_chain_finds_nothing_missing(cluster, views):
    lab, view = Lab(cluster), views["us-east"]
    lab.append("us-east")
    waiting = "select from pg_locks where not granted and relation = 'chain'::regclass"
    with (
        Reader(view, view.primary(), timeout=60) as reader,
        ThreadPoolExecutor() as pool,
        psycopg.connect(**libpq_options(view.conninfo(view.primary(), admin=True))) as admin,
    ):
        admin.execute("select pghc.begin(position + 1) from pghc.cursor")
        verdict = pool.submit(audit, reader)
        until("the verification waits", lambda: admin.execute(waiting).rowcount)
        admin.commit()
        assert "chain is empty" in str(verdict.result())
    lab.begin_chain()


def test_regions_in_two_different_chains_are_not_called_a_fork(cluster, views):
    lab = Lab(cluster)
    lab.append("us-east")
    lab.settle()
    for name in ("from_us_east", "from_ap_south"):
        lab.sql("eu-west", f"alter subscription {name} disable", admin=True)
    try:
        lab.sql("eu-west", "select pghc.begin(position + 1) from pghc.cursor", admin=True)
        lab.append("eu-west", "naive")
        assert lab.verify().word == "unknown"
    finally:
        lab.begin_chain()
