/*
 * peerframe.h
 *	  The bytes of a message between members, in the rings of links and on the wire.
 *
 * A frame consists of a PeerFrame, run_count RaftRuns and a body.  The body of an APPEND holds its
 * entries, as records like those in a batch of the log.  The body of any other kind is its payload.
 *
 * On the wire crc covers everything after it, and the fields that are used only within one member
 * are 0.  In the rings crc is 0.
 *
 * All numbers are little-endian, as in all formats of rusd.  A member refuses a link if the other
 * side speaks another PEER_PROTOCOL.  Raise that number with every change of this file, of
 * RaftMessageKind, PeerMessageKind or Status, or of the encoding of entries, unless the hello
 * negotiates it.
 *
 * src/include/replication/consensus/peerframe.h
 */
#ifndef CONSENSUS_PEERFRAME_H
#define CONSENSUS_PEERFRAME_H

#include "base/ipc/ring.h"
#include "replication/consensus/peers.h"

#define PEER_PROTOCOL 3

/*
 * More kinds of frames, in addition to PeerMessageKind.  They are never sent to another member.
 * The process of a link sends them to the process raft of its own member.
 */
typedef enum LinkReport
{
	/*
	 * There is a new connection to `from`.  The member may have been started again, and not know any more that it
	 * should fetch the state of this one.  So FRAME_REJECT is set, as if sending had failed.
	 */
	LINK_REPORT_UP = 64,
	/*
	 * A state was fetched into incoming/.  `index` and `log_term` are those of the last entry in
	 * the state.  The body of the frame is the RaftConfiguration of the state.
	 */
	LINK_REPORT_FETCHED,
	/* This member has sent its state to `from`.  If FRAME_REJECT is set, sending has failed. */
	LINK_REPORT_SENT,
	/* A RepairReport, in `number`, `status`, `index` and `log_term`. */
	LINK_REPORT_REPAIR
} LinkReport;

#define FRAME_REJECT 1
#define FRAME_TRANSFER 2
#define FRAME_ILL 4
#define FRAME_NEWS 8
/*
 * If the entries of an APPEND are too long for one frame, the link may leave out the last ones.
 * This flag is not set on the wire.
 */
#define FRAME_MAY_BE_CUT 16
#define FRAME_MAY_CREATE 32  /* RaftMessage.may_create; not set on the wire either */
#define FRAME_TO_LEARNER 128 /* RaftMessage.to_learner; only the witness link receives it */

typedef struct PeerFrame
{
	uint32_t crc; /* checksum of all that follows, runs and body included */
	uint32_t length;
	uint8_t kind; /* PeerMessageKind or LinkReport */
	uint8_t raft_kind;
	uint8_t run_count;
	uint8_t flags; /* FRAME_... */
	/* In PEER_RAFT these two are the RaftHealth. */
	uint32_t entry_kind;
	uint32_t proposal_flags;
	uint32_t status;
	uint64_t from;
	uint64_t to;
	uint64_t term;
	uint64_t index;
	uint64_t log_term;
	uint64_t commit_index;
	uint64_t commit_term;
	uint64_t last_index; /* from RaftMessage if kind is PEER_RAFT, otherwise from PeerMessage */
	uint64_t round;      /* in a PROPOSE, PeerMessage.user */
	uint64_t read_id;
	uint64_t refused_at; /* in a PROPOSE, PeerMessage.work: the same holds for it */
	uint64_t number;
	uint64_t pages_needed;
	RequestId id;
	/* The remaining fields are used only within one member.  They are 0 on the wire. */
	uint64_t depends_on;
	uint64_t log_begin;
	uint64_t log_end;
} PeerFrame;

StaticAssert(sizeof(PeerFrame) == 184, "format of the wire");

/* The largest length of a frame without its body. */
#define PEER_FRAME_HEAD_MAX (sizeof(PeerFrame) + RAFT_MESSAGE_RUNS * sizeof(RaftRun))
/* The most bytes of entries in one frame.  A frame with only one entry may have more. */
#define PEER_ENTRIES_MAX ((uint32_t) 1 << 20)

/* Writes PEER_FRAME_HEAD_MAX bytes at most, and returns how many.  The caller appends the body. */
extern uint32_t peer_frame_encode(const PeerMessage *message, uint32_t body_length, void *head);
/* `bytes` are 8-aligned.  *message points into them, and must be checked (peer_message_check()). */
extern Status peer_frame_decode(const uint8_t *bytes, size_t length, PeerMessage *message);

/* Clears the fields that are used only within this member, and sets the checksum. */
extern void peer_frame_seal(void *head, uint32_t head_length, Bytes body);
/* Checks a frame from the wire.  Returns RUSD_DAMAGED if it has changed since peer_frame_seal(). */
extern Status peer_frame_unseal(const uint8_t *bytes, size_t length);

/*
 * The compact form (doc/internals/formats/peer.md) is for frames up to this length.  The receiver copies them
 * once more, and a longer frame would shrink by less than 1%.
 */
#define PEER_COMPACT_FRAME_MAX (16 * 1024)
#define PEER_COMPACT_HEAD_MAX (PEER_FRAME_HEAD_MAX / 8 * 10) /* each word as the longest varint */

/* Writes the compact form of a sealed head, and returns its length.  The caller appends the body. */
extern size_t peer_frame_compact(Bytes head, uint8_t compact[PEER_COMPACT_HEAD_MAX]);
/*
 * If *frame is compact, rebuilds its full form in `buffer`, which is 8-aligned, and points *frame to
 * it.  Returns RUSD_DAMAGED if it has neither form.  peer_frame_unseal() must follow.
 */
extern Status peer_frame_expand(Bytes *frame, uint64_t from, uint64_t to,
								uint8_t buffer[PEER_COMPACT_FRAME_MAX]);

/* The largest frame in a cluster whose proposals have at most request_max bytes. */
static inline uint32_t
peer_frame_max(uint32_t request_max)
{
	return (uint32_t) (PEER_FRAME_HEAD_MAX + Max(PEER_ENTRIES_MAX, request_max) +
					   2 * sizeof(WalRecordHeader));
}

#endif /* CONSENSUS_PEERFRAME_H */
