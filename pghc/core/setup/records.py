"""Works out each primary's record from the catalogs of all, and reports a stored record that is out of date."""

import json
from collections.abc import Hashable, Iterator, Mapping, Sequence

from ..errors import SetupError
from ..support.record import NO_RECORD, PUBLICATION, SLOT, SUBSCRIPTIONS, USABLE, Record, Tools, why_not_approved
from .catalog import CHAIN, PrimaryCatalog
from .differences import accepted_rows
from .report import NOT_APPROVED, Problem, listed
from .rows import RelationKind, Subscription
from .sequences import SequenceCopy, own_values

#: For each other primary, the subscription by which it reads one primary. Several if it makes no difference which.
Readers = Mapping[PrimaryCatalog, Sequence[Subscription]]

KEEP_TRIGGER = "keep_entries"

_REPAIR = "Run the repairs of check_setup() with all primaries"


class Refusal(SetupError):
    """The set-up cannot be approved. ``problem`` says the same for a report."""

    def __init__(self, primary: PrimaryCatalog, what: str, remedy: str = _REPAIR) -> None:
        super().__init__(f"{primary.node}: {what}. {NOT_APPROVED}. {remedy}.")
        self.problem = primary.obstacle("approval", f"The set-up cannot be approved: {what}. {remedy}.")


def new_records(primaries: Sequence[PrimaryCatalog], tools: Tools) -> dict[PrimaryCatalog, Record]:
    """The record for each primary. It leaves out each table and sequence that is not safe. Raises `Refusal`."""
    readers = {source: _readers_of(source, primaries) for source in primaries}
    safe = set.intersection(*(set(_replicated_tables(primary, readers[primary])) for primary in primaries))
    tables = {name for name, _ in safe}
    if CHAIN not in tables:
        raise Refusal(primaries[0], "the table chain does not reach every region whole")
    sequences = list(own_values(primaries))
    records = {}
    for primary in primaries:
        publications = sorted({name for links in readers[primary].values() for name in links[0].publications})
        read = [primary.publications[name].bare_name for name in publications]
        slots = [f"{SLOT}{links[0].slot}" for links in readers[primary].values()]
        present = json.loads(primary.approval.versions)
        own = [(copy.sequence, values) for copy, values in sequences if copy.primary is primary]
        records[primary] = Record(
            node_id=primary.node,
            server=primary.approval.server,
            peers={peer.node: peer.approval.server for peer in readers[primary]},
            publications=read,
            versions={part: present[part] for part in [*(PUBLICATION + name for name in read), *slots, SUBSCRIPTIONS]},
            copies=_copies(primary, readers[primary]),
            tables={table.oid: table.version for name, table in primary.relations.items() if name in tables},
            sequences={sequence.oid: sequence.version for sequence, _ in own},
            values={sequence.oid: values for sequence, values in own},
            tools=tools,
        )
    return records


def check_records(primaries: Sequence[PrimaryCatalog]) -> Iterator[Problem]:
    """Report each primary whose writers refuse something that the set-up allows."""
    try:
        records = new_records(primaries, Tools())
    except Refusal as refusal:
        yield refusal.problem
        return
    sequences = [copy for copy, _ in own_values(primaries)]
    for primary, new in records.items():
        stored = primary.record or NO_RECORD
        sentence = f"The writers' record does not fit: {{}}. Call {stored.tools.approve}, after any other repairs."
        why = why_not_approved(primary.record, primary.approval.server, primary.approval.versions)
        if why := why or _what_is_refused(primary, stored, new, sequences):
            yield primary.obstacle("approval", sentence.format(why))
            continue
        names = [] if keeps_entries(primary) else ["the trigger that refuses a DELETE on chain"]
        for slot, readers in new.copies.items():
            if not set(readers) <= set(stored.copies.get(slot, ())):
                names.append(f"the reader of the slot {slot}")
        if names:
            yield primary.problem("approval", sentence.format(f"it does not cover {listed(names)}"))


def _what_is_refused(primary: PrimaryCatalog, stored: Record, new: Record, sequences: list[SequenceCopy]) -> str:
    if (stored.node_id, stored.peers) != (new.node_id, new.peers):
        return "the primaries were approved under other node_ids, or one has been replaced"
    names = []
    for table in primary.tables.values():
        if table.oid in new.tables and stored.tables.get(table.oid) != table.version:
            names.append(table.name)
    for copy in sequences:
        if copy.primary is primary and not stored.allows_draw(copy.sequence.oid, copy.sequence.version, copy.next):
            names.append(copy.sequence.name)
    return f"it does not cover {listed(names)}" if names else ""


