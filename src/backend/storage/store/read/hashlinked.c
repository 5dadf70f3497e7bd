/*
 * hashlinked.c
 *	  The steps of HashKV where versions are linked.
 *
 * src/backend/storage/store/read/hashlinked.c
 */
#include "rusd.h"

#include "../reading.h"
#include "base/port/crc32c.h"

/* ==== checksums of consecutive changes ==== */

/*
 * A packed record holds only the version that it replaced, so a put's own version takes several tree
 * searches to find.  But CRC-32C is linear: versions can be hashed wherever a scan meets them, and
 * their checksums joined in revision order afterwards.  A window has one entry per change for that.
 *
 * Its revisions and their changes are consecutive, so a version finds its entry by subtraction.
 * Entries refer to no page, and stay valid when the snapshot changes.
 */

struct WindowEntry
{
	uint32_t crc;
	uint32_t length; /* 0: the version is still missing */
	uint32_t first;  /* of entry i: the index of the first change of the window's revision i */
};

#define WINDOW_ENTRIES_MIN 1024
/* Beyond Window.most, it takes spare memory for this many entries at a time. */
#define WINDOW_GROWTH (128 * 1024)

static bool
window_grow(Window *window)
{
	uint32_t added = WINDOW_GROWTH;
	WindowEntry *entries;

	if (window->capacity < window->most)
		added = Min(Max(window->capacity, WINDOW_ENTRIES_MIN), window->most - window->capacity);
	else if (window->capacity >= INT32_MAX ||
			 !spare_take(&window->spare, added * sizeof(WindowEntry)))
		return false;
	entries = realloc(window->entries, ((size_t) window->capacity + added) * sizeof(WindowEntry));
	if (entries == NULL)
		return false;
	window->entries = entries;
	window->capacity += added;
	return true;
}

static void
window_end(Window *window)
{
	free(window->entries);
	spare_return(&window->spare);
	*window = (Window){0};
}

/* The change of entry `index`, which belongs to the window's revision number `revision`. */
static ChangePlace
window_place(const Window *window, uint32_t revision, uint32_t index)
{
	return (ChangePlace){.main = window->start.main + revision,
						 .sub = (revision == 0 ? window->start.sub : 0) + index -
								window->entries[revision].first};
}

/* Makes room for a change.  Returns false if the window is full, or the change follows a gap. */
static bool
window_admits(Window *window, const Change *change)
{
	if (window->count > 0)
	{
		ChangePlace next = window_place(window, window->revisions - 1, window->count);

		if (change->sub == 0 ? (uint64_t) change->main != next.main + 1
							 : (uint64_t) change->main != next.main || change->sub != next.sub)
			return false;
	}
	return window->count < window->capacity || window_grow(window);
}

/* `length` is 0 if the version is missing. */
static void
window_append(Window *window, const Change *change, uint32_t crc, uint64_t length)
{
	Assert(window->count < window->capacity && length <= UINT32_MAX);
	if (window->count == 0)
		window->start = (ChangePlace){(uint64_t) change->main, change->sub};
	if (window->count == 0 || change->sub == 0)
		window->entries[window->revisions++].first = window->count;
	window->entries[window->count].crc = crc;
	window->entries[window->count++].length = (uint32_t) length;
	window->missing += length == 0;
}

/* Hashes a version if the window lacks it. */
static Status
window_fill(Window *window, const Snapshot *snapshot, const TreeCell *version)
{
	uint64_t revision = ~version->hi - window->start.main;
	uint64_t offset = ~version->lo - (revision == 0 ? window->start.sub : 0);
	uint64_t length = 0;
	uint32_t crc = 0;
	uint32_t first;
	uint32_t end;
	Status status;

	if (revision >= window->revisions)
		return RUSD_OK;
	first = window->entries[revision].first;
	end = revision + 1 < window->revisions ? window->entries[revision + 1].first : window->count;
	if (offset >= end - first || window->entries[first + offset].length != 0)
		return RUSD_OK;
	status = hash_version(snapshot->access, version, &crc, &length);
	if (status != RUSD_OK)
		return status;
	Assert(length <= UINT32_MAX);
	window->entries[first + offset].crc = crc;
	window->entries[first + offset].length = (uint32_t) length;
	window->missing--;
	return RUSD_OK;
}

