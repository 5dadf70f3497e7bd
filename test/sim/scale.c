/*
 * scale.c
 *	  What happens to the hosts of auto.c: they are scaled as by Helm, lose volumes, and get repaired.
 *
 * A loss follows a step of the protocol, so that the seeds cover every step.  The operator repairs
 * only what the manual says needs a person: a lost majority, and data of another history.
 *
 * test/sim/scale.c
 */
#include "rusd.h"

#include "auto.h"

#define LOSSES_MAX 4
#define STEPS_MAX 48
#define FIRST_TWO 3u /* hosts, a bit for each */
#define PATIENCE_NS (4 * SIM_SECOND)

static const uint8_t cycle[] = {1, 3, 5, 3};

static void chase_seed(World *world);

/* ---- scaling ---- */

static uint32_t
draw_size(World *world)
{
	if (sim_percent(&world->chaos, 15))
		return 1 + (uint32_t) sim_below(&world->chaos, SIM_HOSTS);
	return cycle[(world->options.seed + world->hosts->resizes) % lengthof(cycle)];
}

void
scale_begin(World *world)
{
	world->hosts->size =
		world->options.members != 0 ? Min(world->options.members, SIM_HOSTS) : draw_size(world);
	world->hosts->resize_at = world->now + sim_below(&world->chaos, 5 * SIM_SECOND);
}

void
scale_tick(World *world)
{
	SimHosts *all = world->hosts;

	chase_seed(world);
	if (all->wanted != 0 || all->chase != CHASE_NONE || world->healed ||
		world->now < all->resize_at || chaos_is_left_out(world, CHAOS_CHANGES))
		return;
	all->resizes++;
	all->wanted = draw_size(world);
	sim_tell(world, NULL, SIM_DECLARES, all->wanted, 0);
}

/* As api/views/declare.c does. */
bool
scale_choose(Member *member, Client *client, ClientOp *op)
{
	SimHosts *all = member->world->hosts;
	Roster *roster = &all->roster;
	EntryMember entry = {.member_id = member->id,
						 .action = MEMBER_DECLARE,
						 .judged_at = member->control.configuration_index};
	const char *text = all->lists[all->wanted].text;
	char error[DECLARED_ERROR_BYTES];
	bool is_stored, is_read, keeps_a_voter = false;
	Snapshot snapshot;

	if (all->wanted == 0 || member->control.is_learner ||
		member->world->now < member->world->admin.change_at ||
		snapshot_pin(&client->access, &snapshot) != RUSD_OK)
		return false;
	member->world->admin.change_at = member->world->now + 200 * SIM_MS;
	is_read = snapshot.root.applied_index >= entry.judged_at &&
			  store_read_declared(&snapshot, &roster->list, NULL) == RUSD_OK;
	is_stored = strcmp(roster->list.text, text) == 0;
	is_read = is_read && declared_parse(text, &roster->list, error) &&
			  store_match_declared(&snapshot, roster) == RUSD_OK;
	snapshot_unpin(&snapshot);
	for (uint32_t i = 0; is_read && i < roster->count; i++)
		keeps_a_voter |=
			roster->members[i].declared != DECLARED_NONE && !roster->members[i].is_learner;
	if (!keeps_a_voter || (is_stored && roster_count_undeclared(roster) > 0))
		return false;
	auto_fill_op(op, member_entry_encode(&entry, text, NULL));
	op->number = roster_count_undeclared(roster) == 0 ? all->resizes : 0;
	return true;
}

void
scale_take_reply(Member *member, const ClientOp *op)
{
	World *world = member->world;
	SimHosts *all = world->hosts;

	if (all->wanted == 0 || op->number != all->resizes)
		return;
	for (uint32_t i = 0; i < world->member_count; i++)
	{
		if (member->history->model.members[i] == MODEL_VOTER &&
			world->members[i].host >= all->wanted)
			sim_violation(world, member, "only removed members are scaled away",
						  "the list is declared, but m%u still votes", i + 1);
	}
	/* Not now, because this member is in the middle of a step. */
	world_add_event(world, world->now, EVENT_RESIZE, 0, all->wanted);
	all->wanted = 0;
	all->resize_at = world->now + SIM_MS + sim_below(&world->chaos, 4 * SIM_SECOND);
}

