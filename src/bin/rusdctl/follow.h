/*
 * follow.h
 *	  Shared by the files of the command follow.
 *
 * `ctl` and `source` are about the old cluster, and `taker` about the new one.
 *
 * src/bin/rusdctl/follow.h
 */
#ifndef RUSDCTL_FOLLOW_H
#define RUSDCTL_FOLLOW_H

#include "base/format/follow.h"
#include "ctl.h"

/* The users and roles that the new cluster has. */
typedef struct CopiedUsers
{
	uint64_t revision; /* their auth revision in the old cluster, or 0 if some are missing */
	bool is_enabled;   /* authentication is known to have been on */
} CopiedUsers;

/* ---- followsource.c: the old cluster ---- */

typedef struct Source
{
	Client *client; /* NULL after any failure */
	Rpc *watch;
	const char *endpoint;
	char why[512];    /* the last failure */
	int64_t revision; /* as of the last source_read() */
	/* The verified history had the auth revision `seen_users` at the revision `seen_users_at`. */
	uint64_t seen_users;
	int64_t seen_users_at;
} Source;

extern Source source;

/*
 * Ends the program if the user has interrupted it.  Every loop that may take long must call this.
 */
extern void follow_heed_interrupts(void);
/* Ends the program with "the old cluster FINDING", what each side has, and the choices. */
does_not_return extern void source_refuse(const char *finding);
does_not_return extern void source_refuse_compacted(void);
/* Ends the program if the endpoints that respond belong to different clusters. */
extern void source_check_endpoints(void);
/* Sets *may_retry unless the endpoint has failed for a reason that waiting does not cure. */
extern bool source_connect(const char *endpoint, bool *may_retry);
/*
 * Closes the connection.  All calls on it except the watch must be closed.  What the watch has
 * received remains readable until source_end_watch().
 */
extern void source_drop(const char *why);
extern void source_end_watch(void);
/* Ends the program if the response is from another cluster than the first one was. */
extern void source_check_header(const Etcdserverpb__ResponseHeader *header);
/* Opens source.watch for all keys. */
extern void source_watch(int64_t revision);

/* The next five return NULL or false if the connection is closed, or if they fail and close it. */

extern void *source_call(const RpcMethod *method, const ProtobufCMessage *request);
/* Sets source.revision by a linearizable read.  Ends the program if it has gone backwards. */
extern bool source_read(void);
extern bool source_is_compacted(int64_t revision);
/* Ends the program if the old cluster is too old to be followed, or its users precede `copied`. */
extern const Etcdserverpb__AuthStatusResponse *source_users(CopiedUsers copied);
/* Saves a snapshot with everything that the old cluster has acknowledged. */
extern bool source_save(const char *path);

/*
 * HashKV for either cluster, limited only by taker.deadline.  follow_hash_end() closes the call, and
 * returns NULL if it has failed.
 */
extern Rpc *follow_hash_begin(Client *client, int64_t revision);
extern const Etcdserverpb__HashKVResponse *follow_hash_end(Client *client, Rpc *call,
														   const char **why);

/* ---- followtake.c: the new cluster ---- */

typedef struct Taker
{
	Access access;
	char **endpoints;
	size_t endpoint_count;
	bool is_switch;  /* --switch */
	uint64_t source; /* id of the old cluster */
	uint64_t id;     /* id of the new cluster */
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
} Taker;

extern Taker taker;

/* The functions below wait if the new cluster cannot serve, and end the program if it refuses. */

/* Makes the new cluster follow the old one, if it does not yet. */
extern CopiedUsers take_begin(void);
/* Adds a version of a key to the next entry.  take_flush() sends that entry. */
extern void take_version(const EntryVersion *version, const void *key, const void *value);
/* Returns true if versions are waiting for take_flush(). */
extern bool take_is_pending(void);
extern void take_flush(void);
extern void take_compaction(int64_t revision);
/* Makes the new cluster serve clients. */
extern void take_end(void);
/* These two make one attempt, and return NULL or false if it fails. */
extern const Etcdserverpb__HashKVResponse *taker_hash(int64_t revision);
extern bool taker_save(const char *path);

/* Read the compacted revision (0: none) and the auth revision of a snapshot. */
extern Status follow_file_compaction(BoltFile *file, int64_t *revision);
extern Status follow_file_auth_revision(BoltFile *file, uint64_t *revision);
/* Closes and deletes a snapshot that was read with this status.  An error ends the program. */
extern void follow_file_end(BoltFile *file, const char *path, Status status);
/*
 * Copies the keys with all their versions, the users and the roles from a snapshot of the old
 * cluster, and deletes the file.
 */
extern void follow_snapshot(const char *path, bool only_users);

/* The next two give up if the connection to the old cluster is closed. */

/* Copies users and roles if they have changed.  `path` is the file for a snapshot. */
extern void follow_users(const char *path);
/*
 * Copies the leases of the old cluster.  Returns the shortest granted time of these leases in
 * seconds, or 0 if there are none.
 */
extern int64_t follow_leases(void);

/* ---- followhistory.c ---- */

/*
 * Ends the program unless the connection leads to the history that the new cluster has copied.
 * Returns the last revision that the new cluster has completely, or 0 if the connection has failed
 * or taker.has_ended is set.  `path` is the file for snapshots.
 */
extern int64_t history_verify(const char *path);

#endif /* RUSDCTL_FOLLOW_H */
