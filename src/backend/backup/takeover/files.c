/*
 * files.c
 *	  Locks and fences etcd's files, sets them aside, and puts them back (rusdctl undo-takeover).
 *
 * Files only move into a subdirectory of their own directory, so any of these directories may be a
 * mount point or a symbolic link.
 *
 * src/backend/backup/takeover/files.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/ipc/inject.h"
#include "base/port/filelock.h"
#include "base/port/fs.h"
#include "base/port/largestatic.h"
#include "base/utils/advice.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "base/utils/match.h"
#include "bootstrap/datadir/classify.h"
#include "bootstrap/datadir/datadir.h"
#include "bootstrap/datadir/snapdb.h"
#include "etcdformat/etcdlog/etcdlog.h"
#include "replication/membership/olddata.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/wal/segment.h"
#include "takeover_int.h"

static int member_lock = -1;

bool
takeover_failed(const char *message, const char *path)
{
	log_error(message, LOG_TEXT("path", path), LOG_ERRNO(errno));
	return false;
}

void
takeover_load_injections(void)
{
#ifdef RUSD_INJECT
	static InjectTable table;
	const char *text = getenv("RUSD_INJECT");

	inject_configure(&table, text != NULL ? text : "");
	inject_attach(&table);
#endif
}

/* ---- paths ---- */

static bool
join_path(char path[TAKEOVER_PATH_BYTES], const char *directory, const char *rest)
{
	if (snprintf(path, TAKEOVER_PATH_BYTES, "%s%s", directory, rest) < TAKEOVER_PATH_BYTES)
		return true;
	log_error("directory path is too long", LOG_TEXT("path", directory));
	return false;
}

bool
takeover_paths(TakeoverPaths *paths)
{
	char link[TAKEOVER_PATH_BYTES], target[PATH_MAX];

	return join_path(paths->member, config.data_dir, "/" MEMBER_FOLDER) &&
		   join_path(paths->staging, paths->member, "/" TAKEOVER_STAGING) &&
		   join_path(paths->snap, paths->member, "/" SNAP_FOLDER) &&
		   join_path(link, paths->member, "/" WAL_FOLDER) &&
		   join_path(paths->wal,
					 *config.wal_dir != '\0' ? config.wal_dir : fs_follow(AT_FDCWD, link, target),
					 "");
}

static int
open_below(const char *directory, const char *name, int flags)
{
	char path[PATH_MAX];

	(void) snprintf(path, sizeof(path), "%s/%s", directory, name);
	/* Without O_NONBLOCK, open() would wait for a writer if the file is a pipe. */
	return open(path, flags | O_CLOEXEC | O_NONBLOCK);
}

bool
takeover_has(const char *directory, const char *name)
{
	int file = open_below(directory, name, O_PATH);

	if (file >= 0)
		close(file);
	else if (errno != ENOENT && errno != ENOTDIR)
	{
		log_error("could not determine whether a file exists", LOG_TEXT("path", directory),
				  LOG_TEXT("file", name), LOG_ERRNO(errno));
		_Exit(1);
	}
	return file >= 0;
}

bool
takeover_is_fenced(const TakeoverPaths *paths)
{
	return takeover_has(paths->wal, ETCDLOG_FENCE);
}

bool
takeover_is_staged(const TakeoverPaths *paths)
{
	return takeover_has(paths->staging, VERSION_FILE_NAME);
}

/* Runs a step on an open directory, and syncs the directory. */
static bool
in_directory(const char *path, bool (*step)(int directory), const char *message)
{
	int directory = open_below(path, ".", O_RDONLY | O_DIRECTORY);
	bool good = (directory >= 0 && step(directory) && fs_sync_directory(directory) == 0) ||
				takeover_failed(message, path);

	if (directory >= 0)
		close(directory);
	return good;
}

/* ---- locks ---- */

/* Some file systems lock only files.  A takeover and an undo also lock those, and need that to work. */
bool
takeover_lock(const TakeoverPaths *paths)
{
	if (file_lock(paths->member, true, ETCD_LOCK_WAIT_MS, &member_lock) != FILE_LOCK_BUSY)
		return true;
	log_error("another rusd is running on this data directory", LOG_TEXT("path", config.data_dir));
	return false;
}

void
takeover_unlock(void)
{
	if (member_lock >= 0)
		close(member_lock);
	member_lock = -1;
}

bool
takeover_lock_etcd(const TakeoverPaths *paths)
{
	EtcdDirectory *etcd = LARGE_STATIC(EtcdDirectory);

	if (etcddir_lock(etcd, paths->snap, paths->wal, true))
		return true;
	log_error("could not lock the etcd data directory", LOG_TEXT("error", etcd->message));
	return false;
}

/* ---- takeover ---- */

static bool
create_fence(int wal)
{
	return fs_create_directory(wal, ETCDLOG_FENCE) == 0;
}

bool
takeover_fence(const TakeoverPaths *paths)
{
	return in_directory(paths->wal, create_fence, "could not create the fence that keeps etcd out");
}

