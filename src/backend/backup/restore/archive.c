/*
 * archive.c
 *	  Finds in a directory of the archive what a restore needs, and checks it before anything is
 *	  written.
 *
 * Several members write parts of the same log.  The parts of a member that has just begun to
 * archive, or has come back, may overlap those of the others.  So several parts may hold the entry
 * that the restore needs next.  It takes the one that reaches furthest.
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
 * If the clocks of two leaders differ by no more than this, a time that comes twice means the first
 * time [restore-6].
 */
#define CLOCKS_DIFFER_MS 10000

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
restore_archive_compare_indexes(const void *a, const void *b)
{
	uint64_t left = *(const uint64_t *) a;
	uint64_t right = *(const uint64_t *) b;

	return (left > right) - (left < right);
}

/* Makes room for one more item in the list.  Returns false if there is no memory. */
static bool
grow(void **list, uint32_t count, size_t size)
{
	void *longer = (count & (count - 1)) != 0 ? *list : realloc(*list, Max(2 * count, 1) * size);

	if (longer != NULL)
		*list = longer;
	return longer != NULL;
}

static void
note_refusal(Archive *archive, int directory, const char *name)
{
	struct stat about;
	uint64_t refused_ns =
		fstatat(directory, name, &about, 0) == 0 ? (uint64_t) about.st_mtime * 1000000000 : 0;

	if (refused_ns < archive->refused_ns)
		return;
	archive->refused_ns = refused_ns;
	archive->refused_cluster = Max(strtoull(name + strlen(ARCHIVE_REFUSED), NULL, 16), 1);
}

static Status
restore_archive_add_name(Archive *archive, int directory, const char *name)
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
		status = restore_archive_add_name(archive, dirfd(list), entry->d_name);
	/* If errno is not 0, readdir() has failed, and the list may lack a part. */
	if (status == RUSD_OK && errno != 0)
		status = fail(archive, RUSD_IO, "%s: %s", directory, strerror(errno));
	closedir(list);
	if (archive->part_count > 0)
		qsort(archive->parts, archive->part_count, sizeof(ArchivePart), compare_parts);
	if (archive->backup_count > 0)
		qsort(archive->backups, archive->backup_count, sizeof(uint64_t),
			  restore_archive_compare_indexes);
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
	struct stat about;
	void *bytes;

	*file = (PartFile){.header = NULL};
	descriptor = open(path, O_RDONLY | O_CLOEXEC);
	fault = NULL;
	if (descriptor < 0)
		fault = strerror(errno);
	else
	{
		if (fstat(descriptor, &about) != 0)
			fault = strerror(errno);
		else if (about.st_size == 0)
			fault = "file is empty";
		else if ((bytes = mmap(NULL, (size_t) about.st_size, PROT_READ, MAP_PRIVATE, descriptor,
							   0)) == MAP_FAILED)
			fault = strerror(errno);
		else
			*file = (PartFile){.header = bytes, .length = (size_t) about.st_size};
		close(descriptor);
	}
	if (fault == NULL)
		fault = part_header_fault(file->header, file->length);
	if (fault == NULL && (file->header->first_index != part->first_index ||
						  file->header->last_index != part->last_index))
		fault = "file name does not match its content";
	return fault;
}

static void
restore_archive_path_of(const Archive *archive, const ArchivePart *part, char path[PATH_MAX])
{
	char name[PART_NAME_BYTES];

	part_name(name, part->first_index, part->last_index);
	(void) snprintf(path, PATH_MAX, "%s/%s", archive->directory, name);
}

static const char *
body_fault(const PartFile *file)
{
	return part_fault((Bytes){(const uint8_t *) file->header, file->length});
}

