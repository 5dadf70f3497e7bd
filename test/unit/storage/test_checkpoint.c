/*
 * test_checkpoint.c
 *	  Checkpoints and recovery on files that crash, or that have no room.
 *
 * At every operation, what is recovered is whole: the last checkpoint that was told to be durable, or
 * the one under way.
 *
 * test/unit/storage/test_checkpoint.c
 */
#include "rusd.h"

#include "base/ipc/area.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "base/ipc/slot.h"
#include "base/utils/log.h"

#include "../fixtures/checkpoint_fixture.h"

#include "../fixtures/cmocka_all.h"

static void
live_and_crash(uint64_t fail_at, uint64_t seed, bool second_life, uint64_t *operations)
{
	MemoryFiles *files = memory_files_create(seed);
	Node node;
	Model before = {0};
	Node after;
	uint64_t durable = 0;
	bool whole = false;
	const Model *model = &before;

	write_first_control(memory_files_ops(files));
	if (second_life)
		durable = live_before(files, &before);
	if (fail_at != 0)
		memory_files_fail_at(files, memory_files_operations(files) + fail_at);
	*operations = memory_files_operations(files);
	if (node_start(&node, files) == RUSD_OK)
	{
		if (seed % 4 >= 2)
			checkpointer_reserve(node.checkpointer, 16);
		durable = atomic_load(&node.shm->positions->durable_root);
		model_copy(&before, &node.model);
		whole = node_live(&node);
		durable = atomic_load(&node.shm->positions->durable_root);
	}
	assert_true(whole == (fail_at == 0 || fail_at > memory_files_operations(files) - *operations));
	*operations = memory_files_operations(files) - *operations;

	memory_files_crash(files);
	assert_int_equal(node_start(&after, files), RUSD_OK);
	/* [pagecache-5]: the last one that was durable or the one that was under way. */
	assert_true(after.root.number >= durable);
	for (uint32_t i = 0; i < node.handed_count; i++)
	{
		if (node.handed[i].number == after.root.number)
			model = &node.handed[i].model;
	}
	assert_true(model != &before || after.root.number == durable);
	assert_true(after.root.number == durable ||
				after.root.number == node.handed[node.handed_count - 1].number);
	node_verify(&after, model);
	/* And life goes on from there. */
	model_copy(model, &after.model);
	node_work(&after, 60, 40);
	assert_int_equal(node_checkpoint(&after), RUSD_OK);
	node_verify(&after, &after.model);
	node_stop(&after);
	node_stop(&node);
	model_free(&before);
	memory_files_destroy(files);
}

static void
a_crash_at_any_operation_leaves_a_whole_checkpoint(void **state)
{
	uint64_t operations;
	uint64_t ignored;
	uint64_t tried = 0;

	(void) state;
	live_and_crash(0, 1, false, &operations);
	assert_true(operations > 60);
	for (uint64_t at = 1; at <= operations; at++)
	{
		for (uint64_t seed = 0; seed < 4; seed++, tried++)
			live_and_crash(at, at * 100 + seed, seed % 2 == 1, &ignored);
	}
	print_message("# %" PRIu64 " crashes at %" PRIu64 " operations\n", tried, operations);
}

/* What is found is what that node had when it died: its last checkpoint, one under way, or where it began. */
static void
check_recovered(MemoryFiles *files, const Node *died, const Model *begun, uint64_t durable)
{
	const Model *model = begun;
	Node after;

	assert_int_equal(node_start(&after, files), RUSD_OK);
	assert_true(after.root.number >= durable);
	for (uint32_t i = 0; i < died->handed_count; i++)
	{
		if (died->handed[i].number == after.root.number)
			model = &died->handed[i].model;
	}
	assert_true(model != begun || after.root.number == durable);
	node_verify(&after, model);
	node_stop(&after);
}

/*
 * All processes are killed, the kernel keeps what they had written; the node lives on from that, and
 * then the power fails.
 */
