/*
 * liveness.c
 *	  Requires progress while faults last, after the liveness mode of TigerBeetle's simulator.
 *
 * After the usual chaos, this chooses a core: a majority whose members run and reach each other,
 * though perhaps with slow disks and thin links.  Every other member gets a permanent fault.  Clients
 * of the core must then complete large writes, without needless elections.  Finally everything
 * heals, and the usual checks end the run.
 *
 * test/sim/liveness.c
 */
#include "rusd.h"

#include "sim.h"

#define PATH_MTU 1400
#define PAUSE_NS (8 * SIM_SECOND)
/* What a member may need before it can acknowledge anything: a snapshot, or the retained WAL. */
#define CATCH_UP_BYTES (384 * 1024)
#define WRITES_MIN 4

/* ---- choosing the core ---- */

static bool
is_in(uint32_t members, uint32_t number)
{
	return (members >> number & 1) != 0;
}

static uint32_t
count_members(uint32_t members)
{
	return (uint32_t) __builtin_popcount(members);
}

static bool
has_pending_change(const Member *member)
{
	const MemberLog *log = &member->log;

	if (log->change_count > 0 && log->changes[log->change_count - 1] > log->committed_index)
		return true;
	for (uint32_t i = 0; i < SIM_CLIENTS * SIM_OPS; i++)
	{
		const ClientOp *op = &member->clients[i / SIM_OPS].ops[i % SIM_OPS];

		if (op->state != CLIENT_OP_FREE && op->kind == OP_IS_MEMBER)
			return true;
	}
	return false;
}

/* A majority is defined only while the voters agree on the members, and no change is pending. */
static bool
membership_is_stable(const World *world)
{
	const Model *model = &world->history->model;

	for (uint32_t i = 0; i < world->member_count; i++)
	{
		const Member *member = &world->members[i];

		if (!model_has_member(world->history, i) || member->state == MEMBER_GONE)
			continue;
		if (member->state != MEMBER_UP || member->stopping != 0 || has_pending_change(member) ||
			(model->members[i] == MODEL_VOTER &&
			 member->control.configuration_index != model->configuration_index))
			return false;
	}
	return true;
}

static Member *
find_leader(World *world)
{
	Member *leader = NULL;

	for (uint32_t i = 0; i < world->member_count; i++)
	{
		Member *member = &world->members[i];

		if (member->state == MEMBER_UP && member->control.role == ROLE_LEADER &&
			(leader == NULL || member->control.term > leader->control.term))
			leader = member;
	}
	return leader;
}

/* The witness refuses a member that may lack what another has acknowledged alone. */
static bool
witness_accepts(const World *world, uint32_t members)
{
	const SimWitness *witness = &world->witness;

	for (uint32_t i = 0; i < world->member_count; i++)
	{
		if (is_in(members, i) &&
			sim_term_counter(world->members[i].control.last_term) <= witness->record.term)
			return false;
	}
	return witness->is_there && witness->has_record;
}

/* A bit for the member that the witness stands for, and whose vote it follows [raft-31]. */
static uint32_t
recorded_member(const World *world)
{
	uint64_t id = world->witness.record.member;

	return id != 0 ? 1u << (id - SIM_FIRST_ID) : 0;
}

/* Returns a smallest majority of voters, often without the leader, or 0 if there is none. */
static uint32_t
choose_majority(World *world)
{
	const Model *model = &world->history->model;
	const Member *leader = find_leader(world);
	uint32_t voters = model_count_members(world->history, MODEL_VOTER) +
					  (model->members[SIM_WITNESS] == MODEL_VOTER);
	uint32_t needed = voters / 2 + 1;
	uint32_t chosen = 0, kept = 0;

	for (uint32_t i = 0; i < world->member_count; i++)
	{
		const Member *member = &world->members[i];

		if (model->members[i] == MODEL_VOTER && member->state == MEMBER_UP)
			chosen |= 1u << i;
	}
	if (!witness_accepts(world, chosen))
		kept = chosen & recorded_member(world);
	if ((kept != 0 || witness_accepts(world, chosen)) && sim_percent(&world->chaos, 70))
		needed--;
	else
		kept = 0;
	if (count_members(chosen) < needed)
		return 0;
	if (leader != NULL && count_members(chosen) > needed && sim_percent(&world->chaos, 60))
		chosen &= kept | ~(1u << leader->number);
	while (count_members(chosen) > needed)
		chosen &= kept | ~(1u << sim_below(&world->chaos, world->member_count));
	if (2 * needed <= voters)
		sim_tell(world, NULL, SIM_CORE_WITH_WITNESS, 0, 0);
	return chosen;
}