Status
archive_map(Archive *archive, const ArchivePart *part, PartFile *file)
{
	char path[PATH_MAX];
	const char *fault;

	restore_archive_path_of(archive, part, path);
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

/* Maps a part if its header is sound.  archive_check() reports those that are not. */
static bool
map_to_look(const Archive *archive, const ArchivePart *part, PartFile *file)
{
	char path[PATH_MAX];

	restore_archive_path_of(archive, part, path);
	if (map_part(path, part, file) == NULL)
		return true;
	archive_unmap(file);
	return false;
}

/* ---- the target is a time ---- */

/*
 * Each point has the time of the member that led then.  If the next leader's clock is behind, times
 * go back, and the log passes the same time again.
 */
typedef struct Passing
{
	uint64_t wanted_ms;
	uint64_t highest_ms;     /* the latest time so far */
	const ArchivePart *part; /* it has the last point before the time is first passed, or NULL */
	int64_t revision;        /* at that point */
	int64_t last_revision;   /* at the last point before the time is passed for the last time */
	uint64_t back_ms;        /* how far times went back after the time was passed */
} Passing;

static void
pass_point(Passing *passing, const ArchivePart *part, uint64_t wall_ms, int64_t revision)
{
	bool is_passed = passing->highest_ms > passing->wanted_ms;

	if (passing->highest_ms == 0 || (!is_passed && wall_ms <= passing->wanted_ms))
		passing->revision = revision;
	passing->highest_ms = Max(passing->highest_ms, wall_ms);
	if (wall_ms > passing->wanted_ms)
		return;
	passing->last_revision = revision;
	if (is_passed)
		passing->back_ms = Max(passing->back_ms, passing->highest_ms - wall_ms);
	else
		passing->part = part;
}

/*
 * Does the header tell enough?  It has only the first and the last point.  Between them the time may
 * be passed, or go back, most likely where another member takes over.  Entries up to `seen` were
 * in an earlier part.
 */
static bool
header_is_enough(const Passing *passing, const PartHeader *header, uint64_t seen)
{
	return header->first_index > seen && header->first_term == header->last_term &&
		   header->first_ms <= header->last_ms &&
		   (header->last_ms <= passing->wanted_ms || header->first_ms > passing->wanted_ms);
}

static void
pass_part(Passing *passing, const ArchivePart *part, const PartFile *file, uint64_t seen)
{
	const PartHeader *header = file->header;

	if (header->first_ms == 0)
		return;
	if (header_is_enough(passing, header, seen))
	{
		pass_point(passing, part, header->first_ms, header->first_revision);
		pass_point(passing, part, header->last_ms, header->last_revision);
		return;
	}
	if (body_fault(file) != NULL)
		return;
	for (const WalRecordHeader *record = part_first(header); record != NULL;
		 record = part_next(header, record))
	{
		const EntryPoint *point = point_in(record);

		if (point != NULL && record->index > seen)
			pass_point(passing, part, point->wall_ms, point->revision);
	}
}

/*
 * Sets *index to that of the last point before the time is passed.  `begin` is the last entry of a
 * backup.  If find_time() read only the header, it has not seen that the clock jumped ahead and back
 * within the part.  Such a jump does not end the restore, or all writes behind it would be lost.
 */
static Status
last_before_time(Archive *archive, const ArchivePart *part, uint64_t begin, uint64_t *index)
{
	uint64_t wanted_ms = archive->target.wall_ms;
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
		if (point->wall_ms <= wanted_ms &&
			(highest_ms <= wanted_ms || highest_ms - point->wall_ms > CLOCKS_DIFFER_MS))
			*index = record->index;
	}
	archive_unmap(&file);
	return RUSD_OK;
}

/*
 * Sets *limit to the last index that is certainly not beyond the time.  `begin` is the last entry
 * of a backup.  Entries before it do not matter.
 */
