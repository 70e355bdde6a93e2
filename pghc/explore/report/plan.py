"""The plan in words: where each operation may run, what that assumes, and which doubts are open."""

from collections.abc import Iterable, Iterator
from dataclasses import asdict, dataclass, field

from pghc.explore.analysis.assumptions import Assumed, Premise
from pghc.explore.analysis.doubts import UNRUN, name_of
from pghc.explore.analysis.plan import Routing
from pghc.explore.analysis.summary import Summary
from pghc.explore.model.findings import AnomalyKind, WarningKind
from pghc.explore.model.order_groups import share_a_group
from pghc.explore.model.products import title_of
from pghc.explore.report import advice
from pghc.explore.report.layout import Line, Paragraph, bullet, line, tag
from pghc.explore.wording import printable, quoted, some, title
from pghc.host.wording import listed

#: A short report names so many tables, keys or pairs in one line.
MOST_NAMED = 5
FOR_EVERY_PLAN = "Every plan has further limits, which docs/explore/limits.md lists."

#: ``name`` is the first operation of the pairs, and ``others`` are the second ones.
_TEXTS = {
    Assumed.OTHER_ROWS: "Other ids or values may bring a conflict in {subjects}: {pairs}.",
    Assumed.IDLE: "{pairs} may conflict, but neither wrote beside the other. To test that, seed rows for both.",
    Assumed.UNTRIED: "{pairs} may conflict on a state that was not played. To test that, raise {repeats}.",
    Assumed.SEARCH: FOR_EVERY_PLAN,
    Assumed.CLIENTS: "Repeats may have ended early, where a new client could do nothing: {subjects}. Seed its rows.",
    Assumed.KEYS: "Two clients may want the same value of {subjects}, which no run tried.",
    Assumed.TABLES: "A write of {subjects} may conflict, but no run made one.",
    Assumed.IGNORED: "A wrong value of {subjects} may go unseen, also in an answer.",
    Assumed.LEFT_OUT: "Any operation may conflict with {subjects}, which `only` has left out.",
    Assumed.OTHER_DATABASE: "The application may use the database in {subjects}, which was not judged.",
    Assumed.LIMIT: (
        "{name} may have a limit: it reads {subjects}, which {others} kept writing until the repeats ended. "
        "If it has one, raise {repeats} above it, or seed {subjects} close to the limit."
    ),
    Assumed.NO_INSERT: "{name} has an insert into {target} that never ran. To test it, seed no row that it finds.",
    Assumed.NO_UPDATE: "{name} has an update of {target} that never ran. To test it, seed a row that it finds.",
    Assumed.NO_DELETE: "{name} has a delete from {target} that never ran. To test it, seed a row that it finds.",
    Assumed.READER: (
        "{name} reads {subjects}, but its answer never changed, so it may be a refusal. To test it, seed a row that "
        "it shows and another operation changes, or accept its warning."
    ),
}


@dataclass(frozen=True)
class Assumption:
    """Something that the runs have left open. It prints its ``text``. ``name``: the one that accepts a doubt."""

    kind: str
    subjects: tuple[str, ...]
    pairs: tuple[tuple[str, ...], ...]
    text: str
    name: str | None = None

    def __str__(self) -> str:
        return self.text


@dataclass(frozen=True)
class Plan(Routing):
    """Where the operations may run, if the ``assumptions`` hold. ``reasons``: for order without a finding."""

    assumptions: tuple[Assumption, ...] = field(default=(), compare=False)
    reasons: tuple[Assumption, ...] = field(default=(), compare=False)


def plan_of(summary: Summary) -> Plan:
    """The summary's plan, with its assumptions and reasons in words."""
    assumptions, reasons = tuple(map(_in_words, summary.premises)), tuple(map(_in_words, summary.reasons))
    return Plan(**asdict(summary.plan), assumptions=assumptions, reasons=reasons)


def doubts_in(summary: Summary) -> list[Assumption]:
    """The summary's open doubts in words."""
    return list(map(_in_words, summary.open_doubts))


def _in_words(premise: Premise) -> Assumption:
    name = name_of(premise) if premise.target else None
    return Assumption(premise.kind.value, premise.subjects, premise.pairs, text_of(premise, None), name)


def sentences(summary: Summary, *, everything: bool) -> list[str]:
    """The plan's assumptions that name something, as sentences.

    Without ``everything``, they leave out the pairs within one group, which its order protects.
    """
    premises = [premise for premise in summary.premises if premise.kind is not Assumed.SEARCH]
    if everything:
        return [text_of(premise, None) for premise in premises]
    groups = summary.with_ignore.plan.groups
    told = tuple(tuple(reason.operations) for reason in [*summary.reasons, *summary.open_doubts])
    short: dict[Assumed, Premise] = {}
    for kind, subjects, pairs, _ in premises:
        settled = told if kind is Assumed.IDLE else groups  # the table calls an idle pair unknown, so say why
        apart = tuple(pair for pair in pairs if not share_a_group(settled, pair))
        if apart or not pairs:
            so_far = short.get(kind, Premise(kind))
            short[kind] = Premise(kind, so_far.subjects + subjects, so_far.pairs + apart)
    return list(map(text_of, short.values()))