/* The same for the version that a change has replaced or deleted. */
static Status
window_fill_replaced(Window *window, const Snapshot *snapshot, const Change *change)
{
	TreeCell version;

	if (change->is_cleared)
		return window_fill(window, snapshot, &change->cell);
	if (record_lacks_version(&change->cell) && record_replaced(&change->cell, &version))
		return window_fill(window, snapshot, &version);
	return RUSD_OK;
}

/* ==== linked versions ==== */

/*
 * HashKV where versions are linked, for backends and for the applier, which hashes each compaction.
 *
 * The hash covers the changes above the compaction revision, preceded by the older versions that are
 * still live.  For each window of changes, the stages are:
 *
 *	HASH_CHANGES  Scans their records, which hold the versions replaced within the window.
 *	HASH_LATER    Scans later records, for as long as they hold enough of the missing versions.
 *	HASH_LIVING   First window only: scans the keys for live versions.  Old ones go to history.c.
 *	HASH_JOINS    Joins the old versions, youngest first, each in front of those behind it.
 *	HASH_WINDOW   Joins the window, and searches for the versions that are still missing.
 *
 * The applier knows the checksum of most changes already (hash.c), and these are not hashed.
 *
 * If no key lives at the hashed revision, clients get a hash of all that lived at the compaction point
 * (MAINT-32).
 */

/* A search costs about as much as scanning this many cells. */
#define CELLS_PER_SEARCH 8
/* HASH_LATER ends after at most this many records without a missing version. */
#define LATER_RECORDS_MAX 1024
/* A step joins this many checksums in place of reading one record. */
#define JOINS_PER_RECORD 16

static Status
hash_change(const Snapshot *snapshot, const Change *change, uint32_t *crc, uint64_t *length)
{
	VersionSource source;
	TreeCell version;
	Status status = change_version(&source, snapshot, change, &version);

	return status == RUSD_OK ? hash_version(snapshot->access, &version, crc, length) : status;
}

static Status
add_change(Window *window, const Snapshot *snapshot, const Change *change)
{
	uint32_t crc = 0;
	uint64_t length = 0;
	Status status = window_fill_replaced(window, snapshot, change);

	if (status == RUSD_OK && (change->is_delete || !record_lacks_version(&change->cell)))
		status = hash_change(snapshot, change, &crc, &length);
	if (status == RUSD_OK)
		window_append(window, change, crc, length);
	return status;
}

/* Like the next four stages, returns RUSD_END when it is complete. */
static Status
scan_changes(HashJob *job, const Snapshot *snapshot, uint32_t records)
{
	HashLinked *linked = &job->linked;
	ChangeWalk walk;
	Status status;

	/* The history may not have these changes any more. */
	if (job->next_main == (uint64_t) linked->known.from)
		return RUSD_END;
	status = changes_from(&walk, snapshot, job->next_main, job->next_sub);
	for (; status == RUSD_OK && walk.change.main <= job->revision; status = changes_next(&walk))
	{
		job->next_main = (uint64_t) walk.change.main;
		job->next_sub = walk.change.sub;
		if (walk.change.main == linked->known.from)
			return RUSD_END;
		if (records-- == 0 || hash_job_is_spent(job, snapshot))
			return RUSD_AGAIN;
		if (!window_admits(&linked->window, &walk.change))
			return linked->window.count > 0 ? RUSD_END : RUSD_NO_MEMORY;
		status = add_change(&linked->window, snapshot, &walk.change);
		if (status != RUSD_OK)
			return status;
		job->next_sub++;
	}
	linked->is_last_window = status == RUSD_OK || status == RUSD_END;
	return linked->is_last_window ? RUSD_END : status;
}

/* Each version found pays for the records that its search would have cost. */
static Status
scan_later_changes(HashJob *job, const Snapshot *snapshot, uint32_t records)
{
	HashLinked *linked = &job->linked;
	Window *window = &linked->window;
	ChangeWalk walk;
	Status status = changes_from(&walk, snapshot, linked->later.main, linked->later.sub);

	for (; status == RUSD_OK; status = changes_next(&walk))
	{
		uint32_t missing = window->missing;

		status = window_fill_replaced(window, snapshot, &walk.change);
		if (status != RUSD_OK)
			return status;
		linked->later = (ChangePlace){(uint64_t) walk.change.main, walk.change.sub + 1};
		linked->steps++;
		if (window->missing < missing)
			linked->later_left = Min(linked->later_left + CELLS_PER_SEARCH, LATER_RECORDS_MAX);
		if (--linked->later_left == 0 || window->missing == 0)
			return RUSD_END;
		if (--records == 0 || hash_job_is_spent(job, snapshot))
			return RUSD_AGAIN;
	}
	return status;
}

