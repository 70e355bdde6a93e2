"""Names that only released programs and lessons use.

`table` lists every name that has moved, and `finder` makes it importable from its old place, with a warning. The other
modules hold what has no successor. Of PGHC's own modules only ``pghc/__init__.py`` imports this package.
"""
