/*
 * checkpoint_fixture.c
 *	  A tree with its pages, a checkpointer and a pager, on files in memory.  The test plays the applier.
 *
 * test/unit/checkpoint_fixture.c
 */
#include "rusd.h"

#include "ipc/positions.h"
#include "ipc/requests.h"
#include "ipc/slot.h"

#include "checkpoint_fixture.h"
#include "tree_check.h"

#include "cmocka_all.h"

#define NODE_SEED 5

uint64_t test_now_ns = 1;

static uint64_t
test_monotonic(const ClockOps *self)
{
	(void) self;
	return test_now_ns;
}

const ClockOps test_clock = {.monotonic_ns = test_monotonic, .wall_ns = test_monotonic};

/* The pager works while the reader waits. */
static Status
wait_for_pager(PageAccess *access)
{
	Node *node = access->arg;

	return pager_step(node->pager) == RUSD_OK ? RUSD_OK : RUSD_TIMEOUT;
}

void
write_first_control(FileOps *fs)
{
	ControlRecord record = {.cluster_id = 1, .member_id = 2};

	record.root.revision = 1;
	record.root.keys.page = PAGE_NONE;
	assert_int_equal(control_write(fs, &record), RUSD_OK);
}

Status
node_start(Node *node, MemoryFiles *files)
{
	ControlRecord record;
	uint64_t *used;
	uint64_t bits;
	Status status;

	memset(node, 0, sizeof(*node));
	node->files = files;
	node->fs = memory_files_ops(files);
	node->random.state = NODE_SEED;
	status = control_recover(node->fs, &record);
	if (status == RUSD_OK)
		status = checkpoint_read_used(node->fs, &record, &used, &bits);
	if (status != RUSD_OK)
		return status;
	node->shm = pages_shm_create(FRAMES);
	node->shm->fs = node->fs;
	node->root = record.root;
	shm_root_write(node->shm, &node->root);
	assert_int_equal(space_create(node->shm, record.root.number, used, bits, &node->space),
					 RUSD_OK);
	free(used);
	node->writer = pages_writer(node->shm, node->space);
	node->writer.root = record.root.keys;
	node->writer.halves = true;
	node->writer.access.area = node->shm->areas[PROC_APPLIER];
	node->writer.access.slot = PROC_APPLIER;
	node->writer.access.wait = wait_for_pager;
	node->writer.access.arg = node;
	status = checkpointer_create(node->shm, node->fs, &test_clock, UINT64_MAX, UINT64_MAX,
								 &node->checkpointer);
	if (status == RUSD_OK)
		status = pager_create(node->shm, node->fs, tree_page_is_sane, &node->pager);
	return status;
}

void
node_stop(Node *node)
{
	for (uint32_t i = 0; i < node->handed_count; i++)
		model_free(&node->handed[i].model);
	model_free(&node->model);
	checkpointer_destroy(node->checkpointer);
	pager_destroy(node->pager);
	space_destroy(node->space);
	if (node->shm != NULL)
		pages_shm_destroy(node->shm);
	memset(node, 0, sizeof(*node));
}

void
node_publish(Node *node)
{
	node->root.number = space_root(node->space);
	node->root.applied_index++;
	node->root.keys = node->writer.root;
	node->root.pages_end = space_pages_end(node->space);
	node->root.pages_used = space_pages_used(node->space);
	node->root.pages_free = space_pages_free(node->space);
	shm_root_write(node->shm, &node->root);
	space_published(node->space);
	space_reclaim(node->space);
}

void
node_work(Node *node, uint32_t operations, uint32_t deletes)
{
	for (uint32_t i = 0; i < operations; i++)
	{
		char text[32];
		TreeKey key = {.bytes = {(uint8_t *) text, 0}};

		key.bytes.length =
			(size_t) snprintf(text, sizeof(text), "key/%" PRIu64, random_below(&node->random, 150));
		if (random_below(&node->random, 100) < deletes)
		{
			bool there = model_delete(&node->model, &key);

			assert_int_equal(tree_delete(&node->writer, &key), there ? RUSD_OK : RUSD_NOT_FOUND);
		}
		else
			model_tree_insert(&node->model, &node->writer, &key, 1, random_next(&node->random),
							  random_below(&node->random, 20) == 0
								  ? random_below(&node->random, 40000)
								  : random_below(&node->random, 900));
		if (i % 7 == 0)
			node_publish(node);
	}
	node_publish(node);
}

