/*
 * compare.c
 *	  Compares the archived entries of a directory with a position, or with another directory.
 *
 * src/backend/backup/catalog/compare.c
 */
#include "rusd.h"

#include "archive_int.h"

/* Each restart of an idle member adds a part.  Reading one takes a run of rclone. */
#define IDLE_PARTS_MAX 32
#define IDLE_ENTRIES_MAX 1024

/* ---- with a position ---- */

typedef struct TailScan
{
	LogPosition up_to;
	uint64_t index;      /* the last entry that is yet to be examined */
	bool precedes_point; /* that entry */
	bool is_decided, is_covered;
} TailScan;

/*
 * Finds the last entry that is a write, or lies within the position.  A leader logs a point directly
 * after the end of a part only if it is asked for a further entry [archive-12], so that counts too.
 */
static void
scan_tail(TailScan *scan, const PartHeader *part)
{
	for (const WalRecordHeader *record = part_first(part), *next;
		 record != NULL && record->index <= scan->index; record = next)
	{
		uint64_t term = term_untagged(record->term);
		bool is_within = record->index <= scan->up_to.index &&
						 (scan->up_to.term == 0 || term <= scan->up_to.term);
		bool is_further;

		next = part_next(part, record);
		is_further = point_in(record) != NULL && point_in(record)->ends_part != 0 &&
					 (record->index < scan->index ? point_in(next) != NULL : scan->precedes_point);
		if (!is_within && !is_further && !record_is_write(record))
			continue;
		scan->is_decided = true;
		/* A forced member may have the entries of a term that never committed any. */
		scan->is_covered = is_within && (!is_further || record->index < scan->up_to.index) &&
						   (scan->up_to.term == 0 || term == scan->up_to.term);
	}
	scan->index = part->first_index - 1;
	scan->precedes_point = point_in(part_first(part)) != NULL;
}

bool
directory_is_idle_after(Catalog *catalog, CatalogHistory *history, LogPosition up_to)
{
	Archive reader = {.catalog = catalog, .parts_max = IDLE_PARTS_MAX};
	TailScan scan = {.up_to = up_to};

	if (history->end.index > up_to.index + IDLE_ENTRIES_MAX || up_to.index == 0)
		return false;
	if (logpos_compare(history->compared, up_to) == 0)
		return history->is_idle;
	catalog->is_incomplete |= archive_enter(&reader, history->name) != RUSD_OK;
	scan.index = reader.listed.last_index;
	for (uint32_t i = reader.listed.count; i > 0 && !scan.is_decided; i--)
	{
		const ArchivedFile *file = &reader.listed.files[i - 1];
		PartHeader *part;

		if (file->is_backup || file->last_index < scan.index || file->first_index > scan.index)
			continue;
		if (archive_read_part(&reader, file, true, &part) == RUSD_OK)
			scan_tail(&scan, part);
		else
			catalog->has_unknown_end = true;
		free(part);
	}
	archive_close(&reader);
	history->compared = up_to;
	history->is_idle = scan.is_covered;
	return scan.is_covered;
}

/* A point has the revision of an entry, and each entry since the position may have added one. */
int64_t
directory_revision_at(Catalog *catalog, const CatalogHistory *history, LogPosition at)
{
	Archive reader = {.catalog = catalog};
	PartCursor cursor = {.archive = &reader};
	int64_t revision = 0, writes = 0;
	uint64_t index = 0;
	bool is_done = archive_enter(&reader, history->name) != RUSD_OK;
	PartHeader *part;

	cursor.from_index = Min(at.index, reader.listed.wal_end);
	while (!is_done && part_cursor_next(&cursor) == RUSD_OK &&
		   cursor.part->first_index <= Max(index, at.index) + 1 &&
		   part_cursor_read(&cursor, true, &part) == RUSD_OK)
	{
		for (const WalRecordHeader *record = part_first(part); record != NULL && !is_done;
			 record = part_next(part, record))
		{
			const EntryPoint *point = point_in(record);

			if (record->index <= index)
				continue;
			index = record->index;
			/* The position's Raft log has left this one before. */
			if (index <= at.index && at.term != 0 && term_untagged(record->term) > at.term)
			{
				revision = 0;
				is_done = true;
				break;
			}
			/* A later point says nothing about the position if a skip may lie in between. */
			is_done = index > at.index && record_may_skip(record);
			writes += index > at.index && record_is_write(record);
			if (point == NULL)
				continue;
			revision = Max(revision, point->revision - (point->index > at.index ? writes : 0));
			is_done = point->index >= at.index;
		}
		free(part);
	}
	part_cursor_close(&cursor);
	archive_close(&reader);
	return revision;
}

/* ---- with another directory ---- */

uint64_t
archive_read_term(Archive *reader, uint64_t index, bool *resumes)
{
	PartCursor cursor = {.archive = reader, .from_index = index};
	uint64_t term = 0;
	PartHeader *part;

	for (bool is_first = true; term == 0 && part_cursor_next(&cursor) == RUSD_OK; is_first = false)
	{
		*resumes |= is_first && cursor.part->first_index == index + 1;
		if (cursor.part->first_index > index)
			break;
		/* Only a part with several terms is read whole. */
		if (part_cursor_read(&cursor, false, &part) == RUSD_OK && index < part->last_index &&
			part->first_term != part->last_term)
		{
			free(part);
			(void) part_cursor_read(&cursor, true, &part);
		}
		term = part != NULL ? part_term_at(part, index) : 0;
		free(part);
	}
	part_cursor_close(&cursor);
	return term;
}

/* By Raft's log matching property, an index and its tagged term identify all earlier entries. */
LogMatch
directories_match(Catalog *catalog, const CatalogHistory *a, const CatalogHistory *b)
{
	Archive one = {.catalog = catalog}, other = {.catalog = catalog};
	uint64_t terms[2] = {0, 0}, index = 0;
	bool resumes = false;

	if (archive_enter(&one, a->name) == RUSD_OK && archive_enter(&other, b->name) == RUSD_OK)
		index = Min(one.listed.wal_end, other.listed.wal_end);
	else
		catalog->is_incomplete = true;
	if (index != 0)
	{
		terms[0] = archive_read_term(&one, index, &resumes);
		terms[1] = archive_read_term(&other, index, &resumes);
	}
	archive_close(&one);
	archive_close(&other);
	/* A member that changes its token sends its next part to the other directory. */
	if (terms[0] == 0 || terms[1] == 0)
		return resumes ? LOGS_AGREE : LOGS_UNKNOWN;
	return terms[0] == terms[1] ? LOGS_AGREE : LOGS_DIFFER;
}
