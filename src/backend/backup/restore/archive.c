/*
 * archive.c
 *	  Selects and verifies the archived files that a restore needs, before anything is written.
 *
 * Several members archive the same Raft log, so the parts of a new or restarted member may overlap
 * those of the others.  Of the parts that hold the next entry, the one that reaches furthest is
 * used.
 *
 * src/backend/backup/restore/archive.c
 */
#include "rusd.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdarg.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/restore/archive.h"
#include "base/format/entry.h"
#include "etcdformat/bolt/read.h"
#include "etcdformat/bolt/schema.h"

/*
 * Up to this clock skew between leaders, a time that occurs twice means its first occurrence
 * [restore-6].
 */
#define CLOCK_SKEW_MAX_MS 10000

printf_like(3, 4) static Status fail(Archive *archive, Status status, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	(void) vsnprintf(archive->message, sizeof(archive->message), format, arguments);
	va_end(arguments);
	return status;
}

/* ---- the directory ---- */

static int
compare_parts(const void *a, const void *b)
{
	const ArchivePart *left = a;
	const ArchivePart *right = b;

	if (left->first_index != right->first_index)
		return left->first_index < right->first_index ? -1 : 1;
	return (left->last_index > right->last_index) - (left->last_index < right->last_index);
}

static int
compare_indexes(const void *a, const void *b)
{
	uint64_t left = *(const uint64_t *) a;
	uint64_t right = *(const uint64_t *) b;

	return (left > right) - (left < right);
}

/* Reserves space for one more item, by doubling.  Returns false if out of memory. */
static bool
grow(void **list, uint32_t count, size_t size)
{
	void *grown = (count & (count - 1)) != 0 ? *list : realloc(*list, Max(2 * count, 1) * size);

	if (grown != NULL)
		*list = grown;
	return grown != NULL;
}

static void
note_refusal(Archive *archive, int directory, const char *name)
{
	struct stat st;
	uint64_t refused_ns =
		fstatat(directory, name, &st, 0) == 0 ? (uint64_t) st.st_mtime * 1000000000 : 0;

	if (refused_ns < archive->refused_ns)
		return;
	archive->refused_ns = refused_ns;
	archive->refused_cluster = Max(strtoull(name + strlen(ARCHIVE_REFUSED), NULL, 16), 1);
}

static Status
add_file(Archive *archive, int directory, const char *name)
{
	ArchivePart part;
	uint64_t index;

	if (part_parse(name, &part.first_index, &part.last_index))
	{
		if (!grow((void **) &archive->parts, archive->part_count, sizeof(part)))
			return RUSD_NO_MEMORY;
		archive->parts[archive->part_count++] = part;
	}
	else if (backup_parse(name, &index))
	{
		if (!grow((void **) &archive->backups, archive->backup_count, sizeof(index)))
			return RUSD_NO_MEMORY;
		archive->backups[archive->backup_count++] = index;
	}
	else if (strncmp(name, ARCHIVE_REFUSED, strlen(ARCHIVE_REFUSED)) == 0)
		note_refusal(archive, directory, name);
	return RUSD_OK;
}

Status
archive_open(Archive *archive, const char *directory, RestoreTarget target)
{
	DIR *list = opendir(directory);
	const struct dirent *entry;
	Status status = RUSD_OK;

	*archive = (Archive){.directory = directory, .target = target};
	if (list == NULL)
		return fail(archive, RUSD_IO, "%s: %s", directory, strerror(errno));
	while (status == RUSD_OK && (errno = 0, entry = readdir(list)) != NULL)
		status = add_file(archive, dirfd(list), entry->d_name);
	/* If errno is not 0, readdir() has failed, and the list may lack a part. */
	if (status == RUSD_OK && errno != 0)
		status = fail(archive, RUSD_IO, "%s: %s", directory, strerror(errno));
	closedir(list);
	if (archive->part_count > 0)
		qsort(archive->parts, archive->part_count, sizeof(ArchivePart), compare_parts);
	if (archive->backup_count > 0)
		qsort(archive->backups, archive->backup_count, sizeof(uint64_t), compare_indexes);
	return status;
}

void
archive_close(Archive *archive)
{
	free(archive->parts);
	free(archive->backups);
}

/* ---- one part ---- */

