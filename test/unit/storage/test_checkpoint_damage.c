/*
 * test_checkpoint_damage.c
 *	  What a checkpoint has written is checked when it is read: pages, control record and map.
 *
 * test/unit/storage/test_checkpoint_damage.c
 */
#include "rusd.h"

#include "base/ipc/area.h"
#include "base/ipc/marks.h"
#include "base/ipc/positions.h"
#include "base/ipc/slot.h"
#include "base/utils/log.h"

#include "../fixtures/checkpoint_fixture.h"

#include "../fixtures/cmocka_all.h"

/* ---- the pager ---- */

/* [pagecache-8] */
static void
every_damaged_byte_is_found(void **state)
{
	MemoryFiles *files = memory_files_create(6);
	Node node;
	uint8_t *data;
	uint64_t length;

	(void) state;
	write_first_control(memory_files_ops(files));
	assert_int_equal(node_start(&node, files), RUSD_OK);
	node_work(&node, 100, 0);
	assert_int_equal(node_checkpoint(&node), RUSD_OK);
	data = memory_files_bytes(files, "data.0", &length);
	assert_non_null(data);
	for (uint64_t at = 0; at < PAGE_BYTES; at += 61)
	{
		Node after;
		uint64_t root;
		const PageHeader *page;

		assert_int_equal(node_start(&after, files), RUSD_OK);
		root = after.root.keys.page;
		data[root * PAGE_BYTES + at] ^= 0x10;
		assert_int_equal(page_get(&after.writer.access, root, after.root.keys.birth, &page),
						 RUSD_DAMAGED);
		/* And it stays so: nobody guesses. */
		data[root * PAGE_BYTES + at] ^= 0x10;
		assert_int_equal(page_get(&after.writer.access, root, after.root.keys.birth, &page),
						 RUSD_DAMAGED);
		node_stop(&after);
	}
	node_stop(&node);
	memory_files_destroy(files);
}

/* [pagecache-8] */
static void
misplaced_and_stale_pages_are_found(void **state)
{
	MemoryFiles *files = memory_files_create(7);
	Node node;
	Node after;
	uint8_t *data;
	uint64_t length;
	uint64_t root;
	uint64_t other;
	const PageHeader *page;

	(void) state;
	write_first_control(memory_files_ops(files));
	assert_int_equal(node_start(&node, files), RUSD_OK);
	node_work(&node, 200, 0);
	assert_int_equal(node_checkpoint(&node), RUSD_OK);
	data = memory_files_bytes(files, "data.0", &length);
	assert_int_equal(node_start(&after, files), RUSD_OK);
	root = after.root.keys.page;
	other = root == 0 ? 1 : 0;
	/* A write that went to another place. */
	memcpy(data + root * PAGE_BYTES, data + other * PAGE_BYTES, PAGE_BYTES);
	assert_int_equal(page_get(&after.writer.access, root, after.root.keys.birth, &page),
					 RUSD_DAMAGED);
	/* A write that was lost: what is there has another birth. */
	assert_int_equal(page_get(&after.writer.access, other, 1u << 30, &page), RUSD_DAMAGED);
	/* Beyond all frames. */
	assert_int_equal(page_get(&after.writer.access, FRAMES, 1, &page), RUSD_DAMAGED);
	node_stop(&after);
	node_stop(&node);
	memory_files_destroy(files);
}

static void
ask(Shm *shm, uint32_t slot, uint64_t wanted)
{
	atomic_store(&shm->areas[slot]->page_wanted, wanted);
	marks_set(shm->page_marks, slot);
}

static void
reclaim_during_read(void *arg)
{
	Node *node = arg;

	memory_files_on_read(node->files, NULL, NULL);
	/* So raft sees that the pager is at work. */
	assert_int_equal(atomic_load(&node->shm->positions->page_service) % 2, 1);
	space_reclaim(node->space);
}

