/*
 * logcheck.c
 *	  The logs, watched from outside: what each member appends, flushes and commits, against what
 *	  all the others do.
 *
 * Batches are taken from the WAL buffers right after the step that appended them, by code of its
 * own: a reader of the log with a mistake does not hide that mistake here.
 *
 * test/sim/logcheck.c
 */
#include "rusd.h"

#include "base/ipc/control.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "base/port/crc32c.h"
#include "sim.h"
#include "storage/wal/segment.h"

#define CHUNK_BYTES (256 * 1024)

static void take_batches(World *world, Member *member);
static void take_commit(World *world, Member *member);

/* ---- memory that lives as long as a run ---- */

static const uint8_t *
keep_payload(Payloads *kept, const uint8_t *payload, uint32_t length)
{
	uint8_t *place;

	if (kept->chunk_used == 0 || kept->chunk_offset + length > CHUNK_BYTES)
	{
		if (kept->chunk_used == kept->chunk_count)
		{
			kept->chunks = realloc(kept->chunks, (kept->chunk_count + 1) * sizeof(uint8_t *));
			Check(kept->chunks != NULL);
			kept->chunks[kept->chunk_count] = malloc(CHUNK_BYTES);
			Check(kept->chunks[kept->chunk_count] != NULL);
			kept->chunk_count++;
		}
		kept->chunk_used++;
		kept->chunk_offset = 0;
	}
	Check(length <= CHUNK_BYTES);
	place = kept->chunks[kept->chunk_used - 1] + kept->chunk_offset;
	memcpy(place, payload, length);
	kept->chunk_offset += AlignUp(length, 8);
	return place;
}

void
logcheck_reset(World *world)
{
	world->payloads.chunk_used = 0;
	world->payloads.chunk_offset = 0;
	for (uint32_t i = 0; i < SIM_MEMBERS; i++)
	{
		MemberLog *log = &world->members[i].log;

		*log = (MemberLog){.records = log->records, .capacity = log->capacity};
	}
}

/* ---- what was appended ---- */

/* Changes of the configuration at the end of the log: a later record voids those from its index on. */
static void
note_change(Member *member, const LogRecord *record)
{
	MemberLog *log = &member->log;

	while (log->change_count > 0 && log->changes[log->change_count - 1] >= record->index)
		log->change_count--;
	if (record->kind != ENTRY_MEMBER || record->index <= member->history->first_entries)
		return;
	if (log->change_count == lengthof(log->changes))
	{
		memmove(log->changes, log->changes + 1, sizeof(log->changes) - sizeof(log->changes[0]));
		log->change_count--;
	}
	log->changes[log->change_count++] = record->index;
}

/* The configuration in use is that of the entries known to be committed, no other. */
void
logcheck_configuration(World *world, Member *member)
{
	const ControlState *control = &member->control;
	uint64_t right;

	if (control->commit_index == 0 || control->commit_index > member->history->check.count)
		return;
	/* Only the entries that were compared tell which history it is in. */
	if (control->commit_index > Max(member->log.committed_index, world->safe_index))
		return;
	right = member->history->check.entries[control->commit_index - 1].configuration;
	if (control->configuration_index != right)
		sim_violation(world, member, "configurations come by commitment",
					  "configuration %" PRIu64 " is in use with commit index %" PRIu64
					  ", which has %" PRIu64,
					  control->configuration_index, control->commit_index, right);
}

/*
 * [consensus-9] Whoever has a change in its log uses the one before (that is why neighbours share a
 * majority).
 */
void
logcheck_changes(World *world, Member *member, uint64_t commit_index)
{
	const MemberLog *log = &member->log;

	if (log->change_count >= 2 && log->changes[log->change_count - 2] > commit_index)
		sim_violation(world, member, "one change at a time",
					  "changes %" PRIu64 " and %" PRIu64
					  " are in its log, and it knows entry %" PRIu64 " to be committed",
					  log->changes[log->change_count - 2], log->changes[log->change_count - 1],
					  commit_index);
}

static void
push_record(World *world, Member *member, LogRecord record, const uint8_t *payload)
{
	MemberLog *log = &member->log;

	if (log->count == log->capacity)
	{
		log->capacity = Max(2 * log->capacity, 1024);
		log->records = realloc(log->records, log->capacity * sizeof(LogRecord));
		Check(log->records != NULL);
	}
	record.hash = (uint64_t) crc32c(record.kind, payload, record.length) << 32 | record.length;
	record.payload = keep_payload(&world->payloads, payload, record.length);
	if (record.length >= sizeof(EntryHeader))
		memcpy(&record.id, payload, sizeof(record.id));
	if (log->count == 0 ||
		sim_term_counter(log->records[log->count - 1].term) != sim_term_counter(record.term))
		log->term_first_end = record.position_end;
	log->records[log->count++] = record;
	log->last_index = record.index;
	note_change(member, &record);
}

