/*
 * store_fixture.c
 *	  A store over plain shared memory that is compared with its model (store_model.c).
 *
 * test/unit/store_fixture.c
 */
#include "rusd.h"

#include "../../src/backend/store/store_int.h"
#include "cmocka_all.h"
#include "ipc/area.h"
#include "ipc/leases.h"
#include "ipc/positions.h"
#include "ipc/root.h"
#include "ipc/slot.h"
#include "store/lease.h"
#include "store_fixture.h"
#include "tree_check.h"
#include "utils/config.h"

/* ---- encoding programs ----------------------------------------------------- */

static void
add_op(Text *out, const TestOp *op, OpHeader header)
{
	uint32_t length = op_encode(NULL, &header, op->key, op->range_end, op->value);
	uint64_t *buffer = calloc(1, length);

	assert_non_null(buffer);
	(void) op_encode((uint8_t *) buffer, &header, op->key, op->range_end, op->value);
	text_add(out, buffer, length);
	free(buffer);
}

/* base: where the first op lies in out. */
static void
encode_op(Text *out, const TestOp *op, size_t base)
{
	OpHeader header = {.kind = (uint16_t) op->kind, .flags = op->flags, .number = op->number};
	static const TestOp nothing;
	size_t txn = out->length;
	size_t jump;
	int64_t offset;

	if (op->kind != OP_TXN)
	{
		if (op->kind == OP_COMPARE)
			header.target = op->target | op->result << 8;
		add_op(out, op, header);
		return;
	}
	header.target = op->compare_count;
	add_op(out, &nothing, header);
	for (uint32_t i = 0; i < op->compare_count; i++)
		encode_op(out, &op->compares[i], base);
	for (uint32_t i = 0; i < op->then_count; i++)
		encode_op(out, &op->then_ops[i], base);
	jump = out->length;
	add_op(out, &nothing, (OpHeader){.kind = OP_JUMP});
	offset = (int64_t) (out->length - base);
	memcpy(out->data + txn + offsetof(OpHeader, number), &offset, sizeof(offset));
	for (uint32_t i = 0; i < op->else_count; i++)
		encode_op(out, &op->else_ops[i], base);
	offset = (int64_t) (out->length - base);
	memcpy(out->data + jump + offsetof(OpHeader, number), &offset, sizeof(offset));
}

/* ---- the store ---- */

static Status
no_wait(PageAccess *access)
{
	(void) access;
	return RUSD_DAMAGED;
}

static void
open_store(Fixture *fixture, const RootState *state, const uint64_t *used, uint64_t bits)
{
	assert_int_equal(store_create(fixture->shm, &clock_os, fixture->applier, state, used, bits,
								  fixture->quota, 1, fixture->interests, &fixture->store),
					 RUSD_OK);
	(void) store_publish(fixture->store);
}

uint64_t fixture_links_after = UINT64_MAX;
uint64_t fixture_packs_after = 0;

static void
link_when_due(Fixture *fixture)
{
	bool packs = fixture->index >= fixture_packs_after;
	EntryLevel level = {.level = packs ? LEVEL_PACKED : LEVEL_CLEARED};

	if (fixture->index < fixture_links_after || (fixture->links && fixture->packs == packs))
		return;
	fixture->links = true;
	fixture->packs = packs;
	(void) fixture_entry(fixture, ENTRY_LEVEL, &level, sizeof(level));
	/* The tests count their own entries. */
	fixture->index--;
}

