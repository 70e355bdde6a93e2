"""The emulation of pglogical, pgactive and Spock: what it loses, what it calls unknown, and that real pglogical agrees.

All tests share one scratch server, which has the cases of benchmarks/products/rules.sql.
"""

from contextlib import contextmanager
from pathlib import Path
from typing import get_args, get_type_hints

import pytest

from benchmarks.products import cases, comparison, programs
from pghc.explore.input import sources
from pghc.explore.model.history import Refusal
from pghc.explore.model.products import PRODUCTS, REPLICATIONS, ProductRules
from pghc.explore.model.schedule import in_turn
from pghc.explore.model.schema import FIRST_ROWS
from pghc.explore.postgres import row_sql, template
from pghc.explore.postgres.row_sql import Sql
from pghc.explore.replication import last_writer_wins
from pghc.explore.replication.last_writer_wins import Arriving, ArrivingTransaction, ProductRefused
from pghc.explore.replication.regions import ReplicatedRegions, connected, new_sites
from tests.helpers.waiting import until

SUITE = cases.suite([cases.RULES], range(40))
WHO_WRITES = """
    create table note (id int primary key, is_superuser boolean);
    create function note_the_user() returns trigger language plpgsql as $$ begin
        begin reset role; exception when insufficient_privilege then null; end;
        new.is_superuser := (select rolsuper from pg_roles where rolname = current_user); return new;
    end $$;
    create trigger who before insert on note for each row execute function note_the_user();
    alter table note enable replica trigger who;
"""


@pytest.fixture(scope="module")
def server():
    """The scratch server, its catalog and four databases."""
    with template.started(120, lambda _: None) as scratch:
        scratch.load(sources.read([SUITE.schema, WHO_WRITES, {"nothing": "select"}]).schema)
        catalog = scratch.install()
        with new_sites(scratch, catalog) as databases:
            yield scratch, catalog, databases


@contextmanager
def emulating(server, name, **other_rules):
    scratch, catalog, databases = server
    product = PRODUCTS[name]._replace(rules=PRODUCTS[name].rules._replace(**other_rules))
    with last_writer_wins.linked(scratch, catalog, [site.database for site in databases[1:]], product) as links:
        yield ReplicatedRegions(scratch.server.log, catalog, databases, name, links)


def concurrent(regions, case):
    """A run of the case in which neither transaction sees the other, and the first commits first."""
    play = next(play for play in SUITE.plays if play.name == case and play.schedule.concurrency)
    run = regions.play(FIRST_ROWS, play.transactions, play.schedule, {})
    assert list(run.effects) == [0, 1]
    return run


def losses(run, region):
    found = []
    for step, lost in run.losses.items():
        if step.region == region:
            found += [(loss.kind, loss.write, loss.row.values, loss.rival) for loss in lost]
    return found


@pytest.mark.parametrize(
    ("product", "case", "in_first_home", "in_second_home"),
    [
        ("pglogical", "two updates", [("overwritten", "update", ("1", "1"), 0)], [("older", "update", ("1", "1"), 1)]),
        (
            "pgactive",
            "insert meets a second key",
            [("overwritten", "insert", ("1", "7"), 0)],
            [("older", "insert", ("1", "7"), 1)],
        ),
        (
            "spock",
            "insert meets a second key",
            [("discarded", "insert", ("2", "7"), None)],
            [("discarded", "insert", ("1", "7"), None)],
        ),
        (
            "pglogical",
            "update of a missing row",
            [("missing", "update", ("1", "b"), None)],
            [("overwritten", "delete", ("1", "b"), 1)],
        ),
        ("pgactive", "truncate", [], [("truncate", "truncate", ("1",), None)]),
        ("spock", "foreign key", [], []),
    ],
)
def test_a_run_tells_which_write_is_lost_to_which_transaction(server, product, case, in_first_home, in_second_home):
    with emulating(server, product) as regions:
        run = concurrent(regions, case)
    assert (losses(run, 0), losses(run, 1)) == (in_first_home, in_second_home)
    assert not run.blocked
    assert not run.unmatched


