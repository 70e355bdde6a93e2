"""Refuses a block that has drawn a number which another region could draw, too. Postgres replicates no sequence.

When a primary first draws from a sequence, its writer compares the `Values` of that sequence with those in the other
regions, and claims them in ZooKeeper. It cannot ask a region that is down or has never written. But that region has to
make its own claim before it commits a number, and two claims never overlap.
"""

# ruff: noqa: S608 (the queries are joined from constants and quoted names)

from collections.abc import Collection
from math import gcd
from typing import NamedTuple
from weakref import WeakKeyDictionary

from psycopg.errors import ObjectNotInPrerequisiteState

from ..connections import query
from ..errors import SetupError
from ..support.opening import Connection
from ..support.protocols import Numbers
from ..support.subscriptions import count_other_regions, read_note
from . import confirmed
from .names import LOCAL_SCHEMA, family, is_named, names
from .primaries import Primaries, id_of

#: A role needs no right to the sequence of an identity column, so it may be unable to read it.
_READABLE = "has_sequence_privilege(seqrelid, 'select, usage')"
_LAST = f"case when {_READABLE} then pg_sequence_last_value(seqrelid) end"

#: All that decides the `Values` of a row of pg_sequence. It stays the same from one number to the next.
#: A restarted sequence does not show what was drawn from it, so its state differs in each transaction.
STATE = f"""seqmin, seqmax, seqstart, seqincrement, seqcycle, {_READABLE},
            ({_LAST})::numeric % seqincrement, sign(({_LAST})::numeric - seqstart + seqincrement),
            case when {_READABLE} and {_LAST} is null then pg_current_xact_id() end"""

#: A `SequenceInCatalog` for each sequence that is not temporary.
#: It is known by the column that it fills, because ``t_id_seq`` here may be ``t_id_seq1`` there.
_SEQUENCES = f"""
select format('%s.%I', relnamespace::regnamespace, relname), {names("array[seqrelid]")},
    coalesce(filled.purpose, format('%s.%I', relnamespace::regnamespace, relname)), filled.tables,
    seqmin, seqmax, seqstart, seqincrement, seqcycle, seqtypid::regtype::text, {_READABLE},
    has_sequence_privilege(seqrelid, 'select') and has_schema_privilege(relnamespace, 'usage'), seqrelid::bigint as oid
from pg_sequence join pg_class c on c.oid = seqrelid,
lateral (select min(format('%s.%I.%I', t.relnamespace::regnamespace, t.relname, attname)) filter (where owns),
                coalesce(array_agg(distinct attrelid::bigint), '{{}}')
         from (select refobjid, refobjsubid, true from pg_depend
               where classid = 'pg_class'::regclass and objid = seqrelid and refclassid = classid
               union select adrelid, adnum, false from pg_depend join pg_attrdef d on d.oid = objid
               where classid = 'pg_attrdef'::regclass and refclassid = 'pg_class'::regclass and refobjid = seqrelid
              ) columns (relation, number, owns)
         join pg_attribute on attrelid = relation and attnum = number join pg_class t on t.oid = relation
         where t.relpersistence <> 't') filled (purpose, tables)
where relpersistence <> 't' and relnamespace::regnamespace::text <> '{LOCAL_SCHEMA}'"""

#: nextval() and setval() leave this lock, even if their savepoint is rolled back.
_DRAWN = f"""select *, (select {_LAST} from pg_sequence where seqrelid = s.oid) from ({_SEQUENCES}
    and seqrelid = any (array(select relation from pg_locks where pid = pg_backend_pid() and mode = 'RowExclusiveLock'))
    ) s"""

_LARGEST = {"smallint": 2**15 - 1, "integer": 2**31 - 1, "bigint": 2**63 - 1}


class Values(NamedTuple):
    """The numbers from ``low`` to ``high`` that leave this ``remainder`` when they are divided by ``step``."""

    low: int
    high: int
    step: int
    remainder: int

    def overlap(self, other: Values) -> bool:
        """1, 4, 7, ... never meets 2, 5, 8, ..., but it meets 2, 4, 6, ..."""
        if max(self.low, other.low) > min(self.high, other.high):
            return False
        return (self.remainder - other.remainder) % gcd(self.step, other.step) == 0


class SequenceInCatalog(NamedTuple):
    """One primary's copy of a sequence."""

    name: str
    names: list[str]  # by which ``local`` may name it
    purpose: str  # the same in all regions
    tables: list[int]  # the tables whose columns it fills
    minimum: int
    maximum: int
    start: int
    step: int
    cycle: bool
    type: str
    is_readable: bool  # its last value, once it has given one out
    is_selectable: bool  # also before that
    oid: int

    def values(self, last: int | None) -> Values:
        """All that it can give out, if ``last`` is one of its values. None stands for an unknown one."""
        if self.cycle or last is None:
            return Values(self.minimum, self.maximum, 1, 0)
        low = self.start if self.step > 0 and last >= self.start else self.minimum
        high = self.start if self.step < 0 and last <= self.start else self.maximum
        return Values(low, high, abs(self.step), last % abs(self.step))

    def leaves_room(self, values: Values, regions: int) -> bool:
        """Whether it has been prepared for so many ``regions``: it skips enough numbers, or has a limited range."""
        largest = _LARGEST[self.type]
        reaches_the_end = values.high == largest if self.step > 0 else values.low == -largest - 1
        return values.step >= regions or not reaches_the_end or min(abs(values.low), abs(values.high)) > regions


