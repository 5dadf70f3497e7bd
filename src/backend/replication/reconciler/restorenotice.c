/*
 * restorenotice.c
 *	  Reports an automatic restore, a witness that it has dropped, and an unused recovery target.
 *
 * src/backend/replication/reconciler/restorenotice.c
 */
#include "rusd.h"

#include "base/ipc/area.h"
#include "base/ipc/process.h"
#include "base/ipc/root.h"
#include "base/port/clock.h"
#include "base/utils/config.h"
#include "base/utils/instant.h"
#include "base/utils/log.h"
#include "restorenotice.h"
#include "storage/store/restored.h"

#define UPDATE_INTERVAL_NS UINT64_C(1000000000)
#define RESTORED_NOTICE_MS (24 * UINT64_C(3600000))

/* A seed whose clock was years ahead must not leave a notice for years. */
static bool
restore_is_recent(const RestoredRecord *record)
{
	uint64_t now_ms = clock_os.wall_ns(&clock_os) / 1000000;

	return record->restored_ms != 0 &&
		   Max(now_ms, record->restored_ms) - Min(now_ms, record->restored_ms) < RESTORED_NOTICE_MS;
}

static bool
target_is_unused(const RestoredRecord *record)
{
	uint64_t target_ms = instant_of_parameter(config.restore_to_time);

	if (*config.restore_to_time != '\0')
		return target_ms == 0 || target_ms != record->target_ms;
	return config.restore_to_revision != 0 && config.restore_to_revision != record->target_revision;
}

static Status
notice_read_store(PageAccess *access, RestoredRecord *record, bool *lacks_witness)
{
	Snapshot snapshot;
	Status status = snapshot_pin(access, &snapshot);

	if (status != RUSD_OK)
		return status;
	status = store_read_restored(&snapshot, record);
	if (status == RUSD_OK && record->witness_id != 0)
		status = store_find_witness(&snapshot, &(uint64_t){0}, lacks_witness);
	snapshot_unpin(&snapshot);
	return status;
}

void
restore_notices_update(PageAccess *access, uint64_t now_ns)
{
	static uint64_t due_ns;
	RestoredRecord record = {.restored_ms = 0};
	bool lacks_witness = false;
	RootHistory history;
	LogField reached = LOG_TEXT("time-reached", "that of the backup");

	if (now_ns < due_ns || !shm_history_read(my_shm, &history))
		return;
	/* A member that is joining has no history until its snapshot arrives. */
	if (history.origin == 0 && history.id == 0)
		return;
	due_ns = now_ns + UPDATE_INTERVAL_NS;
	if (history.origin != 0 && notice_read_store(access, &record, &lacks_witness) != RUSD_OK)
		return;
	if (record.reached_ms != 0)
		reached = LOG_WALL("time-reached", record.reached_ms * 1000000);
	if (condition_set(my_area, CONDITION_RESTORED, restore_is_recent(&record), CONDITION_NO_DETAIL))
		log_warn("this cluster was restored from an archive: any later writes are missing",
				 LOG_TEXT("source", record.source), LOG_INTEGER("revision", record.revision),
				 reached, LOG_WALL("restored-at", record.restored_ms * 1000000));
	if (condition_set(my_area, CONDITION_RESTORED_WITHOUT_WITNESS, lacks_witness,
					  CONDITION_NO_DETAIL))
		log_warn("this cluster had a witness before it was restored: add one again",
				 LOG_ID("member-id", record.witness_id));
	if (condition_set(my_area, CONDITION_RESTORE_TARGET_UNUSED, target_is_unused(&record),
					  CONDITION_NO_DETAIL))
		log_warn("the data was not restored to --restore-to-time or --restore-to-revision: a "
				 "target applies only if all members are empty");
}
