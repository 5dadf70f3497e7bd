/*
 * merge.c
 *	  Rebuilds the state of one checkpoint from the intact cells of all checkpoints.
 *
 * The members' pages differ, but a version of a key is the same everywhere and never changes.  So
 * the versions of all sources are merged by revision, and the union is then proved complete
 * [salvage-3].  System records do change, so another checkpoint supplies a table only if no entry
 * between the two can have changed it.
 *
 * src/backend/backup/salvage/merge.c
 */
#include "rusd.h"

#include "base/utils/progress.h"
#include "salvage_int.h"
#include "storage/store/auth.h"
#include "storage/store/range.h"
#include "storage/store/skip.h"

#define SOURCES_MAX (2 * DIRECTORIES_MAX)
#define PROGRESS_VERSIONS 4096
/*
 * Limits the sort, because a corrupt count of deletions must not fill the disk.  The history stores a
 * shared key prefix once, and the sort does not.
 */
#define SORT_GROWTH_MAX 64
#define SORT_SPARE_BYTES (UINT64_C(512) << 20)

/* The ranks in the sort, where the most complete item of a revision wins. */
typedef enum ItemKind
{
	ITEM_CLEARED, /* the history lists a deletion of an unknown key */
	ITEM_CHANGE,  /* it lists a put of this key, whose version has not been found */
	ITEM_TOMBSTONE,
	ITEM_VERSION
} ItemKind;

/* The key and the value follow it. */
typedef struct VersionHead
{
	KeyRecord record;
	uint64_t key_length;
} VersionHead;

typedef struct SystemTable
{
	const char *from;
	const char *to;
	uint64_t changed_by; /* kinds of entries */
	const char *what;
} SystemTable;

#define BY_AUTH (KIND_BIT(ENTRY_AUTH) | KIND_BIT(ENTRY_FOLLOW))

/* The tables that a backup or the replay needs.  The first AUTH_TABLES are useful only together. */
static const SystemTable tables[] = {
	{"auth", "auth/", BY_AUTH | KIND_BIT(ENTRY_SKIP), "the authentication state"},
	{"role/", "role0", BY_AUTH, "roles"},
	{"user-number/", "user0", BY_AUTH, "users"},
	{"budget-user/", "budget-user0", BY_AUTH | KIND_BIT(ENTRY_BUDGET), "budgets of users"},
	{"budget-prefix/", "budget-prefix0", KIND_BIT(ENTRY_BUDGET), "budgets of prefixes"},
	{"alarm/", "alarm0", KIND_BIT(ENTRY_ALARM) | KIND_BIT(ENTRY_FULL) | KIND_BIT(ENTRY_MEMBER),
	 "alarms"},
	{"follow", "follow/", KIND_BIT(ENTRY_FOLLOW), "the state of a live migration"},
	{"lease/", "lease0",
	 KIND_BIT(ENTRY_LEASE_GRANT) | KIND_BIT(ENTRY_LEASE_REVOKE) | KIND_BIT(ENTRY_LEASE_REMAINING) |
		 KIND_BIT(ENTRY_FOLLOW) | KIND_AUTHORIZED_PUT,
	 "leases"},
	{"skip", "skip/", KIND_BIT(ENTRY_SKIP) | KIND_BIT(ENTRY_FOLLOW), "the revision skip"}};

#define AUTH_TABLES 3
#define TABLE_USER_BUDGETS 3
#define TABLE_FOLLOW 6
#define TABLE_LEASES 7
#define TABLE_SKIP 8

typedef struct MergeState
{
	CellSink sink;
	Merge *merge;
	Store *store;
	Sort *sort; /* versions by revision, then system records by name */
	uint64_t sort_bytes_max;
	Arena arena; /* for one cell */
	int64_t revision;
	int64_t floor; /* changes from here on are kept, and the versions that are live here */
	Checkpoint *scanned[SOURCES_MAX];
	uint64_t kinds_between[SOURCES_MAX]; /* the base and that source */
	uint32_t scanned_count;
	bool is_repaired; /* the base has gaps */
	bool must_fail;
	uint64_t versions_lost;
} MergeState;

