/*
 * setaside.c
 *	  rusdctl set-aside: renames the files of a stopped member, so that it starts empty.
 *
 * The files are collected in "setting-aside", next to them, which is laid out as a data directory.
 * No member starts while that name exists, and the next run continues there.  The last step renames
 * it to "set-aside.TIME".
 *
 * "wal" and "snap" may be symbolic links or mount points.  Their files then move into a subdirectory
 * "set-aside.TIME" of their own directory, and the collection links to that.  The link is durable
 * before the first file moves.
 *
 * src/backend/bootstrap/datadir/setaside.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/port/filelock.h"
#include "base/port/fs.h"
#include "base/utils/arena.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "base/utils/match.h"
#include "bootstrap/datadir/classify.h"
#include "bootstrap/datadir/datadir.h"
#include "bootstrap/datadir/snapdb.h"
#include "etcdformat/etcddir/etcddir.h"
#include "replication/membership/olddata.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/wal/repair.h"
#include "storage/wal/segment.h"

#define COLLECTED DATADIR_SETTING_ASIDE "/" MEMBER_FOLDER

typedef bool NameFilter(const char *name);

typedef struct Sweep
{
	NameFilter *selects;
	const char *target;
} Sweep;

static time_t started_at;
static const char *results[2]; /* one for each layout */
static size_t result_count;
static void (*report_result)(const char *path);

/* Reporting reads the data, so it comes last: no corruption may prevent the renaming. */
static void
finish_set_aside(void)
{
	datadir_close();
	for (size_t i = 0; i < result_count; i++)
		report_result(results[i]);
}

/* Every step can be repeated, so any failure simply ends the process. */
static void
require(bool good, const char *message, const char *path)
{
	if (good)
		return;
	log_error(message, LOG_TEXT("path", path), LOG_ERRNO(errno));
	finish_set_aside();
	exit(1);
}

/* The process is short-lived, so paths are never freed. */
static const char *
join_path(const char *directory, const char *name)
{
	static Arena paths;
	size_t size = strlen(directory) + strlen(name) + sizeof("/");
	char *path = arena_alloc(&paths, size);

	Check(path != NULL);
	(void) snprintf(path, size, "%s/%s", directory, name);
	return path;
}

/* `flags` is 0 or AT_SYMLINK_NOFOLLOW.  What cannot be examined is not taken for absent. */
static bool
is_present(const char *path, int flags)
{
	struct stat st;

	if (fstatat(AT_FDCWD, path, &st, flags) == 0)
		return true;
	require(errno == ENOENT || errno == ENOTDIR, "could not examine a file", path);
	return false;
}

static bool
is_link(const char *path)
{
	char target[PATH_MAX];

	return fs_link_read(AT_FDCWD, path, target);
}

/* Returns a path that the kernel can follow, even if `path` is a link file. */
static const char *
resolve_link(const char *path)
{
	char target[PATH_MAX];

	return fs_follow(AT_FDCWD, path, target) == target ? join_path(target, ".") : path;
}

/* ---- which files: any of the directories may also hold those of other programs ---- */

static bool
is_data_name(const char *name)
{
	return (datadir_is_own(name) && strcmp(name, DATADIR_PID_FILE) != 0) ||
		   strcmp(name, DATADIR_UNDOING) == 0 || strcmp(name, DATADIR_TAKEOVER) == 0;
}

static bool
is_set_aside_name(const char *name)
{
	return strncmp(name, DATADIR_SET_ASIDE, strlen(DATADIR_SET_ASIDE)) == 0;
}

/* For "wal" and "snap", of rusd or etcd. */
static bool
is_wal_or_snap_name(const char *name)
{
	return datadir_is_of_log(name) || text_has_extension(name, ".wal") ||
		   text_has_extension(name, ".snap") || text_has_extension(name, ".db") ||
		   text_has_extension(name, ".broken") || strcmp(name, "db") == 0 ||
		   strcmp(name, DATADIR_ETCD_OLD) == 0 || strcmp(name, WALDIR_COPY_MARK) == 0 ||
		   strcmp(name, strrchr(SNAPDB_RECEIPT, '/') + 1) == 0 ||
		   strcmp(name, strrchr(DATADIR_MEMBER_MARK, '/') + 1) == 0 ||
		   strncmp(name, OLDDATA_PREFIX, strlen(OLDDATA_PREFIX)) == 0;
}

