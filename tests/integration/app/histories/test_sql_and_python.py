"""The database, by recomputation in SQL, and Python, from the rows, find the same on the same data."""

import random
from collections.abc import Iterator
from contextlib import ExitStack
from hashlib import md5
from itertools import pairwise
from typing import Any

import pytest

from pghc import Lab
from pghc.app import audit as auditing
from pghc.app.audit import audit, audit_regions
from pghc.app.postgres.reader import Primary, Reader
from pghc.cluster.interface import Backend
from pghc.core.chain import Row, extend
from pghc.errors import BadInput
from tests.helpers.clusters import begun

LENGTH = 60
MIDDLE = LENGTH // 2  # where two sessions meet


@pytest.fixture(scope="module")
def primaries(healed_once: Backend) -> Iterator[list[Reader]]:
    """Each primary as its superuser. No test uses the log, so all of them share one chain."""
    with ExitStack() as stack:
        views = begun(healed_once).values()
        yield [stack.enter_context(Reader(view, view.primary(), admin=True, timeout=30)) for view in views]
    begun(healed_once)


@pytest.fixture
def admin(primaries: list[Reader]) -> Reader:
    """The first primary, which may be tampered with. The chain is empty in all regions."""
    for primary in primaries:
        load(primary, [])
        with primary.connection("move", writes=True) as connection:
            connection.execute("update pghc.cursor set zk_id = 0, hash = ''")
    return primaries[0]


def load(admin: Reader, rows: list[Row]) -> None:
    """Make these rows the table, here alone: neither triggers nor the mesh see them."""
    with admin.connection("load", writes=True) as connection, connection.transaction():
        connection.execute("select pg_replication_origin_session_setup('log')")
        connection.execute("set local session_replication_role = replica")
        connection.execute("delete from public.chain")
        with connection.cursor() as cursor, cursor.copy("copy public.chain from stdin") as copy:
            for row in rows:
                copy.write_row(row)
        connection.execute("select pg_replication_origin_session_reset()")


def by_definition(rows: list[Row], anchor: int) -> list[tuple[int, str, str, str | None, int | None]]:
    """The anomaly of each entry above ``anchor``, from nothing but hashlib."""
    found: list[tuple[int, str, str, str | None, int | None]] = []
    for before, row in pairwise([None, *(row for row in rows if row.zk_id >= anchor)]):
        assert row
        follows = before.zk_id == row.zk_id - 1 if before else row.zk_id == 1
        text = f"{row.zk_id}{row.node_id}{before.hash if before else ''}"
        expected = md5(text.encode(), usedforsecurity=False).hexdigest() if follows else None
        if row.zk_id > anchor and expected != row.hash:
            found.append((*row, expected, before.zk_id if before else None))
    return found


def damaged(rows: list[Row], chance: random.Random) -> list[Row]:
    """The rows with up to three things wrong, most often at its ends or in its middle."""
    rows = list(rows)
    for _ in range(chance.randrange(4)):
        at = chance.choice([MIDDLE - 1, MIDDLE, MIDDLE + 1, 0, len(rows) - 1, chance.randrange(len(rows))])
        at = min(at, len(rows) - 1)
        match chance.choice(["hash", "node", "gone"]):
            case "hash":
                rows[at] = rows[at]._replace(hash=f"{chance.getrandbits(128):032x}")
            case "node":
                rows[at] = rows[at]._replace(node_id="ap-south-primary")
            case _:
                del rows[at]
    return rows


def test_sql_and_python_find_the_same_anomalies(admin: Reader) -> None:
    whole = list(extend(None, ("us-east-primary" for _ in range(LENGTH))))
    for seed in range(60):
        chance = random.Random(seed)
        rows = damaged(whole, chance)
        last = chance.choice([None, 1, 20, LENGTH + 5])
        load(admin, rows)
        anchor, count, anomalies = admin.anomalies(last)
        assert anchor == (rows[-min(last, len(rows))].zk_id - 1 if last else 0)
        assert count == min(len(rows), last or LENGTH), seed
        assert anomalies == by_definition(rows, anchor), (seed, last)


