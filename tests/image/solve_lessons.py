"""Runs inside the image: the given lessons with their model solutions. Prints each check's result."""

import subprocess
import sys
from pathlib import Path

from testbook import testbook

from pghc import Lab

subprocess.run(["pghc", "lessons"], check=True, timeout=120)
lessons = Path.home() / "pghc-lessons"
lab = Lab.attach()

for number in sys.argv[1:]:
    [path] = lessons.glob(f"*/{number}-*.ipynb")
    book = testbook(path, timeout=600, iopub_timeout=300)
    checks = {}
    for cell in book.client.cells:
        for tag in cell.metadata.get("tags", []):
            if tag.startswith("exercise-"):
                cell.source = (lessons / f"solutions/{number}-{tag.removeprefix('exercise-')}.py").read_text()
            elif tag.startswith("check-"):
                checks[tag] = cell
    with book as client:
        client.execute()
    for tag, cell in checks.items():
        print(number, tag, cell.outputs[-1].data["text/plain"][:300], flush=True)
