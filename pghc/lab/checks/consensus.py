"""The checks of lesson 03."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from numbers import Integral
from typing import Any

from kazoo.client import KazooClient
from kazoo.exceptions import NoNodeError

from pghc.errors import raised
from pghc.lab._course.captured_prints import new_case
from pghc.lab._course.checking import Wrong, checker, expect
from pghc.lab._notebook.time_limits import in_threads
from pghc.lab.lab import Lab

__all__ = ["may_continue", "take_number"]

ANSWER_SECONDS = 30.0
#: How many numbers each region takes while the others do the same.
AT_ONCE = 4


@checker
def take_number(lab: Lab, take: Callable[[KazooClient], int]) -> str:
    """Check that `take` gives 1, 2, 3, ... from ZooKeeper, also to clients of all regions at once."""
    with lab.database() as db:
        clients = {region: db.zookeeper(region) for region in lab.regions}

        def take_some(region: str, count: int) -> list[Any]:
            try:
                return [take(clients[region]) for _ in range(count)]
            except NoNodeError as error:
                remedy = "ZooKeeper is empty at first, and `makepath=True` lets `create` make a missing folder."
                raise Wrong(f"Your answer raised {raised(error)}\n{remedy}") from error

        for expected, region in enumerate(lab.regions, 1):
            new_case(f"a request in {region}")
            [found] = in_threads({region: partial(take_some, region, 1)}, ANSWER_SECONDS)[region]
            if isinstance(found, bool) or not isinstance(found, Integral):
                raise Wrong(f"Return the number as an int, not {found!r}.")
            if not clients[region].get_children("/") and not clients[region].exists("/").version:
                raise Wrong("You have created no node in ZooKeeper, so a client on another machine knows nothing.")
            because = "ZooKeeper counts from 0, and the chain from 1" if found == expected - 1 else "all share a count"
            expect(found, expected, f"request {expected}, by a client in {region},", because)
        new_case("all regions at once")
        taken = in_threads({region: partial(take_some, region, AT_ONCE) for region in lab.regions}, ANSWER_SECONDS)
    first = len(lab.regions) + 1
    expected_numbers = list(range(first, first + AT_ONCE * len(lab.regions)))
    if sorted(number for numbers in taken.values() for number in numbers) != expected_numbers:
        run = "; ".join(f"{region} got {numbers}" for region, numbers in taken.items())
        raise Wrong(
            f"All regions asked at once, and {run}. Each of {first} to {expected_numbers[-1]} must be given once. "
            "If you read a count and then write, another client can come in between. Let ZooKeeper count."
        )
    return "Your numbers begin with 1, and each is given once, even when all regions ask at the same time."


@checker
def may_continue(may_go_on: Callable[[list[list[str]], int], list[str] | None]) -> str:
    """Check that `may_go_on` gives the group that is a majority of all servers, or None."""
    cases: list[tuple[list[list[str]], int, list[str] | None, str]] = [
        ([["a", "b", "c"]], 3, ["a", "b", "c"], "all servers are a majority"),
        ([["a"], ["b", "c"]], 3, ["b", "c"], "two of three are a majority"),
        ([["a"], ["b"], ["c"]], 3, None, "no server alone is a majority of three"),
        ([["b"]], 3, None, "the other two have failed, but a quorum is counted among all three"),
        ([["a", "b"], ["c", "d"]], 4, None, "two of four are only half, and both halves would decide"),
        ([["a", "b"], ["c"]], 5, None, "a majority of five is three, and the largest group has two"),
        ([["a", "b"], ["c", "d", "e"]], 5, ["c", "d", "e"], "three of five are a majority"),
        ([["a", "b", "c"], ["d"], ["e"]], 5, ["a", "b", "c"], "three of five are a majority"),
        ([["a"]], 1, ["a"], "one of one is a majority"),
        ([], 3, None, "no server is left"),
    ]
    for groups, total, expected, because in cases:
        new_case()
        found: object = may_go_on([list(group) for group in groups], total)
        if isinstance(found, Iterable) and not isinstance(found, str):
            found = sorted(found)
        expect(found or None, expected, f"groups {groups} of {total} servers", because)
    return (
        "At most one group may continue, whatever happens to the network. That is one half of consensus. "
        "The other half is to refuse old leaders and to keep their decisions."
    )
