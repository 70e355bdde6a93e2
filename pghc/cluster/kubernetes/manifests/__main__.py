"""Prints or writes what ``cluster/up.sh`` and ``cluster/roll.sh`` need of a topology."""

import json
import random
import re
import sys
from argparse import ArgumentParser, Namespace
from collections.abc import Iterator
from pathlib import Path
from typing import get_args

from pghc.cluster.kubernetes.manifests import once
from pghc.cluster.kubernetes.manifests.objects import Images, Json, Overlay, cut, kind_config, write
from pghc.cluster.topology_files import load, parse
from pghc.errors import PghcError
from pghc.host.free_ports import PORTS, is_free
from pghc.topology import Topology


def main() -> None:
    """Print what ``cluster/up.sh`` needs. All commands except ``topology`` read a topology, as JSON, from FILE."""
    given = _parser().parse_args()
    try:
        sys.stdout.writelines(f"{line}\n" for line in _run(given))
    except PghcError as error:
        sys.exit(f"error: {error}")


def _parser() -> ArgumentParser:
    parser = ArgumentParser(prog="python -m pghc.cluster.kubernetes.manifests", description=main.__doc__)
    commands = parser.add_subparsers(dest="command", required=True)

    def with_topology(name: str, what: str) -> ArgumentParser:
        """Add a subcommand whose first argument is a topology file."""
        command = commands.add_parser(name, help=what)
        command.add_argument("topology", metavar="FILE", type=Path)
        return command

    command = commands.add_parser("topology", help="the topology asked for, as JSON")
    command.add_argument("--file")
    command.add_argument("--regions", type=int)
    command.add_argument("--replicas", type=int)

    command = with_topology("config", "kind's configuration")
    command.add_argument("--name", required=True)

    command = with_topology(
        "once", "what is created once, a line per region: Secrets with new passwords, and the name of the primary"
    )
    command.add_argument(
        "--existing",
        action="store_true",
        help="leave out what exists. Standard input has outputs of `kubectl get secrets,configmaps,services -o json`",
    )
    command.add_argument("--new", action="store_true", help="no server exists yet")
    command.add_argument("--prefix", default="", help="of the namespaces, as given to `write`")
    command.add_argument("--certificate", action="store_true", help="one for the gateways, too")

    with_topology("names", "the regions")

    command = with_topology("write", "a kustomization, as files")
    command.add_argument("--overlay", choices=get_args(Overlay), default="kind")
    command.add_argument("--images", nargs=3, required=True, metavar=("POSTGRES", "ZOOKEEPER", "PGHC"))
    command.add_argument("--manifests", type=Path, required=True)
    command.add_argument("--prefix", default="", help="for the names of the namespaces (not for kind)")
    command.add_argument("--storage-class", default="", metavar="NAME", help="of all volumes (not for kind)")
    command.add_argument(
        "--gateway",
        type=_gateway,
        action="append",
        default=[],
        metavar="REGION=HOST:PORT",
        help="where the gateway of a region is reached from the other regions' clusters",
    )
    command.add_argument("target", type=Path)
    return parser


def _gateway(text: str) -> tuple[str, str]:
    """Split a REGION=HOST:PORT argument into the region and the address."""
    region, sign, address = text.partition("=")
    if not sign or not re.fullmatch(r"[\w.-]+:\d+", address):
        raise ValueError(text)
    return region, address


def _run(given: Namespace) -> Iterator[str]:
    """Run the command, and yield the lines to print."""
    if given.command == "topology":
        yield json.dumps(cut(load(given.file), given.regions, given.replicas).to_dict())
        return
    topology = parse(json.loads(given.topology.read_text()), str(given.topology))
    match given.command:
        case "config":
            free = filter(is_free, random.sample(PORTS, len(PORTS)))
            yield json.dumps(kind_config(topology, given.name, free), indent=2)
        case "names":
            yield from topology.names
        case "once":
            yield from _missing_object_lines(topology, given)
        case "write":
            write(
                topology,
                given.overlay,
                Images(*given.images),
                given.manifests,
                given.target,
                given.prefix,
                dict(given.gateway),
                storage_class=given.storage_class,
            )
            lacking = [name for name in topology.names if name not in dict(given.gateway)]
            if given.gateway and lacking:
                yield f"No --gateway names {' or '.join(lacking)}, so other clusters may be unable to reach it."


def _missing_object_lines(topology: Topology, given: Namespace) -> Iterator[str]:
    """One line per namespace that lacks objects of `once`, with its name and a list of these objects."""
    there = _items(sys.stdin.read()) if given.existing else []
    there = [each for each in there if each["metadata"]["namespace"].startswith(given.prefix)]
    for each in there:
        each["metadata"]["namespace"] = each["metadata"]["namespace"].removeprefix(given.prefix)
    missing = once.missing_secrets(topology, there) + once.missing_states(topology, there, new=given.new)
    if given.certificate:
        missing += once.missing_certificates(topology, there)
    by_namespace: dict[str, list[Json]] = {}
    for each in missing:
        each["metadata"]["namespace"] = given.prefix + each["metadata"]["namespace"]
        by_namespace.setdefault(each["metadata"]["namespace"], []).append(each)
    for namespace, items in by_namespace.items():
        yield f"{namespace} {json.dumps({'apiVersion': 'v1', 'kind': 'List', 'items': items})}"


def _items(text: str) -> list[Json]:
    """The objects of several lists, one JSON document after the other."""
    items: list[Json] = []
    while text := text.lstrip():
        found, end = json.JSONDecoder().raw_decode(text)
        items += found["items"]
        text = text[end:]
    return items


if __name__ == "__main__":
    main()
