/*
 * consensus_fixture.h
 *	  The turn of process raft over real rings and the real log in memory.  Walwriter, applier, clock and other
 *	  members are the test's.
 *
 * test/unit/consensus_fixture.h
 */
#ifndef CONSENSUS_FIXTURE_H
#define CONSENSUS_FIXTURE_H

#include "consensus/consensus.h"
#include "consensus/peers.h"
#include "format/entry.h"
#include "ipc/control.h"
#include "ipc/ring.h"
#include "ipc/root.h"
#include "wal/wal.h"

#define ME 0x4242
#define OTHER 0x4343
#define MS UINT64_C(1000000)
#define BACKENDS 70 /* more than one word of marks */
#define FRAMES 1024 /* of the fixture; 32 are kept back */
#define AWAY 7      /* another member, which is full when it is lost */

typedef struct Seen
{
	WalRecordHeader header;
	EntryHeader entry;
	uint64_t end;
	uint64_t hash; /* of what is behind the EntryHeader */
} Seen;

typedef struct World
{
	ClockOps clock;
	PeerOps peers;
	uint32_t peer_level; /* of every other member */
	bool is_flooded;     /* another member forwards proposals without an end */
	uint64_t forwarded;  /* the number of the last one */
	uint8_t *payload;    /* of that one */
	uint64_t now_ns;
	Shm *shm;
	Consensus *consensus;
	WalReader *reader;
	uint64_t sleep_ns;
	uint64_t pages_free;
	uint32_t level; /* of the cluster */
	uint32_t deaths_seen;
	RootState
		root; /* what the applier tells of the store, besides the fields that publish_root() sets */
	Seen *seen; /* what the applier was handed, in order */
	uint32_t seen_count;
} World;

typedef struct Backend
{
	ProposalWriter writer;
	uint32_t slot;
	uint64_t user;
	ProposalPiece head;
	uint8_t *payload;
	uint32_t offset;
} Backend;

/* Applies everything that is committed.  Each entry takes a frame. */
extern void apply_all(World *world);
extern Status turn(World *world);
/* Everybody takes turns until nobody has anything to do. */
extern void settle(World *world);
extern void tick(World *world);
extern ControlState control(World *world);
/* `version` is that of the directory.  The quota is that of ConsensusOptions. */
extern World *begin_world_with(uint64_t quota, uint32_t level, uint32_t version,
							   uint64_t level_delay_ns);
extern World *begin_world_at(uint32_t level, uint32_t version, uint64_t level_delay_ns);
extern World *begin_world(void);
extern World *begin_ready_of(uint64_t quota);
extern World *begin_ready(void);
extern void end_world(World *world);
extern void begin_backend(World *world, Backend *backend);
/* Makes a proposal whose EntryHeader has the request id of somebody else. */
extern uint8_t *make_payload(uint32_t kind, uint32_t value_length, uint32_t *length);
/* Puts as much of the proposal into the ring as fits.  Returns true if all of it is in. */
extern bool put_pieces(Backend *backend);
extern bool propose(Backend *backend, uint32_t kind, uint32_t value_length, uint64_t frames,
					uint16_t flags);
/* Begins a put, as if the ring had room for one piece only.  put_pieces() goes on with it. */
extern void propose_first_piece(Backend *backend, uint32_t value_length, uint64_t frames);
extern uint64_t hash_of_put(uint32_t value_length);
extern Status answer(Backend *backend);
extern World *world_of(PeerOps *peers);
extern void publish_root(World *world, uint64_t applied);

#endif /* CONSENSUS_FIXTURE_H */
