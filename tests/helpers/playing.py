"""Recordings of real servers in a browser, and their events as the tests read them."""

import json
from pathlib import Path
from typing import Any

from playwright.sync_api import Page

from pghc.lab.live.events import Event, field
from pghc.lab.live.recording import recording
from pghc.lab.live.saved import load_saved
from tests.helpers import ROOT

KEPT = ROOT / "docs/recordings"


class Played:
    def __init__(self, page: Page, path: Path) -> None:
        self.page = page
        self.events: list[Event] = json.loads(b"[" + load_saved(path)[1].since(0)[1] + b"]")

    def find(self, kind: str, **wanted: Any) -> list[Event]:
        """The events of this kind with these fields, in the order of their times."""
        of_kind = (event for event in self.events if event["k"] == kind)
        found = [event for event in of_kind if all(field(event, name) == wanted[name] for name in wanted)]
        return sorted(found, key=lambda event: event["t"])

    def time(self, kind: str, **wanted: Any) -> float:
        return self.find(kind, **wanted)[0]["t"]

    def go(self, time: float) -> None:
        """Show this time. Returns when it is drawn."""
        show = """(time) => new Promise((drawn) => {
            pghc.player.hold(time);
            const draw = () => {
                pghc.soon();
                requestAnimationFrame(() => (pghc.drawAt ? drawn() : draw()));
            };
            draw();
        })"""
        self.page.evaluate(show, time)


def play(page: Page, name: str | Path, directory: Path) -> Played:
    """Open a recording of the site by its name, or any other by its path."""
    path = KEPT / f"{name}.jsonl.gz" if isinstance(name, str) else name
    (whole := directory / "recording.html").write_text(recording(path), encoding="utf-8")
    page.goto(whole.as_uri())
    page.wait_for_selector('[data-part="when"]:not(:empty)')
    return Played(page, path)