void
scale_resize(World *world, uint32_t size)
{
	SimHosts *all = world->hosts;

	sim_tell(world, NULL, size < all->size ? SIM_SCALED_DOWN : SIM_SCALED_UP, size, 0);
	for (uint32_t i = size; i < all->size; i++)
		host_stop(&all->hosts[i], 0);
	all->size = size;
	scale_note_step(world, &all->hosts[size - 1]);
}

/* ---- faults ---- */

void
scale_plan(World *world)
{
	for (uint64_t count = sim_below(&world->chaos, LOSSES_MAX + 1); count > 0; count--)
	{
		PlannedFault *fault = &world->faults[world->fault_count++];

		/* Here `at` counts steps. */
		*fault = (PlannedFault){.class = CHAOS_VOLUME_LOSS};
		fault->at = 1 + sim_below(&world->chaos, STEPS_MAX);
		fault->length = sim_below(&world->chaos, 3 * SIM_SECOND);
		fault->argument = sim_random(&world->chaos);
	}
}

void
scale_note_step(World *world, Host *actor)
{
	SimHosts *all = world->hosts;

	all->steps++;
	all->last_actor = actor;
	for (uint32_t i = 0; i < Min(world->fault_count, world->options.fault_limit); i++)
	{
		const PlannedFault *fault = &world->faults[i];

		if (fault->class == CHAOS_VOLUME_LOSS && fault->at == all->steps &&
			!chaos_is_left_out(world, fault->class))
			world_add_event(world, world->now + sim_below(&world->chaos, 10 * SIM_MS), EVENT_FAULT,
							0, i);
	}
}

void
scale_note_change(World *world, uint32_t number)
{
	scale_note_step(world, host_of(&world->members[number]));
}

static void
empty_host(World *world, Host *host, uint64_t until)
{
	host_stop(host, until);
	if (host->data != NULL)
		world->hosts->lost |= 1u << host->data->number;
	host->data = NULL;
}

static void
lose_volumes(World *world, uint32_t victims, uint64_t longest)
{
	for (Host *host = world->hosts->hosts; host < world->hosts->hosts + world->hosts->size; host++)
	{
		if ((victims >> host->number & 1) == 0)
			continue;
		sim_tell(world, host->member, SIM_HOST_EMPTIED, host->number + 1, 0);
		empty_host(world, host, world->now + sim_below(&world->chaos, longest + 1));
	}
}

/*
 * The worst case for a seed: it finds the second host empty, and pauses while that one joins.  Then
 * the hosts that it has yet to probe lose their volumes.
 */
static void
chase_seed(World *world)
{
	SimHosts *all = world->hosts;
	Host *seed = &all->hosts[0];

	if (all->chase == CHASE_NONE || world->healed || seed->state != HOST_WAITING ||
		seed->candidate.next != 2 || seed->candidate.facts.peers[1].state != PEER_EMPTY ||
		world->now < seed->not_before)
		return;
	if (all->chase == CHASE_PAUSED)
		lose_volumes(world, ~FIRST_TWO, 0);
	seed->not_before = world->now + (all->chase == CHASE_PAUSED ? 100 : 5000) * SIM_MS;
	all->chase = all->chase == CHASE_PAUSED ? CHASE_NONE : CHASE_PAUSED;
}

/* The host of the last step, another one, two of them, or all but one; a bit for each. */
static uint32_t
victims_of(const SimHosts *all, uint64_t drawn)
{
	uint32_t one = 1u << (drawn >> 8) % all->size;
	uint32_t actor = 1u << all->last_actor->number;

	drawn %= 16;
	return drawn < 6 ? actor : drawn < 10 ? one : drawn < 14 ? actor | one : ~one;
}

bool
scale_strike(World *world, PlannedFault *fault)
{
	SimHosts *all = world->hosts;
	Host *host = &all->hosts[fault->member % all->size];

	if (fault->class == CHAOS_VOLUME_LOSS)
	{
		bool chases =
			model_count_members(world->history, MODEL_VOTER) == SIM_HOSTS && fault->length % 3 == 0;

		lose_volumes(world, chases ? FIRST_TWO : victims_of(all, fault->argument),
					 chases ? 0 : fault->length);
		all->chase = chases ? CHASE_BEGUN : CHASE_NONE;
		return true;
	}
	fault->member = host->member->number;
	if (host->state == HOST_RUNNING || fault->class >= CHAOS_PARTITION)
		return false;
	if (fault->class == CHAOS_PAUSE_PROCESS || fault->class == CHAOS_PAUSE_MEMBER)
		host->not_before = world->now + fault->length;
	else
		host_stop(host, world->now + fault->length / 8);
	return true;
}

