/*
 * peers.h
 *	  What process raft exchanges with the other members, and the interface of the carrier that
 *	  transports it.
 *
 * Process raft touches no socket.  It hands messages to a carrier, and takes messages that have
 * arrived from the carrier.  In a node the carrier uses the rings of the peer processes, in the
 * simulator a simulated network.  There are three groups of messages.
 *
 * Messages of the core (raft/raft.h).  They may be lost, doubled, delayed or reordered.  An APPEND
 * only names its entries.  The sender's carrier reads them from the log, in the version that the
 * log has at message.log_end; raft does not keep them in memory.  The receiver finds them in the
 * field entries.
 *
 * Forwarded proposals.  A member that does not lead sends a proposal of its backend to the leader,
 * once.  It learns the outcome when the entry comes back in the log, or by one of the answers:
 *
 *	  PROPOSE	asks the leader of exactly this term to append a proposal.  number rises with each message.
 *	  REFUSED	the proposal was not appended and never will be; status tells why.
 *	  FENCE		asks for the outcome of all messages with a lower number.  It has a number too.
 *	  FENCED	no message with a lower number will be appended after last_index.
 *
 * The leader takes the numbers of one incarnation of a member in rising order only, and drops a
 * message that comes after a higher number.  So a PROPOSE may be lost, delayed or doubled too: it
 * is executed at most once, and after FENCED its sender knows whether it was lost.
 *
 * With a payload, FENCE and FENCED are a path probe and its response (blackhole.c).
 *
 * Questions about leases.  Only the leader can answer them.  One message holds many:
 *
 *	  LEASES_ASK	LeaseAsks, one after the other
 *	  LEASES_TELL	a LeaseTold for each question that could be answered, in any order
 *
 * A lost question is asked again, and a second answer does no harm.
 *
 * src/include/replication/consensus/peers.h
 */
#ifndef CONSENSUS_PEERS_H
#define CONSENSUS_PEERS_H

#include "base/format/entry.h"
#include "base/ipc/control.h"
#include "base/ipc/ring.h"
#include "replication/raft/raft.h"

typedef enum PeerMessageKind
{
	PEER_RAFT,
	PEER_PROPOSE,
	PEER_REFUSED,
	PEER_FENCE,
	PEER_FENCED,
	PEER_LEASES_ASK,
	PEER_LEASES_TELL,
	PEER_KIND_COUNT
} PeerMessageKind;

/*
 * May a message of the core stay where it is until raft wakes for another reason?  To be called when
 * raft can already find the message there (tell_settled() in tell.c).
 */
static inline bool
peer_message_can_wait(const Shm *shm, uint32_t raft_kind, uint64_t term, bool reject)
{
	bool is_answer = raft_kind == MESSAGE_APPEND_ANSWER || raft_kind == MESSAGE_HEARTBEAT_ANSWER;

	return is_answer && !reject && term != 0 &&
		   term == atomic_load_explicit(&shm->control->settled_term, memory_order_seq_cst);
}

/* `sequence`, `slot` and `generation` are those of the request's RequestId. */
typedef struct LeaseAsk
{
	int64_t lease;
	uint64_t sequence;
	uint32_t slot;
	uint32_t generation;
	uint32_t kind; /* QUESTION_KEEP_ALIVE, QUESTION_TIME_TO_LIVE */
	uint32_t reserved;
} LeaseAsk;

typedef struct LeaseTold
{
	uint64_t sequence;
	uint32_t slot;
	uint32_t generation;
	LeaseTime time;
} LeaseTold;

/* The most questions in one message.  A message of this size fits into the ring of any link. */
#define LEASES_ASKED_MAX 1024

typedef struct PeerMessage
{
	PeerMessageKind kind;
	/* Messages of other kinds than PEER_RAFT use only `from`, `to`, `term` and `depends_on`. */
	RaftMessage raft;
	/*
	 * Used in a received APPEND.  Contains its entries as records, in the format that records have
	 * in a batch of the log.  The records are 8-aligned.
	 */
	Bytes entries;
	/*
	 * In PROPOSE and REFUSED, the id of the request.  Other kinds use only member_id and
	 * incarnation.
	 */
	RequestId id;
	/*
	 * In PROPOSE and FENCE, a number that rises with each message.  In FENCED, the number of the
	 * FENCE that is answered.
	 */
	uint64_t number;
	/*
	 * Used in FENCED.  If a PROPOSE has a number below `number`, and its entry is not in the log up
	 * to `last_index`, that entry will never be in the log.
	 */
	uint64_t last_index;
	/*
	 * In PROPOSE, the payload of the entry.  In LEASES_ASK, an array of LeaseAsk.  In LEASES_TELL,
	 * an array of LeaseTold.  It is 8-aligned.
	 */
	Bytes payload;
	/* The next five fields are used in PROPOSE. */
	uint32_t entry_kind;
	uint32_t flags;        /* PROPOSAL_... of ipc/ring.h */
	uint64_t pages_needed; /* the backend's estimate */
	uint64_t work;         /* the same */
	uint64_t user;         /* ProposalPiece.user */
	Status status;         /* used in REFUSED */
} PeerMessage;

