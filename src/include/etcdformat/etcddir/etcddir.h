/*
 * etcddir.h
 *	  Reads the Raft state of a stopped etcd member from its data directory.
 *
 * src/include/etcdformat/etcddir/etcddir.h
 */
#ifndef ETCDDIR_ETCDDIR_H
#define ETCDDIR_ETCDDIR_H

#include "etcdformat/etcddir/members.h"

#define ETCD_DATABASE "db"

typedef struct EtcdDirectory
{
	uint64_t cluster_id;
	uint64_t member_id;
	uint64_t term;
	uint64_t last_term; /* of the last entry in the Raft log */
	uint64_t last_index;
	uint64_t applied;    /* index of the last entry that the database contains */
	uint64_t revision;   /* of the database */
	uint64_t data_bytes; /* all key versions in the database, and all WAL entries after `applied` */
	bool has_v2_keys;
	EtcdMembers members;
	char message[512];
} EtcdDirectory;

/*
 * `snap` and `wal` are the paths of etcd's two directories.  Returns false, with an explanation in
 * directory->message, if they are unreadable or inconsistent, come from an unsupported version, or
 * have a membership change that is not known to be committed.  Changes no file.
 */
must_check extern bool etcddir_read(EtcdDirectory *directory, const char *snap, const char *wal);

#endif /* ETCDDIR_ETCDDIR_H */
