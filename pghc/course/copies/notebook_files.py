"""Reads a saved notebook within limits on its size and its depth, and replaces a file as a whole."""

import json
from pathlib import Path
from typing import Any

from pghc.errors import BadInput
from pghc.host.input_files import is_deeper

MOST_BYTES = 100_000_000
#: nbformat and nbgrader copy a notebook by recursion, which fails at a few hundred levels.
MOST_LEVELS = 100
#: A longer integer does not fit into a float.
MOST_DIGITS = 300
_CLEAR_OUTPUTS = "Clear its outputs in JupyterLab, and save it again."
_CLEAR_NESTED = "In JupyterLab, clear its outputs and any metadata that you have added, and save it again."


class BeyondLimit(BadInput):
    """A file is too large, or a notebook is too deep."""


def check_size(file: Path) -> None:
    """Raise `BeyondLimit` if the file is too large to be read."""
    if is_too_large(file):
        raise BeyondLimit(f"{file} is larger than {MOST_BYTES // 1_000_000} MB", _CLEAR_OUTPUTS)


def is_too_large(file: Path) -> bool:
    return file.stat().st_size > MOST_BYTES


def read_json(file: Path) -> dict[str, Any]:
    """The notebook's JSON. Raises `BeyondLimit`, or `BadInput` for a file that cannot be read as JSON."""
    try:
        check_size(file)
        with file.open("rb") as opened:  # a device has no size, and perhaps no end
            content = opened.read(file.stat().st_size)
        notebook = json.loads(content, parse_int=_integer)
        is_too_deep = is_deeper(notebook, MOST_LEVELS)
    except RecursionError:
        is_too_deep = True
    except OverflowError as error:
        raise BeyondLimit(f"{file} has a number of more than {MOST_DIGITS} digits", _CLEAR_OUTPUTS) from error
    except MemoryError as error:
        raise out_of_memory(file) from error
    except (OSError, ValueError) as error:
        raise damaged(file) from error
    if is_too_deep:
        raise BeyondLimit(f"{file} is nested more than {MOST_LEVELS} levels deep", _CLEAR_NESTED)
    if not isinstance(notebook, dict):
        raise damaged(file)
    return notebook


def damaged(file: Path) -> BadInput:
    """The error for a file that does not have the form of a notebook."""
    return BadInput(
        f"{file} is not a notebook, or it is empty or damaged",
        "If it is still open in JupyterLab, save it again. Otherwise look for an earlier copy in the folder "
        ".ipynb_checkpoints, beside the place where it was written.",
    )


def out_of_memory(file: Path) -> BeyondLimit:
    return BeyondLimit(f"{file} is too large for the free memory", _CLEAR_OUTPUTS)


def _integer(digits: str) -> int:
    if len(digits.lstrip("-")) > MOST_DIGITS:
        raise OverflowError
    return int(digits)
