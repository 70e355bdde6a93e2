"""Verification: the hash chain, histories, the checker and its verdicts. Only `audit` asks servers.

``checker`` finds what is wrong with a single answer, such as a stale read. ``judgement`` finds what only the whole
history shows, such as a lost entry.
"""

from importlib import import_module

import_module("pghc.compat.finder")._keep_old_names(__name__)  # noqa: SLF001 (released)
