"""A red simulation has a trace of every call, and a figure that marks the damage."""

import re

import pytest

from pghc import checks
from pghc.course.checking import endless_loops
from pghc.course.raft.state import copy_attributes
from tests.helpers import raft_mistakes as mistakes
from tests.helpers.collisions import collisions

ALL = mistakes.CLASSIC | mistakes.UNSEEN | mistakes.QUORUMS | mistakes.SNAPSHOTS


def titles(result):
    return [" ".join(axes.get_title().split()) for axes in result.picture.axes if axes.get_title()]


def test_a_row_has_all_that_its_call_got_changed_saved_sent_and_printed(raft):
    class Talkative(raft("voted_for", "ballot")["Forgetful"]):
        def on_candidate(self, sender, log):
            print("<b>", sender)
            super().on_candidate(sender, log)

    result = checks.raft_simulation(Talkative)
    trace = result.trace
    assert list(trace.step) == sorted(trace.step)
    assert list(trace[trace.step == 0].server) == ["A", "B", "C"]
    restart = trace[trace.event == "restart"].iloc[0]
    candidate = restart.loaded[1]
    assert restart.changed["ballot"] == (candidate, None)
    vote = trace[(trace.server == restart.server) & (trace.sender == candidate)].iloc[0]
    assert vote.message == {"kind": "candidate", "term": 1, "log": []}
    assert vote.changed["ballot"] == (None, candidate)
    assert vote.saved == [1, candidate, []]
    assert vote.sent == [(candidate, {"kind": "vote", "term": 1})]
    assert vote.printed == f"<b> {candidate}\n"
    assert result.printed == "".join(trace.printed)
    assert f"changes ballot: None → {candidate}" in repr(result)
    page = result._repr_html_()
    assert page.index("<img") < page.index("<details><summary>The trace")
    assert f"&lt;b&gt; {candidate}</td>" in page
    assert page.count("<details open>") == 1


def test_a_green_result_has_no_trace(raft):
    assert checks.raft_simulation(raft()["Server"], runs=1).trace is None


def test_the_state_of_a_server_is_copied_from_slots_and_inner_objects():
    class Inner:
        __slots__ = ("owner", "votes")

    class Server:
        def __init__(self):
            self.state, self.send = Inner(), print
            self.state.owner, self.state.votes = self, {"B", "A"}

    server = Server()
    state = copy_attributes(server)
    server.state.votes.clear()
    assert state == {"state": {"owner": "...", "votes": ["A", "B"]}}


@pytest.mark.parametrize(
    ("mistake", "server", "damage"),
    [
        ("forgets its vote in a restart", "Server", "restarts The damage: . has voted for . in term 1, and forgets"),
        ("forgets its log in a restart", "Server", "restarts The damage: . restarts without"),
        ("votes by length", "Server", r"leads term \d without"),
        ("always truncates", "Server", "drops .* leader of its current term"),
        ("takes its guesses for copies", "Server", "which only 1 of 3 servers have"),
        ("counts a vote twice", "AnySize", "heard from only 2 of 5 servers"),
        ("a leader does not step down", "Server", "stays the leader without an election"),
        ("never backs up", "Server", "notices the failure here"),
    ],
)
def test_one_panel_marks_the_damage_and_the_figure_fits_two_screens(raft, mistake, server, damage):
    result = checks.raft_simulation(raft(*ALL[mistake])[server], sizes=[3 if server == "Server" else 5])
    assert collisions(result.picture) == []
    [marked] = [title for title in titles(result) if "The damage" in title or "notices the failure here" in title]
    assert re.search(damage, marked)
    assert result.picture.get_figheight() <= 16
    assert len(repr(result)) < 40_000


def test_a_long_run_leaves_out_panels_and_its_last_step_is_unfolded(raft):
    result = checks.raft_simulation(raft(*ALL["saves its log only when the length changes"])["Server"], seed=211)
    assert result.picture.get_figheight() <= 16
    assert "panels; the trace has every step" in result.picture.heading
    assert any("The damage" in title for title in titles(result))
    last_step = result.trace.step.max()
    unfolded = [title for title in titles(result) if title.startswith(f"{last_step}, call ")]
    assert any("leads term" in title for title in unfolded)
    assert unfolded[-1].startswith(f"{last_step}, call {len(result.trace) - 1}.")


@pytest.mark.parametrize("slip", ["1 / 0", "while True: len('')"])
def test_the_last_row_is_the_call_that_raised_or_never_ended(raft, monkeypatch, slip):
    monkeypatch.setattr(endless_loops, "PROCESSOR_SECONDS", 0.5)
    server = raft("self.waiting[request] = client", f"print('here')\n            {slip}")["Server"]
    last = checks.raft_simulation(server, runs=20).trace.iloc[-1]
    assert (last.sender, last.printed) == ("client", "here\n")


def test_the_trace_names_a_late_save(raft):
    assert "after its last message" in repr(checks.raft_simulation(raft(*ALL["sends before it saves"])["Server"]))


@pytest.mark.exhaustive("a long simulation")
def test_an_alarm_that_is_not_set_again_is_the_damage(raft):
    server = raft("self.alarm = self.clock.now() + 0.2", "pass")["Server"]
    assert "is not set to a later time" in repr(checks.raft_simulation(server))


def test_a_caption_gives_the_term_of_an_outdated_message(raft):
    result = checks.raft_simulation(raft(*ALL["counts an old vote"])["Server"], strict=True)
    assert re.search(r"“vote” of term \d", " ".join(titles(result)))
