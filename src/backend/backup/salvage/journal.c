/*
 * journal.c
 *	  Assembles one Raft log from the readable entries of several WALs and the archive.
 *
 * Index and term identify an entry, so the source does not matter.  By Raft's Log Matching Property,
 * if an entry belongs to the log, so do the earlier entries of its term, and those that precede it
 * without a gap in any WAL.  Commit indexes, checkpoints and archive parts name the entries from
 * which this inference starts [salvage-2].
 *
 * src/backend/backup/salvage/journal.c
 */
#include "rusd.h"

#include "base/format/entry.h"
#include "base/utils/array.h"
#include "salvage_int.h"
#include "storage/wal/repair.h"

/* The kinds of Raft entries are below it, so each has a bit. */
#define FIRST_LOCAL_KIND ENTRY_HARD_STATE
StaticAssert(FIRST_LOCAL_KIND <= 64, "each kind has a bit");

/* ---- collecting ---- */

static TermSpan *
find_term(const Journal *journal, uint64_t term)
{
	for (size_t i = journal->term_count; i-- > 0 && journal->terms[i].term >= term;)
		if (journal->terms[i].term == term)
			return &journal->terms[i];
	return NULL;
}

static TermSpan *
see_term(Journal *journal, uint64_t index, uint64_t term)
{
	TermSpan *span = find_term(journal, term);

	if (span == NULL)
	{
		span = array_append(&journal->terms, &journal->term_count, sizeof(*span));
		for (; span > journal->terms && span[-1].term > term; span--)
			span[0] = span[-1];
		*span = (TermSpan){.term = term, .first = index};
	}
	span->first = Min(span->first, index);
	return span;
}

/* Notes that this entry is in the log. */
static void
choose_entry(Journal *journal, uint64_t index, uint64_t term)
{
	TermSpan *span = index != 0 && term != 0 ? see_term(journal, index, term) : NULL;

	if (span != NULL)
		span->last = Max(span->last, index);
}

/* An entry voids those of its own and higher indexes, as far back as there is no gap. */
static void
extend_runs(Journal *journal, const WalRecordHeader *record, bool follows)
{
	EntryRun *run;

	while (follows && journal->runs[journal->run_count - 1].first >= record->index)
		follows = journal->runs[--journal->run_count].follows;
	run = follows ? &journal->runs[journal->run_count - 1] : NULL;
	if (follows)
		run->last = record->index - 1;
	if (!follows || run->term != record->term)
	{
		run = array_append(&journal->runs, &journal->run_count, sizeof(*run));
		*run = (EntryRun){.term = record->term, .first = record->index, .follows = follows};
		(void) see_term(journal, record->index, record->term);
	}
	run->last = record->index;
}

static Status
journal_add_entry(Journal *journal, const WalRecordHeader *record, bool follows)
{
	const uint8_t *payload = (const uint8_t *) (record + 1);

	extend_runs(journal, record, follows);
	journal->longest_entry_bytes = Max(journal->longest_entry_bytes, record->length);
	if (record->kind == ENTRY_MEMBER &&
		entry_check(record->kind, payload, record->length) == RUSD_OK)
		*(MemberEntry *) array_append(&journal->changes, &journal->change_count,
									  sizeof(MemberEntry)) =
			(MemberEntry){raft_change_of_entry(record->index, payload), record->term};
	return sort_add(journal->entries, &(TreeKey){.hi = record->index, .lo = record->term}, 0,
					&(Bytes){(const uint8_t *) record, sizeof(*record) + record->length}, 1);
}

static Status
journal_on_entry(WalScanner *scanner, const WalBatchHeader *batch, const WalRecordHeader *record)
{
	(void) batch;
	return journal_add_entry(scanner->arg, record, scanner->follows);
}

static Status
journal_on_own_entry(WalScanner *scanner, const WalBatchHeader *batch,
					 const WalRecordHeader *record)
{
	Journal *journal = scanner->arg;
	Voter *voter = &journal->voters[journal->voter_count - 1];
	const uint8_t *payload = (const uint8_t *) (record + 1);
	Status status = journal_on_entry(scanner, batch, record);

	while (voter->history_count > 0 &&
		   voter->histories[voter->history_count - 1].index >= record->index)
		voter->history_count--;
	if (record->kind == ENTRY_HISTORY &&
		entry_check(record->kind, payload, record->length) == RUSD_OK)
	{
		HistoryChange *change =
			array_append(&voter->histories, &voter->history_count, sizeof(*change));

		change->index = record->index;
		change->term_begin = journal->runs[journal->run_count - 1].first;
		memcpy(&change->entry, payload + sizeof(EntryHeader), sizeof(change->entry));
	}
	return status;
}

