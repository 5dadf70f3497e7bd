/*
 * walrepair.h
 *	  Starts a member that has data, and repairs its WAL if need be.
 *
 * src/include/bootstrap/startup/walrepair.h
 */
#ifndef STARTUP_WALREPAIR_H
#define STARTUP_WALREPAIR_H

#include "base/ipc/shmem.h"
#include "base/port/fs.h"
#include "bootstrap/startup/startup.h"

typedef struct RepairPolicy
{
	int64_t now;        /* Unix time */
	int64_t reset;      /* --repair-count-reset */
	bool is_disabled;   /* --corrupt-mend=false */
	bool is_forced;     /* --force-new-cluster: no peer is left to repair from */
	bool without_store; /* StartupOrders.without_store */
} RepairPolicy;

/*
 * Like node_start() without a bootstrap, but survives corruption that peers can repair.  With an
 * unusable store it calls node_start_without_store().  With a corrupt WAL it takes a vote floor and
 * starts an empty WAL.  It enforces the repair limit.  It may be killed at any point, and may be
 * called again after RUSD_NO_ROOM.
 */
extern Status node_recover(Shm *shm, FileOps *fs, const RepairPolicy *policy, char *message,
						   size_t message_size);

/*
 * After node_recover() has failed: true if wal/state is lost along with the WAL.  Only a new
 * member ID can replace the lost vote.  Fills in what the control record says about the data.
 */
extern bool node_has_lost_vote(const Shm *shm, FileOps *fs, StartupOrders *orders);

#endif /* STARTUP_WALREPAIR_H */
