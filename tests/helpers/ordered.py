"""For a database in which pghc.core orders every write."""

import time
from concurrent.futures import ThreadPoolExecutor

from tests.helpers.waiting import until


def end(connection):
    """The number of the last entry."""
    return connection.execute("select coalesce(max(zk_id), 0) from chain").fetchone()[0]


def catch_up(db):
    """Wait until all primaries have the same entries. This opens no connection, so it is cheaper than `db.settle`."""
    until("all regions have all entries", lambda: len({end(db[region]) for region in db.regions}) == 1, 120)


def everywhere(db, query):
    """The rows of ``query`` in each region, once all have caught up."""
    catch_up(db)
    return [db[region].execute(query).fetchall() for region in db.regions]


def one_batch(writer, blocks, before=lambda: None):
    """Run the blocks in this order, each in its own thread, and return their finished futures.

    They line up behind an empty transaction, so they form a batch. ``before`` runs once all are in line.
    """

    def run(block):
        with writer.transaction() as connection:
            return block(connection)

    futures = []
    with ThreadPoolExecutor(len(blocks)) as pool, writer.transaction():
        for block in blocks:
            futures.append(pool.submit(run, block))
            while len(writer._turns._line) <= len(futures) and not futures[-1].done():
                time.sleep(0.001)
        before()
    return futures