static Status
find_time(Archive *archive, uint64_t begin, uint64_t *limit)
{
	uint64_t seen = begin - Min(begin, 1);
	Passing passing = {.wanted_ms = archive->target.wall_ms};

	for (uint32_t i = 0; i < archive->part_count; i++)
	{
		const ArchivePart *part = &archive->parts[i];
		PartFile file;

		if (part->last_index <= seen || !map_to_look(archive, part, &file))
			continue;
		pass_part(&passing, part, &file, seen);
		seen = part->last_index;
		archive_unmap(&file);
	}
	if (passing.back_ms > CLOCKS_DIFFER_MS && passing.revision != passing.last_revision)
		return fail(
			archive, RUSD_INVALID,
			"%s: the target time is ambiguous because of clock skew, first at revision %" PRId64
			" and last at revision %" PRId64 ": use --to-revision",
			archive->directory, passing.revision, passing.last_revision);
	*limit = 0;
	return passing.part == NULL ? RUSD_OK : last_before_time(archive, passing.part, begin, limit);
}

/* archive_check() judges a backup by the log behind it alone. */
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

/*
 * Returns RUSD_INVALID if the backup is newer than the revision.  If it cannot be read, the archive's
 * message says why.
 */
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

/*
 * A backup that cannot be read is perhaps still being copied.  An older one and the log lead to the
 * same state.
 */
Status
archive_find_backup(Archive *archive, char *path)
{
	uint64_t oldest = archive->backup_count == 0 ? 0 : archive->backups[0];
	uint64_t limit = UINT64_MAX;
	Status status = archive->target.wall_ms != 0 ? find_time(archive, oldest, &limit) : RUSD_OK;
	Status unread = RUSD_OK;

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
			unread = status;
	}
	if (unread != RUSD_OK)
		return unread;
	return fail(archive, RUSD_NOT_FOUND, "%s: there is no backup %s", archive->directory,
				archive->backup_count == 0 ? "in this directory" : "that is old enough");
}

/* ---- two histories in one directory, as --archive-command can leave them ---- */

static bool
parts_conflict(const Archive *archive, const ArchivePart *a, const ArchivePart *b)
{
	PartFile file_a, file_b;
	bool conflicts = false;

	if (!map_to_look(archive, a, &file_a))
		return false;
	if (map_to_look(archive, b, &file_b))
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
			!map_to_look(archive, &archive->parts[i], &file))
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
first_behind(const Archive *archive, uint64_t index)
{
	for (uint32_t i = 0; i < archive->part_count; i++)
		if (archive->parts[i].first_index > index)
			return &archive->parts[i];
	return NULL;
}

/* Does the archive have all parts from this entry to the newest one? */
static bool
is_complete_behind(const Archive *archive, uint64_t index)
{
	const ArchivePart *part;

	while ((part = find_part(archive, index + 1)) != NULL)
		index = part->last_index;
	return first_behind(archive, index) == NULL;
}

Status
archive_find_oldest(Archive *archive, char *path)
{
	for (uint32_t i = 0; i < archive->backup_count; i++)
	{
		if (!is_complete_behind(archive, archive->backups[i]))
			continue;
		path_of_backup(archive, archive->backups[i], path);
		return RUSD_OK;
	}
	return archive_find_backup(archive, path);
}

/* Finds out what the entries may add to the data, besides their own bytes. */
static void
look_at_entries(Archive *archive, const PartHeader *header)
{
	for (const WalRecordHeader *record = part_first(header); record != NULL;
		 record = part_next(header, record))
	{
		const uint8_t *payload = (const uint8_t *) (record + 1);
		EntryBody body;
		uint64_t count = 0;
		Op op;

		archive->entry_longest = Max(archive->entry_longest, record->length);
		/* An entry that is not sound is left out here.  The replay will refuse it. */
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
		archive->operations_most = Max(archive->operations_most, count);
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
			look_at_entries(archive, file.header);
			/*
			 * If the target is a time, an entry behind the last one must be there.  Otherwise the
			 * part that tells how far to go may be missing.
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
	part = status == RUSD_OK && !last ? first_behind(archive, index) : NULL;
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