static void
kill_and_then_cut(uint64_t kill_at, uint64_t cut_at, uint64_t seed, uint64_t *operations)
{
	MemoryFiles *files = memory_files_create(seed);
	Node killed;
	Node cut;
	Model begun = {0};
	uint64_t durable;

	write_first_control(memory_files_ops(files));
	*operations = memory_files_operations(files);
	memory_files_fail_at(files, *operations + kill_at);
	if (node_start(&killed, files) == RUSD_OK)
		(void) node_live(&killed);
	memory_files_fail_at(files, 0);
	*operations = memory_files_operations(files) - *operations;
	memory_files_fail_at(files, memory_files_operations(files) + cut_at);
	if (node_start(&cut, files) == RUSD_OK)
	{
		for (uint32_t i = 0; i < killed.handed_count; i++)
		{
			if (killed.handed[i].number == cut.root.number)
			{
				model_copy(&killed.handed[i].model, &begun);
				model_copy(&killed.handed[i].model, &cut.model);
			}
		}
		cut.random.state = seed;
		(void) node_live(&cut);
		durable = atomic_load(&cut.shm->positions->durable_root);
		memory_files_crash(files);
		check_recovered(files, &cut, &begun, durable);
	}
	node_stop(&cut);
	node_stop(&killed);
	model_free(&begun);
	memory_files_destroy(files);
}

static void
what_a_killed_node_left_unsynced_is_durable_once_it_counts(void **state)
{
	uint64_t operations;
	uint64_t ignored;

	(void) state;
	kill_and_then_cut(UINT32_MAX, UINT32_MAX, 1, &operations);
	assert_true(operations > 60);
	for (uint64_t at = 1; at <= operations; at++)
	{
		for (uint64_t seed = 0; seed < 8; seed++)
			kill_and_then_cut(at, 4 + seed * 5, at * 100 + seed, &ignored);
	}
}

static void
no_room_after(uint64_t pages)
{
	MemoryFiles *files = memory_files_create(3);
	Node node;
	Node after;
	uint64_t durable;
	uint64_t bytes;
	uint64_t after_bytes;

	write_first_control(memory_files_ops(files));
	assert_int_equal(node_start(&node, files), RUSD_OK);
	node_work(&node, 100, 0);
	assert_int_equal(node_checkpoint(&node), RUSD_OK);
	durable = atomic_load(&node.shm->positions->durable_root);
	assert_non_null(memory_files_bytes(files, "data.0", &bytes));
	memory_files_limit(files, memory_files_taken(files) + pages * PAGE_BYTES);
	node_work(&node, 200, 0);
	assert_int_equal(node_checkpoint(&node), RUSD_NO_ROOM);
	assert_int_equal(atomic_load(&node.shm->positions->durable_root), durable);
	/* The first failure asks for the log's spare segment, the second is told. */
	assert_int_equal(atomic_load(&node.shm->requests->spare_wanted), 1);
	assert_int_equal(atomic_load(&node.shm->requests->checkpoint_failed), 0);
	/* Nothing of it is left behind the pages of the one before. */
	assert_non_null(memory_files_bytes(files, "data.0", &after_bytes));
	assert_true(after_bytes <= bytes);
	test_now_ns += UINT64_C(200000000);
	assert_int_equal(node_checkpoint(&node), RUSD_NO_ROOM);
	assert_int_equal(atomic_load(&node.shm->requests->checkpoint_failed),
					 atomic_load(&node.shm->requests->checkpoint_wanted));
	/* Not at once again, but later, and then it works. */
	assert_int_equal(checkpointer_step(node.checkpointer), RUSD_AGAIN);
	memory_files_limit(files, UINT64_MAX);
	test_now_ns += UINT64_C(5000000000);
	assert_int_equal(node_checkpoint(&node), RUSD_OK);
	assert_true(atomic_load(&node.shm->positions->durable_root) > durable);
	assert_int_equal(atomic_load(&node.shm->requests->spare_wanted), 0);
	memory_files_crash(files);
	assert_int_equal(node_start(&after, files), RUSD_OK);
	node_verify(&after, &node.handed[node.handed_count - 1].model);
	node_stop(&after);
	node_stop(&node);
	memory_files_destroy(files);
}

