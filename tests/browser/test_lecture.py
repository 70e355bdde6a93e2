"""The live page and its recordings at the pace of a lecture. The tests advance the clocks of page and server."""

import gzip
import json
import re
import runpy
import time
from bisect import bisect_right
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from queue import SimpleQueue
from types import SimpleNamespace

import pytest
from playwright.sync_api import Browser, Page, expect

from pghc.cluster.embedded.backend import Embedded
from pghc.lab.live import page as server
from pghc.lab.live import widget
from pghc.lab.live.control import hello
from pghc.lab.live.events import MOST, Stream, make
from pghc.lab.live.show import Show
from tests.helpers.browsing import SECONDS, opened, part, serving
from tests.helpers.git import git, lacks
from tests.helpers.lecturing import Lecture, events_in, recorded
from tests.helpers.playing import Played, play
from tests.helpers.release import VERSION_0_7

FORKED = "Each region counts alone, so the chain has forked"


@pytest.fixture
def lecture(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Lecture:
    lecture = Lecture(Stream(), tmp_path)
    for module in (server, widget):
        monkeypatch.setattr(module, "time", SimpleNamespace(time=lecture.time, monotonic=time.monotonic))
    return lecture


@pytest.fixture
def shown(lecture: Lecture, tmp_path: Path) -> Show:
    backend = Embedded(tmp_path / "none")
    shown = Show(hello(backend), lecture.stream)
    shown.backend, shown.control = backend, lecture  # a save needs only its history
    return shown


@pytest.fixture
def address(shown: Show) -> Iterator[str]:
    with serving(shown) as at:
        yield at


@pytest.fixture
def page(chromium: Browser, address: str) -> Iterator[Page]:
    with opened(chromium) as page:
        page.clock.install()
        page.goto(address)
        yield page


def catch_up(page: Page, lecture: Lecture, seconds: int) -> None:
    """Advance the page's clock, and wait until it has drawn the lecture's present."""
    page.clock.fast_forward(1000 * seconds)
    newest = max(event["t"] for event in events_in(lecture.stream))
    page.wait_for_function("(time) => globalThis.pghc?.seen.last >= time && pghc.player.time >= time", arg=newest)
    page.evaluate("pghc.soon()")
    page.wait_for_function("() => pghc.drawAt > 0")


def shows_the_fork(page: Page) -> None:
    expect(part(page, "headline")).to_have_text(FORKED)
    expect(part(page, "verdict")).to_contain_text("Different entries have number 1.")
    expect(page.locator('[data-rival="1"]')).to_have_count(3)
    page.get_by_role("button", name="show the newest").click()
    expect(page.locator('[data-entry="20"][data-state="here"]')).to_have_count(3)
    page.get_by_role("button", name="See how it happens").click()
    expect(part(page, "headline")).to_have_text(re.compile(r"The way of entry 1 from \S+, written with naive"))
    page.click('[data-step="wait"]')
    expect(part(page, "step")).to_contain_text("inserts its own entry 1")


# A long talk


@pytest.mark.parametrize(("seconds", "per_second"), [(600, 0.3), (7200, 20)], ids=["ten minutes", "a full stream"])
def test_a_fork_and_its_reason_stay_while_the_speaker_talks_also_after_a_reload(
    page: Page, lecture: Lecture, seconds: int, per_second: float
) -> None:
    lecture.run("naive-none")
    expect(part(page, "headline")).to_have_text(FORKED)
    lecture.talk(seconds, per_second)
    catch_up(page, lecture, seconds)
    shows_the_fork(page)
    page.reload()
    shows_the_fork(page)


def test_a_widget_that_is_opened_after_two_hours_shows_the_fork(
    chromium: Browser, shown: Show, lecture: Lecture
) -> None:
    lecture.run("naive-none")
    lecture.talk(7200)
    with closing(widget.Watch(shown)) as view, opened(chromium) as page:
        sent: SimpleQueue[object] = SimpleQueue()
        view.send = sent.put
        view._handle_order(view, {"do": "open"}, [])
        model = f"{{get: () => ({json.dumps(shown.view)}), send() {{}}, on: (_, hear) => (globalThis.hear = hear)}}"
        page.add_style_tag(content=view._css)
        page.add_script_tag(content=f"{view._esm}\nrender({{model: {model}, el: document.body}});", type="module")
        page.wait_for_function("() => Boolean(globalThis.hear)")
        page.evaluate("(text) => hear(JSON.parse(text))", json.dumps(sent.get(timeout=SECONDS)))
        shows_the_fork(page)


def test_the_first_fault_of_a_long_and_fast_run_stays_and_the_page_holds_no_more_than_the_stream(
    page: Page, lecture: Lecture
) -> None:
    lecture.talk(20)
    catch_up(page, lecture, 20)
    lecture.long_run(600, 30, wrong=5)
    catch_up(page, lecture, 600)
    assert lecture.stream.last > 2 * MOST
    held = """() => [...pghc.seen.states.values(), ...pghc.seen.chains.flatMap((chain) => [
        chain.bad, [...chain.assigned], chain.entries.flatMap((entry) => entry.times)])].flat().length"""
    assert page.evaluate(held) <= len(events_in(lecture.stream)) < 1.2 * MOST
    expect(part(page, "verdict")).to_contain_text("Its hash does not follow from entry 4.")
    expect(page.locator('[data-entry="5"].wrong')).to_have_count(3)
    page.get_by_role("button", name="See how it happens").click()
    expect(part(page, "headline")).to_have_text(re.compile(r"The way of entry \d\d? from \S+, written with numbered"))
    page.click('[data-step="number"]')
    expect(part(page, "step")).to_contain_text("ZooKeeper's leader in")


# Replays


def slide(played: Played, value: int) -> float:
    """Move the slider, and return the time that is then drawn."""
    played.page.locator('[aria-label^="Time:"]').fill(str(value))
    played.go(now := played.page.evaluate("pghc.player.time"))
    return now


@pytest.mark.parametrize("pause", [20, 7200])
def test_a_replay_reaches_each_run_however_long_the_pause_between_them(
    tab: Page, shown: Show, lecture: Lecture, tmp_path: Path, pause: int
) -> None:
    for name in ("naive-none", "causal-none"):
        lecture.run(name)
        lecture.talk(pause)
    shown.save(path := tmp_path / "lecture.jsonl.gz")
    played = play(tab, path, tmp_path)
    headlines = []
    for value in range(0, 1001, 100):
        slide(played, value)
        headlines.append(part(tab, "headline").inner_text())
    assert FORKED in headlines
    assert "Each writer takes a number and waits for its turn" in headlines
    assert headlines[-1] == "The run of causal has ended"
    played.go(played.time("run", state="done"))
    shows_the_fork(tab)
    tab.keyboard.press("Escape")
    played.go(played.time("run", state="done") + 6000)
    tab.click('[data-do="time"]')
    expect(part(tab, "run")).to_contain_text("causal")  # playing skips the pause


def test_after_a_long_pause_the_slider_stays_where_it_is_put_and_no_step_leads_before_the_beginning(
    tab: Page, shown: Show, lecture: Lecture, tmp_path: Path
) -> None:
    lecture.stream.put(make("up", 1000 * lecture.time(), server="us-east-primary", state="running"))
    for name in ("naive-none", "causal-none"):
        lecture.talk(7200)
        lecture.run(name)
    shown.save(path := tmp_path / "lecture.jsonl.gz")
    played = play(tab, path, tmp_path)
    slide(played, 250)
    expect(tab.locator('[aria-label^="Time:"]')).to_have_value("250")
    beginning = slide(played, 0)
    assert tab.evaluate("() => { pghc.player.step(-1); return pghc.player.time; }") == beginning


def shows_only_states_that_existed(played: Played, lecture: Lecture) -> None:
    page = played.page
    page.get_by_text("Charts and table").click()
    for value in (0, 1, 10, 50, 500, 1000):
        entries = bisect_right(lecture.entries_at, slide(played, value))
        if entries:
            assert page.locator(".count").all_inner_texts() == [f"{entries:,} entr{'ies' if entries > 1 else 'y'}"] * 3
            assert f"Valid up to entry {entries:,}" in part(page, "verdict").inner_text()
        assert "another program" not in part(page, "run").inner_text()
        assert entries or value <= 1


@pytest.mark.parametrize("per_second", [2, 30], ids=["all events", "a full stream"])
def test_the_replay_of_a_long_run_shows_only_states_that_existed(
    tab: Page, shown: Show, lecture: Lecture, tmp_path: Path, per_second: int
) -> None:
    lecture.long_run(360, per_second)
    lecture.history.write_bytes(b"\n".join(recorded("causal-none")[0]))  # so that the save needs no servers
    shown.save(path := tmp_path / "long.jsonl.gz")
    played = play(tab, path, tmp_path)
    shows_only_states_that_existed(played, lecture)
    slide(played, 10)
    assert int(re.findall(r"peak ([\d,]+)", tab.inner_text(".curves"))[0].replace(",", "")) <= per_second + 2


def test_a_long_run_that_version_0_7_has_saved_shows_only_states_that_existed(tab: Page, tmp_path: Path) -> None:
    (code := tmp_path / "stream.py").write_bytes(
        git("show", f"{VERSION_0_7}:pghc/live/stream.py") or lacks(VERSION_0_7)
    )
    lecture = Lecture(runpy.run_path(str(code))["Stream"](), tmp_path)
    lecture.long_run(360, 2)
    lines, live = recorded("causal-none")
    last = json.loads(lines[-1]) | {"live": live | {"events": events_in(lecture.stream)}}
    (path := tmp_path / "old.jsonl.gz").write_bytes(gzip.compress(b"\n".join([*lines[:-1], json.dumps(last).encode()])))
    shows_only_states_that_existed(play(tab, path, tmp_path), lecture)


# The token


def test_without_its_token_the_page_says_what_to_do_and_it_loads_when_the_token_is_added(
    chromium: Browser, address: str
) -> None:
    with chromium.new_page() as page:
        page.goto(address.partition("#")[0])
        expect(page.get_by_role("alert")).to_contain_text("Open the whole address that `pghc watch` has printed")
        page.goto(address)
        expect(page.locator(".card")).to_have_count(3)
