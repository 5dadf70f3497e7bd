/*
 * trees.c
 *	  Scans the trees of a checkpoint, and records the ranges that cannot be read.
 *
 * Pages are found through the trees, so a corrupt map loses nothing.  Conversely, the map leads to
 * the leaves below a corrupt inner page [verify-3].
 *
 * src/backend/backup/verify/trees.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "backup/restore/spill.h"
#include "backup/verify/verify.h"
#include "base/ipc/slot.h"
#include "base/utils/progress.h"

#define PROGRESS_PAGES 256

typedef struct Scan
{
	Checkpoint *checkpoint;
	CellSink *sink;
	Progress progress;
	uint64_t pages_read;
	uint64_t subtrees;        /* detached subtrees found in the key index */
	uint64_t subtree_records; /* those found in the history */
} Scan;

typedef struct TreeScan
{
	TreeVerifier verifier;
	Scan *scan;
	TreeKind tree;
	const ScannedClearing *subtree;
} TreeScan;

/* ---- pages ---- */

/* Does the pager's check of one page.  Returns its defect, or NULL. */
static const char *
admit_page(Checkpoint *checkpoint, uint64_t number)
{
	alignas(8) uint8_t buffer[PAGE_BYTES];
	const PageHeader *page = (const PageHeader *) buffer;
	FileOps *fs = &checkpoint->view->ops;
	const char *defect;
	PageMeta *meta;

	if (checkpoint->file < 0)
		return "the file is missing";
	if (page_whole(number) >= checkpoint->access.shm->layout.frame_count)
		return "the file is truncated";
	meta = page_meta_of(checkpoint->access.shm, number);
	if (atomic_load(&meta->state) == PAGE_STORED)
		return NULL;
	if (fs->pread(fs, checkpoint->file, buffer, page_length(number), page_offset(number)) <
		(ssize_t) page_length(number))
		return "the file is truncated";
	defect = page_defect(page, number, tree_page_is_sane);
	if (defect != NULL)
		return defect;
	if (page->birth > checkpoint->control.root.number)
		return "the page is newer than the checkpoint";
	atomic_store(&meta->birth, page->birth);
	atomic_store(&meta->state, PAGE_STORED);
	return NULL;
}

static Status
admit_wanted_page(PageAccess *access)
{
	return admit_page(access->arg, atomic_load(&access->area->page_wanted) - 1) == NULL
			   ? RUSD_OK
			   : RUSD_DAMAGED;
}

static uint64_t
frames_of(const Checkpoint *checkpoint)
{
	return checkpoint->access.shm->layout.frame_count;
}

static bool
is_reached(const Checkpoint *checkpoint, uint64_t number)
{
	return map_reaches(checkpoint->reached, frames_of(checkpoint), number);
}

static const char *
scan_read_page(TreeVerifier *verifier, uint64_t number, uint64_t birth, const PageHeader **page)
{
	Scan *scan = ((TreeScan *) verifier)->scan;
	Checkpoint *checkpoint = scan->checkpoint;
	uint64_t frames = frames_of(checkpoint);
	uint64_t bit = page_is_half(number) ? 64 * map_page_words(frames) + number - PAGE_HALF : number;
	const char *defect = admit_page(checkpoint, number);

	if (++scan->pages_read % PROGRESS_PAGES == 0)
		progress_show(&scan->progress, scan->pages_read * PAGE_BYTES);
	if (is_reached(checkpoint, number))
		return "the page is referenced twice";
	/* If the birth differs, the page may belong to another cell. */
	if (defect == NULL && page_get(&checkpoint->access, number, birth, page) != RUSD_OK)
		return "stale page: a write was lost";
	if (page_whole(number) < frames)
		checkpoint->reached[bit / 64] |= UINT64_C(1) << (bit % 64);
	return defect;
}

