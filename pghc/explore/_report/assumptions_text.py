"""The assumptions of a plan in words."""

from __future__ import annotations

from dataclasses import asdict, dataclass, field

from pghc.explore._analysis.assumptions import Assumed, Premise
from pghc.explore._analysis.plan import Routing
from pghc.explore._analysis.summary import Summary
from pghc.explore._model.groups import share_a_group
from pghc.explore._wording import counted, printable, some, title

#: A short report names so many tables, keys or pairs in one sentence.
MOST_NAMED = 5

_TEXTS = {
    Assumed.OTHER_ROWS: "Other ids or values give no new conflict in {subjects}: {pairs}.",
    Assumed.IDLE: "Nothing ever happened in {pairs}.",
    Assumed.UNTRIED: "The remaining start states would show nothing new for {pairs}.",
    Assumed.LATER_WARNINGS: "The warnings of later states hide nothing: {subjects}.",
    Assumed.KEYS: "No two clients want the same value of {subjects}.",
    Assumed.TABLES: "No conflict involves {subjects}, which no run wrote.",
    Assumed.IGNORED: "The values of {subjects} do not matter, nor do answer fields with their names or values.",
    Assumed.LEFT_OUT: "No conflict involves {subjects}, which `only` has left unexplored.",
    Assumed.OTHER_DATABASE: "The application does not use the database in {subjects}.",
}
_NO_TIME = "No time passed: if rows can expire, seed one that has."


@dataclass(frozen=True)
class Assumption:
    """Something that the plan takes for granted. It prints its ``text``."""

    kind: str
    subjects: tuple[str, ...]
    pairs: tuple[tuple[str, ...], ...]
    text: str

    def __str__(self) -> str:
        return self.text


@dataclass(frozen=True)
class Plan(Routing):
    """Where the operations may run, if the ``assumptions`` hold."""

    assumptions: tuple[Assumption, ...] = field(default=(), compare=False)


def plan_of(summary: Summary) -> Plan:
    assumptions = []
    for premise in summary.premises:
        assumptions.append(
            Assumption(premise.kind.value, premise.subjects, premise.pairs, _text(premise, summary, None))
        )
    return Plan(**asdict(summary.plan), assumptions=tuple(assumptions))


def sentences(summary: Summary, *, everything: bool) -> list[str]:
    premises = summary.premises
    by_table = [premise for premise in premises if premise.kind is Assumed.OTHER_ROWS]
    if not everything:  # one sentence, on the pairs that the plan lets run apart
        groups = summary.with_ignore.plan.groups
        tables: list[str] = []
        pairs: list[tuple[str, ...]] = []
        for premise in by_table:
            if apart := [pair for pair in premise.pairs if not share_a_group(groups, pair)]:
                tables += premise.subjects
                pairs += apart
        joined = [Premise(Assumed.OTHER_ROWS, tuple(tables), tuple(pairs))] if pairs else []
        premises = [*joined, *premises[len(by_table) :]]
    return [_text(premise, summary, None if everything else MOST_NAMED) for premise in premises]


def _text(premise: Premise, summary: Summary, most: int | None) -> str:
    if premise.kind is Assumed.SEARCH:
        return printable(f"{_search(summary, most)} {_NO_TIME}")
    subjects, pairs = some(premise.subjects, most), some(map(title, premise.pairs), most)
    return printable(_TEXTS[premise.kind].format(subjects=subjects, pairs=pairs))


def _search(summary: Summary, most: int | None) -> str:
    reach = summary.surveys[0].evidence.reach
    if not reach.repeats:
        return "No conflict needs other rows than the first. Nothing was repeated."
    text = f"No conflict needs a state that the search missed. It sampled up to {counted(reach.repeats, 'repeat')}."
    if len(summary.operations) > 1 and reach.rounds:
        text += f" Only some mixes were tried. In the mix of all, each had up to {counted(reach.rounds, 'turn')}."
    for times in sorted(set(reach.endless.values())):
        names = [name for name, count in reach.endless.items() if count == times]
        text += f" After {times}, no limit had stopped {some(names, most)}."
    if reach.endless or reach.untried:
        text += " A higher `repeats` goes further."
    if reach.unknown_clients:
        ends = (f"{name} at CLIENT {client}" for name, client in reach.unknown_clients.items())
        text += f" Repeats ended where a new client could do nothing: {some(ends, most)}."
        text += " If CLIENT picks a row, seed more such rows."
    if reach.error:
        return f"{text} The search is incomplete: on a later state, {reach.error}."
    return text
