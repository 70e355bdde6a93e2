"""Exercises are checked here: grey without an answer, red with the reason, or green."""

# ruff: noqa: SLF001 (`Result` is public, so the fields that only this module reads have an underscore)

import ast
import html
import inspect
import re
import threading
import traceback
from bdb import BdbQuit
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from functools import wraps
from textwrap import dedent
from types import FunctionType
from typing import Protocol

lazy import pandas as pd

from pghc.course.cells.versions import newest
from pghc.course.checking.captured_prints import excerpt, held_back, is_graded
from pghc.course.checking.disturbances import Surroundings
from pghc.course.checking.endless_loops import Endless, describe_call, end_threads, stopping_endless
from pghc.errors import BadInput, ClusterError, PghcError, Unavailable, raised, users_frames
from pghc.lab.notebook import progress_line
from pghc.lab.notebook.fault_notes import without_notes
from pghc.lab.notebook.shell import current_shell
from pghc.lab.notebook.short_errors import advice_for_full, is_full
from pghc.lab.notebook.time_limits import Stuck, allowing_debuggers, offer_post_mortem
from pghc.lab.transient_errors import OF_SERVERS, Errors
lazy from pghc.lab.plots import Plot

UNANSWERED = "There is no answer yet: write one into the cell above, run it, and run this one again."
PRINTS_HIDDEN = "A check shows what your answer prints only for a case that fails."
PRINTED = "In this case, your answer printed:"
_POST_MORTEM = "To look at your variables at this exception, run %debug in a new cell."
_STILL_RUNNING = "Python could not end your answer yet. Unless it is only in a long sleep, restart the kernel."

#: A dataclass evaluates the annotations of its fields, but not this. Most checks need no matplotlib.
type _Picture = Plot | None

_OF_SERVERS: Errors = (ClusterError, Unavailable, *OF_SERVERS)

#: The model solutions that `or_model` has put in the place of missing answers.
stand_ins: list[object] = []
#: By their id, the answers whose last check was red.
_red: dict[int, object] = {}


class _FailedCalls(Protocol):
    """The calls of an answer in a run that failed."""

    def frame(self) -> pd.DataFrame: ...

    def text(self) -> str: ...

    def html(self) -> str: ...


class Wrong(Exception):
    """An answer to an exercise is wrong. The text says why, and ``picture`` shows the run of the answer."""

    def __init__(self, text: str = "", picture: Plot | None = None, *, trace: _FailedCalls | None = None) -> None:
        super().__init__(text)
        self.picture = picture
        self.trace = trace


class WrongWithSteps(Wrong):
    """A wrong answer whose text shows only some steps of the case. ``folded`` has all of them."""

    def __init__(self, text: str, folded: str) -> None:
        super().__init__(text)
        self.folded = folded


class _ServerFailed(AssertionError):
    """Under nbgrader, a result that a server or a disturbance may have caused. Marking then repeats the check."""


@dataclass(frozen=True)
class Result:
    """The result of a check, which is true only if green.

    ``passed``: None while there is no answer yet, or if the check was disturbed. ``printed``: what the answer printed
    in the case that failed. ``folded``: all steps of that case, if ``text`` shows only some.
    """

    passed: bool | None
    text: str
    picture: _Picture = None
    printed: str = field(default="", kw_only=True)
    folded: str = field(default="", kw_only=True)
    _trace: _FailedCalls | None = field(default=None, kw_only=True)
    _has_server_failed: bool = field(default=False, kw_only=True)

    @property
    def _was_disturbed(self) -> bool:
        return self.passed is None and self._has_server_failed

    @property
    def trace(self) -> pd.DataFrame | None:
        """A row for each call of a server in the run that a red simulation shows. None for any other result."""
        return self._trace.frame() if self._trace else None

    @property
    def colour(self) -> str:
        return {True: "green", False: "red", None: "grey"}[self.passed]

    def __bool__(self) -> bool:
        return self.passed is True

    def __repr__(self) -> str:
        parts = [f"{self.colour.upper()}: {self.text}"]
        if self.folded:
            parts.append("All steps are in result.folded.")
        if self.printed:
            parts += [PRINTED, excerpt(self.printed)]
        if self.picture:
            parts.append(f"Your run: {self.picture.alt}")
        if self._trace:
            parts.append(self._trace.text())
        return "\n".join(parts)

    def _repr_html_(self) -> str:
        ink = {True: "#009E73", False: "#D55E00", None: "#8C8C8C"}[self.passed]
        mark = {True: "✓ green", False: "✗ red", None: "– not answered yet"}[self.passed]
        if self._was_disturbed:
            mark = "– not judged"
        evidence = ""
        if self.folded:
            evidence += f"<details><summary>All steps of this case</summary>{_as_text(self.folded)}</details>"
        if self.printed:
            evidence += f"<br>{PRINTED}<pre>{html.escape(excerpt(self.printed))}</pre>"
        if self.picture:
            evidence += f"<br>{self.picture.html()}"
        if self._trace:
            evidence += self._trace.html()
        return (
            f'<div style="border-left: 6px solid {ink}; padding: 4px 12px"><b style="color: {ink}">{mark}</b><br>'
            f"{_as_text(self.text)}{evidence}</div>"
        )


