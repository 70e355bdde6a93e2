"""The programs of the lab's own pods: ``python -m pghc.cluster.kubernetes.pods setup|gateway|api``.

The region's name is in the environment, the topology in ``/etc/pghc``, and passwords are in
``/run/secrets/pghc``. Every server has one name in all regions, and the Services of the region lead there.
"""

import asyncio
import hmac
import json
import os
import sys
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping, MutableMapping
from dataclasses import asdict
from pathlib import Path
from typing import Any

import psycopg
lazy import uvicorn

from pghc.app.direct_connections import open_postgres_async
from pghc.cluster import settings, topology_files
from pghc.cluster.app_database import bootstrap
from pghc.cluster.kubernetes.manifests.gateways import gateway_ports, writable, writable_gateway_port
from pghc.cluster.kubernetes.manifests.objects import CONTROL_PORT, client_port
from pghc.cluster.links import Wan
from pghc.errors import BadInput, ClusterError, PghcError
from pghc.topology import Address, Credentials, Topology, View

SETTINGS = Path("/etc/pghc")
SECRETS = Path("/run/secrets/pghc")
#: While this file exists, a server that a fault has killed stays down. A new pod does not have it.
HELD = Path("/tmp/held")  # noqa: S108  the pod's own

#: Seconds for which setup waits for the other regions. Then it fails, and its Job tries again.
PATIENCE = 300.0


def own_region() -> str:
    return os.environ["REGION"]


def own_topology() -> Topology:
    file = SETTINGS / "topology.json"
    return topology_files.parse(json.loads(file.read_text()), str(file))


def view() -> View:
    """The servers of all regions, as this pod reaches them."""
    topology = own_topology()
    addresses = {node.name: Address(node.name, client_port(node)) for node in topology.nodes}
    return View(own_region(), topology, addresses, credentials({path.name: path.read_text() for path in _secrets()}))


def credentials(secret: Mapping[str, str]) -> Credentials:
    """The passwords in the entries of the Secret ``pghc``. A pod mounts only some of them."""
    return Credentials(
        password=secret.get("password", ""),
        admin_password=secret.get("admin-password", ""),
        zookeeper_password=secret.get("zookeeper-password", ""),
    )


def _secrets() -> Iterable[Path]:
    """The files of the mounted Secret, one per key."""
    return (path for path in SECRETS.iterdir() if path.is_file())


def say(what: str) -> None:
    print(what, flush=True)  # noqa: T201  a pod's log


# The setup Job


async def setup() -> None:
    """Join this region to the mesh, and keep what exists. Raises `ClusterError` after `PATIENCE` seconds."""
    here = view()
    region = here.topology.region(here.region)
    deadline = time.monotonic() + PATIENCE
    admin = here.conninfo(region.primary, admin=True) | {"host": writable(here.region)}
    async with await _connect(admin | {"dbname": "postgres"}, deadline) as connection:
        replicator = (SECRETS / "replicator-password").read_text()
        made = await bootstrap.make_database(connection, here.credentials.password, replicator)
        say(f"roles and database: {made} made")
    async with await _connect(admin, deadline) as connection:
        await bootstrap.make_schema(connection)
        if await _is_of_a_later_term(connection):
            say("a replica has been promoted in this region or another: `pghc up` repairs the mesh")
            return
        made = await bootstrap.make(connection, settings.slots(here.topology, here.region))
        say(f"slots for replicas and other regions: {made} made")
        subscriptions = settings.subscriptions(here.topology, here.region)
        made = await _retry_until(deadline, lambda: bootstrap.make(connection, subscriptions))
        say(f"subscriptions: {made} made")
        readers = region.replicas + len(here.topology.names) - 1
        await _retry_until(deadline, lambda: _expect_streams(connection, readers))
    say(f"{here.region} is part of the mesh: {readers} readers follow {region.primary}")


async def _is_of_a_later_term(connection: bootstrap.Connection) -> bool:
    """Whether a promotion has given the mesh slots with epochs in their names. One without would have no reader."""
    query = """select exists (select from pg_subscription where subslotname ~ '^t[0-9]')
               or exists (select from pg_replication_slots where slot_type = 'logical' and slot_name ~ '^t[0-9]')"""
    row = await (await connection.execute(query)).fetchone()
    return bool(row and row[0])


async def _connect(conninfo: dict[str, str | int], deadline: float) -> bootstrap.Connection:
    return await _retry_until(deadline, lambda: open_postgres_async(conninfo))


async def _expect_streams(connection: bootstrap.Connection, expected: int) -> None:
    """Raise `ClusterError` if fewer than ``expected`` replication streams are connected."""
    if (streams := await bootstrap.streams(connection)) < expected:
        raise ClusterError(f"{streams} of {expected} readers of the log are connected")


