"""What the manual says is so: its links, commands, variables, messages and files."""

import re
import shlex
from pathlib import Path

import pytest
import typer.main

from pghc.app.histories.checker import check_history
from pghc.app.histories.history import read_history
from pghc.cli import commands
from pghc.cluster.topology_files import load
from tests.helpers import ROOT
from tests.helpers.git import git

PAGES = {
    str(path.relative_to(ROOT)): path.read_text()
    for pattern in (
        "*.md",
        "[a-z]*/README.md",
        "examples/*/README.md",
        "notebooks/*.md",
        "docs/*.md",
        "docs/[!_]*/*.md",
    )
    for path in sorted(ROOT.glob(pattern))
}
MANUAL = "\n".join(PAGES.values())
SOURCES = [
    path
    for pattern in ("pghc/**/*.py", "scripts/**/*.sh", "cluster/**/*.sh", "cluster/hub/*.py")
    for path in sorted(ROOT.glob(pattern))
]
CODE = "\n".join(path.read_text() for path in SOURCES)


@pytest.mark.parametrize("page", PAGES)
def test_every_link_leads_to_a_file(page: str) -> None:
    for target in re.findall(r"\]\(([^)\s]+)\)", PAGES[page]):
        path, _, anchor = target.partition("#")
        if re.match(r"[a-z]+:", target):
            continue
        there = (ROOT / page).parent / path if path else ROOT / page
        assert there.exists(), f"{page}: {target}"
        if anchor:
            assert anchor in anchors(there), target


def anchors(page: Path) -> list[str]:
    headings = re.findall(r"^#+ (.*)", page.read_text(), re.MULTILINE)
    return [re.sub(r"[^\w -]", "", each).lower().replace(" ", "-") for each in headings]


def missing_pages(text: str) -> list[str]:
    """The pages below docs/, with their anchors, that ``text`` names and that do not exist."""
    without_addresses = re.sub(r"https?://[^\s)]+", "", text)
    missing = []
    for name, anchor in re.findall(r"\b(docs/[\w/-]+\.md)(?:#([\w-]+))?", without_addresses):
        if not (ROOT / name).exists():
            missing.append(name)
        elif anchor and anchor not in anchors(ROOT / name):
            missing.append(f"{name}#{anchor}")
    return missing


def test_no_file_names_a_page_or_an_anchor_that_does_not_exist() -> None:
    tracked = git("ls-files", "-z")
    known = [*PAGES, *(str(path.relative_to(ROOT)) for path in SOURCES)]
    names = tracked.decode().split("\0") if tracked else known  # a copy may lack .git
    missing = {
        name: missing_pages((ROOT / name).read_text(errors="replace")) for name in names if (ROOT / name).is_file()
    }
    assert {name: pages for name, pages in missing.items() if pages} == {}


@pytest.mark.parametrize("name", ["glossary.md", "lab/verdicts.md#nowhere"])
def test_a_moved_page_and_a_wrong_anchor_are_noticed(name: str) -> None:
    text = f"See docs/lab/verdicts.md#anomalies, https://example.org/docs/{name} and docs/{name}."
    assert missing_pages(text) == [f"docs/{name}"]


def documented(program: str) -> list[str]:
    """Each command of the manual, in code blocks and in the text."""
    blocks = re.findall(r"```(?:sh|console|text)\n(.*?)```", MANUAL, re.DOTALL)
    lines = [line.partition(" #")[0].removeprefix("$ ").strip() for block in blocks for line in block.splitlines()]
    inline = re.findall(r"`([^`\n]+)`", re.sub(r"```.*?```", "", MANUAL, flags=re.DOTALL))
    return sorted({each for each in [*lines, *inline] if each.startswith(f"{program} ")})


PGHC = typer.main.get_command(commands.load())
#: What stands for a value in the manual.
VALUES = {"COMMAND": "status", "FILE": "README.md", "NOTEBOOK": "README.md", "DIRECTORY": "somewhere"}


