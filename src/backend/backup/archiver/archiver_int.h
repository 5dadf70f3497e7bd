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
#include "base/port/clock.h"
#include "base/port/fs.h"
#include "replication/history/identity.h"
#include "storage/pagecache/page.h"

/* One copy takes at most this many parts. */
#define BATCH_PARTS_MAX 64
/* The longest file name in archive/, including its NUL. */
#define QUEUE_NAME_BYTES 48

/* The longest sleep while a child runs, and otherwise. */
#define ARCHIVER_POLL_MS 50
#define ARCHIVER_IDLE_MS 1000

typedef enum SendJob
{
	SEND_CHECK,
	SEND_PARTS,
	SEND_BACKUP,
	SEND_HEARTBEAT,
	SEND_JOB_COUNT
} SendJob;

/* Each lane runs one job at a time. */
typedef enum Lane
{
	LANE_MAIN,
	LANE_CHECK, /* the jobs of later lanes do not update the view */
	LANE_BACKUP,
	LANE_HEARTBEAT,
	LANE_COUNT,
	LANE_NONE = LANE_COUNT
} Lane;

/* How --archive-command, --archive-dir and --archive-remote differ.  lanes.c has the table. */
typedef struct ArchiveKind
{
	Lane lanes[SEND_JOB_COUNT];
	uint32_t batch_parts;    /* the limit for one copy */
	uint32_t check_timeouts; /* a check is due after this many --archive-timeouts */
	uint32_t repair_s;       /* the longest pause between backups that replace lost files */
	uint32_t scrub_bytes;    /* the credit that each check adds; see Scrub */
	bool has_histories;      /* each in its own directory, which must have a backup */
	bool saves_requests;     /* followers leave uploads to the leader */
} ArchiveKind;

enum
{
	ARCHIVE_BY_COMMAND,
	ARCHIVE_TO_DIRECTORY,
	ARCHIVE_TO_REMOTE
};
extern const ArchiveKind archive_kinds[];

typedef struct MemberPosition MemberPosition;

/* What stays the same while the archiver runs. */
typedef struct ArchiveSettings
{
	const ArchiveKind *kind;
	Storage storage;
	Storage staging; /* archive/ */
	uint64_t cluster_id;
	void (*read_identity)(HistoryIdentity *identity);
	void (*read_position)(MemberPosition *position);
	const char *token;
	char target[CATALOG_NAME_BYTES]; /* see catalog_target(); "" if there is none */
	uint64_t timeout_ns;             /* --archive-timeout */
	uint64_t interval_ns;            /* --backup-interval */
	uint32_t keep;                   /* --backup-keep */
	uint64_t keep_bytes;             /* --archive-keep-size */
	uint64_t quota_bytes;
	uint64_t reserve_bytes; /* to leave free on the data disk, so that the WAL can grow */
	uint64_t deposed_ns;    /* a deposed leader notices that within this time */
} ArchiveSettings;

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
/* While this is set, a small part continues past its end. */
extern void parts_coalesce(Parts *parts, bool coalesces);
/* Ends the current part early. */
extern Status parts_finish(Parts *parts);
/* Were entries skipped since the previous call, because the WAL no longer had them? */
extern bool parts_take_gap(Parts *parts);

/* ---- backup.c ---- */
/* Called often while a backup is taken.  Returns false to abandon it. */
typedef bool BackupPause(void);

/*
 * Writes a backup of the newest state into archive/, or to member/snap/db with `is_snap_db`.
 * Returns RUSD_SNAPSHOT_ENDED if the applier reclaimed the snapshot's pages, RUSD_AGAIN if no
 * snapshot can be pinned now, and RUSD_NO_ROOM, before the disk is full, if it does not fit.
 */
extern Status backup_take(PageAccess *access, FileOps *fs, bool is_snap_db, uint64_t reserve_bytes,
						  BackupPause *pause);

