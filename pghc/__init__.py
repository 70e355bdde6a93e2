"""PGHC: a laboratory for consensus, total-order broadcast and causality on real servers.

What a lesson needs can be imported from here: ``from pghc import Lab, predict, link``.
"""

from __future__ import annotations

import sys
from importlib import import_module
from typing import Any

from pghc.compat.finder import OldNames

sys.meta_path.insert(0, OldNames())  # released programs import some names from modules that they have left

#: Where each public name is. A module is imported when one of its names is used, so the command line neither waits for
#: nor has the notebooks' packages.
_NAMES = {
    "pghc.chain": ["ROOT", "Row", "extend", "link", "successor"],
    "pghc.errors": ["Conflict", "Indefinite", "Unavailable"],
    "pghc.lab": ["exercises"],
    "pghc.lab.board": ["Board", "watch_chain"],
    "pghc.lab.capstone": ["answered", "ordeal", "own_writer", "under_nemesis"],
    "pghc.lab.database": ["Database"],
    "pghc.lab.lab": ["Lab"],
    "pghc.lab.lessons": [
        *("SequencedWriter", "judge", "judge_pages", "predict", "show_source", "skip_what_waits", "time_steps")
    ],
    "pghc.lab.losses": ["OpenTransaction", "replicas_away"],
    "pghc.lab.plots": [
        *("calls", "causes", "happens_before", "inversions", "judgements", "rewrites", "spacetime", "times_given")
    ],
    "pghc.lab.seats": ["STAMP", "Seats", "Tally"],
    "pghc.lab.sessions": [
        *("Clients", "any_replica", "not_older", "own_primary", "replay_held", "up_to_the_log", "wait_for_news")
    ],
    "pghc.lab.sleeper": ["Sleeper", "hold_and_sleep"],
    "pghc.lab.timeline": ["Lag"],
    "pghc.mutex": ["Mutex", "Register"],
    "pghc.sequencer": ["Entry", "Sequencer"],
    "pghc.store": ["Reader", "Store"],
    "pghc.verify.clocks": ["judged", "lamport", "links", "pasts", "vectors"],
    "pghc.verify.hashchain": ["verify_chain"],
    "pghc.verify.promises": ["ANSWERS", "decide"],
    "pghc.workload.latency": ["take_numbers"],
    "pghc.writers": ["Base", "no_step", "open_writer", "sent", "writer_class"],
    "pghc.writers.batched": ["Causal"],
    "pghc.writers.numbered": ["Numbered"],
    "pghc.zookeeper": ["SESSION_SECONDS"],
}
_MODULE_OF = {name: module for module, names in _NAMES.items() for name in names}


def __getattr__(name: str) -> Any:
    if name not in _MODULE_OF:
        raise AttributeError(f"module 'pghc' has no attribute {name!r}")
    module = import_module(_MODULE_OF[name])
    return getattr(module, name) if hasattr(module, name) else import_module(f"{module.__name__}.{name}")


def __dir__() -> list[str]:
    return sorted(_MODULE_OF)
