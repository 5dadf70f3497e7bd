/*
 * count.c
 *	  Counts the keys of an interval without a walk over them.
 *
 * The sums in the inner pages tell how many keys there are now.  For an earlier view the count then
 * takes back all changes since that view: a key that was created since then was not there, and a
 * deleted key was.
 *
 * A client that lists an interval page by page reads all pages at the revision of the first one.
 * Each page has the count of the whole rest (KV-36), but only a few changes are newer than the first
 * page.
 *
 * For backends, and any other process with a snapshot.
 *
 * src/backend/store/count.c
 */
#include "rusd.h"

#include "reading.h"

/* Finding out about one change takes about as long as looking at so many keys in a row. */
#define KEYS_PER_CHANGE 16
/* A slice ends after it has waited so long for pages from the disk. */
#define WAIT_PER_SLICE_NS UINT64_C(5000000)

static Status
count_now(KeyCount *count, const Snapshot *snapshot, const RangeSpec *spec)
{
	TreeKey from;
	TreeKey to;
	bool has_to;

	if (!interval_bounds(spec->key, spec->range_end, &from, &to, &has_to))
		return RUSD_OK;
	return tree_sum(snapshot->access, snapshot->root.keys, store_weigh_keys, &from,
					has_to ? &to : NULL, &count->now);
}

/*
 * Has a clearing since the view deleted keys of the interval?  Then the sums of the tree by key lack them.
 */
static Status
is_cleared(const Snapshot *snapshot, const RangeSpec *spec, bool *result)
{
	bool has_end = spec->range_end.length > 0 && !is_zero_byte(spec->range_end);
	Piece piece;
	Status status = piece_find(snapshot, spec->view_main, spec->view_sub, spec->key, false, &piece);

	*result = piece.main != 0 ||
			  (spec->range_end.length > 0 && piece.end.length > 0 &&
			   (!has_end || compare_bytes(key_bound_bytes(&piece.end), spec->range_end) < 0));
	return status;
}

/* Is it faster to take back the changes since the view than to walk over the keys? */
static Status
are_changes_few(const KeyCount *count, const Snapshot *snapshot, const RangeSpec *spec, bool *few)
{
	TreeKey from = {.hi = (uint64_t) spec->view_main};
	TreeSum changes;
	Status status = tree_sum(snapshot->access, snapshot->root.revisions, store_weigh_changes, &from,
							 NULL, &changes);

	*few = changes.weight[0] < count->now.weight[0] / KEYS_PER_CHANGE;
	return status;
}

/*
 * Can and should the count at an earlier view begin with the newest one?  The snapshot of a reply has
 * neither the sums nor the changes.  Without a limit, or to sort all keys, the reader has to walk over
 * them anyway.
 */
static bool
may_go_back(const Snapshot *snapshot, const RangeSpec *spec)
{
	return snapshot->newest_main != INT64_MAX && spec->view_sub == 0 &&
		   (spec->count_only ||
			(spec->limit > 0 && (spec->target == SORT_KEY || spec->order == SORT_NONE)));
}

static Status
count_begin(KeyCount *count, const Snapshot *snapshot, const RangeSpec *spec)
{
	bool is_newest = view_is_newest(snapshot, spec->view_main);
	bool few = false;
	bool cleared = false;
	Status status = RUSD_OK;

	count->state = is_newest ? COUNT_KNOWN : COUNT_UNKNOWN;
	memset(&count->now, 0, sizeof(count->now));
	if (!is_newest && !may_go_back(snapshot, spec))
		return RUSD_OK;
	if (!is_newest)
		status = is_cleared(snapshot, spec, &cleared);
	if (status != RUSD_OK || cleared)
		return status;
	status = count_now(count, snapshot, spec);
	count->keys = (int64_t) count->now.weight[0];
	if (status == RUSD_OK && !is_newest)
		status = are_changes_few(count, snapshot, spec, &few);
	if (few)
		count->state = COUNT_GOES_BACK;
	count->has_change = false;
	return status;
}

static Status
count_next_change(KeyCount *count, const Snapshot *snapshot, const RangeSpec *spec)
{
	ChangeWalk *changes = count->changes;
	Status status = count->has_change ? changes_next(changes)
									  : changes_first(changes, snapshot, spec->view_main);

	count->has_change = true;
	if (status == RUSD_OK)
		status = changes_of_keys(changes);
	/* Clearings since the view concern other keys. */
	while (status == RUSD_OK && changes->change.is_cleared)
	{
		status = changes_next_whole(changes);
		if (status == RUSD_OK)
			status = changes_of_keys(changes);
	}
	return status;
}

/* Has the change created its key?  It is no deletion. */
static Status
has_created(const Snapshot *snapshot, const Change *change, bool *result)
{
	VersionSource source;
	TreeCell version;
	RangeItem item;
	Status status;

	/* Other linked changes have no weight, and were passed by. */
	*result = (change->cell.flags & RECORD_LINKED) != 0;
	if (*result)
		return RUSD_OK;
	status = change_version(&source, snapshot, change, &version);
	if (status == RUSD_OK)
		status = item_from_cell(&version, &item);
	*result = status == RUSD_OK && item.version == 1;
	return status;
}

static Status
take_back(KeyCount *count, const Snapshot *snapshot, const RangeSpec *spec)
{
	const Change *change = &count->changes->change;
	bool is_in;
	bool created = false;
	Status status = change_is_in(count->changes, spec->key, spec->range_end, &is_in);

	if (status != RUSD_OK || !is_in)
		return status;
	if (change->is_delete)
		count->keys++;
	else
		status = has_created(snapshot, change, &created);
	count->keys -= created;
	return status;
}

static Status
count_go_back(KeyCount *count, const Snapshot *snapshot, const RangeSpec *spec, uint64_t *left)
{
	uint64_t wait_end_ns = snapshot->access->waited_ns + WAIT_PER_SLICE_NS;
	Status status = RUSD_OK;

	while (status == RUSD_OK)
	{
		if (snapshot_is_ended(snapshot))
			return RUSD_SNAPSHOT_ENDED;
		if (left != NULL && (*left == 0 || snapshot->access->waited_ns > wait_end_ns))
			return RUSD_AGAIN;
		if (left != NULL)
			*left -= Min(*left, KEYS_PER_CHANGE);
		status = count_next_change(count, snapshot, spec);
		if (status == RUSD_OK)
			status = take_back(count, snapshot, spec);
	}
	if (status != RUSD_END)
		return status;
	count->state = COUNT_KNOWN;
	return count->keys < 0 ? RUSD_DAMAGED : RUSD_OK;
}

Status
count_keys(KeyCount *count, const Snapshot *snapshot, const RangeSpec *spec, uint64_t *left)
{
	Status status = count->state == COUNT_NEW ? count_begin(count, snapshot, spec) : RUSD_OK;

	if (status == RUSD_OK && count->state == COUNT_GOES_BACK)
		status = count_go_back(count, snapshot, spec, left);
	return status;
}