@pytest.mark.parametrize("line", [each for each in documented("pghc") if not re.search("--help|--version", each)])
def test_every_documented_command_is_understood(line: str) -> None:
    words = [VALUES.get(word, word) for word in shlex.split(line)[1:]]
    command = PGHC
    while hasattr(command, "commands") and words:
        command, words = command.commands[words[0]], words[1:]
    needed = [each for each in command.params if each.param_type_name == "argument" and each.required]
    if words or not (needed or hasattr(command, "commands")):  # else the manual names the command alone
        command.make_context("pghc", words)


@pytest.mark.parametrize("line", documented("make"))
def test_every_documented_target_can_be_made(line: str) -> None:
    assert re.search(rf"^{shlex.split(line)[1]}:", (ROOT / "Makefile").read_text(), re.MULTILINE)


def test_every_script_and_module_that_the_manual_runs_exists() -> None:
    modules = re.findall(r"python -m ((?:pghc|benchmarks)\.[\w.]+)", MANUAL)
    scripts = re.findall(r"(?:cluster|scripts)/[\w./-]+\.(?:sh|py)", MANUAL)
    assert modules
    assert scripts
    for module in modules:
        path = ROOT / module.replace(".", "/")
        assert path.with_suffix(".py").exists() or (path / "__main__.py").exists(), module
    for name in scripts:
        assert (ROOT / name).exists() or (ROOT / "pghc" / name).exists(), name


def test_every_variable_that_the_code_reads_is_in_the_manual_and_the_other_way_round() -> None:
    settings = {f"PGHC_API_{name}" for name in ("WRITER", "LOG_LEVEL", "LIVE_PAGE")}  # read as a family
    read = {*re.findall(r"PGHC_[A-Z_]*[A-Z]\b", CODE)} - {"PGHC_API"} | settings
    of_tests = {"PGHC_PICTURES", "PGHC_TEST_TIMES"}
    assert {*re.findall(r"PGHC_[A-Z_]*[A-Z]\b", MANUAL)} - of_tests == read
    settings_page = PAGES["docs/lab/cli.md"].partition("## Environment variables")[2]
    for name in re.findall(r"`([A-Z_]+)`", settings_page + PAGES["docs/install.md"]):  # also other programs' variables
        assert name in CODE or name == "PGHOST", name


def test_every_message_of_the_troubleshooting_page_is_one_of_ours() -> None:
    page = PAGES["docs/lab/troubleshooting.md"]
    said = re.sub(r'"\s*\n?\s*f?"', "", CODE)  # a message may go over several lines
    said += (ROOT / "pghc/course/jupyter/config/labextensions/pghc/extension.js").read_text()
    messages = re.findall(r"`([^`]+)`", "".join(re.findall(r"^\| (`.*?`) \|", page, re.MULTILINE)))
    assert messages
    for message in messages:
        pattern = ".*".join(re.escape(part) for part in re.split(r"\b[A-Z]{4,}\b", message))
        assert re.search(pattern, said), message


def test_the_example_of_a_verdict_is_what_its_command_prints() -> None:
    [(path, said)] = re.findall(r"\$ pghc check (\S+)\n(.*?)\n```", PAGES["docs/lab/verdicts.md"], re.DOTALL)
    assert " ".join(said.split()) == str(check_history(read_history(ROOT / path)))


FOR_CONTRIBUTORS = PAGES["CONTRIBUTING.md"] + PAGES["docs/lab/lesson-conventions.md"]


@pytest.mark.parametrize("name", sorted({*re.findall(r"`([\w.-]+/[\w./-]*)`", FOR_CONTRIBUTORS)}))
def test_every_path_that_contributing_names_exists(name: str) -> None:
    assert (ROOT / name).exists()


def test_the_readme_links_to_every_page_of_the_manual():
    linked = {*re.findall(r"\]\(([^)#]+)", PAGES["README.md"])}
    unlinked = {page for page in PAGES if page.startswith("docs/")} - linked
    assert unlinked == {
        "docs/index.md",
        "docs/lab/lesson-conventions.md",
    }  # the site's first page; part of Contributing


def test_the_manuals_topology_file_loads(tmp_path):
    [text] = re.findall(r"```toml\n(.*?)```", PAGES["docs/lab/cli.md"], re.DOTALL)
    (tmp_path / "world.toml").write_text(text)
    world = load(str(tmp_path / "world.toml"))
    assert (world.delay_ms("north", "south"), world.delay_ms("south", "north")) == (70, 85)
