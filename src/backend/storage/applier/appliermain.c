/*
 * appliermain.c
 *	  Process applier: the loop around applier_step().
 *
 * src/backend/storage/applier/appliermain.c
 */
#include "rusd.h"

#include <signal.h>
#include <unistd.h>

#include "applier_int.h"
#include "base/ipc/latch.h"
#include "base/ipc/positions.h"
#include "base/ipc/process.h"
#include "base/ipc/repairs.h"
#include "base/ipc/requests.h"
#include "base/ipc/root.h"
#include "base/utils/advice.h"
#include "base/utils/config.h"
#include "base/utils/log.h"

/*
 * The applier looks for work this often even if nobody wakes it.  A broken process can delete the
 * marks of waiting backends, and a checkpoint may end without waking the applier.
 */
#define TICK_MS 100
#define HIBERNATING_TICK_MS 1000
/* How long the applier waits for the pager to record a corrupt page before it exits. */
#define CONFIRM_NS UINT64_C(2000000000)
#define CONFIRM_POLL_MS 10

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

/* Skipping the work would make this member diverge from its peers, so it exits [store-5]. */
static void
exit_if_page_is_corrupt(const Applier *applier, Status status)
{
	ApplierFailure action = applier_failure_action(my_shm, applier, status);
	uint64_t page = page_whole(atomic_load(&my_area->bad_page));
	uint64_t now;
	char name[DATA_NAME_BYTES];

	if (status != RUSD_DAMAGED || my_shm->page_failures == 0)
		return;
	now = clock_os.monotonic_ns(&clock_os);
	for (uint64_t end = now + CONFIRM_NS; now < end && !shm_data_is_corrupt(my_shm);
		 now = clock_os.monotonic_ns(&clock_os))
	{
		latch_reset(my_latch);
		(void) latch_wait(my_latch, CONFIRM_POLL_MS, WAIT_EVENT_PAGE_WANTED);
	}
	data_file_name(name, atomic_load(&my_shm->root->data_generation));
	if (action == APPLIER_STOP || (action == APPLIER_RESTART_WITHOUT_STORE && !config.corrupt_mend))
		log_stop("the applier needs a corrupt page of the data file: check the disk; run rusdctl "
				 "verify and rusdctl salvage on this member, or, if a quorum of other members is "
				 "intact, " ADVICE_REPLACE,
				 LOG_OFFLINE("verify"), LOG_SALVAGE, LOG_REPLACE(my_shm->recovered->member_id),
				 LOG_TEXT("data-dir", my_folder), LOG_TEXT("file", name),
				 LOG_UNSIGNED("page", page));
	log_error("the applier needs a corrupt page of the data file: restarting for a repair",
			  LOG_TEXT("file", name), LOG_UNSIGNED("page", page));
	_Exit(action == APPLIER_RESTART ? 1 : EXIT_WITHOUT_STORE);
}

does_not_return void
applier_main(void (*log_unerased)(void))
{
	PageAccess access = {.shm = my_shm, .area = my_area, .slot = my_slot, .wait = page_wait_latch};
	int64_t quota = config_quota() == UINT64_MAX ? -1 : (int64_t) config_quota();
	Applier *applier;
	Told told = {.removed = false};
	Status status;

	/* A write needs one leaf.  What lies around it in the file would only displace other pages. */
	page_read_at_random(my_shm);
	status = applier_create(my_shm, my_fs, &clock_os, access, quota, &applier);
	exit_if_page_is_corrupt(NULL, status);
	if (status != RUSD_OK)
		log_stop("could not open the store", LOG_TEXT("error", status_text(status)));
	applier->log_unerased = log_unerased;
	applier_load_times(applier);
	(void) config_auto_compaction(&config, &applier->times.retention_ns, &(uint64_t){0});
	if (config_gate("CompactHashCheck"))
		whole_hash_most_bytes = UINT64_MAX;
	for (;;)
	{
		latch_reset(my_latch);
		do
		{
			warming_step(my_shm, clock_os.monotonic_ns(&clock_os));
			status = applier_step(applier);
			wake_postmaster(&told);
		} while (status == RUSD_OK);
		if (applier->wal_is_unreadable)
			_Exit(EXIT_REPAIR);
		exit_if_page_is_corrupt(applier, status);
		if (status != RUSD_AGAIN)
			log_stop("the applier cannot continue", LOG_TEXT("error", status_text(status)));
		if (stop_requested)
			break;
		page_trim_tables(my_shm, TABLES_MOST + frames_allowed(my_shm) * TABLES_FOR_BUFFER);
		(void) latch_wait(my_latch,
						  atomic_load(&my_shm->positions->applier_hibernates) ? HIBERNATING_TICK_MS
																			  : TICK_MS,
						  WAIT_EVENT_APPLIER_MAIN);
	}
	applier_destroy(applier);
	exit(0);
}
