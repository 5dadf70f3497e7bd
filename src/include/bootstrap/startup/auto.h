/*
 * auto.h
 *	  --initial-cluster-state=auto in the startup process: waits until the member may join or bootstrap.
 *
 * src/include/bootstrap/startup/auto.h
 */
#ifndef STARTUP_AUTO_H
#define STARTUP_AUTO_H

#include "bootstrap/startup/startup.h"
#include "storage/store/declared.h"

typedef struct AutoHooks
{
	/* Called first if this member may bootstrap, while it is already reported as live. */
	void (*check_seed)(void);
	/*
	 * Asks `peer` for the member with this one's peer URLs, and fills in its ids.  Returns
	 * RUSD_MEMBER_EXISTS if that member has run before, and RUSD_OK only if it has not.
	 */
	Status (*find_member)(const DeclaredMember *peer, NodeBootstrap *found);
} AutoHooks;

/*
 * Returns true if this member is to bootstrap the cluster.  Otherwise a cluster has added it: the
 * data directory is then empty, and *join has the ids.  Exits if the member cannot start.
 */
extern bool auto_wait(const StartupOrders *orders, const AutoHooks *hooks, NodeBootstrap *join);

/*
 * Makes the first entries of a new cluster, which add the seed and declare `list`.  The
 * caller frees their payloads.
 */
extern void auto_seed_entries(const DeclaredList *list, uint64_t member_id,
							  InitialEntry entries[2]);
/* --initial-cluster as a declared list.  Exits if it is invalid. */
extern const DeclaredList *auto_initial_list(void);

#endif /* STARTUP_AUTO_H */