/* Reads a backup that was staged with PACKED_SUFFIX.  unpacker_read() is a StorageSource. */
typedef struct Unpacker Unpacker;
extern Unpacker *unpacker_open(const char *directory, const char *name, uint64_t *bytes);
extern ssize_t unpacker_read(void *unpacker, uint8_t *data, size_t capacity);
extern void unpacker_close(Unpacker *unpacker);

/* ---- queue.c ---- */
#define PACKED_SUFFIX ".zst"

typedef struct ArchiveQueue
{
	char oldest[QUEUE_NAME_BYTES]; /* "" if nothing waits */
	char backup[QUEUE_NAME_BYTES]; /* "" if no backup waits */
	uint64_t backup_index;
	ArchivedFile parts[BATCH_PARTS_MAX]; /* the oldest, in order */
	uint32_t part_count;
	uint32_t files;
	bool has_backup; /* one of the files is a backup */
	uint64_t bytes;
	uint64_t part_bytes; /* `bytes` without the backup */
	/* The index of the first entry that is in no part yet, or 0 if no part was ever made here. */
	uint64_t next_index;
	uint64_t done_index; /* the end of the last part that was copied or discarded, or 0 */
} ArchiveQueue;

/* Creates archive/, and removes unfinished files. */
extern Status archive_queue_open(FileOps *fs);
extern Status archive_queue_scan(FileOps *fs, ArchiveQueue *waiting);
/* Writes at *end of an unfinished file, and advances it. */
extern Status archive_queue_append(FileOps *fs, int file, const uint8_t *bytes, size_t length,
								   uint64_t *end);
/* Syncs a finished file, and renames it durably from `unfinished` to `name`. */
extern Status archive_queue_add(FileOps *fs, int file, const char *unfinished, const char *name);
/* Dequeues a file that was copied or is discarded. */
extern Status archive_queue_remove(FileOps *fs, const char *name);
/*
 * Returns the wall clock time in ns of this member's last backup in this archive, 0 if it is
 * unknown, or BACKUP_IS_REQUESTED if a gap in the archive requires a new backup.
 */
#define BACKUP_IS_REQUESTED 1
extern uint64_t backup_time_load(FileOps *fs);
extern void backup_time_save(FileOps *fs, uint64_t wall_ns);
/*
 * Has this member stored a file in the current archive under this history ID?  *directory_id is
 * what was saved with that, or 0.
 */
extern bool archive_claim_load(FileOps *fs, uint64_t history_id, uint64_t *directory_id);
extern void archive_claim_save(FileOps *fs, uint64_t history_id, uint64_t directory_id);

/* ---- destination.c ---- */
/* The outcome of a copy or a check, and the exit status of its child. */
typedef enum SendResult
{
	SEND_DONE,
	SEND_FAILED,
	SEND_FOREIGN,   /* the archive belongs to another history */
	SEND_UNDECIDED, /* that is not known yet */
	SEND_RUNNING
} SendResult;

/* After this many consecutive failures to read a listed file, it counts as lost. */
#define UNREADABLE_AFTER_FAILURES 3

typedef struct LogPoint
{
	uint64_t index;
	uint64_t term; /* tagged; 0: unknown */
} LogPoint;

typedef struct RecoveryPoint
{
	uint64_t index;
	int64_t revision;
	uint64_t wall_ms;
} RecoveryPoint;

/* A part costs its size, but at least this, for its requests. */
#define SCRUB_PART_COST (64 * 1024)
#define SCRUB_CREDIT_MAX (16 * 1024 * 1024)

/* The rotation through the parts after the newest backup.  A token bucket bounds its reads. */
typedef struct Scrub
{
	ArchivedFile next;      /* the round continues with this part, or a later one */
	uint64_t end_index;     /* of the round */
	uint64_t suspect_index; /* the parts that begin up to here are read one by one */
	int64_t credit;         /* in bytes; a large part overdraws it */
	bool is_stuck;          /* `next` has failed twice in one check */
	bool is_undelivered;    /* and was not seen to be corrupt */
	uint32_t rounds;        /* finished ones */
} Scrub;

