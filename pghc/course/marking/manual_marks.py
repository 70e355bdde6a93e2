"""Makes Formgrader save a mark as it was typed, or say that it has not.

nbgrader's server stores any value, and its page hides a failed request and turns a wrong number into the nearest valid
one. Here the server alone judges a number, and ``manual_marks.js`` shows its answer.
`make formgrader` adds these routes. A hub loads this module as a server extension, in place of nbgrader's.
"""

import math
import re
from contextlib import suppress
from http import HTTPStatus
from pathlib import Path
from typing import Any

from jupyter_server.serverapp import ServerApp
from jupyter_server.utils import url_path_join
from nbgrader.api import Comment, Grade, SubmittedNotebook
from nbgrader.coursedir import CourseDirectory
from nbgrader.server_extensions.formgrader import load_jupyter_server_extension
from nbgrader.server_extensions.formgrader.apihandlers import CommentHandler, GradeHandler
from nbgrader.server_extensions.formgrader.base import BaseApiHandler
from nbgrader.server_extensions.formgrader.handlers import SubmissionHandler
from tornado import web

_SCRIPT = Path(__file__).with_suffix(".js")
#: Without "0,5" or "1,000", whose meaning depends on the country, and without "05", which may have lost its point
_PLAIN_NUMBER = re.compile(r"(0|[1-9][0-9]*)(\.[0-9]+)?|\.[0-9]+")
_RELOAD = "Copy what you have typed, and reload this page."


class _Refused(web.HTTPError):
    def __init__(self, explanation: str) -> None:
        super().__init__(HTTPStatus.BAD_REQUEST)
        self.explanation = explanation


def _points(given: object, name: str, most: float = math.inf) -> float | None:
    """The number that a text or a JSON number stands for, or None for an empty field. Raises `_Refused`."""
    text = "" if given is None else str(given).strip()
    if not text:
        return None
    if not _PLAIN_NUMBER.fullmatch(text) or math.isinf(float(text)):
        raise _Refused(f'"{text}" is not valid as {name}. Type a plain number of 0 or more, such as 1 or 0.5.')
    if float(text) > most:
        raise _Refused(f"{text} is above the maximum of {most:g}. Lower it, and give the rest as extra credit.")
    return float(text)


def _version_of(notebook: SubmittedNotebook, course: CourseDirectory) -> str:
    """A string that changes whenever the notebook is marked again. Empty while its file is missing."""
    folder = course.format_path(course.autograded_directory, notebook.student.id, notebook.assignment.name)
    try:
        return str(Path(folder, f"{notebook.name}.ipynb").stat().st_mtime_ns)
    except FileNotFoundError:
        return ""


def _values_for(stored: Grade | Comment, typed: dict[str, Any]) -> dict[str, Any]:
    """The typed fields of a mark or a comment, as the gradebook stores them."""
    if isinstance(stored, Comment):
        return {"manual_comment": typed.get("manual_comment")}
    return {
        "manual_score": _points(typed.get("manual_score"), "a mark", stored.max_score),
        "extra_credit": _points(typed.get("extra_credit"), "extra credit"),
    }


def _refuse_outdated_page(stored: Grade | Comment, body: dict[str, Any], course: CourseDirectory) -> None:
    """Refuse to replace a value that the page has neither shown nor sent. A script does not say what it has shown."""
    if (shown := body.get("shown")) is None:
        return
    if shown["version"] != _version_of(stored.notebook, course):
        raise _Refused(f"This submission has been marked again, so its answers may have changed. {_RELOAD}")
    new = _values_for(stored, body)
    known = [shown, new]
    for typed in shown["unconfirmed"]:
        with suppress(_Refused):  # then it was not stored
            known.append(_values_for(stored, typed))
    if any(getattr(stored, name) not in [values[name] for values in known] for name in new):
        raise _Refused(f"It has been changed elsewhere, such as in another tab. {_RELOAD}")


class _SavingHandler(BaseApiHandler):  # type: ignore[misc]  # nbgrader has no types
    def get_json_body(self) -> dict[str, Any]:
        self.gradebook.db.expire_all()  # the shared session keeps rows, which `make mark` may have changed since
        body = super().get_json_body()
        if not isinstance(body, dict):
            raise _Refused("The request is not a JSON object. Send one with the fields to save.")
        return body

    def write_error(self, status_code: int, **details: Any) -> None:
        if status_code == HTTPStatus.INTERNAL_SERVER_ERROR:
            self.gradebook.db.rollback()  # after a failed commit, the shared session would refuse all further requests
        _, error, _ = details.get("exc_info", (None, None, None))
        if isinstance(error, _Refused):
            self.finish({"refusal": error.explanation})
        else:
            super().write_error(status_code, **details)


class _GradeHandler(_SavingHandler, GradeHandler):  # type: ignore[misc]  # nbgrader has no types
    def get_json_body(self) -> dict[str, Any]:
        body = super().get_json_body()
        grade = self.gradebook.find_grade_by_id(*self.path_args)
        _refuse_outdated_page(grade, body, self.coursedir)
        return _values_for(grade, body)


class _CommentHandler(_SavingHandler, CommentHandler):  # type: ignore[misc]  # nbgrader has no types
    def get_json_body(self) -> dict[str, Any]:
        body = super().get_json_body()
        comment = self.gradebook.find_comment_by_id(*self.path_args)
        _refuse_outdated_page(comment, body, self.coursedir)
        return _values_for(comment, body)


class _PageHandler(SubmissionHandler):  # type: ignore[misc]  # nbgrader has no types
    def initialize(self, script: str) -> None:
        self._script = script

    def get(self, submission_id: str) -> None:
        self.gradebook.db.expire_all()  # so that the marks for which the page will ask are read again
        super().get(submission_id)
        if self.get_status() == HTTPStatus.OK:
            version = _version_of(self.gradebook.find_submission_notebook_by_id(submission_id), self.coursedir)
            self.write(f'<script>window.notebookVersion = "{version}";</script>')
            self.write(f"<script>{self._script}</script>")  # inline, so that the page never arrives without it


def add_marking_routes(server: ServerApp, more_script: str = "") -> None:
    """Call this before nbgrader adds its routes, because the first that matches gets the request."""
    formgrader = url_path_join(server.base_url, "formgrader")
    routes: list[Any] = [
        (rf"{formgrader}/api/grade/([^/]+)", _GradeHandler),
        (rf"{formgrader}/api/comment/([^/]+)", _CommentHandler),
        (rf"{formgrader}/submissions/([^/]+)/?", _PageHandler, {"script": _SCRIPT.read_text("utf-8") + more_script}),
    ]
    server.web_app.add_handlers(".*$", routes)


def _load_jupyter_server_extension(server: ServerApp) -> None:
    add_marking_routes(server)
    load_jupyter_server_extension(server)
