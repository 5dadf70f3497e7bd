/*
 * move.c
 *	  Defragmentation: fills the leaves of the tree by key, and moves pages of all trees to lower places, some leaves at a time.
 *
 * Applier only, between batches.
 *
 * src/backend/store/move.c
 */
#include "rusd.h"

#include "store_int.h"

/* A step of the defragmentation ends after this time, or after so many leaves. */
#define STEP_NS UINT64_C(300000)
#define MOVE_LEAVES 32

/*
 * Moves one leaf after the other, because the long values of a single one can take some time.
 *
 * Returns RUSD_AGAIN only if it has to wait for the pager and has changed nothing.  A leaf may have to
 * wait after some of its values have moved.  Such a change must be published like any other, because a
 * checkpoint that begins now takes the last published root, and the pages that are used now.
 */
static Status
move_leaves(Store *store, TreeWriter *tree, const TreeMoveBounds *bounds, bool *done)
{
	const ClockOps *clock = store->clock;
	bool is_appended = tree->is_appended;
	uint64_t began = clock->monotonic_ns(clock);
	Status status = RUSD_OK;

	*done = false;
	/* Reserving a run of pages for leaves could take the last low pages from their chains. */
	tree->is_appended = false;
	for (uint32_t i = 0;
		 i < MOVE_LEAVES && status == RUSD_OK && !*done && !tree_move_is_used_up(bounds) &&
		 (i == 0 || (clock->monotonic_ns(clock) - began < STEP_NS && !frames_are_full(store->shm)));
		 i++)
	{
		status = tree_move_down(tree, store->moving, bounds, done);
		store->moving_tries = status == RUSD_AGAIN ? store->moving_tries + 1 : 0;
	}
	tree->is_appended = is_appended;
	return status == RUSD_AGAIN && tree->root.birth == space_root(store->space) ? RUSD_OK : status;
}

/* Versions that are not linked have to stay together (btree/treepath.c). */
static bool
all_are_linked(const Store *store)
{
	return store->turned != 0 && Max(store->state.compaction_done, 1) >= store->turned;
}

/*
 * A filled leaf is a copy, and the old one stays until the next checkpoint.  If the disk had no room for both, no
 * checkpoint would succeed any more.
 */
static bool
disk_has_copies(const Store *store, uint64_t kept_back)
{
	return !shm_disk_is_full(store->shm) &&
		   store_pages_free(store) >= kept_back + MOVE_LEAVES * tree_insert_pages(&store->keys);
}

/* The trees of clearings come last, the oldest one first.  Entries may add more meanwhile. */
static Status
move_next(Store *store, const TreeMoveBounds *bounds, bool *done)
{
	TreeWriter *const trees[STORE_TREES] = {&store->keys, &store->revisions, &store->system};
	Clearing clearing;
	TreeWriter writer;
	Status status;

	if (store->moving_tree < STORE_TREES)
		return move_leaves(store, trees[store->moving_tree], bounds, done);
	status = clearings_oldest(bounds->access, store->keys.root, store->moving_tree - STORE_TREES,
							  &clearing);
	store->moving_tries += status == RUSD_AGAIN;
	if (status != RUSD_OK)
		return status;
	writer = clear_writer(store, &clearing);
	status = move_leaves(store, &writer, bounds, done);
	return status == RUSD_OK && writer.root.page != clearing.tree.page
			   ? clear_keep_root(store, &clearing, writer.root)
			   : status;
}

bool
store_hurry_compaction(Store *store)
{
	store->compaction.hurries = store->compaction.count > 0;
	return store->compaction.hurries;
}

void
move_restart(Store *store)
{
	tree_resume_restart(store->moving);
	store->moving_tree = 0;
	store->moving_limit = 0;
}

Status
move_step(Store *store, uint64_t promised, uint64_t *overflow_pages, bool *done)
{
	PageAccess access = store_access(store, store->moving_tries);
	TreeMoveBounds bounds = {.kept_back = promised + compaction_reserve(store),
							 .access = &access,
							 .overflow_pages = overflow_pages};
	bool tree_done = false;
	Status status;

	*done = false;
	if (store_hurry_compaction(store))
		return RUSD_AGAIN;
	if (store->moving_tree == 0 && store->moving_limit == 0)
	{
		uint64_t used = space_pages_used(store->space);

		/*
		 * Pages at or above the limit are moved down.  The margin leaves room for pages that are
		 * allocated in the meantime.
		 */
		store->moving_limit = used + used / 32 + 2 * TREE_DEPTH_MAX;
		space_pack(store->space, store->moving_limit);
	}
	bounds.limit = store->moving_limit;
	bounds.fills = store->defragments && store->moving_tree == 0 && all_are_linked(store) &&
				   disk_has_copies(store, bounds.kept_back);
	status = move_next(store, &bounds, &tree_done);
	if (status == RUSD_END)
	{
		move_restart(store);
		*done = true;
		return RUSD_OK;
	}
	if (status != RUSD_OK || !tree_done)
		return status;
	tree_resume_restart(store->moving);
	store->moving_tree++;
	/* The next tree may take low pages that were kept for the last one. */
	space_pack(store->space, store->moving_limit);
	return RUSD_OK;
}

void
store_defragment_begin(Store *store)
{
	store->shrink.moves = false;
	store->defragments = true;
	move_restart(store);
}

void
store_defragment_end(Store *store)
{
	store->defragments = false;
}

Status
store_defragment_step(Store *store, uint64_t promised, bool *done)
{
	return move_step(store, promised, NULL, done);
}
