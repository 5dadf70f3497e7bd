/*
 * identity.h
 *	  Decides whether two members belong to the same history.
 *
 * Cluster and member ids follow from flags, so they survive the loss of all data.  A second bootstrap
 * or a restore then yields a cluster with the same ids and other entries.  Members tell such clusters
 * apart by the history id, which the leader draws (consensus/history.c), and by the origin, which a
 * restore computes.  They compare both before they exchange any Raft message.
 *
 * src/include/replication/history/identity.h
 */
#ifndef HISTORY_IDENTITY_H
#define HISTORY_IDENTITY_H

#include "base/ipc/root.h"

typedef struct HistoryIdentity
{
	RootHistory history;
	uint64_t log_term; /* of the last entry in the Raft log */
	/*
	 * The member has applied the entry that added it.  Before that it is still copying the history
	 * of the cluster that it joins, and may pass through earlier ids.
	 */
	bool is_member;
} HistoryIdentity;

/*
 * Finds the newest committed members that this node knows, for the postmaster.  Until the applier
 * has caught up after a start, these are the members that recovery has found.  Never waits.
 * Returns false if it cannot read the members, because the applier is writing them at this moment.
 */
extern bool node_members(const Shm *shm, RaftConfiguration *configuration);

/* Returns false if the identity is not known yet, for example during replay: try again later. */
extern bool identity_read(const Shm *shm, HistoryIdentity *identity);

/* Does this member have no data yet, only the origin of the data that it accepts (history/awaited.h)? */
extern bool identity_is_awaiting(const Shm *shm, const HistoryIdentity *own);

/*
 * Does `other` prove that this member belongs to another history?  `own` must have been read after
 * `other`, which may be of any age.
 */
extern bool identity_excludes(const HistoryIdentity *other, const HistoryIdentity *own);

/* Must these members refuse each other?  Both identities must be current. */
static inline bool
identity_conflicts(const HistoryIdentity *a, const HistoryIdentity *b)
{
	return identity_excludes(a, b) || identity_excludes(b, a);
}

/*
 * For each message of an open link whose hello said `other`.  Returns false if this member has entered
 * another history since.  *is_settled starts as false, and saves the check once its result is final.
 */
extern bool identity_recheck(const Shm *shm, const HistoryIdentity *other, bool *is_settled);

/*
 * Could `other`, despite a conflict, be an earlier state of this member's history?
 * Only then does it concern that member
 * if this history has removed its id.
 */
extern bool identity_may_precede(const HistoryIdentity *other, const HistoryIdentity *own);

/* The term of the last entry in the Raft log, or that of the vote floor which stands in for it. */
extern uint64_t identity_log_term(const Shm *shm);

#endif /* HISTORY_IDENTITY_H */
