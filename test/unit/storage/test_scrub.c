/*
 * test_scrub.c
 *	  The scrubber finds what the OS page cache hides, and nothing else [pagecache-17].
 *
 * A simulated file has cached and durable contents.  The uncached table below reads the latter.
 *
 * test/unit/storage/test_scrub.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "../fixtures/cmocka_all.h"
#include "../fixtures/node_fixture.h"
#include "base/format/entry.h"
#include "base/ipc/positions.h"
#include "base/ipc/repairs.h"
#include "base/ipc/requests.h"
#include "base/port/crc32c.h"
#include "storage/checkpointer/scrubber.h"
#include "storage/pagecache/scrub.h"
#include "storage/wal/scrub.h"
#include "storage/wal/segment.h"

#define INTERVAL (100 * SECOND)

static Node *node;
static Scrubber *scrubber;
static uint64_t bad_sector; /* an offset in the data file that cannot be read, or UINT64_MAX */

/* ---- the disk below the cache ---- */

static int
disk_open(FileOps *self, const char *name, int flags)
{
	(void) self;
	return node->fs->open(node->fs, name, flags);
}

static void
disk_close(FileOps *self, int file)
{
	(void) self;
	node->fs->close(node->fs, file);
}

static int64_t
disk_size(FileOps *self, int file)
{
	(void) self;
	return node->fs->size(node->fs, file);
}

static int
disk_list(FileOps *self, const char *name, void (*visit)(void *arg, const char *entry), void *arg)
{
	(void) self;
	return node->fs->list(node->fs, name, visit, arg);
}

static ssize_t
disk_pread(FileOps *self, int file, void *buffer, size_t length, uint64_t offset)
{
	const SimInode *inode = &node->disk->inodes[node->disk->handles[file]];
	ssize_t got = node->fs->pread(node->fs, file, buffer, length, offset);
	uint64_t end = Min(offset + (uint64_t) Max(got, 0), inode->durable_size);

	(void) self;
	if (bad_sector - offset < length && inode == sim_disk_inode(node->disk, "data.0"))
		return -EIO;
	for (uint64_t at = offset, next; at < Min(end, inode->stored); at = next)
	{
		next = Min(end, AlignUp(at + 1, SIM_SECTOR));
		if (!inode->dirty[at / SIM_SECTOR])
			memcpy((uint8_t *) buffer + at - offset, inode->durable + at, next - at);
	}
	return got;
}

static FileOps disk_ops = {.open = disk_open,
						   .close = disk_close,
						   .pread = disk_pread,
						   .size = disk_size,
						   .list = disk_list};

static void
flip(const char *name, uint64_t offset, bool in_cache_too)
{
	SimInode *file = sim_disk_inode(node->disk, name);

	file->durable[offset] ^= 1;
	file->live[offset] ^= in_cache_too;
}

/* ---- the member ---- */

static void
start_scrubber(uint64_t interval_ns)
{
	if (scrubber != NULL)
		scrubber_destroy(scrubber);
	scrubber = scrubber_create(node->shm, node->fs, &node->clock, node->checkpointer, interval_ns);
	assert_int_equal(scrubber_step(scrubber), RUSD_OK);
}

static void
restart_all(void)
{
	int file;

	scrubber_destroy(scrubber);
	scrubber = NULL;
	/* The restart is a power loss, by which time the kernel has usually written this file. */
	file = node->fs->open(node->fs, SCRUB_FILE, O_RDWR | O_CREAT);
	assert_int_equal(node->fs->sync(node->fs, file), 0);
	assert_int_equal(node->fs->sync_dir(node->fs, "."), 0);
	node->fs->close(node->fs, file);
	restart(node, 1);
	assert_int_equal(settle(node), RUSD_OK);
	start_scrubber(INTERVAL);
}

static void
run_seconds(uint64_t seconds)
{
	for (uint64_t i = 0; i < seconds; i++)
	{
		node->now_ns += SECOND;
		checkpointer_check_file(node->checkpointer);
		assert_int_equal(scrubber_step(scrubber), RUSD_OK);
		assert_int_equal(settle(node), RUSD_OK);
		wal_writer_check_files(node->writer);
	}
}

static void
finish_pass(void)
{
	uint64_t before = atomic_load(&node->shm->repairs->scrubbed_at);

	for (int i = 0; atomic_load(&node->shm->repairs->scrubbed_at) == before; i++)
	{
		assert_true(i < 200);
		run_seconds(1);
	}
}

static bool
has_condition(Condition condition)
{
	Conditions conditions;

	conditions_read(node->shm, node->now_ns, &conditions);
	return conditions.is_raised[condition];
}

static void
assert_counts(RepairFile file, uint64_t found, uint64_t repaired)
{
	assert_int_equal(atomic_load(&node->shm->repairs->found[file]), found);
	assert_int_equal(atomic_load(&node->shm->repairs->repaired[file]), repaired);
}

