"""Build the site below docs/_build/html: ``scripts/website/pages.py``. `make site` makes the environment for it.

Its pages are the manual and the lessons with their saved outputs. They keep their places in the repository, so that
their links work in both. A linked source file gets a page, too, and so does every file of pghc/core. The solutions are
left out. Sphinx' warnings are errors, and so is a link to anything that the site lacks.
"""

import re
import shutil
import subprocess
import sys
import tempfile
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit
from uuid import uuid4

import nbformat
import reference
from glossary import glossary, words
from nbformat import NotebookNode
from nbformat.v4 import new_code_cell, new_markdown_cell

from pghc.course.copies.lesson_files import FOLD_TAG, fold
from pghc.lab.live import recording

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
SITE = DOCS / "_build/html"
#: It exists only during a build.
SCRATCH = Path(tempfile.gettempdir(), f"pghc-site-{uuid4().hex}").resolve()
GATHERED, EXTRA = SCRATCH / "gathered", SCRATCH / "extra"
GLOSSARY = ROOT / "notebooks/glossary.md"
MANUAL = (
    *DOCS.glob("*.md"),
    *DOCS.glob("[!_]*/*.md"),
    *ROOT.glob("notebooks/*.md"),
    *ROOT.glob("examples/*/README.md"),
    *(ROOT / folder / "README.md" for folder in (".", "cluster", "benchmarks")),
    ROOT / "CHANGELOG.md",
    ROOT / "CONTRIBUTING.md",
)
CORE = Path("pghc/core/__init__.py")
#: By suffix, the language of the files that can get a page. LICENSE has no suffix.
SOURCES = {".py": "python", ".sh": "sh", ".sql": "sql", ".toml": "toml", ".yaml": "yaml", "": "text"}
YOUR_COPY = "[your own copy of the lessons](../README.md#running-a-lesson)"
#: The lessons' sentences that only JupyterLab can follow, and what the site says in their place.
ON_THE_SITE = {
    r"Compare your answers with \S+\)\.": f"The answers come with {YOUR_COPY}.",
    r"Run each cell with \*Shift\+Enter\*\..*": (
        f"This page shows one run. To run the cells and solve the exercises, open {YOUR_COPY}. "
        "The first cell prepares the *lab*, a cluster of servers for your experiments, and draws it."
    ),
    r"Run the next cell and click your prediction, and then run the experiment\.": (
        "Make your prediction, and then open the result of the experiment."
    ),
    r"Replace the `\.\.\.` with your code, run": "In your own copy, replace the `...` with your code, run",
    r"In your own copy, double-click the cell below a question to write your answer\.": "",
    r"Choose \*\*causal\*\* under": "In your own copy, choose **causal** under",
    r"Open this when your check is green": "Open this when you have an answer",
    r"\*\*Try it\.\*\*": "**Try it** in your own copy.",
}


def gather() -> None:
    """Copy the sources of all pages to `GATHERED`."""
    (EXTRA / "recordings").mkdir(parents=True)
    shutil.copytree(ROOT / "notebooks", GATHERED / "notebooks", ignore=shutil.ignore_patterns("solutions", ".*"))
    for path in sorted((GATHERED / "notebooks").rglob("*.ipynb")):
        prepare(path)
    for path in sorted((DOCS / "recordings").glob("*.jsonl.gz")):
        (EXTRA / f"recordings/{path.name.partition('.')[0]}.html").write_text(recording.recording(path))
    shutil.copytree(DOCS / "pictures", GATHERED / "docs/pictures")
    source_page(CORE)
    for path in MANUAL:
        source = path.relative_to(ROOT)
        page = Path("index.md") if path == DOCS / "index.md" else source
        text = path.read_text()
        if path == GLOSSARY:
            text = text.replace(table := word_table(), glossary(words(table)))
        (GATHERED / page).parent.mkdir(parents=True, exist_ok=True)
        (GATHERED / page).write_text(relink(with_docstrings(text), source, page))


