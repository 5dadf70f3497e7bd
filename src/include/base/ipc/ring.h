/*
 * ring.h
 *	  Rings for proposals, from a backend to raft, and for replies, from raft and applier to a
 *	  backend.
 *
 * The proposal ring lies in the backend's own area and holds bytes.  A record is a ProposalPiece
 * and its bytes, padded to 8.  A proposal longer than PROPOSAL_PIECE_MAX crosses in several pieces,
 * in order, without pieces of another proposal between them.  raft copies a piece, checks the copy,
 * and collects all pieces before any byte goes into the WAL buffers.  If the state of a ring is
 * impossible, its backend is hostile or broken.  raft then drops everything in the ring, and the
 * backend gets no answer.
 *
 * A backend has two reply rings, and replies that do not fit wait with their sender (replyqueue.h).
 * A request is open until the backend has taken its reply, even if the client was answered before.
 *
 * src/include/base/ipc/ring.h
 */
#ifndef IPC_RING_H
#define IPC_RING_H

#include "base/ipc/clientid.h"
#include "base/ipc/shmem.h"

#define REPLY_PLACES 256 /* in each of a backend's two reply rings; a power of two */
/*
 * Request memory limits a connection's writes in flight, at over 2 kB each.  This only bounds what
 * raft and the applier hold for one slot.
 */
#define OPEN_REQUESTS_MAX 16384

/* raft's answer to a question about a lease. */
typedef struct LeaseTime
{
	int64_t granted; /* in seconds; 0: there is no such lease */
	/* Seconds, rounded toward 0.  Below 0 while the lease is being revoked. */
	int64_t remaining;
	/* The entry that a member must apply before it lists the keys of the lease.  0: not known. */
	uint64_t index;
} LeaseTime;

typedef struct Reply
{
	uint64_t sequence;   /* RequestId.sequence (format/entry.h) */
	uint32_t generation; /* RequestId.generation */
	uint32_t status;     /* Status */
	union
	{
		struct
		{
			/* The store's revision after the request, for header.revision. */
			int64_t revision;
			uint64_t root; /* number of the first root that has the effects of the request */
		};
		LeaseTime lease;
	};
	/*
	 * After a delete: how many keys were deleted.  After a change of members, or for a new token:
	 * the index of the entry.  After a transaction: its choices (TXN_CHOICES).
	 */
	uint64_t value;
	uint32_t flags; /* REPLY_... */
	/*
	 * The low 32 bits of the position where the entry's batch ends, for log_time_find().  Not set
	 * in raft's replies.
	 */
	uint32_t position;
	/* What the entry has cost the applier, for the client's statistics.  Both saturate. */
	uint32_t apply_ns;
	uint32_t examined_bytes;
} Reply;

StaticAssert(sizeof(Reply) == 64, "a reply fills one cache line");

#define REPLY_CHANGED 4 /* the request has raised the store's revision */
/*
 * The request was applied, but the store is above its quota (QUOTA-6).  The backend must raise the
 * alarm NOSPACE and answer RUSD_NOSPACE.
 */
#define REPLY_OVER_QUOTA 2
/* With RUSD_AGAIN: the proposal was deferred, and is now due.  Send it with PROPOSAL_ADMITTED. */
#define REPLY_ADMITTED 8
/* Internal to ring.c: further replies may be queued, so taking this one wakes the sender. */
#define REPLY_FILLS_RING 16

/* How far raft has read the rings of a backend. */
typedef struct RingTails
{
	cache_aligned _Atomic uint64_t proposals; /* how many bytes of proposals raft has read */
	_Atomic uint64_t questions; /* how many questions raft has read (ipc/question.h) */
	/* Since when the backend has had deferred proposals (consensus/fairqueue.c); 0: it has none. */
	_Atomic uint64_t held_since_ns;
	_Atomic uint32_t held_by_budget; /* the latest one waits for its user's write budget */
	_Atomic uint64_t held_ns;        /* the sum of earlier such periods */
} RingTails;

/* SlotAck.replies is its head. */
typedef struct ReplyRing
{
	cache_aligned Reply places[REPLY_PLACES];
} ReplyRing;

#define PROPOSAL_PIECE_MAX (16 * 1024)

