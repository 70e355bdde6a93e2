"""How each chain is ordered. Its first writer decides by consensus, and writers of other orderings keep out.

::

    /pghc/chains/00000000000000000017       log       how the chain that began at log position 17 is ordered
"""

import time
from contextlib import suppress

from kazoo import exceptions as zk

from pghc.app.arguments import remaining
from pghc.app.zookeeper.client import LOST, Client, connect
from pghc.errors import Unavailable
from pghc.topology import View

CHAINS = "/pghc/chains"


def decide(client: Client, chain: int, proposed: str, timeout: float) -> str:
    """How the chain is ordered: as ``proposed``, if there was no decision before. Raises kazoo's errors.

    Returns an empty string if there is neither a decision nor a proposal.
    """
    deadline = time.monotonic() + timeout
    path = f"{CHAINS}/{chain:020d}"

    def decided() -> str:
        """The chain's ordering as stored on the connected server, or an empty string if there is none."""
        with suppress(zk.NoNodeError):
            data: bytes = client.get_async(path).get(timeout=remaining(deadline))[0]
            return data.decode()
        return ""

    if (known := decided()) or not proposed:  # decisions are final, so any server's answer is right
        return known
    with suppress(zk.NodeExistsError):
        client.create_async(path, proposed.encode(), makepath=True).get(timeout=remaining(deadline))
        return proposed
    return decided()


def connect_and_decide(view: View, chain: int, proposed: str, timeout: float) -> str:
    """Learn or decide the chain's ordering in a new session, for a writer that has none. Raises `Unavailable`."""
    deadline = time.monotonic() + timeout
    client = connect(view, timeout=timeout)
    try:
        return decide(client, chain, proposed, remaining(deadline))
    except LOST as error:
        raise Unavailable(
            f"{view.region}: learn how the chain is ordered: connection to ZooKeeper lost, nothing was written",
            "A quorum is more than half of the servers: see `pghc status`",
        ) from error
    finally:
        client.end()
