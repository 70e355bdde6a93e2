"""Measures the round trips between regions, and how long a number from ZooKeeper takes."""

import time
from collections.abc import Mapping
from uuid import uuid4

import psycopg

from pghc.app.direct_connections import open_postgres
from pghc.app.zookeeper.client import connect
from pghc.errors import ClusterError
from pghc.host.concurrency import in_parallel_to_end
from pghc.topology import Pair, View


def round_trips(views: Mapping[str, View], times: int = 5) -> dict[Pair, float]:
    """Measure the median milliseconds of a statement from each region to each other region's primary."""

    def trip(pair: Pair) -> float:
        source, target = pair
        view = views[source]
        took = []
        with open_postgres(view.conninfo(view.primary(target))) as connection:
            for _ in range(times):
                start = time.perf_counter()
                connection.execute("select 1")
                took.append(1000 * (time.perf_counter() - start))
        return sorted(took)[times // 2]

    pairs = [(source, target) for source in views for target in views if source != target]
    try:
        return dict(zip(pairs, in_parallel_to_end(trip, pairs), strict=True))
    except psycopg.Error as error:
        raise ClusterError(f"a region cannot reach the primary of another: {error}", "See `pghc status`") from error


def take_numbers(views: Mapping[str, View], each: int = 2) -> list[tuple[int, str, float]]:
    """Clients of all regions take ``each`` numbers at once. Returns (number, region, milliseconds) by number."""
    path = f"/demo-{uuid4()}"

    def take(name: str) -> list[tuple[int, str, float]]:
        client = connect(views[name])
        try:
            client.ensure_path(path)
            taken = []
            for _ in range(each):
                start = time.perf_counter()
                created = client.create(f"{path}/n-", sequence=True)
                taken.append((int(created[-10:]) + 1, name, 1000 * (time.perf_counter() - start)))
            return taken
        finally:
            client.end()

    return sorted(number for taken in in_parallel_to_end(take, views) for number in taken)
