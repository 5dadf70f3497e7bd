/*
 * build.c
 *	  Writes whole segments when a node starts: the first one of a log, recovery's copy of the last
 *	  one, or one that is added at the end of the log.
 *
 * Runs in the startup process.  The file gets the name of a segment only when all of it is synced.
 * Before that it does not count [wal-5].
 *
 * src/backend/storage/wal/build.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/random.h>

#include "base/format/entry.h"
#include "wal_int.h"

#define STAGING_BYTES (256 * 1024)
/* The first segment has number 1, because 0 must not be a valid position. */
#define FIRST_SEQUENCE 1

/* A segment that is being written.  Its file has another name until all of it is synced. */
typedef struct SegmentBuild
{
	FileOps *fs;
	const char *name; /* name of the file until segment_build_finish() renames it */
	int file;
	bool is_new;             /* a new file: its unused end must be filled with zeros */
	uint64_t name_index;     /* the first index that the final name of the file contains */
	WalSegmentHeader header; /* the opening header, without checksum */
	uint64_t position;       /* position of the next batch */
	uint32_t crc;            /* checksum of the batch that was added last */
	uint64_t written;        /* number of bytes of the file that are written */
	uint32_t staged;
	uint8_t *staging;
	uint32_t capacity;
} SegmentBuild;

uint32_t
wal_new_salt(uint32_t other)
{
	uint32_t salt = 0;

	/* getrandom() never returns fewer bytes than requested if that is at most 256. */
	while (salt == 0 || salt == other)
		Check(getrandom(&salt, sizeof(salt), 0) == sizeof(salt));
	return salt;
}

int
wal_create_file(FileOps *fs, const char *name)
{
	int result = fs->unlink(fs, name);

	if (result < 0 && result != -ENOENT)
		return result;
	return fs->open(fs, name, O_RDWR | O_CREAT | O_EXCL);
}

/*
 * If `reuse` is true, the file must exist and have its full size.  The checksum and the flag
 * WAL_HEADER_OPENING of `header` need not be set.  Call segment_build_end() after an error too.
 */
static Status
segment_build_begin(SegmentBuild *build, FileOps *fs, const char *name, bool reuse,
					uint64_t name_index, const WalSegmentHeader *header)
{
	*build = (SegmentBuild){.fs = fs,
							.name = name,
							.file = -1,
							.is_new = !reuse,
							.name_index = name_index,
							.header = *header};
	build->header.flags |= WAL_HEADER_OPENING;
	build->crc = header->previous_crc;
	build->position = header->sequence * header->segment_bytes + WAL_HEADER_BYTES;
	build->written = WAL_HEADER_BYTES;
	build->capacity = STAGING_BYTES;
	build->staging = malloc(build->capacity);
	if (build->staging == NULL)
		return RUSD_NO_MEMORY;
	build->file = reuse ? fs->open(fs, name, O_RDWR) : wal_create_file(fs, name);
	return build->file < 0 ? fs_status(build->file) : RUSD_OK;
}

static Status
wal_build_write_out(SegmentBuild *build)
{
	ssize_t written;

	if (build->staged == 0)
		return RUSD_OK;
	written =
		build->fs->pwrite(build->fs, build->file, build->staging, build->staged, build->written);
	if (written < 0)
		return fs_status(written);
	build->written += build->staged;
	build->staged = 0;
	return RUSD_OK;
}

/*
 * Adds a copy of a batch.  The copy gets the position, the salt and the checksums for its new
 * place.  `length` includes the header.
 */