def with_docstrings(text: str) -> str:
    """The page, with autodoc's directives in place of each table of the reference.

    A class shows only the members that have a row.
    """

    def directives(table: re.Match[str]) -> str:
        names, lines = reference.names(table[0]), []
        for name in names:
            if reference.owner(name):
                continue
            kind = "autoclass" if name.rpartition(".")[2][0].isupper() else "autofunction"
            lines.append(f".. {kind}:: pghc.{name}")
            if members := [each.rpartition(".")[2] for each in names if reference.owner(each) == name]:
                lines.append(f"   :members: {', '.join(members)}")
        return "\n".join(["```{eval-rst}", *lines, "```\n"])

    return reference.TABLE.sub(directives, text)


def word_table() -> str:
    """The table below the heading "Words" in the glossary."""
    found = re.search(r"^## Words\n[^|]*((?:^\|.*\n)+)", GLOSSARY.read_text(), re.MULTILINE)
    return found[1] if found else ""


def prepare(path: Path) -> None:
    """Fold the answers of a notebook, and adapt its instructions and links to the site."""
    notebook, name = nbformat.read(path, as_version=4), path.relative_to(GATHERED)
    for cell in notebook.cells:
        if cell.cell_type == "markdown":
            for sentence, instead in ON_THE_SITE.items():
                cell.source = re.sub(sentence, instead, cell.source)
            cell.source = relink(cell.source, name, name)
    notebook.cells = fold_answers(notebook.cells)
    nbformat.write(notebook, path)


def fold_answers(cells: list[NotebookNode]) -> list[NotebookNode]:
    """The cells with one fold around each experiment's result and its explanation. Its code stays in view."""
    shown = list(cells)
    for first, last in reversed(answers(cells)):
        experiment = cells[first]
        for cell in cells[first : last + 1]:
            cell.metadata["tags"] = ["remove-input"] if cell is experiment else []
        opening = new_markdown_cell('<details class="answer"><summary>Show the result and its explanation</summary>')
        shown.insert(last + 1, new_markdown_cell("</details>"))
        shown[first:first] = [new_code_cell(experiment.source), opening]
    for cell in shown:
        fold(cell, "<b>The explanation.</b> Open it after you have seen the result above.")
    return shown


def answers(cells: list[NotebookNode]) -> list[tuple[int, int]]:
    """For each experiment, the places of its first hidden output and of its last explanation."""
    ends: dict[int, int] = {}
    first = None
    for place, cell in enumerate(cells):
        tags = cell.metadata.get("tags", [])
        is_text = cell.cell_type == "markdown"
        if is_text and FOLD_TAG in tags and not cell.source.startswith("#"):  # a fold cannot hold a section
            first = place - 1 if first is None else first
            ends[first] = place
        elif first in ends and (is_text or "predict(" in cell.source):
            first = None
        elif first is None and "hide-output" in tags:
            first = place
    return list(ends.items())


def relink(text: str, source: Path, page: Path) -> str:
    """The Markdown of the file ``source`` for ``page`` of the site. Raises `SystemExit` if the site lacks a target."""

    def link(found: re.Match[str]) -> str:
        whole, target = found.group(0, 1)
        if re.match(r"[a-z]+:|#", target):
            return whole
        path = (ROOT / source.parent / target.partition("#")[0]).resolve()
        if path.is_dir():
            path /= "README.md"
        if not is_published(path):
            raise SystemExit(f"{source}: the site has no page for {target}. Link to another file, or only name it.")
        name = path.relative_to(ROOT)
        if path.suffix in SOURCES:
            name = source_page(name)
        up = "../" * len(page.parent.parts)
        return whole.replace(f"({target})", f"({up}{name}{''.join(target.partition('#')[1:])})")

    return re.sub(r"!?\[[^\[\]]*\]\(([^()\s]+)\)", link, text)


def is_published(path: Path) -> bool:
    """Whether the site has this file, or can show it as source code."""
    if not path.is_file() or not path.is_relative_to(ROOT) or path.is_relative_to(ROOT / "notebooks/solutions"):
        return False
    is_lesson = path.suffix == ".ipynb" and path.is_relative_to(ROOT / "notebooks")
    is_picture = path.parent == DOCS / "pictures" or path.match("notebooks/*.svg")
    return is_lesson or is_picture or path in MANUAL or path.suffix in SOURCES


