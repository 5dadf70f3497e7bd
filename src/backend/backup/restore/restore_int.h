/*
 * restore_int.h
 *	  Types and functions that the files of restore/ share.
 *
 * src/backend/backup/restore/restore_int.h
 */
#ifndef RESTORE_INT_H
#define RESTORE_INT_H

#include "backup/restore/restore.h"
#include "base/utils/reason.h"
#include "etcdformat/bolt/schema.h"
#include "etcdformat/etcdlog/etcdlog.h"
#include "storage/store/store.h"

typedef struct Restore Restore;
struct Restore
{
	const RestorePlan *plan;
	EtcdLog log; /* the log of the etcd member; it has no entries if there is no log to apply */
	Shm *shm;
	Store *store;
	RaftConfiguration configuration; /* the members as they are after the last applied entry */
	uint64_t index;                  /* index of the last entry that was applied */
	/*
	 * If set, it is called with NULL before an archive's replay, and then after each entry.  Compactions
	 * then remove versions only after it has seen a point.
	 */
	Status (*observe)(Restore *restore, const WalRecordHeader *record);
	uint64_t check_pages;  /* the size at which free disk space is checked next */
	uint64_t release_page; /* the checkpoint's position at which frames are released next */
	/* For inherit.c. */
	uint64_t witness_id;
	int64_t refused_copy_at; /* the revision at which replicated data was last refused, or 0 */
	bool was_promoted;
	char *message;
	size_t message_size;
};

/* Writes the reason for a failure into restore->message, and returns `status`. */
#define restore_fail(restore, status, ...)                                                         \
	status_because(status, (restore)->message, (restore)->message_size, __VA_ARGS__)

/*
 * Applies an entry with the index restore->index + 1.  *verdict is the result of the entry itself,
 * which may be an error even if the function returns RUSD_OK.
 */
extern Status restore_entry(Restore *restore, uint32_t kind, Bytes payload, Status *verdict);
/* Does the same with an entry that consists of a body and strings. */
extern Status restore_apply(Restore *restore, uint32_t kind, Bytes body, const Bytes *strings,
							uint32_t count, Status *verdict);
/* Imports all key versions of the file.  Its leases must be in the store. */
extern Status restore_keys(Restore *restore);
/* Applies the entries of the log up to plan->log_committed. */
extern Status restore_log(Restore *restore);
/* Applies the archived log up to the user's target, after all of the file is in the store. */
extern Status restore_replay(Restore *restore);

/* Builds a store without members.  The snapshot is valid until restore_finish(). */
extern Status restore_for_reading(Restore *restore, Snapshot *snapshot);
/* Frees everything.  Returns the final status, which has a message if it is a failure. */
extern Status restore_finish(Restore *restore, Status status);

extern Status restore_defragment(Store *store);
/* Call it after each change.  It defragments a store that is about to fill the disk. */
extern Status restore_limit_growth(Restore *restore);
/* Call it while the checkpoint writes.  It may destroy the pages before `next_page`. */
extern void restore_release_frames(Restore *restore, uint64_t next_page);

/* inherit.c: before the replay, after each of its entries, and at its end. */
extern Status inherit_from_backup(Restore *restore);
/* For a snapshot that becomes an ordinary cluster: a standby's gets its source's protection. */
extern Status inherit_authentication(Restore *restore);
extern void inherit_from_entry(Restore *restore, const WalRecordHeader *record, Status verdict);
extern Status inherit_finish(Restore *restore, Status replayed);

#endif /* RESTORE_INT_H */
