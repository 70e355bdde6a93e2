"""Predictions: the reader answers before an experiment and compares afterwards."""

import html
import inspect
import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from textwrap import dedent

import pandas as pd
from IPython.display import Code
from ipywidgets import HTML, RadioButtons, Text, VBox

from pghc.app.histories.verdict import HistoryVerdict

#: The share of a measured number by which a right prediction may differ from it.
TOLERANCE = 0.15
WIDGET = "application/vnd.jupyter.widget-view+json"

#: In the words of the lessons' choices, what a verdict names first. None stands for a valid one.
FINDINGS: Mapping[str | None, Sequence[str]] = {
    None: ("nothing wrong", "one valid chain", "valid", "other writers insert its entry"),
    "fork": ("several entries with one number", "two entries claim one place", "different chains"),
    "link": ("hashes that follow the wrong entry",),
    "gap": ("missing numbers", "it stays empty"),
    "lost": ("an acknowledged entry is missing",),
}


@dataclass(frozen=True)
class Outcome:
    """A prediction beside the result, which is true only if they match. ``right``: None without a prediction."""

    question: str
    predicted: object
    actual: object
    right: bool | None
    remark: str

    def __bool__(self) -> bool:
        return self.right is True

    def __repr__(self) -> str:
        return f"{self.question} It was: {self.actual}. {self.remark}".strip()

    def _repr_html_(self) -> str:
        mark = {True: "✓ ", False: "✗ ", None: ""}[self.right]
        cells = [] if self.right is None else [("you predicted", str(self.predicted))]
        cells += [("it was", str(self.actual))] + ([("", mark + self.remark)] if self.remark else [])
        body = "".join(f"<tr><th>{html.escape(a)}</th><td>{html.escape(b)}</td></tr>" for a, b in cells)
        missing = " You made no prediction." if self.right is None else ""
        return f"<p><b>{html.escape(self.question)}</b>{missing}</p><table>{body}</table>"


@dataclass
class Prediction:
    """A reader's answer before the experiment, made by `predict`."""

    question: str
    choices: tuple[str, ...]
    answer: object

    def compare(self, actual: object) -> Outcome:
        """The prediction beside the result. A number that is off by `TOLERANCE` or less counts as right.

        A result may also be a verdict, the column of a table, or the list of numbers that a sequencer gave.
        """
        if isinstance(actual, HistoryVerdict):
            actual = self._choice_for(actual)
        elif isinstance(actual, pd.Series):
            found = " and ".join(sorted({*map(str, actual)})) or "nothing"
            actual = found if actual.nunique() < 2 or found in self.choices else "it depends on where you ask"
        elif isinstance(actual, list):
            actual = _rules_kept(actual)
        if self.answer is None:
            return Outcome(self.question, None, actual, None, "")
        measured = _number(actual)
        guess = _number(self.answer)
        if measured is not None and guess is not None and not self.choices:
            error = guess - measured
            right = abs(error) <= TOLERANCE * abs(measured) < math.inf
            remark = "Close enough." if right else f"That is {abs(error):,.4g} too {'high' if error > 0 else 'low'}."
            return Outcome(self.question, self.answer, actual, right, remark)
        right = self.answer == actual
        remark = "As predicted." if right else "The explanation below says why."
        return Outcome(self.question, self.answer, actual, right, remark)

    def _choice_for(self, verdict: HistoryVerdict) -> str:
        """The choice that says what the verdict found first."""
        if verdict.valid is None:
            return verdict.word
        kinds = [None] if verdict.valid else [anomaly.kind for anomaly in verdict.anomalies]
        names = [name for kind in kinds for name in FINDINGS.get(kind, ()) if name in self.choices]
        return names[0] if names else kinds[0] or verdict.word

    def __repr__(self) -> str:
        if self.answer is not None:
            return f"{self.question} Your prediction: {self.answer}"
        options = f" Choose one of: {', '.join(map(repr, self.choices))}." if self.choices else ""
        return f"{self.question}{options}"

    def _repr_html_(self) -> str:
        choices = "".join(f"<li>{html.escape(choice)}</li>" for choice in self.choices)
        said = "" if self.answer is None else f"<p>Your prediction: <b>{html.escape(str(self.answer))}</b></p>"
        return f"<p><b>{html.escape(self.question)}</b></p><ul>{choices}</ul>{said}"

    def _repr_mimebundle_(self, **_: object) -> dict[str, object]:
        """In a running notebook: a button for each choice, or a field for a number."""
        key = self.question, self.choices
        if self.answer is not None and _shown.get(key) is not self:
            return {}  # the code has given the answer
        _shown[key] = self
        return {WIDGET: {"version_major": 2, "version_minor": 0, "model_id": self._form.model_id}}

    @cached_property
    def _form(self) -> VBox:
        field = Text(placeholder="your number")
        if self.choices:
            field = RadioButtons(options=self.choices, index=None, layout={"width": "max-content"})
        field.observe(self._answered, "value")
        return VBox([HTML(f"<b>{html.escape(self.question)}</b>"), field])

    def _answered(self, change: Mapping[str, str]) -> None:
        """Store the form field's new value as the answer. An empty field means no answer."""
        self.answer = change["new"] or None


#: By question and choices, the predictions with a form in this notebook. A click on a choice makes its cell the active
#: one, so the reader's next Shift+Enter runs `predict` again, which must not erase the choice.
_shown: dict[tuple[str, tuple[str, ...]], Prediction] = {}


def _number(answer: object) -> float | None:
    """The answer as a number, also if it was typed as text."""
    try:
        return float(str(answer))
    except ValueError:
        return None


def _rules_kept(given: Sequence[int]) -> str:
    """What a sequencer did that gave these numbers."""
    if not given:
        return "it gives no number"
    if len({*given}) < len(given):
        return "it gives a number twice"
    return "it keeps the rules" if {*given} == {*range(1, len(given) + 1)} else "it leaves a number out"


def predict(question: str, choices: Sequence[str] = (), answer: object = None) -> Prediction:
    """A question that the reader answers before the experiment, by a click or by ``answer``. It may stay unanswered.

    A notebook that asks the same question again keeps the click. Raises ValueError unless the answer is one of the
    ``choices``.
    """
    if answer is not None and choices and answer not in choices:
        raise ValueError(f"{answer!r} is not a possible answer. Choose one of: {', '.join(map(repr, choices))}")
    if answer is None and (question, tuple(choices)) in _shown:
        return _shown[question, tuple(choices)]
    return Prediction(question, tuple(choices), answer)


def show_source(of: Callable[..., object]) -> Code:
    """The source of a function or class of the package, as it runs."""
    return Code(dedent(inspect.getsource(of)), language="python")
