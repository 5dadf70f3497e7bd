/*
 * reconciler.h
 *	  The process that carries out automatic membership, and checks "rusdctl force-new-cluster".
 *
 * src/include/replication/reconciler/reconciler.h
 */
#ifndef RECONCILER_RECONCILER_H
#define RECONCILER_RECONCILER_H

#include "base/format/logposition.h"

/* The exit status with which it asks the postmaster to restart the node as a new cluster. */
#define EXIT_FORCE 6
#define EXIT_FORCE_UNCOMPARED 12 /* the same, but it could not read the archive */
/* The exit status with which it ends the delay of --shutdown-quorum-wait. */
#define EXIT_MAY_STOP 9

does_not_return extern void reconciler_main(bool (*archived_end)(uint64_t history_id,
																 LogPosition *end));

#endif /* RECONCILER_RECONCILER_H */