void
archive_unmap(PartFile *file)
{
	if (file->header != NULL)
		(void) munmap((void *) (uintptr_t) file->header, file->length);
	file->header = NULL;
}

/* Maps a part and checks its header.  Returns what is wrong with it, or NULL. */
static const char *
map_part(const char *path, const ArchivePart *part, PartFile *file)
{
	const char *fault;
	int descriptor;
	struct stat st;
	void *bytes;

	*file = (PartFile){.header = NULL};
	descriptor = open(path, O_RDONLY | O_CLOEXEC);
	fault = NULL;
	if (descriptor < 0)
		fault = strerror(errno);
	else
	{
		if (fstat(descriptor, &st) != 0)
			fault = strerror(errno);
		else if (st.st_size == 0)
			fault = "file is empty";
		else if ((bytes = mmap(NULL, (size_t) st.st_size, PROT_READ, MAP_PRIVATE, descriptor, 0)) ==
				 MAP_FAILED)
			fault = strerror(errno);
		else
			*file = (PartFile){.header = bytes, .length = (size_t) st.st_size};
		close(descriptor);
	}
	if (fault == NULL)
		fault = part_validate_header(file->header, file->length);
	if (fault == NULL && (file->header->first_index != part->first_index ||
						  file->header->last_index != part->last_index))
		fault = "file name does not match its content";
	return fault;
}

static void
path_of_part(const Archive *archive, const ArchivePart *part, char path[PATH_MAX])
{
	char name[PART_NAME_BYTES];

	part_name(name, part->first_index, part->last_index);
	(void) snprintf(path, PATH_MAX, "%s/%s", archive->directory, name);
}

static const char *
body_fault(const PartFile *file)
{
	return part_validate((Bytes){(const uint8_t *) file->header, file->length});
}

Status
archive_map(Archive *archive, const ArchivePart *part, PartFile *file)
{
	char path[PATH_MAX];
	const char *fault;

	path_of_part(archive, part, path);
	fault = map_part(path, part, file);
	if (fault == NULL)
		fault = body_fault(file);
	if (fault == NULL)
		return RUSD_OK;
	archive_unmap(file);
	return fail(archive, RUSD_DAMAGED, "%s: %s", path, fault);
}

/* ---- the target ---- */

static const EntryPoint *
point_in(const WalRecordHeader *record)
{
	const uint8_t *payload = (const uint8_t *) (record + 1);

	return record->kind == ENTRY_POINT
			   ? (const EntryPoint *) (const void *) (payload + sizeof(EntryHeader))
			   : NULL;
}

/* Maps a part if its header is valid.  archive_check() reports invalid ones. */
static bool
try_map_part(const Archive *archive, const ArchivePart *part, PartFile *file)
{
	char path[PATH_MAX];

	path_of_part(archive, part, path);
	if (map_part(path, part, file) == NULL)
		return true;
	archive_unmap(file);
	return false;
}

/* ---- point-in-time recovery ---- */

/*
 * Each point has the time of its leader.  If the next leader's clock is behind, time runs
 * backwards, and the Raft log passes the target time again.
 */
typedef struct TimeSearch
{
	uint64_t target_ms;
	uint64_t highest_ms;     /* the latest time so far */
	const ArchivePart *part; /* it has the last point before the time is first passed, or NULL */
	int64_t revision;        /* at that point */
	int64_t last_revision;   /* at the last point before the time is passed for the last time */
	uint64_t rewind_ms;      /* how far times went back after the time was passed */
} TimeSearch;

static void
search_point(TimeSearch *search, const ArchivePart *part, uint64_t wall_ms, int64_t revision)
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
		search->part = part;
}

/*
 * The header has only the first and the last point.  Between them, the time may pass the target or
 * run backwards, most likely at a leader change.  Entries up to `seen` were in an earlier part.
 */
static bool
header_is_enough(const TimeSearch *search, const PartHeader *header, uint64_t seen)
{
	return header->first_index > seen && header->first_term == header->last_term &&
		   header->first_ms <= header->last_ms &&
		   (header->last_ms <= search->target_ms || header->first_ms > search->target_ms);
}

