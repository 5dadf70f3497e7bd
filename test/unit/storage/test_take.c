/*
 * test_take.c
 *	  Intervals are taken out of a tree: both trees have what they should, and no page is lost.
 *
 * test/unit/storage/test_take.c
 */
#include "rusd.h"

#include "base/ipc/area.h"
#include "base/ipc/root.h"
#include "storage/btree/btree.h"

#include "../fixtures/pages_fixture.h"
#include "../fixtures/tree_check.h"

#include "../fixtures/cmocka_all.h"

#define FRAMES 30000
#define KEY_BYTES 1200

typedef struct Run
{
	Random random;
	Shm *shm;
	PageSpace *space;
	TreeWriter writer;
	Model model;
	size_t shared; /* so many bytes of a key are the same as in its neighbours */
} Run;

static Run *
run_create(uint64_t seed, size_t shared)
{
	Run *run = calloc(1, sizeof(*run));

	run->random.state = seed;
	run->shared = shared;
	run->shm = pages_shm_create(FRAMES);
	assert_int_equal(space_create(run->shm, 0, NULL, 0, &run->space), RUSD_OK);
	run->writer = pages_writer(run->shm, run->space);
	run->writer.weigh = pages_weigh;
	return run;
}

static void
run_destroy(Run *run)
{
	model_free(&run->model);
	space_destroy(run->space);
	pages_shm_destroy(run->shm);
	free(run);
}

static void
publish(Run *run)
{
	RootState state = {.number = space_root(run->space)};

	shm_root_write(run->shm, &state);
	space_published(run->space);
	space_reclaim(run->space);
}

/* A letter, `shared` times, and a number.  So the separators between keys may be long. */
static Bytes
random_key(Run *run, uint8_t *buffer)
{
	uint8_t letter = (uint8_t) ('a' + random_below(&run->random, 8));

	memset(buffer, letter, run->shared);
	(void) snprintf((char *) buffer + run->shared, KEY_BYTES - run->shared, "%04" PRIu64,
					random_below(&run->random, 3000));
	return (Bytes){buffer, run->shared + 4};
}

static void
insert_some(Run *run, uint32_t count)
{
	uint8_t buffer[KEY_BYTES];

	for (uint32_t i = 0; i < count; i++)
	{
		TreeKey key = {.bytes = random_key(run, buffer)};
		bool equal;

		(void) model_place(&run->model, &key, &equal);
		if (!equal)
			model_tree_insert(
				&run->model, &run->writer, &key, (uint8_t) (random_below(&run->random, 4) != 0),
				random_next(&run->random),
				random_below(&run->random, random_below(&run->random, 9) == 0 ? 9000 : 90));
		if (random_below(&run->random, 30) == 0)
			publish(run);
	}
}

static void
delete_some(Run *run, uint32_t count)
{
	for (uint32_t i = 0; i < count && run->model.count > 0; i++)
	{
		TreeKey key = model_key(&run->model.cells[random_below(&run->random, run->model.count)]);

		assert_int_equal(tree_delete(&run->writer, &key), RUSD_OK);
		assert_true(model_delete(&run->model, &key));
	}
}

static void
count_halves(void *arg, uint64_t page, uint64_t birth)
{
	(void) birth;
	*(uint64_t *) arg += page_length(page) / HALF_BYTES;
}

static void
check_tree(Run *run, const Model *model, TreeRoot root, uint64_t *halves)
{
	char message[200] = "";

	if (tree_check(&run->writer.access, root, pages_weigh, count_halves, halves, message,
				   sizeof(message)) != RUSD_OK)
		fail_msg("%s", message);
	model_check_tree(model, &run->writer.access, root);
}

/* Each cell with weight is found by the number of those before it. */
static void
check_numbers(Run *run, const Model *model, TreeRoot root)
{
	TreeCursor cursor;
	uint64_t before = 0;

	for (size_t i = 0; i < model->count; i++)
	{
		int order;

		if (model->cells[i].flags == 0)
			continue;
		assert_int_equal(
			tree_seek_weight(&cursor, &run->writer.access, root, pages_weigh, before++), RUSD_OK);
		assert_int_equal(tree_cell_compare(&run->writer.access, &cursor.cell,
										   model_key(&model->cells[i]).bytes, &order),
						 RUSD_OK);
		assert_int_equal(order, 0);
	}
	assert_int_equal(tree_seek_weight(&cursor, &run->writer.access, root, pages_weigh, before),
					 RUSD_END);
}

