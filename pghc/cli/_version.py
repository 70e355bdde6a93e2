"""PGHC's version, also where the package is not installed."""

from __future__ import annotations

import tomllib
from importlib.metadata import PackageNotFoundError, version
from pathlib import Path


def own_version() -> str:
    try:
        return version("pghc")
    except PackageNotFoundError:  # `make demo` runs it from the checkout
        with open(Path(__file__).parents[2] / "pyproject.toml", "rb") as file:
            return str(tomllib.load(file)["project"]["version"])
