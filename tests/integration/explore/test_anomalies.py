"""Every experiment of examples/anomalies/README.md gives the results that it states, without order and with it.

`pghc explore` finds each anomaly by itself, and its story ends on the lab's regions as it says.
"""

import re
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import ExitStack
from functools import partial
from types import SimpleNamespace

import pytest

from pghc.explore import exploration, explore
from pghc.explore.exploration import Exploration
from pghc.explore.input import sources
from pghc.explore.model.products import PRODUCTS
from pghc.lab.database import Database
from tests.helpers import ROOT
from tests.helpers.cases import exhaustive_except
from tests.helpers.waiting import until

PAGE = (ROOT / "examples/anomalies/README.md").read_text()
EXPERIMENTS = {
    title: (script, results)
    for title, script, results in re.findall(
        r"^## ([^\n]*)\n\n```sql\n(.*?)```\n\n(.*?)\n\n", PAGE, re.DOTALL | re.MULTILINE
    )
}

#: How the table words each finding.
FINDINGS = {
    "readers see": "reader",
    "regions differ": "differ",
    "all regions break": "unserial",
    "all regions lose": "unserial",
    "replication": "stops",
}

HELD = """select from pg_subscription join pg_database d on d.oid = subdbid
          where datname = current_database() and not subenabled"""


def stated(results, way):
    """The result in each region, and the names of what is reported."""
    *regions, reported = re.search(rf"^\| {way} \|(.*)\|$", results, re.MULTILINE)[1].split("|")
    return [cell.strip(" *") for cell in regions], set(re.findall(r"`(\w+)`", reported))


def table_row(title):
    return re.search(rf"^\| \[{title}\].*? \| (.*) \|$", PAGE, re.MULTILINE)[1].split(" | ")


def finding_of(cell):
    (finding,) = [finding for words, finding in FINDINGS.items() if cell.startswith(words)]
    return finding


def as_input(title):
    """The schema of an experiment, and the statements of its first two regions."""
    schema, _, steps = EXPERIMENTS[title][0].partition("-- hold")
    written = re.findall(r"^(.*;) +-- (us-east|eu-west)$", steps, re.MULTILINE)
    return schema, {region: statement for statement, region in written}


def perform(db, steps, write):
    """Run the steps of a script. Returns what its query finds in each region."""
    with ExitStack() as holding:
        for line in steps.splitlines():
            statement, _, where = (part.strip() for part in line.partition("--"))
            if where.startswith("hold"):
                holding.enter_context(db.hold(*where.split()[1:]))
            elif where == "release":
                holding.close()
            elif where == "everywhere":
                write.finish()
                db.settle(120)
                rows = [db[region].execute(statement).fetchall() for region in db.regions]
            else:
                write(where, statement)
    return [", ".join(str(value) for (value,) in each) or "no row" for each in rows]


class Plain:
    def __init__(self, db):
        self.db = db

    def __call__(self, region, statement):
        self.db[region].execute(statement)
        self.db.settle(120)

    def finish(self):
        pass


class InOrder:
    """A client may have to wait for a held link, so the next one begins as soon as this one has its number."""

    def __init__(self, db, pool):
        self.db = db
        self.pool = pool
        self.clients = []

    def __call__(self, region, statement):
        writer = self.db.writer(region, timeout=120, patience=60)

        def write():
            with writer.transaction() as connection:
                connection.execute(statement)

        def has_number():
            return writer.sequencer.last() == len(self.clients)

        self.clients.append(client := self.pool.submit(write))
        if len(self.clients) > 1 and self.db[region].execute(HELD).fetchall():
            return  # a writer takes no number while its primary lags behind a held link
        until("the client has its number", lambda: client.done() or has_number(), 60)
        assert has_number(), client.exception()

    def finish(self):
        assert not wait(self.clients, timeout=50).not_done, "a waiting writer must be woken before its patience ends"


def test_the_table_lists_every_experiment():
    assert re.findall(r"^\| \[(.*?)\]", PAGE, re.MULTILINE) == list(EXPERIMENTS)
    assert len(EXPERIMENTS) == 9


