/*
 * operator.c
 *	  An operator who repairs the cluster after the disasters of a run.
 *
 * The operator keeps one history, and replaces the members that refuse to run, cannot repair their
 * store, have lost the peer key, or belong to another history.  Without a quorum it forces a new
 * cluster, and without any member it restores the backup.  It does nothing about a cluster that merely
 * fails to make progress: that is a violation of liveness.
 *
 * test/sim/operator.c
 */
#include "rusd.h"

#include "base/ipc/condition.h"
#include "base/ipc/repairs.h"
#include "sim.h"

/* Members of different histories get this long to meet before the operator steps in. */
#define MEETING_NS (2 * SIM_SECOND)
/* The operator escalates if a step has not helped within this time. */
#define ESCALATE_NS (4 * SIM_SECOND)
#define CHANGE_EVERY_NS (200 * SIM_MS)

static bool
is_running(const Member *member)
{
	return member->state == MEMBER_UP || member->state == MEMBER_DOWN;
}

/* The clients have to prove again that the cluster works. */
static void
note_action(World *world)
{
	world->admin.acted_at = world->now;
	for (uint32_t i = 0; i < world->member_count; i++)
		world->members[i].settled_put = world->members[i].settled_read = false;
}

static void
retire(Member *member, SimEventKind reason)
{
	sim_tell(member->world, member, reason, 0, 0);
	if (member->state == MEMBER_UP)
		member_end(member, END_KILLED);
	member->state = MEMBER_GONE;
	member->world->admin.has_helped = true;
	note_action(member->world);
}

void
operator_force(Member *member)
{
	if (member->state == MEMBER_UP)
		member_end(member, END_KILLED);
	member->world->admin.has_helped = true;
	member->wants_force = member->volume.has_begun;
}

/* ---- diagnosis ---- */

static uint64_t
rank_of(const Member *member)
{
	return (uint64_t) (member->state == MEMBER_UP && member->control.role == ROLE_LEADER) << 48 |
		   (uint64_t) member->history->number << 33 |
		   (uint64_t) (member->state == MEMBER_UP && !repair_is_pending(member)) << 32 |
		   member->log.committed_index;
}

/* The member whose history is kept: a leader if possible, else the most advanced one. */
static Member *
choose_survivor(World *world)
{
	Member *best = NULL;

	for (uint32_t i = 0; i < world->member_count; i++)
	{
		Member *member = &world->members[i];

		if (is_running(member) && model_has_member(member->history, i) &&
			(best == NULL || rank_of(member) > rank_of(best)))
			best = member;
	}
	return best;
}

static void
retire_unfit(World *world)
{
	for (uint32_t i = 0; i < world->member_count; i++)
	{
		Member *member = &world->members[i];
		Conditions conditions;

		if (member->state != MEMBER_UP)
			continue;
		conditions_read(member->shm, member_clock(member), &conditions);
		if ((conditions.is_raised[CONDITION_DATA_CORRUPT] ||
			 conditions.is_raised[CONDITION_WAL_CORRUPT]) &&
			!member->volume.is_corrupt)
			sim_violation(world, member, "no false alarm", "an intact member reports corruption");
		if (conditions.is_raised[CONDITION_REPAIR_DISABLED])
			repair_check_giving_up(member);
		if (conditions.is_raised[CONDITION_REPAIR_DISABLED] ||
			(conditions.is_raised[CONDITION_REPAIR_NO_SOURCE] &&
			 exempt_if(EXEMPT_no_repair_source, !repair_has_source(member))))
			retire(member, SIM_RETIRED_CORRUPT);
		else if (exempt_if(EXEMPT_key_lost, key_is_lost(member)))
			retire(member, SIM_RETIRED_KEYLESS);
		else if (member->history != world->history &&
				 (!model_has_member(world->history, i) ||
				  !history_agrees(member->history, world->history, member->log.committed_index)))
			retire(member, SIM_RETIRED_FOREIGN);
	}
}

/* Until the first election its peers look empty, and only its store tells if they have run before. */
static bool
admits_no_peer(const Member *member)
{
	return member->state == MEMBER_UP && shm_data_is_corrupt(member->shm) &&
		   member->control.last_term <= BOOTSTRAP_TERM;
}

/* Could vote floors, or the members that are gone, be the reason for a lack of progress? */
static bool
may_lack_quorum(World *world)
{
	const Model *model = &world->history->model;
	uint32_t voters = model_count_members(world->history, MODEL_VOTER) +
					  (model->members[SIM_WITNESS] == MODEL_VOTER);
	uint32_t informed = 0;
	bool has_lost = false;

	for (uint32_t i = 0; i < world->member_count; i++)
	{
		const Member *member = &world->members[i];

		has_lost |= member->state == MEMBER_GONE && model->members[i] != MODEL_NO_MEMBER;
		/* It served alone and lost its data.  A peer without a store cannot make it exit. */
		has_lost |= member->volume.is_behind && share_stands_for(member);
		has_lost |= model->members[i] == MODEL_VOTER &&
					exempt_if(EXEMPT_corrupt_before_election, admits_no_peer(member));
		informed += model->members[i] == MODEL_VOTER && is_running(member) &&
					!admits_no_peer(member) &&
					member->control.configuration_index == model->configuration_index;
	}
	if (repair_floors_may_block(world))
	{
		sim_tell(world, NULL, SIM_FLOORS_BLOCK, 0, 0);
		return true;
	}
	return !history_is_intact(world) || (has_lost && 2 * informed <= voters);
}