typedef struct ProposalPiece
{
	uint64_t sequence;
	uint32_t total_length;
	uint32_t offset;
	uint32_t length; /* from 1 to PROPOSAL_PIECE_MAX */
	uint16_t kind;   /* EntryKind */
	uint16_t flags;  /* PROPOSAL_... */
	/* What the applier needs for this proposal; see EntryNeeds. */
	uint64_t pages_needed;
	uint64_t work;
	/*
	 * When the backend gives the request up, by the monotonic clock; 0: never.  After that raft
	 * refuses the proposal, because the client may already have written something else.
	 */
	uint64_t deadline_ns;
	/* For fair scheduling and budgets.  If a backend lies here, its client gains only time. */
	ClientId user;
} ProposalPiece;

StaticAssert(sizeof(ProposalPiece) == 56, "pieces are padded to 8");

/*
 * This proposal may take pages that others must leave free.  It is a delete, a
 * compaction or an alarm.
 */
#define PROPOSAL_FREES_SPACE 1
/*
 * Members are full, and the backend has found that the puts of this proposal only let go on what exists
 * (store_judge_full).  So it is accepted even if the disk is nearly full.
 */
#define PROPOSAL_GOES_ON 2
/* The opposite.  A proposal with neither of the two comes from a backend that has not seen a full member. */
#define PROPOSAL_GROWS 4
/* Beside PROPOSAL_GOES_ON: the proposal creates small keys.  The end of the reserve is not for that. */
#define PROPOSAL_CREATES 8
/* The proposal was charged when raft replied with REPLY_ADMITTED.  Not sent to other members. */
#define PROPOSAL_ADMITTED 16

/* ---- backend ---- */
typedef struct ProposalWriter
{
	Shm *shm;
	uint32_t slot;
	uint32_t outstanding; /* requests whose reply was not taken yet */
	bool wake_due;        /* raft must still be woken for something in the ring */
	uint64_t next_sequence;
} ProposalWriter;

extern void proposal_writer_init(ProposalWriter *writer, Shm *shm, uint32_t slot);
/* True if fewer than OPEN_REQUESTS_MAX requests are open. */
extern bool proposal_may_begin(const ProposalWriter *writer);
/* Returns the sequence number.  The request is outstanding until reply_take() has its reply. */
extern uint64_t proposal_begin(ProposalWriter *writer);
/*
 * Puts the payload into the ring, as much as fits.  Begins with the byte at *offset, and raises
 * *offset by the number of bytes that it has put.  Also sets head->offset and head->length.
 *
 * Returns true if the whole payload is in the ring.  Otherwise raft sets the caller's latch when
 * the ring is half empty, and the caller must then call this again.
 *
 * The caller must call proposal_wake() before it sleeps.  A wake after each put would be slow.
 */
extern bool proposal_put(ProposalWriter *writer, ProposalPiece *head, const uint8_t *payload,
						 uint32_t *offset);
extern void proposal_wake(ProposalWriter *writer);
/*
 * Has raft read everything that is in the ring?  What it has not read is lost when this process
 * ends.
 */
extern bool proposal_is_taken(const ProposalWriter *writer);
/* Takes the next reply from either ring.  Skips replies for an earlier process in the slot. */
extern bool reply_take(ProposalWriter *writer, Reply *reply);

/* ---- raft ---- */
/*
 * proposal_peek() copies only the next piece's header, so that the caller can make room for the bytes.
 * If the ring is in a wrong state, it empties it and returns RUSD_INVALID.  It checks only the lengths.
 * proposal_accept() copies the bytes, or drops them if `buffer` is NULL.  It uses the caller's copy of
 * the header, because the backend may have changed the header in the ring.
 */
extern Status proposal_peek(Shm *shm, uint32_t slot, ProposalPiece *piece);
extern void proposal_accept(Shm *shm, uint32_t slot, const ProposalPiece *piece, uint8_t *buffer);
/* Empties a ring whose contents are invalid. */
extern void proposal_drop_all(Shm *shm, uint32_t slot);

/* ---- raft, applier ---- */
/*
 * Puts a reply into the ring of a backend, or drops it if that backend has ended.  Returns false if
 * the ring is full.  Call reply_wake() once after all replies, not after each.
 */
extern bool reply_put(Shm *shm, ReplyRing *rings, uint32_t slot, const Reply *reply);
extern void reply_wake(Shm *shm, uint32_t slot);

#endif /* IPC_RING_H */
