/*
 * sim.h
 *	  A cluster in one thread: the node's real parts on simulated disks, clocks and network.
 *
 * doc/internals/simulator.md tells the whole.  Everything that happens follows from the seed: there is one
 * queue of events in virtual time, and every choice is drawn from one of the world's generators.
 * No wall clock, no address and no iteration over anything unordered decides.
 *
 *	  world.c		events, time, which actor runs when
 *	  member.c		the life of a member: start, death, its actors' steps
 *	  observe.c		what a member shows after a step
 *	  network.c		messages between members
 *	  transfer.c	state snapshots between them
 *	  chaos.c		faults: which, when, to whom
 *	  liveness.c	faults that last, and the progress despite them; stream.c their connections
 *	  client.c		backends with their rings; workload.c what they want
 *	  model.c		what the database must hold; checks of answers
 *	  logcheck.c	the logs, watched from outside; checks of consensus
 *	  history.c		committed entries, and the forks that disasters cause
 *	  disaster.c	faults beyond Raft, with corrupt.c, backup.c, hello.c, share.c and operator.c
 *	  repair.c		checks of vote floors and of repaired files
 *	  keycheck.c	the peer key between members; stranger.c a node without it
 *	  auto.c		hosts under automatic membership; scale.c what happens to them
 *	  trace.c		telling, counting, hashing
 *	  simulator.c	seeds, processes, cutting down
 *
 * test/sim/sim.h
 */
#ifndef SIM_H
#define SIM_H

#include "base/format/entry.h"
#include "base/ipc/control.h"
#include "base/ipc/question.h"
#include "base/ipc/ring.h"
#include "base/ipc/slot.h"
#include "bootstrap/startup/startup.h"
#include "exemption.h"
#include "network/peerkey/peerkey.h"
#include "replication/consensus/consensus.h"
#include "replication/consensus/peers.h"
#include "replication/history/identity.h"
#include "replication/witness/check.h"
#include "replication/witness/vote.h"
#include "simdisk.h"
#include "simterm.h"
#include "storage/applier/applier.h"
#include "storage/checkpointer/scrubber.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/store/snapshot.h"
#include "storage/wal/recovery.h"
#include "storage/wal/wal.h"

#define SIM_MEMBERS 30 /* under automatic membership, each candidate id takes one */
#define SIM_ADDABLE 9  /* otherwise: seven to begin with, and some that are added */
#define SIM_FIRST_ID 0x1000
/* The witness has the id and the number behind those of all members. */
#define SIM_WITNESS SIM_MEMBERS
#define SIM_INVENTED (SIM_WITNESS + 1) /* the number of an id that no member ever has */
#define SIM_CLIENTS 3                  /* of each member */
/* Entries in one message, a single one excepted. */
#define SIM_MESSAGE_BYTES (8 * 1024)
#define SIM_OPS 4 /* that one client has under way */
#define SIM_KEYS 12
#define SIM_LEASES 256  /* that are ever granted in a life; their ids begin at 1 */
#define SIM_TRANSFERS 2 /* snapshots that it sends at a time */
/* One a slot. */
#define SIM_ACTORS (PROC_ESSENTIAL_COUNT + SIM_CLIENTS + SIM_TRANSFERS)
#define SIM_FAULTS 24
#define SIM_SEGMENT_BYTES (64 * 1024)
#define SIM_HISTORIES 32

#define SIM_US UINT64_C(1000)
#define SIM_MS UINT64_C(1000000)
#define SIM_SECOND UINT64_C(1000000000)

typedef struct World World;
typedef struct Member Member;
typedef struct History History;
typedef struct PlannedFault PlannedFault;
typedef struct SimHosts SimHosts;
typedef struct SimOptions SimOptions;

/* ---- trace.c ------------------------------------------------------------------------------ */
typedef enum SimEventKind
{
#define SIM_EVENT(symbol, wanted, text) SIM_##symbol,
#include "simeventlist.h"
#undef SIM_EVENT
	SIM_EVENT_COUNT
} SimEventKind;

typedef struct SimTrace
{
	bool narrate;
	uint64_t hash; /* over all events of the run */
	uint64_t counts[SIM_EVENT_COUNT];
} SimTrace;

/* Tells that something happened; member may be NULL. */
extern void sim_tell(World *world, const Member *member, SimEventKind kind, uint64_t a, uint64_t b);
/* Adds a line to the trace, which is neither counted nor hashed. */
extern void sim_note(const World *world, const Member *member, const char *text);
/* A checker has found something: the first one counts, and ends the run. */
extern void sim_violation(World *world, const Member *member, const char *checker,
						  const char *format, ...) printf_like(4, 5);
/* Adds up counts of a run; prints which kinds did not happen, and how many those are. */
extern void trace_add_counts(uint64_t sums[SIM_EVENT_COUNT], const SimTrace *trace);
extern uint32_t trace_missing(const uint64_t sums[SIM_EVENT_COUNT], SimMode mode);
extern void trace_print_repairs(const uint64_t sums[SIM_EVENT_COUNT]);
extern void trace_print_counts(const uint64_t sums[SIM_EVENT_COUNT],
							   const uint64_t seeds[SIM_EVENT_COUNT]);

/* ---- the logs, watched: logcheck.c ---------------------------------------------------------- */
/* A replicated record as a member appended it. */
typedef struct LogRecord
{
	uint64_t position; /* of its batch */
	uint64_t position_end;
	uint64_t index;
	uint64_t term;
	uint64_t hash;
	RequestId id;
	uint32_t kind;
	uint32_t length;
	bool is_void;           /* a later one of what is committed takes its place */
	const uint8_t *payload; /* in the world's store of payloads */
} LogRecord;

