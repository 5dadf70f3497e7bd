/*
 * pager.c
 *	  Process pager: reads pages that other processes need and do not find in the cache.
 *
 * The pager may block only on the data file.  It never writes or syncs that file.
 *
 * src/backend/storage/pager/pager.c
 */
#include "rusd.h"

#include "base/ipc/latch.h"
#include "base/ipc/process.h"
#include "base/ipc/repairs.h"
#include "base/utils/log.h"
#include "storage/btree/btree.h"
#include "storage/pagecache/page.h"
#include "storage/pager/pager.h"

/*
 * The pager looks for work this often even if nobody wakes it, because a faulty backend can spoil
 * its latch.
 */
#define PAGER_TICK_MS 1000

does_not_return void
pager_main(void)
{
	Pager *pager;
	Status status = pager_create(my_shm, my_fs, tree_page_is_sane, &pager);

	if (status != RUSD_OK)
		log_stop("cannot open the data file", LOG_TEXT("error", status_text(status)));
	for (;;)
	{
		latch_reset(my_latch);
		if (stop_requested)
			break;
		while ((status = pager_step(pager)) == RUSD_OK && !stop_requested)
			page_trim_tables(my_shm, TABLES_MOST);
		if (status == RUSD_DAMAGED)
		{
			log_error("a page written since the last checkpoint is corrupt: restarting to rebuild "
					  "it from the WAL");
			repairs_note_found(my_shm, REPAIR_DATA);
			_Exit(1);
		}
		(void) latch_wait(my_latch, PAGER_TICK_MS, WAIT_EVENT_PAGER_MAIN);
	}
	pager_destroy(pager);
	exit(0);
}