static Status
hash_living(HashJob *job, const Snapshot *snapshot, uint64_t keys)
{
	Living *living = &job->linked.living;
	RangeItem item;
	OldVersion version;
	Status status = RUSD_OK;

	living_resume(living, snapshot, &keys);
	while (status == RUSD_OK)
	{
		status = living_find(living, &item, &version);
		if (status == RUSD_OK && item.mod_revision > living->newest)
			status = window_fill(&job->linked.window, snapshot, &item.cell);
		else if (status == RUSD_OK)
		{
			status = hash_version(snapshot->access, &item.cell, &version.crc, &version.length);
			if (status == RUSD_OK)
				status = living_keep(living, &version);
		}
		if (hash_job_is_spent(job, snapshot))
			keys = 0;
	}
	return living_pause(living, status);
}

/* Joins some of the old versions that the last walk has found. */
static Status
join_living(HashJob *job, uint32_t versions)
{
	HashLinked *linked = &job->linked;
	OldVersion version;

	for (; versions > 0; versions--)
	{
		if (!living_take(&linked->living, &version))
		{
			job->crc = crc32c_join(job->crc, linked->behind, linked->behind_length);
			linked->behind = 0;
			linked->behind_length = 0;
			return RUSD_END;
		}
		if (linked->behind_length == 0)
			linked->youngest = version;
		/* A step that could not end properly may have found it twice. */
		else if (version.main == linked->last.main && version.sub == linked->last.sub)
			continue;
		linked->last = version;
		linked->behind = crc32c_join(version.crc, linked->behind, linked->behind_length);
		linked->behind_length += version.length;
	}
	return RUSD_AGAIN;
}

/* Moves the walk to the next entry to be joined.  It is at entry `at`, or nowhere if that is -1. */
static Status
walk_to_entry(ChangeWalk *walk, int64_t at, const Snapshot *snapshot, const Window *window)
{
	ChangePlace place = window_place(window, window->joined_revision, window->joined);
	Status status = RUSD_OK;

	if (at < 0 || window->joined - at > CELLS_PER_SEARCH)
		status = changes_from(walk, snapshot, place.main, place.sub);
	else
		for (; at < window->joined && status == RUSD_OK; at++)
			status = changes_next(walk);
	if (status == RUSD_END || (status == RUSD_OK && ((uint64_t) walk->change.main != place.main ||
													 walk->change.sub != place.sub)))
		return RUSD_DAMAGED;
	return status;
}

static Status
join_window(HashJob *job, const Snapshot *snapshot, uint32_t records)
{
	Window *window = &job->linked.window;
	int64_t left = (int64_t) records * JOINS_PER_RECORD;
	int64_t walk_at = -1;
	ChangeWalk walk;

	for (; window->joined < window->count; window->joined++, job->linked.steps++)
	{
		uint32_t crc = window->entries[window->joined].crc;
		uint64_t length = window->entries[window->joined].length;

		if (left <= 0 || hash_job_is_spent(job, snapshot))
			return RUSD_AGAIN;
		left -= length == 0 ? JOINS_PER_RECORD : 1;
		if (window->joined_revision + 1 < window->revisions &&
			window->entries[window->joined_revision + 1].first == window->joined)
			window->joined_revision++;
		if (length == 0)
		{
			Status status = walk_to_entry(&walk, walk_at, snapshot, window);

			if (status == RUSD_OK)
				status = hash_change(snapshot, &walk.change, &crc, &length);
			if (status != RUSD_OK)
				return status;
			walk_at = window->joined;
		}
		job->crc = crc32c_join(job->crc, crc, length);
		job->linked.changes_length += length;
	}
	return RUSD_END;
}

/* ---- from one stage to the next ---- */

