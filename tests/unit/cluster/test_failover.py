"""Who follows a primary when ZooKeeper's reply is lost, and who is primary when ZooKeeper stays away."""

from contextlib import nullcontext
from typing import Any
from unittest.mock import Mock

import pytest
from kazoo.exceptions import ConnectionLoss

from pghc.app.zookeeper import terms
from pghc.app.zookeeper.terms import Term
from pghc.cluster import topology_files
from pghc.cluster.failover import promotion
from pghc.errors import Conflict, Unavailable


@pytest.mark.parametrize("happened", [True, False])
def test_a_term_whose_beginning_was_not_answered_has_begun_when_a_promotion_goes_on(
    monkeypatch: pytest.MonkeyPatch, happened: bool
) -> None:
    now, asked = [Term(3, "first")], list[str]()

    def succeed(_client: object, _region: str, term: Term, node: str, **_: Any) -> None:
        asked.append(node)
        if now[-1] != term:
            raise Conflict("another term has begun")
        if happened or len(asked) > 1:
            now.append(Term(term.epoch + 1, node))
        if len(asked) == 1:
            raise ConnectionLoss

    monkeypatch.setattr(promotion, "_farthest", lambda *_: ("second", 7))
    monkeypatch.setattr(promotion, "truncated_to", lambda *_: (7, 0))
    monkeypatch.setattr(terms, "succeed", succeed)
    monkeypatch.setattr(terms, "current", lambda *_: now[-1])
    assert promotion._succeed(Mock(), ["second"], now[0], Mock()) == "second"
    assert now == [Term(3, "first"), Term(4, "second")]


def test_a_primary_that_was_stopped_for_its_successor_goes_on_when_nobody_knows_of_one(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    answers = iter([Term(3, "us-east-primary")])

    def current(*_: object) -> Term:
        for term in answers:
            return term
        raise ConnectionLoss  # the servers of ZooKeeper stay away

    servers = Mock(topology=topology_files.load())
    servers.view.return_value.primary.return_value = "us-east-primary"
    monkeypatch.setattr(promotion, "zookeeper", lambda _: nullcontext())
    monkeypatch.setattr(promotion, "_farthest", lambda *_: ("us-east-replica-1", 7))
    monkeypatch.setattr(promotion, "_succeed", Mock(side_effect=Unavailable("no answer")))
    monkeypatch.setattr(terms, "current", current)
    with pytest.raises(Unavailable, match="no answer"):
        promotion.promote(servers, "us-east")
    servers.restart.assert_called_once_with("us-east-primary")