static bool
stop_at_selected(void *arg, int directory, const char *name)
{
	Sweep *sweep = arg;

	(void) directory;
	sweep->target = sweep->selects(name) ? "found" : NULL;
	return sweep->target == NULL;
}

static bool
has_files(const char *path, NameFilter *selects)
{
	Sweep sweep = {selects, NULL};

	require(!is_present(path, 0) || fs_each(AT_FDCWD, path, stop_at_selected, &sweep) ||
				sweep.target != NULL,
			"could not list a directory", path);
	return sweep.target != NULL;
}

/* ---- locks, held until the process exits ---- */

static void
lock_if_present(const char *path, bool is_exclusive)
{
	int file;
	FileLock result = file_lock(path, is_exclusive, 0, &file);

	/* A lock file that cannot be opened for writing may not be the one that the server has locked. */
	if (is_exclusive && file >= 0 && (fcntl(file, F_GETFL) & O_ACCMODE) != O_RDWR)
		result = FILE_LOCK_UNKNOWN;
	require(result != FILE_LOCK_BUSY, "the directory is in use: stop the member first", path);
	require(result != FILE_LOCK_UNKNOWN, FILE_LOCK_UNKNOWN_TEXT, path);
}

static void
lock_wal(const char *wal)
{
	lock_if_present(wal, false);
	require(!is_present(wal, 0) || fs_each(AT_FDCWD, wal, etcddir_lock_segment, NULL),
			"could not lock the WAL, so etcd may still be running", wal);
}

static void
lock_member_files(const char *base)
{
	lock_if_present(join_path(base, DATADIR_LOCK_FILE), true);
	lock_if_present(join_path(base, SNAP_FOLDER "/db"), false);
	lock_if_present(join_path(base, DATADIR_RESTORING), false);
}

/* ---- renaming ---- */

static void
sync_path(const char *path)
{
	int directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	require(directory >= 0 && fs_sync_directory(directory) == 0, "could not sync a directory",
			path);
	close(directory);
}

/* If root runs the command, the member's user must still be able to use the result. */
static bool
copy_owner(const char *path, const char *like)
{
	struct stat st;

	return stat(like, &st) == 0 &&
		   (geteuid() != 0 || st.st_uid == 0 || lchown(path, st.st_uid, st.st_gid) == 0);
}

static void
make_owned_directory(const char *path, const char *like)
{
	require((fs_create_directory(AT_FDCWD, path) == 0 || errno == EEXIST) && copy_owner(path, like),
			"could not create a directory", path);
}

static const char *
unused_path(const char *directory)
{
	for (time_t when = started_at;; when++)
	{
		char name[64];
		struct tm parts;
		const char *path;

		Check(strftime(name, sizeof(name), DATADIR_SET_ASIDE "%Y%m%dT%H%M%SZ",
					   gmtime_r(&when, &parts)) > 0);
		path = join_path(directory, name);
		if (!is_present(path, AT_SYMLINK_NOFOLLOW))
			return path;
	}
}

/* NFS lacks RENAME_NOREPLACE.  The locks keep other writers out. */
static bool
rename_to_new(int directory, const char *from, const char *to)
{
	if (!is_present(to, AT_SYMLINK_NOFOLLOW))
		return renameat(directory, from, AT_FDCWD, to) == 0;
	errno = EEXIST;
	return false;
}

static bool
move_selected(void *arg, int directory, const char *name)
{
	const Sweep *sweep = arg;
	const char *to = join_path(sweep->target, name);

	/* A read of the collection would finish the interrupted move of a WAL, and delete wal.old. */
	if (strcmp(name, WAL_FOLDER_OLD) == 0 || strcmp(name, WAL_FOLDER_NEW) == 0)
		to = join_path(join_path(sweep->target, ".."), name);
	require(!sweep->selects(name) || rename_to_new(directory, name, to), "could not rename a file",
			to);
	return true;
}