static void
add_record(World *world, Member *member, const WalBatchHeader *batch, const WalRecordHeader *record)
{
	MemberLog *log = &member->log;

	if (record->kind == ENTRY_HARD_STATE)
	{
		HardState before = log->hard_state;

		memcpy(&log->hard_state, record + 1, sizeof(HardState));
		if (log->hard_state.term != before.term || log->hard_state.vote != before.vote)
			log->vote_end = batch->position + wal_batch_sectors(batch->length);
	}
	if (record->index == 0)
		return;
	if (record->index <= log->committed_index)
		sim_violation(world, member, "committed entries stay",
					  "entry %" PRIu64 " is appended again, but %" PRIu64 " are committed",
					  record->index, log->committed_index);
	if (record->index > log->last_index + 1)
		sim_violation(world, member, "logs have no holes",
					  "entry %" PRIu64 " follows entry %" PRIu64, record->index, log->last_index);
	if (record->index <= log->last_index)
		sim_tell(world, member, SIM_VOIDED, record->index, record->term);
	push_record(world, member,
				(LogRecord){.position = batch->position,
							.position_end = batch->position + wal_batch_sectors(batch->length),
							.index = record->index,
							.term = record->term,
							.kind = record->kind,
							.length = record->length},
				(const uint8_t *) (record + 1));
}

static void
take_batches(World *world, Member *member)
{
	const Shm *shm = member->shm;
	MemberLog *log = &member->log;
	uint64_t appended = atomic_load(&shm->positions->appended);
	uint64_t segment_bytes = shm->layout.wal_segment_bytes;

	while (log->end < appended)
	{
		const WalBatchHeader *batch =
			(const WalBatchHeader *) (const void *) (shm->wal_buffers +
													 log->end % shm->layout.wal_buffer_bytes);
		const WalRecordHeader *record = wal_batch_first_record(batch);

		/* What is left of a segment is skipped when the next batch does not fit. */
		if (log->end % segment_bytes == 0 || batch->magic != WAL_BATCH_MAGIC ||
			batch->position != log->end)
		{
			log->end = log->end / segment_bytes * segment_bytes + WAL_HEADER_BYTES +
					   (log->end % segment_bytes == 0 ? 0 : segment_bytes);
			continue;
		}
		for (uint32_t i = 0; i < batch->record_count; i++, record = wal_record_next(record))
			add_record(world, member, batch, record);
		log->end += wal_batch_sectors(batch->length);
	}
}

/* ---- what was committed ---- */

/* Of which term is it leader, or was until this step, in which it may have lost its office?  0: none */
static uint64_t
led_term(const Member *member)
{
	const ControlState *now = &member->control;
	const ControlState *before = &member->control_before;

	if (now->role == ROLE_LEADER)
		return now->term;
	return before->role == ROLE_LEADER ? before->term : 0;
}

/* A leader may find entries to be committed in the midst of a batch, and others come to apply them first. */
void
logcheck_leader(Member *member)
{
	const MemberLog *log = &member->log;
	uint64_t term = led_term(member);
	uint64_t index = member->control.commit_index;
	uint32_t at = log->count;

	if (term == 0 || index <= member->history->check.led)
		return;
	while (at > 0 && log->records[at - 1].index != index)
		at--;
	if (at > 0 && sim_term_counter(log->records[at - 1].term) == term)
		member->history->check.led = index;
}

/* The first who commits an entry is a leader, and the last entry that it commits is of its own term
 * (Raft 3.6.2). */
static void
check_first_commit(World *world, Member *member)
{
	uint64_t term = member->history->check.entries[member->history->check.count - 1].term;

	if (member->history->check.count <= member->history->check.led ||
		led_term(member) == sim_term_counter(term))
		return;
	sim_violation(world, member, "leaders commit by their own term",
				  "entry %" PRIu64 " of term %" PRIu64 " is committed by who does not lead it",
				  member->history->check.count, term);
}

/* What walwriter publishes of a leader is not below its floor, the end of the first entry of its term. */
static void
check_floor(World *world, Member *member)
{
	MemberLog *log = &member->log;
	uint64_t committed = atomic_load(&member->shm->positions->committed_by_flush);

	if (committed == log->committed_by_flush)
		return;
	log->committed_by_flush = committed;
	if (member->control.role == ROLE_LEADER && log->count > 0 &&
		sim_term_counter(log->records[log->count - 1].term) == member->control.term &&
		committed < log->term_first_end)
		sim_violation(world, member, "nothing is published below the floor",
					  "position %" PRIu64 " is, and the first entry of term %" PRIu64
					  " ends at %" PRIu64,
					  committed, member->control.term, log->term_first_end);
}

