/*
 * consensus_fixture.c
 *	  See consensus_fixture.h.
 *
 * test/unit/consensus_fixture.c
 */
#include "rusd.h"

#include "ipc/area.h"
#include "ipc/slot.h"
#include "wal/recovery.h"

#include "cmocka_all.h"
#include "consensus_fixture.h"
#include "ipc_fixture.h"

#define SEEN_MAX 65536

/* ---- the other processes ---- */

static uint64_t
clock_now(const ClockOps *self)
{
	return ((const World *) (const void *) self)->now_ns;
}

/* ---- another member ------------------------------------------------------------------------- */

World *
world_of(PeerOps *peers)
{
	return (World *) (void *) ((uint8_t *) peers - offsetof(World, peers));
}

static bool
peers_receive(PeerOps *self, bool appends, PeerMessage *message)
{
	World *world = world_of(self);
	ControlState control;
	uint32_t length;

	if (!world->is_flooded || !appends)
		return false;
	free(world->payload);
	world->payload = make_payload(ENTRY_PUT, 15000, &length);
	shm_control_read(world->shm, &control);
	world->forwarded++;
	*message = (PeerMessage){.kind = PEER_PROPOSE,
							 .raft = {.from = OTHER, .to = ME, .term = control.term},
							 .id = {.member_id = OTHER, .sequence = world->forwarded},
							 .number = world->forwarded,
							 .payload = {world->payload, length},
							 .entry_kind = ENTRY_PUT};
	return true;
}

static void
peers_put_back(PeerOps *self)
{
	world_of(self)->forwarded--;
}

static void
peers_send(PeerOps *self, const PeerMessage *message)
{
	(void) self;
	(void) message;
}

static uint32_t
peers_request_max(PeerOps *self, uint64_t to)
{
	(void) self;
	(void) to;
	return UINT32_MAX;
}

static bool
peers_snapshot_sent(PeerOps *self, uint64_t *member, bool *failed)
{
	(void) self;
	(void) member;
	(void) failed;
	return false;
}

static bool
peers_snapshot_fetched(PeerOps *self, uint64_t *index, uint64_t *term,
					   RaftConfiguration *configuration)
{
	(void) self;
	(void) index;
	(void) term;
	(void) configuration;
	return false;
}

/* ---- the applier ---------------------------------------------------------------------------- */

void
publish_root(World *world, uint64_t applied)
{
	RootState root = world->root;

	root.number = root.applied_index = applied;
	root.pages_free = world->pages_free;
	atomic_store(&world->shm->root->level, world->level);
	shm_root_write(world->shm, &root);
}

/* What the store does with an ENTRY_FULL. */
static void
become_full(World *world, const uint8_t *payload)
{
	EntryFull full;

	memcpy(&full, payload + sizeof(EntryHeader), sizeof(full));
	if (full.member_id == AWAY)
	{
		assert_int_equal(full.state, FULL_NOT);
		atomic_store(&world->shm->root->full_other, 0);
		return;
	}
	assert_int_equal(full.member_id, ME);
	atomic_store(&world->shm->root->full, full.state);
	world->root.alarms = full.state == FULL_NOT ? 0 : ROOT_ALARM_NOSPACE | ROOT_FULL;
	if (full.state == FULL_SERVES)
		world->root.alarms |= ROOT_FULL_SERVES;
}

void
apply_all(World *world)
{
	uint64_t applied = atomic_load(&world->shm->positions->applied_index);
	WalRecord record;
	Status status;

	while ((status = wal_reader_next(world->reader, positions_committed(world->shm->positions),
									 &record)) == RUSD_OK)
	{
		Seen *seen = &world->seen[world->seen_count++];

		assert_true(world->seen_count < SEEN_MAX);
		assert_int_equal(entry_check(record.header.kind, record.payload, record.header.length),
						 RUSD_OK);
		if (record.header.index != 0)
		{
			assert_int_equal(record.header.index, applied + 1);
			applied++;
			atomic_fetch_add(&world->shm->positions->pages_taken, 1);
		}
		if (record.header.kind == ENTRY_FULL)
			become_full(world, record.payload);
		if (record.header.kind == ENTRY_LEVEL)
			memcpy(&world->level, record.payload + sizeof(EntryHeader), sizeof(world->level));
		seen->header = record.header;
		seen->end = record.end;
		memcpy(&seen->entry, record.payload, sizeof(seen->entry));
		seen->hash = fixture_hash(record.payload + sizeof(EntryHeader),
								  record.header.length - sizeof(EntryHeader));
	}
	assert_int_equal(status, RUSD_END);
	slot_acknowledge_dead(world->shm, world->shm->applier_acks, &world->deaths_seen, NULL, NULL);
	publish_root(world, applied);
	atomic_store(&world->shm->positions->applied_index, applied);
	atomic_store(&world->shm->positions->applied_position, wal_reader_position(world->reader));
}

