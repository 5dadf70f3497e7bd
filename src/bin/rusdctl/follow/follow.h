/*
 * follow.h
 *	  Declarations shared by the files of the follow command.
 *
 * `ctl` and `source` describe the old cluster, and `target` the new one.
 *
 * src/bin/rusdctl/follow/follow.h
 */
#ifndef RUSDCTL_FOLLOW_H
#define RUSDCTL_FOLLOW_H

#include "../ctl.h"
#include "base/format/follow.h"
#include "storage/store/skip.h"

/* The users and roles that the new cluster has. */
typedef struct CopiedUsers
{
	uint64_t revision; /* their auth revision in the old cluster, or 0 if some are missing */
	bool is_enabled;   /* authentication is known to have been on */
} CopiedUsers;

/* ---- source.c: the old cluster ---- */

typedef struct Source
{
	Failover failover;
	Client *client; /* that of `failover`, but NULL after any failure */
	Rpc *watch;
	char why[512];    /* that failure */
	CtlError error;   /* its text is `why` */
	int64_t revision; /* as of the last source_read() */
	/* The verified history had this auth revision at the store revision `seen_auth_at`. */
	uint64_t seen_auth_revision;
	int64_t seen_auth_at;
	/* As of the last source_save().  A skip changes the auth revision, which always causes one. */
	SkipRecord skip;
	uint64_t term; /* the highest in a response; 0 unless both clusters have the same ID */
	bool has_exact_progress; /* an older etcd may notify of progress before the events */
} Source;

extern Source source;

/* Exits if the user has interrupted the command.  Every long-running loop must call this. */
extern void follow_check_interrupts(void);
/* Exits with "the old cluster FINDING", the state of both clusters, and the user's options. */
does_not_return extern void source_refuse(const char *finding);
does_not_return extern void source_refuse_compacted(void);
/* Exits if the endpoints that respond belong to different clusters. */
extern void source_check_endpoints(void);

typedef struct SourceMembers
{
	const char **endpoints;
	size_t count;
} SourceMembers;

/* Returns the endpoints of --from, and a client URL of each member that responds at one. */
extern SourceMembers source_members(void);
/* Tries the rest of a round of endpoints.  Returns false if that round has failed. */
extern bool source_connect(void);
/*
 * Closes the connection.  All calls on it except the watch must be closed.  What the watch has
 * received remains readable until source_end_watch().
 */
extern void source_drop(CtlError error);
extern void source_end_watch(void);
/* Does the last failure show that the old cluster has authentication, and refuses this command? */
extern bool source_wants_credentials(void);
/* Exits if the response is from a different cluster than the first one. */
extern void source_check_header(const Etcdserverpb__ResponseHeader *header);
/* Opens source.watch for all keys. */
extern void source_watch(int64_t revision);
/* Requests a progress notification if the watch is behind source.revision. */
extern void source_ask_progress(void);

/* The next five return NULL or false if the connection is closed, or if they fail and close it. */

extern void *source_call(const RpcMethod *method, const ProtobufCMessage *request);
/* Sets source.revision with a linearizable read.  Exits if it has gone backwards. */
extern bool source_read(void);
extern bool source_is_compacted(int64_t revision);
/* Exits if the old cluster's version is too old, or its auth state precedes `copied`. */
extern const Etcdserverpb__AuthStatusResponse *source_users(CopiedUsers copied);
/* Saves a snapshot with everything that the old cluster has acknowledged. */
extern bool source_save(const char *path);

/*
 * HashKV for either cluster, limited only by target.deadline.  follow_hash_end() closes the call,
 * and returns NULL if it has failed.
 */
extern Rpc *follow_hash_begin(Client *client, int64_t revision);
extern const Etcdserverpb__HashKVResponse *follow_hash_end(Client *client, Rpc *call,
														   const char **why);

/* ---- target.c: the new cluster ---- */

typedef struct Target
{
	Access access;
	Access dest_user; /* --dest-user */
	Failover failover;
	bool is_switch;     /* --switch */
	uint64_t source_id; /* id of the old cluster */
	uint64_t id;        /* id of the new cluster */
	/* the new cluster's latest revision, which may be incomplete */
	int64_t revision;
	int64_t
		queued_revision; /* all changes up to this revision were given to target_add_version() */
	/* our last compaction of the new cluster, or 0 */
	int64_t compacted;
	/* for responses from either cluster; INT64_MAX waits forever */
	int64_t deadline;
	/* The new cluster has a key with a lease whose TTL it does not know yet. */
	bool has_new_lease;
	/* This command or another has made the switch.  The new cluster accepts no more entries. */
	bool is_promoted;
} Target;

extern Target target;

/* The functions below wait while the new cluster is unavailable, and exit if it refuses. */

/* Puts the new cluster into replication mode, unless it already is. */
extern CopiedUsers target_begin(void);
/* Adds a version of a key to the next entry.  target_flush() sends that entry. */
extern void target_add_version(const EntryVersion *version, const void *key, const void *value);
/* Returns true if versions are waiting for target_flush(). */
extern bool target_has_pending(void);
extern void target_flush(void);
extern void target_compact(int64_t revision);
/* Promotes the new cluster to serve clients. */
extern void target_promote(void);
/* These two make one attempt, and return NULL or false if it fails. */
extern const Etcdserverpb__HashKVResponse *target_hash(int64_t revision);
extern bool target_save(const char *path);

/* Read the compacted revision (0: none) and the auth revision of a snapshot. */
extern Status follow_file_compaction(BoltFile *file, int64_t *revision);
extern Status follow_file_auth_revision(BoltFile *file, uint64_t *revision);
/* Closes and deletes a snapshot.  Exits if `status`, the result of reading it, is an error. */
extern void follow_file_close(BoltFile *file, const char *path, Status status);
/*
 * Copies the keys with all their versions, the users and the roles from a snapshot of the old
 * cluster, and deletes the file.
 */
extern void follow_snapshot(const char *path, bool only_users);

/* The next three give up if the connection to the old cluster is closed. */

/* Copies users and roles if they have changed.  `path` is the file for a snapshot. */
extern void follow_users(const char *path);
/* Copies them only if the old cluster has authentication and the new one is still open. */
extern void follow_protection(const char *path);
/* Copies the old cluster's leases. */
extern void follow_leases(void);

/* ---- history.c ---- */

/*
 * Exits unless the connection leads to the history that the new cluster has copied.  Returns the
 * new cluster's last complete revision, or 0 if the connection has failed or target.is_promoted is
 * set.  `path` is the file for snapshots.
 */
extern int64_t history_verify(const char *path);

#endif /* RUSDCTL_FOLLOW_H */
