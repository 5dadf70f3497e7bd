/*
 * hashlinked.c
 *	  HashKV where versions are linked: versions that stand in the order of keys, hashed in that of revisions.
 *
 * For backends, and for the applier, which hashes each compaction.
 *
 * The hash covers what is above the compaction point, and what is older and still lives.  The former is in
 * the history, in the right order.  The latter comes from living.c.  Each version is hashed alone, because
 * the checksum of the whole follows from those of its parts.  The old ones come from the last to the first,
 * so each is joined in front of those behind it.
 *
 * The applier knows the checksum of most changes already (hashmarks.c), and these are not read.  The walk that
 * finds the old versions reads all keys in their order.  So it also hashes the versions of earlier changes that
 * live.  To read each of them later, in the order of revisions, would cost a page or two.
 *
 * If no key lives at the hashed revision, clients get a hash of all that lived at the compaction point
 * (MAINT-32).
 *
 * src/backend/store/hashlinked.c
 */
#include "rusd.h"

#include "port/crc32c.h"
#include "reading.h"

/* Looks at some more keys.  Returns RUSD_END after the last one. */
static Status
hash_living(Living *living, const Snapshot *snapshot, uint64_t keys)
{
	RangeItem item;
	OldVersion version;
	Status status = RUSD_OK;

	living_resume(living, snapshot, &keys);
	while (status == RUSD_OK)
	{
		status = living_find(living, &item, &version);
		if (status == RUSD_OK)
			status = hash_version(snapshot->access, &item.cell, &version.crc, &version.length);
		if (status == RUSD_OK)
			status = living_keep(living, &version);
	}
	return living_pause(living, status);
}

/* Joins some of the versions that the last walk has found.  Returns RUSD_END after all of them. */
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
		/* Its place at the end of the heap is free.  In the end they are in order. */
		linked->living.versions[linked->living.count] = version;
		if (linked->living.count + 1 == linked->sorted)
			linked->youngest = version;
		if ((int64_t) version.main > job->compacted)
			continue; /* a change */
		/* A step that could not end properly may have found it twice. */
		if (linked->behind_length > 0 && version.main == linked->last.main &&
			version.sub == linked->last.sub)
			continue;
		linked->last = version;
		linked->behind = crc32c_join(version.crc, linked->behind, linked->behind_length);
		linked->behind_length += version.length;
	}
	return RUSD_OK;
}

/* Returns what the last walk has found of the version that this change has made, or NULL. */
static const OldVersion *
find_hashed(HashLinked *linked, uint64_t main, uint32_t sub)
{
	for (; linked->next < linked->sorted; linked->next++)
	{
		const OldVersion *version = &linked->living.versions[linked->next];

		if (version->main > main || (version->main == main && version->sub >= sub))
			return version->main == main && version->sub == sub ? version : NULL;
	}
	return NULL;
}

static Status
hash_change(HashJob *job, const Snapshot *snapshot, const Change *change, uint32_t *crc,
			uint64_t *length)
{
	const OldVersion *hashed =
		find_hashed(&job->linked, (uint64_t) change->main, (uint32_t) change->sub);
	TreeCell version;
	Status status = lookahead_advance(&job->linked.ahead, change);

	if (status != RUSD_OK)
		return status;
	if (hashed != NULL)
	{
		*crc = crc32c_join(*crc, hashed->crc, hashed->length);
		*length += hashed->length;
		return RUSD_OK;
	}
	status = lookahead_version(&job->linked.ahead, snapshot, change, &version);
	return status == RUSD_OK ? hash_version(snapshot->access, &version, crc, length) : status;
}

static Status
hash_changes(HashJob *job, const Snapshot *snapshot, uint32_t records)
{
	const HashedPart *known = &job->linked.known;
	ChangeWalk walk;
	Status status;

	/* The history may not have these changes any more. */
	if (job->next_main == (uint64_t) known->from)
	{
		job->crc = crc32c_join(job->crc, known->crc, known->length);
		job->linked.changes_length += known->length;
		job->next_main = (uint64_t) known->to;
	}
	status = changes_from(&walk, snapshot, job->next_main, job->next_sub);
	for (; status == RUSD_OK && walk.change.main <= job->revision; status = changes_next(&walk))
	{
		uint32_t crc = job->crc;
		uint64_t length = 0;

		job->next_main = (uint64_t) walk.change.main;
		job->next_sub = walk.change.sub;
		if (walk.change.main == known->from || records-- == 0)
			return RUSD_AGAIN;
		status = hash_change(job, snapshot, &walk.change, &crc, &length);
		if (status != RUSD_OK)
			return status;
		job->crc = crc;
		job->linked.changes_length += length;
		job->next_sub++;
	}
	return status == RUSD_END ? RUSD_OK : status;
}

/* All that the last walk has found is joined. */
static void
choose_next(HashJob *job)
{
	HashLinked *linked = &job->linked;

	linked->stage = HASH_LIVING;
	if ((int64_t) linked->youngest.main <= job->compacted &&
		living_goes_on(&linked->living, &linked->youngest))
		return;
	if (linked->living.any || job->keep_any)
		linked->stage = HASH_CHANGES;
	else
		living_begin(&linked->living, job->compacted, job->compacted);
	job->keep_any = true;
}

void
hash_linked_begin(HashJob *job)
{
	job->linked.stage = job->compacted > 0 && job->revision > 0 ? HASH_LIVING : HASH_CHANGES;
	living_begin(&job->linked.living, job->revision, job->revision);
	job->next_main = (uint64_t) Max(job->compacted, 0) + 1;
	job->next_sub = 0;
}

void
hash_linked_know(HashJob *job, HashedPart part)
{
	job->linked.known = part;
	if (part.from != 0)
		living_begin(&job->linked.living, job->revision, part.from - 1);
}

void
hash_linked_changes_only(HashJob *job)
{
	job->linked.stage = HASH_CHANGES;
	job->crc = 0;
}

Status
hash_linked_step(HashJob *job, const Snapshot *snapshot, uint32_t records)
{
	HashLinked *linked = &job->linked;
	Status status = RUSD_OK;

	switch (linked->stage)
	{
		case HASH_LIVING:
			status = hash_living(&linked->living, snapshot, records);
			if (status != RUSD_END)
				break;
			linked->sorted = linked->living.count;
			linked->next = 0;
			linked->stage = HASH_JOINS;
			break;
		case HASH_JOINS:
			status = join_living(job, records);
			if (status == RUSD_END)
				choose_next(job);
			break;
		case HASH_CHANGES:
			return hash_changes(job, snapshot, records);
	}
	return status == RUSD_OK || status == RUSD_END ? RUSD_AGAIN : status;
}
