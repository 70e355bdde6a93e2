"""The plays of a comparison: the pairs of each case in every order, and random histories."""

import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import combinations
from pathlib import Path
from typing import NamedTuple

from benchmarks.products import histories
from pghc.explore.input import sources
from pghc.explore.model.schedule import Schedule, anywhere
from pghc.explore.model.transaction import Transaction

RULES = Path(__file__).with_name("rules.sql")


class Play(NamedTuple):
    """``namespace``: the Postgres schema with its tables."""

    name: str
    namespace: str
    transactions: Sequence[Transaction]
    schedule: Schedule


class Suite(NamedTuple):
    """``schema``: the SQL of all cases, so that they can share one server."""

    schema: str
    plays: Sequence[Play]


def suite(files: Sequence[Path], seeds: range) -> Suite:
    """A file is one case in the format of `pghc explore`, or several, each after a line ``-- case: NAME``."""
    schema = _in_namespace("histories", histories.SCHEMA)
    plays: list[Play] = []
    for number, (name, text) in enumerate(_cases(files)):
        namespace = f"case_{number}"
        schema += _in_namespace(namespace, text.partition("-- name:")[0])
        texts = {}
        for transaction in sources.read([text]).transactions:
            texts[transaction.name] = "\n;".join(statement.sql for statement in transaction.statements)
        for pair in combinations(_transactions(namespace, texts), 2):
            for schedule in anywhere(2):
                plays += [Play(name, namespace, pair, timed) for timed in (schedule, *schedule.other_clocks())]
    texts, schedule = histories.RIVALS
    plays.append(Play("rivals of different ages", "histories", _transactions("histories", texts), schedule))
    for seed in seeds:
        texts, schedule = histories.history(seed)
        plays.append(Play(f"seed {seed}", "histories", _transactions("histories", texts), schedule))
    return Suite(schema, plays)


def _cases(files: Sequence[Path]) -> Iterator[tuple[str, str]]:
    for file in files:
        first, *parts = re.split(r"(?m)^-- case: (.*)\n", file.read_text())
        if parts:
            yield from zip(parts[::2], parts[1::2], strict=True)
        else:
            yield file.stem, first


def _in_namespace(namespace: str, schema: str) -> str:
    return f"create schema {namespace}; set search_path = {namespace};\n{schema}\n;reset search_path;\n"


def _transactions(namespace: str, texts: Mapping[str, str]) -> Sequence[Transaction]:
    placed = {name: f"set local search_path = {namespace}; {text}" for name, text in texts.items()}
    return sources.read([placed]).transactions
