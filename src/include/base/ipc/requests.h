/*
 * requests.h
 *	  What the essential processes ask of each other.
 *
 * Each word has one writer.  The exceptions cannot lose a write that matters: checkpoint_wanted is
 * only counted up, member_removed is only set to 1, and erasure.deadline_ns follows the clock.
 *
 * src/include/base/ipc/requests.h
 */
#ifndef IPC_REQUESTS_H
#define IPC_REQUESTS_H

#include "base/ipc/shmem.h"

/*
 * Orders the applier to replace the present state by the snapshot in incoming/.  From then on raft
 * appends no entries until install_done is equal to `count`.
 */
typedef struct InstallOrder
{
	uint64_t count; /* rises by one with each order */
	uint64_t index;
	uint64_t term;
	uint64_t log_begin; /* a position: all entries before it become void */
	/* 1 for a repair: the flushed log has this entry, and raft keeps appending.  log_begin is unused. */
	uint64_t keeps_log;
} InstallOrder;

#define INSTALL_WORDS (sizeof(InstallOrder) / sizeof(uint64_t))

typedef enum FramesStuck
{
	STUCK_NOT,
	STUCK_BY_READERS, /* readers still need all frames that have memory */
	STUCK_BY_DISK     /* the disk has no room for a checkpoint */
} FramesStuck;

/* The flags that name files with certificates. */
typedef enum CertificateFlag
{
	CERTIFICATE_CLIENT_PORT,
	CERTIFICATE_CLIENT_CA,
	CERTIFICATE_PEER_PORT,
	CERTIFICATE_PEER_CLIENT,
	CERTIFICATE_PEER_CA,
	CERTIFICATE_FLAG_COUNT
} CertificateFlag;

/* Unix times, as in TlsExpiry.  `expires` is 0 if the flag is not in use. */
typedef struct ShmExpiry
{
	_Atomic int64_t expires;
	_Atomic int64_t renewal_due;
} ShmExpiry;

/* The erasure that ends a defragmentation (doc/internals/erasure.md). */
typedef struct ShmErasure
{
	_Atomic uint64_t wanted; /* the applier counts its requests */
	/* By the checkpointer: its last request, a Status, and the count and newest of unsealed pages. */
	_Atomic uint64_t pages_done, status, unsealed, unsealed_birth;
	_Atomic uint64_t wal_done, wal_end; /* by the walwriter; raft leaves the WAL before wal_end */
	_Atomic uint64_t deadline_ns; /* of the response; all three extend it when they progress */
} ShmErasure;

#define ERASURE_TIMEOUT_NS UINT64_C(2000000000)
#define RELAYS_MAX 2 /* metrics relays: one for plaintext, one for TLS */

