"""Any SQL transaction, in one order on all Postgres primaries that replicate to each other.

::

    install(connection)                    # once on each primary: the table "chain" and its trigger
    approve_setup(primaries)               # once they replicate: records what a writer may rely on
    writer = Writer(Sequencer(zookeeper, "/shop/order"), "eu-west", connect)

    with writer.transaction() as db:       # takes a number, and waits for every transaction before it
        db.execute("update account set balance = balance - 10 where id = 1")

    print(verify(connection, last=10))     # recomputes the hashes of the last ten entries

``zookeeper`` is a started kazoo client. ``connect(node_id)`` opens a new psycopg connection to the primary of that
name. Each transaction adds one entry to the table ``chain``, and four rules keep the entries in order:

1. **Number.** ZooKeeper gives each transaction the next number, and records which primary owns it.
   ``writer.py``, ``_take``: ``number = self.sequencer.take(...)``
2. **Wait, then write.** Transaction n begins when entry n - 1 is on its primary. Entry n is its first row, so the entry
   and the changes commit and replicate together.
   ``writer.py``, ``_wait``: ``while (last := last_entry(guard.db)).zk_id < number - 1``
   ``writer.py``, ``_write``: ``if not insert(guard.db, entry)``
3. **Deliver in order.** On the other primaries, a trigger holds entry n until n - 1 has arrived.
   ``schema.sql``, ``chain_in_order``: ``while new.zk_id > 1 and not exists (...)``
4. **A number is never left empty.** If a transaction fails or its writer dies, its entry is inserted alone, at the
   primary that owns the number.
   ``writer.py``, ``_write``: ``insert(guard.db, entry)  # rule 4``
   ``writer.py``, ``_fill``: ``insert(owners_primary, entry, ...)``

Every primary must subscribe to every other one, with ``origin = none``. Postgres replicates neither sequences nor DDL,
so the writer compares each block with its primary's record, and refuses what might not reach every region.
``check_setup(primaries)`` names what is wrong with your servers, and ``change_schema(primaries, ddl)`` runs a migration
on all of them. ``operations.py`` has the operator's other procedures, such as ``trim_chain``.

Read ``chain.py``, ``sequencer.py``, ``writer.py``, ``schema.sql`` and ``verifier.py``, in this order. ``errors.py`` has
the errors, and ``connections.py`` the two queries ``last_entry`` and ``insert``. You can skip the rest of that file,
and the three folders: ``guards/`` defends the writer against mistakes, ``setup/`` has the operator's tools, and
``support/`` has their small helpers.

Then read ``batch_writer.py``. Its `BatchWriter` keeps the same rules, and commits many more transactions per second if
many threads share it.

This folder needs only kazoo and psycopg (3.3 or later). ``pip install`` of the folder makes it ``pghc_core``. You can
also copy it into your project under any name.
"""

from .batch_writer import BatchWriter
from .chain import Row, link
from .connections import install
from .errors import MaybeCommitted, NotCommitted, OrderError, SetupError
from .operations import forget_numbers, only_here, restore_zookeeper, trim_chain, waits_for
from .sequencer import Sequencer
from .setup.approve import approve_setup
from .setup.change import change_schema
from .setup.check import check_setup
from .setup.report import Problem, Report
from .support.poolers import SessionPooled
from .verifier import Verdict, verify
from .writer import Writer

__all__ = [
    "BatchWriter",
    "MaybeCommitted",
    "NotCommitted",
    "OrderError",
    "Problem",
    "Report",
    "Row",
    "Sequencer",
    "SessionPooled",
    "SetupError",
    "Verdict",
    "Writer",
    "approve_setup",
    "change_schema",
    "check_setup",
    "forget_numbers",
    "install",
    "link",
    "only_here",
    "restore_zookeeper",
    "trim_chain",
    "verify",
    "waits_for",
]
