/*
 * directory.c
 *	  The storage back end for a directory.
 *
 * Several members may write concurrently.  Each writes under its own temporary name, and renames
 * the file once it is complete and synced.
 *
 * src/backend/backup/catalog/directory.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/format/part.h"
#include "base/port/fs.h"
#include "storage_int.h"

static bool
dir_failed(Storage *storage, const char *name)
{
	return storage_fail(storage, "%s%s%s: %s", storage->path, *name != '\0' ? "/" : "", name,
						strerror(errno));
}

static const char *
dir_path(const Storage *storage, const char *directory, const char *name, char path[PATH_MAX])
{
	(void) snprintf(path, PATH_MAX, "%s/%s/%s", storage->path, directory, name);
	return path;
}

/* ---- reading ---- */

typedef struct DirListing
{
	const Storage *storage;
	StorageVisitor *visit;
	void *arg;
} DirListing;

static bool
dir_list_entry(void *arg, int directory, const char *name)
{
	const DirListing *listing = arg;
	char shown[NAME_BYTES + 1];
	StorageEntry entry = {.name = shown};
	struct stat st = {0};
	uint64_t first, last;

	/* An unreadable file is still listed, so that it cannot make the archive look shorter. */
	if (!(listing->storage->skips_details && part_parse(name, &first, &last)) &&
		fstatat(directory, name, &st, 0) != 0 &&
		fstatat(directory, name, &st, AT_SYMLINK_NOFOLLOW) != 0 && errno == ENOENT)
		return true;
	(void) snprintf(shown, sizeof(shown), "%s%s", name, S_ISDIR(st.st_mode) ? "/" : "");
	entry.bytes = (uint64_t) st.st_size;
	if (st.st_mode != 0)
		entry.stored_ns =
			(uint64_t) Max(st.st_mtim.tv_sec, 1) * 1000000000 + (uint64_t) st.st_mtim.tv_nsec;
	return listing->visit(listing->arg, &entry);
}

static bool
dir_list(Storage *storage, const char *directory, StorageVisitor *visit, void *arg)
{
	char path[PATH_MAX];

	return fs_each(AT_FDCWD, dir_path(storage, directory, ".", path), dir_list_entry,
				   &(DirListing){storage, visit, arg}) ||
		   dir_failed(storage, directory);
}

static bool
dir_get(Storage *storage, const char *directory, const char *names, uint64_t offset, uint64_t bytes,
		StorageSink *sink, void *arg)
{
	char name[NAME_BYTES], path[PATH_MAX];
	bool good = true;

	while (good && storage_next_name(&names, name))
	{
		int file = open(dir_path(storage, directory, name, path), O_RDONLY | O_CLOEXEC);

		if (file < 0 ? errno != ENOENT
					 : lseek(file, (off_t) offset, SEEK_SET) < 0 ||
						   storage_pump(storage_read_from, &file, sink, arg, bytes) < 0)
			good = dir_failed(storage, name);
		if (file >= 0)
			close(file);
	}
	return good;
}

/* ---- writing ---- */

static bool
dir_sync(Storage *storage, const char *directory)
{
	char path[PATH_MAX];
	int file = open(dir_path(storage, directory, "", path), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	bool good = (file >= 0 && fs_sync_directory(file) == 0) || dir_failed(storage, directory);

	if (file >= 0)
		close(file);
	return good;
}

static bool
dir_put_stream(Storage *storage, const char *directory, const char *name, uint64_t bytes,
			   StorageSource *source, void *arg)
{
	char temporary[NAME_BYTES], from[PATH_MAX], to[PATH_MAX];
	int file;
	bool good;

	(void) snprintf(temporary, sizeof(temporary), ".%.200s.%016" PRIx64, name, storage->writer_id);
	file = open(dir_path(storage, directory, temporary, from),
				O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	if (file < 0)
		return dir_failed(storage, name);
	good = (storage_fill(file, bytes, source, arg) && fsync(file) == 0 &&
			rename(from, dir_path(storage, directory, name, to)) == 0) ||
		   dir_failed(storage, name);
	close(file);
	if (!good)
		(void) unlink(from);
	return good && dir_sync(storage, directory);
}

/* A StorageSink that compares with the next bytes of a regular file. */
static bool
dir_matches(void *file, const uint8_t *data, size_t length)
{
	uint8_t own[4096];

	for (ssize_t got; length > 0; data += got, length -= (size_t) got)
	{
		got = storage_read_from(file, own, Min(length, sizeof(own)));
		if (got <= 0 || memcmp(own, data, (size_t) got) != 0)
			return false;
	}
	return true;
}

static PutResult
dir_put_file(Storage *storage, const char *directory, const char *name, int from, bool replaces)
{
	char path[PATH_MAX];
	struct stat own, there;
	bool exists = stat(dir_path(storage, directory, name, path), &there) == 0;

	if ((!exists && errno != ENOENT) || fstat(from, &own) != 0)
		(void) dir_failed(storage, name);
	else if (!exists || replaces)
		return dir_put_stream(storage, directory, name, (uint64_t) own.st_size, storage_read_from,
							  &from)
				   ? PUT_STORED
				   : PUT_FAILED;
	else if (own.st_size != there.st_size ||
			 !dir_get(storage, directory, name, 0, (uint64_t) own.st_size, dir_matches, &from))
		(void) storage_fail(storage, "a different file with this name exists");
	/* An earlier attempt may have failed between the rename and the sync. */
	else if (dir_sync(storage, directory))
		return PUT_EXISTED;
	return PUT_FAILED;
}

static PutResult
dir_put(Storage *storage, const char *directory, const char *names, const char *local,
		bool replaces)
{
	char name[NAME_BYTES], path[PATH_MAX];
	PutResult all = PUT_EXISTED;

	while (all != PUT_FAILED && storage_next_name(&names, name))
	{
		PutResult result;
		int from;

		(void) snprintf(path, sizeof(path), "%s/%s", local, name);
		from = open(path, O_RDONLY | O_CLOEXEC);
		if (from < 0)
		{
			(void) storage_fail(storage, "%s: %s", path, strerror(errno));
			return PUT_FAILED;
		}
		result = dir_put_file(storage, directory, name, from, replaces);
		close(from);
		all = result == PUT_EXISTED ? all : result;
	}
	return all;
}

static bool
dir_remove(Storage *storage, const char *directory, const char *names)
{
	char name[NAME_BYTES], path[PATH_MAX];
	bool good = true;

	while (storage_next_name(&names, name))
		if (unlink(dir_path(storage, directory, name, path)) != 0 && errno != ENOENT)
			good = dir_failed(storage, name);
	return good;
}

Storage
storage_directory(const char *path)
{
	static const StorageOps ops = {.list = dir_list,
								   .get = dir_get,
								   .put = dir_put,
								   .put_stream = dir_put_stream,
								   .remove = dir_remove};

	return (Storage){.ops = &ops, .path = path};
}
