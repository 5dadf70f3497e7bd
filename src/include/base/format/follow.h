/*
 * follow.h
 *	  FOLLOW entries, which replicate the data of another cluster during a live migration.
 *
 * An entry has one action.  The EntryFollow is followed by `count` items, each padded to 8 bytes:
 *	  BEGIN		no items: the cluster, which must be empty, starts to replicate from `source`
 *	  VERSIONS	EntryVersion, key, value: versions of keys in the order of revisions.  With this
 *				entry, all changes up to the revision `number` are present
 *	  LEASES	EntryLeaseGrant: leases that exist in the source
 *	  PRUNE		no items: removes leases that have not been resent since the entry with the
 *				index `number`, in batches
 *	  COMPACT	no items: `number` is the revision to which the source is compacted
 *	  FORGET	no items: removes users and roles, in batches.  A protected standby refuses it
 *	  USERS		EntryAuth and its strings: changes that recreate the source's users and roles.
 *				`number` is 0, except in the last such entry: there it is their revision
 *	  END		an optional EntryFollowEnd, which the backend adds: the cluster starts to serve.  A
 *				`number` makes it skip, as in EntrySkip.  The backend sets it if `source` is 0
 *
 * rusdctl encodes these entries, and a backend checks them.
 *
 * src/include/base/format/follow.h
 */
#ifndef FORMAT_FOLLOW_H
#define FORMAT_FOLLOW_H

#include "base/format/entry.h"

typedef enum FollowAction
{
	FOLLOW_BEGIN = 1,
	FOLLOW_VERSIONS,
	FOLLOW_LEASES,
	FOLLOW_COMPACT,
	FOLLOW_FORGET,
	FOLLOW_USERS,
	FOLLOW_END,
	FOLLOW_PRUNE,
	FOLLOW_ACTION_END
} FollowAction;

/* Maximum number of users or roles that one FORGET entry removes. */
#define FOLLOW_FORGET_MAX 64
/* Maximum number of leases that one PRUNE entry removes. */
#define FOLLOW_PRUNE_MAX 256

/*
 * Added to the auth revision in the result of BEGIN if authentication was on in the source.  Older
 * versions neither ask for it nor set it.
 */
#define FOLLOW_AUTH_ENABLED (UINT64_C(1) << 63)

typedef struct EntryFollow
{
	uint32_t action; /* FollowAction */
	uint32_t count;  /* how many items follow this struct */
	uint64_t source; /* ID of the source cluster */
	/*
	 * In VERSIONS, COMPACT and USERS, a revision of the source.  In PRUNE, the index of an entry.
	 * In END, the revision to skip to.  Otherwise 0.
	 */
	uint64_t number;
	/*
	 * In USERS, 1 if authentication is on in the source, which protects the standby from this entry
	 * on.  Older versions set it only in the last one.  In BEGIN, 1 asks for
	 * FOLLOW_AUTH_ENABLED in the result.
	 */
	uint32_t enabled;
	uint32_t distance; /* in END with a `number`: as in EntrySkip */
} EntryFollow;

StaticAssert(sizeof(EntryFollow) == 32, "disk format");

typedef struct EntryFollowEnd
{
	int64_t floor, epoch, term; /* without a `number`: they become the cluster's SkipRecord */
} EntryFollowEnd;

/* A version of a key, with its revision in the source cluster. */
typedef struct EntryVersion
{
	int64_t main;
	uint64_t sub; /* position among the changes of that revision */
	int64_t create_revision;
	int64_t version;
	int64_t lease;
	uint32_t key_length;
	uint32_t value_length;
	/* 1 if this version deletes the key; value_length, version and lease are then 0. */
	uint32_t is_tombstone;
	uint32_t reserved;
} EntryVersion;

StaticAssert(sizeof(EntryVersion) == 56, "disk format");

static inline Bytes
version_key(const EntryVersion *version)
{
	return (Bytes){(const uint8_t *) (version + 1), version->key_length};
}

static inline Bytes
version_value(const EntryVersion *version)
{
	return (Bytes){(const uint8_t *) (version + 1) + version->key_length, version->value_length};
}

/* The entry must have passed follow_entry_is_valid(). */
static inline const EntryVersion *
follow_versions(const EntryFollow *follow)
{
	return (const EntryVersion *) (const void *) (follow + 1);
}

static inline const EntryVersion *
version_next(const EntryVersion *version)
{
	return (const EntryVersion *) (const void *) ((const uint8_t *) (version + 1) +
												  AlignUp((uint64_t) version->key_length +
															  version->value_length,
														  8));
}

static inline uint64_t
auth_item_length(const EntryAuth *auth)
{
	return sizeof(*auth) + (uint64_t) auth->name_length + auth->second_length + auth->third_length;
}

static inline const EntryAuth *
auth_item_next(const EntryAuth *auth)
{
	return (const EntryAuth *) (const void *) ((const uint8_t *) auth +
											   AlignUp(auth_item_length(auth), 8));
}

extern bool follow_entry_is_valid(const uint8_t *body, size_t length);
extern const char *follow_action_name(uint32_t action);

#endif /* FORMAT_FOLLOW_H */
