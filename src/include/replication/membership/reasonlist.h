/*
 * reasonlist.h
 *	  Why a member starts or waits: START_REASON(symbol, row, action, condition, message, advice).
 *
 * "make docs" generates the tables of doc/reference/starting.md from it.  start_explain() replaces the words in
 * angle brackets.  Between backquotes, they are whole commands.  There is deliberately no include guard.
 *
 * src/include/replication/membership/reasonlist.h
 */
/* clang-format off */
/* NOLINTBEGIN(bugprone-suspicious-missing-comma): the macro's argument count catches those */
#define HAS_NO_DATA "this member has no data, "
#define CHECK_VOLUME "check that the volume is mounted"
#define OR_BOOTSTRAP "; to start an empty cluster all the same, run `<bootstrap>` on <seed>"
#define USE_NEARBY "set --data-dir to that directory, or data-dir in the configuration file if there is one"
#define FORCES_NOTHING "--force-new-cluster is set, but the data directory has no data"
#define WAITS_FOR "the takeover from etcd waits for <member>: "
#define REJOIN_LATER "wait until the others serve, stop it, and run `<set-aside>`"
#define SET_ASIDE_HERE "stop it, run `<set-aside>`, which keeps its data, and start it again"
#define USE_ARCHIVE "stop each member with data, run `rusdctl set-aside --data-dir=DATA_DIR` there, and restore the archive with --restore-from-archive or, on each member with its own name and paths, `<restore archive>`"

START_SECTION("A leader is in reach, with `auto`")
START_REASON(OTHER_NAME, "other-name", BLOCK, "The leader calls another name",
	"the leader of cluster <detail> expects another --name at this URL", "correct --name or the declared list")
START_REASON(OTHER_TOKEN, "other-token", BLOCK, "The leader calls with another token",
	"the leader of cluster <detail> has another --initial-cluster-token", "use its token if this member is to join it")
START_REASON(OTHER_HISTORY, "other-history", BLOCK, "This removed member has data of another history",
	"the leader has another history than this member's data, as after force-new-cluster or a restore: <detail>",
	"see doc/disaster-recovery.md to keep them; to make this member join, " SET_ASIDE_HERE)
START_REASON(TWO_HISTORIES, "two-histories", BLOCK, "A listed member or a second leader has another history",
	"two clusters with different histories are reachable, and this member joins neither: <detail>",
	"compare the members with `ETCDCTL_ENDPOINTS= rusdctl endpoint status --endpoints=MEMBERS`, and stop the members of the unwanted cluster")
START_REASON(INVITED, "invited", JOIN, "The leader has added this member's candidate ID", "joining cluster <detail>", "")
START_REASON(BEING_ADDED, "being-added", WAIT, "The leader calls, but has not added it yet",
	"the leader of cluster <detail> adds this member once a majority of the voters is up to date, unless its server log asks for a removal first", "")
START_REASON(NOT_REPLACED, "not-replaced", BLOCK, "No leader calls, and a member has run at this URL",
	HAS_NO_DATA "but the cluster has it as member <detail>, and the leader has not offered to replace it",
	CHECK_VOLUME "; if it is lost, and this member is not declared or an upgrade is not finalized, run `ETCDCTL_ENDPOINTS= rusdctl member remove <detail> --endpoints=OTHER_MEMBER`, then add it again with `<member add>`")
START_REASON(ADDED, "added", JOIN, "`member add` has left an unused ID for this URL", "joining as member <detail>", "")
START_REASON(NOT_CALLED, "not-called", BLOCK, "A listed member has a leader that does not call",
	"<member> belongs to a running cluster, whose leader has not contacted this member", "check that it is declared (`ETCDCTL_ENDPOINTS= rusdctl member declare --endpoints=OTHER_MEMBER` shows the list) and reachable")

START_SECTION("The listed members, with `auto`")
START_REASON(COMPARING, "comparing", WAIT, "A member has data, and the archive is being read",
	"<member> has data but no leader; comparing it with the archive", "")
