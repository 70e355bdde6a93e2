"""Each file here imports tests from tests/notebooks, which then get a lesson that has run on Kubernetes."""

import pytest

from tests.notebooks.conftest import exercise, kernel, lesson


@pytest.fixture(scope="module")
def lessons_cluster(running_kind):
    return running_kind