static void
asking_for_a_free_page_loads_nothing(void **state)
{
	MemoryFiles *files = memory_files_create(8);
	Node node;
	Node after;
	uint32_t slot = PROC_ESSENTIAL_COUNT + 1;
	uint64_t victim = PAGE_NONE;
	uint64_t free_frames;

	(void) state;
	write_first_control(memory_files_ops(files));
	assert_int_equal(node_start(&node, files), RUSD_OK);
	node_work(&node, 400, 0);
	assert_int_equal(node_checkpoint(&node), RUSD_OK);
	assert_int_equal(node_start(&after, files), RUSD_OK);
	model_copy(&node.handed[0].model, &after.model);

	/* Numbers that mean nothing, and pages that are free. */
	ask(after.shm, slot, UINT64_MAX);
	assert_int_equal(pager_step(after.pager), RUSD_OK);
	ask(after.shm, slot, FRAMES + 1);
	assert_int_equal(pager_step(after.pager), RUSD_OK);
	ask(after.shm, slot, FRAMES);
	assert_int_equal(pager_step(after.pager), RUSD_OK);
	assert_int_equal(atomic_load(&after.shm->page_meta[FRAMES - 1].state), PAGE_FREE);

	/* A page that dies without ever having been loaded, and is asked for while it is taken back. */
	for (uint64_t page = 0; page < FRAMES; page++)
	{
		if (atomic_load(&after.shm->page_meta[page].state) == PAGE_ABSENT &&
			page != after.root.keys.page)
			victim = page;
	}
	assert_int_not_equal(victim, PAGE_NONE);
	area_set_pin(after.shm->areas[slot], 0, after.root.number);
	space_free(after.space, victim, 1);
	node_publish(&after);
	assert_int_equal(node_checkpoint(&after), RUSD_OK);
	free_frames = space_pages_free(after.space);
	area_set_pin(after.shm->areas[slot], 0, 0);
	memory_files_on_read(files, reclaim_during_read, &after);
	ask(after.shm, slot, victim + 1);
	assert_int_equal(pager_step(after.pager), RUSD_OK);
	assert_int_equal(atomic_load(&after.shm->positions->page_service) % 2, 0);
	/* [pagecache-7]: not under the pager's hands, but afterwards. */
	assert_int_equal(atomic_load(&after.shm->page_meta[victim].state), PAGE_STORED);
	free_frames = space_pages_free(after.space);
	space_reclaim(after.space);
	assert_int_equal(space_pages_free(after.space), free_frames + 1);
	node_stop(&after);
	node_stop(&node);
	memory_files_destroy(files);
}

/* ---- the control record
 * ------------------------------------------------------------------------------------------ */

static void
the_control_record_survives_torn_writes(void **state)
{
	(void) state;
	for (uint64_t seed = 0; seed < 200; seed++)
	{
		MemoryFiles *files = memory_files_create(seed);
		FileOps *fs = memory_files_ops(files);
		ControlRecord record = {.cluster_id = 1};
		ControlRecord found;
		uint64_t written = 0;
		uint64_t count = seed % 4;

		for (uint64_t i = 1; i <= count; i++)
		{
			record.root.number = i;
			assert_int_equal(control_write(fs, &record), RUSD_OK);
			written = i;
		}
		/* The next one dies at one of its operations. */
		memory_files_fail_at(files, memory_files_operations(files) + 1 + seed / 4 % 5);
		record.root.number = written + 1;
		(void) control_write(fs, &record);
		memory_files_crash(files);
		if (written == 0)
		{
			Status status = control_read(fs, &found);

			assert_true(status == RUSD_NOT_FOUND || (status == RUSD_OK && found.root.number == 1));
			assert_int_equal(control_write(fs, &record), RUSD_OK);
		}
		else
		{
			assert_int_equal(control_read(fs, &found), RUSD_OK);
			assert_in_range(found.root.number, written, written + 1);
			assert_int_equal(found.cluster_id, 1);
		}
		memory_files_destroy(files);
	}
}