START_REASON(ARCHIVE_NEWEST, "archive-newest", BLOCK, "The archive is ahead of all members that respond",
	"the archive has the newest known copy, and <member> has data but no leader", "start the other members; if a majority is lost for good, " USE_ARCHIVE)
START_REASON(TARGET_BLOCKED, "target-blocked", BLOCK, "A member has data, and this one has a recovery target",
	"<member> still has data, which prevents the restore to --restore-to-time or --restore-to-revision",
	"to restore, which gives up its later writes, stop <member>, run `rusdctl set-aside --data-dir=DATA_DIR` on that member, and start it again; to cancel the restore and keep its data, remove the target")
START_REASON(NOT_COMPARED, "not-compared", BLOCK, "A member has data, and the archive is unreadable",
	"<member> has data but no leader, and the archive, which may be newer, cannot be read",
	"start the other members, or make the archive readable; if both are lost for good, run `rusdctl force-new-cluster --data-dir=DATA_DIR` on <member>")
START_REASON(NO_LEADER, "no-leader", BLOCK, "That member has the newest known copy", "<member> has data but no leader",
	"start the other members; if member add has just added this one, start it with --initial-cluster-state=existing; if a majority is lost for good, run `rusdctl force-new-cluster --data-dir=DATA_DIR` on <member>")
START_REASON(PEER_REMOVED, "peer-removed", BLOCK, "A removed member has kept its data", "<member> has data from an earlier cluster",
	"start that cluster, restore a backup, or run `rusdctl set-aside --data-dir=DATA_DIR` on that member")
START_REASON(MISMATCH, "mismatch", BLOCK, "A member has an unexpected name or token",
	"<member> responds with another --name or --initial-cluster-token", "compare the flags of both members")
START_REASON(MIXED_MODES, "mixed-modes", BLOCK, "An empty member has `new`", "<member> runs with --initial-cluster-state=new", "use auto on all members")
START_REASON(SILENT, "silent", BLOCK, "A probe has no answer", "<member> does not respond (<detail>)", "start that member, or check DNS, firewall and certificates")
START_REASON(HALF_JOINED, "half-joined", BLOCK, "Only a member without a complete store is left",
	"<member> lost its cluster before it had a complete copy", "stop <member>, run `rusdctl set-aside --data-dir=DATA_DIR` on that member, and start it again")
START_REASON(TARGETS_DIFFER, "targets-differ", BLOCK, "A member has a recovery target that the seed lacks",
	"this member and <member> differ in --restore-to-time or --restore-to-revision",
	"to restore a target and give up the later writes, set it on all members; to restore the latest state, remove the target on all members")
START_REASON(PEER_FORBIDS, "peer-forbids", BLOCK, "A member's flags forbid an empty cluster",
	"<member> has --allow-bootstrap=false or a recovery target, or cannot use its --restore-source", "restore a backup, or remove the flag to start an empty cluster")
START_REASON(ARCHIVES_DIFFER, "archives-differ", BLOCK, "A member awaits a restore that the seed cannot make",
	"<member> has an archive to restore, but this member has none", "give all members the same --archive-remote, --restore-source and --restore-from-archive")

START_SECTION("The listed members, with `new`")
START_REASON(RAN_BEFORE, "ran-before", REFUSE, "The cluster knows that this member has run",
	"member <detail> has already been bootstrapped, but its data is missing", "mount its volume, or remove and re-add the member with `ETCDCTL_ENDPOINTS= rusdctl member remove <detail> --endpoints=OTHER_MEMBER` and `<member add>`")
START_REASON(LATE_FOUNDER, "late-founder", BOOTSTRAP, "The cluster runs and expects this member, or half of it calls and `--allow-bootstrap` is true", "the other initial members have started", "")
START_REASON(PEER_HAS_DATA, "peer-has-data", REFUSE, "A member has other data, and the same token", HAS_NO_DATA "but <member> has the data of an earlier cluster",
	CHECK_VOLUME ", or restore the same backup here, or join that cluster with `<member add>` and --initial-cluster-state=existing" OR_BOOTSTRAP)
