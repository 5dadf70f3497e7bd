/*
 * test_bitrot.c
 *	  Pages that change on disk after the member has read them [pagecache-8] [pagecache-16].
 *
 * test/unit/storage/test_bitrot.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "../fixtures/cmocka_all.h"
#include "../fixtures/node_fixture.h"
#include "base/ipc/condition.h"
#include "base/ipc/marks.h"
#include "base/port/crc32c.h"
#include "base/utils/log.h"
#include "storage/store/events.h"
#include "storage/store/store.h"

#define KEYS 80
#define CORRUPT_FILE "corrupt-pages"

/* ---- readers: each reduces its output to a checksum ---- */

typedef struct Read
{
	Node *node;
	Snapshot snapshot;
	void (*pause)(Node *node); /* runs after each piece of output, as if the client were slow */
	uint32_t crc;
} Read;

typedef Status (*Reader)(Read *read);

static void
emit(Read *read, const void *bytes, size_t length)
{
	read->crc = crc32c(read->crc, bytes, length);
	if (read->pause != NULL)
		read->pause(read->node);
}

static Status
read_range(Read *read, int64_t revision, SortOrder order, SortTarget target)
{
	static const uint8_t zero[1];
	RangeSpec spec = {.key = {zero, 1},
					  .range_end = {zero, 1},
					  .view_main = revision + 1,
					  .order = order,
					  .target = target,
					  .field_tag = 0x12};
	RangeReader *reader;
	uint8_t piece[700];
	uint64_t bytes;
	int64_t count;
	size_t got;
	bool more;
	Status status;

	assert_int_equal(range_open(&read->snapshot, &spec, &reader), RUSD_OK);
	status = range_measure(reader, &count, &bytes, &more);
	while (status == RUSD_OK &&
		   (status = range_pull(reader, piece, sizeof(piece), &got)) == RUSD_OK)
		emit(read, piece, got);
	range_close(reader);
	return status == RUSD_END ? RUSD_OK : status;
}

static Status
read_list(Read *read)
{
	return read_range(read, read->snapshot.root.revision, SORT_NONE, SORT_KEY);
}

static Status
read_sorted(Read *read)
{
	return read_range(read, read->snapshot.root.revision, SORT_ASCEND, SORT_VALUE);
}

static Status
read_past(Read *read)
{
	return read_range(read, KEYS, SORT_DESCEND, SORT_KEY);
}

static Status
read_events(Read *read)
{
	ChangeWalk walk;
	Status status = changes_first(&walk, &read->snapshot, 1);

	while (status == RUSD_OK)
	{
		EventEncoder encoder;
		uint8_t piece[700];
		uint64_t length;
		size_t got;

		status = event_begin(&encoder, &read->snapshot, &walk.change, true, &length);
		while (status == RUSD_OK &&
			   (status = event_pull(&encoder, piece, sizeof(piece), &got)) == RUSD_OK)
			emit(read, piece, got);
		if (status == RUSD_END)
			status = changes_next(&walk);
	}
	return status == RUSD_END ? RUSD_OK : status;
}

static Status
read_hash(Read *read)
{
	HashKv *hash;
	int64_t compacted;
	int64_t revision;
	Status status = hash_kv_begin(&read->snapshot, 0, true, &hash);

	if (status != RUSD_OK)
		return status;
	while ((status = hash_kv_step(hash, &read->crc, &compacted, &revision)) == RUSD_AGAIN)
		continue;
	hash_kv_end(hash);
	return status;
}

/* Visits every page, as the sender of a Raft snapshot does. */
static Status
read_pages(Read *read)
{
	for (uint32_t tree = 0;; tree++)
	{
		TreeWalk walk = {.access = read->snapshot.access};
		const PageHeader *page;
		Status status = store_tree(&read->snapshot, tree, &walk.root);

		if (status != RUSD_OK)
			return status == RUSD_END ? RUSD_OK : status;
		while ((status = tree_walk_next(&walk, &page)) == RUSD_OK)
		{
			uint8_t sealed[PAGE_BYTES];

			/* The file must have exactly what a frame becomes when it is written. */
			page_seal(sealed, page);
			emit(read, page_is_frame(read->node->shm, page) ? sealed : (const uint8_t *) page,
				 page_length(page->number));
		}
		if (status != RUSD_END)
			return status;
	}
}

