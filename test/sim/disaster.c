/*
 * disaster.c
 *	  Faults that Raft does not tolerate by itself: corruption, lost data and operator mistakes.
 *
 * A disaster has two moments.  At the first one it takes the copies or the backup that it needs,
 * and at the second one it strikes.
 *
 * test/sim/disaster.c
 */
#include "rusd.h"

#include "sim.h"

#define DISASTERS_MAX 3
#define REPAIRS_MAX 6
/* So long the victims of a disaster may be on their own: enough for an election and some writes. */
#define SPLIT_NS (4 * SIM_SECOND)

/* Most seeds have one kind of disaster, because some kinds suspend checks that others need. */
void
disaster_plan(World *world)
{
	static const FaultClass kinds[] = {
		CHAOS_CORRUPTION,  CHAOS_CORRUPTION, CHAOS_CORRUPTION, CHAOS_CORRUPTION, CHAOS_BLACKOUT,
		CHAOS_VOLUME_LOSS, CHAOS_ROLLBACK,   CHAOS_ROLLBACK,   CHAOS_FORCE,      CHAOS_RESTORE};
	SimRandom *random = &world->chaos;
	FaultClass kind = kinds[sim_below(random, lengthof(kinds))];
	bool is_mixed = sim_percent(random, 25);
	uint64_t count = 1 + sim_below(random, DISASTERS_MAX);
	uint64_t unmounts = world->share.is_wanted ? sim_below(random, 3) : 0;

	if (world->options.is_repairs)
	{
		count = sim_percent(random, 30) ? 1 : 2 + sim_below(random, REPAIRS_MAX - 1);
		unmounts = 0;
	}
	if (world->share.is_wanted && sim_percent(random, 20))
		kind = CHAOS_FORCE;
	for (uint64_t i = 0; i < count + unmounts; i++)
	{
		uint32_t number = world->fault_count++;
		PlannedFault *fault = &world->faults[number];

		if (is_mixed)
			kind = kinds[sim_below(random, lengthof(kinds))];
		if (world->options.is_repairs)
			kind = CHAOS_CORRUPTION;
		*fault = (PlannedFault){.class = i < count ? kind : CHAOS_UNMOUNT};
		fault->at = world->now + SIM_SECOND + sim_below(random, world->options.chaos_ns / 2);
		fault->length = sim_below(random, world->options.chaos_ns / 3);
		fault->member = (uint32_t) sim_below(random, world->member_count);
		fault->argument = sim_random(random);
		/* A new cluster needs a moment to reach the feature level for repairs. */
		if (world->options.is_repairs)
			fault->at += SIM_SECOND;
		if (fault->class == CHAOS_BLACKOUT)
			fault->length /= 8;
		if (fault->class == CHAOS_UNMOUNT)
			fault->length *= 2;
		if (fault->class == CHAOS_UNMOUNT && sim_percent(random, 40))
			fault->at = world->now;
		if (number < world->options.fault_limit && !chaos_is_left_out(world, fault->class))
			world_add_event(world, fault->at, EVENT_FAULT, 0, number);
	}
}

/* One founder, all but one, or any set of them; a bit for each. */
static uint32_t
victims_of(const World *world, const PlannedFault *fault)
{
	uint32_t all = (1u << world->first_members) - 1;
	uint32_t one = 1u << fault->member;

	if (fault->class == CHAOS_CORRUPTION || fault->class == CHAOS_FORCE || all == one ||
		fault->argument % 4 == 0)
		return one;
	return fault->argument % 4 == 1 ? ((uint32_t) (fault->argument >> 8) & all) | one : all & ~one;
}

/* ---- volumes ---- */

static void
copy_log(MemberLog *to, const MemberLog *from)
{
	LogRecord *records = realloc(to->records, (from->count + 1) * sizeof(LogRecord));

	Check(records != NULL);
	if (from->count > 0)
		memcpy(records, from->records, from->count * sizeof(LogRecord));
	*to = *from;
	to->records = records;
	to->capacity = from->count + 1;
}