async def _retry_until[T](deadline: float, attempt: Callable[[], Awaitable[T]]) -> T:
    """Try again until ``attempt`` succeeds, and return its result. Raises `ClusterError` at the deadline."""
    said = ""
    while True:
        try:
            return await attempt()
        except (psycopg.OperationalError, ClusterError) as error:
            why = " ".join(str(error).split())
            if time.monotonic() > deadline:
                raise ClusterError(f"gave up after {PATIENCE:g} s: {why}") from error
            if why != said:
                say(f"waiting: {why}")
                said = why
            await asyncio.sleep(0.25)


# The gateway


def _full_name(service: str, namespace: str) -> str:
    """A Service's name in DNS. Without the final dot, a resolver would first try the laptop's search domains."""
    return f"{service}.{namespace}.svc.cluster.local."


async def gateway() -> None:
    """Delay and forward all traffic that leaves this region, and take commands on the control port."""
    topology, region = own_topology(), own_region()
    wan = Wan(topology, rewrite_elections=False)  # servers' names lead to the region's own gateway already
    for node, service, port, listens in gateway_ports(topology):
        if node.region != region:
            upstream = Address(_full_name(node.name, node.region), port)
            await wan.listen(region, node.name, service, upstream, host="0.0.0.0", port=listens)  # noqa: S104  its pod's
    for other in topology.regions:
        if other.name != region:
            upstream = Address(_full_name(writable(other.name), other.name), 5432)
            port = writable_gateway_port(topology, other.name)
            await wan.listen(region, other.primary, "writable", upstream, host="0.0.0.0", port=port)  # noqa: S104
    say(f"the gateway of {region} carries {', '.join(f'{a} → {b}' for a, b in topology.pairs if region in (a, b))}")
    token = (SECRETS / "gateway-token").read_text()
    config = uvicorn.Config(control(wan, token), host="0.0.0.0", port=CONTROL_PORT, log_level="warning", lifespan="off")  # noqa: S104
    await uvicorn.Server(config).serve()
    wan.close()


def control(wan: Wan, token: str) -> Callable[..., Awaitable[None]]:
    """An ASGI application: GET /links, PATCH /links/SOURCE/TARGET with a change, DELETE /links to heal all.

    Every request except GET /health needs the token.
    """
    expected = f"Bearer {token}".encode()

    def act(method: str, path: list[str], body: bytes) -> list[dict[str, Any]]:
        """Apply one request to the WAN, and return the state of all links."""
        match method, path:
            case "GET", ["links"] | ["health"]:
                pass
            case "DELETE", ["links"]:
                wan.heal_links()
            case "PATCH", ["links", source, target]:
                change = _parse_link_change(body)
                wan.set_link(source, target, **change)
                say(f"the link {source} → {target} is set to {json.dumps(change)}")
            case _:
                raise BadInput(f"there is no {method} /{'/'.join(path)}")
        return [asdict(link) for link in wan.links()]

    async def application(scope: MutableMapping[str, Any], receive: Any, send: Any) -> None:
        method, path = scope["method"], scope["path"].strip("/").split("/")
        shown = dict(scope["headers"]).get(b"authorization", b"")
        status = 200
        answer: Any
        if path != ["health"] and not hmac.compare_digest(shown, expected):
            status, answer = 401, {"error": "the token is missing or wrong"}
        else:
            try:
                answer = act(method, path, (await receive()).get("body", b"") if method == "PATCH" else b"")
            except PghcError as error:
                status, answer = 400, {"error": str(error)}
        headers = [(b"content-type", b"application/json")]
        await send({"type": "http.response.start", "status": status, "headers": headers})
        await send({"type": "http.response.body", "body": json.dumps(answer).encode()})

    return application


def _parse_link_change(body: bytes) -> dict[str, Any]:
    try:
        change = json.loads(body)
    except ValueError as error:
        raise BadInput(f"the change is not JSON: {error}") from error
    if not isinstance(change, dict) or not change or set(change) - {"delay_ms", "state", "jitter_ms", "seed"}:
        raise BadInput("a change has one or more of delay_ms, state, and jitter_ms with its seed")
    return change


# The API node


def api() -> None:
    """Become the region's API node."""
    while HELD.exists():
        time.sleep(0.1)
    orders = {"view": view().to_dict(), "host": "0.0.0.0", "port": settings.SERVICES["api"]["http"]}  # noqa: S104  its pod's
    file = Path("/tmp/orders.json")  # noqa: S108  the pod's own, in memory
    with open(os.open(file, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w") as writing:
        json.dump(orders, writing)
    os.execv(sys.executable, [sys.executable, "-m", "pghc.app.api", str(file)])  # noqa: S606  no shell


def main() -> None:
    match sys.argv[1:]:
        case ["setup"]:
            asyncio.run(setup())
        case ["gateway"]:
            asyncio.run(gateway())
        case ["api"]:
            api()
        case _:
            sys.exit("usage: python -m pghc.cluster.kubernetes.pods setup|gateway|api")


if __name__ == "__main__":
    try:
        main()
    except PghcError as error:
        sys.exit(f"error: {error}")
