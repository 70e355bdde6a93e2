"""The way to a finding: each run and each arrival, and then the results of a single database."""

from collections.abc import Iterator, Sequence
from html import escape
from itertools import groupby
from typing import NamedTuple

from pghc.explore.analysis.counterexample import Counterexample
from pghc.explore.checker.ignored_columns import net_without
from pghc.explore.model.evidence import PlayedGroup
from pghc.explore.model.findings import Finding
from pghc.explore.model.history import Answer, AnswerForm, Effect, Loss, PlayedRun, Refusal
from pghc.explore.model.products import POSTGRES, title_of
from pghc.explore.model.schedule import REGIONS, Step
from pghc.explore.model.schema import UNCHANGED, State, net, only_tables
from pghc.explore.report import values
from pghc.explore.report.diagram import space_time
from pghc.explore.report.replay import Replay
from pghc.explore.report.values import WORDS
from pghc.explore.wording import counted, printable, title
from pghc.host.wording import listed


class Story:
    """The steps that lead to a ``finding``. It prints as text, and a notebook shows it with a space-time figure."""

    def __init__(self, example: Counterexample, *, briefly: bool) -> None:
        self.finding: Finding = example.verdict.finding
        self._example, self._briefly = example, briefly

    def replay(self) -> str:
        """Python that repeats the steps on the lab's regions. It needs the names ``lab`` and ``SCHEMA``."""
        trial, verdict, steps, shown, _ = self._example
        if self.finding == "unserial":  # all regions must get to that end
            steps = shown = verdict.run.schedule.steps()
        regions = sorted({step.region for step in shown})
        return Replay(
            verdict.run, steps, regions, trial.transactions, trial.ranges, trial.replication, trial.start
        ).source()

    def __repr__(self) -> str:
        return "\n".join([heading(self._example), *story_lines(self._example, briefly=self._briefly)])

    def _repr_html_(self) -> str:
        return f'<div>{figure_of(self._example)}<pre style="white-space: pre-wrap">{escape(repr(self))}</pre></div>'


def figure_of(example: Counterexample) -> str:
    trial, verdict, steps, wrong, _ = example
    return space_time(verdict.run.schedule, steps, list(map(printable, trial.labels)), wrong)


def describe_start(trial: PlayedGroup) -> Iterator[str]:
    """How the start state was reached."""
    repeated = []
    for (name, _), steps in groupby(trial.start.path, lambda step: (step.name, bool(step.client))):
        clients = [step.client for step in steps]
        numbers = f"{clients[0]} to {clients[-1]}" if len(clients) > 1 else clients[0]
        times = f" x {len(clients)}" if len(clients) > 1 else ""
        repeated.append(f"{name}{times} (CLIENT {numbers})" if clients[0] else f"{name}{times}")
    if repeated:
        yield f"All regions begin after {', '.join(repeated)}."
    if trial.has_one_client:
        yield "Both requests have the same CLIENT."


def story_lines(example: Counterexample, *, briefly: bool) -> list[str]:
    """The lines below the heading. A cause is told ``briefly``, and a pair with all its rows and serial orders."""
    ending = _StoryEnding(example)
    lines = [*_Steps(example, briefly=briefly).lines(), *(ending.in_short() if briefly else ending.in_full())]
    return [f"  {printable(line)}" for line in (*describe_start(example.trial), *lines)]


def heading(example: Counterexample) -> str:
    name = title(example.trial.names)
    if example.trial.ranges:
        name += " (with ranges)"
    if example.trial.replication != POSTGRES:
        name += f" with {title_of(example.trial.replication)}"
    return f"{name}: {WORDS[example.verdict.finding]}, in {counted(len(example.steps), 'step')}"


