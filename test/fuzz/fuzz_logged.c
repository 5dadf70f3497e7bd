/*
 * fuzz_logged.c
 *	  Any bytes as a request in a log of etcd's: what becomes an entry is safe to apply.
 *
 * Each entry that passes entry_check() is applied to a store, so later requests meet what earlier
 * ones have made.
 *
 * test/fuzz/fuzz_logged.c
 */
#include "rusd.h"

#include "api/services/logged.h"
#include "base/ipc/slot.h"
#include "base/port/clock.h"
#include "base/utils/config.h"
#include "storage/store/import.h"

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define FRAMES 20000

static Store *store;
static uint64_t last_index;

static Status
no_wait(PageAccess *access)
{
	(void) access;
	return RUSD_DAMAGED;
}

static void
apply(uint32_t kind, const uint8_t *payload, size_t length)
{
	ApplyResult result;
	uint64_t frames;

	if (entry_check(kind, payload, length) != RUSD_OK ||
		store_pages_needed(store, kind, payload, length, &frames) != RUSD_OK ||
		frames > store_pages_free(store))
		return;
	Check(store_apply(store, kind, ++last_index, 1, payload, length, &result) == RUSD_OK);
}

static void
make_store(void)
{
	const ShmLayout layout = {.slot_count = PROC_ESSENTIAL_COUNT + 1,
							  .wal_buffer_bytes = 1024 * 1024,
							  .wal_segment_bytes = 1024 * 1024,
							  .frame_count = FRAMES};
	const RootState root = {.revision = 1,
							.compacted = -1,
							.compaction_done = -1,
							.keys.page = PAGE_NONE,
							.revisions.page = PAGE_NONE,
							.system.page = PAGE_NONE};
	struct
	{
		EntryHeader header;
		EntryLevel level;
	} entry = {.level.level = RUSD_LEVEL};
	PageAccess access = {.slot = PROC_APPLIER, .wait = no_wait};

	config.heartbeat_interval = 100;
	config.election_timeout = 1000;
	Check(shm_create(&layout, false, &access.shm) == RUSD_OK);
	slot_occupy(access.shm, PROC_APPLIER);
	access.area = access.shm->areas[PROC_APPLIER];
	Check(store_create(access.shm, &clock_os, access, &root, NULL, 0, -1, 1, NULL, &store) ==
		  RUSD_OK);
	apply(ENTRY_LEVEL, (const uint8_t *) &entry, sizeof(entry));
}

/* As restore/apply.c puts it together. */
static void
apply_logged(const TranslatedEntry *entry)
{
	size_t length = sizeof(EntryHeader) + entry->body.length;
	uint8_t *payload;
	uint8_t *end;

	for (size_t i = 0; i < lengthof(entry->strings); i++)
		length += entry->strings[i].length;
	payload = calloc(1, AlignUp(length, 8));
	Check(payload != NULL);
	end = payload + sizeof(EntryHeader);
	memcpy(end, entry->body.data, entry->body.length);
	end += entry->body.length;
	for (size_t i = 0; i < lengthof(entry->strings); i++)
	{
		if (entry->strings[i].length > 0)
			memcpy(end, entry->strings[i].data, entry->strings[i].length);
		end += entry->strings[i].length;
	}
	apply(entry->kind, payload, length);
	free(payload);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	uint8_t *copy = malloc(size + 1);
	Arena arena = {0};
	TranslatedEntry entry;
	Snapshot snapshot;
	uint32_t field;

	Check(copy != NULL);
	memcpy(copy, data, size);
	if (store == NULL)
		make_store();
	store_import_snapshot(store, &snapshot);
	if (etcd_request_translate(&snapshot, (Bytes){copy, size}, &arena, &entry, &field) == RUSD_OK)
	{
		Check(entry.kind == ENTRY_EMPTY || etcd_request_changes_data((Bytes){copy, size}));
		if (entry.kind != ENTRY_EMPTY)
			apply_logged(&entry);
	}
	arena_destroy(&arena);
	free(copy);
	return 0;
}