static const Reader readers[] = {read_list,   read_sorted, read_past,
								 read_events, read_hash,   read_pages};
static uint32_t expected[lengthof(readers)];

static Status
run_reader(Node *node, Reader reader, void (*pause)(Node *node), uint32_t *crc)
{
	Read read = {.node = node, .pause = pause};
	Status status;

	assert_int_equal(snapshot_pin(&node->reader, &read.snapshot), RUSD_OK);
	status = reader(&read);
	snapshot_unpin(&read.snapshot);
	*crc = read.crc;
	return status;
}

/* Each reader must return the right data or RUSD_DAMAGED.  Returns the number of failures. */
static uint32_t
failing_readers(Node *node, void (*pause)(Node *node))
{
	uint32_t failed = 0;

	for (size_t i = 0; i < lengthof(readers); i++)
	{
		uint32_t crc;
		Status status = run_reader(node, readers[i], pause, &crc);

		if (status == RUSD_OK)
			assert_int_equal(crc, expected[i]);
		else
			assert_int_equal(status, RUSD_DAMAGED);
		failed += status != RUSD_OK;
	}
	return failed;
}

/* ---- the member ---- */

static void
evict_copies(Node *node)
{
	page_drop_copies(node->shm);
}

/* The pager checks each page only once, as it does when the data fit into memory. */
static void
start_again(Node *node)
{
	restart(node, 1);
	node->shm->layout.cached_count = 0;
	assert_int_equal(settle(node), RUSD_OK);
}

static void
start_and_read_all(Node *node)
{
	start_again(node);
	assert_int_equal(failing_readers(node, NULL), 0);
	evict_copies(node);
}

static int
set_up(void **state)
{
	int result = source_set_up(state);
	Node *node = &((Pair *) *state)->source;

	for (uint64_t i = 0; i < KEYS * 3 / 2; i++)
	{
		assert_int_equal(put(node, i * 37 % KEYS, i % 7, i % 19 == 5 ? 7000 : 600), RUSD_OK);
		assert_int_equal(commit(node), RUSD_OK);
	}
	for (size_t i = 0; i < lengthof(readers); i++)
		assert_int_equal(run_reader(node, readers[i], NULL, &expected[i]), RUSD_OK);
	assert_int_equal(checkpoint(node), RUSD_OK);
	start_and_read_all(node);
	return result;
}

/* A second call undoes the first. */
static void
flip_bit(Node *node, uint64_t offset)
{
	SimInode *file = sim_disk_inode(node->disk, "data.0");

	file->live[offset] ^= 1;
	file->durable[offset] ^= 1;
}

static void
flip_page(Node *node, uint64_t number)
{
	flip_bit(node, page_offset(number) + page_length(number) - 1);
}

static bool
reports_corruption(Node *node)
{
	Conditions conditions;

	assert_int_equal(settle(node), RUSD_OK);
	conditions_read(node->shm, node->now_ns, &conditions);
	return conditions.is_raised[CONDITION_DATA_CORRUPT];
}

/* Returns the leaf of key 50. */
static uint64_t
middle_leaf(Node *node)
{
	TreeKey key = {.bytes = {(const uint8_t *) "key/50", 6}};
	Snapshot snapshot;
	TreeCursor cursor;

	assert_int_equal(snapshot_pin(&node->reader, &snapshot), RUSD_OK);
	assert_int_equal(tree_seek(&cursor, &node->reader, snapshot.root.keys, &key), RUSD_OK);
	snapshot_unpin(&snapshot);
	evict_copies(node);
	return cursor.path[cursor.depth - 1].number;
}

/* ---- tests ---- */

