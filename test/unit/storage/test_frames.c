/*
 * test_frames.c
 *	  How much memory the frames may take: when the checkpointer takes it back, when entries wait, and
 *	  who gives way.
 *
 * test/unit/storage/test_frames.c
 */
#include "rusd.h"

#include <sched.h>
#include <unistd.h>

#include "../../../src/backend/storage/applier/applier_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/node_fixture.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "base/port/madvise.h"
#include "storage/store/snapshot.h"

#define MANY_FRAMES (8 * 1024)

static int
set_up(void **state)
{
	Pair *pair;
	int result = pair_set_up(state);

	pair = *state;
	assert_int_equal(node_start_frames(&pair->source, pair->disks[0], 1, MANY_FRAMES), RUSD_OK);
	return result;
}

static int
set_up_64_kib_pages(void **state)
{
	int result;

	node_frames_per_page = 8;
	result = set_up(state);
	node_frames_per_page = 1;
	return result;
}

static void
assert_limits(Shm *shm, uint64_t filled, uint64_t spare, bool many, bool full)
{
	atomic_store(&shm->positions->frames_filled, filled);
	atomic_store(&shm->positions->frames_given, filled - spare);
	assert_int_equal(frames_are_many(shm), many);
	assert_int_equal(frames_are_full(shm), full);
}

/* The next entry has its reserved frames, unless waiting does not help. */
static void
frames_are_reserved_for_an_entry(void **state)
{
	Pair *pair = *state;
	Shm *shm = pair->source.shm;

	shm->layout.buffer_count = 1000;
	shm->layout.entry_count = 200;
	atomic_store(&shm->positions->frames_vacated, 0);
	assert_limits(shm, 600, 0, false, false);
	assert_limits(shm, 601, 0, true, false);
	assert_limits(shm, 799, 0, true, false);
	assert_limits(shm, 800, 0, true, true);
	/* Free frames are there for the next pages. */
	assert_limits(shm, 1000, 201, true, false);
	assert_limits(shm, 1000, 600, false, false);
	atomic_store(&shm->requests->frames_stuck, STUCK_BY_READERS);
	assert_limits(shm, 999, 0, true, false);
	assert_limits(shm, 1000, 0, true, true);
	/* There is memory for all frames. */
	shm->layout.buffer_count = shm->layout.frame_count;
	assert_limits(shm, shm->layout.frame_count, 0, false, false);
}

/*
 * The data file is much larger than the buffers, and the pages that have memory are spread over it.
 * They leave together, because each window may have to wait for readers.
 */