/* The quota is kept as in etcd, whatever the level, unless the caller has set another --quota-mode. */
Fixture *
fixture_create(uint64_t frames, int64_t quota)
{
	ShmLayout layout = {.slot_count = PROC_ESSENTIAL_COUNT + 3,
						.wal_buffer_bytes = 64 * 1024,
						.wal_segment_bytes = 64 * 1024,
						.frame_count = frames};
	RootState empty = {.revision = 1,
					   .compacted = -1,
					   .compaction_done = -1,
					   .keys.page = PAGE_NONE,
					   .revisions.page = PAGE_NONE,
					   .system.page = PAGE_NONE};
	Fixture *fixture = calloc(1, sizeof(*fixture));

	assert_non_null(fixture);
	assert_int_equal(shm_create(&layout, false, &fixture->shm), RUSD_OK);
	slot_occupy(fixture->shm, PROC_APPLIER);
	assert_true(slot_allocate(fixture->shm, &fixture->slot));
	fixture->applier = (PageAccess){.shm = fixture->shm,
									.area = fixture->shm->areas[PROC_APPLIER],
									.slot = PROC_APPLIER,
									.wait = no_wait};
	fixture->reader = (PageAccess){.shm = fixture->shm,
								   .area = fixture->shm->areas[fixture->slot],
								   .slot = fixture->slot,
								   .wait = no_wait};
	assert_int_equal(interests_create(fixture->shm, &fixture->interests), RUSD_OK);
	fixture->quota = quota;
	if (config.quota_mode == NULL)
		config.quota_mode = "etcd";
	fixture->model.revision = 1;
	fixture->model.compacted = -1;
	fixture->seed = 1;
	open_store(fixture, &empty, NULL, 0);
	link_when_due(fixture);
	return fixture;
}

void
fixture_destroy(Fixture *fixture)
{
	store_destroy(fixture->store);
	interests_destroy(fixture->interests);
	shm_destroy(fixture->shm);
	for (size_t i = 0; i < fixture->model.count; i++)
	{
		free((void *) fixture->model.versions[i].key.data);
		free((void *) fixture->model.versions[i].value.data);
	}
	free(fixture->model.versions);
	text_free(&fixture->payload);
	free(fixture);
}

void
fixture_restart(Fixture *fixture)
{
	fixture_restart_later(fixture, 0);
}

uint64_t
fixture_number_at(const Fixture *fixture, uint64_t place)
{
	uint64_t frames = fixture->shm->layout.frame_count;

	return place < frames ? place : PAGE_HALF + place - frames;
}

/* What the pager would have read is there still: only the state must say so. */
static void
keep_page(Fixture *fixture, uint64_t number, bool used)
{
	PageMeta *meta = page_meta_of(fixture->shm, number);

	if (used)
		atomic_store(&meta->birth, page_in_frame(fixture->shm, number)->birth);
	atomic_store(&meta->state, used ? PAGE_RESIDENT : PAGE_FREE);
}

void
fixture_restart_later(Fixture *fixture, uint64_t roots)
{
	CheckpointRoot *handed = fixture->shm->checkpoint_root;
	uint64_t frames = fixture->shm->layout.frame_count;
	uint64_t pages;
	uint64_t *used;

	(void) store_publish(fixture->store);
	store_hand_over(fixture->store, handed);
	handed->root.number += roots;
	pages = handed->bitmap_bits;
	used = calloc(map_words(pages) + 1, sizeof(uint64_t));
	assert_non_null(used);
	memcpy(used, fixture->shm->checkpoint_bitmap, map_words(pages) * sizeof(uint64_t));
	store_destroy(fixture->store);
	memset(fixture->shm->hashes_kept, 0, sizeof(HashKept));
	for (uint64_t place = 0; place < 3 * frames; place++)
	{
		uint64_t number = fixture_number_at(fixture, place);

		keep_page(fixture, number, map_reaches(used, pages, number));
	}
	assert_int_equal(store_create(fixture->shm, &clock_os, fixture->applier, &handed->root, used,
								  pages, fixture->quota, 1, fixture->interests, &fixture->store),
					 RUSD_OK);
	atomic_store(&fixture->shm->positions->durable_root, handed->root.number);
	free(used);
	(void) store_publish(fixture->store);
}

ApplyResult
fixture_entry(Fixture *fixture, uint32_t kind, const void *body, size_t length)
{
	return fixture_request(fixture, &(EntryHeader){.judged = 0}, kind, body, length);
}

