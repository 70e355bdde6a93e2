"""The checker's result: which levels a history of transactions kept, and why it kept no more, also as text."""

import html
from collections import Counter
from collections.abc import Hashable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Self

from pghc.cluster.faults.recent import RecentFault
from pghc.host.wording import capitalized, listed
from pghc.lab.consistency.final_reads import Loss
from pghc.lab.isolation.anomalies import MEANINGS, Anomaly, Dependency
from pghc.lab.isolation.levels import LEVELS, Level
from pghc.lab.isolation.transactions import Step, Transaction, Values, in_words, shown_key

#: A violation may have more transactions, but a text or a figure shows only so many.
MOST_SHOWN = 8


@dataclass(frozen=True)
class Violation:
    """A few transactions that break the level ``promise`` together. ``anomaly``: its name, or empty if it has none.

    ``transactions``: by their numbers, with only the steps that matter. ``dependencies``: which must come before which,
    and why. These form a cycle, except for a dirty read, and there are none if the anomaly needs none.
    """

    promise: Level
    anomaly: str
    transactions: Mapping[int, Transaction]
    dependencies: tuple[Dependency, ...]

    @classmethod
    def of(cls, level: Level, anomaly: Anomaly, history: Sequence[Transaction]) -> Self:
        keys = set(anomaly.keys)
        those = {n: history[n]._replace(steps=_about(keys, history[n].steps)) for n in anomaly.numbers}
        return cls(level, anomaly.name, those, anomaly.dependencies)

    @property
    def title(self) -> str:
        """The anomaly's name with Adya's, and what it means."""
        code, meaning = MEANINGS[self.anomaly]
        name = f"{self.anomaly} ({code})" if code else self.anomaly
        return capitalized(f"{name}: {meaning}" if name else meaning)

    def reason(self, dependency: Dependency) -> str:
        """Why the dependency's first transaction must come before the other."""
        earlier, later, why, key = dependency
        if why in ("process", "real time"):
            return f"T{earlier} ended before T{later} began"
        if why == "rw":
            return f"T{earlier} did not see T{later}'s {self._change(later, key).as_noun}"
        change = self._change(earlier, key)
        if why == "wr":
            return f"T{later} saw T{earlier}'s {change.as_noun}"
        return f"T{later} changed {shown_key(key)} after T{earlier}'s {change.as_noun}"

    def _change(self, n: int, key: Hashable) -> Step:
        """The last change of this key by this transaction. In a dirty read, it is the one that was read."""
        changes = [step for step in self.transactions[n].steps if step.op != "read" and step.key == key]
        if self.anomaly in ("aborted read", "intermediate read"):
            read = [step.value for step in [*self.transactions.values()][-1].steps if step.op == "read"]
            values = {*read, *(value for each in read if isinstance(each, tuple) for value in each)}
            changes = [step for step in changes if step.value in values][:1] or changes
        return changes[-1]

    def lines(self) -> list[str]:
        """A line for each transaction, and one for each dependency."""
        shown = list(self.transactions)[:MOST_SHOWN]
        lines = [f"T{n}: {_with_outcome(self.transactions[n])}" for n in shown]
        if len(self.transactions) > len(shown):
            lines.append(f"{len(self.transactions) - len(shown):,} more transactions are marked in the table")
        if self.dependencies and any(self.transactions[n].outcome == "unknown" for n in shown):
            lines.append("A transaction without an answer has committed if a committed one has read its write")
        for each in self.dependencies[:MOST_SHOWN]:
            lines.append(f"T{each.earlier} must come before T{each.later}, because {self.reason(each)}")
        return lines

    def __str__(self) -> str:
        return "\n  ".join([f"{self.title}.", *self.lines()])


def _about(keys: set[Hashable], steps: Sequence[Step]) -> tuple[Step, ...]:
    return tuple(step for step in steps if step.key in keys) or tuple(steps)


def _with_outcome(transaction: Transaction) -> str:
    ending = {"committed": "", "failed": ", and failed", "unknown": ", and got no answer"}[transaction.outcome]
    return f"{transaction.process} {', '.join(in_words(transaction.steps))}{ending}"