def test_the_manual_gives_the_settings_and_versions_of_the_code():
    page = (Path(__file__).parents[4] / "docs/explore/limits.md").read_text()
    for product in PRODUCTS.values():
        assert all(f"`{setting}`" in page for setting in product.settings)
        assert f"{product.title} {product.version}" in page


def test_nothing_is_lost_in_a_total_order(server):
    with emulating(server, "pglogical") as regions:
        for play in SUITE.plays:
            if play.schedule.is_total and play.name in ("two updates", "one row written twice", "two large values"):
                run = regions.play(FIRST_ROWS, play.transactions, play.schedule, {})
                assert (run.losses, len(set(run.ends))) == ({}, 1)


def test_a_link_that_stops_names_the_key(server):
    with emulating(server, "pgactive") as regions:
        run = concurrent(regions, "update meets a second key")
    assert run.blocked
    assert (run.refusal.reason, run.refusal.key) == ("key", "(u)=(3)")


#: The cases that are unknown for some products, with a word of the reason.
GAPS = {
    "before trigger": ("BEFORE", ["pglogical"]),
    "truncate with a foreign key": ("one table at a time", ["pglogical"]),
    "check on large values": ("check constraint", ["pgactive"]),
    "key with included columns": ("INCLUDE", ["pgactive"]),
    "deferrable exclusion constraint": ("exclusion", ["pglogical", "pgactive"]),
    "generated from a large value": ("does not fit", PRODUCTS),
    "key on a generated column": ("unique key on a generated column", PRODUCTS),
    "replica identity full": ("replica identity", PRODUCTS),
}


@pytest.mark.parametrize("product", PRODUCTS)
def test_a_run_that_the_emulation_may_get_wrong_says_why(server, product):
    with emulating(server, product) as regions:
        for case, (word, products) in GAPS.items():
            reason = concurrent(regions, case).unmatched
            assert word in reason if product in products else not reason, case


def test_a_replica_trigger_does_not_run_as_a_superuser(server):
    transactions = sources.read([{"note": "insert into note values (1)"}]).transactions
    with emulating(server, "spock") as regions:
        run = regions.play(FIRST_ROWS, transactions, in_turn(1)[0], {})
    assert [row.values for row, _ in run.ends[1]] == [("1", "f")]


@pytest.mark.parametrize("replication", REPLICATIONS[:2])
def test_no_slot_subscription_or_worker_outlives_the_regions(server, replication):
    scratch, catalog, databases = server
    with connected(scratch, catalog, databases, replication) as regions:
        concurrent(regions, "two inserts")
    admin = databases[0].database.admin
    assert not admin.execute("select from pg_replication_slots union all select from pg_subscription").rowcount
    workers = "select from pg_stat_activity where backend_type ~ 'apply worker|walsender'"
    until("the workers have exited", lambda: not admin.execute(workers).rowcount, 60)


# Real pglogical


def arrives_reversed(schedule):
    """Whether the third region gets the later commit first. That is half of the orders of a pair."""
    commits = tuple(step.transaction for step in schedule.steps() if schedule.runs(step))
    return schedule.orders[2] != commits


@pytest.fixture(scope="module")
def compared(server):
    try:
        pglogical = programs.of("pglogical")
    except programs.NotOffered as error:
        pytest.skip(f"the emulation is not compared with real pglogical: {error}")
    plays = [play for play in SUITE.plays if play.namespace == "histories" or arrives_reversed(play.schedule)]
    with emulating(server, "pglogical") as regions:
        return list(comparison.compare(regions, pglogical, SUITE._replace(plays=plays)))