def source_page(name: Path) -> Path:
    """A page with the source file ``name`` of the repository."""
    page, copy = GATHERED / f"{name}.md", GATHERED / f"{name}.txt"
    page.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(ROOT / name, copy)
    include = f"```{{literalinclude}} {copy.name}\n:language: {SOURCES[name.suffix]}\n```"
    text = f"---\norphan: true\n---\n# `{name}`\n\n{include}\n"
    if name == CORE:  # it tells the reader to open the other files
        files = sorted(
            path for path in (ROOT / CORE.parent).iterdir() if path.suffix in (".py", ".sql") and path != ROOT / CORE
        )
        files.sort(key=lambda path: path.name.startswith("_"))
        pages = "".join(f"{source_page(path.relative_to(ROOT)).name}\n" for path in files)
        text = f"# `{CORE.parent}/`\n\n{include}\n\n```{{toctree}}\n{pages}```\n"
    page.write_text(text)
    return page.relative_to(GATHERED)


class Page(HTMLParser):
    """The targets of a page's links, and the anchors in it."""

    def __init__(self, text: str) -> None:
        super().__init__()
        self.targets: list[str] = []
        self.anchors: set[str] = set()
        self.feed(text)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        for name, value in attrs:
            if name in ("id", "name") and value:
                self.anchors.add(value)
            if value and (name == "src" or (name == "href" and tag != "base")):
                self.targets.append(value)


def broken(site: Path) -> list[str]:
    """Links between the pages of a directory that lead nowhere. Links to other hosts are not tried."""
    pages = {path: Page(path.read_text()) for path in sorted(site.rglob("*.html"))}
    found = []
    for path, page in pages.items():
        for target in page.targets:
            parts = urlsplit(target)
            if parts.scheme or parts.netloc:
                continue
            there = (path.parent / unquote(parts.path)).resolve() if parts.path else path
            if there.is_dir():
                there /= "index.html"
            anchor = unquote(parts.fragment)
            if not there.exists() or not there.is_relative_to(site.resolve()):
                found.append(f"{path.relative_to(site)}: there is no file {target}")
            elif anchor and there in pages and anchor not in pages[there].anchors:
                found.append(f"{path.relative_to(site)}: there is no place {target}")
    return found


def publish(built: Path, site: Path) -> None:
    """Replace the files of the last build in ``site``. Others stay, such as the .git of a branch for the pages."""
    listed = site / ".built"
    earlier = set(listed.read_text().splitlines() if listed.exists() else ())
    names = [str(path.relative_to(built)) for path in built.rglob("*") if path.is_file()]
    for name in names:
        if name not in earlier and (site / name).exists():
            raise SystemExit(f"{site / name} is not from the last build, so nothing was written. Move it away.")
    for name in earlier:
        (site / name).unlink(missing_ok=True)
    site.mkdir(parents=True, exist_ok=True)
    listed.write_text("".join(f"{name}\n" for name in names))
    for path in sorted(built.rglob("*")):
        if path.is_dir():
            (site / path.relative_to(built)).mkdir(exist_ok=True)
        else:
            shutil.copyfile(path, site / path.relative_to(built))


def main() -> int:
    terms = ",".join(term for word in words(word_table()) for term in word.terms)
    command = [sys.executable, "-m", "sphinx", "--builder", "html", "--conf-dir", str(DOCS), "-D", f"terms={terms}"]
    command += ["--fail-on-warning", "--keep-going", "--quiet", "--doctree-dir", str(SCRATCH / "doctrees")]
    command += ["-D", f"html_extra_path={EXTRA}"]
    SCRATCH.mkdir(mode=0o700)
    try:
        gather()
        built = SCRATCH / "html"  # the notebooks' pictures are written beside it
        if code := subprocess.run([*command, str(GATHERED), built], check=False).returncode:
            return code
        publish(built, SITE)
    finally:
        shutil.rmtree(SCRATCH)
    wrong = broken(SITE)
    sys.stdout.writelines(f"{each}\n" for each in wrong)
    if not wrong:
        sys.stdout.write(f"{SITE / 'index.html'}\n")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
