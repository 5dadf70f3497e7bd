/*
 * metriclist.h
 *	  The counters, gauges and histograms that each process keeps for itself.  /metrics shows their sums.
 *
 * RUSD_COUNTER(symbol, metric name, labels, help)
 * RUSD_GAUGE(symbol, metric name, help)
 *	Says what a process has at present.  The value is gone when the process ends.
 * RUSD_HISTOGRAM(symbol, metric name, first bound, per second, bounds, help)
 *	Counts times.  "per second": how many units of the bounds make a second.  Each bound is twice the one before it.
 * RUSD_PEER_COUNTER(symbol, metric name, labels, help)
 * RUSD_PEER_HISTOGRAM(symbol, metric name, labels, first bound, bounds, help)
 *	Has a value for each other member.  "labels" is the label that names this member: "To", "From" or "Remote".  With
 *	"Remote" a label "Local" names the own member.  If a counter has no metric name, peers.c computes another metric from it.
 *
 * A metric has etcd's name if etcd has the same thing.  All metrics together may take at most
 * SLOT_COUNTERS, SLOT_GAUGES and PEER_COUNTERS places.  Positions, sizes and the role of the member
 * are not counted by any process.  The other files of activity/ read them from shared memory.
 *
 * There is no include guard, because the list is expanded several times.  Each file that includes
 * the list defines the macros that it needs.
 *
 * src/include/base/activity/metriclist.h
 */
#ifndef RUSD_COUNTER
#define RUSD_COUNTER(symbol, name, labels, help)
#endif
#ifndef RUSD_GAUGE
#define RUSD_GAUGE(symbol, name, help)
#endif
#ifndef RUSD_HISTOGRAM
#define RUSD_HISTOGRAM(symbol, name, first, per_second, bounds, help)
#endif
#ifndef RUSD_PEER_COUNTER
#define RUSD_PEER_COUNTER(symbol, name, labels, help)
#endif
#ifndef RUSD_PEER_HISTOGRAM
#define RUSD_PEER_HISTOGRAM(symbol, name, labels, first_ns, bounds, help)
#endif

RUSD_COUNTER(RANGES, "etcd_mvcc_range_total", "", "Total number of ranges seen by this member.")
RUSD_COUNTER(PUTS, "etcd_mvcc_put_total", "", "Total number of puts seen by this member.")
RUSD_COUNTER(DELETES, "etcd_mvcc_delete_total", "", "Total number of deletes seen by this member.")
RUSD_COUNTER(TXNS, "etcd_mvcc_txn_total", "", "Total number of txns seen by this member.")
RUSD_COUNTER(PROPOSALS_FAILED, "etcd_server_proposals_failed_total", "",
			 "The total number of failed proposals seen.")
RUSD_COUNTER(RECEIVED_BYTES, "etcd_network_client_grpc_received_bytes_total", "",
			 "The total number of bytes received from grpc clients.")
RUSD_COUNTER(SENT_BYTES, "etcd_network_client_grpc_sent_bytes_total", "",
			 "The total number of bytes sent to grpc clients.")
RUSD_COUNTER(SNAPSHOTS_ENDED, "rusd_snapshots_ended_total", "",
			 "Responses canceled to free their snapshots, or after a compaction.")
RUSD_COUNTER(MEMORY_WAITS, "rusd_memory_waits_total", "",
			 "Requests delayed until --backend-memory was available.")
RUSD_COUNTER(MEMORY_REFUSED, "rusd_memory_refused_total", "",
			 "Requests rejected because --backend-memory was exhausted.")
RUSD_COUNTER(CONNECTIONS_ABANDONED, "rusd_connections_abandoned_total", "",
			 "Connections whose client left while they waited for a backend.")
RUSD_COUNTER(CONNECTIONS_REFUSED, "rusd_connections_refused_total", "",
			 "Connections rejected because --max-connections was reached, the accept queue was "
			 "full or fork failed.")
RUSD_COUNTER(HEALTH_SUCCESS, "etcd_server_health_success", "",
			 "The total number of successful health checks")
RUSD_COUNTER(HEALTH_FAILURES, "etcd_server_health_failures", "",
			 "The total number of failed health checks")
RUSD_COUNTER(WAL_CORRUPTIONS, "rusd_wal_corruptions_total", "",
			 "Number of corrupt or unreadable WAL segments found while running.")
