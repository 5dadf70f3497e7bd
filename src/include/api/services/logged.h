/*
 * logged.h
 *	  Translates requests from etcd's WAL into rusd's Raft log entries.
 *
 * etcd logs a request as the client sent it, and checks permissions only at apply time.  rusd
 * checks them before it proposes, and logs transactions as programs.  The translation therefore
 * also checks permissions and compiles transactions.
 *
 * src/include/api/services/logged.h
 */
#ifndef SERVICES_LOGGED_H
#define SERVICES_LOGGED_H

#include "base/format/entry.h"
#include "base/utils/arena.h"
#include "storage/store/snapshot.h"

/* A log entry without its EntryHeader: the body, then its strings. */
typedef struct TranslatedEntry
{
	uint32_t kind; /* ENTRY_EMPTY: the request changes nothing */
	Bytes body;
	Bytes strings[3];
} TranslatedEntry;

/*
 * Translates `request`, an encoded etcdserverpb.InternalRaftRequest, into *entry, which points into
 * the arena.  `snapshot` is the state that it will be applied to.  Returns RUSD_INVALID if the
 * request is corrupt or of an unknown type.
 *
 * Sets *field to the number of the field that holds the change, such as `put`, or to 0 if none
 * does.
 */
extern Status etcd_request_translate(const Snapshot *snapshot, Bytes request, Arena *arena,
									 TranslatedEntry *entry, uint32_t *field);
/* Does the request change data?  Also true for an unknown request type. */
extern bool etcd_request_changes_data(Bytes request);
/* Counts the operations of the request, in all branches if it is a transaction. */
extern uint64_t etcd_request_operations(Bytes request);

#endif /* SERVICES_LOGGED_H */
