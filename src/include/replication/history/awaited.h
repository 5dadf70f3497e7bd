/*
 * awaited.h
 *	  Binds a member that waits for the converted data of a takeover to the origin of that data.
 *
 * src/include/replication/history/awaited.h
 */
#ifndef HISTORY_AWAITED_H
#define HISTORY_AWAITED_H

#include "base/ipc/shmem.h"
#include "base/port/fs.h"

#define AWAITED_FILE "awaited-origin"
/* What such a member sends as ProbeReport.extra, followed by the origin in hexadecimal. */
#define AWAITED_PREFIX "awaits\n"

#define AWAITED_ADVICE                                                                             \
	"start the member that converted etcd's data with its own volume; if that is lost, stop all "  \
	"members, run rusdctl undo-takeover on the others, and replace the lost member in etcd"

/* The caller syncs the directory. */
extern Status awaited_save(FileOps *fs, uint64_t origin);
/* After recovery: sets NodeRecovered.awaited_origin, or removes the file if the data has arrived. */
extern Status awaited_load(Shm *shm, FileOps *fs);

#endif /* HISTORY_AWAITED_H */
