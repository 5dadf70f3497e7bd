/*
 * bench_turn.c
 *	  Processor time of a turn of process raft, for a node that is alone: proposals come by the rings of backends and go
 *	  into the WAL buffers; flushing and applying are positions that are stored.
 *
 *		bench_turn [turns]
 *
 * test/bench/bench_turn.c
 */
#include "rusd.h"

#include <time.h>

#include "base/format/entry.h"
#include "base/ipc/control.h"
#include "base/ipc/positions.h"
#include "base/ipc/ring.h"
#include "base/ipc/root.h"
#include "base/ipc/slot.h"
#include "base/utils/log.h"
#include "replication/consensus/consensus.h"
#include "storage/wal/recovery.h"

#define ME 0x4242
#define BACKENDS 64
#define FRAMES 1024
#define PAGES_FREE (1 << 20)
#define VALUE_BYTES 256
#define TICK_NS UINT64_C(100000000)
#define ROUNDS 5

typedef struct Bench
{
	ClockOps clock;
	uint64_t now_ns;
	Shm *shm;
	Consensus *consensus;
	ProposalWriter writers[BACKENDS];
	uint8_t payload[1024];
	uint32_t length;
	uint64_t applied;
} Bench;

static uint64_t
clock_now(const ClockOps *self)
{
	return ((const Bench *) (const void *) self)->now_ns;
}

/* What walwriter and applier would have done by the next turn. */
static void
flush_and_apply(Bench *bench)
{
	Shm *shm = bench->shm;
	ShmPositions *positions = shm->positions;
	uint64_t appended = atomic_load(&positions->appended);
	uint64_t ceiling, floor;
	ControlState control;
	RootState root = {.pages_free = PAGES_FREE};

	atomic_store(&positions->written, appended);
	atomic_store(&positions->flushed, appended);
	atomic_store(&shm->segments->ready_end, appended / shm->layout.wal_segment_bytes + 3);
	Check(shm_bounds_read(shm, &ceiling, &floor));
	if (floor == 0 || Min(appended, ceiling) < floor)
		return;
	atomic_store(&positions->committed_by_flush, Min(appended, ceiling));
	atomic_store(&positions->applied_position, Min(appended, ceiling));
	shm_control_read(shm, &control);
	root.number = root.applied_index = control.last_index;
	root.applied_term = control.term;
	shm_root_write(shm, &root);
	atomic_store(&positions->applied_index, control.last_index);
}

static void
start(Bench *bench)
{
	ShmLayout layout = {.slot_count = PROC_ESSENTIAL_COUNT + BACKENDS,
						.wal_buffer_bytes = 1 << 22,
						.wal_segment_bytes = 1 << 24,
						.frame_count = FRAMES};
	uint8_t publication[sizeof(EntryHeader) + sizeof(EntryMember) + 4] = {0};
	EntryMember member = {.member_id = ME, .action = MEMBER_PUBLISH};
	ConsensusOptions options = {
		.clock = &bench->clock,
		.heartbeat_ns = TICK_NS,
		.raft = {.election_ticks = 10, .window_bytes = 1 << 20, .message_bytes = 1 << 20},
		.publication = {publication, sizeof(publication)}};
	NodeRecovered *found;
	ControlState control;
	uint32_t slot;

	memcpy(publication + sizeof(EntryHeader), &member, sizeof(member));
	bench->clock.monotonic_ns = clock_now;
	bench->now_ns = TICK_NS;
	Check(shm_create(&layout, false, &bench->shm) == RUSD_OK);
	found = bench->shm->recovered;
	found->member_id = ME;
	found->hard_state = (HardState){.term = 1};
	found->configuration.member_count = 1;
	found->configuration.members[0].id = ME;
	found->log_end = found->commit_position = found->replay_position = WAL_HEADER_BYTES;
	atomic_store(&bench->shm->positions->appended, WAL_HEADER_BYTES);
	options.request_max = consensus_request_max(&bench->shm->layout);
	options.peers = carrier_create(bench->shm, options.request_max);
	Check(consensus_create(bench->shm, &options, &bench->consensus) == RUSD_OK);
	do
	{
		uint64_t sleep_ns;

		flush_and_apply(bench);
		(void) consensus_step(bench->consensus, &sleep_ns);
		shm_control_read(bench->shm, &control);
	} while (control.ready == 0);
	for (uint32_t i = 0; i < BACKENDS; i++)
	{
		Check(slot_allocate(bench->shm, &slot));
		proposal_writer_init(&bench->writers[i], bench->shm, slot);
	}
}

static void
make_put(Bench *bench)
{
	OpHeader put = {.kind = OP_PUT};
	uint8_t value[VALUE_BYTES] = {0};
	Bytes key = {(const uint8_t *) "a key of a put", 14}, none = {NULL, 0};

	bench->length = sizeof(EntryHeader) + op_encode(bench->payload + sizeof(EntryHeader), &put, key,
													none, (Bytes){value, sizeof(value)});
}

static void
propose(Bench *bench, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++)
	{
		ProposalWriter *writer = &bench->writers[i % BACKENDS];
		ProposalPiece head = {.total_length = bench->length, .kind = ENTRY_PUT, .pages_needed = 20};
		uint32_t offset = 0;

		/* The applier answers into rings that nobody looks at. */
		writer->outstanding = 0;
		head.sequence = proposal_begin(writer);
		Check(proposal_put(writer, &head, bench->payload, &offset));
	}
}

static uint64_t
now_ns(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return (uint64_t) now.tv_sec * 1000000000 + (uint64_t) now.tv_nsec;
}

/* The quickest of some rounds: others use the machine, too. */
static void
measure(Bench *bench, uint32_t proposals, uint64_t turns)
{
	double best = 0;

	for (int round = 0; round < ROUNDS; round++)
	{
		uint64_t took = 0;

		for (uint64_t i = 0; i < turns; i++)
		{
			uint64_t sleep_ns, began;

			propose(bench, proposals);
			began = now_ns();
			(void) consensus_step(bench->consensus, &sleep_ns);
			took += now_ns() - began;
			flush_and_apply(bench);
		}
		if (round == 0 || (double) took / (double) turns < best)
			best = (double) took / (double) turns;
	}
	printf("%4u proposals: %8.0f ns a turn", proposals, best);
	if (proposals > 0)
		printf(", %5.0f ns for each", best / proposals);
	printf("\n");
}

int
main(int argc, char **argv)
{
	static const uint32_t proposals[] = {0, 1, 8, 64, 512};
	uint64_t turns = argc > 1 ? strtoull(argv[1], NULL, 10) : 20000;
	static Bench bench;

	start(&bench);
	make_put(&bench);
	for (uint32_t i = 0; i < lengthof(proposals); i++)
		measure(&bench, proposals[i], proposals[i] > 64 ? turns / 8 : turns);
	consensus_destroy(bench.consensus);
	shm_destroy(bench.shm);
	return 0;
}
