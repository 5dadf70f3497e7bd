/*
 * world.c
 *	  Events in virtual time, and which actor runs when.
 *
 * test/sim/world.c
 */
#include "rusd.h"

#include <sys/mman.h>

#include "base/ipc/latch.h"
#include "base/ipc/slot.h"
#include "sim.h"

/* Progress is looked at so often once all faults have ended, and must be there after so long. */
#define SETTLE_LOOK_NS (200 * SIM_MS)
#define SETTLE_LIMIT_NS (60 * SIM_SECOND)
/* A hundred times the usual. */
#define REPAIR_STEPS_MAX 1000000
#define LIFE_NS (60 * SIM_SECOND)

static World *current_world;

/* Salts and incarnations: the node asks the kernel for them, here they follow from the seed. */
extern ssize_t getrandom(void *buffer, size_t length, unsigned flags);
ssize_t
getrandom(void *buffer, size_t length, unsigned flags)
{
	SimRandom random = {current_world == NULL ? 1 : current_world->salt_state};

	(void) flags;
	for (size_t done = 0; done < length; done += sizeof(uint64_t))
	{
		uint64_t bits = sim_random(&random);

		memcpy((uint8_t *) buffer + done, &bits, Min(length - done, sizeof(bits)));
	}
	if (current_world != NULL)
		current_world->salt_state = random.state;
	return (ssize_t) length;
}

/* Frames that are emptied get zeros, but keep their memory.  To fault it in again would take a third of the time. */
int
madvise(void *begin, size_t length, int advice)
{
	if (advice == MADV_REMOVE)
		memset(begin, 0, length);
	/* A caller that needs zeros from MADV_DONTNEED writes them itself if the call fails. */
	return advice == MADV_DONTNEED ? -1 : 0;
}

/* ---- the queue: a heap by time, then by the order of adding ---- */

static bool
is_before(const WorldEvent *a, const WorldEvent *b)
{
	return a->at != b->at ? a->at < b->at : a->sequence < b->sequence;
}

static void
push_event(World *world, WorldEvent event)
{
	size_t place;

	if (world->event_count == world->event_capacity)
	{
		world->event_capacity = Max(2 * world->event_capacity, 256);
		world->events = realloc(world->events, world->event_capacity * sizeof(WorldEvent));
		Check(world->events != NULL);
	}
	for (place = world->event_count++; place > 0; place = (place - 1) / 2)
	{
		if (!is_before(&event, &world->events[(place - 1) / 2]))
			break;
		world->events[place] = world->events[(place - 1) / 2];
	}
	world->events[place] = event;
}

static WorldEvent
pop_event(World *world)
{
	WorldEvent first = world->events[0];
	WorldEvent last = world->events[--world->event_count];
	size_t place = 0;

	for (;;)
	{
		size_t child = 2 * place + 1;

		if (child >= world->event_count)
			break;
		if (child + 1 < world->event_count &&
			is_before(&world->events[child + 1], &world->events[child]))
			child++;
		if (!is_before(&world->events[child], &last))
			break;
		world->events[place] = world->events[child];
		place = child;
	}
	world->events[place] = last;
	return first;
}

void
world_add_event(World *world, uint64_t at, WorldEventKind kind, uint32_t member, uint32_t argument)
{
	push_event(world, (WorldEvent){.at = Max(at, world->now),
								   .sequence = ++world->sequence,
								   .kind = kind,
								   .member = member,
								   .argument = argument});
}

/* ---- actors ---- */

void
world_wake(Member *member, uint32_t number, uint64_t at)
{
	World *world = member->world;
	SimActor *actor = &member->actors[number];

	at = Max(at, Max(actor->not_before, world->now));
	if (at >= actor->wake_at)
		return;
	actor->wake_at = at;
	world_add_event(world, at, EVENT_ACTOR, member->number, number);
	actor->wake_sequence = world->sequence;
}

/* Mostly at once, as a scheduler does it; now and then late, seldom very late. */
static uint64_t
wake_delay(World *world)
{
	uint64_t bits = sim_random(&world->schedule);
	uint64_t kind = bits & 1023;

	bits >>= 10;
	if (kind < 1000)
		return 2 * SIM_US + bits % (60 * SIM_US);
	if (kind < 1020)
		return bits % (3 * SIM_MS);
	return bits % (60 * SIM_MS);
}

void
world_look_at_latches(Member *member)
{
	for (uint32_t i = 0; i < SIM_ACTORS; i++)
	{
		SimActor *actor = &member->actors[i];

		/* A latch stays set until its owner runs. */
		if (actor->was_set ||
			atomic_load_explicit(&member->shm->latches[i].word, memory_order_relaxed) == 0)
			continue;
		actor->was_set = true;
		world_wake(member, i, member->world->now + wake_delay(member->world));
	}
}