/* A snapshot of a block device is crash-consistent. */
static void
copy_volume(const Member *member, VolumeCopy *copy)
{
	copy->disk = sim_disk_copy(member->disk, sim_random(&member->world->chaos));
	sim_disk_power_cut(copy->disk);
	copy->volume = member->volume;
	copy->volume.may_lack_key |= !key_is_recorded(member);
	copy->volume_number = member->volume_number;
	copy->history = member->history;
	copy_log(&copy->log, &member->log);
}

static void
roll_back(Member *member, VolumeCopy *copy)
{
	member_replace_volume(member, copy->disk, copy->history);
	sim_tell(member->world, member, SIM_ROLLED_BACK, copy->log.last_index, 0);
	copy->disk = NULL;
	copy_log(&member->log, &copy->log);
	member->volume = copy->volume;
	member->volume.is_behind = true;
}

/* The member bootstraps again, as with --initial-cluster-state=new. */
static void
lose_volume(Member *member)
{
	World *world = member->world;

	member_replace_volume(member, sim_disk_create(sim_random(&world->chaos)), world->histories[0]);
	sim_tell(world, member, SIM_VOLUME_LOST, 0, 0);
	member->volume.is_behind = member->volume.may_lack_key = true;
}

void
disaster_clear(World *world)
{
	for (uint32_t i = 0; i < world->fault_count; i++)
	{
		for (uint32_t number = 0; number < SIM_MEMBERS; number++)
		{
			VolumeCopy *copy = &world->faults[i].copies[number];

			if (copy->disk != NULL)
				sim_disk_destroy(copy->disk);
			free(copy->log.records);
		}
	}
	free(world->backup.bytes);
}

/* ---- other disasters ---- */

/* The WAL writers have been stalled, so each has batches to write when the power fails. */
static void
black_out(World *world)
{
	uint32_t torn = 0;

	for (uint32_t i = 0; i < world->member_count; i++)
	{
		Member *member = &world->members[i];

		if (member->state == MEMBER_DOWN)
			sim_disk_power_cut(member->disk);
		if (member->state != MEMBER_UP)
			continue;
		member->disk->power_left = sim_below(&world->chaos, 2);
		member->disk->cut_is_kill = false;
		for (int step = 0; step < 2 && member->state == MEMBER_UP; step++)
			member_run(member, PROC_WALWRITER);
		if (member->state == MEMBER_UP)
			member_end(member, END_POWER_CUT);
		else
			torn++;
	}
	sim_tell(world, NULL, torn > 1 && torn == world->member_count ? SIM_ALL_TORN : SIM_BLACKOUT,
			 torn, 0);
}

/* While it runs, after a crash, or after a clean stop. */
static void
strike_with_corruption(Member *member, const PlannedFault *fault)
{
	SimRandom *random = &member->world->chaos;
	uint64_t drawn = sim_below(random, 100);

	if (member->state != MEMBER_UP || drawn < 55)
	{
		/* The pager has then verified the pages that become corrupt. */
		if (sim_percent(random, 70))
			client_read_all(&member->clients[0], member);
		corrupt_member(member, fault);
		/* All simulated processes share one cache of page copies.  A new backend has an empty one. */
		if (member->state == MEMBER_UP && sim_percent(random, 70))
			page_drop_copies(member->shm);
		if (sim_percent(random, 70))
			client_read_all(&member->clients[0], member);
		if (drawn < 15)
			member->disk->power_left = sim_below(random, 100);
		return;
	}
	member->corruption_at_start = fault;
	if (drawn < 80)
		member_end(member, END_POWER_CUT);
	else
		member_stop(member, 2);
}

void
disaster_corrupt(Member *member)
{
	World *world = member->world;
	PlannedFault *fault = &world->faults[world->fault_count++];

	Check(world->fault_count <= SIM_FAULTS);
	*fault = (PlannedFault){.class = CHAOS_CORRUPTION, .argument = sim_random(&world->chaos)};
	copy_volume(member, &fault->copies[member->number]);
	strike_with_corruption(member, fault);
}

