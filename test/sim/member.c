/*
 * member.c
 *	  The life of a member: its parts are made as their processes make them, stepped as their loops
 *	  step them, and end as processes end.
 *
 * A step of an actor is done at one moment of virtual time.  What takes time in it, its disk, comes
 * before that moment: what a step does is seen at its end.
 *
 * test/sim/member.c
 */
#include "rusd.h"

#include "base/ipc/area.h"
#include "base/ipc/control.h"
#include "base/ipc/latch.h"
#include "base/ipc/leases.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "base/ipc/slot.h"
#include "base/utils/config.h"
#include "bootstrap/datadir/datadir.h"
#include "bootstrap/startup/startup.h"
#include "bootstrap/startup/walrepair.h"
#include "sim.h"
#include "storage/btree/btree.h"
#include "storage/store/store.h"

#define FRAMES 512
#define ENTRY_FRAMES 32
#define QUOTA_PAGES 6
#define LOG_BUFFER_BYTES (64 * 1024)
#define HEARTBEAT_NS (100 * SIM_MS)
#define ELECTION_TICKS 10
#define WINDOW_BYTES (24 * 1024)
#define CHECKPOINT_NS (4 * SIM_SECOND)
#define CHECKPOINT_LOG_BYTES (256 * 1024)
#define SCRUB_NS (3 * SIM_SECOND)
#define RESERVE_PAGES 16
/* A member that has exited so often with a fatal error is not restarted. */
#define EXITS_MAX 2
/* Longest sleeps, as in the loops of the processes. */
#define APPLIER_TICK_NS (100 * SIM_MS)
#define CHECKPOINTER_TICK_NS (200 * SIM_MS)
#define PAGER_TICK_NS SIM_SECOND

/* ---- the clock ---- */

uint64_t
member_clock(const Member *member)
{
	return member->clock_base +
		   (member->world->now - member->clock_since) * member->clock_rate / 1000;
}

int64_t
member_seconds(const Member *member)
{
	return (int64_t) (member_clock(member) / SIM_SECOND);
}

static uint64_t
clock_now(const ClockOps *self)
{
	return member_clock((const Member *) (const void *) self);
}

void
member_set_clock_rate(Member *member, uint64_t rate)
{
	member->clock_base = member_clock(member);
	member->clock_since = member->world->now;
	member->clock_rate = rate;
}

/* Virtual time after so much time of the member's clock. */
static uint64_t
after(const Member *member, uint64_t local_ns)
{
	return member->world->now + Max(local_ns * 1000 / member->clock_rate, SIM_US);
}

/* Runs with disasters are short, so checkpoints and restarts come faster. */
static uint64_t
pace_of(const World *world)
{
	return world->options.disasters ? 4 : 1;
}

const char *
member_role(const Member *member)
{
	static const char *const names[] = {"follower", "precand", "candidate", "leader"};

	if (member->state != MEMBER_UP)
		return "down";
	return member->control.role < lengthof(names) ? names[member->control.role] : "?";
}

/* ---- birth ---- */

void
member_init(World *world, uint32_t number)
{
	Member *member = &world->members[number];
	MemberLog log = member->log;
	Shm *shm = member->shm;

	/* Unused bytes of pages reach the disk, where they decide whether zeroing a block corrupts it. */
	if (shm != NULL)
		Check(shm_frames_empty(shm, 0, (uint64_t) FRAMES * PAGE_BYTES));
	*member = (Member){.clock = {.monotonic_ns = clock_now, .wall_ns = clock_now},
					   .world = world,
					   .number = number,
					   .id = 0x1000 + number,
					   .state = MEMBER_DOWN,
					   .clock_rate = 1000,
					   .clock_since = world->now,
					   .clock_base = SIM_SECOND + sim_below(&world->chaos, 100 * SIM_SECOND),
					   .sync_ns = 100 * SIM_US + sim_below(&world->chaos, 2 * SIM_MS),
					   .shm = shm,
					   .history = world->history,
					   .log = log};
	member->disk = sim_disk_create(sim_random(&world->chaos));
	world_forget_actors(member);
	for (uint32_t i = 0; i < SIM_CLIENTS; i++)
		member->clients[i].number = world->next_client++;
}

