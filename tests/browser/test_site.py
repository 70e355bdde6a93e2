"""The course as pages: built by `make site`, and looked at in a real browser."""

import functools
import re
import subprocess
import threading
from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import nbformat
import pytest
from playwright.sync_api import Browser, Page, expect

import pghc
from tests.helpers.waiting import until

pytestmark = pytest.mark.timeout(1500)

ROOT = Path(__file__).parents[2]
LESSONS = sorted(f"{path.parent.name}/{path.stem}" for path in (ROOT / "notebooks").glob("[0-9]-*/*.ipynb"))


@pytest.fixture(scope="module")
def site() -> Path:
    """Its directory. Warnings and broken links are errors of `make site`."""
    subprocess.run(
        ["scripts/install/venv.sh", "site"], cwd=ROOT, check=True
    )  # pip warns of a slow index, which is no page
    done = subprocess.run(["make", "site"], cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "WARNING" not in done.stderr
    return ROOT / "docs/_build/html"


class Handler(SimpleHTTPRequestHandler):
    def log_message(self, *_: object) -> None:
        """In silence."""


@pytest.fixture(scope="module")
def base(site: Path) -> Iterator[str]:
    """Where it is served: below a path, as a project's pages often are."""
    place = site.with_name("served")
    place.mkdir(exist_ok=True)
    (place / "course").unlink(missing_ok=True)
    (place / "course").symlink_to(site)
    with ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(Handler, directory=str(place))) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/course/"
        server.shutdown()


def test_every_lesson_and_every_page_of_the_manual_is_in_the_site(site: Path) -> None:
    for name in LESSONS:
        assert 'class="cell_output' in (site / f"notebooks/{name}.html").read_text(), name
    for path in (*ROOT.glob("docs/*.md"), *ROOT.glob("docs/[!_]*/*.md")):
        page = path.relative_to(ROOT)
        is_first_page = str(page) == "docs/index.md"
        assert (site / ("index.html" if is_first_page else page.with_suffix(".html"))).exists(), path
    assert 'href="writer.py.html"' in (site / "pghc/core/__init__.py.html").read_text()


def test_no_lesson_asks_for_a_click_or_a_key_that_works_only_in_jupyterlab(site):
    for name in LESSONS:
        text = (site / f"notebooks/{name}.html").read_text()
        assert re.findall(r"click (?:your|the cell)|Shift\+Enter|check is green</summary>", text) == [], name


def test_the_reference_has_the_docstring_of_each_exported_name_and_of_each_that_a_lesson_imports(chromium, base):
    exported = [getattr(package, name) for package in (pghc, pghc.core) for name in dir(package) if name[0] != "_"]
    imported = {}
    for lesson in ROOT.glob("notebooks/[!.]*/*.ipynb"):
        code = "\n".join(cell.source for cell in nbformat.read(lesson, 4).cells if cell.cell_type == "code")
        exec("\n".join(re.findall(r"^from pghc.*", code, re.MULTILINE)), {}, imported)  # noqa: S102
    with chromium.new_context() as context:
        page = context.new_page()
        page.goto(f"{base}docs/lab/python.html")
        entries = page.locator("dl.py").all_text_contents()
    for each in filter(callable, [*exported, *imported.values()]):
        first_words = re.match(r"[\w ,]*", each.__doc__)[0]
        assert any(each.__name__ in entry and first_words in entry for entry in entries), each


@pytest.mark.exhaustive("it lays out every page")
def test_no_table_of_the_manual_hides_a_column_on_a_laptop(chromium, site, base):
    hidden = {}
    with chromium.new_context(viewport={"width": 1280, "height": 800}) as context:
        page = context.new_page()
        for path in site.rglob("*.html"):
            if 'class="table-wrapper' in path.read_text():
                page.goto(base + str(path.relative_to(site)))
                tables = page.locator(".table-wrapper")
                hidden[path] = max(tables.evaluate_all("(all) => all.map((e) => e.scrollWidth - e.clientWidth)"))
    assert site / "docs/performance.html" in hidden
    assert {path: pixels for path, pixels in hidden.items() if pixels > 0} == {}


def fits(page: Page, width: int) -> bool:
    return page.evaluate("document.documentElement.scrollWidth") <= width


@pytest.mark.exhaustive("it loads every page once more")
def test_no_page_scrolls_sideways_every_picture_is_there_and_no_other_host_is_asked(
    chromium: Browser, site: Path, base: str
) -> None:
    context = chromium.new_context()
    page = context.new_page()
    asked: list[str] = []
    complaints: list[str] = []
    page.on("request", lambda request: asked.append(request.url))
    page.on("pageerror", lambda error: complaints.append(str(error)))
    page.on("console", lambda message: complaints.append(message.text) if message.type == "error" else None)
    names = sorted(str(path.relative_to(site)) for path in site.rglob("*.html"))
    names = [
        name for name in names if not name.startswith("recordings/") or "causal-lost" in name
    ]  # all have one layout
    assert len(names) > len(LESSONS)
    pictures = 0
    for name in names:
        page.goto(base + name)
        for width in (400, 900, 1600):
            page.set_viewport_size({"width": width, "height": 900})
            # A recording draws itself again in the next frame
            until(f"{name} fits into {width} px", partial(fits, page, width))
        broken = "[...document.images].filter((each) => !each.complete || !each.naturalWidth).map((each) => each.src)"
        assert page.evaluate(broken) == [], name
        pictures += page.evaluate("document.images.length")
    assert pictures > len(LESSONS)
    page.set_viewport_size({"width": 400, "height": 900})
    page.goto(base + next(name for name in names if "01-causality" in name))
    assert page.locator(".cell_output img").first.bounding_box()["width"] > 600, "a phone scrolls a figure by itself"
    assert all(url.startswith((base, "data:")) for url in asked), asked
    assert complaints == []
    context.close()