/* Frames that the entry in payload may take, from above, without what compactions need. */
static uint64_t
frames_told(const Fixture *fixture, uint32_t kind)
{
	bool may_use_all = kind == ENTRY_COMPACT || kind == ENTRY_ALARM || kind == ENTRY_FULL;
	uint64_t needed;

	assert_int_equal(store_pages_needed(fixture->store, kind, fixture->payload.data,
										fixture->payload.length, &needed),
					 RUSD_OK);
	return needed - (may_use_all ? 0 : compaction_reserve(fixture->store));
}

ApplyResult
fixture_request(Fixture *fixture, const EntryHeader *header, uint32_t kind, const void *body,
				size_t length)
{
	uint64_t before = store_pages_free(fixture->store);
	ApplyResult result;
	uint64_t told;

	fixture->payload.length = 0;
	text_add(&fixture->payload, header, sizeof(*header));
	text_add(&fixture->payload, body, length);
	assert_int_equal(entry_check(kind, fixture->payload.data, fixture->payload.length), RUSD_OK);
	told = frames_told(fixture, kind);
	assert_int_equal(store_apply(fixture->store, kind, ++fixture->index, 1, fixture->payload.data,
								 fixture->payload.length, &result),
					 RUSD_OK);
	assert_true(store_pages_free(fixture->store) + told >= before);
	return result;
}

static uint32_t
entry_kind_of(const TestOp *op)
{
	return op->kind == OP_PUT ? ENTRY_PUT : op->kind == OP_DELETE ? ENTRY_DELETE_RANGE : ENTRY_TXN;
}

ApplyResult
fixture_op(Fixture *fixture, TestOp *op)
{
	Text body = {0};
	ApplyResult result;
	uint64_t deleted;
	int64_t before = fixture->model.revision;
	Status expected = model_apply(&fixture->model, op, &deleted);

	/* So some deletions of few keys are made as if there were many. */
	clear_keys_least = fixture->index % 3 == 0 ? 1000 : 1 + fixture->index % 3;
	link_when_due(fixture);
	encode_op(&body, op, 0);
	result = fixture_entry(fixture, entry_kind_of(op), body.data, body.length);
	text_free(&body);
	assert_int_equal(result.status, expected);
	assert_int_equal(result.revision, fixture->model.revision);
	assert_int_equal(result.changed, fixture->model.revision > before);
	if (op->kind == OP_DELETE)
		assert_int_equal(result.value, deleted);
	return result;
}

ApplyResult
fixture_put(Fixture *fixture, const char *key, const char *value)
{
	TestOp op = {.kind = OP_PUT, .key = bytes_of(key), .value = bytes_of(value)};

	return fixture_op(fixture, &op);
}

ApplyResult
fixture_delete(Fixture *fixture, const char *key, const char *range_end)
{
	TestOp op = {.kind = OP_DELETE, .key = bytes_of(key), .range_end = bytes_of(range_end)};

	return fixture_op(fixture, &op);
}

ApplyResult
fixture_grant(Fixture *fixture, int64_t lease)
{
	EntryLeaseGrant grant = {.id = lease, .ttl = lease * 10, .granted = lease * 10};
	uint64_t *granted_at = &fixture->model.leases[lease];
	ApplyResult result = fixture_entry(fixture, ENTRY_LEASE_GRANT, &grant, sizeof(grant));

	assert_int_equal(result.status, *granted_at == 0 ? RUSD_OK : RUSD_LEASE_EXISTS);
	if (result.status == RUSD_OK)
		*granted_at = fixture->index;
	return result;
}

ApplyResult
fixture_revoke(Fixture *fixture, int64_t lease, uint64_t granted_at)
{
	Model *model = &fixture->model;
	EntryLeaseRevoke revoke = {.id = lease, .granted_at = granted_at};
	bool exists =
		model->leases[lease] != 0 && (granted_at == 0 || granted_at == model->leases[lease]);
	int64_t before = model->revision;
	ApplyResult result;

	if (exists)
		model_revoke(model, lease);
	result = fixture_entry(fixture, ENTRY_LEASE_REVOKE, &revoke, sizeof(revoke));
	assert_int_equal(result.status, exists ? RUSD_OK : RUSD_LEASE_NOT_FOUND);
	assert_int_equal(result.revision, model->revision);
	assert_int_equal(result.changed, model->revision > before);
	return result;
}

