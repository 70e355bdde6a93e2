"""Decides which consistency model a history of one list, set or register satisfies. Read ``checker`` first.

========================  ======================================================================================
linearizable              there is one order of all operations in which each read returns what the writes before it
                          produce. It keeps real time: an operation that ended before another began comes first
                          (Herlihy, Wing, *Linearizability*, 1990)
sequentially consistent   there is one such order that keeps the order of each process, but not real time
                          (Lamport, *How to Make a Multiprocessor Computer That Correctly Executes Multiprocess
                          Programs*, 1979)
causal                    for each process there is an order of all writes and of its reads that keeps causes before
                          effects: the order of each process, a write before the reads that return it, and
                          everything that follows from these (Ahamad et al., *Causal Memory*, 1995; for objects
                          other than memory: Perrin, Mostéfaoui, Jard, *Causal Consistency: Beyond Memory*, 2016)
read your writes          a read returns the earlier writes of its process
monotonic reads           a read returns everything that its process has read before
monotonic writes          a read that returns a write also returns the earlier writes of the same process
writes follow reads       a read that returns a write also returns everything that its process had read before
========================  ======================================================================================

The last four are the session guarantees (Terry et al., *Session Guarantees for Weakly Consistent Replicated Data*,
1994). Here a session is a process, and in a list the last two also demand that the earlier values come first. They are
not judged for a register, whose reads do not show which other writes they reflect. Each of the first three includes the
next, and causal consistency includes all four guarantees.

In general, the models are NP-complete to decide (Gibbons, Korach, *Testing Shared Memories*, 1997). They are easy if
each value is written once, because each read then names its writes. Only a register may repeat a value, and only then
does the checker search. Eventual consistency is not decided, because no finite history can show it.

A final read follows all operations that had ended before it. If it lacks an acknowledged write, or differs from another
one, the history is at most causal.

A write without an answer may have happened at any time since, or never. A history that satisfies a model proves nothing
about the next one. A history that violates a model proves that the system does not guarantee it.

Here a write returns nothing. `pghc.app.histories.checker` checks the entry that each append to the lab's chain
returned. A history that it calls valid is sequentially consistent, unless a client read an entry before its append.
"""
