"""Each fault for which pghc/course/marking/ replaces a part of nbgrader, shown in an nbgrader without our code.

If a test fails after an upgrade, nbgrader may have cured that fault. Then try to delete what its docstring names.
"""

import csv
import shutil
import sqlite3
import subprocess
from contextlib import closing
from urllib.parse import quote

import httpx
import nbformat
import pytest
from nbformat.v4 import new_markdown_cell, new_notebook
from playwright.sync_api import expect

from pghc.course.copies.lesson_files import nbgrader_metadata
from tests.helpers import ROOT
from tests.helpers.plain_jupyter import plain_server
from tests.helpers.teacher import PYTHON
from tests.helpers.waiting import until

pytestmark = pytest.mark.timeout(900)

STUDENT, SCRIPT = "<i>ann", "<script>window.hasRun = true</script>"
MARK = "input[id=question]"
PATIENCE = 60_000
SETTINGS = """
c.CourseDirectory.course_id = "plain"
c.Exchange.root = "exchange"
c.HTMLExporter.sanitize_html = True
c.Execute.enabled = False
"""


def nbgrader(course, *arguments):
    command = [PYTHON, "-m", "nbgrader", *arguments]
    variables = {"PATH": str(PYTHON.parent), "HOME": str(course.parent)}
    return subprocess.run(command, cwd=course, env=variables, timeout=600, check=False).returncode


def write_answer(folder, text):
    folder.mkdir(parents=True)
    marks = {"nbgrader": nbgrader_metadata("question", is_answer=True, points=1)}
    nbformat.write(new_notebook(cells=[new_markdown_cell(text, metadata=marks)]), folder / "work.ipynb")


@pytest.fixture(scope="module")
def course(tmp_path_factory):
    subprocess.run([ROOT / "scripts/install/venv.sh", "course"], cwd=ROOT, check=True)
    course = tmp_path_factory.mktemp("plain") / "course"
    write_answer(course / "source/work", "The solution.")
    (course / "nbgrader_config.py").write_text(SETTINGS)
    assert nbgrader(course, "generate_assignment", "work") == 0
    submitted = shutil.copytree(course / "release/work", course / "submitted" / STUDENT / "work")
    notebook = nbformat.read(submitted / "work.ipynb", 4)
    notebook.cells[0].source = SCRIPT
    nbformat.write(notebook, submitted / "work.ipynb")
    (submitted / "page.html").write_text(SCRIPT)
    assert nbgrader(course, "autograde", "work") == 0
    return course


@pytest.fixture(scope="module")
def client(course):
    with (
        plain_server([PYTHON, "-m", "jupyter_server"], course, course.parent) as (url, token),
        httpx.Client(base_url=url, headers={"Authorization": f"token {token}"}, trust_env=False, timeout=300) as client,
    ):
        yield client


@pytest.fixture(scope="module")
def submission(client):
    [listed] = client.get("/formgrader/api/submitted_notebooks/work/work").json()
    return listed["id"]


@pytest.fixture
def grade(client, submission):
    """The path of the only mark, which is 0.25."""
    [listed] = client.get("/formgrader/api/grades", params={"submission_id": submission}).json()
    path = f"/formgrader/api/grade/{listed['id']}"
    client.put(path, json={"manual_score": 0.25}).raise_for_status()
    return path


@pytest.fixture
def page(chromium, client, submission, grade):
    origin = str(client.base_url)
    with closing(chromium.new_context(extra_http_headers={"Authorization": client.headers["Authorization"]})) as tabs:
        tabs.route(lambda url: not url.startswith(origin), lambda route: route.abort())
        page = tabs.new_page()
        page.goto(f"{origin}formgrader/submissions/{submission}/", timeout=PATIENCE)
        expect(page.locator(MARK)).to_have_value("0.25", timeout=PATIENCE)
        yield page


def enter(page, field, text):
    page.locator(field).fill(text)
    page.keyboard.press("Tab")


def test_the_server_stores_a_mark_above_the_maximum(client, grade):
    """manual_marks._points"""
    assert client.put(grade, json={"manual_score": 5}).json()["manual_score"] == 5


def test_the_page_turns_a_wrong_number_into_the_nearest_valid_one(client, grade, page):
    """manual_marks.js"""
    enter(page, MARK, "5")
    until("the maximum is stored", lambda: client.get(grade).json()["manual_score"] == 1)


def test_the_page_says_nothing_about_a_failed_save(page):
    """manual_marks.js"""
    before, alerts = page.inner_text("body"), []
    page.on("dialog", lambda alert: (alerts.append(alert), alert.dismiss()))
    page.route("**/api/grade/*", lambda route: route.abort())
    with page.expect_event("requestfailed"):
        enter(page, MARK, "0.5")
    page.wait_for_timeout(1000)
    expect(page.locator(MARK)).to_have_value("0.5")
    assert (page.inner_text("body"), alerts) == (before, [])


