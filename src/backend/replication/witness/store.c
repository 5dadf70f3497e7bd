/*
 * store.c
 *	  The records of witnesses in a directory.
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
#define NUMBER_MAX 21

void
witness_name(uint64_t cluster_id, uint64_t witness_id, char name[WITNESS_NAME_MAX])
{
	snprintf(name, WITNESS_NAME_MAX, "%" PRIx64 "-%" PRIx64, cluster_id, witness_id);
}

static void
record_write_number(uint64_t number, char name[NUMBER_MAX])
{
	snprintf(name, NUMBER_MAX, "%" PRIu64, number);
}

/* Other names are not ours: a file system may have its own files in any folder. */
static bool
take_higher(void *arg, int folder, const char *name)
{
	uint64_t *highest = arg;
	uint64_t number = strtoull(name, NULL, 10);
	char again[NUMBER_MAX];

	(void) folder;
	record_write_number(number, again);
	if (strcmp(again, name) == 0)
		*highest = Max(*highest, number);
	return true;
}

/* Another process may have made the link a moment ago, and may have died before its sync. */
static Status
record_read_newest(int folder, WitnessStored *stored)
{
	char name[NUMBER_MAX];
	ssize_t length;

	if (!fs_each(folder, ".", take_higher, &stored->number))
		return RUSD_IO;
	if (stored->number == 0)
		return RUSD_OK;
	record_write_number(stored->number, name);
	length = readlinkat(folder, name, stored->text, sizeof(stored->text));
	if (length < 0)
		return RUSD_IO;
	if ((size_t) length == sizeof(stored->text))
		return RUSD_DAMAGED;
	stored->text[length] = '\0';
	return fs_sync_directory(folder) == 0 ? RUSD_OK : RUSD_IO;
}

static int
open_folder(int directory, const char *name)
{
	return openat(directory, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

static void
close_folder(int folder)
{
	int error = errno;

	close(folder);
	errno = error;
}

Status
witness_store_read(int directory, const char *name, WitnessStored *stored)
{
	int folder = open_folder(directory, name);
	Status status;

	memset(stored, 0, sizeof(*stored));
	if (folder < 0)
		return errno == ENOENT ? RUSD_OK : RUSD_IO;
	status = record_read_newest(folder, stored);
	close_folder(folder);
	return status;
}

/* Sets errno if a vote could not be stored.  A real write at every check would wear out flash. */
static bool
accepts_writes(int folder)
{
	struct statvfs disk;

	if (faccessat(folder, ".", W_OK, AT_EACCESS) != 0 || fstatvfs(folder, &disk) != 0)
		return false;
	errno = ENOSPC;
	/* A file system without a limit reports a total of 0. */
	return (disk.f_blocks == 0 || disk.f_bavail > 0) && (disk.f_files == 0 || disk.f_favail > 0);
}

Status
witness_store_replace(int directory, const char *name, uint64_t number, const char *text)
{
	char old[NUMBER_MAX], next[NUMBER_MAX];
	struct stat link;
	Status status = RUSD_OK;
	int folder;

	Check(*text != '\0' && strlen(text) < WITNESS_TEXT_MAX);
	/* Whoever has made the folder may have died before its sync. */
	if (number == 0 && fs_create_directory(directory, name) != 0 &&
		(errno != EEXIST || fs_sync_directory(directory) != 0))
		return RUSD_IO;
	folder = open_folder(directory, name);
	if (folder < 0)
		return RUSD_IO;
	record_write_number(number, old);
	record_write_number(number + 1, next);
	if (number == WITNESS_DRY_RUN)
		status = accepts_writes(folder) ? RUSD_AGAIN : RUSD_IO;
	/* If somebody has deleted the links, what a member remembers must not make a new record. */
	else if (number != 0 && fstatat(folder, old, &link, AT_SYMLINK_NOFOLLOW) != 0)
		status = errno == ENOENT ? RUSD_AGAIN : RUSD_IO;
	else if (symlinkat(text, folder, next) != 0)
		status = errno == EEXIST ? RUSD_AGAIN : RUSD_IO;
	else if (fs_sync_directory(folder) != 0)
		status = RUSD_IO;
	close_folder(folder);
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
