/*
 * ipc_fixture.h
 *	  Small segments for tests, and writes that are expected to fault.
 *
 * test/unit/ipc_fixture.h
 */
#ifndef IPC_FIXTURE_H
#define IPC_FIXTURE_H

#include "ipc/shmem.h"

#if defined(__SANITIZE_THREAD__)
#define UNDER_TSAN 1
#elif defined(__has_feature)
#if __has_feature(thread_sanitizer)
#define UNDER_TSAN 1
#endif
#endif
#ifndef UNDER_TSAN
#define UNDER_TSAN 0
#endif

#define FIXTURE_LOG_BYTES (1 << 20)

/* 5 + backends slots, FIXTURE_LOG_BYTES of WAL buffers, 1,024 frames. */
extern Shm *fixture_shm(uint32_t backends, bool sealed);
extern Shm *fixture_shm_with_log(uint32_t backends, bool sealed, uint32_t log_bytes);

/* Whether writing (or reading) this byte raises SIGSEGV or SIGBUS.  Does not change the byte. */
extern bool write_faults(volatile uint8_t *at);
extern bool read_faults(const volatile uint8_t *at);

/* FNV-1a. */
extern uint64_t fixture_hash(const uint8_t *bytes, size_t length);

/*
 * Does the work of the walwriter: flushes everything that is appended if disk_works, publishes the
 * commit position, and makes segments ready.  Returns true if there was something to flush.
 */
extern bool fixture_flush(Shm *shm, bool disk_works);

/* A repeatable stream of numbers. */
extern uint64_t fixture_random(uint64_t *seed);

#endif /* IPC_FIXTURE_H */
