/*
 * rusd.h
 *	  First include of every server file.
 *
 * src/include/rusd.h
 */
#ifndef RUSD_H
#define RUSD_H

#include "base/utils/status.h"
#include "c.h"

/*
 * The versions that rusd reports to clients.  Some clients use a feature only if the server reports
 * a certain version or a newer one (CLIENT-30).
 */
#define ETCD_VERSION_STRING "3.7.1"
#define ETCD_CLUSTER_VERSION_STRING "3.7.0"

#endif /* RUSD_H */
