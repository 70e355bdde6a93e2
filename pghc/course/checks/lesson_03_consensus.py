"""The checks of lesson 03."""

from collections.abc import Callable, Iterable
from functools import partial
from itertools import product
from numbers import Integral
from random import Random

from kazoo.client import KazooClient

from pghc.course.checking.captured_prints import new_case
from pghc.course.checking.checker import Wrong, checker, expect
from pghc.course.checking.faults import Interruption, pauses
from pghc.course.checking.harness import CheckCase
from pghc.course.checking.inputs import smallest_first
from pghc.course.checking.watched_clients import WatchedClient, clients_of
from pghc.lab.lab import Lab
from pghc.lab.notebook.time_limits import ends_within

#: How many numbers each region takes while the others do the same.
AT_ONCE = 2
#: A client is paused after each of this many first calls. Its rival gets only a moment, because it may wait for a lock.
_PAUSED_CALLS, _RIVAL_SECONDS = 4, 1.0
#: Counters with more digits than the check's own requests reach
_HIGH_COUNTERS = (100, 1_020_304_999)
_FIRST_ZNODE = "/numbers/n-0000000000"
#: Servers are numbered with one of these prefixes, so that one name begins another.
_PREFIXES = ("s", "zk-", "10.0.0.")

Groups = list[list[str]]


@checker
def take_number(lab: Lab, take: Callable[[KazooClient], int]) -> str:
    """Check that `take` gives 1, 2, 3, ... from ZooKeeper, also to clients of all regions at once."""
    last = 0

    def ask(situation: str, first: WatchedClient, *rivals: WatchedClient, pause: Interruption | None = None) -> bool:
        """Raise `Wrong` unless these clients get the next numbers. Returns whether ``first`` wrote before its pause."""
        nonlocal last
        due = list(range(last + 1, last + len(rivals) + 2))
        expected = f"each of the numbers {due} is given once" if rivals else f"it gets the number {due[0]}, as an int"
        before = f"The last number so far is {last}" if last else "ZooKeeper is still empty"
        case = CheckCase(f"{situation}. {before}", expected)
        earlier_changes = first.changes
        calls = [case.begin(first, "take_number(zk)", partial(take, first.zk), pause)]
        has_written = first.changes > earlier_changes
        calls += [case.begin(rival, "take_number(zk)", partial(take, rival.zk)) for rival in rivals]
        ends_within(calls[-1].future, _RIVAL_SECONDS)
        found = [case.finish(call) for call in calls]
        if sorted(int(each) for each in found if isinstance(each, Integral)) != due:
            raise case.wrong(f"Your function returned {' and '.join(map(repr, found))}.")
        if not first.changes:
            raise case.wrong("Your function changes nothing in ZooKeeper.", "clients on other machines share the count")
        last = due[-1]
        return has_written

    with lab.database() as db, clients_of(db, *db.regions, db.regions[1]) as [*clients, neighbour]:
        for client in [*clients[1:], clients[0]]:  # the first call is the longest, and quickest next to the leader
            ask("only one client asks", client)
        _demand_names(db.zookeeper(clients[0].region), clients[0])
        for pause in pauses(_PAUSED_CALLS):  # on one server, so that the slow client sees its rival's changes at once
            ask("two clients ask, and the first one is slow", clients[1], neighbour, pause=pause)
        for _ in range(AT_ONCE):
            ask("all regions ask at the same time", *clients)
        if clients[1].zk.knows_only_counters:
            for counter in _HIGH_COUNTERS:
                clients[1].zk.counters_ahead_by += counter - last
                last = counter
                ask("the sequencer has been in use for a long time", clients[1])
            clients[1].zk.counters_ahead_by = 0
        root = neighbour.zk.chroot
        for pause in pauses(_PAUSED_CALLS):  # the lesson's experiments also begin together, without any znode
            neighbour.zk.chroot = root
            folder = neighbour.zk.create("/again-", sequence=True)
            clients[1].zk.chroot = neighbour.zk.chroot = root + folder
            last = 0
            if ask("two clients ask for the very first numbers, and one is slow", clients[1], neighbour, pause=pause):
                break  # from here on, ZooKeeper is no longer empty for the rival
    return "Your numbers begin with 1, and none was given twice, even when all regions asked at the same time."


