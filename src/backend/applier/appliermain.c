/*
 * appliermain.c
 *	  Process applier: the loop around applier_step().
 *
 * src/backend/applier/appliermain.c
 */
#include "rusd.h"

#include <signal.h>
#include <unistd.h>

#include "applier_int.h"
#include "ipc/latch.h"
#include "ipc/process.h"
#include "ipc/requests.h"
#include "ipc/root.h"
#include "utils/config.h"
#include "utils/log.h"

/*
 * The applier looks for work this often even if nobody wakes it.  A broken process can delete the
 * marks of waiting backends, and a checkpoint may end without waking the applier.
 */
#define TICK_MS 100

/*
 * The values at the previous call of wake_postmaster().  The postmaster is woken only if one of
 * them has changed.
 */
typedef struct Told
{
	uint64_t to_kill;
	uint64_t members; /* the change count of the configuration */
	bool removed;
} Told;

/*
 * Wakes the postmaster by SIGCHLD, because the postmaster waits for this signal anyway.  If the
 * parent is not the postmaster but another program, the signal does no harm, because programs
 * ignore SIGCHLD by default.
 */
static void
wake_postmaster(Told *told)
{
	uint64_t name = atomic_load_explicit(&my_shm->requests->backend_to_kill, memory_order_relaxed);
	uint64_t members =
		atomic_load_explicit(&my_shm->configuration->change_count, memory_order_relaxed);

	bool removed =
		atomic_load_explicit(&my_shm->requests->member_removed, memory_order_relaxed) != 0;

	if ((name != 0 && name != told->to_kill) || members != told->members ||
		removed != told->removed)
		(void) kill(getppid(), SIGCHLD);
	*told = (Told){name, members, removed};
}

does_not_return void
applier_main(void)
{
	PageAccess access = {.shm = my_shm, .area = my_area, .slot = my_slot, .wait = page_wait_latch};
	int64_t quota = config_quota() == UINT64_MAX ? -1 : (int64_t) config_quota();
	Applier *applier;
	Told told = {.removed = false};
	uint64_t tables;
	Status status;

	/* A write needs one leaf.  What lies around it in the file would only displace other pages. */
	page_read_at_random(my_shm);
	status = applier_create(my_shm, my_fs, &clock_os, access, quota, &applier);
	if (status != RUSD_OK)
		log_stop("the store cannot be opened", LOG_TEXT("error", status_text(status)));
	if (config_gate("CompactHashCheck"))
		whole_hash_most_bytes = UINT64_MAX;
	tables = TABLES_MOST + my_shm->layout.buffer_count * TABLES_FOR_BUFFER;
	for (;;)
	{
		latch_reset(my_latch);
		do
		{
			warming_step(my_shm, clock_os.monotonic_ns(&clock_os));
			status = applier_step(applier);
			wake_postmaster(&told);
		} while (status == RUSD_OK);
		if (status != RUSD_AGAIN)
			log_stop("the applier cannot go on", LOG_TEXT("error", status_text(status)));
		if (stop_requested)
			break;
		page_trim_tables(my_shm, tables);
		(void) latch_wait(my_latch, TICK_MS, WAIT_EVENT_APPLIER_MAIN);
	}
	applier_destroy(applier);
	exit(0);
}
