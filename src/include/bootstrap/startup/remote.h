/*
 * remote.h
 *	  What a member without data learns from the members in --initial-cluster.  For the startup process.
 *
 * src/include/bootstrap/startup/remote.h
 */
#ifndef STARTUP_REMOTE_H
#define STARTUP_REMOTE_H

#include "base/utils/config.h"
#include "bootstrap/startup/signs.h"
#include "bootstrap/startup/startup.h"
#include "replication/peer/request.h"

#define REMOTE_ERROR_SIZE PEER_ERROR_SIZE

/* What the other founders have said. */
typedef struct Founders
{
	bool is_running;              /* the cluster has had a leader, and still expects this member */
	const InitialMember *stalled; /* one that accepts connections but does not respond, or NULL */
	char sign[CANDIDATE_REASON_BYTES];
} Founders;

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
								  char error[REMOTE_ERROR_SIZE]);
/* For "new": returns RUSD_INVALID if this member has run before, or a founder has etcd's data. */
extern Status remote_ask_founders(const InitialCluster *initial, const NodeBootstrap *start,
								  Founders *founders, char error[REMOTE_ERROR_SIZE]);
/*
 * For "auto": asks `peer` for the member with this one's peer URLs, and fills in its ids.  Returns
 * RUSD_MEMBER_EXISTS if that member has run before, and RUSD_OK only if it has not.
 */
extern Status remote_find_own(const DeclaredMember *peer, NodeBootstrap *found);

#endif /* STARTUP_REMOTE_H */
