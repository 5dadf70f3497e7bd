/*
 * remote.h
 *	  What a member without data learns from the members in --initial-cluster.  For the startup process.
 *
 * src/include/bootstrap/startup/remote.h
 */
#ifndef STARTUP_REMOTE_H
#define STARTUP_REMOTE_H

#include "base/utils/config.h"
#include "bootstrap/startup/startup.h"
#include "replication/membership/candidate.h"
#include "replication/peer/request.h"

#define REMOTE_ERROR_SIZE PEER_ERROR_SIZE

static inline bool
url_is_among(const ConfigUrl *url, const ConfigUrl *others, int count)
{
	for (int i = 0; i < count; i++)
		if (strcmp(url->text, others[i].text) == 0)
			return true;
	return false;
}

/* For --initial-cluster-state=existing: fills in the ids, or returns RUSD_INVALID. */
extern Status remote_cluster_join(const InitialCluster *initial, NodeBootstrap *start,
								  char error[START_TEXT_BYTES]);
/* Looks for this member in the list of `peer`: by the ids in `wanted`, or by URL if its member id is 0. */
extern void remote_find_own(const DeclaredMember *peer, const NodeBootstrap *wanted,
							Sighting *seen);

#endif /* STARTUP_REMOTE_H */
