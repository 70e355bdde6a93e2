"""Writes a story's steps as Python for the lab's three regions."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby
from typing import NamedTuple

from pghc.errors import BadInput
from pghc.explore.model.evidence import Ranges
from pghc.explore.model.history import Effect, PlayedRun
from pghc.explore.model.products import POSTGRES, title_of
from pghc.explore.model.schedule import REGIONS, Step
from pghc.explore.model.schema import FIRST_ROWS, StartState
from pghc.explore.model.transaction import Transaction

#: The regions from which and to which a link leads.
Link = tuple[int, int]
INDENT = "    "


class Hold(NamedTuple):
    """A link that waits from before step ``start`` until before step ``end``. The story may be over by then."""

    link: Link
    start: int
    end: int

    @property
    def call(self) -> str:
        """The Python expression that holds back replication on this link."""
        return f'db.hold("{REGIONS[self.link[0]]}", "{REGIONS[self.link[1]]}")'

    @property
    def variable(self) -> str:
        """The name of this hold's variable in the generated code."""
        return f"held_{self.link[0]}_{self.link[1]}"


@dataclass(frozen=True)
class Replay:
    """Writes the Python that repeats a story on the lab's regions.

    ``steps``: those of the story. ``regions``: those whose rows it prints.
    ``ranges``: as for `ReplicatedRegions.play`.
    """

    run: PlayedRun
    steps: Sequence[Step]
    regions: Sequence[int]
    transactions: Sequence[Transaction]
    ranges: Ranges
    replication: str = POSTGRES
    start: StartState = FIRST_ROWS

    def source(self) -> str:
        """The replay as Python code. Raises `BadInput` if the lab cannot repeat the story."""
        if self.replication != POSTGRES:
            raise _refusal(f"they run Postgres' own replication, not {title_of(self.replication)}")
        if any(transaction.operation for transaction in (*self.transactions, *self.start.path)):
            raise _refusal("its operations belong to an application that opens its own connections")
        steps = [step for step in self.run.schedule.steps(arrive_early=True) if step in self.steps]
        holds = self._holds(steps)
        # Of the links that are held from the start, the one that is released last has the outermost block
        nested = sorted((hold for hold in holds if hold.start == 0), key=lambda hold: -hold.end)
        later = [hold for hold in holds if hold.start > 0]
        lines = ["import contextlib"] if later else []
        lines.append("with lab.database(SCHEMA) as db:")
        lines += [INDENT + line for line in self._way_to_the_start()]
        for depth, hold in enumerate(nested, 1):
            lines.append(f"{INDENT * depth}with {hold.call}:")
        for index in range(len(steps) + 1):
            body = [f"{hold.variable}.close()" for hold in later if hold.end == index]
            if index < len(steps) and any(hold.end == index for hold in holds):
                body.append("db.settle()")
            for hold in later:
                if hold.start == index:
                    body.append(f"{hold.variable} = contextlib.ExitStack()")
                    body.append(f"{hold.variable}.enter_context({hold.call})")
            if index == len(steps):
                body += self._print_rows_code()
            elif self.run.schedule.runs(steps[index]):
                body += [*self._transaction_code(steps[index]), "db.settle()"]
            open_blocks = [hold for hold in nested if hold.end > index]
            lines += [INDENT * (1 + len(open_blocks)) + line for line in body]
        return "\n".join(lines) + "\n"

    def _way_to_the_start(self) -> Iterator[str]:
        """The code that brings all regions to the start state."""
        db = f'db["{REGIONS[0]}"]'
        for transaction, steps in groupby(self.start.path):
            yield f"for _ in range({len(list(steps))}):"
            yield f"{INDENT}with {db}.transaction():"
            yield from (2 * INDENT + line for line in _statements(db, transaction, Effect()))
        if self.start.path:
            yield "db.settle()"
        for position in self.start.sequences:
            yield "for region in db.regions:"
            yield f'{INDENT}db[region].execute("select setval(%s::regclass, %s, %s)", {list(position)!r})'

    def _holds(self, steps: Sequence[Step]) -> list[Hold]:
        """The links that must wait, so that no transaction arrives before its step."""
        schedule, never = self.run.schedule, len(steps) + 1
        holds: list[Hold] = []
        last_arrival: dict[Link, int] = {}
        for index, sending in enumerate(steps):
            if not schedule.runs(sending):
                continue
            for region in sorted({step.region for step in steps} - {sending.region}):
                link, arrival = (sending.region, region), Step(region, sending.transaction)
                end = steps.index(arrival) if arrival in steps else never
                start = last_arrival.get(link, -1) + 1
                is_overtaken = any(step.region == region for step in steps[max(index, start) : end])
                if start > index:  # it waits behind the link's last transaction, and both arrive together
                    if is_overtaken or (end == never and start <= never):
                        raise _refusal("it separates two transactions of a held link")
                elif is_overtaken or end == never or any(map(schedule.runs, steps[index + 1 : end])):
                    holds.append(Hold(link, start, end))
                last_arrival[link] = end
        return holds

    def _transaction_code(self, step: Step) -> Iterator[str]:
        db, effect = f'db["{REGIONS[step.region]}"]', self.run.effects[step.transaction]
        for arguments in self.ranges.get(step.transaction, ()):
            yield f'{db}.execute("select setval(%s::regclass, %s, %s)", {list(arguments)!r})'
        lines = list(_statements(db, self.transactions[step.transaction], effect))
        if len(lines) > 1 or self.transactions[step.transaction].function:
            lines = [f"with {db}.transaction():", *(INDENT + line for line in lines)]
        if effect.failed:
            lines = ["try:", *(INDENT + line for line in lines), "except Exception as error:", f"{INDENT}print(error)"]
        yield from lines

    def _print_rows_code(self) -> Iterator[str]:
        yield "print(db.settle())"
        written: set[str] = set()
        for effect in self.run.effects.values():
            written.update(effect.writes)
        if written:
            yield f"for region in {_python_literal([REGIONS[region] for region in self.regions])}:"
        for table in sorted(written):
            query = _python_literal(f"select * from {table} limit 20")
            yield f"{INDENT}print(region, {_python_literal(table)}, db[region].execute({query}).fetchall())"


def _refusal(why: str) -> BadInput:
    """The error for a story that the lab's regions cannot replay."""
    return BadInput(f"the lab's regions cannot replay this story, because {why}", "Follow its steps in the text.")


def _statements(db: str, transaction: Transaction, effect: Effect) -> Iterator[str]:
    """The lines of Python that run a transaction on the connection named ``db`` and print its answers."""
    if transaction.function:
        name = getattr(transaction.function, "__name__", "")
        if not name.isidentifier():
            name = f"TRANSACTIONS[{_python_literal(transaction.name)}]"
        call = f"{name}({db})"
        yield f"print({call})" if effect.answer else call
    for position, statement in enumerate(transaction.statements):
        call = f"{db}.execute({_python_literal(statement.sql)})"
        yield f"print({call}.fetchall())" if position in effect.queries else call


def _python_literal(value: str | list[str]) -> str:
    if isinstance(value, list):
        return f"[{', '.join(map(_python_literal, value))}]"
    return repr(value) if re.search(r"['\"]", value) else f'"{repr(value)[1:-1]}"'