def text_of(premise: Premise, most: int | None = MOST_NAMED) -> str:
    facts = {
        "subjects": some(premise.subjects, most),
        "target": premise.target,
        "repeats": "`repeats` (or `--repeats`)",
        "pairs": some(map(title, premise.pairs), most),
        "name": quoted(premise.operations[:1]),
        "others": quoted(pair[-1] for pair in premise.pairs),
    }
    text = _TEXTS[premise.kind].format(**facts)
    if premise.kind in UNRUN.values():
        if users := some(premise.operations[1:], most):
            text += f" This puts it in one group with the writers that use {facts['subjects']}: {users}."
        text += f" If every such write of this operation changes no row on any data, accept {tag(name_of(premise))}."
    return printable(text)


# The paragraph with which a report ends

#: More pairs, warnings or operations than these are summed up, not listed.
MOST_LISTED = 3


def plan_paragraph(summary: Summary, *, everything: bool) -> Paragraph:
    plan, relaxed = summary.plan, summary.with_ignore.plan
    lines = [line(heading="Plan"), *_placement(summary)]
    ignoring = f"`{advice.ignore_line(summary.ignorable)}`"
    if relaxed != plan:
        lines += [line(f" with {ignoring}", "Plan"), *_placement(summary.with_ignore)]
    elif summary.ignorable:
        lines.append(line(f"  With {ignoring}, the other causes still need this plan."))
    if assumed := sentences(summary, everything=everything):
        lines += [line(heading="  Assumed, not tested:"), *map(bullet, assumed)]
    return Paragraph([*lines, line(f"  {FOR_EVERY_PLAN}")])


def _placement(summary: Summary) -> Iterator[Line]:
    """The lines that say where each operation may run, and what no plan cures."""
    plan = summary.plan
    if summary.why_incomplete:
        yield line("  The run is incomplete, so no operation is known to be safe without order.")
    if plan.anywhere:
        yield line(f"  Anywhere: {_names(plan.anywhere)}")
    if plan.conditional:
        yield line(f"  Held back by what no plan cures: {_names(plan.conditional)}")
    yield from _groups(summary)
    for replication, alone in summary.by_replication.items():  # one of them alone may need less order
        if more := [name for name in alone.plan.anywhere if name not in plan.anywhere]:
            yield line(f"  With {title_of(replication)} alone, also anywhere: {_names(more)}")
    if plan.untested:
        yield line(f"  Not tested, so not placed: {_names(plan.untested)}")
    if len(summary.open_warnings) > MOST_LISTED:
        causes = [tag(cause.name) for cause in summary.incurable]
        yield line(f"  No plan cures: {listed([*causes, f'the {len(summary.open_warnings)} warnings'])}")
    elif plan.uncured:
        yield line(f"  No plan cures: {' '.join(map(tag, plan.uncured))}")
    kinds = {cause.kind for cause in summary.incurable} | {warning.kind for warning in summary.open_warnings}
    if kinds & {AnomalyKind.SEQUENCE, AnomalyKind.UNLOGGED, WarningKind.SEQUENCE}:
        yield line(
            "  A sequence or an unlogged table is local to a region. It works only if one region runs every "
            "operation that uses it."
        )


def _groups(summary: Summary) -> Iterator[Line]:
    """The groups, their reasons, and how the user says that they are ordered."""
    groups = summary.plan.groups
    if len(groups) == 1:
        is_all = len(groups[0]) == len(summary.operations) > MOST_LISTED
        members = f"all {len(groups[0])} operations" if is_all else _names(groups[0])
        yield line(f"  In one region, or through pghc.core: {members}")
    elif groups:
        yield line("  Each group in one region, or through pghc.core. Different groups may use different regions:")
        yield from (bullet(_names(group)) for group in groups)
    if summary.reasons:
        yield line("  In a group without a finding:")
        for reason in summary.reasons:
            if reason in summary.open_doubts:  # it has a paragraph of its own
                yield bullet(f"{_names(reason.operations)}, because of the doubt {tag(name_of(reason))}")
            else:
                yield bullet(text_of(reason))
    grouped = set[str]().union(*groups)
    bound = [transaction for transaction in summary.surveys[0].evidence.transactions if transaction.name in grouped]
    if all(transaction.is_ordered for transaction in bound):
        return
    if all(transaction.statements for transaction in bound):
        yield line("  To check the plan, mark the transactions that need order with `-- ordered`.")
    else:
        yield line(f"  To check the plan: `{advice.setting('ordered', [transaction.name for transaction in bound])}`")


def _names(names: Iterable[str]) -> str:
    """The names as printable text, separated by commas."""
    return printable(", ".join(names))
