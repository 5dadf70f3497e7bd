/*
 * targettime.c
 *	  Finds the last entry up to a target time, mostly from the headers of parts.
 *
 * Each point has the time of its leader.  If the next leader's clock is behind, time runs backwards,
 * and the Raft log passes the target again.  So the search always continues to the end.
 *
 * src/backend/backup/catalog/targettime.c
 */
#include "rusd.h"

#include "archive_int.h"

/* Up to this clock skew, a time that occurs twice means its first occurrence [restore-6]. */
#define CLOCK_SKEW_MAX_MS 10000

typedef struct TimeSearch
{
	uint64_t target_ms;
	uint64_t seen_index;
	uint64_t highest_ms;   /* the latest time so far */
	ArchivedFile part;     /* it has the last point before the time is first passed, or is zeroed */
	int64_t revision;      /* at that point */
	int64_t last_revision; /* at the last point before the time is passed for the last time */
	uint64_t rewind_ms;    /* how far times went back after the time was passed */
} TimeSearch;

static void
search_point(TimeSearch *search, const ArchivedFile *part, uint64_t wall_ms, int64_t revision)
{
	bool is_passed = search->highest_ms > search->target_ms;

	if (search->highest_ms == 0 || (!is_passed && wall_ms <= search->target_ms))
		search->revision = revision;
	search->highest_ms = Max(search->highest_ms, wall_ms);
	if (wall_ms > search->target_ms)
		return;
	search->last_revision = revision;
	if (is_passed)
		search->rewind_ms = Max(search->rewind_ms, search->highest_ms - wall_ms);
	else
		search->part = *part;
}

/*
 * The header has only the first and the last point.  Between them, the time may pass the target or
 * run backwards, most likely at a leader change.
 */
static bool
header_is_enough(const TimeSearch *search, const PartHeader *header)
{
	return header->first_index > search->seen_index && header->first_term == header->last_term &&
		   header->first_ms <= header->last_ms &&
		   (header->last_ms <= search->target_ms || header->first_ms > search->target_ms);
}

static Status
search_entries(TimeSearch *search, PartCursor *cursor)
{
	PartHeader *part;
	Status status = part_cursor_read(cursor, true, &part);

	if (status != RUSD_OK)
		return status;
	for (const WalRecordHeader *record = part_first(part); record != NULL;
		 record = part_next(part, record))
	{
		const EntryPoint *point = point_in(record);

		if (point != NULL && record->index > search->seen_index)
			search_point(search, cursor->part, point->wall_ms, point->revision);
	}
	free(part);
	return RUSD_OK;
}

static Status
search_part(TimeSearch *search, PartCursor *cursor)
{
	PartHeader *header;
	Status status = part_cursor_read(cursor, false, &header);

	if (status != RUSD_OK)
		return status;
	if (header->first_ms != 0 && header_is_enough(search, header))
	{
		search_point(search, cursor->part, header->first_ms, header->first_revision);
		search_point(search, cursor->part, header->last_ms, header->last_revision);
	}
	else if (header->first_ms != 0)
		status = search_entries(search, cursor);
	if (status == RUSD_OK)
		search->seen_index = header->last_index;
	free(header);
	return status;
}

/*
 * If the search read only the header, it missed any clock jump ahead and back within the part.  Such
 * a jump must not end the restore, or all later writes would be lost.
 */
static Status
find_stop_index(Archive *archive, const ArchivedFile *file, uint64_t begin)
{
	uint64_t target_ms = archive->target.wall_ms;
	uint64_t highest_ms = 0;
	PartHeader *part;
	Status status = archive_read_part(archive, file, true, &part);

	if (status != RUSD_OK)
		return status;
	for (const WalRecordHeader *record = part_first(part); record != NULL;
		 record = part_next(part, record))
	{
		const EntryPoint *point = point_in(record);

		if (point == NULL || record->index < begin)
			continue;
		highest_ms = Max(highest_ms, point->wall_ms);
		if (point->wall_ms <= target_ms &&
			(highest_ms <= target_ms || highest_ms - point->wall_ms > CLOCK_SKEW_MAX_MS))
		{
			archive->stop_index = record->index;
			archive->stop_ms = point->wall_ms;
		}
	}
	free(part);
	return RUSD_OK;
}

/* Faulty parts are skipped.  The replay fails if it needs one, and checks the next point itself. */
Status
archive_find_time(Archive *archive, uint64_t begin)
{
	TimeSearch search = {.target_ms = archive->target.wall_ms, .seen_index = begin - Min(begin, 1)};
	PartCursor cursor = {.archive = archive, .from_index = begin, .wants_headers = true};
	DeferredFault fault = {.status = RUSD_OK};
	Status status;

	archive->stop_index = 0;
	while ((status = part_cursor_next(&cursor)) == RUSD_OK)
	{
		if (cursor.part->last_index > search.seen_index)
			status = search_part(&search, &cursor);
		if (status != RUSD_OK && search.highest_ms == 0)
			fault_defer(&fault, archive, status);
	}
	part_cursor_close(&cursor);
	if (status != RUSD_END)
		return status;
	if (search.rewind_ms > CLOCK_SKEW_MAX_MS && search.revision != search.last_revision)
	{
		archive->question = ASKS_TARGET;
		return archive_fail(archive, RUSD_INVALID, "",
							"the target time is ambiguous because of clock skew, first at revision "
							"%" PRId64 " and last at revision %" PRId64
							": to give up the writes in between, %s; to keep them, %s",
							search.revision, search.last_revision,
							archive_advise_revision(ADVICE_BUFFER, archive, search.revision),
							archive_advise_revision(ADVICE_BUFFER, archive, search.last_revision));
	}
	if (search.part.last_index != 0)
		return find_stop_index(archive, &search.part, begin);
	return fault_raise(&fault, archive);
}
