/*
 * test_checkpoint_pace.c
 *	  When a checkpoint begins, and how fast it writes.
 *
 * test/unit/storage/test_checkpoint_pace.c
 */
#include "rusd.h"

#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "base/utils/log.h"

#include "../fixtures/checkpoint_fixture.h"

#include "../fixtures/cmocka_all.h"

/* A new node, and a checkpointer that takes one each 1,000 ns or 500 bytes of log: the first is due. */
static Checkpointer *
start_timed(Node *node, MemoryFiles *files)
{
	Checkpointer *timed;

	write_first_control(memory_files_ops(files));
	assert_int_equal(node_start(node, files), RUSD_OK);
	assert_int_equal(checkpointer_create(node->shm, node->fs, &test_clock, 1000, 500, &timed),
					 RUSD_OK);
	test_now_ns += 2000;
	return timed;
}

static void
checkpoints_come_by_time_and_by_log(void **state)
{
	MemoryFiles *files = memory_files_create(4);
	Node node;
	Checkpointer *timed;

	(void) state;
	timed = start_timed(&node, files);
	/* Nothing has changed. */
	assert_int_equal(checkpointer_step(timed), RUSD_AGAIN);
	node_work(&node, 10, 0);
	assert_int_equal(checkpointer_step(timed), RUSD_OK);
	for (int i = 0; i < 50; i++)
	{
		(void) checkpointer_step(timed);
		node_hand_over(&node, 0);
	}
	assert_int_equal(atomic_load(&node.shm->positions->durable_root), node.root.number);
	/* Too early, but for the log. */
	node_work(&node, 10, 0);
	assert_int_equal(checkpointer_step(timed), RUSD_AGAIN);
	atomic_store(&node.shm->positions->applied_position, 501);
	assert_int_equal(checkpointer_step(timed), RUSD_OK);
	checkpointer_destroy(timed);
	node_stop(&node);
	memory_files_destroy(files);
}

static void
checkpoints_come_by_entries(void **state)
{
	MemoryFiles *files = memory_files_create(4);
	Node node;
	uint64_t durable;

	(void) state;
	write_first_control(memory_files_ops(files));
	assert_int_equal(node_start(&node, files), RUSD_OK);
	node_work(&node, 10, 0);
	assert_int_equal(node_checkpoint(&node), RUSD_OK);
	durable = atomic_load(&node.shm->positions->durable_index);
	node_work(&node, 10, 0);
	atomic_store(&node.shm->positions->applied_index, durable + CHECKPOINT_ENTRIES);
	assert_int_equal(checkpointer_step(node.checkpointer), RUSD_AGAIN);
	atomic_fetch_add(&node.shm->positions->applied_index, 1);
	assert_int_equal(checkpointer_step(node.checkpointer), RUSD_OK);
	node_stop(&node);
	memory_files_destroy(files);
}

static void
checkpoints_come_by_changes(void **state)
{
	MemoryFiles *files = memory_files_create(4);
	Node node;

	(void) state;
	write_first_control(memory_files_ops(files));
	assert_int_equal(node_start(&node, files), RUSD_OK);
	node_work(&node, 10, 0);
	atomic_store(&node.shm->positions->keys_changed, 10);
	assert_int_equal(node_checkpoint(&node), RUSD_OK);
	node_work(&node, 10, 0);
	atomic_fetch_add(&node.shm->positions->keys_changed, CHECKPOINT_CHANGES);
	assert_int_equal(checkpointer_step(node.checkpointer), RUSD_AGAIN);
	atomic_fetch_add(&node.shm->positions->keys_changed, 1);
	assert_int_equal(checkpointer_step(node.checkpointer), RUSD_OK);
	node_stop(&node);
	memory_files_destroy(files);
}

/* Leaves a sixteenth of the frames.  Returns how many it has taken. */
static uint64_t
make_memory_short(Shm *shm)
{
	uint64_t others;

	shm->layout.buffer_count = shm->layout.frame_count - 1;
	others = frames_left(shm) - frames_most(shm) / 16;
	atomic_fetch_add(&shm->positions->frames_given, others);
	return others;
}

/* The disk has most pages, and the frames are not full.  But writes are slowed down until memory comes back. */
static void
assert_no_rest_while_memory_is_short(Shm *shm, const Checkpointer *checkpointer)
{
	uint64_t buffers = shm->layout.buffer_count;
	uint64_t others;

	shm->layout.buffer_count = shm->layout.frame_count - 1;
	assert_true(checkpointer_may_sleep(checkpointer));
	others = make_memory_short(shm);
	assert_false(frames_are_full(shm));
	assert_false(checkpointer_may_sleep(checkpointer));
	atomic_fetch_sub(&shm->positions->frames_given, others);
	shm->layout.buffer_count = buffers;
}