/* A Raft log as it was before a snapshot replaced it. */
typedef struct ReplacedLog
{
	const LogRecord *records; /* in the world's store of payloads */
	uint32_t count;
	LogBegin begin;
	History *history; /* NULL if there is no such log */
} ReplacedLog;

/* All that one member ever appended and still may have, in the order of its log. */
typedef struct MemberLog
{
	LogRecord *records;
	uint32_t count;
	uint32_t capacity;
	uint32_t committed_count; /* records looked at for commitment */
	uint64_t end;             /* looked at up to here */
	uint64_t committed;       /* the member's commit position as last seen */
	uint64_t committed_index; /* what follows from it */
	uint64_t flushed;         /* as last seen */
	uint64_t last_index;
	uint64_t term_first_end;     /* end of the first entry of the last term in it */
	uint64_t committed_by_flush; /* as last seen */
	LogBegin begin;              /* of an installed snapshot or a new WAL */
	uint64_t changes[4]; /* indexes of changes of the configuration that are not committed */
	uint32_t change_count;
	ReplacedLog replaced;
	/* Recovery must notice any loss before `unambiguous`.  `aging` is its next value. */
	uint64_t unambiguous;
	uint64_t aging;
	uint64_t aging_since;
	HardState hard_state;   /* the newest term and vote in the WAL */
	uint64_t vote_end;      /* of the batch that has changed them */
	uint64_t first_segment; /* of the present WAL */
	VoteFloor promised;     /* the last entry of a replaced WAL, until the new one reaches it */
	/* what the member has told others, in all its lives */
	uint64_t said_term;
	uint64_t said_vote_term;
	uint64_t said_vote;
} MemberLog;

/* An entry that some member has committed. */
typedef struct Committed
{
	uint64_t term;
	uint64_t seen_term; /* in which it was seen to be committed first */
	uint64_t hash;
	RequestId id;
	uint32_t kind;
	uint32_t length;
	const uint8_t *payload;
	uint64_t chain;         /* hash of this entry and all earlier ones */
	uint64_t identified_at; /* index of the last history entry, restore or forced cluster */
	/* what applying it must have given: model.c */
	Status status;
	int64_t revision;
	int64_t compacted;
	uint64_t value;
	uint64_t configuration; /* index of the one in use behind it */
	bool changed;
} Committed;

typedef struct LogCheck
{
	Committed *entries; /* [index - 1] */
	uint64_t count;
	uint64_t capacity;
	uint64_t led; /* the highest commit index that a leader found, its last entry of its own term */
	uint32_t *requests; /* hash table of indexes of entries with a request */
	uint32_t request_mask;
	RequestId *refused;       /* hash table: requests that were answered and are not committed */
	uint64_t leader_of[4096]; /* member id, by the counter of the term */
} LogCheck;

/* The payloads of all entries that were appended in a run. */
typedef struct Payloads
{
	uint8_t **chunks;
	uint32_t chunk_count;
	uint32_t chunk_used;
	size_t chunk_offset;
} Payloads;

extern void logcheck_reset(World *world);
/* After each step of an actor of that member: takes in what was appended, flushed, committed. */
extern void logcheck_look(World *world, Member *member);
/* After a step of raft: what it has found to be committed, if it leads. */
extern void logcheck_leader(Member *member);
/* It begins with these entries, committed. */
extern void logcheck_begin(World *world, Member *member, const InitialEntry *entries,
						   uint32_t count);
/* After a start: what recovery found, against what the member had. */
extern void logcheck_started(World *world, Member *member);
/* The member uses the configuration of that commit index: does its log allow it? */
extern void logcheck_configuration(World *world, Member *member);
extern void logcheck_changes(World *world, Member *member, uint64_t commit_index);
/* A snapshot was installed: the log begins behind it. */
extern void logcheck_installed(World *world, Member *member, const LogBegin *begin,
							   uint64_t applied);
/* A checkpoint with that applied index counts: its log must be flushed. */
extern void logcheck_checkpoint(World *world, Member *member, uint64_t index);
/* Another member leads, or a role changed. */
extern void logcheck_role(World *world, Member *member, const ControlState *control);
/* A message leaves the member. */
extern void logcheck_said(World *world, Member *member, const PeerMessage *message);
/* Where the batch begins that holds the entry as of that end of the log; 0: there is none. */
extern uint64_t logcheck_position(const Member *member, uint64_t index, uint64_t log_end);

/* ---- what the database must hold: model.c ---------------------------------------------------- */
typedef struct ModelVersion
{
	int64_t main;
	uint64_t number; /* of the value; 0: deleted */
	uint64_t length; /* of the value */
} ModelVersion;

typedef struct ModelLease
{
	uint64_t granted_at; /* 0: it was not */
	uint64_t granted_ns;
	int64_t ttl;
	uint64_t lives_until; /* no time of its own ends it before: virtual time */
	uint64_t ended_at;    /* 0: it is there */
	bool is_restored;     /* a restore has given it another granted_at */
	bool ran_out;         /* nobody wanted its end */
} ModelLease;

/* The peer key.  The numbers are indexes of entries, and 0 if there is none. */
typedef struct ModelKey
{
	bool is_allowed; /* by the feature level */
	uint64_t index;
	uint8_t secret[PEER_KEY_BYTES];
	uint64_t added_at[SIM_MEMBERS + 1];
	uint64_t exempt_until[SIM_MEMBERS + 1]; /* UINT64_MAX: the member is still exempt */
	bool has_recorded[SIM_MEMBERS + 1];
} ModelKey;

