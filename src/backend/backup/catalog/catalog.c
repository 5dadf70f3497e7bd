/*
 * catalog.c
 *	  The top level of an archive: its histories, its markers and its owner.  Shared with rusdctl.
 *
 * Names hold all metadata, so one listing of the top level answers every question about it.
 *
 * src/backend/backup/catalog/catalog.c
 */
#include "rusd.h"

#include "backup/catalog/catalog.h"
#include "base/port/clock.h"
#include "etcdformat/bolt/digest.h"
#include "etcdformat/bolt/read.h"
#include "storage_int.h"

#define HISTORY_FORMAT "%08" PRIu32 "-%016" PRIx64 "-%016" PRIx64
#define MARKER_RESTORED "restored"

/* ---- histories ---- */

bool
catalog_parse_history(const char *name, CatalogHistory *history, uint64_t *token)
{
	int length = 0;

	if (sscanf(name, "%8" SCNu32 "-%16" SCNx64 "-%16" SCNx64 "%n", &history->sequence, token,
			   &history->id, &length) != 3)
		return false;
	(void) snprintf(history->name, sizeof(history->name), "%.*s", length, name);
	return name[length] == '\0' || strcmp(name + length, "/") == 0;
}

static bool
catalog_add_entry(void *arg, const StorageEntry *entry)
{
	Catalog *catalog = arg;
	CatalogHistory history;
	ArchivedFile file;
	uint64_t token;

	if (strchr(entry->name, '/') != NULL && catalog_parse_history(entry->name, &history, &token))
	{
		catalog->last_sequence = Max(catalog->last_sequence, history.sequence);
		if (catalog->token == 0)
			catalog->token = token;
		catalog->has_other_token |= token != catalog->token;
		if (token != catalog->token)
			return true;
		if (!catalog_grow(&catalog->histories, catalog->history_count, sizeof(history)))
			return false;
		catalog->histories[catalog->history_count++] = history;
	}
	else if (archived_parse(entry, &file))
		catalog->has_files = true;
	else if (strlen(entry->name) < CATALOG_NAME_BYTES)
	{
		CatalogMarker marker = {.stored_ns = entry->stored_ns};

		memcpy(marker.name, entry->name, strlen(entry->name));
		if (!catalog_grow(&catalog->markers, catalog->marker_count, sizeof(marker)))
			return false;
		catalog->markers[catalog->marker_count++] = marker;
	}
	return true;
}

static int
catalog_compare_histories(const void *a, const void *b)
{
	const CatalogHistory *left = a;
	const CatalogHistory *right = b;

	if (left->sequence != right->sequence)
		return left->sequence < right->sequence ? -1 : 1;
	return (left->id > right->id) - (left->id < right->id);
}

static uint64_t
catalog_token_digest(const char *token)
{
	uint8_t bytes[BOLT_DIGEST_BYTES];
	Digest *digest = digest_begin();
	uint64_t number = 0;

	Check(digest != NULL);
	digest_add(digest, token, strlen(token));
	digest_end(digest, bytes);
	for (int i = 0; i < 8; i++)
		number = number << 8 | bytes[i];
	return Max(number, 1);
}

typedef struct RestoreMarker
{
	uint64_t token;
	uint32_t sequence; /* the last one before the restore */
	int64_t revision;
	const char *target;
} RestoreMarker;

static bool
catalog_parse_restore(const char *name, RestoreMarker *marker)
{
	int length = 0;

	if (sscanf(name, MARKER_RESTORED "-%16" SCNx64 "-%8" SCNu32 "-%18" SCNd64 "-%n", &marker->token,
			   &marker->sequence, &marker->revision, &length) != 3)
		return false;
	marker->target = name + length;
	return length > 0;
}

bool
catalog_read(Catalog *catalog, Storage *storage, const char *token)
{
	return catalog_read_by_digest(catalog, storage,
								  token != NULL ? catalog_token_digest(token) : 0);
}