static void
journal_on_commit(WalScanner *scanner, uint64_t index, uint64_t term)
{
	choose_entry(scanner->arg, index, term);
}

static void
see_configuration(Journal *journal, const RaftConfiguration *configuration)
{
	if (configuration->index >= journal->configuration.index && configuration->member_count > 0)
		journal->configuration = *configuration;
}

static Status
add_set_aside(Journal *journal, Directory *directory, uint64_t cluster_id)
{
	WalScan old = {
		.scanner = {.on_entry = journal_on_entry, .on_commit = journal_on_commit, .arg = journal},
		.view = &directory->view,
		.is_set_aside = true};
	const WalSegmentHeader *header = &old.scanner.newest;
	Status status;

	directory->view.wal_prefix = WAL_SET_ASIDE_PREFIX;
	status = wal_scan(&old);
	directory->view.wal_prefix = "";
	if (status == RUSD_OK && header->cluster_id != 0 && header->cluster_id != cluster_id)
		return report_error(directory->view.wal_path, "it has segments of another cluster");
	return status;
}

Status
journal_add_directory(Journal *journal, Directory *directory, uint64_t *cluster_id)
{
	WalScan wal = {.scanner = {.on_entry = journal_on_own_entry,
							   .on_commit = journal_on_commit,
							   .arg = journal}};
	const WalScanner *scan = &wal.scanner;
	Voter *voter = &journal->voters[journal->voter_count++];
	Status status;

	voter->first_run = journal->run_count;
	status = directory_scan_wal(directory, &wal);
	if (status != RUSD_OK)
		return status;
	voter->end_run = journal->run_count;
	voter->id = scan->newest.member_id;
	voter->end_is_known = scan->knows_index;
	voter->floor = scan->state.body.floor;
	if (voter->end_run == voter->first_run ||
		journal->runs[voter->end_run - 1].last != scan->last_index)
		voter->unseen_last = scan->last_index;
	*cluster_id = wal.control != NULL ? wal.control->cluster_id : scan->newest.cluster_id;
	see_configuration(journal, &scan->opening.configuration);
	/* After a restore, the first segment names no members. */
	if ((scan->state.body.flags & WAL_STATE_ALONE) != 0 && journal->configuration.member_count == 0)
		see_configuration(journal,
						  &(RaftConfiguration){.index = scan->state.body.configuration_index,
											   .member_count = 1,
											   .members[0].id = scan->newest.member_id});
	for (uint32_t i = 0; i < directory->checkpoint_count; i++)
	{
		const ControlRecord *control = &directory->checkpoints[i].control;

		choose_entry(journal, control->root.applied_index, control->root.applied_term);
		see_configuration(journal, &control->configuration);
	}
	status = add_set_aside(journal, directory, *cluster_id);
	voter->end_run = journal->run_count;
	return status;
}

Status
journal_add_part(Journal *journal, const PartHeader *part, uint64_t last_index)
{
	Status status = RUSD_OK;

	for (const WalRecordHeader *record = part_first(part);
		 record != NULL && record->index <= last_index && status == RUSD_OK;
		 record = part_next(part, record))
		status = journal_add_entry(journal, record, record != part_first(part));
	last_index = Min(last_index, part->last_index);
	if (last_index >= part->first_index)
		choose_entry(journal, last_index, part_term_at(part, last_index));
	return status;
}

/* ---- choosing ---- */

/* Returns the last entry of the run that is in the chosen log, or 0. */
static uint64_t
chosen_of(const Journal *journal, const EntryRun *run)
{
	uint64_t last = Min(run->last, find_term(journal, run->term)->last);

	return last >= run->first ? last : 0;
}

static bool
entry_is_chosen(const Journal *journal, uint64_t index, uint64_t term)
{
	const TermSpan *span = find_term(journal, term);

	return span != NULL && index <= span->last;
}

