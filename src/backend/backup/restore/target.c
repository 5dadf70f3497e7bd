/*
 * target.c
 *	  Finds out whether the target of a restore has a member.
 *
 * src/backend/backup/restore/target.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/restore/target.h"
#include "bootstrap/datadir/datadir.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/wal/recovery.h"
#include "storage/wal/scanner.h"

/* The names in one directory. */
typedef struct TargetNames
{
	bool has_version;
	bool has_control;
	bool has_data_file;
	bool has_lock;
	bool has_restoring;
	bool has_files; /* other than those of a start that has no WAL yet */
} TargetNames;

static bool
target_is_unrelated(void *arg, int directory, const char *name)
{
	(void) arg;
	(void) directory;
	return strcmp(name, "lost+found") == 0 ||
		   strncmp(name, DATADIR_SET_ASIDE, strlen(DATADIR_SET_ASIDE)) == 0;
}

/* Images for etcd create directories before the first start, and disks may be mounted there. */
static bool
target_note_name(void *arg, int directory, const char *name)
{
	TargetNames *names = arg;

	names->has_control |= strcmp(name, CONTROL_FILE) == 0;
	names->has_data_file |= strncmp(name, "data.", strlen("data.")) == 0;
	names->has_restoring |= strcmp(name, DATADIR_RESTORING) == 0;
	if (strcmp(name, VERSION_FILE_NAME) == 0)
		names->has_version = true;
	else if (strcmp(name, DATADIR_LOCK_FILE) == 0)
		names->has_lock = true;
	else if (strcmp(name, VERSION_FILE_NAME ".new") != 0 && strcmp(name, SIGN_FILE) != 0 &&
			 strcmp(name, BOOTSTRAP_FILE) != 0 && !target_is_unrelated(NULL, directory, name))
		names->has_files |= !fs_each(directory, name, target_is_unrelated, NULL);
	return true;
}

/* A directory that does not exist has no names.  Returns false with errno. */
static bool
target_read_names(const char *path, TargetNames *names)
{
	struct stat st;

	*names = (TargetNames){.has_files = false};
	/* A dangling symbolic link may lead to a volume that is not mounted. */
	if (lstat(path, &st) != 0)
		return errno == ENOENT;
	return fs_each(AT_FDCWD, path, target_note_name, names);
}

bool
target_is_blank(const char *member)
{
	TargetNames names;

	return target_read_names(member, &names) && !names.has_files;
}

static Status
stop_after_bootstrap(WalScanner *scanner, const WalBatchHeader *batch,
					 const WalRecordHeader *record)
{
	(void) scanner;
	(void) batch;
	return record->term > BOOTSTRAP_TERM ? RUSD_INVALID : RUSD_OK;
}

/* Is the WAL whole and intact, with entries, but only those that a bootstrap writes? */
static bool
has_only_bootstrap(FileOps *fs)
{
	WalScanner scanner = {.fs = fs, .has_checkpoint = true, .on_entry = stop_after_bootstrap};
	Status status = wal_scanner_read(&scanner, UINT64_MAX);

	wal_scanner_close(&scanner);
	return status == RUSD_OK && scanner.follows;
}

/* A corrupt member counts as one with data, because its server may be able to repair it. */
static TargetKind
examine_member(const char *path)
{
	FileOps *fs = fs_os_open(path);
	ControlRecord control;
	bool is_unelected;
	int file;

	if (fs == NULL)
		return TARGET_UNREADABLE;
	file = fs->open(fs, CONTROL_FILE, O_RDONLY);
	if (file >= 0)
		fs->close(fs, file);
	is_unelected = control_read(fs, &control) == RUSD_OK &&
				   control.root.applied_term <= BOOTSTRAP_TERM && control.log_begin.index == 0 &&
				   has_only_bootstrap(fs);
	fs_os_close(fs);
	if (file < 0 && file != -ENOENT)
	{
		errno = -file;
		return TARGET_UNREADABLE;
	}
	return is_unelected ? TARGET_UNELECTED : TARGET_MEMBER;
}

TargetKind
target_examine(const char *data_dir)
{
	char member[PATH_MAX];
	TargetNames top, names;

	(void) snprintf(member, sizeof(member), "%s/" MEMBER_FOLDER, data_dir);
	if (!target_read_names(data_dir, &top) || !target_read_names(member, &names))
		return TARGET_UNREADABLE;
	/* Earlier versions keep their data next to "member". */
	if (top.has_version && top.has_control)
		return examine_member(data_dir);
	if (top.has_version || top.has_control)
		return TARGET_OCCUPIED;
	if (names.has_version && (names.has_control || names.has_data_file))
		return examine_member(member);
	/* A restore removes the lock file, so with one the files are those of a member that has run. */
	if (!names.has_files || (names.has_restoring && !names.has_version && !names.has_lock))
		return TARGET_FREE;
	return TARGET_OCCUPIED;
}
