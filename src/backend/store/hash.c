/*
 * hash.c
 *	  HashKV (MAINT-31 to MAINT-34) and Hash (MAINT-30).
 *
 * For backends; the applier uses it for the hashes of compactions.
 *
 * A HashJob remembers revisions instead of a cursor, so it can go on in the next published root.
 * Up to the revision of the job, only the removal of compacted versions changes anything.  That
 * removal waits for the hash.
 *
 * A record at or below the compaction point is hashed only if a compaction at the hashed revision
 * would keep it.  Such a record is the newest of its key up to that revision, and no tombstone.
 * The set of these records is never built in memory, because one search tells whether a record is
 * in it.  There is one exception: if the set is empty, the hash leaves nothing out.  So
 * look_for_kept() first finds out whether the set has any record.  It searches from the revision
 * downwards, and nearly always finds one at once.
 *
 * A hash that leaves nothing out depends on how many old records have been removed already.  etcd
 * gives clients such hashes, and so does rusd.  When members compare their data, the hash always
 * leaves out what was compacted.  The hash of a compaction does that too.  Its set is never empty,
 * because it has the newest record at the revision, even a tombstone.
 *
 * A compaction of a large store hashes only the changes that it removes.  What is older and still lives can
 * be read until the next compaction, so HashKV adds it if somebody asks.
 *
 * src/backend/store/hash.c
 */
#include "rusd.h"

#include "ipc/root.h"
#include "port/crc32c.h"
#include "store_int.h"

#define RECORDS_PER_STEP 512

struct HashKv
{
	Snapshot snapshot;
	HashJob job;
	bool is_kept; /* `job` has the answer from the beginning */
};

struct HashAll
{
	Snapshot snapshot;
	/* the tree that is being hashed: 0 is keys, 1 revisions, 2 system; 3 if all are done */
	uint32_t tree;
	bool started;
	TreeCursor cursor;
	uint32_t crc;
};

/* ---- hashing one record after the other ---- */

void
hash_job_begin(HashJob *job, bool is_linked, int64_t revision, int64_t compacted,
			   bool among_members)
{
	memset(job, 0, sizeof(*job));
	job->revision = revision;
	job->compacted = compacted;
	job->crc = crc32c(0, "key", 3);
	/*
	 * If `among_members` is true, `keep_any` must be true.  If nothing is compacted, or if there
	 * are no records, the value of `keep_any` makes no difference.  In all other cases
	 * look_for_kept() must find out the value of `keep_any` before the first record is hashed.
	 */
	job->keep_known = among_members || compacted <= 0 || revision <= 0;
	job->keep_any = among_members;
	if (!job->keep_known)
		job->next_main = (uint64_t) revision + 1;
	job->is_linked = is_linked;
	if (is_linked)
		hash_linked_begin(job);
}

void
hash_job_end(HashJob *job)
{
	free(job->scratch);
	job->scratch = NULL;
	job->scratch_bytes = 0;
	living_end(&job->linked.living);
	lookahead_end(&job->linked.ahead);
}

/* The value of a record that is not linked is the key.  *key is valid until the next call. */
static Status
key_of(HashJob *job, PageAccess *access, const TreeCell *cell, Bytes *key)
{
	TreeHint hint = {0};

	if (likely(cell->value_inline.length == cell->value_length))
	{
		*key = inline_value(cell);
		return RUSD_OK;
	}
	if (cell->value_length > job->scratch_bytes)
	{
		uint8_t *scratch = realloc(job->scratch, cell->value_length);

		if (scratch == NULL)
			return RUSD_NO_MEMORY;
		job->scratch = scratch;
		job->scratch_bytes = cell->value_length;
	}
	*key = (Bytes){.data = job->scratch, .length = cell->value_length};
	return tree_read_value(access, cell, 0, job->scratch, cell->value_length, &hint);
}

/* Finds what a view sees of a key that the history names. */
static Status
version_at(const Snapshot *snapshot, Bytes key, int64_t view_main, uint64_t view_sub,
		   TreeCell *version)
{
	Status status = version_find(snapshot, key, view_main, view_sub, version);

	return status == RUSD_NOT_FOUND ? RUSD_DAMAGED : status;
}