def test_a_verdict_on_a_server_names_the_first_entry_that_offends(admin: Reader) -> None:
    whole = list(extend(None, ("us-east-primary" for _ in range(LENGTH))))
    wrong = 0
    for seed in range(60):
        chance = random.Random(seed)
        rows = damaged(whole, chance)
        last = chance.choice([None, 1, 20])
        load(admin, rows)
        verdict = audit(admin, last, patience=0)
        anomalies = by_definition(rows, admin.anomalies(last)[0])
        assert verdict.valid is not bool(anomalies), (seed, last)
        if anomalies:
            wrong += 1
            number, *_, expected, _ = anomalies[0]
            below = max((row.zk_id for row in rows if row.zk_id < number), default=0)
            anomaly = verdict.anomalies[0]
            assert (anomaly.kind, anomaly.zk_id) == (("link", number) if expected else ("gap", below + 1)), (seed, last)
    assert wrong > 20


@pytest.mark.parametrize("last", [0, -1, 2**63])
def test_a_number_of_entries_that_there_cannot_be_is_bad_input(admin: Reader, last: int) -> None:
    with pytest.raises(BadInput, match="Ask for 1 or more"):
        audit(admin, last)


def test_a_gap_that_is_filled_while_it_is_explained_is_still_the_gap_that_was_found(admin: Reader) -> None:
    whole = list(extend(None, ("us-east-primary" for _ in range(LENGTH))))

    class Overtaken(Reader):
        def anomalies(self, *arguments: Any, **options: Any) -> Any:
            found = super().anomalies(*arguments, **options)
            load(admin, whole)
            return found

    load(admin, [*whole[:MIDDLE], *whole[MIDDLE + 1 :]])
    with Overtaken(admin.view, admin.node) as reader:
        verdict = audit(reader, patience=0)
        assert (verdict.anomalies[0].kind, verdict.anomalies[0].zk_id) == ("gap", MIDDLE + 1)
        assert audit(reader, patience=0).valid, "the next verdict is on what stands there then"


def test_one_server_alone_cannot_tell_whether_what_it_never_had_exists(admin: Reader) -> None:
    rows = list(extend(None, ("us-east-primary" for _ in range(12))))
    load(admin, [*rows[:10], rows[11]])
    verdict = audit(admin, patience=0)
    assert verdict.valid is None
    assert "entry 11 is not here, and later ones are" in str(verdict)
    with admin.connection("move", writes=True) as connection:
        connection.execute("update pghc.cursor set zk_id = 12")
    assert audit(admin, patience=0).valid is False, "it was here, and somebody has taken it away"


@pytest.mark.parametrize("left", [0, 10])
def test_who_takes_away_the_newest_entries_is_found_out_though_every_link_holds(admin: Reader, left: int) -> None:
    rows = list(extend(None, ("us-east-primary" for _ in range(12))))
    load(admin, rows[:left])
    with admin.connection("move", writes=True) as connection:
        connection.execute("update pghc.cursor set zk_id = 12, hash = %s", (rows[-1].hash,))
    verdict = audit(admin, 5, patience=0)
    assert verdict.valid is False
    assert f"entry {left + 1} is missing, and {admin.node} had all up to 12" in str(verdict)


@pytest.mark.parametrize("forked", [False, True])
def test_a_region_that_lacks_what_another_has_and_has_later_entries_is_behind_and_not_invalid(
    cluster: Backend, admin: Reader, forked: bool
) -> None:
    """The replication of the last region carries entry 12 and not yet 11. A fork before that is told all the same."""
    rows = list(extend(None, ("us-east-primary" for _ in range(12))))
    others = [*rows[:7], *extend(rows[6], ("eu-west-primary" for _ in range(5)))] if forked else rows
    views = {name: cluster.view(name) for name in cluster.topology.names}
    *whole, last = views
    with ExitStack() as stack:
        for name, there in (*((name, rows) for name in whole), (last, [*others[:10], others[11]])):
            reader = stack.enter_context(Reader(views[name], cluster.topology.region(name).primary, admin=True))
            load(reader, there)
        verdict, each = audit_regions(views)
        assert [each[name].valid for name in views] == [True, True, None]
        assert verdict.valid is (False if forked else None)
        assert ("claim place 8" if forked else f"{last}: entry 11 has not arrived yet") in str(verdict)
        load(reader, [*others[:3], *others[4:]])
        with reader.connection("move", writes=True) as connection:
            connection.execute("update pghc.cursor set zk_id = 12")
        assert audit_regions(views)[0].valid is False, "entry 4 was there, and somebody has taken it away"


def test_the_lab_finds_a_changed_entry_in_one_region_unless_it_is_before_the_last_ones(
    cluster: Backend, admin: Reader
) -> None:
    rows = list(extend(None, ("us-east-primary" for _ in range(9))))
    load(admin, [*rows[:3], rows[3]._replace(node_id="eu-west-primary"), *rows[4:]])
    verdict = Lab(cluster).verify("us-east")
    assert (verdict.valid, verdict.anomalies[0].zk_id) == (False, 4)
    assert Lab(cluster).verify("us-east", last=3)


