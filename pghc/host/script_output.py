"""How a module that a shell script runs with ``python -m`` reports progress and errors."""

import sys
from collections.abc import Callable

from pghc.errors import ClusterError


def say(text: str) -> None:
    """Write a line for the user. Standard output is left for the result."""
    sys.stderr.write(f"{text}\n")


def exit_code(main: Callable[[], int]) -> int:
    """Run ``main``. Returns its result, 2 after an error, which is printed with its remedy, or 130 after Ctrl-C."""
    try:
        return main()
    except ClusterError as error:
        say(f"{error.what}\n{error.remedy}")
        return 2
    except KeyboardInterrupt:
        return 130
