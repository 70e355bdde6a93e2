"""The file that a reader takes home runs without the notebook."""

import math
import runpy

import pytest

from pghc import take_home


@pytest.mark.parametrize("value", [math.inf, -math.inf, 0.5, None, b"id", 'select "a"\nfrom b'])
def test_a_constant_keeps_its_value_in_the_file(tmp_path, value):
    file = str(tmp_path / "order.py")
    take_home(file, CONSTANT=value)
    assert runpy.run_path(file)["CONSTANT"] == value
