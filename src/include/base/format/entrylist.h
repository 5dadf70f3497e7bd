/*
 * entrylist.h
 *	  The kinds of log records.  For a new kind, add a row here and the functions that it names.
 *
 * RUSD_ENTRY is for Raft entries, which have an index and are applied by every member.  Their
 * numbers are part of the disk and wire format and are never used again.  RUSD_LOCAL_ENTRY is for
 * records that belong to this member alone and have no index.  Numbers rise.
 *
 *	  proposer	BACKEND: a backend for its client, and the leader's raft where it has reason to.
 *				MEMBER: the raft of each member, whether it leads or not.  LEADER: only the leader's raft.
 *	  space		what happens when disk or cache are short of space.  TAKES: the entry is refused.  FREES: it is
 *				accepted unless it contains a put, or deletions have used up the disk.
 *				ALWAYS: it is accepted and may use the reserve
 *	  subject	DATA is refused under a CORRUPT alarm, CLUSTER is not (QUOTA-10)
 *	  payload	the data after the EntryHeader.  For `x` there are check_x() and describe_x() in
 *				format/entry.c, and json_x() in rusd_waldump/waldump.c
 *	  takes		for `x`, cost_x() and pages_x() in store/write/estimate.c tell how much the entry takes of the
 *				quota and of the cache
 *	  applied	for `x`, apply_x() in store/ applies the entry
 *	  since		ANY if the previous release knows the kind.  Otherwise `X`, and raft refuses proposals below the
 *				gate LEVEL_X (LEVEL_GATE() in format/entry.h)
 *	  rights	JUDGED: a client's entry takes effect only if its user has not been restricted since it was judged
 *				(AUTH-55).  FREE: it takes effect in any case.  Entries that raft itself proposes are never judged
 *
 * There is no include guard, because the list is expanded several times.
 *
 * src/include/base/format/entrylist.h
 */
#ifndef RUSD_LOCAL_ENTRY
#define RUSD_LOCAL_ENTRY(number, symbol, title, proposer, payload)
#endif

/*         number, symbol,         title,             proposer, space, subject, payload,   takes,   applied,      since, rights */
RUSD_ENTRY(1, EMPTY, "empty", LEADER, TAKES, CLUSTER, nothing, records, nothing, ANY,
		   FREE) /* a leader's first entry of its term */
RUSD_ENTRY(2, PUT, "put", BACKEND, TAKES, DATA, ops, ops, put, ANY, JUDGED)
RUSD_ENTRY(3, DELETE_RANGE, "delete-range", BACKEND, FREES, DATA, ops, ops, delete_range, ANY, JUDGED)
RUSD_ENTRY(4, TXN, "txn", BACKEND, FREES, DATA, ops, ops, txn, ANY, JUDGED)
RUSD_ENTRY(5, COMPACT, "compact", BACKEND, ALWAYS, DATA, compact, records, compact, ANY, FREE)
RUSD_ENTRY(6, ALARM, "alarm", BACKEND, ALWAYS, CLUSTER, alarm, records, alarm, ANY, FREE)
RUSD_ENTRY(7, MEMBER, "member", BACKEND, FREES, CLUSTER, member, records, member, ANY,
		   FREE) /* changes the members, also while space is short: a new one may have more */
RUSD_ENTRY(8, MEMBER_ATTRIBUTES, "member-attributes", MEMBER, TAKES, CLUSTER, member, records,
		   member, ANY, FREE) /* name and client URLs, published at start */
RUSD_ENTRY(9, CLUSTER_VERSION, "cluster-version", LEADER, TAKES, CLUSTER, version, records, version,
		   ANY, FREE)
/* Raises the level of the cluster once all members know the higher one (RUSD_LEVEL). */
RUSD_ENTRY(10, LEVEL, "level", LEADER, TAKES, CLUSTER, level, records, level, ANY, FREE)
/*
 * Contains the time of the leader's clock.  The leader writes this entry at most once a minute, and
 * only if other entries are written.
 */
RUSD_ENTRY(11, TIME, "time", LEADER, TAKES, CLUSTER, time, records, time, ANY, FREE)
RUSD_ENTRY(12, LEASE_GRANT, "lease-grant", BACKEND, TAKES, DATA, lease_grant, lease_grant,
		   lease_grant, ANY, JUDGED)
RUSD_ENTRY(13, LEASE_REVOKE, "lease-revoke", BACKEND, FREES, DATA, lease_revoke, lease_revoke,
		   lease_revoke, ANY, JUDGED)
/*
 * The remaining time of leases.  The next leader continues with it, instead of giving each lease
 * its full time again.
 */
RUSD_ENTRY(14, LEASE_REMAINING, "lease-remaining", LEADER, TAKES, CLUSTER, lease_remaining,
		   lease_remaining, lease_remaining, ANY, FREE)
/*
 * The next two kinds are accepted even if space is short (QUOTA-8).  An admin must still be able to
 * lock out a user.  A user must still be able to log in, because he must do so to delete keys.
 */
RUSD_ENTRY(15, AUTH, "auth", BACKEND, FREES, CLUSTER, auth, auth, auth, ANY, JUDGED)
RUSD_ENTRY(16, TOKEN, "token", BACKEND, FREES, CLUSTER, token, records, token, ANY, JUDGED)
/*
 * Data from the cluster that this cluster follows.  They have the same revisions in both clusters.
 */
RUSD_ENTRY(17, FOLLOW, "follow", BACKEND, TAKES, DATA, follow, follow, follow, ANY, JUDGED)
/*
 * Marks a state that can be restored from the archive.  Some of these entries also end a part of
 * the archive (archiver/README).
 */
RUSD_ENTRY(18, POINT, "point", LEADER, TAKES, CLUSTER, point, records, nothing, ANY, FREE)
/*
 * Says how full a member is.  Unlike an ENTRY_ALARM, it lets what exists go on, and the member takes it
 * back by itself.
 */
RUSD_ENTRY(19, FULL, "full", MEMBER, ALWAYS, CLUSTER, full, records, full, ANY, FREE)
/* Bounds what a user or the keys with a prefix may have.  An admin may do that while space is short. */
RUSD_ENTRY(20, BUDGET, "budget", BACKEND, FREES, CLUSTER, budget, records, budget, ANY, JUDGED)
/* Names the history of the cluster (history/identity.h). */
RUSD_ENTRY(21, HISTORY, "history", LEADER, TAKES, CLUSTER, history, records, history, ANY, FREE)
/* Raises the revision past those of a lost history (store/skip.h). */
RUSD_ENTRY(22, SKIP, "skip", LEADER, TAKES, CLUSTER, skip, records, skip, ANY, FREE)
/* Sets the peer key, or records that a member has it (network/peerkey/README). */
RUSD_ENTRY(23, PEER_KEY, "peer-key", MEMBER, ALWAYS, CLUSTER, peer_key, records, peer_key, PEER_KEY, FREE)

/* Term, vote and commit index, without an EntryHeader. */
RUSD_LOCAL_ENTRY(64, HARD_STATE, "hard-state", MEMBER, hard_state)
/* A client's Defragment call, for this member's applier.  Ignored when the log is replayed. */
RUSD_LOCAL_ENTRY(65, DEFRAGMENT, "defragment", BACKEND, nothing)
/*
 * Do not use the numbers 66 and 67 again.  Older programs used them for the questions that backends
 * ask raft, which are now in ipc/questionlist.h.
 */

#undef RUSD_LOCAL_ENTRY
