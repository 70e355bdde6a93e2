"""Judged transactions as a pandas table, and as a networkx graph of their dependencies."""

from __future__ import annotations  # networkx's graphs are generic only in its stubs

import math
from itertools import chain

import networkx as nx
import pandas as pd

from pghc.lab.consistency.exports import limited
from pghc.lab.consistency.operations import Operation
from pghc.lab.consistency.orders import process_order, real_time
from pghc.lab.isolation.evidence import Dependency
from pghc.lab.isolation.facts import Facts
from pghc.lab.isolation.verdict import Levels


def table(verdict: Levels) -> pd.DataFrame:
    """See `pghc.Isolation.table`."""
    wrong = verdict.why_no_more.transactions if verdict.why_no_more else {}
    start = verdict.transactions[0].invoked
    rows = [
        {
            "process": each.process,
            "reads": [(key, value) for op, key, value in each.steps if op == "read"],
            "writes": [(key, value) for op, key, value in each.steps if op != "read"],
            "invoked_ms": (each.invoked - start) / 1e6,
            "answered_ms": math.nan if each.answered is None else (each.answered - start) / 1e6,
            "outcome": each.outcome,
            "error": each.error,
            "violates": n in wrong,
            "lost": n in verdict.losers,
        }
        for n, each in enumerate(verdict.transactions)
    ]
    return pd.DataFrame(rows)


def graph(verdict: Levels, *, with_real_time: bool) -> nx.MultiDiGraph[int]:
    """See `pghc.Isolation.graph`."""
    transactions = verdict.transactions
    facts = Facts(transactions, verdict.initial)
    sure = sorted(facts.sure)
    calls = [Operation(each.process, "read", (), each.invoked, each.answered) for each in transactions]
    edges = chain(
        facts.dependencies.values(),
        (Dependency(*edge, "process") for edge in process_order(transactions, sure)),
        (Dependency(*edge, "real time") for edge in (real_time(calls, sure) if with_real_time else ())),
        verdict.why_no_more.reasons if verdict.why_no_more else (),
    )
    result: nx.MultiDiGraph[int] = nx.MultiDiGraph()
    result.add_nodes_from((n, {"label": str(each), "transaction": each}) for n, each in enumerate(transactions))
    for each in limited(edges):
        if each.why != "real time" or with_real_time:
            result.add_edge(each.earlier, each.later, each.why, item=each.key)
    return result
