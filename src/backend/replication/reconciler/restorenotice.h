/*
 * restorenotice.h
 *	  The conditions that follow an automatic restore.
 *
 * src/backend/replication/reconciler/restorenotice.h
 */
#ifndef RECONCILER_RESTORENOTICE_H
#define RECONCILER_RESTORENOTICE_H

#include "storage/store/store.h"

/* Raises or clears them.  It works at most once per second. */
extern void restore_notices_update(PageAccess *access, uint64_t now_ns);

#endif /* RECONCILER_RESTORENOTICE_H */