/* A leader ignores a member that has lost entries, and asks for its replacement. */
static bool
retire_lagging(World *world, const Member *survivor)
{
	for (uint32_t i = 0; i < world->member_count; i++)
	{
		Member *member = &world->members[i];

		if (is_running(member) && (member->volume.has_forgotten || member->volume.is_behind) &&
			exempt_if(EXEMPT_lagging_replaced,
					  member->log.committed_index < survivor->log.committed_index))
			retire(member, SIM_RETIRED_BEHIND);
	}
	return world->admin.acted_at == world->now;
}

/* ---- treatment ---- */

static void
stop_all_but(World *world, const Member *survivor)
{
	for (uint32_t i = 0; i < world->member_count; i++)
	{
		if (&world->members[i] != survivor && is_running(&world->members[i]))
			retire(&world->members[i], SIM_RETIRED_NO_QUORUM);
	}
	note_action(world);
}

static void
restore_all(World *world)
{
	stop_all_but(world, NULL);
	sim_tell(world, NULL, SIM_ALL_LOST, 0, 0);
	world->settled = exempt_if(EXEMPT_nothing_to_restore, world->backup.bytes == NULL);
	for (uint32_t i = 0; i < world->first_members; i++)
		backup_restore(&world->members[i]);
}

bool
operator_step(World *world)
{
	Member *survivor = choose_survivor(world);
	uint64_t begin = Max(world->heal_at, world->split_until);

	if (world->now < begin + (world->history_count > 1 ? MEETING_NS : 0))
		return false;
	if (survivor == NULL)
	{
		restore_all(world);
		return false;
	}
	world->history = survivor->history;
	retire_unfit(world);
	if (world->now >= Max(begin, world->admin.acted_at) + ESCALATE_NS &&
		!workload_has_progress(world) && !retire_lagging(world, survivor) &&
		exempt_if(EXEMPT_quorum_lost, may_lack_quorum(world)))
	{
		stop_all_but(world, survivor);
		operator_force(survivor);
	}
	return world->admin.replacements == 0 || operator_free_number(world->history) == SIM_MEMBERS;
}

/* ---- membership changes ---- */

/* Real member ids are random, so two histories never add the same one. */
uint32_t
operator_free_number(const History *history)
{
	World *world = history->world;

	for (uint32_t i = 0; i < SIM_ADDABLE; i++)
	{
		const History **owner = &world->admin.added_by[i];

		if (world->members[i].state == MEMBER_ABSENT &&
			history->model.members[i] == MODEL_NO_MEMBER && (*owner == NULL || *owner == history))
		{
			*owner = history;
			return i;
		}
	}
	return SIM_MEMBERS;
}

void
operator_note_change(History *history, uint32_t number, MemberAction action)
{
	World *world = history->world;

	if (!world->options.disasters || history->is_replaying)
		return;
	if (world->options.is_auto)
	{
		scale_note_change(world, number);
		return;
	}
	if (number == SIM_WITNESS && action == MEMBER_PROMOTE)
		share_check_promotion(history);
	if (number == SIM_WITNESS || !world->healed)
		return;
	note_action(world);
	if (action == MEMBER_REMOVE && world->members[number].state == MEMBER_GONE)
	{
		world->admin.replacements++;
		world->admin.has_helped = true;
	}
	if (action == MEMBER_ADD && world->admin.replacements > 0)
	{
		world->admin.replacements--;
		sim_tell(world, NULL, SIM_REPLACED, SIM_FIRST_ID + number, 0);
	}
}

static bool
request_change(ClientOp *op, MemberAction action, uint32_t number, uint32_t is_learner)
{
	op->kind = OP_IS_MEMBER;
	op->change = action;
	op->number = SIM_FIRST_ID + number;
	op->is_learner = is_learner;
	return true;
}

bool
operator_choose(const Member *member, ClientOp *op)
{
	World *world = member->world;
	const History *history = member->history;
	ModelMember witness = history->model.members[SIM_WITNESS];
	uint32_t number;

	if (world->options.is_auto || member->control.role != ROLE_LEADER ||
		world->now < world->admin.change_at)
		return false;
	world->admin.change_at = world->now + CHANGE_EVERY_NS;
	if (!world->healed)
	{
		if (!world->share.is_wanted || history->number != 0 || !history_is_intact(world) ||
			witness == MODEL_VOTER)
			return false;
		return request_change(op, witness == MODEL_LEARNER ? MEMBER_PROMOTE : MEMBER_ADD,
							  SIM_WITNESS, MEMBER_WITNESS | MEMBER_LEARNER);
	}
	if (history != world->history)
		return false;
	for (number = 0; number < SIM_MEMBERS; number++)
	{
		if (model_has_member(history, number) && !is_running(&world->members[number]))
			return request_change(op, MEMBER_REMOVE, number, 0);
	}
	if (world->admin.replacements == 0 || (number = operator_free_number(history)) == SIM_MEMBERS)
		return false;
	return request_change(op, MEMBER_ADD, number,
						  model_count_members(history, MODEL_LEARNER) < 2 ? MEMBER_LEARNER : 0);
}
