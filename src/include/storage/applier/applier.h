/*
 * applier.h
 *	  Process applier: applies committed entries to the store, publishes roots, and answers
 *	  backends.
 *
 * src/include/storage/applier/applier.h
 */
#ifndef APPLIER_APPLIER_H
#define APPLIER_APPLIER_H

#include "base/port/clock.h"
#include "base/port/fs.h"
#include "storage/pagecache/page.h"

typedef struct Applier Applier;

/*
 * Creates an applier that continues where the node has stopped.  It finds that state in
 * shm->recovered and in the control record.  `access` says how this process reads pages.
 */
extern Status applier_create(Shm *shm, FileOps *fs, const ClockOps *clock, PageAccess access,
							 int64_t quota, Applier **result);
/*
 * Applies a batch of committed entries, publishes and answers them, and does a slice of background
 * work.  Returns RUSD_AGAIN if there was nothing to do.  After an error, see applier_failure_action().
 */
extern Status applier_step(Applier *applier);

typedef enum ApplierFailure
{
	APPLIER_STOP,
	/* Background work needed a corrupt page.  It is suspended once the pager has listed the page. */
	APPLIER_RESTART,
	APPLIER_RESTART_WITHOUT_STORE /* see node_start_without_store() */
} ApplierFailure;

/* Decides what the node does after an error.  `applier` is NULL if applier_create() has failed. */
extern ApplierFailure applier_failure_action(const Shm *shm, const Applier *applier, Status status);

extern void applier_destroy(Applier *applier);

/* The exit status for APPLIER_RESTART_WITHOUT_STORE. */
#define EXIT_WITHOUT_STORE 8

does_not_return extern void applier_main(void (*log_unerased)(void));

#endif /* APPLIER_APPLIER_H */
