"""The steps of a failed case, as a red result shows them: the most telling ones on one screen, and all in a fold."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from string.templatelib import Template

from pghc.course.checking.checker import Wrong, WrongWithSteps

#: A screen has about this many steps. Neither the check's own events nor one call of the answer get more than a share.
SCREEN, SHARE = 26, 12
#: So many steps of a disturbed call are always shown before its fault, and after it.
BEFORE_FAULT, AFTER_FAULT = 3, 8
MOST_EVIDENCE = 6
MOST_FOLDED = 400
#: A loop with up to this many steps is shown only once.
LONGEST_LOOP = 30
VALUE_CHARACTERS = 200


@dataclass(eq=False)
class CaseStep:
    """An event of a case, or something that happened ``within`` the call of the answer that such an event began.

    ``is_evidence``: the check knows that this step concerns the failure, so a shortened list keeps it.
    """

    text: str
    within: CaseStep | None = None
    who: str = ""
    is_fault: bool = False
    is_evidence: bool = False


def counterexample(happened: str, expected: str, steps: Iterable[CaseStep]) -> Wrong:
    """The failure that says what happened, what was expected, and which steps led there."""
    steps = _without_loops(list(steps))
    shown = _most_telling(steps) if len(steps) > SCREEN else steps
    text = "\n".join([happened, f"Expected: {expected}.", *_lines(steps, shown)])
    if len(shown) < len(steps):
        return WrongWithSteps(text, "\n".join(_lines(steps, _both_ends(steps, MOST_FOLDED))))
    return Wrong(text)


def as_written(name: str, /, *args: object, **kwargs: object) -> str:
    """A call in Python's syntax, with the values of its arguments."""
    arguments = [*map(brief, args), *(f"{keyword}={brief(value)}" for keyword, value in kwargs.items())]
    return f"{name}({', '.join(arguments)})"


def as_typed(template: Template) -> tuple[str, list[object]]:
    """The text of a t-string with its braces, and their values.

    With its values filled in, a statement that takes no parameters, such as ``set``, would look right.
    """
    text, values = "", []
    for part in template:
        if isinstance(part, str):
            text += part
        elif isinstance(part.value, Template):
            inner, inner_values = as_typed(part.value)
            text += inner
            values += inner_values
        else:
            conversion = f"!{part.conversion}" if part.conversion else ""
            spec = f":{part.format_spec}" if part.format_spec else ""
            text += f"{{{part.expression}{conversion}{spec}}}"
            values.append(part.value)
    return text, values


def brief(value: object) -> str:
    """The ``repr`` of a value, without its middle if it is long."""
    text = repr(value)
    half = VALUE_CHARACTERS // 2
    return text if len(text) <= VALUE_CHARACTERS else f"{text[:half]} ... {text[-half:]}"


def _without_loops(steps: list[CaseStep]) -> list[CaseStep]:
    """The steps, with one remark in place of the later rounds of each loop."""
    keys = [(step.text, step.within or step) for step in steps]
    kept: list[CaseStep] = []
    place = 0
    while place < len(steps):
        length, rounds = _loop_at(keys, place)
        kept += steps[place : place + length]
        if rounds > 1:
            subject = "this step happens" if length == 1 else f"these {length} steps happen"
            kept.append(CaseStep(f"({subject} {rounds:,} times in a row)", kept[-1].within))
        place += length * rounds
    return kept


def _loop_at(keys: Sequence[object], place: int) -> tuple[int, int]:
    """The length and the rounds of the loop that begins at ``place``. A single step is a loop with one round."""
    for length in range(1, LONGEST_LOOP + 1):
        end = place + length
        while keys[end : end + length] == keys[place : place + length]:
            end += length
        if (rounds := (end - place) // length) > 2:
            return length, rounds
    return 1, 1


def _most_telling(steps: list[CaseStep]) -> list[CaseStep]:
    """The events, the steps of the answer's last call and of its last disturbed one, and other calls while they fit.

    The steps around that call's faults and the newest evidence are shown even if they do not fit.
    """
    calls: dict[CaseStep | None, list[CaseStep]] = {}
    for step in steps:
        calls.setdefault(step.within, []).append(step)
    events = calls.pop(None)
    events = _both_ends(events, SHARE if calls else SCREEN)
    last = [step.within for step in steps if step.within][-1:]
    disturbed = [step.within for step in steps if step.within and step.is_fault][-1:]
    shown = {*events, *last, *disturbed}
    for call in last + disturbed:
        shown.update(_both_ends(calls[call], SHARE if call in last else SHARE // 2))
    for place in [place for place, step in enumerate(steps) if step.is_fault][-1:]:
        shown.update(steps[place - 1 : place + 1])
    for event in reversed(events):
        if len(more := shown.union(calls.get(event, []))) <= SCREEN:
            shown = more
    for call in disturbed:
        shown.update(_around_faults(calls[call]))
    for step in [step for step in steps if step.is_evidence][-MOST_EVIDENCE:]:
        shown.update([step, step.within or step])
    return [step for step in steps if step in shown]


def _around_faults(call: list[CaseStep]) -> list[CaseStep]:
    """What a call had learnt before its first and its last fault, and what it did with that knowledge afterwards."""
    places = [place for place, step in enumerate(call) if step.is_fault]
    around = []
    for place in (places[0], places[-1]):
        around += call[max(0, place - BEFORE_FAULT) : place + 1 + AFTER_FAULT]
    return around


def _both_ends(steps: list[CaseStep], most: int) -> list[CaseStep]:
    return steps if len(steps) <= most else steps[: most // 2] + steps[-most // 2 :]


def _lines(steps: list[CaseStep], shown: list[CaseStep]) -> list[str]:
    """A numbered line for each shown step. Where calls overlap, each of their steps names its client."""
    numbers = {step: number for number, step in enumerate(steps, 1)}
    lines = []
    newest_call = None
    for step, following in zip(shown, [*shown[1:], None], strict=False):
        text = step.text
        if step.within:
            newest_call = newest_call if step.within is newest_call else None
            text = f"    {text}" if newest_call else f"    {step.within.who}: {text}"
        else:
            newest_call = step
        next_number = numbers[following] if following else len(steps) + 1
        if hidden := next_number - numbers[step] - 1:
            text += f"  [+{hidden} more]"
        lines.append(f"{numbers[step]:>2}. {text}")
    return lines
