/*
 * takeover_int.h
 *	  Types and functions that the files of takeover/ share.
 *
 * src/backend/backup/takeover/takeover_int.h
 */
#ifndef TAKEOVER_INT_H
#define TAKEOVER_INT_H

#include "backup/takeover/copies.h"
#include "backup/takeover/takeover.h"
#include "etcdformat/etcddir/etcddir.h"
#include "storage/store/declared.h"

/* ---- files.c ---- */
/* In "member": the new rusd member until it is moved in. */
#define TAKEOVER_STAGING DATADIR_TAKEOVER
/* Leaves space for the names below these directories. */
#define TAKEOVER_PATH_BYTES (PATH_MAX - 2 * NAME_MAX)

typedef struct TakeoverPaths
{
	char member[TAKEOVER_PATH_BYTES];
	char staging[TAKEOVER_PATH_BYTES];
	char snap[TAKEOVER_PATH_BYTES];
	char wal[TAKEOVER_PATH_BYTES]; /* etcd's */
} TakeoverPaths;

/*
 * Functions that return false have logged the reason, except for the three predicates, which exit
 * on an error.
 */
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

/* ---- hashes.c ---- */
must_check extern bool hashes_summarize(const TakeoverPaths *paths, const EtcdDirectory *etcd,
										CopySummary *summary);
/* Sets point->hash.  It reads the whole database. */
must_check extern bool hashes_of_keys(const TakeoverPaths *paths, KeysHash *point);

/* ---- bitnami.c ---- */
must_check extern bool bitnami_check_data_dir(void);
/* The settings that only that image reads may be the ones that restrict access. */
must_check extern bool bitnami_check_settings(void);

/* ---- addresses.c ---- */
#define ADDRESS_TEXT_BYTES (CONFIG_URL_SIZE + 18)
#define ADDRESSES_TEXT_BYTES (CONFIG_MEMBERS_MAX * CONFIG_URLS_MAX * ADDRESS_TEXT_BYTES)

typedef struct Addresses
{
	const DeclaredList *list;  /* --initial-cluster, or NULL if only etcd's URLs count */
	const DeclaredMember *own; /* in the list */
	bool has_moved;            /* it has none of its URLs in etcd any more */
} Addresses;

must_check extern bool addresses_read(const EtcdDirectory *etcd, Addresses *addresses);
extern void addresses_assign(EtcdMember *member, const DeclaredMember *listed);
/* The text is "ID=URL,...".  Members that it lacks keep their URLs. */
extern void addresses_encode(const EtcdMembers *members, char text[ADDRESSES_TEXT_BYTES]);
extern void addresses_decode(const char *text, EtcdMembers *members);

/* ---- agree.c ---- */
/*
 * Waits until this member has won, or the winner is fenced.  Returns false if the members' data cannot
 * be taken over.  For the winner, `located` gets etcd's members with the URLs that they run at.
 */
must_check extern bool agree_decide(const TakeoverPaths *paths, const EtcdDirectory *etcd,
									Decision *decision, EtcdMembers *located);
/*
 * For a member whose data cannot take part.  If the others wait for its response, it responds until it
 * is stopped.  Otherwise this returns.
 */
extern void agree_abstain(const EtcdDirectory *etcd, StartReason reason);
/* For the fenced winner: offers the decision until all other members run rusd. */
extern void agree_confirm(const EtcdDirectory *etcd, const char *decision);

#endif /* TAKEOVER_INT_H */
