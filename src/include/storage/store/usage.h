/*
 * usage.h
 *	  Counts keys and bytes by key group, in steps, and finds the largest groups and keys.
 *
 * A group has the keys that begin with the same components.  A component ends with the separator.
 * UsageQuery.depth limits the number of components.  Each key counts only in the longest group
 * that it fits into.  With depth 2, "a/b/c/d" counts in the group "a/b/", and "a/x" in "a/".  "y"
 * has no component, so it counts in the group whose name is only the query's prefix.
 *
 * With `live_only`, the count uses the sums in the inner pages (btree/treesum.c) and reads one key
 * per group.  Otherwise it reads every version.
 *
 * No pin or page pointer is held between steps.  Each step has its own snapshot and resumes after
 * the last key.  So a count may take any time, but is not a consistent snapshot of keys that change
 * meanwhile.
 *
 * src/include/storage/store/usage.h
 */
#ifndef STORE_USAGE_H
#define STORE_USAGE_H

#include "base/utils/arena.h"
#include "storage/btree/btree.h"
#include "storage/store/snapshot.h"

/* Longer keys are truncated. */
#define USAGE_KEY_MAX 1024
#define USAGE_DEPTH_MAX 16
#define USAGE_ROWS_MAX 1000

/* The size of a group of keys.  Bytes are counted in the encoded KeyValues, as clients get them. */
typedef struct UsageSize
{
	uint64_t keys; /* how many exist now */
	uint64_t live_bytes;
	/* versions that a later one has replaced, and deletions: all that a compaction may remove */
	uint64_t old_versions;
	uint64_t old_bytes;
	/* Versions above the revision UsageQuery.since, both live and old ones. */
	uint64_t new_versions;
	uint64_t new_bytes;
} UsageSize;

typedef struct UsageRow
{
	UsageSize size;
	uint32_t length;
	/* The bytes with which all keys of the group begin, or the first bytes of a single key. */
	uint8_t key[USAGE_KEY_MAX];
} UsageRow;

/*
 * Collects the largest rows.  Until top_finish() sorts them, they form a heap whose top is the
 * smallest of these rows.
 */
typedef struct UsageTop
{
	UsageRow **rows;
	uint32_t capacity;
	uint32_t count; /* valid after top_finish() */
} UsageTop;

typedef struct UsageQuery
{
	Bytes prefix;    /* only keys that begin with it; at most USAGE_KEY_MAX bytes */
	Bytes separator; /* empty: each byte is a component */
	/* The maximum number of components after the prefix; at most USAGE_DEPTH_MAX. */
	uint32_t depth;
	/*
	 * How many of the largest groups, and of the largest keys, to report; at most USAGE_ROWS_MAX.
	 */
	uint32_t rows;
	int64_t since;  /* UsageSize.new_... counts versions above this revision */
	bool live_only; /* counts only the newest versions; faster, because the tree has their sums */
} UsageQuery;

/* Divides ascending keys into groups.  The groups of the last key are open: they may grow. */
typedef struct KeyGroups
{
	Bytes separator;
	uint32_t depth;
	uint32_t open; /* how many groups are open; each one is a part of the group before it */
	/* The name of the open group i is the first ends[i] bytes of `key`. */
	size_t ends[USAGE_DEPTH_MAX + 1];
	UsageSize sizes[USAGE_DEPTH_MAX + 1];
	uint8_t key[USAGE_KEY_MAX];
	uint64_t count; /* how many groups are complete and have keys */
	UsageTop top;
} KeyGroups;

typedef struct Usage
{
	UsageQuery question;
	UsageSize total;
	KeyGroups groups;
	UsageTop keys; /* the largest single keys; only if all versions are counted */
	/* Only with live_only: there were too many groups, so the last ones were not counted. */
	bool gave_up;
	/* Private to usage.c. */
	Arena *arena;
	uint8_t end[USAGE_KEY_MAX]; /* the first key after all keys with the prefix */
	size_t end_length;          /* 0: there is none */
	uint8_t *last;              /* the last key read, untruncated */
	size_t last_capacity;
	TreeKey next;        /* where the next step begins; its bytes are in `last` */
	UsageSize last_size; /* what was counted of the last key so far */
	UsageSize *group;    /* the group of the last key; NULL: there was no key yet */
	uint32_t steps;
} Usage;

/* The bytes that the query points to must live as long as the arena. */
extern Status usage_begin(Usage *usage, const UsageQuery *query, Arena *arena);
/*
 * Returns RUSD_AGAIN if the caller must call it again.  After RUSD_OK the count has ended, and
 * `total`, `groups.top` and `keys` can be used.
 *
 * With `live_only` the number of steps is limited.  If almost every key is a group of its own, the
 * limit may be reached before all groups are counted.  In that case `gave_up` is set, but `total`
 * is right.
 */
extern Status usage_step(Usage *usage, const Snapshot *snapshot);
/* Counts the live versions with this prefix in one call, which takes microseconds. */
extern Status usage_live(const Snapshot *snapshot, Bytes prefix, UsageSize *size);

/* ---- usage.c ---- */
/*
 * Returns the length of the name of the key's group.  The name is the beginning of the key: `from`
 * bytes, and then at most `depth` components.
 */
extern size_t group_name_length(Bytes key, size_t from, Bytes separator, uint32_t depth);
extern Status groups_begin(KeyGroups *groups, const UsageQuery *query, Arena *arena);
/*
 * Finds the group of a key, and returns the size of the group.  The caller must add the size of the
 * key to it.  Keys must come in ascending order.
 */
extern UsageSize *groups_enter(KeyGroups *groups, Bytes key);
/*
 * Sets *prefix to the name of the group that the latest key belongs to.  Returns true if all keys
 * that begin with this name belong to the same group.
 */
extern bool groups_is_whole(const KeyGroups *groups, Bytes *prefix);
extern void groups_end(KeyGroups *groups);
extern Status top_begin(UsageTop *top, uint32_t capacity, Arena *arena);
extern void top_offer(UsageTop *top, const UsageSize *size, Bytes key);
/* Puts the rows in order, the largest first. */
extern void top_finish(UsageTop *top);

/* ---- usage.c ---- */
/*
 * For the key "/registry/pods/default/web", *length becomes the length of "/registry/pods/".  It
 * becomes 0 if the key is too short.  Returns false if the key is not one of Kubernetes.
 */
extern bool kubernetes_resource(Bytes key, size_t *length);
#define KUBERNETES_NAME_BYTES (USAGE_KEY_MAX + 32)
/* Writes a human-readable name: "pods kube-system/" or "certificates.cert-manager.io". */
extern bool kubernetes_name(Bytes key, char name[KUBERNETES_NAME_BYTES]);

#endif /* STORE_USAGE_H */
