from collections.abc import Callable
from functools import cache
from pathlib import Path

import pytest

from tests.helpers.release import unpack


@pytest.fixture(scope="session")
def files_of(tmp_path_factory: pytest.TempPathFactory) -> Callable[[str], Path]:
    """Gives the directory with the files of a commit."""
    return cache(lambda commit: unpack(commit, tmp_path_factory.mktemp(commit)))
