/*
 * rehearse.h
 *	  Compares a rehearsed restore with the live cluster.
 *
 * src/bin/rusdctl/rehearse.h
 */
#ifndef RUSDCTL_REHEARSE_H
#define RUSDCTL_REHEARSE_H

#include "backup/restore/restore.h"

/*
 * Notes the cluster's revision, for which the rehearsal waits up to `wait_ns`.  Returns NULL if no
 * endpoints were given, or with a warning if none responds.
 */
extern const RestoreCheck *rehearsal_check(int64_t wait_ns, bool is_wait_given);

#endif /* RUSDCTL_REHEARSE_H */