typedef struct Model
{
	struct
	{
		ModelVersion *versions;
		uint32_t count;
		uint32_t capacity;
	} keys[SIM_KEYS];
	int64_t revision;
	int64_t compacted;
	int64_t acknowledged; /* the highest revision that any answer has told */
	int64_t skip_above;   /* the revision of a restore that has yet to skip, or 0 */
	uint64_t configuration_index;
	uint32_t first_size;              /* the declared size of a new cluster, until it is reached */
	uint32_t declared_size;           /* of the list in force */
	uint8_t members[SIM_MEMBERS + 1]; /* ModelMember; the last one is the witness */
	ModelLease leases[SIM_LEASES];
	EntryFull full[SIM_MEMBERS + 1]; /* what each member has said last */
	ModelKey key;
} Model;

typedef enum ModelMember
{
	MODEL_NO_MEMBER,
	MODEL_VOTER,
	MODEL_LEARNER,
	MODEL_REMOVED
} ModelMember;

/* Is it a voter or a learner? */
extern bool model_has_member(const History *history, uint32_t number);
extern uint32_t model_count_members(const History *history, ModelMember what);

extern void model_reset(Model *model, uint32_t voters);
/* Keeps what a backup holds, for a new cluster of so many voters. */
extern void model_restore(Model *model, uint32_t voters, bool skips);
/* Applies a committed entry and fills what it must have given. */
extern void model_apply(History *history, Committed *entry, uint64_t index, const uint8_t *payload,
						uint32_t length);
/* A client was told that it lives on, or that there is none, to what it has asked at that time. */
extern void model_lease_renewed(World *world, const Member *member, uint64_t id, uint64_t asked);
extern void model_lease_missed(World *world, const Member *member, uint64_t id, uint64_t asked);
/* One that is there; 0: none is. */
extern uint64_t model_draw_lease(History *history);
/* The version of a key at a revision; its number is 0 if there is none. */
extern ModelVersion model_value(const Model *model, uint32_t key, int64_t revision);

/* The revision of its newest version; 0: it is not there. */
/* The newest revision up to this one that has a change, or 0. */
extern int64_t model_last_change(const Model *model, int64_t revision);
extern int64_t model_modified(const Model *model, uint32_t key);

/* ---- sequences of committed entries: history.c ------------------------------------------------ */
struct History
{
	World *world;
	uint32_t number;
	uint32_t first_entries; /* its founders begin with these */
	/* If it began with a restore, the backup holds `source` up to `source_index`. */
	const History *source;
	uint64_t source_index;
	bool skips;        /* that restore has asked for a revision skip */
	bool is_replaying; /* the model catches up: no events, no new members, no lease timing */
	LogCheck check;
	Model model;
};

/* The history of a newly bootstrapped cluster. */
extern History *history_create(World *world);
extern void history_destroy(History *history);
/* A new history that shares the first `count` entries of its parent. */
extern History *history_fork(const History *parent, uint64_t count);
/* The history of a cluster that was restored from a backup; its Raft log begins after `count`. */
extern History *history_restore(const History *source, uint64_t source_index, uint32_t count,
								bool skips);
/* Are the entries up to `index` the same in both? */
extern bool history_agrees(const History *a, const History *b, uint64_t index);
/* The member has committed this entry.  It may move to another history. */
extern void history_commit(Member *member, const LogRecord *record);
/* The member has installed a Raft snapshot.  It may move to another history. */
extern void history_install(Member *member, const LogBegin *begin);
/* Has no member forgotten a promise?  Until then all guarantees of Raft hold within each history. */
extern bool history_is_intact(const World *world);
extern void history_note_message(Member *member, const RaftMessage *message);
extern bool history_excuses_read(const Member *member, uint64_t index);
/* The request was refused, so it must never be executed. */
extern void history_refuse(History *history, const RequestId *id);
/* The index of the committed entry with that request, or 0. */
extern uint64_t history_find(const History *history, const RequestId *id);

/* ---- clients: client.c, workload.c ------------------------------------------------------------ */
typedef enum ClientOpKind
{
	OP_NONE,
	OP_IS_PUT,
	OP_IS_DELETE,
	OP_IS_TXN,
	OP_IS_COMPACT,
	OP_IS_MEMBER,
	OP_IS_GRANT,
	OP_IS_REVOKE,
	OP_IS_READ,
	OP_IS_LOCAL_READ,
	OP_IS_RENEWAL
} ClientOpKind;

typedef enum ClientOpState
{
	CLIENT_OP_FREE,
	CLIENT_OP_PUTTING, /* not all of it is in the ring */
	CLIENT_OP_WAITS,   /* for its reply */
	CLIENT_OP_READING  /* for the applied index, or for a chance to read */
} ClientOpState;

typedef struct ClientOp
{
	ClientOpKind kind;
	ClientOpState state;
	bool given_up; /* nobody waits any more; its place is taken until the reply comes */
	uint32_t key;
	uint64_t number; /* value, revision, member, lease */
	MemberAction change;
	uint32_t is_learner;
	RequestId id;
	uint64_t began;
	int64_t seen; /* the highest revision that had been told when it began */
	const History *seen_in;
	uint64_t read_index; /* 0: not known */
	uint64_t ask_at;     /* not before */
	uint64_t asked;      /* when it was asked last */
	ProposalPiece piece;
	uint32_t put;
	uint32_t length;
	alignas(8) uint8_t payload[6144];
} ClientOp;

typedef struct Client
{
	uint32_t number; /* in the world */
	uint32_t slot;   /* 0: has none now */
	uint32_t generation;
	ProposalWriter writer;
	PageAccess access;
	uint64_t next_op; /* when it wants to begin another */
	ClientOp ops[SIM_OPS];
} Client;

