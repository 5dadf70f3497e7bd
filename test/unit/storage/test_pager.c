/*
 * test_pager.c
 *	  Which pages the pager reads for a reader, and how often the reader waits for it.
 *
 * The node's file cache holds only a third of the data, unless a test says otherwise.
 *
 * test/unit/storage/test_pager.c
 */
#include "rusd.h"

#include "../../../src/backend/storage/applier/applier_int.h"
#include "../../../src/backend/storage/store/store_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/node_fixture.h"
#include "base/ipc/area.h"
#include "base/ipc/marks.h"

#define KEYS 1000
#define LONG_VALUE 12000 /* two pages, of which the first is a half */

/* A node that has just started, so that its pages are only on the disk. */
typedef struct Cold
{
	void *pair;
	Node *node;
	Snapshot snapshot;
	uint64_t leaves;
} Cold;

/* The first key has a long value.  Neighbours in the tree are none in the file. */
static int
set_up(void **state)
{
	static Cold cold;
	int result = pair_set_up(&cold.pair);
	Pair *pair = cold.pair;
	Node *node = cold.node = &pair->source;

	assert_int_equal(node_start_frames(node, pair->disks[0], 1, 2 * FRAMES), RUSD_OK);
	for (uint64_t i = 0; i < KEYS; i++)
	{
		assert_int_equal(put(node, i * 37 % KEYS, i, i == 0 ? LONG_VALUE : 900), RUSD_OK);
		assert_int_equal(commit(node), RUSD_OK);
	}
	assert_int_equal(checkpoint(node), RUSD_OK);
	restart(node, 1);
	assert_int_equal(snapshot_pin(&node->reader, &cold.snapshot), RUSD_OK);
	node->shm->layout.cached_count = cold.snapshot.root.pages_end / 3;
	assert_int_equal(
		tree_count_leaves(&node->reader, cold.snapshot.root.keys, NULL, NULL, &cold.leaves),
		RUSD_OK);
	forget_pages(node);
	node->waits = 0;
	*state = &cold;
	return result;
}

static int
tear_down(void **state)
{
	Cold *cold = *state;

	snapshot_unpin(&cold->snapshot);
	return pair_tear_down(&cold->pair);
}

static uint64_t
pages_in(const Cold *cold, PageState state)
{
	uint64_t count = 0;

	for (uint64_t page = 0; page < cold->snapshot.root.pages_end; page++)
		count += atomic_load(&cold->node->shm->page_meta[page].state) == state;
	return count;
}

/* As a backend does it, but with any numbers. */
static void
ask(Node *node, uint64_t wanted, const uint64_t *named, uint32_t count)
{
	page_expect(&node->reader, named, count);
	atomic_store(&node->reader.area->page_wanted, wanted + 1);
	marks_set(node->shm->page_marks, node->reader.slot);
	assert_int_equal(pager_step(node->pager), RUSD_OK);
}

/* The reader has seen its page. */
static void
take(Node *node)
{
	assert_false(page_is_awaited(&node->reader));
}

static bool
is_checked(const Cold *cold, uint64_t page)
{
	return atomic_load(&cold->node->shm->page_meta[page].state) == PAGE_STORED;
}

/* Returns the last of the places where so many absent pages follow each other.  Checks are forgotten there last. */
static uint64_t
absent_run(const Cold *cold, uint32_t count)
{
	uint64_t page = cold->snapshot.root.pages_end;

	for (uint32_t found = 0; found < count;)
	{
		assert_true(page-- > 0);
		found = page_is_absent(cold->node->shm, page) ? found + 1 : 0;
	}
	return page;
}

static void
neighbours_are_read_only_if_they_fit(void **state)
{
	Cold *cold = *state;
	uint64_t page = absent_run(cold, 4);

	ask(cold->node, page, NULL, 0);
	assert_true(is_checked(cold, page));
	assert_int_equal(pages_in(cold, PAGE_STORED), 1);

	cold->node->shm->layout.cached_count = cold->snapshot.root.pages_end;
	ask(cold->node, page + 1, NULL, 0);
	assert_true(is_checked(cold, page + 3));
}

