/*
 * filelist.h
 *	  Every file of a data directory, relative to "member".  Generates doc/reference/files.md.
 *
 * RUSD_FILE(name, variable rest of the name, FileRole in classify.c, meaning, writer, lifetime)
 *
 * src/include/bootstrap/datadir/filelist.h
 */
RUSD_FILE(VERSION_FILE_NAME, "", START, "feature level of the directory", "first start, applier",
		  "permanent")
RUSD_FILE(VERSION_FILE_NAME ".new", "", START, "its next version", "first start, applier",
		  "until renamed")
RUSD_FILE(CONTROL_FILE, "", DATA, "two copies of the recovery starting point", "checkpointer",
		  "permanent")
RUSD_FILE(CONTROL_FILE ".new", "", DATA, "a new control file", "server", "until renamed")
RUSD_FILE("data.", "N", DATA, "data file", "server", "until a Raft snapshot replaces it")
RUSD_FILE("map.", "N.M", DATA, "pages in use", "checkpointer", "as its data file")
RUSD_FILE(INCOMING_FOLDER, "", DATA, "Raft snapshot being received", "server",
		  "contents: until installed")
RUSD_FILE(ARCHIVE_FOLDER, "", DATA, "files that wait for archiving, and what this history replaces",
		  "archiver, restore, forcing", "waiting files: until archived")
RUSD_FILE(WAL_FOLDER, "", WAL, "WAL segments and state file, or a link to them", "WAL writer",
		  "permanent")
RUSD_FILE(WAL_KEY_NAME, "", SHARED, "spare copy of the [peer key](threat-model.md#peer-key)", "WAL writer", "permanent")
RUSD_FILE(WAL_STOP_NAME, "", SHARED, "keeps etcd from starting here", "startup", "permanent")
RUSD_FILE(WAL_FOLDER "/" WAL_SET_ASIDE_PREFIX, "*", SHARED, "corrupt segments", "WAL repair",
		  "see [repair](repair.md)")
RUSD_FILE(WAL_FOLDER_NEW, "", OWN, "link to the new `--wal-dir`", "startup",
		  "until the WAL has moved")
RUSD_FILE(WAL_FOLDER_OLD, "", OWN, "previous WAL directory", "startup", "until the WAL has moved")
RUSD_FILE(WAL_FOLDER "/" WALDIR_COPY_MARK, "", SHARED, "these segments are only copies", "startup",
		  "until the WAL has moved")
RUSD_FILE(SNAP_FOLDER, "", SHARED, "shows etcd scripts that data exists", "startup", "permanent")
RUSD_FILE(SNAPDB_FILE, "", SHARED, "snapshot", "`--snap-db-interval`", "while that flag is set")
RUSD_FILE(SNAPDB_NEXT, "", SHARED, "its next version", "`--snap-db-interval`", "until renamed")
RUSD_FILE(SNAPDB_RECEIPT, "", SHARED, "tells that snapshot from a foreign file",
		  "`--snap-db-interval`", "as the snapshot")
RUSD_FILE("../" DATADIR_MEMBER_MARK, "", SHARED, "the directory has the legacy layout", "startup",
		  "until `rusdctl set-aside`")
RUSD_FILE(DATADIR_LOCK_FILE, "", LOCK, "locked while any server process runs", "startup",
		  "permanent")
RUSD_FILE(DATADIR_PID_FILE, "", LOCK, "process ID; next to `member`", "postmaster",
		  "until shutdown")
RUSD_FILE(SIGN_FILE, "", START, "this empty member has seen an earlier cluster", "startup",
		  "until its sources respond as empty, or the member starts")
RUSD_FILE(BOOTSTRAP_FILE, "", START, "order to start an empty cluster", "`rusdctl bootstrap`",
		  "until the member has data; expires")
RUSD_FILE(FORCE_FILE, "", OWN, "order to force a new cluster, then its outcome",
		  "`rusdctl force-new-cluster`", "acts once; expires")
