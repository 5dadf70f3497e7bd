/*
 * olddata.c
 *	  Sets the data of a removed member aside, and deletes them later.
 *
 * A marker file is durable before the first rename and until after the last, so that a start never
 * takes half of the files for a member.  The file "removed.member" then shows that the member is not
 * empty, even if the data were deleted for lack of space.  A third marker names the history that
 * holds everything in the old files, and only a member of that history deletes them.
 *
 * src/backend/replication/membership/olddata.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "base/utils/log.h"
#include "base/utils/match.h"
#include "replication/history/fence.h"
#include "replication/membership/olddata.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/wal/segment.h"
#include "storage/wal/state.h"

#define SUFFIX ".old"
#define MARKER_PENDING OLDDATA_PREFIX "pending"
#define MARKER_DONE OLDDATA_PREFIX "member"
#define MARKER_HISTORY OLDDATA_PREFIX "history."
#define PATH_BYTES 128
#define BATCH 64

typedef bool Selector(const char *name);

typedef struct Listing
{
	Selector *selects;
	uint32_t count;
	char names[BATCH][PATH_BYTES / 2];
} Listing;

/* The directory may have files of other programs too. */
static bool
is_member_file(const char *name)
{
	uint64_t generation, sequence, first_index;

	return strcmp(name, CONTROL_FILE) == 0 || strcmp(name, CONTROL_FILE ".new") == 0 ||
		   data_file_parse(name, &generation) || text_has_prefix(name, FENCE_FILE_PREFIX) ||
		   strcmp(name, ORIGINAL_FILE) == 0 || strcmp(name, strchr(WAL_STATE_NAME, '/') + 1) == 0 ||
		   strcmp(name, strchr(WAL_KEY_NAME, '/') + 1) == 0 ||
		   wal_segment_parse(name, &sequence, &first_index);
}

static bool
is_old_file(const char *name)
{
	return text_has_prefix(name, OLDDATA_PREFIX) && strcmp(strrchr(name, '.'), SUFFIX) == 0;
}

static bool
is_history_marker(const char *name)
{
	return text_has_prefix(name, MARKER_HISTORY);
}

static void
olddata_visit(void *arg, const char *name)
{
	Listing *listing = arg;

	if (listing->count < BATCH && strlen(name) < sizeof(listing->names[0]) &&
		listing->selects(name))
		memcpy(listing->names[listing->count++], name, strlen(name) + 1);
}

static int64_t
olddata_size(FileOps *fs, const char *path)
{
	int file = fs->open(fs, path, O_RDONLY);
	int64_t size = file < 0 ? 0 : fs->size(fs, file);

	if (file >= 0)
		fs->close(fs, file);
	return Max(size, 0);
}

/* Appends `suffix` to the selected names and adds the sizes to *kept, or deletes if it is NULL. */
static int
sweep_directory(FileOps *fs, const char *directory, Selector *selects, const char *suffix,
				int64_t *kept)
{
	const char *prefix = strcmp(directory, ".") == 0 ? "" : WAL_FOLDER "/";
	Listing listing = {.selects = selects};
	int result;

	do
	{
		listing.count = 0;
		result = fs->list(fs, directory, olddata_visit, &listing);
		if (result == -ENOENT)
			return 0;
		for (uint32_t i = 0; i < listing.count && result >= 0; i++)
		{
			char from[PATH_BYTES], to[PATH_BYTES];

			(void) snprintf(from, sizeof(from), "%s%s", prefix, listing.names[i]);
			(void) snprintf(to, sizeof(to), "%s%s%s%s", prefix,
							text_has_prefix(listing.names[i], OLDDATA_PREFIX) ? "" : OLDDATA_PREFIX,
							listing.names[i], suffix);
			if (kept != NULL)
				*kept += olddata_size(fs, from);
			result = kept != NULL ? fs->rename(fs, from, to) : fs->unlink(fs, from);
		}
	} while (result >= 0 && listing.count == BATCH);
	return result < 0 ? result : fs->sync_dir(fs, directory);
}

