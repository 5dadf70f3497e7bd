/*
 * etcddir.h
 *	  Reads the Raft state of a stopped etcd member from its data directory.
 *
 * src/include/etcdformat/etcddir/etcddir.h
 */
#ifndef ETCDDIR_ETCDDIR_H
#define ETCDDIR_ETCDDIR_H

#include "etcdformat/bolt/read.h"
#include "etcdformat/etcddir/members.h"

#define ETCD_DATABASE "db"
#define ETCD_RUN_AGAIN                                                                             \
	"start etcd on all members, wait until it is healthy, and stop it with SIGTERM"
/* The processes of a killed server need a moment to release their locks. */
#define ETCD_LOCK_WAIT_MS 5000

typedef struct EtcdDirectory
{
	uint64_t cluster_id;
	uint64_t member_id;
	uint64_t term;
	uint64_t last_term; /* of the last entry in the Raft log */
	uint64_t last_index;
	uint64_t committed;      /* the Raft log is certainly committed up to here */
	uint64_t pending_change; /* index of a membership change after that, or 0 */
	uint64_t snapshot_index;
	uint64_t applied;    /* index of the last entry that the database contains */
	uint64_t revision;   /* of the database */
	uint64_t data_bytes; /* all key versions in the database, and all WAL entries after `applied` */
	char v2_key[128];    /* one key of the v2 API at the end of the Raft log, or "" */
	bool has_alarm;      /* at the end of the Raft log, a CORRUPT alarm names this member or none */
	bool has_writes;     /* a client has written, or a snapshot may hide that */
	EtcdMembers members;
	char message[512];
} EtcdDirectory;

/* etcdutl snapshot restore writes term 1, and etcd's first election ends it. */
static inline bool
etcddir_is_restored(const EtcdDirectory *directory)
{
	return directory->last_term == 1;
}

/*
 * `snap` and `wal` are the paths of etcd's two directories.  No function changes a file.  Each returns
 * false with an explanation in directory->message.
 */

/*
 * Proves that etcd is stopped, and holds its locks until the process exits.  `is_exclusive` also keeps
 * other readers out, and gives a killed process time to end.
 */
must_check extern bool etcddir_lock(EtcdDirectory *directory, const char *snap, const char *wal,
									bool is_exclusive);
/* For fs_each() on a WAL directory: takes only the locks on the segments.  Fails with errno. */
extern bool etcddir_lock_segment(void *arg, int dir_fd, const char *name);
/* Fails if the files are unreadable or inconsistent, or come from an unsupported version. */
must_check extern bool etcddir_read(EtcdDirectory *directory, const char *snap, const char *wal);
/* May a cluster start from the member that was read? */
must_check extern bool etcddir_check_source(EtcdDirectory *directory);
/* Fails if it has keys of the v2 API, unless --v2-deprecation gives them up. */
must_check extern bool etcddir_check_v2(EtcdDirectory *directory);
/* For a snapshot, which has no Raft state: fails if it comes from a newer etcd. */
must_check extern bool etcddir_check_snapshot(EtcdDirectory *directory, BoltFile *file);

#endif /* ETCDDIR_ETCDDIR_H */
