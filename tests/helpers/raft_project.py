"""A solution of the project, written from its text and the paper. Sections and figures are the extended paper's."""

ELECTION_TIMEOUT = (1, 2)  # the shortest and the longest, in seconds
HEARTBEAT_INTERVAL = 0.2  # seconds


class Server:
    """One server. The simulator, or a real process, calls one method at a time, and each returns at once."""

    def __init__(self, name, others, network, disk, clock):
        self.name = name
        self.others = others
        self.network = network
        self.disk = disk
        self.clock = clock
        self.quorum = (len(others) + 1) // 2 + 1

        self.term = 0
        self.voted_for = None
        self.log = []  # only the entries after the snapshot

        # Each commit moves the snapshot up to `commit`, so `numbers` is also the snapshot's content.
        self.snapshot_index = 0
        self.snapshot_term = 0
        self.commit = 0
        self.numbers = {}  # the state machine: the number of each committed request
        self.load()

        self.role = "follower"
        self.votes = set()  # as a candidate: the servers that have voted for us in this term
        self.next_index = {}  # as a leader: the next entry to send to each follower
        self.match_index = {}  # as a leader: the last entry that each follower is known to have
        self.waiting = {}  # as a leader: the client that waits for each uncommitted request
        self.probe = 0  # as a leader: rises with each read, and followers echo it in their replies
        self.echoed = {}  # as a leader: the highest probe that each follower has echoed in this term
        self.reads = []  # as a leader: (probe, client, request) for each unanswered read, oldest first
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
            "snapshot": self.on_snapshot,
            "stale": self.on_stale,
            "request": self.on_request,
            "read": self.on_read,
        }
        handlers[kind](sender, term, **content)

    def send(self, receiver, kind, **content):
        self.network(receiver, {"kind": kind, "term": self.term, **content})

    # The disk (Figure 2). Each change is saved before any message that depends on it.

    def save(self):
        state = {
            "term": self.term,
            "voted_for": self.voted_for,
            "log": self.log,
            "snapshot_index": self.snapshot_index,
            "snapshot_term": self.snapshot_term,
            "numbers": self.numbers,
        }
        self.disk.save(state)

    def load(self):
        state = self.disk.load()
        if state is None:
            return
        self.term = state["term"]
        self.voted_for = state["voted_for"]
        self.log = state["log"]
        self.snapshot_index = state["snapshot_index"]
        self.snapshot_term = state["snapshot_term"]
        self.numbers = state["numbers"]
        self.commit = self.snapshot_index

    # The log, with the paper's indexes

    def last_index(self):
        return self.snapshot_index + len(self.log)

    def position(self, index):
        """Where the entry with this index is in `log`."""
        return index - self.snapshot_index - 1

    def term_at(self, index):
        if index == self.snapshot_index:
            return self.snapshot_term
        return self.log[self.position(index)]["term"]

    def has_entry(self, index, term):
        """Whether we have this entry of the current leader's log."""
        if index < self.snapshot_index:
            return True  # it is committed, so the leader's entry is the same
        return index <= self.last_index() and self.term_at(index) == term

    # Election (5.1, 5.2, 5.4.1)

    def reset_election_timeout(self):
        self.alarm = self.clock.between(*ELECTION_TIMEOUT)

    def enter_term(self, term):
        """Become a follower in a newer term."""
        if self.role == "leader":
            self.reset_election_timeout()  # the alarm was set for a heartbeat
        self.role = "follower"
        self.term = term
        self.voted_for = None
        self.save()

    def start_election(self):
        self.role = "candidate"
        self.term += 1
        self.voted_for = self.name
        self.save()
        self.votes = {self.name}
        self.reset_election_timeout()
        last_index = self.last_index()
        for other in self.others:
            self.send(other, "request_vote", last_index=last_index, last_term=self.term_at(last_index))

    def on_request_vote(self, sender, term, last_index, last_term):
        own_index = self.last_index()
        up_to_date = (last_term, last_index) >= (self.term_at(own_index), own_index)
        free = self.voted_for in (None, sender)
        granted = term == self.term and free and up_to_date
        if granted:
            self.voted_for = sender
            self.save()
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
        self.next_index = {other: self.last_index() + 1 for other in self.others}
        self.match_index = dict.fromkeys(self.others, 0)
        self.waiting = {}
        self.echoed = dict.fromkeys(self.others, 0)
        self.reads = []
        self.log.append({"term": self.term, "request": None})  # this no-op commits the older entries (8)
        self.save()
        self.send_heartbeats()

    def follow_leader(self):
        """The leader of our term has spoken."""
        self.role = "follower"
        self.reset_election_timeout()

    def send_heartbeats(self):
        self.alarm = self.clock.now() + HEARTBEAT_INTERVAL
        for other in self.others:
            self.send_append(other)

    # Replication (5.3, 5.4.2)

    def send_append(self, follower):
        """Send all entries that the follower may lack. Without any, this is just a heartbeat."""
        prev_index = self.next_index[follower] - 1
        if prev_index < self.snapshot_index:
            self.send_snapshot(follower)
            return
        prev_term = self.term_at(prev_index)
        entries = self.log[self.position(prev_index + 1) :]
        self.send(
            follower,
            "append",
            prev_index=prev_index,
            prev_term=prev_term,
            entries=entries,
            commit=self.commit,
            probe=self.probe,
        )

    def on_append(self, sender, term, prev_index, prev_term, entries, commit, probe):
        if term < self.term:
            self.send(sender, "stale")
            return
        self.follow_leader()
        if not self.has_entry(prev_index, prev_term):
            # Committed entries match in any case, so the leader can start again after them.
            self.send(sender, "append_reply", success=False, index=self.commit, probe=probe)
            return
        self.store_entries(prev_index + 1, entries)
        matched = prev_index + len(entries)
        self.commit_up_to(min(commit, matched))
        self.send(sender, "append_reply", success=True, index=matched, probe=probe)

    def store_entries(self, first_index, entries):
        """Cut the log only at a conflict: a late message must not remove newer entries."""
        for index, entry in enumerate(entries, first_index):
            if not self.has_entry(index, entry["term"]):
                del self.log[self.position(index) :]
                self.log.append(entry)
        if entries:
            self.save()

    def on_stale(self, sender, term):
        """We sent something in an old term. `on_message` has already adopted the newer one."""

    def on_append_reply(self, sender, term, success, index, probe):
        """In a success and in a refusal, the follower's log matches ours up to `index`."""
        if self.role != "leader" or term != self.term:
            return
        self.match_index[sender] = max(self.match_index[sender], index)  # replies may come out of order
        previous_next = self.next_index[sender]
        self.next_index[sender] = self.match_index[sender] + 1
        if success:
            self.advance_commit()
        elif self.next_index[sender] != previous_next:
            self.send_append(sender)
        self.echoed[sender] = max(self.echoed[sender], probe)
        self.answer_reads()

    def reached_by_quorum(self, own, of_followers):
        """The highest value that a quorum has reached, from our value and a dictionary with the followers'."""
        values = sorted([own, *of_followers.values()], reverse=True)
        return values[self.quorum - 1]

    def advance_commit(self):
        """Counting copies commits only an entry of our own term (5.4.2)."""
        index = self.reached_by_quorum(self.last_index(), self.match_index)
        if index > self.commit and self.term_at(index) == self.term:
            self.commit_up_to(index)

    def commit_up_to(self, index):
        if index <= self.commit:
            return
        while self.commit < index:
            self.commit += 1
            entry = self.log[self.position(self.commit)]
            self.apply(entry["request"])
        self.move_snapshot(index, self.term_at(index))

    # Clients (8)

    def on_request(self, sender, term, request):
        if self.role != "leader":
            return
        if request in self.numbers:
            self.send(sender, "number", request=request, number=self.numbers[request])
            return
        self.waiting[request] = sender
        if any(entry["request"] == request for entry in self.log):
            return  # a retry of a request that is not committed yet
        self.log.append({"term": self.term, "request": request})
        self.save()
        for other in self.others:
            self.send_append(other)

    def apply(self, request):
        """Give a committed request its number, and answer the client if it waits here."""
        if request is None:
            return
        self.numbers[request] = len(self.numbers) + 1
        if request in self.waiting:
            client = self.waiting.pop(request)
            self.send(client, "number", request=request, number=self.numbers[request])

    # Reads (8)

    def on_read(self, sender, term, request):
        """Ask the followers whether we still lead. Only replies to messages sent from now on count."""
        if self.role != "leader":
            return
        self.probe += 1
        self.reads.append((self.probe, sender, request))
        for other in self.others:
            self.send_append(other)

    def answer_reads(self):
        """Answer each read after whose arrival a quorum has confirmed us as the leader."""
        if self.term_at(self.commit) != self.term:
            return  # until our no-op is committed, we may not know of all committed entries
        confirmed = self.reached_by_quorum(self.probe, self.echoed)
        while self.reads and self.reads[0][0] <= confirmed:
            _, client, request = self.reads.pop(0)
            self.send(client, "number", request=request, number=len(self.numbers))

    # Snapshots (7, Figure 13)

    def move_snapshot(self, index, term):
        """Drop the entries up to `index`, which `numbers` must cover. Keep later ones if they follow that entry."""
        if self.has_entry(index, term):
            self.log = self.log[self.position(index + 1) :]
        else:
            self.log = []
        self.snapshot_index = index
        self.snapshot_term = term
        self.save()

    def send_snapshot(self, follower):
        self.send(
            follower,
            "snapshot",
            last_index=self.snapshot_index,
            last_term=self.snapshot_term,
            numbers=self.numbers,
            probe=self.probe,
        )

    def on_snapshot(self, sender, term, last_index, last_term, numbers, probe):
        if term < self.term:
            self.send(sender, "stale")
            return
        self.follow_leader()
        if last_index > self.commit:  # a late snapshot must not take us back
            self.numbers = numbers
            self.commit = last_index
            self.move_snapshot(last_index, last_term)
        self.send(sender, "append_reply", success=True, index=last_index, probe=probe)