/*
 * The commit position has moved: of the records up to it, those that no later one up to it voids
 * are committed.
 */
static void
take_commit(World *world, Member *member)
{
	MemberLog *log = &member->log;
	uint64_t committed = positions_committed(member->shm->positions);
	uint32_t first = log->committed_count;
	uint32_t end = first;
	uint64_t lowest = UINT64_MAX;
	uint64_t known = member->history->check.count;

	if (committed < log->committed)
		sim_violation(world, member, "positions never go back",
					  "the commit position falls from %" PRIu64 " to %" PRIu64, log->committed,
					  committed);
	if (committed == log->committed)
		return;
	log->committed = committed;
	while (end < log->count && log->records[end].position_end <= committed)
		end++;
	/* Backwards: what a later record voids has an index not below the lowest seen. */
	for (uint32_t i = end; i-- > first;)
	{
		log->records[i].is_void = log->records[i].index >= lowest;
		lowest = Min(lowest, log->records[i].index);
	}
	for (uint32_t i = first; i < end && !world->failed; i++)
	{
		if (log->records[i].is_void)
			continue;
		history_commit(member, &log->records[i]);
		log->committed_index = log->records[i].index;
	}
	log->committed_count = end;
	if (known >= member->history->first_entries && member->history->check.count > known &&
		history_is_intact(world) && !member->history->is_replaying)
		check_first_commit(world, member);
	if (end > first)
		sim_tell(world, member, SIM_COMMITTED, log->committed_index,
				 log->committed_index == 0
					 ? 0
					 : member->history->check.entries[log->committed_index - 1].term);
}

void
logcheck_look(World *world, Member *member)
{
	const ShmPositions *positions = member->shm->positions;
	uint64_t flushed = atomic_load(&positions->flushed);
	uint64_t appended = atomic_load(&positions->appended);
	MemberLog *log = &member->log;

	if (log->end < appended)
		take_batches(world, member);
	if (flushed < log->flushed || flushed > appended)
		sim_violation(world, member, "positions never go back",
					  "flushed is %" PRIu64 " after %" PRIu64, flushed, log->flushed);
	if (flushed != log->flushed)
	{
		sim_tell(world, member, SIM_FLUSHED, flushed, 0);
		corrupt_check_flush(member, flushed);
	}
	log->flushed = flushed;
	check_floor(world, member);
	take_commit(world, member);
}

/* ---- a start ---- */

/* The entries that all first members begin with. */
void
logcheck_begin(World *world, Member *member, const InitialEntry *entries, uint32_t count)
{
	/* The first segment has number 1. */
	uint64_t position = member->shm->layout.wal_segment_bytes + WAL_HEADER_BYTES;

	for (uint32_t i = 0; i < count; i++)
		push_record(world, member,
					(LogRecord){.position = position,
								.position_end = position + 1,
								.index = i + 1,
								.term = 1,
								.kind = entries[i].kind,
								.length = (uint32_t) entries[i].payload.length},
					entries[i].payload.data);
}

static void
remember_replaced_log(World *world, Member *member)
{
	MemberLog *log = &member->log;
	uint32_t count = Min(log->count, CHUNK_BYTES / (uint32_t) sizeof(LogRecord));

	log->replaced = (ReplacedLog){.begin = log->begin, .history = member->history};
	/* A longer log is forgotten, so that its return is reported as a violation. */
	if (count < log->count)
		log->replaced.history = NULL;
	else if (count > 0)
	{
		log->replaced.records = (const void *) keep_payload(
			&world->payloads, (const uint8_t *) log->records, count * (uint32_t) sizeof(LogRecord));
		log->replaced.count = count;
	}
}

/*
 * Until the WAL continues behind a snapshot, only the control record names it.  If that record is
 * lost, the earlier Raft log returns.  This is safe: the snapshot's entries were committed without
 * this member.
 */
static bool
restore_replaced_log(Member *member)
{
	MemberLog *log = &member->log;
	const ReplacedLog *replaced = &log->replaced;

	if (!member->volume.is_corrupt || replaced->history == NULL || log->count > 0 ||
		member->shm->recovered->log_begin.index >= log->begin.index)
		return false;
	log->capacity = Max(log->capacity, replaced->count + 1);
	log->records = realloc(log->records, log->capacity * sizeof(LogRecord));
	Check(log->records != NULL);
	for (log->count = 0; log->count < replaced->count; log->count++)
		log->records[log->count] = replaced->records[log->count];
	log->begin = replaced->begin;
	member->history = replaced->history;
	log->replaced = (ReplacedLog){0};
	exempt(EXEMPT_snapshot_undone);
	return true;
}

