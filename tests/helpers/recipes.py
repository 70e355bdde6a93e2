"""The code of docs/core/services.md and operations.md."""

import re

from tests.helpers import ROOT

PAGE = (ROOT / "docs/core/services.md").read_text()


def under(heading):
    """The blocks of code from that heading to the end of the page."""
    return re.findall(r"(?ms)^```\w+\n(.*?)^```", PAGE.partition(f"# {heading}\n")[2])


def of_operations():
    """The procedures on the operator's page, for the lab's name of the package."""
    page = (ROOT / "docs/core/operations.md").read_text().replace("pghc_core", "pghc.core")
    procedures = page.partition("## All regions wait")[2]
    return re.findall(r"(?ms)^```python\n(.*?)^```", procedures)
