"""A `HistoryVerdict`, and the `Anomaly` objects in it with their evidence. Pure."""

import html
from bisect import insort
from collections.abc import Callable, Iterable, Mapping
from dataclasses import asdict, dataclass, field
from itertools import islice
from typing import Any

from pghc.app.histories.history import Event
from pghc.core.chain import Row

#: Every kind of anomaly. If one entry has several, the first in this order is named first.
KINDS = (
    "malformed",
    "fork",
    "duplicate",
    "repeated",
    "shared",
    "link",
    "gap",
    "lost",
    "diverged",
    "excess",
    "exactly-once",
    "aborted-read",
    "unexpected",
    "mismatch",
    "reordered",
    "future-read",
    "hole",
    "stale",
    "read-your-writes",
    "monotonic-reads",
)
#: An explanation names this many rivals, and counts the others.
MOST_NAMED = 5
_SEVERITY = {kind: rank for rank, kind in enumerate(KINDS)}


@dataclass(frozen=True, slots=True)
class Anomaly:
    """One error in the order, with its evidence.

    ``kind``: one of `KINDS`. ``zk_id``: the place of the wrong entry. ``region``: empty if it concerns several.
    ``rows`` and ``events``: the entries and the clients' events that cannot all be right, or the first few.
    """

    kind: str
    zk_id: int
    region: str
    expected: str
    found: str
    explanation: str
    rows: tuple[Row, ...] = ()
    events: tuple[Event, ...] = ()

    def __str__(self) -> str:
        return self.explanation


@dataclass(frozen=True, slots=True)
class HistoryVerdict:
    """The lab's verdict on a chain or a history. It is true only if ``valid``, which is None for unknown.

    It explains every anomaly. The small package's `Verdict` names only the first wrong entry.

    ``anomalies``: the first few by zk_id, the worst first. ``counts``: how many entries, places or reads each kind
    concerns. ``checked``: how much was checked. ``unchecked``: the parts that could not be checked, in words.
    """

    valid: bool | None
    reason: str
    anomalies: tuple[Anomaly, ...] = ()
    counts: Mapping[str, int] = field(default_factory=dict)
    checked: Mapping[str, int] = field(default_factory=dict)
    unchecked: tuple[str, ...] = ()

    def __bool__(self) -> bool:
        return self.valid is True

    def __str__(self) -> str:
        caveat = f" Not checked: {'; '.join(self.unchecked)}." if self.unchecked else ""
        return f"{self.word.capitalize()}: {self.reason}.{caveat}"

    @property
    def word(self) -> str:
        return {True: "valid", False: "invalid", None: "unknown"}[self.valid]

    @property
    def exit_code(self) -> int:
        """0 valid, 1 invalid, 2 unknown."""
        return {True: 0, False: 1, None: 2}[self.valid]

    def to_dict(self) -> dict[str, Any]:
        """The verdict for JSON, with rows as objects."""
        anomalies = [
            {name: getattr(anomaly, name) for name in ("kind", "zk_id", "region", "expected", "found", "explanation")}
            | {"rows": [row._asdict() for row in anomaly.rows]}
            for anomaly in self.anomalies
        ]
        return asdict(self) | {
            "anomalies": anomalies,
            "counts": dict(self.counts),
            "checked": dict(self.checked),
            "unchecked": list(self.unchecked),
        }

    def _repr_pretty_(self, printer: Any, _cycle: bool) -> None:
        printer.text(str(self))

    def _repr_html_(self) -> str:
        def cells(tag: str, *texts: object) -> str:
            return "<tr>" + "".join(f"<{tag}>{html.escape(str(text))}</{tag}>" for text in texts) + "</tr>"

        lines = [f"<p><b>{self.word.capitalize()}</b>: {html.escape(str(self).split(': ', 1)[1])}</p>"]
        if self.anomalies:
            lines += ["<details><summary>Expected and found</summary>", "<table>"]
            lines += [cells("th", "entry", "anomaly", "region", "expected", "found")]
            lines += [cells("td", o.zk_id, o.kind, o.region, o.expected, o.found) for o in self.anomalies]
            lines += ["</table>", "</details>"]
        return "\n".join(lines)


class Findings:
    """Counts all anomalies and keeps the first few of each kind. Only `verdict` explains them."""

    def __init__(self, keep: int) -> None:
        self.counts: dict[str, int] = {}
        self._keep = max(keep, 1)
        self._places: dict[str, set[int]] = {}
        self._kept: dict[str, list[tuple[int, int, Callable[[], Anomaly]]]] = {}

    def add(self, kind: str, zk_id: int, explain: Callable[[], Anomaly], *, times: int = 1, anew: bool = False) -> None:
        """Records an anomaly. At one place only the first of a kind counts, unless it is counted ``anew``."""
        places = self._places.setdefault(kind, set())
        if zk_id in places and not anew:
            return
        places.add(zk_id)
        found = self.counts[kind] = self.counts.get(kind, 0) + times
        kept = self._kept.setdefault(kind, [])
        if len(kept) < self._keep or zk_id < kept[-1][0]:
            insort(kept, (zk_id, found, explain), key=lambda entry: entry[:2])
            del kept[self._keep :]

    def verdict(self, checked: Mapping[str, int], unchecked: tuple[str, ...]) -> HistoryVerdict:
        kept = [(zk_id, kind, explain) for kind in KINDS for zk_id, _, explain in self._kept.get(kind, ())]
        kept.sort(key=lambda entry: (entry[0], _SEVERITY[entry[1]]))
        anomalies = [explain() for *_, explain in kept[: self._keep]]
        counts = {kind: self.counts[kind] for kind in KINDS if kind in self.counts}
        reason = anomalies[0].explanation
        if sum(counts.values()) > 1:
            reason += f" (in all: {tally(counts)})"
        return HistoryVerdict(False, reason, tuple(anomalies), counts, checked, unchecked)


# Words


def short(digest: str) -> str:
    return digest if len(digest) < 10 else digest[:8]


def named(row: Row) -> str:
    """An entry in words, with its number, its node and its short hash."""
    return f"entry {row[0]} of {row[1]} ({short(row[2])})"


def within(where: str) -> str:
    """The words " in REGION" for a sentence, or nothing without a region."""
    return f" in {where}" if where else ""


def both(names: Iterable[str]) -> str:
    """Any number of names, joined by "and"."""
    return " and ".join(few(names))


def few(names: Iterable[str], total: int | None = None) -> list[str]:
    """The first few names, and then how many more there are. With a ``total``, the others are not looked at."""
    rest = iter(names)
    first = list(islice(rest, MOST_NAMED))
    more = sum(1 for _ in rest) if total is None else total - len(first)
    return [*first, f"{more:,} more"] if more else first


def count(number: int, noun: str) -> str:
    """A number with its noun, such as "1 entry" or "2,000 entries"."""
    plural = noun if number == 1 else noun[:-1] + "ies" if noun.endswith("y") else noun + "s"
    return f"{number:,} {plural}"


def tally(counts: Mapping[str, int]) -> str:
    return ", ".join(f"{number:,} {kind}" for kind, number in counts.items())


def counted(entries: int) -> str:
    """A number of entries without separators, because scripts read these lines."""
    return "1 entry" if entries == 1 else f"{entries} entries"