void
node_hand_over(Node *node, uint64_t log_position)
{
	CheckpointRoot *handed = node->shm->checkpoint_root;
	uint64_t wanted = atomic_load(&node->shm->requests->root_wanted);
	Saved *saved = &node->handed[node->handed_count];

	if (atomic_load(&handed->root_given) == wanted)
		return;
	handed->root = node->root;
	handed->log_position = log_position;
	handed->keys_changed = atomic_load(&node->shm->positions->keys_changed);
	handed->hard_state.term = 7;
	handed->bitmap_bits = space_copy_used(node->space, node->shm->checkpoint_bitmap);
	atomic_store(&handed->root_given, wanted);
	assert_true(node->handed_count < lengthof(node->handed));
	saved->number = node->root.number;
	model_copy(&node->model, &saved->model);
	node->handed_count++;
}

Status
node_checkpoint(Node *node)
{
	uint64_t wanted = atomic_fetch_add(&node->shm->requests->checkpoint_wanted, 1) + 1;

	for (int turns = 0; turns < 10000; turns++)
	{
		Status status = checkpointer_step(node->checkpointer);

		if (status == RUSD_AGAIN && atomic_load(&node->shm->requests->checkpoint_done) == wanted)
			return RUSD_OK;
		if (status != RUSD_OK && status != RUSD_AGAIN)
			return status;
		node_hand_over(node, 0);
		/* The applier does not stand still meanwhile. */
		if (turns % 3 == 1)
			node_work(node, 3, 30);
	}
	fail_msg("a checkpoint does not come to its end");
	return RUSD_INVALID;
}

typedef struct SeenPages
{
	bool pages[FRAMES];
	bool halves[2 * FRAMES];
} SeenPages;

static void
see_page(void *arg, uint64_t page, uint64_t birth)
{
	SeenPages *seen = arg;
	bool *place;

	(void) birth;
	assert_true(page_whole(page) < FRAMES);
	place = page_is_half(page) ? &seen->halves[page - PAGE_HALF] : &seen->pages[page];
	assert_false(*place);
	*place = true;
}

void
node_verify(Node *node, const Model *model)
{
	static SeenPages seen;
	static uint64_t mapped[3 * (FRAMES / 64 + 1)];
	char message[200] = "";
	uint64_t end;

	memset(&seen, 0, sizeof(seen));

	if (tree_check(&node->writer.access, node->writer.root, pages_weigh, see_page, &seen, message,
				   sizeof(message)) != RUSD_OK)
		fail_msg("recovered tree: %s", message);
	end = space_copy_used(node->space, mapped);
	for (uint64_t page = 0; page < FRAMES; page++)
	{
		uint32_t halves = page < end ? map_halves(mapped, end, page) : 0;

		assert_int_equal(seen.pages[page], page < end && map_has(mapped, page));
		assert_int_equal(seen.halves[2 * page], halves & 1);
		assert_int_equal(seen.halves[2 * page + 1], halves >> 1);
	}
	model_check_tree(model, &node->writer.access, node->writer.root);
}

bool
node_live(Node *node)
{
	for (int i = 0; i < CHECKPOINTS; i++)
	{
		/* The store grows and shrinks, so that the file is cut too. */
		node_work(node, 120, i % 3 == 2 ? 95 : 20);
		if (node_checkpoint(node) != RUSD_OK)
			return false;
	}
	return true;
}

uint64_t
live_before(MemoryFiles *files, Model *left)
{
	Node node;
	uint64_t durable;

	assert_int_equal(node_start(&node, files), RUSD_OK);
	assert_true(node_live(&node));
	durable = atomic_load(&node.shm->positions->durable_root);
	model_copy(&node.handed[node.handed_count - 1].model, left);
	node_stop(&node);
	memory_files_crash(files);
	return durable;
}
