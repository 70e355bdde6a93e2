"""A judged history as a pandas table, and as a networkx graph of its dependencies, with Adya's names for the edges."""

from __future__ import annotations  # networkx's graphs are generic only in its stubs

import math
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, islice, pairwise

import networkx as nx
import pandas as pd

from pghc.errors import BadInput
from pghc.lab.consistency.operations import Operation
from pghc.lab.consistency.orders import before_finals, process_order, real_time
from pghc.lab.consistency.registers import INITIAL, Register
from pghc.lab.consistency.verdict import Promises

MOST_EDGES = 1_000_000

Dependency = tuple[int, int, str]


def table(kept: Promises) -> pd.DataFrame:
    """See `pghc.Kept.table`."""
    failures = {each.operation: each for each in kept.failures}
    judged = set(kept.operations)
    operations = [*kept.operations, *(each for each in failures if each not in judged)]
    wrong = set(kept.why_no_more.operations if kept.why_no_more else ())
    start = min(each.invoked for each in operations)
    rows = []
    for each in operations:
        failure = failures.get(each)
        outcome = "unknown" if each.answered is None else "committed"
        rows.append(
            {
                "process": each.process,
                "op": each.op,
                "returned" if each.op == "read" else "written": each.values if each.op == "read" else each.values[0],
                "invoked_ms": (each.invoked - start) / 1e6,
                "answered_ms": math.nan if each.answered is None else (each.answered - start) / 1e6,
                "outcome": failure.outcome if failure else outcome,
                "error": failure.error if failure else "",
                "violates": each in wrong,
                "lost": each in kept.lost_writes,
            }
        )
    types = {"invoked_ms": float, "answered_ms": float, "outcome": str, "error": str, "violates": bool, "lost": bool}
    return pd.DataFrame(rows, columns=["process", "op", "written", "returned", *types], dtype=object).astype(types)


def graph(kept: Promises, *, with_real_time: bool) -> nx.MultiDiGraph[int]:
    """See `pghc.Kept.graph`."""
    operations, everything = kept.operations, range(len(kept.operations))
    edges = chain(
        ((*edge, "process") for edge in process_order(operations, everything)),
        ((*edge, "final") for edge in before_finals(operations, everything)),
        ((*edge, "real time") for edge in (real_time(operations, everything) if with_real_time else ())),
        _of_register(kept) if kept.kind == "register" else _of_collection(kept),
    )
    result: nx.MultiDiGraph[int] = nx.MultiDiGraph()
    result.add_nodes_from((n, {"label": str(each), "operation": each}) for n, each in enumerate(operations))
    for source, target, why in limited(edges):
        result.add_edge(source, target, why)
    return result


def limited[E](edges: Iterable[E]) -> list[E]:
    """The edges of a graph. Raises `BadInput` if they are too many."""
    found = list(islice(edges, MOST_EDGES + 1))
    if len(found) > MOST_EDGES:
        raise BadInput(f"the graph has more than {MOST_EDGES:,} edges", "Record a shorter history, or fewer processes.")
    return found


def _of_collection(kept: Promises) -> Iterator[Dependency]:
    """For each process, a write leads to its first read that shows it, and follows the last one that lacks it."""
    operations = kept.operations
    writes = {each.values[0]: n for n, each in enumerate(operations) if each.op != "read"}
    for reads in _reads_by_process(operations):
        unseen, always_seen = set(writes), set(writes)
        for n in reads:
            yield from ((write, n, "wr") for write in sorted(map(writes.__getitem__, unseen & {*operations[n].values})))
            unseen.difference_update(operations[n].values)
        for n in reversed(reads):
            lacking = always_seen.difference(operations[n].values)
            yield from ((n, write, "rw") for write in sorted(map(writes.__getitem__, lacking)))
            always_seen -= lacking
    if kept.kind == "list":
        for one, other in dict.fromkeys(chain.from_iterable(pairwise(each.values) for each in operations)):
            if one in writes and other in writes:
                yield writes[one], writes[other], "ww"


def _of_register(kept: Promises) -> Iterator[Dependency]:
    """If a process meets one value after another, then the second write has replaced the first."""
    operations = kept.operations
    register = Register(operations, kept.initial)
    source = {n: register.sources(n)[0] for n in range(len(operations)) if len(register.sources(n)) == 1}
    reads = defaultdict(list)
    for n, write in source.items():
        if n != write:
            reads[write].append(n)
    last_of_initial = {operations[n].process: n for n in reads.pop(INITIAL, [])}
    yield from ((write, n, "wr") for write, own in reads.items() for n in own)
    yield from ((read, n, "rw") for read in last_of_initial.values() for n in source if n == source[n])
    for old, new in dict.fromkeys((source[one], source[other]) for one, other in process_order(operations, source)):
        if old != new and INITIAL not in (old, new):
            yield old, new, "ww"
            yield from ((n, new, "rw") for n in reads.get(old, []))


def _reads_by_process(operations: Sequence[Operation]) -> list[list[int]]:
    reads = defaultdict(list)
    for n, each in enumerate(operations):
        if each.op == "read":
            reads[each.process].append(n)
    return list(reads.values())