/* ---- the operator ---- */

static bool
has_lost_majority(const World *world, const RaftConfiguration *configuration)
{
	uint32_t voters = 0, lost = 0;

	for (uint32_t i = 0; i < configuration->member_count; i++)
	{
		if (configuration->members[i].is_learner)
			continue;
		voters++;
		lost += world->hosts->lost >> (configuration->members[i].id - SIM_FIRST_ID) & 1;
	}
	return voters > 0 && 2 * lost >= voters;
}

/* In the committed configuration, or in an older one that a member still uses. */
static bool
may_lack_quorum(const World *world)
{
	RaftConfiguration committed = {0}, used;

	for (uint32_t i = 0; i < world->member_count; i++)
	{
		const Member *member = &world->members[i];

		if (world->history->model.members[i] != MODEL_VOTER)
			continue;
		committed.members[committed.member_count++].id = member->id;
		if (member->state != MEMBER_UP)
			continue;
		(void) shm_configuration_read(member->shm, &used);
		if (has_lost_majority(world, &used))
			return true;
	}
	return has_lost_majority(world, &committed);
}

static bool
is_survivor(const Member *member)
{
	RaftConfiguration used;

	if (member->state != MEMBER_UP || member->history != member->world->history ||
		!model_has_member(member->history, member->number))
		return false;
	(void) shm_configuration_read(member->shm, &used);
	return raft_configuration_find(&used, member->id) < used.member_count;
}

/* A declaration is a write like any other, so the forced member may never have received it. */
static void
redeclare_if_lost(World *world)
{
	SimHosts *all = world->hosts;

	if (all->wanted != 0 || world->history->model.declared_size == all->size)
		return;
	all->resizes++;
	all->wanted = all->size;
	sim_tell(world, NULL, SIM_LIST_LOST, all->wanted, 0);
	exempt(EXEMPT_list_lost);
}

/* Forces a new cluster on the member that knows most.  Without one, all begin anew. */
static void
recover(World *world)
{
	SimHosts *all = world->hosts;
	Member *best = NULL;

	for (const Host *host = all->hosts; host < all->hosts + all->size; host++)
	{
		Member *member = host->member;

		if (is_survivor(member) && (best == NULL || member->log.last_index > best->log.last_index))
			best = member;
	}
	sim_tell(world, best, best != NULL ? SIM_QUORUM_LOST : SIM_DATA_LOST, 0, 0);
	for (Host *host = all->hosts; host < all->hosts + SIM_HOSTS; host++)
	{
		if (host->member != best)
			empty_host(world, host, 0);
	}
	if (best != NULL)
	{
		operator_force(best);
		best->down_ns = 0;
		best->settled_put = best->settled_read = false;
		member_start(best);
		world->history = best->history;
		redeclare_if_lost(world);
	}
	world->admin.acted_at = world->now;
}

static bool
has_leader(const World *world)
{
	for (uint32_t i = 0; i < world->member_count; i++)
	{
		const Member *member = &world->members[i];

		if (member->state == MEMBER_UP && member->history == world->history &&
			member->control.role == ROLE_LEADER)
			return true;
	}
	return false;
}

bool
scale_is_settled(World *world)
{
	SimHosts *all = world->hosts;
	const History *history = world->history;
	uint32_t voting = 0;

	if (has_leader(world))
		world->admin.acted_at = world->now;
	else if (world->now >= Max(world->heal_at, world->admin.acted_at) + PATIENCE_NS &&
			 exempt_if(EXEMPT_quorum_lost, may_lack_quorum(world)))
		recover(world);
	for (Host *host = all->hosts; host < all->hosts + all->size; host++)
	{
		if (host->data != NULL && host->data->history != world->history)
		{
			sim_tell(world, host->member, SIM_FOREIGN_EMPTIED, host->number + 1, 0);
			empty_host(world, host, 0);
		}
		voting += host->state == HOST_RUNNING &&
				  history->model.members[host->member->number] == MODEL_VOTER;
	}
	snprintf(world->lacking, sizeof(world->lacking), "%u of %u hosts vote%s", voting, all->size,
			 all->wanted != 0 ? ", and a new list is not in force" : "");
	return all->wanted == 0 && voting == all->size && history == world->history &&
		   model_count_members(history, MODEL_VOTER) == all->size &&
		   model_count_members(history, MODEL_LEARNER) == 0;
}
