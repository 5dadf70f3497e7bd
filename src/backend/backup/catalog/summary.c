/*
 * summary.c
 *	  Describes the histories of an archive: their state, their size, and what they restore.
 *
 * A range is found by the replay that a restore uses, which here notes points instead of applying
 * entries.  This file must not call archive.c, whose errors contain its rows.
 *
 * src/backend/backup/catalog/summary.c
 */
#include "rusd.h"

#include <stdarg.h>

#include "archive_int.h"
#include "backup/catalog/lineage.h"
#include "backup/catalog/summary.h"
#include "base/utils/units.h"
#include "etcdformat/bolt/schema.h"

#define SMALL_WAL_BYTES (UINT64_C(32) << 20)
#define SMALL_WAL_PARTS 1024
/* The longest text of a range, without separators. */
#define RANGE_BYTES 150

/* What the directories that a restore tries first have of the same Raft log. */
typedef struct Cover
{
	uint64_t backup_index, part_index; /* files that end before these are no duplicates */
	uint64_t end_index;                /* 0: there is no such directory */
	SummaryRange first;                /* their earliest range, or zeroed */
} Cover;

#define NO_COVER ((Cover){.backup_index = UINT64_MAX, .part_index = UINT64_MAX})

/* ---- one range ---- */

typedef struct RangeScan
{
	Summary *summary;
	Archive *archive;
	SummaryRange range;
	bool stops_at_point;
	uint64_t counted_index; /* last_revision includes the writes up to this entry */
	uint64_t write_index;   /* the last entry that may have added a revision */
	uint64_t write_term;    /* of the first write after the last point, or 0 */
	uint64_t point_ms;      /* of that point, or 0 */
} RangeScan;

static void
summary_fault(Summary *summary, const Archive *archive, Status status)
{
	/* [restore-17]  A later version can read such a part. */
	bool is_unreadable = status == RUSD_IO || status == RUSD_NO_MEMORY ||
						 (status == RUSD_INVALID && archive->needs_later_version);

	summary->has_unreadable |= is_unreadable;
	summary->has_corrupt |= !is_unreadable;
	if (summary->warn != NULL)
		summary->warn(archive->message);
}

static Status
end_range(RangeScan *scan)
{
	Summary *summary = scan->summary;

	if (scan->range.last_ms < scan->range.first_ms)
		scan->range.first_ms = scan->range.last_ms = 0;
	if (!catalog_grow(&summary->ranges, summary->range_count, sizeof(SummaryRange)))
		return archive_fail(scan->archive, RUSD_NO_MEMORY, "", "out of memory");
	summary->ranges[summary->range_count++] = scan->range;
	return RUSD_OK;
}

static Status
scan_entry(void *arg, const WalRecordHeader *record)
{
	RangeScan *scan = arg;
	SummaryRange *range = &scan->range;
	const EntryPoint *point = point_in(record);

	if (record->kind == ENTRY_PUT || record->kind == ENTRY_DELETE_RANGE ||
		record->kind == ENTRY_TXN || record->kind == ENTRY_LEASE_REVOKE ||
		record->kind == ENTRY_FOLLOW)
		scan->write_index = record->index;
	if (record_is_write(record) && scan->write_term == 0)
		scan->write_term = record->term;
	if (point == NULL)
		return RUSD_OK;
	scan->counted_index = Max(scan->counted_index, point->index);
	scan->archive->revision = range->last_revision = Max(range->last_revision, point->revision);
	/* [restore-11]  The point of a later leader does not tell the time of a write. */
	if (scan->point_ms != 0 && scan->write_term != 0 && scan->write_term != record->term &&
		point->wall_ms > scan->point_ms + LAST_SECOND_MS + 1)
	{
		range->last_ms = scan->point_ms + LAST_SECOND_MS;
		range->has_untimed_end = true;
		if (end_range(scan) != RUSD_OK)
			return RUSD_NO_MEMORY;
		*range = (SummaryRange){.directory = range->directory,
								.first_revision = range->last_revision,
								.last_revision = range->last_revision};
	}
	if (range->first_ms == 0)
		range->first_ms = point->wall_ms;
	/* A target time needs a later point. */
	range->last_ms = Max(range->last_ms, Max(point->wall_ms, 1) - 1);
	scan->point_ms = point->wall_ms;
	scan->write_term = 0;
	return scan->stops_at_point ? RUSD_AGAIN : RUSD_OK;
}