START_REASON(REINSTALL, "reinstall", BLOCK, "A member has data, and another token",
	HAS_NO_DATA "but <member> has the data of an earlier cluster with another --initial-cluster-token", "correct the token, or run `rusdctl set-aside --data-dir=DATA_DIR` on that member" OR_BOOTSTRAP)
START_REASON(SOURCE_SILENT, "source-silent", BLOCK, "A member has shown data since this start",
	"the member at <member> has data and connects to this member, or has shown data before, but does not respond", "start that member, or make it reachable" OR_BOOTSTRAP)
START_REASON(STALLED, "stalled", BLOCK, "A probe stalls, or has stalled and the member is unreachable since",
	"the member at <member> accepts connections and may have data, but does not respond", "make that member respond" OR_BOOTSTRAP)
START_REASON(REJECTED, "rejected", BLOCK, "A probe over TLS is rejected; ends after 10 s",
	"the member at <member> may have data, but the connection is rejected (<detail>)", "correct the peer certificates or secret")

START_SECTION("The listed members, with `existing`")
START_REASON(OTHER_MEMBERS, "other-members", REFUSE, "The cluster's peer URLs are not those listed", "<detail>", "use the --initial-cluster that member add prints")
START_REASON(NO_CLUSTER, "no-cluster", REFUSE, "No listed member returns a member list",
	"cannot fetch cluster info from peer urls: <detail>", "check --initial-cluster, and that its members run")

START_SECTION("Signs, settings and the archive")
START_REASON(LOOKING, "looking", WAIT, "The first probes, or a member's look at its archive, are in progress", "looking for the members of --initial-cluster", "")
START_REASON(PEER_ETCD, "peer-etcd", REFUSE, "A listed member is etcd, or waits for a takeover", "<member> has etcd's data, but this one is empty",
	"check --data-dir, or remove this member in etcd first; a takeover needs the data of all members, and rusd cannot join etcd")
START_REASON(PEER_SIGN, "peer-sign", REFUSE, "A listed member refuses for a reason below", "<member> has seen a sign of an earlier cluster", "its server log says which, and what to do")
START_REASON(REMOVED, "removed", BLOCK, "Only this removed member has data", "this member was removed, and no other has data",
	"restore a backup or this member's directory (doc/disaster-recovery.md); to start an empty cluster, " SET_ASIDE_HERE)
START_REASON(FORBIDDEN, "forbidden", REFUSE, "`--allow-bootstrap=false`, and nothing is to be restored", HAS_NO_DATA "and --allow-bootstrap=false forbids an empty cluster",
	"check that its volume is mounted; if its cluster still exists, rejoin it; restore a backup only if all members are lost")
START_REASON(NEARBY, "nearby", REFUSE, "A stopped store that was written to, or cannot be read, is in the parent or a child of the data directory, in `NAME.etcd` if a configuration file has `data-dir`, or in an ignored `--data-dir` if it has none; without `--data-dir`, also in any `*.etcd` with this member's URLs, if other hosts can connect",
	HAS_NO_DATA "but <detail> is a data directory too", USE_NEARBY OR_BOOTSTRAP)
START_REASON(NEARBY_BEFORE_RESTORE, "nearby-before-restore", BLOCK, "The same, with `--restore-from-archive`",
	HAS_NO_DATA "but <detail> is a data directory too, and may be ahead of the archive",
	USE_NEARBY "; to restore the archive instead, run `rusdctl set-aside --data-dir=DATA_DIR` on that directory")
START_REASON(SIGN_BEFORE_RESTORE, "sign-before-restore", BLOCK, "One of the next two, with `--restore-from-archive`",
	HAS_NO_DATA "but has seen an earlier cluster that may be ahead of the archive: <member> has connected to it or responded",
	"start that cluster and rejoin it; if its majority is lost for good, run `rusdctl force-new-cluster --data-dir=DATA_DIR` on a survivor, even a read replica; to restore the archive instead, stop all survivors and run `rusdctl set-aside --data-dir=DATA_DIR` there, then stop this member, and remove its file earlier-cluster")
