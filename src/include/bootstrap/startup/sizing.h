/*
 * sizing.h
 *	  Shared memory sizes, connection and process limits, and the memory bound.
 *
 * src/include/bootstrap/startup/sizing.h
 */
#ifndef STARTUP_SIZING_H
#define STARTUP_SIZING_H

#include "base/ipc/shmem.h"

/* Connections allowed beyond --max-connections, so that nobody is locked out. */
#define RESERVE_SPARE(limit) ((limit) / 8 + 1) /* for addresses with few connections */
#define RESERVE_METRICS 6                      /* for --listen-metrics-urls */
#define RESERVE_UNIX 3
#define RESERVE_LOCAL 3 /* for TCP clients on this machine */
#define RESERVE_TOTAL (RESERVE_METRICS + RESERVE_UNIX + RESERVE_LOCAL)
#define WITH_RESERVES(limit) ((limit) + RESERVE_SPARE(limit) + RESERVE_TOTAL)

#define POOL_BACKENDS_MAX 64

extern bool sizing_layout(ShmLayout *layout);
/* What the flags ask for, and what the system allows. */
typedef struct BackendLimits
{
	uint64_t connections;
	uint64_t dedicated;
	bool isolates; /* the operator has ruled out the pool */
	uint64_t processes;
	uint64_t files; /* per process */
	uint64_t slots;
} BackendLimits;

/* Sets the layout's connection limits and slot groups.  Returns the number of backend slots. */
extern uint32_t sizing_backends(ShmLayout *layout, const BackendLimits *limits);
/* Returns the size of the log segments of a new member, in bytes. */
extern uint64_t sizing_segment_bytes(void);
/* Logs how much memory this configuration can use at most. */
extern void sizing_log_bound(const ShmLayout *layout);
/* Warns if that is more than `memory` bytes. */
extern void sizing_warn_of_excess(const ShmLayout *layout, uint64_t memory);
/* Returns the memory limit at startup, in bytes. */
extern uint64_t sizing_memory(void);
extern bool sizing_buffers_are_explicit(void);
/* Returns how many of the layout's buffers a node with this memory limit may use. */
extern uint64_t sizing_buffers_within(const ShmLayout *layout, uint64_t memory);
/* Returns how many frames fit into the memory of the connection slots that are not in use. */
extern uint64_t sizing_unused_frames(const ShmLayout *layout, uint64_t slots_in_use);

#endif /* STARTUP_SIZING_H */