static const RootState *
root_of(const Checkpoint *checkpoint)
{
	return &checkpoint->control.root;
}

static TreeKey
name_key(const char *name)
{
	return (TreeKey){.bytes = {(const uint8_t *) name, strlen(name)}};
}

static const SystemTable *
table_of(Bytes name)
{
	for (const SystemTable *table = tables; table < tables + lengthof(tables); table++)
		if (compare_bytes(name, name_key(table->from).bytes) >= 0 &&
			compare_bytes(name, name_key(table->to).bytes) < 0)
			return table;
	return NULL;
}

/* ---- collecting ---- */

static Status
sort_version(MergeState *merger, ItemKind kind, const ImportedVersion *version)
{
	VersionHead head = {version->record, version->key.length};
	const Bytes parts[] = {{(const uint8_t *) &head, sizeof(head)}, version->key, version->value};

	if (sort_bytes(merger->sort) > merger->sort_bytes_max)
		return RUSD_NO_MEMORY;
	return sort_add(merger->sort, &(TreeKey){.hi = (uint64_t) version->main, .lo = version->sub},
					kind, parts, lengthof(parts));
}

static bool
change_is_kept(const MergeState *merger, int64_t main)
{
	return main >= merger->floor && main <= merger->revision;
}

static Status
take_change(MergeState *merger, Checkpoint *source, const TreeCell *cell, ItemKind kind,
			int64_t main, uint64_t sub)
{
	ImportedVersion change = {.main = main, .sub = sub};
	Status status;

	if (!change_is_kept(merger, main))
		return RUSD_OK;
	status = scan_key(&source->access, cell, &merger->arena, &change.key);
	return status == RUSD_OK ? sort_version(merger, kind, &change) : status;
}

/* In the unlinked layout, only a search shows when an old version was replaced. */
static bool
is_live_at_floor(const MergeState *merger, Checkpoint *source, const ImportedVersion *version)
{
	RangeItem item;

	return root_of(source)->compacted <= merger->floor &&
		   root_of(source)->revision >= merger->floor &&
		   range_get(&source->snapshot, version->key, merger->floor + 1, 0, &item) == RUSD_OK &&
		   item.mod_revision == version->main && ~item.cell.lo == version->sub;
}

/* The version was not replaced before the revision `until`.  0: that is unknown. */
static Status
take_version(MergeState *merger, Checkpoint *source, const TreeCell *cell, int64_t until)
{
	int64_t main = (int64_t) ~cell->hi;
	ImportedVersion version;
	Status status;

	if ((cell->flags & RECORD_TOMBSTONE) != 0 || main > merger->revision ||
		(main < merger->floor && until != 0 && until <= merger->floor))
		return RUSD_OK;
	status = scan_version(&source->access, cell, &merger->arena, &version);
	if (status != RUSD_OK ||
		(main < merger->floor && until == 0 && !is_live_at_floor(merger, source, &version)))
		return status;
	return sort_version(merger, ITEM_VERSION, &version);
}

static Status
take_history_record(MergeState *merger, Checkpoint *source, const TreeCell *cell)
{
	int64_t main = (int64_t) cell->hi;
	int64_t compacted = root_of(source)->compacted;
	ScannedRecord record;
	Status status = scan_record(cell, &record);

	if (status != RUSD_OK || main < compacted)
		return status;
	for (uint64_t i = 0; i < record.cleared && change_is_kept(merger, main) && status == RUSD_OK;
		 i++)
		status = sort_version(merger, ITEM_CLEARED,
							  &(ImportedVersion){.main = main, .sub = cell->lo + i});
	if (record.cleared > 0)
		return status;
	status = take_change(merger, source, &record.change,
						 (cell->flags & RECORD_TOMBSTONE) != 0 ? ITEM_TOMBSTONE : ITEM_CHANGE, main,
						 cell->lo);
	/* A compaction removes the values that its own revision has replaced. */
	if (status == RUSD_OK && record.has_replaced && main > compacted)
		status = take_version(merger, source, &record.replaced, main);
	return status;
}

