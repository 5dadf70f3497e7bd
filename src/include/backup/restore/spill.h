/*
 * spill.h
 *	  Bounds the memory of offline commands, whatever the size of the data.
 *
 * src/include/backup/restore/spill.h
 */
#ifndef RESTORE_SPILL_H
#define RESTORE_SPILL_H

#include "base/ipc/shmem.h"

/* A store up to this size needs no temporary file. */
#define SPILL_AFTER_BYTES (UINT64_C(32) << 20)

/* Starts to limit how much is resident of `source`, which must be a shared file mapping or empty. */
extern void spill_begin(Bytes source);
/*
 * Extends the limit to the frames, which must be unused, and to the data file.  The frames after
 * SPILL_AFTER_BYTES get a temporary file.  If this returns false with errno, they stay in memory.
 */
extern bool spill_frames(Shm *shm, const char *directory);
/* These change what is limited after spill_begin().  spill_frames() includes spill_watch(). */
#define SPILL_WATCHED_MAX 40
extern void spill_watch(const Shm *shm);
extern void spill_forget(const Shm *shm);
/* The same for a shared file mapping.  *mapping must not change while it is watched. */
extern void spill_watch_file(const Bytes *mapping);
extern void spill_forget_file(const Bytes *mapping);
/* Must be called before any of these is unmapped. */
extern void spill_end(void);

#endif /* RESTORE_SPILL_H */
