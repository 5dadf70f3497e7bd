/*
 * tables.c
 *	  Bounds the page tables that a process needs for shared memory and for the data file.
 *
 * The kernel needs 8 bytes of page tables for each 4 kB that a process has read, and at least 4 kB
 * for each 2 MB in which it has read anything.  It does not free them by itself.  So a process that
 * has read all of 20 GB would keep 40 MB, and there can be 10,000 processes.  With larger kernel
 * pages there are fewer tables, but each takes a whole page.
 *
 * A new mapping has no page tables.  So each mapping is replaced by a new one of the same memory at
 * the same address.  Pointers into it stay valid.
 *
 * src/backend/storage/pagecache/tables.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/ipc/requests.h"
#include "base/ipc/slot.h"
#include "base/port/proc.h"
#include "storage/pagecache/page.h"

/* page_trim_tables() looks at the number of page faults only once in this many calls. */
#define CHECK_INTERVAL_CALLS 16
/*
 * A process needs up to this many tables whatever their size, because its mappings lie far apart.
 * What they take beyond 4 kB each is a fixed cost (startup/sizing.c), and does not count here.
 */
#define TABLES_FIXED 16

static bool status_is_opened;
static int status_file;

void
page_tables_open(void)
{
	if (!status_is_opened)
		status_file = open("/proc/self/status", O_RDONLY | O_CLOEXEC);
	status_is_opened = true;
}

uint64_t
page_tables_share(const Shm *shm)
{
	uint32_t processes = atomic_load_explicit(&shm->requests->slots_live, memory_order_relaxed);

	if (shm->layout.group_count > 0)
		processes = Min(processes, shm_first_pooled(&shm->layout) + shm->layout.group_count);
	return Max(TABLES_LEAST, Min(TABLES_MOST, shm->layout.retained_bytes / Max(processes, 1)));
}

/*
 * The fault count is only an upper bound: writing many adjacent pages causes many faults but needs
 * few tables.  So this reads the actual size from the kernel.  Returns true if that fails.
 */
static bool
tables_exceed(uint64_t limit)
{
	char text[4096] = "";
	uint64_t bytes = 0;

	page_tables_open();
	if (pread(status_file, text, sizeof(text) - 1, 0) > 0)
		bytes = proc_kilobytes(text, "\nVmPTE:");
	return bytes == 0 || bytes >= limit;
}

/* With an old length of 0, mremap() duplicates a mapping, with the same permissions. */
static void
remap_in_place(const void *mapping, uint64_t bytes)
{
	void *old = (void *) (uintptr_t) mapping;
	void *duplicate =
		old == NULL || bytes == 0 ? MAP_FAILED : mremap(old, 0, bytes, MREMAP_MAYMOVE);

	if (duplicate != MAP_FAILED)
		Check(mremap(duplicate, bytes, bytes, MREMAP_MAYMOVE | MREMAP_FIXED, old) == old);
}

void
page_drop_tables(const Shm *shm)
{
	uint64_t bytes = shm->layout.frame_count * PAGE_BYTES;

	remap_in_place(shm->file_pages, bytes);
	remap_in_place(shm->frames, bytes);
	for (size_t i = 0; i < lengthof(shm->readonly); i++)
		remap_in_place(shm->readonly[i].data, shm->readonly[i].length);
}

void
page_trim_tables(const Shm *shm, uint64_t limit)
{
	static uint32_t calls;
	static long faults;
	struct rusage usage;

	if (likely(++calls % CHECK_INTERVAL_CALLS != 0) || getrusage(RUSAGE_SELF, &usage) != 0 ||
		(uint64_t) (usage.ru_minflt - faults) < limit / shm_machine_page())
		return;
	faults = usage.ru_minflt;
	if (tables_exceed(limit + TABLES_FIXED * (shm_machine_page() - 4096)))
		page_drop_tables(shm);
}
