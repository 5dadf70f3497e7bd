/*
 * permissions.c
 *	  The keys that a user may read and write.
 *
 * Every connection caches the permissions of its users, so a large role must not be copied.  Small
 * roles are merged into sorted ranges.  The others stay in the store, whose pages all backends share,
 * and are searched there through a sparse index of bounded size.
 *
 * src/backend/api/rpc/permissions.c
 */
#include "rusd.h"

#include "api/rpc/permissions.h"
#include "auth.pb-c.h"

/* Sizes of records.  A permission takes about 40 bytes. */
#define MERGED_ROLE_MAX (16 * 1024)
#define MERGED_TOTAL_MAX (4 * 1024) /* unless memory is plentiful */
/* Merging takes about this many times the size of the records. */
#define MERGE_FACTOR 12

#define FENCES_MAX 128
#define FENCE_DISTANCE_MIN 2048
#define FENCE_KEY_MAX 256

/* ==== small roles ==== */

/*
 * Ranges that overlap or touch become one.  For example, permissions for [a, c) and [c, f) together
 * cover a request for [b, e).
 */

static int
compare_begins(const void *a, const void *b)
{
	return compare_bytes(((const KeyRange *) a)->begin, ((const KeyRange *) b)->begin);
}

static bool
is_zero(Bytes end)
{
	return end.length == 1 && end.data[0] == 0;
}

/* Returns true if the range ends at this key or at a later one. */
static bool
reaches(const KeyRange *range, Bytes key)
{
	return range->end.data == NULL || compare_bytes(range->end, key) >= 0;
}

/* ---- what is permitted ---- */

static bool
permits(const AuthPermission *permission, bool write)
{
	return permission->type == AUTHPB__PERMISSION__TYPE__READWRITE ||
		   permission->type ==
			   (write ? AUTHPB__PERMISSION__TYPE__WRITE : AUTHPB__PERMISSION__TYPE__READ);
}

/*
 * Gathers the ranges that these roles permit, sorts them, and unites those that overlap or touch.
 * Without a range_end, a range ends at the same key with a zero byte added (AUTH-28).
 */
static Status
permissions_unite_two(const AuthRole *roles, uint32_t count, bool write, Arena *arena,
					  KeyRanges *result)
{
	KeyRange *ranges;
	uint32_t most = 0, found = 0, last = 0;

	for (uint32_t i = 0; i < count; i++)
		most += roles[i].permission_count;
	ranges = arena_alloc(arena, (most + 1) * sizeof(*ranges));
	if (ranges == NULL)
		return RUSD_MEMORY_EXCEEDED;
	for (uint32_t i = 0; i < count; i++)
		for (uint32_t j = 0; j < roles[i].permission_count; j++)
		{
			const AuthPermission *permission = &roles[i].permissions[j];
			Bytes key = permission->key, end = permission->range_end;
			uint8_t *copy;

			if (!permits(permission, write))
				continue;
			copy = arena_zalloc(arena, key.length + 1 + end.length);
			if (copy == NULL)
				return RUSD_MEMORY_EXCEEDED;
			if (key.length > 0)
				memcpy(copy, key.data, key.length);
			if (end.length > 0)
				memcpy(copy + key.length + 1, end.data, end.length);
			ranges[found] = (KeyRange){.begin = {copy, key.length}, .end = {copy, key.length + 1}};
			if (is_zero(end))
				ranges[found].end = (Bytes){NULL, 0};
			else if (end.length > 0)
				ranges[found].end = (Bytes){copy + key.length + 1, end.length};
			found++;
		}
	qsort(ranges, found, sizeof(*ranges), compare_begins);
	for (uint32_t i = 1; i < found; i++)
	{
		if (!reaches(&ranges[last], ranges[i].begin))
			ranges[++last] = ranges[i];
		else if (ranges[i].end.data == NULL || !reaches(&ranges[last], ranges[i].end))
			ranges[last].end = ranges[i].end;
	}
	*result = (KeyRanges){.ranges = ranges, .count = Min(found, last + 1)};
	return RUSD_OK;
}

Status
permissions_unite(const AuthRole *roles, uint32_t count, Arena *arena, Permissions *permissions)
{
	Status status = permissions_unite_two(roles, count, false, arena, &permissions->merged_read);

	return status == RUSD_OK
			   ? permissions_unite_two(roles, count, true, arena, &permissions->merged_write)
			   : status;
}

/* ---- what is asked for ---- */