Status
turn(World *world)
{
	Status status = consensus_step(world->consensus, &world->sleep_ns);

	assert_true(status == RUSD_OK || status == RUSD_AGAIN);
	return status;
}

void
settle(World *world)
{
	do
	{
		(void) fixture_flush(world->shm, true);
		apply_all(world);
	} while (turn(world) == RUSD_OK || world->sleep_ns == 0 ||
			 atomic_load(&world->shm->positions->flushed) !=
				 atomic_load(&world->shm->positions->appended));
}

void
tick(World *world)
{
	world->now_ns += 100 * MS;
}

ControlState
control(World *world)
{
	ControlState state;

	shm_control_read(world->shm, &state);
	return state;
}

World *
begin_world_with(uint64_t quota, uint32_t level, uint32_t version, uint64_t level_delay_ns)
{
	World *world = calloc(1, sizeof(*world));
	NodeRecovered *found;
	struct
	{
		EntryHeader header;
		EntryMember member;
		uint32_t name_length;
		char name[4];
	} publication = {.member = {.member_id = ME, .action = MEMBER_PUBLISH, .name_length = 4},
					 .name_length = 4,
					 .name = "node"};
	ConsensusOptions options = {
		.heartbeat_ns = 100 * MS,
		.quota = quota,
		.history_ns = 60000 * MS,
		.level_delay_ns = level_delay_ns,
		.raft = {.election_ticks = 10, .window_bytes = 1 << 20, .message_bytes = 1 << 16}};
	uint64_t log_end = WAL_HEADER_BYTES;

	assert_non_null(world);
	world->seen = calloc(SEEN_MAX, sizeof(*world->seen));
	world->clock.monotonic_ns = clock_now;
	world->clock.wall_ns = clock_now;
	world->now_ns = 1000 * MS;
	world->pages_free = FRAMES;
	world->level = level;
	world->shm = fixture_shm(BACKENDS, false);
	found = world->shm->recovered;
	found->cluster_id = 0x777;
	found->member_id = ME;
	found->directory_version = version;
	found->hard_state = (HardState){.term = 1};
	found->configuration.member_count = 1;
	found->configuration.members[0].id = ME;
	found->log_end = found->commit_position = found->replay_position = log_end;
	atomic_store(&world->shm->positions->appended, log_end);
	atomic_store(&world->shm->positions->committed_by_flush, log_end);
	atomic_store(&world->shm->positions->applied_position, log_end);
	(void) fixture_flush(world->shm, true);
	publish_root(world, 0);
	assert_int_equal(wal_reader_create(world->shm, NULL, log_end, &world->reader), RUSD_OK);

	options.clock = &world->clock;
	world->peers = (PeerOps){.receive = peers_receive,
							 .put_back = peers_put_back,
							 .send = peers_send,
							 .request_max = peers_request_max,
							 .snapshot_fetched = peers_snapshot_fetched,
							 .snapshot_sent = peers_snapshot_sent};
	options.peers = &world->peers;
	options.request_max = consensus_request_max(&world->shm->layout);
	options.publication =
		(Bytes){(const uint8_t *) &publication, offsetof(__typeof__(publication), name) + 4};
	assert_int_equal(consensus_create(world->shm, &options, &world->consensus), RUSD_OK);
	return world;
}

World *
begin_world(void)
{
	return begin_world_with(0, RUSD_LEVEL, RUSD_LEVEL, 0);
}

World *
begin_world_at(uint32_t level, uint32_t version, uint64_t level_delay_ns)
{
	return begin_world_with(0, level, version, level_delay_ns);
}

