/*
 * conditionlist.h
 *	  The conditions of a member: RUSD_CONDITION(symbol, name, effect, detail, text).
 *
 * name		The label in the metric rusd_condition.  It never changes once it is released.
 * effect	A ConditionEffect.
 * detail	A ConditionDetail: what the number means that is raised with the condition.
 * text		The entry in the errors of the Status RPC.  rusdctl also shows a text that begins with
 *			"the witness " in the row of the witness.  A semicolon starts optional advice, which is
 *			printed after the detail and may change.  The part before it must not change, because
 *			rusdctl endpoint health recognizes the conditions of other versions by it.
 *
 * Each condition needs an alert in contrib/monitoring/alerts.yml and a runbook in doc/alerts.md.
 * Controllers take any Status error for a failure.  So a condition about another member, the
 * archive or a setting is at most a WARNING, unless it keeps this member from serving.
 *
 * There is no include guard, because the list is expanded several times.
 *
 * src/include/base/ipc/conditionlist.h
 */
RUSD_CONDITION(DATA_CORRUPT, "data-corrupt", CORRUPT, PAGE, "the data file is corrupt: see the server log; a cluster member normally repairs itself, so keep its data directory and stop no other member")
RUSD_CONDITION(WAL_CORRUPT, "wal-corrupt", CORRUPT, SEGMENT, "the WAL is corrupt or unreadable: see the server log; a cluster member normally repairs itself, but on a single node save a snapshot before restarting")
RUSD_CONDITION(METADATA_CORRUPT, "metadata-corrupt", CORRUPT, NONE, "a metadata file is corrupt and could not be rewritten: see the server log; check the disk, and stop no other member")
RUSD_CONDITION(VALUE_CORRUPT, "value-corrupt", UNFIT, NONE, "a stored value is corrupt, and is not repaired automatically: see the server log; other values remain readable")
RUSD_CONDITION(REPAIRING_DATA, "repairing-data", UNREADY, MEMBER, "repairing the data file from another member; this member still votes, and rusdctl activity shows the progress")
RUSD_CONDITION(REPAIRING_WAL, "repairing-wal", UNREADY, NONE, "repairing the WAL: this member cannot be elected until it has caught up with a leader; keep the other members running")
RUSD_CONDITION(REPAIR_NO_SOURCE, "repair-no-source", UNREADY, NONE, "the repair is waiting for a member with intact data: start one, or run rusdctl salvage; the server log has the command")
RUSD_CONDITION(REPAIR_NO_SPACE, "repair-no-space", UNREADY, NONE, "the repair is waiting for disk space for a second copy of the data; free or add space, but keep the data directory")
RUSD_CONDITION(REPAIR_NO_QUORUM, "repair-no-quorum", UNREADY, NONE, "the repair is waiting for a leader, which only members with an intact WAL can elect: start all members")
RUSD_CONDITION(REPAIR_DISABLED, "repair-disabled", UNREADY, NONE, "automatic repair requires another member and --corrupt-mend: replace this member after rusdctl set-aside, or run rusdctl salvage if none is intact; see the server log")
RUSD_CONDITION(HISTORY_MISMATCH, "history-mismatch", WARNING, MEMBER, "history mismatch: a peer has unrelated data; it is refused, and either side may have the only copy of some writes: see doc/disaster-recovery.md")
RUSD_CONDITION(WITNESS_NOT_FENCED, "witness-not-fenced", WARNING, NONE, "witness not fenced: keep the former members stopped, because they could still win its vote")
RUSD_CONDITION(WITNESS_FENCED, "witness-fenced", WARNING, NONE, "the witness is fenced: a member was started with --force-new-cluster; it no longer votes in this cluster: see Messages in doc/reference/witness.md")
RUSD_CONDITION(WITNESS_LOST, "witness-lost", WARNING, NONE, "the witness has lost its record: remove it, and add it anew")
RUSD_CONDITION(WITNESS_NO_RECORD, "witness-no-record", WARNING, NONE, "the witness has no record that this member can see: check that all members share its storage, then remove it and add it again")
RUSD_CONDITION(WITNESS_READ_ONLY, "witness-read-only", WARNING, NONE, "the witness rejects writes from this member: check its permissions and free space; until then, failover to this member may not work")
RUSD_CONDITION(WITNESS_UNCONFIRMED, "witness-unconfirmed", WARNING, MEMBER, "the witness is not confirmed by a voter, which may be down, outdated or using different storage; failover may not work: check that voter and its mount")
RUSD_CONDITION(WITNESS_NOT_PROMOTED, "witness-not-promoted", WARNING, NONE, "the witness is not promoted and cannot vote; there is no failover until you run rusdctl member promote with its ID, as the server log says")
RUSD_CONDITION(WITNESS_COPY, "witness-copied-directory", WARNING, NONE, "waiting for another member: this data directory is a copy, so it cannot use the witness; start the other member, or see Messages in doc/reference/witness.md")
RUSD_CONDITION(COMMIT_STALLED, "commit-stalled", UNREADY, NONE, "entries are not being committed: waiting for a quorum to store them; writes time out, but serializable reads work: check the members' disks and network")
RUSD_CONDITION(REPLICATION_STALLED, "replication-stalled", WARNING, MEMBER, "replication to a connected follower is stalled; writes continue if the other voters form a quorum: check that follower's disk and network")
RUSD_CONDITION(NOT_REPLICATING, "not-replicating", UNREADY, NONE, "the leader cannot replicate to this member; its data may be stale, so use other members: check its disk, and the network in both directions")
RUSD_CONDITION(PEER_REFUSED, "peer-refused", WARNING, MEMBER, "a peer link was refused: see the server log; check that peer's certificate, cluster ID and version")
RUSD_CONDITION(PEER_CANNOT_RECONNECT, "peer-cannot-reconnect", WARNING, MEMBER, "a peer link is open, but new connections to that peer fail: see the server log before restarting a member")
RUSD_CONDITION(PEER_KEY_PENDING, "peer-key-pending", NOTICE, MEMBER, "a member has not stored the peer key; any host can use its ID on the peer port: start that member, or remove it")
RUSD_CONDITION(ENTRY_TOO_LARGE, "entry-too-large", UNFIT, NONE, "an entry is too large for this member: raise --max-request-bytes; it stops replicating until it restarts with the value that the other members use")
RUSD_CONDITION(PROCESS_LIMIT, "process-limit", WARNING, NONE, "the data has outgrown a process limit of this member: raise ulimit -v or -f; it still serves, but stops when its data file is full")
RUSD_CONDITION(AWAITING_SNAPSHOT, "awaiting-snapshot", UNREADY, NONE, "waiting for a snapshot from the leader; use other members until this one has caught up: rusdctl activity shows the progress")
RUSD_CONDITION(SNAPSHOT_FAILING, "snapshot-failing", WARNING, MEMBER, "a snapshot transfer has failed: see the server log; the transfer is retried, and its receiver lags until then")
RUSD_CONDITION(SNAPSHOT_NO_SPACE, "snapshot-no-space", UNFIT, NONE, "waiting for disk space to receive a snapshot; this member cannot catch up until its disk can hold a second copy of the data")
RUSD_CONDITION(WAITING_TO_START, "waiting-to-start", UNREADY, NONE, "waiting for other members before it can start")
RUSD_CONDITION(AUTH_DISABLED, "auth-disabled", WARNING, NONE, "authentication is off although a root password is configured: run rusdctl auth enable, or remove the setting; the server log has the commands")
RUSD_CONDITION(ROOT_PASSWORD_MISMATCH, "root-password-mismatch", NOTICE, NONE, "--root-password-file or ETCD_ROOT_PASSWORD does not hold the password of root; the stored one remains valid: run rusdctl user passwd root as the server log says, or correct the setting")
RUSD_CONDITION(MEMBERSHIP_PENDING, "membership-pending", WARNING, NONE, "the members differ from the declared list: see rusdctl member declare and the server log")
RUSD_CONDITION(MEMBERS_FILE_PENDING, "members-file-pending", WARNING, NONE, "--members-file is unusable or differs from the declared list: see the server log; the declared list stays in force")
RUSD_CONDITION(INITIAL_CLUSTER_STALE, "initial-cluster-stale", WARNING, NONE, "--initial-cluster lacks members of this cluster, which is unsafe if this member loses its volume: update the flag and restart")
RUSD_CONDITION(SUPERSEDED, "superseded", UNREADY, NONE, "another cluster has replaced this one in the archive, so it accepts no writes; choose one as the server log says (rusdctl snapshot choose)")
RUSD_CONDITION(ARCHIVE_STOPPED, "archive-stopped", WARNING, CAUSE, "archiving has stopped: see the server log; clients are unaffected, but a restore from the archive would fail or lack new writes")
RUSD_CONDITION(ARCHIVE_FAILING, "archive-failing", WARNING, CAUSE, "cannot write to the archive or member/snap/db: see the server log; clients are unaffected, and rusd retries")
RUSD_CONDITION(ARCHIVE_BEHIND, "archive-behind", WARNING, NONE, "the archive is behind, so recent writes cannot be restored from it; clients are unaffected: check the destination and the server log")
RUSD_CONDITION(RESTORED, "restored", NOTICE, NONE, "this cluster was restored from an archive in the last 24 hours; writes that were not archived are missing")
RUSD_CONDITION(RESTORED_WITHOUT_WITNESS, "restored-without-witness", NOTICE, NONE, "this cluster had a witness before it was restored, and has none now; there is no failover until you add one")
RUSD_CONDITION(RESTORE_TARGET_UNUSED, "restore-target-unused", NOTICE, NONE, "the data was not restored to the target in --restore-to-time or --restore-to-revision; remove the flag, or see doc/reference/automatic-restore.md")
RUSD_CONDITION(TLS_RELOAD_FAILED, "tls-reload-failed", WARNING, NONE, "could not reload TLS files, so the previous ones remain in use: see the server log")
RUSD_CONDITION(SECURITY_SETTING_IGNORED, "security-setting-ignored", NOTICE, NONE, "a security setting has no effect: see the server log; this member may be less protected than intended")
RUSD_CONDITION(HELPER_FAILING, "helper-failing", WARNING, PROCESS, "a helper process keeps dying or cannot be started: see the server log")