/* Moves the replay to the last two parts before a gap, or before a part with an impossible size. */
static void
skip_to_last_parts(Archive *archive)
{
	PartCursor cursor = {.archive = archive, .from_index = archive->reached_index + 1};
	uint64_t reach = archive->reached_index, last_start = reach;

	while (part_cursor_next(&cursor) == RUSD_OK && cursor.part->first_index <= reach + 1 &&
		   cursor.part->bytes > sizeof(PartHeader) && cursor.part->bytes % 8 == 0)
	{
		archive->reached_index = Max(archive->reached_index, last_start);
		last_start = cursor.part->first_index;
		reach = Max(reach, cursor.part->last_index);
	}
	part_cursor_close(&cursor);
}

/* Prepares a replay after the backup, without verifying it. */
static Status
begin_at_backup(Archive *archive, const ArchivedFile *file)
{
	BackupFile *backup = &archive->backup;

	if (!archive_peek_backup(archive, file))
		return backup->status != RUSD_OK ? backup->status : RUSD_DAMAGED;
	archive->revision = (int64_t) schema_newest_revision(&backup->bolt);
	archive->term = backup_meta_number(&backup->bolt, SCHEMA_META_TERM, 0);
	archive->cluster_id = backup_meta_number(&backup->bolt, SCHEMA_META_CLUSTER, 0);
	if (backup->status != RUSD_OK)
		return backup->status;
	if (archive->cluster_id == 0)
		return archive_fail(archive, RUSD_INVALID, backup->name,
							"backup does not name its cluster, so no WAL can follow it");
	archive->index = archive->reached_index = file->last_index;
	return RUSD_OK;
}

static Status
add_range(Summary *summary, Archive *archive, const char *directory, bool reads_all)
{
	RangeScan scan = {.summary = summary,
					  .archive = archive,
					  .range = {.directory = directory,
								.first_revision = archive->revision,
								.last_revision = archive->revision},
					  .stops_at_point = !reads_all};
	Status status = archive_replay(archive, scan_entry, &scan);

	if (status == RUSD_AGAIN)
	{
		uint64_t read_index = archive->reached_index;

		skip_to_last_parts(archive);
		if (archive->reached_index > read_index)
		{
			summary->has_unread_parts = true;
			scan.write_index = archive->reached_index;
			scan.point_ms = 0;
		}
		scan.stops_at_point = false;
		status = archive_replay(archive, scan_entry, &scan);
	}
	scan.range.may_reach_further = scan.write_index > scan.counted_index;
	scan.range.has_gap_after = archive->reached_index < archive->listed.last_index;
	if (end_range(&scan) != RUSD_OK)
		return RUSD_NO_MEMORY;
	/* The archiver closes a gap with a backup.  Without one, the last writes are lost. */
	if (status == RUSD_NOT_FOUND &&
		archived_newest_backup(&archive->listed)->last_index > archive->reached_index)
		return RUSD_OK;
	return status;
}

/* ---- one directory ---- */

static Status
count_parts(Summary *summary, Archive *archive, Cover *cover, bool *is_small)
{
	PartCursor cursor = {.archive = archive};
	uint64_t count = 0, bytes = 0, covered_index = cover->part_index, end = 0;
	Status status;

	for (; (status = part_cursor_next(&cursor)) == RUSD_OK; count++)
	{
		/* Members with different prefixes each store a copy. */
		bool counts = cursor.part->last_index < covered_index &&
					  (cursor.part->prefix == NULL || cursor.part->last_index != end);

		end = cursor.part->last_index;
		bytes += cursor.part->bytes;
		cover->part_index = Min(cover->part_index, end);
		summary->part_count += counts;
		summary->bytes += counts ? cursor.part->bytes : 0;
	}
	part_cursor_close(&cursor);
	*is_small = count <= SMALL_WAL_PARTS && bytes <= SMALL_WAL_BYTES;
	return status == RUSD_END ? RUSD_OK : status;
}

