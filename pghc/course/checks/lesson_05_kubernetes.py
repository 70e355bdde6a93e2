"""The check of lesson 05: the reader's writer waits for the preceding entry, and commits its own with a comment."""

import time
from collections.abc import Callable, Sequence
from functools import partial

from pghc.cluster.connections import Connection
from pghc.core.chain import Row, extend
from pghc.course.checking.chain_entries import (
    NUMBERED_CHAIN,
    describe_copy,
    let_arrive,
    mistake_in_append,
    replace_entries,
)
from pghc.course.checking.checker import checker
from pghc.course.checking.faults import Interruption, TimingOut
from pghc.course.checking.harness import ANSWER_SECONDS, CheckCase, RunningCall
from pghc.course.checking.inputs import TEXTS
from pghc.course.checking.steps import brief
from pghc.course.checking.watched_clients import WatchedClient, clients_of
from pghc.lab.database import Database
from pghc.lab.lab import Lab
from pghc.lab.notebook.time_limits import ends_within
from pghc.lab.race import chain_of

Write = Callable[[Connection, int, str, str], object]

#: The lesson's comments. Each region also notes its own inserts, because an unlogged table does not replicate.
TABLES = """
    create table comment (body text primary key, region text);
    create unlogged table inserted (step serial, name text, transaction xid8 default pg_current_xact_id());
    create function note() returns trigger language plpgsql as $$
        begin insert into inserted (name) values (tg_table_name); return null; end $$;
    create trigger note after insert on chain for each row execute function note();
    create trigger note after insert on comment for each row execute function note();
"""
#: The time for a write that has nothing to wait for.
PROMPT_SECONDS = 10.0
#: A late entry takes at least this long. For the end of a longer wait, the check raises the TimeoutError itself.
LATE_SECONDS = 6.0
#: The time between entries that arrive one by one
_ARRIVAL_SECONDS = 0.1
#: For each of the untidy texts, the number of its entry and how many entries before it are late
_NUMBERS = ((2, 1), (3, 2), (5, 0), (10, 1), (11, 3), (12, 0), (100, 1), (101, 3), (102, 0))


@checker
def ordered_write(lab: Lab, answer: Write) -> str:
    """Check that ``answer`` waits for entry ``number - 1``, and commits its entry and its comment together.

    It must insert the entry before the comment.
    """
    regions = lab.regions[:2]
    first, second, third, fourth = extend(None, [*regions, *regions])
    schema = f"{NUMBERED_CHAIN}; {TABLES}"
    with lab.database(schema) as db, clients_of(db, *regions, with_zookeeper=False) as [one, other]:
        _write(db, one, answer, first)
        db.settle()
        began = time.monotonic()
        _write(db, other, answer, second)
        delay = LATE_SECONDS + min(time.monotonic() - began, PROMPT_SECONDS)  # longer than any fixed pause
        _write(db, other, answer, fourth, [third], delay)
        for (number, late), body in zip(_NUMBERS, TEXTS, strict=True):
            authors = [lab.regions[(number + place) % len(lab.regions)] for place in range(number - 1)]
            *earlier, entry = extend(None, [*authors, other.region])
            there = len(earlier) - late
            _begin_again(db[other.region], earlier[:there])
            _write(db, other, answer, entry, earlier[there:], body=body)
        _begin_again(db[other.region], [first, second])
        _time_out(db, other, answer, fourth, third)
    return f"You waited for an entry that came {delay:.0f} s late, and your entry and its comment commit together."


def _begin_again(observer: Connection, chain: list[Row]) -> None:
    replace_entries(observer, chain)
    observer.execute("delete from comment")


def _write(
    db: Database,
    client: WatchedClient,
    answer: Write,
    entry: Row,
    late: Sequence[Row] = (),
    delay: float = _ARRIVAL_SECONDS,
    body: str | None = None,
) -> None:
    """Let the answer write ``entry``. Its ``late`` predecessors arrive one by one, each after ``delay`` seconds."""
    observer = db[client.region]
    chain = chain_of(db, client.region)
    body = f"That's comment {entry.zk_id}." if body is None else body
    when = f"once entry {late[-1].zk_id} has arrived" if late else "with nothing to wait for"
    case = CheckCase(
        describe_copy(client.region, chain), f"{when}, you commit the entry {tuple(entry)} with its comment"
    )
    observer.execute("delete from inserted")
    call = _begin(case, client, answer, entry, body)
    for arriving in late:
        if ends_within(call.future, delay):
            case.finish(call)
        if call.future.done() or observer.execute("table inserted").rowcount:
            raise case.wrong(f"You continued without entry {late[-1].zk_id}, which was still on its way.")
        _arrive(case, observer, arriving)
    case.finish(call, ANSWER_SECONDS if late else PROMPT_SECONDS)
    case.demand_no_transaction(client)
    if mistake := mistake_in_append(chain_of(db, client.region), entry, [*chain, *late]) or _mistake_in_comment(
        observer, body, entry
    ):
        raise case.wrong(mistake)


def _time_out(db: Database, client: WatchedClient, answer: Write, entry: Row, missing: Row) -> None:
    """Raise `Wrong` if the answer writes after its wait has timed out. It may fail, or wait again."""
    observer = db[client.region]
    situation = f"entry {missing.zk_id} takes so long that wait_for raises TimeoutError"
    case = CheckCase(situation, "you write nothing, because a guessed hash would break the chain")
    observer.execute("delete from inserted")
    call = _begin(case, client, answer, entry, "Is she safe?", TimingOut())
    ends_within(call.future, 1.0)
    if observer.execute("table inserted").rowcount:
        raise case.wrong(f"You continued without entry {missing.zk_id}, which was still on its way.")
    if not call.future.done():
        _arrive(case, observer, missing)
        ends_within(call.future, ANSWER_SECONDS)


def _begin(
    case: CheckCase, client: WatchedClient, answer: Write, entry: Row, body: str, fault: Interruption | None = None
) -> RunningCall:
    work = partial(answer, client.open_connection(), entry.zk_id, client.region, body)
    label = f"write(connection, {entry.zk_id}, {client.region!r}, {brief(body)})"
    return case.begin(client, label, work, fault)


def _arrive(case: CheckCase, observer: Connection, entry: Row) -> None:
    """Insert an entry that does not count among the answer's inserts."""
    case.note(f"Entry {entry.zk_id} arrives.")
    with observer.transaction():
        let_arrive(case, observer, entry)
        observer.execute("delete from inserted where transaction = pg_current_xact_id()")


def _mistake_in_comment(observer: Connection, body: str, entry: Row) -> str:
    """An empty string if the answer has inserted the comment after its entry, and in the same transaction."""
    comment = (body, entry.node_id)
    if comment not in observer.execute("select body, region from comment").fetchall():
        return f"Your entry is right, but the table comment lacks the row {brief(comment)}."
    inserts = observer.execute("select name, transaction::text from inserted order by step").fetchall()
    if len({transaction for _, transaction in inserts}) > 1:
        return (
            "You commit the entry and the comment separately. The trigger holds back only the transaction of the "
            "entry, so the comment could overtake its cause."
        )
    if (tables := [table for table, _ in inserts]) != ["chain", "comment"]:
        return (
            f"You insert into {', then into '.join(tables)}, but the entry must be your first insert, and the comment "
            "your second. Rows before the entry would take their place in the table before the trigger stops them."
        )
    return ""