START_REASON(UNLISTED, "unlisted", REFUSE, "A member that is not listed has shown data",
	HAS_NO_DATA "but <member>, which is not in --initial-cluster, has connected to it or responded with data", CHECK_VOLUME ", or list all members of that cluster, before any member remove, and rejoin it" OR_BOOTSTRAP)
START_REASON(REMEMBERED, "remembered", REFUSE, "The source of a stored sign is unknown or silent; if listed, for 10 s",
	HAS_NO_DATA "but has seen an earlier cluster at a previous start, or in a leader's call, and <member> has not responded as empty since", CHECK_VOLUME ", or start that cluster and rejoin it" OR_BOOTSTRAP)
START_REASON(NOTHING_TO_FORCE, "nothing-to-force", REFUSE, "`--force-new-cluster` where other hosts can connect, without an explicit `--allow-bootstrap=true`",
	FORCES_NOTHING, CHECK_VOLUME ", and --data-dir; if the flag is always set, add --allow-bootstrap=true" OR_BOOTSTRAP)
START_REASON(NOTHING_TO_FORCE_BEFORE_RESTORE, "nothing-to-force-before-restore", BLOCK, "The same, with `--restore-from-archive`",
	FORCES_NOTHING, CHECK_VOLUME ", and --data-dir; to restore the archive instead, remove the flag or add --allow-bootstrap=true")
START_REASON(READING, "reading", WAIT, "The archive has not responded yet", "reading --archive-remote or --restore-source", "")
START_REASON(ARCHIVE_FAULT, "archive-fault", REFUSE, "The archive is unreadable or unsuitable, or a restore has failed; the detail has the advice", "this member has no data", "<detail>")
START_REASON(OWNER_ALIVE, "owner-alive", BLOCK, "The seed sees another cluster write to the archive", HAS_NO_DATA "but a running cluster is writing to --archive-remote",
	"to clone it, name its archive in --restore-source and change --archive-remote; to join it, list its members; to replace it, stop it")
START_REASON(NO_BACKUP, "no-backup", BLOCK, "A recovery target is set, but nothing can be restored",
	"--restore-to-time or --restore-to-revision cannot be met, because <detail>", "correct --archive-remote and --initial-cluster-token, or remove the target")
START_REASON(ARCHIVE_IN_USE, "archive-in-use", REFUSE, "The archive has data that is not to be restored", HAS_NO_DATA "but <detail>", CHECK_VOLUME OR_BOOTSTRAP)
START_REASON(SNAP_DB, "snap-db", REFUSE, "An empty store's snapshot would replace what may be the last copy",
	"this member has lost its data, but member/snap/db has a snapshot of it",
	"move that file out of the data directory, then restore it with `<restore snapshot>`, or start again for an empty cluster")
START_REASON(NOTHING_TO_TAKE_OVER, "nothing-to-take-over", REFUSE, "`--take-over-etcd`, without an explicit `--allow-bootstrap=true`",
	"--take-over-etcd is set, but the data directory has no data",
	"set --data-dir to etcd's directory, or data-dir in the configuration file if there is one, and " CHECK_VOLUME "; to start an empty cluster, remove the flag or add --allow-bootstrap=true")
START_REASON(OWNER_UNKNOWN, "owner-unknown", WAIT, "The seed has not yet seen the archive idle for three heartbeat periods", "all members are empty: checking that no cluster writes to --archive-remote before restoring it", "")
START_REASON(WILL_RESTORE, "will-restore", WAIT, "As in the next row, on another member or before the second round", "all members are empty: <seed> is restoring <detail>", "")
START_REASON(RESTORE, "restore", RESTORE, "The seed has a backup, and has found all members empty twice", "all members are empty: <seed> is restoring <detail>", "")
START_REASON(WILL_BOOTSTRAP, "will-bootstrap", WAIT, "As in the next row, on another member or before the second round", "all members are empty: <seed> will bootstrap the cluster", "")
START_REASON(BOOTSTRAP, "bootstrap", BOOTSTRAP, "No other row applies", "starting an empty cluster", "")