void
member_join(History *history, uint32_t number)
{
	World *world = history->world;

	if (world->members[number].state != MEMBER_ABSENT)
		return;
	member_init(world, number);
	world->members[number].history = history;
	world->member_count = Max(world->member_count, number + 1);
	world_add_event(world, world->now + sim_below(&world->schedule, SIM_SECOND), EVENT_START,
					number, 0);
}

static void
drop_parts(Member *member)
{
	if (member->consensus != NULL)
		consensus_destroy(member->consensus);
	if (member->walwriter != NULL)
		wal_writer_destroy(member->walwriter);
	applier_destroy(member->applier);
	pager_destroy(member->pager);
	/* A killed process saves no progress. */
	free(member->scrubber);
	member->scrubber = NULL;
	if (member->checkpointer != NULL)
		checkpointer_destroy(member->checkpointer);
	member->consensus = NULL;
	member->walwriter = NULL;
	member->applier = NULL;
	member->checkpointer = NULL;
	member->pager = NULL;
}

void
member_destroy(Member *member)
{
	if (member->state == MEMBER_ABSENT)
		return;
	transfer_drop(member);
	drop_parts(member);
	network_disconnect(member);
	if (member->shm != NULL)
		page_drop_file(member->shm);
	sim_disk_destroy(member->disk);
	member->disk = NULL;
}

/*
 * Shared memory as after shm_create, without making it anew.  Frames and the bytes of the proposal
 * rings stay: nobody may look at them before they are written.
 */
static void
fresh_memory(Member *member)
{
	ShmLayout layout = {.slot_count = SIM_ACTORS,
						.wal_buffer_bytes = LOG_BUFFER_BYTES,
						.wal_segment_bytes = SIM_SEGMENT_BYTES,
						.frame_count = FRAMES,
						.cached_count = 20};
	/* Some members have memory for few frames, others for all. */
	static const uint64_t buffers[] = {0, 32, 64, 200};
	SimRandom random = {member->world->salt_state};
	Shm *shm = member->shm;

	if (shm == NULL)
	{
		Check(shm_create(&layout, false, &member->shm) == RUSD_OK);
		shm = member->shm;
	}
	else
	{
		uint8_t *begin = shm->base;

		memset(shm->wal_buffers, 0, LOG_BUFFER_BYTES);
		/* The table of leases is large, and hardly used. */
		memset(begin, 0, (size_t) ((uint8_t *) shm->leases - begin));
		leases_clear(shm);
		begin = (uint8_t *) shm->requests;
		memset(begin, 0, (size_t) ((uint8_t *) shm->ended_traffic - begin));
		/* The statistics are large too, and no simulated process writes them. */
		begin = (uint8_t *) shm->latches;
		memset(begin, 0, (size_t) (shm->area_bytes - begin));
		for (uint32_t slot = 0; slot < SIM_ACTORS; slot++)
			memset(shm->areas[slot], 0, offsetof(BackendArea, first_ranges));
	}
	shm->layout.buffer_count = buffers[sim_random(&random) % lengthof(buffers)];
	if (shm->layout.buffer_count == 0)
		shm->layout.buffer_count = FRAMES;
	shm->layout.entry_count = Min(shm->layout.buffer_count / 2, ENTRY_FRAMES);
	page_drop_file(shm);
	shm->fs = &member->disk->ops;
	shm->free_from = 0;
	shm->incarnation = sim_random(&random) | 1;
	member->world->salt_state = random.state;
}

/* As the main loops of the processes decide it. */
static bool
restarts_for_repair(Member *member, uint32_t actor, Status status)
{
	ApplierFailure action;

	if (actor == PROC_WALWRITER && wal_writer_over_limit(member->walwriter) != NULL)
		return false;
	if (actor != PROC_APPLIER)
		return status == RUSD_DAMAGED && (actor == PROC_PAGER || actor == PROC_WALWRITER);
	action = applier_failure_action(member->shm, member->applier, status);
	member->drops_store = action == APPLIER_RESTART_WITHOUT_STORE;
	/* The applier waits for the pager to record the page. */
	while (action != APPLIER_STOP && pager_step(member->pager) == RUSD_OK)
		continue;
	return action != APPLIER_STOP;
}

