/*
 * control.h
 *	  What raft tells all processes: role, term, leader, readiness.
 *
 * Written by raft under a change count; read by all.
 *
 * src/include/base/ipc/control.h
 */
#ifndef IPC_CONTROL_H
#define IPC_CONTROL_H

#include "base/ipc/shmem.h"

typedef struct ControlState
{
	uint64_t cluster_id;
	uint64_t member_id;
	uint64_t term;
	uint64_t shown_term; /* for clients: with the store's epoch, so that no recovery lowers it */
	uint64_t leader_id;  /* 0: not known */
	/* 1: this member has voted in an undecided election, and is connected to a majority. */
	uint64_t is_electing;
	/* 1: this member knows a leader, but has long failed to apply what that one has applied. */
	uint64_t is_lagging;
	uint64_t commit_index;
	/* The next two fields are the index and the term of the newest entry in the log. */
	uint64_t last_index;
	uint64_t last_term;
	uint64_t voters_count;
	uint64_t role; /* RaftRole */
	uint64_t is_learner;
	/* Index of the configuration in use, against which changes of members are checked. */
	uint64_t configuration_index;
	/*
	 * 1 if a read needs no messages to other members.  For that, this member must be the only
	 * voter.  It must have applied the entry that made it the only voter, and also the first entry
	 * that it wrote as the leader of this term.
	 */
	uint64_t reads_are_local;
	/* 1: this member was published after its start (BOOT-25), and backends may serve clients. */
	uint64_t ready;
	uint64_t draining; /* raft is about to stop, and accepts no new proposals */
	/*
	 * Flags ILL_...  Each one stands for a kind of work that has made no progress for
	 * --leader-stall-timeout.
	 */
	uint64_t ills;
	/*
	 * 1: this leader has the vote of the witness.  So it answers writes that are on its own disk only,
	 * until the members lead a term without the witness.
	 */
	uint64_t holds_witness;
	/* 1: this leader has asked for that vote.  The witness may have given it, even if no answer has come. */
	uint64_t asked_witness;
	/*
	 * A bit for each member of the configuration in use: it responds to this leader, and it also has
	 * what was committed a heartbeat ago.  Both are 0 in a cluster without a declared list.
	 */
	uint64_t responsive;
	uint64_t up_to_date;
	uint64_t unreachable; /* likewise: this leader has not heard it for UNREACHABLE_TIMEOUTS */
} ControlState;

/* In election timeouts.  Long enough for a member to restart. */
#define UNREACHABLE_TIMEOUTS 30

#define ILL_FLUSH 1
#define ILL_APPLY 2
#define ILL_PAGES 4
#define ILL_POSTMASTER 8

typedef struct ShmControl
{
	cache_aligned _Atomic uint64_t change_count; /* odd while raft writes */
	_Atomic uint64_t words[sizeof(ControlState) / sizeof(uint64_t)];
	/*
	 * When raft's loop last ran.  If that is longer ago than an election timeout, the leader counts
	 * as unknown.
	 */
	cache_aligned _Atomic uint64_t loop_ns;
	/*
	 * When the cluster will use a higher level, by the monotonic clock.  0: not all members know one,
	 * or this member does not lead.
	 */
	_Atomic uint64_t level_rises_ns;
	/*
	 * The term in which this member leads, while answers of other members would change nothing
	 * for it.  They may then wait in their rings until raft wakes for another reason.  0: raft must
	 * be woken for each answer.
	 */
	_Atomic uint64_t settled_term;
	/* Alarms use config_quota_requested() instead of config_quota() [consensus-30]. */
	_Atomic bool lowered_quota_is_waived;
	/* After requests->stop_wanted: another member leads, or waiting for that is pointless. */
	_Atomic bool has_handed_over;
} ShmControl;

/* Only raft may call this. */
extern void shm_control_write(Shm *shm, const ControlState *state);
/* Waits while raft writes the state.  If raft dies meanwhile, the caller is killed too. */
extern void shm_control_read(const Shm *shm, ControlState *state);
/*
 * For the postmaster, which must not wait for a dead raft.  Returns false if it cannot read the
 * state, because raft is writing it at this moment.
 */
extern bool shm_control_try_read(const Shm *shm, ControlState *state);
extern bool shm_control_is_fresh(const Shm *shm, uint64_t now_ns, uint64_t max_age_ns);

#endif /* IPC_CONTROL_H */