ApplyResult
fixture_compact(Fixture *fixture, int64_t revision, bool physical)
{
	EntryCompact compact = {.revision = revision, .physical = physical};
	ApplyResult result = fixture_entry(fixture, ENTRY_COMPACT, &compact, sizeof(compact));

	if (result.status == RUSD_OK)
		fixture->model.compacted = revision;
	return result;
}

void
fixture_finish_background(Fixture *fixture)
{
	while (store_has_background(fixture->store))
	{
		assert_int_equal(store_background(fixture->store, 0), RUSD_OK);
		(void) store_publish(fixture->store);
	}
}

void
fixture_change_overflow(Fixture *fixture, uint32_t from, uint32_t to)
{
	for (uint64_t place = 0; place < 3 * fixture->shm->layout.frame_count; place++)
	{
		uint64_t number = fixture_number_at(fixture, place);
		_Atomic uint32_t *state = &page_meta_of(fixture->shm, number)->state;

		if (atomic_load(state) == from &&
			page_in_frame(fixture->shm, number)->kind == PAGE_OVERFLOW)
			atomic_store(state, to);
	}
}

Snapshot
fixture_snapshot(Fixture *fixture)
{
	Snapshot snapshot;

	(void) store_publish(fixture->store);
	assert_int_equal(snapshot_pin(&fixture->reader, &snapshot), RUSD_OK);
	return snapshot;
}

static void
add_length(void *bytes, uint64_t page, uint64_t birth)
{
	(void) birth;
	*(uint64_t *) bytes += page_length(page);
}

/* Adds the lengths of the tree's pages to *bytes. */
static void
check_tree(Fixture *fixture, TreeRoot root, TreeWeigh weigh, uint64_t *bytes)
{
	char message[256] = "";

	if (tree_check(&fixture->reader, root, weigh, add_length, bytes, message, sizeof(message)) !=
		RUSD_OK)
		fail_msg("%s", message);
}

static void
check_key_cell(Fixture *fixture, const TreeCell *cell)
{
	const Model *model = &fixture->model;
	uint8_t *bytes = malloc(cell->key_length + 1);
	TreeHint hint = {0};
	const ModelVersion *version;
	Bytes key = {bytes, cell->key_length};
	int64_t main = (int64_t) ~cell->hi;

	assert_int_equal(tree_read_key(&fixture->reader, cell, 0, bytes, cell->key_length, &hint),
					 RUSD_OK);
	version = model_newest(model, key, main, ~cell->lo + 1);
	assert_non_null(version);
	assert_int_equal(version->main, main);
	assert_int_equal(version->sub, ~cell->lo);
	assert_int_equal((cell->flags & RECORD_TOMBSTONE) != 0, version->tombstone);
	/* [store-1] */
	assert_int_equal((cell->flags & RECORD_LIVE) != 0,
					 model_get(model, key, INT64_MAX, 0) == version);
	free(bytes);
}