/* ---- lasting faults ---- */

static void
disable_member(Member *member)
{
	static const SimEventKind faults[] = {
		SIM_STAYS_DOWN,   SIM_STAYS_ISOLATED, SIM_STAYS_MUTE,       SIM_STAYS_DEAF,
		SIM_STAYS_PARTED, SIM_STAYS_STALLED,  SIM_STAYS_BEHIND_MTU, SIM_STAYS_BEHIND_MTU};
	World *world = member->world;
	SimEventKind fault = faults[sim_below(&world->chaos, lengthof(faults))];

	if (liveness_has_black_holes(world))
		fault = SIM_STAYS_BEHIND_MTU;
	/* Otherwise two members would seldom race for the witness's vote. */
	if (count_members(world->liveness.core) == 1 && world->witness.is_there &&
		world->options.seed % 2 == 1)
		fault = SIM_STAYS_ISOLATED;
	if (fault == SIM_STAYS_BEHIND_MTU && sim_percent(&world->chaos, 40))
		fault = sim_percent(&world->chaos, 50) ? SIM_STAYS_MTU_OUT : SIM_STAYS_MTU_IN;
	sim_tell(world, member, fault, 0, 0);
	if (fault == SIM_STAYS_DOWN)
	{
		world->liveness.down |= 1u << member->number;
		member_end(member, END_KILLED);
	}
	if (fault == SIM_STAYS_ISOLATED)
		world->liveness.isolated |= 1u << member->number;
	if (fault == SIM_STAYS_STALLED)
		chaos_stall_disk(member, UINT64_MAX);
	for (uint32_t i = 0; i < world->member_count; i++)
	{
		SimLink *out = &world->links[member->number][i], *in = &world->links[i][member->number];
		bool is_cut = fault == SIM_STAYS_ISOLATED ||
					  (fault == SIM_STAYS_PARTED && sim_percent(&world->chaos, 50));

		out->blocked += is_cut || fault == SIM_STAYS_MUTE;
		in->blocked += is_cut || fault == SIM_STAYS_DEAF;
		if (fault == SIM_STAYS_BEHIND_MTU || fault == SIM_STAYS_MTU_OUT)
			out->largest = PATH_MTU;
		if (fault == SIM_STAYS_BEHIND_MTU || fault == SIM_STAYS_MTU_IN)
			in->largest = PATH_MTU;
	}
}

static void
slow_down(World *world)
{
	static const uint64_t syncs_ms[] = {1, 1, 1, 50, 200, 450, 1000, 2000};
	static const uint64_t delays_ms[] = {1, 1, 20, 100};
	static const uint64_t rates_kib[] = {4, 16, 1024, 1024, 1024};
	SimLiveness *liveness = &world->liveness;
	SimRandom *random = &world->chaos;
	bool has_black_holes = liveness_has_black_holes(world);
	uint64_t slowest = has_black_holes ? lengthof(syncs_ms) - 1 - sim_below(random, 2)
									   : sim_below(random, lengthof(syncs_ms));

	liveness->sync_ns = syncs_ms[slowest] * SIM_MS;
	liveness->delay_ns = delays_ms[sim_below(random, lengthof(delays_ms))] * SIM_MS;
	liveness->bandwidth = rates_kib[sim_below(random, lengthof(rates_kib))] * 1024;
	liveness->has_equal_disks =
		!has_black_holes && (liveness->sync_ns == SIM_MS || sim_percent(random, 60));
	for (uint32_t i = 0; i < world->member_count; i++)
	{
		world->members[i].sync_ns =
			syncs_ms[liveness->has_equal_disks ? slowest : sim_below(random, slowest + 1)] * SIM_MS;
		for (uint32_t to = 0; to < world->member_count; to++)
			world->links[i][to].delay_ns = liveness->delay_ns;
	}
	sim_tell(world, NULL, SIM_SLOWED_DOWN, liveness->sync_ns / SIM_MS, liveness->bandwidth);
}

