/*
 * pager.c
 *	  Process pager: reads pages that other processes need and do not find in the cache.
 *
 * The pager may block only on the data file.  It never writes or syncs that file.
 *
 * src/backend/pager/pager.c
 */
#include "rusd.h"

#include "btree/btree.h"
#include "ipc/latch.h"
#include "ipc/process.h"
#include "pagecache/page.h"
#include "pager/pager.h"
#include "utils/log.h"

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
			log_stop("a page written since the last checkpoint is corrupt: check the disk, then "
					 "restart this member to rebuild the page from the WAL");
		(void) latch_wait(my_latch, PAGER_TICK_MS, WAIT_EVENT_PAGER_MAIN);
	}
	pager_destroy(pager);
	exit(0);
}
