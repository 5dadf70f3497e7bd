/*
 * repair.c
 *	  Watches members repair themselves: vote floors, replaced WALs and replaced stores.
 *
 * A repair is no excuse for any other checker, so this file only adds what they cannot see: that a
 * vote floor covers what was lost, that old data stays until it is replaced, and that a member gives
 * up only for a documented reason.
 *
 * test/sim/repair.c
 */
#include "rusd.h"

#include "base/ipc/condition.h"
#include "base/ipc/positions.h"
#include "base/ipc/repairs.h"
#include "sim.h"
#include "storage/wal/repair.h"
#include "storage/wal/segment.h"

/* Enough for an unhealthy member to be elected as a last resort, and to replicate. */
#define CATCH_UP_NS (30 * SIM_SECOND)

static bool
read_wal_state(const Member *member, WalState *state)
{
	return wal_state_read(&member->disk->ops, member->world->cluster_id, member->id, state) == 0 &&
		   state->valid_copies > 0;
}

/* ---- the vote floor ---- */

static VoteFloor
entry_of(const LogRecord *record)
{
	return (VoteFloor){sim_term_counter(record->term), record->index};
}

static VoteFloor
last_flushed(const MemberLog *log)
{
	for (uint32_t i = log->count; i-- > 0;)
	{
		if (log->records[i].position_end <= log->flushed)
			return entry_of(&log->records[i]);
	}
	return (VoteFloor){sim_term_counter(log->begin.term), log->begin.index};
}

/* The position of the first record in the final run of those that `bound` does not cover. */
static uint64_t
first_uncovered(const MemberLog *log, VoteFloor bound)
{
	uint64_t position = log->flushed;

	for (uint32_t i = log->count; i-- > 0;)
	{
		if (log->records[i].position_end > log->flushed)
			continue;
		if (!vote_floor_is_below(bound, entry_of(&log->records[i])))
			break;
		position = log->records[i].position;
	}
	return position;
}

/* A WAL stays in its first segment at least until a start succeeds. */
static bool
has_new_wal(Member *member)
{
	uint64_t sequence = member->shm->recovered->next_sequence - 1;
	uint64_t before = member->log.first_segment;
	WalSegmentFile segment;

	wal_segment_init(&segment, &member->disk->ops);
	if (before == 0 || (wal_segment_find(&segment, sequence) == RUSD_OK &&
						(segment.opening.flags & WAL_HEADER_CHAIN_BEGINS) != 0))
		member->log.first_segment = sequence;
	wal_segment_destroy(&segment);
	return before != 0 && member->log.first_segment != before;
}

void
repair_take_new_wal(Member *member)
{
	const NodeRecovered *found = member->shm->recovered;
	MemberLog *log = &member->log;
	VoteFloor lost = last_flushed(log);
	VoteFloor bound = {sim_term_counter(found->last_term), found->last_index};

	if (!has_new_wal(member))
		return;
	if (!member->volume.is_corrupt)
		sim_violation(member->world, member, "no false alarm", "it replaces an intact WAL");
	if (vote_floor_is_below(bound, found->state.floor))
		bound = found->state.floor;
	sim_tell(member->world, member, SIM_WAL_REPLACED, found->last_index, log->last_index);
	/* Corruption of the very end may hide it, as it may when the WAL is kept. */
	if (vote_floor_is_below(bound, lost) || member->volume.has_stale_wal_state)
		corrupt_check_loss(member, first_uncovered(log, bound));
	else if (vote_floor_is_below(log->promised, lost))
		log->promised = lost;
	if (member->volume.has_corrupt_wal_state &&
		(found->hard_state.term < log->said_term || found->hard_state.vote != log->said_vote))
		corrupt_check_loss(member, log->flushed);
	log->begin = (LogBegin){found->log_end, found->last_index, found->last_term};
	log->count = 0;
	log->flushed = log->unambiguous = log->aging = 0;
	member->volume.wal_repairs++;
}

