"""The view "Follow one append" shows the times that were recorded, and the step that a writer leaves out."""

import re
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Page, expect

from pghc.lab.live.events import Event, field
from tests.helpers.browsing import opened, part
from tests.helpers.playing import Played, play


def follow(played: Played, time: float) -> tuple[int, str]:
    """Press the button at this time. Returns the entry's number and its client's region."""
    played.go(time)
    played.page.click('[data-do="follow"]')
    headline = part(played.page, "headline")
    expect(headline).to_contain_text("The way of entry")
    [(number, region)] = re.findall(r"entry (\d+) from ([\w-]+)", headline.inner_text())
    return int(number), region


def step(page: Page, name: str) -> str:
    page.click(f'[data-step="{name}"]')
    expect(page.locator(f'[data-step="{name}"]')).to_have_attribute("aria-current", "step")
    return part(page, "step").inner_text()


def milliseconds(text: str) -> list[float]:
    return [float(found.replace(",", "")) for found in re.findall(r"([\d.,]+) ms", text)]


def shown(page: Page, name: str) -> float:
    """The time on the button of a step."""
    return milliseconds(page.inner_text(f'[data-step="{name}"] small'))[0]


def skipped(page: Page) -> list[str]:
    return page.locator(".steps .missing span").all_text_contents()


def row(played: Played, number: int, region: str) -> Event:
    return played.find("row", number=number, region=region)[0]


def about(value: float) -> object:
    return pytest.approx(value, abs=0.51)


def test_causal_waits_for_the_entry_before_it_and_every_time_is_a_recorded_one(tab: Page, tmp_path: Path) -> None:
    played = play(tab, "causal-none", tmp_path)
    number, region = follow(played, played.time("doing", name="stop"))
    own = row(played, number, region)
    before = row(played, number - 1, region)
    asked = field(own, "asked")
    assigned = played.time("num", position=field(own, "position"))
    traces = [trace for report in played.find("clients", region=region) for trace in field(report, "traces")]
    [heard] = [trace["numbered"] for trace in traces if trace["waited"] <= own["t"] <= trace["inserted"]]
    assert skipped(tab) == []
    assert step(tab, "ask") == f"A client in {region} asks its writer to append an entry."
    assert milliseconds(step(tab, "number")) == [about(heard - assigned)]
    assert tab.locator(f'[data-entry="{number - 1}"][data-in="{region}"]').get_attribute("data-state") == "coming"
    waiting = step(tab, "wait")
    assert waiting.startswith(f"Its hash depends on entry {number - 1}, which is not in {region} yet")
    assert milliseconds(waiting) == [about(before["t"] - heard)]
    assert tab.locator(f'[data-entry="{number - 1}"][data-in="{region}"]').get_attribute("data-state") == "here"
    assert step(tab, "insert").endswith(f"with a hash of entry {number - 1}.")
    assert shown(tab, "insert") == about(own["t"] - asked)
    arrivals = sorted({event["t"] - asked for event in played.find("row", number=number, origin="mesh")})
    assert sorted(milliseconds(step(tab, "spread"))) == [about(arrival) for arrival in arrivals]
    tab.click('[data-do="next"]')
    expect(tab.locator(".map")).to_be_visible()
    expect(tab.locator('[data-do="follow"]')).to_be_focused()


def test_naive_skips_the_number_and_the_wait_and_so_forks(tab: Page, tmp_path: Path) -> None:
    played = play(tab, "naive-none", tmp_path)
    number, _ = follow(played, played.time("doing", name="stop"))
    assert number == min(field(event, "number") for event in played.find("rivals"))
    assert skipped(tab) == ["Agree on a number", "Wait for earlier entries"]
    assert step(tab, "number").endswith(f"takes number {number} without asking anyone.")
    assert re.search(
        rf"[\d.]+ ms before its insert, \S+ inserts its own entry {number}, which has not reached", step(tab, "wait")
    )
    assert step(tab, "spread").endswith(f"another entry {number} has taken its place, so the chain forks.")
    expect(tab.locator(f'[data-rival="{number}"]')).to_have_count(3)


def test_numbered_skips_the_wait_and_so_writes_a_wrong_hash(tab: Page, tmp_path: Path) -> None:
    played = play(tab, "numbered-none", tmp_path)
    number, region = follow(played, played.time("doing", name="stop"))
    assert played.find("bad", number=number)
    assert skipped(tab) == ["Wait for earlier entries"]
    assert f"gives it number {number}" in step(tab, "number")
    late = row(played, number - 1, region)["t"] - row(played, number, region)["t"]
    assert milliseconds(step(tab, "wait")) == [about(late)]
    assert step(tab, "insert").endswith(f"does not follow from entry {number - 1}, so the chain is broken here.")


def test_locked_waits_for_the_lock(tab: Page, tmp_path: Path) -> None:
    played = play(tab, "locked-none", tmp_path)
    number, region = follow(played, played.time("doing", name="stop"))
    asked = field(row(played, number, region), "asked")
    traces = [trace for report in played.find("clients", region=region) for trace in field(report, "traces")]
    locked = min(trace["locked"] for trace in traces if trace["locked"] > asked)
    assert milliseconds(step(tab, "lock")) == [about(locked - asked)]


def test_broadcast_computes_the_row_in_every_region_after_its_number_was_assigned(tab: Page, tmp_path: Path) -> None:
    played = play(tab, "broadcast-none", tmp_path)
    follow(played, played.time("doing", name="stop"))
    assert "no row of another region is needed" in step(tab, "wait")
    assert 0 < shown(tab, "number") < shown(tab, "insert")
    assert step(tab, "spread").startswith("The same row is computed from ZooKeeper's log in")
    rows = played.find("row", origin="log", timed=1)
    assert rows
    assert all(field(event, "asked") < event["t"] for event in rows)


def test_a_click_on_an_entry_behind_a_cut_shows_that_it_came_from_the_log(tab: Page, tmp_path: Path) -> None:
    played = play(tab, "causal-cut", tmp_path)
    completed = played.find("row", region="ap-south", node="us-east-primary", origin="here")[-1]
    played.go(completed["t"])
    tab.click(f'[data-entry="{field(completed, "number")}"][data-in="ap-south"]')
    expect(part(tab, "headline")).to_contain_text(f"entry {field(completed, 'number')} from us-east")
    for _ in range(4):
        tab.keyboard.press("ArrowRight")
    expect(part(tab, "step")).to_contain_text("computed from ZooKeeper's log in ap-south")


@pytest.mark.exhaustive("a further state of the page")
def test_on_a_phone_no_label_crosses_an_arrow(chromium: Browser, tmp_path: Path) -> None:
    crossed = """(label) => {
        const { x, y, width, height } = label.getBBox();
        return [...label.closest("svg").querySelectorAll(".arrow")].some((arrow) =>
            Array.from({ length: arrow.getTotalLength() }, (_, at) => arrow.getPointAtLength(at)).some(
                (point) => point.x > x && point.x < x + width && point.y > y + 2 && point.y < y + height - 2));
    }"""
    with opened(chromium, 390, 844, reduced_motion="reduce") as page:
        for writer in ("naive", "numbered", "causal", "broadcast"):
            played = play(page, f"{writer}-none", tmp_path)
            follow(played, played.time("doing", name="stop"))
            step(page, "spread")
            labels = page.locator(".diagram .mark text")
            assert labels.count() >= 5, writer
            assert labels.evaluate_all(f"(all) => all.filter({crossed}).map((each) => each.textContent)") == [], writer