/* Only corruption or a forked history may stop a member. */
static void
process_fails(Member *member, uint32_t actor, Status status)
{
	World *world = member->world;

	/* The first failure ends the node. */
	if (member->restarts)
		return;
	member->restarts = member->volume.is_corrupt && restarts_for_repair(member, actor, status);
	if (member->restarts)
		sim_tell(world, member, SIM_RESTARTS, actor, 0);
	else if (actor == PROC_RAFT && status == RUSD_DAMAGED &&
			 (world->history_count > 1 || !history_is_intact(world)))
		sim_tell(world, member, SIM_EXITED_DIVERGED, 0, 0);
	else if (member->volume.is_corrupt)
		sim_tell(world, member, SIM_EXITED_CORRUPT, actor, 0);
	else
		sim_violation(world, member, "no part fails", "process %u: %s", actor, status_text(status));
	member->must_exit = true;
}

/* In the simulator nobody sleeps: the page is read now. */
static Status
wait_for_page(PageAccess *access)
{
	Member *member = access->arg;

	if (pager_step(member->pager) == RUSD_DAMAGED && !member->disk->is_cut)
		process_fails(member, PROC_PAGER, RUSD_DAMAGED);
	return member->disk->is_cut || (member->must_exit && member->volume.is_corrupt) ? RUSD_IO
																					: RUSD_OK;
}

PageAccess
member_access(Member *member, uint32_t slot)
{
	return (PageAccess){.shm = member->shm,
						.area = member->shm->areas[slot],
						.slot = slot,
						.wait = wait_for_page,
						.arg = member};
}

static uint8_t *
put_string(uint8_t *at, const char *text)
{
	uint32_t length = (uint32_t) strlen(text);

	memcpy(at, &length, sizeof(length));
	memcpy(at + sizeof(length), text, length);
	return at + sizeof(length) + length;
}

uint32_t
member_encode(MemberAction action, uint32_t number, uint32_t is_learner, uint64_t judged_at,
			  uint8_t *buffer, size_t size)
{
	bool is_publication = action == MEMBER_PUBLISH;
	char name[16] = "";
	char url[32];
	EntryMember entry = {.member_id = SIM_FIRST_ID + number,
						 .action = action,
						 .is_learner = is_learner,
						 .max_learners = 2,
						 .judged_at = judged_at,
						 .peer_url_count = action == MEMBER_ADD,
						 .client_url_count = is_publication};
	uint8_t *at = buffer + sizeof(EntryHeader);

	Check(size >= SIM_MEMBER_ENTRY_BYTES);
	if (is_publication)
		snprintf(name, sizeof(name), "m%u", number + 1);
	snprintf(url, sizeof(url), "http://m%u:%u", number + 1, is_publication ? 2379 : 2380);
	entry.name_length = (uint32_t) strlen(name);
	memset(buffer, 0, sizeof(EntryHeader));
	memcpy(at, &entry, sizeof(entry));
	at = put_string(at + sizeof(entry), name);
	if (entry.peer_url_count + entry.client_url_count > 0)
		at = put_string(at, url);
	return (uint32_t) (at - buffer);
}

NodeBootstrap
member_founding(const Member *member, Founding *founding)
{
	World *world = member->world;
	uint32_t count = member->number < world->first_members ? world->first_entries : 0;

	if (world->options.is_auto)
		count = auto_founding(member, founding);
	for (uint32_t i = 0; i < count && !world->options.is_auto; i++)
	{
		/* A witness is added as a learner, and then gets its vote. */
		bool is_witness = i >= world->first_members;
		uint32_t length = member_encode(i <= world->first_members ? MEMBER_ADD : MEMBER_PROMOTE,
										is_witness ? SIM_WITNESS : i,
										is_witness ? MEMBER_WITNESS | MEMBER_LEARNER : 0, i,
										founding->payloads[i], sizeof(founding->payloads[i]));

		founding->entries[i] =
			(InitialEntry){.kind = ENTRY_MEMBER, .payload = {founding->payloads[i], length}};
	}
	return (NodeBootstrap){.cluster_id = world->cluster_id,
						   .member_id = member->id,
						   .entries = founding->entries,
						   .entry_count = count};
}

