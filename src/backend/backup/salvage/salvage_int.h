/*
 * salvage_int.h
 *	  Declarations shared by the files of salvage/.
 *
 * src/backend/backup/salvage/salvage_int.h
 */
#ifndef SALVAGE_INT_H
#define SALVAGE_INT_H

#include "backup/restore/restore.h"
#include "backup/restore/sort.h"
#include "backup/verify/verify.h"
#include "base/format/logposition.h"

#define DIRECTORIES_MAX 16

/* ---- journal.c: one Raft log from several WALs and the archive ---- */
/* Consecutive entries of one term in one source. */
typedef struct EntryRun
{
	uint64_t term;
	uint64_t first;
	uint64_t last;
	bool follows; /* the previous run, in the same Raft log */
} EntryRun;

/* What is known about the entries of one term. */
typedef struct TermSpan
{
	uint64_t term;
	uint64_t first; /* the lowest index seen */
	uint64_t last;  /* its entries up to this index are in the chosen log; 0: none */
} TermSpan;

/* An entry that assigns a history ID. */
typedef struct HistoryChange
{
	uint64_t index;
	uint64_t term_begin; /* forcing begins a term, and first removes the other members */
	EntryHistory entry;
} HistoryChange;

typedef struct Voter
{
	uint64_t id;
	size_t first_run;
	size_t end_run;
	bool end_is_known;
	uint64_t unseen_last; /* it may have acknowledged up to this entry without holding it; or 0 */
	VoteFloor floor;
	HistoryChange *histories; /* in the order of its WAL */
	size_t history_count;
} Voter;

typedef struct MemberEntry
{
	RaftChange change;
	uint64_t term;
} MemberEntry;

typedef struct Journal
{
	Sort *entries; /* by index and term */
	uint64_t longest_entry_bytes;
	EntryRun *runs;
	size_t run_count;
	TermSpan *terms; /* ascending */
	size_t term_count;
	MemberEntry *changes;
	size_t change_count;
	RaftConfiguration configuration;
	Voter voters[DIRECTORIES_MAX];
	uint32_t voter_count;
	LogPosition backup; /* of the newest archived backup, untagged; 0 if unknown */
	/* The results of journal_decide(). */
	uint64_t committed;    /* the highest index that is known to be committed */
	uint64_t acknowledged; /* the highest that may have been */
	bool may_continue; /* voters without a known end of their WAL may have committed even more */
} Journal;

extern Status journal_add_directory(Journal *journal, Directory *directory, uint64_t *cluster_id);
/* Leaves out the entries after `last_index`. */
extern Status journal_add_part(Journal *journal, const PartHeader *part, uint64_t last_index);
/* Chooses the log.  Fails with a report if the sources have different histories. */
extern Status journal_decide(Journal *journal);
/* To be called when older parts were added afterwards. */
extern Status journal_recheck(Journal *journal);
/* Returns the last index up to which all entries after `index` are available. */
extern uint64_t journal_reach(const Journal *journal, uint64_t index);
/* Copies an entry of the chosen log into the arena.  Returns RUSD_NOT_FOUND if it is unavailable. */
extern Status journal_read(Journal *journal, uint64_t index, Arena *arena,
						   WalRecordHeader **record);
/* Returns a bit for each kind of entry in (after, last], or all bits if an entry is unavailable. */
extern uint64_t journal_kinds(Journal *journal, uint64_t after, uint64_t last);

#define KIND_BIT(kind) (UINT64_C(1) << (kind))
/* A put that was authorized, and so may have changed the record of its lease. */
#define KIND_AUTHORIZED_PUT KIND_BIT(0)

/* ---- merge.c: the state at one checkpoint, from the intact parts of all ---- */
#define RANK_ALL_KEYS (UINT64_MAX - 1)
#define RANK_ALL_KEYS_AND_TABLES UINT64_MAX

typedef struct Merge
{
	Checkpoint *base;
	Checkpoint **sources; /* includes the base */
	uint32_t source_count;
	Journal *journal;
	const char *scratch;
	bool accepts_loss; /* losses are reported; otherwise they fail the merge */
	/* The results. */
	uint64_t rank;   /* higher is more complete: the number of keys if some are lost */
	bool lacks_data; /* that later entries may depend on */
	bool lacks_auth; /* all users and roles were left out */
	bool lacks_leases;
	bool may_need_auth;
} Merge;

/* Fills a new store.  Returns RUSD_NOT_FOUND if something is lost, and that is not accepted. */
extern Status merge_fill(Merge *merge, Store *store);

#endif /* SALVAGE_INT_H */