static inline bool
is_version(const TreeCell *by_key, const TreeCell *by_revision)
{
	return by_key->hi == ~by_revision->hi && by_key->lo == ~by_revision->lo;
}

/*
 * Looks for a record that the compaction would keep.  Begins with the newest record that is hashed,
 * and then looks at older and older ones.
 */
static Status
look_for_kept(HashJob *job, const Snapshot *snapshot, uint32_t records)
{
	TreeCursor cursor;
	TreeKey from = {.hi = job->next_main, .lo = job->next_sub};
	Status status = tree_seek_before(&cursor, snapshot->access, snapshot->root.revisions, &from);

	for (; status == RUSD_OK && records > 0; records--)
	{
		const TreeCell *cell = &cursor.cell;
		TreeCell newest;
		Bytes key;

		job->next_main = cell->hi;
		job->next_sub = cell->lo;
		if ((cell->flags & RECORD_TOMBSTONE) == 0)
		{
			status = key_of(job, snapshot->access, cell, &key);
			if (status == RUSD_OK)
				status = version_at(snapshot, key, job->revision + 1, 0, &newest);
			if (status != RUSD_OK)
				return status;
			job->keep_any = is_version(&newest, cell);
		}
		if (job->keep_any)
			break;
		status = tree_previous(&cursor);
	}
	if (status != RUSD_OK && status != RUSD_END)
		return status;
	if (job->keep_any || status == RUSD_END)
	{
		job->keep_known = true;
		job->next_main = job->next_sub = 0;
	}
	return RUSD_AGAIN;
}

/* In the history, the value of a record that is not linked is the key. */
static TreeCell
tombstone_of(const TreeCell *record)
{
	TreeCell tombstone = *record;

	tombstone.flags = RECORD_TOMBSTONE;
	tombstone.hi = ~record->hi;
	tombstone.lo = ~record->lo;
	tombstone.key_inline = record->value_inline;
	tombstone.key_length = record->value_length;
	tombstone.key_overflow_page = record->value_overflow_page;
	tombstone.key_overflow_birth = record->value_overflow_birth;
	tombstone.value_length = tombstone.value_inline.length = 0;
	tombstone.value_overflow_page = PAGE_NONE;
	return tombstone;
}

static Status
hash_record(HashJob *job, const Snapshot *snapshot, const TreeCell *cell)
{
	int64_t main = (int64_t) cell->hi;
	bool tombstone = (cell->flags & RECORD_TOMBSTONE) != 0;
	bool judged = main <= job->compacted && job->keep_any;
	TreeCell version = tombstone_of(cell);
	uint64_t length = 0;
	Bytes key;
	Status status = RUSD_OK;

	if (tombstone && (judged || main == job->compacted))
		return RUSD_OK;
	if (!tombstone)
	{
		status = key_of(job, snapshot->access, cell, &key);
		if (status == RUSD_OK)
			status = version_at(snapshot, key, judged ? job->revision + 1 : main,
								judged ? 0 : cell->lo + 1, &version);
		if (status == RUSD_OK && judged && !is_version(&version, cell))
			return RUSD_OK;
		if (status == RUSD_OK && !is_version(&version, cell))
			status = RUSD_DAMAGED;
	}
	return status == RUSD_OK ? hash_version(snapshot->access, &version, &job->crc, &length)
							 : status;
}

Status
hash_job_step(HashJob *job, const Snapshot *snapshot, uint32_t records)
{
	TreeCursor cursor;
	TreeKey from;
	uint32_t crc;
	Status status;

	if (job->is_linked)
		return hash_linked_step(job, snapshot, records);
	if (!job->keep_known)
		return look_for_kept(job, snapshot, records);
	from = (TreeKey){.hi = job->next_main, .lo = job->next_sub};
	status = tree_seek(&cursor, snapshot->access, snapshot->root.revisions, &from);
	while (status == RUSD_OK && (int64_t) cursor.cell.hi <= job->revision)
	{
		job->next_main = cursor.cell.hi;
		job->next_sub = cursor.cell.lo;
		if (records-- == 0)
			return RUSD_AGAIN;
		crc = job->crc;
		status = hash_record(job, snapshot, &cursor.cell);
		if (status != RUSD_OK)
		{
			/* A page is missing: the next call begins with this record. */
			job->crc = crc;
			return status;
		}
		job->next_sub++;
		status = tree_next(&cursor);
	}
	return status == RUSD_END ? RUSD_OK : status;
}