static void
pages_far_apart_leave_together(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	ShmLayout *layout = &node->shm->layout;
	const _Atomic uint64_t *vacated = &node->shm->positions->frames_vacated;
	uint64_t most = 0;

	for (uint64_t key = 0; key < 3000; key++)
	{
		assert_int_equal(put(node, key, key, 7000), RUSD_OK);
		if (key % 50 == 49)
			assert_int_equal(commit(node), RUSD_OK);
	}
	for (uint64_t key = 0; key < 3000; key += 5)
		assert_int_equal(delete_key(node, key), RUSD_OK);
	assert_int_equal(compact(node, 3600), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
	assert_int_equal(checkpoint(node), RUSD_OK);
	/* Meanwhile no frame loses its memory. */
	layout->buffer_count = layout->frame_count;
	for (uint64_t key = 0; key < 500; key++)
		assert_int_equal(put(node, key * 5, key, 7000), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
	assert_int_equal(checkpoint(node), RUSD_OK);
	layout->buffer_count = layout->frame_count / 8;
	for (int turns = 0; turns < 20; turns++)
	{
		uint64_t before = atomic_load(vacated);
		bool did = false;

		assert_int_equal(node_turn(node, &did), RUSD_OK);
		most = Max(most, atomic_load(vacated) - before);
	}
	assert_true(most >= 450);
}

/*
 * A reader holds most of the buffers, and entries use what is reserved.  The pages that they write
 * can leave after a checkpoint.  It must come before the reserve is used up, because after that the
 * applier ends the reader.
 */
static void
checkpoints_come_before_readers_end(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	const ShmPositions *positions = node->shm->positions;
	ShmLayout *layout = &node->shm->layout;
	Snapshot snapshot;

	layout->buffer_count = layout->frame_count;
	for (uint64_t key = 0; key < 1000; key++)
	{
		assert_int_equal(put(node, key, key, 7000), RUSD_OK);
		if (key % 50 == 49)
			assert_int_equal(commit(node), RUSD_OK);
	}
	assert_int_equal(checkpoint(node), RUSD_OK);
	assert_int_equal(snapshot_pin(&node->reader, &snapshot), RUSD_OK);
	layout->buffer_count = frames_with_memory(node->shm);
	layout->entry_count = 32;
	for (uint64_t key = 0; key < 100; key++)
	{
		assert_int_equal(put(node, key, key, 7000), RUSD_OK);
		assert_int_equal(commit(node), RUSD_OK);
		/* The first puts only use memory that dead pages have left. */
		if (key >= 30)
			assert_in_range(atomic_load(&positions->pages_taken) -
								node->shm->checkpoint_root->pages_taken,
							0, layout->entry_count);
	}
	assert_false(snapshot_is_ended(&snapshot));
	snapshot_unpin(&snapshot);
}

/* The clock makes the checkpointer look for pages that can leave, over and over. */
static void
checkpoint_while_looking(Node *node, int turns_before)
{
	uint64_t wanted;
	bool did = false;

	for (int i = 0; i < turns_before; i++)
		assert_int_equal(node_turn(node, &did), RUSD_OK);
	wanted = atomic_fetch_add(&node->shm->requests->checkpoint_wanted, 1) + 1;
	while (atomic_load(&node->shm->requests->checkpoint_done) != wanted)
	{
		node->now_ns += SECOND;
		assert_int_equal(node_turn(node, &did), RUSD_OK);
	}
}

/*
 * The checkpointer writes pages while it looks for some that can leave.  The new ones may lie where it
 * has already looked.  So it looks again, and does not believe that readers hold them.
 */
static void
pages_written_meanwhile_leave_at_once(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	ShmLayout *layout = &node->shm->layout;
	bool did = false;

	/* So with 64 buffers the checkpointer takes memory back as long as any frame has some. */
	layout->entry_count = 63;
	layout->buffer_count = layout->frame_count;
	for (uint64_t key = 0; key < 5000; key++)
	{
		assert_int_equal(put(node, key, key, 7000), RUSD_OK);
		if (key % 50 == 49)
			assert_int_equal(commit(node), RUSD_OK);
	}
	/* Makes room for the next pages at the beginning of the file. */
	for (uint64_t key = 0; key < 1000; key++)
		assert_int_equal(delete_key(node, key), RUSD_OK);
	assert_int_equal(compact(node, 6000), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
	for (int turns = 0; turns < 6; turns++)
	{
		assert_int_equal(checkpoint(node), RUSD_OK);
		for (uint64_t key = 0; key < 100; key++)
			assert_int_equal(put(node, key, key, 7000), RUSD_OK);
		assert_int_equal(commit(node), RUSD_OK);
		layout->buffer_count = 64;
		checkpoint_while_looking(node, turns);
		for (int i = 0; i < 10; i++)
			assert_int_equal(node_turn(node, &did), RUSD_OK);
		assert_int_equal(frames_left(node->shm), frames_most(node->shm));
		/* The applier gives back a little in each turn. */
		while (applier_step(node->applier) == RUSD_OK)
			continue;
		assert_true(frames_with_memory(node->shm) <= layout->buffer_count);
		assert_int_equal(atomic_load(&node->shm->requests->frames_stuck), STUCK_NOT);
		layout->buffer_count = layout->frame_count;
	}
}

/*
 * While clients write, the pages that they replace are used again, and no frame loses its memory.  When
 * they have stopped, the memory goes back to the kernel.
 */
static void
frames_stay_warm_while_writes_need_them(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	const ShmPositions *positions = node->shm->positions;
	ShmLayout *layout = &node->shm->layout;
	uint64_t before = 0;
	bool did = false;

	layout->buffer_count = 4096;
	layout->entry_count = 64;
	for (uint64_t round = 0; round < 10; round++)
	{
		for (uint64_t key = 0; key < 400; key++)
		{
			assert_int_equal(put(node, key, round, 7000), RUSD_OK);
			assert_int_equal(commit(node), RUSD_OK);
		}
		assert_int_equal(compact(node, (int64_t) (round + 1) * 400), RUSD_OK);
		assert_int_equal(commit(node), RUSD_OK);
		/* checkpoint() would let enough time pass to end the burst. */
		atomic_fetch_add(&node->shm->requests->checkpoint_wanted, 1);
		assert_int_equal(commit(node), RUSD_OK);
		assert_int_equal(atomic_load(&positions->pages_fresh), 0);
		node->now_ns += SECOND;
		assert_true(frames_with_memory(node->shm) >= before);
		if (round == 4)
			before = atomic_load(&positions->frames_filled);
	}
	/* The history may use up the cold frames that are kept for it. */
	assert_in_range(atomic_load(&positions->frames_filled), before, before + 64);
	for (int i = 0; i < 1000; i++)
	{
		node->now_ns += SECOND / 10;
		assert_int_equal(node_turn(node, &did), RUSD_OK);
	}
	/* The newest history stays resident, and 64 frames are spare. */
	assert_in_range(frames_with_pages(node->shm), 0, layout->buffer_count / 16);
	assert_in_range(frames_with_memory(node->shm) - frames_with_pages(node->shm), 0, 64);
}

/* Each update copies pages that are freed at once.  They must not keep the memory of an earlier burst. */
static void
a_light_load_needs_few_frames(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;

	node->shm->layout.buffer_count = MANY_FRAMES - 1;
	for (uint64_t key = 0; key < 2000; key++)
	{
		assert_int_equal(put(node, key, key, 7000), RUSD_OK);
		if (key % 50 == 49)
			assert_int_equal(commit(node), RUSD_OK);
	}
	assert_true(frames_with_memory(node->shm) >= 2000);
	assert_int_equal(checkpoint(node), RUSD_OK);
	for (uint64_t update = 0; update < 1000; update++)
	{
		node->now_ns += SECOND / 50;
		assert_int_equal(put(node, update % 10, update, 100), RUSD_OK);
		assert_int_equal(commit(node), RUSD_OK);
	}
	assert_in_range(frames_with_memory(node->shm), 1, 512);
}

/* Few pages remain, but each keeps a whole kernel page.  They leave, so that an idle node shrinks. */
static void
scattered_pages_leave_large_kernel_pages(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	ShmLayout *layout = &node->shm->layout;
	bool did = false;

	layout->buffer_count = 4096;
	layout->entry_count = 64;
	for (uint64_t key = 0; key < 1000; key++)
	{
		assert_int_equal(put(node, key, key, 7000), RUSD_OK);
		if (key % 50 == 49)
			assert_int_equal(commit(node), RUSD_OK);
	}
	for (uint64_t key = 0; key < 1000; key++)
		if (key % 10 != 0)
			assert_int_equal(delete_key(node, key), RUSD_OK);
	assert_int_equal(compact(node, 1900), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
	assert_int_equal(checkpoint(node), RUSD_OK);
	assert_true(frames_with_memory(node->shm) >= 1000);
	for (int i = 0; i < 1000; i++)
	{
		node->now_ns += SECOND / 10;
		assert_int_equal(node_turn(node, &did), RUSD_OK);
	}
	assert_true(frames_with_memory(node->shm) <= layout->buffer_count / 16);
}

/* The buffers have room for all of it.  But what is written need not be in memory twice. */
static void
a_growing_store_uses_its_frames_again(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;

	node->shm->layout.buffer_count = MANY_FRAMES - 1;
	for (uint64_t key = 0; key < 3000; key++)
	{
		assert_int_equal(put(node, key, key, 7000), RUSD_OK);
		if (key % 50 == 49)
			assert_int_equal(commit(node), RUSD_OK);
		if (key % 300 == 299)
			assert_int_equal(checkpoint(node), RUSD_OK);
	}
	assert_in_range(frames_with_memory(node->shm), 300, 1000);
}

/* Returns how many frames really have memory, whatever the counts say. */
static uint64_t
frames_in_memory(const Shm *shm)
{
	static unsigned char present[MANY_FRAMES * (PAGE_BYTES / HALF_BYTES)];
	size_t unit = (size_t) sysconf(_SC_PAGESIZE);
	uint64_t bytes = 0;

	assert_int_equal(mincore(shm->frames, MANY_FRAMES * PAGE_BYTES, present), 0);
	for (size_t i = 0; i < MANY_FRAMES * PAGE_BYTES / unit; i++)
		bytes += (present[i] & 1u) * unit;
	return bytes / PAGE_BYTES;
}

/* The next frames get memory when many were filled just now.  If nobody comes to them, they lose it again. */
static void
frames_are_warmed_in_a_storm(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;
	Shm *shm = node->shm;
	uint64_t now = 0;
	uint64_t before;

	shm->layout.buffer_count = shm->layout.frame_count / 2;
	for (uint64_t key = 0; key < 300; key++)
	{
		assert_int_equal(put(node, key, key, 7000), RUSD_OK);
		assert_int_equal(commit(node), RUSD_OK);
		if (key < 20)
			warming_step(shm, now += SECOND);
	}
	if (madvise(shm->frames, PAGE_BYTES, MADV_POPULATE_WRITE) != 0)
		skip();
	before = frames_in_memory(shm);
	assert_in_range(before, 300, frames_with_memory(shm));
	warming_step(shm, now += SECOND);
	/* The alarm ends a test whose thread never does its work. */
	(void) alarm(600);
	while (frames_in_memory(shm) < before + 256)
		(void) sched_yield();
	while (frames_in_memory(shm) != before)
	{
		assert_in_range(frames_in_memory(shm), before, before + 512);
		warming_step(shm, now += SECOND);
	}
	(void) alarm(0);
	/* The checkpointer checks the number in each page that it writes. */
	assert_int_equal(checkpoint(node), RUSD_OK);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(frames_are_reserved_for_an_entry, set_up, pair_tear_down),
		cmocka_unit_test_setup_teardown(pages_far_apart_leave_together, set_up, pair_tear_down),
		cmocka_unit_test_setup_teardown(checkpoints_come_before_readers_end, set_up,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(a_growing_store_uses_its_frames_again, set_up,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(a_light_load_needs_few_frames, set_up, pair_tear_down),
		cmocka_unit_test_setup_teardown(frames_are_warmed_in_a_storm, set_up, pair_tear_down),
		cmocka_unit_test_setup_teardown(scattered_pages_leave_large_kernel_pages,
										set_up_64_kib_pages, pair_tear_down),
		cmocka_unit_test_setup_teardown(frames_stay_warm_while_writes_need_them, set_up,
										pair_tear_down),
		cmocka_unit_test_setup_teardown(pages_written_meanwhile_leave_at_once, set_up,
										pair_tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