RUSD_COUNTER(BACKENDS_KILLED, "rusd_backends_killed_total", "",
			 "Backends killed for pinning pages that other processes needed.")
RUSD_COUNTER(TLS_HANDSHAKES, "rusd_tls_handshakes_total", "result=\"full\"",
			 "Client and peer TLS handshakes: full, resumed or refused.")
RUSD_COUNTER(TLS_RESUMED, "rusd_tls_handshakes_total", "result=\"resumed\"",
			 "Client and peer TLS handshakes: full, resumed or refused.")
RUSD_COUNTER(TLS_REFUSED, "rusd_tls_handshakes_total", "result=\"refused\"",
			 "Client and peer TLS handshakes: full, resumed or refused.")
RUSD_COUNTER(HELD, "rusd_writes_held_total", "",
			 "Times a write was throttled because its user exceeded its fair share.")
RUSD_COUNTER(
	PAUSED, "rusd_connection_pauses_total", "",
	"Times a user's calls on a connection were throttled because it exceeded its CPU share.")
RUSD_COUNTER(BUDGET_HELD, "rusd_budget_writes_held_total", "",
			 "Times a write was throttled by its user's rate limit.")
RUSD_COUNTER(BUDGET_BYTES, "rusd_budget_refused_total", "budget=\"bytes\"",
			 "Requests rejected because a budget was exhausted.")
RUSD_COUNTER(BUDGET_WRITES, "rusd_budget_refused_total", "budget=\"writes\"",
			 "Requests rejected because a budget was exhausted.")
RUSD_COUNTER(BUDGET_WATCHES, "rusd_budget_refused_total", "budget=\"watches\"",
			 "Requests rejected because a budget was exhausted.")
RUSD_COUNTER(BUDGET_CONNECTIONS, "rusd_budget_refused_total", "budget=\"connections\"",
			 "Requests rejected because a budget was exhausted.")
RUSD_COUNTER(ACCEPT_BACKLOG, "rusd_accept_backlog_total", "",
			 "Connections admitted while the accept queue had a backlog.")
RUSD_COUNTER(HANDSHAKE_WAITS, "rusd_handshake_waits_total", "",
			 "Times the accept queue was checked and --max-handshakes delayed an address.")
RUSD_COUNTER(FORKS_AVOIDED, "rusd_forks_avoided_total", "",
			 "Connections pooled by the rate limit on short-lived dedicated backends.")
RUSD_COUNTER(LOGIN_WAITS, "rusd_login_waits_total", "",
			 "Times a connection found password hashes of other connections ahead of its own.")
RUSD_COUNTER(CALLS_BACKLOGGED, "rusd_calls_backlogged_total", "",
			 "New calls deferred to a later event loop iteration by the work budget.")
RUSD_COUNTER(CALLS_LIMITED, "rusd_calls_limited_total", "",
			 "Reads and writes queued by a connection's adaptive concurrency limit.")
RUSD_COUNTER(STALE_INPUT, "rusd_stale_input_total", "",
			 "Socket reads of client data that had waited for 50 ms or more.")
RUSD_COUNTER(INPUT_PAUSES, "rusd_input_pauses_total", "",
			 "Times a writing connection was not read because --backend-memory was short.")
RUSD_COUNTER(REPLY_SLOT_WAITS, "rusd_write_slot_waits_total", "",
			 "Writes queued because their client had its share of a connection's writes in flight.")
RUSD_COUNTER(LOW_PRIORITY, "rusd_low_priority_iterations_total", "",
			 "Backend event loop iterations that ran at low CPU priority.")
RUSD_COUNTER(BACKPRESSURE, "rusd_write_backpressure_total", "",
			 "Leader event loop iterations that limited writes because shared buffers were short.")
RUSD_COUNTER(WATCHES_QUEUED, "rusd_watches_queued_total", "",
			 "Resumed watches that had to wait for others to catch up.")
RUSD_COUNTER(WATCHES_ABANDONED, "rusd_watches_abandoned_total", "",
			 "Resumed watches whose client left before they began to catch up.")
RUSD_COUNTER(LEADER_CHANGES, "etcd_server_leader_changes_seen_total", "",
			 "The number of leader changes seen.")
