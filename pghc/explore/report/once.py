"""The output of ``--once``: each operation alone on the first rows. It claims no verdict."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from pghc.errors import BadInput
from pghc.explore.model.history import Effect
from pghc.explore.report import values
from pghc.explore.report.layout import Line, Paragraph, line
from pghc.explore.wording import printable


class FirstLook(NamedTuple):
    """The report of ``--once``, in which each operation has run alone.

    ``effects``: for each operation, what it has done, or why it cannot be explored.
    ``outputs``: the output of its command and of the server, which usually explains a failure.
    """

    effects: Mapping[str, Effect | BadInput]
    keyless: Sequence[str]
    outputs: Mapping[str, str]

    def paragraphs(self) -> Iterator[Paragraph]:
        for name, effect in self.effects.items():
            printed = [line(f"  {text}") for text in self._output_of(name).splitlines()]
            yield Paragraph([*effect_lines(name, effect), *printed])
        if self.keyless:
            text = f": {printable(', '.join(self.keyless))}. Replication refuses to update or delete their rows."
            yield Paragraph([line(text, "Tables without a key")])
        yield Paragraph(
            [line("Each ran once, alone, on the first rows. That gives no verdict. For one, leave out `--once`.")]
        )

    def json(self) -> dict[str, Any]:
        operations: dict[str, Any] = {}
        for name, effect in self.effects.items():
            if isinstance(effect, BadInput):
                operations[name] = {"refused": str(effect)}
            else:
                operations[name] = {"answer": values.answer(effect.answer), "failed": effect.failed}
                operations[name] |= {"reads": sorted(effect.searched), "writes": sorted(effect.writes)}
                if output := self._output_of(name):
                    operations[name]["output"] = output
        return {"operations": operations, "keyless": list(self.keyless)}

    def _output_of(self, name: str) -> str:
        """The output of an operation that has failed. A refusal has it in its message."""
        effect = self.effects[name]
        return self.outputs.get(name, "").strip() if isinstance(effect, Effect) and effect.failed else ""


def effect_lines(name: str, effect: Effect | BadInput) -> list[Line]:
    if isinstance(effect, BadInput):
        return [line(" is refused", printable(name)), line(f"  {effect}")]
    reads = [*sorted(effect.searched), *([] if effect.reads.is_complete else ["(not all are known)"])]
    writes = [*sorted(effect.writes), *(f"no row of {table}" for table in sorted(effect.targets - effect.writes))]
    return [
        line(" fails" if effect.failed else "", printable(name)),
        line(f"  answer: {values.answer(effect.answer) if effect.answer or effect.queries else 'none'}"),
        line(f"  reads:  {printable(', '.join(reads)) or 'nothing'}"),
        line(f"  writes: {printable(', '.join(writes)) or 'nothing'}"),
    ]