bool
catalog_read_by_digest(Catalog *catalog, Storage *storage, uint64_t token)
{
	RestoreMarker marker;

	*catalog = (Catalog){.storage = storage, .token = token};
	catalog->read_ns = clock_os.monotonic_ns(&clock_os);
	if (!storage_list(storage, "", catalog_add_entry, catalog))
		return false;
	if (catalog->history_count > 0)
		qsort(catalog->histories, catalog->history_count, sizeof(CatalogHistory),
			  catalog_compare_histories);
	/* A history must follow the marker of its restore, even if older ones were removed. */
	for (uint32_t i = 0; i < catalog->marker_count; i++)
		if (catalog_parse_restore(catalog->markers[i].name, &marker))
			catalog->last_sequence = Max(catalog->last_sequence, marker.sequence);
	return true;
}

void
catalog_free(Catalog *catalog)
{
	free(catalog->histories);
	free(catalog->markers);
}

bool
catalog_find(const Catalog *catalog, uint64_t id, CatalogHistory *history)
{
	for (uint32_t i = catalog->history_count; i > 0; i--)
	{
		*history = catalog->histories[i - 1];
		if (history->id == id)
			return true;
	}
	*history = catalog_next_history(catalog, id);
	return false;
}

CatalogHistory
catalog_next_history(const Catalog *catalog, uint64_t id)
{
	CatalogHistory history = {.sequence = catalog->last_sequence + 1, .id = id};

	(void) snprintf(history.name, sizeof(history.name), HISTORY_FORMAT, history.sequence,
					catalog->token, id);
	return history;
}

bool
catalog_choose(Storage *storage, const char *name, CatalogHistory *created)
{
	CatalogHistory named;
	Catalog catalog;
	uint64_t token;
	bool good;

	Check(catalog_parse_history(name, &named, &token));
	good = catalog_read_by_digest(&catalog, storage, token);
	/* A member whose directory was removed names the one that it would create. */
	if (good && (catalog.history_count == 0 || (!catalog_find(&catalog, named.id, created) &&
												created->sequence != named.sequence)))
		good = storage_fail(storage, "it has no history %s", named.name);
	*created = catalog_next_history(&catalog, named.id);
	catalog_free(&catalog);
	return good && storage_touch(storage, created->name, ARCHIVE_CHOSEN);
}

/* ---- markers ---- */

static const char *
catalog_marker_name(const Catalog *catalog, const char *kind, const char *detail,
					char name[CATALOG_NAME_BYTES])
{
	(void) snprintf(name, CATALOG_NAME_BYTES, "%.20s-%016" PRIx64 "%s%.72s", kind, catalog->token,
					*detail != '\0' ? "-" : "", detail);
	return name;
}

uint64_t
catalog_marker_ns(const Catalog *catalog, const char *kind, const char *detail)
{
	char name[CATALOG_NAME_BYTES];

	(void) catalog_marker_name(catalog, kind, detail, name);
	for (uint32_t i = 0; i < catalog->marker_count; i++)
		if (strcmp(catalog->markers[i].name, name) == 0)
			return catalog->markers[i].stored_ns;
	return 0;
}

bool
catalog_put_marker(const Catalog *catalog, const char *kind, const char *detail)
{
	char name[CATALOG_NAME_BYTES];

	return storage_touch(catalog->storage, "", catalog_marker_name(catalog, kind, detail, name));
}

bool
catalog_remove_marker(const Catalog *catalog, const char *kind, const char *detail)
{
	char name[CATALOG_NAME_BYTES];

	return catalog_marker_ns(catalog, kind, detail) == 0 ||
		   storage_remove(catalog->storage, "", catalog_marker_name(catalog, kind, detail, name));
}

const char *
catalog_target(int64_t revision, uint64_t wall_ms, char target[CATALOG_NAME_BYTES])
{
	if (revision != 0)
		(void) snprintf(target, CATALOG_NAME_BYTES, "revision%" PRId64, revision);
	else if (wall_ms != 0)
		(void) snprintf(target, CATALOG_NAME_BYTES, "time%" PRIu64, wall_ms / 1000);
	else
		(void) snprintf(target, CATALOG_NAME_BYTES, "latest");
	return target;
}

CatalogRestores
catalog_restores(const Catalog *catalog, uint32_t sequence, const char *target)
{
	CatalogRestores restores = {.revision = 0};
	RestoreMarker marker;

	for (uint32_t i = 0; i < catalog->marker_count; i++)
	{
		if (!catalog_parse_restore(catalog->markers[i].name, &marker) ||
			marker.token != catalog->token)
			continue;
		restores.revision = Max(restores.revision, marker.revision);
		restores.is_target_used |= marker.sequence < sequence && strcmp(marker.target, target) == 0;
		restores.has_later_start |= marker.sequence >= sequence;
		if (marker.sequence >= sequence)
			restores.later_ns = Max(restores.later_ns, catalog->markers[i].stored_ns);
	}
	return restores;
}

