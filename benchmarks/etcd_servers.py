"""Three members of etcd for the benchmark: on loopback, and without passwords, as they hold only its chain.

All members dial a member at the same address, so the links to it cannot have different delays. Instead, each member has
one delay for everything that is sent to it. With three regions, these delays can be chosen so that every round trip is
that of the topology.
"""

import asyncio
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import httpx

from pghc.cluster.embedded.deployment import choose_ports
from pghc.cluster.links import Wan
from pghc.errors import ClusterError
from pghc.host.environments import python_environment
from pghc.host.processes import Children, Command
from pghc.topology import Address, Node, Region, Topology

SEA = "_sea"  # all members are dialled from here; no real region can have this name


def obstacle(topology: Topology) -> str:
    """Why etcd cannot be measured on this topology; empty if it can."""
    if len(topology.names) != 3 or min(member_delays(topology).values()) < 0:
        return "this benchmark needs exactly three regions, and no detour that is shorter than a direct link"
    return "" if shutil.which("etcd") else "etcd is not installed (Debian: etcd-server)"


@contextmanager
def running(topology: Topology) -> Iterator[dict[str, str]]:
    """The address of each region's member. The members end with the block, or with this process."""
    command, pipe = [sys.executable, "-m", __name__, json.dumps(topology.to_dict())], subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, process_group=0, env=python_environment()) as owner:
        assert owner.stdout
        if not (line := owner.stdout.readline()):  # `begin` has the timeout
            raise ClusterError("etcd did not start", "The lines above say why.")
        yield json.loads(line)


def member_delays(topology: Topology) -> dict[str, float]:
    """The delay of messages to each of three members. The delays of two members add up to their round trip."""
    trip = topology.round_trip_ms
    found = {}
    for name in topology.names:
        one, other = (each for each in topology.names if each != name)
        found[name] = (trip(name, one) + trip(name, other) - trip(one, other)) / 2
    return found


def as_seen_from_the_sea(topology: Topology) -> Topology:
    delays = dict(topology.delays_ms)
    for name, delay in member_delays(topology).items():
        delays[SEA, name] = delays[name, SEA] = delay
    return Topology((*topology.regions, Region(SEA, SEA, 0, 0, 0)), delays)


class Member:
    """A client of one etcd server, over its JSON interface."""

    def __init__(self, url: str) -> None:
        self.url = url
        self._http = httpx.AsyncClient(base_url=url, timeout=20, trust_env=False)

    async def ask(self, path: str, **question: object) -> dict[str, Any]:
        answer = await self._http.post(f"/v3/{path}", json=question)
        answer.raise_for_status()
        found: dict[str, Any] = answer.json()
        return found


async def begin(topology: Topology, directory: Path, processes: Children, wan: Wan) -> dict[str, Member]:
    """Start a member in each region and let the central one lead."""
    ports = choose_ports([Node(name, name, "zookeeper") for name in topology.names])  # it has the same two services
    clients, peers = ({name: ports[name][service] for name in topology.names} for service in ("client", "peer"))
    dialled = {
        name: await wan.listen(SEA, topology.region(name).primary, "etcd", Address("127.0.0.1", port))
        for name, port in peers.items()
    }
    members = ",".join(f"{name}=http://{address.host}:{address.port}" for name, address in dialled.items())
    for name in topology.names:
        options = {
            "name": name,
            "data-dir": directory / name,
            "listen-peer-urls": f"http://127.0.0.1:{peers[name]}",
            "initial-advertise-peer-urls": f"http://127.0.0.1:{dialled[name].port}",
            "listen-client-urls": f"http://127.0.0.1:{clients[name]}",
            "advertise-client-urls": f"http://127.0.0.1:{clients[name]}",
            "initial-cluster": members,
            "heartbeat-interval": 250,
            "election-timeout": 2500,
            "logger": "zap",
        }
        argv = [str(shutil.which("etcd")), *(f"--{option}={value}" for option, value in options.items())]
        processes.start(Command(argv, directory, {"PATH": os.defpath}), directory / f"{name}.log")
    found = {name: Member(f"http://127.0.0.1:{port}") for name, port in clients.items()}
    deadline = time.monotonic() + 40
    while True:
        with suppress(httpx.HTTPError):
            states = {name: await member.ask("maintenance/status") for name, member in found.items()}
            ids = {name: state["header"]["member_id"] for name, state in states.items()}
            leader = next((name for name, each in ids.items() if each == states[name].get("leader")), None)
            if leader == topology.central:
                return found
            if leader:
                await found[leader].ask("maintenance/transfer-leadership", targetID=ids[topology.central])
        if time.monotonic() > deadline:
            logs = "\n".join((directory / f"{name}.log").read_text()[-800:] for name in topology.names)
            raise TimeoutError(f"etcd has no leader in {topology.central} after 40 s\n{logs}")
        await asyncio.sleep(0.2)


async def serve(topology: Topology) -> None:
    """Print the members' addresses, and run them until standard input ends."""
    with tempfile.TemporaryDirectory(prefix="pghc-etcd-") as directory:
        processes, wan = Children(), Wan(as_seen_from_the_sea(topology))
        try:
            members = await begin(topology, Path(directory), processes, wan)
            print(json.dumps({name: member.url for name, member in members.items()}), flush=True)
            await asyncio.to_thread(sys.stdin.read)
        finally:
            await processes.stop(processes.living, patience=0)  # a leader would first look for a successor
            wan.close()


if __name__ == "__main__":
    with suppress(BrokenPipeError):  # the benchmark was interrupted
        asyncio.run(serve(Topology.from_dict(json.loads(sys.argv[1]))))