static int
sweep(FileOps *fs, Selector *selects, const char *suffix, int64_t *kept)
{
	int result = sweep_directory(fs, ".", selects, suffix, kept);

	return result < 0 ? result : sweep_directory(fs, WAL_FOLDER, selects, suffix, kept);
}

/* Returns 1, 0 or -errno. */
static int
has_marker(FileOps *fs, const char *name, int flags)
{
	int file = fs->open(fs, name, flags);

	if (file < 0)
		return file == -ENOENT ? 0 : file;
	fs->close(fs, file);
	return 1;
}

static int
has_history_marker(FileOps *fs, uint64_t history_id, int flags)
{
	char name[PATH_BYTES];

	(void) snprintf(name, sizeof(name), MARKER_HISTORY "%" PRIx64, history_id);
	return has_marker(fs, name, flags);
}

/* Returns 1, 0 or -errno. */
static int
has_any(FileOps *fs, Selector *selects)
{
	Listing listing = {.selects = selects};
	int result = fs->list(fs, ".", olddata_visit, &listing);

	return result < 0 ? result : listing.count > 0;
}

/* Returns 1 if the files must stay, and otherwise 0 or -errno. */
static int
delete_if_held_by(FileOps *fs, uint64_t history_id)
{
	int result = has_history_marker(fs, history_id, O_RDONLY);

	if (result > 0)
		result = sweep(fs, is_old_file, "", NULL);
	else if (result == 0)
		result = has_any(fs, is_old_file);
	return result != 0 ? result : sweep_directory(fs, ".", is_history_marker, "", NULL);
}

Status
olddata_resume(FileOps *fs)
{
	int64_t bytes = 0, free_bytes;
	int result = has_marker(fs, MARKER_PENDING, O_RDONLY);

	if (result <= 0)
		return fs_status(result);
	/* A killed process may have left the marker unsynced. */
	result = fs->sync_dir(fs, ".");
	if (result >= 0)
		result = sweep(fs, is_member_file, SUFFIX, &bytes);
	free_bytes = result >= 0 && fs->room != NULL ? fs->room(fs) : -1;
	if (free_bytes >= 0 && free_bytes < 2 * bytes && has_any(fs, is_history_marker) > 0)
	{
		log_warn("deleting the data from before this member's removal: the disk cannot hold them "
				 "and a new copy");
		result = sweep(fs, is_old_file, "", NULL);
	}
	if (result >= 0)
		result = fs->rename(fs, MARKER_PENDING, MARKER_DONE);
	return fs_status(result < 0 ? result : fs->sync_dir(fs, "."));
}

Status
olddata_set_aside(FileOps *fs, uint64_t history_id, uint64_t unique)
{
	int result = delete_if_held_by(fs, history_id);
	char suffix[24];
	int64_t bytes = 0;

	/* An older set that must stay gets names that nothing selects again. */
	(void) snprintf(suffix, sizeof(suffix), ".%" PRIx64, unique);
	if (result > 0 && (result = sweep(fs, is_old_file, suffix, &bytes)) == 0)
		result = delete_if_held_by(fs, history_id);
	if (result == 0 && history_id != 0 &&
		(result = has_history_marker(fs, history_id, O_RDWR | O_CREAT)) > 0)
		result = fs->sync_dir(fs, ".");
	if (result >= 0)
		result = has_marker(fs, MARKER_PENDING, O_RDWR | O_CREAT);
	return result < 0 ? fs_status(result) : olddata_resume(fs);
}

Status
olddata_exists(FileOps *fs, bool *exists)
{
	int result = has_marker(fs, MARKER_DONE, O_RDONLY);

	*exists = result > 0;
	return fs_status(Min(result, 0));
}

Status
olddata_delete(FileOps *fs, uint64_t history_id)
{
	int result = delete_if_held_by(fs, history_id);

	if (result > 0)
		return RUSD_MEMBER_EXISTS;
	if (result >= 0)
		result = fs->unlink(fs, MARKER_DONE);
	return fs_status(result == -ENOENT ? 0 : Min(result, 0));
}
