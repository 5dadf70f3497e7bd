/*
 * store.c
 *	  Stores witness records in a directory.
 *
 * src/backend/replication/witness/store.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/port/fs.h"
#include "replication/witness/store.h"

/* The longest name of a link, with a null byte. */
#define LINK_NAME_BYTES 21

void
witness_name(uint64_t cluster_id, uint64_t witness_id, char name[WITNESS_NAME_MAX])
{
	snprintf(name, WITNESS_NAME_MAX, "%" PRIx64 "-%" PRIx64, cluster_id, witness_id);
}

static void
format_link_name(uint64_t number, char name[LINK_NAME_BYTES])
{
	snprintf(name, LINK_NAME_BYTES, "%" PRIu64, number);
}

/* Ignores other names, because a file system may create its own files in any directory. */
static bool
track_highest_version(void *arg, int record_dir, const char *name)
{
	uint64_t *highest = arg;
	uint64_t number = strtoull(name, NULL, 10);
	char canonical[LINK_NAME_BYTES];

	(void) record_dir;
	format_link_name(number, canonical);
	if (strcmp(canonical, name) == 0)
		*highest = Max(*highest, number);
	return true;
}

/* Syncs, because another process may have created the link and died before its own sync. */
static Status
read_latest_version(int record_dir, WitnessStored *stored)
{
	char name[LINK_NAME_BYTES];
	ssize_t length;

	if (!fs_each(record_dir, ".", track_highest_version, &stored->number))
		return RUSD_IO;
	if (stored->number == 0)
		return RUSD_OK;
	format_link_name(stored->number, name);
	length = readlinkat(record_dir, name, stored->text, sizeof(stored->text));
	if (length < 0)
		return RUSD_IO;
	if ((size_t) length == sizeof(stored->text))
		return RUSD_DAMAGED;
	stored->text[length] = '\0';
	return fs_sync_directory(record_dir) == 0 ? RUSD_OK : RUSD_IO;
}

static int
open_record_dir(int directory, const char *name)
{
	return openat(directory, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

static void
close_keeping_errno(int record_dir)
{
	int error = errno;

	close(record_dir);
	errno = error;
}

Status
witness_store_read(int directory, const char *name, WitnessStored *stored)
{
	int record_dir = open_record_dir(directory, name);
	Status status;

	memset(stored, 0, sizeof(*stored));
	if (record_dir < 0)
		return errno == ENOENT ? RUSD_OK : RUSD_IO;
	status = read_latest_version(record_dir, stored);
	close_keeping_errno(record_dir);
	return status;
}

/* Sets errno if a vote could not be stored.  A real write at every check would wear out flash. */
static bool
accepts_writes(int record_dir)
{
	struct statvfs disk;

	if (faccessat(record_dir, ".", W_OK, AT_EACCESS) != 0 || fstatvfs(record_dir, &disk) != 0)
		return false;
	errno = ENOSPC;
	/* A file system without a limit reports a total of 0. */
	return (disk.f_blocks == 0 || disk.f_bavail > 0) && (disk.f_files == 0 || disk.f_favail > 0);
}

Status
witness_store_replace(int directory, const char *name, uint64_t number, const char *text)
{
	char old[LINK_NAME_BYTES], next[LINK_NAME_BYTES];
	struct stat link;
	Status status = RUSD_OK;
	int record_dir;

	Check(*text != '\0' && strlen(text) < WITNESS_TEXT_MAX);
	/* The directory's creator may have died before syncing it. */
	if (number == 0 && fs_create_directory(directory, name) != 0 &&
		(errno != EEXIST || fs_sync_directory(directory) != 0))
		return RUSD_IO;
	record_dir = open_record_dir(directory, name);
	if (record_dir < 0)
		return RUSD_IO;
	format_link_name(number, old);
	format_link_name(number + 1, next);
	if (number == WITNESS_DRY_RUN)
		status = accepts_writes(record_dir) ? RUSD_AGAIN : RUSD_IO;
	/* If the links were deleted, a member's cached version must not recreate the record. */
	else if (number != 0 && fstatat(record_dir, old, &link, AT_SYMLINK_NOFOLLOW) != 0)
		status = errno == ENOENT ? RUSD_AGAIN : RUSD_IO;
	else if (symlinkat(text, record_dir, next) != 0)
		status = errno == EEXIST ? RUSD_AGAIN : RUSD_IO;
	else if (fs_sync_directory(record_dir) != 0)
		status = RUSD_IO;
	close_keeping_errno(record_dir);
	return status;
}

Status
witness_store_serve(int directory, const WitnessRequest *request, WitnessReply *reply)
{
	Status status = RUSD_AGAIN;

	memset(reply, 0, sizeof(*reply));
	if (request->replaces)
		status = witness_store_replace(directory, request->name, request->number, request->text);
	if (status == RUSD_AGAIN)
		return witness_store_read(directory, request->name, &reply->stored);
	reply->has_replaced = status == RUSD_OK;
	reply->stored.number = request->number + 1;
	memcpy(reply->stored.text, request->text, sizeof(request->text));
	return status;
}
