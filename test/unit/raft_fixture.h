/*
 * raft_fixture.h
 *	  One core, and what the tests say to it.
 *
 * test/unit/raft_fixture.h
 */
#ifndef RAFT_FIXTURE_H
#define RAFT_FIXTURE_H

#include "rusd.h"

#include "raft/raft.h"

#include "cmocka_all.h"

#define ME 0x11
#define SPANS 16
#define RUNS 8
#define ELECTION 10
/* other members */
#define A 0x22
#define B 0x33

typedef struct World
{
	Raft raft;
	RaftSpan spans[SPANS];
	RaftRun runs[RUNS];
	RaftConfiguration configuration;
	uint32_t elapsed;  /* at the start */
	RaftUpdate update; /* of the last step */
} World;

#define TICK ((RaftEvent){.kind = RAFT_TICK})
#define PROPOSE ((RaftEvent){.kind = RAFT_PROPOSE})
#define APPENDED(i, p) ((RaftEvent){.kind = RAFT_APPENDED, .index = (i), .position = (p)})
#define HARD_STATE_APPENDED(i, p)                                                                  \
	((RaftEvent){.kind = RAFT_APPENDED, .index = (i), .position = (p), .hard_state = true})
#define FLUSHED(p) ((RaftEvent){.kind = RAFT_FLUSHED, .position = (p)})
#define APPLIED(i) ((RaftEvent){.kind = RAFT_APPLIED, .index = (i)})

/*
 * The log ends with this entry, at position 4096, and everything is durable.  Without a configuration
 * the member is the only voter.
 */
extern void start_with(World *world, HardState hard_state, uint64_t last_index, uint64_t last_term);
/* Three voters: this member, A and B. */
extern void start_three(World *world, HardState hard_state, uint64_t last_index,
						uint64_t last_term);
extern RaftUpdate *step(World *world, RaftEvent event);
extern RaftUpdate *receive(World *world, RaftMessage message);
/* Member `from` acknowledges all entries up to this index, in term 4. */
extern void acknowledge(World *world, uint64_t from, uint64_t index);
/* What the last step has said to that member, or NULL. */
extern const RaftMessage *said(const World *world, RaftMessageKind kind, uint64_t to);
extern void tick_until_it_asks(World *world);
/*
 * Makes the member the leader of three in term 4.  Entry 11 is the first of the term, ends at
 * position 6000 and is flushed here.
 */
extern void lead_three(World *world);

#endif /* RAFT_FIXTURE_H */
