/*
 * contents.c
 *	  Lists the parts and backups of one history, follows their chain, and removes expired ones.
 *
 * src/backend/backup/catalog/contents.c
 */
#include "rusd.h"

#include "backup/catalog/catalog.h"
#include "base/utils/arena.h"
#include "base/utils/log.h"
#include "etcdformat/bolt/digest.h"
#include "etcdformat/bolt/read.h"
#include "storage_int.h"

/* rclone holds the files of one removal in memory. */
#define REMOVE_BATCH 4096

/* The capacity doubles whenever the count reaches a power of two. */
bool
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

/* ---- listing ---- */

int
archived_compare(const void *a, const void *b)
{
	const ArchivedFile *left = a;
	const ArchivedFile *right = b;

	if (left->first_index != right->first_index)
		return left->first_index < right->first_index ? -1 : 1;
	return (left->last_index > right->last_index) - (left->last_index < right->last_index);
}

/* Sorts the files, and drops the surplus parts. */
static void
archived_trim(ArchivedFiles *found)
{
	uint32_t surplus = found->part_count - Min(found->part_count, found->parts_max);
	uint32_t first = found->prefers_newest ? surplus : 0;
	uint32_t kept = 0, rank = 0;

	if (found->count > 0)
		qsort(found->files, found->count, sizeof(ArchivedFile), archived_compare);
	for (uint32_t i = 0; i < found->count; i++)
	{
		bool is_part = !found->files[i].is_backup;

		if (!is_part || (first <= rank && rank < first + found->parts_max))
			found->files[kept++] = found->files[i];
		else
			found->dropped_index = Max(found->dropped_index, found->files[i].last_index);
		rank += is_part;
	}
	found->count = kept;
	found->part_count -= surplus;
	found->is_partial |= surplus > 0;
}

/* Returns the index in the temporary name of a copy into a directory or by rclone, or else 0. */
static uint64_t
archived_unfinished_index(const char *name)
{
	const char *suffix = strrchr(name, '.');
	bool is_hidden = *name == '.';

	if (suffix == NULL || strspn(name + is_hidden, "0123456789abcdef") != 16 ||
		(is_hidden ? strlen(suffix) != 17 : strcmp(suffix, ".partial") != 0))
		return 0;
	return strtoull(name + is_hidden, NULL, 16);
}

/* An archive has few prefixes, so each is kept once, and files can be copied freely. */
static const char *
archived_keep_prefix(const char *prefix)
{
	static Arena arena;
	static char **kept;
	static uint32_t count;

	for (uint32_t i = 0; i < count; i++)
		if (strcmp(kept[i], prefix) == 0)
			return kept[i];
	Check(catalog_grow(&kept, count, sizeof(*kept)) &&
		  (kept[count] = arena_alloc(&arena, strlen(prefix) + 1)) != NULL);
	return memcpy(kept[count++], prefix, strlen(prefix) + 1);
}

bool
archived_add(void *files, const StorageEntry *listed)
{
	ArchivedFiles *found = files;
	StorageEntry *entry = &(StorageEntry){listed->name, listed->bytes, listed->stored_ns};
	CatalogHistory history;
	bool is_prefixed = catalog_parse_prefix(entry->name, &history, &(Replaced){0});
	ArchivedFile file;

	found->has_prefixed |= is_prefixed;
	if (is_prefixed ? history.id != found->prefixed_id : found->omits_unprefixed)
		return true;
	entry->name += strlen(history.name);
	if (strncmp(entry->name, ARCHIVE_REFUSED, strlen(ARCHIVE_REFUSED)) == 0 &&
		entry->stored_ns >= found->refused_ns)
	{
		(void) snprintf(found->refusal, sizeof(found->refusal), "%s", entry->name);
		found->refused_ns = entry->stored_ns;
	}
	if (strncmp(entry->name, HISTORY_OWNER, strlen(HISTORY_OWNER)) == 0)
		found->owner_id = strtoull(entry->name + strlen(HISTORY_OWNER), NULL, 16);
	found->is_chosen |= strcmp(entry->name, ARCHIVE_CHOSEN) == 0;
	if (!archived_parse(entry, &file))
	{
		found->has_wrapped |= archived_is_wrapped(entry->name);
		found->has_unfinished |= archived_unfinished_index(entry->name) != 0;
		return true;
	}
	file.prefix = is_prefixed ? archived_keep_prefix(history.name) : NULL;
	if (!file.is_backup)
		found->wal_end = Max(found->wal_end, file.last_index);
	if (file.last_index >= found->last_index + file.is_backup)
		found->last_file = file;
	found->last_index = Max(found->last_index, file.last_index);
	found->stored_ns = Max(found->stored_ns, file.stored_ns);
	if (!file.is_backup && file.last_index < found->from_index)
		return true;
	if (!catalog_grow(&found->files, found->count, sizeof(file)))
		return false;
	found->files[found->count++] = file;
	found->part_count += !file.is_backup;
	if (found->part_count / 2 >= found->parts_max)
		archived_trim(found);
	return true;
}