/* Returns the n-th page or half that is in use, or PAGE_NONE. */
static uint64_t
used_page(uint64_t n)
{
	for (uint64_t i = 0; i < 3 * FRAMES; i++)
	{
		uint64_t number = i < FRAMES ? i : PAGE_HALF + i - FRAMES;
		uint32_t state = atomic_load(&page_meta_of(node->shm, number)->state);

		if (state != PAGE_FREE && state != PAGE_SPLIT && n-- == 0)
			return number;
	}
	return PAGE_NONE;
}

static int
set_up(void **state)
{
	int result = pair_set_up(state);
	Pair *pair = *state;

	node = &pair->target;
	bad_sector = UINT64_MAX;
	pair->disks[1]->ops.uncached = &disk_ops;
	assert_int_equal(version_file_write(&pair->disks[1]->ops, RUSD_LEVEL), RUSD_OK);
	assert_int_equal(node_begin(node, pair->disks[1], 1), RUSD_OK);
	for (uint64_t i = 0; i < 52; i++)
		assert_int_equal(put(node, i, i, i % 4 == 0 ? 7000 : 600), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
	assert_int_equal(checkpoint(node), RUSD_OK);
	start_scrubber(INTERVAL);
	return result;
}

static int
tear_down(void **state)
{
	scrubber_destroy(scrubber);
	scrubber = NULL;
	return pair_tear_down(state);
}

/* ---- tests ---- */

/* The scrubber runs between any two steps of the other processes. */
static void
interleave(void)
{
	for (bool did = true; did;)
	{
		did = false;
		node->now_ns += SECOND / 8;
		checkpointer_check_file(node->checkpointer);
		assert_int_equal(scrubber_step(scrubber), RUSD_OK);
		assert_int_equal(node_turn(node, &did), RUSD_OK);
	}
}

static void
changing_files_are_not_corrupt(void **state)
{
	Pair *pair = *state;
	uint64_t index, term;
	RootState root;

	start_scrubber(SECOND);
	for (uint64_t round = 1; round <= 12; round++)
	{
		for (uint64_t i = 0; i < 12; i++)
			assert_int_equal(put(node, (round * 7 + i) % 40, round, i % 3 == 0 ? 7000 : 600),
							 RUSD_OK);
		assert_int_equal(commit(node), RUSD_OK);
		(void) state_hash(node, &root);
		assert_int_equal(compact(node, root.revision), RUSD_OK);
		if (round % 4 == 0)
			assert_int_equal(defragment(node), RUSD_OK);
		atomic_fetch_add(&node->shm->requests->checkpoint_wanted, 1);
		interleave();
	}
	assert_true(atomic_load(&node->shm->segments->oldest) > 2);

	make_source(&pair->source, pair->disks[0]);
	while (pair->source.index <= node->index)
		assert_int_equal(put(&pair->source, 1, 1, 10), RUSD_OK);
	assert_int_equal(commit(&pair->source), RUSD_OK);
	assert_int_equal(receive_from(&pair->source, node, &index, &term), RUSD_OK);
	order_install(node, index, term);
	interleave();
	assert_true(install_is_done(node));
	assert_int_equal(install_status(node), RUSD_OK);
	finish_pass();
	finish_pass();
	for (RepairFile file = 0; file < REPAIR_FILE_COUNT; file++)
		assert_counts(file, 0, 0);
	assert_null(conditions_find(node->shm, node->now_ns, EFFECT_CORRUPT));
}

static void
every_page_is_rewritten_from_the_cache(void **state)
{
	uint32_t hash = state_hash(node, &(RootState){0});
	uint64_t count = 0;

	(void) state;
	restart_all();
	for (uint64_t number; (number = used_page(count)) != PAGE_NONE; count++)
		flip("data.0", page_offset(number) + page_length(number) - 1, false);
	finish_pass();
	assert_true(count > 16);
	assert_counts(REPAIR_DATA, count, count);
	restart_all();
	assert_int_equal(state_hash(node, &(RootState){0}), hash);
	assert_false(has_condition(CONDITION_DATA_CORRUPT));
}

static void
a_page_is_rewritten_from_its_frame(void **state)
{
	RootState root;
	uint32_t hash;

	(void) state;
	restart_all();
	node->shm->layout.buffer_count = FRAMES;
	assert_int_equal(put(node, 0, 1, 10), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
	assert_int_equal(checkpoint(node), RUSD_OK);
	hash = state_hash(node, &root);
	assert_true(page_is_resident(node->shm, root.keys.page));
	flip("data.0", page_offset(root.keys.page) + 100, true);
	finish_pass();
	assert_counts(REPAIR_DATA, 1, 1);
	restart_all();
	assert_int_equal(state_hash(node, &(RootState){0}), hash);
}

static void
a_page_without_a_copy_is_reported(void **state)
{
	(void) state;
	restart_all();
	flip("data.0", page_offset(used_page(5)) + 100, true);
	finish_pass();
	assert_true(has_condition(CONDITION_DATA_CORRUPT));
	assert_int_equal(atomic_load(&page_meta_of(node->shm, used_page(5))->state), PAGE_BROKEN);
	assert_int_equal(atomic_load(&node->shm->repairs->repaired[REPAIR_DATA]), 0);
}

static void
a_sector_that_stays_unreadable_is_reported(void **state)
{
	(void) state;
	bad_sector = page_offset(used_page(5));
	finish_pass();
	assert_true(has_condition(CONDITION_DATA_CORRUPT));
	assert_counts(REPAIR_DATA, 1, 0);
}

static void
small_files_are_rewritten(void **state)
{
	static const struct
	{
		RepairFile kind;
		const char *name;
		uint64_t offset;
	} targets[] = {{REPAIR_CONTROL, CONTROL_FILE, 100},
				   {REPAIR_CONTROL, CONTROL_FILE, CONTROL_COPY_BYTES + 100},
				   {REPAIR_MAP, "map.0.1", sizeof(MapHeader)},
				   {REPAIR_WAL_STATE, "wal/state", 100},
				   {REPAIR_WAL_STATE, "wal/state", 4096 + 100},
				   {REPAIR_VERSION, VERSION_FILE_NAME, 0}};
	uint32_t hash = state_hash(node, &(RootState){0});

	(void) state;
	for (size_t i = 0; i < lengthof(targets); i++)
	{
		restart_all();
		run_seconds(2);
		flip(targets[i].name, targets[i].offset, false);
		finish_pass();
		run_seconds(1);
		assert_counts(targets[i].kind, 1, 1);
		/* These faults need no pass. */
		start_scrubber(0);
		sim_disk_lose_tail(node->disk, sim_disk_inode(node->disk, targets[i].name), 1);
		run_seconds(2);
		assert_counts(targets[i].kind, 2, 2);
		sim_disk_lose_file(node->disk, targets[i].name);
		run_seconds(2);
		assert_counts(targets[i].kind, 3, 3);
	}
	restart_all();
	assert_int_equal(state_hash(node, &(RootState){0}), hash);
}

static void
an_outdated_control_file_is_rewritten(void **state)
{
	uint8_t old[2 * CONTROL_COPY_BYTES];

	(void) state;
	memcpy(old, sim_disk_inode(node->disk, CONTROL_FILE)->live, sizeof(old));
	assert_int_equal(put(node, 0, 1, 10), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
	assert_int_equal(checkpoint(node), RUSD_OK);
	memcpy(sim_disk_inode(node->disk, CONTROL_FILE)->durable, old, sizeof(old));
	finish_pass();
	assert_counts(REPAIR_CONTROL, 1, 1);
}

static void
a_failed_rewrite_is_a_condition(void **state)
{
	(void) state;
	sim_disk_lose_file(node->disk, "map.0.1");
	node->disk->is_full = true;
	node->now_ns += SECOND;
	assert_int_equal(scrubber_step(scrubber), RUSD_OK);
	assert_true(has_condition(CONDITION_METADATA_CORRUPT));
	node->disk->is_full = false;
	run_seconds(1);
	assert_false(has_condition(CONDITION_METADATA_CORRUPT));
	assert_counts(REPAIR_MAP, 1, 1);
}

/* Corrupts the header, a batch in the middle and the last batch, in both an old and the newest segment. */
static void
wal_corruption_is_found(void **state)
{
	(void) state;
	for (int i = 0; i < 6; i++)
	{
		WalName *names;
		size_t count, at = 0;
		char name[WAL_NAME_BYTES];
		uint64_t sequence, flushed, used, offset;
		ptrdiff_t inode;

		restart_all();
		do
		{
			assert_int_equal(put(node, 1, 1, 3000), RUSD_OK);
			assert_int_equal(commit(node), RUSD_OK);
			flushed = atomic_load(&node->shm->positions->flushed);
		} while (flushed / SEGMENT_BYTES == atomic_load(&node->shm->segments->oldest) ||
				 flushed % SEGMENT_BYTES < SEGMENT_BYTES / 4);
		sequence = flushed / SEGMENT_BYTES - (i < 3);
		assert_int_equal(wal_list_segments(node->fs, &names, &count), RUSD_OK);
		while (names[at].sequence != sequence)
			at++;
		wal_segment_name(name, sequence, names[at].first_index);
		free(names);
		used = i < 3 ? sim_inode_used(sim_disk_inode(node->disk, name)) : flushed % SEGMENT_BYTES;
		offset = (const uint64_t[]){8, WAL_HEADER_BYTES + 40, used - WAL_SECTOR}[i % 3];
		inode = sim_disk_inode(node->disk, name) - node->disk->inodes;
		flip(name, offset, false);
		for (int k = 0; k < 250 && atomic_load(&node->shm->segments->corrupt) == 0; k++)
			run_seconds(1);
		assert_int_equal(atomic_load(&node->shm->segments->corrupt), sequence);
		/* The next power loss may bring the removed file back. */
		node->disk->inodes[inode].durable[offset] = node->disk->inodes[inode].live[offset];
		/* The fixture plays raft, which would now leave the segment. */
		while (atomic_load(&node->shm->positions->flushed) / SEGMENT_BYTES == sequence)
		{
			assert_int_equal(put(node, 1, 1, 3000), RUSD_OK);
			assert_int_equal(commit(node), RUSD_OK);
		}
		assert_int_equal(checkpoint(node), RUSD_OK);
	}
}

static void
a_pass_takes_the_interval_and_survives_restarts(void **state)
{
	uint64_t total = checkpoint_scrub_bytes(node->checkpointer) + wal_scrub_bytes(node->shm);
	const _Atomic uint64_t *scrubbed = &node->shm->repairs->scrubbed_bytes;
	uint64_t before, began, completed;

	(void) state;
	start_scrubber(0);
	run_seconds(200);
	assert_int_equal(atomic_load(scrubbed), 0);

	start_scrubber(INTERVAL);
	finish_pass();
	before = atomic_load(scrubbed);
	began = node->now_ns;
	finish_pass();
	assert_in_range(atomic_load(scrubbed) - before, total, total * 3 / 2);
	assert_in_range(node->now_ns - began, INTERVAL * 9 / 10, INTERVAL * 11 / 10);

	completed = atomic_load(&node->shm->repairs->scrubbed_at);
	restart_all();
	assert_int_equal(atomic_load(&node->shm->repairs->scrubbed_at), completed);
	for (int i = 0; atomic_load(&node->shm->repairs->scrubbed_at) == completed; i++)
	{
		assert_true(i < 30);
		restart_all();
		run_seconds(10);
	}
}

static void
any_progress_file_is_harmless(void **state)
{
	SimRandom random = node->disk->random;

	(void) state;
	finish_pass();
	for (int i = 0; i < 30; i++)
	{
		uint64_t words[3] = {(uint64_t) (i % 4) << 32, sim_random(&random) >> (i * 2), 1};
		int file;

		scrubber_destroy(scrubber);
		scrubber = NULL;
		words[0] |= crc32c(0, (const uint8_t *) words + 4, sizeof(words) - 4) + (i % 7 == 0);
		file = node->fs->open(node->fs, SCRUB_FILE, O_RDWR | O_TRUNC);
		assert_true(node->fs->pwrite(node->fs, file, words, sizeof(words) - (i % 9 == 0), 0) > 0);
		node->fs->close(node->fs, file);
		start_scrubber(SECOND);
		finish_pass();
	}
	assert_null(conditions_find(node->shm, node->now_ns, EFFECT_CORRUPT));
}

/* [applier-10] */
static void
only_a_slow_scrub_may_pause(void **state)
{
	(void) state;
	assert_true(scrubber_may_pause(scrubber, SECOND));
	/* With more data, the same pause would exceed what one step may read. */
	assert_true(scrubber_may_pause(scrubber, INTERVAL - SECOND));
	for (uint64_t i = 40; i < 200; i++)
	{
		assert_int_equal(put(node, i, i, 7000), RUSD_OK);
		assert_int_equal(commit(node), RUSD_OK);
	}
	assert_int_equal(checkpoint(node), RUSD_OK);
	assert_false(scrubber_may_pause(scrubber, INTERVAL - SECOND));
	start_scrubber(SECOND);
	assert_false(scrubber_may_pause(scrubber, SECOND));
	start_scrubber(0);
	assert_true(scrubber_may_pause(scrubber, SECOND));
}

int
main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
	const struct CMUnitTest tests[] = {
		TEST(changing_files_are_not_corrupt),
		TEST(only_a_slow_scrub_may_pause),
		TEST(every_page_is_rewritten_from_the_cache),
		TEST(a_page_is_rewritten_from_its_frame),
		TEST(a_page_without_a_copy_is_reported),
		TEST(a_sector_that_stays_unreadable_is_reported),
		TEST(small_files_are_rewritten),
		TEST(an_outdated_control_file_is_rewritten),
		TEST(a_failed_rewrite_is_a_condition),
		TEST(wal_corruption_is_found),
		TEST(a_pass_takes_the_interval_and_survives_restarts),
		TEST(any_progress_file_is_harmless),
	};

	return node_run(tests, lengthof(tests));
}