/* What this member knows of the files in its history's directory. */
typedef struct Chain
{
	bool was_listed;
	bool is_own;            /* they end within this member's Raft log; nothing is stored before */
	LogPoint end;           /* of the parts in the last listing */
	uint64_t awaited_index; /* that this member must reach to compare them, or 0 */
	uint64_t ahead_ns;      /* since when they are ahead of the leader, or 0 */

	uint64_t last_index; /* the highest that this member has seen or stored there */
	bool has_backup;
	bool is_locked;      /* not even that can be read, as with another password */
	bool has_gap;        /* a restore would miss entries that have left this member's queue */
	ArchivedFile base;   /* the newest backup if it is usable, or else zeroed */
	uint64_t reach;      /* the last index that it restores to, or 0 */
	RecoveryPoint point; /* of the last part that this member found or put within reach */
	uint64_t replay_bytes;
	uint32_t replay_parts;

	ArchivedFile unproven;              /* a backup that may not be this history's */
	ArchivedFile unreadable;            /* the first such part after the backup */
	uint32_t read_failures;             /* consecutive */
	uint32_t unread_ends;               /* the same, for the last part before it was compared */
	uint32_t unread_parts;              /* the same, for copies that met an unreadable part */
	PartHeader recent[BATCH_PARTS_MAX]; /* stored parts that are yet to be read back */
	uint32_t recent_count;
	Scrub scrub;
} Chain;

/* chain.c */
extern void chain_extend(Chain *chain, const PartHeader *part, bool is_read_back);

/* Should a backup shorten the replay?  Such backups add at most a quarter to the archive. */
static inline bool
chain_is_long(const Chain *chain, uint64_t bytes_max)
{
	return chain->reach != 0 && (chain->replay_bytes > Max(bytes_max, 4 * chain->base.bytes) ||
								 chain->replay_parts > ARCHIVED_PARTS_MAX / 4 * 3);
}

/* Would an automatic restore use this history? */
typedef enum Standing
{
	STANDING_UNKNOWN,
	STANDING_CURRENT,
	STANDING_NEWCOMER, /* an earlier history is current too */
	STANDING_CONTESTED /* a later one is */
} Standing;

/* What the children have found in the archive.  Each starts with the result of the last. */
typedef struct ArchiveView
{
	Chain chain;
	uint64_t pause_ns;     /* after SEND_UNDECIDED */
	uint64_t directory_id; /* of --archive-dir */
	bool expiry_fails;     /* the result of a backup's copy */

	/* The rest is for --archive-remote. */
	CatalogHistory history; /* the name is "" in a flat archive */
	bool exists;            /* that directory */
	bool is_located;        /* and it may be used */
	uint64_t located_index; /* this member's last one at that time */
	Lineage lineage;
	Standing standing;
	bool is_followed;         /* the record of another directory names it */
	bool is_replaced;         /* up to its end */
	uint64_t pulse;           /* see catalog_pulse() */
	uint32_t quiet_checks;    /* since that has changed */
	uint64_t outrun_ns;       /* since when another token's directory is ahead of this leader */
	bool was_refused;         /* a copy of this history has left its refusal */
	bool is_shared;           /* another member had stored the last parts */
	bool was_read_back;       /* since the last check */
	uint32_t checks_unlisted; /* checks to come that need not list the directory */
	uint32_t doubts;          /* counts the reasons to list it nevertheless */
	uint32_t doubts_listed;
	uint32_t waits; /* checks that found this member still behind the archive */
	uint64_t unmarked_term, unmarked_ns; /* since when the marker of that leader is missing */
	bool is_apart;                       /* the leader archives elsewhere */
	bool rehearsal_failed;
	uint64_t rehearsal_ns; /* of the last success, or of the first use of the archive */
} ArchiveView;

