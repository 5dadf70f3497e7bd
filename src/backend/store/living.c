/*
 * living.c
 *	  Sorts old versions that still live by their revisions.
 *
 * For hashes and copies of the whole store.  Where versions are linked, the history has no record below the
 * compaction point.  So what is older and still lives has to be found by a walk over all keys.
 *
 * A heap keeps the oldest versions that the walk has met, with the youngest of them on top.  If there are
 * too many, further walks find the rest.  All works in steps that hold up nobody, and a step may see a
 * later root than the one before: these versions do not change.
 *
 * src/backend/store/living.c
 */
#include "rusd.h"

#include "store_int.h"
#include "utils/heap.h"

/* One walk keeps so many versions, if nobody has said another number. */
#define LIVING_MOST (LIVING_BYTES / sizeof(OldVersion))

static bool
is_older(const Living *living, const OldVersion *a, const OldVersion *b)
{
	(void) living;
	return a->main < b->main || (a->main == b->main && a->sub < b->sub);
}

/* The youngest version is on top. */
DEFINE_HEAP(versions, OldVersion, const Living *, is_older)

/* Each further walk reads all keys again.  With the buffers of a node of 2 GiB, one is enough for 1.4 million. */
uint64_t
store_sorting_bytes(uint64_t buffer_bytes)
{
	return buffer_bytes == 0 ? LIVING_BYTES
							 : Max(Min(LIVING_BYTES, buffer_bytes / 8), buffer_bytes / 16);
}

Status
living_keep(Living *living, const OldVersion *version)
{
	Status status = RUSD_OK;

	if (living->count == living->most)
	{
		versions_replace(living, living->versions, living->count, *version);
		return RUSD_OK;
	}
	if (!living->is_lent)
	{
		status = scratch_reserve(&living->memory, (living->count + 1) * sizeof(OldVersion));
		living->versions = (OldVersion *) (void *) living->memory.data;
	}
	if (status != RUSD_OK)
		return status;
	versions_add(living, living->versions, living->count++, *version);
	return RUSD_OK;
}

/* Every walk reads all keys again, so a larger heap saves time.  Returns false if it stays full. */
static bool
living_grow(Living *living)
{
	size_t bytes = ((size_t) living->most + SORTED_MOST) * sizeof(OldVersion);
	size_t more = living->is_lent ? bytes : SORTED_MOST * sizeof(OldVersion);
	uint8_t *data;

	/* Once a walk has dropped a version, a larger heap would have a gap. */
	if (living->is_over || living->most > INT32_MAX - SORTED_MOST ||
		!budget_take_spare(living->budget, more))
		return false;
	living->spare_bytes += more;
	data = realloc(living->memory.data, bytes);
	if (data == NULL)
		return false;
	if (living->is_lent)
		memcpy(data, living->versions, living->count * sizeof(OldVersion));
	living->is_lent = false;
	living->memory = (Scratch){data, bytes};
	living->versions = (OldVersion *) (void *) data;
	living->most += SORTED_MOST;
	return true;
}

/* ---- the walk ---- */

void
living_begin(Living *living, int64_t revision, int64_t newest)
{
	living->revision = revision;
	living->newest = newest;
	if (living->most == 0)
		living->most = LIVING_MOST;
	living->any = false;
	living->is_over = false;
	living->count = 0;
	living->key_length = 0;
	living->floor = (OldVersion){.main = 0};
}

void
living_lend(Living *living, OldVersion *versions, uint32_t most)
{
	living->is_lent = true;
	living->versions = versions;
	living->most = most;
}

void
living_end(Living *living)
{
	free(living->memory.data);
	free(living->key.data);
	if (living->spare_bytes > 0)
		living->budget->give(living->budget, living->spare_bytes);
	*living = (Living){.revision = 0};
}

/*
 * The next step begins at this key, or behind it.  If it cannot be read, the old place stays, and the next
 * step finds some versions again.
 */
static Status
note_key(Living *living, const TreeCell *cell, bool behind)
{
	Bytes key;
	uint8_t *copy;
	Status status = cell_key(living->walk.access, cell, &key, &copy);

	if (status == RUSD_OK)
		status = scratch_reserve(&living->key, key.length + 1);
	if (status == RUSD_OK)
	{
		memcpy(living->key.data, key.data, key.length);
		living->key.data[key.length] = 0;
		living->key_length = key.length + behind;
	}
	free(copy);
	return status;
}

void
living_resume(Living *living, const Snapshot *snapshot, uint64_t *keys)
{
	static const uint8_t zero[1];

	walk_begin(&living->walk, snapshot, (Bytes){living->key.data, living->key_length},
			   (Bytes){zero, 1}, living->revision + 1, 0, false, false);
	living->walk.left = keys;
	living->has_last = false;
	living->has_found = false;
}

static void
note_last(Living *living, const TreeCell *cell)
{
	cell_assign(&living->last, cell);
	living->has_last = true;
}

Status
living_find(Living *living, RangeItem *item, OldVersion *version)
{
	/* The caller is done with the version that the last call has found. */
	if (living->has_found)
		note_last(living, &living->found);
	living->has_found = false;
	for (;;)
	{
		Status status = walk_next(&living->walk, item);

		if (status != RUSD_OK)
			return status;
		living->any = true;
		*version =
			(OldVersion){.main = (uint64_t) item->mod_revision, .sub = (uint32_t) ~item->cell.lo};
		if (item->mod_revision <= living->newest && is_older(living, &living->floor, version))
		{
			bool is_full = living->count == living->most && !living_grow(living);

			living->is_over |= is_full;
			cell_assign(&living->found, &item->cell);
			living->has_found = !is_full || is_older(living, version, &living->versions[0]);
		}
		if (living->has_found)
			return RUSD_OK;
		note_last(living, &item->cell);
	}
}

Status
living_pause(Living *living, Status status)
{
	Status noted = RUSD_OK;

	if (status == RUSD_END)
		living->key_length = 0;
	else if (living->walk.rests)
		noted = note_key(living, &living->walk.cursor.cell, false);
	else if (living->has_last)
		noted = note_key(living, &living->last, true);
	if (noted != RUSD_OK)
		return noted;
	living->moves += living->walk.rests || living->has_last || status == RUSD_END;
	return status;
}

bool
living_take(Living *living, OldVersion *youngest)
{
	if (living->count == 0)
		return false;
	*youngest = living->versions[0];
	living->moves++;
	living->count--;
	versions_replace(living, living->versions, living->count, living->versions[living->count]);
	return true;
}

bool
living_goes_on(Living *living, const OldVersion *youngest)
{
	bool goes_on = living->is_over;

	living->is_over = false;
	living->floor = *youngest;
	return goes_on;
}
