/*
 * awaited.c
 *	  Stores the origin of the data that a member waits for after a takeover from etcd.
 *
 * src/backend/replication/history/awaited.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "base/port/smallfile.h"
#include "base/utils/log.h"
#include "replication/history/awaited.h"
#include "storage/wal/recovery.h"

/* The file holds the origin and its complement, which reveals corruption. */
Status
awaited_save(FileOps *fs, uint64_t origin)
{
	const uint64_t record[2] = {origin, ~origin};

	Check(origin != 0);
	return fs_status(fs_write_small(fs, AWAITED_FILE, O_CREAT | O_TRUNC, record, sizeof(record)));
}

Status
awaited_load(Shm *shm, FileOps *fs)
{
	NodeRecovered *found = shm->recovered;
	int file = fs->open(fs, AWAITED_FILE, O_RDONLY);
	uint64_t record[2] = {0, 0};
	int64_t result;

	if (file < 0)
		return file == -ENOENT ? RUSD_OK : fs_status(file);
	result = fs->pread(fs, file, record, sizeof(record), 0);
	fs->close(fs, file);
	/* The data arrives as a Raft snapshot, before any entry. */
	if (found->applied_index != 0 || found->last_index != 0)
		return fs_status(fs->unlink(fs, AWAITED_FILE));
	if (result < 0)
		return fs_status(result);
	if (result != sizeof(record) || record[0] != ~record[1])
		return RUSD_DAMAGED;
	found->awaited_origin = record[0];
	log_info("the takeover from etcd is unfinished: this member waits for the converted data, and "
			 "accepts no other",
			 LOG_ID("origin", record[0]));
	return RUSD_OK;
}