static Status
take_detached_cell(MergeState *merger, Checkpoint *source, const TreeCell *cell,
				   const ScannedClearing *subtree, uint64_t rank)
{
	bool is_live = (cell->flags & RECORD_LIVE) != 0;
	Status status = RUSD_OK;

	if (is_live && subtree->main >= root_of(source)->compacted)
		status =
			take_change(merger, source, cell, ITEM_TOMBSTONE, subtree->main, subtree->sub + rank);
	if (status == RUSD_OK && subtree->main > root_of(source)->compacted)
		status = take_version(merger, source, cell, is_live ? subtree->main : 0);
	return status;
}

static Status
take_system_record(MergeState *merger, Checkpoint *source, const TreeCell *cell)
{
	const SystemTable *table = table_of(inline_key(cell));
	TreeKey name = {0};
	Bytes value;
	Status status;

	if (table == NULL ||
		(table->changed_by & merger->kinds_between[merger->scanned_count - 1]) != 0)
		return RUSD_OK;
	status = scan_key(&source->access, cell, &merger->arena, &name.bytes);
	if (status == RUSD_OK)
		status = scan_value(&source->access, cell, &merger->arena, &value);
	return status == RUSD_OK ? sort_add(merger->sort, &name, 0, &value, 1) : status;
}

static Status
merge_take_cell(CellSink *sink, Checkpoint *source, TreeKind tree, const TreeCell *cell,
				const ScannedClearing *subtree, uint64_t rank)
{
	MergeState *merger = (MergeState *) sink;

	arena_reset(&merger->arena);
	if (tree == TREE_SYSTEM)
		return take_system_record(merger, source, cell);
	if (tree == TREE_HISTORY)
		return take_history_record(merger, source, cell);
	if (tree == TREE_DETACHED)
		return take_detached_cell(merger, source, cell, subtree, rank);
	return take_version(merger, source, cell,
						(cell->flags & RECORD_LIVE) != 0 ? root_of(source)->revision + 1 : 0);
}

static Status
scan_source(MergeState *merger, Checkpoint *source)
{
	uint64_t base = root_of(merger->merge->base)->applied_index;
	uint64_t own = root_of(source)->applied_index;
	Status status;

	merger->kinds_between[merger->scanned_count] =
		journal_kinds(merger->merge->journal, Min(base, own), Max(base, own));
	merger->scanned[merger->scanned_count++] = source;
	status = checkpoint_scan(source, &merger->sink);
	if (status != RUSD_OK)
		return status;
	/* Another source mostly repeats the versions of the base. */
	return merger->scanned_count > 1 ? sort_compact(&merger->sort) : sort_finish(merger->sort);
}

static Status
collect(MergeState *merger)
{
	const Merge *merge = merger->merge;
	uint64_t bytes = 0;
	Status status;

	for (uint32_t i = 0; i < merge->source_count; i++)
		bytes = Max(bytes, merge->sources[i]->access.shm->layout.frame_count * PAGE_BYTES);
	merger->sort_bytes_max = bytes * SORT_GROWTH_MAX + SORT_SPARE_BYTES;
	merger->scanned_count = 0;
	sort_destroy(merger->sort);
	merger->sort = sort_create(merge->scratch, SORT_RUN_BYTES);
	status = merger->sort != NULL ? scan_source(merger, merge->base) : fs_status(-errno);
	merger->is_repaired = merge->base->gap_count > 0;
	for (uint32_t i = 0; i < merge->source_count && status == RUSD_OK && merger->is_repaired; i++)
		if (merge->sources[i] != merge->base)
			status = scan_source(merger, merge->sources[i]);
	return status;
}

/* ---- coverage ---- */