static Status
start_node(Member *member, char *message, size_t message_size)
{
	World *world = member->world;
	FileOps *fs = &member->disk->ops;
	Founding founding;
	NodeBootstrap bootstrap = member_founding(member, &founding);
	bool is_new = !member->volume.has_begun;
	uint32_t removed;
	RepairPolicy policy = {.now = member_seconds(member),
						   .is_forced = member->wants_force,
						   .without_store = member->drops_store};
	Status status;

	member->drops_store = false;
	if (!is_new)
		(void) version_file_repair(fs);
	status = is_new ? node_start(member->shm, fs, &bootstrap, message, message_size)
					: node_recover(member->shm, fs, &policy, message, message_size);
	if (status != RUSD_OK)
		return status;
	if (is_new)
	{
		sim_tell(world, member, SIM_MEMBER_NEW, 0, 0);
		member->volume.has_begun = true;
		logcheck_begin(world, member, bootstrap.entries, bootstrap.entry_count);
	}
	logcheck_started(world, member);
	if (!member->wants_force || world->failed)
		return RUSD_OK;
	member->volume.forced_from = member->shm->recovered->log_end;
	status = node_force_single(member->shm, fs, &member->clock, FORCE_BY_FLAG, &removed, message,
							   message_size);
	if (status == RUSD_OK)
	{
		member->wants_force = false;
		logcheck_started(world, member);
	}
	return status;
}

/* In every second run members have quotas of their own, so small that they are full again and again. */
static uint64_t
quota_of(const Member *member)
{
	return member->world->options.seed % 2 == 0 || member->world->options.disasters ||
				   member->world->options.is_liveness
			   ? 0
			   : (QUOTA_PAGES + 2 * member->number) * PAGE_BYTES;
}

static Status
make_parts(Member *member)
{
	Shm *shm = member->shm;
	FileOps *fs = &member->disk->ops;
	uint8_t publication[SIM_MEMBER_ENTRY_BYTES];
	ConsensusOptions options = {
		.clock = &member->clock,
		.heartbeat_ns = HEARTBEAT_NS,
		.peers = &member->peers,
		.raft = {.election_ticks = ELECTION_TICKS,
				 .ill_ticks = (member->world->options.is_liveness ? 2 : 3) * ELECTION_TICKS,
				 .window_bytes = WINDOW_BYTES,
				 .message_bytes = SIM_MESSAGE_BYTES},
		.quota = quota_of(member),
		.history_ns = SIM_SECOND,
		.repairs_data = true,
		.uses_peer_key = !chaos_is_left_out(member->world, CHAOS_PEER_KEY),
		.request_max = consensus_request_max(&shm->layout),
		.publication = {publication, member_encode(MEMBER_PUBLISH, member->number, 0, 0,
												   publication, sizeof(publication))}};
	Status status;

	for (uint32_t slot = 0; slot < PROC_ESSENTIAL_COUNT; slot++)
		slot_occupy(shm, slot);
	network_connect(member);
	status = consensus_create(shm, &options, &member->consensus);
	if (status == RUSD_OK)
		status = wal_writer_create(shm, fs, &member->clock,
								   chaos_is_left_out(member->world, CHAOS_LOG_REMOVAL), 0,
								   &member->walwriter);
	if (status == RUSD_OK)
		wal_writer_limit_repairs(member->walwriter, 0);
	if (status == RUSD_OK)
		status = pager_create(shm, fs, tree_page_is_sane, &member->pager);
	if (status == RUSD_OK)
	{
		status = applier_create(shm, fs, &member->clock, member_access(member, PROC_APPLIER), -1,
								&member->applier);
		if (status != RUSD_OK && member->volume.is_corrupt && !member->disk->is_cut)
			process_fails(member, PROC_APPLIER, status);
	}
	if (status == RUSD_OK)
		status =
			checkpointer_create(shm, fs, &member->clock, CHECKPOINT_NS / pace_of(member->world),
								CHECKPOINT_LOG_BYTES, &member->checkpointer);
	if (status == RUSD_OK)
		checkpointer_reserve(member->checkpointer, RESERVE_PAGES);
	if (status == RUSD_OK && member->world->options.disasters)
		member->scrubber = scrubber_create(shm, fs, &member->clock, member->checkpointer,
										   member->world->options.seed % 3 == 0 ? SCRUB_NS : 0);
	return status;
}

/* The postmaster restarts the node for a repair.  Otherwise a service manager tries it a few times. */
static void
member_exit(Member *member)
{
	bool restarts = member->restarts, drops_store = member->drops_store;

	if (restarts)
		member->down_ns = 10 * SIM_MS;
	member_end(member, END_KILLED);
	member->drops_store = drops_store;
	if (restarts || ++member->volume.exits < EXITS_MAX)
		return;
	repair_check_giving_up(member);
	member->state = MEMBER_GONE;
}