World *
begin_ready_of(uint64_t quota)
{
	World *world = begin_world_with(quota, RUSD_LEVEL, RUSD_LEVEL, 0);

	settle(world);
	assert_int_equal(control(world).ready, 1);
	world->seen_count = 0;
	return world;
}

World *
begin_ready(void)
{
	return begin_ready_of(0);
}

void
end_world(World *world)
{
	consensus_destroy(world->consensus);
	wal_reader_destroy(world->reader);
	shm_destroy(world->shm);
	free(world->seen);
	free(world->payload);
	free(world);
}

/* ---- backends ---- */

void
begin_backend(World *world, Backend *backend)
{
	memset(backend, 0, sizeof(*backend));
	assert_true(slot_allocate(world->shm, &backend->slot));
	proposal_writer_init(&backend->writer, world->shm, backend->slot);
}

uint8_t *
make_payload(uint32_t kind, uint32_t value_length, uint32_t *length)
{
	OpHeader template = {.kind = kind == ENTRY_PUT ? OP_PUT : OP_DELETE};
	EntryHeader header = {
		.id = {.member_id = 1, .incarnation = 2, .sequence = 3, .slot = 4, .generation = 5},
		.flags = ENTRY_WANTS_PIN};
	Bytes key = {(const uint8_t *) "key", 3}, none = {NULL, 0}, value;
	uint8_t *bytes = calloc(1, value_length + 1), *payload;

	assert_non_null(bytes);
	for (uint32_t i = 0; i < value_length; i++)
		bytes[i] = (uint8_t) (i * 11 + value_length);
	value = kind == ENTRY_PUT ? (Bytes){bytes, value_length} : none;
	*length = sizeof(header) + op_encode(NULL, &template, key, none, value);
	payload = calloc(1, *length);
	assert_non_null(payload);
	memcpy(payload, &header, sizeof(header));
	op_encode(payload + sizeof(header), &template, key, none, value);
	free(bytes);
	return payload;
}

bool
put_pieces(Backend *backend)
{
	bool whole = proposal_put(&backend->writer, &backend->head, backend->payload, &backend->offset);

	if (whole)
	{
		free(backend->payload);
		backend->payload = NULL;
	}
	return whole;
}

static void
begin_proposal(Backend *backend, uint32_t kind, uint32_t value_length, uint64_t frames,
			   uint16_t flags)
{
	memset(&backend->head, 0, sizeof(backend->head));
	backend->payload = make_payload(kind, value_length, &backend->head.total_length);
	backend->head.sequence = proposal_begin(&backend->writer);
	backend->head.kind = (uint16_t) kind;
	backend->head.flags = flags;
	backend->head.pages_needed = frames;
	backend->head.user = backend->user;
	backend->offset = 0;
}

bool
propose(Backend *backend, uint32_t kind, uint32_t value_length, uint64_t frames, uint16_t flags)
{
	begin_proposal(backend, kind, value_length, frames, flags);
	return put_pieces(backend);
}

/* The fixture's largest request fits into the ring.  So the other pieces have to be taken back. */
void
propose_first_piece(Backend *backend, uint32_t value_length, uint64_t frames)
{
	_Atomic uint64_t *head = &backend->writer.shm->areas[backend->slot]->proposal_head;
	uint64_t before = atomic_load(head);

	begin_proposal(backend, ENTRY_PUT, value_length, frames, 0);
	(void) proposal_put(&backend->writer, &backend->head, backend->payload, &backend->offset);
	assert_true(backend->offset > PROPOSAL_PIECE_MAX);
	backend->offset = PROPOSAL_PIECE_MAX;
	atomic_store(head, before + sizeof(ProposalPiece) + PROPOSAL_PIECE_MAX);
}

uint64_t
hash_of_put(uint32_t value_length)
{
	uint32_t length;
	uint8_t *payload = make_payload(ENTRY_PUT, value_length, &length);
	uint64_t hash = fixture_hash(payload + sizeof(EntryHeader), length - sizeof(EntryHeader));

	free(payload);
	return hash;
}

Status
answer(Backend *backend)
{
	Reply reply;

	return reply_take(&backend->writer, &reply) ? (Status) reply.status : RUSD_AGAIN;
}
