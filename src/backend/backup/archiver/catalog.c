/*
 * catalog.c
 *	  Reads and makes the names in an archive.  Shared with rusdctl.
 *
 * Names hold all metadata, so one listing of the top level answers every question about it.
 *
 * src/backend/backup/archiver/catalog.c
 */
#include "rusd.h"

#include "backup/archiver/catalog.h"
#include "etcdformat/bolt/digest.h"
#include "etcdformat/bolt/read.h"

#define HISTORY_FORMAT "%08" PRIu32 "-%016" PRIx64 "-%016" PRIx64
#define MARKER_RESTORED "restored"

/* Makes room for one more item.  The capacity doubles whenever the count reaches a power of two. */
static bool
catalog_grow(void *list, uint32_t count, size_t size)
{
	void *items;

	if ((count & (count - 1)) != 0)
		return true;
	memcpy(&items, list, sizeof(items));
	items = realloc(items, Max(2 * (size_t) count, 1) * size);
	if (items != NULL)
		memcpy(list, &items, sizeof(items));
	return items != NULL;
}

/* ---- the files of one history ---- */

static bool
archived_parse(const RcloneEntry *entry, ArchivedFile *file)
{
	*file = (ArchivedFile){.bytes = entry->bytes, .stored_ns = entry->stored_ns};
	file->is_backup = backup_parse(entry->name, &file->last_index);
	file->first_index = file->last_index;
	return file->is_backup || part_parse(entry->name, &file->first_index, &file->last_index);
}

bool
archived_add(void *files, const RcloneEntry *entry)
{
	ArchivedFiles *found = files;
	ArchivedFile file;

	if (strncmp(entry->name, ARCHIVE_REFUSED, strlen(ARCHIVE_REFUSED)) == 0)
		(void) snprintf(found->refusal, sizeof(found->refusal), "%s", entry->name);
	if (!archived_parse(entry, &file))
		return true;
	if (!catalog_grow(&found->files, found->count, sizeof(file)))
		return false;
	found->files[found->count++] = file;
	return true;
}

static int
archived_compare(const void *a, const void *b)
{
	uint64_t left = ((const ArchivedFile *) a)->first_index;
	uint64_t right = ((const ArchivedFile *) b)->first_index;

	return (left > right) - (left < right);
}

void
archived_sort(ArchivedFiles *found)
{
	if (found->count > 0)
		qsort(found->files, found->count, sizeof(ArchivedFile), archived_compare);
}

bool
archived_list(Rclone *rclone, const char *directory, ArchivedFiles *found)
{
	bool good = rclone_list(rclone, directory, archived_add, found);

	archived_sort(found);
	return good;
}

const char *
archived_name(const ArchivedFile *file, char name[PART_NAME_BYTES])
{
	if (file->is_backup)
		backup_name(name, file->last_index);
	else
		part_name(name, file->first_index, file->last_index);
	return name;
}

char *
archived_names(const ArchivedFile *files, uint32_t count,
			   bool (*is_chosen)(const ArchivedFile *file, const void *arg), const void *arg)
{
	char *names = calloc((size_t) count + 1, PART_NAME_BYTES);
	char *end = names;

	for (uint32_t i = 0; i < count && names != NULL; i++)
	{
		if (!is_chosen(&files[i], arg))
			continue;
		end += strlen(archived_name(&files[i], end));
		*end++ = '\n';
	}
	return names;
}

/* ---- histories ---- */

static bool
catalog_add_entry(void *arg, const RcloneEntry *entry)
{
	Catalog *catalog = arg;
	CatalogHistory history;
	ArchivedFile file;
	uint64_t token;
	int length = 0;

	if (sscanf(entry->name, "%8" SCNu32 "-%16" SCNx64 "-%16" SCNx64 "/%n", &history.sequence,
			   &token, &history.id, &length) == 3 &&
		length > 0)
	{
		(void) snprintf(history.name, sizeof(history.name), "%.*s", length - 1, entry->name);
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
catalog_read(Catalog *catalog, Rclone *rclone, const char *token)
{
	RestoreMarker marker;

	*catalog =
		(Catalog){.rclone = rclone, .token = token != NULL ? catalog_token_digest(token) : 0};
	if (!rclone_list(rclone, "", catalog_add_entry, catalog))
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
	*history = (CatalogHistory){.sequence = catalog->last_sequence + 1, .id = id};
	(void) snprintf(history->name, sizeof(history->name), HISTORY_FORMAT, history->sequence,
					catalog->token, id);
	return false;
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

	return rclone_touch(catalog->rclone, "", catalog_marker_name(catalog, kind, detail, name));
}

bool
catalog_remove_marker(const Catalog *catalog, const char *kind, const char *detail)
{
	char name[CATALOG_NAME_BYTES];

	return catalog_marker_ns(catalog, kind, detail) == 0 ||
		   rclone_remove(catalog->rclone, "", catalog_marker_name(catalog, kind, detail, name));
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