/* --force-new-cluster is refused if the member does not find itself in its Raft log. */
static void
refuse_start(Member *member, Status status, const char *message)
{
	if (!member->volume.is_corrupt && !(member->wants_force && status == RUSD_INVALID))
		sim_violation(member->world, member, "a member starts", "%s: %s", status_text(status),
					  message);
	sim_tell(member->world, member, SIM_START_REFUSED, 0, 0);
	sim_note(member->world, member, message);
	member_exit(member);
}

void
member_start(Member *member)
{
	World *world = member->world;
	char message[768] = "";
	Status status;

	if (member->corruption_at_start != NULL)
		corrupt_member(member, member->corruption_at_start);
	member->corruption_at_start = NULL;
	member->must_exit = member->restarts = false;
	member->vote_floor = (VoteFloor){0};
	fresh_memory(member);
	status = start_node(member, message, sizeof(message));
	if (status == RUSD_OK)
		status = make_parts(member);
	if (status == RUSD_NO_ROOM && member->disk->room != UINT64_MAX && !member->disk->is_cut)
	{
		/* The spare segment has served a start before, and there was no room for another one. */
		sim_tell(world, member, SIM_NO_ROOM_TO_START, 0, 0);
		member_end(member, END_KILLED);
		return;
	}
	if (status != RUSD_OK && !member->disk->is_cut && member->restarts)
	{
		member_exit(member);
		return;
	}
	if (status != RUSD_OK && !member->disk->is_cut)
	{
		refuse_start(member, status, message);
		return;
	}
	if (status != RUSD_OK)
	{
		sim_tell(world, member, SIM_START_DISTURBED, 0, 0);
		(void) member_end_if_cut(member);
		return;
	}
	member->state = MEMBER_UP;
	member->stopping = 0;
	member->io_end = member->audit_at = 0;
	member->control = (ControlState){.term = member->shm->recovered->hard_state.term};
	member->control_before = member->control;
	member->seen_applied = atomic_load(&member->shm->positions->applied_index);
	member->seen_generation = atomic_load(&member->shm->root->data_generation);
	member->seen_durable = atomic_load(&member->shm->positions->durable_root);
	member->seen_segments = atomic_load(&member->shm->segments->count);
	member->seen_ready_end = atomic_load(&member->shm->segments->ready_end);
	sim_tell(world, member, SIM_MEMBER_STARTED, member->log.last_index,
			 member->log.committed_index);
	for (uint32_t actor = 0; actor < PROC_ESSENTIAL_COUNT; actor++)
		world_wake(member, actor, world->now + sim_below(&world->schedule, 2 * SIM_MS));
	/* They act as the reconciler too, which runs before the member is ready. */
	if (world->options.is_auto)
		clients_connect(member);
}

void
member_end(Member *member, MemberEnd how)
{
	World *world = member->world;
	uint64_t wait = 5 * SIM_MS + sim_below(&world->schedule, 3 * SIM_SECOND / pace_of(world));
	bool is_gone = !world->options.disasters && world->healed &&
				   member->history->model.members[member->number] == MODEL_REMOVED;

	if (member->down_ns != 0)
		wait = member->down_ns;
	member->down_ns = 0;
	member->drops_store = false;
	clients_drop(member);
	transfer_drop(member);
	drop_parts(member);
	network_disconnect(member);
	if (how == END_POWER_CUT)
		sim_disk_power_cut(member->disk);
	else
		sim_disk_kill(member->disk);
	if (!world->healed && sim_percent(&world->schedule, 15))
	{
		member->disk->power_left = sim_below(&world->schedule, 40);
		member->disk->cut_is_kill = sim_percent(&world->schedule, 40);
	}
	member->state = is_gone ? MEMBER_GONE : MEMBER_DOWN;
	world_forget_actors(member);
	world_add_event(world, world->now + wait, EVENT_START, member->number, 0);
}

bool
member_end_if_cut(Member *member)
{
	bool is_kill = member->disk->cut_is_kill;

	if (!member->disk->is_cut)
		return false;
	sim_tell(member->world, member, is_kill ? SIM_KILLED_IN_A_CALL : SIM_CUT_IN_A_CALL, 0, 0);
	member_end(member, is_kill ? END_KILLED : END_POWER_CUT);
	return true;
}

