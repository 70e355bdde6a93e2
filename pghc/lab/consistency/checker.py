"""Asks the judge of the object about each model, and cuts each violation down to a minimal one."""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import chain

from pghc.lab.consistency import explanations
from pghc.lab.consistency.final_reads import differ_for_good, lost_writes
from pghc.lab.consistency.lists_and_sets import GUARANTEES, Collection
from pghc.lab.consistency.operations import FinalRead, Kind, Operation, Value, checked, span
from pghc.lab.consistency.orders import MODELS, Model
from pghc.lab.consistency.registers import Register
from pghc.lab.consistency.search import Undecided
from pghc.lab.consistency.verdict import Contradiction, Promises

#: Each needed suspect costs a search through all. `minimal` finds at least this many, and more among few suspects.
LEAST_NEEDED, MOST_WORK = 16, 20_000


def promises_of(operations: Iterable[Operation], kind: Kind, initial: Value | None) -> Promises:
    """The promises that these operations keep. `pghc.decide` describes the arguments."""
    found = checked(operations, kind, initial)
    written = {each.values[0] for each in found if each.op != "read"}
    if initial is not None:
        written.add(initial)
    judge = Register(found, initial) if kind == "register" else Collection(found, written, is_list=kind == "list")
    answers = _answers(judge)
    suspects = list(range(len(found)))
    broken: dict[str, Contradiction] = {}
    if isinstance(judge, Collection) and "causal" in answers:
        for guarantee, lapse in reversed(judge.lapses.items()):
            broken[guarantee] = explanations.of_lapse(guarantee, lapse, found)
            suspects = list({lapse.earlier, lapse.later, lapse.read})
    for model in reversed(answers):  # a violation of a weak model also violates the stronger ones
        if broken or answers[model] is False:
            suspects.sort(key=lambda n: span(found[n])[1])
            suspects = minimal(suspects, partial(_violates, judge, model))
            if model == "linearizable":
                suspects = _with_missed_write(judge, suspects, kind)
            broken[model] = _contradiction(model, [found[n] for n in sorted(suspects)], found, kind, written)
    kept = Promises(
        found,
        dict(reversed(broken.items())),
        {each: judge.times_applied(each) for each in GUARANTEES} if isinstance(judge, Collection) else {},
        unknown=tuple(model for model in answers if model not in broken),
        kind=kind,
        initial=initial,
    )
    finals = [each for each in found if isinstance(each, FinalRead)]
    return _with_final_reads(kept, finals) if finals else kept


def _with_final_reads(kept: Promises, finals: Sequence[Operation]) -> Promises:
    """The same verdict with its loss. If a write is lost or the copies differ, the history is at most causal."""
    loss, read, lacking = lost_writes(kept.operations, finals, kept.kind, kept.initial)
    different = differ_for_good(kept.operations, finals, kept.kind)
    broken = dict(kept.broken)
    for model in MODELS[:2]:
        if lacking:
            broken[model] = explanations.of_loss(model, lacking[0], read)
        elif different:
            broken[model] = explanations.of_divergence(model, *different)
    return replace(
        kept,
        broken=broken,
        loss=loss._replace(finals_differ=bool(different)),
        lost_writes=frozenset(lacking),
        unknown=tuple(model for model in kept.unknown if model not in broken),
    )


def _with_missed_write(judge: Collection | Register, suspects: list[int], kind: Kind) -> list[int]:
    """If the last read is stale, show the write that it has missed, and not an earlier read of that write."""
    operations = judge.operations
    reads = [n for n in suspects if operations[n].op == "read"]
    if len(reads) < 2:
        return suspects
    last = max(reads)
    write = explanations.missed_write(operations[last], operations, operations, kind)
    if write is None:
        return suspects
    plainer = sorted({*suspects, operations.index(write)} - set(reads) | {last})
    violates = partial(_violates, judge, "linearizable")
    with suppress(Undecided):
        if violates(plainer):
            return minimal(plainer, violates)
    return suspects


def _answers(judge: Collection | Register) -> dict[Model, bool | None]:
    """The models down to the first one that holds, without it: False if one is violated, or None if that is unknown."""
    answers: dict[Model, bool | None] = {}
    for model in MODELS:
        try:
            if judge.keeps(model, range(len(judge.operations))):
                break
            answers[model] = False
        except Undecided:
            answers[model] = None
    return answers


def _violates(judge: Collection | Register, model: Model, part: Iterable[int]) -> bool:
    return not judge.keeps(model, sorted(part))


def minimal[T](suspects: Sequence[T], violates: Callable[[list[T]], bool]) -> list[T]:
    """Of suspects that violate something together, the earliest that do, such that each of them is needed.

    The shortest beginning that violates it ends with a needed one, and so on. If the judge gives up, or very many are
    needed, more remain.
    """
    left = list(suspects)
    needed: list[T] = []

    def suffices(end: int) -> bool:
        return violates(left[:end] + needed)

    with suppress(Undecided):
        while left and (len(needed) < LEAST_NEEDED or len(needed) * len(left) < MOST_WORK):
            is_last_needed = needed and not suffices(len(left) - 1)  # as in a long cycle
            end = len(left) if is_last_needed else bisect_left(range(len(left)), True, key=suffices)
            needed[:0] = left[:end][-1:]
            left = left[:end][:-1]
    return left + needed


def _contradiction(
    model: Model, those: Sequence[Operation], history: Sequence[Operation], kind: Kind, written: set[Value]
) -> Contradiction:
    """The contradiction among these operations, with the few values that cause it."""
    values = list(dict.fromkeys(chain.from_iterable(each.values for each in those)))
    if kind == "register":
        return explanations.of_model(model, those, values, history, kind, written)

    def violates(chosen: Iterable[Value], *, is_list: bool = kind == "list") -> bool:
        projected = _projected(those, set(chosen))
        return not Collection(projected, written, is_list=is_list).keeps(model, range(len(projected)))

    values = minimal(values, violates)
    return explanations.of_model(
        model, those, values, history, kind, written, needs_order=not violates(values, is_list=False)
    )


def _projected(operations: Iterable[Operation], values: set[Value]) -> list[Operation]:
    """The history as if only these values had been written."""
    cut = (each._replace(values=tuple(filter(values.__contains__, each.values))) for each in operations)
    return [each for each in cut if each.op == "read" or each.values]
