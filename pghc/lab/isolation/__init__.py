"""Decides which isolation level a history of transactions keeps. Read ``checker`` first.

===================================  ===========================================================================
strictly serializable                serializable, and a transaction that ended before another began comes first
serializable in each client's order  serializable, and the transactions of each process keep their order
serializable                         there is one order of the committed transactions in which each, run alone,
                                     finds what it has read
snapshot isolation                   each transaction reads from one state between two commits, and no other
                                     changes a key that it writes between that state and its own commit
read committed                       there is one order of commits in which each value that a transaction has
                                     read from another was committed before it
===================================  ===========================================================================

Each level includes those below it. All but the first allow a read to be arbitrarily old. The dependencies and the short
names of the anomalies are Adya's (*Weak Consistency*, 1999). Reading them from the values that clients saw is the
method of Elle (Kingsbury, Alvaro, 2020).

At every level, a final read follows all transactions that had ended before it, and finds the latest values. Moreover, a
history with a lost write keeps at most read committed, and one whose copies differ for good keeps no level.

A level is kept only if the checker has found an order that explains every read. It is broken only by facts that hold in
every order, or by a search that has tried them all. Otherwise it is unknown. A transaction whose outcome is unknown may
have committed at any time since it began, or never.
"""
