"""Load on a cluster: clients, the processes that they run in, and what came of a run."""

from importlib import import_module

import_module("pghc.compat.finder")._keep_old_names(__name__)  # noqa: SLF001 (released)