RUSD_COUNTER(WITNESS_VOTES, "rusd_witness_votes_total", "",
			 "Votes that the witness granted to this member.")
RUSD_COUNTER(WITNESS_REQUESTS, "rusd_witness_requests_total", "",
			 "Requests sent to the witness. Writes need none while the members are connected.")
RUSD_COUNTER(HEARTBEATS_LATE, "etcd_server_heartbeat_send_failures_total", "",
			 "Leader event loop iterations more than two heartbeat intervals apart.")
RUSD_COUNTER(SLOW_APPLIES, "etcd_server_slow_apply_total", "",
			 "The total number of slow apply requests.")
RUSD_COUNTER(SLOW_READ_INDEXES, "etcd_server_slow_read_indexes_total", "",
			 "Read index requests slower than 500 ms.")
RUSD_COUNTER(FAILED_READ_INDEXES, "etcd_server_read_indexes_failed_total", "",
			 "The total number of failed read indexes seen.")
RUSD_COUNTER(PROMOTED, "etcd_server_learner_promote_successes", "",
			 "Successful learner promotions requested through this member.")
RUSD_COUNTER(WATCH_EVENTS, "etcd_debugging_mvcc_events_total", "",
			 "Total number of events sent by this member.")
RUSD_COUNTER(LEASES_GRANTED, "etcd_debugging_lease_granted_total", "",
			 "The total number of granted leases.")
RUSD_COUNTER(LEASES_REVOKED, "etcd_debugging_lease_revoked_total", "",
			 "The total number of revoked leases.")
RUSD_COUNTER(LEASES_RENEWED, "etcd_debugging_lease_renewed_total", "",
			 "The number of renewed leases seen by the leader.")
RUSD_COUNTER(LEASES_EXPIRED, "etcd_debugging_server_lease_expired_total", "",
			 "The total number of expired leases.")
RUSD_COUNTER(KEYS_EXPIRED, "etcd_debugging_store_expires_total", "",
			 "Total number of keys deleted by lease expiry.")
RUSD_COUNTER(KEYS_COMPACTED, "etcd_debugging_mvcc_db_compaction_keys_total", "",
			 "Total number of db keys compacted.")
RUSD_COUNTER(ARCHIVED, "rusd_archive_files_total", "result=\"archived\"",
			 "WAL parts and backups: archived, failed (will be retried) or given up (discarded).")
RUSD_COUNTER(ARCHIVE_FAILED, "rusd_archive_files_total", "result=\"failed\"",
			 "WAL parts and backups: archived, failed (will be retried) or given up (discarded).")
RUSD_COUNTER(ARCHIVE_LOST, "rusd_archive_files_total", "result=\"given up\"",
			 "WAL parts and backups: archived, failed (will be retried) or given up (discarded).")
RUSD_COUNTER(SPANS_EXPORTED, "rusd_trace_spans_exported_total", "",
			 "Spans that the trace collector has accepted.")
RUSD_COUNTER(SPANS_DROPPED, "rusd_trace_spans_dropped_total", "",
			 "Spans lost because the trace buffer was full or their export failed.")

RUSD_GAUGE(ARCHIVE_WAITING, "rusd_archive_waiting_bytes",
		   "Bytes of WAL parts and backups awaiting archiving.")
RUSD_GAUGE(ARCHIVE_CURRENT, "rusd_archive_current_timestamp_seconds",
		   "When --archive-remote was last up to date.")
RUSD_GAUGE(ARCHIVE_REVISION, "rusd_archive_revision",
		   "Revision up to which the archive restores this member's history; 0: none, or unknown.")
RUSD_GAUGE(ARCHIVE_REVISION_TIME, "rusd_archive_revision_timestamp_seconds",
		   "Time up to which the archive restores this member's history; 0: none, or unknown.")
RUSD_GAUGE(REHEARSAL_TIME, "rusd_archive_rehearsal_timestamp_seconds",
		   "Last successful rehearsal, or first use of --archive-remote.")
RUSD_GAUGE(REHEARSAL_FAILED, "rusd_archive_rehearsal_failed", "1 if the last rehearsal failed.")
RUSD_GAUGE(HELD, "rusd_connections_held",
		   "Connections whose writes are throttled by fair scheduling or a rate limit.")
RUSD_GAUGE(LOCK_WAITERS, "rusd_lock_waiters",
		   "Clients of this member that are waiting for a lock or election.")