static void
search_part(TimeSearch *search, const ArchivePart *part, const PartFile *file, uint64_t seen)
{
	const PartHeader *header = file->header;

	if (header->first_ms == 0)
		return;
	if (header_is_enough(search, header, seen))
	{
		search_point(search, part, header->first_ms, header->first_revision);
		search_point(search, part, header->last_ms, header->last_revision);
		return;
	}
	if (body_fault(file) != NULL)
		return;
	for (const WalRecordHeader *record = part_first(header); record != NULL;
		 record = part_next(header, record))
	{
		const EntryPoint *point = point_in(record);

		if (point != NULL && record->index > seen)
			search_point(search, part, point->wall_ms, point->revision);
	}
}

/*
 * Sets *index to the last point before the target time.  `begin` is the last entry of a backup.  If
 * find_time() read only the header, it missed any clock jump ahead and back within the part.  Such
 * a jump must not end the restore, or all later writes would be lost.
 */
static Status
last_before_time(Archive *archive, const ArchivePart *part, uint64_t begin, uint64_t *index)
{
	uint64_t target_ms = archive->target.wall_ms;
	uint64_t highest_ms = 0;
	PartFile file;
	Status status = archive_map(archive, part, &file);

	if (status != RUSD_OK)
		return status;
	for (const WalRecordHeader *record = part_first(file.header); record != NULL;
		 record = part_next(file.header, record))
	{
		const EntryPoint *point = point_in(record);

		if (point == NULL || record->index < begin)
			continue;
		highest_ms = Max(highest_ms, point->wall_ms);
		if (point->wall_ms <= target_ms &&
			(highest_ms <= target_ms || highest_ms - point->wall_ms > CLOCK_SKEW_MAX_MS))
			*index = record->index;
	}
	archive_unmap(&file);
	return RUSD_OK;
}

/*
 * Sets *limit to the last index that is certainly not after the target time.  Ignores entries
 * before `begin`, the last entry of a backup.
 */
static Status
find_time(Archive *archive, uint64_t begin, uint64_t *limit)
{
	uint64_t seen = begin - Min(begin, 1);
	TimeSearch search = {.target_ms = archive->target.wall_ms};

	for (uint32_t i = 0; i < archive->part_count; i++)
	{
		const ArchivePart *part = &archive->parts[i];
		PartFile file;

		if (part->last_index <= seen || !try_map_part(archive, part, &file))
			continue;
		search_part(&search, part, &file, seen);
		seen = part->last_index;
		archive_unmap(&file);
	}
	if (search.rewind_ms > CLOCK_SKEW_MAX_MS && search.revision != search.last_revision)
		return fail(
			archive, RUSD_INVALID,
			"%s: the target time is ambiguous because of clock skew, first at revision %" PRId64
			" and last at revision %" PRId64 ": use --to-revision",
			archive->directory, search.revision, search.last_revision);
	*limit = 0;
	return search.part == NULL ? RUSD_OK : last_before_time(archive, search.part, begin, limit);
}

/* Like archive_check(), this considers only the entries after the backup. */
static bool
is_beyond_time(Archive *archive, uint64_t backup)
{
	uint64_t limit;

	return archive->target.wall_ms != 0 &&
		   (find_time(archive, backup, &limit) != RUSD_OK || backup > limit);
}

/* ---- the backup ---- */

static void
path_of_backup(const Archive *archive, uint64_t index, char *path)
{
	char name[PART_NAME_BYTES];

	backup_name(name, index);
	(void) snprintf(path, PATH_MAX, "%s/%s", archive->directory, name);
}

/* Returns RUSD_INVALID if the backup is newer than the target revision. */
static Status
check_backup(Archive *archive, const char *path)
{
	uint64_t revision = (uint64_t) archive->target.revision;
	BoltFile file;
	Status status = bolt_open(&file, path);

	if (status != RUSD_OK)
		return fail(archive, status, "%s: %s", path, file.message);
	if (revision != 0 && schema_newest_revision(&file) > revision)
		status = RUSD_INVALID;
	bolt_close(&file);
	return status;
}

