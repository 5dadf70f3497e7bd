/*
 * compact.c
 *	  Compaction: reads below the new point fail at once, and the old versions are removed slice by slice.
 *
 * Applier only.  Applying the entry sets RootState.compacted; from then on, reads below that
 * revision fail (COMPACT-4).  Compactions are worked off one after the other (COMPACT-11), each in
 * two parts.  First the applier computes the hash that HashKV will give for this revision
 * (MAINT-34), in a large store only its part that cannot be had later.  Then it removes the old
 * versions: the linked ones by cut.c, the others by remove.c.
 *
 * Between hash and removal the applier waits for watches that still have to read changes at or
 * below R.  Before it publishes the first slice, it stores ShmRoot.removal_begun, which tells
 * readers from which revision on a root is complete.
 *
 * After every slice the trees are right for readers at R and above.  If the node was restarted
 * during a removal, compaction_done is below compacted, and the removal begins again at
 * compaction_done.  Some versions may be gone already, and therefore this compaction gets no hash.
 *
 * src/backend/store/compact.c
 */
#include "rusd.h"

#include "ipc/positions.h"
#include "ipc/requests.h"
#include "ipc/root.h"
#include "store_int.h"
#include "utils/log.h"

/*
 * A compaction works in slices.  A slice ends after SLICE_NS, after it has looked at
 * REMOVE_PER_SLICE changes to remove old versions, or after it has hashed HASH_PER_SLICE records.
 */
#define SLICE_NS UINT64_C(300000)
#define REMOVE_PER_SLICE 100
#define HASH_PER_SLICE 200
#define HASH_PER_STEP 10
/*
 * If the pager is still reading a page for a compaction, the compaction waits for the page for at
 * most this time.  Then it tries to go on.
 */
#define PAGER_NS UINT64_C(100000000)

uint64_t whole_hash_most_bytes = 64 * 1024 * 1024;

static void
enqueue(Store *store, CompactionJob job)
{
	Compaction *compaction = &store->compaction;

	/*
	 * If the queue is full, the new compaction replaces the last one in the queue.  In that case no
	 * hash is computed for either of the two.
	 */
	if (compaction->count == COMPACTIONS_QUEUED)
	{
		CompactionJob *last = &compaction->queue[--compaction->count];

		job.previous = last->previous;
		job.hashed = false;
		job.for_room &= last->for_room;
	}
	compaction->queue[compaction->count++] = job;
}

Status
apply_compact(Store *store, const EntryBody *body, ApplyResult *result)
{
	const EntryCompact *compact = (const EntryCompact *) (const void *) body->data;
	RootState *state = &store->state;
	int64_t revision = compact->revision;

	result->deferred = compact->physical != 0;
	if (revision <= state->compacted)
	{
		/*
		 * This revision is already compacted (COMPACT-5).  But if that compaction is not finished,
		 * the answer still waits for its end.
		 */
		result->status = RUSD_COMPACTED;
		result->value = (uint64_t) state->compacted;
		result->deferred = result->deferred && state->compaction_done < state->compacted;
		return RUSD_OK;
	}
	if (compact->for_room != 0 && revision == store->main && store->level >= LEVEL_EMPTY_REVISION)
		state->revision = revision;
	if (revision > state->revision)
	{
		result->status = RUSD_FUTURE_REV;
		result->deferred = false;
		return RUSD_OK;
	}
	enqueue(store, (CompactionJob){
					   .revision = revision,
					   .previous = state->compacted,
					   /* In a replay each hash would delay the removal, and nobody waits for it. */
					   .hashed = !store_repeats(store),
					   .for_room = compact->for_room != 0});
	state->compacted = revision;
	result->value = (uint64_t) revision;
	return system_put(store, "compaction", (Bytes){0},
					  (Bytes){.data = (const uint8_t *) &revision, .length = sizeof(revision)});
}

/*
 * Announces that changes up to this revision may be removed.  Call this before you publish the
 * first root in which one of them may be missing.
 */
static void
tell_removal(Store *store, int64_t revision)
{
	atomic_store_explicit(&store->shm->root->removal_begun, Max(revision, 1), memory_order_relaxed);
}

static bool
removal_has_begun(const Store *store)
{
	return atomic_load_explicit(&store->shm->root->removal_begun, memory_order_relaxed) >=
		   Max(store->compaction.queue[0].revision, 1);
}

void
compaction_resume(Store *store)
{
	/* The removal may have begun before the restart, and nobody knows how far it came. */
	tell_removal(store, store->state.compacted);
	if (store->state.compaction_done < store->state.compacted)
		enqueue(store, (CompactionJob){.revision = store->state.compacted,
									   .previous = store->state.compaction_done});
}