START_SECTION("Forcing, by flag or command")
START_REASON(FORCE_STALE_FLAG, "force-stale-flag", REFUSE, "The flag was left in place, and members have joined",
	"--force-new-cluster is still set from the previous start, and would remove the other members and lose their newer writes",
	"start without the flag; if the quorum is lost again, then run `<force-new-cluster>`")
START_REASON(FORCE_NO_STORE, "force-no-store", REFUSE, "The store is corrupt, or has not arrived yet",
	"cannot force a new cluster from a member without a usable store", "use another member, or run `<salvage>`")
START_REASON(FORCE_REPAIRING, "force-repairing", REFUSE, "A WAL repair is in progress", "this member has not finished repairing its WAL, and lacks entries",
	"use another member, or run `<salvage>`; to accept the loss, move wal/corrupt.* to another directory")
START_REASON(FORCE_NO_MEMBER, "force-no-member", REFUSE, "The membership in its own WAL lacks this member",
	"member <member> is not among the members of its cluster, or was removed", "use another member")

START_SECTION("`rusdctl force-new-cluster`")
START_REASON(FORCE_NEEDLESS, "force-needless", RUN, "This member serves, and no other votes", "this member is already the only voter", "")
START_REASON(FORCE_EXPIRED, "force-expired", REFUSE, "The request is older than 10 minutes",
	"the request has expired, and the cluster may have recovered since", "if it has not, run `<force-new-cluster>` again")
START_REASON(FORCE_REMOVED, "force-removed", REFUSE, "This member was removed", "this member was removed from its cluster", "use another member, or stop this one, save its data with `<save>`, run `<set-aside>`, and restore that snapshot on the remaining members")
START_REASON(FORCE_HAS_LEADER, "force-has-leader", REFUSE, "This member or another knows a leader", "member <member> has a leader", "repair or replace the members that cannot reach it")
START_REASON(FORCE_STALLED, "force-stalled", REFUSE, "A member's best outcome is stalled", "member <member> accepts connections but does not respond", "wait for it, or stop it")
START_REASON(FORCE_REJECTED, "force-rejected", REFUSE, "A member's best outcome is rejected", "member <member> is running, but the connection is rejected (<detail>)",
	"correct the peer certificates or secret, or stop what listens at its URL")
START_REASON(FORCE_MAJORITY, "force-majority", REFUSE, "A majority has its data and responds", "a majority of the voters is running", "their server logs show why they elect no leader")
START_REASON(FORCE_ARCHIVE, "force-archive", REFUSE, "The archive is ahead of all members that respond", "the archive has later writes than this member",
	USE_ARCHIVE "; to discard those writes, start this member once with --force-new-cluster")
START_REASON(FORCE_BEHIND, "force-behind", REFUSE, "Another member has the newest copy", "member <member> has a newer Raft log", "run `rusdctl force-new-cluster --data-dir=DATA_DIR` there")
START_REASON(FORCE_TIE, "force-tie", REFUSE, "An equal copy wins the tie", "member <member> has the same Raft log and a lower ID", "run `rusdctl force-new-cluster --data-dir=DATA_DIR` there")
START_REASON(FORCE_PROBING, "force-probing", WAIT, "A member is silent, for up to four election timeouts", "member <member> may only be starting", "")
START_REASON(FORCE_UNCOMPARED, "force-uncompared", FORCE, "As in the next row, but the archive cannot be read within 20 s",
	"the archive could not be read, and may have later writes than this member", "keep it, and compare its last revision once it is readable")
START_REASON(FORCE, "force", FORCE, "No other row applies", "forcing a new cluster", "")

/* The rows above are the results of start_decide().  backup/takeover/ chooses among the rest. */
START_SECTION("Takeover from etcd")
START_REASON(TAKEOVER_WORKING, "takeover-working", WAIT, "This member compares, hashes, converts or offers its data",
	"the takeover from etcd <detail>", "")
START_REASON(TAKEOVER_PEER_WORKING, "takeover-peer-working", WAIT, "Another member has a step to finish",
	WAITS_FOR "<detail>", "")
