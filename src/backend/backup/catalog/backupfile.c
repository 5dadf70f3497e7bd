/*
 * backupfile.c
 *	  Reads an archived backup by demand paging, so that it needs no disk space.
 *
 * A first pass verifies the digest, and records a CRC per block.  The bolt reader then fetches
 * blocks into reserved address space, and each must match its CRC.  A large backup is therefore
 * transferred twice, but only verified data is imported, and a corrupt backup is replaced by an
 * older one before anything is built.
 *
 * src/backend/backup/catalog/backupfile.c
 */
#include "rusd.h"

#include <sys/mman.h>

#include "archive_int.h"
#include "base/port/crc32c.h"
#include "etcdformat/bolt/digest.h"
#include "etcdformat/bolt/schema.h"

#define BLOCK_BYTES (UINT64_C(1) << 20)
/* Sequential reads fetch this many blocks at once.  A backup that has no more stays in memory. */
#define WINDOW_BLOCKS 32

typedef struct BackupBlock
{
	uint32_t crc;
	bool is_loaded;
} BackupBlock;

static uint64_t
block_count(const BackupFile *backup)
{
	return (backup->bolt.mapping_bytes + BLOCK_BYTES - 1) / BLOCK_BYTES;
}

static uint8_t *
block_data(const BackupFile *backup, uint64_t block)
{
	return (uint8_t *) backup->bolt.mapping + block * BLOCK_BYTES;
}

static uint64_t
block_bytes(const BackupFile *backup, uint64_t first, uint64_t end)
{
	return Min(end * BLOCK_BYTES, backup->bolt.mapping_bytes) - first * BLOCK_BYTES;
}

/* Fetches up to `count` blocks, as far as they are absent. */
static Status
backup_fetch(BackupFile *backup, uint64_t first, uint64_t count)
{
	uint64_t end = first;
	Status status;

	while (end < Min(first + count, block_count(backup)) && !backup->blocks[end].is_loaded)
		end++;
	status = archive_read(backup->archive, backup->name, first * BLOCK_BYTES,
						  block_bytes(backup, first, end), block_data(backup, first));
	for (uint64_t i = first; i < end && status == RUSD_OK; i++)
	{
		if (backup->is_verified && backup->blocks[i].crc != crc32c(0, block_data(backup, i),
																   block_bytes(backup, i, i + 1)))
			return archive_fail(backup->archive, RUSD_IO, backup->name,
								"file has changed while it was read");
		backup->blocks[i].is_loaded = true;
	}
	return status;
}

static Status
backup_load(BoltPager *pager, uint64_t offset, uint64_t bytes)
{
	BackupFile *backup = (BackupFile *) pager;

	for (uint64_t i = offset / BLOCK_BYTES;
		 i * BLOCK_BYTES < offset + bytes && backup->status == RUSD_OK; i++)
	{
		bool is_sequential = backup->is_verified && i > 0 && backup->blocks[i - 1].is_loaded;

		if (!backup->blocks[i].is_loaded)
			backup->status = backup_fetch(backup, i, is_sequential ? WINDOW_BLOCKS : 1);
	}
	return backup->status;
}

/* The first block stays, because it has the users and alarms, which are read after the keys. */
static void
backup_release(BoltPager *pager, uint64_t offset)
{
	BackupFile *backup = (BackupFile *) pager;

	backup->released = Min(backup->released, Max(offset / BLOCK_BYTES, 1) - 1);
	while (block_count(backup) > WINDOW_BLOCKS && backup->released + 1 < offset / BLOCK_BYTES)
	{
		backup->blocks[++backup->released].is_loaded = false;
		(void) madvise(block_data(backup, backup->released), BLOCK_BYTES, MADV_DONTNEED);
	}
}

void
archive_close_backup(Archive *archive)
{
	bolt_close(&archive->backup.bolt);
	free(archive->backup.blocks);
	archive->backup =
		(BackupFile){.pager = {.load = backup_load, .release = backup_release}, .archive = archive};
}

