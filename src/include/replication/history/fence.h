/*
 * fence.h
 *	  The witnesses that --force-new-cluster has removed, and whose records are not fenced yet.
 *
 * Each has a file "fence.ID" with its URL.  The file is durable before the WAL changes, and exists
 * until the record is fenced (peer/witness.c) or the operator deletes it.
 *
 * src/include/replication/history/fence.h
 */
#ifndef HISTORY_FENCE_H
#define HISTORY_FENCE_H

#include "base/ipc/requests.h"
#include "base/port/fs.h"
#include "base/utils/config.h"

#define FENCE_FILE_PREFIX "fence."
#define FENCE_NAME_BYTES (sizeof(FENCE_FILE_PREFIX) + 16)
/* Enough for a TLS handshake and two requests to a distant witness. */
#define FENCE_WAIT_NS UINT64_C(3000000000)

/* For node_force_single(): writes a file for each witness that the recovered member may have. */
extern Status fence_prepare(Shm *shm, FileOps *fs);
/* For node_start(): sets shm->requests->fence_pending according to the files. */
extern Status fence_resume(Shm *shm, FileOps *fs);

/*
 * Must a starting member still wait for the fence before it serves clients?  The wait is limited,
 * because disaster recovery cannot depend on the witness.  *deadline_ns is initially 0.
 */
static inline bool
fence_delays_serving(const Shm *shm, uint64_t now_ns, uint64_t *deadline_ns)
{
	if (atomic_load(&shm->requests->fence_pending) == 0)
		return false;
	if (*deadline_ns == 0)
		*deadline_ns = now_ns + FENCE_WAIT_NS;
	return now_ns < *deadline_ns;
}

/* Advances *witness_id, initially 0, to the next witness.  Returns RUSD_END after the last one. */
extern Status fence_next(FileOps *fs, uint64_t *witness_id);
extern void fence_file_name(uint64_t witness_id, char name[FENCE_NAME_BYTES]);
/* The URL has no WITNESS_URL prefix. */
extern Status fence_read_url(FileOps *fs, uint64_t witness_id, char url[CONFIG_URL_SIZE]);
extern Status fence_remove(FileOps *fs, uint64_t witness_id);

#endif /* HISTORY_FENCE_H */