void
member_replace_volume(Member *member, SimDisk *disk, History *history)
{
	member_end(member, END_KILLED);
	if (member->shm != NULL)
		page_drop_file(member->shm);
	sim_disk_destroy(member->disk);
	member->disk = disk;
	member->volume_number++;
	member->history = history;
	member->volume = (SimVolume){.has_begun = false};
	member->log = (MemberLog){.records = member->log.records, .capacity = member->log.capacity};
	member->control = member->control_before = (ControlState){0};
	member->corruption_at_start = NULL;
	member->wants_force = false;
}

void
member_takes_part(Member *member)
{
	World *world = member->world;

	if (!member->volume.is_behind)
		return;
	member->volume.is_behind = false;
	member->volume.has_forgotten = true;
	world->safe_index = Min(world->safe_index, member->volume.kept_index);
	sim_tell(world, member, SIM_FORGETS, member->volume.kept_index, 0);
	exempt(EXEMPT_forgotten_promise);
}

void
member_read_failed(Member *member, const char *what, Status status)
{
	if (member->volume.is_corrupt)
		sim_tell(member->world, member, SIM_READ_FAILED, 0, 0);
	else if (!member->disk->is_cut)
		sim_violation(member->world, member, "no part fails", "%s: %s", what, status_text(status));
}

void
member_stop(Member *member, uint32_t step)
{
	if (member->state != MEMBER_UP)
		return;
	if (step == 1)
		sim_tell(member->world, member, SIM_STOPPING, 0, 0);
	member->stopping = step;
	atomic_store(&member->shm->requests->stop_wanted, step);
	latch_set(&member->shm->latches[PROC_RAFT]);
	world_look_at_latches(member);
}

/* ---- steps ---- */

static Status
run_raft(Member *member)
{
	uint64_t sleep_ns;
	Status status = consensus_step(member->consensus, &sleep_ns);

	consensus_release_memory(member->consensus);
	world_wake(member, PROC_RAFT, after(member, Min(sleep_ns, SIM_SECOND)));
	return status;
}

/* From half to three halves of what a sync takes. */
static uint64_t
sync_time(const Member *member)
{
	return member->sync_ns / 2 + sim_below(&member->world->schedule, member->sync_ns);
}

/* While faults last, every sync of the walwriter takes its time, and no wakeup shortens it. */
static void
wait_for_syncs(Member *member, uint64_t count)
{
	uint64_t *until = &member->actors[PROC_WALWRITER].not_before;

	for (uint64_t i = 0; i < count && liveness_is_frozen(member->world); i++)
		*until = Max(*until, member->world->now) + sync_time(member);
}

/*
 * A write and its sync take time: they begin with what is appended at one moment, and are seen to be done at a
 * later one, when more may have been appended.  That is put out of its sight for the step.
 */
static Status
run_walwriter(Member *member)
{
	ShmPositions *positions = member->shm->positions;
	uint64_t appended = atomic_load(&positions->appended);
	uint64_t syncs = member->disk->syncs + (member->io_end != 0 ? member->io_syncs : 0);
	Status status;
	int sleep_ms;

	if (member->io_end == 0 && appended > atomic_load(&positions->flushed))
	{
		member->io_end = appended;
		/* A vote also waits for both copies of wal/state. */
		member->io_syncs =
			atomic_load(&positions->vote_end) > atomic_load(&positions->flushed) ? 3 : 1;
		wait_for_syncs(member, member->io_syncs);
		world_wake(member, PROC_WALWRITER, member->world->now + sync_time(member));
		return RUSD_OK;
	}
	if (member->world->options.disasters)
		wal_writer_check_files(member->walwriter);
	if (member->io_end != 0)
		atomic_store(&positions->appended, member->io_end);
	status = wal_writer_step(member->walwriter);
	sleep_ms = wal_writer_sleep_ms(member->walwriter);
	atomic_store(&positions->appended, appended);
	member->io_end = 0;
	wait_for_syncs(member, member->disk->syncs - Min(syncs, member->disk->syncs));
	if (status == RUSD_AGAIN && !member->disk->is_cut)
		corrupt_note_flush(member);
	if (status == RUSD_AGAIN && !member->disk->is_cut && member->disk->room == UINT64_MAX &&
		(member->volume.stored_history != member->history ||
		 member->volume.stored_index < member->seen_applied))
	{
		member->volume.stored_history = member->history;
		member->volume.stored_index = member->seen_applied;
	}
	if (status == RUSD_OK || appended > atomic_load(&positions->flushed))
		world_wake(member, PROC_WALWRITER,
				   member->world->now + 10 * SIM_US + sync_time(member) / 8);
	else if (status == RUSD_AGAIN && sleep_ms >= 0)
		world_wake(member, PROC_WALWRITER, after(member, (uint64_t) sleep_ms * SIM_MS));
	return status;
}

