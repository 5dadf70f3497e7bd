/*
 * test_records.c
 *	  Trees of records: cells that replace others hand their values over to a second tree, whose
 * beginning is cut off again and again.
 *
 * test/unit/storage/test_records.c
 */
#include "rusd.h"

#include "base/ipc/area.h"
#include "base/ipc/root.h"
#include "storage/btree/btree.h"

#include "../fixtures/pages_fixture.h"
#include "../fixtures/tree_check.h"

#include "../fixtures/cmocka_all.h"

#define FRAMES 16384
#define KEYS 60
#define CHANGES 6000

/* Change n replaces change `before`; 0: there was none. */
typedef struct Known
{
	uint32_t key;
	uint32_t before;
	size_t length; /* of the value */
} Known;

typedef struct Run
{
	Random random;
	Shm *shm;
	PageSpace *space;
	TreeWriter newest;
	TreeWriter records;
	Known known[CHANGES + 1];
	uint32_t last[KEYS]; /* the newest change of each key */
	uint32_t count;
	uint8_t key[5000];
	uint8_t value[30000];
	uint8_t read[31000];
} Run;

/* weight[2] counts cells with overflow pages, as tree_cut() needs it. */
static void
weigh_record(const TreeCell *cell, TreeSum *sum)
{
	sum->weight[0] = 1;
	sum->weight[2] = cell->key_overflow_page != PAGE_NONE || cell->value_overflow_page != PAGE_NONE;
}

/* Some keys are long, and differ only at their ends. */
static Bytes
key_of(Run *run, uint32_t number)
{
	static const size_t lengths[] = {4000, 1000, 2500, 10, 10, 10};
	size_t length = lengths[number % lengthof(lengths)];

	memset(run->key, 'k', length);
	(void) snprintf((char *) run->key + length, 8, "%u", number);
	return (Bytes){run->key, length + strlen((char *) run->key + length)};
}

static Status
renew(void *arg, const TreeCell *replaced, TreeValue *value)
{
	Run *run = arg;
	uint64_t change = run->count;
	Known *known = &run->known[change];
	TreeKey key = {.bytes = key_of(run, known->key), .hi = change};
	Bytes parts[2] = {{(const uint8_t *) &change, sizeof(change)}, {0}};

	assert_int_equal(replaced != NULL, known->before != 0);
	if (replaced != NULL)
	{
		assert_int_equal(~replaced->hi, known->before);
		assert_int_equal(replaced->value_length, run->known[known->before].length);
		parts[1] = inline_value(replaced);
	}
	assert_int_equal(
		tree_append_record(&run->records, &key, &(TreeValue){5, parts[0], parts[1]}, replaced),
		RUSD_OK);
	model_value(change, run->value, known->length);
	*value = (TreeValue){.flags = 1,
						 .head = {run->value, Min(known->length, 24)},
						 .body = {run->value + 24, known->length - Min(known->length, 24)}};
	return RUSD_OK;
}

static void
change_one(Run *run)
{
	/* Around 2,000 bytes, or 2,700 if packed, a cell is as large as it can be. */
	static const size_t bounds[5][2] = {{0, 40}, {0, 40}, {200, 400}, {900, 2800}, {2000, 30000}};
	const size_t *bound = bounds[random_below(&run->random, 5)];
	uint32_t key = (uint32_t) random_below(&run->random, KEYS);
	TreeKey at;

	run->count++;
	run->known[run->count] =
		(Known){.key = key,
				.before = run->last[key],
				.length = bound[0] + random_below(&run->random, bound[1] - bound[0])};
	run->last[key] = run->count;
	at = (TreeKey){.bytes = key_of(run, key), .hi = ~(uint64_t) run->count};
	assert_int_equal(tree_replace(&run->newest, &at, renew, run), RUSD_OK);
}

static void
check_value(Run *run, const TreeCell *cell, uint64_t from, uint32_t change)
{
	size_t length = run->known[change].length;
	TreeHint hint = {0};

	assert_int_equal(cell->value_length, from + length);
	assert_int_equal(tree_read_value(&run->newest.access, cell, from, run->read, length, &hint),
					 RUSD_OK);
	model_value(change, run->value, length);
	assert_memory_equal(run->read, run->value, length);
}

static void
check_record(Run *run, const TreeCell *cell)
{
	const Known *known = &run->known[cell->hi];
	uint64_t number;
	int order;

	assert_int_equal(tree_cell_compare(&run->newest.access, cell, key_of(run, known->key), &order),
					 RUSD_OK);
	assert_int_equal(order, 0);
	assert_int_equal(cell->flags, 5);
	memcpy(&number, inline_value(cell).data, sizeof(number));
	assert_int_equal(number, cell->hi);
	if (known->before != 0)
		check_value(run, cell, sizeof(number), known->before);
	else
		assert_int_equal(cell->value_length, sizeof(number));
}

static void
count_halves(void *arg, uint64_t page, uint64_t birth)
{
	(void) birth;
	*(uint64_t *) arg += page_length(page) / HALF_BYTES;
}