/* So that syncs of the log do not wait for it: unless it is late, or somebody waits for it. */
static void
a_checkpoint_takes_its_time(void **state)
{
	MemoryFiles *files = memory_files_create(4);
	Node node;
	Checkpointer *timed;

	(void) state;
	timed = start_timed(&node, files);
	/* More than one turn's pages. */
	for (uint64_t i = 0; i < 100; i++)
	{
		TreeKey key = {.bytes = {(uint8_t *) "k", 1}, .hi = i};

		model_tree_insert(&node.model, &node.writer, &key, 1, i, 8000);
	}
	node_publish(&node);
	assert_int_equal(checkpointer_step(timed), RUSD_OK);
	assert_false(checkpointer_may_sleep(timed));
	node_hand_over(&node, 0);
	assert_int_equal(checkpointer_step(timed), RUSD_OK);
	assert_int_equal(checkpointer_step(timed), RUSD_OK);
	/* It has written nothing yet. */
	assert_false(checkpointer_may_sleep(timed));
	assert_int_equal(checkpointer_step(timed), RUSD_OK);
	assert_true(checkpointer_may_sleep(timed));
	assert_no_rest_while_memory_is_short(node.shm, timed);
	test_now_ns += 500;
	assert_false(checkpointer_may_sleep(timed));
	test_now_ns -= 500;
	atomic_store(&node.shm->positions->applied_position, 250);
	assert_false(checkpointer_may_sleep(timed));
	atomic_store(&node.shm->positions->applied_position, 0);
	atomic_fetch_add(&node.shm->positions->applied_index, CHECKPOINT_ENTRIES);
	assert_false(checkpointer_may_sleep(timed));
	atomic_fetch_sub(&node.shm->positions->applied_index, CHECKPOINT_ENTRIES);
	assert_true(checkpointer_may_sleep(timed));
	atomic_fetch_add(&node.shm->requests->checkpoint_wanted, 1);
	assert_false(checkpointer_may_sleep(timed));
	checkpointer_destroy(timed);
	node_stop(&node);
	memory_files_destroy(files);
}

static const ShmPositions *watched;
static uint64_t waited_at; /* pages_written when the checkpointer last waited for the disk */

/* While it waits for a run, it has counted only the runs before. */
static void
assert_little_is_under_way(void)
{
	assert_in_range(atomic_load(&watched->pages_written) - waited_at, 0, 31);
}

static int
note_wait(FileOps *self, int file, uint64_t offset, uint64_t length)
{
	(void) self;
	(void) file;
	assert_true(length >= 16 * PAGE_BYTES && offset + length <= FRAMES * PAGE_BYTES);
	assert_little_is_under_way();
	waited_at = atomic_load(&watched->pages_written);
	return 0;
}

/* Also when somebody waits for the checkpoint, the disk never has many of its pages to write. */
static void
a_hurried_checkpoint_waits_for_the_disk(void **state)
{
	MemoryFiles *files = memory_files_create(4);
	Node node;

	(void) state;
	write_first_control(memory_files_ops(files));
	assert_int_equal(node_start(&node, files), RUSD_OK);
	watched = node.shm->positions;
	waited_at = 0;
	node.fs->write_back = note_wait;
	for (uint64_t i = 0; i < 100; i++)
	{
		TreeKey key = {.bytes = {(uint8_t *) "k", 1}, .hi = i};

		model_tree_insert(&node.model, &node.writer, &key, 1, i, 8000);
	}
	node_publish(&node);
	assert_int_equal(node_checkpoint(&node), RUSD_OK);
	assert_true(atomic_load(&watched->pages_written) > 100);
	assert_little_is_under_way();
	node_stop(&node);
	memory_files_destroy(files);
}

static uint64_t longest_portion;

static int
note_portion(FileOps *self, int file, uint64_t offset, uint64_t length)
{
	(void) self;
	(void) file;
	(void) offset;
	longest_portion = Max(longest_portion, length);
	return 0;
}

/* Returns the most pages that the disk gets at once, if the checkpoint begins to write so late. */
static uint64_t
portion_after(uint64_t late_ns)
{
	MemoryFiles *files = memory_files_create(4);
	Node node;
	Checkpointer *timed = start_timed(&node, files);

	for (uint64_t i = 0; i < 300; i++)
	{
		TreeKey key = {.bytes = {(uint8_t *) "k", 1}, .hi = i};

		model_tree_insert(&node.model, &node.writer, &key, 1, i, 8000);
	}
	node_publish(&node);
	node.fs->write_back = note_portion;
	longest_portion = 0;
	/* The disk takes 64 pages in 4 ms. */
	atomic_store(&node.shm->positions->write_speed, 16000);
	assert_int_equal(checkpointer_step(timed), RUSD_OK);
	node_hand_over(&node, 0);
	test_now_ns += late_ns;
	while (atomic_load(&node.shm->positions->pages_written) < 200)
		assert_int_equal(checkpointer_step(timed), RUSD_OK);
	checkpointer_destroy(timed);
	node_stop(&node);
	memory_files_destroy(files);
	return longest_portion / PAGE_BYTES;
}

static void
a_late_checkpoint_gives_larger_portions(void **state)
{
	(void) state;
	assert_in_range(portion_after(0), 16, 31);
	assert_in_range(portion_after(500), 64, 79);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(checkpoints_come_by_time_and_by_log),
		cmocka_unit_test(checkpoints_come_by_entries),
		cmocka_unit_test(checkpoints_come_by_changes),
		cmocka_unit_test(a_checkpoint_takes_its_time),
		cmocka_unit_test(a_hurried_checkpoint_waits_for_the_disk),
		cmocka_unit_test(a_late_checkpoint_gives_larger_portions),
	};

	(void) log_open("fatal", "json", "stderr");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
