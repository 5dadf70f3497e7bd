/*
 * archive.h
 *	  Reads an archive: chooses a history and a backup, and supplies the entries after it.
 *
 * After a failure, archive->message says why.  RUSD_IO means that a file could not be read or
 * decrypted, and RUSD_DAMAGED that it was read and is corrupt.
 *
 * src/include/backup/catalog/archive.h
 */
#ifndef CATALOG_ARCHIVE_H
#define CATALOG_ARCHIVE_H

#include "backup/catalog/catalog.h"
#include "base/format/logposition.h"
#include "etcdformat/bolt/read.h"

#define ARCHIVE_MESSAGE_BYTES 2560

typedef struct Archive Archive;

/* The recovery target.  If both fields are 0, it is the newest entry in the archive. */
typedef struct RestoreTarget
{
	int64_t revision; /* the last revision to apply; 0: wall_ms is the limit */
	uint64_t wall_ms; /* milliseconds since 1970 */
} RestoreTarget;

typedef enum ArchivePurpose
{
	PURPOSE_KEYS,       /* only reads keys, so it warns of signs of later writes */
	PURPOSE_CHANGES,    /* the same, but the target only selects the backup; none: the oldest */
	PURPOSE_MANUAL,     /* fails instead of those warnings [restore-7] */
	PURPOSE_UNATTENDED, /* the same, with advice for the server's flags */
	PURPOSE_REHEARSAL   /* also fails instead of replacing a faulty backup by an older one */
} ArchivePurpose;

/* Why an archive that is intact needs an operator's decision. */
typedef enum ArchiveQuestion
{
	ASKS_NOTHING,
	ASKS_HISTORY,   /* several are current */
	ASKS_SUCCESSOR, /* another token may have one */
	ASKS_TARGET     /* it names two states */
} ArchiveQuestion;

/* A backup whose blocks are fetched as the bolt reader needs them. */
typedef struct BackupFile
{
	BoltPager pager;
	BoltFile bolt;
	Archive *archive;
	char name[STORED_NAME_BYTES];
	struct BackupBlock *blocks;
	uint64_t released; /* blocks that the walk over the keys has left behind */
	bool is_verified;
	Status
		status; /* stays set after a failed fetch, which a lookup may mistake for a missing key */
} BackupFile;

struct Archive
{
	/* The caller zeroes the struct, sets these fields, and does not move it afterwards. */
	Catalog *catalog;
	const char *scratch; /* a private directory for a batch of parts; NULL: get them one by one */
	RestoreTarget target;
	ArchivePurpose purpose;
	/* For PURPOSE_CHANGES without a target: begin at the newest backup before this, if any. */
	RestoreTarget since;
	/* Optional, for advice: the caller's command line without the archive and the target. */
	const char *command;
	void (*warn)(const char *text);
	void (*show)(const char *row); /* optional: gets each history after an ambiguity */
	BoltFile *file;                /* the base backup; NULL: archive_open() chooses one */
	bool skips_digest;
	uint32_t parts_max; /* see ArchivedFiles */

	/* Set by archive_open(). */
	char history[CATALOG_NAME_BYTES]; /* the subdirectory or prefix, or "" */
	char location[1024];              /* for messages */
	ArchivedFiles listed;             /* all backups, and the newest parts */
	BackupFile backup;                /* unless the caller has set `file` */
	uint64_t index, term, cluster_id; /* of the backup's last entry */
	uint64_t stop_index;              /* the last entry up to the target time, or UINT64_MAX */
	uint64_t stop_ms;                 /* the time in that entry */
	char doubt[256];                  /* why the end may not be the latest state, or "" */
	int64_t highest_revision;         /* in this history and the later ones */
	bool is_older_history;            /* a later one has files, but begins after the target */
	bool has_older_backup;            /* `since` has passed over it */
	Lineage lineage;                  /* see archive_lineage() */

