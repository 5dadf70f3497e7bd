/*
 * snapdb.c
 *	  Installs rusd's own member/snap/db, and distinguishes it from a foreign file.
 *
 * Some Kubernetes distributions remove a member that lacks the file, and runbooks copy it as a
 * backup.  So it is a complete snapshot, never a placeholder.  rusd does not read it.
 *
 * Other runbooks copy a backup to this path, and rusd must not overwrite that.  A receipt has the
 * file's fingerprint.  During a replacement it has those of both versions, so the file is recognized
 * after a crash at any point.
 *
 * src/backend/bootstrap/datadir/snapdb.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "base/port/crc32c.h"
#include "base/port/smallfile.h"
#include "bootstrap/datadir/datadir.h"
#include "bootstrap/datadir/snapdb.h"
#include "storage/pagecache/checkpoint.h"

/* The start of a file has bbolt's meta pages, and the end has the SHA-256 of a snapshot. */
#define SAMPLE_BYTES 8192

typedef struct Version
{
	uint64_t bytes;
	uint32_t head_crc;
	uint32_t tail_crc;
	uint64_t index; /* not part of the fingerprint */
} Version;

/* It fits one sector, so it is overwritten atomically. */
typedef struct Receipt
{
	Version versions[2];
} Receipt;

static bool
take_fingerprint(FileOps *fs, int file, Version *version)
{
	uint8_t sample[SAMPLE_BYTES];
	int64_t size = fs->size(fs, file);

	if (size < SAMPLE_BYTES || fs->pread(fs, file, sample, SAMPLE_BYTES, 0) != SAMPLE_BYTES)
		return false;
	version->bytes = (uint64_t) size;
	version->head_crc = crc32c(0, sample, SAMPLE_BYTES);
	if (fs->pread(fs, file, sample, SAMPLE_BYTES, version->bytes - SAMPLE_BYTES) != SAMPLE_BYTES)
		return false;
	version->tail_crc = crc32c(0, sample, SAMPLE_BYTES);
	return true;
}

static bool
read_receipt(FileOps *fs, Receipt *receipt)
{
	return fs_read_small(fs, SNAPDB_RECEIPT, receipt, sizeof(*receipt)) == sizeof(*receipt);
}

static int
write_receipt(FileOps *fs, const Receipt *receipt)
{
	int result = fs_write_small(fs, SNAPDB_RECEIPT, O_CREAT, receipt, sizeof(*receipt));

	return result < 0 ? result : fs->sync_dir(fs, SNAP_FOLDER);
}

static SnapDbKind
examine(FileOps *fs, Version *version)
{
	/* Without O_NONBLOCK, open() would wait for a writer if the file is a pipe. */
	int file = fs->open(fs, SNAPDB_FILE, O_RDONLY | O_NONBLOCK);
	Receipt receipt;
	bool is_comparable;

	if (file < 0)
		return file == -ENOENT || file == -ENOTDIR ? SNAPDB_ABSENT : SNAPDB_FOREIGN;
	/* Without its member, the file may be the last copy of the data. */
	is_comparable = fs_probe(fs, VERSION_FILE_NAME) == 0 && read_receipt(fs, &receipt) &&
					take_fingerprint(fs, file, version);
	fs->close(fs, file);
	for (size_t i = 0; is_comparable && i < lengthof(receipt.versions); i++)
	{
		version->index = receipt.versions[i].index;
		if (memcmp(version, &receipt.versions[i], sizeof(*version)) == 0)
			return SNAPDB_OWN;
	}
	return SNAPDB_FOREIGN;
}

SnapDbKind
snapdb_examine(FileOps *fs, uint64_t *index)
{
	Version version = {0};
	SnapDbKind kind = examine(fs, &version);

	*index = version.index;
	return kind;
}

SnapDbKind
snapdb_examine_path(const char *member)
{
	FileOps *fs = fs_os_open(member);
	Version version;
	SnapDbKind kind;

	if (fs == NULL)
		return errno == ENOENT || errno == ENOTDIR ? SNAPDB_ABSENT : SNAPDB_FOREIGN;
	kind = examine(fs, &version);
	fs_os_close(fs);
	return kind;
}

Status
snapdb_install(FileOps *fs, int file, uint64_t index)
{
	Receipt receipt = {.versions = {{.index = index}}};
	int result = fs->sync(fs, file);

	if (result == 0 && !take_fingerprint(fs, file, &receipt.versions[0]))
		result = -EIO;
	if (result == 0 && examine(fs, &receipt.versions[1]) == SNAPDB_FOREIGN)
		return RUSD_INVALID;
	if (result == 0)
		result = write_receipt(fs, &receipt);
	if (result == 0)
		result = fs->rename(fs, SNAPDB_NEXT, SNAPDB_FILE);
	if (result == 0)
		result = fs->sync_dir(fs, SNAP_FOLDER);
	/* If the previous version reappears, somebody has copied it here. */
	receipt.versions[1] = (Version){0};
	return fs_status(result < 0 ? result : write_receipt(fs, &receipt));
}

Status
snapdb_remove(FileOps *fs)
{
	Version version;
	int result = 0;

	if (examine(fs, &version) == SNAPDB_OWN && (result = fs->unlink(fs, SNAPDB_FILE)) == 0)
		result = fs->sync_dir(fs, SNAP_FOLDER);
	if (result == 0)
	{
		(void) fs->unlink(fs, SNAPDB_NEXT);
		(void) fs->unlink(fs, SNAPDB_RECEIPT);
	}
	return fs_status(result);
}
