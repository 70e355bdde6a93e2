"""PGHC: a laboratory for consensus, total-order broadcast and causality on real servers.

What a lesson needs can be imported from here: ``from pghc import Lab, predict, link``. A module is imported when one of
its names is first used, so the command line neither waits for the notebooks' packages nor needs them.

To export a name, add it twice: to `_NAMES`, which Python reads, and to the imports below, which editors and mypy read.
"""

from __future__ import annotations

import sys
from importlib import import_module
from typing import TYPE_CHECKING

from pghc.compat.finder import OldNames

sys.meta_path.insert(0, OldNames())  # released programs import some names from modules that they have left

_NAMES = {
    "pghc.chain": ["ROOT", "Row", "extend", "link", "successor"],
    "pghc.compat.lessons": ["exercises"],
    "pghc.compat.lessons.board": ["Board", "watch_chain"],
    "pghc.compat.lessons.capstone": ["answered", "ordeal", "own_writer", "under_nemesis"],
    "pghc.compat.lessons.journals": ["judged", "lamport", "links", "pasts", "vectors"],
    "pghc.compat.lessons.judging": ["SequencedWriter", "judge", "judge_pages", "time_steps"],
    "pghc.compat.lessons.plots": ["judgements", "rewrites"],
    "pghc.compat.lessons.repair": ["skip_what_waits"],
    "pghc.compat.lessons.seats": ["STAMP", "Seats", "Tally"],
    "pghc.compat.lessons.sessions": [
        "Clients",
        "any_replica",
        "not_older",
        "own_primary",
        "replay_held",
        "up_to_the_log",
        "wait_for_news",
    ],
    "pghc.compat.lessons.sleeper": ["Sleeper", "hold_and_sleep"],
    "pghc.compat.lessons.transaction": ["OpenTransaction"],
    "pghc.compat.plumbing": ["sent"],
    "pghc.errors": ["Conflict", "Indefinite", "Unavailable"],
    "pghc.lab": ["checks"],
    "pghc.lab.answers": ["or_model", "take_home"],
    "pghc.lab.database": ["Database"],
    "pghc.lab.lab": ["Lab"],
    "pghc.lab.losses": ["replicas_away"],
    "pghc.lab.plots": [
        "calls",
        "causes",
        "fork_tree",
        "happens_before",
        "inversions",
        "spacetime",
        "times_given",
    ],
    "pghc.lab.predictions": ["predict", "show_source"],
    "pghc.lab.timeline": ["Lag"],
    "pghc.plumbing.entries": ["Entry"],
    "pghc.plumbing.mutex": ["Mutex", "Register"],
    "pghc.plumbing.reader": ["Reader"],
    "pghc.plumbing.sequencer": ["Sequencer"],
    "pghc.plumbing.store": ["Store"],
    "pghc.plumbing.zookeeper": ["SESSION_SECONDS"],
    "pghc.verify.hashchain": ["verify_chain"],
    "pghc.verify.promises": ["ANSWERS", "decide"],
    "pghc.workload.latency": ["take_numbers"],
    "pghc.writers": ["Base", "may_have_happened", "no_step", "open_writer", "writer_class"],
    "pghc.writers.causal": ["Causal"],
    "pghc.writers.numbered": ["Numbered"],
}
_MODULE_OF = {name: module for module, names in _NAMES.items() for name in names}

