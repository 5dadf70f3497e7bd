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
#include "etcdformat/etcddir/v2keys.h"

typedef struct EtcdMember
{
	uint64_t id;
	bool is_learner;
	uint32_t url_count;
	char urls[CONFIG_URLS_MAX][CONFIG_URL_SIZE]; /* peer URLs */
} EtcdMember;

/* An ID depends on the second in which it was made, so only recently removed ones can recur. */
#define ETCD_REMOVED_KEPT 4096

typedef struct EtcdMembers
{
	uint32_t count;
	EtcdMember members[CONFIG_MEMBERS_MAX]; /* ordered by id */
	uint32_t removals;
	uint64_t removed[ETCD_REMOVED_KEPT]; /* a ring */
} EtcdMembers;

typedef struct EtcdSnapshot
{
	uint64_t index;
	uint64_t term;
	V2Keys v2_keys;
} EtcdSnapshot;

/*
 * Reads the contents of a *.snap file into a zeroed `snapshot`.  Returns false if it is corrupt or
 * exceeds rusd's limits.  In either case, the caller must call v2_keys_clear().
 */
must_check extern bool etcd_members_load(EtcdMembers *members, Bytes file, EtcdSnapshot *snapshot);

/* The learner limit is a flag of etcd, so the caller must say whether etcd has accepted a learner. */
typedef bool EtcdLearnerCheck(void *arg, uint64_t id, bool is_first);

/*
 * Applies a committed raftpb.ConfChange, or ignores it where etcd's ValidateConfigurationChange()
 * rejects it.  Returns false if the change is corrupt or exceeds rusd's limits.
 */
must_check extern bool etcd_members_change(EtcdMembers *members, Bytes change,
										   EtcdLearnerCheck *accepts_learner, void *arg);

/* Returns NULL if there is no such member. */
extern const EtcdMember *etcd_members_find(const EtcdMembers *members, uint64_t id);
extern bool etcd_members_was_removed(const EtcdMembers *members, uint64_t id);
/* A checksum of ids, roles and URLs. */
extern uint32_t etcd_members_digest(const EtcdMembers *members);

#endif /* ETCDDIR_MEMBERS_H */