static void
no_room_keeps_the_last_checkpoint(void **state)
{
	(void) state;
	no_room_after(1);
	no_room_after(10);
	no_room_after(30);
}

/*
 * [pagecache-9] Blocks are there before pages need them; where they are not to be had, that is told
 * while a checkpoint of all there is still fits.
 */
static void
room_is_kept_for_checkpoints(void **state)
{
	MemoryFiles *files = memory_files_create(5);
	ShmRequests *requests;
	Node node;
	uint64_t durable;
	uint64_t before;
	uint64_t bytes;

	(void) state;
	write_first_control(memory_files_ops(files));
	assert_int_equal(node_start(&node, files), RUSD_OK);
	requests = node.shm->requests;
	checkpointer_reserve(node.checkpointer, 4);
	node_work(&node, 20, 0);
	/* Room for what has to be there, but not for more ahead; and for the map. */
	memory_files_limit(files, memory_files_taken(files) + (node.root.pages_end + 8) * PAGE_BYTES);
	for (int i = 0; i < 300 && atomic_load(&requests->data_limit) == 0; i++)
	{
		assert_int_equal(checkpointer_step(node.checkpointer), RUSD_AGAIN);
		assert_non_null(memory_files_bytes(files, "data.0", &before));
		if (atomic_load(&requests->data_limit) == 0)
		{
			assert_true(before >= (FRAMES - node.root.pages_free + 4) * PAGE_BYTES);
			assert_true(before >= node.root.pages_end * PAGE_BYTES);
			node_work(&node, 1, 0);
			test_now_ns += UINT64_C(1000000);
		}
	}
	/* A part of it is for deletions. */
	assert_int_equal(atomic_load(&requests->data_limit), before / PAGE_BYTES - 1);
	/* What is there fits. */
	durable = atomic_load(&node.shm->positions->durable_root);
	for (int i = 0;
		 i < 10000 && atomic_load(&node.shm->positions->durable_root) != node.root.number; i++)
	{
		Status status = checkpointer_step(node.checkpointer);

		assert_true(status == RUSD_OK || status == RUSD_AGAIN);
		node_hand_over(&node, 0);
		/* While the disk is full one is taken each second, without being asked for. */
		test_now_ns += UINT64_C(100000000);
	}
	assert_int_equal(atomic_load(&node.shm->positions->durable_root), node.root.number);
	assert_true(node.root.number > durable);
	/* Room again. */
	memory_files_limit(files, UINT64_MAX);
	test_now_ns += UINT64_C(5000000000);
	(void) checkpointer_step(node.checkpointer);
	assert_int_equal(atomic_load(&requests->data_limit), 0);
	assert_non_null(memory_files_bytes(files, "data.0", &bytes));
	assert_true(bytes > before);
	node_stop(&node);
	memory_files_destroy(files);
}

static int64_t
room_of_100_pages(FileOps *self)
{
	(void) self;
	return 100 * PAGE_BYTES;
}

