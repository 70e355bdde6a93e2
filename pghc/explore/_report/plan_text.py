"""The plan with which a report ends."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from pghc.explore._analysis.summary import Summary
from pghc.explore._model.anomaly import Kind
from pghc.explore._model.products import title_of
from pghc.explore._model.warning import WarningKind
from pghc.explore._report import advice
from pghc.explore._report.assumptions_text import sentences
from pghc.explore._report.layout import Paragraph, line, tag
from pghc.explore._wording import listed, printable

#: More pairs, warnings or operations than these are summed up, not listed.
MOST_LISTED = 3


def plan_paragraph(summary: Summary, *, everything: bool, as_list: bool) -> Paragraph:
    """``as_list``: each assumption has a line of its own."""
    plan, relaxed = summary.plan, summary.with_ignore.plan
    lines = [line(heading="Plan"), *map(line, _placement(summary))]
    ignoring = f"`{advice.ignore_line(summary.ignorable)}`"
    if relaxed != plan:
        lines += [line(f" with {ignoring}", "Plan"), *map(line, _placement(summary.with_ignore))]
    elif summary.ignorable:
        lines.append(line(f"  With {ignoring}, the other causes still need this plan."))
    assumed = sentences(summary, everything=everything)
    if as_list:
        lines += [line(heading="  Assumed, not tested:"), *(line(f"    - {sentence}") for sentence in assumed)]
    else:
        lines.append(line(f" {' '.join(assumed)}", "  Assumed, not tested:"))
    return Paragraph(lines)


def _placement(summary: Summary) -> Iterator[str]:
    plan = summary.plan
    if plan.anywhere:
        yield f"  Anywhere: {_names(plan.anywhere)}"
    if plan.conditional:
        yield f"  Held back by what no plan cures: {_names(plan.conditional)}"
    yield from _groups(summary)
    for replication, alone in summary.by_replication.items():  # one of them alone may need less order
        if more := [name for name in alone.plan.anywhere if name not in plan.anywhere]:
            yield f"  With {title_of(replication)} alone, also anywhere: {_names(more)}"
    if plan.untested:
        yield f"  Not tested, so not placed: {_names(plan.untested)}"
    if len(summary.open_warnings) > MOST_LISTED:
        causes = [tag(cause.name) for cause in summary.incurable]
        yield f"  No plan cures: {listed([*causes, f'the {len(summary.open_warnings)} warnings'])}"
    elif plan.uncured:
        yield f"  No plan cures: {' '.join(map(tag, plan.uncured))}"
    kinds = {cause.kind for cause in summary.incurable} | {warning.kind for warning in summary.open_warnings}
    if kinds & {Kind.SEQUENCE, Kind.UNLOGGED, WarningKind.SEQUENCE}:
        yield (
            "  A sequence or an unlogged table is local to a region. It works only if one region runs every "
            "operation that uses it."
        )


def _groups(summary: Summary) -> Iterator[str]:
    """The groups, and how the user says that they are ordered."""
    groups = summary.plan.groups
    if len(groups) == 1:
        is_all = len(groups[0]) == len(summary.operations) > MOST_LISTED
        members = f"all {len(groups[0])} operations" if is_all else _names(groups[0])
        yield f"  In one region, or through pghc.core: {members}"
    elif groups:
        yield "  Each group in one region, or through pghc.core. Different groups may use different regions:"
        yield from (f"    - {_names(group)}" for group in groups)
    grouped = set[str]().union(*groups)
    bound = [transaction for transaction in summary.surveys[0].evidence.transactions if transaction.name in grouped]
    if all(transaction.is_ordered for transaction in bound):
        return
    if all(transaction.statements for transaction in bound):
        yield "  To check the plan, mark the transactions that need order with `-- ordered`."
    else:
        yield f"  To check the plan: `{advice.setting('ordered', [transaction.name for transaction in bound])}`"


def _names(names: Iterable[str]) -> str:
    return printable(", ".join(names))