RUSD_GAUGE(WATCH_STREAMS, "etcd_debugging_mvcc_watch_stream_total",
		   "Total number of watch streams.")
RUSD_GAUGE(WATCHERS, "etcd_debugging_mvcc_watcher_total", "Total number of watchers.")
RUSD_GAUGE(SLOW_WATCHERS, "etcd_debugging_mvcc_slow_watcher_total",
		   "Total number of unsynced slow watchers.")
RUSD_GAUGE(PENDING_EVENTS, "etcd_debugging_mvcc_pending_events_total",
		   "Number of watches with pending events.")

RUSD_HISTOGRAM(WAL_FSYNC, "etcd_disk_wal_fsync_duration_seconds", 1000000, 1000000000, 14,
			   "The latency distributions of fsync called by WAL.")
RUSD_HISTOGRAM(WAL_WRITE, "etcd_disk_wal_write_duration_seconds", 1000000, 1000000000, 14,
			   "The latency distributions of write called by WAL.")
RUSD_HISTOGRAM(DATA_SYNC, "etcd_disk_backend_commit_duration_seconds", 1000000, 1000000000, 14,
			   "Latency of data file syncs during checkpoints; writes do not wait for them.")
RUSD_HISTOGRAM(FILE_SENT, "etcd_disk_backend_snapshot_duration_seconds", 10000000, 1000000000, 17,
			   "The latency distribution of backend snapshots.")
RUSD_HISTOGRAM(LOCK_WAIT, "rusd_lock_wait_duration_seconds", 1000000, 1000000000, 22,
			   "Time that clients of this member waited before acquiring a contended lock or "
			   "winning an election.")
RUSD_HISTOGRAM(LEASE_TTL, "etcd_debugging_lease_ttl_total", 1, 1, 24,
			   "Bucketed histogram of lease TTLs.")

RUSD_PEER_COUNTER(SENT_BYTES, "etcd_network_peer_sent_bytes_total", "To",
				  "The total number of bytes sent to peers.")
RUSD_PEER_COUNTER(SENT_FAILURES, "etcd_network_peer_sent_failures_total", "To",
				  "Outgoing peer messages dropped for lack of a connection.")
RUSD_PEER_COUNTER(RECEIVED_BYTES, "etcd_network_peer_received_bytes_total", "From",
				  "The total number of bytes received from peers.")
RUSD_PEER_COUNTER(RECEIVED_FAILURES, "etcd_network_peer_received_failures_total", "From",
				  "Incoming peer messages that were corrupt or named the wrong sender.")
RUSD_PEER_COUNTER(DISCONNECTED, "etcd_network_disconnected_peers_total", "Remote",
				  "The total number of disconnected peers.")
RUSD_PEER_COUNTER(SENDS_BEGUN, "", "To", "Snapshot sends started.")
RUSD_PEER_COUNTER(SENDS_DONE, "etcd_network_snapshot_send_success", "To",
				  "Total number of successful snapshot sends")
RUSD_PEER_COUNTER(RECEIVES_BEGUN, "", "From", "Snapshot receives started.")
RUSD_PEER_COUNTER(RECEIVES_DONE, "etcd_network_snapshot_receive_success", "From",
				  "Total number of successful snapshot receives")
RUSD_PEER_COUNTER(SENDS_FAILED, "", "To", "Failed snapshot sends.")
RUSD_PEER_COUNTER(RECEIVES_FAILED, "", "From", "Failed snapshot receives.")

RUSD_PEER_HISTOGRAM(ROUND_TRIP, "etcd_network_peer_round_trip_time_seconds", "To", 100000, 16,
					"Round-Trip-Time histogram between peers")
RUSD_PEER_HISTOGRAM(SEND_TIME, "etcd_network_snapshot_send_total_duration_seconds", "To", 100000000,
					10, "Total latency distributions of v3 snapshot sends")
RUSD_PEER_HISTOGRAM(RECEIVE_TIME, "etcd_network_snapshot_receive_total_duration_seconds", "From",
					100000000, 10, "Total latency distributions of v3 snapshot receives")

#undef RUSD_COUNTER
#undef RUSD_GAUGE
#undef RUSD_HISTOGRAM
#undef RUSD_PEER_COUNTER
#undef RUSD_PEER_HISTOGRAM
