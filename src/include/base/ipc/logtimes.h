/*
 * logtimes.h
 *	  Notes when the log has reached a position, for the messages about slow requests.
 *
 * raft and walwriter note the times of each step here, by clock values that they have anyway.  Only
 * a backend whose request took long looks them up.  Steps that are close together share a place, so
 * the times are exact only to LOG_TIME_STEP_NS.  But they reach back further than the longest
 * request takes.
 *
 * src/include/base/ipc/logtimes.h
 */
#ifndef IPC_LOGTIMES_H
#define IPC_LOGTIMES_H

#include "base/ipc/shmem.h"

#define LOG_TIME_STEP_NS UINT64_C(2000000)
#define LOG_TIME_PLACES 4096 /* a power of two; enough for at least 8 s */

/* The steps that an entry of the log goes through.  Only one process notes the times of a step. */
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
	/* The newest place is places[last % LOG_TIME_PLACES]. */
	cache_aligned _Atomic uint64_t last;
	uint64_t next_ns; /* only for the writer: when it must begin to use the next place */
	LogTime places[LOG_TIME_PLACES];
} LogTimes;

/*
 * Only the process that notes this step may call this.
 *
 * It stores the time before the position, so a reader may find a new time with an old position.
 * Usually that time is wrong by less than LOG_TIME_STEP_NS.  But when the writer begins to reuse
 * the oldest place, the time in that place is wrong by much more.  Readers therefore ignore the
 * oldest place.  They read `last` after the time, to find out which place is the oldest.
 */
static inline void
log_time_note(LogTimes *times, uint64_t position, uint64_t now_ns)
{
	uint64_t last = atomic_load_explicit(&times->last, memory_order_relaxed);
	LogTime *place;

	if (now_ns >= times->next_ns)
	{
		times->next_ns = now_ns + LOG_TIME_STEP_NS;
		last++;
	}
	place = &times->places[last % LOG_TIME_PLACES];
	atomic_store_explicit(&place->time_ns, now_ns, memory_order_release);
	atomic_store_explicit(&place->position, position, memory_order_release);
	atomic_store_explicit(&times->last, last, memory_order_release);
}

/*
 * Returns when the step has reached this position in the log.  `position` needs only the low 32
 * bits.  Returns UINT64_MAX if the step has not reached it yet.  If the position is too old,
 * returns the oldest time that is known.
 */
extern uint64_t log_time_find(const LogTimes *times, uint32_t position);

#endif /* IPC_LOGTIMES_H */