static void
move_files(const char *from, NameFilter *selects, const char *to)
{
	require(fs_each(AT_FDCWD, from, move_selected, &(Sweep){selects, to}),
			"could not list a directory", from);
	sync_path(to);
	sync_path(from);
}

/* Makes the files of `source` appear in the directory `name` of the collection. */
static void
collect_directory(const char *base, const char *name, const char *source)
{
	const char *collection = join_path(base, COLLECTED);
	const char *target = join_path(collection, name);

	if (!is_present(target, AT_SYMLINK_NOFOLLOW) && has_files(source, is_wal_or_snap_name))
	{
		char real[PATH_MAX];
		const char *kept;

		/* Earlier collections link to their subdirectories, so those must stay where they are. */
		if (strcmp(source, join_path(base, name)) == 0 && !is_link(source) &&
			!has_files(source, is_set_aside_name))
		{
			if (rename_to_new(AT_FDCWD, source, target))
				return;
			require(errno == EBUSY || errno == EXDEV, "could not rename a directory", source);
		}
		require(realpath(source, real) != NULL, "could not examine a file", source);
		kept = unused_path(real);
		make_owned_directory(kept, base);
		/* Only the WAL is looked for behind a link file. */
		require((strcmp(name, WAL_FOLDER) == 0 ? fs_link_create(kept, AT_FDCWD, target)
											   : symlink(kept, target)) == 0 &&
					copy_owner(target, base),
				"could not create a link", target);
	}
	if (is_link(target))
	{
		sync_path(collection);
		move_files(join_path(resolve_link(target), ".."), is_wal_or_snap_name,
				   resolve_link(target));
	}
}

/* Returns the WAL directory that belongs to `base`, locked.  `given` may be "". */
static const char *
find_wal(const char *base, const char *given)
{
	const char *own = join_path(base, WAL_FOLDER);
	const char *collected = join_path(base, COLLECTED "/" WAL_FOLDER);
	char own_real[PATH_MAX], given_real[PATH_MAX];
	bool is_dangling;

	if (is_link(collected))
		lock_wal(join_path(resolve_link(collected), ".."));
	/* A start was killed between the two renames that end the move of a WAL. */
	if (!is_present(own, AT_SYMLINK_NOFOLLOW) && !is_present(collected, AT_SYMLINK_NOFOLLOW) &&
		is_present(resolve_link(join_path(base, WAL_FOLDER_NEW)), 0))
		own = join_path(base, WAL_FOLDER_NEW);
	is_dangling = is_link(own) && !is_present(resolve_link(own), 0);
	own = resolve_link(own);
	require(!is_dangling || *given != '\0',
			"the WAL directory is missing: mount it, or name it with --wal-dir if it has moved or "
			"is lost",
			own);
	lock_wal(own);
	if (*given == '\0')
		return own;
	require(realpath(given, given_real) != NULL || is_dangling, "could not open --wal-dir", given);
	if (realpath(own, own_real) != NULL && strcmp(own_real, given_real) == 0)
		return own;
	lock_wal(given);
	if (!has_files(own, is_wal_or_snap_name))
		return given;
	errno = EEXIST;
	require(!has_files(given, is_wal_or_snap_name),
			"the member has another WAL than that in --wal-dir: run this command without --wal-dir "
			"first",
			own);
	return own;
}