/* Returns the key before which the source has all cells from `from` on, up to `to`. */
static TreeKey
readable_until(const Checkpoint *source, TreeKind tree, const TreeKey *from, const TreeKey *to)
{
	TreeKey end = *to;

	if (tree == TREE_HISTORY && (int64_t) from->hi < root_of(source)->compacted)
		return *from;
	if (tree == TREE_HISTORY)
		end.hi = Min(end.hi, (uint64_t) root_of(source)->revision + 1);
	for (size_t i = 0; i < source->gap_count; i++)
	{
		const Gap *gap = &source->gaps[i];

		if (gap->tree == tree && !gap->is_bridged && tree_key_order(&gap->from, &end) < 0 &&
			(!gap->has_to || tree_key_order(&gap->to, from) > 0))
			end = gap->from;
	}
	return end;
}

/* Do the sources together have [from, to)?  Those with entries of `changed_by` in between do not count. */
static bool
is_covered(const MergeState *merger, TreeKind tree, TreeKey from, TreeKey to, uint64_t changed_by)
{
	for (bool advanced = true; advanced && tree_key_order(&from, &to) < 0;)
	{
		advanced = false;
		for (uint32_t i = 0; i < merger->scanned_count; i++)
		{
			TreeKey end = readable_until(merger->scanned[i], tree, &from, &to);

			if ((merger->kinds_between[i] & changed_by) != 0 || tree_key_order(&end, &from) <= 0)
				continue;
			from = end;
			advanced = true;
		}
	}
	return tree_key_order(&from, &to) >= 0;
}

/* Is the key of each change since the floor known? */
static bool
history_is_listed(MergeState *merger)
{
	if (!is_covered(merger, TREE_HISTORY, (TreeKey){.hi = (uint64_t) Max(merger->floor, 2)},
					(TreeKey){.hi = (uint64_t) merger->revision + 1}, 0))
		return false;
	for (const SortItem *item = sort_seek(merger->sort, &(TreeKey){0});
		 item != NULL && item->key.bytes.length == 0; item = sort_next(merger->sort))
		if (item->rank == ITEM_CLEARED)
			return false;
	return true;
}

/* Has one source supplied every key that is live at the base's revision? */
static bool
has_all_keys(const MergeState *merger, const Checkpoint *source)
{
	uint64_t revision = (uint64_t) merger->revision;

	if (root_of(source)->revision < merger->revision ||
		root_of(source)->compacted > merger->revision)
		return false;
	for (size_t i = 0; i < source->gap_count; i++)
	{
		const Gap *gap = &source->gaps[i];

		if (gap->is_bridged || gap->tree == TREE_SYSTEM)
			continue;
		/* The keys that have changed since are in its history and its detached subtrees. */
		if (gap->tree == TREE_KEYS ||
			(root_of(source)->revision > merger->revision &&
			 (gap->tree != TREE_HISTORY || !gap->has_to || gap->to.hi > revision)))
			return false;
	}
	return true;
}

/* The imported versions are a subset of the true ones, so equal sums prove that none is missing. */
static bool
key_gap_is_filled(const MergeState *merger, const Gap *gap)
{
	Snapshot snapshot;
	TreeSum found;
	TreeSum expected;

	store_import_snapshot(merger->store, &snapshot);
	if (tree_sum(snapshot.access, snapshot.root.keys, store_weigh_keys, &gap->from,
				 gap->has_to ? &gap->to : NULL, &found) != RUSD_OK)
		return false;
	if (gap->has_sum)
		return memcmp(&found, &gap->sum, sizeof(found)) == 0;
	for (uint32_t i = 0; i < merger->scanned_count; i++)
	{
		Checkpoint *source = merger->scanned[i];

		if (has_all_keys(merger, source) ||
			(root_of(source)->revision == merger->revision &&
			 tree_sum(&source->access, root_of(source)->keys, store_weigh_keys, &gap->from,
					  gap->has_to ? &gap->to : NULL, &expected) == RUSD_OK &&
			 memcmp(&found, &expected, sizeof(found)) == 0))
			return true;
	}
	return false;
}

/* ---- importing ---- */

/* The merge continues even if it must fail, so that incomplete checkpoints can be compared. */
static void
record_loss(MergeState *merger, Finding finding, const char *what)
{
	finding.kind = FINDING_LOSS;
	if (merger->merge->accepts_loss)
		report_finding(finding, "no source has %s", what);
	else
		merger->must_fail = true;
}