static Status
run_applier(Member *member)
{
	Status status;

	/* Members may store values and the deletion of a range in different ways. */
	config.value_compression = member->number % 3 != 0;
	config.quota_mode = "serve";
	clear_keys_min = member->number % 2 == 0 ? 2 : UINT64_MAX;
	status = applier_step(member->applier);
	world_wake(member, PROC_APPLIER,
			   after(member, status == RUSD_OK ? 20 * SIM_US : APPLIER_TICK_NS));
	return status;
}

static Status
run_checkpointer(Member *member)
{
	Status status;

	checkpointer_check_file(member->checkpointer);
	status = member->scrubber == NULL ? RUSD_OK : scrubber_step(member->scrubber);
	if (status == RUSD_OK)
		status = checkpointer_step(member->checkpointer);
	world_wake(member, PROC_CHECKPOINTER,
			   after(member, status == RUSD_OK ? 200 * SIM_US : CHECKPOINTER_TICK_NS));
	return status == RUSD_NO_ROOM ? RUSD_AGAIN : status;
}

static Status
run_pager(Member *member)
{
	Status status = pager_step(member->pager);

	world_wake(member, PROC_PAGER, after(member, status == RUSD_OK ? 20 * SIM_US : PAGER_TICK_NS));
	return status;
}

static void
run_client(Member *member, uint32_t actor)
{
	for (uint32_t i = 0; i < SIM_CLIENTS; i++)
	{
		if (member->clients[i].slot == actor)
			world_wake(member, actor, client_step(&member->clients[i], member));
	}
}

static Status
step(Member *member, uint32_t actor)
{
	switch (actor)
	{
		case PROC_RAFT:
			return run_raft(member);
		case PROC_WALWRITER:
			return run_walwriter(member);
		case PROC_APPLIER:
			return run_applier(member);
		case PROC_PAGER:
			return run_pager(member);
		case PROC_CHECKPOINTER:
			return run_checkpointer(member);
		default:
			run_client(member, actor);
			return RUSD_OK;
	}
}

static void
finish_stop(Member *member)
{
	Status status = wal_writer_finish(member->walwriter);

	if (member_end_if_cut(member))
		return;
	if (status == RUSD_OK)
		member->log.unambiguous = member->log.flushed;
	else
		process_fails(member, PROC_WALWRITER, status);
	sim_tell(member->world, member, SIM_STOPPED, 0, 0);
	member_end(member, END_KILLED);
}

/* slot_free_dead() scans the marks of all possible slots, which is too slow for every step. */
static bool
has_dead_slot(const Member *member)
{
	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < SIM_ACTORS; slot++)
	{
		if (atomic_load(&member->shm->heads[slot].state) == SLOT_DEAD)
			return true;
	}
	return false;
}

void
member_run(Member *member, uint32_t actor)
{
	World *world = member->world;
	Status status;

	if (member->must_exit)
	{
		if (world->in_turn != member)
			member_exit(member);
		return;
	}
	latch_reset(&member->shm->latches[actor]);
	status = step(member, actor);
	/* Whoever's turn it is in the middle of ends it. */
	if (world->in_turn == member && member->disk->is_cut)
		return;
	if (member_end_if_cut(member))
		return;
	if (status != RUSD_OK && status != RUSD_AGAIN)
		process_fails(member, actor, status);
	observe(member, actor);
	if (actor == PROC_RAFT || actor == PROC_WALWRITER)
		network_release(member);
	if (has_dead_slot(member) && slot_free_dead(member->shm) > 0)
		clients_connect(member);
	world_look_at_latches(member);
	if (member->stopping >= 2 && world->in_turn != member &&
		consensus_is_finished(member->consensus))
		finish_stop(member);
}
