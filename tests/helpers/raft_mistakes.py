"""Mistakes in the server of lesson 16. Each is a part of its code, and the text that replaces this part."""

#: These were written before the simulation, to measure what it finds without being tuned for it.
UNSEEN = {
    "a candidate may vote for a rival": ('self.term + 1, self.name, "candidate"', 'self.term + 1, None, "candidate"'),
    "a heartbeat clears the vote": ('self.role = "follower"\n', 'self.role, self.voted_for = "follower", None\n'),
    "keeps the copies of its last term as leader": (
        "self.copies = dict.fromkeys(self.others, 0)",
        'self.copies = getattr(self, "copies", dict.fromkeys(self.others, 0))',
    ),
    "a blank entry takes a number": (' if entry["request"]]', "]"),
    "counts a reply of an older term": ("if term == self.term or", 'if term == self.term or kind == "stored" or'),
    "a heartbeat does not delay the election": (
        "self.wait_for_leader()\n        log = self.receive",
        "log = self.receive",
    ),
    "confirms entries before it stores them": (
        'self.log = log\n            self.send(sender, "stored", count=before + len(entries))',
        'self.send(sender, "stored", count=before + len(entries))\n            self.log = log',
    ),
    "takes its guesses for copies": ("*self.copies.values()]", "*[count + 1 for count in self.before.values()]]"),
    "knows a repeated request only in its own term": (
        "!= request for entry in self.log)",
        '!= request for entry in self.log if entry["term"] == self.term)',
    ),
    "forgets its term in a restart": (
        "self.term, self.voted_for, self.log = disk",
        "self.term = 0; _, self.voted_for, self.log = disk",
    ),
}

SAVED = "[self.term, self.voted_for, self.log]"
HAS_THEM = "log[before : before + len(entries)] == entries"

CLASSIC = {
    "votes twice": ("self.voted_for in (None, sender) and ", ""),
    "never reads its disk": ("disk.load() or ", ""),
    "forgets its vote in a restart": (SAVED, "[self.term, None, self.log]"),
    "forgets its log in a restart": (SAVED, "[self.term, self.voted_for, []]"),
    "accepts old terms": ("if term == self.term or", "if True or"),
    "counts an old vote": ('kind in ("request",', 'kind in ("vote", "request",'),
    "a leader does not step down": ('= term, None, "follower"', "= term, None, self.role"),
    "takes a reply for its whole log": ("max(self.copies[sender], count)", "len(self.log)"),
    "votes by length": ("return last_term, len(log)", "return len(log)"),
    "always truncates": (HAS_THEM, "False"),
    "truncates on a heartbeat": (HAS_THEM, f"entries and {HAS_THEM}"),
    "compares requests, not terms": (
        HAS_THEM,
        '[e["request"] for e in log[before : before + len(entries)]] == [e["request"] for e in entries]',
    ),
    "appends a retry again": ('if all(entry["request"] != request for entry in self.log):', "if True:"),
    "never backs up": ("self.before[sender] = before // 2", "pass"),
    "saves its log only when the length changes": (
        f"self.disk.save({SAVED})",
        f"""if (state := (self.term, self.voted_for, len(self.log))) != getattr(self, "saved", None):
            self.saved = state
            self.disk.save({SAVED})""",
    ),
    "keeps the entries after a conflict": (
        "return log[:before] + entries",
        "return log[:before] + entries + log[before + len(entries) :]",
    ),
    "remembers a request whose entry was replaced": (
        'if all(entry["request"] != request for entry in self.log):',
        """self.seen = getattr(self, "seen", set()) | {entry["request"] for entry in self.log}
            if request not in self.seen:""",
    ),
    "updates its last term only when its log grows": (
        "return rank(theirs) >= rank(mine)",
        """return rank(theirs) >= (getattr(self, "last", rank(mine)[0]), len(mine))

    def on_message(self, sender, **message):
        length = len(self.log)
        super().on_message(sender, **message)
        if len(self.log) > length:
            self.last = self.log[-1]["term"]""",
    ),
    "sends before it saves": (
        f'self.disk.save({SAVED})\n        self.network(receiver, {{"kind": kind, "term": self.term, **content}})',
        f'self.network(receiver, {{"kind": kind, "term": self.term, **content}})\n        self.disk.save({SAVED})',
    ),
}

