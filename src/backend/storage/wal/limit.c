/*
 * limit.c
 *	  Counts repairs, so that a dying disk stops its member instead of being repaired for ever.
 *
 * The times are in wal/state, which needs no new disk space.  The reset is a time and not an action,
 * so it needs no write, and a flag that is left behind does not disable the limit.
 *
 * src/backend/storage/wal/limit.c
 */
#include "rusd.h"

#include "base/ipc/latch.h"
#include "base/ipc/positions.h"
#include "base/ipc/slot.h"
#include "storage/wal/repair.h"

void
repair_limit_count(WalStateBody *body, int64_t now)
{
	memmove(body->repaired_at + 1, body->repaired_at, REPAIR_LIMIT * sizeof(int64_t));
	body->repaired_at[0] = Max(now, 1);
}

/* The clock may have been set back, so the window extends in both directions. */
uint32_t
repair_limit_recent(const WalStateBody *body, int64_t reset, int64_t now)
{
	uint32_t recent = 0;

	for (size_t i = 0; i < lengthof(body->repaired_at); i++)
	{
		int64_t time = body->repaired_at[i];

		recent += time > Max(reset, 0) && Max(time, now) - Min(time, now) < REPAIR_WINDOW_S;
	}
	return recent;
}

bool
repair_limit_is_exceeded(const WalStateBody *body, int64_t reset, char *message,
						 size_t message_size)
{
	int64_t latest = 0;

	if (repair_limit_recent(body, reset, body->repaired_at[0]) <= REPAIR_LIMIT)
		return false;
	for (size_t i = 0; i < lengthof(body->repaired_at); i++)
		latest = Max(latest, body->repaired_at[i]);
	(void) snprintf(
		message, message_size,
		"corruption was found again after %d repairs within 24 hours: replace the disk, "
		"or start this member with --repair-count-reset=%" PRId64 " to continue",
		REPAIR_LIMIT, latest);
	return true;
}

bool
data_repair_begin(Shm *shm)
{
	if (atomic_exchange(&shm->segments->data_repair_wanted, 1) == 0)
		latch_set(&shm->latches[PROC_WALWRITER]);
	return atomic_load(&shm->segments->data_repair_counted) != 0;
}

void
data_repair_end(Shm *shm)
{
	if (atomic_exchange(&shm->segments->data_repair_wanted, 0) != 0)
		latch_set(&shm->latches[PROC_WALWRITER]);
}