RUSD_FILE(FORCE_FLAG_FILE, "", OWN, "the previous start had `--force-new-cluster`", "startup",
		  "until a start without the flag")
RUSD_FILE(FENCE_FILE_PREFIX, "ID", OWN, "pending witness fence", "forcing",
		  "until the witness is fenced")
RUSD_FILE(ORIGINAL_FILE, "", OWN, "detects a copied directory", "member with a witness",
		  "as `control`")
RUSD_FILE(OLDDATA_PREFIX, "*.old", OWN, "data from before a removal", "removed member",
		  "until it has rejoined")
RUSD_FILE(OLDDATA_PREFIX "pending", "", OWN, "that data is being renamed", "removed member",
		  "until all is renamed")
RUSD_FILE(OLDDATA_PREFIX "member", "", OWN, "this member has had data", "removed member",
		  "until it has rejoined")
RUSD_FILE(OLDDATA_PREFIX "history.", "ID", OWN, "the history that includes that data",
		  "removed member", "as that data")
RUSD_FILE(DATADIR_RESTORING, "", OWN, "member being built; blocks the start",
		  "`rusdctl snapshot restore`, `import`", "until a restore finishes")
RUSD_FILE(DATADIR_RECOVERING, "", OWN, "download, and member being built",
		  "restore from the archive, rehearsal", "until finished or restarted")
RUSD_FILE(DATADIR_RECOVERED, "", OWN, "complete restored member", "restore from the archive",
		  "until moved in")
RUSD_FILE(DATADIR_TAKEOVER, "", SHARED, "member being converted from etcd", "takeover",
		  "until moved in")
RUSD_FILE(DATADIR_TAKEOVER "/" DATADIR_DECISION, "", SHARED, "this member's data was chosen",
		  "takeover", "until all members are fenced")
RUSD_FILE(WAL_FOLDER "/" ETCDLOG_FENCE, "", SHARED, "fence that keeps etcd out", "takeover",
		  "until undone")
RUSD_FILE("{snap,wal}/" DATADIR_ETCD_OLD, "", SHARED, "etcd's files", "takeover",
		  "until undone, or you delete them")
RUSD_FILE(AWAITED_FILE, "", OWN, "the only data that this member accepts", "takeover",
		  "until a start with that data")
RUSD_FILE(DATADIR_UNDOING, "", SHARED, "blocks the start", "`rusdctl undo-takeover`",
		  "until that command finishes")
RUSD_FILE(DATADIR_SETTING_ASIDE, "", SHARED, "files collected so far; blocks the start",
		  "`rusdctl set-aside`", "until that command finishes")
RUSD_FILE(DATADIR_SET_ASIDE, "TIME", IGNORED, "former data; next to `member` if possible",
		  "`rusdctl set-aside`", "until you delete it")
RUSD_FILE(DAMAGED_FILE, "", OWN, "previous data file", "`--corrupt-mend`",
		  "until the repair is verified")
RUSD_FILE(CORRUPT_FILE, "", OWN, "pages that failed verification", "server",
		  "until they are repaired")
RUSD_FILE(ERASE_FILE, "", OWN,
		  "removed data is still to be [erased](compaction.md#erasing-removed-data)",
		  "defragmentation", "until it is")
RUSD_FILE(SCRUB_FILE, "", OWN, "progress of the background scrub", "checkpointer", "permanent")
RUSD_FILE(FIGURES_FILE, "", OWN, "statistics of the last week", "collector", "permanent")
RUSD_FILE(TIMELINE_FILE, "", OWN, "times of revisions, and large deletes", "collector", "permanent")
RUSD_FILE("root-password-hash", "", OWN, "root's stored hash when it last matched this member's root password", "collector", "permanent")
RUSD_FILE("fixtures", "", SHARED, "generated certificates; next to `member`", "`--auto-tls`, `--peer-auto-tls`", "permanent")
#undef RUSD_FILE
