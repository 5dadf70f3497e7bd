/*
 * test_hash.c
 *	  HashKV and Hash: against a computation from the model, and against what etcd itself has
 * answered.
 *
 * test/unit/storage/test_hash.c
 */
#include "rusd.h"

#include "../../../src/backend/storage/store/store_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/store_fixture.h"
#include "base/ipc/area.h"

/* CRC-32C, bit by bit. */
static uint32_t
crc_of(const Text *text)
{
	uint32_t crc = UINT32_MAX;

	for (size_t i = 0; i < text->length; i++)
	{
		crc ^= text->data[i];
		for (int bit = 0; bit < 8; bit++)
			crc = crc >> 1 ^ (crc & 1 ? UINT32_C(0x82f63b78) : 0);
	}
	return ~crc;
}

static void
add_big_endian(Text *text, uint64_t value)
{
	for (int shift = 56; shift >= 0; shift -= 8)
		text_add(text, &(uint8_t){(uint8_t) (value >> shift)}, 1);
}

/*
 * MAINT-32, from a list of all versions.  of_compaction: the set kept is that of the compaction
 * itself (COMPACT-6), which a tombstone at the revision belongs to; otherwise it is the one that
 * HashKV looks at, without it.  If no key lives at the revision, HashKV counts all versions that were not
 * removed yet.  Linked ones count as removed at once.
 */
static uint32_t
model_hash(const Model *model, int64_t revision, int64_t compacted, bool of_compaction)
{
	Text text = {0};
	bool any = false;
	uint32_t crc;

	for (size_t i = 0; i < model->count; i++)
	{
		const ModelVersion *version = &model->versions[i];

		any |= version->main <= revision && model_keeps(model, version, revision) &&
			   (!version->tombstone || of_compaction);
	}
	text_add(&text, "key", 3);
	for (size_t i = 0; i < model->count; i++)
	{
		const ModelVersion *version = &model->versions[i];

		if (version->main > revision ||
			(version->main <= compacted &&
			 !model_keeps(model, version, any ? revision : compacted)) ||
			(version->tombstone && version->main == compacted))
			continue;
		add_big_endian(&text, (uint64_t) version->main);
		text_add(&text, "_", 1);
		add_big_endian(&text, version->sub);
		if (version->tombstone)
			text_add(&text, "t", 1);
		model_encode(version, true, true, &text);
	}
	crc = crc_of(&text);
	text_free(&text);
	return crc;
}

typedef struct Hash
{
	Status status;
	uint32_t value;
	int64_t compact_revision;
	int64_t hash_revision;
} Hash;

static Hash
make_hash(Fixture *fixture, int64_t revision, bool among_members)
{
	Snapshot snapshot = fixture_snapshot(fixture);
	HashKv *job;
	Hash hash = {.status = hash_kv_begin(&snapshot, revision, among_members, &job)};

	if (hash.status == RUSD_OK)
	{
		do
			hash.status =
				hash_kv_step(job, &hash.value, &hash.compact_revision, &hash.hash_revision);
		while (hash.status == RUSD_AGAIN);
		hash_kv_end(job);
	}
	snapshot_unpin(&snapshot);
	return hash;
}

static Hash
hash_kv(Fixture *fixture, int64_t revision)
{
	return make_hash(fixture, revision, false);
}

/* What etcd answered to these puts and deletes. */
static void
test_as_etcd(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	Hash hash;

	(void) state;
	(void) fixture_put(fixture, "a", "1");
	(void) fixture_put(fixture, "b", "hello");
	(void) fixture_put(fixture, "a", "1");
	(void) fixture_delete(fixture, "a", NULL);
	(void) fixture_put(fixture, "a", "2");
	hash = hash_kv(fixture, 0);
	assert_int_equal(hash.status, RUSD_OK);
	assert_int_equal(hash.value, 1794881719);
	assert_int_equal(hash.compact_revision, -1);
	assert_int_equal(hash.hash_revision, 6);
	assert_int_equal(fixture_compact(fixture, 4, false).status, RUSD_OK);
	assert_int_equal(hash_kv(fixture, 0).value, 2028429488);
	fixture_finish_background(fixture);
	hash = hash_kv(fixture, 6);
	assert_int_equal(hash.value, 2028429488); /* MAINT-33 */
	assert_int_equal(hash.compact_revision, 4);
	fixture_destroy(fixture);
}

