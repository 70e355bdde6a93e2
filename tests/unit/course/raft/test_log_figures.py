"""The figure of the servers' logs: the colours of terms, and the frames around lost entries."""

from matplotlib.colors import to_rgb

from pghc.course.raft.figures import COMPACT, draw_logs
from pghc.course.raft.moments import Moment, ShownServer
from pghc.course.raft.state import RaftEntry


def panel(terms, lost=()):
    """A has an entry for each of these terms. B and C have none."""
    log = tuple(RaftEntry(term, "x") for term in terms)
    servers = [ShownServer(name, "follower", max(terms), log if name == "A" else ()) for name in "ABC"]
    return draw_logs([Moment("later", servers, (), lost=lost)], "Logs", COMPACT).axes[0]


def frames(axes):
    """The row, the left edge and the width of each dashed frame."""
    return [(round(each.get_center()[1]), each.get_x(), each.get_width()) for each in axes.patches if not each.fill]


def test_each_later_term_is_darker_however_many_terms_there_are():
    lightness = [sum(to_rgb(box.get_facecolor())) for box in panel([1, 1, 2, 9, 40, 41]).patches]
    assert lightness[0] == lightness[1] > lightness[2] > lightness[3] > lightness[4] > lightness[5]


def test_only_the_neighbouring_losses_of_one_server_share_a_frame():
    lost = [(2, 5), (1, 4), (1, 1), (1, 2)]
    assert frames(panel([1] * 5, lost)) == [(1, 0, 2), (1, 3, 1), (2, 4, 1)]


def test_the_frame_of_a_loss_is_below_its_entry_when_only_a_part_of_the_log_is_drawn():
    axes = panel([1] * 19 + [2], [(1, 20)])
    [column] = [text.xy[0] for text in axes.texts if text.get_text() == "term 2"]
    assert frames(axes) == [(1, column - 0.5, 1)]