/* [store-9] */
static void
check_lease(const Fixture *fixture, const Snapshot *snapshot, int64_t id)
{
	static uint8_t buffer[8192];
	uint64_t granted_at = fixture->model.leases[id];
	LeaseState lease = {.id = 0};
	uint64_t bytes = 0;
	uint32_t place;
	LeaseKeys keys;
	Bytes *expected;
	size_t count = model_attached(&fixture->model, id, &expected);
	Status status = lease_keys_first(&keys, snapshot, id);

	assert_int_equal(leases_find(fixture->shm, id, &place, &lease),
					 granted_at == 0 ? RUSD_NOT_FOUND : RUSD_OK);
	for (size_t i = 0; i < count; i++, status = lease_keys_next(&keys))
	{
		assert_int_equal(status, RUSD_OK);
		assert_int_equal(keys.key_length, expected[i].length);
		assert_int_equal(lease_keys_read(&keys, buffer), RUSD_OK);
		assert_memory_equal(buffer, expected[i].data, expected[i].length);
		bytes += expected[i].length;
	}
	assert_int_equal(status, RUSD_END);
	assert_int_equal(lease.granted_at, granted_at);
	assert_int_equal(lease.ttl, granted_at == 0 ? 0 : id * 10);
	assert_int_equal(lease.keys, count);
	assert_int_equal(lease.key_bytes, bytes);
	free(expected);
}

/* The tree by key has each version of each key, and the history the same changes in their order. */
static void
check_beside(Fixture *fixture, const RootState *root)
{
	const Model *model = &fixture->model;
	TreeCursor cursor;
	size_t count = 0;
	Status status = tree_seek(&cursor, &fixture->reader, root->keys, &(TreeKey){.hi = 0});

	for (; status == RUSD_OK; status = tree_next(&cursor), count++)
		check_key_cell(fixture, &cursor.cell);
	assert_int_equal(status, RUSD_END);
	assert_int_equal(count, model->count);
	count = 0;
	status = tree_seek(&cursor, &fixture->reader, root->revisions, &(TreeKey){.hi = 0});
	for (; status == RUSD_OK; status = tree_next(&cursor), count++)
	{
		const ModelVersion *version = &model->versions[count];
		int order;

		assert_true(count < model->count);
		assert_int_equal(cursor.cell.hi, version->main);
		assert_int_equal(cursor.cell.lo, version->sub);
		assert_int_equal(cursor.cell.flags, version->tombstone ? RECORD_TOMBSTONE : 0);
		assert_int_equal(cursor.cell.value_length, version->key.length);
		order = memcmp(inline_value(&cursor.cell).data, version->key.data,
					   Min(cursor.cell.value_inline.length, version->key.length));
		assert_int_equal(order, 0);
	}
	assert_int_equal(count, model->count);
}

static void
check_version(Fixture *fixture, const TreeCell *cell, const ModelVersion *version)
{
	TreeHint hint = {0};
	RangeItem item;
	uint8_t *value;
	int order;

	assert_int_equal(tree_cell_compare(&fixture->reader, cell, version->key, &order), RUSD_OK);
	assert_int_equal(order, 0);
	assert_int_equal(~cell->hi, version->main);
	assert_int_equal(~cell->lo, version->sub);
	assert_int_equal((cell->flags & RECORD_TOMBSTONE) != 0, version->tombstone);
	if (version->tombstone)
		return;
	assert_int_equal(item_from_cell(cell, &item), RUSD_OK);
	assert_int_equal(item.create_revision, version->create);
	assert_int_equal(item.version, version->version);
	assert_int_equal(item.lease, version->lease);
	assert_int_equal(item.value_length, version->value.length);
	value = malloc(item.value_length + 1);
	assert_int_equal(tree_read_value(&fixture->reader, &item.cell, item.value_offset, value,
									 item.value_length, &hint),
					 RUSD_OK);
	if (item.value_length > 0)
		assert_memory_equal(value, version->value.data, item.value_length);
	free(value);
}