/* MAINT-31 */
static void
test_revisions(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	Hash hash;

	(void) state;
	for (int i = 0; i < 9; i++)
		(void) fixture_put(fixture, "a", "1");
	assert_int_equal(hash_kv(fixture, 11).status, RUSD_FUTURE_REV);
	assert_int_equal(fixture_compact(fixture, 5, false).status, RUSD_OK);
	fixture_finish_background(fixture);
	assert_int_equal(hash_kv(fixture, 4).status, RUSD_COMPACTED);
	hash = hash_kv(fixture, -3);
	assert_int_equal(hash.status, RUSD_OK);
	assert_int_equal(hash.hash_revision, -3);
	assert_int_equal(hash.value, crc_of(&(Text){.data = (uint8_t *) "key", .length = 3}));
	fixture_destroy(fixture);
}

/* MAINT-34: the last ten, also below a later compaction; none after a restart. */
static void
test_kept(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	uint32_t before[13];
	Hash hash;

	(void) state;
	for (int i = 0; i < 60; i++)
		(void) fixture_put(fixture, i % 3 ? "a" : "b", "1");
	for (int i = 0; i < 12; i++)
	{
		before[i] = hash_kv(fixture, 10 + i).value;
		assert_int_equal(fixture_compact(fixture, 10 + i, false).status, RUSD_OK);
		fixture_finish_background(fixture);
	}
	for (int i = 0; i < 12; i++)
	{
		hash = hash_kv(fixture, 10 + i);
		if (i < 2)
		{
			assert_int_equal(hash.status, RUSD_COMPACTED);
			continue;
		}
		assert_int_equal(hash.status, RUSD_OK);
		assert_int_equal(hash.value, before[i]);
		assert_int_equal(hash.hash_revision, 10 + i);
		assert_int_equal(hash.compact_revision, 10 + i - 1);
	}
	assert_int_equal(fixture_compact(fixture, 40, false).status, RUSD_OK);
	fixture_restart(fixture); /* interrupted: not kept */
	fixture_finish_background(fixture);
	hash = hash_kv(fixture, 40);
	assert_int_equal(hash.status, RUSD_OK);
	assert_int_equal(hash.compact_revision, 40);
	assert_int_equal(hash_kv(fixture, 20).status, RUSD_COMPACTED);
	fixture_destroy(fixture);
}

/* Members compare their data where no key is alive, too: one has removed what was compacted, another has not. */
static void
test_no_key_alive(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	uint32_t newest, deleted;

	(void) state;
	(void) fixture_put(fixture, "a", "1");
	assert_int_equal(fixture_compact(fixture, 2, false).status, RUSD_OK);
	fixture_finish_background(fixture);
	(void) fixture_delete(fixture, "a", NULL);
	deleted = make_hash(fixture, 3, true).value;
	assert_int_equal(fixture_compact(fixture, 3, false).status, RUSD_OK);
	newest = make_hash(fixture, 0, true).value;
	fixture_finish_background(fixture);
	assert_int_equal(make_hash(fixture, 0, true).value, newest);
	/* One has the compaction's own hash, another does not know of the compaction yet. */
	assert_int_equal(make_hash(fixture, 3, true).compact_revision, 2);
	assert_int_equal(make_hash(fixture, 3, true).value, deleted);
	fixture_destroy(fixture);
}

/*
 * All at random; the compaction's hash too, and the corner where nothing is kept.  Every second store counts as
 * large.
 */