static void
rot_in_any_page_is_detected(void **state)
{
	Node *node = &((Pair *) *state)->source;
	uint32_t tested = 0;

	for (uint64_t i = 0; i < 3 * FRAMES; i++)
	{
		uint64_t number = i < FRAMES ? i : PAGE_HALF + i - FRAMES;

		if (atomic_load(&page_meta_of(node->shm, number)->state) != PAGE_STORED)
			continue;
		flip_page(node, number);
		assert_int_not_equal(failing_readers(node, NULL), 0);
		assert_true(reports_corruption(node));
		flip_page(node, number);
		start_and_read_all(node);
		assert_false(reports_corruption(node));
		tested++;
	}
	assert_true(tested > 4 * PAGE_COPY_WAYS);
}

/* [btree-9] */
static void
readers_survive_the_eviction_of_copies(void **state)
{
	assert_int_equal(failing_readers(&((Pair *) *state)->source, evict_copies), 0);
}

static void
rot_under_a_cursor_is_not_seen(void **state)
{
	Node *node = &((Pair *) *state)->source;
	const TreeStep *leaf;
	Snapshot snapshot;
	TreeCursor cursor;
	TreeBookmark bookmark;
	TreeCell first;

	assert_int_equal(snapshot_pin(&node->reader, &snapshot), RUSD_OK);
	assert_int_equal(tree_seek(&cursor, &node->reader, snapshot.root.keys, &(TreeKey){.hi = 0}),
					 RUSD_OK);
	first = cursor.cell;
	tree_bookmark(&first, &bookmark);
	assert_int_equal(tree_next(&cursor), RUSD_OK);
	leaf = &cursor.path[cursor.depth - 1];
	assert_int_equal(leaf->number, first.source.page);
	flip_bit(node, page_offset(leaf->number) + first.source.offset + first.source.length - 1);

	assert_int_equal(tree_previous(&cursor), RUSD_OK);
	assert_memory_equal(inline_value(&cursor.cell).data, inline_value(&first).data,
						first.value_inline.length);
	evict_copies(node);
	assert_int_equal(tree_next(&cursor), RUSD_DAMAGED);
	assert_int_equal(tree_bookmark_read(&node->reader, &bookmark, &first), RUSD_DAMAGED);
	snapshot_unpin(&snapshot);
}

/* [store-5] */
static void
the_applier_stops_at_a_corrupt_page(void **state)
{
	Node *node = &((Pair *) *state)->source;
	RootState root;

	flip_page(node, middle_leaf(node));
	assert_int_equal(put(node, 50, 1, 10), RUSD_OK);
	assert_int_equal(commit(node), RUSD_DAMAGED);
	shm_root_read(node->shm, &root);
	assert_int_equal(root.applied_index, node->index - 1);
}

static void
expect_report_across_restarts(Node *node)
{
	assert_int_not_equal(failing_readers(node, NULL), 0);
	assert_true(reports_corruption(node));
	for (int i = 0; i < 2; i++)
	{
		start_again(node);
		assert_true(reports_corruption(node));
	}
}

static void
a_restart_does_not_hide_corruption(void **state)
{
	Node *node = &((Pair *) *state)->source;
	uint64_t leaf = middle_leaf(node);

	flip_page(node, leaf);
	expect_report_across_restarts(node);
	flip_page(node, leaf);
	start_again(node);
	assert_false(reports_corruption(node));
	assert_false(has_file(node->disk, CORRUPT_FILE));
}

/* Only the parent shows that this page, whose checksum is valid, is the wrong one. */
static void
a_lost_write_is_reported(void **state)
{
	Node *node = &((Pair *) *state)->source;
	uint64_t offset = page_offset(middle_leaf(node));
	SimInode *file = sim_disk_inode(node->disk, "data.0");
	PageHeader *page = (PageHeader *) (void *) (file->live + offset);

	page->birth--;
	page->crc = page_checksum(page);
	memcpy(file->durable + offset, page, PAGE_BYTES);
	start_again(node);
	expect_report_across_restarts(node);
}

