"""A primary is lost, followed and rebuilt by the page's buttons, while clients write."""

import re
from collections.abc import Iterator
from contextlib import closing

import pytest
from playwright.sync_api import Browser, expect

from pghc.cluster.embedded.backend import Embedded
from pghc.lab.live import show
from tests.helpers.browsing import done, looking, part, run, serving, stop
from tests.helpers.clusters import embedded


@pytest.fixture
def own_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Embedded]:
    """Roles change in it."""
    with embedded(tmp_path_factory, "replacing") as backend:
        yield backend


@pytest.mark.exhaustive("the page only starts the fail-over, which has its own tests")
def test_a_primary_is_lost_followed_and_rebuilt_by_buttons_while_clients_write(
    chromium: Browser, own_cluster: Embedded
) -> None:
    with closing(show.watch(own_cluster)) as shown, serving(shown) as address, looking(chromium, address) as page:
        run(page, "causal")
        page.click('[data-server="eu-west-primary"]')
        page.hover('.inspector [data-do="lose"]')
        expect(part(page, "same")).to_contain_text("pghc fault lose eu-west-primary")
        page.click('.inspector [data-do="lose"]')
        expect(page.locator('[data-server="eu-west-primary"]')).to_have_class(re.compile("lost"))
        done(page, "Destroyed the data of eu-west-primary")
        expect(part(page, "headline")).to_have_text("The primary of eu-west has lost its data")
        page.click('[data-server="eu-west-replica-1"]')
        page.click('.inspector [data-do="promote"]')
        expect(part(page, "same")).to_contain_text("pghc promote eu-west --to eu-west-replica-1")
        expect(page.locator('[data-server="eu-west-replica-1"]')).to_have_class(re.compile("primary running"))
        done(page, "Promoted eu-west-replica-1")
        page.click('[data-server="eu-west-primary"]')
        page.click('.inspector [data-do="rebuild"]')
        expect(page.locator('[data-server="eu-west-primary"]')).to_have_class(re.compile("replica running"))
        done(page, "Rebuilt eu-west-primary")
        stop(page)
        expect(page.locator('[data-part="verdict"]')).to_contain_text("every link holds")
        expect(part(page, "error")).to_be_hidden()