/* The member has started: its clients connect. */
extern void clients_connect(Member *member);
/* It has ended: they are gone, with what they waited for. */
extern void clients_drop(Member *member);
/* A turn of one client; returns when it wants the next one at the latest. */
extern uint64_t client_step(Client *client, Member *member);
/* Reads and checks most versions of all keys, if the client is connected. */
extern void client_read_all(Client *client, Member *member);
/* kill -9 of its backend: the slot will have a successor. */
extern void client_kill(Client *client, Member *member);
/* Mean time between two operations of a client, so that a life has enough of them. */
extern uint64_t workload_gap(const World *world);
/* Have all members made progress since the faults ended?  Else world->lacking says what is missing. */
extern bool workload_is_settled(World *world);
/* The first part of that: each voter has completed a write and a read, and all have caught up. */
extern bool workload_has_progress(World *world);
/* Fills in what the client wants next, payload included; false: nothing. */
extern bool workload_choose(Member *member, Client *client, ClientOp *op);

/* ---- between members: network.c ----------------------------------------------------------------- */
/* A connection while faults last. */
typedef struct SimStream
{
	uint64_t idle_at; /* its queue is empty then */
	uint64_t blocked_until;
	/* It has carried the entries after first_index, in this term and to this incarnation. */
	uint64_t term;
	uint64_t incarnation;
	uint64_t first_index;
	uint64_t last_index;
	uint64_t resent_bytes;
} SimStream;

typedef struct SimLink /* one way */
{
	uint32_t blocked;  /* so many faults hold it closed */
	uint32_t loss;     /* thousandths */
	uint32_t doubling; /* thousandths */
	uint32_t breaks;   /* hundredths of all looks at its connection find none */
	uint64_t delay_ns; /* about */
	/* While faults last: */
	uint32_t largest;    /* deliverable message; 0: any */
	uint64_t busy_until; /* entries, a proposal or a snapshot are arriving */
	SimStream control;
	SimStream entries;
} SimLink;

typedef struct SimParcel SimParcel;
struct SimParcel
{
	SimParcel *next;
	PeerMessage message;
	uint64_t from_incarnation;
	uint64_t to_incarnation;
	alignas(8) uint8_t bytes[];
};

typedef struct SimQueue
{
	SimParcel *first;
	SimParcel *last;
} SimQueue;

/* A third vote for a cluster with an even number of members. */
typedef struct SimWitness
{
	bool is_there;
	bool has_record;
	uint64_t lost_at; /* it loses its data then; UINT64_MAX: never */
	uint64_t salt;    /* decides when nobody reaches it */
	SimLink link;     /* to and from all members */
	WitnessRecord record;
	WitnessRecord lost; /* the record at the time of the loss */
} SimWitness;

extern void network_reset(World *world);
/* Decides whether the cluster has a witness, and how good that is. */
extern void network_add_witness(World *world, uint64_t salt);
/* A removal that was appended in this election term has left one voting data member. */
extern void network_note_last_voter(World *world, uint64_t term);
extern void network_heal(World *world);
/* Forgets all that is under way. */
extern void network_clear(World *world);
extern void network_connect(Member *member);
extern void network_disconnect(Member *member);
/* Sends what may leave the member now. */
extern void network_release(Member *member);
/* Hands a response of the witness to the member. */
extern void network_deliver(Member *member, const RaftMessage *message);
extern void network_arrive(World *world, uint32_t to, uint32_t place);

/* ---- faults that last: liveness.c, watchers.c, stream.c ------------------------------------------ */
typedef enum LivenessPhase
{
	LIVENESS_WAITING,
	LIVENESS_FROZEN,
	LIVENESS_THAWED
} LivenessPhase;

typedef struct SimWatcher
{
	uint64_t check_ns; /* these two as in Rpc */
	uint32_t misses;
	uint64_t awaited; /* a committed entry that it has not delivered for silent_ns */
	uint64_t silent_ns;
	uint64_t decided; /* it has delivered this entry, or has ended since */
} SimWatcher;

typedef struct SimLiveness
{
	LivenessPhase phase;
	uint32_t core; /* a bit for each member */
	uint32_t down;
	uint32_t isolated;      /* these still reach the witness, but lose the race for its vote */
	uint32_t spare_members; /* beyond the smallest majority */
	uint64_t sync_ns;       /* of the slowest disk */
	uint64_t delay_ns;      /* one way */
	uint64_t bandwidth;     /* bytes per second */
	bool has_equal_disks;
	bool has_outside_clients;
	bool wants_pause;
	/* When the faults froze: */
	uint64_t frozen_at;
	uint64_t first_term;
	uint64_t commit_index;
	uint64_t op_gap;
	/* Progress since then: */
	uint64_t written_at;
	uint64_t term;      /* of the leader; 0: there is none */
	uint64_t stable_at; /* the end of its current period */
	uint32_t writes;    /* in that period */
	bool is_stable;     /* that is its second period */
	bool must_stay;
	uint64_t stable_index; /* the last committed entry when the second period began */
	/* For watchers.c: */
	SimWatcher watchers[SIM_MEMBERS];
	uint64_t watched_at;
	uint64_t watched_commit;
	uint64_t committed_at;
} SimLiveness;

/* Runs periodically after the chaos.  Returns true while faults last. */
extern bool liveness_step(World *world);
extern bool liveness_is_frozen(const World *world);
/* These seeds begin with five voters, have slow and unequal disks, and black holes as the only fault. */
extern bool liveness_has_black_holes(const World *world);
/* Is there a core, to which this member does not belong? */
extern bool liveness_excludes(const World *world, uint64_t member_id);
/* The write was acknowledged. */
extern void liveness_note_write(const Member *member, const ClientOp *op);