#: The latest claim that this process has seen in ZooKeeper, by the node_id and the oid of the sequence.
_claimed: WeakKeyDictionary[Numbers, dict[tuple[str, int], Values]] = WeakKeyDictionary()


def check(primaries: Primaries, local: Collection[str]) -> None:
    """Raise `SetupError` unless each sequence that the transaction has used is local, or has values of its own."""
    claimed = _claimed.setdefault(primaries.sequencer, {})
    for *fields, last in query(primaries.db, _DRAWN).fetchall():
        sequence = SequenceInCatalog(*fields)
        is_restarted = sequence.is_readable and last is None  # as by TRUNCATE, or by setval(..., false)
        drawn = _drawn_before_restart(primaries.db, sequence) if is_restarted else last
        if is_restarted and drawn is None:
            continue
        values = sequence.values(drawn)
        key = primaries.node_id, sequence.oid
        if claimed.get(key) != values and not _is_local(primaries.db, sequence, local):
            with confirmed.asking_in_block(primaries):
                _claim(primaries, sequence, values)
            claimed[key] = values


def _drawn_before_restart(db: Connection, sequence: SequenceInCatalog) -> int | None:
    """The last number that this session has drawn, if any."""
    try:
        with db.transaction():
            [(number,)] = query(db, f"select currval({sequence.oid}::oid)", prepare=False)
    except ObjectNotInPrerequisiteState:
        return None
    return int(number)


def _is_local(db: Connection, sequence: SequenceInCatalog, local: Collection[str]) -> bool:
    """Whether ``local`` names the sequence, or all tables that it fills."""
    if is_named(sequence.names, local):
        return True
    if not (local and sequence.tables):
        return False
    oids = ", ".join(map(str, sequence.tables))
    tables = query(db, f"select {names(family('t'))} from unnest('{{{oids}}}'::oid[]) t", prepare=False)
    return all(is_named(spellings, local) for (spellings,) in tables)


def _claim(primaries: Primaries, sequence: SequenceInCatalog, values: Values) -> None:
    """Store that ``values`` belong to this primary. Raises `SetupError` if another region could draw one of them."""
    node_id, own_id = primaries.node_id, id_of(primaries.db)
    own_claim = {"id": own_id, "oid": sequence.oid, "values": list(values)}
    if confirmed.read(primaries, "sequences").get(sequence.purpose, {}).get(node_id) == own_claim:
        return
    others = primaries.others().union(read_note(primaries.db).node_ids) - {node_id}
    answers = primaries.ask(others, lambda there: _values_there(there, sequence.purpose))
    regions = count_other_regions(primaries.db)
    for other, theirs in answers.items():
        if any(values.overlap(each) for each in theirs):
            raise _refusal(primaries, sequence, other)
    if len(answers) < regions and not sequence.leaves_room(values, regions + 1):
        raise _refusal(primaries, sequence, "another region")

    def add_claim(stored: confirmed.Part) -> confirmed.Part:
        claims = {}
        for other, claim in stored.get(sequence.purpose, {}).items():
            is_own = other == node_id or claim["id"] == own_id
            if is_own or not values.overlap(Values(*claim["values"])):
                claims[other] = claim
            elif other not in answers:  # otherwise that region has changed its sequence since
                remedy = (
                    f"If {other} has changed its values, it must be up, with `select` on the sequence for this role"
                )
                raise _refusal(primaries, sequence, other, f"{remedy}. ")
        return stored | {sequence.purpose: claims | {node_id: own_claim}}

    if not confirmed.update(primaries, "sequences", add_claim) and len(answers) < regions:
        what = f"{node_id}: the block drew from {sequence.name}, and could neither ask all regions nor claim its values"
        path = confirmed.path_beside(primaries.sequencer.path)
        raise SetupError(f"{what}. Nothing was committed. Let the client of ZooKeeper read and write {path}.")


def _values_there(db: Connection, purpose: str) -> list[Values]:
    """The values of another primary's sequence with this purpose, if it has one. Raises an error if it cannot tell."""
    found = []
    for sequence in map(SequenceInCatalog._make, query(db, _SEQUENCES).fetchall()):
        if sequence.purpose != purpose:
            continue
        if sequence.is_selectable:
            [(last,)] = query(db, f"select last_value from {sequence.name}")
        else:
            [(last,)] = query(db, f"select {_LAST} from pg_sequence where seqrelid = {sequence.oid}")
        if last is None and sequence.is_readable:
            raise PermissionError(f"this role cannot read the first value of {sequence.name}")
        found.append(sequence.values(last))
    return found


def _refusal(primaries: Primaries, sequence: SequenceInCatalog, other: str, first: str = "") -> SetupError:
    what = f"{primaries.node_id}: the block drew a number from {sequence.name} that {other} could draw, too"
    remedy = "Give each region its own values, with the repairs of check_setup() or with MINVALUE and MAXVALUE"
    if not sequence.is_readable:
        remedy = f"Run `grant usage on sequence {sequence.name}` for this role, so that it sees the values. {remedy}"
    local = "If its numbers reach no replicated table, name it in the writer's `local`"
    return SetupError(f"{what}. Nothing was committed. {first}{remedy}. {local}.")