@dataclass(frozen=True, repr=False)
class Levels:
    """Which levels a history kept. `pghc.Isolation` describes the fields."""

    transactions: tuple[Transaction, ...]
    initial: Values
    levels: Mapping[Level, bool | None]
    why_no_more: Violation | None
    loss: Loss | None
    losers: frozenset[int]
    faults: tuple[RecentFault, ...] = ()

    @property
    def strongest(self) -> str:
        """The strongest level that the history keeps, or else "none" or "unknown"."""
        if self.unknown:
            return "unknown"
        return next((level for level in LEVELS if self.levels[level]), "none")

    @property
    def unknown(self) -> tuple[Level, ...]:
        """The levels that the checker could not decide."""
        return tuple(level for level in LEVELS if self.levels[level] is None)

    @property
    def anomaly(self) -> str:
        """The name of the anomaly in `why_no_more`, such as "write skew". Empty if there is none, or it has no name."""
        return self.why_no_more.anomaly if self.why_no_more else ""

    @property
    def lost(self) -> int | None:
        """How many acknowledged writes the final reads prove to be lost. None if no final read has succeeded."""
        return self.loss.lost if self.loss else None

    @property
    def counts(self) -> dict[str, int]:
        """How many transactions have "committed", have "failed", and have an "unknown" outcome."""
        counts = Counter(each.outcome for each in self.transactions)
        return {outcome: counts[outcome] for outcome in ("committed", "failed", "unknown")}

    @property
    def summary(self) -> str:
        """The verdict in one sentence, without its full stop. Lost data comes before all else."""
        return capitalized(str(self.loss)) if self.lost else self._levels_in_words()

    def _levels_in_words(self) -> str:
        kept = [_keeping(level) for level in LEVELS if self.levels[level]][:1]
        broken = [_breaking(self.why_no_more)] if self.why_no_more else []
        known = f"The history {', but '.join(kept + broken)}"
        if not self.unknown:
            return known
        unknown = f"is unknown whether the history {listed(map(_keeping, self.unknown), 'or')}"
        return f"{known}, and it {unknown.replace('the history', 'it')}" if kept or broken else f"It {unknown}"

    def _notes(self) -> list[str]:
        counts = self.counts
        notes = [f"Transactions: {listed(f'{count:,} {outcome}' for outcome, count in counts.items())}."]
        if self.loss:
            notes += [f"{capitalized(note)}." for note in self.loss.notes]
        if self.unknown:
            notes.append("For a definite verdict, read each key before you write it, and never write a value twice.")
        return notes

    def _sentences(self) -> list[str]:
        return [f"{self.summary}.", f"{self._levels_in_words()}."] if self.lost else [f"{self.summary}."]

    def __bool__(self) -> bool:
        return all(self.levels.values())

    def __str__(self) -> str:
        evidence = [str(self.why_no_more)] if self.why_no_more else []
        return "\n".join([*self._sentences(), *evidence, *self._notes()])

    def __repr__(self) -> str:
        return f"<{type(self).__name__}: {self.summary}>"

    def _repr_pretty_(self, printer: Any, _cycle: bool) -> None:
        printer.text(str(self))

    def _repr_html_(self) -> str:
        parts = [f"<p><b>{html.escape(' '.join(self._sentences()))}</b></p>"]
        if why := self.why_no_more:
            items = "".join(f"<li>{html.escape(line)}</li>" for line in why.lines())
            parts.append(f"<p>{html.escape(why.title)}.</p><ul>{items}</ul>")
        return "".join([*parts, f"<p>{html.escape(' '.join(self._notes()))}</p>"])


def _keeping(level: Level) -> str:
    return f"is {level}" if "serializable" in level else f"keeps {level}"


def _breaking(violation: Violation) -> str:
    level = violation.promise
    text = f"is not {level}" if "serializable" in level else f"breaks {level}"
    if not violation.anomaly:
        return text
    is_countable = violation.anomaly not in ("write skew", "read skew", "circular information flow")
    article = ("an " if violation.anomaly[0] in "aeiou" else "a ") if is_countable else ""
    return f"{text}: it has {article}{violation.anomaly}"