Status
checkpoint_open(Checkpoint *checkpoint)
{
	const ControlRecord *control = &checkpoint->control;
	FileOps *fs = &checkpoint->view->ops;
	ShmLayout layout = {.slot_count = PROC_ESSENTIAL_COUNT + 1,
						.wal_buffer_bytes = 1 << 20,
						.wal_segment_bytes = 1 << 20};
	char name[DATA_NAME_BYTES];
	int64_t bytes;
	Shm *shm;
	Status status;

	data_file_name(name, control->generation);
	checkpoint->file = fs->open(fs, name, O_RDONLY);
	bytes = checkpoint->file < 0 ? 0 : fs->size(fs, checkpoint->file);
	layout.frame_count = (uint64_t) Max(bytes, 0) / PAGE_BYTES + 1;
	status = shm_create(&layout, false, &shm);
	if (status != RUSD_OK)
		return status;
	shm->fs = fs;
	atomic_store(&shm->root->data_generation, control->generation);
	for (uint64_t page = 0; page < layout.frame_count; page++)
	{
		atomic_store(&shm->page_meta[page].state, PAGE_ABSENT);
		atomic_store(&shm->half_meta[2 * page].state, PAGE_ABSENT);
		atomic_store(&shm->half_meta[2 * page + 1].state, PAGE_ABSENT);
	}
	checkpoint->access = (PageAccess){.shm = shm,
									  .area = shm->areas[PROC_APPLIER],
									  .slot = PROC_APPLIER,
									  .wait = admit_wanted_page,
									  .arg = checkpoint};
	checkpoint->snapshot = (Snapshot){
		.access = &checkpoint->access, .root = control->root, .pin = -1, .newest_main = INT64_MAX};
	spill_watch(shm);
	if (checkpoint->file >= 0 && page_map_file(shm) != RUSD_OK)
		return report_error(view_path(checkpoint->view, name), "could not map the file");
	checkpoint->reached = calloc(map_words(layout.frame_count), sizeof(uint64_t));
	status = checkpoint_read_used(fs, control, &checkpoint->map, &checkpoint->map_pages);
	checkpoint->map_is_corrupt = status != RUSD_OK;
	return checkpoint->reached == NULL || status == RUSD_NO_MEMORY ? RUSD_NO_MEMORY : RUSD_OK;
}

void
checkpoint_close(Checkpoint *checkpoint)
{
	FileOps *fs = &checkpoint->view->ops;

	if (checkpoint->file >= 0)
		fs->close(fs, checkpoint->file);
	if (checkpoint->access.shm != NULL)
	{
		spill_forget(checkpoint->access.shm);
		shm_destroy(checkpoint->access.shm);
	}
	free(checkpoint->map);
	free(checkpoint->reached);
	free(checkpoint->gaps);
	arena_destroy(&checkpoint->bounds);
}

/* ---- trees ---- */

/* A zero byte follows the copy, for gap_finding(). */
static bool
copy_bound(Checkpoint *checkpoint, const TreeKey *bound, TreeKey *copy)
{
	uint8_t *bytes;

	*copy = bound != NULL ? *bound : (TreeKey){0};
	bytes = arena_zalloc(&checkpoint->bounds, copy->bytes.length + 1);
	if (bytes != NULL && copy->bytes.length > 0)
		memcpy(bytes, copy->bytes.data, copy->bytes.length);
	copy->bytes.data = bytes;
	return bytes != NULL;
}

static bool
gap_continues(const Gap *gap, TreeKind tree, const TreeFault *fault)
{
	return gap->tree == tree && gap->defect == fault->defect && gap->has_to && gap->has_sum &&
		   gap->may_be_inner == fault->may_be_inner && fault->from != NULL && fault->sum != NULL &&
		   tree_key_order(&gap->to, fault->from) == 0;
}

static Status
scan_note_fault(TreeVerifier *verifier, const TreeFault *fault)
{
	const TreeScan *tree = (TreeScan *) verifier;
	Checkpoint *checkpoint = tree->scan->checkpoint;
	Gap *gap = checkpoint->gap_count > 0 ? &checkpoint->gaps[checkpoint->gap_count - 1] : NULL;

	if (gap == NULL || !gap_continues(gap, tree->tree, fault))
	{
		gap = array_append(&checkpoint->gaps, &checkpoint->gap_count, sizeof(Gap));
		*gap = (Gap){.tree = tree->tree,
					 .has_sum = fault->sum != NULL,
					 .may_be_inner = fault->may_be_inner,
					 .page = fault->page,
					 .defect = fault->defect};
		if (!copy_bound(checkpoint, fault->from, &gap->from))
			return RUSD_NO_MEMORY;
	}
	gap->pages++;
	gap->has_to = fault->to != NULL;
	for (int i = 0; i < TREE_WEIGHTS && fault->sum != NULL; i++)
		gap->sum.weight[i] += fault->sum->weight[i];
	return copy_bound(checkpoint, fault->to, &gap->to) ? RUSD_OK : RUSD_NO_MEMORY;
}

static Status scan_tree(Scan *scan, TreeKind tree, TreeRoot root, const ScannedClearing *subtree);

