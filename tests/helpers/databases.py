"""Seeded histories of simulated databases, whose clients run their transactions step by step and at the same time."""

from itertools import count

from pghc import Transaction
from tests.helpers.transactions import any_history

#: Each of these keeps the level of its name, and the first also keeps real time.
SINGLE_SERVERS = ("strictly serializable", "snapshot isolation", "read committed")
DATABASES = (*SINGLE_SERVERS, "lagging replicas", "skewed clocks", "several primaries", "last writer wins", "fail-over")
WORKLOADS = ("blind", "read first", "repeated values", "lists", "mixed")


def some_history(chance, most=7):
    """The first values, and a history with at most this many transactions before its final reads."""
    if chance.random() < 0.25:
        return any_history(chance)
    return simulated(
        chance, chance.choice(DATABASES + DATABASES[3:]), chance.choice(WORKLOADS), chance.randint(3, most)
    )


def simulated(chance, database, workload, size):
    return _Simulation(chance, database, workload).run(size)


def _applied(state, steps):
    state = dict(state)
    for op, key, value in steps:
        if op != "read":
            state[key] = (*state[key], value) if op == "append" else value
    return state


class _Simulation:
    """Each copy is the list of the commits that it has applied. A commit is its timestamp and its steps."""

    def __init__(self, chance, database, workload):
        self.chance, self.database, self.workload = chance, database, workload
        self.keys = "xyz"[: chance.choice([1, 2, 2, 3, 3])]
        self.lists = {key for key in self.keys if workload == "lists" or (workload == "mixed" and key == "y")}
        self.first = {key: () if key in self.lists else 0 for key in self.keys}
        has_one_log = database in (*SINGLE_SERVERS, "lagging replicas", "skewed clocks", "fail-over")
        self.copies = [[] for _ in range(1 if has_one_log else 2)]
        self.in_flight = [[] for _ in self.copies]
        self.clock, self.values, self.history = count(), count(1), []

    def run(self, size):
        chance, work = self.chance, iter(range(size))
        clients = [self._client(name, work) for name in "ABCDEF"[: chance.randint(2, 6)]]
        speeds = {client: chance.choice([1, 4, 16]) for client in clients}
        while speeds:
            [client] = chance.choices(list(speeds), list(speeds.values()))
            if next(client, "done") == "done":
                del speeds[client]
            self._replicate(chance.randrange(len(self.copies)), 0.15)
        if chance.random() < 0.5:
            self._read_finally()
        return {key: value for key, value in self.first.items() if key not in self.lists}, self.history

    def _replicate(self, copy, probability):
        while self.in_flight[copy] and self.chance.random() < probability:
            self.copies[copy].append(self.in_flight[copy].pop(0))
        if self.database == "fail-over" and self.copies[0] and self.chance.random() < 0.04:
            self.copies[0].pop()

    def _state(self, commits):
        state = self.first
        for _, steps in sorted(commits, key=lambda each: each[0]) if self.database == "last writer wins" else commits:
            state = _applied(state, steps)
        return state

    def _client(self, name, work):
        copy, skew = self.chance.randrange(len(self.copies)), self.chance.randint(-8, 8)
        for _ in work:
            invoked = next(self.clock)
            steps, has_committed = yield from self._transaction(copy, skew)
            yield
            answered, outcome = next(self.clock), "committed" if has_committed else "failed"
            if self.chance.random() < 0.1:
                answered, outcome = None, "unknown"
            self.history.append(Transaction(name, steps, invoked, answered, outcome))
            yield

    def _transaction(self, copy, skew):
        chance, log, steps = self.chance, self.copies[copy], []
        yield
        lag = chance.randint(0, 3) if self.database == "lagging replicas" else 0
        snapshot = log[: max(0, len(log) - lag)]
        timestamp = next(self.clock) + skew
        for op, key in self._plan():
            if op == "read":
                seen = log if self.database == "read committed" else snapshot
                if self.database == "skewed clocks":
                    seen = [commit for commit in log if commit[0] <= timestamp]
                steps.append((op, key, _applied(self._state(seen), steps)[key]))
            else:
                steps.append(
                    (op, key, chance.randint(0, 2) if self.workload == "repeated values" else next(self.values))
                )
            yield
        if self._conflicts(steps, log[len(snapshot) :]) or chance.random() < 0.05:
            return steps, False
        commit = next(self.clock) + skew, steps
        log.append(commit)
        for other, queue in enumerate(self.in_flight):
            if other != copy:
                queue.append(commit)
        return steps, True

    def _plan(self):
        chance, plan = self.chance, []
        only_reads = chance.random() < 0.3
        for key in chance.choices(self.keys, k=chance.randint(1, 3)):
            if only_reads or chance.random() < 0.4:
                plan.append(("read", key))
                continue
            if self.workload == "read first" or (self.workload != "blind" and chance.random() < 0.4):
                plan.append(("read", key))
            plan.append(("append" if key in self.lists else "write", key))
        return plan

    def _conflicts(self, steps, meanwhile):
        if self.database == "read committed":
            return False
        changed = {key for _, others in meanwhile for op, key, _ in others if op != "read"}
        return any(key in changed for op, key, _ in steps if op != "read" or self.database == "strictly serializable")

    def _read_finally(self):
        for copy in range(len(self.copies)):
            self._replicate(copy, 1)
            steps = [("read", *pair) for pair in self._state(self.copies[copy]).items()]
            outcome = "failed" if self.chance.random() < 0.05 else "committed"
            times = next(self.clock), next(self.clock)
            self.history.append(Transaction(f"auditor {copy}", steps, *times, outcome, final=True))
