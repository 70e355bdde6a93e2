"""The search of lesson 15, the simulation of lesson 16 and the project, and their processes. None has a server.

This log is for teaching, and nothing else in the package uses it.

=============  =====================================================================================
``rules``      Raft's rules, and the reader's functions in the same form
``search``     all short runs of three servers, and the shortest one that loses a committed entry
``compare``    where a reader's rule differs from Raft's, on longer logs than the search has
``steps``      the random steps of a simulated run, from its seed
``world``      whole servers in one thread, and what each step does to them
``judge``      the promises that these servers must keep
``simulation`` plays a run, and shrinks one that fails
``trial``      plays many seeds, and explains the first failure
``invariants`` the paper's invariants, for ``strict=True``
``layout``     reads a reader's log, whatever its form
``recording``  a world that records each call of a failed run
``attributes`` copies a server's state for it
``damage``     finds the first of these calls that does what Raft forbids
``story``      tells that run, step by step
``trace``      its calls, as a DataFrame and for reading
``describing`` one call in few words
``devices``    the disks and the clock of lesson 16's server
``moments``    what a figure shows of the servers
``figure``     draws their logs, moment by moment
``servers``    the lesson's server in three processes, with faults and clients
``network``    carries their messages, with the delays and the cuts of the lab's links
``process``    one of these processes, from outside
``child``      the same from inside
``client``     asks them for a number
``writers``    single appends to the chain, with a history for the checker
=============  =====================================================================================
"""
