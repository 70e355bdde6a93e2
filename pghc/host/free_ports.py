"""Tests and reserves ports of loopback."""

import socket
from contextlib import suppress

#: Ports of this machine for servers and tunnels. They are below the ephemeral range, so that no outgoing connection
#: takes a port between its choice and its use.
PORTS = range(12_000, 32_000)


def is_free(port: int, *, also_reserved: bool = True) -> bool:
    """Whether a server can listen there. Without ``also_reserved``, a port reserved by any cluster is not free."""
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, also_reserved)  # the servers set it
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


def reserve(port: int) -> socket.socket:
    """Bind a port without listening, so that no other cluster chooses it while its server is down."""
    reserved = socket.socket()
    reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    with suppress(OSError):  # taken meanwhile: the server's start reports it
        reserved.bind(("127.0.0.1", port))
    return reserved
