/*
 * shmem_int.h
 *	  The list of regions, for the files of ipc/.
 *
 * src/backend/base/ipc/shmem_int.h
 */
#ifndef SHMEM_INT_H
#define SHMEM_INT_H

#include "base/ipc/shmem.h"

enum
{
#define RUSD_REGION(field, type, backends, owner, size, what) SHM_REGION_##field,
#include "base/ipc/shmemlist.h"
#undef RUSD_REGION
	SHM_REGION_COUNT
};

/* ---- publish.c: states of several words under a change count [ipc-5] ---- */
extern void publish_words(_Atomic uint64_t *change_count, _Atomic uint64_t *words,
						  const void *state, size_t bytes);
/* Returns false if the writer is changing the state at this moment. */
extern bool try_read_words(const _Atomic uint64_t *change_count, const _Atomic uint64_t *words,
						   void *state, size_t bytes);

/*
 * For tables that only the applier writes, with a count of changes.  An odd count tells readers that the
 * table is being changed.  What is stored in between must be stored with release.
 */
static inline void
table_begin_change(_Atomic uint64_t *change_count)
{
	uint64_t count = atomic_load_explicit(change_count, memory_order_relaxed);

	atomic_store_explicit(change_count, count + 1, memory_order_relaxed);
}

static inline void
table_end_change(_Atomic uint64_t *change_count)
{
	uint64_t count = atomic_load_explicit(change_count, memory_order_relaxed);

	atomic_store_explicit(change_count, count + 1, memory_order_release);
}

#endif /* SHMEM_INT_H */