START_REASON(TAKEOVER_SILENT, "takeover-silent", BLOCK, "A probe has no answer",
	WAITS_FOR "<detail>", "start rusd there with --take-over-etcd; new peer URLs need --initial-cluster-state=auto, and all members in --initial-cluster")
START_REASON(TAKEOVER_EMPTY, "takeover-empty", BLOCK, "One of etcd's members is empty",
	WAITS_FOR "it has no data", "check its --data-dir, or remove it in etcd first")
START_REASON(TAKEOVER_MISSING, "takeover-missing", BLOCK, "One of etcd's members is at none of the new URLs",
	WAITS_FOR "no member in --initial-cluster has its data", "check the volumes and the list, or remove it in etcd first")
START_REASON(TAKEOVER_MISMATCH, "takeover-mismatch", BLOCK, "A member has an unexpected name or token",
	WAITS_FOR "it has another <detail>", "compare the flags of both members")
START_REASON(TAKEOVER_FOREIGN, "takeover-foreign", BLOCK, "A member has an unexpected cluster or member ID",
	WAITS_FOR "<detail>", "check the volumes and --initial-cluster")
START_REASON(TAKEOVER_DUPLICATE, "takeover-duplicate", BLOCK, "Two volumes are copies of one member",
	WAITS_FOR "it has the same member ID as another one", "set the outdated copy aside")
START_REASON(TAKEOVER_LISTS_DIFFER, "takeover-lists-differ", BLOCK, "Two members disagree on etcd's membership",
	WAITS_FOR "they have different member lists", "check the volumes, or run etcd until all members are up to date")
START_REASON(TAKEOVER_MALFORMED, "takeover-malformed", BLOCK, "A report cannot be decoded",
	WAITS_FOR "its report is malformed or has no hashes", "run the same rusd on all members")
START_REASON(TAKEOVER_FINISHED, "takeover-finished", BLOCK, "A takeover was decided without this member",
	WAITS_FOR "it has finished a takeover", "if that was undone here, undo it on all members; if etcd had removed this member, " REJOIN_LATER)
START_REASON(TAKEOVER_ABSTAINS, "takeover-abstains", BLOCK, "One of the next two applies to another member",
	WAITS_FOR "a membership change is pending there, or etcd has removed it", "see its server log")
START_REASON(TAKEOVER_REMOVED, "takeover-removed", BLOCK, "etcd's database lists this member as removed",
	"etcd has removed this member", "to let it rejoin, " REJOIN_LATER)
START_REASON(TAKEOVER_PENDING, "takeover-pending", BLOCK, "etcd's WAL has a membership change that is not applied",
	"a membership change is pending", "if etcd had removed this member, " REJOIN_LATER "; otherwise start etcd on all members, wait until it is healthy, and stop it with SIGTERM")
START_REASON(TAKEOVER_REMOVED_NEWER, "takeover-removed-newer", BLOCK, "A removed member has continued on its own",
	"the takeover from etcd waits, because a member that etcd has removed here has newer data", "set aside the data that you give up")
START_REASON(TAKEOVER_DIFFERS, "takeover-differs", BLOCK, "The hashes differ, and no majority confirms the newest member's",
	"<detail>", "start etcd again, remove the corrupt member with `etcdctl member remove MEMBER_ID`, and repeat the takeover")
START_REASON(TAKEOVER_ALARM, "takeover-alarm", BLOCK, "The newest member may be corrupt",
	"etcd has a CORRUPT alarm that concerns <member>, which has the newest Raft log; nothing was changed", "start etcd again, remove the corrupt member, run `etcdctl alarm disarm`, and repeat the takeover")

#undef HAS_NO_DATA
#undef CHECK_VOLUME
#undef OR_BOOTSTRAP
#undef USE_NEARBY
#undef FORCES_NOTHING
#undef WAITS_FOR
#undef REJOIN_LATER
#undef SET_ASIDE_HERE
#undef USE_ARCHIVE
#undef START_SECTION
#undef START_REASON
/* NOLINTEND(bugprone-suspicious-missing-comma) */
