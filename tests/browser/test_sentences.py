"""Each state of each writer has its sentence, and the servers did what it says. All from recordings of real servers."""

from pathlib import Path

import pytest
from playwright.sync_api import Page, expect

from pghc.app.writers.choosing import NAMES
from pghc.lab.live.events import field
from tests.helpers.browsing import part
from tests.helpers.cases import exhaustive_except
from tests.helpers.playing import Played, play
from tests.helpers.release import VERSION_0_7, VERSION_0_8, unpack

VARIANT = pytest.mark.exhaustive("a further variant of the same claim")

EVERYWHERE = "succeeded in all regions"

#: Without a fault: the headline, and a part of the explanation.
CALM = {
    "naive": ("Each region counts alone, so the chain has forked", "takes the next number from its own database"),
    "numbered": ("Every entry has its own number, but hashes are wrong", "each number once, so nothing forks"),
    "locked": ("One client at a time holds the lock and writes", "All other clients wait for the lock"),
    "causal": ("Each writer takes a number and waits for its turn", "waits until every earlier entry has reached"),
    "broadcast": ("Every region applies the same log in the same order", "computes all entries from that log"),
}
#: For each fault: the order that ends it, and the headline.
FAULTS = {
    "slow": ("slow", "The link between us-east and ap-south is slow"),
    "cut": ("mend", "The link between us-east and ap-south is cut"),
    "quorum": ("heal", "ZooKeeper has no majority"),
    "killed": ("start", "The primary of eu-west is stopped"),
    "lost": ("rebuild", "ap-south is lost, with all disks"),
}
#: For each fault and writer: a part of the explanation, and a part of what the clients report.
MEANINGS = {
    ("slow", "naive"): ("the delay does not slow its appends", EVERYWHERE),
    ("slow", "numbered"): ("does not wait for them", EVERYWHERE),
    ("slow", "locked"): ("needs an entry from across this link waits longer", "succeeded in"),
    ("slow", "causal"): ("600 ms one way instead of 95. A writer that needs an entry", "succeeded in"),
    ("slow", "broadcast"): ("sends no rows between regions", EVERYWHERE),
    ("cut", "naive"): ("asks no other region, so it does not notice", EVERYWHERE),
    ("cut", "numbered"): ("its region has gaps until the link opens", EVERYWHERE),
    ("cut", "locked"): ("waits until its timeout", "waited in all regions"),
    ("cut", "causal"): ("computes it from ZooKeeper's log", EVERYWHERE),
    ("cut", "broadcast"): ("still gets every entry from the log", EVERYWHERE),
    ("quorum", "naive"): ("never asks ZooKeeper", EVERYWHERE),
    ("quorum", "numbered"): ("needs a number from ZooKeeper", "waited in all regions"),
    ("quorum", "locked"): ("needs ZooKeeper's lock", "waited in all regions"),
    ("quorum", "causal"): ("2 of its 3 servers are down, and more than half must agree", "waited in all regions"),
    ("quorum", "broadcast"): ("needs ZooKeeper to put each append into the log", "waited in all regions"),
    ("killed", "naive"): ("each uses only its own database", "succeeded in us-east and ap-south"),
    ("killed", "numbered"): ("stays a gap", "succeeded in us-east and ap-south"),
    ("killed", "locked"): ("they can only wait for it", "waited in"),
    ("killed", "causal"): ("compute the row from ZooKeeper's log", "succeeded in us-east and ap-south"),
    ("killed", "broadcast"): ("The other regions do not need it", "succeeded in us-east and ap-south"),
    ("lost", "naive"): ("are gone, even acknowledged ones", "succeeded in us-east and eu-west"),
    ("lost", "numbered"): ("are gone, even acknowledged ones", "succeeded in us-east and eu-west"),
    ("lost", "locked"): ("no locked writer can continue", "In the last second"),
    ("lost", "causal"): ("No acknowledged entry is lost", "succeeded in us-east and eu-west"),
    ("lost", "broadcast"): ("No acknowledged entry is lost", "succeeded in us-east and eu-west"),
}
REPAIRS = {
    "naive": "does not join a chain that has forked",
    "numbered": "does not correct a wrong hash",
    "locked": "cannot continue even after the repair",
    "causal": "catches up by replication or from ZooKeeper's log",
    "broadcast": "catches up from ZooKeeper's log",
}


def says(played: Played, headline: str, why: str = "") -> None:
    """The page says this, also to a screen reader."""
    page = played.page
    assert part(page, "headline").text_content() == headline
    assert why in part(page, "why").inner_text()
    spoken = page.locator("[role=status]").text_content() or ""
    assert spoken.startswith(headline)
    assert why in spoken


@pytest.mark.parametrize("writer", NAMES)
def test_a_run_without_a_fault_is_explained_from_start_to_end(tab: Page, tmp_path: Path, writer: str) -> None:
    headline, why = CALM[writer]
    played = play(tab, f"{writer}-none", tmp_path)
    played.go(played.time("run", state="running") - 1)
    says(played, f"Starting {writer} on a new, empty chain", why)
    assert "A new chain begins" in part(tab, "verdict").inner_text()
    played.go(played.time("doing", name="stop"))
    says(played, headline, why)
    assert bool(played.find("rivals")) is (writer == "naive"), "only naive forks"
    if writer not in ("naive", "numbered"):
        assert not played.find("bad")
        played.go(played.time("run", state="judging"))
        says(played, "The checker reads the history of the run")
        played.go(played.time("run", state="done"))
        says(played, f"The run of {writer} has ended", why)