/* Writes stop before they take the reserve, even if the next WAL segment takes all free space. */
static void
it_tells_how_much_may_be_written(void **state)
{
	MemoryFiles *files = memory_files_create(5);
	_Atomic uint64_t *room;
	Node node;
	uint64_t bytes;

	(void) state;
	write_first_control(memory_files_ops(files));
	assert_int_equal(node_start(&node, files), RUSD_OK);
	room = &node.shm->requests->data_room;
	checkpointer_reserve(node.checkpointer, 40);
	node_work(&node, 20, 0);
	assert_int_equal(checkpointer_step(node.checkpointer), RUSD_AGAIN);
	assert_int_equal(atomic_load(room), 0);
	node.fs->room = room_of_100_pages;
	assert_int_equal(checkpointer_step(node.checkpointer), RUSD_AGAIN);
	assert_non_null(memory_files_bytes(files, "data.0", &bytes));
	assert_int_equal(atomic_load(room), bytes / PAGE_BYTES - 30);
	assert_int_equal(atomic_load(&node.shm->requests->data_most), bytes / PAGE_BYTES + 50);
	assert_int_equal(atomic_load(&node.shm->requests->data_for_deletions), 15);
	/* The next segment of the log may need all that is free. */
	assert_int_equal(atomic_load(&node.shm->requests->data_blocks), bytes / PAGE_BYTES);
	node.fs->room = NULL;
	node_stop(&node);
	memory_files_destroy(files);
}

/* The log may need a while to give up its spare segment.  An applier that went on would fill that room, too. */
static void
the_applier_waits_through_the_first_failures(void **state)
{
	MemoryFiles *files = memory_files_create(5);
	Node node;

	(void) state;
	write_first_control(memory_files_ops(files));
	assert_int_equal(node_start(&node, files), RUSD_OK);
	node_work(&node, 100, 0);
	assert_int_equal(node_checkpoint(&node), RUSD_OK);
	node.fs->room = room_of_100_pages;
	checkpointer_reserve(node.checkpointer, 4);
	memory_files_limit(files, memory_files_taken(files));
	node_work(&node, 200, 0);
	for (int failures = 1; failures <= 4; failures++)
	{
		assert_int_equal(node_checkpoint(&node), RUSD_NO_ROOM);
		assert_int_equal(checkpointer_step(node.checkpointer), RUSD_AGAIN);
		assert_int_equal(atomic_load(&node.shm->requests->data_blocks) != 0, failures < 4);
		test_now_ns += UINT64_C(1000000000);
	}
	node.fs->room = NULL;
	node_stop(&node);
	memory_files_destroy(files);
}

static Node *shrinking;

/* The first time there is no room, and then pages become free. */
static int
allocate_while_pages_are_freed(FileOps *self, int file, uint64_t offset, uint64_t length)
{
	RootState root = shrinking->root;

	(void) self;
	(void) file;
	(void) offset;
	assert_in_range(length, 1, FRAMES * PAGE_BYTES);
	if (root.pages_end == 1)
		return 0;
	root.pages_end = 1;
	root.pages_free = FRAMES - 1;
	shrinking->root = root;
	shm_root_write(shrinking->shm, &root);
	return -ENOSPC;
}

static void
roots_may_shrink_while_room_is_looked_for(void **state)
{
	MemoryFiles *files = memory_files_create(5);
	Node node;

	(void) state;
	write_first_control(memory_files_ops(files));
	assert_int_equal(node_start(&node, files), RUSD_OK);
	shrinking = &node;
	node_work(&node, 100, 0);
	assert_int_equal(node_checkpoint(&node), RUSD_OK);
	checkpointer_reserve(node.checkpointer, 4);
	node_work(&node, 200, 0);
	node.fs->allocate = allocate_while_pages_are_freed;
	assert_int_equal(checkpointer_step(node.checkpointer), RUSD_AGAIN);
	assert_int_equal(node.root.pages_end, 1);
	node.fs->allocate = NULL;
	node_stop(&node);
	memory_files_destroy(files);
}

