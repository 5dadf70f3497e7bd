/*
 * bench_store.c
 *	  What the store's paths cost on this machine: puts in batches, gets, counts, walks, events.
 *	  Not a test.
 *
 * test/unit/storage/bench_store.c
 */
#include "rusd.h"

#include <time.h>

#include "../fixtures/cmocka_all.h"
#include "../fixtures/store_fixture.h"
#include "base/ipc/positions.h"
#include "storage/store/events.h"

#define KEYS 100000

static double
now_us(void)
{
	struct timespec now;

	(void) clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &now);
	return (double) now.tv_sec * 1e6 + (double) now.tv_nsec / 1e3;
}

static uint32_t
encode_put(uint64_t *body, uint32_t number, int64_t lease)
{
	static uint8_t value[256];
	EntryHeader entry = {{0}, 0, 0};
	OpHeader header = {.kind = OP_PUT, .number = lease};
	char key[32];
	int length = snprintf(key, sizeof(key), "/bench/%08u", number);

	memcpy(body, &entry, sizeof(entry));
	return (uint32_t) sizeof(entry) + op_encode((uint8_t *) body + sizeof(entry), &header,
												(Bytes){(const uint8_t *) key, (size_t) length},
												(Bytes){0}, (Bytes){value, sizeof(value)});
}

static void
puts_in_batches(Fixture *fixture, const char *what, uint32_t batch, uint32_t stride, int64_t lease)
{
	double began = now_us();
	uint64_t body[64];

	for (uint32_t i = 0; i < KEYS; i++)
	{
		uint32_t length = encode_put(body, (uint32_t) ((uint64_t) i * stride % KEYS), lease);
		ApplyResult result;

		if (store_apply(fixture->store, ENTRY_PUT, ++fixture->index, 1, (const uint8_t *) body,
						length, &result) != RUSD_OK)
			abort();
		if (i % batch == batch - 1)
		{
			(void) store_publish(fixture->store);
			atomic_store(&fixture->shm->positions->durable_root,
						 store_root(fixture->store)->number);
		}
	}
	(void) store_publish(fixture->store);
	(void) printf("# put %s, batches of %u: %.2f us\n", what, batch, (now_us() - began) / KEYS);
}

static void
reads(Fixture *fixture)
{
	Snapshot snapshot = fixture_snapshot(fixture);
	RangeItem item;
	double began = now_us();
	uint64_t bytes = 0;
	int64_t main = snapshot.root.revision + 1;

	for (uint32_t i = 0; i < 10 * KEYS; i++)
	{
		uint8_t buffer[512];
		char key[32];
		int length =
			snprintf(key, sizeof(key), "/bench/%08u", (uint32_t) ((uint64_t) i * 7919 % KEYS));

		if (range_get(&snapshot, (Bytes){(const uint8_t *) key, (size_t) length}, main, 0, &item) !=
				RUSD_OK ||
			range_item_encode(&snapshot, &item, false, buffer) != RUSD_OK)
			abort();
		bytes += range_item_length(&item, false);
	}
	(void) printf("# get and encode: %.3f us\n", (now_us() - began) / (10 * KEYS));
	snapshot_unpin(&snapshot);
	began = now_us();
	for (uint32_t i = 0; i < 10 * KEYS; i++)
	{
		if (snapshot_pin(&fixture->reader, &snapshot) != RUSD_OK)
			abort();
		snapshot_unpin(&snapshot);
	}
	(void) printf("# pin and unpin: %.3f us (%" PRIu64 " bytes read)\n",
				  (now_us() - began) / (10 * KEYS), bytes);
}

