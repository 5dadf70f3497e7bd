/*
 * append.c
 *	  Writes entries and records of the core to the end of the log, and tells the core what is
 *	  flushed and applied.
 *
 * A batch is open from the first record of a turn to the end of the turn.  So everything that
 * waited when the turn began shares one header, one checksum and one wake of walwriter.
 *
 * Two rings have as many places as there can be batches in the WAL buffers.  The core has a ring of
 * the batches that are not committed.  judge.c has a ring of the pages that are reserved for
 * batches that are not applied.  A batch leaves the buffers only when it is flushed and applied.
 * So neither ring overflows, because this file takes in the newest positions whenever it opens a
 * batch.
 *
 * There is one exception.  If much of the log waits for a majority, the applier releases buffers
 * earlier (wal_buffers_let_go()).  Then both rings may be full.  While they are, the core refuses
 * proposals, and counts further batches of a leader's entries as part of the newest one
 * (raft_span_push()).  pages_keep() adds the pages of a new batch to the newest reservation.
 *
 * src/backend/replication/consensus/append.c
 */
#include "rusd.h"

#include "base/ipc/inject.h"
#include "base/ipc/logtimes.h"
#include "base/ipc/positions.h"
#include "consensus_int.h"

/*
 * After this time without records, raft appends an idle mark, which says that everything before it
 * is flushed.  On a slow disk it waits longer: the mark costs two syncs, which would delay the next
 * vote or write.  wal/state proves the flush meanwhile [wal-10].
 */
#define IDLE_MARK_NS UINT64_C(500000000)

/*
 * Bytes of the WAL buffers that entries cannot use.  So a member can vote even while its applier
 * waits and entries have used up all other room.
 */
#define KEPT_FOR_RECORDS (16 * WAL_SECTOR)

void
append_take_in(Consensus *c)
{
	const ShmPositions *positions = c->shm->positions;
	uint64_t applied = atomic_load_explicit(&positions->applied_index, memory_order_acquire);
	uint64_t flushed = atomic_load_explicit(&positions->flushed, memory_order_acquire);

	if (flushed > c->raft.flushed)
		core_step(c, &(RaftEvent){.kind = RAFT_FLUSHED, .position = flushed});
	if (applied > c->raft.applied_index)
		core_step(c, &(RaftEvent){.kind = RAFT_APPLIED, .index = applied});
	c->append.is_replaying =
		atomic_load_explicit(&c->shm->root->is_replaying, memory_order_acquire) != 0;
	shm_root_read(c->shm, &c->append.root);
	pages_release(c, &c->append.root);
	requests_applied(c, &c->append.root);
}

/* ---- batches -------------------------------------------------------------------------------- */

/*
 * Tells the core where the batch ends.  The core needs this for `ceiling` and `floor`
 * (raft/raft.h).
 */
static void
tell_core(Consensus *c, uint64_t end)
{
	RaftEvent event = {.kind = RAFT_APPENDED,
					   .index = c->raft.last_index,
					   .position = end,
					   .hard_state = c->append.batch_hard_state};

	/*
	 * Some of the core's own entries may still wait for room.  They are not in the log yet, and
	 * neither are the entries that follow them.
	 */
	for (uint32_t i = 0; i < c->core.record_count; i++)
		if (c->core.records[i].kind == RAFT_RECORD_EMPTY)
			event.index = Min(event.index, c->core.records[i].index - 1);
		else
			event.hard_state = false;
	c->append.batch_hard_state = false;
	core_step(c, &event);
}

/*
 * A new segment's header gets the commit index of the last batch, so it needs the configuration of
 * that moment.  Recovery starts from both if the control record is lost.
 */
static void
follow_configuration(Consensus *c)
{
	if (unlikely(c->append.wal.configuration.index != c->raft.configuration.index))
		wal_appender_set_configuration(&c->append.wal, &c->raft.configuration);
}

