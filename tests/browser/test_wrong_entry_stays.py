"""The checker's verdict does not hide a wrong entry that the page has seen."""

import json
from pathlib import Path

from playwright.sync_api import Page, expect

from pghc.lab.live.events import field, make
from tests.helpers.browsing import part
from tests.helpers.lecturing import recorded
from tests.helpers.playing import play


def test_an_entry_that_is_changed_while_the_checker_judges_the_run_is_shown_as_wrong(tab: Page, tmp_path: Path) -> None:
    (*lines, last), live = recorded("causal-none")
    [done] = (event for event in live["events"] if event["k"] == "run" and field(event, "state") == "done")
    assert field(done, "valid")
    live["events"].append(make("verdict", done["t"] - 1, valid=False, number=3, text="entry 3 was changed"))
    path = tmp_path / "changed.jsonl"
    path.write_bytes(b"\n".join([*lines, json.dumps(json.loads(last) | {"live": live}).encode()]))
    play(tab, path, tmp_path).go(done["t"] + 1)
    expect(part(tab, "verdict")).to_contain_text("Invalid: entry 3")