/* Only the newest versions are in the tree by key, but for unlinked ones that no compaction has removed. */
static void
check_newest(Fixture *fixture, const RootState *root)
{
	const Model *model = &fixture->model;
	TreeCursor cursor;
	Status status =
		tree_seek(&cursor, &fixture->reader, root->keys, &(TreeKey){.bytes = FIRST_KEY});
	size_t live = 0;

	for (; status == RUSD_OK; status = tree_next(&cursor))
	{
		const TreeCell *cell = &cursor.cell;
		const ModelVersion *newest;
		TreeHint hint = {0};
		Bytes key = {malloc(cell->key_length + 1), cell->key_length};

		assert_int_equal(tree_read_key(&fixture->reader, cell, 0, (uint8_t *) (uintptr_t) key.data,
									   key.length, &hint),
						 RUSD_OK);
		newest = model_get(model, key, INT64_MAX, 0);
		if ((cell->flags & (RECORD_LIVE | RECORD_LINKED)) == 0)
			assert_true(root->compaction_done <= fixture->store->turned);
		assert_int_equal((cell->flags & RECORD_LIVE) != 0,
						 newest != NULL && newest->main == (int64_t) ~cell->hi &&
							 newest->sub == ~cell->lo);
		live += (cell->flags & RECORD_LIVE) != 0;
		if ((cell->flags & RECORD_LIVE) != 0)
			check_version(fixture, cell, newest);
		free((void *) (uintptr_t) key.data);
	}
	for (size_t i = 0; i < model->count; i++)
		live -= model_get(model, model->versions[i].key, INT64_MAX, 0) == &model->versions[i];
	assert_int_equal(live, 0);
}

/* All changes above the compaction point are in the history, with the versions before and after them. */
static void
check_linked(Fixture *fixture, const Snapshot *snapshot)
{
	const Model *model = &fixture->model;
	int64_t begin = Max(model->compacted, 0) + 1;
	size_t count = 0;
	ChangeWalk walk;
	Status status = changes_first(&walk, snapshot, begin);

	check_newest(fixture, &snapshot->root);
	while (count < model->count && model->versions[count].main < begin)
		count++;
	for (; status == RUSD_OK; status = changes_next(&walk), count++)
	{
		const ModelVersion *version = &model->versions[count];
		const ModelVersion *previous = model_get(model, version->key, version->main, 0);
		VersionSource source;
		TreeCell cell;

		assert_true(count < model->count);
		assert_int_equal(walk.change.main, version->main);
		assert_int_equal(walk.change.sub, version->sub);
		assert_int_equal(walk.change.is_delete, version->tombstone);
		assert_int_equal(change_version(&source, snapshot, &walk.change, &cell), RUSD_OK);
		check_version(fixture, &cell, version);
		status = change_previous(&source, &cell);
		if (previous != NULL)
		{
			assert_int_equal(status, RUSD_OK);
			check_version(fixture, &cell, previous);
		}
		else if (status != RUSD_NOT_FOUND)
			assert_int_equal(cell.flags & RECORD_TOMBSTONE, RECORD_TOMBSTONE);
	}
	assert_int_equal(status, RUSD_END);
	assert_int_equal(count, model->count);
}

void
fixture_check_pages(Fixture *fixture, const Snapshot *snapshot)
{
	const RootState *root = &snapshot->root;
	TreeRoot clearing;
	uint64_t bytes = 0;

	check_tree(fixture, root->keys, store_weigh_keys, &bytes);
	check_tree(fixture, root->revisions, store_weigh_changes, &bytes);
	check_tree(fixture, root->system, store_weigh_count, &bytes);
	for (uint32_t i = STORE_TREES; store_tree(snapshot, i, &clearing) == RUSD_OK; i++)
		check_tree(fixture, clearing, store_weigh_keys, &bytes);
	assert_int_equal(AlignUp(bytes, PAGE_BYTES) / PAGE_BYTES, root->pages_used);
}

void
fixture_check(Fixture *fixture)
{
	Snapshot snapshot = fixture_snapshot(fixture);
	const RootState *root = &snapshot.root;

	fixture_check_pages(fixture, &snapshot);
	assert_int_equal(root->revision, fixture->model.revision);
	if (fixture->links)
		check_linked(fixture, &snapshot);
	else
		check_beside(fixture, root);
	for (int64_t lease = 1; lease <= MODEL_LEASES; lease++)
		check_lease(fixture, &snapshot, lease);
	snapshot_unpin(&snapshot);
}