/* Has each member's watch delivered stable_index, or ended?  `leader` may be NULL. */
extern bool watchers_step(World *world, const Member *leader);

/* Returns when the message arrives, or 0 if it is lost. */
extern uint64_t stream_send(const Member *from, const Member *to, const PeerMessage *message);
extern uint64_t stream_time(const World *world, uint64_t bytes);
/* Must the message wait for an earlier one with entries? */
extern bool stream_follows(const PeerMessage *message, const PeerMessage *earlier);

/* ---- state snapshots: transfer.c ------------------------------------------------------------------ */
typedef struct SimTransfer /* to a member */
{
	bool wanted;
	uint64_t from;
	uint64_t index;
	uint32_t attempts;
	uint64_t pace_ns; /* a chunk takes less */
	struct TransferReceive *receive;
	struct TransferSend *send; /* in a slot of the sender */
	uint32_t slot;
	PageAccess access;
	uint64_t repair;     /* ShmRequests.repair_attempt when it began */
	RepairReport report; /* not taken yet, unless its attempt is 0 */
	bool fetched;        /* not reported yet */
	uint64_t fetched_index;
	uint64_t fetched_term;
	RaftConfiguration configuration;
} SimTransfer;

typedef enum SentReport
{
	SENT_NOTHING,
	SENT_WELL,
	SENT_FAILED
} SentReport;

/* What PeerOps want of it. */
extern void transfer_want(Member *member, uint64_t from, uint64_t index);
extern bool transfer_fetched(Member *member, uint64_t *index, uint64_t *term,
							 RaftConfiguration *configuration);
extern bool transfer_repair_fetched(Member *member, RepairReport *report);
extern bool transfer_sent(Member *member, uint64_t *to, bool *failed);
extern void transfer_step(Member *member);
/* The member ends. */
extern void transfer_drop(Member *member);

/* ---- disasters ---------------------------------------------------------------------------------- */
/* What the checkers know about the disk of a member. */
typedef struct SimVolume
{
	bool has_begun; /* it holds a member */
	bool is_corrupt;
	bool has_corrupt_wal;
	bool has_corrupt_wal_state;
	bool has_stale_copy;
	bool has_stale_wal_state; /* it may have only stale copies */
	bool may_lack_data; /* the data file may be gone, or an old control record may name another */
	bool is_repairable; /* the feature level and the members allowed it at the first corruption */
	uint32_t corruptions;
	uint32_t wal_repairs;
	bool is_behind;     /* it may lack what the member has promised, */
	bool has_forgotten; /* and the member has taken part since */
	bool must_fence;
	uint32_t exits;
	uint64_t repaired_index;  /* of the last store that a repair has installed */
	uint64_t served_index;    /* the highest that it has applied while it served clients */
	uint64_t kept_index;      /* the commit index that it fell back to */
	uint64_t forced_from;     /* --force-new-cluster may have written from this WAL position on */
	History *fetched_history; /* of the last Raft snapshot that was fetched */
	bool has_corrupt_spare_key;
	bool may_lack_key;  /* it is from before the member recorded the key, or has lost both copies */
	bool is_told_to_go; /* a member that relies on its record of the key has refused a link */
	const History *recorded_in;
	/* The WAL writer has run with this entry applied, so wal/state has its exemptions. */
	const History *stored_history;
	uint64_t stored_index;
} SimVolume;

typedef struct VolumeCopy
{
	SimDisk *disk;
	SimVolume volume;
	uint32_t volume_number;
	MemberLog log;
	History *history;
} VolumeCopy;

extern void disaster_plan(World *world);
extern void disaster_prepare(World *world, PlannedFault *fault);
extern void disaster_strike(World *world, PlannedFault *fault);
/* Corrupts the member now, without a plan. */
extern void disaster_corrupt(Member *member);
extern void disaster_clear(World *world);

extern void corrupt_member(Member *member, const PlannedFault *fault);
/* After each step of the WAL writer. */
extern void corrupt_note_flush(Member *member);
/* The WAL writer has published this position. */
extern void corrupt_check_flush(Member *member, uint64_t flushed);
/* Recovery has accepted a corrupt WAL that lacks flushed batches from `position` on. */
extern void corrupt_check_loss(Member *member, uint64_t position);

/* After a start.  If recovery has replaced the WAL, forgets the member's records. */
extern void repair_take_new_wal(Member *member);
extern void repair_check_start(Member *member);
/* After each step of raft. */
extern void repair_look_at_floor(Member *member);
/* A repair has installed the store as of this entry. */
extern void repair_take_store(Member *member, uint64_t index, uint64_t term);
/* The member fetches a snapshot for a repair. */
extern void repair_check_old_data(Member *member);
/* Before a file of the member is corrupted. */
extern void repair_note_corruption(Member *member);
/* The member will not run again because of corruption. */
extern void repair_check_giving_up(Member *member);
extern bool repair_is_pending(const Member *member);
/* Is there a member whose store could replace that of this one? */
extern bool repair_has_source(const Member *member);
/* Could vote floors be the reason why there is no leader? */
extern bool repair_floors_may_block(World *world);

typedef struct SimBackup
{
	uint8_t *bytes; /* NULL: there is none */
	size_t length;
	const History *source;
	uint64_t index;
	int64_t revision;
	History *restored;
	uint32_t restored_on; /* a bit for each member */
} SimBackup;

extern void backup_take(Member *member);
/* Replaces the volume of a founder, if there is a backup. */
extern void backup_restore(Member *member);