static Status
segment_build_add(SegmentBuild *build, const void *batch, uint32_t length)
{
	uint32_t full = (uint32_t) wal_batch_sectors(length);
	WalBatchHeader *copy;

	Check(length >= sizeof(*copy) &&
		  build->position + full <= (build->header.sequence + 1) * build->header.segment_bytes);
	if (build->staged + full > build->capacity)
	{
		Status status = wal_build_write_out(build);

		if (status != RUSD_OK)
			return status;
	}
	if (full > build->capacity)
	{
		uint8_t *grown = realloc(build->staging, full);

		if (grown == NULL)
			return RUSD_NO_MEMORY;
		build->staging = grown;
		build->capacity = full;
	}
	copy = (WalBatchHeader *) (void *) (build->staging + build->staged);
	memcpy(copy, batch, length);
	memset((uint8_t *) copy + length, 0, full - length);
	copy->magic = WAL_BATCH_MAGIC;
	copy->length = length;
	copy->salt = build->header.salt;
	copy->previous_crc = build->crc;
	copy->position = build->position;
	wal_batch_seal(copy);
	build->crc = copy->crc;
	build->position += full;
	build->staged += full;
	return RUSD_OK;
}

static uint8_t *
put_record(uint8_t *place, uint32_t kind, uint64_t index, uint64_t term, Bytes payload)
{
	WalRecordHeader record = {
		.length = (uint32_t) payload.length, .kind = kind, .index = index, .term = term};

	memcpy(place, &record, sizeof(record));
	if (payload.length > 0)
		memcpy(place + sizeof(record), payload.data, payload.length);
	return place + wal_record_bytes(record.length);
}

/*
 * Adds a batch with these entries.  They get the commit term of the hard state.  Returns RUSD_INVALID if
 * the batch would be too large.
 */
static Status
segment_build_entries(SegmentBuild *build, const HardState *hard_state, uint64_t first_index,
					  const InitialEntry *entries, uint32_t count)
{
	uint64_t length = sizeof(WalBatchHeader) + wal_record_bytes(sizeof(*hard_state));
	WalBatchHeader *batch;
	uint8_t *next;
	Status status;

	for (uint32_t i = 0; i < count; i++)
		length += wal_record_bytes((uint32_t) entries[i].payload.length);
	if (length > build->header.segment_bytes / 4)
		return RUSD_INVALID;
	batch = calloc(1, length);
	if (batch == NULL)
		return RUSD_NO_MEMORY;
	batch->record_count = count + 1;
	batch->commit_index = hard_state->commit_index;
	batch->commit_term = hard_state->commit_term;
	next = put_record((uint8_t *) (batch + 1), ENTRY_HARD_STATE, 0, 0,
					  (Bytes){(const uint8_t *) hard_state, sizeof(*hard_state)});
	for (uint32_t i = 0; i < count; i++)
		next = put_record(next, entries[i].kind, first_index + i, hard_state->commit_term,
						  entries[i].payload);
	status = segment_build_add(build, batch, (uint32_t) length);
	free(batch);
	return status;
}

/*
 * Gives the file the name of a segment.  If it was the spare file, the old segment becomes the next spare one.
 * Otherwise others could take the room of the old segment on a full disk, and the next recovery would have none.
 * Some file systems cannot exchange names.
 */
static int
take_name(const SegmentBuild *build, const char *name)
{
	FileOps *fs = build->fs;

	if (strcmp(build->name, WAL_SPARE_NAME) == 0 && fs->exchange != NULL &&
		fs->exchange(fs, build->name, name) == 0)
		return 0;
	return fs->rename(fs, build->name, name);
}

/*
 * Writes the missing parts, syncs the file, and gives it its name.  The file belongs to the log only after
 * that [wal-5].
 */