/* Everything before it is void; what follows it lies behind it. */
void
logcheck_installed(World *world, Member *member, const LogBegin *begin, uint64_t applied)
{
	MemberLog *log = &member->log;
	uint32_t kept = 0;

	if (begin->position == log->begin.position && begin->index == log->begin.index)
		return;
	sim_tell(world, member, SIM_SNAPSHOT_INSTALLED, begin->index, begin->position);
	remember_replaced_log(world, member);
	history_install(member, begin);
	if (begin->index <= applied || begin->position < log->begin.position)
		sim_violation(world, member, "states go forward",
					  "a state of entry %" PRIu64 " is installed where entry %" PRIu64
					  " is applied",
					  begin->index, applied);
	log->begin = *begin;
	for (uint32_t i = 0; i < log->count; i++)
	{
		if (log->records[i].position >= begin->position)
			log->records[kept++] = log->records[i];
	}
	log->count = kept;
	log->committed_count = 0;
	log->committed_index = begin->index;
	log->committed = Min(log->committed, begin->position);
	if (kept == 0)
		log->last_index = begin->index;
	log->change_count = 0;
	for (uint32_t i = 0; i < log->count; i++)
		note_change(member, &log->records[i]);
}

/* Forgets what ended behind that position; is the last entry then what recovery found? */
static bool
cut_log(MemberLog *log, uint64_t end, const NodeRecovered *found)
{
	while (log->count > 0 && log->records[log->count - 1].position_end > end)
		log->count--;
	if (log->count == 0)
	{
		log->last_index = log->begin.index;
		return found->last_index == log->begin.index;
	}
	log->last_index = log->records[log->count - 1].index;
	return log->last_index == found->last_index &&
		   log->records[log->count - 1].term == found->last_term;
}

/*
 * Takes in the entries that --force-new-cluster has written, which never were in the WAL buffers.
 * If there are any, the member continues in a history of its own.
 */
static void
take_forced(World *world, Member *member)
{
	MemberLog *log = &member->log;
	uint32_t count = log->count;
	WalSegmentFile segment;

	wal_segment_init(&segment, &member->disk->ops);
	for (uint64_t at = member->volume.forced_from; at < member->shm->recovered->log_end;
		 at += WAL_SECTOR)
	{
		const WalBatchHeader *batch;
		const WalRecordHeader *record;

		if (at % SIM_SEGMENT_BYTES < WAL_HEADER_BYTES ||
			wal_segment_find(&segment, at / SIM_SEGMENT_BYTES) != RUSD_OK ||
			wal_segment_batch(&segment, at, &batch) != RUSD_OK)
			continue;
		record = wal_batch_first_record(batch);
		for (uint32_t i = 0; i < batch->record_count; i++, record = wal_record_next(record))
			add_record(world, member, batch, record);
	}
	wal_segment_destroy(&segment);
	member->volume.forced_from = 0;
	if (log->count == count)
		return;
	member->history = history_fork(member->history, log->committed_index);
	member->history->is_replaying = true;
	member->volume.served_index = 0;
	member->volume.must_fence |= member->history->model.members[SIM_WITNESS] == MODEL_VOTER;
	sim_tell(world, member, SIM_FORCED, log->last_index, member->history->number);
}

static void
finish_forced(World *world, Member *member)
{
	History *history = member->history;
	Committed *last = &history->check.entries[history->check.count - 1];

	history->is_replaying = false;
	if (history->check.count != member->log.last_index ||
		model_count_members(history, MODEL_VOTER) != 1)
		sim_violation(world, member, "a forced cluster keeps its Raft log",
					  "%" PRIu64 " of %" PRIu64 " entries are committed", history->check.count,
					  member->log.last_index);
	if (term_is_tagged(last->term))
		last->identified_at = history->check.count;
}

/* Recovery may have put a mark of one sector behind what it kept. */
static bool
cut_log_to_recovered(MemberLog *log, const NodeRecovered *found)
{
	return cut_log(log, found->log_end, found) || cut_log(log, found->log_end - WAL_SECTOR, found);
}

