"""The project after its first stage. This server has no log, and uses no disk."""

ELECTION_TIMEOUT = (1, 2)  # the shortest and the longest, in seconds
HEARTBEAT_INTERVAL = 0.2  # seconds


class Server:
    """One server. The simulator, or a real process, calls one method at a time, and each returns at once."""

    def __init__(self, name, others, network, disk, clock):
        self.name = name
        self.others = others
        self.network = network
        self.clock = clock
        self.quorum = (len(others) + 1) // 2 + 1

        self.term = 0
        self.voted_for = None

        self.role = "follower"
        self.votes = set()  # as a candidate: the servers that have voted for us in this term
        self.reset_election_timeout()

    def on_alarm(self):
        """A leader's heartbeat is due, or another server's election timeout has passed."""
        if self.role == "leader":
            self.send_heartbeats()
        else:
            self.start_election()

    def on_message(self, sender, kind, term, **content):
        """Adopt a newer term, then pass the message to the method for its kind."""
        if term > self.term:
            self.enter_term(term)
        handlers = {
            "request_vote": self.on_request_vote,
            "vote": self.on_vote,
            "append": self.on_append,
            "append_reply": self.on_append_reply,
        }
        handlers[kind](sender, term, **content)

    def send(self, receiver, kind, **content):
        self.network(receiver, {"kind": kind, "term": self.term, **content})

    # Election (5.1, 5.2)

    def reset_election_timeout(self):
        self.alarm = self.clock.between(*ELECTION_TIMEOUT)

    def enter_term(self, term):
        """Become a follower in a newer term."""
        if self.role == "leader":
            self.reset_election_timeout()  # the alarm was set for a heartbeat
        self.role = "follower"
        self.term = term
        self.voted_for = None

    def start_election(self):
        self.role = "candidate"
        self.term += 1
        self.voted_for = self.name
        self.votes = {self.name}
        self.reset_election_timeout()
        for other in self.others:
            self.send(other, "request_vote")

    def on_request_vote(self, sender, term):
        free = self.voted_for in (None, sender)
        granted = term == self.term and free
        if granted:
            self.voted_for = sender
            self.reset_election_timeout()
        self.send(sender, "vote", granted=granted)

    def on_vote(self, sender, term, granted):
        if self.role != "candidate" or term != self.term or not granted:
            return
        self.votes.add(sender)
        if len(self.votes) >= self.quorum:
            self.become_leader()

    def become_leader(self):
        self.role = "leader"
        self.send_heartbeats()

    def follow_leader(self):
        """The leader of our term has spoken."""
        self.role = "follower"
        self.reset_election_timeout()

    def send_heartbeats(self):
        self.alarm = self.clock.now() + HEARTBEAT_INTERVAL
        for other in self.others:
            self.send_append(other)

    # Heartbeats (5.2)

    def send_append(self, follower):
        self.send(follower, "append")

    def on_append(self, sender, term):
        if term == self.term:
            self.follow_leader()
        self.send(sender, "append_reply")

    def on_append_reply(self, sender, term):
        """Only the reply's term matters, and `on_message` has dealt with it."""
