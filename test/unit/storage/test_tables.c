/*
 * test_tables.c
 *	  Page tables are dropped when they are large, and only then.
 *
 * test/unit/storage/test_tables.c
 */
#include "rusd.h"

#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#include "../fixtures/cmocka_all.h"
#include "base/ipc/requests.h"
#include "storage/pagecache/page.h"

#define REGION (2 * 1024 * 1024)
#define TABLES_TOGETHER (256 * 1024 * 1024)
#define MANY (TABLES_MOST / 4096 + 100)
#define CALLS 64

static long
faults(void)
{
	struct rusage usage;

	assert_int_equal(getrusage(RUSAGE_SELF, &usage), 0);
	return usage.ru_minflt;
}

/*
 * Writes one byte to each of so many places, does what a process does after its work, and reads the
 * places.  Returns how many page faults the reading took.
 */
static long
faults_after_writing(size_t places, size_t apart)
{
	Shm shm = {.layout.frame_count = (uint64_t) MANY * REGION / PAGE_BYTES};
	int file = memfd_create("frames", MFD_CLOEXEC);
	uint8_t *frames;
	long before, taken;

	assert_int_equal(ftruncate(file, (off_t) MANY * REGION), 0);
	frames = mmap(NULL, (size_t) MANY * REGION, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
	assert_ptr_not_equal(frames, MAP_FAILED);
	shm.frames = frames;
	for (size_t i = 0; i < places; i++)
		frames[i * apart] = (uint8_t) i;
	for (int i = 0; i < CALLS; i++)
		page_trim_tables(&shm, TABLES_MOST);
	before = faults();
	/* A pointer from before is still good. */
	for (size_t i = 0; i < places; i++)
		assert_int_equal(frames[i * apart], (uint8_t) i);
	taken = faults() - before;
	close(file);
	munmap(frames, (size_t) MANY * REGION);
	return taken;
}

static void
test_pages_apart(void **state)
{
	(void) state;
	assert_true(faults_after_writing(MANY, REGION) >= MANY);
}

static void
test_pages_together(void **state)
{
	(void) state;
	assert_true(faults_after_writing(MANY, 4096) < MANY / 16);
}

static uint64_t
share_of(uint32_t processes)
{
	ShmRequests requests = {.slots_live = processes};
	Shm shm = {.requests = &requests};

	shm.layout.retained_bytes = TABLES_TOGETHER;
	return page_tables_share(&shm);
}

static void
test_share(void **state)
{
	(void) state;
	assert_int_equal(share_of(0), TABLES_MOST);
	assert_int_equal(share_of(TABLES_TOGETHER / TABLES_MOST), TABLES_MOST);
	assert_int_equal(share_of(4 * TABLES_TOGETHER / TABLES_MOST), TABLES_MOST / 4);
	assert_int_equal(share_of(TABLES_TOGETHER / TABLES_LEAST), TABLES_LEAST);
	assert_int_equal(share_of(16000), TABLES_LEAST);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_pages_together),
		cmocka_unit_test(test_pages_apart),
		cmocka_unit_test(test_share),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