class _Steps:
    """Puts the steps of a counterexample into words."""

    def __init__(self, example: Counterexample, *, briefly: bool) -> None:
        trial, verdict, self._steps, _, self._tables = example
        self._labels, self._replication, self._briefly = trial.labels, trial.replication, briefly
        self._run, self._raw, self._ignored, self._serial = verdict.run, verdict.raw, verdict.ignored, verdict.serial
        self._answering = _StoryEnding(example).answering() if briefly else range(len(trial.labels))

    def lines(self) -> list[str]:
        return [f"{number}. {self._describe_step(step)}" for number, step in enumerate(self._steps, 1)]

    def _describe_step(self, step: Step) -> str:
        region, label = REGIONS[step.region], self._labels[step.transaction]
        if step == self._run.blocked and self._run.refusal:
            return f"{label} cannot be applied in {region}: {self._error(self._run.refusal)}"
        if self._run.schedule.runs(step):
            return f"{region} runs {label}{self._commit_order(step)}: {self._work(step)}"
        return self._arrival(step)

    def _work(self, step: Step) -> str:
        """Describe a transaction's changes in its home region, and its answer where that matters."""
        effect = self._run.effects[step.transaction]
        parts = [self._changes(step) or self._other_updates(step)]
        if (effect.answer or effect.queries) and (step.transaction in self._answering or not parts[0]):
            parts.append(f"the client gets {self._answer(step.transaction)}")
        return "; ".join(filter(None, parts)) or self._describe_no_change(step)

    def _answer(self, transaction: int) -> str:
        """The client's answer as text. A brief story shows how the answer differs from a serial run's."""
        answer = self._run.answers[transaction]
        if not self._briefly:
            return values.answer(answer)
        others = [serial.answers[transaction] for serial in self._serial if serial.answers[transaction] != answer]
        return values.other_answer(answer, others[0] if others else Answer())

    def _arrival(self, step: Step) -> str:
        """Describe a transaction's arrival in another region, with its changes and any lost writes."""
        arrives = f"{self._labels[step.transaction]} arrives in {REGIONS[step.region]}"
        changes = self._changes(step)
        losses = [loss for loss in self._run.losses.get(step, ()) if self._is_shown(loss)]
        if not losses:
            return f"{arrives}: {changes or self._describe_no_change(step)}"
        first = losses[0]
        if first.refusal:
            product = title_of(self._replication)
            return f"{arrives}, and {product} discards the whole transaction: {self._error(first.refusal)}"
        if first.kind == "older" and self._raw.before(step) == self._raw.states[step]:
            return f"{arrives} and is dropped, because {self._rival(first)} is newer"
        lost = dict.fromkeys(self._loss(loss) for loss in losses)
        return f"{arrives}: {'; '.join(filter(None, [changes, *lost]))}"

    def _loss(self, loss: Loss) -> str:
        """Describe how a write is lost: dropped, overwritten, skipped or never sent."""
        table = loss.row.table.name
        if loss.kind == "older":
            return f"its write of {table} is dropped, because {self._rival(loss)} is newer"
        if loss.kind == "overwritten":
            return f"this overwrites {self._rival(loss)}" if loss.rival is not None else f"a row of {table} is lost"
        if loss.kind == "missing":
            return f"its {loss.write} of {table} finds no row and is skipped"
        return f"{title_of(self._replication)} does not send its TRUNCATE of {table}"

    def _is_shown(self, loss: Loss) -> bool:
        return loss.kind == "discarded" or not self._tables or loss.row.table.name in self._tables

    def _rival(self, loss: Loss) -> str:
        """The name of the other writer in a conflict."""
        return "the local row" if loss.rival is None else self._labels[loss.rival]

    def _commit_order(self, step: Step) -> str:
        """The remark that this step commits first, or an empty text.

        Under last-writer-wins, the order of the commits decides. The steps are listed in that order.
        """
        schedule = self._run.schedule
        running = [other for other in self._steps if schedule.runs(other)]
        is_first = step == running[0] and len(running) > 1
        return ", which commits first" if is_first and self._replication != POSTGRES else ""

    def _changes(self, step: Step) -> str:
        """Describe how a step changes the rows of the story's tables."""
        before, after = (
            only_tables(self._tables, self._run.before(step)),
            only_tables(self._tables, self._run.states[step]),
        )
        if before == after:  # the values may differ although their names are equal, as with two rounded times
            return self._raw_changes(step)
        return values.changes(before, after, briefly=self._briefly)

    def _raw_changes(self, step: Step) -> str:
        """The step's changes in Postgres' own values, without the ignored columns."""
        before = net_without(self._ignored, only_tables(self._tables, self._raw.before(step)))
        after = net_without(self._ignored, only_tables(self._tables, self._raw.states[step]))
        return values.changes(before, after, briefly=self._briefly)

    def _other_updates(self, step: Step) -> str:
        """An update of columns that the story leaves out. It matters, because it sends the whole row."""
        for identity, update in self._raw.effects[step.transaction].updates.items():
            if not self._tables or identity.table.name in self._tables:
                row = values.identify_row(identity, self._briefly)
                columns = ", ".join(update.columns)
                return f"updates {columns} of {row}" if columns else f"updates {row} with the same values"
        return ""

    def _describe_no_change(self, step: Step) -> str:
        """The words for a step that changes none of the values that the story shows."""
        if self._raw.before(step) == self._raw.states[step]:
            return "no row changes"
        written = only_tables(self._tables, net(self._run.effects[step.transaction].changes))
        tables = sorted({row.table.name for row, _ in written})
        return f"no value of {listed(tables)} changes" if tables else "changes only other columns"

    def _error(self, refusal: Refusal) -> str:
        if not refusal.key:
            return refusal.message
        key = values.text_of(refusal.key, briefly=self._briefly)
        return f"key {key} is taken" if self._briefly else f"{refusal.message}. Key {key} is taken"


