"""Readers have copies of lessons whose exercises have been replaced. Their checks and model solutions still work."""

import runpy

from pghc import Lab, checks
from tests.helpers.lessons_run import NOTEBOOKS


def model(exercise, name):
    return runpy.run_path(NOTEBOOKS / f"solutions/{exercise}.py")[name]


def test_the_common_prefix_of_lesson_05_is_still_checked():
    assert checks.last_common(model("05-common", "last_common")).passed
    assert "entry 4 is not in all regions" in checks.last_common(lambda chains: len(chains["us-east"])).text


def test_an_own_anomaly_of_lesson_06_is_still_checked(running_cluster):
    lab, mine = Lab(running_cluster), model("06-anomaly", "mine")
    assert checks.anomaly(lab, **dict.fromkeys(mine, ...)).passed is None
    assert "no doctor is on call" in checks.anomaly(lab, **mine).text
    assert "nothing went wrong" in checks.anomaly(lab, **mine | {"bob": "select"}).text


def test_the_latency_of_lesson_13_is_still_checked():
    assert checks.least_latency(model("13-latency", "least_ms")).passed
    assert "it should be 80 ms" in checks.least_latency(lambda region, leader, regions, delay: 190).text


def test_the_truncation_of_lesson_14_is_still_checked():
    assert checks.truncation(model("14-truncate", "safe_to_truncate")).passed
    by_primaries = checks.truncation(lambda reports, epochs: min(report[2] for report in reports))
    assert "if us loses its primary" in by_primaries.text