static Status
segment_build_finish(SegmentBuild *build)
{
	FileOps *fs = build->fs;
	alignas(8) uint8_t headers[WAL_HEADER_BYTES] = {0};
	WalSegmentHeader *prepared = (WalSegmentHeader *) (void *) headers;
	WalSegmentHeader *opening = (WalSegmentHeader *) (void *) (headers + WAL_OPENING_OFFSET);
	uint64_t bytes = build->header.segment_bytes;
	char name[WAL_NAME_BYTES];
	Status status = wal_build_write_out(build);

	memset(build->staging, 0, build->capacity);
	while (status == RUSD_OK && build->is_new && build->written < bytes)
	{
		build->staged = (uint32_t) Min(bytes - build->written, build->capacity);
		status = wal_build_write_out(build);
	}
	*prepared = build->header;
	prepared->flags = 0;
	prepared->first_index = build->name_index;
	wal_header_seal(prepared);
	*opening = build->header;
	wal_header_seal(opening);
	if (status == RUSD_OK)
		status = fs_status(Min(fs->pwrite(fs, build->file, headers, sizeof(headers), 0), 0));
	if (status == RUSD_OK)
		status = fs_status(fs->sync(fs, build->file));
	if (status != RUSD_OK)
		return status;
	wal_segment_name(name, build->header.sequence, build->name_index);
	status = fs_status(take_name(build, name));
	if (status == RUSD_OK)
		status = fs_status(fs->sync_dir(fs, WAL_FOLDER));
	return status;
}

static void
segment_build_end(SegmentBuild *build)
{
	if (build->file >= 0)
		build->fs->close(build->fs, build->file);
	free(build->staging);
	build->file = -1;
	build->staging = NULL;
}

/* ---- new logs, and entries for the log of a node that does not run --------------------------- */

/* Writes a segment with these entries, after which `after` holds. */
static Status
write_segment(FileOps *fs, const WalSegmentHeader *header, const HardState *after,
			  const InitialEntry *entries, uint32_t count)
{
	SegmentBuild build;
	Status status =
		segment_build_begin(&build, fs, WAL_PREPARE_NAME, false, header->first_index, header);

	if (status == RUSD_OK)
		status = segment_build_entries(&build, after, header->first_index, entries, count);
	if (status == RUSD_OK)
	{
		WalBatchHeader mark = {.flushed = build.position,
							   .commit_index = after->commit_index,
							   .commit_term = after->commit_term};

		status = segment_build_add(&build, &mark, sizeof(mark));
	}
	if (status == RUSD_OK)
		status = segment_build_finish(&build);
	segment_build_end(&build);
	return status;
}

/* If the process is killed before the segment has its name, the next start begins anew. */
Status
wal_initialize(FileOps *fs, uint64_t segment_bytes, uint64_t cluster_id, uint64_t member_id,
			   uint64_t term, const RaftConfiguration *configuration, const InitialEntry *entries,
			   uint32_t count)
{
	WalSegmentHeader header = {
		.magic = WAL_SEGMENT_MAGIC,
		.version = WAL_VERSION,
		.salt = wal_new_salt(0),
		.sequence = FIRST_SEQUENCE,
		.segment_bytes = segment_bytes,
		.first_index = 1,
		.cluster_id = cluster_id,
		.member_id = member_id,
		.flags = WAL_HEADER_CHAIN_BEGINS,
		.configuration = *configuration,
	};
	HardState after = {
		.term = term, .commit_index = count, .commit_term = count > 0 ? BOOTSTRAP_TERM : 0};
	WalState state = {.cluster_id = cluster_id, .member_id = member_id};
	int result = fs->mkdir(fs, WAL_FOLDER);

	/* A WAL must never exist with an earlier state file, or with none, which implies a floor. */
	if (result == 0 || result == -EEXIST)
		result = fs->unlink(fs, WAL_KEY_NAME);
	if (result == 0 || result == -ENOENT)
		result = fs->unlink(fs, WAL_STATE_NAME);
	if (result == 0 || result == -ENOENT)
		result = wal_state_write(fs, &state, 0);
	if (result == 0)
		result = fs->open(fs, WAL_STOP_NAME, O_RDWR | O_CREAT);
	if (result < 0)
		return fs_status(result);
	fs->close(fs, result);
	result = fs->sync_dir(fs, ".");
	return result < 0 ? fs_status(result) : write_segment(fs, &header, &after, entries, count);
}