struct MemberPosition
{
	LogPoint applied;
	int64_t revision;
	uint64_t last_index;
	uint64_t election_term;
	bool has_leader;
	bool is_leader;
	bool marks_leader; /* the cluster has several members, which all know catalog_put_leader() */
	bool is_ready;     /* the applier has opened the store */
	bool has_records;  /* the cluster has run a version that stores lineage records */
};

/* The running or last job of a lane.  Times are monotonic. */
typedef struct Job
{
	bool is_running;
	SendJob kind;
	char name[QUEUE_NAME_BYTES];     /* of the first file, or "" */
	char prefix[CATALOG_NAME_BYTES]; /* before that name, for --archive-command */
	ArchivedFile files[BATCH_PARTS_MAX];
	uint32_t file_count;
	bool expires; /* a check that also applies the retention */
	uint64_t history_id;
	uint64_t began_ns;
	uint64_t limit_ns; /* 0: the job is to be cancelled */
	uint64_t retry_ns;
	uint32_t failures; /* consecutive */
} Job;

/* All that one job needs. */
typedef struct Destination
{
	const ArchiveSettings *settings;
	Storage storage;
	ArchiveView *view;
	const char *file; /* the first one to copy; NULL for a check */
	uint64_t history_id;
	uint64_t parent_id;     /* of a forced history */
	uint64_t sent_index;    /* the entries up to here have left the queue */
	bool was_claimed;       /* see archive_claim_load() */
	bool is_same_directory; /* as at that time */
	bool is_held;           /* this member does not campaign yet [archive-15] */
	bool defers;            /* it leaves uploads to another member */
	bool is_wanted;         /* the backup closes a gap */
	bool has_skipped;       /* entries up to sent_index may never have been copied */
} Destination;

/* Updates place->view, and logs failures. */
extern SendResult destination_run(Destination *place, const Job *job);

/* ---- sending.c ---- */
/* Returns the child that runs the job, or 0.  place.view must be in shared memory. */
extern pid_t sending_begin(const Job *job, Destination place);
/* Logs failures.  *has_view is set if the child has exited by itself. */
extern SendResult sending_poll(pid_t pid, const Job *job, bool *has_view);
/* Kills the child's process group. */
extern void sending_stop(pid_t pid);

/* ---- position.c ---- */
extern ArchiveSettings archiver_read_settings(void);

/* ---- schedule.c ---- */
/* The attempts to write a backup or member/snap/db. */
typedef struct Attempts
{
	uint64_t next_ns;
	uint32_t failures; /* consecutive */
	bool is_failing;
	Status status; /* of the last one */
} Attempts;

/* When to take backups.  Times are monotonic unless noted. */
typedef struct Schedule
{
	uint64_t backup_ns;    /* of the last backup, by the wall clock, or BACKUP_IS_REQUESTED */
	uint64_t durable_ns;   /* what the caller keeps with backup_time_save() */
	uint64_t since_ns;     /* of the last backup, or when this process began */
	bool has_taken_backup; /* since this process began */
	bool copies_succeed;   /* since the last request */
	uint64_t taking_ns;    /* when the backup in progress began, or 0 */
	uint64_t previous_ns;  /* backup_ns before that */
	bool is_wanted;        /* the staged backup closes a gap in the archive */
	Attempts attempts;
} Schedule;

static inline uint64_t
archiver_now_ns(void)
{
	return clock_os.monotonic_ns(&clock_os);
}

extern void attempts_note(Attempts *attempts, Status status, uint64_t now_ns);
extern Schedule schedule_begin(uint64_t durable_ns, uint64_t now_ns);
/* Asks for a backup, durably, because a restore from an older one would stop at a gap. */
extern void schedule_request(Schedule *schedule);
/* Is such a backup yet to be taken or copied? */
extern bool schedule_is_pending(const Schedule *schedule);
extern void schedule_note_copied(Schedule *schedule);

#endif /* ARCHIVER_INT_H */
