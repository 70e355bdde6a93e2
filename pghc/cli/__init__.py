"""What people type."""

from __future__ import annotations

import gc
import sys
from typing import NoReturn


def main() -> NoReturn:
    """Run the command line. Its modules take a moment to load, and Ctrl-C is heard from the first."""
    from pghc.cli import encodings, interrupts

    interrupts.install()
    encodings.adapt()
    gc.set_threshold(50_000)  # imports create many objects and little garbage
    try:
        with interrupts.held():  # an exception amid an import may become another one
            from pghc.cli import commands
        commands.main()
    except KeyboardInterrupt:  # before a command starts its work, or after it
        sys.stderr.write(f"{interrupts.farewell()}\n")
        sys.exit(interrupts.code)
    finally:
        interrupts.finish()
        gc.freeze()  # else Python searches all objects for garbage before it ends
