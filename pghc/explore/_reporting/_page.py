"""The report as text and as HTML: the table, the causes, the warnings and the plan."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterator, Sequence
from html import escape
from itertools import combinations

from pghc.errors import BadInput
from pghc.explore import _products
from pghc.explore._case import Case
from pghc.explore._judging._judge import WORDS
from pghc.explore._reporting._causes import Cause
from pghc.explore._reporting._report import Report
from pghc.explore._reporting._routing import Routing
from pghc.explore._reporting._table import Table
from pghc.explore._runs import NamedWarning
from pghc.explore._stories import _advice
from pghc.explore._stories._story import Story
from pghc.explore._words import counted, listed, printable, quoted, title

#: More pairs than these are summed up, not listed.
MOST_LISTED = 3
MOST_NOTED = 10
#: A longer text on what has run goes without the names of the operations.
LONGEST_SCOPE = 120


class Page:
    """``everything``: every pair has a row, and every unsafe one its story. ``replays``: each story as Python, too."""

    def __init__(self, report: Report, *, everything: bool = False, replays: bool = False) -> None:
        self.table = Table(report, everything=everything)
        self._report, self._everything, self._replays = report, everything, replays
        self._refusals: set[str] = set()

    def text(self) -> str:
        return "\n\n".join([self.table.text(), *self.paragraphs()])

    def html(self) -> str:
        """The table, without the stories, which a notebook shows one at a time. The rest is folded."""
        lines = [*self.table.rest(), *self._warnings(), *self._notes(), self._scope()]
        notes = "".join(f"<p>{escape(line)}</p>" for line in lines)
        folded = escape("\n\n".join([*self._causes(), *self._accepted(), self._plan()]))
        details = (
            f'<details><summary>Causes and plan</summary><pre style="white-space: pre-wrap">{folded}</pre></details>'
        )
        return f'<div class="tex2jax_ignore mathjax_ignore">{self.table.html()}{notes}{details}</div>'

    def paragraphs(self) -> Iterator[str]:
        """All that follows the table. A paragraph that begins with a space is code."""
        yield from self._causes()
        if self._everything:
            yield from self._cases()
        if warnings := list(self._warnings()):
            yield "\n".join(warnings)
        yield from self._accepted()
        yield "\n".join([*self._notes(), self._scope(), *self._next_step()])
        yield self._plan()

    # The causes

    def _causes(self) -> Iterator[str]:
        bookkeeping: dict[Sequence[Sequence[str]], Cause] = {}
        for cause in self._report.causes:
            if cause:
                continue
            lines = [f"{_tag(cause.name)} {self._touched(cause)}: {self._finding(cause)}"]
            # If the same pairs write last_used and last_seen, one story tells both
            told = bookkeeping.setdefault(cause.cases, cause) if cause.ignore else cause
            if told is not cause:
                yield f"{lines[0]}\n  As for {_tag(told.name)}.\n  Cure: {printable(cause.cure)}"
                continue
            if cause.story:
                lines += str(cause.story).splitlines()[1:]
            lines += [f"  Why: {printable(cause.why)}", f"  Cure: {printable(cause.cure)}"]
            yield "\n".join(lines)
            yield from self._replay(cause.story)

    def _touched(self, cause: Cause) -> str:
        """The pairs of a cause: a few by name, and many by their operations."""
        if len(cause.cases) <= MOST_LISTED:
            return ", ".join(map(title, cause.cases))
        noun = "pair" if all(len(case) == 2 for case in cause.cases) else "group"
        text = f"{counted(len(cause.cases), noun)} of {self._some_operations(cause.operations)}"
        for count in range(1, min(MOST_LISTED, len(cause.operations) // 2) + 1):
            for hubs in combinations(cause.operations, count):
                if all(not set(case).isdisjoint(hubs) for case in cause.cases):
                    return f"{text}, each with {printable(listed(hubs, 'or'))}"
        return text

    def _some_operations(self, names: Sequence[str]) -> str:
        others = [name for name in self._report.operations if name not in names]
        if not others:
            return f"all {len(names)} operations"
        if 2 * len(others) < len(names):
            return printable(f"all operations but {listed(others)}")
        return printable(", ".join(names))

    def _finding(self, cause: Cause) -> str:
        if len(self._report.surveys) == 1:
            return WORDS[cause.story.finding if cause.story else cause.marked]
        products: dict[str, list[str]] = {}
        for replication, finding in cause.replications.items():
            if finding != "safe":
                products.setdefault(WORDS[finding], []).append(_products.title(replication))
        text = ", ".join(f"{finding} with {listed(names)}" for finding, names in products.items())
        if len(cause.replications) > 1:
            text += f". With {_products.title(cause.told_with)}:"
        return text

    def _cases(self) -> Iterator[str]:
        for replication in self._report.cases:
            for case in self.table.shown_cases(replication):
                if not case:
                    yield self._case(replication, case)
                    yield from self._replay(case.story)

    def _case(self, replication: str, case: Case) -> str:
        lines = [str(case.story or f"{title(case.transactions)}: unknown")]
        lines.append(f"  Causes: {' '.join(map(_tag, self._report.names_in(replication, case)))}")
        if case.advice:
            lines += ["  What to do:", *(f"  - {advice}" for advice in case.advice)]
        return "\n".join(lines)

    def _replay(self, story: Story | None) -> Iterator[str]:
        """The story as Python. A reason why the lab cannot replay it is given once, because most hold for all."""
        if not self._replays or not story:
            return
        try:
            yield f"  To replay it in the lab:\n{textwrap.indent(story.replay().rstrip(), '    ')}"
        except BadInput as error:
            if str(error) not in self._refusals:
                self._refusals.add(str(error))
                yield f"No replay: {error}"

    # Warnings, entries of [accept] and notes

    def _warnings(self) -> Iterator[str]:
        """Many warnings that differ only in their subject stand once, under a name that accepts them all."""
        alike: dict[str, list[NamedWarning]] = {}
        for warning in self._report.open_warnings:
            kind, _, subject = warning.name.partition(": ")
            pattern = re.sub(r"\d+", "", warning.text.replace(subject, ""))
            alike.setdefault(f"{kind} {pattern}", []).append(warning)
        for first, *others in alike.values():
            if len(others) < MOST_LISTED or self._everything:
                yield from (f"{_tag(warning.name)} Warning: {warning.text}" for warning in (first, *others))
            else:
                subjects = [warning.name.partition(": ")[2] for warning in others]
                name = ", ".join([first.name, *subjects])
                yield f"{_tag(name)} Warning: {first.text} The other {len(others)} are alike."

    def _accepted(self) -> Iterator[str]:
        report = self._report
        lines = []
        for cause in report.causes:
            if cause.accepted is not None:
                what = f"{_tag(cause.name)} {self._touched(cause)}: {WORDS[cause.marked]}"
                lines.append(f"  {what}. Reason: {_one_line(cause.accepted)}")
        for warning in report.warnings:
            if entry := report.entry_for(warning):
                lines.append(f"  {_tag(warning.name)} Reason: {_one_line(entry.reason)}")
        if lines:
            yield "\n".join(["Accepted", *dict.fromkeys(lines)])
        if unused := report.unused_entries:
            names = [f"  {_tag(entry.name)}" for entry in unused]
            yield "\n".join(["Accepted, but no longer found. Remove from [accept]:", *names])

    def _notes(self) -> Iterator[str]:
        careful: dict[str, None] = {}
        for cases in self._report.cases.values():
            careful |= {title(case.transactions): None for case in cases if case and case.advice}
        if careful:
            others = " and others" if len(careful) > MOST_NOTED else ""
            yield f"Note on {', '.join(list(careful)[:MOST_NOTED])}{others}: {_advice.COUNTS}"
        for note in self._report.notes:
            yield f"Note: {note}"
        if self._report.ordered:
            yield f"Marked as ordered: {quoted(self._report.ordered)}."
        for replication in self._report.cases:
            if product := _products.PRODUCTS.get(replication):
                settings = listed(f"`{setting}`" for setting in product.settings)
                yield f"{product.title} {product.version} is emulated on stock Postgres. We assume {settings}."

    def _scope(self) -> str:
        report = self._report
        replications = []
        for replication in report.cases:
            is_real = replication == _products.POSTGRES
            replications.append("Postgres' own logical replication" if is_real else _products.title(replication))
        scope = report.scope if len(report.scope) <= LONGEST_SCOPE else report.scope.partition(" (")[0]
        skipped = sum(survey.skipped for survey in report.surveys)
        sentences = [f"{counted(report.orders - skipped, 'schedule')} ran: {scope}, on {listed(replications)}."]
        if skipped:
            sentences.append(f"Another {skipped:,} needed no run, because their operations share no rows.")
        if len(replications) > 1:
            delivery = "as marked" if report.ordered else "with plain replication"
            sentences.append(f"The table shows each of them {delivery}.")
        if any(case.collisions for case in report.all_cases):
            sentences.append("From their first collision on, sequences had a range per region.")
        if len(report.routing.untested) < len(report.operations):
            sentences.append('"Safe" holds for these rows, these values and this many transactions at once.')
        return " ".join(sentences)

    def _next_step(self) -> Iterator[str]:
        if not self._report.is_passed:
            every_pair = "" if self._everything else " `--all` shows every pair."
            yield f'To accept a [NAME], write `"NAME" = "your reason"` under `[accept]` in a TOML file.{every_pair}'

    # The plan

    def _plan(self) -> str:
        report = self._report
        routing = report.routing
        lines = ["Plan", *self._placement(routing)]
        bookkeeping: list[str] = []
        for cause in report.causes:
            if not cause:
                bookkeeping.extend(cause.ignore)
        relaxed = report.routing_without(bookkeeping) if bookkeeping else routing
        ignoring = f"`{_advice.setting('ignore', bookkeeping)}`"
        if relaxed.groups != routing.groups:
            lines += [f"Plan with {ignoring}", *self._placement(relaxed)]
        elif bookkeeping:
            lines.append(f"  With {ignoring}, the other causes still need this plan.")
        lines += self._marks(relaxed)
        if len(report.surveys) > 1:
            lines += self._freedoms(routing)
        if routing.untested:
            lines.append(f"  Not tested, so not placed: {printable(', '.join(routing.untested))}")
        if routing.uncured:
            lines.append(f"  No plan cures: {self._uncured(routing)}")
        if any(name.startswith(("sequence: ", "unlogged: ")) for name in routing.uncured):
            lines.append(
                "  A sequence or an unlogged table is local to a region. It works only if one region runs every "
                "operation that uses it."
            )
        return "\n".join(lines)

    def _uncured(self, routing: Routing) -> str:
        warned = {warning.name for warning in self._report.open_warnings}
        if len(warned) <= MOST_LISTED:
            return " ".join(map(_tag, routing.uncured))
        causes = [_tag(name) for name in routing.uncured if name not in warned]
        return listed([*causes, f"the {len(warned)} warnings"])

    def _placement(self, routing: Routing) -> Iterator[str]:
        if routing.anywhere:
            yield f"  Anywhere: {printable(', '.join(routing.anywhere))}"
        if routing.conditional:
            yield f"  Not placed until you cure what no plan cures: {printable(', '.join(routing.conditional))}"
        groups = []
        for group in routing.groups:
            is_all = len(group) == len(self._report.operations) > MOST_LISTED
            groups.append(f"all {len(group)} operations" if is_all else printable(", ".join(group)))
        if len(groups) == 1:
            yield f"  In one region, or through pghc.core: {groups[0]}"
        elif groups:
            yield "  Each group in one region, or through pghc.core. Different groups may use different regions:"
            yield from (f"    - {group}" for group in groups)

    def _marks(self, routing: Routing) -> Iterator[str]:
        """How the user says that the groups are ordered."""
        report = self._report
        grouped = set[str]().union(*routing.groups)
        bound = [name for name in report.operations if name in grouped]
        if set(bound) <= set(report.ordered):
            return
        if report.is_sql:
            yield "  To check the plan, mark the transactions that need order with `-- ordered`."
        else:
            yield f"  To check the plan: `{_advice.setting('ordered', bound)}`"

    def _freedoms(self, routing: Routing) -> Iterator[str]:
        """The plan holds for all replications. One of them alone may need less order."""
        for replication in self._report.cases:
            free = self._report.of(replication).routing.anywhere
            if more := [name for name in free if name not in routing.anywhere]:
                yield f"  With {_products.title(replication)} alone, also anywhere: {printable(', '.join(more))}"


def _tag(name: str) -> str:
    return f"[{printable(name)}]"


def _one_line(reason: str) -> str:
    return printable(" ".join(reason.split()))
