"""The check of lesson 05: the reader's writer waits for the preceding entry, and commits its own with a comment."""

from __future__ import annotations

import time
from collections.abc import Callable
from functools import partial

from pghc.chain import ROOT, Row, extend
from pghc.cluster.connections import Connection
from pghc.lab._course.captured_prints import new_case
from pghc.lab._course.checking import Wrong, checker
from pghc.lab._notebook.time_limits import ends_within, in_thread
from pghc.lab.checks.chain import ANSWER_SECONDS, CHAIN, _mistake
from pghc.lab.database import Database
from pghc.lab.lab import Lab
from pghc.lab.race import chain_of

__all__ = ["ordered_write"]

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
#: A late entry takes at least this long. An answer that gives up even later, and then writes, is not noticed.
LATE_SECONDS = 6.0


@checker
def ordered_write(lab: Lab, answer: Write) -> str:
    """Check that ``answer`` waits for entry ``number - 1``, and commits its entry and its comment together.

    It must insert the entry before the comment.
    """
    one, other = lab.regions[:2]
    first, second, late, last = extend(None, [one, other, other, one])
    with lab.database(f"{CHAIN}; {TABLES}") as db:
        _write_at_once(db, answer, first, ROOT)
        db.settle()
        began = time.monotonic()
        _write_at_once(db, answer, second, first.hash)
        delay = LATE_SECONDS + min(time.monotonic() - began, PROMPT_SECONDS)  # longer than any fixed pause
        db.settle()
        _write_after(db, answer, last, late, delay)
    return f"You waited for an entry that came {delay:.0f} s late, and your entry and its comment commit together."


def _write_at_once(db: Database, answer: Write, entry: Row, previous: str) -> None:
    """Let the answer write ``entry``, whose predecessor is there."""
    new_case(f"entry {entry.zk_id}, which need not wait")
    writing = in_thread(_prepare_write(db, answer, entry))
    if not ends_within(writing, PROMPT_SECONDS) or isinstance(writing.exception(), TimeoutError):
        there = f"Entry {entry.zk_id - 1} is there" if previous else "Entry 1 has no predecessor"
        raise Wrong(f"{there}, so the writer of entry {entry.zk_id} has nothing to wait for. But you waited.")
    writing.result()
    _examine(db, entry, previous)


def _write_after(db: Database, answer: Write, entry: Row, late: Row, delay: float) -> None:
    """Let the answer write ``entry``, while its predecessor ``late`` is sent only after ``delay`` seconds."""
    new_case(f"entry {entry.zk_id}, whose predecessor is late")
    writing = in_thread(_prepare_write(db, answer, entry))
    what = f"You had the number {entry.zk_id}, and entry {late.zk_id} was still on its way"
    has_ended = ends_within(writing, delay)
    if has_ended and (error := writing.exception()):
        raise Wrong(f"{what}. You raised {error!r} in place of waiting for it.") from error
    if has_ended or _inserts(db, entry):
        raise Wrong(f"{what}. You wrote without it. Wait for exactly that entry, and never write after a timeout.")
    db[late.node_id].execute("insert into chain values (%s, %s, %s)", late)
    if not ends_within(writing, ANSWER_SECONDS):
        raise Wrong(f"{what}. {ANSWER_SECONDS:g} s after it was sent, you still waited.")
    writing.result()
    _examine(db, entry, late.hash)


def _prepare_write(db: Database, answer: Write, entry: Row) -> Callable[[], object]:
    """Clear the record of inserts, and return a function that lets the answer write ``entry``."""
    connection = db[entry.node_id]
    connection.execute("delete from inserted")
    return partial(answer, connection, entry.zk_id, entry.node_id, _body(entry))


def _body(entry: Row) -> str:
    """The text of the comment that must be committed with this entry."""
    return f"That's comment {entry.zk_id}."


def _inserts(db: Database, entry: Row) -> list[tuple[str, str]]:
    """The table and the transaction of each insert that the answer has committed for ``entry``, in their order."""
    with db.connect(entry.node_id) as connection:  # the answer's connection may be busy
        return connection.execute("select name, transaction::text from inserted order by step").fetchall()


def _examine(db: Database, entry: Row, previous: str) -> None:
    """Raise `Wrong` unless the answer has committed ``entry`` and then its comment, in one transaction."""
    where = f"With the number {entry.zk_id} in {entry.node_id},"
    new_entries = chain_of(db, entry.node_id)[entry.zk_id - 1 :]
    if mistake := _mistake(new_entries, entry, previous):
        raise Wrong(f"{where} {mistake}.")
    comment = (_body(entry), entry.node_id)
    with db.connect(entry.node_id) as connection:
        if comment not in connection.execute("select body, region from comment").fetchall():
            raise Wrong(f"{where} your entry is right, but the table comment lacks the row {comment}.")
    inserts = _inserts(db, entry)
    if len({transaction for _, transaction in inserts}) > 1:
        raise Wrong(
            f"{where} you commit the entry and the comment separately. The trigger holds back only the transaction of "
            "the entry, so the comment could overtake its cause. Put both into `with connection.transaction():`."
        )
    if [table for table, _ in inserts] != ["chain", "comment"]:
        raise Wrong(
            f"{where} the entry must be your first insert, and the comment your second. The trigger stops a "
            "transaction at its entry. Rows before it would already take their place in the table, and their locks."
        )