void
append_finish(Consensus *c)
{
	WalAppender *wal = &c->append.wal;
	uint64_t end;

	if (wal->record_count == 0)
		return;
	INJECT("raft-before-append");
	pages_keep(c, c->raft.last_index);
	c->append.last_append_ns = c->now_ns;
	end = wal_batch_end(wal, c->raft.commit_index, c->raft.commit_term);
	follow_configuration(c);
	tell_core(c, end);
	log_time_record(&c->shm->log_times[LOG_STEP_APPENDED], wal->position, c->now_ns);
	INJECT("raft-after-append");
}

/*
 * Finds room for an entry in the WAL buffers.  At least `keeps` bytes of the buffers must stay
 * free.
 */
static bool
find_room(Consensus *c, uint64_t bytes, uint32_t keeps)
{
	WalAppender *wal = &c->append.wal;

	if (wal->batch_length > 0 && wal->keeps_bytes >= keeps &&
		wal->batch_position + wal->batch_length + bytes <= wal->batch_limit)
		return true;
	append_finish(c);
	wal->keeps_spare = c->raft.role != ROLE_LEADER && c->raft.voters_count != 1;
	wal->keeps_bytes = keeps;
	if (wal_batch_begin(wal, bytes) != RUSD_OK)
	{
		c->append.full_turn = c->turn;
		return false;
	}
	append_take_in(c);
	return true;
}

bool
append_room(Consensus *c, uint64_t bytes)
{
	return find_room(c, bytes, KEPT_FOR_RECORDS);
}

bool
append_is_full(const Consensus *c)
{
	return c->append.full_turn == c->turn || c->raft.last_index >= c->index_limit ||
		   c->frames_are_full;
}

void
append_mark(Consensus *c, bool at_once)
{
	WalAppender *wal = &c->append.wal;
	uint64_t slow_ns = raft_vote_ticks(&c->raft, c->raft.flush_ticks) * c->options.heartbeat_ns;
	bool is_idle = c->now_ns - c->append.last_append_ns >= IDLE_MARK_NS + slow_ns;
	/* After a restart, this member may need the new voters to find a leader. */
	bool has_change = wal->configuration.index != c->raft.configuration.index;

	at_once |= wal_must_switch(wal);
	if (has_change)
		wal->marked = 0; /* that mark does not tell the change */
	if (c->core.record_count > 0 || !wal_mark_is_due(wal) || !(at_once || is_idle || has_change))
		return;
	if (wal_append_mark(wal, c->raft.commit_index, c->raft.commit_term) != RUSD_OK)
		return; /* a later turn appends the mark */
	follow_configuration(c);
	append_take_in(c);
	tell_core(c, wal->position);
}

void
consensus_release_memory(Consensus *c)
{
	wal_release_buffers(&c->append.wal, c->now_ns);
}

/* ---- records -------------------------------------------------------------------------------- */

/* Adds a record to the open batch.  Returns the place of its payload.  The caller has found room. */
static uint8_t *
append_add_record(Consensus *c, uint32_t kind, uint64_t index, uint64_t term, uint32_t length)
{
	uint8_t *place = wal_batch_add(&c->append.wal, kind, index, term, length);

	Check(place != NULL);
	return place;
}

Status
append_entry(Consensus *c, uint32_t kind, const RequestId *id, const uint8_t *payload,
			 uint32_t length, uint64_t pages)
{
	static const RaftEvent entry = {.kind = RAFT_PROPOSE};
	const RaftUpdate *update;
	uint8_t *place;

	if (likely(kind != ENTRY_MEMBER))
		update = core_step(c, &entry);
	else
		update = core_step(c, &(RaftEvent){.kind = RAFT_PROPOSE,
										   .changes = {raft_change_of_entry(0, payload)},
										   .change_count = 1});
	if (update->propose_status != RUSD_OK)
		return update->propose_status;
	place = append_add_record(c, kind, update->propose_index, update->propose_term, length);
	memcpy(place, payload, length);
	/*
	 * The id in the payload may be forged.  `id` is right, because raft knows who has sent the
	 * request.
	 */
	memcpy(place + offsetof(EntryHeader, id), id, sizeof(*id));
	if (id->member_id == c->raft.member_id)
		requests_logged(c, id, update->propose_index, c->raft.hard_state.term);
	pages_reserve(c, pages);
	return RUSD_OK;
}