def _as_text(text: str) -> str:
    """HTML that keeps the lines, and in which the dollar signs of SQL begin no formula."""
    return f'<span class="tex2jax_ignore mathjax_ignore" style="white-space: pre-wrap">{html.escape(text)}</span>'


def unwritten(answer: object) -> bool:
    """Is this `...`, also as text, or a function whose body is `...` or `pass` or ends with NotImplementedError?

    A class is unwritten if it has methods of its own, and all of them are.
    This reads the source, because ``return None`` and `pass` compile to the same code.
    """
    if isinstance(answer, str):
        return answer.strip() in ("", "...")
    if isinstance(answer, type):
        methods = [member for member in vars(answer).values() if isinstance(member, FunctionType)]
        return bool(methods) and all(map(unwritten, methods))
    if not isinstance(answer, FunctionType):
        return answer is ...
    try:
        [function] = ast.parse(dedent(inspect.getsource(answer))).body
    except OSError, SyntaxError, ValueError:
        return False
    if not isinstance(function, ast.FunctionDef):
        return False
    body = function.body[1:] if ast.get_docstring(function) is not None else function.body
    if body and re.match(r"raise NotImplementedError\b", ast.unparse(body[-1])):
        return True
    return all(isinstance(each, ast.Pass) or ast.unparse(each) == "..." for each in body)


def is_missing(answer: object) -> bool:
    """Is the answer unwritten, or a model solution in its place? An equal text that the reader wrote is neither."""
    return unwritten(answer) or any(answer is model for model in stand_ins)


def checker[**P](examine: Callable[P, str]) -> Callable[P, Result]:
    """Turn a function into a check. The function returns a sentence for green, and raises `Wrong` for red.

    An answer that is None or empty, or raises NotImplementedError, counts as missing. Under nbgrader a wrong or missing
    answer raises AssertionError, because nbgrader gives points for cells without an error.
    """

    def examine_if_answered(*args: P.args, **kwargs: P.kwargs) -> str:
        if any(argument is None for argument in args) or any(map(is_missing, [*args, *kwargs.values()])):
            raise NotImplementedError
        return examine(*args, **kwargs)

    @wraps(examine)
    def run(*args: P.args, **kwargs: P.kwargs) -> Result:
        result = run_check(examine_if_answered, args, kwargs, remember=True)
        if not result and is_graded():
            failure = _ServerFailed if result._has_server_failed else AssertionError
            raise failure(f"{result.text}\n{excerpt(result.printed)}".strip())
        return result

    return run


def run_check(
    examine: Callable[..., str], args: Iterable[object], kwargs: dict[str, object], *, remember: bool = False
) -> Result:
    """Examine the newest version of each argument. ``remember``: for `or_model`, which warns of a red answer."""
    try:
        args = [newest(argument) for argument in args]
        kwargs = {name: newest(argument) for name, argument in kwargs.items()}
    except BadInput as outdated:
        return Result(False, f"Your answer was not checked: {outdated}")
    answers = [*args, *kwargs.values()]
    with allowing_debuggers(), progress_line.if_long("checking") as tell, held_back(tell) as output, without_notes():
        surroundings = Surroundings(answers)
        older = threading.enumerate()
        try:
            result = _result_of(lambda: examine(*args, **kwargs), answers)
        finally:
            surroundings.stop()
            has_ended = end_threads(answers, older)
        result = _unless_disturbed(result, surroundings)
    if not has_ended:
        result = replace(result, text=f"{result.text}\n{_STILL_RUNNING}")
    if remember and not result._was_disturbed:
        _remember_if_red(answers, result)
    if result.passed is False:
        return replace(result, printed=output.text())
    if result.passed and output.was_used:
        return replace(result, text=f"{result.text}\n{PRINTS_HIDDEN}")
    return result