static void
add_backups(Summary *summary, Archive *archive, const char *directory, Cover *cover, bool reads_all)
{
	uint64_t covered_index = cover->backup_index, end = UINT64_MAX;

	for (uint32_t i = 0; i < archive->listed.count; i++)
	{
		const ArchivedFile *file = &archive->listed.files[i];
		char name[STORED_NAME_BYTES];
		bool counts = file->last_index < covered_index && file->last_index != end;
		Status status = RUSD_OK;

		if (!file->is_backup)
			continue;
		end = file->last_index;
		if (!archived_is_whole_backup(file))
			status = archive_fail(archive, RUSD_DAMAGED, archived_stored_name(file, name),
								  "backup is corrupt: file is truncated");
		else if (archive->cluster_id == 0 || file->last_index > archive->reached_index)
		{
			status = begin_at_backup(archive, file);
			if (status == RUSD_OK)
				status = add_range(summary, archive, directory, reads_all);
		}
		/* No write is lost in a gap that another directory passes. */
		if (status != RUSD_OK &&
			(status != RUSD_NOT_FOUND || cover->end_index < archive->listed.last_index))
			summary_fault(summary, archive, status);
		cover->backup_index = Min(cover->backup_index, file->last_index);
		summary->backup_count += counts;
		summary->bytes += counts ? file->bytes : 0;
		summary->last_backup_ns = Max(summary->last_backup_ns, file->stored_ns);
	}
}

static void
add_directory(Summary *summary, const char *directory, Cover *cover)
{
	/* With this purpose, the message about a corrupt part has no advice for a restore. */
	Archive archive = {
		.catalog = summary->catalog, .purpose = PURPOSE_CHANGES, .stop_index = UINT64_MAX};
	bool is_small = false;
	Status status;

	(void) snprintf(archive.history, sizeof(archive.history), "%s", directory);
	(void) snprintf(archive.location, sizeof(archive.location), "archive%s%s",
					*catalog_directory(directory) != '\0' ? "/" : "", catalog_directory(directory));
	status = archive_list(&archive);
	if (status == RUSD_OK && archive.listed.count == 0 && archive.listed.has_wrapped)
		status =
			archive_fail(&archive, RUSD_IO, "", "directory is unreadable: " ARCHIVE_IS_WRAPPED);
	if (status == RUSD_OK)
		status = count_parts(summary, &archive, cover, &is_small);
	if (status == RUSD_OK)
	{
		bool reads_all = summary->depth >= (is_small ? SUMMARY_SMALL_WAL : SUMMARY_ALL_WAL);

		archive.scratch = reads_all ? summary->scratch : NULL;
		add_backups(summary, &archive, directory, cover, reads_all);
	}
	else
		summary_fault(summary, &archive, status);
	summary->was_refused |= *archive.listed.refusal != '\0';
	archive_close(&archive);
}

/* ---- one history ---- */

static bool
is_directory_of(const CatalogHistory *directory, const CatalogHistory *history)
{
	return directory == history || (history->id != 0 && directory->id == history->id);
}

CatalogHistory *
summary_directory(const Summary *summary, const CatalogHistory *previous)
{
	const Catalog *catalog = summary->catalog;
	const CatalogHistory *of = summary->history;

	for (size_t i = previous != NULL ? (size_t) (previous - catalog->histories) + 1 : 0;
		 of != NULL && i < catalog->history_count; i++)
		if (is_directory_of(&catalog->histories[i], of))
			return &catalog->histories[i];
	return NULL;
}

static bool
is_wanted(const Summary *summary)
{
	const CatalogHistory *directory = summary_directory(summary, NULL);

	while (directory != NULL && summary->only_own_token &&
		   directory->token != summary->catalog->token)
		directory = summary_directory(summary, directory);
	return directory != NULL && summary_directory(summary, summary->history) == NULL;
}

/* A restore turns to an earlier directory only for a target before the first range of a later one. */
static void
cut_ranges(Summary *summary, uint32_t begin, const SummaryRange *next)
{
	for (uint32_t i = begin; i < summary->range_count && next->directory != NULL; i++)
	{
		SummaryRange *range = &summary->ranges[i];

		if (next->first_ms != 0)
			range->last_ms = Min(range->last_ms, next->first_ms - 1);
		if (range->last_ms < range->first_ms)
			range->first_ms = range->last_ms = 0;
		if (range->first_revision > next->first_revision - (range->first_ms == 0))
			summary->range_count = i;
		else if (range->last_revision >= next->first_revision)
		{
			range->last_revision = next->first_revision;
			range->has_gap_after = range->may_reach_further = false;
		}
		else if (i + 1 == summary->range_count)
			range->has_gap_after = range->last_revision + 1 < next->first_revision;
	}
}

