"""The way to a finding: each run and each arrival, and then the results of a single database."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from html import escape

from pghc.explore import _products, _words
from pghc.explore._judging._judge import WORDS, Finding, Judge
from pghc.explore._orders import REGIONS, Step
from pghc.explore._playing._trial import Judged
from pghc.explore._runs import Loss, Run, State, net
from pghc.explore._stories._blame import updates
from pghc.explore._stories._ending import Ending
from pghc.explore._stories._figure import space_time
from pghc.explore._stories._plot import Plot
from pghc.explore._stories._replay import Replay
from pghc.explore._stories._visible import only, without


class Story:
    """The steps that lead to a ``finding``. It prints as text, and a notebook shows it with a space-time figure."""

    def __init__(self, lines: Sequence[str], judged: Judged, plot: Plot) -> None:
        self.finding: Finding = plot.verdict.finding
        self._text = "\n  ".join(lines)
        self._judged, self._plot = judged, plot

    def replay(self) -> str:
        """Python that repeats the steps on the lab's regions. It needs the names ``lab`` and ``SCHEMA``."""
        judged, plot = self._judged, self._plot
        run = plot.verdict.run
        steps, shown = plot.steps, plot.wrong
        if self.finding == "unserial":  # all regions must get to that end
            steps = shown = run.schedule.steps()
        regions = sorted({step.region for step in shown})
        return Replay(run, steps, regions, judged.transactions, judged.ranges, judged.replication).source()

    def __repr__(self) -> str:
        return self._text

    def _repr_html_(self) -> str:
        plot = self._plot
        figure = space_time(plot.verdict.run.schedule, plot.steps, self._judged.labels, plot.wrong)
        return f'<div>{figure}<pre style="white-space: pre-wrap">{escape(self._text)}</pre></div>'


def whole(judged: Judged, plot: Plot) -> Story:
    """The story of a case, with every row that its transactions write."""
    steps = _Steps(judged, judged.judge, plot, (), is_short=False)
    ending = Ending(judged, judged.judge, plot, ())
    return Story([_heading(judged, plot), *steps.lines(), *ending.in_full()], judged, plot)


def short(judged: Judged, judge: Judge, plot: Plot, tables: Collection[str]) -> Story:
    """The story of one cause. It shows the columns that this judge sees, of these tables or else of all."""
    steps = _Steps(judged, judge, plot, tables, is_short=True)
    ending = Ending(judged, judge, plot, tables)
    lines = map(_words.with_short_values, [*steps.lines(), *ending.in_short()])
    return Story([_heading(judged, plot), *lines], judged, plot)


def _heading(judged: Judged, plot: Plot) -> str:
    name = _words.title(transaction.name for transaction in judged.transactions)
    if judged.ranges:
        name += " (with ranges)"
    if judged.replication != _products.POSTGRES:
        name += f" with {_products.title(judged.replication)}"
    return f"{name}: {WORDS[plot.verdict.finding]}, in {_words.counted(len(plot.steps), 'step')}"