/* An unreadable backup may still be in transit.  An older one and the WAL give the same state. */
Status
archive_find_backup(Archive *archive, char *path)
{
	uint64_t oldest = archive->backup_count == 0 ? 0 : archive->backups[0];
	uint64_t limit = UINT64_MAX;
	Status status = archive->target.wall_ms != 0 ? find_time(archive, oldest, &limit) : RUSD_OK;
	Status read_error = RUSD_OK;

	if (status != RUSD_OK)
		return status;
	for (uint32_t i = archive->backup_count; i > 0; i--)
	{
		if (archive->backups[i - 1] > limit || is_beyond_time(archive, archive->backups[i - 1]))
			continue;
		path_of_backup(archive, archive->backups[i - 1], path);
		status = check_backup(archive, path);
		if (status == RUSD_OK)
			return RUSD_OK;
		if (status != RUSD_INVALID)
			read_error = status;
	}
	if (read_error != RUSD_OK)
		return read_error;
	return fail(archive, RUSD_NOT_FOUND, "%s: there is no backup %s", archive->directory,
				archive->backup_count == 0 ? "in this directory" : "that is old enough");
}

/* ---- two histories in one directory, as --archive-command can leave them ---- */

static bool
parts_conflict(const Archive *archive, const ArchivePart *a, const ArchivePart *b)
{
	PartFile file_a, file_b;
	bool conflicts = false;

	if (!try_map_part(archive, a, &file_a))
		return false;
	if (try_map_part(archive, b, &file_b))
		conflicts = part_conflicts(file_a.header, file_b.header);
	archive_unmap(&file_a);
	archive_unmap(&file_b);
	return conflicts;
}

/* Fails if parts with entries after `begin` and up to `end` contradict each other [restore-7]. */
static Status
check_one_history(Archive *archive, uint64_t begin, uint64_t end)
{
	const ArchivePart *parts = archive->parts;

	for (uint32_t i = 0; i < archive->part_count; i++)
	{
		for (uint32_t k = i + 1;
			 k < archive->part_count && parts[k].first_index <= Min(parts[i].last_index, end); k++)
		{
			char one[PART_NAME_BYTES], other[PART_NAME_BYTES];

			if (!parts_conflict(archive, &parts[i], &parts[k]))
				continue;
			archive->fork_index = parts[k].first_index;
			if (Max(parts[i].last_index, parts[k].last_index) <= begin)
				continue;
			part_name(one, parts[i].first_index, parts[i].last_index);
			part_name(other, parts[k].first_index, parts[k].last_index);
			return fail(archive, RUSD_INVALID,
						"%s: %s and %s belong to different histories, as after "
						"--force-new-cluster: move the files of one history to another directory",
						archive->directory, one, other);
		}
	}
	return RUSD_OK;
}

Status
archive_check_term(Archive *archive, uint64_t index, uint64_t election_term)
{
	for (uint32_t i = 0; i < archive->part_count && archive->parts[i].first_index <= index; i++)
	{
		PartFile file;
		uint64_t term;

		if (archive->parts[i].last_index < index ||
			!try_map_part(archive, &archive->parts[i], &file))
			continue;
		term = part_term_at(file.header, index);
		archive_unmap(&file);
		if (term != 0 && term_untagged(term) != election_term)
			return fail(archive, RUSD_INVALID,
						"%s: the backup and the archived WAL belong to different histories: entry "
						"%" PRIx64 " has the terms %" PRIu64 " and %" PRIu64,
						archive->directory, index, election_term, term_untagged(term));
	}
	return RUSD_OK;
}

/* ---- the parts that are needed ---- */

/* Returns the part that has this entry and reaches furthest, or NULL if there is none. */
static const ArchivePart *
find_part(const Archive *archive, uint64_t index)
{
	const ArchivePart *found = NULL;

	for (uint32_t i = 0; i < archive->part_count && archive->parts[i].first_index <= index; i++)
	{
		const ArchivePart *part = &archive->parts[i];

		if (part->last_index >= index && (found == NULL || part->last_index > found->last_index))
			found = part;
	}
	return found;
}

static const ArchivePart *
first_part_after(const Archive *archive, uint64_t index)
{
	for (uint32_t i = 0; i < archive->part_count; i++)
		if (archive->parts[i].first_index > index)
			return &archive->parts[i];
	return NULL;
}

/* Does the archive have all parts from this entry to the newest one? */
static bool
is_complete_after(const Archive *archive, uint64_t index)
{
	const ArchivePart *part;

	while ((part = find_part(archive, index + 1)) != NULL)
		index = part->last_index;
	return first_part_after(archive, index) == NULL;
}

