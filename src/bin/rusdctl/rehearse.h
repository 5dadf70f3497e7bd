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
 * Notes the cluster's revision, which the archive must reach within `wait_ns`.  Returns NULL if no
 * endpoints were given, or with a warning if none responds.
 */
extern const RestoreCheck *rehearsal_check(int64_t wait_ns);

#endif /* RUSDCTL_REHEARSE_H */