/* ---- hashes of finished compactions ---------------------------------------- */

void
hash_keep(HashKept *kept, const KeptHash *hash)
{
	uint64_t count = atomic_load_explicit(&kept->change_count, memory_order_relaxed);
	uint64_t place = count / 2 % HASHES_KEPT;

	/*
	 * `change_count` is odd while a hash is being written.  If hashes_kept() finds an odd number,
	 * it reads again.
	 */
	atomic_store_explicit(&kept->change_count, count + 1, memory_order_relaxed);
	atomic_thread_fence(memory_order_release);
	atomic_store_explicit(&kept->kept[place].revision, hash->revision, memory_order_relaxed);
	atomic_store_explicit(&kept->kept[place].compact_revision, hash->compact_revision,
						  memory_order_relaxed);
	atomic_store_explicit(&kept->kept[place].hash, hash->hash, memory_order_relaxed);
	atomic_store_explicit(&kept->kept[place].changes_length, hash->changes_length,
						  memory_order_relaxed);
	atomic_store_explicit(&kept->kept[place].is_whole, hash->is_whole, memory_order_relaxed);
	atomic_store_explicit(&kept->change_count, count + 2, memory_order_release);
}

static int
compare_kept(const void *left, const void *right)
{
	int64_t a = ((const KeptHash *) left)->revision;
	int64_t b = ((const KeptHash *) right)->revision;

	return (a < b) - (a > b);
}

uint32_t
hashes_kept(const HashKept *kept, KeptHash hashes[HASHES_KEPT])
{
	for (;;)
	{
		uint64_t count = atomic_load_explicit(&kept->change_count, memory_order_acquire);
		uint32_t found = 0;

		for (int i = 0; i < HASHES_KEPT; i++)
		{
			hashes[found] = (KeptHash){
				.revision = atomic_load_explicit(&kept->kept[i].revision, memory_order_relaxed),
				.compact_revision =
					atomic_load_explicit(&kept->kept[i].compact_revision, memory_order_relaxed),
				.hash = (uint32_t) atomic_load_explicit(&kept->kept[i].hash, memory_order_relaxed),
				.changes_length =
					atomic_load_explicit(&kept->kept[i].changes_length, memory_order_relaxed),
				.is_whole = atomic_load_explicit(&kept->kept[i].is_whole, memory_order_relaxed)};
			found += hashes[found].revision > 0;
		}
		atomic_thread_fence(memory_order_acquire);
		if (count % 2 != 0 ||
			atomic_load_explicit(&kept->change_count, memory_order_relaxed) != count)
			continue;
		qsort(hashes, found, sizeof(KeptHash), compare_kept);
		return found;
	}
}

static bool
find_kept(const HashKept *kept, int64_t revision, KeptHash *hash)
{
	KeptHash hashes[HASHES_KEPT];

	for (uint32_t i = revision > 0 ? hashes_kept(kept, hashes) : 0; i > 0; i--)
		if (hashes[i - 1].revision == revision)
		{
			*hash = hashes[i - 1];
			return true;
		}
	return false;
}

/* ---- HashKV ---------------------------------------------------------------- */

Status
hash_kv_begin(const Snapshot *snapshot, int64_t revision, bool among_members, HashKv **result)
{
	const RootState *root = &snapshot->root;
	KeptHash kept = {.compact_revision = root->compacted};
	bool has_kept = find_kept(snapshot->access->shm->hashes_kept, revision, &kept);
	HashKv *hash;
	bool is_linked;
	Status status = level_links(snapshot, &is_linked);

	if (status != RUSD_OK)
		return status;
	if (!kept.is_whole && revision > 0 && (revision > root->revision || revision < root->compacted))
		return revision > root->revision ? RUSD_FUTURE_REV : RUSD_COMPACTED;
	hash = calloc(1, sizeof(*hash));
	if (hash == NULL)
		return RUSD_NO_MEMORY;
	hash->snapshot = *snapshot;
	hash->is_kept = kept.is_whole;
	hash_job_begin(&hash->job, is_linked, revision == 0 ? root->revision : revision,
				   kept.compact_revision, among_members || has_kept);
	hash->job.linked.living.most = SORTED_MOST;
	hash->job.linked.ahead.snapshot = &hash->snapshot;
	if (kept.is_whole)
		hash->job.crc = kept.hash;
	else if (has_kept)
		hash_linked_know(&hash->job, (HashedPart){.from = kept.compact_revision + 1,
												  .to = revision + 1,
												  .length = kept.changes_length,
												  .crc = kept.hash});
	*result = hash;
	return RUSD_OK;
}