static void
freeze(World *world, uint32_t majority)
{
	SimLiveness *liveness = &world->liveness;

	*liveness = (SimLiveness){.phase = LIVENESS_FROZEN,
							  .core = majority,
							  .frozen_at = world->now,
							  .written_at = world->now,
							  .commit_index = world->history->check.count,
							  .op_gap = world->op_gap};
	liveness->has_outside_clients = sim_percent(&world->chaos, 50);
	liveness->wants_pause = sim_percent(&world->chaos, 30);
	world->witness.lost_at = UINT64_MAX;
	world->witness.link.loss = 0;
	slow_down(world);
	for (uint32_t i = 0; i < world->member_count; i++)
	{
		Member *member = &world->members[i];

		if (member->state != MEMBER_UP)
			continue;
		liveness->first_term = Max(liveness->first_term, member->control.term);
		if (is_in(majority, i) || !model_has_member(world->history, i))
			continue;
		liveness->spare_members++;
		if (liveness_has_black_holes(world) ||
			sim_percent(&world->chaos, world->options.is_repairs ? 30 : 70))
		{
			disable_member(member);
			continue;
		}
		liveness->core |= 1u << i;
		if (world->options.is_repairs && !chaos_is_left_out(world, CHAOS_CORRUPTION))
		{
			sim_tell(world, member, SIM_CORE_WITH_REPAIR, 0, 0);
			disaster_corrupt(member);
		}
		if (world->history->model.members[i] == MODEL_LEARNER)
			sim_tell(world, member, SIM_CORE_WITH_LEARNER, 0, 0);
	}
	/* The load stays below what disks and links can take. */
	world->op_gap = SIM_CLIENTS * count_members(liveness->core) *
					(300 * SIM_MS + liveness->sync_ns + stream_time(world, SIM_MESSAGE_BYTES));
	sim_tell(world, NULL, SIM_FROZEN, liveness->core, 0);
}

static void
thaw(World *world)
{
	SimLiveness *liveness = &world->liveness;

	sim_tell(world, NULL, SIM_HEALED, 0, 0);
	liveness->phase = LIVENESS_THAWED;
	world->op_gap = liveness->op_gap;
	world->heal_at = world->now;
	for (uint32_t i = 0; i < world->member_count; i++)
	{
		Member *member = &world->members[i];

		member->settled_put = member->settled_read = false;
		member->paused_until = 0;
		for (uint32_t k = 0; k < SIM_CLIENTS; k++)
			member->clients[k].next_op = 0;
		if (is_in(liveness->down, i))
			world_add_event(world, world->now, EVENT_START, i, 0);
	}
	liveness->down = 0;
	chaos_heal(world);
}

/* ---- what must hold ---- */

/* Two election timeouts, then the syncs and round trips of two votes and a first entry. */
static uint64_t
election_time(const SimLiveness *liveness)
{
	return 2 * SIM_SECOND + 10 * liveness->sync_ns + 8 * liveness->delay_ns;
}

/* Each member beyond the majority may split a vote, and win an election before its fault shows. */
static uint64_t
elections_max(const World *world)
{
	return 4 + 2 * world->liveness.spare_members;
}

/* It includes the time until a client of the core makes its next large write. */
static uint64_t
outage_max(const World *world)
{
	return 10 * SIM_SECOND + elections_max(world) * election_time(&world->liveness) +
		   stream_time(world, CATCH_UP_BYTES) + 2 * world->op_gap;
}

static void
check_leadership(World *world, const Member *leader)
{
	SimLiveness *liveness = &world->liveness;
	uint64_t term = leader == NULL ? 0 : leader->control.term;

	if (term > liveness->first_term + elections_max(world))
		sim_violation(world, leader, "elections are bounded",
					  "term %" PRIu64 " follows term %" PRIu64, term, liveness->first_term);
	/* A leader that has asked the witness needs a new term to do without it. */
	if (liveness->must_stay && leader != NULL &&
		exempt_if(EXEMPT_witness_costs_term, leader->control.asked_witness))
		liveness->must_stay = false;
	if (term == liveness->term && leader != NULL)
		return;
	if (liveness->must_stay)
		sim_violation(world, NULL, "a leader steps down only if that can help",
					  "the leader of term %" PRIu64 " is gone", liveness->term);
	liveness->term = term;
	liveness->stable_at = world->now + 2 * election_time(liveness);
	liveness->writes = 0;
	liveness->is_stable = false;
}