void
repair_check_start(Member *member)
{
	const NodeRecovered *found = member->shm->recovered;
	SimVolume *volume = &member->volume;
	VoteFloor floor = found->state.floor;
	VoteFloor last = {sim_term_counter(found->last_term), found->last_index};
	MemberLog *log = &member->log;

	if (floor.term != 0 && !volume->is_corrupt && !volume->is_behind && !volume->has_forgotten)
		sim_violation(member->world, member, "no false alarm", "an intact member has a vote floor");
	volume->is_behind |= volume->has_stale_wal_state && log->promised.term != 0;
	if (vote_floor_is_below(last, log->promised) && vote_floor_is_below(floor, log->promised) &&
		!volume->is_behind && !volume->has_forgotten)
		sim_violation(member->world, member, "a vote floor covers what was lost",
					  "it had entry %" PRIu64 " of term %" PRIu64
					  ", but its floor is entry %" PRIu64 " of term %" PRIu64,
					  log->promised.index, log->promised.term, floor.index, floor.term);
	if (!volume->has_corrupt_wal_state &&
		repair_limit_recent(&found->state, 0, member_seconds(member)) < volume->wal_repairs)
		sim_violation(member->world, member, "repairs are limited",
					  "it has forgotten some of its %u repairs", volume->wal_repairs);
	if (shm_store_is_missing(member->shm))
		sim_tell(member->world, member, SIM_WITHOUT_STORE, 0, 0);
}

static bool
follows_other_history(const Member *member)
{
	uint64_t leader = member->control.leader_id;

	return leader != 0 && member->world->members[leader - SIM_FIRST_ID].history != member->history;
}

void
repair_look_at_floor(Member *member)
{
	MemberLog *log = &member->log;
	VoteFloor floor;

	if (!shm_vote_floor_read(member->shm, &floor))
		return;
	if (log->promised.term != 0 && !vote_floor_is_below(last_flushed(log), log->promised))
		log->promised = (VoteFloor){0};
	if (floor.term == member->vote_floor.term && floor.index == member->vote_floor.index)
		return;
	/* A documented limit: a leader whose history has no ID yet may be taken for one's own. */
	if (log->promised.term != 0 &&
		exempt_if(EXEMPT_floor_of_other_history, follows_other_history(member)))
		log->promised = (VoteFloor){0};
	sim_tell(member->world, member,
			 floor.term == 0                                  ? SIM_FLOOR_ENDED
			 : vote_floor_is_below(floor, member->vote_floor) ? SIM_FLOOR_LOWERED
			 : floor.index == VOTE_FLOOR_INFINITE             ? SIM_FLOOR_INFINITE
															  : SIM_FLOOR_FINITE,
			 floor.term, floor.index);
	member->vote_floor = floor;
}

/* ---- the store ---- */

void
repair_check_old_data(Member *member)
{
	char name[DATA_NAME_BYTES];
	const SimInode *inode;

	data_file_name(name, atomic_load(&member->shm->root->data_generation));
	inode = sim_disk_inode(member->disk, name);
	if ((inode == NULL || inode->live_size == 0) && !member->volume.may_lack_data &&
		atomic_load(&member->shm->positions->durable_index) > 0 && !member->disk->is_cut)
		sim_violation(member->world, member, "old data stays until it is replaced",
					  "%s is gone before a snapshot is installed", name);
}

void
repair_take_store(Member *member, uint64_t index, uint64_t term)
{
	const MemberLog *log = &member->log;
	uint32_t at = log->count;

	sim_tell(member->world, member, SIM_STORE_REPAIRED, index, log->last_index);
	while (at > 0 && log->records[at - 1].index > index)
		at--;
	if (index > member->control.commit_index ||
		(at > 0 &&
		 (log->records[at - 1].term != term || log->records[at - 1].position_end > log->flushed)))
		sim_violation(
			member->world, member, "checkpoint <= flushed",
			"a repair installs entry %" PRIu64 ", which is not committed and flushed here", index);
	history_install(member, &(LogBegin){.index = index, .term = term});
	member->volume.repaired_index = index;
}