def _demand_names(zk: KazooClient, client: WatchedClient) -> None:
    """Raise `Wrong` if the answer uses ZooKeeper's counter, keeps its znodes, and has named them otherwise."""
    if client.zk.has_counted and "delete" not in client.zk.methods and not zk.exists(_FIRST_ZNODE):
        raise Wrong(
            f"Your numbers are right so far, but there is no znode {_FIRST_ZNODE}.\n"
            "Expected: the names that the task gives. Clients share a counter only if they use the same folder."
        )


@checker
def may_continue(may_go_on: Callable[[Groups, int], list[str] | None]) -> str:
    """Check that `may_go_on` gives the group that is a majority of all servers, or None."""
    cases: list[tuple[Groups, int, list[str] | None, str]] = [
        ([["a", "b", "c"]], 3, ["a", "b", "c"], "all servers are a majority"),
        ([["a", "b"]], 3, ["a", "b"], "two of three are a majority"),
        ([["a"], ["b", "c"]], 3, ["b", "c"], "the second group is a majority"),
        ([["a"], ["b"], ["c"]], 3, None, "no server alone is a majority of three"),
        ([["b"]], 3, None, "the other two have failed, but a quorum is counted among all three"),
        ([["a", "b"], ["c", "d"]], 4, None, "two of four are only half, and both halves would decide"),
        ([["a", "b"], ["c"]], 5, None, "a majority of five is three, and the largest group has two"),
        ([["a", "b"], ["c", "d", "e"]], 5, ["c", "d", "e"], "three of five are a majority"),
        ([["a", "b", "c"], ["d"], ["e"]], 5, ["a", "b", "c"], "three of five are a majority"),
        ([["a"]], 1, ["a"], "one of one is a majority"),
        ([], 3, None, "no server is left"),
    ]
    for total in (2, 4, 6, 7):
        half, others = list("abcdefg"[: total // 2]), list("abcdefg"[total // 2 : total])
        majority = [*half, others[0]]
        because = f"a majority of {total} is {len(majority)}"
        cases += [([half, others[:1]], total, None, because), ([majority], total, majority, because)]
    cases += smallest_first(_some_partition, range(1, 13), each=10)
    for total, extra in product((21, 100, 101), (0, 1)):  # just below a majority, and just enough
        servers, quorum = sorted(f"s{number}" for number in range(total)), total // 2 + 1
        group = servers[: quorum - 1 + extra]
        cases.append(([servers[-1:], group], total, group if extra else None, f"a majority of {total} is {quorum}"))
    for groups, total, expected, because in cases:
        new_case()
        found: object = may_go_on([list(group) for group in groups], total)
        if isinstance(found, Iterable) and not isinstance(found, str):
            found = sorted(found)
        expect(found, expected, f"may_continue({groups}, {total})", because)
    return (
        "In the partitions that were tried, of up to 101 servers, you let only a majority continue. "
        "That is one half of consensus. "
        "The other half is to refuse old leaders and to keep their decisions."
    )


def _some_partition(chance: Random, total: int) -> tuple[Groups, int, list[str] | None, str]:
    """A case of `may_continue`. One group has about half of the servers, and some of the others may have crashed."""
    prefix = chance.choice(_PREFIXES)
    servers = [f"{prefix}{number}" for number in chance.sample(range(1, total + 1), total)]
    size = max(1, total // 2 + chance.choice([-1, 0, 0, 1, 1, 2]))
    groups, others = [servers[:size]], servers[size : chance.choice([total, total, chance.randint(0, total)])]
    while others:
        size = chance.choice([1, chance.randint(1, len(others))])
        groups.insert(chance.randint(0, len(groups)), others[:size])
        others = others[size:]
    quorum = total // 2 + 1
    expected = next((sorted(group) for group in groups if len(group) >= quorum), None)
    return groups, total, expected, f"a majority of {total} is {quorum}"