static void
strike_member(Member *member, PlannedFault *fault)
{
	if (fault->class == CHAOS_CORRUPTION)
		strike_with_corruption(member, fault);
	else if (fault->class == CHAOS_VOLUME_LOSS)
		lose_volume(member);
	else if (fault->class == CHAOS_ROLLBACK)
		roll_back(member, &fault->copies[member->number]);
	else if (fault->class == CHAOS_FORCE)
		operator_force(member);
	else if (fault->class == CHAOS_RESTORE)
		backup_restore(member);
}

/* Often the leader, sometimes a member that was added, and otherwise the planned founder. */
static uint32_t
choose_victim(World *world, uint32_t planned)
{
	uint64_t drawn = sim_below(&world->chaos, 100);

	for (uint32_t i = world->member_count; i-- > 0 && drawn < 40;)
	{
		const Member *member = &world->members[i];

		if (member->state == MEMBER_UP &&
			(drawn < 25 ? member->control.role == ROLE_LEADER : i >= world->first_members))
			return i;
	}
	return planned;
}

void
disaster_prepare(World *world, PlannedFault *fault)
{
	uint32_t victims;
	bool needs_copies = fault->class == CHAOS_CORRUPTION || fault->class == CHAOS_ROLLBACK;

	if (world->options.is_repairs && !fault->is_early)
		fault->member = choose_victim(world, fault->member);
	victims = victims_of(world, fault);
	if (fault->class == CHAOS_UNMOUNT ||
		(fault->class == CHAOS_FORCE && world->share.is_wanted && sim_percent(&world->chaos, 25)))
	{
		world->members[fault->member].is_unmounted = true;
		sim_tell(world, &world->members[fault->member], SIM_UNMOUNTED, 0, 0);
	}
	/* The store is so small that only a restart makes the member read much of its data file. */
	if (fault->class == CHAOS_CORRUPTION && world->members[fault->member].state == MEMBER_UP &&
		sim_percent(&world->chaos, 50))
	{
		world->members[fault->member].down_ns = 10 * SIM_MS;
		member_end(&world->members[fault->member], END_KILLED);
	}
	if (fault->class == CHAOS_RESTORE &&
		(world->backup.bytes == NULL || sim_percent(&world->chaos, 60)))
		backup_take(&world->members[fault->member]);
	for (uint32_t i = 0; i < world->member_count; i++)
	{
		if (needs_copies && (victims >> i & 1))
			copy_volume(&world->members[i], &fault->copies[i]);
		if (fault->class == CHAOS_BLACKOUT && world->members[i].state == MEMBER_UP)
			world->members[i].actors[PROC_WALWRITER].not_before = world->now + fault->length + 1;
	}
}

void
disaster_strike(World *world, PlannedFault *fault)
{
	uint32_t victims = victims_of(world, fault);
	uint32_t count = 0;

	if (fault->class == CHAOS_UNMOUNT)
		world->members[fault->member].is_unmounted = false;
	if (fault->class == CHAOS_BLACKOUT)
		black_out(world);
	if (fault->class == CHAOS_UNMOUNT || fault->class == CHAOS_BLACKOUT)
		return;
	for (uint32_t i = 0; i < world->member_count; i++)
	{
		count += victims >> i & 1;
		if (victims >> i & 1)
			strike_member(&world->members[i], fault);
	}
	/* A backup of a corrupt member must fail or be right. */
	if (fault->class == CHAOS_CORRUPTION && sim_percent(&world->chaos, 30))
		backup_take(&world->members[fault->member]);
	if (count > 1 && 2 * count > world->first_members && fault->class != CHAOS_RESTORE)
		sim_tell(world, NULL, SIM_MAJORITY_STRUCK, count, 0);
	if (fault->class != CHAOS_CORRUPTION && sim_percent(&world->chaos, 70))
	{
		world->split = victims;
		world->split_until = world->now + SPLIT_NS / 2 + sim_below(&world->chaos, SPLIT_NS / 2);
		sim_tell(world, NULL, SIM_PARTITION, victims, 0);
	}
}
