"""Measure the size of the log in ZooKeeper while a writer runs. Truncation must keep it bounded."""

import argparse
import asyncio
import tempfile
import time
from pathlib import Path

from benchmarks.figure_files import figure_file, save_figure
from pghc.cluster.embedded.backend import Embedded
from pghc.cluster.probes import ask_zookeeper
from pghc.lab.plots import Plot
from pghc.lab.runs import runner
from pghc.lab.runs.crew import Crew


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=60.0)
    parser.add_argument("--writer", default="broadcast")
    parser.add_argument("--in-flight", type=int, default=4000)
    parser.add_argument("--figure", type=Path, help="Draw the curve to this file.")
    arguments = parser.parse_args()
    picture = figure_file(arguments.figure) if arguments.figure else None
    samples: list[tuple[float, int, float]] = []
    with tempfile.TemporaryDirectory(prefix="pghc-bench-") as directory:
        backend = Embedded(directory, owner=True, durable=False)
        try:
            backend.up()
            region = backend.topology.regions[0]
            address = backend.view(region.name).addresses[region.zookeeper]

            def sample(clients: Crew) -> None:
                while clients.elapsed < arguments.seconds:
                    answer = asyncio.run(asyncio.wait_for(ask_zookeeper(address, "mntr"), 5))
                    values = dict(line.split("\t") for line in answer.splitlines() if "\t" in line)
                    nodes, size = int(values["zk_znode_count"]), int(values["zk_approximate_data_size"]) / 2**20
                    samples.append((clients.elapsed, nodes, size))
                    print(f"{clients.elapsed:6.1f} s  {nodes:7,} nodes  {size:6.1f} MB", flush=True)
                    time.sleep(max(arguments.seconds / 60, 0.5))

            run = runner.run(
                backend,
                arguments.writer,
                clients=8,
                seconds=arguments.seconds,
                in_flight=arguments.in_flight if arguments.writer == "broadcast" else 0,
                keep_history=False,
                during=sample,
            )
        finally:
            backend.down(purge=True)
    half = len(samples) // 2
    early, late = max(size for _, _, size in samples[:half]), max(size for _, _, size in samples[half:])
    print(f"{run.appends:,} appends; at most {early:.1f} MB in the first half, {late:.1f} MB in the second")
    if picture:
        plot = Plot(8, 3.5)
        axes = plot.subplots()
        axes.plot([at for at, _, _ in samples], [size for _, _, size in samples])
        axes.set_xlabel("seconds")
        axes.set_ylabel("MB in ZooKeeper")
        title = f"{run.appends:,} later appends the log has not grown"
        plot.state(title, f"{title}: {early:.1f} MB at most in the first half, {late:.1f} MB in the second")
        save_figure(plot, picture)


if __name__ == "__main__":
    main()
