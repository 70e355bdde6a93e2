"""What a deployment creates once and no manifest changes later: passwords, a certificate, each first primary."""

import subprocess
from base64 import b64decode
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from secrets import token_urlsafe
from tempfile import TemporaryDirectory

from pghc.cluster.kubernetes.manifests.gateways import CERTIFICATE, DOMAIN, writable
from pghc.cluster.kubernetes.manifests.objects import PART_OF, POD_NAME, REGION_LABEL, STATE, Json, named_service, pod
from pghc.cluster.settings import SERVICES
from pghc.errors import BadInput, ClusterError
from pghc.host import processes
from pghc.topology import Topology


def state(topology: Topology, region: str, *, new: bool) -> list[Json]:
    """The region's first primary: a ConfigMap for its servers, and the Service for clients."""
    first = topology.region(region).primary
    labels = PART_OF | {REGION_LABEL: region}
    config: Json = {"apiVersion": "v1", "kind": "ConfigMap"}
    config["metadata"] = {"name": STATE, "namespace": region, "labels": labels}
    service = named_service(writable(region), "primary", region)
    service["metadata"] |= {"namespace": region, "labels": service["metadata"]["labels"] | labels}
    spec = {
        "selector": {POD_NAME: pod(topology.node(first))},
        "ports": [{"name": "postgres", "port": SERVICES["primary"]["postgres"], "targetPort": "postgres"}],
        "publishNotReadyAddresses": True,  # as in `services`
    }
    return [config | {"data": {"primary": first} | ({"new": "yes"} if new else {})}, service | {"spec": spec}]


def missing_states(topology: Topology, existing: Sequence[Json], *, new: bool) -> list[Json]:
    """The `state` objects that are not among ``existing`` (as Kubernetes returns them).

    ``new``: no server exists yet. If any region is still marked as new, the missing ones are, too.
    """
    have = {
        (each["kind"], each["metadata"]["namespace"], each["metadata"]["name"]): each.get("data", {})
        for each in existing
    }
    known = [data for (kind, _, name), data in have.items() if kind == "ConfigMap" and name == STATE]
    if known:
        new = any("new" in data for data in known)
    wanted = [each for region in topology.names for each in state(topology, region, new=new)]
    return [
        each for each in wanted if (each["kind"], each["metadata"]["namespace"], each["metadata"]["name"]) not in have
    ]


def secret(region: str, name: str, values: Mapping[str, str]) -> Json:
    """An immutable Secret of the region, for the standard input of ``kubectl create``."""
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": name, "namespace": region, "labels": PART_OF},
        "immutable": True,
        "stringData": dict(values),
    }


def missing_secrets(
    topology: Topology, existing: Sequence[Json], name: str = "pghc", new: Callable[[], dict[str, str]] | None = None
) -> list[Json]:
    """Secrets of this name for the regions that have none among ``existing`` (as Kubernetes returns them).

    They get the content of the other regions' Secrets, or a ``new`` one (default: passwords) if no region has any.
    Raises `BadInput` when the regions' Secrets differ.
    """
    have = {region: _decode_secret(data) for region, data in _secrets(topology, existing, name).items()}
    words = list(have.values()) or [(new or new_passwords)()]
    if any(other != words[0] for other in words):
        what = f"the Secrets {name} of {', '.join(have)} differ"
        raise BadInput(what, "Delete the ones that the servers do not use.")
    return [secret(region, name, words[0]) for region in topology.names if region not in have]


def missing_certificates(topology: Topology, existing: Sequence[Json]) -> list[Json]:
    """Secrets with a gateway's certificate, for the regions that have none among ``existing``.

    Each region may have its own certificate, if all trust one authority.
    Raises `BadInput` when the gateways could not verify each other.
    """
    have = {}
    for region, data in _secrets(topology, existing, CERTIFICATE).items():
        have[region] = _decode_secret({key: data.get(key, "") for key in ("tls.key", "tls.crt", "ca.crt")})
        if lacking := [key for key, value in have[region].items() if not value]:
            what = f"the Secret {CERTIFICATE} of {region} has no {', '.join(lacking)}"
            raise BadInput(what, "Create it again with tls.crt, tls.key and ca.crt.")
    if len({each["ca.crt"].strip() for each in have.values()}) > 1:
        what = f"the Secrets {CERTIFICATE} of {', '.join(have)} differ in ca.crt"
        raise BadInput(what, "Give all regions the same ca.crt, and certificates that it has signed.")
    missing = [region for region in topology.names if region not in have]
    first, *others = list(have.values()) or [new_certificate()]
    if missing and any(other != first for other in others):
        what = f"there is no Secret {CERTIFICATE} in {', '.join(missing)}, and the other regions have their own keys"
        raise BadInput(what, "Create it there as you did in the other regions.")
    return [secret(region, CERTIFICATE, first) for region in missing]


def _secrets(topology: Topology, existing: Sequence[Json], name: str) -> dict[str, dict[str, str]]:
    """The encoded data of each region's Secret of this name."""
    return {
        each["metadata"]["namespace"]: each.get("data", {})
        for each in existing
        if each["kind"] == "Secret"
        and each["metadata"]["name"] == name
        and each["metadata"]["namespace"] in topology.names
    }


def _decode_secret(data: Mapping[str, str]) -> dict[str, str]:
    return {key: b64decode(value).decode() for key, value in data.items()}


def new_passwords() -> dict[str, str]:
    """New passwords for a Secret."""
    names = ("admin-password", "password", "replicator-password", "zookeeper-password", "api-token", "gateway-token")
    return {name: token_urlsafe(24) for name in names}


def new_certificate() -> dict[str, str]:
    """A certificate for all gateways, which trust only itself, and its key. Raises `ClusterError`."""
    # macOS has LibreSSL, which writes no key to its output, and by default spells out the curve, which TLS rejects
    command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1"]
    command += ["-pkeyopt", "ec_param_enc:named_curve", "-nodes", "-keyout", "tls.key", "-days", "3650"]
    command += ["-subj", f"/CN={DOMAIN}", "-addext", f"subjectAltName=DNS:*.{DOMAIN}"]
    try:
        with TemporaryDirectory() as private:
            done = processes.run(command, 60, None, cwd=private)
            done.check_returncode()
            key = Path(private, "tls.key").read_text()
    except (OSError, subprocess.SubprocessError) as error:
        raise ClusterError(f"openssl cannot make a certificate: {error}", "Install OpenSSL 1.1.1 or later.") from error
    return {"tls.key": key, "tls.crt": done.stdout, "ca.crt": done.stdout}
