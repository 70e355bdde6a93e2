"""Your Raft server. The notebook beside this file has the task. You may add any methods, attributes and classes."""


class Server:
    """One server. The simulator, or a real process, calls one method at a time, and each must return at once.

    The checks read these attributes after each call:

    role            "follower", "candidate" or "leader", or a member of an enum with these names
    term            the paper's currentTerm, at first 0
    voted_for       votedFor: the name of a server, or None
    alarm           the time on the clock at which `on_alarm` is due
    log             from stage 2: a list of entries {"term": 1, "request": "tea"}, at first empty.
                    The entry with the paper's index 1 is log[0]. An entry without a request has None.
                    An entry may also be a dataclass with these fields
    commit          from stage 2: commitIndex, at first 0
    snapshot_index  from stage 6: lastIncludedIndex, at first 0. The entry with the next index is then log[0]
    """

    def __init__(self, name, others, network, disk, clock):
        """Called at the first start, and for a new object after each crash.

        name, others                the name of this server, and a list with the names of the others
        network(receiver, message)  sends a dictionary as JSON. Give it the keys "kind" and "term"
        disk.save(value)            keeps one JSON value through a crash
        disk.load()                 that value, or None on a new disk
        clock.now()                 the time in seconds. Each server has its own clock
        clock.between(1, 2)         a random time, from one to two seconds ahead
        """
        raise NotImplementedError

    def on_alarm(self):
        """The clock has reached `alarm`. Set `alarm` to a later time."""
        raise NotImplementedError

    def on_message(self, sender, /, kind, term, **content):
        """A message of a client, or of another server. The keys of its dictionary are the arguments."""
        raise NotImplementedError
