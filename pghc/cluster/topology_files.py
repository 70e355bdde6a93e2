"""Reads topology files, checks every entry, and names the one that is wrong. The default is ``pghc/topology.toml``."""

import math
import tomllib
from collections.abc import Callable, Mapping
from importlib.resources import files
from itertools import permutations
from typing import Any

from pghc.errors import BadInput
from pghc.host.input_files import CHECK_THE_FILE, MOST_CHARACTERS, parse_toml, read_text
from pghc.topology import MAX_REGIONS, MAX_REPLICAS, MIN_REGIONS, REGION_NAME, Pair, Region, Topology

Bad = Callable[[str], BadInput]


def load(path: str | None = None) -> Topology:
    """The topology in a TOML file, by default the lab's own. Raises `BadInput`."""
    if path is None:
        return parse(tomllib.loads(files("pghc").joinpath("topology.toml").read_text()), "topology.toml")
    return parse(parse_toml(read_text(path, MOST_CHARACTERS, CHECK_THE_FILE), path, _EXAMPLE), path)


_EXAMPLE = "See pghc/topology.toml for an example."


def parse(data: Mapping[str, Any], source: str = "topology") -> Topology:
    """Checks the tables of a topology file. Raises `BadInput`, which names ``source`` and the wrong entry."""

    def bad(what: str) -> BadInput:
        return BadInput(f"{source}: {what}", _EXAMPLE)

    if unknown := set(data) - {"regions", "delays_ms"}:
        raise bad(f"unknown entry {', '.join(sorted(unknown))}; use regions and delays_ms")
    tables = data.get("regions")
    if not isinstance(tables, list) or not all(isinstance(table, dict) for table in tables):
        raise bad("regions must be a list of tables, [[regions]]")
    regions = tuple(_parse_region(number, table, bad) for number, table in enumerate(tables, 1))
    if not MIN_REGIONS <= len(regions) <= MAX_REGIONS:
        raise bad(f"there must be {MIN_REGIONS} to {MAX_REGIONS} regions, not {len(regions)}")
    names = [region.name for region in regions]
    if twice := {name for name in names if names.count(name) > 1}:
        raise bad(f"region {', '.join(sorted(twice))} is listed twice")
    delays = data.get("delays_ms", {})
    if not isinstance(delays, dict):
        raise bad('delays_ms must be a table of "a b" = milliseconds')
    return Topology(regions, _parse_delays(delays, names, bad))


def _parse_region(number: int, table: Mapping[str, Any], bad: Bad) -> Region:
    known = "name", "city", "latitude", "longitude", "replicas"
    name = table.get("name")
    if unknown := set(table) - set(known):
        raise bad(f"region {name or number}: unknown entry {', '.join(sorted(unknown))}; use {', '.join(known)}")
    if missing := [key for key in ("name", "latitude", "longitude") if key not in table]:
        raise bad(f"region {name or number}: {', '.join(missing)} is missing")
    if not isinstance(name, str) or not REGION_NAME.fullmatch(name):
        raise bad(f"region name {name!r} must be 1 to 20 lower-case letters, digits or hyphens, a letter first")
    for key, limit in (("latitude", 90), ("longitude", 180)):
        if not _is_number(table[key]) or abs(table[key]) > limit:
            raise bad(f"region {name}: {key} must be a number from -{limit} to {limit}, not {table[key]!r}")
    city, replicas = table.get("city", name), table.get("replicas", 2)
    if not isinstance(city, str):
        raise bad(f"region {name}: city must be a string, not {city!r}")
    if not _is_number(replicas) or replicas != int(replicas) or not 0 <= replicas <= MAX_REPLICAS:
        raise bad(f"region {name}: replicas must be a whole number from 0 to {MAX_REPLICAS}, not {replicas!r}")
    return Region(name, city, float(table["latitude"]), float(table["longitude"]), int(replicas))


def _parse_delays(table: Mapping[str, Any], names: list[str], bad: Bad) -> dict[Pair, float]:
    both_ways: dict[Pair, float] = {}
    one_way: dict[Pair, float] = {}
    for key, delay in table.items():
        ends = key.replace("->", " ").split()
        if len(ends) != 2 or ends[0] == ends[1] or not set(ends) <= set(names):
            raise bad(f'delay "{key}" must name two different listed regions, as "a b" or "a -> b"')
        if not _is_number(delay) or not 0 <= delay <= 10_000:
            raise bad(f'delay "{key}" must be a number of milliseconds from 0 to 10000, not {delay!r}')
        target = one_way if "->" in key else both_ways
        directions = 1 if "->" in key else 2
        for pair in list(permutations(ends))[:directions]:
            if pair in target:
                raise bad(f"the delay from {pair[0]} to {pair[1]} is given twice")
            target[pair[0], pair[1]] = float(delay)
    delays = both_ways | one_way
    for a, b in permutations(names, 2):
        if (a, b) not in delays:
            raise bad(f"the delay from {a} to {b} is missing")
    return delays


def _is_number(value: object) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool) and math.isfinite(value)