static Status
scan_take_cell(TreeVerifier *verifier, const TreeCell *cell, uint64_t rank)
{
	const TreeScan *tree = (TreeScan *) verifier;
	Scan *scan = tree->scan;
	ScannedClearing subtree;
	Status status = RUSD_OK;

	scan->subtree_records += tree->tree == TREE_HISTORY && (cell->flags & RECORD_CLEARED) != 0;
	if (tree->tree == TREE_KEYS && cell->key_length == 0)
	{
		scan->subtrees++;
		status = scan_clearing(cell, &subtree);
		if (status == RUSD_OK)
			return scan_tree(scan, TREE_DETACHED, subtree.tree, &subtree);
	}
	else if (scan->sink != NULL)
		status =
			scan->sink->cell(scan->sink, scan->checkpoint, tree->tree, cell, tree->subtree, rank);
	else if (tree->tree != TREE_SYSTEM)
		status = scan_check_value(verifier->access, cell, tree->tree == TREE_HISTORY);
	if (status != RUSD_DAMAGED)
		return status;
	return scan_note_fault(verifier,
						   &(TreeFault){.page = cell->source.page, .defect = "invalid cell"});
}

static Status
scan_tree(Scan *scan, TreeKind tree, TreeRoot root, const ScannedClearing *subtree)
{
	static const TreeWeigh weights[] = {[TREE_SYSTEM] = store_weigh_count,
										[TREE_HISTORY] = store_weigh_changes,
										[TREE_KEYS] = store_weigh_keys,
										[TREE_DETACHED] = store_weigh_keys};
	TreeScan walk = {.verifier = {.access = &scan->checkpoint->access,
								  .weigh = weights[tree],
								  .read = scan_read_page,
								  .cell = scan_take_cell,
								  .fault = scan_note_fault},
					 .scan = scan,
					 .tree = tree,
					 .subtree = subtree};

	return tree_verify(&walk.verifier, root);
}

/* ---- leaves without a parent ---- */

typedef struct Orphans
{
	uint64_t leaves;
	bool some_are_corrupt;
} Orphans;

/*
 * The numbers of a cell show its tree (doc/internals/formats/pages.md).  A packed system record has those of
 * revision 0, which no version has.  Detached subtrees sort first.
 */
static TreeKind
tree_of_cell(const TreeCell *cell)
{
	if (cell->hi == 0 || cell->hi == UINT64_MAX)
		return TREE_SYSTEM;
	if (cell->hi >> 63 != 0)
		return cell->key_length == 0 ? TREE_DETACHED : TREE_KEYS;
	return TREE_HISTORY;
}

/* Scans the leaves of one kind that are in the map, but were not reached. */
static Status
adopt_leaves(Scan *scan, TreeKind kind, Orphans *orphans)
{
	Checkpoint *checkpoint = scan->checkpoint;
	Status status = RUSD_OK;

	for (uint64_t page = 0; page < checkpoint->map_pages && status == RUSD_OK; page++)
	{
		TreeRoot leaf = {.page = page};
		TreeCell cell;

		if (!map_has(checkpoint->map, page) || is_reached(checkpoint, page))
			continue;
		if (admit_page(checkpoint, page) != NULL)
		{
			orphans->some_are_corrupt = true;
			continue;
		}
		leaf.birth = atomic_load(&checkpoint->access.shm->page_meta[page].birth);
		if (tree_cell_at(&checkpoint->access, page, leaf.birth, 0, &cell) != RUSD_OK ||
			tree_of_cell(&cell) != kind)
			continue;
		orphans->leaves++;
		status = scan_tree(scan, kind == TREE_DETACHED ? TREE_KEYS : kind, leaf, NULL);
	}
	return status;
}

/* The leaves of a detached subtree look like those of the key index, but their keys are deleted. */
static bool
subtrees_are_reached(const Scan *scan)
{
	const Checkpoint *checkpoint = scan->checkpoint;
	bool start_is_lost = false;
	bool history_is_whole = true;

	for (size_t i = 0; i < checkpoint->gap_count; i++)
	{
		const Gap *gap = &checkpoint->gaps[i];

		if (gap->tree == TREE_DETACHED)
			return false;
		start_is_lost |= gap->tree == TREE_KEYS && gap->from.bytes.length == 0;
		history_is_whole &= gap->tree != TREE_HISTORY || gap->is_bridged;
	}
	return !start_is_lost || (history_is_whole && scan->subtrees >= scan->subtree_records);
}

static Status
bridge_gaps(Scan *scan, TreeKind tree)
{
	Checkpoint *checkpoint = scan->checkpoint;
	Orphans orphans = {0};
	bool is_needed = false;
	Status status = RUSD_OK;

	for (size_t i = 0; i < checkpoint->gap_count; i++)
		is_needed |= checkpoint->gaps[i].tree == tree && checkpoint->gaps[i].may_be_inner;
	if (is_needed && tree == TREE_KEYS)
		status = adopt_leaves(scan, TREE_DETACHED, &orphans);
	if (status != RUSD_OK || !is_needed || (tree == TREE_KEYS && !subtrees_are_reached(scan)))
		return status;
	status = adopt_leaves(scan, tree, &orphans);
	/* A root without orphans was a leaf itself. */
	for (Gap *gap = checkpoint->gaps; gap < checkpoint->gaps + checkpoint->gap_count; gap++)
		if (gap->tree == tree && gap->may_be_inner)
			gap->is_bridged = orphans.leaves > 0 && !orphans.some_are_corrupt;
	return status;
}