def test_a_short_chain_hides_no_fork_between_longer_ones(cluster: Backend, admin: Reader) -> None:
    """The last region was cut off before the other two parted."""
    rows = list(extend(None, ("us-east-primary" for _ in range(9))))
    parted = [*rows[:5], *extend(rows[4], ("eu-west-primary" for _ in range(3)))]
    views = {name: cluster.view(name) for name in cluster.topology.names}
    for (name, view), there in zip(views.items(), (rows, parted, rows[:2]), strict=True):
        with Reader(view, cluster.topology.region(name).primary, admin=True) as reader:
            load(reader, there)
    verdict, each = audit_regions(views)
    assert all(each[name].valid for name in views)
    assert verdict.valid is False
    assert "2 entries claim place 6" in str(verdict)
    assert not Lab(cluster).verify()
    assert Lab(cluster).verify("eu-west")
    with Reader(views["eu-west"], "eu-west-primary", admin=True) as reader:
        load(reader, rows)
    assert str(audit_regions(views)[0]).endswith("3 regions agree; ap-south is behind, at entry 2.")


def test_what_a_region_lacks_below_the_last_entries_that_were_asked_for_is_no_fork(
    cluster: Backend, admin: Reader
) -> None:
    rows = list(extend(None, ("us-east-primary" for _ in range(13))))
    views = {name: cluster.view(name) for name in cluster.topology.names}
    for (name, view), there in zip(views.items(), (rows, rows, rows[:9] + rows[11:]), strict=True):
        with Reader(view, cluster.topology.region(name).primary, admin=True) as reader:
            load(reader, there)
    verdict, _ = audit_regions(views, last=2)
    assert verdict.valid is None
    assert "entry 11 has not arrived yet" in str(verdict)


def test_a_region_that_lacks_what_another_got_after_its_verdict_is_behind_and_not_invalid(
    cluster: Backend, admin: Reader, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Appends go on while regions are judged, and the last one's replication carries entry 12 and not yet 11."""
    rows = list(extend(None, ("us-east-primary" for _ in range(12))))
    views = {name: cluster.view(name) for name in cluster.topology.names}
    with ExitStack() as stack:
        *_, last = primaries = [
            stack.enter_context(Reader(view, view.topology.region(name).primary, admin=True))
            for name, view in views.items()
        ]
        for primary in primaries:
            load(primary, rows[:10])
        judged = set[str]()

        class Overtaken(Primary):
            def anomalies(self, *arguments: Any, **options: Any) -> Any:
                found = super().anomalies(*arguments, **options)
                judged.add(self.node)
                if len(judged) == len(primaries) - 1:
                    for primary in primaries[:-1]:
                        load(primary, rows)
                    load(last, [*rows[:10], rows[11]])
                return found

        monkeypatch.setattr(auditing, "Primary", Overtaken)
        verdict, each = audit_regions(views)
        assert [each[name].valid for name in views] == [True, True, None]
        assert str(verdict).startswith(f"Unknown: {list(views)[-1]}: entry 11 has not arrived yet")


def test_regions_are_compared_as_they_stood_when_each_was_judged(
    cluster: Backend, admin: Reader, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Entry 12 reaches us-east before entry 11 does: after us-east was judged, before the regions are compared."""
    rows = list(extend(None, ("us-east-primary" for _ in range(12))))
    views = {name: cluster.view(name) for name in cluster.topology.names}
    late = [[*rows[:10], rows[11]], rows[:11], rows]
    with ExitStack() as stack:
        primaries = [
            stack.enter_context(Reader(view, view.topology.region(name).primary, admin=True))
            for name, view in views.items()
        ]
        for primary in primaries:
            load(primary, rows[:10])
        judged = []

        class Overtaken(Primary):
            def anomalies(self, *arguments: Any, **options: Any) -> Any:
                found = super().anomalies(*arguments, **options)
                judged.append(self.node)
                if len(judged) == len(late):
                    for primary, now in zip(primaries, late, strict=True):
                        load(primary, now)
                return found

        monkeypatch.setattr(auditing, "Primary", Overtaken)
        verdict, _ = audit_regions(views)
        assert judged == [primary.node for primary in primaries]
        assert str(verdict) == "Valid: 10 entries of the lab's chain, every link holds, 3 regions agree."