static void
range_all(Fixture *fixture, const char *what, RangeSpec spec)
{
	Snapshot snapshot = fixture_snapshot(fixture);
	RangeReader *reader;
	static uint8_t buffer[65536];
	double began = now_us();
	int64_t count;
	uint64_t bytes;
	size_t got;
	bool more;

	spec.key = bytes_of("/bench/");
	spec.range_end = bytes_of("/bench0");
	spec.field_tag = 0x12;
	if (spec.view_main == 0)
		spec.view_main = snapshot.root.revision + 1;
	if (range_open(&snapshot, &spec, &reader) != RUSD_OK ||
		range_measure(reader, &count, &bytes, &more) != RUSD_OK)
		abort();
	(void) printf("# %s: measured in %.1f us, ", what, now_us() - began);
	began = now_us();
	while (range_pull(reader, buffer, sizeof(buffer), &got) == RUSD_OK)
		;
	(void) printf("%.1f MB in %.1f ms\n", (double) bytes / 1e6, (now_us() - began) / 1e3);
	range_close(reader);
	snapshot_unpin(&snapshot);
}

/*
 * Does what a backend does for a watch: passes by all changes, and encodes those in the interval.
 */
static void
watch_all(Fixture *fixture, const char *what, Bytes key, Bytes range_end, bool with_previous)
{
	Snapshot snapshot = fixture_snapshot(fixture);
	double began = now_us();
	uint64_t changes = 0;
	uint64_t bytes = 0;
	ChangeWalk walk;
	Status status = changes_first(&walk, &snapshot, 0);

	for (; status == RUSD_OK; status = changes_next(&walk), changes++)
	{
		uint8_t buffer[1024];
		EventEncoder encoder;
		uint64_t length;
		size_t got;
		bool is_in;

		if (change_is_in(&walk, key, range_end, &is_in) != RUSD_OK)
			abort();
		if (!is_in)
			continue;
		if (event_begin(&encoder, &snapshot, &walk.change, with_previous, &length) != RUSD_OK ||
			event_pull(&encoder, buffer, sizeof(buffer), &got) != RUSD_OK || got != length)
			abort();
		bytes += got;
	}
	(void) printf("# %s: %.3f us a change (%.1f MB)\n", what, (now_us() - began) / (double) changes,
				  (double) bytes / 1e6);
	snapshot_unpin(&snapshot);
}

/* Revokes a lease with many keys.  That is one entry, and all others wait until it is applied. */
static void
revoke(Fixture *fixture)
{
	double began;

	(void) fixture_grant(fixture, 1);
	puts_in_batches(fixture, "with a lease, scattered", 100, 7919, 1);
	puts_in_batches(fixture, "again with it", 100, 7919, 1);
	began = now_us();
	(void) fixture_entry(fixture, ENTRY_LEASE_REVOKE, &(EntryLeaseRevoke){.id = 1},
						 sizeof(EntryLeaseRevoke));
	(void) printf("# revoke of a lease with %d keys: %.1f ms\n", KEYS, (now_us() - began) / 1e3);
}

/* The same for a DeleteRange. */
static void
delete_all(Fixture *fixture)
{
	OpHeader header = {.kind = OP_DELETE};
	uint64_t body[16];
	uint32_t length =
		op_encode((uint8_t *) body, &header, bytes_of("/bench/"), bytes_of("/bench0"), (Bytes){0});
	double began;

	puts_in_batches(fixture, "to be deleted", 100, 7919, 0);
	began = now_us();
	(void) fixture_entry(fixture, ENTRY_DELETE_RANGE, body, length);
	(void) printf("# deletion of %d keys: %.1f ms\n", KEYS, (now_us() - began) / 1e3);
}

/*
 * Objects as Kubernetes has them: of 16, 4 are pods (4,280 bytes), 1 is a lease of a node (480), 3 have 1,500
 * bytes, and 8 have 800.  Their names say nothing of the order in which they are created or changed.
 */
