"""The report as text: the table, the causes, the warnings, the doubts and the plan."""

import math
import textwrap
from collections.abc import Hashable, Iterator, Sequence
from itertools import chain, combinations

from pghc.errors import BadInput
from pghc.explore.analysis import counterexample
from pghc.explore.analysis.causes import RootCause
from pghc.explore.analysis.counterexample import Counterexample
from pghc.explore.analysis.doubts import UNRUN, name_of
from pghc.explore.analysis.summary import Summary
from pghc.explore.model.findings import Caveat
from pghc.explore.model.products import POSTGRES, PRODUCTS, title_of
from pghc.explore.model.transaction import Transaction
from pghc.explore.report import advice, story
from pghc.explore.report.layout import Line, Paragraph, TextSpan, align_columns, bullet, line, tag
from pghc.explore.report.once import effect_lines
from pghc.explore.report.overview import FindingsTable, overview_rows, verdict_of
from pghc.explore.report.plan import MOST_LISTED, plan_paragraph, text_of
from pghc.explore.report.story import Story
from pghc.explore.report.values import WORDS
from pghc.explore.report.warnings import note_text, warning_text
from pghc.explore.wording import counted, printable, quoted, title
from pghc.host.wording import listed

MOST_NOTED = 10
#: With more open causes, a report begins with the overview, and tells only the worst.
MOST_TOLD = 8
#: A longer text on what has run goes without the names of the operations.
LONGEST_SCOPE = 120
_TO_SETTLE = (
    "A doubt makes its pairs unknown, and fails the run. Test it, order the operations as the plan says, or accept "
    "its name: in a TOML file, which may follow your SQL files, or with `accept={...}` in Python."
)


def scope_of(transactions: Sequence[Transaction], *, together: bool, triples: bool, longest: float = math.inf) -> str:
    """Which transactions run at once."""
    noun = "operation" if any(transaction.operation for transaction in transactions) else "transaction"
    count = counted(len(transactions), noun)
    scope = f"{count} together" if together else f"all pairs{' and triples' if triples else ''} of {count}"
    with_names = f"{scope} ({printable(', '.join(transaction.name for transaction in transactions))})"
    return with_names if len(with_names) <= longest else scope