/* A leader outside the core may be unable to reach some of its members. */
static bool
core_has_caught_up(World *world, const Member *leader)
{
	const SimLiveness *liveness = &world->liveness;

	for (uint32_t i = 0; i < world->member_count; i++)
	{
		const Member *member = &world->members[i];

		if (!is_in(liveness->core, i) || member->state != MEMBER_UP ||
			(member->seen_applied >= liveness->commit_index &&
			 !(member->volume.is_repairable && repair_is_pending(member))))
			continue;
		if (exempt_if(EXEMPT_leader_outside_core, !is_in(liveness->core, leader->number)))
			break;
		if (world->now > liveness->stable_at + outage_max(world))
			sim_violation(world, member, "the core catches up", "it has applied entry %" PRIu64,
						  member->seen_applied);
		return false;
	}
	return true;
}

/* The storage under all members stops for a while. */
static void
pause_disks(World *world)
{
	SimLiveness *liveness = &world->liveness;

	sim_tell(world, NULL, SIM_DISKS_PAUSED, PAUSE_NS / SIM_MS, 0);
	for (uint32_t i = 0; i < world->member_count; i++)
		chaos_stall_disk(&world->members[i], world->now + PAUSE_NS);
	liveness->wants_pause = false;
	liveness->written_at += PAUSE_NS;
	liveness->stable_at += PAUSE_NS;
}

/* A leader must last for two periods: one to become established, and one under observation. */
static void
check_progress(World *world)
{
	SimLiveness *liveness = &world->liveness;
	const Member *leader = find_leader(world);
	bool are_watches_decided = watchers_step(world, leader);

	if (world->now > liveness->written_at + outage_max(world))
		sim_violation(world, leader, "the core commits", "no large write for %" PRIu64 " ms",
					  (world->now - liveness->written_at) / SIM_MS);
	check_leadership(world, leader);
	if (leader == NULL || world->now < liveness->stable_at || liveness->writes < WRITES_MIN ||
		!core_has_caught_up(world, leader))
		return;
	if (liveness->is_stable)
	{
		if (are_watches_decided)
			thaw(world);
		return;
	}
	liveness->is_stable = true;
	liveness->stable_index = world->history->check.count;
	liveness->stable_at = world->now + election_time(liveness);
	liveness->writes = 0;
	liveness->must_stay = liveness->has_equal_disks && is_in(liveness->core, leader->number) &&
						  !leader->volume.is_corrupt && !leader->control.asked_witness;
	if (liveness->wants_pause)
		pause_disks(world);
}

bool
liveness_step(World *world)
{
	uint32_t majority;

	if (liveness_is_frozen(world))
		check_progress(world);
	else if (world->liveness.phase == LIVENESS_WAITING && membership_is_stable(world) &&
			 (majority = choose_majority(world)) != 0)
		freeze(world, majority);
	return liveness_is_frozen(world);
}

bool
liveness_has_black_holes(const World *world)
{
	return world->options.is_liveness && world->options.seed % 4 == 2;
}

bool
liveness_is_frozen(const World *world)
{
	return world->liveness.phase == LIVENESS_FROZEN;
}

bool
liveness_excludes(const World *world, uint64_t member_id)
{
	return liveness_is_frozen(world) &&
		   !is_in(world->liveness.core, (uint32_t) (member_id - SIM_FIRST_ID));
}

void
liveness_note_write(const Member *member, const ClientOp *op)
{
	World *world = member->world;
	SimLiveness *liveness = &world->liveness;

	if (!liveness_is_frozen(world) || liveness_excludes(world, member->id) ||
		op->began < liveness->frozen_at || op->length <= PATH_MTU)
		return;
	liveness->written_at = Max(liveness->written_at, world->now);
	liveness->writes++;
}