	/* Set by the replay. */
	uint64_t reached_index;
	uint64_t reached_ms; /* the time in the last point, or 0 */
	int64_t revision;

	char message[ARCHIVE_MESSAGE_BYTES];
	ArchiveQuestion question; /* in the message */
	bool needs_later_version; /* the message is about a part that only a later version reads */
};

static inline bool
archive_has_target(const Archive *archive)
{
	return archive->target.revision != 0 || archive->target.wall_ms != 0;
}

/* ---- archive.c ---- */

/* Call archive_close() even after a failure. */
extern Status archive_open(Archive *archive);
/* Appends `lead` to the message, and a command to choose each current history, or else any. */
extern void archive_advise_choices(Archive *archive, const char *lead);
/* Passes the row of each history to archive->show. */
extern void archive_show_histories(const Archive *archive);
/* After the replay, returns what the restored cluster replaces. */
extern Lineage archive_lineage(const Archive *archive);
/* Only lists a history: the last one with this ID, or else the newest. */
extern Status archive_open_history(Archive *archive, uint64_t history_id);
/* After a replay has met an unreadable part, warns and moves to a later backup if there is one. */
extern bool archive_skip_unreadable(Archive *archive);
extern void archive_close(Archive *archive);
/*
 * Finds the last entry in a listing with `prefers_newest`, and its election term.  After a failure,
 * storage->message says why, and the term is a lower bound.
 */
extern bool archive_find_end(Storage *storage, const char *directory, const ArchivedFiles *listed,
							 LogPosition *end);

/* ---- replay.c ---- */

/* Applies an entry, and updates archive->revision. */
typedef Status ArchiveApply(void *arg, const WalRecordHeader *record);

/*
 * Passes on the entries after reached_index, up to the target.  The caller first sets `revision` to
 * that of the backup.  Returns RUSD_END if the archive ends before the target, RUSD_NOT_FOUND at a
 * gap, and RUSD_INVALID if files contradict each other.  If `apply` fails, the message is empty.
 */
extern Status archive_replay(Archive *archive, ArchiveApply *apply, void *arg);

/* ---- backupfile.c ---- */

/* Reads the election term of a file's last entry, without verifying the whole file.  0: unreadable. */
extern uint64_t archive_peek_term_in(Storage *storage, const char *directory,
									 const ArchivedFile *file);
extern uint64_t backup_meta_number(BoltFile *file, const char *name, uint64_t absent);
/* Verifies the digest, and opens archive->backup in place of the previous one. */
extern Status archive_open_backup(Archive *archive, const ArchivedFile *file);

/* ---- compare.c ---- */

/* Returns the tagged term of a listed entry, or 0.  Sets *resumes if a gap ends with that entry. */
extern uint64_t archive_read_term(Archive *reader, uint64_t index, bool *resumes);

/* ---- partcursor.c ---- */

/* Lists the history again, so that another replay finds the parts that have arrived since. */
extern Status archive_list(Archive *archive);

/* Visits parts in the order of their first index.  The caller sets the first four fields. */
typedef struct PartCursor
{
	Archive *archive;
	uint64_t from_index; /* only parts that end at or after it */
	uint64_t end_index;  /* and before this one, unless it is 0 */
	bool wants_headers;  /* large parts are not worth prefetching */

	const ArchivedFile *part;
	const ArchivedFiles *listed;
	ArchivedFiles window;
	uint32_t position;
	uint64_t highest_index;
	uint32_t batch_begin, batch_end; /* positions of the prefetched parts */
} PartCursor;

/* Sets cursor->part, or returns RUSD_END. */
extern Status part_cursor_next(PartCursor *cursor);
/* Reads and validates cursor->part, or only its header.  The caller frees *part. */
extern Status part_cursor_read(PartCursor *cursor, bool is_whole, PartHeader **part);
extern void part_cursor_close(PartCursor *cursor);

#endif /* CATALOG_ARCHIVE_H */
