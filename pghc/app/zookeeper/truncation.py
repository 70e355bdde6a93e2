"""Keeping the log small: the regions' reports, the deletion of old segments, and the log's size in ZooKeeper.

::

    /pghc/applied/us-east       12      this region no longer needs the log up to here

`Log` calls these functions, and translates kazoo's errors. `pghc.app.writers.housekeeping` decides when.
"""

import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from itertools import pairwise

from kazoo import exceptions as zk

from pghc.app.arguments import remaining
from pghc.app.direct_connections import ask_four_letter_word
from pghc.app.entries import LOG, Segment, node_data
from pghc.app.zookeeper.client import Client
from pghc.topology import Address

APPLIED = "/pghc/applied"

#: Bytes in a ZooKeeper server above which the log takes no more entries. The servers' heap fits it
#: (`pghc.cluster.settings`): a server keeps all entries, and the latest ones twice, for followers that lag.
LOG_BYTES = 24_000_000

DELETED_TOGETHER_ENTRIES = 500


def reported(data: bytes | None) -> int:
    """The position in a region's report. 0 if it cannot be read, which keeps the whole log."""
    return int(data) if data and data.isdigit() and len(data) < 20 else 0


def reports(client: Client, regions: Iterable[str], deadline: float) -> dict[str, int]:
    """The reported position of each region, 0 for none."""
    positions = dict.fromkeys(regions, 0)
    for region in positions:
        with suppress(zk.NoNodeError):
            data, _ = client.get_async(f"{APPLIED}/{region}").get(timeout=remaining(deadline))
            positions[region] = reported(data)
    return positions


def truncate(client: Client, segments: Sequence[Segment], below: int, deadline: float) -> int:
    """Delete the ended ``segments`` that have no position above ``below``. Returns how many."""
    deleted = 0
    for segment, following in pairwise(segments):
        if following.base > below:
            break
        try:
            names = client.get_children_async(segment.path).get(timeout=remaining(deadline))
        except zk.NoNodeError:
            continue  # another region has deleted it
        paths = [f"{segment.path}/{name}" for name in names]
        for start in range(0, len(paths), DELETED_TOGETHER_ENTRIES):
            _delete_entries(client, paths[start : start + DELETED_TOGETHER_ENTRIES], deadline)
        last = client.transaction()
        last.set_data(LOG, node_data(first=following.number))
        last.delete(segment.path)
        if isinstance(last.commit_async().get(timeout=remaining(deadline))[-1], Exception):
            break  # another region is deleting it
        deleted += 1
    return deleted


def _delete_entries(client: Client, paths: Sequence[str], deadline: float) -> None:
    transaction = client.transaction()
    for path in paths:
        transaction.delete(path)
    results = transaction.commit_async().get(timeout=remaining(deadline))
    if any(isinstance(result, zk.NotEmptyError) for result in results):  # another program has added children
        for path in paths:
            _delete_tree(client, path, deadline)


def _delete_tree(client: Client, path: str, deadline: float) -> None:
    with suppress(zk.NoNodeError):
        for name in client.get_children_async(path).get(timeout=remaining(deadline)):
            _delete_tree(client, f"{path}/{name}", deadline)
        client.delete_async(path).get(timeout=remaining(deadline))


def server_bytes(server: Address, timeout: float) -> int | None:
    """About how many bytes this ZooKeeper server holds; None if it does not answer."""
    try:
        found = re.search(r"zk_approximate_data_size\t(\d+)", ask_four_letter_word(server, "mntr", timeout))
    except OSError:
        return None
    return int(found[1]) if found else None
