"""The benchmark of transactions measures what it says."""

from itertools import product

from benchmarks import counting
from benchmarks.transactions import LENGTHS, ONE_PRIMARY, PROCEDURE, WAYS, _measure
from pghc.lab.database import Database


def test_one_primary_costs_a_remote_client_a_round_trip_per_statement(cluster):
    milliseconds = _measure(cluster, rounds=1)  # it ends with an error if a region lacks a statement's effect
    assert set(milliseconds) == set(product(cluster.topology.names, LENGTHS, WAYS))
    for link in cluster.links():
        if link.target == cluster.topology.central:
            assert milliseconds[link.source, 20, ONE_PRIMARY] >= 22 * 2 * link.delay_ms > 0
            assert milliseconds[link.source, 20, PROCEDURE] >= 2 * link.delay_ms


def test_each_way_counts_under_load_and_loses_no_update(cluster):
    central = cluster.topology.central
    with Database(cluster, counting.SCHEMA) as db, counting.processes(len(db.regions)) as pool:
        for way in WAYS:
            before = counting.total(db[central])
            counting.measure(db, pool, counting.Load(way, 2, contested=True, seconds=0.3, warm_up=0), central)
            assert counting.total(db[central]) >= before + 6