Status
archive_find_oldest(Archive *archive, char *path)
{
	for (uint32_t i = 0; i < archive->backup_count; i++)
	{
		if (!is_complete_after(archive, archive->backups[i]))
			continue;
		path_of_backup(archive, archive->backups[i], path);
		return RUSD_OK;
	}
	return archive_find_backup(archive, path);
}

/* Measures what the entries may add to the store, besides their own bytes. */
static void
measure_entries(Archive *archive, const PartHeader *header)
{
	for (const WalRecordHeader *record = part_first(header); record != NULL;
		 record = part_next(header, record))
	{
		const uint8_t *payload = (const uint8_t *) (record + 1);
		EntryBody body;
		uint64_t count = 0;
		Op op;

		archive->longest_entry_bytes = Max(archive->longest_entry_bytes, record->length);
		/* Skip an invalid entry, which the replay will reject. */
		if ((record->kind != ENTRY_PUT && record->kind != ENTRY_TXN) ||
			entry_check(record->kind, payload, record->length) != RUSD_OK)
			continue;
		body = entry_body(record->kind, payload, record->length);
		/* Count the operations of a put or a transaction, with its compares and jumps. */
		for (uint32_t offset = 0; offset < body.length; offset = op.next)
		{
			op_at(body.data, offset, &op);
			archive->values_kept +=
				op.header->kind == OP_PUT && (op.header->flags & OP_IGNORE_VALUE) != 0;
			count++;
		}
		archive->txn_operations_max = Max(archive->txn_operations_max, count);
	}
}

Status
archive_check(Archive *archive, uint64_t index, uint64_t cluster_id)
{
	ArchivePart *needed = calloc(Max(archive->part_count, 1), sizeof(*needed));
	uint64_t begin = index;
	uint64_t limit = 0;
	uint64_t newest = 0;
	const ArchivePart *part;
	uint32_t count = 0;
	bool last = false;
	Status status = needed == NULL ? RUSD_NO_MEMORY : RUSD_OK;

	if (status == RUSD_OK && archive->target.wall_ms != 0)
		status = find_time(archive, index, &limit);
	archive->stop_index = archive->target.wall_ms != 0 ? limit : UINT64_MAX;
	if (status == RUSD_OK && archive->target.wall_ms != 0 && index > limit)
		status = fail(archive, RUSD_INVALID,
					  "the backup was taken after the target time: use an older one");

	for (uint32_t i = 0; i < archive->part_count; i++)
		newest = Max(newest, archive->parts[i].last_index);
	while (status == RUSD_OK && !last && (part = find_part(archive, index + 1)) != NULL)
	{
		char name[PART_NAME_BYTES];
		PartFile file;

		status = archive_map(archive, part, &file);
		if (status == RUSD_OK)
		{
			part_name(name, part->first_index, part->last_index);
			if (file.header->cluster_id != cluster_id)
				status = fail(archive, RUSD_DAMAGED,
							  "%s/%s: file belongs to cluster %" PRIx64 ", the backup to %" PRIx64,
							  archive->directory, name, file.header->cluster_id, cluster_id);
			archive->bytes += file.length;
			measure_entries(archive, file.header);
			/*
			 * A target time requires an entry after the stop index.  Otherwise the part that
			 * determines where to stop may be missing.
			 */
			last = (archive->target.revision != 0 &&
					file.header->last_revision >= archive->target.revision) ||
				   file.header->last_index > archive->stop_index;
			archive_unmap(&file);
		}
		needed[count++] = *part;
		index = part->last_index;
	}
	if (status == RUSD_OK)
		status = check_one_history(archive, begin, last ? index : UINT64_MAX);
	part = status == RUSD_OK && !last ? first_part_after(archive, index) : NULL;
	if (part != NULL)
		status = fail(archive, RUSD_NOT_FOUND,
					  "%s: the WAL part with entries %" PRIx64 " to %" PRIx64 " is missing",
					  archive->directory, index + 1, part->first_index - 1);
	if (status != RUSD_OK)
	{
		free(needed);
		return status;
	}
	archive->ends_early = archive->target.wall_ms != 0 && newest <= limit;
	free(archive->parts);
	archive->parts = needed;
	archive->part_count = count;
	archive->cluster_id = cluster_id;
	return RUSD_OK;
}