#: In the model solution for any number of servers.
QUORUMS = {
    "counts a vote twice": ("self.voters.add(sender)", "self.voters.add(len(self.voters))"),
    "keeps its voters": ("self.voters = {self.name}", 'self.voters = getattr(self, "voters", {self.name})'),
    "forgets its own vote": ("self.voters = {self.name}", "self.voters = set()"),
    "half of the votes": (">= self.quorum()", "> len(self.others) // 2"),
    "two copies": ("[-self.quorum()]", "[-2]"),
    "all copies but one": ("[-self.quorum()]", "[1]"),
    "keeps old copies, but never beyond its log": (
        "def quorum(self):",
        """def on_stored(self, sender, count):
        if self.role == "leader":
            self.known = getattr(self, "known", {})
            self.known[sender] = max(self.known.get(sender, 0), count)
            self.copies |= {other: min(known, len(self.log)) for other, known in self.known.items()}
            self.before[sender] = count
            self.answer()

    def quorum(self):""",
    ),
    "counts an old reply, but never beyond its log": (
        "def quorum(self):",
        """def on_message(self, sender, kind, term, **content):
        if kind == "stored":
            term, content = max(term, self.term), {"count": min(content["count"], len(self.log))}
        super().on_message(sender, kind, term, **content)

    def quorum(self):""",
    ),
}

#: In the model solution for reads, and in `PINGS`.
READS = {
    "waits for an older entry": ("self.reads.append((len(self.log),", "self.reads.append((len(self.log) - 1,"),
    "counts its whole log": ("len(self.numbered())", 'sum(bool(e["request"]) for e in self.log)'),
    "counts blank entries": ("len(self.numbered())", "self.commit"),
    "shares the entry of an earlier read": (
        "self.reads.append((len(self.log),",
        "self.reads.append((self.reads[-1][0] if self.reads else len(self.log),",
    ),
    "never answers": ("while self.reads and", "while False and"),
}
PINGED_READS = {
    "does not know what is committed": (" and self.commit > 0", ""),
    "counts a reply twice": ("heard.add(sender)", "heard.add(len(heard))"),
    "takes one reply for a quorum": ("len(heard) >= self.quorum()", "True"),
    "takes the reply to another read": (
        "def on_pong(self, sender, request):",
        'def on_pong(self, sender, request):\n        request = max(getattr(self, "asked", []), default=None)',
    ),
    "answers all reads after the round of one": (
        "del self.asked[request]\n",
        "asked, self.asked = self.asked, {}\n                for request in asked:\n    ",
    ),
    "takes any stored for a reply": (
        "def on_ping(",
        """def on_stored(self, sender, count):
        super().on_stored(sender, count)
        for request in list(getattr(self, "asked", [])):
            self.on_pong(sender, request)

    def on_ping(""",
    ),
}
#: In `ROUNDS`.
COUNTED_READS = {
    "keeps the rounds of its last term as leader": (
        "self.rounds = dict.fromkeys(self.others, 0)",
        'self.rounds = getattr(self, "rounds", dict.fromkeys(self.others, 0))',
    ),
}

#: In the server with snapshots. It sends one entry at a time, so the run of the paper's Figure 8 can happen.
SNAPSHOTS = {"commits an entry of an older term by counting": (" and self.term_at(shared) == self.term", "")}

#: A right answer that reads without an entry.
PINGS = """
class Pinging(AnySize):
    def lead(self):
        self.asked = {}
        super().lead()

    def on_read(self, client, request):
        if self.role == "leader" and self.commit > 0:
            self.asked[request] = (client, {self.name})
            for other in self.others:
                self.send(other, "ping", request=request)

    def on_ping(self, sender, request):
        self.send(sender, "pong", request=request)

    def on_pong(self, sender, request):
        if self.role == "leader" and request in self.asked:
            client, heard = self.asked[request]
            heard.add(sender)
            if len(heard) >= self.quorum():
                del self.asked[request]
                self.send(client, "number", request=request, number=len(self.numbered()))
"""

#: A right answer that numbers its rounds, and counts them like copies.
ROUNDS = """
class Rounds(AnySize):
    def lead(self):
        self.round, self.queue = 0, []
        self.rounds = dict.fromkeys(self.others, 0)
        super().lead()

    def on_read(self, client, request):
        if self.role == "leader":
            self.round += 1
            self.queue.append((self.round, client, request))
            for other in self.others:
                self.send(other, "round", count=self.round)
            self.answer()

    def on_round(self, sender, count):
        self.send(sender, "following", count=count)

    def on_following(self, sender, count):
        if self.role == "leader":
            self.rounds[sender] = max(self.rounds[sender], count)
            self.answer()

    def answer(self):
        super().answer()
        confirmed = self.on_a_quorum([self.round, *self.rounds.values()])
        while self.commit and self.queue and self.queue[0][0] <= confirmed:
            _, client, request = self.queue.pop(0)
            self.send(client, "number", request=request, number=len(self.numbered()))
"""