if TYPE_CHECKING:
    from pghc.chain import ROOT as ROOT
    from pghc.chain import Row as Row
    from pghc.chain import extend as extend
    from pghc.chain import link as link
    from pghc.chain import successor as successor
    from pghc.compat.lessons import exercises as exercises
    from pghc.compat.lessons.board import Board as Board
    from pghc.compat.lessons.board import watch_chain as watch_chain
    from pghc.compat.lessons.capstone import answered as answered
    from pghc.compat.lessons.capstone import ordeal as ordeal
    from pghc.compat.lessons.capstone import own_writer as own_writer
    from pghc.compat.lessons.capstone import under_nemesis as under_nemesis
    from pghc.compat.lessons.journals import judged as judged
    from pghc.compat.lessons.journals import lamport as lamport
    from pghc.compat.lessons.journals import links as links
    from pghc.compat.lessons.journals import pasts as pasts
    from pghc.compat.lessons.journals import vectors as vectors
    from pghc.compat.lessons.judging import SequencedWriter as SequencedWriter
    from pghc.compat.lessons.judging import judge as judge
    from pghc.compat.lessons.judging import judge_pages as judge_pages
    from pghc.compat.lessons.judging import time_steps as time_steps
    from pghc.compat.lessons.plots import judgements as judgements
    from pghc.compat.lessons.plots import rewrites as rewrites
    from pghc.compat.lessons.repair import skip_what_waits as skip_what_waits
    from pghc.compat.lessons.seats import STAMP as STAMP
    from pghc.compat.lessons.seats import Seats as Seats
    from pghc.compat.lessons.seats import Tally as Tally
    from pghc.compat.lessons.sessions import Clients as Clients
    from pghc.compat.lessons.sessions import any_replica as any_replica
    from pghc.compat.lessons.sessions import not_older as not_older
    from pghc.compat.lessons.sessions import own_primary as own_primary
    from pghc.compat.lessons.sessions import replay_held as replay_held
    from pghc.compat.lessons.sessions import up_to_the_log as up_to_the_log
    from pghc.compat.lessons.sessions import wait_for_news as wait_for_news
    from pghc.compat.lessons.sleeper import Sleeper as Sleeper
    from pghc.compat.lessons.sleeper import hold_and_sleep as hold_and_sleep
    from pghc.compat.lessons.transaction import OpenTransaction as OpenTransaction
    from pghc.compat.plumbing import sent as sent
    from pghc.errors import Conflict as Conflict
    from pghc.errors import Indefinite as Indefinite
    from pghc.errors import Unavailable as Unavailable
    from pghc.lab import checks as checks
    from pghc.lab.answers import or_model as or_model
    from pghc.lab.answers import take_home as take_home
    from pghc.lab.database import Database as Database
    from pghc.lab.lab import Lab as Lab
    from pghc.lab.losses import replicas_away as replicas_away
    from pghc.lab.plots import calls as calls
    from pghc.lab.plots import causes as causes
    from pghc.lab.plots import fork_tree as fork_tree
    from pghc.lab.plots import happens_before as happens_before
    from pghc.lab.plots import inversions as inversions
    from pghc.lab.plots import spacetime as spacetime
    from pghc.lab.plots import times_given as times_given
    from pghc.lab.predictions import predict as predict
    from pghc.lab.predictions import show_source as show_source
    from pghc.lab.timeline import Lag as Lag
    from pghc.plumbing.entries import Entry as Entry
    from pghc.plumbing.mutex import Mutex as Mutex
    from pghc.plumbing.mutex import Register as Register
    from pghc.plumbing.reader import Reader as Reader
    from pghc.plumbing.sequencer import Sequencer as Sequencer
    from pghc.plumbing.store import Store as Store
    from pghc.plumbing.zookeeper import SESSION_SECONDS as SESSION_SECONDS
    from pghc.verify.hashchain import verify_chain as verify_chain
    from pghc.verify.promises import ANSWERS as ANSWERS
    from pghc.verify.promises import decide as decide
    from pghc.workload.latency import take_numbers as take_numbers
    from pghc.writers import Base as Base
    from pghc.writers import may_have_happened as may_have_happened
    from pghc.writers import no_step as no_step
    from pghc.writers import open_writer as open_writer
    from pghc.writers import writer_class as writer_class
    from pghc.writers.causal import Causal as Causal
    from pghc.writers.numbered import Numbered as Numbered
else:  # hidden from mypy, which would otherwise accept every misspelt name
    __all__ = sorted(_MODULE_OF)

    def __getattr__(name: str) -> object:
        if name not in _MODULE_OF:
            raise AttributeError(f"module 'pghc' has no attribute {name!r}")
        module = import_module(_MODULE_OF[name])
        return getattr(module, name) if hasattr(module, name) else import_module(f"{module.__name__}.{name}")

    def __dir__() -> list[str]:
        return __all__