/* Returns a bit for each table that is incomplete. */
static uint32_t
check_tables(MergeState *merger)
{
	bool follows = (root_of(merger->merge->base)->alarms & ROOT_FOLLOWS) != 0;
	bool has_skipped = merger->revision > REVISION_SKIP_MIN;
	uint32_t lost = 0;

	for (uint32_t i = 0; i < lengthof(tables); i++)
	{
		TreeKey from = name_key(tables[i].from);
		TreeKey to = name_key(tables[i].to);
		char what[80];

		if ((i == TABLE_FOLLOW && !follows) || (i == TABLE_SKIP && !has_skipped) ||
			is_covered(merger, TREE_SYSTEM, from, to, tables[i].changed_by))
			continue;
		lost |= 1u << i;
		(void) snprintf(what, sizeof(what), "all records of %s", tables[i].what);
		record_loss(merger,
					(Finding){.scope = SCOPE_RECORDS, .key = from.bytes, .range_end = to.bytes},
					what);
	}
	return lost;
}

/* `dropped` has a bit for each table to leave out. */
static Status
import_records(MergeState *merger, uint32_t dropped)
{
	Status status = RUSD_OK;

	for (const SortItem *item = sort_seek(merger->sort, &(TreeKey){.hi = UINT64_MAX});
		 item != NULL && status == RUSD_OK; item = sort_next(merger->sort))
	{
		const SystemTable *table = table_of(item->key.bytes);

		Check(table != NULL);
		if ((dropped >> (table - tables) & 1) == 0)
			status = store_import_record(merger->store, item->key.bytes, item->value);
	}
	return status == RUSD_OK ? store_import_tables(merger->store) : status;
}

/* Is authentication known to be off?  Only the base's own record is trusted. */
static bool
auth_is_off(const MergeState *merger)
{
	AuthState state;

	return auth_state(&merger->merge->base->snapshot, &state) == RUSD_OK && !state.enabled;
}

static Status
import_tables(MergeState *merger)
{
	const uint32_t auth_tables = (1u << AUTH_TABLES) - 1;
	Merge *merge = merger->merge;
	uint32_t lost = check_tables(merger);

	merge->lacks_data |= lost != 0;
	merge->lacks_leases = (lost >> TABLE_LEASES & 1) != 0;
	merge->lacks_auth = (lost & auth_tables) != 0;
	merge->may_need_auth = merge->lacks_auth && !auth_is_off(merger);
	/* Users without their roles could not be restored. */
	return import_records(merger, merge->lacks_auth ? auth_tables | 1u << TABLE_USER_BUDGETS : 0);
}

/* A deletion or an update needs the version before it. */
static bool
lacks_predecessor(const MergeState *merger, const ImportedVersion *version)
{
	Snapshot snapshot;
	RangeItem item;

	if (!merger->is_repaired || version->main <= merger->floor ||
		(!version->is_tombstone && version->record.version == 1))
		return false;
	store_import_snapshot(merger->store, &snapshot);
	return range_get(&snapshot, version->key, version->main + 1, 0, &item) != RUSD_OK;
}

static Status
import_item(MergeState *merger, const SortItem *item)
{
	const VersionHead *head = (const VersionHead *) item->value.data;
	const uint8_t *key = (const uint8_t *) (head + 1);
	ImportedVersion version = {
		.main = (int64_t) item->key.hi,
		.sub = item->key.lo,
		.is_tombstone = item->rank != ITEM_VERSION,
		.key = {key, head->key_length},
		.record = head->record,
		.value = {key + head->key_length, item->value.length - sizeof(*head) - head->key_length}};

	/* If such a version is live at the floor, a later check misses it. */
	if (item->rank == ITEM_CLEARED || (item->rank == ITEM_CHANGE && version.main == merger->floor))
		return RUSD_OK;
	/* A lost put becomes a deletion, so that the previous value does not pass for the newest. */
	merger->versions_lost += item->rank == ITEM_CHANGE || lacks_predecessor(merger, &version);
	return store_import_version(merger->store, &version);
}

