/*
 * scrub.h
 *	  Verifies the files of the last durable checkpoint, and rewrites them from memory [pagecache-17].
 *
 * Only the checkpointer calls these functions, between its steps.
 *
 * src/include/storage/pagecache/scrub.h
 */
#ifndef PAGECACHE_SCRUB_H
#define PAGECACHE_SCRUB_H

#include "storage/pagecache/checkpoint.h"

/* Returns the size of the pages that a scrub has to read. */
extern uint64_t checkpoint_scrub_bytes(const Checkpointer *checkpointer);
/*
 * Verifies a run of pages from *next on, advances *next, and adds what it has read to *bytes.  A bad
 * page is rewritten if memory has an intact copy, and reported otherwise.  Returns RUSD_END after the
 * last page, RUSD_AGAIN if it cannot work now, and RUSD_IO if the node must stop.
 */
extern Status checkpoint_scrub_pages(Checkpointer *checkpointer, uint64_t *next, uint64_t *bytes);

/*
 * With `from_disk`, these bypass the OS page cache.  Without it they are cheap enough for every
 * second, and only the header and the length of the map are checked.
 */
extern bool checkpoint_control_is_intact(Checkpointer *checkpointer, bool from_disk);
extern bool checkpoint_map_is_intact(Checkpointer *checkpointer, bool from_disk);
/* Both write the whole contents, so they may be retried after a failure. */
extern Status checkpoint_control_rewrite(Checkpointer *checkpointer);
extern Status checkpoint_map_rewrite(Checkpointer *checkpointer);

#endif /* PAGECACHE_SCRUB_H */
