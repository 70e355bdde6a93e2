"""Measure the chain in etcd alone, and print one JSON object."""

import argparse
import json
import sys
from dataclasses import asdict

from pghc.cluster.topology_files import load

from . import etcd_servers
from .ladder import ETCD, Bench, own_cluster


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=5.0)
    parser.add_argument("--clients", type=int, default=1, help="per region")
    arguments = parser.parse_args()
    if why := etcd_servers.obstacle(load()):
        print(why, file=sys.stderr)
        return 2
    with own_cluster(load()) as backend:
        line = Bench(backend, arguments.seconds, lambda _: None).alternative(ETCD, arguments.clients)
    print(json.dumps({"valid": line.verdict == "valid", **asdict(line)}))
    return 0


if __name__ == "__main__":
    sys.exit(main())
