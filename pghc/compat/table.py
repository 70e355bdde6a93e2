"""Where the released names are today."""

from __future__ import annotations

__all__ = ["ATTRIBUTES", "ENTRY_POINTS", "METHODS", "MOVED", "NO_WARNING", "REST"]

#: In place of a name: all other names of a module that no longer exists.
#: ``import *`` gets only the listed names and the exports of today's module.
REST = "*"

#: By today's module: the released attributes of its classes that are now properties in `pghc.compat.attributes`.
ATTRIBUTES: dict[str, list[str]] = {
    "pghc.plumbing.queue": ["Queued.allowed"],
    "pghc.plumbing.sequencer": ["Sequencer.before_taking"],
    "pghc.plumbing.store": ["Store.alone", "Store.check_chain"],
    "pghc.writers.causal": ["Causal.writer"],
}

#: By today's module: the released methods that are now functions in `pghc.compat.lessons.figure_methods`.
METHODS: dict[str, list[str]] = {
    "pghc.lab.figures": [
        f"Figures.{name}" for name in ("answers", "distances", "lag", "latencies", "numbers", "world")
    ],
}

#: Removed modules that ``python -m`` still runs: it runs the module that has their other names.
ENTRY_POINTS = {
    "pghc.cluster.conda",
    "pghc.cluster.conda_installer",
    "pghc.cluster.local.maven",
    "pghc.cluster.local.processes",
    "pghc.cluster.local.tools",
}

#: The old names of these modules give no warning, because a student's copy of a released lesson calls them.
NO_WARNING = {"pghc.lab.checks"}