Status
append_proposal(Consensus *c, const ProposalPiece *piece, const RequestId *id,
				const uint8_t *payload, uint64_t pages)
{
	uint32_t kind = piece->kind;
	Status status =
		kind == ENTRY_MEMBER ? judge_change(c, payload) : judge_ration(c, piece, id, payload);

	if (status != RUSD_OK)
		return status;
	status = append_entry(c, kind, id, payload, piece->total_length, pages);
	if (likely(status == RUSD_OK))
		return status;
	if (status == RUSD_NO_LEADER)
		return RUSD_LEADER_CHANGED;
	/*
	 * Usually an entry is refused because this member is handing over its leadership (RAFT-33).
	 * But a change of members may also be refused because another change is under way.  So for a
	 * change of members, the backend gets the real reason.
	 */
	return kind == ENTRY_MEMBER ? status : RUSD_PROPOSAL_DROPPED;
}

uint64_t
append_own(Consensus *c, uint64_t term, uint32_t kind, const void *body, uint32_t length,
		   uint64_t pages)
{
	uint32_t bytes = (uint32_t) sizeof(EntryHeader) + length;
	const RaftUpdate *update;
	uint8_t *place;

	if (!append_room(c, wal_record_bytes(bytes)))
		return 0;
	update = core_step(c, &(RaftEvent){.kind = RAFT_PROPOSE, .term = term});
	if (update->propose_status != RUSD_OK)
		return 0;
	place = append_add_record(c, kind, update->propose_index, update->propose_term, bytes);
	memset(place, 0, sizeof(EntryHeader));
	memcpy(place + sizeof(EntryHeader), body, length);
	pages_reserve(c, pages);
	return update->propose_index;
}

void
append_local(Consensus *c, uint32_t kind, const RequestId *id, const uint8_t *payload,
			 uint32_t length)
{
	uint8_t *place = append_add_record(c, kind, 0, c->raft.hard_state.term, length);

	memcpy(place, payload, length);
	memcpy(place + offsetof(EntryHeader, id), id, sizeof(*id));
}

void
append_copy(Consensus *c, const WalRecordHeader *record)
{
	const uint8_t *payload = (const uint8_t *) (record + 1);
	EntryHeader header;

	memcpy(append_add_record(c, record->kind, record->index, record->term, record->length), payload,
		   record->length);
	memcpy(&header, payload, sizeof(header));
	if (header.id.member_id == c->raft.member_id && header.id.incarnation == c->shm->incarnation)
		requests_seen(c, &header.id, record->index);
	else if (header.id.member_id != 0)
		fairqueue_note_remote(c, Max(client_of_user(entry_user(&header)), CLIENT_UNKNOWN),
							  record->kind);
}

void
append_void(Consensus *c, uint64_t index)
{
	requests_voided(c, index);
	pages_void(c, index);
}

bool
append_records(Consensus *c)
{
	Core *core = &c->core;

	while (core->record_count > 0)
	{
		const RaftRecord *record = &core->records[0];
		bool is_entry = record->kind == RAFT_RECORD_EMPTY;
		uint32_t length = is_entry ? sizeof(EntryHeader) : sizeof(HardState);
		uint8_t *place;

		if (!find_room(c, wal_record_bytes(length), 0))
			return false;
		place = append_add_record(c, is_entry ? ENTRY_EMPTY : ENTRY_HARD_STATE, record->index,
								  record->term, length);
		if (is_entry)
			memset(place, 0, length);
		else
		{
			memcpy(place, &record->hard_state, length);
			c->append.batch_hard_state = true;
		}
		core->record_count--;
		memmove(core->records, core->records + 1, core->record_count * sizeof(core->records[0]));
	}
	return true;
}
