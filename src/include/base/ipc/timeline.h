/*
 * timeline.h
 *	  What this member knows about when revisions happened, and its records of large deletes.
 *
 * The applier writes both (applier/times.c, applier/deletes.c), the collector saves them
 * (ipc/timelinefile.h), and backends read them (views/timeline.c).  Times are milliseconds
 * since 1970 by this member's clock.
 *
 * src/include/base/ipc/timeline.h
 */
#ifndef IPC_TIMELINE_H
#define IPC_TIMELINE_H

#include "base/ipc/shmem.h"

/* ---- revision times ---- */

/* Continuous writes add one span per second, so this is more than a day. */
#define TIMELINE_SPANS 90000
/* A span grows for this long.  It is also how far the clock may go back without counting as a step. */
#define SPAN_MS 1000

/* Consecutive revisions, each of which happened between two times. */
typedef struct RevisionSpan
{
	int64_t first;
	int64_t last;
	uint64_t earliest_ms; /* 0: no lower bound */
	uint64_t latest_ms;
} RevisionSpan;

/* Are the bounds close enough to be shown as a time? */
static inline bool
span_is_known(const RevisionSpan *span)
{
	return span->latest_ms - span->earliest_ms <= 2 * SPAN_MS;
}

/* ---- large deletes ---- */

#define TIMELINE_DELETES 256
#define DELETED_KEY_BYTES 128

/* The values are stored. */
typedef enum DeleteKind
{
	DELETE_NONE,
	DELETE_RANGE,
	DELETE_TRANSACTION,
	DELETE_BURST,
	DELETE_LEASE_REVOKED,
	DELETE_LEASE_EXPIRED,
	DELETE_KIND_COUNT
} DeleteKind;

/* A number of deleted keys, and a range that contains them.  Its ends are cut to fit. */
typedef struct DeletedKeys
{
	uint64_t count;
	uint32_t key_length;
	uint32_t end_length; /* 0: the range has no end */
	uint8_t key[DELETED_KEY_BYTES];
	uint8_t end[DELETED_KEY_BYTES];
} DeletedKeys;

/* The fields are those of FiguresDelete in admin.proto. */
typedef struct LargeDelete
{
	uint64_t kind; /* DeleteKind */
	uint64_t recorded_ms;
	uint64_t time_ms;
	int64_t revision;
	int64_t last_revision;
	int64_t lease;
	uint64_t member_id;
	uint64_t suppressed;
	uint64_t suppressed_keys;
	DeletedKeys keys;
	char user[128]; /* terminated, but not escaped */
	char address[64];
} LargeDelete;

/* ---- the region ---- */

/*
 * Spans are numbered consecutively, and [begin, end) exist.  Within an epoch, a number keeps its
 * meaning and a delete is only ever replaced by another one.  The epoch is 0 until the applier has
 * checked that the spans from the file belong to the store, and readers see nothing until then.
 */
typedef struct TimelineExtent
{
	uint64_t epoch;
	uint64_t begin;
	uint64_t end;
} TimelineExtent;

typedef struct Timeline
{
	/*
	 * Written by raft: entries up to late_index may have been committed long before this member
	 * learned of it, though not before late_after_ns (monotonic; 0: no bound).
	 */
	cache_aligned _Atomic uint64_t late_index;
	_Atomic uint64_t late_after_ns;
	/* Covers the extent and the spans, except that the newest span grows without it. */
	cache_aligned _Atomic uint64_t change_count;
	_Atomic uint64_t epoch;
	_Atomic uint64_t begin;
	_Atomic uint64_t end;
	/* A revision from before the start that is older than a periodic retention, or 0. */
	_Atomic int64_t expired;
	struct
	{
		_Atomic uint64_t change_count;
		_Atomic uint64_t words[sizeof(LargeDelete) / sizeof(uint64_t)];
	} deletes[TIMELINE_DELETES];
	struct TimelineSlot
	{
		_Atomic int64_t first;
		_Atomic int64_t last;
		_Atomic uint64_t earliest_ms;
		_Atomic uint64_t latest_ms;
	} spans[TIMELINE_SPANS];
} Timeline;

/* ---- the applier ---- */

/* Removes all spans and hides the timeline.  The next span gets the number `begin`. */
extern void timeline_reset(Timeline *timeline, uint64_t begin);
extern void timeline_set_epoch(Timeline *timeline, uint64_t epoch);
/* Returns false if there is no span. */
extern bool timeline_newest(const Timeline *timeline, RevisionSpan *span);
/*
 * Returns false, and adds nothing, unless the revisions follow those of the newest span and neither
 * time is below that span's.
 */
extern bool timeline_append(Timeline *timeline, const RevisionSpan *span);
/* Adds the following revisions, up to `last`, to the newest span. */
extern void timeline_extend(Timeline *timeline, int64_t last, uint64_t latest_ms);
/*
 * Forgets everything after `revision`, and spans that end after `time_ms`.  If there was any, begins
 * `epoch` and returns true.
 */
extern bool timeline_truncate(Timeline *timeline, int64_t revision, uint64_t time_ms,
							  uint64_t epoch);
extern void timeline_write_delete(Timeline *timeline, uint32_t index, const LargeDelete *record);

/* ---- any process: these return false if the applier is writing, and can be called again ---- */

/* Copies up to *count spans, from the number Max(from, extent->begin) on, and sets *count. */
extern bool timeline_copy(const Timeline *timeline, uint64_t from, RevisionSpan *spans,
						  uint32_t *count, TimelineExtent *extent);
/* An unused record has the kind DELETE_NONE. */
extern bool timeline_read_delete(const Timeline *timeline, uint32_t index, LargeDelete *record);

/* The fields are those of RevisionTimesRequest and RevisionTimesResponse in admin.proto. */
typedef struct TimelineQuery
{
	int64_t from_revision;
	uint32_t limit;
	uint64_t at_ms;
	int64_t revision; /* of the store */
	uint64_t now_ms;  /* spans in the future predate a clock step, and are ignored */
} TimelineQuery;

typedef struct TimelineResult
{
	uint32_t count;
	bool more;
	RevisionSpan oldest; /* zeros if there is none */
	int64_t at_min;
	int64_t at_max;
	bool at_known;
} TimelineResult;

/* `spans` has room for query->limit. */
extern bool timeline_query(const Timeline *timeline, const TimelineQuery *query,
						   RevisionSpan *spans, TimelineResult *result);

/* ---- records ---- */

/* Adds `count` keys in a range, given as in a DeleteRangeRequest. */
extern void deleted_keys_add(DeletedKeys *keys, Bytes key, Bytes range_end, uint64_t count);
extern void deleted_keys_merge(DeletedKeys *keys, const DeletedKeys *more);
/* Returns the range's end as in a DeleteRangeRequest. */
extern Bytes deleted_keys_end(const DeletedKeys *keys);
extern const char *delete_kind_name(DeleteKind kind);

#endif /* IPC_TIMELINE_H */