static Status
backup_reserve(Archive *archive, const ArchivedFile *file)
{
	BackupFile *backup = &archive->backup;
	void *mapping;

	archive_close_backup(archive);
	(void) archived_stored_name(file, backup->name);
	if (file->bytes == 0)
		return archive_fail(archive, RUSD_DAMAGED, backup->name,
							"backup is corrupt: file is empty");
	mapping = mmap(NULL, file->bytes, PROT_READ | PROT_WRITE,
				   MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
	if (mapping != MAP_FAILED)
	{
		/* The kernel would fill released blocks again to form huge pages. */
		(void) madvise(mapping, file->bytes, MADV_NOHUGEPAGE);
		bolt_attach(&backup->bolt, mapping, file->bytes, &backup->pager);
		backup->blocks = calloc(block_count(backup), sizeof(BackupBlock));
	}
	return backup->blocks != NULL
			   ? RUSD_OK
			   : archive_fail(archive, RUSD_NO_MEMORY, backup->name, "out of address space");
}

static Status
backup_examine(BackupFile *backup)
{
	Status status = backup_load(&backup->pager, 0, 1);

	if (status == RUSD_OK && bolt_examine(&backup->bolt) != RUSD_OK)
		return archive_fail(backup->archive, RUSD_DAMAGED, backup->name, "backup is corrupt: %s",
							backup->bolt.message);
	return status;
}

bool
archive_peek_backup(Archive *archive, const ArchivedFile *file)
{
	return backup_reserve(archive, file) == RUSD_OK && backup_examine(&archive->backup) == RUSD_OK;
}

int64_t
archive_peek_revision(Archive *archive, const ArchivedFile *file)
{
	if (!archive_peek_backup(archive, file))
		return 0;
	return (int64_t) schema_newest_revision(&archive->backup.bolt);
}

uint64_t
backup_meta_number(BoltFile *file, const char *name, uint64_t absent)
{
	uint64_t number;
	Bytes value;

	if (bolt_find(file, schema_bucket_names[SCHEMA_META], name, &value) == RUSD_OK &&
		schema_take_number(value, &number))
		return number;
	return absent;
}

uint64_t
archive_peek_term_in(Storage *storage, const char *directory, const ArchivedFile *file)
{
	Archive archive = {.catalog = &(Catalog){.storage = storage}};
	char name[STORED_NAME_BYTES];
	PartHeader header;
	uint64_t term = 0;

	(void) snprintf(archive.history, sizeof(archive.history), "%s", directory);
	if (file->is_backup)
	{
		if (archive_peek_backup(&archive, file))
			term = backup_meta_number(&archive.backup.bolt, SCHEMA_META_TERM, 0);
		archive_close_backup(&archive);
	}
	/* A listing without details has no size to validate the header against. */
	else if (archive_read(&archive, archived_stored_name(file, name), 0, sizeof(header), &header) ==
				 RUSD_OK &&
			 part_validate_header(&header, sizeof(header) + header.records_bytes) == NULL)
		term = term_untagged(header.last_term);
	return term;
}

/* ---- the first pass ---- */

typedef struct BackupPass
{
	BackupFile *backup;
	Digest *digest;
	uint64_t offset;
} BackupPass;

/* Keeps the first window, and the last block with the root bucket and the digest. */
static bool
backup_pass_add(void *arg, const uint8_t *data, size_t length)
{
	BackupPass *pass = arg;
	BackupFile *backup = pass->backup;
	uint64_t covered = backup->bolt.bytes.length;

	digest_add(pass->digest, data, Min(length, covered - Min(covered, pass->offset)));
	while (length > 0)
	{
		uint64_t number = pass->offset / BLOCK_BYTES;
		size_t piece = Min(length, BLOCK_BYTES - pass->offset % BLOCK_BYTES);
		BackupBlock *block = &backup->blocks[number];

		block->crc = crc32c(block->crc, data, piece);
		block->is_loaded = number < WINDOW_BLOCKS || number + 1 == block_count(backup);
		if (block->is_loaded)
			memcpy(block_data(backup, 0) + pass->offset, data, piece);
		pass->offset += piece;
		data += piece;
		length -= piece;
	}
	return true;
}

Status
archive_open_backup(Archive *archive, const ArchivedFile *file)
{
	BackupFile *backup = &archive->backup;
	BackupPass pass = {.backup = backup};
	uint8_t computed[BOLT_DIGEST_BYTES];
	Status status = backup_reserve(archive, file);

	if (status != RUSD_OK)
		return status;
	pass.digest = digest_begin();
	Check(pass.digest != NULL);
	status = archive_get(archive, backup->name, 0, file->bytes, backup_pass_add, &pass);
	digest_end(pass.digest, computed);
	if (status != RUSD_OK)
		return status;
	if (!archive->skips_digest && backup->bolt.digest == NULL)
		return archive_fail(archive, RUSD_DAMAGED, backup->name,
							"backup is corrupt: file is truncated");
	if (!archive->skips_digest && memcmp(computed, backup->bolt.digest, sizeof(computed)) != 0)
		return archive_fail(archive, RUSD_DAMAGED, backup->name,
							"backup is corrupt: it does not have the expected sha256 digest");
	backup->is_verified = true;
	return backup_examine(backup);
}
