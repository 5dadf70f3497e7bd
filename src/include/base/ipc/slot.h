/*
 * slot.h
 *	  Process slots: how a slot is given to a process, and when it may be given to the next one.
 *
 * A backend that serves several connections has a slot for each of them.  When a connection is over,
 * its slot counts as dead, although the process lives on.
 *
 *   FREE --slot_allocate--> LIVE --slot_mark_dead--> DEAD --slot_try_free--> FREE
 *
 * raft and applier use a slot's rings, replies and pins, and may be doing so when its process
 * dies.  So a dead slot is given out again only when both have said that they hold nothing of this
 * generation any more.  Each notices a death at its next turn, by one load of a counter.  It drops
 * what it has, puts its own ends of the slot's rings back to 0, and stores the generation as its
 * acknowledgement.  Then the postmaster adds the slot's counters to ended_counters, clears the area
 * and frees the slot.  There are no locks, so it does not matter at which instruction the process
 * died.
 *
 * Only the postmaster gives out slots:
 *
 * 		slot_free_dead(shm);		whenever it has reaped, and before it allocates
 * 		if (slot_allocate(shm, &slot))
 * 			pid = fork_process();	in the child: process_begin(PROC_BACKEND, slot, ...)
 * 			pid < 0 ? slot_mark_dead(shm, slot) : slot_set_pid(shm, slot, pid);
 * 		... after waitpid: slot_mark_dead(shm, slot);
 *
 * src/include/base/ipc/slot.h
 */
#ifndef IPC_SLOT_H
#define IPC_SLOT_H

#include "base/ipc/marks.h"
#include "base/ipc/shmem.h"

typedef enum ProcKind
{
#define RUSD_PROC(symbol, ...) PROC_##symbol,
#include "base/ipc/proctypelist.h"
#undef RUSD_PROC
	PROC_KIND_COUNT
} ProcKind;

#define PROC_ESSENTIAL_COUNT PROC_BACKEND
#define PROC_FIRST_DETACHED PROC_LOGGER

/* State of a slot (SlotHead.state).  Only the postmaster changes it. */
typedef enum SlotState
{
	SLOT_FREE,
	SLOT_LIVE,
	/* The process was reaped, but raft or applier may not have acknowledged its death. */
	SLOT_DEAD
} SlotState;

/*
 * A link is a connection to or from another member, with a process of its own.  Entries have a
 * separate link, so that a large entry does not hold up a heartbeat.
 */
typedef enum LinkKind
{
	LINK_NONE,
	LINK_CONTROL,  /* heartbeats, votes, answers, read indexes */
	LINK_ENTRIES,  /* entries and forwarded proposals */
	LINK_ACCEPTED, /* made by another member, or by anybody else who has found the port */
	LINK_FETCH,
	LINK_LENT,    /* made by this member, and used by the other one as if it had made it */
	LINK_WITNESS, /* made to the witness: questions for its vote, and its answers */
	LINK_FENCE    /* fences former witnesses, then exits with status 0 */
} LinkKind;

#define END_NOTICE_WORDS 2 /* of an TerminateNotice */

typedef struct SlotHead
{
	cache_aligned _Atomic uint32_t state; /* SlotState */
	_Atomic uint32_t generation;          /* rises by one with each new process */
	_Atomic int32_t pid;
	_Atomic uint32_t link;       /* LinkKind */
	_Atomic uint64_t started_ns; /* wall clock */
	_Atomic uint64_t member_id;  /* the member at the other end of a link; 0: not known */
	/* An administrator's order to this backend: an TerminateNotice (ipc/terminate.h). */
	_Atomic uint64_t end_change_count; /* 0: there is none */
	_Atomic uint64_t end_words[END_NOTICE_WORDS];
	/* The process that has a group of slots from this one on, even while it has no connection; else 0. */
	_Atomic int32_t group_pid;
	_Atomic uint32_t revoked; /* see ipc/revocation.h */
} SlotHead;

typedef struct SlotAck
{
	/*
	 * raft and the applier each have a SlotAck for every slot.  When one of them has forgotten a
	 * dead process, it stores the generation of that process here.
	 */
	cache_aligned _Atomic uint32_t generation;
	/*
	 * How many replies it has ever put into the slot's ReplyRing.  This stands here because a ring
	 * takes no memory before its first reply.
	 */
	_Atomic uint64_t replies;
} SlotAck;

/*
 * What a process has taken of things that all backends share.  Each looks at the claims of all
 * others, so these lie side by side.  In the areas they would be on a page each.
 */
typedef struct SlotClaim
{
	_Atomic uint64_t memory_taken; /* bytes of --backend-memory */
	_Atomic uint64_t
		waiting; /* bytes of calls that wait for the cluster; 0 unless memory is tight */
	/*
	 * The round in which the backend hashes a password, or waits to do so (auth/password.c).  This field is 0 if
	 * the backend does neither.
	 */
	_Atomic uint64_t hash_round;
	_Atomic uint64_t hash_since_ns; /* when it entered that round */
	/* Stands for the name in the client's certificate (--client-cert-auth), or else for its address. */
	_Atomic uint32_t source;
	/* Admission of large requests (session/memory.h).  These fields are void after expires_ns. */
	_Atomic uint32_t is_eligible; /* `wanted` is within the limit of its source */
	_Atomic uint64_t reserved;
	_Atomic uint64_t wanted; /* cost of the connection's first waiting request */
	_Atomic uint64_t wanted_since_ns;
	_Atomic uint64_t expires_ns;
	_Atomic uint64_t borrowed; /* bytes of the shared buffers' memory, for sorting */
} SlotClaim;