/* Returns the last index of the chosen log, after adding all that precedes a chosen entry. */
static uint64_t
choose_predecessors(Journal *journal)
{
	uint64_t last = 0;

	for (bool grew = true; grew;)
	{
		grew = false;
		for (size_t i = journal->run_count; i-- > 1;)
		{
			const EntryRun *before = &journal->runs[i - 1];

			/* An entry with the invalid term 0 is never chosen, so the loop would not end. */
			if (!journal->runs[i].follows || before->term == 0 ||
				chosen_of(journal, &journal->runs[i]) == 0 ||
				entry_is_chosen(journal, before->last, before->term))
				continue;
			choose_entry(journal, before->last, before->term);
			grew = true;
		}
	}
	for (size_t i = 0; i < journal->term_count; i++)
		last = Max(last, journal->terms[i].last);
	return last;
}

/* One history has one leader per election term, and its terms follow each other. */
static Status
check_one_history(const Journal *journal)
{
	uint64_t last = 0;

	for (size_t i = 0; i < journal->term_count; i++)
	{
		const TermSpan *span = &journal->terms[i];

		if (span->last == 0)
			continue;
		for (const TermSpan *other = journal->terms; other < span; other++)
			if (other->last != 0 && term_is_tagged(other->term) &&
				term_untagged(other->term) == term_untagged(span->term))
				last = UINT64_MAX;
		if (span->first <= last)
			return report_error(NULL,
								"the sources belong to different histories of the cluster: their "
								"Raft logs disagree at entry %" PRIu64 " or earlier",
								span->first);
		last = span->last;
	}
	return RUSD_OK;
}

/* Extends the committed log as an election would: by the log with the newest last entry. */
static void
choose_newest_tail(Journal *journal)
{
	LogPosition newest = {0};

	for (size_t i = 0; i < journal->term_count; i++)
		if (journal->terms[i].last != 0)
			newest = (LogPosition){journal->terms[i].term, journal->terms[i].last};
	for (size_t i = 0; i < journal->run_count; i++)
	{
		LogPosition end = {journal->runs[i].term, journal->runs[i].last};

		if (logpos_compare(end, newest) > 0)
			newest = end;
	}
	/* A backup from a later term has replaced the tail, which must not be replayed on top of it. */
	if (journal->backup.index > journal->committed &&
		journal->backup.term > term_untagged(newest.term))
		return;
	choose_entry(journal, newest.index, newest.term);
}

static int
compare_changes(const void *a, const void *b)
{
	const MemberEntry *left = a, *right = b;

	return compare_uint64(&left->change.index, &right->change.index);
}

static void
apply_committed_changes(Journal *journal)
{
	if (journal->change_count > 0)
		qsort(journal->changes, journal->change_count, sizeof(MemberEntry), compare_changes);
	for (size_t i = 0; i < journal->change_count; i++)
	{
		const MemberEntry *entry = &journal->changes[i];

		if (entry->change.index > journal->configuration.index &&
			entry_is_chosen(journal, entry->change.index, entry->term))
			(void) raft_configuration_change(&journal->configuration, &entry->change);
	}
}

/* Is the vote floor of a repaired WAL an index of the chosen log, or below it? */
static bool
floor_is_reached(const Journal *journal, VoteFloor floor)
{
	for (size_t i = 0; i < journal->term_count; i++)
	{
		const TermSpan *span = &journal->terms[i];

		if (span->last != 0 &&
			!vote_floor_is_below((VoteFloor){term_untagged(span->term), span->last}, floor))
			return true;
	}
	return floor.term == 0;
}

/* Finds how much of the chosen log a voter holds, and how much it may have acknowledged. */
static void
measure_voter(const Journal *journal, uint64_t id, uint64_t *holds, uint64_t *may_hold)
{
	uint64_t bound = 0;
	bool is_known = false;

	*holds = 0;
	/* Several directories may be copies of one member. */
	for (const Voter *voter = journal->voters; voter < journal->voters + journal->voter_count;
		 voter++)
	{
		if (voter->id != id)
			continue;
		for (size_t i = voter->first_run; i < voter->end_run; i++)
			*holds = Max(*holds, chosen_of(journal, &journal->runs[i]));
		is_known |= voter->end_is_known && floor_is_reached(journal, voter->floor);
		bound = Max(bound, Max(voter->unseen_last, Min(voter->floor.index, UINT64_MAX - 1)));
	}
	*may_hold = is_known ? Max(*holds, bound) : UINT64_MAX;
}