@pytest.mark.parametrize("title", EXPERIMENTS)
def test_plain_replication_shows_the_anomaly(cluster, title):
    script, results = EXPERIMENTS[title]
    schema, hold, steps = script.partition("-- hold")
    expected, reported = stated(results, "plain")
    with Database(cluster, schema) as db:
        assert perform(db, hold + steps, Plain(db)) == expected
        until(f"Postgres reports {reported}", lambda: reported <= db.conflicts().keys(), 30)
        assert {name for name in db.conflicts() if not name.endswith("origin_differs")} <= reported


@pytest.mark.parametrize("title", EXPERIMENTS)
def test_the_writer_keeps_the_regions_equal(cluster, title):
    script, results = EXPERIMENTS[title]
    schema, hold, steps = script.partition("-- hold")
    expected, reported = stated(results, "in order")
    with Database(cluster, schema) as db, ThreadPoolExecutor() as pool:
        in_order = InOrder(db, pool)
        assert perform(db, hold + steps, in_order) == expected
        assert {type(each.exception()).__name__ for each in in_order.clients if each.exception()} == reported
        assert db.settle(120)
        assert db.differences() == []


IN_EACH_RUN = ["An answer before its question", "A lost update"]


@pytest.mark.parametrize("title", exhaustive_except(EXPERIMENTS, IN_EACH_RUN, "a further variant of explore"))
def test_explore_agrees_with_the_table_and_its_story_can_be_replayed(cluster, title):
    schema, transactions = as_input(title)
    (case,) = explore(schema, transactions, together=True, timeout=120).cases
    plain, _, _, causal, total = table_row(title)
    assert case.plain == finding_of(plain)
    assert (case.causal == "safe", case.total == "safe") == (causal == "yes", total == "yes")

    printed = []
    lab = SimpleNamespace(database=partial(Database, cluster))
    exec(case.story.replay(), {"lab": lab, "SCHEMA": schema, "print": lambda *line: printed.append(line)})  # noqa: S102
    (arrival,), *tables = printed
    run = case.story._example.verdict.run
    assert bool(arrival.stopped) == (case.plain == "stops")
    assert tables
    for region, table, rows in tables:
        number = cluster.topology.names.index(region)
        shown = [step for step in case.story._example.steps if step.region == number and step in run.states]
        state = run.ends[number] if case.plain == "unserial" else run.states[shown[-1]]
        with_text = {tuple(map(str, row)) for row in rows}
        for row in {row for row in run.rows() if row.table.name == table}:
            is_first = any((row, -1) in each for each in run.states.values())
            assert (row.values in with_text) == bool(is_first + dict(state).get(row, 0)), str(case.story)


@pytest.mark.exhaustive("a further variant of explore")
@pytest.mark.parametrize(
    "product",
    [
        pytest.param(name, marks=() if name == "pglogical" else pytest.mark.exhaustive("a further product"))
        for name in PRODUCTS
    ],
)
def test_explore_agrees_with_the_column_of_last_writer_wins(product):
    schemas, plans, stated_findings = [], {}, {}
    for number, title in enumerate(EXPERIMENTS):  # each gets a Postgres schema of its own on one server
        schema, transactions = as_input(title)
        schemas.append(f"create schema s{number}; set search_path = s{number}; {schema}")
        placed = {name: f"set local search_path = s{number}; {sql}" for name, sql in transactions.items()}
        plans[title] = Exploration(sources.read([placed]), together=True)
        plain, _, last_writer_wins, _, _ = table_row(title)
        stated_findings[title] = finding_of(plain if last_writer_wins == "the same" else last_writer_wins)
    found = {}
    schema = sources.read([*schemas, {"nothing": "select"}]).schema
    with exploration.started(schema, 120, lambda _: None, product) as regions:
        for title, plan in plans.items():
            (case,) = plan.run_on(regions, lambda _: None, lambda: None)
            found[title] = case.plain
    assert found == stated_findings