static size_t
put_object(Fixture *fixture, uint32_t number)
{
	static const char *const kinds[] = {"pods", "leases", "configmaps", "endpointslices"};
	static const uint16_t lengths[] = {4280, 480, 1500, 800};
	static uint64_t body[640];
	static uint8_t value[4280];
	uint32_t kind = number % 16 < 4 ? 0 : number % 16 < 5 ? 1 : number % 16 < 8 ? 2 : 3;
	uint32_t mixed = number * 2654435761u;
	OpHeader header = {.kind = OP_PUT};
	EntryHeader entry = {{0}, 0, 0};
	ApplyResult result;
	char key[80];
	int length = snprintf(key, sizeof(key), "/registry/%s/team-%03u/name-%08x-%08x", kinds[kind],
						  mixed % 200, mixed, number);
	uint32_t bytes = (uint32_t) sizeof(entry);

	memcpy(body, &entry, sizeof(entry));
	bytes += op_encode((uint8_t *) body + sizeof(entry), &header,
					   (Bytes){(const uint8_t *) key, (size_t) length}, (Bytes){0},
					   (Bytes){value, lengths[kind]});
	if (store_apply(fixture->store, ENTRY_PUT, ++fixture->index, 1, (const uint8_t *) body, bytes,
					&result) != RUSD_OK)
		abort();
	if (fixture->index % 250 == 0)
		atomic_store(&fixture->shm->positions->durable_root, store_publish(fixture->store));
	return lengths[kind];
}

/* What they take when each was changed twice and all history is removed. */
static void
objects(void)
{
	const uint32_t count = 80000;
	Fixture *fixture = fixture_create(200000, -1);
	const RootState *root = store_root(fixture->store);
	double bytes = 0;
	double began;

	for (uint32_t i = 0; i < count; i++)
		bytes += (double) put_object(fixture, i);
	began = now_us();
	for (uint32_t i = 0; i < 2 * count; i++)
		(void) put_object(fixture, (uint32_t) ((uint64_t) i * 7919 % count));
	(void) printf("# change an object: %.2f us", (now_us() - began) / 2 / count);
	fixture->model.revision = root->revision;
	(void) fixture_compact(fixture, root->revision, false);
	fixture_finish_background(fixture);
	(void) printf(", bytes in use for a byte of the values: %.3f\n",
				  (double) root->pages_used * PAGE_BYTES / bytes);
	fixture_destroy(fixture);
}

/* With the argument "objects", it measures only those. */
int
main(int argc, char **argv)
{
	Fixture *fixture;
	EntryCompact compact;
	double began;

	if (argc > 1 && strcmp(argv[1], "objects") == 0)
	{
		objects();
		return 0;
	}
	fixture = fixture_create(65536, -1);
	puts_in_batches(fixture, "new, ascending", 100, 1, 0);
	puts_in_batches(fixture, "again, scattered", 100, 7919, 0);
	puts_in_batches(fixture, "again, scattered", 1, 7919, 0);
	reads(fixture);
	range_all(fixture, "newest", (RangeSpec){.limit = 0});
	range_all(fixture, "half the history", (RangeSpec){.view_main = KEYS + KEYS / 2});
	range_all(fixture, "by value, 3 passes",
			  (RangeSpec){.target = SORT_VALUE, .order = SORT_ASCEND});
	watch_all(fixture, "changes that concern nobody", bytes_of("/other/"), bytes_of("/other0"),
			  false);
	watch_all(fixture, "changes as events", bytes_of("/bench/"), bytes_of("/bench0"), false);
	watch_all(fixture, "the same with prev_kv", bytes_of("/bench/"), bytes_of("/bench0"), true);
	compact.revision = store_root(fixture->store)->revision;
	fixture->model.revision = compact.revision;
	began = now_us();
	(void) fixture_compact(fixture, compact.revision, false);
	while (store_has_background(fixture->store))
	{
		(void) store_background(fixture->store, 0);
		(void) store_publish(fixture->store);
		atomic_store(&fixture->shm->positions->durable_root, store_root(fixture->store)->number);
	}
	(void) printf("# compaction of %d revisions, hash and removal: %.2f us each\n", 3 * KEYS,
				  (now_us() - began) / (3 * KEYS));
	revoke(fixture);
	delete_all(fixture);
	fixture_destroy(fixture);
	return 0;
}
