"""The simulation of lesson 16 and the project.

================  ==========================================================================================
``steps``         the random steps of a run, from its seed
``world``         whole servers in one thread, and what each step does to them
``judge``         the promises that these servers must keep
``invariants``    the paper's invariants, for ``strict=True``
``layout``        finds out where and how a server keeps its log
``playing``       plays a run, and shrinks one that fails
``trial``         plays many seeds, and explains the first failure
``recording``     a world that records each call of a failed run
``damage``        finds the first of these calls that does what Raft forbids
``story``         tells that run, step by step
``trace``         its calls, as a DataFrame and for reading
``describing``    one call in few words
================  ==========================================================================================
"""
