"""A run on the live page that ends during a fault, its verdict after the repair, and lost data."""

import re
from pathlib import Path

from playwright.sync_api import Browser, Locator, Page, expect

from pghc.app.histories.checker import check_history
from pghc.app.histories.history import read_history
from pghc.cluster.embedded.backend import Embedded
from tests.helpers.browsing import done, opened, part, run, stop

FINISHED = re.compile(r"causal: finished, [1-9][0-9,]* appends? acknowledged")


def word(page: Page) -> Locator:
    return part(page, "verdict").locator(".word")


def run_causal(page: Page) -> None:
    """Start it, and wait until entries have reached all regions."""
    run(page, "causal")
    expect(word(page)).to_have_text(re.compile(r"Valid up to entry \d\d"))


def cells(page: Page, region: str, state: str) -> Locator:
    return page.locator(f'.entry[data-in="{region}"][data-state="{state}"]')


def test_a_run_that_is_stopped_without_a_quorum_is_finished_and_the_next_start_says_why_it_cannot(page: Page) -> None:
    run_causal(page)
    page.get_by_role("button", name="Kill 2 ZooKeeper servers").click()
    expect(part(page, "run")).to_contain_text("6 waiting")
    page.click('aside [data-do="stop"]')
    expect(part(page, "run")).to_contain_text(FINISHED)
    expect(part(page, "run")).to_contain_text("with unknown outcome")
    expect(part(page, "error")).to_be_hidden()
    counts = part(page, "run").inner_text()

    page.check('.writers [value="naive"]')
    page.click('aside [data-do="run"]')
    expect(part(page, "error")).to_contain_text('ZooKeeper has no majority. Press "Repair all"')
    page.click('aside [data-do="heal"]')
    expect(part(page, "headline")).to_have_text("The run of causal has ended")
    expect(word(page)).to_have_text("Valid")
    expect(part(page, "run")).to_have_text(counts)


def test_a_repair_by_another_program_renews_the_verdict_ten_minutes_after_the_run(
    chromium: Browser, address: str, cluster: Embedded, tmp_path: Path
) -> None:
    with opened(chromium) as page:
        page.clock.install()
        page.goto(address)
        run_causal(page)
        cluster.kill("eu-west-primary")
        expect(part(page, "headline")).to_have_text("The primary of eu-west is stopped")
        stop(page)
        expect(word(page)).to_have_text("Unknown")
        page.clock.fast_forward("10:00")
        cluster.up()
        expect(word(page)).to_have_text("Valid")
        expect(part(page, "run")).to_contain_text(FINISHED)
        with page.expect_download() as download:
            page.click('[data-do="save"]')
        download.value.save_as(path := tmp_path / "saved.jsonl.gz")
    assert check_history(read_history(path)).valid


def test_a_lost_region_is_drawn_as_lost_until_repair_all_rebuilds_it(page: Page) -> None:
    run_causal(page)
    stop(page)
    page.click('[data-choose="ap-south"]')
    page.click('.inspector [data-do="lose"]')
    expect(part(page, "headline")).to_have_text("ap-south is lost, with all disks")
    expect(cells(page, "ap-south", "here")).to_have_count(0)
    stored = cells(page, "us-east", "here").count()
    assert stored
    expect(cells(page, "ap-south", "lost")).to_have_count(stored)

    page.click('[data-choose="ap-south"]')
    expect(part(page, "inspector")).to_contain_text("Servers that have lost their disks: 4 of 4.")
    page.click('aside [data-do="heal"]')
    done(page, "Finished Repair all")
    expect(cells(page, "ap-south", "here")).to_have_count(stored)