void
fixture_check_reads(Fixture *fixture, int64_t from)
{
	Snapshot snapshot = fixture_snapshot(fixture);

	for (int64_t revision = Max(from, 1); revision <= fixture->model.revision;
		 revision += 1 + (int64_t) random_below(fixture, 9))
	{
		const ModelVersion **found;
		static const uint8_t zero[1];
		RangeSpec spec = {.key = {zero, 1}, .range_end = {zero, 1}, .view_main = revision + 1};
		size_t keys =
			model_range(&fixture->model, spec.key, spec.range_end, revision + 1, 0, &found);
		RangeReader *reader;
		int64_t count;
		uint64_t bytes;
		bool more;

		assert_int_equal(range_open(&snapshot, &spec, &reader), RUSD_OK);
		assert_int_equal(range_measure(reader, &count, &bytes, &more), RUSD_OK);
		assert_int_equal(count, keys);
		range_close(reader);
		for (size_t i = 0; i < keys; i++)
		{
			RangeItem item;

			assert_int_equal(range_get(&snapshot, found[i]->key, revision + 1, 0, &item), RUSD_OK);
			assert_int_equal(item.mod_revision, found[i]->main);
			assert_int_equal(item.create_revision, found[i]->create);
			assert_int_equal(item.version, found[i]->version);
			assert_int_equal(item.value_length, found[i]->value.length);
		}
		free(found);
	}
	snapshot_unpin(&snapshot);
}

int
fixture_run(const char *name, const struct CMUnitTest *tests, size_t count)
{
	static const uint64_t links_after[] = {UINT64_MAX, 0, 0, 150};
	static const uint64_t packs_after[] = {UINT64_MAX, UINT64_MAX, 0, 220};
	int failed = 0;

	for (size_t i = 0; i < lengthof(links_after); i++)
	{
		fixture_links_after = links_after[i];
		fixture_packs_after = packs_after[i];
		failed += _cmocka_run_group_tests(name, tests, count, NULL, NULL);
	}
	return failed;
}

/* ---- chance ---- */

