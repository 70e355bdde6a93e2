"""The settings of every Postgres that we start: the lab's servers, and the scratch server of explore."""

#: The major version of every new server. It is the newest on which the lab is tested. The volumes of an existing kind
#: cluster cannot start with another.
POSTGRES_VERSION = 18

#: The superuser.
ADMIN = "pghc_admin"

#: Megabytes of write-ahead log that a reader may lag. A cut link under full load adds 15 MB per second.
SLOT_MB = 512

#: For every server. A region has a few dozen connections, and all nine servers share one machine's memory.
POSTGRES: dict[str, str | int] = {
    "unix_socket_directories": "",
    "dynamic_shared_memory_type": "mmap",  # in the data directory, so that a killed server leaves nothing behind
    "password_encryption": "scram-sha-256",
    "max_connections": 60,
    "max_locks_per_transaction": 16,
    "max_prepared_transactions": 20,  # for two-phase commit; a replica needs at least its primary's value
    "shared_buffers": "32MB",
    "huge_pages": "off",
    "jit": "off",
    "autovacuum_max_workers": 2,
    "max_worker_processes": 16,
    "wal_level": "logical",
    "min_wal_size": "16MB",
    "max_wal_size": "256MB",
    "max_wal_senders": 16,
    "max_replication_slots": 16,
    # The log that a server keeps for absent readers. Beyond it their slots are given up; `pghc up` repairs that.
    "max_slot_wal_keep_size": f"{SLOT_MB}MB",
    "max_logical_replication_workers": 8,
    "hot_standby_feedback": "on",
    # Rows from other regions reach a primary's replicas within this time. The default, 200 ms, is longer than the delay
    # between any two regions.
    "wal_writer_delay": "10ms",
    "wal_receiver_status_interval": "1s",
    "wal_sender_timeout": "10s",
    "wal_receiver_timeout": "10s",
    # The interval at which a broken subscription or replica retries; the default is 5 s.
    "wal_retrieve_retry_interval": "200ms",
    "track_commit_timestamp": "on",
    "log_line_prefix": "%m [%p] %b ",
    "timezone": "UTC",
    "log_timezone": "UTC",
}

#: Options of initdb. Small segments of the log: a server that idles then has two of 4 MB, not of 16 MB.
INITDB = ("-U", ADMIN, "-A", "scram-sha-256", "-E", "UTF8", "--locale=C", "--wal-segsize=4", "--no-sync")

#: For servers whose machine is not expected to lose power. A process killed at any moment loses nothing by these
#: settings: what it had written is in the operating system's cache. Only a crash of the whole machine may damage data.
POSTGRES_NOT_DURABLE: dict[str, str | int] = {"fsync": "off", "full_page_writes": "off"}

#: Settings that came with a version.
POSTGRES_SINCE: dict[int, dict[str, str | int]] = {
    # Without helper processes for input and output, three a server.
    18: {"io_method": "sync", "max_active_replication_origins": 16},
}


def newer_settings(version: int) -> dict[str, str | int]:
    """The settings of `POSTGRES_SINCE` that this major version knows."""
    settings: dict[str, str | int] = {}
    for since, more in POSTGRES_SINCE.items():
        if version >= since:
            settings |= more
    return settings