typedef struct ShmRequests
{
	/*
	 * Counts the requests for a checkpoint (checkpointer/).  Any process except backends may raise
	 * it.
	 */
	cache_aligned _Atomic uint64_t checkpoint_wanted;
	/* Written by the checkpointer.  Counts how often it has asked the applier for a root. */
	cache_aligned _Atomic uint64_t root_wanted;
	/*
	 * Written by the checkpointer.  This is the value that checkpoint_wanted had when the latest
	 * finished checkpoint began.
	 */
	cache_aligned _Atomic uint64_t checkpoint_done;
	/*
	 * The checkpointer sets this after two or more checkpoints in a row have failed because the
	 * disk was full.  The value is the one that checkpoint_wanted had when the latest of them
	 * began.  A process that waits for that checkpoint may then give up.
	 */
	_Atomic uint64_t checkpoint_failed;
	/*
	 * Written by the checkpointer.  0 if the disk has room for more data.  Otherwise the disk is full, and
	 * only what exists goes on, until so many pages are in use.  The rest of the data file is for
	 * proposals that free space.
	 */
	_Atomic uint64_t data_limit;
	/*
	 * Written by the checkpointer.  When so many pages are in use, other proposals have to wait until it
	 * has looked for more room on the disk.  0: it does not know how much there is.
	 */
	_Atomic uint64_t data_room;
	/*
	 * Written by the startup process, then by the checkpointer.  When the next entry needs more pages than
	 * these, the applier waits for a checkpoint, because a larger one might find no room.  0: there is no such limit.
	 */
	_Atomic uint64_t data_blocks;
	/* Written by the checkpointer.  The disk has room for so many pages, with all of the reserve.  0: it does not know. */
	_Atomic uint64_t data_most;
	/* Written by the checkpointer.  So many pages of the reserve are for deletions. */
	_Atomic uint64_t data_for_deletions;
	/*
	 * The checkpointer sets this to 1 if the disk has no room for a checkpoint.  While it is 1, the
	 * walwriter must give up its spare segment.
	 */
	_Atomic uint32_t spare_wanted;
	/*
	 * The checkpointer sets this to 1 if the data file cannot grow.  While it is 1, the walwriter
	 * removes the parts of the log that only other members need.
	 */
	_Atomic uint32_t room_wanted;
	/* The reason why the checkpointer cannot free frames that take up much memory (FramesStuck). */
	_Atomic uint32_t frames_stuck;
	/* Written by the checkpointer.  The buffers that fit into memory now; 0: buffer_count. */
	_Atomic uint64_t buffers_allowed;
	/* Also by the checkpointer.  How much of their memory snapshots and hashes may borrow. */
	_Atomic uint64_t lendable_bytes;
	/* The most buffers for the replay.  Set at startup; the applier stores 0 when it has ended. */
	_Atomic uint64_t replay_buffers;
	/* An order of the postmaster to raft.  1: make another member the leader.  2: stop. */
	cache_aligned _Atomic uint32_t stop_wanted;
	/* Written by the postmaster.  1 once it has delayed a shutdown for --shutdown-quorum-wait. */
	_Atomic uint32_t stop_delayed;
	/* Written by the postmaster: declared_digest() of the list in --members-file; 0 if there is none. */
	_Atomic uint64_t members_file_digest;
	/*
	 * The postmaster writes the next two fields.  They have the values of --warning-apply-duration
	 * and --warning-unary-request-duration.  If the first option is 0, slow_apply_ns is 1, and
	 * every entry is reported.  If the second option is 0, no request is reported.
	 */
	_Atomic uint64_t slow_apply_ns;
	_Atomic uint64_t slow_request_ns;
	_Atomic uint64_t lock_wait_ns; /* --log-lock-waits, also from the postmaster */
	/*
	 * The postmaster sets this to 1 while the audit log cannot be written.  Requests that must be
	 * in the audit log are then refused.
	 */
	_Atomic uint32_t audit_fails;
	/*
	 * The startup process sets this to 1 while it asks other members about the cluster.  It sends
	 * SIGCHLD to the postmaster when this changes.  While this is 1, the postmaster closes
	 * connections from other members at once, because this member cannot answer yet.
	 */
	_Atomic uint32_t asks_members;
	_Atomic uint32_t slots_live; /* written by the postmaster: how many slots are SLOT_LIVE */
	/*
	 * Written by the postmaster.  Rises by one with each slot that becomes SLOT_DEAD (ipc/slot.h).
	 */
	_Atomic uint32_t slots_died;
	/*
	 * Written by the postmaster.  Rises by one before and after it adds the counters of an ended
	 * process to ended_counters.  Who adds up all counters begins anew if it has changed.
	 */
	_Atomic uint32_t counters_moved;
	/* Written by the postmaster.  Rises by one with each slot that a link gets. */
	_Atomic uint32_t links_made;
	/* Written by the postmaster.  Rises while it works; raft watches it (consensus/tell.c). */
	_Atomic uint32_t postmaster_progress;
	/* Written by the postmaster, for the process metrics.  Relays have no slots.  0: none. */
	_Atomic int32_t relay_pids[RELAYS_MAX];
	_Atomic int32_t tracer_pid;              /* likewise */
	_Atomic uint32_t postmaster_descriptors; /* see procinfo_publish_descriptors() */
	/*
	 * Written by raft.  This is the number of pages that a refused proposal needs, or 0 if none was
	 * refused.  The applier frees pages until RootState.pages_free is that high, and may end the
	 * oldest snapshots for it.
	 */
	cache_aligned _Atomic uint64_t pages_wanted;
	/* Written by raft.  Counts the pages that are reserved for entries that are not applied yet. */
	_Atomic uint64_t pages_promised;
	/*
	 * Written by the applier: slot << 32 | generation of a backend that keeps pages which others
	 * need.  0: there is no such backend.
	 */
	cache_aligned _Atomic uint64_t backend_to_kill;
	/*
	 * The applier or the postmaster sets this to 1 if this member was removed from its cluster.
	 * The node must then end.
	 */
	_Atomic uint32_t member_removed;
	/* Set at startup, cleared by the postmaster: a witness must be fenced (history/fence.h). */
	_Atomic uint32_t fence_pending;
	/*
	 * Written by the postmaster: the witness whose link process has exited.  That process may have
	 * created the record, so its successor must not.
	 */
	_Atomic uint64_t witness_link_ended;
	/*
	 * Written by the applier.  The index of the latest write that exceeds this member's quota.
	 * raft raises the alarm.
	 */
	_Atomic uint64_t over_quota;
	/*
	 * Written by the applier.  If this is above the generation of the data file, the next
	 * checkpoint makes the file in incoming/ the data file.
	 */
	_Atomic uint64_t generation_wanted;
	/*
	 * An order of raft to fetch the state of the member `fetch_from`, at `fetch_index` or later.
	 * fetch_count rises with each order, and is stored last.  A fetch_index of 0 withdraws it.
	 */
	_Atomic uint64_t fetch_count;
	_Atomic uint64_t fetch_from;
	_Atomic uint64_t fetch_index;
	/*
	 * Written by raft: the number of the repair attempt that needs the applier to pause, and of the
	 * one that the fetch order belongs to (consensus/repair.c).  0: none.
	 */
	_Atomic uint64_t pause_wanted;
	_Atomic uint64_t repair_attempt;
	_Atomic uint64_t pause_done; /* written by the applier: the pause_wanted that it obeys */
	/* Written at startup, then by the pager: 1 + the newest generation with a corrupt page, or 0. */
	_Atomic uint64_t corrupt_generation;
	/*
	 * The latest InstallOrder of raft.  If install_change_count has changed while a process was
	 * reading the order, the process must read the order again.
	 */
	cache_aligned _Atomic uint64_t install_change_count;
	_Atomic uint64_t install_words[INSTALL_WORDS];
	/*
	 * Written by the applier.  This is InstallOrder.count of the latest order that the applier has
	 * finished.  It is stored after install_status.
	 */
	cache_aligned _Atomic uint64_t install_done;
	_Atomic uint32_t install_status;
	cache_aligned ShmExpiry certificates[CERTIFICATE_FLAG_COUNT]; /* written by the postmaster */
	cache_aligned ShmErasure erasure;
} ShmRequests;

/* Only raft calls this.  It must set the applier's latch afterwards. */
extern void shm_install_write(Shm *shm, const InstallOrder *order);
/* All fields are 0 if there was no order. */
extern void shm_install_read(const Shm *shm, InstallOrder *order);

#endif /* IPC_REQUESTS_H */
