"""Where the released names are today."""

from __future__ import annotations

__all__ = ["MOVED", "REST"]

#: In place of a name: all other names of a module that no longer exists.
REST = "*"

#: By old module and old name: "module" if the name is the same there, else "module:name".
MOVED: dict[str, dict[str, str]] = {
    # The writers and their plumbing
    "pghc.arguments": {"LONGEST": "pghc.plumbing.arguments:MAX_TIMEOUT_SECONDS", REST: "pghc.plumbing.arguments"},
    "pghc.database": {
        "Cursor": "pghc.plumbing.fold",
        "Database": "pghc.compat.plumbing",
        "Region": "pghc.compat.plumbing",
        "open_primary": "pghc.compat.plumbing",
        REST: "pghc.plumbing.reader",
    },
    "pghc.log": {
        "LOOK": "pghc.plumbing.sequencer:LOOK_SECONDS",
        "SEGMENT_SIZE": "pghc.plumbing.sequencer",
        "LOST": "pghc.plumbing.zookeeper",
        "Log": "pghc.compat.plumbing",
        REST: "pghc.plumbing.entries",
    },
    "pghc.mutex": {"WITHDRAW": "pghc.plumbing.mutex:WITHDRAW_SECONDS", REST: "pghc.plumbing.mutex"},
    "pghc.plumbing.batching": {
        "BATCH": "pghc.plumbing.queue:BATCH_APPENDS",
        "Call": "pghc.plumbing.queue",
        "DOUBTS": "pghc.plumbing.queue:DOUBTFUL_APPENDS",
        "IN_FLIGHT": "pghc.plumbing.queue:MAX_IN_FLIGHT",
        "RECENTLY": "pghc.plumbing.queue:RECENT_SECONDS",
        "Sharing": "pghc.plumbing.queue:Queued",
        "T": "pghc.plumbing.queue",
        "AHEAD": "pghc.plumbing.batching:AHEAD_ENTRIES",
        "LINGER": "pghc.plumbing.batching:LINGER_SHARE",
        "STALLED": "pghc.plumbing.batching:STALLED_SECONDS",
        "THREADS": "pghc.plumbing.batching:ENTRIES_IN_FLIGHT",
    },
    "pghc.plumbing.connecting": {"connect": "pghc.compat.plumbing"},
    "pghc.plumbing.housekeeping": {
        "FEW": "pghc.plumbing.housekeeping:SMALL_LOG_ENTRIES",
        "IDLE": "pghc.plumbing.housekeeping:IDLE_TURNS",
        "STANDSTILL": "pghc.plumbing.housekeeping:STALLED_TURNS",
        "REMEMBERED": "pghc.plumbing.replicas:REMEMBERED_LOOKS",
    },
    "pghc.plumbing.orderings": {"join": "pghc.compat.plumbing"},
    "pghc.sequencer": {
        "LONGEST": "pghc.plumbing.arguments:MAX_TIMEOUT_SECONDS",
        "canonical": "pghc.plumbing.arguments",
        "remaining": "pghc.plumbing.arguments",
        "VOID": "pghc.plumbing.entries",
        "CHAINS": "pghc.plumbing.orderings",
        "ordering": "pghc.plumbing.orderings:decide",
        "LOG_BYTES": "pghc.plumbing.truncation",
        "bounded": "pghc.compat.plumbing",
        "LOOK": "pghc.plumbing.sequencer:LOOK_SECONDS",
        REST: "pghc.plumbing.sequencer",
    },
    "pghc.store": {
        "APPLIER": "pghc.plumbing.applier",
        "Applier": "pghc.plumbing.applier",
        "depose": "pghc.plumbing.applier",
        "BoundedConnection": "pghc.plumbing.connections",
        "complete": "pghc.plumbing.connections:libpq_options",
        "CHANNEL": "pghc.plumbing.progress",
        "Ends": "pghc.plumbing.replicas",
        "LOOK": "pghc.plumbing.reader:LOOKUP_SECONDS",
        "Reader": "pghc.plumbing.reader",
        "SUSPECT": "pghc.plumbing.reader:SUSPECT_SECONDS",
        REST: "pghc.plumbing.store",
    },
    "pghc.terms": {REST: "pghc.plumbing.terms"},
    "pghc.topology": {"load": "pghc.cluster.topologies", "parse": "pghc.cluster.topologies"},
    "pghc.writer": {"sent": "pghc.plumbing.base:may_have_happened", REST: "pghc.plumbing.base"},
    "pghc.writers": {"sent": "pghc.plumbing.base:may_have_happened"},
    "pghc.writers.batched": {"Causal": "pghc.writers.causal", "THREADS": "pghc.plumbing.batching:ENTRIES_IN_FLIGHT"},
    "pghc.writers.broadcast": {
        "PARTS": "pghc.writers.broadcast:BATCH_PARTS",
        "PATIENCE": "pghc.writers.broadcast:PATIENCE_SECONDS",
        "READ_AHEAD": "pghc.writers.broadcast:READ_AHEAD_ENTRIES",
        "SEGMENT": "pghc.writers.broadcast:SEGMENT_ENTRIES",
    },
    "pghc.writers.causal": {
        "AHEAD": "pghc.plumbing.batching:AHEAD_ENTRIES",
        "THREADS": "pghc.plumbing.batching:ENTRIES_IN_FLIGHT",
        "InOrder": "pghc.writers.causal:Causal",
    },
    "pghc.writers.housekeeping": {
        "FEW": "pghc.plumbing.housekeeping:SMALL_LOG_ENTRIES",
        "IDLE": "pghc.plumbing.housekeeping:IDLE_TURNS",
        "STANDSTILL": "pghc.plumbing.housekeeping:STALLED_TURNS",
        "REMEMBERED": "pghc.plumbing.replicas:REMEMBERED_LOOKS",
        REST: "pghc.plumbing.housekeeping",
    },
    "pghc.writers.log": {REST: "pghc.plumbing.fold"},
    "pghc.writers.sharing": {
        "BATCH": "pghc.plumbing.queue:BATCH_APPENDS",
        "DOUBTS": "pghc.plumbing.queue:DOUBTFUL_APPENDS",
        "IN_FLIGHT": "pghc.plumbing.queue:MAX_IN_FLIGHT",
        "RECENTLY": "pghc.plumbing.queue:RECENT_SECONDS",
        "Sharing": "pghc.plumbing.queue:Queued",
        REST: "pghc.plumbing.queue",
    },
    "pghc.zookeeper": {
        "LONGEST": "pghc.plumbing.zookeeper:MAX_SESSION_SECONDS",
        "SHORTEST": "pghc.plumbing.zookeeper:MIN_SESSION_SECONDS",
        "TICK": "pghc.plumbing.zookeeper:TICK_SECONDS",
        REST: "pghc.plumbing.zookeeper",
    },
    #
    # Clients and runs
    #
    # The command line
    "pghc.cli.commands": {
        "LADDER": "pghc.cli.commands.options",
        "WRITERS": "pghc.cli.commands.options",
        "AsJson": "pghc.cli.commands.options",
        "Directory": "pghc.cli.commands.options",
        "RegionArgument": "pghc.cli.commands.options",
        "Where": "pghc.cli.commands.options",
        "WriterName": "pghc.cli.commands.options",
        "Region": "pghc.cli.commands.options:RegionOption",
        "up": "pghc.cli.commands.cluster",
        "down": "pghc.cli.commands.cluster",
        "status": "pghc.cli.commands.cluster",
        "promote": "pghc.cli.commands.cluster",
        "rebuild": "pghc.cli.commands.cluster",
        "append": "pghc.cli.commands.chain",
        "tail": "pghc.cli.commands.chain",
        "verify": "pghc.cli.commands.chain",
        "run": "pghc.cli.commands.runs",
        "check": "pghc.cli.commands.runs",
        "bench": "pghc.cli.commands.runs",
        "demo": "pghc.cli.commands.foreground",
        "watch": "pghc.cli.commands.foreground",
        "lab": "pghc.cli.commands.foreground",
        "api": "pghc.cli.commands.foreground",
        "Seconds": "pghc.cli.commands.fault",
        "Server": "pghc.cli.commands.fault",
        "Source": "pghc.cli.commands.fault",
        "Target": "pghc.cli.commands.fault",
        "cut": "pghc.cli.commands.fault",
        "partition": "pghc.cli.commands.fault",
        "slow": "pghc.cli.commands.fault",
        "reset": "pghc.cli.commands.fault",
        "kill": "pghc.cli.commands.fault",
        "pause": "pghc.cli.commands.fault",
        "lose": "pghc.cli.commands.fault",
    },
    "pghc.cli.terminal": {
        "aim": "pghc.cli.advice",
    },
    "pghc.live.elsewhere": {
        "complete": "pghc.live.elsewhere:for_any_terminal",
    },
    "pghc.api.service": {
        "NeverGiven": "pghc.api.reads",
    },
    #
    # What both backends share
    "pghc.cluster": {
        "BACKENDS": "pghc.cluster.backends",
        "open_backend": "pghc.cluster.backends",
    },
    "pghc.cluster.failover.joining": {
        "complete": "pghc.cluster.failover.joining:insert_missing",
    },
    "pghc.cluster.replacement": {
        "Servers": "pghc.cluster.failover.servers",
        "TooFarBehind": "pghc.cluster.failover.promotion",
        "promote": "pghc.cluster.failover.promotion",
        "found": "pghc.cluster.failover.copies:recreate_primary",
        "rebuild": "pghc.cluster.failover.copies",
        "rejoin": "pghc.cluster.failover.restoring",
        "restore": "pghc.cluster.failover.restoring",
        "complete": "pghc.cluster.failover.joining:insert_missing",
        "begin": "pghc.cluster.failover.joining",
        "join": "pghc.cluster.failover.joining",
        "prepare": "pghc.cluster.failover.joining",
        "settle": "pghc.cluster.failover.joining",
        "slot_of": "pghc.cluster.failover.joining",
        "drop_subscription": "pghc.cluster.mesh",
    },
    #
    # Servers as child processes
    "pghc.cluster.local.deployment": {
        "Deployment": "pghc.compat.servers",
        "MOVE_AWAY": "pghc.cluster.local.readiness",
        "NO_SPARE_WAL": "pghc.cluster.local.creation",
        "PATIENCE": "pghc.cluster.local.deployment:PATIENCE_SECONDS",
        "PORTS": "pghc.cluster.settings",
        "PortTakenError": "pghc.cluster.local.ports",
        "SILENCE": "pghc.cluster.local.readiness:SILENCE_SECONDS",
        "is_free": "pghc.cluster.local.ports",
        "together": "pghc.cluster.local.processes",
    },
    "pghc.cluster.local.fetch": {
        "NOBODY": "pghc.cluster.local.tools",
        "OLDEST_JAVA": "pghc.cluster.local.installed",
        "OLDEST_POSTGRES": "pghc.cluster.local.installed",
        "OTHER_CACHE": "pghc.cluster.surroundings",
        "Tools": "pghc.compat.servers",
        "cache": "pghc.cluster.surroundings",
        "find_tools": "pghc.compat.servers",
        REST: "pghc.cluster.local.jars",
    },
    "pghc.cluster.local.launch": {"ahead": "pghc.compat.servers"},
    "pghc.cluster.local.nameless": {"programs_for": "pghc.compat.servers"},
    "pghc.cluster.local.prepared": {
        "UNUSED": "pghc.compat.servers",
        "class_archive": "pghc.compat.servers",
        "is_whole": "pghc.compat.servers",
        "keep": "pghc.compat.servers",
        "output": "pghc.cluster.local.installed",
    },
    "pghc.cluster.local.processes": {
        "Child": "pghc.compat.servers",
        "FORK_NAME": "pghc.compat.servers",
        "Guard": "pghc.cluster.guard",
        "PR_SET_NAME": "pghc.compat.servers",
    },
    "pghc.cluster.local.rehearsal": {
        "ANSWER": "pghc.compat.servers",
        "OPTIONS": "pghc.compat.servers",
        "START": "pghc.compat.servers",
        "list_classes": "pghc.compat.servers",
        "owned": "pghc.compat.servers",
    },
    "pghc.cluster.local.supervisor": {
        "CLEARING": "pghc.cluster.local.supervisor:CLEARING_SECONDS",
        "ORDERS": "pghc.cluster.local.supervisor:ORDERS_SECONDS",
    },
    #
    # Servers on Kubernetes
    "pghc.cluster.kubernetes.manifests": {"main": "pghc.cluster.kubernetes.manifests.__main__"},
    "pghc.lab.kubernetes": {REST: "pghc.compat.kubernetes"},
    #
    # The lessons
    "pghc.cli.lessons": dict.fromkeys(["CARRIED", "CHECKOUT", "COPY"], "pghc.cli.copies"),
    "pghc.lab.lessons": {"Maker": "pghc.lab.judging", "P": "pghc.lab.checking"},
    "pghc.lab.exercises": {
        "lesson15": "pghc.compat.kubernetes",
        "lesson16": "pghc.compat.kubernetes",
    },
    #
}