/* Moves the cells in [from, to) to another model. */
static void
model_take(Model *model, size_t from, size_t to, Model *taken)
{
	*taken = (Model){.cells = calloc(to - from + 1, sizeof(ModelCell)),
					 .count = to - from,
					 .capacity = to - from + 1};
	memcpy(taken->cells, model->cells + from, taken->count * sizeof(ModelCell));
	memmove(model->cells + from, model->cells + to, (model->count - to) * sizeof(ModelCell));
	model->count -= taken->count;
}

static void
take_one(Run *run)
{
	uint8_t first[KEY_BYTES];
	uint8_t behind[KEY_BYTES];
	TreeKey from = {.bytes = random_key(run, first)};
	TreeKey to = {.bytes = random_key(run, behind)};
	TreeWriter other = run->writer;
	size_t low = 0;
	size_t high = run->model.count;
	uint64_t halves = 0;
	bool has_end = random_below(&run->random, 4) != 0;
	bool done = false;
	bool equal;
	Model taken;

	if (run->shared > 0 || random_below(&run->random, 2) == 0)
		to.bytes.length = 1;
	low = model_place(&run->model, &from, &equal);
	if (has_end)
		high = Max(model_place(&run->model, &to, &equal), low);
	if (has_end && compare_bytes(from.bytes, to.bytes) >= 0)
		return;
	assert_int_equal(tree_detach_range(&run->writer, &from, has_end ? &to : NULL, &other.root),
					 RUSD_OK);
	model_take(&run->model, low, high, &taken);
	check_tree(run, &run->model, run->writer.root, &halves);
	check_tree(run, &taken, other.root, &halves);
	check_numbers(run, &taken, other.root);
	assert_int_equal((halves + 1) / 2, space_pages_used(run->space));
	if (random_below(&run->random, 2) == 0)
		publish(run);
	while (other.root.page != PAGE_NONE)
		assert_int_equal(tree_cut(&other, &other.access, NULL, true, &done), RUSD_OK);
	halves = 0;
	check_tree(run, &run->model, run->writer.root, &halves);
	assert_int_equal((halves + 1) / 2, space_pages_used(run->space));
	model_free(&taken);
}

static void
an_interval_becomes_a_tree(void **state)
{
	static const size_t shared[] = {0, 3, 1100};

	(void) state;
	for (size_t i = 0; i < lengthof(shared); i++)
	{
		Run *run = run_create(i + 1, shared[i]);

		for (int round = 0; round < 60; round++)
		{
			insert_some(run, (uint32_t) random_below(&run->random, 1500));
			take_one(run);
			delete_some(run, (uint32_t) random_below(&run->random, 300));
		}
		run_destroy(run);
	}
}

/* Only the pages at the edges are read: here the others cannot be. */
static void
whole_pages_go_unread(void **state)
{
	Run *run = run_create(1, 0);
	TreeCursor cursor;
	TreeRoot taken;
	uint64_t before;
	uint64_t leaves = 0;
	Status status;

	(void) state;
	for (uint32_t i = 0; i < 40000; i++)
	{
		char key[16];

		(void) snprintf(key, sizeof(key), "%06u", i);
		assert_int_equal(tree_insert(&run->writer, &(TreeKey){.bytes = {(uint8_t *) key, 6}}, 1,
									 (Bytes){0}, (Bytes){(uint8_t *) key, 6}),
						 RUSD_OK);
	}
	publish(run);
	status = tree_seek(&cursor, &run->writer.access, run->writer.root,
					   &(TreeKey){.bytes = {(const uint8_t *) "002000", 6}});
	for (uint32_t i = 2000; i < 38000 && status == RUSD_OK; i++, status = tree_next(&cursor))
		if (cursor.path[cursor.depth - 1].position == 0)
		{
			atomic_store(&run->shm->page_meta[cursor.path[cursor.depth - 1].page->number].state,
						 PAGE_ABSENT);
			leaves++;
		}
	assert_int_equal(status, RUSD_OK);
	assert_true(leaves > 100);
	before = space_pages_free(run->space);
	assert_int_equal(
		tree_detach_range(&run->writer, &(TreeKey){.bytes = {(const uint8_t *) "001000", 6}},
						  &(TreeKey){.bytes = {(const uint8_t *) "039000", 6}}, &taken),
		RUSD_OK);
	assert_in_range(before - space_pages_free(run->space), 1, 12);
	run_destroy(run);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_interval_becomes_a_tree),
		cmocka_unit_test(whole_pages_go_unread),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
