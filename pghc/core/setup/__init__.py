"""Checks and approves the set-up of the primaries, and changes their schema. No rule of the order is here.

Begin with ``check.py``. It reads each primary's catalog, and calls the judges, each of which yields the problems of one
subject. ``approve.py`` leaves the records of ``records.py``, and ``change.py`` runs a migration on all primaries.
"""
