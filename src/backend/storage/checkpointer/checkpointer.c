/*
 * checkpointer.c
 *	  Process checkpointer: writes changed pages of the cache to the data file from time to time.
 *
 * It may block only on the data file.
 *
 * src/backend/storage/checkpointer/checkpointer.c
 */
#include "rusd.h"

#include "base/ipc/latch.h"
#include "base/ipc/positions.h"
#include "base/ipc/process.h"
#include "base/ipc/work.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "storage/checkpointer/checkpointer.h"
#include "storage/checkpointer/scrubber.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/pagecache/page.h"

/* The process checks at least this often whether a checkpoint is due. */
#define CHECKPOINTER_TICK_MS 100
/* The same while nothing is written [applier-10]. */
#define HIBERNATING_TICK_MS 1000
/*
 * While the process waits until readers have released frames, it checks their progress at this
 * interval.
 */
#define READERS_MS 2
/* How long the process pauses after each few hundred KiB of a checkpoint that is not urgent. */
#define REST_MS 25
/*
 * A checkpoint begins when the log has grown by this much, by CHECKPOINT_ENTRIES or by CHECKPOINT_CHANGES.
 * It is to be done when half as much has been added.  If it keeps that pace, a recovery replays up to one
 * and a half times this amount.
 */
#define CHECKPOINT_LOG_BYTES (384 * UINT64_C(1024) * 1024)
#define LEAST_LOG_BYTES (8 * UINT64_C(1024) * 1024)

/* If the data file has little in it, it has blocks for this number of further pages: 4 MiB. */
#define RESERVE_PAGES 512

static void
checkpointer_show_work(const Checkpointer *checkpointer)
{
	uint64_t all;
	uint64_t written = checkpointer_written(checkpointer, &all);

	if (all > 0)
		work_report_progress(my_area, WORK_CHECKPOINT, clock_os.monotonic_ns(&clock_os),
							 written * PAGE_BYTES, all * PAGE_BYTES);
	else
		work_end(my_area);
}

static void
checkpointer_work(Checkpointer *checkpointer, Scrubber *scrubber,
				  FollowMemoryLimit *follow_memory_limit)
{
	/*
	 * The number of the durable root at the latest warning, plus 1, or 0 if there was no warning.
	 * While checkpoints fail, the durable root stays the same, and the warning is not repeated.
	 */
	static uint64_t told;
	Status status;

	do
	{
		latch_reset(my_latch);
		follow_memory_limit(my_shm);
		checkpointer_check_file(checkpointer);
		if (scrubber_step(scrubber) != RUSD_OK)
			log_stop("could not rewrite a corrupt page: stopping because the contents of the disk "
					 "are unknown");
		status = checkpointer_step(checkpointer);
		checkpointer_show_work(checkpointer);
		page_trim_tables(my_shm, TABLES_MOST);
		if (status == RUSD_OK && !stop_requested && checkpointer_may_sleep(checkpointer))
			(void) latch_wait(my_latch, REST_MS, WAIT_EVENT_CHECKPOINTER_MAIN);
	} while (status == RUSD_OK);
	if (status == RUSD_NO_ROOM)
	{
		uint64_t durable = atomic_load(&my_shm->positions->durable_root);

		if (told != durable + 1)
			log_warn("no disk space for a new checkpoint: the previous one remains valid",
					 LOG_UNSIGNED("root", durable));
		told = durable + 1;
	}
	else if (status != RUSD_AGAIN)
		log_stop("checkpoint failed", LOG_TEXT("error", status_text(status)));
}

/* On a small disk the log must not take the room that the data need. */
static uint64_t
log_bytes(void)
{
	int64_t room = my_fs->room == NULL ? -1 : my_fs->room(my_fs);

	if (room < 0)
		return CHECKPOINT_LOG_BYTES;
	return Min(CHECKPOINT_LOG_BYTES, Max((uint64_t) room / 4, LEAST_LOG_BYTES));
}

static int
checkpointer_sleep_ms(const Checkpointer *checkpointer, const Scrubber *scrubber)
{
	if (checkpointer_waits_for_readers(checkpointer))
		return READERS_MS;
	if (atomic_load(&my_shm->positions->applier_hibernates) && checkpointer_is_idle(checkpointer) &&
		scrubber_may_pause(scrubber, HIBERNATING_TICK_MS * UINT64_C(1000000)))
		return HIBERNATING_TICK_MS;
	return CHECKPOINTER_TICK_MS;
}

does_not_return void
checkpointer_main(FollowMemoryLimit *follow_memory_limit)
{
	Checkpointer *checkpointer;
	Scrubber *scrubber;
	XfsState xfs = {0};
	Status status =
		checkpointer_create(my_shm, my_fs, &clock_os, (uint64_t) config.checkpoint_interval,
							log_bytes(), &checkpointer);

	if (status != RUSD_OK)
		log_stop("could not start the checkpointer", LOG_TEXT("error", status_text(status)));
	checkpointer_reserve(checkpointer, RESERVE_PAGES);
	scrubber =
		scrubber_create(my_shm, my_fs, &clock_os, checkpointer, (uint64_t) config.scrub_interval);
	if (scrubber == NULL)
		log_stop("could not start the scrubber", LOG_TEXT("error", status_text(RUSD_NO_MEMORY)));
	for (;;)
	{
		latch_reset(my_latch);
		if (stop_requested)
			break;
		/* The disk may have got more room, or less. */
		checkpointer_limit_log(checkpointer, log_bytes());
		checkpointer_work(checkpointer, scrubber, follow_memory_limit);
		xfs_step(&xfs, my_fs, clock_os.monotonic_ns(&clock_os));
		(void) latch_wait(my_latch, checkpointer_sleep_ms(checkpointer, scrubber),
						  WAIT_EVENT_CHECKPOINTER_MAIN);
	}
	scrubber_destroy(scrubber);
	checkpointer_destroy(checkpointer);
	exit(0);
}
