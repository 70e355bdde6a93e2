"""The configuration of HAProxy as the gateway between regions that have a Kubernetes cluster each.

A region's gateway has a port for each server of all regions. For a server of its own region, the port leads there. For
any other, it leads to the gateway of that region, by TLS 1.3, and the connection's server name (SNI) says to which
server. Both gateways have to show a certificate that the other's Secret `CERTIFICATE` trusts. ::

    us-east-replica-1 ──▶ gateway of us-east ═══ TLS ═══▶ gateway of eu-west ──▶ eu-west-primary
"""

from collections.abc import Iterator, Mapping

from pghc.cluster.settings import SERVICES
from pghc.topology import Node, Topology

FIRST_PORT = 10000
#: The port for the gateways of other regions.
TLS_PORT = 8443
#: The Secret with the gateway's certificate, as cert-manager writes it: ``tls.crt``, ``tls.key`` and ``ca.crt``.
CERTIFICATE = "gateway-tls"
#: The domain of the server names. Every gateway's certificate is for all names in it.
DOMAIN = "pghc-gateway"

HEAD = """global
    log stdout format raw daemon notice
    maxconn 4000
    ssl-load-extra-del-ext
    ssl-default-bind-options ssl-min-ver TLSv1.3
    ssl-default-server-options ssl-min-ver TLSv1.3

resolvers cluster
    parse-resolv-conf

defaults
    log global
    mode tcp
    timeout connect 5s
    timeout client 1d
    timeout server 1d
    option clitcpka
    option srvtcpka
    # Load balancers forget a connection that is idle for some minutes, as those for ZooKeeper's elections are
    clitcpka-idle 30s
    srvtcpka-idle 30s
    default-server init-addr last,libc,none resolvers cluster

frontend health
    mode http
    bind :9000
    timeout client 5s
    monitor-uri /health
"""
SECRETS = "/run/secrets/gateway"
TLS = f"ssl verify required ca-file {SECRETS}/ca.crt crt {SECRETS}/tls.crt"


def gateway_ports(topology: Topology) -> Iterator[tuple[Node, str, int, int]]:
    """Each service of each server: its name, its port, and the port of every gateway that leads to it."""
    for place, node in enumerate(topology.nodes):
        for number, (service, port) in enumerate(SERVICES[node.role].items()):
            yield node, service, port, FIRST_PORT + place * 10 + number


def writable(region: str) -> str:
    """The Service that leads to a region's current primary."""
    return f"{region}-rw"


def writable_gateway_port(topology: Topology, region: str) -> int:
    """The port of every gateway that leads to the current primary of ``region``."""
    return FIRST_PORT + 10 * (len(topology.nodes) + topology.names.index(region))


def haproxy_cfg(topology: Topology, region: str, namespace: str, gateways: Mapping[str, str]) -> str:
    """The gateway of ``region``. ``gateways``: HOST:PORT of the gateway of each other region."""
    text = [HEAD]

    def listen(place: str, host: str, port: int, listens: int) -> None:
        name = f"{host}-{port}"
        if place == region:
            server = f"{host}.{namespace}.svc.cluster.local:{port}"
        else:
            server = f"{gateways[place]} {TLS} sni str({name}.{DOMAIN})"
        text.append(f"listen {name}\n    bind :{listens}\n    server it {server}\n")

    for node, _, port, listens in gateway_ports(topology):
        listen(node.region, node.name, port, listens)
    for other in topology.names:
        listen(other, writable(other), SERVICES["primary"]["postgres"], writable_gateway_port(topology, other))
    text.append(f"frontend tls\n    bind :{TLS_PORT} {TLS}\n    use_backend %[ssl_fc_sni,field(1,.)]\n")
    return "\n".join(text)