Status
wal_segment_bytes_on_disk(FileOps *fs, uint64_t *segment_bytes)
{
	WalName *names = NULL;
	size_t count = 0;
	WalSegmentFile segment;
	Status status = wal_list_segments(fs, &names, &count);
	char name[WAL_NAME_BYTES];

	if (status != RUSD_OK)
		return status;
	if (count == 0)
		return RUSD_NOT_FOUND;
	wal_segment_init(&segment, fs);
	wal_segment_name(name, names[count - 1].sequence, names[count - 1].first_index);
	status = wal_segment_open(&segment, name, names[count - 1].sequence);
	*segment_bytes = segment.segment_bytes;
	wal_segment_destroy(&segment);
	free(names);
	return status;
}

/*
 * Runs between two recoveries.  The entries get a segment of their own, which counts as a whole or
 * not at all [wal-5].  The first recovery has synced the previous segment [wal-3].
 */
Status
wal_extend(FileOps *fs, const NodeRecovered *found, const HardState *hard_state,
		   const InitialEntry *entries, uint32_t count)
{
	WalSegmentHeader header = {
		.magic = WAL_SEGMENT_MAGIC,
		.version = WAL_VERSION,
		.salt = wal_new_salt(found->segment_salt),
		.sequence = found->next_sequence,
		.first_index = found->last_index + 1,
		.cluster_id = found->cluster_id,
		.member_id = found->member_id,
		.previous_crc = found->previous_crc,
		.hard_state = *hard_state,
		.configuration = found->configuration,
	};
	HardState after = *hard_state;
	WalName *names = NULL;
	size_t name_count = 0;
	Status status = wal_segment_bytes_on_disk(fs, &header.segment_bytes);

	if (status == RUSD_OK)
		status = wal_list_segments(fs, &names, &name_count);
	/*
	 * Remove the segments that were prepared but never opened.  The new segment gets the number of
	 * the first of them, and no two segments may have the same number.
	 */
	for (size_t i = 0; status == RUSD_OK && i < name_count; i++)
	{
		char name[WAL_NAME_BYTES];

		if (names[i].sequence < header.sequence)
			continue;
		wal_segment_name(name, names[i].sequence, names[i].first_index);
		status = fs_status(fs->unlink(fs, name));
	}
	free(names);
	if (status == RUSD_OK)
		status = fs_status(fs->sync_dir(fs, WAL_FOLDER));
	after.commit_index = found->last_index + count;
	after.commit_term =
		term_is_tagged(found->last_term) ? term_tagged(after.term, header.salt) : after.term;
	return status == RUSD_OK ? write_segment(fs, &header, &after, entries, count) : status;
}

/* ---- recovery's copy of the last segment ----------------------------------------------------- */

/*
 * The copy keeps the sequence number and all positions.  It replaces the old file by one rename when
 * all of it is synced.  Before the rename the old file is the log, after it the new one.  What stands
 * after the end of the log, in the old file or from an earlier use of the new one, has another salt, so
 * no batch there is ever read again [wal-5].  Batches that were only in the kernel's cache are durable
 * afterwards.
 */

/*
 * Looks for a file for which the disk has already allocated all blocks.  Such a file can be used
 * even if the disk is full, and need not be filled with zeros.
 */