class _Steps:
    """Puts the steps of a plot into words."""

    def __init__(self, judged: Judged, judge: Judge, plot: Plot, tables: Collection[str], *, is_short: bool) -> None:
        self._labels, self._replication = judged.labels, judged.replication
        self._plot, self._tables, self._is_short = plot, tables, is_short
        self._run, self._raw = plot.verdict.run, plot.verdict.raw
        self._ignored, self._serial = judge.ignored, judge.serial
        self._answering = Ending(judged, judge, plot, tables).answering() if is_short else range(len(judged.labels))

    def lines(self) -> list[str]:
        return [f"{number}. {self._told(step)}" for number, step in enumerate(self._plot.steps, 1)]

    def _told(self, step: Step) -> str:
        region, label = REGIONS[step.region], self._labels[step.transaction]
        if step == self._run.blocked:
            return f"{label} cannot be applied in {region}: {self._error(self._run.error)}"
        if self._run.schedule.runs(step):
            return f"{region} runs {label}{self._commit_order(step)}: {self._work(step)}"
        return self._arrival(step)

    def _work(self, step: Step) -> str:
        effect = self._run.effects[step.transaction]
        parts = [self._changes(step) or self._other_updates(step)]
        if (effect.answer or effect.queries) and (step.transaction in self._answering or not parts[0]):
            parts.append(f"the client gets {self._answer(step.transaction)}")
        return "; ".join(filter(None, parts)) or self._nothing(step)

    def _answer(self, transaction: int) -> str:
        answer = self._run.answers[transaction]
        if not self._is_short:
            return _words.answer(answer)
        others = [serial.answers[transaction] for serial in self._serial if serial.answers[transaction] != answer]
        return _words.other_answer(answer, others[0] if others else ())

    def _arrival(self, step: Step) -> str:
        arrives = f"{self._labels[step.transaction]} arrives in {REGIONS[step.region]}"
        changes = self._changes(step)
        losses = [loss for loss in self._run.losses.get(step, ()) if self._is_shown(loss)]
        if not losses:
            return f"{arrives}: {changes or self._nothing(step)}"
        first = losses[0]
        if first.kind == "discarded":
            product = _products.title(self._replication)
            return f"{arrives}, and {product} discards the whole transaction: {self._error(first.why)}"
        if first.kind == "older" and _before(self._raw, step) == self._raw.states[step]:
            return f"{arrives} and is dropped, because {self._rival(first)} is newer"
        lost = dict.fromkeys(self._loss(loss) for loss in losses)
        return f"{arrives}: {'; '.join(filter(None, [changes, *lost]))}"

    def _loss(self, loss: Loss) -> str:
        table = _words.printable(loss.row.table.name if loss.row else "a row")
        if loss.kind == "older":
            return f"its write of {table} is dropped, because {self._rival(loss)} is newer"
        if loss.kind == "overwritten":
            return f"this overwrites {self._rival(loss)}" if loss.rival is not None else f"a row of {table} is lost"
        if loss.kind == "missing":
            return f"its {loss.write or 'write'} of {table} finds no row and is skipped"
        return f"{_products.title(self._replication)} does not send its TRUNCATE of {table}"

    def _is_shown(self, loss: Loss) -> bool:
        return loss.kind == "discarded" or not self._tables or not loss.row or loss.row.table.name in self._tables

    def _rival(self, loss: Loss) -> str:
        return "the local row" if loss.rival is None else self._labels[loss.rival]

    def _commit_order(self, step: Step) -> str:
        """Under last-writer-wins, the order of the commits decides. The steps are listed in that order."""
        schedule = self._run.schedule
        running = [other for other in self._plot.steps if schedule.runs(other)]
        is_first = step == running[0] and len(running) > 1
        return ", which commits first" if is_first and self._replication != _products.POSTGRES else ""

    def _changes(self, step: Step) -> str:
        before, after = only(self._tables, _before(self._run, step)), only(self._tables, self._run.states[step])
        if before == after:  # the values may differ although their names are equal, as with two rounded times
            return self._swapped(step)
        return _words.changes(before, after, briefly=self._is_short)

    def _swapped(self, step: Step) -> str:
        """The step's changes in Postgres' own values, without the ignored columns."""
        before = without(self._ignored, only(self._tables, _before(self._raw, step)))
        after = without(self._ignored, only(self._tables, self._raw.states[step]))
        return _words.changes(before, after, briefly=self._is_short)

    def _other_updates(self, step: Step) -> str:
        """An update of columns that the story leaves out. It matters, because it sends the whole row."""
        for identity, update in updates(self._raw.effects[step.transaction]).items():
            if not self._tables or identity.table.name in self._tables:
                row = _words.identified(identity)
                columns = _words.printable(", ".join(update.columns))
                return f"updates {columns} of {row}" if columns else f"updates {row} with the same values"
        return ""

    def _nothing(self, step: Step) -> str:
        if _before(self._raw, step) == self._raw.states[step]:
            return "no row changes"
        written = only(self._tables, net(self._run.effects[step.transaction].changes))
        tables = sorted({row.table.name for row, _ in written})
        return (
            f"no value of {_words.printable(_words.listed(tables))} changes" if tables else "changes only other columns"
        )

    def _error(self, error: str) -> str:
        _, found, key = error.partition(". Key ")
        return _words.printable(f"key {key}" if found and self._is_short else error)


def _before(run: Run, step: Step) -> State:
    return run.history(step.region)[len(run.schedule.before(step))]