void
hash_kv_use_spare(HashKv *hash, MemoryBudget *budget)
{
	hash->job.linked.living.budget = budget;
	hash->job.linked.ahead.budget = budget;
}

Status
hash_kv_step(HashKv *hash, uint32_t *value, int64_t *compact_revision, int64_t *hash_revision)
{
	Status status = RUSD_OK;

	if (!hash->is_kept)
		status = snapshot_is_ended(&hash->snapshot)
					 ? RUSD_SNAPSHOT_ENDED
					 : hash_job_step(&hash->job, &hash->snapshot, RECORDS_PER_STEP);
	*hash_revision = hash->job.revision;
	*compact_revision = hash->job.compacted;
	*value = hash->job.crc;
	return status;
}

void
hash_kv_end(HashKv *hash)
{
	if (hash == NULL)
		return;
	hash_job_end(&hash->job);
	free(hash);
}

/* ---- Hash ------------------------------------------------------------------ */

Status
hash_all_begin(const Snapshot *snapshot, HashAll **result)
{
	HashAll *hash = calloc(1, sizeof(*hash));

	if (hash == NULL)
		return RUSD_NO_MEMORY;
	hash->snapshot = *snapshot;
	*result = hash;
	return RUSD_OK;
}

void
hash_all_end(HashAll *hash)
{
	free(hash);
}

typedef Status (*ReadPart)(PageAccess *, const TreeCell *, uint64_t, void *, uint64_t, TreeHint *);

static Status
feed_all(HashAll *hash, ReadPart read, const TreeCell *cell, uint64_t length)
{
	PageAccess *access = hash->snapshot.access;
	TreeHint hint = {0};
	uint8_t buffer[4096];

	for (uint64_t offset = 0; offset < length;)
	{
		uint64_t piece = Min(length - offset, sizeof(buffer));
		Status status = read(access, cell, offset, buffer, piece, &hint);

		if (status != RUSD_OK)
			return status;
		hash->crc = crc32c(hash->crc, buffer, piece);
		offset += piece;
	}
	return RUSD_OK;
}

static Status
feed_cell(HashAll *hash, const TreeCell *cell)
{
	uint64_t numbers[6] = {hash->tree, cell->key_length,   cell->hi,
						   cell->lo,   cell->value_length, cell->flags};
	Status status;

	hash->crc = crc32c(hash->crc, numbers, sizeof(numbers));
	status = feed_all(hash, tree_read_key, cell, cell->key_length);
	if (status == RUSD_OK)
		status = feed_all(hash, tree_read_value, cell, cell->value_length);
	return status;
}

Status
hash_all_step(HashAll *hash, uint32_t *value)
{
	const RootState *root = &hash->snapshot.root;
	const TreeRoot trees[STORE_TREES] = {root->keys, root->revisions, root->system};

	if (snapshot_is_ended(&hash->snapshot))
		return RUSD_SNAPSHOT_ENDED;
	for (uint32_t cells = 0; hash->tree < STORE_TREES; cells++)
	{
		Status status;

		if (cells == RECORDS_PER_STEP)
			return RUSD_AGAIN;
		if (hash->started)
			status = tree_next(&hash->cursor);
		else
			/* The cells of clearings have numbers of pages, which each member has its own. */
			status = tree_seek(&hash->cursor, hash->snapshot.access, trees[hash->tree],
							   &(TreeKey){.bytes = hash->tree == 0 ? FIRST_KEY : (Bytes){0}});
		hash->started = status == RUSD_OK;
		if (status == RUSD_END)
		{
			hash->tree++;
			continue;
		}
		if (status == RUSD_OK)
			status = feed_cell(hash, &hash->cursor.cell);
		if (status != RUSD_OK)
			return status;
	}
	*value = hash->crc == 0 ? 1 : hash->crc; /* the answer must not be 0 (MAINT-30) */
	return RUSD_OK;
}