static void
begin_job(Store *store)
{
	Compaction *compaction = &store->compaction;
	const CompactionJob *job = &compaction->queue[0];

	compaction->begun = true;
	compaction->hashing = job->hashed;
	compaction->advances = 0;
	compaction->cut.stage = CUT_BEGINS;
	compaction->cut.oldest = 0;
	if (compaction->hashing)
	{
		uint64_t buffers = store->shm->layout.buffer_count * SHM_FRAME_BYTES;

		hash_job_begin(&compaction->hash, store->turned != 0, job->revision, job->previous, true);
		/* Each walk over the keys reads all of them. */
		compaction->hash.linked.living.most =
			(uint32_t) (store_sorting_bytes(buffers) / sizeof(OldVersion));
		hash_linked_know(&compaction->hash,
						 hash_marks_between(&compaction->marks, job->previous, job->revision));
		compaction->hash_is_whole = store->turned == 0 || job->previous <= 0 ||
									store->state.pages_used <= whole_hash_most_bytes / PAGE_BYTES;
		if (!compaction->hash_is_whole)
			hash_linked_changes_only(&compaction->hash);
	}
	compaction->next_main = job->previous > 0 ? (uint64_t) job->previous : 0;
	compaction->next_sub = 0;
}

static void
finish_job(Store *store)
{
	Compaction *compaction = &store->compaction;
	const CompactionJob job = compaction->queue[0];

	if (job.hashed)
		hash_keep(store->shm->hashes_kept,
				  &(KeptHash){.revision = job.revision,
							  .compact_revision = job.previous,
							  .hash = compaction->hash.crc,
							  .changes_length = compaction->hash.linked.changes_length,
							  .is_whole = compaction->hash_is_whole});
	hash_job_end(&compaction->hash);
	if (Max(job.previous, 1) < store->turned && job.revision >= store->turned)
		log_info("storage format migration finished");
	store->state.compaction_done = job.revision;
	compaction->hurries = false;
	shrink_begin(store);
	compaction->begun = false;
	compaction->count--;
	memmove(compaction->queue, compaction->queue + 1, compaction->count * sizeof(job));
}

bool
store_compaction_progress(const Store *store, uint64_t *done, uint64_t *all)
{
	const Compaction *compaction = &store->compaction;
	const CompactionJob *job = &compaction->queue[0];
	uint64_t first = (uint64_t) Max(job->previous, 0);
	uint64_t reached = store->turned != 0 ? compaction->cut.oldest : compaction->next_main;

	if (compaction->count == 0)
		return false;
	/* The stages after CUT_HISTORY work on one revision, which may have deleted millions of keys. */
	if (compaction->begun && reached > first && compaction->cut.stage <= CUT_HISTORY)
	{
		*all = (uint64_t) job->revision - first;
		*done = Min(reached - first, *all);
	}
	else
	{
		*all = 0;
		*done = compaction->begun ? compaction->advances : 0;
	}
	return true;
}

static uint64_t
now_ns(const Store *store)
{
	return store->clock->monotonic_ns(store->clock);
}

/* Changes whenever the compaction gets further. */
static TreeKey
place_of(const Compaction *compaction)
{
	return compaction->hashing
			   ? (TreeKey){.hi = compaction->hash.next_main,
						   .lo = compaction->hash.next_sub + compaction->hash.linked.living.moves}
			   : (TreeKey){.hi = compaction->next_main,
						   .lo = compaction->next_sub + compaction->cut.steps};
}

static Status
hash_slice(Store *store, uint64_t began)
{
	PageAccess access = store_access(store, store->compaction.tries);
	Snapshot snapshot;
	Status status = RUSD_AGAIN;

	store_building(store, &snapshot);
	snapshot.access = &access;
	for (uint32_t i = 0;
		 status == RUSD_AGAIN && (i == 0 || (i < HASH_PER_SLICE && !page_is_awaited(&access) &&
											 now_ns(store) - began < SLICE_NS));
		 i += HASH_PER_STEP)
		status = hash_job_step(&store->compaction.hash, &snapshot, HASH_PER_STEP);
	if (status == RUSD_OK)
		store->compaction.hashing = false;
	return status == RUSD_AGAIN ? RUSD_OK : status;
}

/*
 * Removed pages become free only at the next checkpoint.  So a removal must not use
 * the pages that are promised to proposals.  The first removal of each slice is an exception: it
 * may use them, because in a full data file all free pages are promised, and nothing could ever be
 * removed without this exception.
 *
 * The next checkpoint must find room on the disk for all pages that a removal has changed.  So on a full disk,
 * each slice waits until a checkpoint has the one before it.
 */
static bool
removal_fits(const Store *store, uint64_t promised)
{
	uint64_t durable =
		atomic_load_explicit(&store->shm->positions->durable_root, memory_order_relaxed);
	uint64_t needed = removal_pages(store);
	uint64_t available = durable >= store->compaction.removed ? space_pages_free(store->space)
															  : store_pages_free(store);

	return available >= needed && available - needed >= promised;
}

/*
 * Returns true if the first compaction in the queue must remove versions next, and has not removed
 * any yet.  A compaction that computes a hash finishes the hash before it removes versions.
 */
