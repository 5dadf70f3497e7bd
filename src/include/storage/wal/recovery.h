/*
 * recovery.h
 *	  Functions for the startup process: they make a new log, or find the end of an existing one.
 *
 * src/include/storage/wal/recovery.h
 */
#ifndef WAL_RECOVERY_H
#define WAL_RECOVERY_H

#include "base/format/entry.h"
#include "base/format/membership.h"
#include "base/ipc/root.h"
#include "base/port/fs.h"
#include "base/utils/advice.h"
#include "storage/wal/state.h"

#define RECOVERED_RUNS 64

/* The next step for the operator of a member that cannot run because of a corrupt WAL. */
#define WAL_CORRUPT_FORMAT                                                                         \
	"run `%s` and `%s` on this member, or, if a quorum of other members is "                       \
	"intact, " REPLACE_FORMAT
#define WAL_CORRUPT_ARGUMENTS(id)                                                                  \
	advice_offline(ADVICE_BUFFER, "verify"), advice_offline(ADVICE_BUFFER, "salvage NEW_FILE"),    \
		REPLACE_ARGUMENTS(id)

/* The startup process writes this before any other process is forked.  All processes read it. */
typedef struct NodeRecovered
{
	uint64_t cluster_id;
	uint64_t member_id;
	/* The newest term, vote and commit index that are on disk. */
	HardState hard_state;
	RaftConfiguration configuration; /* the members as of the commit index */
	/* Changes of members by log entries after the commit index. */
	RaftChange changes[RAFT_CHANGES_MAX];
	uint32_t change_count;
	uint32_t run_count;
	/* The newest terms of the log, in the form that RaftStart needs. */
	RaftRun runs[RECOVERED_RUNS];
	uint64_t last_index;
	uint64_t last_term;
	uint64_t history_index;  /* of the last ENTRY_HISTORY that recovery has seen, or 0 */
	uint64_t started_index;  /* of the first HISTORY_START after the checkpoint, or 0 */
	uint64_t started_id;     /* its history ID */
	uint64_t forked_id;      /* that of the last HISTORY_FORK after the checkpoint, or 0 */
	uint64_t awaited_origin; /* see history/awaited.h; 0: none */
	/* The end of the last batch whose entries are all committed. */
	uint64_t commit_position;
	/* The position of the last batch with a record that voids earlier ones.  0: none was seen. */
	uint64_t last_regression;
	uint64_t replay_position; /* the applier must begin to read at this batch */
	uint64_t log_end;         /* the position of the next batch; the WAL buffers begin here */
	uint32_t previous_crc;    /* checksum of the last batch */
	uint32_t segment_salt;    /* salt of the segment that log_end lies in */
	uint64_t next_sequence;   /* sequence number of the next segment to prepare */
	uint64_t applied_index;   /* index of the last entry in the checkpoint */
	uint64_t applied_term;
	RaftConfiguration applied_configuration; /* the members as of applied_index */
	LogBegin log_begin;                      /* where the log begins, as the checkpoint says */
	/* What the file RUSD_VERSION says.  0: the member exists only in memory, and has no such file. */
	uint32_t directory_version;
	/* node_start() has failed because of the data file, its map or the control record. */
	bool store_is_unusable;
	/* For wal_recover(): there is no store, and the newest control record may be lost. */
	bool control_is_lost;
	WalStateBody state;    /* what wal/state holds after recovery, such as the vote floor */
	bool rewrote_state;    /* wal/state was corrupt or lost */
	bool replaced_segment; /* a prepared segment was corrupt */
	/* After a failure: where flushed WAL is corrupt or unreadable.  Empty for any other cause. */
	char corruption[320];
} NodeRecovered;

/* The level that a peer must know: the highest of LEVEL_OLDEST, the cluster's and RUSD_VERSION. */
static inline uint32_t
level_required(const Shm *shm)
{
	uint32_t applied = atomic_load(&shm->root->level);
	uint32_t written = atomic_load(&shm->root->directory_version);

	return Max(Max(applied, LEVEL_OLDEST), Max(written, shm->recovered->directory_version));
}

/* The term of the entries with which a new log begins. */
#define BOOTSTRAP_TERM 1

typedef struct InitialEntry
{
	uint32_t kind;
	Bytes payload;
} InitialEntry;

/*
 * Makes the first segment of a new log.  `entries` add the members of the initial cluster.  They
 * have the term BOOTSTRAP_TERM, and are committed.  `configuration` has the members as they are
 * before these entries are applied.  `term` goes into the hard state, and is at least BOOTSTRAP_TERM.
 */
extern Status wal_initialize(FileOps *fs, uint64_t segment_bytes, uint64_t cluster_id,
							 uint64_t member_id, uint64_t term,
							 const RaftConfiguration *configuration, const InitialEntry *entries,
							 uint32_t count);

/*
 * Finds the end of the log, and copies the valid part of the last segment into a new file with a
 * new salt.  May be called again, also after the process was killed in the middle.
 *
 * The caller must have set applied_index, applied_term, applied_configuration and log_begin of
 * *result from the control record.  If applied_index is 0, applied_configuration is replaced by
 * that of the first segment.  From LEVEL_REPAIR on, the caller must also set directory_version.
 *
 * Returns RUSD_DAMAGED if the log cannot be used, and `message` says why in a sentence.  For
 * example, a later batch proves that a bad one was flushed, or the log does not reach the
 * checkpoint or the position in wal/state.  No file is changed in that case.
 * Returns RUSD_NOT_FOUND if there is no log.
 */
extern Status wal_recover(FileOps *fs, struct NodeRecovered *result, char *message,
						  size_t message_size);

/* Stands in for the checkpoint of a lost control record. */
typedef struct WalAnchor
{
	uint64_t index; /* of a committed entry; 0: recovery starts with the first entry */
	uint64_t term;
	RaftConfiguration configuration;
	bool lacks_beginning; /* old segments were removed, so a replay cannot rebuild the store */
} WalAnchor;

extern Status wal_find_anchor(FileOps *fs, WalAnchor *anchor);

/*
 * Returns true if this member is the only voter, and was it for each uncommitted entry of the
 * recovered log.  Then the whole log counts as committed, up to last_index.  The log does not say
 * this of its last batch, because each batch only says what was committed before it.
 */
extern bool wal_is_only_voter(const NodeRecovered *recovered);

/*
 * Adds entries to the log.  The caller must call wal_recover() right before this, and once more
 * after it.  From then on the whole log counts as committed, the new entries included.  The new
 * entries get the term of `hard_state`, with a new tag if the last entry has one.  That term must be
 * higher than that of the last entry.  The process may be killed at any point.
 */
extern Status wal_extend(FileOps *fs, const NodeRecovered *found, const HardState *hard_state,
						 const InitialEntry *entries, uint32_t count);

/*
 * Reads the size of a segment from the newest segment.  Returns RUSD_NOT_FOUND if there is no log.
 */
extern Status wal_segment_bytes_on_disk(FileOps *fs, uint64_t *segment_bytes);

#endif /* WAL_RECOVERY_H */
