"""Parts of a writer whose connections are mocks."""

from typing import Any
from unittest.mock import Mock, patch

from pghc.app.entries import Segment
from pghc.app.zookeeper.log import Log
from pghc.cluster.topology_files import load
from pghc.topology import Credentials, View

VIEW = View("us-east", load(), {}, Credentials())


def a_sequencer(*segments: Segment, **options: Any) -> Log:
    """One that knows these segments. Its ``client`` is a mock."""
    with patch.object(Log, "_open"):
        sequencer = Log(VIEW, client=Mock(), **options)
    sequencer._segments = list(segments)
    sequencer._known = {segment.number: segment for segment in segments}
    return sequencer
