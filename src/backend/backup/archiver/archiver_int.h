/*
 * archiver_int.h
 *	  Types and functions that the files of archiver/ share.
 *
 * src/backend/backup/archiver/archiver_int.h
 */
#ifndef ARCHIVER_INT_H
#define ARCHIVER_INT_H

#include "backup/archiver/archiver.h"
#include "backup/archiver/catalog.h"
#include "base/ipc/shmem.h"
#include "base/port/fs.h"
#include "replication/history/identity.h"
#include "storage/pagecache/page.h"

/* Room for the longest name in the folder archive/, with its NUL. */
#define WAITING_NAME_BYTES 48

/* ---- parts.c ---- */
typedef struct Parts Parts;

/*
 * `next_index` is the index of the first entry in the first part.  0 means the oldest entry in the
 * log.
 */
extern Status parts_create(Shm *shm, FileOps *fs, uint64_t next_index, Parts **result);
extern void parts_destroy(Parts *parts);
/*
 * Adds committed entries to the unfinished part, about 4 MiB at most.  Sets *finished if the part
 * is complete.  Returns RUSD_AGAIN if there are no new entries.  After any other error, the next
 * call begins the part anew.
 */
extern Status parts_step(Parts *parts, bool *finished);
/*
 * Looks at the entries that follow the last POINT and belong to the newest term.  Returns the index
 * of the first of these entries, or 0 if there is none.
 */
extern uint64_t parts_unmarked(const Parts *parts);
/* Finishes the unfinished part with the entries that it has. */
extern Status parts_finish(Parts *parts);
/*
 * Returns true if entries were left out since the previous call, because they were no longer in the
 * log.
 */
extern bool parts_take_gap(Parts *parts);
/* How many bytes a backup leaves free on the disk of the data, so that the log can still grow. */
static inline uint64_t
backup_leaves_free(const Shm *shm)
{
	return 4 * shm->layout.wal_segment_bytes;
}

/*
 * Writes a backup of the newest state into archive/.  Returns RUSD_SNAPSHOT_ENDED if the applier
 * needed the pages of the state, and RUSD_AGAIN if this process cannot pin another snapshot at the
 * moment.  Returns RUSD_NO_ROOM, without having written anything, if the disk has no room for the
 * backup.  With `is_snap_db`, the backup replaces member/snap/db instead of going to the archive.
 */
extern Status backup_take(PageAccess *access, FileOps *fs, bool is_snap_db);
typedef struct Waiting
{
	char oldest[WAITING_NAME_BYTES];      /* "" if nothing waits */
	char oldest_part[WAITING_NAME_BYTES]; /* "" if no part waits */
	char backup[WAITING_NAME_BYTES];      /* "" if no backup waits */
	uint32_t files;
	bool has_backup; /* one of the files is a backup */
	uint64_t bytes;
	/* The index of the first entry that is in no part yet, or 0 if no part was ever made here. */
	uint64_t next_index;
} Waiting;

/* Makes the folder, and removes files that were not finished. */
extern Status waiting_open(FileOps *fs);
extern Status waiting_look(FileOps *fs, Waiting *waiting);
/* Removes a file from the folder, because it was copied or will never be copied. */
extern Status waiting_remove(FileOps *fs, const char *name);
/*
 * Returns the time of this member's last backup in this archive, in ns of the wall clock, or 0 if it
 * is not known.
 * Returns BACKUP_IS_WANTED if entries are missing in the archive, so that a new backup must be
 * taken.
 */
#define BACKUP_IS_WANTED 1
extern uint64_t waiting_backup_time(FileOps *fs);
extern void waiting_put_backup_time(FileOps *fs, uint64_t wall_ns);
/* Has this member stored a file in the present archive while it had this history ID? */
extern bool waiting_was_claimed(FileOps *fs, uint64_t history_id);
extern void waiting_put_claimed(FileOps *fs, uint64_t history_id);

/* ---- sending.c ---- */
/* The outcome of a copy or a check.  With --archive-dir, it is the exit status of the child. */
typedef enum SendResult
{
	SEND_DONE,
	SEND_FAILED,
	SEND_FOREIGN,   /* the directory belongs to another history */
	SEND_UNDECIDED, /* this member must first learn its history ID */
	SEND_GAP,       /* a check has found the directory usable, but in need of a backup */
	SEND_RUNNING
} SendResult;

