/*
 * force.h
 *	  The request of "rusdctl force-new-cluster", which is a file next to the member's data.
 *
 * rusdctl creates it empty, and sends SIGHUP if the server runs.  The server writes the outcome into
 * it, so that it acts on a request only once.
 *
 * src/include/replication/membership/force.h
 */
#ifndef MEMBERSHIP_FORCE_H
#define MEMBERSHIP_FORCE_H

#include "base/port/fs.h"
#include "replication/membership/decide.h"
#include "storage/pagecache/checkpoint.h" /* FORCE_FILE */

/* The outcome is one line, which begins with one of these. */
#define FORCE_DONE "done: "
#define FORCE_REFUSED "refused: "
#define FORCE_OUTCOME_BYTES (START_TEXT_BYTES + 16)

/* An order that lies in a file expires, because the cluster may have changed since it was given. */
#define ORDER_VALID_MINUTES 10

/* Does the file exist, and has its order not expired?  For the operating system's FileOps only. */
extern bool order_is_fresh(FileOps *fs, const char *name);

extern bool force_is_requested(FileOps *fs);
/* Logs the outcome and makes it durable.  Stops the node if the request would stay pending. */
extern void force_settle(FileOps *fs, bool is_done, const char *text);
/* The same, for a reason without placeholders. */
extern void force_settle_for(FileOps *fs, bool is_done, StartReason reason);

#endif /* MEMBERSHIP_FORCE_H */
