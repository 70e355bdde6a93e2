"""The image of the Dockerfile, in a real container engine. cluster/test.sh runs these tests with those on kind."""

import os
import subprocess
from pathlib import Path

import pytest

from tests.browser.conftest import chromium  # noqa: F401 (a fixture)
from tests.conftest import no_container_engine
from tests.helpers import ROOT
from tests.helpers.containers import IMAGE


def pytest_collection_modifyitems(items):
    for item in items:
        if Path(__file__).parent in item.path.parents:
            item.add_marker(pytest.mark.timeout(3600))  # the first test builds the image


@pytest.fixture(scope="session")
def image():
    """Built from this checkout. Docker's cache makes that quick if nothing has changed."""
    if (missing := no_container_engine()) and "CI" not in os.environ:
        pytest.skip(missing)
    subprocess.run([ROOT / "cluster/hub/image.sh"], env=os.environ | {"PGHC_IMAGE": IMAGE}, check=True, timeout=3600)
    return IMAGE