def _unless_disturbed(result: Result, surroundings: Surroundings) -> Result:
    """The result, or a grey one if something other than the answer may have decided it."""
    if result.passed is None:
        return result
    found = surroundings.disturbance(is_green=result.passed, has_server_failed=result._has_server_failed)
    if not found:
        return result
    return Result(None, f"Your answer was not judged, because {found.what}. {found.remedy}", _has_server_failed=True)


def _remember_if_red(answers: list[object], result: Result) -> None:
    """Record whether the last check of these answers was red."""
    for answer in answers:
        if result.passed is False:
            _red[id(answer)] = answer
        else:
            _red.pop(id(answer), None)


def was_red(answer: object) -> bool:
    """Whether this answer failed its last check."""
    return id(answer) in _red


def _result_of(examine: Callable[[], str], answers: list[object]) -> Result:
    """Run ``examine`` with a time limit on each call of an answer, and turn its text or exception into a result."""
    try:
        with stopping_endless(answers):
            sentence: object = examine()
    except NotImplementedError:
        return Result(None, UNANSWERED)
    except (Exception, Endless) as error:
        cause = _readers_exception(error)
        if isinstance(cause, BdbQuit):
            return Result(None, "You have left the debugger, so your answer was not checked.")
        result = replace(_red_result(error, answers), _has_server_failed=isinstance(cause or error, _OF_SERVERS))
        if cause and current_shell() and not is_graded():
            offer_post_mortem(cause)
            return replace(result, text=f"{result.text}\n{_POST_MORTEM}")
        return result
    if isinstance(sentence, str) and sentence.strip():
        return Result(True, sentence)
    what = f"Your answer was not judged, because the check has returned {sentence!r:.60}."
    remedy = "Tell its author that a check returns a sentence for green, and raises Wrong for red."
    return Result(None, f"{what} {remedy}", _has_server_failed=True)


def _red_result(error: BaseException, answers: list[object]) -> Result:
    if isinstance(error, Wrong):
        folded = error.folded if isinstance(error, WrongWithSteps) else ""
        return Result(False, str(error), error.picture, folded=folded, _trace=error.trace)
    if isinstance(error, Stuck | Endless):
        return Result(False, f"Your answer never ends: {error}")
    if is_full(error):
        return Result(False, f"Your answer could not be judged. {advice_for_full(error)}")
    if isinstance(error, PghcError):  # of the cluster: a run counts those of the answer
        return Result(False, f"Your answer could not be judged. {error}")
    if isinstance(error, OF_SERVERS) and not _readers_exception(error):
        what = f"A call of the check itself has failed with {raised(error)}"
        return Result(False, f"Your answer could not be judged. {what}\nRun the check again.")
    text = f"Your answer raised the exception {raised(error)}"
    codes = {answer.__code__ for answer in answers if isinstance(answer, FunctionType)}
    if calls := [frame for frame, _ in traceback.walk_tb(error.__traceback__) if frame.f_code in codes]:
        text += f"\nAt that moment, its arguments were {describe_call(calls[0])}."
    return Result(False, text)


def _readers_exception(error: BaseException | None) -> BaseException | None:
    """The error or the first of its causes that has passed through the reader's code."""
    while error is not None and (isinstance(error, Wrong) or not users_frames(error)):
        error = error.__cause__
    return error


def expect(found: object, expected: object, given: str, because: str) -> None:
    """Raise `Wrong` unless ``found`` is what is ``expected`` for what was ``given``."""
    if found != expected:
        raise Wrong(f"For {given} your answer is {found!r}, it should be {expected!r}: {because}.")
