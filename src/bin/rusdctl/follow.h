/*
 * follow.h
 *	  Shared by the files of the command follow.
 *
 * `ctl` is about the old cluster, and `taker` about the new one.
 *
 * src/bin/rusdctl/follow.h
 */
#ifndef RUSDCTL_FOLLOW_H
#define RUSDCTL_FOLLOW_H

#include "base/format/follow.h"
#include "ctl.h"

/* ---- followtake.c: the old cluster ---- */

extern const ProtobufCBinaryData follow_all_keys;

/* A linearizable read: who answers it has everything that the cluster has acknowledged. */
static inline Etcdserverpb__RangeRequest
any_read(void)
{
	Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;

	request.key = follow_all_keys;
	request.count_only = true;
	return request;
}

/*
 * Ends the program if the user has interrupted it.  Every loop that may take long must call this.
 */
extern void follow_heed_interrupts(void);
/*
 * Call this when a needed answer of the old cluster is missing.  Ends the program with `status`.
 * But if taker.is_looking is set, sets taker.misses_old and returns, because a later look asks
 * again.  If several looks fail in a row, only the first one prints `why`.
 */
extern void follow_miss_old(int status, const char *why);
/*
 * Connects to a member that has everything the old cluster has acknowledged.  If no such member
 * answers, calls follow_miss_old() and returns NULL.
 */
extern Client *follow_open(const char **endpoint);

/* ---- followtake.c: the new cluster ---- */

typedef struct Taker
{
	Access access;
	char **endpoints;
	size_t endpoint_count;
	bool is_switch;  /* --switch */
	uint64_t source; /* id of the old cluster */
	/*
	 * newest revision of the new cluster; some changes of this revision may still be missing there
	 */
	int64_t revision;
	int64_t told; /* all changes up to this revision were given to take_version() */
	/* the revision to which we have compacted the new cluster, or 0 if we have not done so yet */
	int64_t compacted;
	/* when to give up if a cluster does not answer, or INT64_MAX to wait for ever */
	int64_t deadline;
	/* A key in the new cluster has a lease whose time the new cluster does not know yet. */
	bool has_new_lease;
	/* The switch was made, by this command or another one.  The new cluster takes nothing more. */
	bool has_ended;
	/* A periodic look is under way.  If the old cluster fails, a later look tries again. */
	bool is_looking;
	bool misses_old; /* the old cluster has failed in this look, so the look has to end */
	/*
	 * The user was told that the old cluster has failed.  This stays true until a look has
	 * succeeded.
	 */
	bool is_missing_told;
} Taker;

extern Taker taker;

/* The functions below wait if the new cluster cannot serve, and end the program if it refuses. */

/*
 * Makes the new cluster follow the old one.  Returns the auth revision of the users that the new
 * cluster has, or 0 if it does not have all of them.
 */
extern uint64_t take_begin(void);
/* Adds a version of a key to the next entry.  take_flush() sends that entry. */
extern void take_version(const EntryVersion *version, const void *key, const void *value);
/* Returns true if versions are waiting for take_flush(). */
extern bool take_is_pending(void);
extern void take_flush(void);
extern void take_compaction(int64_t revision);
/* Makes the new cluster serve clients. */
extern void take_end(void);
/*
 * Returns the answer of the new cluster to HashKV, which the caller frees.  Returns NULL if
 * taker.has_ended is set.
 */
extern Etcdserverpb__HashKVResponse *taker_hash(void);

/*
 * Saves a snapshot of the old cluster in the file `path`, unless this file already exists.  Then
 * copies the keys with all their versions, the users and the roles, and deletes the file.
 */
extern void follow_snapshot(const char *path, bool only_users);
/* Ends the program if the old cluster is too old to be followed. */
extern void follow_check_version(void);
/*
 * Call this before follow_users().  `path` is the file for snapshots.  `revision` is the auth
 * revision of the users that the new cluster already has.
 */
extern void follow_users_begin(const char *path, uint64_t revision);
/* Copies users and roles to the new cluster, if they have changed. */
extern void follow_users(void);
/*
 * Copies the leases of the old cluster.  Returns the shortest granted time of these leases in
 * seconds, or 0 if there are none.
 */
extern int64_t follow_leases(void);

#endif /* RUSDCTL_FOLLOW_H */