bool
catalog_put_restore(const Catalog *catalog, int64_t revision, const char *target)
{
	char detail[CATALOG_NAME_BYTES];

	(void) snprintf(detail, sizeof(detail), "%08" PRIu32 "-%" PRId64 "-%.32s",
					catalog->last_sequence, revision, target);
	return catalog_put_marker(catalog, MARKER_RESTORED, detail);
}

/* ---- the owner ---- */

#define NS_PER_S UINT64_C(1000000000)
#define MARKER_ALIVE "alive"
#define HEARTBEAT_TIMEOUT_MAX_S 20
/* Lets the parts of a busy cluster arrive in time, so that it needs no other heartbeat. */
#define HEARTBEAT_SLACK_S 2
#define SILENT_PERIODS 3
/* An owner that was seen alive may only be restarting. */
#define RESTART_ALLOWANCE_S 30

uint32_t
catalog_heartbeat_s(uint64_t archive_timeout_ns)
{
	return (uint32_t) Min(archive_timeout_ns / NS_PER_S, HEARTBEAT_TIMEOUT_MAX_S) +
		   HEARTBEAT_SLACK_S;
}

bool
catalog_put_heartbeat(Storage *storage, const char *token, uint32_t sequence, uint32_t period_s)
{
	Catalog catalog = {.storage = storage, .token = catalog_token_digest(token)};
	char detail[32];

	(void) snprintf(detail, sizeof(detail), "%08" PRIu32 "-%" PRIu32, sequence, period_s);
	return catalog_put_marker(&catalog, MARKER_ALIVE, detail);
}

CatalogHeartbeat
catalog_heartbeat(const Catalog *catalog, uint32_t sequence)
{
	CatalogHeartbeat last = {.stored_ns = 0};

	for (uint32_t i = 0; i < catalog->marker_count; i++)
	{
		const CatalogMarker *marker = &catalog->markers[i];
		uint32_t of, period_s;
		uint64_t token;

		if (sscanf(marker->name, MARKER_ALIVE "-%16" SCNx64 "-%8" SCNu32 "-%2" SCNu32, &token, &of,
				   &period_s) != 3 ||
			token != catalog->token || (sequence != 0 && of != sequence))
			continue;
		last.pulse += marker->stored_ns;
		last.period_s = marker->stored_ns >= last.stored_ns ? period_s : last.period_s;
		last.stored_ns = Max(last.stored_ns, marker->stored_ns);
	}
	return last;
}

/* [archive-14]  Stored times are only compared with themselves, and the wait is monotonic. */
bool
catalog_watch_owner(const Catalog *catalog, uint32_t own_period_s, OwnerWatch *watch)
{
	CatalogHeartbeat beat = catalog_heartbeat(catalog, 0);
	ArchivedFiles newest = {.from_index = UINT64_MAX};
	uint64_t wait_s = SILENT_PERIODS * (uint64_t) Max(beat.period_s, own_period_s);
	uint32_t count = catalog->history_count;
	bool good =
		count == 0 || archived_list(catalog->storage, catalog->histories[count - 1].name, &newest);
	uint64_t pulse = beat.pulse + newest.stored_ns + newest.last_index + count;

	free(newest.files);
	if (watch->own_sequence != 0)
		pulse -= catalog_heartbeat(catalog, watch->own_sequence).pulse;
	if (!good)
		watch->since_ns = 0;
	else if (watch->since_ns == 0 || pulse != watch->pulse)
	{
		watch->changes += watch->since_ns != 0;
		watch->pulse = pulse;
		watch->since_ns = clock_os.monotonic_ns(&clock_os);
	}
	/* One change may be the last upload of an owner that was stopping. */
	watch->state = watch->changes > 1 ? OWNER_ALIVE : OWNER_UNKNOWN;
	wait_s += watch->state == OWNER_ALIVE ? RESTART_ALLOWANCE_S : 0;
	watch->due_ns = watch->since_ns + wait_s * NS_PER_S;
	if (good && catalog->read_ns >= watch->due_ns)
		watch->state = OWNER_STOPPED;
	return good;
}