void
world_forget_actors(Member *member)
{
	for (uint32_t i = 0; i < SIM_ACTORS; i++)
		member->actors[i] = (SimActor){.wake_at = UINT64_MAX};
}

static void
run_actor(World *world, const WorldEvent *event)
{
	Member *member = &world->members[event->member];
	SimActor *actor = &member->actors[event->argument];

	if (member->state != MEMBER_UP || actor->wake_sequence != event->sequence)
		return;
	actor->wake_at = UINT64_MAX;
	if (world->now < actor->not_before)
	{
		world_wake(member, event->argument, actor->not_before);
		return;
	}
	actor->was_set = false;
	world->steps++;
	member_run(member, event->argument);
}

/* ---- the end ---- */

static void
look_for_progress(World *world)
{
	bool is_repaired = world->options.is_auto ? scale_is_settled(world)
											  : !world->options.disasters || operator_step(world);

	if (is_repaired && workload_is_settled(world))
	{
		if (world->options.is_repairs && !world->admin.has_helped)
			sim_tell(world, NULL, SIM_UNATTENDED, 0, 0);
		world->settled = true;
		return;
	}
	if (world->options.is_repairs && world->steps > REPAIR_STEPS_MAX)
	{
		sim_violation(world, NULL, "no process spins", "%" PRIu64 " steps", world->steps);
		return;
	}
	if (world->now > world->heal_at + SETTLE_LIMIT_NS)
	{
		sim_violation(world, NULL, "liveness", "%s", world->lacking);
		return;
	}
	world_add_event(world, world->now + SETTLE_LOOK_NS, EVENT_CHECK, 0, 0);
}

static void
handle(World *world, const WorldEvent *event)
{
	switch (event->kind)
	{
		case EVENT_ACTOR:
			run_actor(world, event);
			break;
		case EVENT_START:
			if (world->members[event->member].state == MEMBER_DOWN &&
				(world->liveness.down >> event->member & 1) == 0)
				member_start(&world->members[event->member]);
			break;
		case EVENT_FAULT:
			chaos_begin(world, event->argument);
			break;
		case EVENT_FAULT_END:
			chaos_finish(world, event->argument);
			break;
		case EVENT_ARRIVAL:
			network_arrive(world, event->member, event->argument);
			break;
		case EVENT_TRANSFER:
			transfer_step(&world->members[event->member]);
			break;
		case EVENT_SHARE:
			share_step(world);
			break;
		case EVENT_HOSTS:
			auto_tick(world);
			break;
		case EVENT_PROBE:
			auto_move_probe(world, event->argument);
			break;
		case EVENT_RESIZE:
			scale_resize(world, event->argument);
			break;
		case EVENT_CHANGE_CRASH:
			chaos_crash_after_change(world,
									 event->argument ? &world->members[event->member] : NULL);
			break;
		case EVENT_HEAL:
			sim_tell(world, NULL, SIM_HEALED, 0, 0);
			world->heal_at = world->now;
			world->healed = true;
			chaos_heal(world);
			if (world->options.is_liveness)
				(void) liveness_step(world);
			world_add_event(world, world->now + SETTLE_LOOK_NS, EVENT_CHECK, 0, 0);
			break;
		case EVENT_CHECK:
			if (world->options.is_liveness && liveness_step(world))
				world_add_event(world, world->now + SETTLE_LOOK_NS, EVENT_CHECK, 0, 0);
			else
				look_for_progress(world);
			break;
	}
}

/* What touches the member's raft, or may end it, cannot happen in the middle of its turn. */
static bool
may_happen_meanwhile(const World *world, const WorldEvent *event)
{
	if (event->member == world->in_turn->number)
		return !world->in_turn->disk->is_cut &&
			   (event->kind == EVENT_ARRIVAL ||
				(event->kind == EVENT_ACTOR && event->argument != PROC_RAFT));
	return event->kind == EVENT_ACTOR || event->kind == EVENT_ARRIVAL;
}

void
world_pass(Member *member, uint64_t duration)
{
	World *world = member->world;
	uint64_t end = world->now + duration;

	if (world->in_turn != NULL)
		return;
	world->in_turn = member;
	logcheck_look(world, member);
	while (!world->failed && world->event_count > 0 && world->events[0].at <= end)
	{
		WorldEvent event = pop_event(world);

		world->now = event.at;
		if (may_happen_meanwhile(world, &event))
			handle(world, &event);
		else
		{
			event.at = end + 1;
			push_event(world, event);
		}
	}
	world->now = end;
	world->in_turn = NULL;
}

/* ---- a run ---- */

