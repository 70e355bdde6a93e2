"""A second click on a button of the live page, also in another tab, does no harm and shows no error."""

from collections.abc import Iterator
from contextlib import closing

import pytest
from playwright.sync_api import Browser, Locator, Page, expect

from pghc.cluster.embedded.backend import Embedded
from pghc.lab.live import show
from tests.helpers.browsing import Address, done, looking, part, serving
from tests.helpers.clusters import begun


@pytest.fixture
def address(chromium: Browser, cluster: Embedded) -> Iterator[Address]:
    """The clients pause between appends, which leaves a busy machine time to draw two tabs."""
    begun(cluster)
    with closing(show.watch(cluster)) as shown, serving(shown) as at:
        shown.control.think_seconds = 0.2
        yield at


def click_twice(button: Locator) -> None:
    """Two single clicks before the page can react to the first."""
    expect(button).to_be_enabled()
    button.evaluate("(button) => { button.click(); button.click(); }")


def ended(page: Page, order: str) -> int:
    """How many orders of this name have ended. None has had an error."""
    orders = page.evaluate("pghc.seen.until('did', Infinity)")
    assert [each["error"] for each in orders if each["error"]] == []
    return sum(each["name"] == order for each in orders)


def test_second_clicks_start_one_run_and_repair_once(chromium: Browser, address: str, page: Page) -> None:
    with looking(chromium, address) as other:
        for tab in (page, other):
            tab.check('.writers [value="causal"]')
            tab.select_option('[data-field="seconds"]', "600")
        held = []
        other.route("**/do", lambda route: held.append(route), times=1)
        other.click('aside [data-do="run"]')
        click_twice(page.locator('aside [data-do="run"]'))
        expect(part(page, "run")).to_contain_text("acknowledged")
        expect(part(other, "run")).to_contain_text("acknowledged")
        held.pop().continue_()
        expect(part(other, "story")).to_have_attribute("data-state", "writing")
        assert ended(page, "run") == 0

        click_twice(page.get_by_role("button", name="Cut a link"))
        done(page, "Cut us-east ⇄ ap-south")
        for action, text in (("pause", "Paused"), ("kill", "Killed")):
            page.click('[data-server="eu-west-replica-1"]')
            click_twice(page.locator(f'.inspector [data-do="{action}"]'))
            done(page, f"{text} eu-west-replica-1")
        click_twice(page.locator('aside [data-do="heal"]'))
        done(page, "Finished Repair all")
        click_twice(page.locator('aside [data-do="stop"]'))
        for tab in (page, other):
            expect(part(tab, "headline")).to_have_text("The run of causal has ended")
            expect(part(tab, "error")).to_be_hidden()
        assert (ended(page, "run"), ended(page, "heal")) == (1, 1)


def test_two_tabs_that_wait_to_start_the_same_writer_start_it_once(chromium: Browser, address: str, page: Page) -> None:
    page.select_option('[data-field="seconds"]', "600")
    page.get_by_role("button", name="Start naive").dblclick()
    with looking(chromium, address) as other:
        held = []
        other.route("**/do", lambda route: held.append(route), times=1)  # so the run lasts until the next click
        other.get_by_role("button", name="Start numbered").click()
        click_twice(page.get_by_role("button", name="Start numbered"))
        held.pop().fulfill(status=202)
        for tab in (page, other):
            expect(part(tab, "run")).to_contain_text("numbered: ")
            expect(tab.locator('aside [data-do="run"]')).to_have_text("Start")
        page.click('aside [data-do="stop"]')
        for tab in (page, other):
            expect(part(tab, "run")).to_contain_text("numbered: finished")
            expect(part(tab, "error")).to_be_hidden()
        assert ended(page, "run") == 2