/* There is room for four connections with each of 31 other members, and for four more. */
#define LINK_SLOTS 128

static inline uint32_t
shm_first_backend(const ShmLayout *layout)
{
	return PROC_ESSENTIAL_COUNT + layout->link_slots;
}

static inline uint32_t
shm_end_of_backends(const ShmLayout *layout)
{
	return layout->slot_count - layout->compare_slots - layout->archiver_slots -
		   layout->reconciler_slots - layout->collector_slots;
}

/* The first slot of the backend pool. */
static inline uint32_t
shm_first_pooled(const ShmLayout *layout)
{
	return shm_end_of_backends(layout) - layout->group_count * layout->group_slots;
}

/* The layout must have a collector. */
static inline uint32_t
shm_collector_slot(const ShmLayout *layout)
{
	return layout->slot_count - 1;
}

static inline bool
shm_is_link(const ShmLayout *layout, uint32_t slot)
{
	return slot >= PROC_ESSENTIAL_COUNT && slot < shm_first_backend(layout);
}

/* ---- postmaster ---- */
/* For a dedicated backend. */
extern bool slot_allocate(Shm *shm, uint32_t *slot);
/* Like slot_allocate(), but uses only `count` slots from `first` on. */
extern bool slot_allocate_among(Shm *shm, uint32_t first, uint32_t count, uint32_t *slot);
/*
 * The next four functions return false if the slot is in use, or if the layout has no such slot.
 */
extern bool slot_allocate_compare(Shm *shm, uint32_t *slot);
extern bool slot_allocate_archiver(Shm *shm, uint32_t *slot);
extern bool slot_allocate_reconciler(Shm *shm, uint32_t *slot);
extern bool slot_allocate_collector(Shm *shm, uint32_t *slot);
/* `member_id` is 0 for LINK_ACCEPTED. */
extern bool slot_allocate_link(Shm *shm, LinkKind link, uint64_t member_id, uint32_t *slot);
/* For an essential process, whose slot has the number of its ProcKind. */
extern void slot_occupy(Shm *shm, uint32_t slot);
extern void slot_set_pid(Shm *shm, uint32_t slot, pid_t pid);
/* To be called when the process was reaped.  Informs raft and the applier. */
extern void slot_mark_dead(Shm *shm, uint32_t slot);
/* Returns false if raft or the applier has not acknowledged the death yet. */
extern bool slot_try_free(Shm *shm, uint32_t slot);
/*
 * Frees the slots of all dead processes whose death raft and the applier have acknowledged.
 * Returns how many slots it has freed.  If some slots are still in the state SLOT_DEAD, the caller
 * must call this again after a while.
 */
extern uint32_t slot_free_dead(Shm *shm);

/* ---- raft, applier ---- */
/*
 * To be called at the beginning of each turn, while no local variable refers to a backend.  In
 * dropped() the caller must forget what it has kept for the slot.  The caller's positions in the
 * slot's rings go back to 0.
 *
 * `acks` is shm->raft_acks or shm->applier_acks.  *seen belongs to the caller, and must be 0 before
 * the first call.
 */
extern void slot_acknowledge_dead(Shm *shm, SlotAck *acks, uint32_t *seen,
								  void (*dropped)(void *arg, uint32_t slot), void *arg);

/* ---- any process ---- */
/* Returns true if the process of this generation still has the slot, and was not reaped. */
static inline bool
slot_is_live(const Shm *shm, uint32_t slot, uint32_t generation)
{
	const SlotHead *head = &shm->heads[slot];

	return atomic_load_explicit(&head->state, memory_order_acquire) == SLOT_LIVE &&
		   atomic_load_explicit(&head->generation, memory_order_relaxed) == generation;
}

/* Returns the first slot of a bitmap that is not below `from`, or MAX_SLOTS. */
static inline uint32_t
slot_next_among(const _Atomic uint64_t *slots, uint32_t from)
{
	for (uint32_t word = from / 64; word < MARK_WORDS; word++)
	{
		uint64_t bits = atomic_load_explicit(&slots[word], memory_order_acquire);

		if (word == from / 64)
			bits &= ~UINT64_C(0) << from % 64;
		if (bits != 0)
			return word * 64 + (uint32_t) __builtin_ctzll(bits);
	}
	return MAX_SLOTS;
}

/*
 * Returns the first live slot that is not below `from`, or MAX_SLOTS.  There are thousands of slots,
 * and most are free.  So whoever looks at all processes again and again uses this, and not the
 * heads.
 */
static inline uint32_t
slot_next_live(const Shm *shm, uint32_t from)
{
	return slot_next_among(shm->live_slots, from);
}

/* The sum of SlotClaim.borrowed.  It is untrusted, so limit it to ShmRequests.lendable_bytes. */
static inline uint64_t
slots_borrowed(const Shm *shm)
{
	uint64_t bytes = 0;

	for (uint32_t slot = slot_next_live(shm, 0); slot < MAX_SLOTS;
		 slot = slot_next_live(shm, slot + 1))
		bytes += atomic_load(&shm->claims[slot].borrowed);
	return bytes;
}

/*
 * Are the 64 slots from word * 64 on all free?  A slot that dies gets its second bit before it loses the
 * first one, so they are read in this order.
 */
static inline bool
slot_word_is_free(const Shm *shm, uint32_t word)
{
	return atomic_load_explicit(&shm->live_slots[word], memory_order_acquire) == 0 &&
		   atomic_load_explicit(&shm->dead_slots[word], memory_order_acquire) == 0;
}

#endif /* IPC_SLOT_H */