/* ---- giving up ---- */

void
repair_note_corruption(Member *member)
{
	WalState state;
	uint32_t version = 0;

	if (member->volume.corruptions++ == 0)
		member->volume.is_repairable =
			read_wal_state(member, &state) && wal_state_allows_repair(&state.body) &&
			version_file_read(&member->disk->ops, &version) == RUSD_OK && version >= LEVEL_REPAIR;
}

void
repair_check_giving_up(Member *member)
{
	World *world = member->world;
	const SimVolume *volume = &member->volume;
	bool has_lost_vote = volume->has_corrupt_wal_state && volume->corruptions > 1;
	/* A stale control record can cost both the WAL and the store, which are two repairs. */
	WalState state;
	bool is_at_limit = 2 * volume->corruptions > REPAIR_LIMIT && read_wal_state(member, &state) &&
					   repair_limit_recent(&state.body, 0, member_seconds(member)) > REPAIR_LIMIT;

	if (world->options.is_repairs && volume->is_repairable && !member->wants_force &&
		history_is_intact(world) && world->history_count == 1 &&
		model_has_member(member->history, member->number) && !has_lost_vote && !is_at_limit &&
		volume->corruptions <= REPAIR_LIMIT)
		sim_violation(world, member, "corruption heals", "it gives up after %u corrupt files",
					  volume->corruptions);
	else
		exempt(EXEMPT_repair_given_up);
}

bool
repair_is_pending(const Member *member)
{
	return member->vote_floor.term != 0 || shm_data_is_corrupt(member->shm);
}

bool
repair_has_source(const Member *member)
{
	const World *world = member->world;

	for (uint32_t i = 0; i < world->member_count; i++)
	{
		const Member *source = &world->members[i];
		Conditions conditions;

		if (source == member || source->history != member->history ||
			!model_has_member(member->history, i))
			continue;
		if (source->state == MEMBER_DOWN)
			return true;
		if (source->state != MEMBER_UP || shm_data_is_corrupt(source->shm))
			continue;
		/* Corrupt members may be unable to bring it up to date, or to admit it after it lost its data. */
		if (source->seen_applied <
				(source->volume.is_behind ? member->log.committed_index : member->seen_applied) &&
			world->now > world->heal_at + CATCH_UP_NS)
			continue;
		/* Without its control record, a leader sends no entry that a snapshot may have voided. */
		if (member->control.role == ROLE_LEADER && shm_store_is_missing(member->shm) &&
			source->log.last_index < member->shm->recovered->log_begin.index)
			continue;
		/* A member that needs a snapshot cannot get it from a corrupt leader. */
		conditions_read(source->shm, member_clock(source), &conditions);
		if (!conditions.is_raised[CONDITION_AWAITING_SNAPSHOT] ||
			member->control.role != ROLE_LEADER)
			return true;
	}
	return false;
}

/* Members without a vote floor elect a leader if they are a majority, and know that they are. */
bool
repair_floors_may_block(World *world)
{
	const Model *model = &world->history->model;
	uint32_t voters = model_count_members(world->history, MODEL_VOTER) +
					  (model->members[SIM_WITNESS] == MODEL_VOTER);
	uint32_t floors = 0, intact = 0;
	bool witness_agrees = true;

	for (uint32_t i = 0; i < world->member_count; i++)
	{
		Member *member = &world->members[i];

		if (member->state != MEMBER_UP)
			continue;
		if (member->control.role == ROLE_LEADER)
			return false;
		if (member->vote_floor.term != 0)
		{
			floors++;
			witness_agrees &= !share_stands_for(member);
		}
		else
			intact += model->members[i] == MODEL_VOTER &&
					  member->control.configuration_index == model->configuration_index;
	}
	intact += model->members[SIM_WITNESS] == MODEL_VOTER && witness_agrees;
	return floors > 0 && 2 * intact <= voters;
}
