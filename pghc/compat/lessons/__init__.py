"""Helpers and checks that only the released lessons use.

A reader's copies of those lessons import them from ``pghc``, which gives no warning, or from their old modules.
"""