static void
a_long_value_is_one_wait(void **state)
{
	static uint8_t value[LONG_VALUE];
	Cold *cold = *state;
	Node *node = cold->node;
	TreeCursor cursor;

	assert_int_equal(
		tree_seek_weight(&cursor, &node->reader, cold->snapshot.root.keys, store_weigh_keys, 0),
		RUSD_OK);
	node->waits = 0;
	assert_int_equal(tree_read_value(&node->reader, &cursor.cell, 0, value, sizeof(value), NULL),
					 RUSD_OK);
	assert_int_equal(node->waits, 1);
}

/* The step from one leaf to the next is no sign of a long list yet. */
static void
only_a_long_list_names_leaves(void **state)
{
	Cold *cold = *state;
	Node *node = cold->node;
	TreeCursor cursor;

	assert_int_equal(
		tree_seek(&cursor, &node->reader, cold->snapshot.root.keys, &(TreeKey){.hi = 0}), RUSD_OK);
	while (!cursor.is_long)
		assert_int_equal(tree_next(&cursor), RUSD_OK);
	assert_in_range(pages_in(cold, PAGE_STORED), 1, node->waits);
	while (tree_next(&cursor) == RUSD_OK)
		continue;
	assert_in_range(node->waits, 1, cold->leaves / 4);
}

/* It searches anew for each leaf, and so has no cursor that could know that it is long. */
static void
a_defragmentation_names_leaves(void **state)
{
	Cold *cold = *state;
	Node *node = cold->node;
	TreeWriter writer = node->applier->store->keys;
	TreeMoveBounds bounds = {.limit = UINT64_MAX, .access = &node->reader};
	TreeResume *resume = tree_resume_create();

	for (bool done = false; !done;)
		assert_int_equal(tree_move_down(&writer, resume, &bounds, &done), RUSD_OK);
	tree_resume_destroy(resume);
	assert_in_range(node->waits, 1, cold->leaves / 4);
}

/* Each of the 30 entries is a batch of the log, and needs another leaf.  No key is long. */
static void
writes_wait_for_their_leaves_together(void **state)
{
	Cold *cold = *state;
	Node *node = cold->node;

	/* Too small for reading neighbours, but large enough to forget none of these leaves. */
	node->shm->layout.cached_count = cold->snapshot.root.pages_end * 2 / 3;
	for (uint64_t key = 1; key < KEYS; key += 2 * 17)
		assert_int_equal(key % 3 == 0 ? delete_key(node, key) : put(node, key, 0, 10), RUSD_OK);
	assert_int_equal(commit(node), RUSD_OK);
	/* Most waits are for inner pages and the other trees. */
	assert_in_range(node->waits, 1, 10);
}

/* Corruption is reported even if no reader has needed the page yet. */
static void
read_ahead_finds_a_corrupt_page(void **state)
{
	Cold *cold = *state;
	uint64_t page = absent_run(cold, 4);
	uint64_t named = page + 2;

	sim_disk_inode(cold->node->disk, "data.0")->live[named * PAGE_BYTES + 100] ^= 1;
	ask(cold->node, page, &named, 1);
	assert_int_equal(atomic_load(&cold->node->shm->page_meta[named].state), PAGE_BROKEN);
	assert_int_equal(pages_in(cold, PAGE_BROKEN), 1);
}

/* [pager-2] */
static void
any_numbers_may_be_named(void **state)
{
	Cold *cold = *state;
	uint64_t frames = cold->node->shm->layout.frame_count;
	uint64_t free_pages = pages_in(cold, PAGE_FREE);
	uint64_t page = absent_run(cold, 4);
	uint64_t named[PAGES_NEXT] = {UINT64_MAX - 1,         frames, frames - 1, PAGE_HALF - 1,
								  PAGE_HALF + 2 * frames, page,   page + 2,   page + 2};

	ask(cold->node, page, named, 8);
	assert_true(is_checked(cold, page) && is_checked(cold, page + 2));
	assert_int_equal(pages_in(cold, PAGE_STORED), 2);

	/* As many runs as there can be. */
	forget_pages(cold->node);
	for (uint32_t i = 0; i < PAGES_NEXT; i++)
		named[i] = page + i % 2 * 2;
	ask(cold->node, UINT64_MAX - 1, named, PAGES_NEXT);
	assert_int_equal(pages_in(cold, PAGE_STORED), 2);
	assert_int_equal(pages_in(cold, PAGE_BUSY), 0);
	assert_int_equal(pages_in(cold, PAGE_FREE), free_pages);
}