typedef struct SimHello
{
	uint64_t from_incarnation;
	uint64_t to_incarnation;
	HistoryIdentity identity; /* of the sender, when it connected */
	bool is_settled;
	uint64_t heard_at; /* the last message has arrived */
} SimHello;

/* Checks the comparison of their histories, without any effect on them. */
extern void hello_check(const Member *from, const Member *to);
/* Is there a link?  Tries to open one if not. */
extern bool hello_connects(Member *from, Member *to);
extern void hello_reconnect(Member *from, Member *to);
/* Is the link still open on which the parcel was sent? */
extern bool hello_delivers(Member *to, const SimParcel *parcel);

typedef struct ShareRecord
{
	char name[WITNESS_NAME_MAX];
	WitnessStored stored;
} ShareRecord;

typedef struct SimShare
{
	bool is_wanted;
	bool has_record;
	char name[WITNESS_NAME_MAX]; /* of the record */
	bool is_fenced;              /* a forced member has stopped warning */
	uint32_t updated_by;         /* a bit for each member */
	/* The bare mount point of each member, then the share; each has the record and confirmations. */
	ShareRecord directories[SIM_MEMBERS + 1][SIM_MEMBERS + 1];
} SimShare;

typedef struct SimAsker
{
	uint64_t started_at;
	WitnessCheck check;
	uint64_t check_at;
	WitnessVote talk;
	bool is_asking;
	WitnessRequest request;
	WitnessRequest fence;
} SimAsker;

extern void share_connect(Member *member);
extern void share_ask(Member *member, const RaftMessage *question);
extern void share_step(World *world);
/* Does the record name this member, and does no other one have an entry of a later term? */
extern bool share_stands_for(const Member *member);
extern void share_check_promotion(const History *history);

typedef struct SimOperator
{
	uint64_t acted_at;
	bool has_helped;       /* it has stopped, removed or forced a member */
	uint64_t change_at;    /* no membership change is requested before */
	uint32_t replacements; /* members that are still to be added */
	const History *added_by[SIM_MEMBERS];
} SimOperator;

/* Runs periodically after the faults have ended.  Returns false while it has more to do. */
extern bool operator_step(World *world);
/* Restarts the member with --force-new-cluster. */
extern void operator_force(Member *member);
/* Fills in a membership change that a client of this member is to request, if there is one. */
extern bool operator_choose(const Member *member, ClientOp *op);
/* A membership change was committed. */
extern void operator_note_change(History *history, uint32_t number, MemberAction action);
/* Reserves the number of a new member; SIM_MEMBERS if none is left. */
extern uint32_t operator_free_number(const History *history);

/* ---- the peer key: keycheck.c, stranger.c ------------------------------------------------------ */
#define KEY_LEVEL 22

/* In such a run the peers seem to run the previous release at first, and faults aim at the key. */
extern bool key_run_upgrades(const World *world);
/* The model executes an entry. */
extern void key_model_level(History *history, uint32_t level);
extern void key_model_change(History *history, uint32_t number, MemberAction action,
							 uint64_t index);
extern void key_model_apply(History *history, const EntryPeerKey *entry, uint64_t index);
extern bool key_is_recorded(const Member *member);
/* For all that the member must know, may a node with this number lack the key? */
extern bool key_is_open(const Member *member, uint32_t number);
/* An exchange that `from` begins, up to the proof with this purpose.  Checks a failure. */
extern bool key_proves(const Member *from, const Member *to, ProofPurpose purpose);
/* The request was sent with this check, and has arrived. */
extern bool key_proves_request(const Member *from, const PeerKeyCheck *sent, const Member *to);
extern bool key_opens_link(Member *from, Member *to);
/* Does the advice to replace this member apply? */
extern bool key_is_lost(const Member *member);
/* After each step of the member. */
extern void key_observe(Member *member);
/* Have all members recorded the key?  Otherwise sets world->lacking. */
extern bool key_is_distributed(World *world);
/* A stranger tries one route of the member's peer port, or answers one of its requests. */
extern void stranger_meets(const Member *member, uint32_t number);

/* ---- members: member.c ------------------------------------------------------------------------ */
typedef struct SimActor
{
	uint64_t wake_at; /* UINT64_MAX: never */
	uint64_t wake_sequence;
	uint64_t not_before; /* it is paused, or its disk stands still */
	bool was_set;        /* its latch was seen set since its last step */
} SimActor;

typedef enum MemberState
{
	MEMBER_ABSENT, /* not begun */
	MEMBER_DOWN,
	MEMBER_UP,
	MEMBER_GONE /* removed, or given up by the operator */
} MemberState;