static void
a_damaged_control_record_is_refused(void **state)
{
	MemoryFiles *files = memory_files_create(1);
	FileOps *fs = memory_files_ops(files);
	ControlRecord record = {.cluster_id = 1};
	ControlRecord found;
	uint8_t *bytes;
	uint64_t length;

	(void) state;
	assert_int_equal(control_read(fs, &found), RUSD_NOT_FOUND);
	for (uint64_t i = 1; i <= 2; i++)
	{
		record.root.number = i;
		assert_int_equal(control_write(fs, &record), RUSD_OK);
	}
	bytes = memory_files_bytes(files, "control", &length);
	assert_int_equal(length, 2 * CONTROL_COPY_BYTES);
	/* Any byte of the newer copy: the older one counts. */
	for (size_t at = 0; at < sizeof(ControlRecord); at += 7)
	{
		bytes[CONTROL_COPY_BYTES + at] ^= 1;
		assert_int_equal(control_read(fs, &found), RUSD_OK);
		assert_int_equal(found.root.number, 1);
		bytes[CONTROL_COPY_BYTES + at] ^= 1;
	}
	assert_int_equal(control_read(fs, &found), RUSD_OK);
	assert_int_equal(found.root.number, 2);
	bytes[0] ^= 1;
	bytes[CONTROL_COPY_BYTES] ^= 1;
	assert_int_equal(control_read(fs, &found), RUSD_DAMAGED);
	memory_files_destroy(files);
}

static void
a_damaged_map_is_refused(void **state)
{
	MemoryFiles *files = memory_files_create(9);
	Node node;
	ControlRecord record;
	uint64_t *used;
	uint64_t bits;
	uint64_t length;
	uint8_t *bytes;

	(void) state;
	write_first_control(memory_files_ops(files));
	assert_int_equal(node_start(&node, files), RUSD_OK);
	node_work(&node, 100, 0);
	assert_int_equal(node_checkpoint(&node), RUSD_OK);
	assert_int_equal(control_read(node.fs, &record), RUSD_OK);
	bytes = memory_files_bytes(files, record.map_file == 0 ? "map.0.0" : "map.0.1", &length);
	assert_non_null(bytes);
	for (uint64_t at = 0; at < length; at++)
	{
		bytes[at] ^= 4;
		assert_int_equal(checkpoint_read_used(node.fs, &record, &used, &bits), RUSD_DAMAGED);
		assert_null(used);
		bytes[at] ^= 4;
	}
	assert_int_equal(checkpoint_read_used(node.fs, &record, &used, &bits), RUSD_OK);
	free(used);
	node_stop(&node);
	memory_files_destroy(files);
}

/* An older program must not read data of a new level, also if the disk was full when the level rose. */
static void
the_version_rises_on_a_full_disk(void **state)
{
	MemoryFiles *files = memory_files_create(1);
	FileOps *fs = memory_files_ops(files);
	uint32_t version;

	(void) state;
	assert_int_equal(version_file_write(fs, 1), RUSD_OK);
	memory_files_limit(files, memory_files_taken(files));
	assert_int_equal(version_file_write(fs, 4), RUSD_OK);
	memory_files_crash(files);
	assert_int_equal(version_file_read(fs, &version), RUSD_OK);
	assert_int_equal(version, 4);
	memory_files_destroy(files);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_damaged_byte_is_found),
		cmocka_unit_test(misplaced_and_stale_pages_are_found),
		cmocka_unit_test(asking_for_a_free_page_loads_nothing),
		cmocka_unit_test(the_control_record_survives_torn_writes),
		cmocka_unit_test(a_damaged_control_record_is_refused),
		cmocka_unit_test(a_damaged_map_is_refused),
		cmocka_unit_test(the_version_rises_on_a_full_disk),
	};

	(void) log_open("fatal", "json", "stderr");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