/* The names that etcd uses in either directory.  --wal-dir may contain other things too. */
static bool
is_etcd_file(const char *name)
{
	static const char *const suffixes[] = {".wal", ".snap", ".db", ".tmp", ".broken"};
	bool matches = strcmp(name, ETCD_DATABASE) == 0;

	for (size_t i = 0; i < lengthof(suffixes); i++)
		matches |= text_has_extension(name, suffixes[i]);
	return matches && !datadir_is_of_log(name) && strcmp(name, ETCDLOG_FENCE) != 0;
}

static bool
move_aside(void *old, int directory, const char *name)
{
	if (!is_etcd_file(name))
		return true;
	INJECT("takeover-set-aside");
	/* A fenced etcd creates an empty database before it fails.  That must not replace the real one. */
	if (faccessat(*(const int *) old, name, F_OK, 0) == 0)
		return unlinkat(directory, name, 0) == 0;
	return errno == ENOENT && renameat(directory, name, *(const int *) old, name) == 0;
}

static bool
set_aside(int directory)
{
	int old;
	bool good;

	if (fs_create_directory(directory, DATADIR_ETCD_OLD) != 0 && errno != EEXIST)
		return false;
	old = openat(directory, DATADIR_ETCD_OLD, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	good = old >= 0 && fs_each(directory, ".", move_aside, &old) && fs_sync_directory(old) == 0;
	if (old >= 0)
		close(old);
	return good;
}

bool
takeover_set_aside(const TakeoverPaths *paths)
{
	static const char message[] = "could not move etcd's files to " DATADIR_ETCD_OLD;

	return in_directory(paths->snap, set_aside, message) &&
		   in_directory(paths->wal, set_aside, message);
}

/* Removes a file, a symbolic link or a whole directory, if it exists. */
static bool
remove_tree(const char *path)
{
	return unlink(path) == 0 || errno == ENOENT || (directory_clear(path) && rmdir(path) == 0) ||
		   takeover_failed("could not remove a file or directory", path);
}

bool
takeover_remove_staging(const TakeoverPaths *paths)
{
	return remove_tree(paths->staging);
}

/* ---- undo ---- */

static bool
remove_own(void *member, int directory, const char *name)
{
	char path[PATH_MAX];

	(void) directory;
	if (!datadir_is_own(name))
		return true;
	INJECT("takeover-undo");
	(void) snprintf(path, sizeof(path), "%s/%s", (const char *) member, name);
	return remove_tree(path);
}

static bool
remove_own_segment(void *arg, int directory, const char *name)
{
	bool is_own = datadir_is_of_log(name) || strcmp(name, WALDIR_COPY_MARK) == 0 ||
				  strncmp(name, OLDDATA_PREFIX, strlen(OLDDATA_PREFIX)) == 0;

	(void) arg;
	return !is_own || unlinkat(directory, name, 0) == 0;
}

static bool
remove_own_wal(int wal)
{
	return fs_each(wal, ".", remove_own_segment, NULL);
}

/* With --wal-dir, rusd's WAL is in "member" until the first start has moved it. */
static bool
remove_unmoved_wal(int member)
{
	if (!fs_each(member, WAL_FOLDER, remove_own_segment, NULL) && errno != ENOENT)
		return false;
	/* This fails if it is etcd's WAL directory or a link to it. */
	(void) unlinkat(member, WAL_FOLDER, AT_REMOVEDIR);
	return true;
}

/* Removes one name if it exists, and syncs its directory.  `flags` are those of unlinkat(). */
static bool
remove_durably(const char *path, const char *name, int flags, const char *message)
{
	int directory = open_below(path, ".", O_RDONLY | O_DIRECTORY);
	bool good;

	INJECT("takeover-undo");
	good = (directory >= 0 && (unlinkat(directory, name, flags) == 0 || errno == ENOENT) &&
			fs_sync_directory(directory) == 0) ||
		   takeover_failed(message, path);
	if (directory >= 0)
		close(directory);
	return good;
}

static bool
move_back(void *directory, int old, const char *name)
{
	INJECT("takeover-undo");
	return renameat(old, name, *(const int *) directory, name) == 0;
}

static bool
put_back(int directory)
{
	if (faccessat(directory, DATADIR_ETCD_OLD, F_OK, 0) != 0)
		return errno == ENOENT;
	return fs_each(directory, DATADIR_ETCD_OLD, move_back, &directory) &&
		   fs_sync_directory(directory) == 0 &&
		   unlinkat(directory, DATADIR_ETCD_OLD, AT_REMOVEDIR) == 0;
}

static bool
create_undo_marker(int member)
{
	int file = fs_create(member, DATADIR_UNDOING, O_WRONLY);

	return file >= 0 && close(file) == 0;
}

/* rusd's data is deleted only if etcd's can be read. */
static bool
undo_begin(const TakeoverPaths *paths)
{
	EtcdDirectory *etcd = LARGE_STATIC(EtcdDirectory);
	char snap[TAKEOVER_PATH_BYTES], wal[TAKEOVER_PATH_BYTES];

	if (!join_path(snap, paths->snap, "/" DATADIR_ETCD_OLD) ||
		!join_path(wal, paths->wal, "/" DATADIR_ETCD_OLD))
		return false;
	if ((takeover_is_staged(paths) || !takeover_has(paths->member, VERSION_FILE_NAME)) &&
		!takeover_set_aside(paths))
		return false;
	if (etcddir_read(etcd, snap, wal))
		return in_directory(paths->member, create_undo_marker, "could not create " DATADIR_UNDOING);
	log_error("cannot undo the takeover without etcd's old files: use rusdctl snapshot save and "
			  "etcdutl snapshot restore",
			  LOG_TEXT("save-command", advice_offline(ADVICE_BUFFER, "snapshot save NEW_FILE")),
			  LOG_TEXT("error", etcd->message));
	return false;
}

/* [takeover-4] */
static bool
undo_finish(TakeoverPaths *paths)
{
	static const char removing[] = "could not remove rusd's files";
	static const char restoring[] = "could not move etcd's files back";

	return takeover_remove_staging(paths) &&
		   (fs_each(AT_FDCWD, paths->member, remove_own, paths->member) ||
			takeover_failed(removing, paths->member)) &&
		   /* A node that was killed has left this file. */
		   remove_durably(config.data_dir, DATADIR_PID_FILE, 0, removing) &&
		   in_directory(paths->member, remove_unmoved_wal, removing) &&
		   in_directory(paths->wal, remove_own_wal, removing) &&
		   /* etcd's database takes the place of rusd's snapshot. */
		   remove_durably(paths->snap, strchr(SNAPDB_NEXT, '/') + 1, 0, removing) &&
		   remove_durably(paths->snap, strchr(SNAPDB_RECEIPT, '/') + 1, 0, removing) &&
		   in_directory(paths->snap, put_back, restoring) &&
		   in_directory(paths->wal, put_back, restoring) &&
		   remove_durably(paths->wal, ETCDLOG_FENCE, AT_REMOVEDIR, "could not remove the fence") &&
		   remove_durably(paths->member, DATADIR_UNDOING, 0, "could not remove " DATADIR_UNDOING);
}

static bool
undo(TakeoverPaths *paths)
{
	bool is_begun = takeover_has(paths->member, DATADIR_UNDOING);
	bool is_fenced = takeover_is_fenced(paths);

	/* Without the fence, the WAL directory must be etcd's own, and otherwise it is the wrong one. */
	if (!is_fenced &&
		(!datadir_has_etcd_wal(paths->wal) || !takeover_has(paths->snap, ETCD_DATABASE) ||
		 takeover_has(paths->member, CONTROL_FILE)))
	{
		log_error("found no takeover to undo: check --data-dir, and give --wal-dir if etcd used it",
				  LOG_TEXT("path", config.data_dir));
		return false;
	}
	/* On NFS, only this lock shows an unfinished takeover that runs on another machine. */
	if (is_fenced && !takeover_lock_etcd(paths))
		return false;
	if (!is_fenced && !is_begun)
		return takeover_remove_staging(paths);
	return (is_begun || undo_begin(paths)) && undo_finish(paths);
}

static bool
lock_stopped_member(const TakeoverPaths *paths)
{
	bool may_run = takeover_has(paths->member, CONTROL_FILE) && !takeover_is_staged(paths) &&
				   !takeover_has(paths->member, DATADIR_UNDOING);
	char path[PATH_MAX];
	int file, wal;
	FileLock result;

	(void) snprintf(path, sizeof(path), "%s/" DATADIR_LOCK_FILE, paths->member);
	result = file_lock(path, false, ETCD_LOCK_WAIT_MS, &file);
	if (result == FILE_LOCK_UNKNOWN)
		return takeover_failed(FILE_LOCK_UNKNOWN_TEXT, path);
	/* The lock on the WAL directory also finds a node on a copy of the data directory [pm-9]. */
	if (result == FILE_LOCK_FREE)
		result = file_lock(paths->wal, false, ETCD_LOCK_WAIT_MS, &wal);
	/* Where directories cannot be locked, the lock file must do, unless a member has lost it. */
	if (result == FILE_LOCK_UNKNOWN && file < 0 && may_run)
		return takeover_failed(FILE_LOCK_UNKNOWN_TEXT, paths->wal);
	if (result == FILE_LOCK_BUSY)
		log_error("rusd is running on this data directory: stop all members first",
				  LOG_TEXT("path", config.data_dir));
	return result != FILE_LOCK_BUSY;
}

bool
takeover_undo(void)
{
	TakeoverPaths paths;

	takeover_load_injections();
	if (!takeover_paths(&paths) || !takeover_lock(&paths) || !lock_stopped_member(&paths) ||
		!undo(&paths))
		return false;
	log_info("the data directory belongs to etcd", LOG_TEXT("path", config.data_dir));
	return true;
}