static Status
choose_file(FileOps *fs, uint64_t bytes, const WalName *garbage, bool *reuse)
{
	int file = fs->open(fs, WAL_SPARE_NAME, O_RDONLY);
	char name[WAL_NAME_BYTES];
	int result;

	if (file >= 0)
	{
		int64_t size = fs->size(fs, file);

		fs->close(fs, file);
		*reuse = size == (int64_t) bytes;
		/* An earlier recovery may have been killed after the rename and before this sync. */
		if (*reuse)
			return fs_status(fs->sync_dir(fs, WAL_FOLDER));
		result = fs->unlink(fs, WAL_SPARE_NAME);
		if (result < 0)
			return fs_status(result);
	}
	else if (file != -ENOENT)
		return fs_status(file);
	if (garbage == NULL)
		return RUSD_OK;
	/*
	 * The new name must be synced before the file is written.  Otherwise a crash could bring back
	 * the old name with the new contents.
	 */
	wal_segment_name(name, garbage->sequence, garbage->first_index);
	result = fs->rename(fs, name, WAL_SPARE_NAME);
	if (result == 0)
		result = fs->sync_dir(fs, WAL_FOLDER);
	*reuse = result == 0;
	return fs_status(result);
}

static Status
copy_batches(WalSegmentFile *segment, SegmentBuild *build, uint64_t end, bool *ends_with_mark)
{
	while (build->position < end)
	{
		const WalBatchHeader *batch = NULL;
		Status status = wal_segment_batch(segment, build->position, &batch);

		if (status != RUSD_OK)
			/* Recovery has just read this batch, so it must be there. */
			return status == RUSD_END ? RUSD_IO : status;
		*ends_with_mark = batch->record_count == 0 && batch->flushed == batch->position;
		status = segment_build_add(build, batch, batch->length);
		if (status != RUSD_OK)
			return status;
	}
	return RUSD_OK;
}

Status
wal_rewrite_segment(WalSegmentFile *segment, const WalName *name, uint64_t end,
					const WalName *garbage, NodeRecovered *result)
{
	WalSegmentHeader header = segment->opening;
	SegmentBuild build;
	bool reuse = false;
	bool ends_with_mark = false;
	Status status = choose_file(segment->fs, segment->segment_bytes, garbage, &reuse);

	if (status != RUSD_OK)
		return status;
	header.salt = wal_new_salt(segment->salt);
	status = segment_build_begin(&build, segment->fs, reuse ? WAL_SPARE_NAME : WAL_PREPARE_NAME,
								 reuse, name->first_index, &header);
	if (status == RUSD_OK)
		status = copy_batches(segment, &build, end, &ends_with_mark);
	if (status == RUSD_OK)
		Check(build.position == end);
	/*
	 * An idle mark says that everything before it is flushed.  That is true, because the copy is
	 * not used before it is synced.
	 */
	if (status == RUSD_OK && !ends_with_mark &&
		end + WAL_SECTOR <= (header.sequence + 1) * header.segment_bytes)
	{
		WalBatchHeader mark = {.flushed = end,
							   .commit_index = result->hard_state.commit_index,
							   .commit_term = result->hard_state.commit_term};

		status = segment_build_add(&build, &mark, sizeof(mark));
	}
	if (status == RUSD_OK)
		status = segment_build_finish(&build);
	result->log_end = build.position;
	result->previous_crc = build.crc;
	result->segment_salt = header.salt;
	segment_build_end(&build);
	return status;
}

/* ---- the WAL that replaces a corrupt one ----------------------------------------------------- */

Status
wal_write_empty_segment(FileOps *fs, const WalSegmentHeader *header, const WalName *garbage)
{
	SegmentBuild build;
	bool reuse = false;
	Status status = choose_file(fs, header->segment_bytes, NULL, &reuse);

	if (status == RUSD_OK && !reuse)
	{
		status = choose_file(fs, header->segment_bytes, garbage, &reuse);
		garbage = NULL;
	}
	if (status != RUSD_OK)
		return status;
	status = segment_build_begin(&build, fs, reuse ? WAL_SPARE_NAME : WAL_PREPARE_NAME, reuse,
								 header->first_index, header);
	if (status == RUSD_OK)
		status = segment_build_finish(&build);
	segment_build_end(&build);
	/* The recovery that follows needs a file too. */
	return status == RUSD_OK ? choose_file(fs, header->segment_bytes, garbage, &reuse) : status;
}
