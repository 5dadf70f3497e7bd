/*
 * auto.h
 *	  Waits in the startup process until a member without data may join, restore or bootstrap.
 *
 * src/include/bootstrap/startup/auto.h
 */
#ifndef STARTUP_AUTO_H
#define STARTUP_AUTO_H

#include "base/utils/config.h"
#include "bootstrap/startup/startup.h"
#include "storage/store/declared.h"

/*
 * Returns true if this member is to bootstrap the cluster, or has restored it (archivehelper.h).
 * Otherwise a cluster has added it: the data directory is then empty, and *join has the ids.  Exits
 * if the member cannot start.
 * check_seed() is called first if this member may bootstrap, while it is already reported as live.
 */
extern bool auto_wait(const StartupOrders *orders, void (*check_seed)(void), NodeBootstrap *join);
/* The same for --initial-cluster-state=new.  Returns only to bootstrap; then call waiting_end(). */
extern void founder_wait(const InitialCluster *cluster, const NodeBootstrap *start);

/*
 * Makes the first entries of a new cluster, which add the seed and declare `list`.  The
 * caller frees their payloads.
 */
extern void auto_seed_entries(const DeclaredList *list, uint64_t member_id,
							  InitialEntry entries[2]);
/* --initial-cluster as a declared list.  Exits if it is invalid. */
extern const DeclaredList *auto_initial_list(void);

#endif /* STARTUP_AUTO_H */
