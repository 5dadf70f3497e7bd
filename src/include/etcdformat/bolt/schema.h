/*
 * schema.h
 *	  What etcd keeps in its database file: the buckets, their keys, and the encoding of both.
 *
 * Messages are those of src/include/proto; numbers are big-endian, so that comparing their bytes
 * compares the numbers.
 *
 * src/include/etcdformat/bolt/schema.h
 */
#ifndef BOLT_SCHEMA_H
#define BOLT_SCHEMA_H

#include "etcdformat/bolt/read.h"

/* The buckets, in the order of their names, as they stand in the root bucket. */
typedef enum SchemaBucket
{
	SCHEMA_ALARM,      /* key: an AlarmMember; the value is empty */
	SCHEMA_AUTH,       /* keys: SCHEMA_AUTH_ENABLED, SCHEMA_AUTH_REVISION */
	SCHEMA_AUTH_ROLES, /* key: the role's name; value: an authpb.Role */
	SCHEMA_AUTH_USERS, /* key: the user's name; value: an authpb.User */
	SCHEMA_CLUSTER,    /* keys: SCHEMA_CLUSTER_VERSION, SCHEMA_CLUSTER_DOWNGRADE */
	/* Key: a revision.  Value: an mvccpb.KeyValue, with only `key` if this is a deletion. */
	SCHEMA_KEY,
	SCHEMA_LEASE, /* key: the lease's id, a number; value: a leasepb.Lease */
	/*
	 * Key: the member's id, in hexadecimal without leading zeros.  Value: JSON with id, peerURLs,
	 * isLearner, name and clientURLs.
	 */
	SCHEMA_MEMBERS,
	/* Key: the id of a removed member, as in SCHEMA_MEMBERS.  Value: the text SCHEMA_REMOVED. */
	SCHEMA_MEMBERS_REMOVED,
	SCHEMA_META, /* keys: the strings SCHEMA_META_... below */
	SCHEMA_BUCKETS
} SchemaBucket;

extern const char *const schema_bucket_names[SCHEMA_BUCKETS];

#define SCHEMA_AUTH_ENABLED "authEnabled"   /* one byte, 1 or 0 */
#define SCHEMA_AUTH_REVISION "authRevision" /* a number */

/* For example "3.7.0".  The key is missing until the cluster has decided on a version. */
#define SCHEMA_CLUSTER_VERSION "clusterVersion"
#define SCHEMA_CLUSTER_DOWNGRADE "downgrade" /* JSON: target-version, enabled */

#define SCHEMA_REMOVED "removed"

/*
 * Index and term of the last entry that was applied.  Only files of etcd 3.5 or later have the
 * term.
 */
#define SCHEMA_META_INDEX "consistent_index" /* a number */
#define SCHEMA_META_TERM "term"              /* a number */
#define SCHEMA_META_CONF_STATE "confState"   /* JSON: voters, auto_leave, ...; since etcd 3.5 */
#define SCHEMA_META_STORAGE "storageVersion" /* for example "3.7.0"; since etcd 3.6 */
/* The cluster's id, a number.  A restore refuses an archived log that has another id. */
#define SCHEMA_META_CLUSTER "rusdCluster"
/*
 * Each budget has a key that begins with this.  The BudgetOf as a digit and the name follow.  The value is
 * an EntryBudget with its name.  etcd ignores them.
 */
#define SCHEMA_META_BUDGET "rusdBudget"
#define SCHEMA_META_AUTH_OFF "rusdAuthDisabled"     /* only after `auth disable`: the number 1 */
#define SCHEMA_META_HISTORY "rusdHistory"           /* the history ID, if there is one: a number */
#define SCHEMA_META_HISTORY_INDEX "rusdIndex"       /* SCHEMA_META_INDEX, as rusd wrote it */
#define SCHEMA_META_RESTRICTIONS "rusdRestrictions" /* the record "auth-restrictions", if any */
#define SCHEMA_META_SKIP "rusdSkip"                 /* the record "skip", if any */
#define SCHEMA_META_STANDBY "rusdStandby"           /* only on a standby: its record "follow" */
#define SCHEMA_META_STANDBY_BUMP "rusdStandbyBump"  /* its record "follow-bump": a number */
#define SCHEMA_META_WITNESS "rusdWitness"           /* only with a witness: its id, a number */
/*
 * The next two keys have a revision as their value.  The first one has the revision of the newest
 * compaction.  The second one has the revision of the newest compaction that is finished, which
 * means that it has removed all old versions.
 */
#define SCHEMA_META_SCHEDULED "scheduledCompactRev"
#define SCHEMA_META_FINISHED "finishedCompactRev"

/*
 * The fields of a leasepb.Lease with this number or a higher one exist only in rusd (lease.proto).
 */
#define SCHEMA_LEASE_OWN 1001

#define SCHEMA_NUMBER_BYTES 8
extern void schema_put_number(uint8_t out[SCHEMA_NUMBER_BYTES], uint64_t number);
extern bool schema_take_number(Bytes bytes, uint64_t *number);

typedef struct SchemaRevision
{
	uint64_t main;
	uint64_t sub;
	bool is_tombstone;
} SchemaRevision;

/* The length of a tombstone's revision.  All other revisions are one byte shorter. */
#define SCHEMA_REVISION_MAX 18
extern size_t schema_put_revision(uint8_t out[SCHEMA_REVISION_MAX], const SchemaRevision *revision);
extern bool schema_take_revision(Bytes bytes, SchemaRevision *revision);
/* Returns the revision that the store had. */
extern uint64_t schema_newest_revision(BoltFile *file);

#endif /* BOLT_SCHEMA_H */
