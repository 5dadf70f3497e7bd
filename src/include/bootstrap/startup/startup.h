/*
 * startup.h
 *	  Starts a member: makes a new log or recovers the old one, and sets where all processes go on.
 *
 * Everything that may block on a disk or fail on damage at a start happens here.  The postmaster's
 * startup process calls node_start() before any other process is forked.  The simulator calls it at
 * each start of a member.
 *
 * src/include/bootstrap/startup/startup.h
 */
#ifndef STARTUP_STARTUP_H
#define STARTUP_STARTUP_H

#include "base/ipc/shmem.h"
#include "base/port/clock.h"
#include "base/port/fs.h"
#include "storage/wal/recovery.h"

/* For the first start of a member.  All founders start with the same data, except for member_id. */
typedef struct NodeBootstrap
{
	uint64_t cluster_id;
	uint64_t member_id;
	uint64_t term; /* elections continue above it; 0 for a new cluster */
	/*
	 * These entries add the founders.  Their indexes begin at 1, their term is 1, and they are
	 * committed.
	 */
	const InitialEntry *entries;
	uint32_t entry_count;
} NodeBootstrap;

/*
 * Recovers the member on the disk, or makes a new one from `bootstrap`.  Nothing else may use shm
 * meanwhile.  If the process is killed at any point, the next start can call this again.
 *
 * Returns RUSD_NOT_FOUND if the disk holds no member and `bootstrap` is NULL.  After any other
 * error the node must not start, and `message` says why in a sentence.
 */
extern Status node_start(Shm *shm, FileOps *fs, const NodeBootstrap *bootstrap, char *message,
						 size_t message_size);

/*
 * Starts a member that has peers with its Raft log alone, so that it can repair its store
 * (consensus/repair.c).  Call it if node_start() has set shm->recovered->store_is_unusable, or in
 * its place after APPLIER_RESTART_WITHOUT_STORE.  `message` holds the cause on entry.  The old data
 * file, map and control record stay as they are.
 */
extern Status node_start_without_store(Shm *shm, FileOps *fs, char *message, size_t message_size);

/*
 * After node_start(): may this member's data become the only copy, by force or as a backup?  Not in
 * the middle of a repair, which has set acknowledged entries aside or has no store.
 */
extern bool node_may_stand_alone(const Shm *shm, FileOps *fs, char *message, size_t message_size);

typedef enum ForceOrigin
{
	FORCE_BY_FLAG,       /* the previous start did not have it */
	FORCE_BY_STALE_FLAG, /* it did: refuses if members have joined, or changes nothing */
	FORCE_BY_REQUEST     /* of rusdctl force-new-cluster, which the reconciler has accepted */
} ForceOrigin;

/*
 * For --force-new-cluster (BOOT-37), after node_start(): makes this member the only one of its
 * cluster, and a voter.  The whole log counts as committed, because nobody can know which entries
 * were acknowledged.  Another member or a later copy may have had more, so the revision skips.
 *
 * Sets *removed to the number of members that it has removed.  Returns RUSD_INVALID, and leaves the
 * WAL unchanged, if start_decide() refuses or the forcing cannot be recorded outside of the WAL.
 */
extern Status node_force_single(Shm *shm, FileOps *fs, const ClockOps *clock, ForceOrigin origin,
								uint32_t *removed, char *message, size_t message_size);

/* What the postmaster knows from the previous run of the node in this process. */
typedef struct StartupOrders
{
	bool is_restart;
	bool without_store; /* the applier has needed a corrupt page */
	bool must_force;    /* the reconciler has accepted "rusdctl force-new-cluster" */
	bool is_uncompared; /* but could not read the archive */
	/* Under --initial-cluster-state=auto: the data are those of a member that this cluster removed. */
	bool is_removed;
	uint64_t cluster_id;
	uint64_t history_id;
	uint64_t revision;
	bool had_peers; /* set only if the history id is unknown */
} StartupOrders;

/* Serves the requests of startup/archivehelper.h.  It is passed in, because it is of a higher layer. */
struct ArchiveRequest;
struct ArchiveReply;
typedef void ArchiveHandler(const struct ArchiveRequest *request, struct ArchiveReply *reply);
/* Likewise: recover_archived_end(). */
struct LogPosition;
typedef bool ArchivedEnd(uint64_t history_id, struct LogPosition *end);

/*
 * The startup process.  Makes a new member, or recovers the one in the data directory, and puts the
 * result into shared memory.  Exits with 0 if the node can start, and with EXIT_STOP if it cannot.
 */
does_not_return extern void startup_main(Shm *shm, const StartupOrders *given,
										 ArchiveHandler *handler, ArchivedEnd *archived_end);

#endif /* STARTUP_STARTUP_H */