Status
checkpoint_scan(Checkpoint *checkpoint, CellSink *sink)
{
	const RootState *root = &checkpoint->control.root;
	const TreeRoot roots[] = {
		[TREE_SYSTEM] = root->system, [TREE_HISTORY] = root->revisions, [TREE_KEYS] = root->keys};
	Scan scan = {.checkpoint = checkpoint,
				 .sink = sink,
				 .progress =
					 progress_begin("reading the data file", root->pages_used * PAGE_BYTES)};
	Status status = RUSD_OK;

	memset(checkpoint->reached, 0, map_words(frames_of(checkpoint)) * sizeof(uint64_t));
	checkpoint->gap_count = 0;
	checkpoint->was_scanned = true;
	arena_reset(&checkpoint->bounds);
	for (TreeKind tree = 0; tree < lengthof(roots) && status == RUSD_OK; tree++)
		status = scan_tree(&scan, tree, roots[tree], NULL);
	for (TreeKind tree = 0; tree < lengthof(roots) && status == RUSD_OK && sink != NULL; tree++)
		status = bridge_gaps(&scan, tree);
	progress_end(&scan.progress);
	return status;
}

/* ---- findings ---- */

Finding
gap_finding(const Checkpoint *checkpoint, const Gap *gap, FindingKind kind)
{
	const RootState *root = &checkpoint->control.root;
	Finding finding = {.kind = kind,
					   .scope = gap->tree == TREE_SYSTEM ? SCOPE_RECORDS : SCOPE_KEYS,
					   .key = gap->from.bytes,
					   .range_end = gap->to.bytes};

	/* The numbers of a separator divide the versions of one key. */
	finding.range_end.length +=
		gap->has_to && gap->tree != TREE_HISTORY && (gap->to.hi != 0 || gap->to.lo != 0);
	if (gap->tree != TREE_HISTORY)
		return finding;
	finding.scope = SCOPE_REVISIONS;
	finding.last = gap->has_to ? gap->to.hi - (gap->to.lo == 0) : (uint64_t) root->revision;
	finding.first =
		gap->from.hi != 0 ? gap->from.hi : Min((uint64_t) Max(root->compacted, 1), finding.last);
	return finding;
}

/* Pages below a gap are not reached, so the map may then list more than the trees. */
static uint64_t
count_map_differences(const Checkpoint *checkpoint)
{
	uint64_t differences = 0;

	for (uint64_t page = 0; page < Max(frames_of(checkpoint), checkpoint->map_pages); page++)
	{
		const uint64_t numbers[] = {page, PAGE_HALF + 2 * page, PAGE_HALF + 2 * page + 1};

		for (size_t i = 0; i < lengthof(numbers); i++)
			differences += map_reaches(checkpoint->map, checkpoint->map_pages, numbers[i])
							   ? !is_reached(checkpoint, numbers[i]) && checkpoint->gap_count == 0
							   : is_reached(checkpoint, numbers[i]);
	}
	return differences;
}

void
checkpoint_report(const Checkpoint *checkpoint)
{
	static const char *const trees[] = {[TREE_SYSTEM] = "the system tree",
										[TREE_HISTORY] = "the history",
										[TREE_KEYS] = "the key index",
										[TREE_DETACHED] = "a range of deleted keys"};
	uint64_t differences = checkpoint->map_is_corrupt ? 0 : count_map_differences(checkpoint);
	char name[DATA_NAME_BYTES];
	Finding finding;

	data_file_name(name, checkpoint->control.generation);
	for (size_t i = 0; i < checkpoint->gap_count; i++)
	{
		const Gap *gap = &checkpoint->gaps[i];
		char others[40] = "";

		if (gap->pages > 1)
			(void) snprintf(others, sizeof(others), " and %" PRIu64 " more", gap->pages - 1);
		finding = gap_finding(checkpoint, gap, FINDING_CORRUPT);
		finding.file = view_path(checkpoint->view, name);
		report_finding(finding, "page %" PRIu64 "%s of %s: %s", page_whole(gap->page), others,
					   trees[gap->tree], gap->defect);
	}
	map_file_name(name, checkpoint->control.generation, checkpoint->control.map_file);
	finding = (Finding){.kind = FINDING_CORRUPT, .file = view_path(checkpoint->view, name)};
	if (checkpoint->map_is_corrupt)
		report_finding(finding, "the map of used pages is corrupt or missing");
	if (differences > 0)
		report_finding(finding, "the map disagrees with the trees about %" PRIu64 " pages",
					   differences);
}