/* Returns the highest value that a majority reaches, or 0 without values.  Sorts them. */
static uint64_t
majority_value(uint64_t *values, uint32_t count)
{
	qsort(values, count, sizeof(*values), compare_uint64);
	return count > 0 ? values[(count - 1) / 2] : 0;
}

/* A witness has no WAL, so it counts as a voter that may have acknowledged anything. */
static void
count_votes(Journal *journal, uint64_t last)
{
	const RaftConfiguration *configuration = &journal->configuration;
	uint64_t holds[CONFIG_MEMBERS_MAX];
	uint64_t may_hold[CONFIG_MEMBERS_MAX];
	uint64_t possible;
	uint64_t newest = 0;
	uint32_t count = 0;

	for (uint32_t i = 0; i < configuration->member_count; i++)
	{
		if ((configuration->members[i].is_learner & MEMBER_LEARNER) != 0)
			continue;
		measure_voter(journal, configuration->members[i].id, &holds[count], &may_hold[count]);
		newest = Max(newest, may_hold[count]);
		count++;
	}
	possible = count > 0 ? majority_value(may_hold, count) : UINT64_MAX;
	journal->committed = Max(journal->committed, majority_value(holds, count));
	/* If the archive is ahead of every voter, the directories are old copies. */
	journal->may_continue = possible == UINT64_MAX || journal->committed > newest;
	journal->acknowledged = Max(journal->committed, possible >= UINT64_MAX - 1 ? last : possible);
}

Status
journal_decide(Journal *journal)
{
	journal->committed = choose_predecessors(journal);
	apply_committed_changes(journal);
	choose_newest_tail(journal);
	count_votes(journal, choose_predecessors(journal));
	return journal_recheck(journal);
}

Status
journal_recheck(Journal *journal)
{
	Status status = sort_finish(journal->entries);

	(void) choose_predecessors(journal);
	return status == RUSD_OK ? check_one_history(journal) : status;
}

/* ---- reading ---- */

uint64_t
journal_reach(const Journal *journal, uint64_t index)
{
	uint64_t reach = index;

	for (bool grew = true; grew;)
	{
		grew = false;
		for (size_t i = 0; i < journal->run_count; i++)
		{
			const EntryRun *run = &journal->runs[i];

			if (run->first > reach + 1 || chosen_of(journal, run) <= reach)
				continue;
			reach = chosen_of(journal, run);
			grew = true;
		}
	}
	return Max(index, Min(reach, journal->acknowledged));
}

/* Returns NULL if the entry is unavailable.  It is valid until the next call. */
static const WalRecordHeader *
journal_find(Journal *journal, uint64_t index)
{
	for (const SortItem *item = sort_seek(journal->entries, &(TreeKey){.hi = index});
		 item != NULL && item->key.hi == index; item = sort_next(journal->entries))
		if (entry_is_chosen(journal, index, item->key.lo))
			return (const WalRecordHeader *) item->value.data;
	return NULL;
}

Status
journal_read(Journal *journal, uint64_t index, Arena *arena, WalRecordHeader **record)
{
	const WalRecordHeader *found = journal_find(journal, index);

	if (found == NULL)
		return RUSD_NOT_FOUND;
	*record = arena_zalloc(arena, AlignUp(sizeof(*found) + found->length, 8));
	if (*record == NULL)
		return RUSD_NO_MEMORY;
	memcpy(*record, found, sizeof(*found) + found->length);
	return RUSD_OK;
}

uint64_t
journal_kinds(Journal *journal, uint64_t after, uint64_t last)
{
	uint64_t kinds = 0;

	for (uint64_t index = after + 1; index <= last; index++)
	{
		const WalRecordHeader *record = journal_find(journal, index);

		if (record == NULL || record->length < sizeof(EntryHeader) ||
			record->kind >= FIRST_LOCAL_KIND)
			return UINT64_MAX;
		kinds |= KIND_BIT(record->kind);
		if ((record->kind == ENTRY_PUT || record->kind == ENTRY_TXN) &&
			((const EntryHeader *) (record + 1))->judged != 0)
			kinds |= KIND_AUTHORIZED_PUT;
	}
	return kinds;
}