static Status
import_versions(MergeState *merger)
{
	Progress progress = progress_begin("merging keys", sort_bytes(merger->sort));
	uint64_t bytes = 0;
	uint64_t count = 0;
	Status status = RUSD_OK;

	for (const SortItem *item = sort_seek(merger->sort, &(TreeKey){0});
		 item != NULL && item->key.bytes.length == 0 && status == RUSD_OK;
		 item = sort_next(merger->sort))
	{
		bytes += item->value.length;
		if (++count % PROGRESS_VERSIONS == 0)
			progress_show(&progress, bytes);
		status = import_item(merger, item);
	}
	progress_end(&progress);
	return status;
}

static Status
check_keys(MergeState *merger)
{
	Merge *merge = merger->merge;
	const Checkpoint *base = merge->base;
	Snapshot snapshot;
	TreeSum sum = {{0}};
	Status status;

	store_import_snapshot(merger->store, &snapshot);
	status = tree_sum(snapshot.access, snapshot.root.keys, store_weigh_keys, NULL, NULL, &sum);
	if (status != RUSD_OK)
		return status;
	merge->rank = merge->lacks_data ? RANK_ALL_KEYS : RANK_ALL_KEYS_AND_TABLES;
	for (size_t i = 0; i < base->gap_count; i++)
	{
		const Gap *gap = &base->gaps[i];
		char what[80] = "all keys of this range";

		if (gap->tree != TREE_KEYS || key_gap_is_filled(merger, gap))
			continue;
		if (gap->has_sum)
			(void) snprintf(what, sizeof(what), "all %" PRIu64 " keys of this range",
							gap->sum.weight[0]);
		merge->lacks_data = true;
		merge->rank = sum.weight[0];
		record_loss(merger, gap_finding(base, gap, FINDING_LOSS), what);
	}
	return RUSD_OK;
}

/* The replay repeats the compactions of newer sources, so the history below them is not needed. */
static int64_t
history_floor(const Merge *merge)
{
	int64_t floor = -1;

	for (uint32_t i = 0; i < merge->source_count; i++)
		floor = Max(floor, root_of(merge->sources[i])->compacted);
	return Min(floor, root_of(merge->base)->revision);
}

static Status
merge_into_store(MergeState *merger)
{
	Finding history = {.scope = SCOPE_REVISIONS,
					   .first = (uint64_t) Max(merger->floor, 1),
					   .last = (uint64_t) merger->revision};
	uint64_t without_lease = 0;
	Status status = collect(merger);
	bool is_listed = status != RUSD_OK || history_is_listed(merger);

	/* With an unknown deletion, an old version would stay live.  So take only the newest ones. */
	if (!is_listed)
	{
		record_loss(merger, history, "the whole history");
		merger->floor = merger->revision;
		status = collect(merger);
	}
	if (status == RUSD_OK)
		status = import_tables(merger);
	if (status == RUSD_OK)
		status = import_versions(merger);
	if (status == RUSD_OK)
		status = check_keys(merger);
	if (status == RUSD_OK && is_listed && merger->versions_lost > 0)
		record_loss(merger, history, "all versions in the history");
	if (status == RUSD_OK)
		status = store_import_attachments(merger->store, &without_lease);
	if (status == RUSD_OK && without_lease > 0)
		record_loss(merger, (Finding){0}, "the leases of some keys, which will no longer expire");
	return merger->must_fail && (status == RUSD_OK || status == RUSD_DAMAGED) ? RUSD_NOT_FOUND
																			  : status;
}

Status
merge_fill(Merge *merge, Store *store)
{
	MergeState merger = {.sink.cell = merge_take_cell,
						 .merge = merge,
						 .store = store,
						 .revision = root_of(merge->base)->revision,
						 .floor = history_floor(merge)};
	Status status = merge_into_store(&merger);

	sort_destroy(merger.sort);
	arena_destroy(&merger.arena);
	return status;
}