# The end of a story


class _TitledRows(NamedTuple):
    """Rows under a heading, and the run whose answers belong to them."""

    heading: str
    state: State
    run: PlayedRun


class _OtherAnswer(NamedTuple):
    """A transaction whose client gets a different answer in a serial run, with that outcome in words."""

    transaction: int
    outcome: str


class _StoryEnding:
    """Words the last lines of a story, which compare the regions with one database."""

    def __init__(self, example: Counterexample) -> None:
        trial, verdict, _, self._wrong, self._tables = example
        self._example, self._labels, self._replication = example, trial.labels, trial.replication
        self._finding, self._run, self._raw = verdict.finding, verdict.run, verdict.raw
        self._serial, self._ignored = verdict.serial, verdict.ignored

    def in_full(self) -> list[str]:
        """One line for each region, and one for each serial order."""
        ours, theirs = self._region_views(), self._serial_views()
        lines = [self._describe_stop()] if self._finding == "stops" else []
        if self._has_equal_names(ours):
            lines += self._differing_values(ours)
            ours = []
        states = [view.state for view in (*ours, *theirs)]
        rows = values.contrast(states if ours else [*states, UNCHANGED])
        answering = self._with_other_answers([view.run for view in (*ours, *theirs)])
        for view, text in zip(ours, rows, strict=False):
            answers = self._answers(view.run, answering) if self._finding == "unserial" else []
            lines.append(f"{view.heading} {'; '.join([text or 'the rows of one database', *answers])}.")
        lines.append("One database that ends alike shows only:" if self._finding == "reader" else "One database gives:")
        for view, text in zip(theirs, rows[len(ours) :], strict=False):
            answers = self._answers(view.run, answering) if self._finding != "reader" else []
            lines.append(f"  {view.heading}: {'; '.join(filter(None, [text, *answers])) or 'the same rows'}")
        return lines

    def in_short(self) -> list[str]:
        """The finding in one or two lines. Empty if replication stops."""
        if self._finding == "stops":
            return []
        if self._finding == "differ":
            return [self._disagreement()]
        views = [*self._region_views(), *self._serial_views()]
        ours, *theirs = values.contrast([only_tables(self._tables, view.state) for view in views], briefly=True)
        if self._finding == "reader":
            return [f"{views[0].heading} {ours}. {self._what_misleads()}"]
        lines = [f"All regions end with {ours}."] if ours else []
        return [*lines, self._one_database(views[1:], theirs)]

    def answering(self) -> list[int]:
        """The transactions whose answer is a part of the finding."""
        is_in_hindsight = self._finding == "reader" and self._example.one_database_shows_it != "never"
        if self._finding != "unserial" and not is_in_hindsight:
            return []
        return self._with_other_answers([self._run, *self._serial])

    def _what_misleads(self) -> str:
        """The sentence that explains why one database would not show the state that the reader sees."""
        shown = self._example.one_database_shows_it
        if shown == "never":
            return "One database never shows that."
        orders = ", or ".join(self._after(run.schedule.orders[0]) for run in self._example.equivalent)
        when = "after this region's earlier states" if shown == "after other states" else "on the way"
        return f"One database gives these results only {orders}, and does not show that {when}."

    def _describe_stop(self) -> str:
        if self._replication == POSTGRES:
            return "Postgres retries without end, and no later transaction passes this link."
        return f"{title_of(self._replication)} cannot resolve this, and no later transaction passes this link."

    def _one_database(self, views: Sequence[_TitledRows], rows: Sequence[str]) -> str:
        """How the serial orders differ from the regions: in an answer if they do, or else in these rows."""
        answers = [self._other_answer(view.run) for view in views]
        if not any(answers) and all(rows):
            return f"One database ends with {_alternatives(rows, ', or with ')}"
        if outcome := self._outcome_of_the_second(views, answers):
            return f"On one database, the second one {outcome}."
        results = []
        for answer, text in zip(answers, rows, strict=True):
            if answer:
                results.append(f"{self._labels[answer.transaction]} {answer.outcome}")
            else:
                results.append(f"the end is {text}" if text else "other rows differ")
        return f"On one database, {_alternatives(results, ', or ')}"

    def _outcome_of_the_second(self, views: Sequence[_TitledRows], answers: Sequence[_OtherAnswer | None]) -> str:
        """What the second of two transactions gets, if that is the difference in both serial orders."""
        outcomes = set()
        for view, answer in zip(views, answers, strict=True):
            if not answer or view.run.schedule.orders[0][1:] != (answer.transaction,):
                return ""
            outcomes.add(answer.outcome)
        return outcomes.pop() if len(outcomes) == 1 else ""

    def _disagreement(self) -> str:
        """The sentence that contrasts the final rows of two diverged regions."""
        ours = self._region_views()
        states = [only_tables(self._tables, view.state) for view in ours]
        if states[0] == states[1]:
            states = self._raw_states()
        one, other = values.contrast(states, briefly=True)
        return f"{ours[0].heading} {one}, and {REGIONS[self._wrong[1].region]} with {other}."

    def _region_views(self) -> list[_TitledRows]:
        """The regions' wrong states, each with a heading. Empty if replication stops."""
        if self._finding == "stops":
            return []
        views = []
        for step in self._wrong:
            region = REGIONS[step.region]
            headings = {"differ": f"{region} ends with", "reader": f"A reader in {region} now sees"}
            views.append(
                _TitledRows(headings.get(self._finding, "All regions end with"), self._run.states[step], self._run)
            )
        return views

    def _serial_views(self) -> list[_TitledRows]:
        """The states of one database to compare with: final states, or every state on the way for a reader."""
        if self._finding != "reader":
            return [_TitledRows(self._after(run.schedule.orders[0]), run.ends[0], run) for run in self._serial]
        views = []
        for run in self._example.equivalent:
            for count, state in enumerate(run.history(0)):
                views.append(_TitledRows(self._after(run.schedule.orders[0][:count]), state, run))
        return views

    def _has_equal_names(self, ours: Sequence[_TitledRows]) -> bool:
        """Whether two regions differ only in values with the same name, such as two rounded times."""
        return self._finding == "differ" and ours[0].state == ours[1].state

    def _differing_values(self, ours: Sequence[_TitledRows]) -> list[str]:
        texts = values.contrast(self._raw_states())
        return [f"{view.heading} {text}." for view, text in zip(ours, texts, strict=True)]

    def _raw_states(self) -> list[State]:
        """What the regions that differ hold, in Postgres' own values."""
        states = [net_without(self._ignored, self._raw.states[step]) for step in self._wrong]
        shown = [only_tables(self._tables, state) for state in states]
        return shown if shown[0] != shown[1] else states

    def _with_other_answers(self, runs: Sequence[PlayedRun]) -> list[int]:
        """The numbers of the transactions whose answers differ between these runs."""
        numbers = []
        for number in range(len(self._labels)):
            answers = {run.answers.get(number) for run in runs}
            if len(answers) > 1:
                numbers.append(number)
        return numbers

    def _answers(self, run: PlayedRun, transactions: Sequence[int]) -> list[str]:
        """For each transaction, its label and its outcome in this run."""
        return [f"{self._labels[number]} {_outcome(run.effects[number])}" for number in transactions]

    def _other_answer(self, serial: PlayedRun) -> _OtherAnswer | None:
        """The first answer that a serial run gives otherwise than the regions."""
        for number in self._with_other_answers([self._run, serial]):
            effect = serial.effects[number]
            outcome = _outcome(effect)
            if effect.answer.form is AnswerForm.ERROR:  # its kind says enough
                outcome = f"gets the error {effect.answer.parts[0].values[0]}"
            elif effect.answer and self._run.answers[number]:
                outcome = f"gets {values.other_answer(effect.answer, self._run.answers[number])}"
            return _OtherAnswer(number, outcome)
        return None

    def _after(self, order: Sequence[int]) -> str:
        """A point in a serial order in words: "after A, then B", or "at first"."""
        return f"after {', then '.join(self._labels[number] for number in order)}" if order else "at first"


def _alternatives(texts: Sequence[str], separator: str) -> str:
    """The end of a sentence, with the first two different texts."""
    distinct = list(dict.fromkeys(texts))
    return separator.join(distinct[:2]) + (", or ..." if len(distinct) > 2 else ".")


def _outcome(effect: Effect) -> str:
    """A transaction's result in words: "gets" with its answer, or just "commits"."""
    return f"gets {values.answer(effect.answer)}" if effect.answer or effect.queries else "commits"