static void
an_installed_snapshot_ends_the_condition(void **state)
{
	Pair *pair = *state;
	Node *node = &pair->source;

	flip_page(node, middle_leaf(node));
	expect_report_across_restarts(node);
	assert_int_equal(node_begin(&pair->target, pair->disks[1], 2), RUSD_OK);
	assert_int_equal(put_many(&pair->target, 0, 2 * KEYS, 1), RUSD_OK);
	assert_int_equal(commit(&pair->target), RUSD_OK);
	assert_int_equal(receive_and_install(&pair->target, node), RUSD_OK);
	assert_false(reports_corruption(node));
	assert_same_state(&pair->target, node);
}

/* [pager-2] */
static void
unconfirmed_reports_are_ignored(void **state)
{
	Node *node = &((Pair *) *state)->source;
	uint64_t leaf = middle_leaf(node);

	flip_page(node, leaf);
	assert_int_not_equal(failing_readers(node, NULL), 0);
	flip_page(node, leaf);
	assert_false(reports_corruption(node));

	atomic_fetch_add(&node->reader.area->bad_page_birth, 1);
	marks_set(node->shm->page_marks, node->reader.slot);
	assert_false(reports_corruption(node));
	assert_int_equal(failing_readers(node, NULL), 0);
}

static void
a_garbled_list_is_harmless(void **state)
{
	Node *node = &((Pair *) *state)->source;
	FileOps *fs = node->fs;
	unsigned seed = 1;

	for (int round = 0; round < 20; round++)
	{
		uint64_t records[200][3];
		size_t length = (size_t) rand_r(&seed) % sizeof(records);
		int file = fs->open(fs, CORRUPT_FILE, O_RDWR | O_CREAT);

		for (size_t i = 0; i < lengthof(records); i++)
		{
			records[i][0] = rand_r(&seed) % 4 == 0;
			records[i][1] = (uint64_t) rand_r(&seed) % (3 * FRAMES);
			records[i][1] |= (uint64_t) rand_r(&seed) << 62;
			records[i][2] = (uint64_t) rand_r(&seed) << 16;
		}
		assert_int_equal(fs->pwrite(fs, file, records, length, 0), length);
		assert_int_equal(fs->sync(fs, file), 0);
		assert_int_equal(fs->sync_dir(fs, "."), 0);
		fs->close(fs, file);
		start_and_read_all(node);
		assert_false(reports_corruption(node));
	}
}

static ssize_t (*intact_pread)(FileOps *, int, void *, size_t, uint64_t);
static uint64_t bad_sector;

static ssize_t
failing_pread(FileOps *fs, int file, void *buffer, size_t length, uint64_t offset)
{
	return bad_sector - offset < length ? -EIO : intact_pread(fs, file, buffer, length, offset);
}

static void
a_bad_sector_affects_one_page(void **state)
{
	Node *node = &((Pair *) *state)->source;
	uint64_t leaf = middle_leaf(node);

	forget_pages(node);
	bad_sector = page_offset(leaf);
	intact_pread = node->fs->pread;
	node->fs->pread = failing_pread;
	for (uint64_t page = 0; page < FRAMES; page++)
	{
		page_fetch_missed(&node->reader, &(PagesMissed){.count = 1, .numbers = {page}});
		assert_int_equal(atomic_load(&node->shm->page_meta[page].state) == PAGE_BROKEN,
						 page == leaf);
	}
	node->fs->pread = intact_pread;
	assert_true(reports_corruption(node));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, pair_tear_down)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(rot_in_any_page_is_detected),
		TEST(readers_survive_the_eviction_of_copies),
		TEST(rot_under_a_cursor_is_not_seen),
		TEST(the_applier_stops_at_a_corrupt_page),
		TEST(a_restart_does_not_hide_corruption),
		TEST(a_lost_write_is_reported),
		TEST(an_installed_snapshot_ends_the_condition),
		TEST(unconfirmed_reports_are_ignored),
		TEST(a_garbled_list_is_harmless),
		TEST(a_bad_sector_affects_one_page),
	};

	(void) log_open("fatal", "json", "stderr");
	return node_run(tests, lengthof(tests));
}
