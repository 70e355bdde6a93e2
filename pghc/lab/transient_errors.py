"""The errors after which the lab calls a reader's function again, because a fault may have caused them."""

import psycopg
from kazoo.exceptions import ConnectionClosedError, KazooException

from pghc.app.zookeeper.client import LOST
from pghc.core import MaybeCommitted, NotCommitted
from pghc.errors import Indefinite, Unavailable
from pghc.lab.notebook.short_errors import is_full

Errors = tuple[type[Exception], ...]

#: A lost message, an expired session, or kazoo's timeout. An exercise on ZooKeeper lets these escape.
OF_ZOOKEEPER: Errors = LOST
#: Also a broken connection to Postgres.
OF_SERVERS: Errors = (*OF_ZOOKEEPER, psycopg.OperationalError)
#: Also the ways in which a writer gives up. An experiment continues after these.
OF_EXPERIMENTS: Errors = (*OF_SERVERS, TimeoutError, NotCommitted, MaybeCommitted, Unavailable, Indefinite)
#: For an exercise that lets every error of the two libraries escape.
OF_LIBRARIES: Errors = (*OF_SERVERS, KazooException, psycopg.Error)


def is_transient(error: BaseException) -> bool:
    """Whether an experiment continues after this error. The call may have taken effect.

    A closed client of kazoo never connects again, and unclosed connections stay open, so those errors are final.
    """
    return isinstance(error, OF_EXPERIMENTS) and not isinstance(error, ConnectionClosedError) and not is_full(error)