struct Member
{
	ClockOps clock; /* first: the clock of its parts */
	World *world;
	uint32_t number;
	uint64_t id;
	MemberState state;
	uint32_t stopping;   /* step of a clean stop */
	uint64_t clock_base; /* local time = clock_base + (now - clock_since) * rate / 1000 */
	uint64_t clock_since;
	uint64_t clock_rate;
	SimDisk *disk;
	uint64_t sync_ns;
	uint64_t io_end;   /* walwriter has begun to write up to here; 0: nothing */
	uint64_t io_syncs; /* that write has waited for so many syncs */
	Shm *shm;
	Consensus *consensus;
	WalWriter *walwriter;
	Applier *applier;
	Checkpointer *checkpointer;
	Scrubber *scrubber; /* only with disasters */
	Pager *pager;
	SimActor actors[SIM_ACTORS];
	Client clients[SIM_CLIENTS];
	PeerOps peers;
	SimQueue inbox;
	SimQueue outbox;
	uint64_t outbox_bytes;     /* of proposals in it */
	SimParcel *received;       /* the last one given out */
	SimTransfer transfer;      /* to this one */
	uint8_t sent[SIM_MEMBERS]; /* SentReport: to whom, not reported yet */
	MemberLog log;
	History *history; /* holds all that it has committed */
	SimVolume volume;
	uint32_t volume_number;
	uint32_t host;
	uint64_t paused_until;
	SimHello hellos[SIM_MEMBERS]; /* of the links to this member */
	SimAsker asker;
	const PlannedFault *corruption_at_start;
	bool is_unmounted; /* it does not see the share of the witness */
	bool wants_force;  /* it starts with --force-new-cluster */
	bool must_exit;    /* a process has hit a fatal error */
	bool restarts;     /* that error is one after which the postmaster restarts the node */
	bool drops_store;  /* it starts without its store */
	/* as last seen, to tell what is new */
	VoteFloor vote_floor;
	ControlState control;
	ControlState control_before; /* of raft's step before */
	uint64_t seen_applied;
	uint64_t seen_generation; /* of the data file: rises with each installed state */
	uint64_t installed_at;    /* when a state was, last */
	bool settled_put;         /* begun and completed since the faults ended */
	bool settled_read;
	uint64_t seen_durable;
	uint64_t seen_segments;
	uint64_t seen_ready_end;
	uint64_t audit_at; /* of its proofs; 0 after a start */
	uint64_t audited_index;
	uint64_t audited_key;
	/* when it starts again after its end; 0: after a random while */
	uint64_t down_ns;
};

extern void member_init(World *world, uint32_t number);
/* A new one, which has been added to the cluster: starts soon, with nothing. */
extern void member_join(History *history, uint32_t number);
/* EntryHeader and EntryMember with its strings, as backends make them; returns its length. */
extern uint32_t member_encode(MemberAction action, uint32_t number, uint32_t is_learner,
							  uint64_t judged_at, uint8_t *buffer, size_t size);
#define SIM_MEMBER_ENTRY_BYTES 256
typedef struct Founding
{
	InitialEntry entries[SIM_MEMBERS];
	uint8_t payloads[SIM_MEMBERS][SIM_MEMBER_ENTRY_BYTES];
} Founding;
/* The result points into *founding. */
extern NodeBootstrap member_founding(const Member *member, Founding *founding);
/* The member restarts on another disk, of which the checkers know nothing yet. */
extern void member_replace_volume(Member *member, SimDisk *disk, History *history);
/* From now on it matters what the member has forgotten. */
extern void member_takes_part(Member *member);
extern void member_destroy(Member *member);
/* Starts it; a disturbed start is tried again later. */
extern void member_start(Member *member);
typedef enum MemberEnd
{
	END_KILLED,
	END_POWER_CUT
} MemberEnd;
/* All its processes end.  It starts again after a while. */
extern void member_end(Member *member, MemberEnd how);
/* The same, if its disk has been cut in a call: by the power, or by the death of the process. */
extern bool member_end_if_cut(Member *member);
/* A read of its store has failed. */
extern void member_read_failed(Member *member, const char *what, Status status);
/* How the process in a slot reads pages. */
extern PageAccess member_access(Member *member, uint32_t slot);
/* A clean stop, in two steps: no new proposals; then it leaves when its log is flushed. */
extern void member_stop(Member *member, uint32_t step);
/* One step of one actor, and what follows from it. */
extern void member_run(Member *member, uint32_t actor);
/* observe.c: after a step of that actor. */
extern void observe(Member *member, uint32_t actor);
extern uint64_t member_clock(const Member *member);
extern int64_t member_seconds(const Member *member);
extern void member_set_clock_rate(Member *member, uint64_t rate);
extern const char *member_role(const Member *member);

/* ---- automatic membership: auto.c, scale.c ---------------------------------------------------- */
extern void auto_begin(World *world);
extern void auto_tick(World *world);
extern void auto_move_probe(World *world, uint32_t number);
/* Another member has told this one that it was removed. */
extern void auto_refuse_removed(Member *member);
/* Fills in the entries with which the member begins, and returns their number. */
extern uint32_t auto_founding(const Member *member, Founding *founding);
/* A step of the member's reconciler.  Returns true if it has filled in a membership change. */
extern bool auto_choose(Member *member, Client *client, ClientOp *op);

/* Plans the losses of volumes. */
extern void scale_plan(World *world);
/* Returns false if the fault is an ordinary one, which now names the member on its host. */
extern bool scale_strike(World *world, PlannedFault *fault);
/* A change of that member was committed. */
extern void scale_note_change(World *world, uint32_t number);
/* The membership change has succeeded. */
extern void scale_take_reply(Member *member, const ClientOp *op);
extern void scale_resize(World *world, uint32_t size);
/* Takes the place of operator_step().  Are exactly the declared hosts voters? */
extern bool scale_is_settled(World *world);

/* ---- faults: chaos.c --------------------------------------------------------------------------- */
typedef enum FaultClass
{
	CHAOS_KILL_MEMBER,
	CHAOS_KILL_PROCESS,
	CHAOS_KILL_BACKEND,
	CHAOS_POWER,
	CHAOS_POWER_IN_CALL,
	CHAOS_KILL_IN_CALL,
	CHAOS_STOP,
	CHAOS_PAUSE_PROCESS,
	CHAOS_PAUSE_MEMBER,
	CHAOS_DISK_STALL,
	CHAOS_DISK_SLOW,
	CHAOS_DISK_FULL,
	CHAOS_CLOCK,
	CHAOS_PARTITION,
	CHAOS_ISOLATION,
	CHAOS_ONE_WAY,
	CHAOS_LOSS,
	CHAOS_DELAY,
	CHAOS_DOUBLING,
	/* not faults, but what can be left out as they can */
	CHAOS_CHANGES,
	CHAOS_LOG_REMOVAL,
	CHAOS_PEER_KEY,
	/* disasters */
	CHAOS_CORRUPTION,
	CHAOS_BLACKOUT,
	CHAOS_VOLUME_LOSS,
	CHAOS_ROLLBACK,
	CHAOS_UNMOUNT,
	CHAOS_FORCE,
	CHAOS_RESTORE,
	CHAOS_CLASS_COUNT
} FaultClass;

