/*
 * walwriter.c
 *	  Process walwriter: the loop around wal_writer_step().
 *
 * It may block only on the disk of the log.  At a clean stop raft appends the idle mark as its last
 * batch, and exits before walwriter does.  So the last turn of walwriter writes everything.
 *
 * src/backend/storage/walwriter/walwriter.c
 */
#include "rusd.h"

#include <unistd.h>

#include "base/ipc/latch.h"
#include "base/ipc/positions.h"
#include "base/ipc/process.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "storage/wal/wal.h"
#include "storage/walwriter/walwriter.h"

static void stop_on_failure(const WalWriter *writer, Status status);
static void tell_room(bool *told);
static void take_turns(WalWriter *writer);

does_not_return void
walwriter_main(void)
{
	WalWriter *writer = NULL;
	bool told_no_room = false;
	Status status = wal_writer_create(my_shm, my_fs, &clock_os, config.wal_keep_all,
									  (uint64_t) config.wal_keep_size, &writer);

	if (status != RUSD_OK)
		log_stop("could not open the WAL for writing", LOG_TEXT("error", status_text(status)));
	if (!config_is_set("wal-keep-size"))
		wal_writer_keep_as_data(writer);
	wal_writer_limit_repairs(writer, config.repair_count_reset);
	for (;;)
	{
		bool stop;

		latch_reset(my_latch);
		stop = stop_requested;
		take_turns(writer);
		tell_room(&told_no_room);
		if (stop)
		{
			stop_on_failure(writer, wal_writer_finish(writer));
			_exit(0);
		}
		(void) latch_wait(my_latch, wal_writer_sleep_ms(writer), WAIT_EVENT_WALWRITER_MAIN);
	}
}

/* Calls wal_writer_step() until there is nothing to do, or until the process must stop. */
static void
take_turns(WalWriter *writer)
{
	Status status;

	do
	{
		status = wal_writer_step(writer);
		wal_writer_check_files(writer);
	} while (status == RUSD_OK && !stop_requested);
	/*
	 * If the process was asked to stop, the last part of the log is perhaps not written yet.  So
	 * write it now.
	 */
	if (status == RUSD_OK)
		status = wal_writer_step(writer);
	stop_on_failure(writer, status);
}

static void
stop_on_failure(const WalWriter *writer, Status status)
{
	int error = 0;
	const char *what = wal_writer_failure(writer, &error);

	if (wal_writer_over_limit(writer) != NULL)
		log_stop("stopping at the repair limit", LOG_TEXT("detail", wal_writer_over_limit(writer)));
	if (status == RUSD_DAMAGED)
	{
		log_error("restarting because the WAL is corrupt", LOG_TEXT("file", what));
		_Exit(EXIT_REPAIR);
	}
	if (status != RUSD_OK && status != RUSD_AGAIN)
		log_stop("could not write the WAL: stopping because the contents of the disk are unknown",
				 LOG_TEXT("operation", what), LOG_ERRNO(error),
				 LOG_UNSIGNED("position", atomic_load(&my_shm->positions->written)));
}

static void
tell_room(bool *told)
{
	bool no_room = atomic_load_explicit(&my_shm->segments->no_room, memory_order_relaxed) != 0;

	if (no_room && !*told)
		log_warn("no disk space for the next WAL segment: writes are refused until space is freed");
	if (!no_room && *told)
		log_info("disk space for WAL segments is available again");
	*told = no_room;
}
