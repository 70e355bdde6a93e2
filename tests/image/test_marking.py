"""`make mark` runs each submission in a container of its own."""

import os
import subprocess

import pytest

from tests.helpers import ROOT
from tests.helpers.containers import docker
from tests.helpers.submissions import exported_points, hand_in

pytestmark = pytest.mark.kind

LESSON = "19-overlap"
RIGHT = "def readers(servers, writers): return servers - writers + 1"


def make(target, course, assignment, environment, succeeds=True):
    """What the teacher's command prints."""
    command = ["make", target, f"COURSE={course}", f"ASSIGNMENT={assignment}", "LESSONS=examples/lesson"]
    done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, timeout=3000, check=False)
    assert (done.returncode == 0) == succeeds, done.stdout + done.stderr
    return done.stdout + done.stderr


def test_a_submission_sees_no_course_and_no_network_and_a_damaged_one_is_marked_after_its_repair(image, tmp_path):
    course = tmp_path / "course"
    teacher = course, LESSON, os.environ | {"PGHC_IMAGE": image, "XDG_STATE_HOME": str(tmp_path)}
    make("course", *teacher)
    make("release", *teacher)
    is_confined = f"not os.path.exists('{course}') and len(open('/proc/net/route').readlines()) < 2"
    hand_in(course, LESSON, "ann", readers=f"import os\nif {is_confined}:\n    {RIGHT}")
    (course / f"downloaded/{LESSON}/archive/bo_{LESSON}.ipynb").write_text('{"cells": [')
    assert "bo is not marked" in make("mark", *teacher, succeeds=False)
    assert exported_points(course, LESSON) == {"ann": 1}

    marked = course / f"autograded/ann/{LESSON}/{LESSON}.ipynb"
    marked_at = marked.stat().st_mtime
    hand_in(course, LESSON, "bo", readers=RIGHT)
    assert "2 of 2 collected submissions is marked" in make("mark", *teacher)
    assert exported_points(course, LESSON) == {"ann": 1, "bo": 1}
    assert marked.stat().st_mtime == marked_at
    assert "pghc-marking" not in docker("ps", "--all")
