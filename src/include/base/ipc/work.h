/*
 * work.h
 *	  Progress reporting for long-running operations.
 *
 * src/include/base/ipc/work.h
 */
#ifndef IPC_WORK_H
#define IPC_WORK_H

#include "base/ipc/area.h"
#include "base/port/clock.h"

typedef enum WorkKind
{
	WORK_NONE,
	WORK_CHECKPOINT,
	WORK_COMPACTION,
	WORK_DEFRAGMENTATION,
	WORK_SNAPSHOT_SEND,
	WORK_SNAPSHOT_FETCH,
	WORK_EXPORT_SCAN,
	WORK_EXPORT,
	WORK_HASH,
	WORK_KIND_COUNT
} WorkKind;

/* The unit of `done` and `total` depends on the kind.  `total` is 0 while it is unknown. */
static inline void
work_report_progress(BackendArea *area, WorkKind kind, uint64_t now_ns, uint64_t done,
					 uint64_t total)
{
	if (atomic_load_explicit(&area->work, memory_order_relaxed) != (uint32_t) kind)
		atomic_store_explicit(&area->work_begun_ns, now_ns, memory_order_relaxed);
	atomic_store_explicit(&area->work_done, done, memory_order_relaxed);
	atomic_store_explicit(&area->work_all, total, memory_order_relaxed);
	atomic_store_explicit(&area->work, kind, memory_order_release);
}

static inline void
work_end(BackendArea *area)
{
	atomic_store_explicit(&area->work, WORK_NONE, memory_order_relaxed);
}

/* For a job that offline tools run too, whose `area` is NULL.  WORK_NONE ends it. */
static inline void
work_show(BackendArea *area, WorkKind kind, uint64_t done, uint64_t total)
{
	if (area != NULL)
		work_report_progress(area, kind, clock_os.monotonic_ns(&clock_os), done, Max(done, total));
}

#endif /* IPC_WORK_H */