/* All records from `first` on are there, at most a page full of older ones, and no page is lost. */
static void
check_all(Run *run, uint32_t first)
{
	TreeWriter *trees[] = {&run->newest, &run->records};
	uint64_t halves = 0;
	uint64_t next = 0;
	TreeCursor cursor;
	char message[200] = "";
	Status status;

	for (size_t i = 0; i < lengthof(trees); i++)
		if (tree_check(&trees[i]->access, trees[i]->root, trees[i]->weigh, count_halves, &halves,
					   message, sizeof(message)) != RUSD_OK)
			fail_msg("%s", message);
	assert_int_equal((halves + 1) / 2, space_pages_used(run->space));
	status = tree_seek(&cursor, &run->records.access, run->records.root, &(TreeKey){.hi = 0});
	for (; status == RUSD_OK; status = tree_next(&cursor))
	{
		assert_true(next == 0 ? cursor.cell.hi <= first && cursor.cell.hi + 200 > first
							  : cursor.cell.hi == next);
		next = cursor.cell.hi + 1;
		check_record(run, &cursor.cell);
	}
	assert_int_equal(next, run->count + 1);
	for (uint32_t key = 0; key < KEYS; key++)
	{
		status = tree_seek(&cursor, &run->newest.access, run->newest.root,
						   &(TreeKey){.bytes = key_of(run, key)});
		if (run->last[key] == 0)
			continue;
		assert_int_equal(status, RUSD_OK);
		assert_int_equal(~cursor.cell.hi, run->last[key]);
		check_value(run, &cursor.cell, 0, run->last[key]);
	}
}

static void
publish(Run *run)
{
	RootState state = {.number = space_root(run->space)};

	shm_root_write(run->shm, &state);
	space_published(run->space);
	space_reclaim(run->space);
}

static void
cut(Run *run, uint32_t first, bool all)
{
	bool done = false;

	while (!done)
	{
		assert_int_equal(
			tree_cut(&run->records, &run->records.access, &(TreeKey){.hi = first}, all, &done),
			RUSD_OK);
		if (random_below(&run->random, 2) == 0)
			publish(run);
	}
}

static void
replaced_values_are_records_until_they_are_cut_off(void **state)
{
	Run *run = calloc(1, sizeof(*run));
	uint32_t first = 1;

	(void) state;
	run->random.state = 1;
	run->shm = pages_shm_create(FRAMES);
	assert_int_equal(space_create(run->shm, 0, NULL, 0, &run->space), RUSD_OK);
	run->newest = run->records = pages_writer(run->shm, run->space);
	run->newest.weigh = run->records.weigh = weigh_record;
	cut(run, 1, false);
	while (run->count < CHANGES)
	{
		run->newest.packs = run->records.packs = run->count > CHANGES / 2;
		change_one(run);
		if (random_below(&run->random, 20) == 0)
			publish(run);
		if (random_below(&run->random, 400) != 0)
			continue;
		check_all(run, first);
		first += (uint32_t) random_below(&run->random, run->count + 2 - first);
		cut(run, first, run->count % 2 == 0);
		check_all(run, first);
	}
	/* One leaf is left. */
	cut(run, CHANGES + 1, false);
	check_all(run, CHANGES + 1);
	space_destroy(run->space);
	pages_shm_destroy(run->shm);
	free(run);
}

/* A leaf whose cells lie in it alone is freed unread: here it cannot be read. */
static void
leaves_are_cut_off_unread(void **state)
{
	static const uint8_t value[100];
	Bytes part = {value, sizeof(value)};
	Shm *shm = pages_shm_create(1000);
	PageSpace *space;
	TreeWriter writer;
	TreeCursor cursor;
	bool done = false;
	int calls = 0;

	(void) state;
	assert_int_equal(space_create(shm, 0, NULL, 0, &space), RUSD_OK);
	writer = pages_writer(shm, space);
	writer.weigh = weigh_record;
	for (uint64_t i = 1; i <= 30000; i++)
		assert_int_equal(
			tree_append_record(&writer, &(TreeKey){.hi = i}, &(TreeValue){.head = part}, NULL),
			RUSD_OK);
	assert_int_equal(tree_seek(&cursor, &writer.access, writer.root, &(TreeKey){.hi = 0}), RUSD_OK);
	while (cursor.cell.hi < 28800)
	{
		if (cursor.path[cursor.depth - 1].position == 0)
			atomic_store(&shm->page_meta[cursor.path[cursor.depth - 1].page->number].state,
						 PAGE_ABSENT);
		assert_int_equal(tree_next(&cursor), RUSD_OK);
	}
	for (; !done; calls++)
		assert_int_equal(tree_cut(&writer, &writer.access, &(TreeKey){.hi = 28900}, false, &done),
						 RUSD_OK);
	assert_in_range(calls, 3, 20);
	assert_true(space_pages_used(space) < 40);
	space_destroy(space);
	pages_shm_destroy(shm);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(replaced_values_are_records_until_they_are_cut_off),
		cmocka_unit_test(leaves_are_cut_off_unread),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
