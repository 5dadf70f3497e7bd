/*
 * logged.h
 *	  Translates requests from a log of etcd into log entries of rusd.
 *
 * etcd writes a request into its log as the client has sent it, and checks the user's rights only
 * when it applies the entry.  rusd checks the rights before it proposes an entry, and its log has
 * transactions as programs.  So this translation also checks the rights, and turns transactions
 * into programs.
 *
 * src/include/api/services/logged.h
 */
#ifndef SERVICES_LOGGED_H
#define SERVICES_LOGGED_H

#include "base/format/entry.h"
#include "base/utils/arena.h"
#include "storage/store/snapshot.h"

/* A log entry without its EntryHeader: the body, then its strings. */
typedef struct LoggedEntry
{
	uint32_t kind; /* ENTRY_EMPTY: the request changes nothing */
	Bytes body;
	Bytes strings[3];
} LoggedEntry;

/*
 * Translates a request from a log of etcd into an entry of rusd.  *entry lies in the arena.
 * `request` is an encoded etcdserverpb.InternalRaftRequest.  `snapshot` is the state to which the
 * request will be applied.  Returns RUSD_INVALID if the request is damaged, or if this program does
 * not know its kind.
 *
 * *field becomes the field of InternalRaftRequest that says what to change, such as `put`, or 0 if
 * there is none.
 */
extern Status logged_translate(const Snapshot *snapshot, Bytes request, Arena *arena,
							   LoggedEntry *entry, uint32_t *field);
/* Does the request change data?  Also true if this program does not know its kind. */
extern bool logged_changes_data(Bytes request);
/* Counts the operations of the request, in all branches if it is a transaction. */
extern uint64_t logged_operations(Bytes request);

#endif /* SERVICES_LOGGED_H */
