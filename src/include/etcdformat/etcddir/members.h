/*
 * members.h
 *	  Reconstructs the membership of an etcd cluster from a Raft snapshot file and later WAL entries.
 *
 * src/include/etcdformat/etcddir/members.h
 */
#ifndef ETCDDIR_MEMBERS_H
#define ETCDDIR_MEMBERS_H

#include "base/format/walformat.h"
#include "base/utils/config.h"

typedef struct EtcdMember
{
	uint64_t id;
	bool is_learner;
	uint32_t url_count;
	char urls[CONFIG_URLS_MAX][CONFIG_URL_SIZE]; /* peer URLs */
} EtcdMember;

typedef struct EtcdMembers
{
	uint32_t count;
	EtcdMember members[CONFIG_MEMBERS_MAX]; /* ordered by id */
} EtcdMembers;

typedef struct EtcdSnapshot
{
	uint64_t index;
	uint64_t term;
	bool has_v2_keys; /* clients of the v2 API have stored something */
} EtcdSnapshot;

/* Reads the contents of a *.snap file.  Returns false if it is corrupt or exceeds rusd's limits. */
must_check extern bool etcd_members_load(EtcdMembers *members, Bytes file, EtcdSnapshot *snapshot);

/*
 * Applies a committed raftpb.ConfChange.  Like etcd, it ignores one that is not valid for these
 * members.  The learner limit is a flag of etcd, so was_added() must say whether etcd accepted a second
 * learner.  Returns false if the change is corrupt or exceeds rusd's limits.
 */
must_check extern bool etcd_members_change(EtcdMembers *members, Bytes change,
										   bool (*was_added)(void *arg, uint64_t id), void *arg);

/* Returns NULL if there is no such member. */
extern const EtcdMember *etcd_members_find(const EtcdMembers *members, uint64_t id);
/* A checksum of ids, roles and URLs. */
extern uint32_t etcd_members_digest(const EtcdMembers *members);

#endif /* ETCDDIR_MEMBERS_H */