/* Without old versions, the keys are scanned only if that is cheaper than the searches. */
static Status
after_later_changes(HashJob *job, const Snapshot *snapshot)
{
	HashLinked *linked = &job->linked;
	const Window *window = &linked->window;
	bool scans = linked->has_old && !linked->is_past_keys;

	if (!scans && !linked->is_past_keys && window->missing > 0)
	{
		TreeSum keys;
		Status status =
			tree_sum(snapshot->access, snapshot->root.keys, store_weigh_keys, NULL, NULL, &keys);

		if (status != RUSD_OK)
			return status;
		scans = window->missing > keys.weight[0] / CELLS_PER_SEARCH;
	}
	linked->is_past_keys = true;
	linked->stage = scans ? HASH_LIVING : HASH_WINDOW;
	if (!scans)
		return RUSD_AGAIN;
	linked->living.most -=
		(uint32_t) (Min(window->capacity, window->most) * sizeof(WindowEntry) / sizeof(OldVersion));
	linked->living.finds_newer = true;
	living_begin(&linked->living, job->revision, linked->has_old ? job->compacted : 0);
	return RUSD_AGAIN;
}

static Status
after_changes(HashJob *job)
{
	HashLinked *linked = &job->linked;

	linked->stage = HASH_LATER;
	linked->later = (ChangePlace){job->next_main, job->next_sub};
	linked->later_left = Min(linked->window.missing, LATER_RECORDS_MAX);
	return RUSD_AGAIN;
}

static Status
after_joins(HashJob *job)
{
	HashLinked *linked = &job->linked;

	linked->stage = HASH_LIVING;
	if (living_next_scan(&linked->living, &linked->youngest))
		return RUSD_AGAIN;
	if (linked->has_old && !linked->living.any && !job->keep_any)
		living_begin(&linked->living, job->compacted, job->compacted);
	else
	{
		linked->stage = HASH_WINDOW;
		living_end(&linked->living);
	}
	job->keep_any = true;
	return RUSD_AGAIN;
}

static Status
after_window(HashJob *job)
{
	HashLinked *linked = &job->linked;
	Window *window = &linked->window;

	if (linked->is_last_window)
		return RUSD_OK;
	if (job->next_main == (uint64_t) linked->known.from)
	{
		job->crc = crc32c_join(job->crc, linked->known.crc, linked->known.length);
		linked->changes_length += linked->known.length;
		job->next_main = (uint64_t) linked->known.to;
	}
	window->count = window->revisions = window->missing = 0;
	window->joined = window->joined_revision = 0;
	linked->stage = HASH_CHANGES;
	return RUSD_AGAIN;
}

void
hash_linked_begin(HashJob *job)
{
	job->linked.has_old = job->compacted > 0 && job->revision > 0;
	job->linked.living.most = SORTED_MOST;
	job->next_main = (uint64_t) Max(job->compacted, 0) + 1;
	job->next_sub = 0;
}

void
hash_linked_end(HashJob *job)
{
	living_end(&job->linked.living);
	window_end(&job->linked.window);
}

void
hash_linked_know(HashJob *job, HashedPart part)
{
	job->linked.known = part;
}

void
hash_linked_changes_only(HashJob *job)
{
	job->linked.has_old = false;
	job->crc = 0;
}

/* The window borrows from the memory for sorting: all of it, or 1/4 if there are old versions. */
static uint32_t
window_limit(const HashLinked *linked)
{
	size_t bytes = linked->living.most * sizeof(OldVersion) / (linked->has_old ? 4 : 1);

	return (uint32_t) Min(Max(bytes / sizeof(WindowEntry), 1), INT32_MAX);
}

Status
hash_linked_step(HashJob *job, const Snapshot *snapshot, uint32_t records)
{
	HashLinked *linked = &job->linked;
	Status status;

	Assert(records > 0);
	switch (linked->stage)
	{
		case HASH_CHANGES:
			if (linked->window.most == 0)
				linked->window.most = window_limit(linked);
			status = scan_changes(job, snapshot, records);
			return status == RUSD_END ? after_changes(job) : status;
		case HASH_LATER:
			status = linked->later_left > 0 && linked->window.missing > 0
						 ? scan_later_changes(job, snapshot, records)
						 : RUSD_END;
			return status == RUSD_END ? after_later_changes(job, snapshot) : status;
		case HASH_LIVING:
			status = hash_living(job, snapshot, records);
			if (status == RUSD_END)
				linked->stage = HASH_JOINS;
			return status == RUSD_END ? RUSD_AGAIN : status;
		case HASH_JOINS:
			status = join_living(job, records);
			return status == RUSD_END ? after_joins(job) : status;
		case HASH_WINDOW:
			break;
	}
	status = join_window(job, snapshot, records);
	return status == RUSD_END ? after_window(job) : status;
}