static uint32_t
draw_members(World *world)
{
	static const uint8_t sizes[] = {1, 1, 1, 2, 3, 3, 3, 3, 3, 3, 4, 5, 5, 5, 6, 7};
	static const uint8_t small[] = {1, 2, 2, 2, 3, 3, 3, 3, 3, 3, 4, 5};
	static const uint8_t repairing[] = {2, 3, 3, 5, 5};
	static const uint8_t lasting[] = {2, 2, 3, 3, 3, 3, 3, 4, 5, 5};

	if (world->options.is_auto)
		return 1;
	if (world->options.members != 0)
		return world->options.members;
	if (world->options.is_repairs)
		return repairing[sim_below(&world->chaos, lengthof(repairing))];
	if (liveness_has_black_holes(world))
		return 5;
	if (world->options.is_liveness)
		return lasting[sim_below(&world->chaos, lengthof(lasting))];
	if (world->options.disasters)
		return small[sim_below(&world->chaos, lengthof(small))];
	return sizes[sim_below(&world->chaos, lengthof(sizes))];
}

static void
begin(World *world, const SimOptions *options)
{
	SimRandom seeds = {options->seed * 0x2545f4914f6cdd1d + 1};

	current_world = world;
	world->options = *options;
	if (options->is_liveness && options->seed % 4 == 0)
		world->options.disasters = world->options.is_repairs = true;
	world->liveness = (SimLiveness){.phase = LIVENESS_WAITING};
	world->schedule.state = sim_random(&seeds);
	world->work.state = sim_random(&seeds);
	world->chaos.state = sim_random(&seeds);
	world->wire.state = sim_random(&seeds);
	world->salt_state = sim_random(&seeds);
	world->now = SIM_SECOND;
	world->sequence = world->steps = world->ops_begun = 0;
	world->next_number = 1;
	world->next_lease = 1;
	world->next_client = 1;
	world->event_count = 0;
	world->in_turn = NULL;
	world->healed = world->settled = world->failed = false;
	world->lacking[0] = '\0';
	world->trace = (SimTrace){.narrate = options->narrate, .hash = options->seed};
	logcheck_reset(world);
	world->member_count = world->first_members = draw_members(world);
	for (uint32_t i = 0; i < SIM_MEMBERS; i++)
	{
		world->members[i].state = MEMBER_ABSENT;
		world->members[i].id = SIM_FIRST_ID + i;
		world->members[i].number = i;
	}
	world->cluster_id = sim_random(&seeds) | 1;
	network_add_witness(world, sim_random(&seeds));
	world->keys.state = sim_random(&seeds);
	world->early_faults = 0;
	world->backup = (SimBackup){0};
	world->admin = (SimOperator){0};
	world->split_until = 0;
	world->history_count = 0;
	world->first_entries += options->is_auto; /* the declared list */
	world->history = history_create(world);
	world->safe_index = UINT64_MAX;
	for (uint32_t i = 0; i < world->member_count && !options->is_auto; i++)
		member_init(world, i);
	if (options->is_auto)
		auto_begin(world);
	network_reset(world);
	world->op_gap = workload_gap(world);
	chaos_plan(world);
	world_add_event(world, world->now + options->chaos_ns, EVENT_HEAL, 0, 0);
	for (uint32_t i = 0; i < world->member_count; i++)
		world_add_event(world, world->now + sim_below(&world->chaos, 50 * SIM_MS), EVENT_START, i,
						0);
}

void
world_run(World *world, const SimOptions *options)
{
	begin(world, options);
	while (!world->failed && world->event_count > 0)
	{
		WorldEvent event = pop_event(world);

		if (world->settled &&
			(options->disasters || options->is_liveness || event.at > LIFE_NS + SIM_SECOND))
			break;
		world->now = event.at;
		handle(world, &event);
	}
	if (options->is_liveness && world->liveness.phase == LIVENESS_WAITING)
		exempt(EXEMPT_no_core);
	network_clear(world);
	disaster_clear(world);
	for (uint32_t i = 0; i < world->member_count; i++)
		member_destroy(&world->members[i]);
	free(world->hosts);
	world->hosts = NULL;
}

World *
world_create(void)
{
	World *world = calloc(1, sizeof(*world));

	Check(world != NULL);
	return world;
}

void
world_destroy(World *world)
{
	for (uint32_t i = 0; i < SIM_MEMBERS; i++)
	{
		if (world->members[i].shm != NULL)
			shm_destroy(world->members[i].shm);
		free(world->members[i].log.records);
	}
	for (uint32_t i = 0; i < world->payloads.chunk_count; i++)
		free(world->payloads.chunks[i]);
	for (uint32_t i = 0; i < SIM_HISTORIES; i++)
		history_destroy(world->histories[i]);
	free(world->on_wire);
	free(world->payloads.chunks);
	free(world->events);
	free(world);
}
