"""Run by the last release: make a cluster in DIRECTORY with a chain, a history and a recording, and keep it running.

``python format_5.py DIRECTORY`` prints what it made as JSON. It and its cluster end when its input ends.
"""

import json
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from uuid import uuid4

from pghc.app.postgres.reader import Reader
from pghc.app.writers.choosing import open_writer
from pghc.cluster.embedded.backend import Embedded
from pghc.cluster.interface import replacing
from pghc.lab.live import show
from pghc.lab.runs.runner import run

directory = Path(sys.argv[1])
backend = Embedded(directory / "cluster", owner=True)
backend.up()
with closing(show.watch(backend)) as shown:
    shown.do({"do": "run", "writer": "naive", "clients": 1, "seconds": 1})
    while b'"s":"done"' not in shown.stream.since(0)[1]:
        time.sleep(0.1)
    shown.save(directory / "recording.jsonl.gz")
done = run(backend, "broadcast", clients=20, seconds=2, history_path=directory / "history.jsonl.gz")
with open_writer("broadcast", backend.view("us-east")) as writer, ThreadPoolExecutor(50) as pool:
    list(pool.map(lambda _: writer.append(str(uuid4()), 60), range(200)))  # however few the run has made
replacing(backend).promote("eu-west")
request = str(uuid4())
with open_writer("causal", backend.view("ap-south")) as writer:
    last = writer.append(request)
with Reader(backend.view("ap-south"), "ap-south-primary") as reader, reader.snapshot() as now:
    chain = [list(row) for row in now.chain()]
print(json.dumps({"chain": chain, "request": request, "last": last, "verdict": done.verdict.to_dict()}), flush=True)
sys.stdin.read()