static void
reverse_ranges(Summary *summary, uint32_t begin)
{
	for (uint32_t end = summary->range_count; begin + 1 < end; begin++, end--)
	{
		SummaryRange first = summary->ranges[begin];

		summary->ranges[begin] = summary->ranges[end - 1];
		summary->ranges[end - 1] = first;
	}
}

/* [restore-19]  Returns the directory with which a restore begins, or NULL if none has a backup. */
static CatalogHistory *
furthest_directory(const Summary *summary)
{
	CatalogHistory *furthest = NULL;

	for (CatalogHistory *directory = summary_directory(summary, NULL); directory != NULL;
		 directory = summary_directory(summary, directory))
		if (directory->has_backup && (furthest == NULL || directory->is_chosen ||
									  directory->end.index >= furthest->end.index))
			furthest = directory;
	return furthest;
}

/* A copy or a rollback leaves another Raft log, whose directory is described by itself. */
static bool
has_same_log(Catalog *catalog, const CatalogHistory *directory, const CatalogHistory *furthest)
{
	return furthest != NULL && !directory->was_refused &&
		   directory->end.index <= furthest->end.index &&
		   directories_match(catalog, directory, furthest) != LOGS_DIFFER;
}

/* Goes back from the furthest directory, as a restore does, and then puts the ranges in order. */
static void
add_directories(Summary *summary)
{
	Catalog *catalog = summary->catalog;
	const CatalogHistory *furthest = furthest_directory(summary);
	Cover cover = NO_COVER;

	if (furthest != NULL)
	{
		add_directory(summary, furthest->name, &cover);
		cover.end_index = furthest->end.index;
		if (summary->range_count > 0)
			cover.first = summary->ranges[0];
		reverse_ranges(summary, 0);
	}
	for (uint32_t i = catalog->history_count; i > 0; i--)
	{
		const CatalogHistory *directory = &catalog->histories[i - 1];
		uint32_t begin = summary->range_count;

		if (directory == furthest || !is_directory_of(directory, summary->history))
			continue;
		if (!has_same_log(catalog, directory, furthest))
			add_directory(summary, directory->name, &NO_COVER);
		else
		{
			add_directory(summary, directory->name, &cover);
			if (!lineage_follows(catalog, furthest, directory))
				summary->range_count = begin;
			cut_ranges(summary, begin, &cover.first);
			if (summary->range_count > begin)
				cover.first = summary->ranges[begin];
		}
		reverse_ranges(summary, begin);
	}
	reverse_ranges(summary, 0);
}

static void
add_history(Summary *summary)
{
	Catalog *catalog = summary->catalog;

	for (CatalogHistory *directory = summary_directory(summary, NULL); directory != NULL;
		 directory = summary_directory(summary, directory))
	{
		CatalogHistory *replacer =
			lineage_replacer(catalog, directory, BY_OWN_TOKEN | BY_OTHER_TOKEN);

		if (replacer != NULL && tokens_is_drill(catalog, directory, replacer))
			replacer = NULL;
		if (replacer != NULL)
			summary->replacer = replacer;
		summary->is_current |=
			replacer == NULL &&
			(catalog_measure(catalog, directory)->has_files || directory->is_chosen);
	}
	add_directories(summary);
	summary->is_current &= !catalog->is_incomplete;
	if (summary->is_current || catalog->is_incomplete)
		summary->replacer = NULL;
}