def test_an_old_tab_overwrites_a_newer_mark(client, grade, page):
    """manual_marks._refuse_outdated_page"""
    client.put(grade, json={"manual_score": 1}).raise_for_status()
    enter(page, "input[id=question_extra_credit]", "2")
    until("the old mark is back", lambda: client.get(grade).json()["manual_score"] == 0.25)


def test_a_script_in_a_text_cell_runs_in_spite_of_sanitize_html(page):
    """harmless_pages.AsText"""
    assert page.evaluate("window.hasRun")


def test_the_name_of_a_student_is_taken_for_html(page):
    """harmless_pages._NAMES"""
    expect(page.locator("a.name-shown i")).to_have_text("ann")


def test_formulas_and_keys_need_mathjax_from_the_web(page):
    """harmless_pages._HEAD, and formulas"""
    assert page.locator("script[src^='https://'][src*='mathjax' i]").count() == 1
    assert page.evaluate("formgrader.keyboard_manager") is None


def test_a_submitted_file_is_served_as_a_page(client, submission):
    """formgrader._InertFilesHandler"""
    headers = client.get(f"/formgrader/submissions/{submission}/page.html").raise_for_status().headers
    assert headers["Content-Type"].startswith("text/html")
    assert "sandbox" not in headers.get("Content-Security-Policy", "")


def test_a_list_repeats_its_address_without_escaping_it(client):
    """``autoescape`` in formgrader._new_server"""
    assert '";alert(1);"' in client.get("/formgrader/gradebook/" + quote('";alert(1);"')).text


def test_formgrader_forgets_its_options(course):
    """formgrader._CourseFormgrader"""
    code = """
from nbgrader.server_extensions.formgrader.formgrader import FormgradeExtension
formgrader = FormgradeExtension()
formgrader.initialize(["--CourseDirectory.course_id=option"])
print(formgrader.config.CourseDirectory.course_id, formgrader.load_config().CourseDirectory.get("course_id"))
"""
    given, loaded = subprocess.check_output([PYTHON, "-c", code], cwd=course, text=True, timeout=600).split()
    assert given == "option" != loaded


def test_brackets_in_the_path_of_a_course_hide_its_assignments(tmp_path):
    """The link of nbgrader_program.own_settings"""
    for name, is_found in [("spring 2030", True), ("spring [2030]", False)]:
        write_answer(tmp_path / name / "source/work", "The solution.")
        nbgrader(tmp_path / name, "generate_assignment", "work")
        assert (tmp_path / name / "release/work/work.ipynb").exists() == is_found


@pytest.fixture
def copy(course, tmp_path):
    return shutil.copytree(course, tmp_path / "course")


def test_a_configuration_with_an_error_is_ignored(copy):
    """TRAITLETS_APPLICATION_RAISE_CONFIG_FILE_ERROR in nbgrader_program"""
    (copy / "nbgrader_config.py").write_text("1 / 0")
    assert nbgrader(copy, "export") == 0


def test_a_cell_with_damaged_metadata_stops_the_marking_of_later_students(copy):
    """cell_metadata.RestoreMetadata"""
    for student in ("bo", "cy"):
        shutil.copytree(copy / "release/work", copy / "submitted" / student / "work")
    notebook = nbformat.read(damaged := copy / "submitted/bo/work/work.ipynb", 4)
    del notebook.cells[0].metadata.nbgrader["schema_version"]
    nbformat.write(notebook, damaged)
    nbgrader(copy, "autograde", "work")
    assert not (copy / "autograded/cy").exists()
    assert nbgrader(copy, "autograde", "work", "--student=cy") == 0


def test_marking_again_asks_for_the_mark_of_an_unchanged_answer(copy):
    """nbgrader_steps.SaveMarks"""
    with closing(sqlite3.connect(copy / "gradebook.db", autocommit=True)) as gradebook:
        gradebook.execute("update grade set manual_score = 1, needs_manual_grade = 0")
        assert nbgrader(copy, "autograde", "work", "--force") == 0
        assert gradebook.execute("select manual_score, needs_manual_grade from grade").fetchall() == [(1, 1)]


def test_an_answer_that_nobody_has_marked_is_exported_with_no_points(copy):
    """nbgrader_steps.ExportMarked"""
    with closing(sqlite3.connect(copy / "gradebook.db", autocommit=True)) as gradebook:
        gradebook.execute("update grade set manual_score = null, needs_manual_grade = 1")
    assert nbgrader(copy, "export") == 0
    [row] = csv.DictReader((copy / "grades.csv").read_text().splitlines())
    assert float(row["score"]) == 0


def test_the_validate_button_runs_in_the_servers_only_thread():
    """One of the two reasons for validate_button. The other is that it must follow our rules of marking"""
    code = """
import inspect
from nbgrader.server_extensions.validate_assignment.handlers import ValidateAssignmentHandler as Handler
print(inspect.iscoroutinefunction(inspect.unwrap(Handler.post)))
"""
    assert subprocess.check_output([PYTHON, "-c", code], text=True, timeout=600) == "False\n"
