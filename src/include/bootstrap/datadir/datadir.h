/*
 * datadir.h
 *	  The data directory and the WAL directory: checks, locks and placement.
 *
 * src/include/bootstrap/datadir/datadir.h
 */
#ifndef DATADIR_DATADIR_H
#define DATADIR_DATADIR_H

/* A file in the data directory.  The postmaster holds a record lock on it while it runs. */
#define DATADIR_PID_FILE "postmaster.pid"
/* A file next to the data.  All processes of a node share an flock() on it. */
#define DATADIR_LOCK_FILE "postmaster.lock"

/*
 * A folder in the data directory.  It holds the backups and the parts of the log that the archiver
 * has not copied yet.
 */
#define ARCHIVE_FOLDER "archive"

/* ---- datadir.c ---- */
/* In a directory of an earlier version: tells people who look into "member" where the data are. */
#define DATADIR_MEMBER_MARK "member/snap/data-lie-beside-member"
/*
 * A restore builds the new member in this folder.  If a data directory has nothing but this folder,
 * it has no member yet.
 */
#define DATADIR_RESTORING "restoring"
/* --restore-from-archive works in the first, and renames the finished member to the second. */
#define DATADIR_RECOVERING "recovering"
#define DATADIR_RECOVERED "recovered"
/*
 * A folder without files of rusd beside the log.  Scripts for etcd ask whether it exists.  If it
 * does not, they take the directory for one without data, and may empty it.
 */
#define SNAP_FOLDER "snap"
/* After a takeover, etcd's files are in a subdirectory of this name in "snap" and the WAL directory. */
#define DATADIR_ETCD_OLD "etcd.old"
/* A file in "member" while rusdctl undo-takeover has not finished. */
#define DATADIR_UNDOING "undoing-takeover"
/*
 * Makes or checks the data directory and the folder in it that is for the data, sets my_folder, and
 * locks it.  Waits until the processes of a node that died here are gone.  On failure it logs why
 * and returns false.
 */
extern bool datadir_open(const char *path);
/*
 * Makes a directory, and also the missing directories above it.  On failure it logs why and returns
 * false.
 */
extern bool directory_make(const char *path);
/* Call it at the very end of a process that has called datadir_open(). */
extern void datadir_close(void);
/* Closes the lock files, which are writable.  Processes that modify the directory keep the lock. */
extern void datadir_close_in_backend(void);
/*
 * Writes DIRECTORY_LONG_BATCHES to RUSD_VERSION, unless it has that number or a higher one.  On
 * failure it logs why and returns false.
 */
extern bool datadir_keep_older_out(void);
/* Writes the postmaster's pid into postmaster.pid. */
extern void datadir_write_pid(void);
/* Returns true if a file of a log has this name. */
extern bool datadir_is_of_log(const char *name);

/* Returns true if rusd creates a file of this name next to the data, other than "wal" and "snap". */
extern bool datadir_is_own(const char *name);
/* Does the directory `wal`, relative to `at`, have a WAL segment of etcd? */
extern bool datadir_has_etcd_wal(int at, const char *wal);

/* Takes the lock that excludes a running node, until datadir_close().  Logs why it fails. */
extern bool datadir_lock_pid(const char *path);

/* ---- setaside.c ---- */
/* Begins the name of a directory that rusdctl set-aside has made.  rusd never deletes one. */
#define DATADIR_SET_ASIDE "set-aside."
/* A directory next to the data while rusdctl set-aside has not finished. */
#define DATADIR_SETTING_ASIDE "setting-aside"
/* In "member": the member that a takeover builds. */
#define DATADIR_TAKEOVER "takeover"
/*
 * Sets the member in config.data_dir aside, passes each new directory to `report`, and returns their
 * number.  On failure it logs why, reports what it has finished, and exits with status 1.
 */
extern size_t datadir_set_aside(void (*report)(const char *path));

/* ---- staging.c ---- */
/* Removes everything in a directory, and follows no symbolic link.  Returns false with errno. */
extern bool directory_clear(const char *path);
/*
 * Moves a complete member from the subdirectory `staging` of `member` into `member`.  It can be repeated
 * until it has moved RUSD_VERSION, which comes last.  On failure it logs why and returns false.
 */
extern bool staging_move_in(const char *member, const char *staging);
/* Removes the subdirectory `staging` of `member`, if it exists.  On failure it logs why. */
extern bool staging_remove(const char *member, const char *staging);

/* ---- waldir.c ---- */
/* A file beside the segments while they are only copies. */
#define WALDIR_COPY_MARK "rusd-moves-its-log"
/*
 * Call it after datadir_open().  Moves the log to --wal-dir if it lies elsewhere, and locks its
 * folder.  On failure it logs why and returns false.
 */
extern bool waldir_place(const char *folder, const char *wal_dir);
/*
 * Returns false if --wal-dir has files of a log, or cannot be read.  The log says so.
 */
extern bool waldir_is_free(const char *wal_dir);
/*
 * Copies the log in the folder `from` into the log's folder in `to`, which has no log.  Returns 0 or
 * a negative errno.
 */
extern int waldir_copy(int from, int to);
/* Call it in a backend.  Closes the log's folder.  The other processes keep the lock. */
extern void waldir_close_in_backend(void);

/* True if datadir_open() had to call version_file_repair(). */
extern bool datadir_repaired_version(void);

/* ---- versionrepair.c ---- */
struct FileOps;
/* True if this directory has RUSD_VERSION, or has a member from which it can be rewritten. */
extern bool version_file_is_known(int directory, const char *path);
/* Rewrites a corrupt or missing RUSD_VERSION from wal/state.  Returns true if it has done so. */
extern bool version_file_repair(struct FileOps *fs);

#endif /* DATADIR_DATADIR_H */
