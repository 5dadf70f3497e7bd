/*
 * members_fixture.h
 *	  Several members' turns of process raft against each other, over real rings and real logs in memory.
 *	  Walwriter, applier, clock and the carrier between the members are the test's.
 *
 * test/unit/members_fixture.h
 */
#ifndef MEMBERS_FIXTURE_H
#define MEMBERS_FIXTURE_H

#include "consensus/consensus.h"
#include "format/entry.h"
#include "ipc/control.h"
#include "ipc/question.h"
#include "ipc/ring.h"
#include "wal/wal.h"

#define MS UINT64_C(1000000)
#define MEMBERS 3
#define ELECTION 10

typedef struct Seen
{
	WalRecordHeader header;
	EntryHeader entry;
	uint64_t hash; /* of the whole payload */
} Seen;

typedef struct Parcel
{
	PeerMessage message;
	uint8_t *bytes; /* of entries or payload */
} Parcel;

struct Net;

typedef struct Node
{
	PeerOps ops;
	struct Net *net;
	uint64_t id;
	Shm *shm;
	Consensus *consensus;
	WalReader *reader;
	bool disk_stands; /* the disk does not work: nothing is flushed */
	/* Flushes all the same, right before raft hears that another member asks for a read index. */
	bool flushes_at_read;
	bool applier_stands;
	uint64_t alarms; /* of the root that the applier publishes */
	bool paused;
	uint32_t deaths_seen;
	Seen *seen;
	uint32_t seen_count;
	Parcel *inbox; /* what is under way to it, oldest first */
	uint32_t inbox_count;
	Parcel last; /* what receive gave last */
	bool has_last;
	/*
	 * The state of another member: what raft wants, what was fetched, and what raft has told the
	 * applier to install.
	 */
	uint64_t wanted_from;
	uint64_t wanted_index;
	const struct Node *fetched; /* the member whose state was fetched, until raft is told */
	bool sent_failed;
	uint64_t sent_to; /* the member that has got a state from here; raft was told */
	bool installs;    /* the applier installs what raft tells it to */
	uint64_t installed;
} Node;

typedef struct Net
{
	ClockOps clock;
	uint64_t now_ns;
	/* How long raft stands still in each turn after it has read the clock for the first time. */
	uint64_t standstill_ns;
	uint32_t clock_reads; /* in this turn */
	Node nodes[MEMBERS];
	bool cut[MEMBERS][MEMBERS];    /* from, to */
	bool deserted[MEMBERS];        /* finds that no other member is connected */
	uint32_t level[MEMBERS];       /* that its program knows; 0: it is not connected */
	uint32_t request_max[MEMBERS]; /* the longest request for which its log has room; 0: any */
	bool lose_proposals;
	bool lose_entries;
	bool double_proposals;
	uint32_t sent[PEER_KIND_COUNT];
	uint32_t put_back;
	bool is_corrupt; /* appliers refuse compactions */
	uint64_t compaction_period_ns;
	uint64_t compaction_revisions;
} Net;

/*
 * put_parcel() sends a copy of the message on its way to a member.  lose_all() loses all messages
 * on their way there.
 */
extern void put_parcel(Node *to, const PeerMessage *message);
extern void lose_all(Node *node);

/* What a member's raft has published. */
extern ControlState control(const Node *node);
/*
 * settle() lets all members take turns until nobody has anything to do.  ticks() does that after
 * each of `count` ticks.
 */
extern void settle(Net *net);
extern void ticks(Net *net, int count);
extern Node *leader(Net *net);
extern Node *follower(Net *net);
extern void isolate(Net *net, const Node *node, bool cut);

/* Returns a cluster that has a leader, and in which all members have connected to each other. */
extern Net *begin_ready(void);
/* The same for a test that writes more than FIXTURE_LOG_BYTES. */
extern Net *begin_with_log(uint32_t bytes);
/* The same with automatic compaction; for the arguments see ConsensusOptions. */
extern Net *begin_compacting(uint64_t period_ns, uint64_t revisions);
/* Checks that all appliers got the same entries. */
extern void check_same(const Net *net);
extern void end_net(Net *net);

/* ---- backends ---- */

typedef struct Backend
{
	Node *node;
	ProposalWriter writer;
	uint64_t deadline_ns; /* of its proposals; 0: none */
	uint64_t user;        /* for whom it proposes */
	uint64_t frames;      /* how many pages it expects each of its proposals to take */
} Backend;

extern Backend begin_backend(Node *node);
/* These return the sequence number of the request. */
extern uint64_t put_into_ring(Backend *backend, uint32_t kind, uint8_t *payload, uint32_t length);
extern uint64_t propose(Backend *backend, uint32_t value_length);
extern uint64_t propose_change(Backend *backend, uint64_t member, MemberAction action,
							   uint32_t is_learner, uint64_t judged_at);
/* Takes an answer from raft.  RUSD_AGAIN with sequence 0: there is none. */
extern Reply answer(Backend *backend);
/* How often has that member's applier been handed this request? */
extern uint32_t times_applied(const Node *node, const Backend *backend, uint64_t sequence);

#endif /* MEMBERS_FIXTURE_H */