/* When the cache has been filled once more, the kernel may have dropped the page.  It may in a quiet node, too. */
static void
checks_are_forgotten(void **state)
{
	Cold *cold = *state;
	Node *node = cold->node;
	uint64_t cached = node->shm->layout.cached_count;
	uint64_t page = absent_run(cold, 2);
	uint64_t steps = 0;

	ask(node, page, NULL, 0);
	for (; is_checked(cold, page); steps++)
	{
		assert_in_range(steps, 0, cached + cached / 2);
		atomic_store(&node->shm->page_meta[page + 1].state, PAGE_ABSENT);
		ask(node, page + 1, NULL, 0);
		assert_int_equal(pager_step(node->pager), RUSD_AGAIN);
	}
	ask(node, page, NULL, 0);
	take(node);
	for (steps = 0; is_checked(cold, page); steps++)
	{
		assert_in_range(steps, 0, cached + cached / 2);
		assert_int_equal(pager_step(node->pager), RUSD_AGAIN);
	}
	/* Not much sooner, for that would cost the readers of pages that are used often. */
	assert_true(steps >= cached * 3 / 4);
}

static uint64_t fetched_for_a_wish;

static uint64_t
fetched(FileOps *self)
{
	static uint64_t bytes;

	(void) self;
	return bytes += fetched_for_a_wish;
}

/* Reads the first pages that are in use 30 times.  Returns how many had to be checked in the last round. */
static uint64_t
checks_of_hot_pages(Cold *cold, uint64_t pages)
{
	uint64_t checks = 0;
	uint64_t end = 0;

	forget_pages(cold->node);
	for (; pages > 0 && end < cold->snapshot.root.pages_end; end++)
		pages -= page_is_absent(cold->node->shm, end);
	for (int round = 0; round < 30; round++)
	{
		checks = 0;
		for (uint64_t page = 0; page < end; page++)
		{
			if (!page_is_absent(cold->node->shm, page))
				continue;
			ask(cold->node, page, NULL, 0);
			take(cold->node);
			checks++;
		}
	}
	return checks;
}

/* [pager-4] The cache holds two fifths of the pages. */
static void
checks_end_if_the_hot_pages_fit(void **state)
{
	Cold *cold = *state;
	Shm *shm = cold->node->shm;
	uint64_t all = cold->snapshot.root.pages_end;

	shm->layout.cached_count = all / 5;
	shm->fs->fetched = fetched;
	fetched_for_a_wish = 0;
	assert_int_equal(checks_of_hot_pages(cold, all / 3), 0);
	assert_true(checks_of_hot_pages(cold, all * 9 / 20) > 0);
	assert_true(checks_of_hot_pages(cold, all) > 0);
	/* Now other programs have taken the cache. */
	fetched_for_a_wish = PAGE_BYTES;
	assert_true(checks_of_hot_pages(cold, all / 3) > 0);
}

/* [pager-3] Here each step forgets the checks of the whole file. */
static void
a_check_stays_until_its_reader_has_seen_it(void **state)
{
	Cold *cold = *state;
	Node *node = cold->node;
	uint64_t page = absent_run(cold, 1);

	node->shm->layout.cached_count = 1;
	ask(node, page, NULL, 0);
	for (int steps = 0; steps < 3; steps++)
		assert_int_equal(pager_step(node->pager), RUSD_AGAIN);
	assert_true(is_checked(cold, page));
	take(node);
	assert_int_equal(pager_step(node->pager), RUSD_AGAIN);
	assert_false(is_checked(cold, page));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(neighbours_are_read_only_if_they_fit, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_long_value_is_one_wait, set_up, tear_down),
		cmocka_unit_test_setup_teardown(only_a_long_list_names_leaves, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_defragmentation_names_leaves, set_up, tear_down),
		cmocka_unit_test_setup_teardown(read_ahead_finds_a_corrupt_page, set_up, tear_down),
		cmocka_unit_test_setup_teardown(writes_wait_for_their_leaves_together, set_up, tear_down),
		cmocka_unit_test_setup_teardown(any_numbers_may_be_named, set_up, tear_down),
		cmocka_unit_test_setup_teardown(checks_are_forgotten, set_up, tear_down),
		cmocka_unit_test_setup_teardown(checks_end_if_the_hot_pages_fit, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_check_stays_until_its_reader_has_seen_it, set_up,
										tear_down),
	};

	return node_run(tests, lengthof(tests));
}