static bool
is_at_removal(const Store *store)
{
	const Compaction *compaction = &store->compaction;
	bool hashes = compaction->begun ? compaction->hashing : compaction->queue[0].hashed;

	return !hashes && !removal_has_begun(store);
}

static uint64_t
pages_taken(const Store *store)
{
	return atomic_load_explicit(&store->shm->positions->pages_taken, memory_order_relaxed);
}

/*
 * Returns true if the compaction must not run now, because the pager is still reading a page for
 * it, or because it has had its share of the applier's time.  While memory is short, it may also take
 * only a part of the pages.  Otherwise it would use up all that the disk can write, and clients
 * would wait.
 */
static bool
rests(Store *store)
{
	Compaction *compaction = &store->compaction;
	uint64_t now = now_ns(store);
	uint64_t promised =
		atomic_load_explicit(&store->shm->requests->pages_promised, memory_order_relaxed);
	bool has_time;

	if (now - compaction->worked_ns < PAGER_NS && page_is_awaited(&store->access))
		return true;
	has_time = !pace_rests(&compaction->pace, now, store->state.applied_index,
						   compaction->count > 1 ? 2 : 4);
	pace_count(&compaction->pace, pages_taken(store), false);
	if (frames_are_many(store->shm) && pace_lacks_pages(&compaction->pace, now))
		return true;
	return !has_time && !compaction->hurries && removal_fits(store, promised);
}

bool
store_removal_waits(Store *store, int64_t unread, uint64_t now, uint64_t patience_ns)
{
	Compaction *compaction = &store->compaction;
	const CompactionJob *job = &compaction->queue[0];

	for (uint32_t i = compaction->count; i > 0 && compaction->queue[i - 1].since_ns == 0; i--)
		compaction->queue[i - 1].since_ns = now;
	if (compaction->count == 0)
		return shrink_is_due(store) && rests(store);
	return rests(store) ||
		   (is_at_removal(store) && unread <= job->revision && now - job->since_ns < patience_ns);
}

bool
store_removal_is_patient(const Store *store)
{
	const Compaction *compaction = &store->compaction;

	for (uint32_t i = 0; i < compaction->count; i++)
		if (!compaction->queue[i].for_room)
			return false;
	return compaction->count > 0;
}

static Status
removal_slice(Store *store, uint64_t promised, uint64_t began)
{
	PageAccess access = store_access(store, store->compaction.tries);
	int64_t revision = store->compaction.queue[0].revision;

	for (uint32_t i = 0; i < REMOVE_PER_SLICE && (i == 0 || now_ns(store) - began < SLICE_NS); i++)
	{
		Status status;

		if (!removal_fits(store, i == 0 ? 0 : promised))
			return i == 0 ? RUSD_AGAIN : RUSD_OK;
		if (i == 0)
			tell_removal(store, revision);
		status = store->turned != 0 ? cut_next(store, &access, revision)
									: remove_next(store, &access, revision);
		if (status == RUSD_END)
			finish_job(store);
		if (status != RUSD_OK)
			return status == RUSD_END || status == RUSD_AGAIN ? RUSD_OK : status;
	}
	return RUSD_OK;
}

static Status
compaction_slice(Store *store, uint64_t promised, uint64_t began)
{
	Compaction *compaction = &store->compaction;
	TreeKey from;
	TreeKey to;
	Status status;

	/* If versions are linked since the last slice, the hash begins again. */
	if (compaction->begun && compaction->hashing &&
		compaction->hash.is_linked != (store->turned != 0))
	{
		hash_job_end(&compaction->hash);
		compaction->begun = false;
	}
	if (!compaction->begun)
		begin_job(store);
	from = place_of(compaction);
	if (compaction->hashing)
		status = hash_slice(store, began);
	else
	{
		uint64_t taken = pages_taken(store);

		status = removal_slice(store, promised, began);
		if (pages_taken(store) != taken)
			compaction->removed = space_root(store->space);
	}
	to = place_of(compaction);
	compaction->tries = from.hi == to.hi && from.lo == to.lo ? compaction->tries + 1 : 0;
	compaction->advances += compaction->tries == 0;
	return status;
}

Status
store_background(Store *store, uint64_t promised)
{
	Compaction *compaction = &store->compaction;
	uint64_t began = now_ns(store);
	Status status;

	store->sub = 0;
	if (!store_has_background(store))
		return RUSD_AGAIN;
	if (compaction->count == 0)
		status = shrink_step(store, promised);
	else
		status = compaction_slice(store, promised, began);
	compaction->worked_ns = now_ns(store);
	pace_spend(&compaction->pace, compaction->worked_ns - began);
	pace_count(&compaction->pace, pages_taken(store), true);
	return status;
}

bool
store_has_background(const Store *store)
{
	return store->compaction.count > 0 || shrink_is_due(store);
}

int64_t
store_compaction_finished(const Store *store)
{
	return store->state.compaction_done;
}
