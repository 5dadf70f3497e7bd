/*
 * takeover_int.h
 *	  Types and functions that the files of takeover/ share.
 *
 * src/backend/backup/takeover/takeover_int.h
 */
#ifndef TAKEOVER_INT_H
#define TAKEOVER_INT_H

#include "backup/takeover/decision.h"
#include "backup/takeover/takeover.h"
#include "etcdformat/etcddir/etcddir.h"

/* ---- files.c ---- */
/* In "member": the new rusd member until it is moved in. */
#define TAKEOVER_STAGING DATADIR_TAKEOVER
/* Leaves room for the names below these directories. */
#define TAKEOVER_PATH_BYTES (PATH_MAX - 2 * NAME_MAX)

typedef struct TakeoverPaths
{
	char member[TAKEOVER_PATH_BYTES];
	char staging[TAKEOVER_PATH_BYTES];
	char snap[TAKEOVER_PATH_BYTES];
	char wal[TAKEOVER_PATH_BYTES]; /* etcd's */
} TakeoverPaths;

/* Functions that return false have logged the reason, except for the three tests. */
must_check extern bool takeover_paths(TakeoverPaths *paths);
extern bool takeover_has(const char *directory, const char *name);
extern bool takeover_is_fenced(const TakeoverPaths *paths);
/* The staged member is complete only if the fence exists too. */
extern bool takeover_is_staged(const TakeoverPaths *paths);

/* Locks "member" until takeover_unlock(), if it exists. */
must_check extern bool takeover_lock(const TakeoverPaths *paths);
/* Takes etcd's own locks until the process exits. */
must_check extern bool takeover_lock_etcd(const TakeoverPaths *paths);
must_check extern bool takeover_fence(const TakeoverPaths *paths);
/* Moves etcd's files to etcd.old, or the rest of them. */
must_check extern bool takeover_set_aside(const TakeoverPaths *paths);
extern bool takeover_remove_staging(const TakeoverPaths *paths);
/* Logs an error about the path and errno, and returns false. */
extern bool takeover_failed(const char *message, const char *path);
/* Reads RUSD_INJECT: there is no shared memory yet. */
extern void takeover_load_injections(void);

/* ---- agree.c ---- */
/*
 * Waits until this member has won, or the winner is fenced.  Returns false if the members' data cannot
 * be taken over.
 */
must_check extern bool agree_decide(const EtcdDirectory *etcd, Decision *decision);
/* For the fenced winner: offers the decision until all other members run rusd. */
extern void agree_confirm(const EtcdDirectory *etcd, const char *decision);

#endif /* TAKEOVER_INT_H */