/* The outcome of a transfer that began while ShmRequests.repair_attempt was set. */
typedef struct RepairReport
{
	uint64_t attempt;
	Status status;  /* RUSD_OK: a verified snapshot is in incoming/ */
	uint64_t index; /* of its last entry */
	uint64_t term;
} RepairReport;

typedef struct PeerOps PeerOps;

/* Only process raft calls these functions.  None of them blocks. */
struct PeerOps
{
	/*
	 * Gets the next message.  What *message points to stays valid until the next call.  `appends`
	 * is false while the log accepts no entries.  During that time PROPOSE, FENCE and each APPEND
	 * with entries wait, and keep their order.
	 */
	bool (*receive)(PeerOps *self, bool appends, PeerMessage *message);
	/*
	 * Puts the message back that receive() has returned.  receive() will return it again, before it
	 * returns later messages of the same link.  Messages of other links may come first.
	 */
	void (*put_back)(PeerOps *self);
	/*
	 * Sends a copy of the message.  The copy may get lost.  It must not leave this member before
	 * the log is flushed up to message->raft.depends_on.
	 *
	 * If the message is an APPEND, the carrier adds the entries from `index` + 1 to `last_index`.
	 * It sends the entries that were valid when the log ended at `log_end`, even if raft has
	 * replaced them since then.  If they are too long for one message and `may_be_cut` is set, the
	 * carrier leaves out the last entries, and changes `last_index` and `runs`.
	 */
	void (*send)(PeerOps *self, const PeerMessage *message);
	/*
	 * Is there room for a PROPOSE of this length?  If not, the carrier sets raft's latch as soon as
	 * there may be room.
	 */
	bool (*has_room)(PeerOps *self, uint64_t to, uint32_t length);
	/* The longest payload that fits into the log of the member `to`.  UINT32_MAX: not known. */
	uint32_t (*request_max)(PeerOps *self, uint64_t to);
	/* The highest level that the program of `to` knows (RUSD_LEVEL).  0: there is no link. */
	uint32_t (*level)(PeerOps *self, uint64_t to);
	/* Is there a connection that the member `from` has made to this one? */
	bool (*is_connected)(PeerOps *self, uint64_t from);
	/* When did a part of a long message or snapshot from that member last arrive?  0: never. */
	uint64_t (*receiving_ns)(PeerOps *self, uint64_t from);
	/*
	 * Asks the member `from` for its state, which must include the entry `index`.  Replaces the
	 * previous request.
	 */
	void (*snapshot_wanted)(PeerOps *self, uint64_t from, uint64_t index);
	/*
	 * Returns true once for each state that was fetched.  The state stays in incoming/ until the
	 * next call of snapshot_wanted().
	 */
	bool (*snapshot_fetched)(PeerOps *self, uint64_t *index, uint64_t *term,
							 RaftConfiguration *configuration);
	/* Takes the place of snapshot_fetched() for a repair, and also reports a failure. */
	bool (*repair_fetched)(PeerOps *self, RepairReport *report);
	/*
	 * Returns true once for each state that this member has sent to another, or has failed to send.
	 */
	bool (*snapshot_sent)(PeerOps *self, uint64_t *member, bool *failed);
};

/*
 * The PeerOps of a node connect process raft with the rings of the link processes (carrier.c).
 * `request_max` is the most bytes of a proposal's payload.  The carrier needs memory for one
 * proposal, for four messages of the largest size, and up to 64 KiB for each link that sends to
 * this member.
 */
extern PeerOps *carrier_create(Shm *shm, uint32_t request_max);
extern void carrier_destroy(PeerOps *carrier);

/*
 * A received message may contain anything until this function has checked it.  If it returns
 * RUSD_INVALID, the caller must drop the message.
 */
extern Status peer_message_check(const PeerMessage *message, uint64_t own_id);

#endif /* CONSENSUS_PEERS_H */