/* What the children have found in --archive-remote.  Each starts with the result of the last. */
typedef struct RemoteState
{
	uint64_t history_id; /* that the last check was for; 0: no file may be copied before a check */
	char directory[CATALOG_NAME_BYTES];
	uint32_t checks_unlisted; /* checks to come that need not list `directory` */
	bool has_backup;
	bool is_superseded; /* a later history exists although this one is running */
	bool was_refused;   /* an earlier history has reported that of this one */
	bool rehearsal_failed;
	uint64_t rehearsal_ns; /* of the last success, or of the first use of the archive */
} RemoteState;

typedef struct Sending
{
	pid_t pid;                     /* of the child that copies, or 0 if there is none */
	char name[WAITING_NAME_BYTES]; /* "" for a check of the directory */
	uint64_t history_id;           /* when the child began */
	/* Place.index and term.  They stay while is_foreign, so that the conflict is found again. */
	uint64_t index;
	uint64_t term;
	bool is_foreign;   /* the directory was refused, and not accepted since */
	uint64_t began_ns; /* by the monotonic clock */
	uint64_t slow_ns;  /* from then on the copy is slow, by the monotonic clock */
	uint64_t limit_ns; /* when to give up the copy, by the monotonic clock */
	uint32_t failures; /* how many copies have failed in a row */
	uint64_t retry_ns; /* when to try again, by the monotonic clock */
	bool is_wanted;    /* entries are missing in the archive that the next backup has */
	RemoteState remote;
} Sending;

/*
 * Begins to copy a file of the folder.  `bytes` is at least its size: a copy that takes far too
 * long for it counts as failed.  The name "" checks the archive instead.  Returns false if this
 * member does not know its history yet.
 */
extern bool sending_begin(Sending *sending, const char *name, uint64_t now_ns, uint64_t bytes);
/* To be called after sending_begin(), until it no longer returns SEND_RUNNING.  Logs failures. */
extern SendResult sending_look(Sending *sending, uint64_t now_ns);
static inline bool
sending_is_slow(const Sending *sending, uint64_t now_ns)
{
	return sending->pid != 0 && now_ns >= sending->slow_ns;
}
/* Ends the child and all programs that it has started. */
extern void sending_stop(Sending *sending);

/* ---- owner.c ---- */
/* Place.read_identity of a running member. */
extern void owner_read_identity(HistoryIdentity *identity);

/* ---- place.c ---- */
typedef struct Place
{
	const char *directory; /* --archive-dir, or a subdirectory of --archive-remote */
	uint64_t cluster_id;
	uint64_t member_id;
	void (*read_identity)(HistoryIdentity *identity);
	/* An entry that this member has applied.  The archive must not have another one there. */
	uint64_t index;
	uint64_t term;
	bool was_claimed; /* see waiting_was_claimed() */
	/*
	 * The time between two backups.  A backup is not stored if the directory has one that was
	 * stored less than half of this time before the new one was taken, or later.
	 */
	uint64_t interval_ns;
	/*
	 * Entries are missing in the archive, so only a backup with at least the same index can take
	 * the place of the new one.
	 */
	bool is_wanted;
	uint32_t keep; /* --backup-keep */
	/* How many bytes a backup must leave free if the directory is on the disk of the data. */
	uint64_t leaves_free;
} Place;

/*
 * Does nothing if the directory already has the same part.  Also removes what interrupted copies of
 * this member have left there.  On failure logs why.
 */
extern SendResult place_copy(const Place *place, const char *path, const char *name);
/* Finds out whether a copy would be accepted, and whether the archive has a gap. */
extern SendResult place_check(const Place *place);

/* ---- upload.c ---- */
/* place_copy() for --archive-remote, or place_check() if `name` is "".  Updates *state. */
extern SendResult upload_send(Place *place, uint64_t history_id, const char *name,
							  RemoteState *state);

#endif /* ARCHIVER_INT_H */