#: The old module, the new module, and the names that have moved. OLD=NEW is a name that has changed.
_MOVES = [
    # The writers and their plumbing
    ("pghc.arguments", "pghc.plumbing.arguments", "LONGEST=MAX_TIMEOUT_SECONDS *"),
    ("pghc.database", "pghc.plumbing.fold", "Cursor"),
    ("pghc.database", "pghc.compat.plumbing", "Database Region open_primary"),
    ("pghc.database", "pghc.plumbing.reader", "*"),
    ("pghc.log", "pghc.plumbing.sequencer", "LOOK=LOOK_SECONDS SEGMENT_SIZE"),
    ("pghc.log", "pghc.plumbing.zookeeper", "LOST"),
    ("pghc.log", "pghc.compat.plumbing", "Log"),
    ("pghc.log", "pghc.plumbing.entries", "*"),
    ("pghc.mutex", "pghc.compat.lessons.register", "Register"),
    ("pghc.mutex", "pghc.plumbing.mutex", "WITHDRAW=WITHDRAW_SECONDS GIVEN_UP *"),
    ("pghc.plumbing.batching", "pghc.plumbing.queue", "BATCH=BATCH_APPENDS Call DOUBTS=DOUBTFUL_APPENDS"),
    ("pghc.plumbing.batching", "pghc.plumbing.queue", "IN_FLIGHT=MAX_IN_FLIGHT RECENTLY=RECENT_SECONDS Sharing=Queued"),
    ("pghc.plumbing.batching", "pghc.plumbing.queue", "T"),
    ("pghc.plumbing.batching", "pghc.plumbing.batching", "AHEAD=AHEAD_ENTRIES LINGER=LINGER_SHARE"),
    ("pghc.plumbing.batching", "pghc.plumbing.batching", "STALLED=STALLED_SECONDS THREADS=ENTRIES_IN_FLIGHT"),
    ("pghc.plumbing.connecting", "pghc.compat.plumbing", "connect"),
    ("pghc.plumbing.housekeeping", "pghc.plumbing.housekeeping", "FEW=SMALL_LOG_ENTRIES IDLE=IDLE_TURNS"),
    ("pghc.plumbing.housekeeping", "pghc.plumbing.housekeeping", "STANDSTILL=STALLED_TURNS"),
    ("pghc.plumbing.housekeeping", "pghc.plumbing.replicas", "REMEMBERED=REMEMBERED_LOOKS"),
    ("pghc.plumbing.mutex", "pghc.compat.lessons.register", "Register"),
    ("pghc.plumbing.orderings", "pghc.compat.plumbing", "join"),
    ("pghc.sequencer", "pghc.plumbing.arguments", "LONGEST=MAX_TIMEOUT_SECONDS canonical remaining"),
    ("pghc.sequencer", "pghc.plumbing.entries", "VOID"),
    ("pghc.sequencer", "pghc.plumbing.orderings", "CHAINS ordering=decide"),
    ("pghc.sequencer", "pghc.plumbing.truncation", "LOG_BYTES"),
    ("pghc.sequencer", "pghc.compat.plumbing", "bounded"),
    ("pghc.sequencer", "pghc.plumbing.sequencer", "APPLIED BEGIN Entry LOG Segment position_of reported"),
    ("pghc.sequencer", "pghc.plumbing.sequencer", "LOOK=LOOK_SECONDS *"),
    ("pghc.store", "pghc.plumbing.applier", "APPLIER Applier depose"),
    ("pghc.store", "pghc.plumbing.connections", "BoundedConnection complete=libpq_options"),
    ("pghc.store", "pghc.plumbing.progress", "CHANNEL"),
    ("pghc.store", "pghc.plumbing.replicas", "Ends"),
    ("pghc.store", "pghc.plumbing.reader", "LOOK=LOOKUP_SECONDS Reader SUSPECT=SUSPECT_SECONDS"),
    ("pghc.store", "pghc.plumbing.store", "Cursor Primary Progress *"),
    ("pghc.terms", "pghc.plumbing.terms", "*"),
    ("pghc.topology", "pghc.cluster.topologies", "load parse"),
    ("pghc.writer", "pghc.plumbing.base", "sent=may_have_happened *"),
    ("pghc.writers", "pghc.plumbing.base", "sent=may_have_happened"),
    ("pghc.writers.batched", "pghc.writers.causal", "Causal"),
    ("pghc.writers.batched", "pghc.plumbing.batching", "THREADS=ENTRIES_IN_FLIGHT"),
    ("pghc.writers.broadcast", "pghc.writers.broadcast", "PARTS=BATCH_PARTS PATIENCE=PATIENCE_SECONDS"),
    ("pghc.writers.broadcast", "pghc.writers.broadcast", "READ_AHEAD=READ_AHEAD_ENTRIES SEGMENT=SEGMENT_ENTRIES"),
    ("pghc.writers.causal", "pghc.plumbing.batching", "AHEAD=AHEAD_ENTRIES THREADS=ENTRIES_IN_FLIGHT"),
    ("pghc.writers.causal", "pghc.writers.causal", "InOrder=Causal"),
    ("pghc.writers.housekeeping", "pghc.plumbing.housekeeping", "FEW=SMALL_LOG_ENTRIES IDLE=IDLE_TURNS"),
    ("pghc.writers.housekeeping", "pghc.plumbing.housekeeping", "STANDSTILL=STALLED_TURNS EVERY_SECONDS Secured *"),
    ("pghc.writers.housekeeping", "pghc.plumbing.replicas", "REMEMBERED=REMEMBERED_LOOKS"),
    ("pghc.writers.log", "pghc.plumbing.fold", "*"),
    ("pghc.writers.sharing", "pghc.plumbing.queue", "BATCH=BATCH_APPENDS DOUBTS=DOUBTFUL_APPENDS"),
    ("pghc.writers.sharing", "pghc.plumbing.queue", "T"),
    ("pghc.writers.sharing", "pghc.plumbing.queue", "IN_FLIGHT=MAX_IN_FLIGHT RECENTLY=RECENT_SECONDS Sharing=Queued *"),
    ("pghc.zookeeper", "pghc.plumbing.zookeeper", "LONGEST=MAX_SESSION_SECONDS SHORTEST=MIN_SESSION_SECONDS"),
    ("pghc.zookeeper", "pghc.plumbing.zookeeper", "TICK=TICK_SECONDS *"),
    #
    # Clients and runs
    ("pghc.workload.forks", "pghc.compat.forks", "*"),
    ("pghc.workload.child", "pghc.workload.client_faults", "RENEWED=RENEWAL_SECONDS await_renewal stop_all_threads"),
    ("pghc.workload.runs", "pghc.workload.ends", "ENDS"),
    ("pghc.workload.runs", "pghc.workload.results", "HISTORIES new_history own_place"),
    #
    # The command line
    ("pghc.cli.commands", "pghc.cli.entries", "ALL LATE"),
    ("pghc.cli.commands", "pghc.cli.commands.options", "LADDER WRITERS AsJson Directory RegionArgument Where"),
    ("pghc.cli.commands", "pghc.cli.commands.options", "WriterName Region=RegionOption"),
    ("pghc.cli.commands", "pghc.cli.commands.cluster", "up down status promote rebuild"),
    ("pghc.cli.commands", "pghc.cli.commands.chain", "append tail verify"),
    ("pghc.cli.commands", "pghc.cli.commands.runs", "run check bench"),
    ("pghc.cli.commands", "pghc.cli.commands.foreground", "demo watch lab api"),
    ("pghc.cli.commands", "pghc.cli.commands.fault", "Seconds Server Source Target cut partition slow reset kill"),
    ("pghc.cli.commands", "pghc.cli.commands.fault", "pause lose"),
    ("pghc.cli.terminal", "pghc.cli.advice", "aim"),
    ("pghc.live.elsewhere", "pghc.live.elsewhere", "complete=for_any_terminal"),
    ("pghc.api.service", "pghc.api.reads", "BRIEF NeverGiven OBSERVE PATIENT READ T VERIFY"),
    #
    # Programs of this machine
    ("pghc.cluster.conda", "pghc._host.conda", "*"),
    ("pghc.cluster.conda_installer", "pghc._host.conda_installer", "*"),
    ("pghc.cluster.guard", "pghc._host.guard", "*"),
    ("pghc.cluster.local.installed", "pghc._host.installed_programs", "*"),
    ("pghc.cluster.local.jars", "pghc._host.zookeeper_jars", "*"),
    ("pghc.cluster.local.maven", "pghc._host.maven_downloader", "*"),
    ("pghc.cluster.local.nameless", "pghc._host.nameless_user", "*"),
    ("pghc.cluster.local.packaged", "pghc._host.pypi_programs", "*"),
    ("pghc.cluster.local.processes", "pghc._host.processes", "*"),
    ("pghc.cluster.local.tools", "pghc._host.server_programs", "*"),
    ("pghc.cluster.shell", "pghc._host.script_output", "*"),
    ("pghc.cluster.surroundings", "pghc._host.environments", "*"),
    ("pghc.cluster.surroundings", "pghc._host.resource_limits", "Limit LIMITS TOO_MANY raise_limits check_limits"),
    ("pghc.cluster.surroundings", "pghc._host.remedies", "REMEDIES remedy"),
    ("pghc.cluster.surroundings", "pghc._host.directories", "LONGEST users_own OTHER_CACHE cache make_in_cache"),
    ("pghc.cluster.surroundings", "pghc._host.directories", "unwritable_cache place"),
    ("pghc.cluster.settings", "pghc._host.postgres_settings", "SLOT_MB INITDB"),
    ("pghc.cluster.settings", "pghc._host.free_ports", "PORTS"),
    ("pghc.cluster.local.ports", "pghc._host.free_ports", "reserve"),
    #
    # Code that both backends share
    ("pghc.cluster.arrival", "pghc.cluster._own_database.arrival", "*"),
    ("pghc.cluster.bootstrap", "pghc.cluster._chain.bootstrap", "*"),
    ("pghc.cluster.changes", "pghc.cluster._chain.schema_drift", "*"),
    ("pghc.cluster.databases", "pghc.cluster._own_database.lifecycle", "*"),
    ("pghc.cluster.databases", "pghc.plumbing._threads", "S=Item T=Result"),
    ("pghc.cluster.logins", "pghc.cluster._own_database.abandoned_logins", "*"),
    ("pghc.cluster.mesh", "pghc.cluster._chain.mesh", "*"),
    ("pghc.cluster.remaking", "pghc.cluster._drift_repair", "*"),
    ("pghc.cluster", "pghc.cluster.backends", "BACKENDS open_backend"),
    ("pghc.cluster.failover.joining", "pghc.cluster.failover.joining", "complete=insert_missing"),
    ("pghc.cluster.failover.servers", "pghc.cluster.failover.servers", "ANSWER=ANSWER_SECONDS"),
    ("pghc.cluster.failover.servers", "pghc.cluster.connections", "Connection OTHER_SCHEMA PATIENCE=PATIENCE_SECONDS"),
    ("pghc.cluster.failover.servers", "pghc.cluster.connections", "connected value zookeeper"),
    ("pghc.cluster.replacement", "pghc.cluster.failover.joining", "AHEAD complete=insert_missing begin join prepare"),
    ("pghc.cluster.replacement", "pghc.cluster.failover.joining", "settle slot_of"),
    ("pghc.cluster.replacement", "pghc.cluster.failover.promotion", "ATTEMPTS TooFarBehind promote"),
    ("pghc.cluster.replacement", "pghc.cluster.failover.restoring", "FOLLOWING rejoin restore"),
    ("pghc.cluster.replacement", "pghc.cluster.failover.servers", "ANSWER=ANSWER_SECONDS Say Servers"),
    ("pghc.cluster.replacement", "pghc.cluster.connections", "Connection OTHER_SCHEMA PATIENCE=PATIENCE_SECONDS"),
    ("pghc.cluster.replacement", "pghc.cluster.failover.copies", "found=recreate_primary rebuild"),
    ("pghc.cluster.replacement", "pghc.cluster._chain.mesh", "drop_subscription"),
    #
    # Servers as child processes
    ("pghc.cluster.local.deployment", "pghc.compat.servers", "Deployment"),
    ("pghc.cluster.local.deployment", "pghc.cluster.local.readiness", "MOVE_AWAY SILENCE=SILENCE_SECONDS"),
    ("pghc.cluster.local.deployment", "pghc.cluster.local.creation", "NO_SPARE_WAL"),
    ("pghc.cluster.local.deployment", "pghc.cluster.local.deployment", "PATIENCE=PATIENCE_SECONDS"),
    ("pghc.cluster.local.deployment", "pghc._host.free_ports", "PORTS"),
    ("pghc.cluster.local.deployment", "pghc.cluster.local.ports", "PortTakenError"),
    ("pghc.cluster.local.deployment", "pghc._host.free_ports", "is_free"),
    ("pghc.cluster.local.deployment", "pghc._host.processes", "together"),
    ("pghc.cluster.local.fetch", "pghc._host.server_programs", "NOBODY"),
    ("pghc.cluster.local.fetch", "pghc._host.installed_programs", "OLDEST_JAVA OLDEST_POSTGRES"),
    ("pghc.cluster.local.fetch", "pghc._host.directories", "OTHER_CACHE cache"),
    ("pghc.cluster.local.fetch", "pghc.compat.servers", "Tools find_tools"),
    (
        "pghc.cluster.local.fetch",
        "pghc._host.zookeeper_jars",
        "CERTIFICATES DEBIAN DEBIAN_JARS DEBIAN_PACKAGES Progress",
    ),
    ("pghc.cluster.local.fetch", "pghc._host.zookeeper_jars", "*"),
    ("pghc.cluster.local.launch", "pghc.compat.servers", "ahead"),
    ("pghc.cluster.local.nameless", "pghc.compat.servers", "programs_for"),
    ("pghc.cluster.local.prepared", "pghc.compat.servers", "UNUSED class_archive is_whole keep"),
    ("pghc.cluster.local.prepared", "pghc._host.installed_programs", "output"),
    ("pghc.cluster.local.processes", "pghc.compat.servers", "Child FORK_NAME PR_SET_NAME Processes"),
    ("pghc.cluster.local.processes", "pghc._host.guard", "Guard"),
    ("pghc.cluster.local.rehearsal", "pghc.compat.servers", "ANSWER OPTIONS START list_classes owned"),
    ("pghc.cluster.local.supervisor", "pghc.cluster.local.supervisor", "CLEARING=CLEARING_SECONDS"),
    ("pghc.cluster.local.supervisor", "pghc.cluster.local.supervisor", "ORDERS=ORDERS_SECONDS"),
    #
    # Servers on Kubernetes
    ("pghc.cluster.kubernetes.kind", "pghc.cluster.kubernetes.access", "FRESH Json"),
    ("pghc.cluster.kubernetes.kind", "pghc.cluster.kubernetes.programs", "BEFORE_BASH ENDING ENGINE MEANT SCRIPTS"),
    ("pghc.cluster.kubernetes.kind", "pghc.cluster.kubernetes.status", "GLANCE LOOKING"),
    ("pghc.cluster.kubernetes.manifests", "pghc.cluster.kubernetes.gateways", "FIRST_GATEWAY_PORT=FIRST_PORT"),
    ("pghc.cluster.kubernetes.manifests", "pghc.cluster.kubernetes.manifests.__main__", "main"),
    ("pghc.cluster.kubernetes.manifests", "pghc.cluster.kubernetes.manifests.once", "missing_secrets missing_states"),
    ("pghc.cluster.kubernetes.manifests", "pghc.cluster.kubernetes.manifests.once", "new_passwords state"),
    ("pghc.cluster.kubernetes.once", "pghc.cluster.kubernetes.manifests.once", "*"),
    ("pghc.lab.kubernetes", "pghc.compat.lessons.kubernetes", "ANSWER COMMAND NO_REUSE RETURN *"),
    #
    # The lessons
    ("pghc.lab.checking", "pghc.lab._checking.checking", "*"),
    ("pghc.lab.checks.kubernetes", "pghc.compat.lessons.check_last_common", "*"),
    ("pghc.lab.checks.lost_disks", "pghc.compat.lessons.check_truncation", "*"),
    ("pghc.lab.checks.many_masters", "pghc.compat.lessons.check_anomaly", "*"),
    ("pghc.lab.checks.replicas", "pghc.compat.lessons.replica_trial", "EARLY Trial"),
    ("pghc.lab.interruptions", "pghc.lab._checking.interruptible_clients", "*"),
    ("pghc.lab.interruptions", "pghc.lab._checking.interruptible_clients", "Client=WatchedClient Ended=CheckOver"),
    ("pghc.lab.plots.maps", "pghc.compat.lessons.maps", "*"),
    ("pghc.lab.threads", "pghc.lab._notebook.time_limits", "*"),
    ("pghc.lab.trials", "pghc.lab._checking.numbering_trials", "*"),
    ("pghc.lab.trials", "pghc.lab._checking.harness", "ANSWER_SECONDS ATTEMPTS"),
    ("pghc.lab.trials", "pghc.lab._checking.faults", "MOST_CALLS"),
    ("pghc.lab.checks.chain", "pghc.lab._checking.harness", "ANSWER_SECONDS"),
    ("pghc.lab.checks.consensus", "pghc.lab._checking.harness", "ANSWER_SECONDS"),
    ("pghc.lab.checks.dead_writers", "pghc.lab._checking.faults", "T"),
    ("pghc.lab.checks", "pghc.compat.lessons.check_anomaly", "anomaly"),
    ("pghc.lab.checks", "pghc.compat.lessons.check_early_writes", "early_writes"),
    ("pghc.lab.checks", "pghc.compat.lessons.check_last_common", "last_common"),
    ("pghc.lab.checks", "pghc.compat.lessons.check_truncation", "truncation"),
    ("pghc.lab.figures", "pghc.compat.lessons.figure_methods", "PAUSE"),
    ("pghc.lab.plots", "pghc.compat.lessons.maps", "FIBRE_KM_PER_MS distances floor_ms kilometres world"),
    ("pghc.lab.plots", "pghc.compat.lessons.plots_over_time", "Answer Taken answers latencies numbers"),
    ("pghc.lab.plots.progress", "pghc.compat.lessons.plots_over_time", "Answer Taken answers numbers"),
    ("pghc.lab.plots.rates", "pghc.compat.lessons.plots_over_time", "latencies"),
    ("pghc.cli.lessons", "pghc.cli.copies", "CARRIED CHECKOUT COPY LESSON RECORD Record"),
    ("pghc.cli.lessons", "pghc.cli._jupyter_settings", "KERNELS SETTINGS"),
    ("pghc.lab.board", "pghc.compat.lessons.board", "*"),
    ("pghc.lab.capstone", "pghc.compat.lessons.capstone", "*"),
    ("pghc.lab.carried", "pghc.compat.lessons.carried", "*"),
    ("pghc.lab.consensus", "pghc.compat.lessons.consensus", "*"),
    ("pghc.lab.exercises", "pghc.compat.lessons.exercises", "*"),
    ("pghc.lab.judging", "pghc.compat.lessons.judging", "*"),
    ("pghc.lab.lab", "pghc.lab._notebook.api_client", "ANSWER=ANSWER_SECONDS READY=READY_SECONDS Patient"),
    ("pghc.lab.leases", "pghc.compat.lessons.leases", "*"),
    ("pghc.lab.losses", "pghc.compat.lessons.transaction", "ANSWERED=ANSWER_SECONDS OpenTransaction"),
    ("pghc.lab.losses", "pghc.lab.losses", "FOLLOWING=CATCH_UP_SECONDS"),
    ("pghc.lab.plots", "pghc.compat.lessons.plots", "judgements rewrites"),
    ("pghc.lab.plots.causality", "pghc.compat.lessons.plots", "judgements"),
    ("pghc.lab.plots.chains", "pghc.compat.lessons.plots", "rewrites"),
    ("pghc.lab.plots.spacetime", "pghc.lab.plots.losses", "comeback"),
    ("pghc.lab.plots.spacetime", "pghc.lab.plots._hold_back", "draw_wait wait_keys"),
    ("pghc.lab.plots.spacetime", "pghc.lab.plots._marks", "bridge key legend_below write"),
    ("pghc.lab.plots.spacetime", "pghc.lab.plots._spacetime_layout", "LOG_HEIGHT Diagram Fate Path Write"),
    ("pghc.lab.repair", "pghc.compat.lessons.repair", "*"),
    ("pghc.lab.seats", "pghc.compat.lessons.seats", "*"),
    ("pghc.lab.sessions", "pghc.compat.lessons.sessions", "*"),
    ("pghc.lab.sleeper", "pghc.compat.lessons.sleeper", "*"),
    ("pghc.lab.lessons", "pghc.lab._checking.checking", "P UNANSWERED Result Wrong checker expect unwritten"),
    ("pghc.lab.lessons", "pghc.compat.lessons.judging", "Maker SequencedWriter Takes judge judge_pages time_steps"),
    ("pghc.lab.lessons", "pghc.lab.predictions", "Outcome Prediction predict show_source"),
    ("pghc.lab.lessons", "pghc.compat.lessons.repair", "skip_what_waits"),
    ("pghc.verify.clocks", "pghc.compat.lessons.journals", "Journals Judged Step judged lamport links pasts vectors"),
    ("pghc.verify.promises", "pghc.compat.lessons.operations", "operations_of"),
    # Private modules that the configuration files and scripts of teachers name
    ("pghc.cli._grading", "pghc._teaching.cell_metadata", "*"),
    ("pghc.cli._teaching", "pghc._teaching", "*"),
    ("pghc.cli._teaching.assignments", "pghc._teaching.assignments", "*"),
    ("pghc.cli._teaching.downloads", "pghc._teaching.downloads", "*"),
    ("pghc.cli._teaching.file_names", "pghc._teaching.file_names", "*"),
    ("pghc.cli._teaching.marking", "pghc._teaching.marking", "*"),
    ("pghc.cli._teaching.validate_button", "pghc._teaching.validate_button", "*"),
]


def _by_old_name() -> dict[str, dict[str, str]]:
    moved: dict[str, dict[str, str]] = {}
    for old_module, new_module, names in _MOVES:
        for name in names.split():
            old, _, new = name.partition("=")
            moved.setdefault(old_module, {})[old] = f"{new_module}:{new}" if new else new_module
    return moved


#: By old module and old name: "module" if the name is the same there, else "module:name".
MOVED = _by_old_name()