IN_EACH_RUN = [
    ("slow", "naive"),
    ("cut", "numbered"),
    ("quorum", "locked"),
    ("killed", "causal"),
    ("lost", "broadcast"),
]


@pytest.mark.parametrize(("fault", "writer"), exhaustive_except(MEANINGS, IN_EACH_RUN, "a further pairing"))
def test_a_fault_and_its_repair_are_explained(tab: Page, tmp_path: Path, fault: str, writer: str) -> None:
    ending, headline = FAULTS[fault]
    why, report = MEANINGS[fault, writer]
    played = play(tab, f"{writer}-{fault}", tmp_path)
    begun = played.find("doing", name=ending, step="")[2 if fault == "slow" else 0]["t"]
    played.go(begun - 1)
    says(played, headline, why)
    assert report in part(tab, "clients").inner_text()
    assert part(tab, "story").get_attribute("class") == "story warn"
    assert "hold the same" not in part(tab, "verdict").inner_text()
    if fault in ("quorum", "killed", "lost"):
        played.go(begun)
        what = {
            "quorum": "all servers and links",
            "killed": "starting eu-west-primary",
            "lost": "rebuilding ap-south",
        }
        says(played, f"Repair under way: {what[fault]}", REPAIRS[writer])
    if writer in ("causal", "broadcast"):
        assert field(played.find("run", state="done")[0], "valid") is True


def test_waiting_and_refused_appends_are_counted(tab: Page, tmp_path: Path) -> None:
    played = play(tab, "locked-quorum", tmp_path)
    played.go(played.time("doing", name="heal") - 1)
    assert "3 waiting" in part(tab, "run").inner_text()
    assert "1 append waits, for" in tab.inner_text('[data-region="us-east"] .clients')
    first = next(event for event in played.find("clients") if field(event, "refused"))
    played.go(first["t"])
    assert "1 refused" in part(tab, "run").inner_text()
    assert "1 append refused" in tab.inner_text(f'[data-region="{field(first, "region")}"] .clients')


def test_one_stopped_zookeeper_server_leaves_a_majority(tab: Page, tmp_path: Path) -> None:
    played = play(tab, "causal-quorum", tmp_path)
    played.go(played.time("up", server="us-east-zookeeper", state="stopped"))
    says(played, "us-east-zookeeper is stopped", "The other 2 of ZooKeeper's 3 servers are a majority")


def test_with_a_lost_region_the_verdict_covers_only_what_reached_it(tab: Page, tmp_path: Path) -> None:
    played = play(tab, "causal-lost", tmp_path)
    played.go(played.time("doing", name="lose"))
    says(played, "Destroying the data of ap-south")
    played.go(played.time("doing", name="rebuild") - 1)
    assert "Newer ones are not confirmed yet." in part(tab, "verdict").inner_text()
    assert tab.inner_text('[data-region="ap-south"] .count') == "lost"


def test_a_lost_region_has_no_entry_that_its_rebuild_copies_later(tab: Page, tmp_path: Path) -> None:
    played = play(tab, "causal-lost", tmp_path)
    lost = played.time("did", name="lose")
    back = next(event for event in played.find("up", server="ap-south-primary", state="running") if event["t"] > lost)
    played.go(back["t"] - 100)
    last = played.find("at", server="ap-south-primary")
    had = max(field(event, "greatest") for event in last if event["t"] < lost)
    numbers = "(all) => all.map((one) => Number(one.dataset.entry))"
    assert max(tab.locator('[data-in="us-east"][data-state="here"]').evaluate_all(numbers)) > had
    assert all(number <= had for number in tab.locator('[data-in="ap-south"][data-state="here"]').evaluate_all(numbers))


@pytest.mark.parametrize(
    ("commit", "name", "headline"),
    [
        ("0808f06", "naive", "Each region counts alone, so the chain has forked"),
        pytest.param("0808f06", "causal", "The run of causal has ended", marks=VARIANT),
        pytest.param(VERSION_0_7, "naive-none", "Each region counts alone, so the chain has forked", marks=VARIANT),
        (VERSION_0_7, "causal-cut", "The run of causal has ended"),
        (VERSION_0_8, "causal-cut", "The run of causal has ended"),
    ],
)
def test_a_recording_of_a_released_version_plays_and_an_append_can_be_followed_in_it(
    tab: Page, tmp_path: Path, commit: str, name: str, headline: str
) -> None:
    (tree := tmp_path / commit).mkdir()
    play(tab, unpack(commit, tree) / f"docs/recordings/{name}.jsonl.gz", tmp_path)
    tab.locator('[aria-label^="Time:"]').fill("1000")
    expect(part(tab, "headline")).to_have_text(headline)
    tab.click('[data-do="follow"]')
    expect(part(tab, "headline")).to_contain_text(f"written with {name.partition('-')[0]}")
    tab.click('[data-step="insert"]')
    expect(part(tab, "step")).to_contain_text("The writer inserts entry")