class Page:
    """Lays out a summary as the paragraphs of the text report.

    ``everything``: every pair has a row, and every unsafe one its story. ``replays``: each story as Python, too.
    """

    def __init__(self, summary: Summary, *, everything: bool = False, replays: bool = False) -> None:
        self.table = FindingsTable(summary, everything=everything)
        self._summary, self._everything, self._replays = summary, everything, replays
        self.is_large = self.table.is_long or sum(cause.is_open for cause in summary.causes) > MOST_TOLD
        self._is_cut = self.is_large and not everything
        self._refusals: set[str] = set()

    def text(self) -> str:
        return "\n\n".join(map(str, self.paragraphs()))

    def paragraphs(self) -> Iterator[Paragraph]:
        summary = self._summary
        if self.is_large:
            yield Paragraph([line(heading=verdict_of(summary)), *align_columns(overview_rows(summary))], is_prose=False)
        elif summary.why_incomplete:
            yield Paragraph([line(heading=verdict_of(summary))])
        if not self._is_cut:
            yield Paragraph(self.table.lines(), is_prose=False)
        yield from self._causes()
        if self._everything:
            yield from self._cases()
            for behaviour in summary.surveys[0].behaviours:
                yield Paragraph(effect_lines(behaviour.name, behaviour.effects[0]))
        yield from self.remarks()
        yield plan_paragraph(summary, everything=self._everything)

    def remarks(self) -> Iterator[Paragraph]:
        """The warnings, the doubts, what is accepted, the notes, and what has run."""
        if warnings := list(self._warnings()):
            yield Paragraph(warnings)
        if self._summary.open_doubts:
            yield Paragraph(list(self._doubts()))
        yield from self._accepted_paragraphs()
        yield Paragraph(list(map(line, [*self._notes(), " ".join([self._scope(), *self._next_step()])])))

    # The causes

    def cause_lines(self, cause: RootCause) -> list[Line]:
        why, cure = map(printable, advice.for_cause(cause))
        first = line(f" {self._describe_groups(cause)}: {self._finding(cause)}", tag(cause.name))
        steps = story.story_lines(cause.example, briefly=True) if cause.example else []
        return [
            first,
            *([TextSpan(step, "data")] for step in steps),
            line(f" {why}", "  Why:"),
            line(f" {cure}", "  Cure:"),
        ]

    def _causes(self) -> Iterator[Paragraph]:
        causes = [cause for cause in self._summary.causes if cause.is_open]
        told = MOST_LISTED if self._is_cut and len(causes) > MOST_TOLD and not self._replays else len(causes)
        for cause in causes[:told]:
            yield Paragraph(self.cause_lines(cause))
            yield from self._replay(cause.example)
        if others := [tag(cause.name) for cause in causes[told:]]:
            yield Paragraph(
                [line(f"`--all` and `--html FILE` tell the other {len(others)} causes: {' '.join(others)}")]
            )

    def _describe_groups(self, cause: RootCause) -> str:
        """The pairs of a cause: a few by name, and many by their operations."""
        if len(cause.groups) <= MOST_LISTED:
            return ", ".join(map(title, cause.groups))
        noun = "pair" if all(len(case) == 2 for case in cause.groups) else "group"
        text = f"{counted(len(cause.groups), noun)} of {self._some_operations(cause.operations)}"
        for count in range(1, min(MOST_LISTED, len(cause.operations) // 2) + 1):
            for hubs in combinations(cause.operations, count):
                if all(not set(case).isdisjoint(hubs) for case in cause.groups):
                    return f"{text}, each with {printable(listed(hubs, 'or'))}"
        return text

    def _some_operations(self, names: Sequence[str]) -> str:
        """List the operations, or say "all" with the exceptions if those are few."""
        others = [name for name in self._summary.operations if name not in names]
        if not others:
            return f"all {len(names)} operations"
        if 2 * len(others) < len(names):
            return printable(f"all operations but {listed(others)}")
        return printable(", ".join(names))

    def _finding(self, cause: RootCause) -> str:
        """A cause's finding in words, with the affected products if several were explored."""
        if len(self._summary.surveys) == 1:
            return WORDS[cause.findings["marked"]]
        products: dict[str, list[str]] = {}
        for replication, finding in cause.replications.items():
            if finding != "safe":
                products.setdefault(WORDS[finding], []).append(title_of(replication))
        text = ", ".join(f"{finding} with {listed(names)}" for finding, names in products.items())
        if len(cause.replications) > 1:
            text += f". With {title_of(cause.told_with)}:"
        return text

    def _cases(self) -> Iterator[Paragraph]:
        """A paragraph with the story, causes and advice for each shown group that is not safe as marked."""
        for outcome in chain.from_iterable(map(self.table.shown_cases, self._summary.by_replication)):
            if outcome.findings["marked"] == "safe":
                continue
            lines = [line(f"{title(outcome.trial.names)}: unknown")]
            if example := counterexample.counterexample_of(outcome.worst("marked"), "marked"):
                lines = [line(heading=story.heading(example)), *map(line, story.story_lines(example, briefly=False))]
            lines.append(line(f"  Causes: {' '.join(map(tag, self._summary.names_in(outcome)))}"))
            lines += [line("  What to do:"), *(bullet(sentence, "  ") for sentence in advice.for_group(outcome))]
            yield Paragraph(lines)
            yield from self._replay(example)

    def _replay(self, example: Counterexample | None) -> Iterator[Paragraph]:
        """The story as Python. A reason why the lab cannot replay it is given once, because most hold for all."""
        if not self._replays or not example:
            return
        try:
            source = textwrap.indent(Story(example, briefly=True).replay().rstrip(), "    ")
            yield Paragraph([line("  To replay it in the lab:"), line(source)], is_prose=False)
        except BadInput as error:
            if str(error) not in self._refusals:
                self._refusals.add(str(error))
                yield Paragraph([line(f"No replay: {error}")])

    # Warnings, doubts, entries of [accept] and notes

    def _warnings(self) -> Iterator[Line]:
        """The lines of the open warnings. Many warnings of one kind stand once, under a name that accepts them all."""
        alike: dict[Hashable, list[Caveat]] = {}
        for warning in self._summary.open_warnings:
            alike.setdefault((warning.kind, warning.sign), []).append(warning)
        for first, *others in alike.values():
            if len(others) < (1 if self._is_cut else MOST_LISTED) or self._everything:
                for warning in (first, *others):
                    yield line(f" Warning: {warning_text(warning)}", tag(warning.name))
            else:
                name = first.kind.name_for(first.subject, *(warning.subject for warning in others))
                yield line(f" Warning: {warning_text(first)}", tag(name))
                yield line(f"    The other {len(others)} are alike." if len(others) > 1 else "    The other is alike.")

    def _doubts(self) -> Iterator[Line]:
        """The lines of the open doubts, and how to settle them."""
        doubts = self._summary.open_doubts
        told = len(doubts) if self._everything or len(doubts) <= MOST_TOLD else MOST_LISTED
        for doubt in doubts[:told]:
            yield line(f" Doubt: {text_of(doubt)}", tag(name_of(doubt)))
        if others := [tag(name_of(doubt)) for doubt in doubts[told:]]:
            yield line(f"`--all` and `--html FILE` tell the other {len(others)} doubts: {' '.join(others)}")
        yield line(_TO_SETTLE)

    def _accepted_paragraphs(self) -> Iterator[Paragraph]:
        summary = self._summary
        texts = []
        for cause in summary.causes:
            if cause.entry:
                what = f"{tag(cause.name)} {self._describe_groups(cause)}: {WORDS[cause.findings['marked']]}"
                texts.append(f"  {what}. Reason: {_one_line(cause.entry.reason)}")
        for warning in summary.warnings:
            if entry := summary.entry_for(warning):
                texts.append(f"  {tag(warning.name)} Reason: {_one_line(entry.reason)}")
        for doubt, entry in summary.accepted_doubts.items():
            texts.append(f"  {tag(name_of(doubt))} Reason: {_one_line(entry.reason)}")
        if texts:
            yield Paragraph([line(heading="Accepted"), *map(line, dict.fromkeys(texts))])
        if names := [line(f"  {tag(entry.name)}") for entry in summary.unused_entries]:
            yield Paragraph([line(", but no longer found. Remove from [accept]:", "Accepted"), *names])

    def _notes(self) -> Iterator[str]:
        safe = [result.outcomes[0] for result in self._summary.results if result.findings["marked"] == "safe"]
        careful = dict.fromkeys(title(outcome.trial.names) for outcome in safe if outcome.has_other_counts)
        if careful:
            others = " and others" if len(careful) > MOST_NOTED else ""
            yield f"Note on {', '.join(list(careful)[:MOST_NOTED])}{others}: {advice.COUNTS}"
        for note in self._summary.notes:
            yield f"Note: {note_text(note)}"
        if self._summary.ordered:
            yield f"Marked as ordered: {quoted(self._summary.ordered)}."
        for replication in self._summary.by_replication:
            if product := PRODUCTS.get(replication):
                settings = listed(f"`{setting}`" for setting in product.settings)
                yield f"{product.title} {product.version} is emulated on stock Postgres. We assume {settings}."

    def _scope(self) -> str:
        """The sentences that say what has run."""
        summary = self._summary
        replications = []
        for replication in summary.by_replication:
            is_real = replication == POSTGRES
            replications.append("Postgres' own logical replication" if is_real else title_of(replication))
        evidence = summary.surveys[0].evidence
        triples = any(len(outcome.trial.names) > 2 for outcome in summary.outcomes)
        scope = scope_of(evidence.transactions, together=evidence.together, triples=triples, longest=LONGEST_SCOPE)
        skipped = sum(survey.skipped for survey in summary.surveys)
        cut = " before the run ended early. It was to cover" if summary.why_incomplete else ":"
        sentences = [f"{counted(summary.orders - skipped, 'schedule')} ran{cut} {scope}, on {listed(replications)}."]
        if skipped:
            sentences.append(
                f"Another {skipped:,} needed no run, because their operations cannot meet on the first rows."
            )
        further = [outcome.trial for outcome in summary.outcomes if outcome.trial.is_further]
        if played := sum(trial.orders for trial in further if trial.runs.replicated):
            sentences.append(f"{played:,} more ran from other start states.")
        if not summary.why_incomplete:
            repeats = evidence.reach.repeats
            sentences.append(
                f"The search made up to {counted(repeats, 'repeat')}." if repeats else "Nothing was repeated."
            )
        if len(replications) > 1:
            delivery = "as marked" if summary.ordered else "with plain replication"
            sentences.append(f"The table shows each of them {delivery}.")
        if any(outcome.collisions for outcome in summary.outcomes):
            sentences.append("From their first collision on, sequences had a range per region.")
        return " ".join(sentences)

    def _next_step(self) -> Iterator[str]:
        """The hint on how to accept a finding, if any is left to accept."""
        summary = self._summary
        has_doubt = summary.open_doubts or any(reason.kind in UNRUN.values() for reason in summary.reasons)
        if has_doubt or summary.open_warnings or any(cause.is_open for cause in summary.causes):
            every_pair = "" if self._everything else " `--all` shows every pair."
            yield f'To accept a [NAME], write `"NAME" = "your reason"` under `[accept]` in a TOML file.{every_pair}'


def _one_line(reason: str) -> str:
    return printable(" ".join(reason.split()))