struct PlannedFault
{
	FaultClass class;
	uint64_t at;
	uint64_t length;
	uint32_t member;
	uint64_t argument;
	bool is_early; /* keycheck.c has moved it */
	bool has_begun;
	VolumeCopy copies[SIM_MEMBERS];
};

extern const char *chaos_class_name(FaultClass class);
extern bool chaos_is_left_out(const World *world, FaultClass class);
/* Draws the faults of this seed, leaves out classes that are switched off, schedules the rest. */
extern void chaos_plan(World *world);
extern void chaos_begin(World *world, uint32_t fault);
extern void chaos_finish(World *world, uint32_t fault);
extern void chaos_stall_disk(Member *member, uint64_t until);
/* A membership change was acknowledged.  All members may crash now, and a removed one for good. */
extern void chaos_note_change(World *world, const ClientOp *op);
extern void chaos_crash_after_change(World *world, Member *removed);
/* All that is wrong with disks, clocks and network is put right; members that are down start. */
extern void chaos_heal(World *world);

/* ---- the world: world.c ------------------------------------------------------------------------ */
typedef enum WorldEventKind
{
	EVENT_ACTOR,
	EVENT_START,
	EVENT_FAULT,
	EVENT_FAULT_END,
	EVENT_ARRIVAL,
	EVENT_TRANSFER,
	EVENT_SHARE,
	EVENT_HOSTS,
	EVENT_PROBE,
	EVENT_RESIZE,
	EVENT_CHANGE_CRASH,
	EVENT_HEAL,
	EVENT_CHECK /* is there progress? */
} WorldEventKind;

typedef struct WorldEvent
{
	uint64_t at;
	uint64_t sequence;
	WorldEventKind kind;
	uint32_t member;
	uint32_t argument;
} WorldEvent;

struct SimOptions
{
	uint64_t seed;
	bool narrate;
	bool disasters;
	bool is_auto;         /* implies `disasters`, but has other ones */
	bool is_repairs;      /* implies `disasters`, and has only corruption */
	bool is_liveness;     /* every fourth seed implies `is_repairs` */
	uint64_t chaos_ns;    /* faults and operations end then */
	uint32_t without;     /* bits of FaultClass: left out */
	uint32_t fault_limit; /* only so many of the planned faults */
	uint32_t op_percent;  /* of the operations */
	uint32_t members;     /* 0: the seed says */
};

struct World
{
	SimOptions options;
	/* Apart, so that leaving out faults or operations changes as little as can be. */
	SimRandom schedule, work, chaos, wire, keys;
	uint64_t now;
	uint64_t sequence;
	WorldEvent *events; /* a heap */
	size_t event_count;
	size_t event_capacity;
	Member members[SIM_MEMBERS];
	uint32_t member_count;
	uint32_t first_members;
	uint32_t first_entries; /* with which each of them begins */
	SimWitness witness;
	SimShare share;
	SimBackup backup;
	SimOperator admin;
	SimLiveness liveness;
	SimHosts *hosts; /* NULL without automatic membership */
	uint32_t split;  /* these members, a bit for each, are cut off from the others */
	uint64_t split_until;
	uint64_t cluster_id;
	uint64_t op_gap; /* mean time between two operations of a client */
	SimLink links[SIM_MEMBERS][SIM_MEMBERS];
	SimParcel **on_wire;
	uint32_t wire_count;
	uint32_t wire_capacity;
	PlannedFault faults[SIM_FAULTS];
	uint32_t fault_count;
	uint32_t early_faults;
	Member *in_turn; /* whose raft is in the middle of a turn, while time goes on */
	bool healed;
	uint64_t heal_at;
	bool settled; /* after that: progress was seen everywhere */
	char lacking[128];
	uint64_t ops_begun;
	uint64_t next_number; /* of values */
	uint64_t next_lease;
	uint32_t next_client;
	uint64_t steps;
	uint64_t salt_state; /* what getrandom gives */
	SimTrace trace;
	Payloads payloads;
	History *histories[SIM_HISTORIES]; /* their memory is kept between runs */
	uint32_t history_count;
	History *history;    /* the one that must make progress at the end */
	uint64_t safe_index; /* no member has forgotten an entry up to here */
	bool failed;
	char failure[512];
};

/* Memory is kept between runs: one world for all seeds of a process. */
extern World *world_create(void);
extern void world_destroy(World *world);
/* A whole life; world->failed and world->failure tell. */
extern void world_run(World *world, const SimOptions *options);
extern void world_add_event(World *world, uint64_t at, WorldEventKind kind, uint32_t member,
							uint32_t argument);
/* The actor runs at that time, if it does not run before. */
extern void world_wake(Member *member, uint32_t actor, uint64_t at);
/* The member's raft takes so long in the middle of a turn, while the others go on. */
extern void world_pass(Member *member, uint64_t duration);
/* Its latches are looked at: whoever was woken runs soon. */
extern void world_look_at_latches(Member *member);
extern void world_forget_actors(Member *member);

#endif /* SIM_H */