static void
test_random_hashes(void **state)
{
	uint64_t usual = whole_hash_most_bytes;

	(void) state;
	for (uint64_t seed = 1; seed <= 8; seed++)
	{
		Fixture *fixture = fixture_create(30000, -1);

		whole_hash_most_bytes = seed % 2 == 0 ? usual : 0;
		fixture->seed = seed * 77;
		for (int round = 0; round < 4; round++)
		{
			Model *model = &fixture->model;
			int64_t previous = model->compacted;
			int64_t revision;
			uint32_t of_compaction;
			Hash hash;

			fixture_history(fixture, 150);
			if (round == 2)
			{
				static const uint8_t zero[1];
				TestOp all = {.kind = OP_DELETE, .key = {zero, 1}, .range_end = {zero, 1}};

				(void) fixture_op(fixture, &all);
			}
			for (revision = Max(previous + 1, 1); revision <= model->revision;
				 revision += 1 + (int64_t) random_below(fixture, 20))
			{
				hash = hash_kv(fixture, revision);
				assert_int_equal(hash.status, RUSD_OK);
				assert_int_equal(hash.compact_revision, previous);
				assert_int_equal(hash.value, model_hash(model, revision, previous, false));
				assert_int_equal(make_hash(fixture, revision, true).value,
								 model_hash(model, revision, previous, true));
			}
			revision = round == 2 ? model->revision : model->revision - 5;
			of_compaction = model_hash(model, revision, previous, true);
			assert_int_equal(fixture_compact(fixture, revision, false).status, RUSD_OK);
			/* Before, while and after it is removed (MAINT-33). */
			for (;;)
			{
				hash = hash_kv(fixture, model->revision);
				if (model->revision != revision || store_has_background(fixture->store))
					assert_int_equal(hash.value,
									 model_hash(model, model->revision, revision, false));
				if (!store_has_background(fixture->store))
					break;
				assert_int_equal(store_background(fixture->store, 0), RUSD_OK);
				if (round == 2)
					fixture_finish_background(fixture);
				(void) store_publish(fixture->store);
			}
			hash = hash_kv(fixture, revision);
			assert_int_equal(hash.value, of_compaction);
			assert_int_equal(hash.compact_revision, previous);
			model_compact(model, revision);
			fixture_check(fixture);
		}
		fixture_destroy(fixture);
	}
}

static uint32_t
count_slices(Fixture *fixture)
{
	uint32_t slices = 0;

	for (; fixture->store->compaction.hashing || slices == 0; slices++)
		assert_int_equal(store_background(fixture->store, 0), RUSD_OK);
	fixture_finish_background(fixture);
	return slices;
}

/* A compaction of a large store does not read the keys that live.  Its hash can be had until the next one. */
static void
test_large_store_is_not_read(void **state)
{
	Fixture *fixture = fixture_create(8000, -1);
	uint64_t usual = whole_hash_most_bytes;
	int64_t before = 0;
	char key[16];

	(void) state;
	for (int round = 0; round < 4; round++)
	{
		int64_t revision;
		Hash wanted, found;

		for (int i = 0; i < (round == 0 ? 5000 : 300); i++)
		{
			(void) snprintf(key, sizeof(key), "key%d", i * (round + 1));
			(void) fixture_put(fixture, key, key + round);
		}
		whole_hash_most_bytes = round < 2 ? usual : 0;
		revision = fixture->model.revision - 7;
		wanted = make_hash(fixture, revision, true);
		assert_int_equal(fixture_compact(fixture, revision, false).status, RUSD_OK);
		assert_int_equal(count_slices(fixture) > 15, round == 1);
		(void) fixture_put(fixture, "key4999",
						   key); /* replaces an old version that the hash covers */
		found = hash_kv(fixture, revision);
		assert_int_equal(found.value, wanted.value);
		assert_int_equal(found.compact_revision, wanted.compact_revision);
		assert_int_equal(hash_kv(fixture, before).status, round < 3 ? RUSD_OK : RUSD_COMPACTED);
		before = revision;
	}
	whole_hash_most_bytes = usual;
	fixture_destroy(fixture);
}

/*
 * A compaction reads few of the changes that this process has written.  It reads those from before a restart, and
 * those before a deletion of many keys.  The hash is the same either way.
 */
static void
test_changes_are_not_read_again(void **state)
{
	Fixture *fixture = fixture_create(8000, -1);
	Model *model = &fixture->model;
	char key[16];

	(void) state;
	for (int round = 0; round < 3; round++)
	{
		int64_t revision;
		uint32_t wanted;

		for (int i = 0; i < 5000; i++)
		{
			(void) snprintf(key, sizeof(key), "key%d", round == 2 && i < 4000 ? i : i % 10);
			(void) fixture_put(fixture, key, key + i % 4);
			if (i == 4000 && round == 1)
				fixture_restart(fixture);
			if (i == 4000 && round == 2)
				(void) fixture_delete(fixture, "key", "kez");
		}
		revision = model->revision - 7;
		wanted = make_hash(fixture, revision, true).value;
		assert_int_equal(fixture_compact(fixture, revision, false).status, RUSD_OK);
		assert_int_equal(count_slices(fixture) > 15, round > 0);
		assert_int_equal(hash_kv(fixture, revision).value, wanted);
	}
	fixture_destroy(fixture);
}

/* The first read of an absent page only asks for it. */
static Status
read_later(PageAccess *access)
{
	_Atomic uint64_t *wanted = &access->area->page_wanted;

	assert_int_not_equal(atomic_load(wanted), 0);
	atomic_store(&page_meta_of(access->shm, atomic_load(wanted) - 1)->state, PAGE_RESIDENT);
	atomic_store(wanted, 0);
	return RUSD_AGAIN;
}

