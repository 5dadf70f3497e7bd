/*
 * permissions.h
 *	  The keys that a user may read and write.
 *
 * src/include/api/rpc/permissions.h
 */
#ifndef RPC_PERMISSIONS_H
#define RPC_PERMISSIONS_H

#include "storage/store/auth.h"

typedef struct KeyRange
{
	Bytes begin;
	Bytes end; /* the first key that is not in the range; data NULL: the range has no end */
} KeyRange;

/* The ranges are sorted.  Between two of them there is at least one key that is in neither. */
typedef struct KeyRanges
{
	KeyRange *ranges;
	uint32_t count;
} KeyRanges;

typedef struct StoredRole StoredRole;

/* Starts zeroed. */
typedef struct Permissions
{
	KeyRanges merged_read;
	KeyRanges merged_write;
	StoredRole *stored; /* the roles that are searched in the store */
	uint32_t stored_count;
} Permissions;

/* The result and its keys lie in the arena, so the roles may be freed. */
extern Status permissions_unite(const AuthRole *roles, uint32_t count, Arena *arena,
								Permissions *permissions);
/* range_end has the same meaning as in a request (KV-20 to KV-23). */
extern bool ranges_cover(const KeyRanges *ranges, Bytes key, Bytes range_end);

/*
 * Loads these roles.  The result refers to `names` and `arena`, but not to `work`.  Call
 * permissions_free() before freeing the arena, also after a failure.
 */
extern Status permissions_load(const Snapshot *snapshot, const Bytes *names, uint32_t count,
							   Arena *arena, Arena *work, Permissions *permissions);
/*
 * Returns RUSD_OK, RUSD_PERMISSION_DENIED, or why a role could not be read.  The snapshot must have
 * the auth revision at which the roles were loaded.
 */
extern Status permissions_check(Permissions *permissions, const Snapshot *snapshot, bool write,
								Bytes key, Bytes range_end);
/*
 * Like that for a single key.  Also finds an end, as in KeyRange, up to which the following keys are
 * permitted too.  It need not be the highest, and lies in the arena.
 */
extern Status permissions_covered_until(Permissions *permissions, const Snapshot *snapshot,
										bool write, Bytes key, Arena *arena, Bytes *end);
extern void permissions_free(Permissions *permissions);

#endif /* RPC_PERMISSIONS_H */
