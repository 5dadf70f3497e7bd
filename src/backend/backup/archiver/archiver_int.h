/*
 * archiver_int.h
 *	  Declarations shared by the files of archiver/.
 *
 * src/backend/backup/archiver/archiver_int.h
 */
#ifndef ARCHIVER_INT_H
#define ARCHIVER_INT_H

#include "backup/archiver/archiver.h"
#include "backup/catalog/catalog.h"
#include "base/ipc/shmem.h"
#include "base/port/fs.h"
#include "replication/history/identity.h"
#include "storage/pagecache/page.h"

/* The longest file name in archive/, including its NUL. */
#define QUEUE_NAME_BYTES 48

/* ---- parts.c ---- */
typedef struct Parts Parts;

/* The first part starts at `next_index`, or at the oldest WAL entry if that is 0. */
extern Status parts_create(Shm *shm, FileOps *fs, uint64_t next_index, Parts **result);
extern void parts_destroy(Parts *parts);
/*
 * Adds up to about 4 MiB of committed entries to the current part, and sets *finished if it is
 * complete.  Returns RUSD_AGAIN if there are no new entries.  After any other error, the next call
 * restarts the part.
 */
extern Status parts_step(Parts *parts, bool *finished);
/*
 * Returns the index of the first entry of the newest term after the last POINT, or 0 if there is
 * none.
 */
extern uint64_t parts_unmarked(const Parts *parts);
/* Ends the current part early. */
extern Status parts_finish(Parts *parts);
/* Were entries skipped since the previous call, because the WAL no longer had them? */
extern bool parts_take_gap(Parts *parts);
/* The space that a backup must leave free on the data disk, so that the WAL can still grow. */
static inline uint64_t
backup_reserve_bytes(const Shm *shm)
{
	return 4 * shm->layout.wal_segment_bytes;
}

/*
 * Writes a backup of the newest state into archive/, or to member/snap/db with `is_snap_db`.
 * Returns RUSD_SNAPSHOT_ENDED if the applier reclaimed the snapshot's pages, RUSD_AGAIN if no
 * snapshot can be pinned now, and RUSD_NO_ROOM, before writing anything, if the backup does not
 * fit.
 */
extern Status backup_take(PageAccess *access, FileOps *fs, bool is_snap_db);
typedef struct ArchiveQueue
{
	char oldest[QUEUE_NAME_BYTES];      /* "" if nothing waits */
	char oldest_part[QUEUE_NAME_BYTES]; /* "" if no part waits */
	char backup[QUEUE_NAME_BYTES];      /* "" if no backup waits */
	uint32_t files;
	bool has_backup; /* one of the files is a backup */
	uint64_t bytes;
	uint64_t part_bytes; /* `bytes` without the backup */
	/* The index of the first entry that is in no part yet, or 0 if no part was ever made here. */
	uint64_t next_index;
} ArchiveQueue;

/* Creates archive/, and removes unfinished files. */
extern Status archive_queue_open(FileOps *fs);
extern Status archive_queue_scan(FileOps *fs, ArchiveQueue *waiting);
/* Dequeues a file that was copied or is discarded. */
extern Status archive_queue_remove(FileOps *fs, const char *name);
/*
 * Returns the wall clock time in ns of this member's last backup in this archive, 0 if it is
 * unknown, or BACKUP_IS_REQUESTED if a gap in the archive requires a new backup.
 */
#define BACKUP_IS_REQUESTED 1
extern uint64_t backup_time_load(FileOps *fs);
extern void backup_time_save(FileOps *fs, uint64_t wall_ns);
/* Has this member stored a file in the current archive under this history ID? */
extern bool archive_claim_exists(FileOps *fs, uint64_t history_id);
extern void archive_claim_save(FileOps *fs, uint64_t history_id);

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
	pid_t pid;                   /* of the child that copies, or 0 if there is none */
	char name[QUEUE_NAME_BYTES]; /* "" for a check of the directory */
	uint64_t history_id;         /* when the child began */
	/* Place.index and term.  Frozen while is_foreign, so that the conflict is found again. */
	uint64_t index;
	uint64_t term;
	bool is_foreign;   /* the directory was refused, and not accepted since */
	uint64_t began_ns; /* by the monotonic clock */
	uint64_t slow_ns;  /* from then on the copy is slow, by the monotonic clock */
	uint64_t limit_ns; /* when to give up the copy, by the monotonic clock */
	uint32_t failures; /* consecutive */
	uint64_t retry_ns; /* when to try again, by the monotonic clock */
	bool is_wanted;    /* the next backup closes a gap in the archive */
	RemoteState remote;
} Sending;

/*
 * Starts to copy a queued file, or to check the archive if `name` is "".  `bytes`, an upper bound
 * of the file's size, determines the timeout.  Returns false if this member does not know its
 * history yet.
 */
extern bool sending_begin(Sending *sending, const char *name, uint64_t now_ns, uint64_t bytes);
/* Call it after sending_begin() while it returns SEND_RUNNING.  Logs failures. */
extern SendResult sending_poll(Sending *sending, uint64_t now_ns);
static inline bool
sending_is_slow(const Sending *sending, uint64_t now_ns)
{
	return sending->pid != 0 && now_ns >= sending->slow_ns;
}
/* Kills the child's process group. */
extern void sending_stop(Sending *sending);

/* ---- owner.c ---- */
/* Place.read_identity of a running member. */
extern void owner_read_identity(HistoryIdentity *identity);

/* ---- destination.c ---- */
typedef struct Destination
{
	const char *directory; /* --archive-dir, or a subdirectory of --archive-remote */
	uint64_t cluster_id;
	uint64_t member_id;
	void (*read_identity)(HistoryIdentity *identity);
	/* An entry that this member has applied.  The archive must not have another one there. */
	uint64_t index;
	uint64_t term;
	bool was_claimed; /* see archive_claim_exists() */
	/*
	 * The backup interval.  A backup is skipped if another one was stored later than half an
	 * interval before it was taken.
	 */
	uint64_t interval_ns;
	/*
	 * The archive has a gap, so only a backup with at least the same index makes this one
	 * redundant.
	 */
	bool is_wanted;
	uint32_t keep; /* --backup-keep */
	/* The space that a backup must leave free if the directory is on the data disk. */
	uint64_t disk_reserve_bytes;
} Destination;

/*
 * Does nothing if the directory already has the same part.  Also removes this member's leftovers
 * from interrupted copies.  Logs failures.
 */
extern SendResult destination_copy(const Destination *place, const char *path, const char *name);
/* Checks whether a copy would be accepted, and whether the archive has a gap. */
extern SendResult destination_check(const Destination *place);

/* ---- upload.c ---- */
/* destination_copy() for --archive-remote, or destination_check() if `name` is "".  Updates *state. */
extern SendResult upload_send(Destination *place, uint64_t history_id, const char *name,
							  RemoteState *state);

#endif /* ARCHIVER_INT_H */