void
archived_begin(const Storage *storage, const char *directory, ArchivedFiles *found)
{
	CatalogHistory history;

	if (found->parts_max == 0)
		found->parts_max = ARCHIVED_PARTS_MAX;
	if (catalog_parse_prefix(directory, &history, &(Replaced){0}))
	{
		found->prefixed_id = history.id;
		found->omits_unprefixed = history.id != storage->unprefixed_id;
	}
}

bool
archived_list(Storage *storage, const char *directory, ArchivedFiles *found)
{
	bool good;

	archived_begin(storage, directory, found);
	good = storage_list(storage, catalog_directory(directory), archived_add, found);
	archived_trim(found);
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

const char *
archived_stored_name(const ArchivedFile *file, char name[STORED_NAME_BYTES])
{
	(void) archived_name(file, stpcpy(name, file->prefix != NULL ? file->prefix : ""));
	return name;
}

char *
archived_names(const ArchivedFile *files, uint32_t count,
			   bool (*is_chosen)(const ArchivedFile *file, const void *arg), const void *arg)
{
	char *names = calloc((size_t) count + 1, STORED_NAME_BYTES);
	char *end = names;

	for (uint32_t i = 0; i < count && names != NULL; i++)
	{
		if (!is_chosen(&files[i], arg))
			continue;
		end += strlen(archived_stored_name(&files[i], end));
		*end++ = '\n';
	}
	return names;
}

/* ---- chains ---- */

/* A backup is a whole number of sectors, followed by its digest. */
bool
archived_is_whole_backup(const ArchivedFile *file)
{
	return file->is_backup && file->bytes % 512 == BOLT_DIGEST_BYTES;
}

const ArchivedFile *
archived_newest_backup(const ArchivedFiles *listed)
{
	for (uint32_t i = listed->count; i > 0; i--)
		if (archived_is_whole_backup(&listed->files[i - 1]))
			return &listed->files[i - 1];
	return NULL;
}

uint64_t
archived_reach(const ArchivedFiles *listed, uint64_t index)
{
	for (uint32_t i = 0; i < listed->count && listed->files[i].first_index <= index + 1; i++)
		if (!listed->files[i].is_backup)
			index = Max(index, listed->files[i].last_index);
	return index;
}

/* ---- retention ---- */

static bool
archived_is_intact(Storage *storage, const char *directory, const ArchivedFile *file)
{
	DigestCheck check = {.digest = digest_begin(), .bytes = file->bytes - BOLT_DIGEST_BYTES};
	char name[PART_NAME_BYTES];
	bool is_read;

	Check(check.digest != NULL);
	is_read = storage_get(storage, directory, archived_name(file, name), 0, file->bytes,
						  digest_check_add, &check);
	if (digest_check_end(&check))
		return true;
	log_warn("an archived backup is corrupt or unreadable: keeping the older ones",
			 LOG_TEXT("file", name),
			 LOG_TEXT("error", is_read ? "wrong digest" : storage->message));
	return false;
}

/*
 * Returns the index of the newest intact backup that is at least keep - 1 intervals older than the
 * newest one, or 0 if there is none, or if nothing lies before it.
 *
 * The time between two backups counts as one interval at most, so at least `keep` backups stay.  A
 * clock that was set forward looks like a long pause, so the first such pause does not count at
 * all.  Later ones do, or a member that often misses its schedule would never expire anything.
 */
static uint64_t
archived_window_start(Storage *storage, const char *directory, const ArchivedFiles *listed,
					  uint64_t interval_ns, uint32_t keep, uint64_t unproven_index)
{
	uint64_t earliest_ns = 0, lowest_index = UINT64_MAX;
	uint64_t intervals = 0, rest_ns = 0;
	bool has_paused = false;

	Assert(interval_ns != 0 && keep != 0);
	for (uint32_t i = 0; i < listed->count; i++)
		if (listed->files[i].is_backup || listed->files[i].last_index < listed->wal_end)
			lowest_index = Min(lowest_index, listed->files[i].last_index);
	for (uint32_t i = listed->count; i > 0; i--)
	{
		const ArchivedFile *file = &listed->files[i - 1];
		uint64_t step_ns;

		if (!archived_is_whole_backup(file) || file->last_index == unproven_index ||
			file->last_index == lowest_index)
			continue;
		step_ns = earliest_ns - Min(earliest_ns, file->stored_ns);
		earliest_ns = earliest_ns == 0 ? file->stored_ns : Min(earliest_ns, file->stored_ns);
		if (step_ns / 2 > interval_ns && !has_paused)
			has_paused = true;
		else
			rest_ns += Min(step_ns, interval_ns);
		intervals += rest_ns / interval_ns;
		rest_ns %= interval_ns;
		if (intervals + 1 >= keep && archived_is_intact(storage, directory, file))
			return file->last_index;
	}
	return 0;
}

typedef struct Expiry
{
	uint64_t start, wal_end;
} Expiry;

/*
 * The part that ends at the backup stays: it has the backup's term, and maybe its time.  So does the
 * last part, because only its tagged term shows a rollback of all volumes [archive-6].
 */
static bool
archived_is_expired(const ArchivedFile *file, const void *arg)
{
	const Expiry *expiry = arg;

	return file->last_index < expiry->start &&
		   (file->is_backup || file->last_index < expiry->wal_end);
}

static bool
archived_remove_before(Storage *storage, const char *directory, const ArchivedFiles *listed,
					   uint64_t start)
{
	bool good = true;

	for (uint32_t i = 0; i < listed->count && good; i += REMOVE_BATCH)
	{
		char *names = archived_names(listed->files + i, Min(listed->count - i, REMOVE_BATCH),
									 archived_is_expired, &(Expiry){start, listed->wal_end});

		good = names != NULL ? storage_remove(storage, directory, names)
							 : storage_fail(storage, "out of memory");
		free(names);
	}
	return good;
}

typedef struct Sweep
{
	Storage storage; /* a copy, whose message does not replace that of the listing */
	const char *directory;
	uint64_t index;
} Sweep;

static bool
archived_sweep(void *arg, const StorageEntry *entry)
{
	Sweep *sweep = arg;
	uint64_t index = archived_unfinished_index(entry->name);

	errno = EIO;
	return index == 0 ||
		   (index >= sweep->index &&
			strtoull(strrchr(entry->name, '.') + 1, NULL, 16) != sweep->storage.writer_id) ||
		   storage_remove(&sweep->storage, sweep->directory, entry->name);
}

bool
archived_remove_unfinished(Storage *storage, const char *directory, uint64_t index)
{
	return storage_list(storage, directory, archived_sweep, &(Sweep){*storage, directory, index});
}

bool
archived_expire(Storage *storage, const char *directory, uint64_t interval_ns, uint32_t keep,
				uint64_t unproven_index)
{
	uint64_t start = 0, from_index = 0;
	bool good;

	do
	{
		ArchivedFiles listed = {.from_index = from_index};

		good = archived_list(storage, directory, &listed);
		if (good && start == 0)
			start = archived_window_start(storage, directory, &listed, interval_ns, keep,
										  unproven_index);
		good = good && archived_remove_before(storage, directory, &listed, start) &&
			   (!listed.has_unfinished || archived_remove_unfinished(storage, directory, start));
		from_index = start;
		for (uint32_t i = 0; i < listed.count && listed.is_partial; i++)
			if (!listed.files[i].is_backup)
				from_index = listed.files[i].last_index + 1;
		free(listed.files);
	} while (good && from_index < start);
	return good;
}