@pytest.mark.exhaustive("a further state of the page")
def test_the_first_page_starts_by_itself_and_plays_what_the_visitor_chooses(chromium: Browser, base: str) -> None:
    context = chromium.new_context(viewport={"width": 1280, "height": 800})
    page = context.new_page()
    page.goto(base)
    frame = page.frame_locator("#recording")
    expect(frame.locator(".verdict")).to_contain_text("Invalid", timeout=30_000)
    page.get_by_label("causal").check()
    expect(frame.locator("[data-part=run]")).to_contain_text("causal", timeout=60_000)
    frame.locator('[aria-label^="Time:"]').fill("1000")
    expect(frame.locator(".verdict")).to_contain_text("every link holds")
    context.close()


def test_the_first_page_says_what_pghc_is_and_then_shows_a_recording(chromium: Browser, base: str) -> None:
    with chromium.new_context(viewport={"width": 1440, "height": 900}) as context:
        page = context.new_page()
        page.goto(base)
        frame = page.frame_locator("#recording")
        expect(page.get_by_text("PGHC is a Jupyter lab")).to_be_in_viewport(ratio=1)
        first_link = page.locator("article p a").first
        expect(first_link).to_have_text("Begin with lesson 01")
        expect(first_link).to_have_attribute("href", "notebooks/1-core/01-causality.html")
        expect(frame.locator(".verdict")).to_contain_text("Invalid")
        page.locator("#recording").scroll_into_view_if_needed()
        expect(page.locator("#recording")).to_be_in_viewport(ratio=1)
        expect(frame.locator(".frame")).to_be_in_viewport(ratio=1)
        expect(page.get_by_role("link", name="run the lab yourself")).to_have_attribute("href", "README.html")
        page.set_viewport_size({"width": 390, "height": 844})
        until("the frame has grown", lambda: frame.locator("html").evaluate("(all) => all.scrollHeight <= innerHeight"))


def test_after_back_the_buttons_name_the_recording_that_plays(chromium: Browser, base: str) -> None:
    with chromium.new_context(reduced_motion="reduce") as context:
        page = context.new_page()
        page.goto(f"{base}search.html")
        page.goto(base)
        frame = page.frame_locator("#recording")

        def plays_the_chosen_one() -> bool:
            writer, fault = (button.input_value() for button in page.locator("#chooser :checked").all())
            return page.frames[-1].url == f"{base}recordings/{writer}-{fault}.html"

        for choice in ("causal", "a cut link"):
            page.get_by_label(choice).check()
            until("the choice plays", plays_the_chosen_one)
            expect(frame.locator(".card")).to_have_count(3)
        page.evaluate("setTimeout(() => history.back())")  # later, or the page may be gone before it answers
        expect(page).to_have_url(f"{base}search.html", timeout=60_000)
        page.go_forward()
        expect(page.get_by_label("a cut link")).to_be_checked()
        until("the choice plays again", plays_the_chosen_one)


@pytest.mark.parametrize(
    ("theme", "ground", "region"), [("dark", "rgb(20, 22, 26)", "#5DB2EE"), ("light", "rgb(255, 255, 255)", "#0072B2")]
)
def test_the_recording_follows_the_sites_switch_for_dark_and_light(chromium, base, theme, ground, region):
    with chromium.new_context(color_scheme="null") as context:  # an emulated scheme would overrule the frame's
        page = context.new_page()
        page.goto(base)
        frame = page.frame_locator("#recording")
        expect(frame.locator(".card")).to_have_count(3, timeout=60_000)
        while page.locator("body").get_attribute("data-theme") != theme:
            page.locator(".theme-toggle:visible").click()
        expect(frame.locator(".pghc-live")).to_have_css("background-color", ground)
        expect(frame.locator(".globe .shape").first).to_have_attribute("fill", region)


def test_a_search_for_change_the_regions_leads_to_the_commands(chromium: Browser, base: str) -> None:
    with chromium.new_context() as context:
        page = context.new_page()
        page.goto(f"{base}search.html?q=change+the+regions")
        page.locator("ul.search a").first.click()
        expect(page.locator("section:target")).to_contain_text("pghc up --topology FILE")


@pytest.mark.exhaustive("a further state of the page")
def test_a_recording_plays_from_a_file_too(chromium: Browser, site: Path) -> None:
    page = chromium.new_page()
    page.goto((site / "recordings/naive-none.html").as_uri())
    expect(page.locator(".card")).to_have_count(3)
    page.locator('[aria-label^="Time:"]').fill("1000")
    expect(page.locator("[data-rival]").first).to_be_visible()
    page.close()


def test_one_click_shows_a_figure_and_its_answer_and_code_stays_in_its_box(chromium: Browser, base: str) -> None:
    with chromium.new_context(viewport={"width": 1400, "height": 900}) as context:
        page = context.new_page()
        page.goto(f"{base}notebooks/1-core/01-causality.html")
        figure, answer = page.locator("#one-slow-link img"), page.get_by_text("no server is to blame")
        expect(figure).to_be_hidden()
        expect(answer).to_be_hidden()
        page.get_by_text("Show the result").click()
        expect(figure).to_be_visible()
        assert "question" in figure.get_attribute("alt")
        expect(answer).to_be_visible()
        expect(page.locator("#questions").get_by_role("link", name="your own copy")).to_be_visible()
        page.goto(f"{base}notebooks/2-deeper/06-many-masters.html")
        assert page.locator(".cell_input pre").evaluate_all("(all) => all.every((e) => e.scrollWidth <= e.clientWidth)")