/* One walk over the keys keeps only so many results.  Others follow, until all are joined. */
static void
test_several_walks(void **state)
{
	Fixture *fixture = fixture_create(20000, -1);
	Snapshot snapshot;

	(void) state;
	fixture_history(fixture, 400);
	assert_int_equal(fixture_compact(fixture, fixture->model.revision - 20, false).status, RUSD_OK);
	fixture_finish_background(fixture);
	fixture_history(fixture, 20);
	snapshot = fixture_snapshot(fixture);
	for (uint32_t most = 1; most < 60; most += 1 + most / 4)
	{
		HashJob job;
		int64_t revision = snapshot.root.revision - most % 3;
		PageAccess access = fixture->reader;
		Snapshot slow = snapshot;
		uint32_t wanted;
		Status status;

		/* The applier does so: other processes sleep until they have a page. */
		hash_job_begin(&job, revision, snapshot.root.compacted, true);
		job.linked.living.most = most;
		wanted = make_hash(fixture, revision, true).value;
		access.wait = read_later;
		slow.access = &access;
		fixture_change_overflow(fixture, PAGE_RESIDENT, PAGE_ABSENT);
		while ((status = hash_linked_step(&job, &slow, 1 + most % 5)) == RUSD_AGAIN)
		{
			/* Pages may be forgotten at any time. */
			if (random_below(fixture, 16) == 0)
				fixture_change_overflow(fixture, PAGE_RESIDENT, PAGE_ABSENT);
		}
		assert_int_equal(status, RUSD_OK);
		assert_int_equal(job.crc, wanted);
		hash_linked_end(&job);
		fixture_change_overflow(fixture, PAGE_ABSENT, PAGE_RESIDENT);
	}
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

/* Windows end anywhere in a transaction or a bulk delete, and at a gap in the revisions. */
static void
test_small_windows(void **state)
{
	Fixture *fixture = fixture_create(20000, -1);
	Model *model = &fixture->model;
	Snapshot snapshot;

	(void) state;
	fixture_history(fixture, 100);
	/* As after a restore with --bump-revision. */
	fixture->store->state.revision = model->revision += 1000000;
	fixture_history(fixture, 100);
	snapshot = fixture_snapshot(fixture);
	for (uint32_t most = 1; most < 1000; most += 1 + most / 2)
	{
		int64_t revision = model->revision - most % 7;
		PageAccess access = fixture->reader;
		Snapshot slow = snapshot;
		HashJob job;
		Status status;

		hash_job_begin(&job, revision, model->compacted, true);
		job.linked.window.most = most;
		access.wait = read_later;
		slow.access = &access;
		fixture_change_overflow(fixture, PAGE_RESIDENT, PAGE_ABSENT);
		while ((status = hash_linked_step(&job, &slow, 1 + most % 5)) == RUSD_AGAIN)
		{
			if (random_below(fixture, 64) == 0)
				fixture_change_overflow(fixture, PAGE_RESIDENT, PAGE_ABSENT);
		}
		assert_int_equal(status, RUSD_OK);
		assert_in_range(job.linked.window.capacity, 1, most);
		assert_int_equal(job.crc, model_hash(model, revision, model->compacted, true));
		hash_linked_end(&job);
		fixture_change_overflow(fixture, PAGE_ABSENT, PAGE_RESIDENT);
	}
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

/*
 * The applier's trees change between two steps: keys are replaced and deleted, singly or in bulk,
 * and pages move.  A version that one stage has missed is then elsewhere in the next.
 */
static void
test_writes_between_steps(void **state)
{
	(void) state;
	for (uint32_t most = 1; most < 200; most *= 3)
	{
		Fixture *fixture = fixture_create(20000, -1);
		Model *model = &fixture->model;
		HashJob job;
		uint32_t wanted;
		Status status = RUSD_AGAIN;

		fixture->seed = most;
		fixture_history(fixture, 150);
		if (most != 9)
		{
			assert_int_equal(fixture_compact(fixture, model->revision, false).status, RUSD_OK);
			fixture_finish_background(fixture);
		}
		fixture_history(fixture, 50);
		wanted = model_hash(model, model->revision, model->compacted, true);
		hash_job_begin(&job, model->revision, model->compacted, true);
		job.linked.living.most = 4 + most;
		job.linked.window.most = most;
		for (uint32_t steps = 0; status == RUSD_AGAIN; steps++)
		{
			Snapshot snapshot = fixture_snapshot(fixture);
			bool done;

			status = hash_linked_step(&job, &snapshot, 3);
			snapshot_unpin(&snapshot);
			if (steps < 300)
				fixture_history(fixture, 1);
			if (steps % 16 == 0)
				assert_int_equal(store_defragment_step(fixture->store, 0, &done), RUSD_OK);
		}
		assert_int_equal(status, RUSD_OK);
		assert_int_equal(job.crc, wanted);
		hash_linked_end(&job);
		fixture_destroy(fixture);
	}
}

/* A step may end at the first or the last of many keys that were deleted together since the hashed revision. */
static void
test_steps_among_clearings(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	Snapshot snapshot;
	int64_t compacted;

	(void) state;
	for (char name[] = "a0"; name[0] < 'e'; name[0]++)
		for (name[1] = '0'; name[1] <= '9'; name[1]++)
			(void) fixture_put(fixture, name, name);
	compacted = fixture->model.revision;
	assert_int_equal(fixture_compact(fixture, compacted, false).status, RUSD_OK);
	fixture_finish_background(fixture);
	/* fixture_op() deletes keys one by one after each third entry. */
	do
		(void) fixture_put(fixture, "e", "");
	while (fixture->index % 3 == 0);
	(void) fixture_delete(fixture, "b", "d");
	snapshot = fixture_snapshot(fixture);
	for (uint32_t records = 1; records < 50; records++)
	{
		HashJob job;
		Status status;

		hash_job_begin(&job, compacted + 1, compacted, true);
		while ((status = hash_linked_step(&job, &snapshot, records)) == RUSD_AGAIN)
			continue;
		assert_int_equal(status, RUSD_OK);
		assert_int_equal(job.crc, make_hash(fixture, compacted + 1, true).value);
		hash_linked_end(&job);
	}
	snapshot_unpin(&snapshot);
	fixture_destroy(fixture);
}

static uint32_t
hash_all(Fixture *fixture)
{
	Snapshot snapshot = fixture_snapshot(fixture);
	HashAll *job;
	uint32_t value = 0;
	Status status;

	assert_int_equal(hash_all_begin(&snapshot, &job), RUSD_OK);
	do
		status = hash_all_step(job, &value);
	while (status == RUSD_AGAIN);
	assert_int_equal(status, RUSD_OK);
	hash_all_end(job);
	snapshot_unpin(&snapshot);
	return value;
}

/* MAINT-30 */
static void
test_hash_all(void **state)
{
	Fixture *fixture = fixture_create(20000, -1);
	EntryAlarm alarm = {.action = 1, .alarm = 1, .member_id = 3};
	uint32_t before;

	(void) state;
	assert_int_not_equal(hash_all(fixture), 0);
	fixture_history(fixture, 300);
	before = hash_all(fixture);
	assert_int_not_equal(before, 0);
	assert_int_equal(hash_all(fixture), before);
	fixture_restart(fixture);
	assert_int_equal(hash_all(fixture), before);
	(void) fixture_entry(fixture, ENTRY_ALARM, &alarm, sizeof(alarm));
	assert_int_not_equal(hash_all(fixture), before);
	fixture_destroy(fixture);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_as_etcd),
		cmocka_unit_test(test_revisions),
		cmocka_unit_test(test_kept),
		cmocka_unit_test(test_no_key_alive),
		cmocka_unit_test(test_random_hashes),
		cmocka_unit_test(test_hash_all),
		cmocka_unit_test(test_changes_are_not_read_again),
		cmocka_unit_test(test_large_store_is_not_read),
		cmocka_unit_test(test_several_walks),
		cmocka_unit_test(test_small_windows),
		cmocka_unit_test(test_writes_between_steps),
		cmocka_unit_test(test_steps_among_clearings),
	};
	const struct CMUnitTest with_compression[] = {
		cmocka_unit_test(test_several_walks),
		cmocka_unit_test(test_small_windows),
		cmocka_unit_test(test_writes_between_steps),
	};
	const struct CMUnitTest from_stored[] = {
		cmocka_unit_test(test_random_hashes),
		cmocka_unit_test(test_several_walks),
	};
	int failed = cmocka_run_group_tests_name("hash", tests, NULL, NULL);

	failed += fixture_run_stored(from_stored, lengthof(from_stored), "unlinked fixed mixed");
	return failed + fixture_run_compressed("hash", with_compression, lengthof(with_compression));
}