/* `base` is "member", or the data directory itself in the layout of earlier versions. */
static void
set_member_aside(const char *base, const char *given_wal)
{
	const char *pending = join_path(base, DATADIR_SETTING_ASIDE);
	const char *collection = join_path(base, COLLECTED);
	const char *snap = join_path(base, SNAP_FOLDER);
	const char *own_wal = join_path(base, WAL_FOLDER);
	const char *wal = find_wal(base, given_wal);
	const char *result;

	if (!is_present(pending, 0) && !has_files(base, is_data_name) &&
		!has_files(wal, is_wal_or_snap_name) && !has_files(snap, is_wal_or_snap_name))
		return;
	if (!is_present(base, 0))
		make_owned_directory(base, config.data_dir);
	make_owned_directory(pending, base);
	sync_path(base);
	make_owned_directory(collection, base);
	collect_directory(base, WAL_FOLDER, wal);
	collect_directory(base, SNAP_FOLDER, snap);
	/* No member starts with a link to a WAL directory that is lost. */
	if (is_link(own_wal) && !is_present(resolve_link(own_wal), 0))
		require(rename_to_new(AT_FDCWD, own_wal, join_path(pending, "wal.lost")),
				"could not rename a file", own_wal);
	move_files(base, is_data_name, collection);
	sync_path(pending);
	/* Outside "member" if possible, because scripts for etcd remove that directory. */
	result = unused_path(config.data_dir);
	if (!rename_to_new(AT_FDCWD, pending, result))
	{
		require(errno == EXDEV, "could not rename a directory", pending);
		result = unused_path(base);
		require(rename_to_new(AT_FDCWD, pending, result), "could not rename a directory", pending);
	}
	sync_path(config.data_dir);
	sync_path(base);
	Check(result_count < lengthof(results));
	results[result_count++] = result;
}

size_t
datadir_set_aside(void (*report)(const char *path))
{
	const char *top = config.data_dir;
	const char *wal_dir = config.wal_dir;
	const char *member;

	report_result = report;
	started_at = time(NULL);
	member = join_path(top, MEMBER_FOLDER);
	errno = EINVAL;
	require(is_present(member, 0) || !is_present(join_path(top, SNAP_FOLDER), 0),
			"--data-dir must be the directory that contains \"member\"", top);
	if (!datadir_lock_pid(top))
		exit(1);
	/* A takeover locks "member" itself. */
	lock_if_present(member, false);
	lock_member_files(member);
	if (is_present(join_path(top, VERSION_FILE_NAME), 0) ||
		is_present(join_path(top, CONTROL_FILE), 0) ||
		is_present(join_path(top, DATADIR_SETTING_ASIDE), 0))
	{
		lock_member_files(top);
		/* This file only says that the data is outside "member". */
		require(unlink(join_path(top, DATADIR_MEMBER_MARK)) == 0 || errno == ENOENT,
				"could not remove a marker file", DATADIR_MEMBER_MARK);
		set_member_aside(top, wal_dir);
		wal_dir = "";
	}
	set_member_aside(member, wal_dir);
	/* Scripts for etcd take these directories for data.  They stay unless they are empty. */
	(void) rmdir(join_path(member, SNAP_FOLDER));
	(void) rmdir(member);
	finish_set_aside();
	return result_count;
}

#define UNERASED "these files may hold removed data, and a defragmentation does not erase them"

static bool
log_if_unerased(void *directory, int, const char *name)
{
	char path[PATH_MAX + NAME_MAX];

	(void) snprintf(path, sizeof(path), "%s/%s", (const char *) directory, name);
	if (fnmatch("@(" DATADIR_ETCD_OLD "|" DATADIR_SET_ASIDE "*|" WAL_SET_ASIDE_PREFIX
				"*|" OLDDATA_PREFIX "*.old|" DAMAGED_FILE "|" ARCHIVE_FOLDER ")",
				name, FNM_EXTMATCH) == 0)
		log_warn(UNERASED, LOG_TEXT("path", path));
	else if (fnmatch("@(" MEMBER_FOLDER "|" SNAP_FOLDER "|" WAL_FOLDER ")", name, FNM_EXTMATCH) ==
			 0)
		(void) fs_each(AT_FDCWD, path, log_if_unerased, path);
	return true;
}

void
datadir_log_unerased(void)
{
	(void) fs_each(AT_FDCWD, config.data_dir, log_if_unerased,
				   (void *) (uintptr_t) config.data_dir);
	if (*config.archive_dir != '\0')
		log_warn(UNERASED, LOG_TEXT("path", config.archive_dir));
}
