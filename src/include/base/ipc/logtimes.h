/*
 * logtimes.h
 *	  Records when the Raft log reached each position, for slow request warnings.
 *
 * raft and walwriter record each step with timestamps that they already have.  Only a backend with
 * a slow request looks them up.  Updates that are close together share a ring entry, so times are
 * accurate only to LOG_TIME_STEP_NS, but the ring covers more than the longest request.
 *
 * src/include/base/ipc/logtimes.h
 */
#ifndef IPC_LOGTIMES_H
#define IPC_LOGTIMES_H

#include "base/ipc/shmem.h"

#define LOG_TIME_STEP_NS UINT64_C(2000000)
#define LOG_TIME_ENTRIES 4096 /* a power of two; enough for at least 8 s */

/* The steps that a log entry goes through.  Each step has a single writer. */
typedef enum LogStep
{
	LOG_STEP_APPENDED,           /* raft */
	LOG_STEP_COMMITTED_BY_PEERS, /* raft */
	LOG_STEP_FLUSHED,            /* walwriter */
	LOG_STEP_COMMITTED_BY_FLUSH, /* walwriter */
	LOG_STEP_COUNT
} LogStep;

typedef struct LogTime
{
	_Atomic uint64_t position;
	_Atomic uint64_t time_ns; /* when the log reached this position, by the monotonic clock */
} LogTime;

typedef struct LogTimes
{
	/* The newest entry is places[last % LOG_TIME_ENTRIES]. */
	cache_aligned _Atomic uint64_t last;
	uint64_t next_ns; /* writer only: when to advance to the next entry */
	LogTime places[LOG_TIME_ENTRIES];
} LogTimes;

/*
 * Only the step's writer may call this.
 *
 * The time is stored before the position, so a reader may see a new time with an old position.  The
 * error is usually below LOG_TIME_STEP_NS, but is much larger while the oldest entry is being
 * reused.  Readers therefore ignore the oldest entry, which they identify by reading `last` after
 * the time.
 */
static inline void
log_time_record(LogTimes *times, uint64_t position, uint64_t now_ns)
{
	uint64_t last = atomic_load_explicit(&times->last, memory_order_relaxed);
	LogTime *entry;

	if (now_ns >= times->next_ns)
	{
		times->next_ns = now_ns + LOG_TIME_STEP_NS;
		last++;
	}
	entry = &times->places[last % LOG_TIME_ENTRIES];
	atomic_store_explicit(&entry->time_ns, now_ns, memory_order_release);
	atomic_store_explicit(&entry->position, position, memory_order_release);
	atomic_store_explicit(&times->last, last, memory_order_release);
}

/*
 * Returns when the step reached `position`, of which only the low 32 bits are needed.  Returns
 * UINT64_MAX if it has not yet, and the oldest known time if the position is too old.
 */
extern uint64_t log_time_find(const LogTimes *times, uint32_t position);

#endif /* IPC_LOGTIMES_H */