def uncovered_tables(records: Mapping[PrimaryCatalog, Record], *, same_streams: bool) -> set[str]:
    """The tables of these new records that some stored record does not cover. One that no longer holds covers none.

    ``same_streams``: the stored records held just before the caller's own change to publications and subscriptions.
    """
    names = set()
    for primary, new in records.items():
        stored = primary.record or NO_RECORD
        holds = (stored.server, stored.peers) == (new.server, new.peers)
        covered = stored.tables if holds and (same_streams or stored.versions == new.versions) else {}
        uncovered = {oid for oid, version in new.tables.items() if covered.get(oid) != version}
        names |= {table.name for table in primary.relations.values() if table.oid in uncovered}
    return names - {CHAIN}


def keeps_entries(primary: PrimaryCatalog) -> bool:
    return any((trigger.name, trigger.enabled) == (KEEP_TRIGGER, "O") for trigger in primary.triggers[CHAIN])


def _links(primary: PrimaryCatalog) -> list[Subscription]:
    return [subscription for subscription in primary.subscriptions if CHAIN in subscription.tables]


def _readers_of(source: PrimaryCatalog, primaries: Sequence[PrimaryCatalog]) -> Readers:
    if (expected := len(_links(source)) + 1) != len(primaries):
        raise Refusal(source, f"its subscriptions show {expected} primaries, but {len(primaries)} were given")
    readers = {target: _subscriptions_to(source, target) for target in primaries if target is not source}
    if len({links[0].slot for links in readers.values()}) < len(readers):
        raise Refusal(source, "two primaries name the same slot")
    return readers


def _subscriptions_to(source: PrimaryCatalog, target: PrimaryCatalog) -> list[Subscription]:
    """The subscription of ``target`` that has a slot on ``source``. Two primaries may have slots of one name."""
    named = [link for link in _links(target) if link.slot in source.slots]
    found = [link for link in named if source.slots[link.slot or ""].reader == link.bare_name] or named
    if not found:
        raise Refusal(source, f"it has no slot for a subscription of {target.node}")
    if len({(link.slot, link.origin, *link.publications) for link in found}) > 1:
        remedy = "Let the subscriptions run, or give each slot a name that no other primary uses"
        raise Refusal(source, f"several subscriptions of {target.node} may be the one that reads it", remedy)
    link = found[0]
    if json.loads(source.approval.versions).get(f"{SLOT}{link.slot}") != USABLE:
        what = f"its slot {link.slot} is invalid, or {target.node} has received more than this server has written"
        raise Refusal(source, what, "Recover as from a lost disk")
    if missing := [name for name in link.publications if name not in source.publications]:
        raise Refusal(source, f"it lacks the publication {missing[0]}, which {target.node} reads")
    if link.origin != "none":
        raise Refusal(target, f"its subscription {link.name} lacks origin = none")
    return found


def _replicated_tables(primary: PrimaryCatalog, readers: Readers) -> Iterator[tuple[str, Hashable]]:
    """The tables that this primary sends whole to each other one, and receives from each, with their definitions."""
    names = {name for name, table in primary.relations.items() if table.kind == RelationKind.TABLE}
    for links in readers.values():
        publications = [primary.publications[name] for name in links[0].publications]
        names &= {name for each in publications if each.all_actions for name in each.tables}
        names -= {name for each in publications for name in each.filtered}
        if any(each.via_root for each in publications):  # it leaves out the TRUNCATE of a partition
            names = {name for name in names if not primary.relations[name].ancestors}
    for link in _links(primary):
        names &= set(link.tables) - set(link.copying)
    for name in names:
        yield name, accepted_rows(primary, name)


def _copies(primary: PrimaryCatalog, readers: Readers) -> dict[str, list[str]]:
    """The slots that count as a second copy, each with the names that its reader may have."""
    slots = [part.removeprefix(SLOT) for part in json.loads(primary.approval.versions) if part.startswith(SLOT)]
    stored = primary.record
    earlier = stored.copies if stored and stored.server == primary.approval.server else {}
    # A replica that is away stays one
    copies = {slot: names for slot, names in earlier.items() if slot in slots and slot not in primary.slots}
    copies |= {replica.slot: [replica.name] for replica in primary.replicas if replica.slot and replica.slot in slots}
    elsewhere = [peer for peer in readers if peer.server.process != primary.server.process]
    # A region on this server shares its disk. It counts only if there is no second server at all
    counted = elsewhere if elsewhere or copies else readers
    for peer in counted:
        slot = primary.slots[readers[peer][0].slot or ""]
        names = {link.bare_name for link in readers[peer]}.union(earlier.get(slot.name, ()))
        copies[slot.name] = sorted(names) if slot.reader is None else [slot.reader]
    if not copies and (slots or primary.replicas):
        what = "it has no other region, and none of its readers is a connected replica with a slot"
        remedy = "Give it such a replica, and approve as a role with pg_read_all_stats. Or remove all its slots"
        raise Refusal(primary, what, remedy)
    return copies
