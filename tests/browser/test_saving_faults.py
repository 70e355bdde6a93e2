"""The button "save" and `view.save` during a run and during a fault, on real servers."""

import re
from contextlib import closing
from pathlib import Path

import pytest
from playwright.sync_api import Page, expect

from pghc import Lab
from pghc.app.histories.checker import check_history
from pghc.app.histories.history import read_history
from pghc.cluster.connections import connected
from pghc.cluster.embedded.backend import Embedded
from pghc.core.chain import extend
from tests.browser.test_page import saved
from tests.helpers.browsing import part, run, stop
from tests.helpers.clusters import begun
from tests.helpers.playing import play


def test_a_run_can_be_saved_before_its_end_and_with_a_dead_primary_which_the_page_and_the_file_name(
    page: Page, tab: Page, cluster: Embedded, tmp_path: Path
) -> None:
    run(page, "causal")
    expect(part(page, "verdict")).to_contain_text(re.compile(r"Valid up to entry [1-9]"))
    healthy = saved(page, tmp_path / "healthy.jsonl.gz")
    assert check_history(read_history(healthy)).valid is not False

    cluster.kill("eu-west-primary")
    expect(part(page, "headline")).to_contain_text("The primary of eu-west")
    broken = saved(page, tmp_path / "broken.jsonl.gz")
    expect(part(page, "error")).to_contain_text("The file is saved, but the chain of eu-west could not be read.")
    judged = check_history(read_history(broken))
    assert judged.valid is None
    assert "the chain of eu-west, which could not be read" in judged.unchecked
    assert judged.checked["entries"]
    cluster.up()
    stop(page)

    for path, headline in ((healthy, "Each writer takes a number"), (broken, "The primary of eu-west")):
        play(tab, path, tmp_path)
        tab.locator('[aria-label^="Time:"]').fill("1000")
        expect(part(tab, "headline")).to_contain_text(headline)
        expect(part(tab, "verdict")).to_contain_text("Valid up to entry")


def test_a_widget_saves_while_a_primary_is_paused_and_warns_of_it(cluster: Embedded, tmp_path: Path) -> None:
    view = begun(cluster)["us-east"]
    with connected(view, view.primary()) as db:
        db.cursor().executemany("insert into chain values (%s, %s, %s)", extend(None, ["my-writer"] * 5))
    cluster.pause("ap-south-primary")
    with closing(Lab(cluster).watch()) as widget, pytest.warns(UserWarning, match="ap-south could not be read"):
        path = widget.save(tmp_path / "seen.jsonl")
    judged = check_history(read_history(path))
    assert (judged.valid, judged.checked["entries"]) == (None, 5)