def disagrees(server, compared, case, **other_rules):
    """Whether the emulation differs from real pglogical in a run of the case, and does not call that run unknown."""
    with emulating(server, "pglogical", **other_rules) as regions:
        for earlier in compared:
            if earlier.play.name == case:
                ours = regions.play(FIRST_ROWS, earlier.play.transactions, earlier.play.schedule, {})
                if not ours.unmatched and earlier._replace(ours=ours).disagrees:
                    return True
    return False


@pytest.mark.exhaustive("the real product does not change")
@pytest.mark.timeout(900)  # a new machine first downloads the packages
def test_real_pglogical_has_the_same_rows_after_every_step(compared):
    assert [str(one) for one in compared if one.disagrees] == []
    unknown = {one.play.name for one in compared if one.theirs is None}
    assert unknown == {case for case, (_, products) in GAPS.items() if "pglogical" in products}
    real = [one.theirs for one in compared if one.theirs]
    assert any(run.blocked for run in real)
    assert any(not run.blocked and len(set(run.ends)) > 1 for run in real)


#: For each rule of the table, the cases that depend on it.
DECIDING = {
    "insert_searches": ["insert meets a second key", "rivals of different ages"],
    "searches_partial_keys": ["partial key"],
    "update_of_missing_row": ["update of a missing row"],
    "duplicate_in_deferrable_key": ["deferrable key"],
    "failed_transaction": ["update meets a second key"],
    "fires_replica_triggers": ["after triggers"],
    "sends_truncate": ["truncate"],
}


@pytest.mark.exhaustive("the real product does not change")
@pytest.mark.parametrize("rule", ProductRules._fields)
def test_the_comparison_fails_with_any_other_value_of_a_rule(server, compared, rule):
    values = set(get_args(get_type_hints(ProductRules)[rule]) or (True, False))
    for value in values - {getattr(PRODUCTS["pglogical"].rules, rule)}:
        assert any(disagrees(server, compared, case, **{rule: value}) for case in DECIDING[rule]), value


def the_last_arrival_wins(monkeypatch):
    monkeypatch.setattr(last_writer_wins, "Arriving", lambda *fields, seen, newer: Arriving(*fields, seen, ()))


def a_delete_loses_to_a_newer_row(monkeypatch):
    def delete(arrival, target, write):
        for local in arrival._find(target, target.identity, write.old):
            if local.writer not in arrival._arriving.newer:
                row_sql.delete(target, row_sql.at(local.place)).run(arrival._admin)

    monkeypatch.setattr(ArrivingTransaction, "_delete", delete)


def a_delete_of_a_missing_row_fails(monkeypatch):
    usual = ArrivingTransaction._delete

    def delete(arrival, target, write):
        if not arrival._find(target, target.identity, write.old):
            raise ProductRefused(Refusal("missing row", target.table.name, "missing"))
        usual(arrival, target, write)

    monkeypatch.setattr(ArrivingTransaction, "_delete", delete)


def large_values_are_sent(monkeypatch):
    usual = ArrivingTransaction._update

    def update(arrival, target, write):
        usual(arrival, target, write._replace(new=arrival.row(write).cells))

    monkeypatch.setattr(ArrivingTransaction, "_update", update)


def all_replica_triggers_fire(monkeypatch):
    monkeypatch.setattr(row_sql, "disable", lambda *_: Sql("select"))


@pytest.mark.exhaustive("the real product does not change")
@pytest.mark.parametrize(
    ("change", "case"),
    [
        (the_last_arrival_wins, "two updates"),
        (a_delete_loses_to_a_newer_row, "update of a missing row"),
        (a_delete_of_a_missing_row_fails, "delete of a missing row"),
        (large_values_are_sent, "two large values"),
        (all_replica_triggers_fire, "after triggers"),
    ],
)
def test_the_comparison_fails_without_a_rule_that_all_products_share(server, compared, monkeypatch, change, case):
    change(monkeypatch)
    assert disagrees(server, compared, case)