uint64_t
random_below(Fixture *fixture, uint64_t bound)
{
	uint64_t value;

	/* splitmix64 */
	fixture->seed += UINT64_C(0x9e3779b97f4a7c15);
	value = fixture->seed;
	value = (value ^ value >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
	value = (value ^ value >> 27) * UINT64_C(0x94d049bb133111eb);
	return (value ^ value >> 31) % bound;
}

#define POOL_KEYS 48
static uint8_t pool[POOL_KEYS][4096];
static Bytes pool_keys[POOL_KEYS];

static void
fill_pool(void)
{
	for (size_t i = 0; i < POOL_KEYS; i++)
	{
		size_t length = 0;

		if (i < 24) /* k, ka, kaa ...: prefixes of each other and neighbours */
		{
			pool[i][length++] = (uint8_t) ('a' + i % 4);
			for (size_t j = 0; j < i / 4; j++)
				pool[i][length++] = (uint8_t) (i % 3 == 0 ? 'a' : 'z');
		}
		else if (i < 32)
		{
			static const uint8_t odd[8][3] = {{0},      {0, 0},      {0xff},        {0xff, 0xff},
											  {'a', 0}, {'b', 0xff}, {'a', 0, 'x'}, {0xfe, 0xff}};
			static const uint8_t lengths[8] = {1, 2, 1, 2, 2, 2, 3, 2};

			length = lengths[i - 24];
			memcpy(pool[i], odd[i - 24], length);
		}
		else /* long ones, which differ at their ends or in length */
		{
			length = i % 2 == 0 ? 700 + i : 1500 + 2 * i;
			memset(pool[i], 'c', length);
			pool[i][length - 1] = (uint8_t) i;
		}
		pool_keys[i] = (Bytes){pool[i], length};
	}
}

Bytes
random_key(Fixture *fixture)
{
	if (pool_keys[0].length == 0)
		fill_pool();
	return pool_keys[random_below(fixture, POOL_KEYS)];
}

Bytes
random_end(Fixture *fixture)
{
	static const uint8_t zero[1];

	switch (random_below(fixture, 4))
	{
		case 0:
			return (Bytes){0};
		case 1:
			return (Bytes){zero, 1};
		default:
			return random_key(fixture);
	}
}

Bytes
random_value(Fixture *fixture)
{
	static uint8_t data[30000];
	static const size_t bounds[8] = {1, 4, 20, 20, 300, 300, 3000, sizeof(data)};
	size_t length = random_below(fixture, bounds[random_below(fixture, 8)]);

	for (size_t i = 0; i < length; i++)
		data[i] = (uint8_t) random_below(fixture, i < 10 ? 2 : 256);
	return (Bytes){data, length};
}

TestOp
random_put(Fixture *fixture)
{
	TestOp op = {.kind = OP_PUT, .key = random_key(fixture)};

	if (random_below(fixture, 8) == 0)
		op.flags |= OP_IGNORE_VALUE;
	else
		op.value = random_value(fixture);
	if (random_below(fixture, 8) == 0)
		op.flags |= OP_IGNORE_LEASE;
	else if (random_below(fixture, 3) == 0)
	{
		op.number = 1 + (int64_t) random_below(fixture, MODEL_LEASES);
		/* Mostly one that there is. */
		if (fixture->model.leases[op.number] == 0 && random_below(fixture, 10) != 0)
			op.number = 0;
	}
	return op;
}

TestOp
random_delete(Fixture *fixture)
{
	return (TestOp){.kind = OP_DELETE,
					.key = random_key(fixture),
					.range_end = random_below(fixture, 4) == 0 ? random_end(fixture) : (Bytes){0}};
}

static void
random_lease(Fixture *fixture)
{
	int64_t lease = 1 + (int64_t) random_below(fixture, MODEL_LEASES);
	uint64_t granted_at = fixture->model.leases[lease];

	if (random_below(fixture, 3) != 0)
		(void) fixture_grant(fixture, lease);
	else /* by a client, because its time is up, or was up before it was granted again */
		(void) fixture_revoke(fixture, lease,
							  random_below(fixture, 2) * (granted_at + random_below(fixture, 2)));
}

void
fixture_history(Fixture *fixture, uint32_t entries)
{
	for (uint32_t i = 0; i < entries; i++)
	{
		TestOp op;

		if (random_below(fixture, 16) == 0)
			random_lease(fixture);
		if (random_below(fixture, 4) == 0)
			op = random_delete(fixture);
		else
			op = random_put(fixture);
		(void) fixture_op(fixture, &op);
		if (random_below(fixture, 5) == 0)
			(void) store_publish(fixture->store);
	}
}

ApplyResult
numbered_put_leased(Fixture *fixture, uint32_t number, size_t value_length, int64_t lease)
{
	static uint8_t value[10000];
	uint64_t body[2000];
	OpHeader header = {.kind = OP_PUT, .number = lease};
	char key[32];
	uint32_t length;

	(void) snprintf(key, sizeof(key), "key/%08u", number);
	length = op_encode((uint8_t *) body, &header, bytes_of(key), (Bytes){0},
					   (Bytes){value, value_length});
	return fixture_entry(fixture, ENTRY_PUT, body, length);
}

ApplyResult
numbered_put(Fixture *fixture, uint32_t number, size_t value_length)
{
	return numbered_put_leased(fixture, number, value_length, 0);
}

uint64_t
numbered_count(const Snapshot *snapshot)
{
	RangeSpec spec = {.key = bytes_of("key/"),
					  .range_end = bytes_of("key0"),
					  .view_main = snapshot->root.revision + 1,
					  .count_only = true};
	RangeReader *reader;
	int64_t count;
	uint64_t bytes;
	bool more;

	assert_int_equal(range_open(snapshot, &spec, &reader), RUSD_OK);
	assert_int_equal(range_measure(reader, &count, &bytes, &more), RUSD_OK);
	assert_int_equal(bytes, 0);
	assert_false(more);
	range_close(reader);
	return (uint64_t) count;
}
