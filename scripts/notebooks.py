"""Run lessons and store their outputs, or check that the stored outputs belong to the current cells.

    scripts/notebooks.py notebooks/1-core/02-chain.ipynb run these lessons on the cluster of PGHC_DIR; default: all
    scripts/notebooks.py --check                         exit code 1 and a line for each lesson with old outputs

Execution times and paths of this machine are not stored. A hash tells which cells made the outputs.
"""

import hashlib
import os
import re
import subprocess
import sys
import tempfile
from base64 import b64decode, b64encode
from io import BytesIO
from pathlib import Path

import nbformat
from nbclient import NotebookClient
from PIL import Image

ROOT = Path(__file__).resolve().parent.parent
LESSONS = ROOT / "notebooks"
STORED = [*sorted(LESSONS.glob("[0-9]-*/*.ipynb")), LESSONS / "experiment.ipynb"]
LIMIT = 600_000  # bytes of a lesson with its figures
WIDTH = 100  # characters that JupyterLab shows of a line of code beside its file browser
#: By lesson and the tag of its cell, the figures that are also kept as files.
PICTURES = {
    ("03-consensus", "setup"): ROOT / "docs/pictures/regions.png",
    ("05-kubernetes", "compare"): ROOT / "docs/pictures/fault-and-repair.png",
}
#: A line of kubectl's own log. A reader would take it for an error of the lesson.
KUBECTL_LOG = re.compile(r"\b[EWI]\d{4} \d\d:\d\d:\d\d\.\d+ .*")
#: A picture in base64, by the signature of its format.
PNG = re.compile(r"iVBORw0KGgo[A-Za-z0-9+/]+=*")
STRIP = ["nbstripout", "--keep-output", "--keep-id", "--keep-count", "--extra-keys",
         "metadata.language_info.version cell.metadata.execution"]  # fmt: skip


def fingerprint(notebook: nbformat.NotebookNode) -> str:
    code = "\0".join(cell.source for cell in notebook.cells if cell.cell_type == "code")
    return hashlib.sha256(code.encode()).hexdigest()


def run(path: Path) -> None:
    notebook = nbformat.read(path, as_version=4)
    patience = {"timeout": 300, "iopub_timeout": 300}  # by default, late outputs are lost after 4 s
    with tempfile.TemporaryDirectory() as directory:  # a lesson may write a file
        NotebookClient(notebook, **patience, resources={"metadata": {"path": directory}}).execute()
    store(notebook, path)
    for cell in notebook.cells:
        for tag in cell.metadata.get("tags", []):
            if picture := PICTURES.get((path.stem, tag)):
                picture.write_bytes(b64decode(cell.outputs[-1].data["image/png"]))


def store(notebook: nbformat.NotebookNode, path: Path) -> None:
    """Write a lesson that has been run, without what is of no use on the web."""
    notebook.metadata.pop("widgets", None)
    for cell in notebook.cells:  # progress lines are not worth storing
        if cell.cell_type == "code":
            cell.outputs = [output for output in cell.outputs if output.get("name") != "stderr"]
            cell.outputs = [output for output in cell.outputs if output.get("data") != {}]  # a line of progress
            for output in cell.outputs:  # without its kernel a widget is dead, and its text is shown instead
                output.get("data", {}).pop("application/vnd.jupyter.widget-view+json", None)
                shrink_pictures(output.get("data", {}))
    notebook.metadata["language_info"] = {"name": "python"}
    notebook.metadata["pghc"] = {"outputs_of": fingerprint(notebook)}
    nbformat.write(notebook, path)
    subprocess.run([Path(sys.executable).parent / STRIP[0], *STRIP[1:], path], check=True)


def shrink_pictures(forms: dict[str, str]) -> None:
    """Reduce an output's pictures to a third of their bytes, because each figure is stored as HTML and as PNG."""
    for form in forms.keys() & {"text/html", "image/png"}:
        forms[form] = PNG.sub(lambda found: with_palette(found[0]), forms[form])


def with_palette(png: str) -> str:
    """The picture with 256 colours."""
    picture, buffer = Image.open(BytesIO(b64decode(png))), BytesIO()
    smaller = picture.convert("RGB").quantize(method=Image.Quantize.MAXCOVERAGE)  # other methods shift rare colours
    smaller.save(buffer, "png", optimize=True, dpi=picture.info.get("dpi"))
    return b64encode(buffer.getvalue()).decode()


def faults(path: Path) -> list[str]:
    """What is wrong with the outputs in this file."""
    notebook = nbformat.read(path, as_version=4)
    code = [cell for cell in notebook.cells if cell.cell_type == "code"]
    found = []
    if notebook.metadata.get("pghc", {}).get("outputs_of") != fingerprint(notebook):
        found.append("its outputs were made by other cells")
    if [cell.execution_count for cell in code] != list(range(1, len(code) + 1)):
        found.append("it was not run from top to bottom")
    if any(output.output_type == "error" for cell in code for output in cell.outputs):
        found.append("a cell failed")
    if path.stat().st_size > LIMIT:
        found.append(f"it is larger than {LIMIT:,} bytes")
    wide = [line for cell in code for line in cell.source.splitlines() if len(line) > WIDTH]
    found += [f"more than {WIDTH} characters in {line.strip()[:30]!r}" for line in wide]
    for cell in code:
        for output in cell.outputs:
            found += [f"kubectl has logged {line!r}" for line in KUBECTL_LOG.findall(output.get("text", ""))]
    text = path.read_text()
    found += [f"it holds {word!r}" for word in (str(ROOT), str(Path.home()) + "/", "/tmp/") if word in text]  # noqa: S108
    return found


def main() -> int:
    arguments = sys.argv[1:]
    paths = [Path(each).resolve() for each in arguments if each != "--check"] or STORED
    if "--check" in arguments:
        wrong = [f"{path.name}: {fault}" for path in paths for fault in faults(path)]
        sys.stdout.writelines(f"{each}. Run scripts/notebooks.py on it.\n" for each in wrong)
        return 1 if wrong else 0
    os.environ["JUPYTER_PATH"] = f"{sys.prefix}/share/jupyter"  # this Python's kernel, before one of the user's
    for path in paths:
        run(path)
        sys.stdout.write(f"{path.name}\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
