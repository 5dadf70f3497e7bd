/*
 * history.h
 *	  Encodes all versions as etcd does: a KeyValue each, or the key for a deletion (MAINT-32).
 *
 * For full copies of the store.  store/events.h finds the changes in revision order.
 *
 * src/include/storage/store/history.h
 */
#ifndef STORE_HISTORY_H
#define STORE_HISTORY_H

#include "base/utils/arena.h"
#include "storage/store/events.h"

typedef struct HistorySize
{
	uint64_t records;
	uint64_t deletions;
	uint64_t bytes;
	uint64_t records_expected; /* an estimate of `records` at the end */
} HistorySize;

/* Goes through all versions twice: first to measure them, then to copy them. */
typedef struct HistoryReader HistoryReader;
/* The reader is allocated in the arena.  It may be used until history_close(). */
extern Status history_open(const Snapshot *snapshot, Arena *arena, HistoryReader **result);
/* For tests: sorts at most this many versions per scan, unless there is spare memory. */
extern void history_limit(HistoryReader *reader, uint32_t versions);
extern void history_close(HistoryReader *reader);
/*
 * Measures about `records` more records, and sets *size to the sums so far.  Returns RUSD_END when all
 * are measured.  Visits them in storage order, and notes where they are.
 */
extern Status history_measure(HistoryReader *reader, uint32_t records, HistorySize *size);
/* Returns NULL unless the reader is scanning, which history_next() repeats if memory is short. */
extern const HistorySize *history_scan_progress(const HistoryReader *reader);

typedef struct HistoryRecord
{
	int64_t main;
	uint64_t sub;
	bool is_delete;
	uint64_t length;
	ItemEncoder encoder; /* for history_read() */
} HistoryRecord;

/* Finds the next record in revision order.  After RUSD_AGAIN, call it again to continue. */
extern Status history_next(HistoryReader *reader, HistoryRecord *record);

/* The caller must not ask for more bytes than are left. */
extern Status history_read(ItemEncoder *record, const Snapshot *snapshot, uint8_t *buffer,
						   size_t length);

#endif /* STORE_HISTORY_H */