/* Returns the last range that begins at the key or before it, or NULL if there is none. */
static const KeyRange *
range_before(const KeyRanges *ranges, Bytes key)
{
	uint32_t low = 0;
	uint32_t high = ranges->count;

	while (low < high)
	{
		uint32_t middle = low + (high - low) / 2;

		if (compare_bytes(ranges->ranges[middle].begin, key) <= 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low == 0 ? NULL : &ranges->ranges[low - 1];
}

bool
ranges_cover(const KeyRanges *ranges, Bytes key, Bytes range_end)
{
	const KeyRange *range = range_before(ranges, key);

	if (range == NULL || (range->end.data != NULL && compare_bytes(range->end, key) <= 0))
		return false;
	if (range_end.length == 0)
		return true;
	return is_zero(range_end) ? range->end.data == NULL : reaches(range, range_end);
}

/* ==== large roles ==== */

/* The end of a range that only grows.  Ends are as in KeyRange. */
typedef struct Reach
{
	Bytes end;
	uint8_t *buffer;
	size_t capacity;
} Reach;

/* An entry of the sparse index.  It summarizes all permissions up to the one with this key. */
typedef struct Fence
{
	Bytes key;
	Bytes ends[2]; /* the highest end for reading and for writing */
	RolePosition after;
} Fence;

struct StoredRole
{
	Bytes name;
	RolePages pages; /* for which the index is valid */
	Fence *fences;
	uint32_t fence_count;
	Arena arena;         /* of the index */
	RolePosition resume; /* the current check has seen all permissions before this one */
};

static const Bytes lowest_key = {(const uint8_t *) "", 0};

static Bytes
end_of_permission(const AuthPermission *permission)
{
	if (permission->range_end.length == 0)
		return (Bytes){permission->key.data, permission->key.length + 1};
	return is_zero(permission->range_end) ? (Bytes){NULL, 0} : permission->range_end;
}

static bool
is_beyond(Bytes end, Bytes other)
{
	return other.data != NULL && (end.data == NULL || compare_bytes(end, other) > 0);
}

static Status
reach_extend(Reach *reach, Arena *work, Bytes end)
{
	if (!is_beyond(end, reach->end))
		return RUSD_OK;
	if (end.length > reach->capacity)
	{
		reach->capacity = 2 * end.length;
		reach->buffer = arena_alloc(work, reach->capacity);
		if (reach->buffer == NULL)
			return RUSD_MEMORY_EXCEEDED;
	}
	reach->end =
		end.data == NULL ? end : (Bytes){memcpy(reach->buffer, end.data, end.length), end.length};
	return RUSD_OK;
}

/* ---- the index ---- */

static bool
fence_copy(Arena *arena, Bytes bytes, Bytes *copy)
{
	uint8_t *data = bytes.data == NULL ? NULL : arena_alloc(arena, bytes.length);

	*copy = (Bytes){data == NULL ? NULL : memcpy(data, bytes.data, bytes.length), bytes.length};
	return data != NULL || bytes.data == NULL;
}

/* An end that does not exceed the key cannot matter to a search that has passed this fence. */
static Status
add_fence(StoredRole *role, Bytes key, const Reach reach[2], const RolePosition *after)
{
	Fence *fence = &role->fences[role->fence_count];
	Bytes ends[2];

	for (int write = 0; write < 2; write++)
		ends[write] = is_beyond(reach[write].end, key) ? reach[write].end : lowest_key;
	/* Long keys only make searches scan further. */
	if (Max(key.length, Max(ends[0].length, ends[1].length)) > FENCE_KEY_MAX)
		return RUSD_OK;
	fence->after = *after;
	if (!fence_copy(&role->arena, key, &fence->key) ||
		!fence_copy(&role->arena, ends[0], &fence->ends[0]) ||
		!fence_copy(&role->arena, ends[1], &fence->ends[1]))
		return RUSD_MEMORY_EXCEEDED;
	role->fence_count++;
	return RUSD_OK;
}

/* The reader must have just been opened. */
static Status
index_role(StoredRole *role, PermissionReader *reader)
{
	uint64_t length = reader->cell.value_length;
	uint64_t distance = Max(length / FENCES_MAX + 1, FENCE_DISTANCE_MIN);
	Reach reach[2] = {{.end = lowest_key}, {.end = lowest_key}};
	AuthPermission permission;
	Status status;

	arena_destroy(&role->arena);
	role->pages = (RolePages){.birth = UINT64_MAX};
	role->fence_count = 0;
	role->fences = arena_alloc(&role->arena, length / distance * sizeof(Fence));
	if (role->fences == NULL)
		return RUSD_MEMORY_EXCEEDED;
	while ((status = auth_read_permission(reader, &permission)) == RUSD_OK)
	{
		for (int write = 0; write < 2 && status == RUSD_OK; write++)
			if (permits(&permission, write))
				status = reach_extend(&reach[write], reader->arena, end_of_permission(&permission));
		if (status == RUSD_OK && reader->next.offset >= (role->fence_count + 1) * distance)
			status = add_fence(role, permission.key, reach, &reader->next);
		if (status != RUSD_OK)
			return status;
	}
	if (status != RUSD_END)
		return status;
	role->pages = reader->pages;
	return RUSD_OK;
}

/* Rebuilds the index if defragmentation or a Raft snapshot has moved the record. */
static Status
open_stored_role(StoredRole *role, PermissionReader *reader, const Snapshot *snapshot)
{
	Status status = auth_open_role(reader, snapshot, role->name);

	if (status != RUSD_OK ||
		(role->fences != NULL && memcmp(&role->pages, &reader->pages, sizeof(RolePages)) == 0))
		return status;
	return index_role(role, reader);
}

/* Returns the last fence at the key or before it, or NULL. */
static const Fence *
fence_before(const StoredRole *role, Bytes key)
{
	uint32_t low = 0, high = role->fence_count;

	while (low < high)
	{
		uint32_t middle = low + (high - low) / 2;

		if (compare_bytes(role->fences[middle].key, key) <= 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low == 0 ? NULL : &role->fences[low - 1];
}

/* ---- the search ---- */

/* A sweep from the requested key upwards, as far as permissions follow each other without a gap. */
typedef struct Sweep
{
	bool write;
	Bytes key;
	Bytes range_end;
	Reach reach;       /* all keys from `key` up to here are permitted */
	bool has_advanced; /* in this round over the roles */
	PermissionReader reader;
} Sweep;

static bool
sweep_is_done(const Sweep *sweep)
{
	Bytes end = sweep->reach.end;

	if (!is_beyond(end, sweep->key))
		return false;
	if (end.data == NULL || sweep->range_end.length == 0)
		return true;
	return !is_zero(sweep->range_end) && compare_bytes(end, sweep->range_end) >= 0;
}

/* `end` is that of a permission which begins at sweep->reach or before it. */
static Status
sweep_extend(Sweep *sweep, Bytes end)
{
	sweep->has_advanced |= is_beyond(end, sweep->reach.end);
	return reach_extend(&sweep->reach, sweep->reader.arena, end);
}

static Status
sweep_role(Sweep *sweep, StoredRole *role, const Snapshot *snapshot)
{
	Status status = open_stored_role(role, &sweep->reader, snapshot);
	const Fence *fence = status == RUSD_OK ? fence_before(role, sweep->reach.end) : NULL;

	if (fence != NULL && fence->after.offset > role->resume.offset)
	{
		role->resume = fence->after;
		status = sweep_extend(sweep, fence->ends[sweep->write]);
	}
	sweep->reader.next = role->resume;
	while (status == RUSD_OK && !sweep_is_done(sweep))
	{
		AuthPermission permission;

		status = auth_read_permission(&sweep->reader, &permission);
		if (status != RUSD_OK || compare_bytes(permission.key, sweep->reach.end) > 0)
			break;
		role->resume = sweep->reader.next;
		if (permits(&permission, sweep->write))
			status = sweep_extend(sweep, end_of_permission(&permission));
	}
	return status == RUSD_END ? RUSD_OK : status;
}

static Status
sweep_roles(Sweep *sweep, Permissions *permissions, const Snapshot *snapshot)
{
	const KeyRanges *merged = sweep->write ? &permissions->merged_write : &permissions->merged_read;
	Status status = RUSD_OK;

	for (uint32_t i = 0; i < permissions->stored_count; i++)
		permissions->stored[i].resume = (RolePosition){.offset = 0};
	do
	{
		const KeyRange *range = range_before(merged, sweep->reach.end);

		sweep->has_advanced = false;
		if (range != NULL)
			status = sweep_extend(sweep, range->end);
		for (uint32_t i = 0;
			 i < permissions->stored_count && status == RUSD_OK && !sweep_is_done(sweep); i++)
			status = sweep_role(sweep, &permissions->stored[i], snapshot);
		if (status != RUSD_OK || sweep_is_done(sweep))
			return status;
	} while (sweep->has_advanced);
	return RUSD_PERMISSION_DENIED;
}

/* ==== all roles of a user ==== */

static Sweep
sweep_from(Bytes key, Bytes range_end, bool write, Arena *work)
{
	if (key.data == NULL)
		key = lowest_key;
	return (Sweep){.write = write,
				   .key = key,
				   .range_end = range_end,
				   .reach = {.end = key},
				   .reader = {.arena = work}};
}

Status
permissions_check(Permissions *permissions, const Snapshot *snapshot, bool write, Bytes key,
				  Bytes range_end)
{
	Arena work;
	Sweep sweep;
	Status status;

	if (likely(ranges_cover(write ? &permissions->merged_write : &permissions->merged_read, key,
							range_end)))
		return RUSD_OK;
	if (permissions->stored_count == 0)
		return RUSD_PERMISSION_DENIED;
	arena_init(&work, permissions->stored[0].arena.budget);
	sweep = sweep_from(key, range_end, write, &work);
	status = sweep_roles(&sweep, permissions, snapshot);
	arena_destroy(&work);
	return status;
}

Status
permissions_covered_until(Permissions *permissions, const Snapshot *snapshot, bool write, Bytes key,
						  Arena *arena, Bytes *end)
{
	Sweep sweep = sweep_from(key, (Bytes){NULL, 0}, write, arena);
	Status status = sweep_roles(&sweep, permissions, snapshot);

	*end = sweep.reach.end;
	return status;
}

/* Finds the size of each role, and how many bytes of small roles may be merged. */
static Status
measure_roles(const Snapshot *snapshot, const Bytes *names, uint32_t count, MemoryBudget *budget,
			  uint64_t *lengths, uint64_t *allowance)
{
	uint64_t total = 0;

	for (uint32_t i = 0; i < count; i++)
	{
		Status status = role_length(snapshot, names[i], &lengths[i]);

		if (status != RUSD_OK)
			return status;
		total += lengths[i] <= MERGED_ROLE_MAX ? lengths[i] : 0;
	}
	*allowance = total <= MERGED_TOTAL_MAX || budget_has_spare(budget, MERGE_FACTOR * total)
					 ? total
					 : MERGED_TOTAL_MAX;
	return RUSD_OK;
}

Status
permissions_load(const Snapshot *snapshot, const Bytes *names, uint32_t count, Arena *arena,
				 Arena *work, Permissions *permissions)
{
	AuthRole *roles = arena_zalloc(work, count * sizeof(*roles));
	uint64_t *lengths = arena_alloc(work, count * sizeof(*lengths));
	PermissionReader reader = {.arena = work};
	uint64_t allowance = 0;
	uint32_t large = 0;
	Status status = roles == NULL || lengths == NULL
						? RUSD_MEMORY_EXCEEDED
						: measure_roles(snapshot, names, count, arena->budget, lengths, &allowance);

	/* A user may have the role root although the store has no record of that role (AUTH-3). */
	for (uint32_t i = 0; i < count && status == RUSD_OK; i++)
		if (lengths[i] > Min(allowance, MERGED_ROLE_MAX))
			large++;
		else if (lengths[i] > 0)
		{
			allowance -= lengths[i];
			lengths[i] = 0;
			status = auth_find_role(snapshot, names[i], work, &roles[i]);
		}
	if (status == RUSD_OK)
		status = permissions_unite(roles, count, arena, permissions);
	if (status != RUSD_OK || large == 0)
		return status;
	permissions->stored = arena_alloc(arena, large * sizeof(StoredRole));
	if (permissions->stored == NULL)
		return RUSD_MEMORY_EXCEEDED;
	for (uint32_t i = 0; i < count && status == RUSD_OK; i++)
		if (lengths[i] > 0)
		{
			StoredRole *role = &permissions->stored[permissions->stored_count++];

			*role = (StoredRole){.name = names[i],
								 .arena = {.budget = arena->budget, .first = ARENA_LEAST}};
			status = open_stored_role(role, &reader, snapshot);
		}
	return status;
}

void
permissions_free(Permissions *permissions)
{
	for (uint32_t i = 0; i < permissions->stored_count; i++)
		arena_destroy(&permissions->stored[i].arena);
	permissions->stored_count = 0;
}
