/*
 * discovery.h
 *	  The initial members of a new cluster and their IDs.
 *
 * src/include/bootstrap/startup/discovery.h
 */
#ifndef STARTUP_DISCOVERY_H
#define STARTUP_DISCOVERY_H

#include "base/utils/config.h"
#include "bootstrap/startup/startup.h"
#include "etcdformat/ids/ids.h"

/* At bootstrap: sets config.initial_cluster from the SRV records of --discovery-srv. */
extern Status discover_initial_cluster(void);

/*
 * At bootstrap: adds this member to the registry of --discovery-endpoints, waits for all founders,
 * and sets config.initial_cluster to them.
 */
extern Status register_as_founder(void);

/*
 * For --check-config: validates the flags that only a member without data reads, and contacts no
 * other member.  If they are invalid, it logs why and lists the data directory, to return whether
 * the member would start nevertheless.
 */
extern bool bootstrap_check(void);

/* Makes the ids and the first log entries.  The entries are valid until the next call. */
extern void founders_make(const InitialCluster *cluster, NodeBootstrap *start);

#endif /* STARTUP_DISCOVERY_H */