/* Compares the end of the recovered WAL with what was flushed. */
static void
check_recovered_end(World *world, Member *member)
{
	const NodeRecovered *found = member->shm->recovered;
	MemberLog *log = &member->log;
	uint32_t count = log->count;
	uint64_t end = found->log_end;
	bool is_found = cut_log_to_recovered(log, found);

	if (log->count < count)
		end = Min(end, log->records[log->count].position);
	if (!is_found && !(restore_replaced_log(member) && cut_log_to_recovered(log, found)))
		sim_violation(world, member, "recovery finds what was written",
					  "the last entry is %" PRIu64 ", recovery says %" PRIu64, log->last_index,
					  found->last_index);
	if (found->hard_state.term < log->said_term ||
		(found->hard_state.term == log->said_vote_term && found->hard_state.vote != log->said_vote))
		end -= member->volume.has_corrupt_wal ? WAL_SECTOR : 0;
	if (end < log->flushed && member->volume.has_corrupt_wal)
		corrupt_check_loss(member, end);
	else if (end < log->flushed)
		sim_violation(world, member, "nothing flushed is lost",
					  "the log ends at %" PRIu64 ", but was flushed up to %" PRIu64, end,
					  log->flushed);
	log->unambiguous = log->aging = Min(log->unambiguous, end);
}

/*
 * Recovery has cut the log somewhere: not before what was flushed.  Entries of the part that was cut
 * off are forgotten, and what they had voided is there again; so commitment, which may be known less
 * far than before, is worked out anew.
 */
void
logcheck_started(World *world, Member *member)
{
	const NodeRecovered *found = member->shm->recovered;
	MemberLog *log = &member->log;

	/*
	 * After corruption, the checkpoint may be older than the last snapshot or than a new WAL.  Without
	 * a control record, recovery may also start at index 0 after it has used a later segment.
	 */
	if ((found->log_begin.position >= log->begin.position && found->log_begin.index > 0) ||
		!member->volume.is_corrupt)
		logcheck_installed(world, member, &found->log_begin, 0);
	repair_take_new_wal(member);
	if (member->volume.forced_from != 0)
		take_forced(world, member);
	check_recovered_end(world, member);
	if (found->hard_state.term < log->said_term)
		sim_violation(world, member, "no term is forgotten",
					  "it begins with term %" PRIu64 ", but has spoken in term %" PRIu64,
					  found->hard_state.term, log->said_term);
	if (found->hard_state.term == log->said_vote_term && found->hard_state.vote != log->said_vote)
		sim_violation(world, member, "no vote is forgotten",
					  "it has voted in term %" PRIu64 ", and does not know it any more",
					  log->said_vote_term);
	log->change_count = 0;
	for (uint32_t i = 0; i < log->count; i++)
		note_change(member, &log->records[i]);
	logcheck_changes(world, member, found->hard_state.commit_index);
	log->hard_state = found->hard_state;
	log->vote_end = 0;
	log->end = found->log_end;
	log->flushed = found->log_end;
	log->committed = 0;
	log->committed_count = 0;
	log->committed_index = log->begin.index;
	log->committed_by_flush = atomic_load(&member->shm->positions->committed_by_flush);
	take_commit(world, member);
	if (member->history->is_replaying)
		finish_forced(world, member);
	member->volume.kept_index = log->committed_index;
	/* A crash may have hidden that a repair has installed an entry from the middle of a batch. */
	if (member->volume.is_corrupt && found->applied_index > log->committed_index &&
		found->applied_index <= member->history->check.count &&
		member->history->check.entries[found->applied_index - 1].term == found->applied_term)
		member->volume.repaired_index = found->applied_index;
	repair_check_start(member);
	if (wal_is_only_voter(found))
		member_takes_part(member);
}

void
logcheck_checkpoint(World *world, Member *member, uint64_t index)
{
	const MemberLog *log = &member->log;
	InstallOrder order;

	if (index == log->begin.index && log->flushed >= log->begin.position)
		return;
	if (index == member->volume.repaired_index)
		return;
	/* That of a snapshot counts before its entries do. */
	shm_install_read(member->shm, &order);
	if (order.index == index && log->flushed >= order.log_begin)
		return;
	for (uint32_t i = log->committed_count; i-- > 0;)
	{
		const LogRecord *record = &log->records[i];

		if (record->index != index || record->is_void)
			continue;
		if (record->position_end > log->flushed)
			sim_violation(world, member, "checkpoint <= flushed",
						  "a checkpoint holds entry %" PRIu64 " that ends at %" PRIu64
						  ", flushed is %" PRIu64,
						  index, record->position_end, log->flushed);
		return;
	}
	sim_violation(world, member, "checkpoint <= flushed",
				  "a checkpoint holds entry %" PRIu64 " that is not committed here", index);
}