static void
the_log_is_waited_for(void **state)
{
	MemoryFiles *files = memory_files_create(4);
	Node node;
	uint64_t wanted;

	(void) state;
	write_first_control(memory_files_ops(files));
	assert_int_equal(node_start(&node, files), RUSD_OK);
	node_work(&node, 10, 0);
	wanted = atomic_fetch_add(&node.shm->requests->checkpoint_wanted, 1) + 1;
	for (int i = 0; i < 100; i++)
	{
		(void) checkpointer_step(node.checkpointer);
		node_hand_over(&node, 1000);
	}
	/* [pagecache-6] */
	atomic_store(&node.shm->positions->flushed, 999);
	assert_int_equal(checkpointer_step(node.checkpointer), RUSD_AGAIN);
	assert_int_equal(atomic_load(&node.shm->positions->durable_root), 0);
	atomic_store(&node.shm->positions->flushed, 1000);
	while (checkpointer_step(node.checkpointer) == RUSD_OK)
		continue;
	assert_int_equal(atomic_load(&node.shm->positions->durable_root), node.root.number);
	assert_int_equal(atomic_load(&node.shm->positions->durable_index), node.root.applied_index);
	assert_int_equal(atomic_load(&node.shm->requests->checkpoint_done), wanted);
	node_stop(&node);
	memory_files_destroy(files);
}

static void
the_file_shrinks_but_not_under_an_old_reader(void **state)
{
	MemoryFiles *files = memory_files_create(5);
	Node node;
	Node after;
	Model old;
	TreeRoot old_root;
	PageAccess access;
	uint64_t high;
	uint64_t low;

	(void) state;
	write_first_control(memory_files_ops(files));
	assert_int_equal(node_start(&node, files), RUSD_OK);
	node_work(&node, 800, 0);
	assert_int_equal(node_checkpoint(&node), RUSD_OK);
	memory_files_crash(files);

	/* A reader holds the recovered root, of which no page has been loaded yet. */
	assert_int_equal(node_start(&after, files), RUSD_OK);
	old_root = after.writer.root;
	model_copy(&node.handed[0].model, &old);
	model_copy(&old, &after.model);
	area_set_pin(after.shm->areas[PROC_ESSENTIAL_COUNT], 0, after.root.number);
	assert_non_null(memory_files_bytes(files, "data.0", &high));
	while (after.model.count > 3)
	{
		TreeKey key = model_key(&after.model.cells[0]);

		assert_int_equal(tree_delete(&after.writer, &key), RUSD_OK);
		model_delete(&after.model, &key);
	}
	node_publish(&after);
	assert_int_equal(node_checkpoint(&after), RUSD_OK);
	access = after.writer.access;
	model_check_tree(&old, &access, old_root);

	/* Once nobody reads it, its pages are taken back and the next checkpoint cuts the file. */
	area_set_pin(after.shm->areas[PROC_ESSENTIAL_COUNT], 0, 0);
	space_reclaim(after.space);
	for (int i = 0; i < 3; i++)
	{
		TreeKey key = {.hi = (uint64_t) i};

		model_tree_insert(&after.model, &after.writer, &key, 0, 1, 10);
		node_publish(&after);
		assert_int_equal(node_checkpoint(&after), RUSD_OK);
	}
	assert_non_null(memory_files_bytes(files, "data.0", &low));
	assert_true(low < high);
	assert_true(low >= space_pages_used(after.space) * PAGE_BYTES);
	model_free(&old);
	node_stop(&after);
	node_stop(&node);
	memory_files_destroy(files);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_crash_at_any_operation_leaves_a_whole_checkpoint),
		cmocka_unit_test(what_a_killed_node_left_unsynced_is_durable_once_it_counts),
		cmocka_unit_test(no_room_keeps_the_last_checkpoint),
		cmocka_unit_test(room_is_kept_for_checkpoints),
		cmocka_unit_test(it_tells_how_much_may_be_written),
		cmocka_unit_test(the_applier_waits_through_the_first_failures),
		cmocka_unit_test(roots_may_shrink_while_room_is_looked_for),
		cmocka_unit_test(the_log_is_waited_for),
		cmocka_unit_test(the_file_shrinks_but_not_under_an_old_reader),
	};

	(void) log_open("fatal", "json", "stderr");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