bool
summary_next(Summary *summary)
{
	Catalog *catalog = summary->catalog;

	summary_close(summary);
	if (summary->position == 0)
	{
		summary->position++;
		/* If a directory cannot be listed, the state of every history is unknown. */
		for (uint32_t i = 0; i < catalog->history_count; i++)
			(void) catalog_measure(catalog, &catalog->histories[i]);
		if (catalog->has_files)
		{
			/* Only the archive above the directory of a history shows what has replaced that. */
			summary->is_current = catalog->history_count == 0 &&
								  !catalog_parse_path(catalog->storage->path, &(CatalogHistory){0});
			add_directory(summary, "", &NO_COVER);
			return true;
		}
	}
	while (summary->position <= catalog->history_count)
	{
		summary->history = &catalog->histories[summary->position++ - 1];
		if (is_wanted(summary))
		{
			add_history(summary);
			return true;
		}
	}
	return false;
}

void
summary_close(Summary *summary)
{
	free(summary->ranges);
	*summary = (Summary){.catalog = summary->catalog,
						 .only_own_token = summary->only_own_token,
						 .depth = summary->depth,
						 .scratch = summary->scratch,
						 .warn = summary->warn,
						 .position = summary->position};
}

/* ---- the row ---- */

const char *
summary_state(const Summary *summary)
{
	if (summary->is_current)
		return "current";
	if (summary->replacer != NULL)
		return "replaced";
	return summary->catalog->is_incomplete || summary->history == NULL ? "unknown" : "empty";
}

printf_like(3, 4) static void row_add(char *row, size_t size, const char *format, ...)
{
	size_t length = strlen(row);
	va_list arguments;

	va_start(arguments, format);
	(void) vsnprintf(row + length, size - length, format, arguments);
	va_end(arguments);
}

/* As a target, a time without a fraction would mean the end of its second. */
const char *
summary_time(char text[INSTANT_TEXT_SIZE], uint64_t wall_ms)
{
	size_t length = strlen(instant_format(text, wall_ms));

	if (wall_ms % 1000 == 0)
		(void) snprintf(text + length - 1, INSTANT_TEXT_SIZE - length + 1, ".000Z");
	return text;
}

static void
row_add_ranges(const Summary *summary, const char *separator, char *row, size_t size)
{
	size_t fitting = Max((size - strlen(row)) / (RANGE_BYTES + 2 * strlen(separator)), 1);
	size_t omitted = summary->range_count - Min(summary->range_count, fitting);
	char first[INSTANT_TEXT_SIZE], last[INSTANT_TEXT_SIZE];

	if (summary->range_count == 0)
		row_add(row, size, "%snothing to restore", separator);
	if (omitted > 0)
		row_add(row, size, "%s%zu more", separator, omitted);
	for (size_t i = omitted; i < summary->range_count; i++)
	{
		const SummaryRange *range = &summary->ranges[i];

		row_add(row, size, "%srevisions %" PRId64 " to %" PRId64 "%s", separator,
				range->first_revision, range->last_revision,
				range->may_reach_further ? " or later" : "");
		if (range->first_ms != 0)
			row_add(row, size, ", times %s to %s", summary_time(first, range->first_ms),
					summary_time(last, range->last_ms));
		if (range->has_gap_after || range->has_untimed_end)
			row_add(row, size, "%sgap%s", separator, range->has_untimed_end ? " in the times" : "");
	}
}

const char *
summary_format(const Summary *summary, const char *separator, char *row, size_t size)
{
	(void) snprintf(row, size, "%s", summary->history == NULL ? "." : "");
	for (const CatalogHistory *directory = summary_directory(summary, NULL); directory != NULL;
		 directory = summary_directory(summary, directory))
		row_add(row, size, "%s%s", *row != '\0' ? " and " : "",
				*directory->name != '\0' ? directory->name : ".");
	row_add(row, size, ": %s", summary_state(summary));
	if (summary->replacer != NULL)
		row_add(row, size, " by %s", summary->replacer->name);
	row_add(row, size, "%s", separator);
	if (summary->history != NULL)
		row_add(row, size, "token %016" PRIx64 ", ", summary->history->token);
	row_add(row, size, "%" PRIu64 " backup%s, %s%s%s%s", summary->backup_count,
			summary->backup_count == 1 ? "" : "s",
			size_round((char[UNITS_TEXT_SIZE]){0}, (int64_t) summary->bytes),
			summary->has_unreadable ? ", unreadable files" : "",
			summary->has_corrupt ? ", corrupt or missing files" : "",
			summary->was_refused ? ", has refused another cluster" : "");
	row_add_ranges(summary, separator, row, size);
	return row;
}
