/*
 * salvage.c
 *	  Chooses the state to start from, replays the Raft log on it, and writes the backup.
 *
 * src/backend/backup/salvage/salvage.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "api/auth/rootpassword.h"
#include "backup/restore/spill.h"
#include "backup/salvage/salvage.h"
#include "base/port/largestatic.h"
#include "base/port/smallfile.h"
#include "base/utils/config.h"
#include "base/utils/progress.h"
#include "bootstrap/datadir/datadir.h"
#include "bootstrap/datadir/lineagefile.h"
#include "etcdformat/bolt/schema.h"
#include "salvage_int.h"
#include "storage/store/system.h"

/* As Kubernetes recommends: more revisions than a cluster writes in a week. */
#define REVISION_BUMP UINT64_C(1000000000)
#define PROGRESS_ENTRIES 1024

/* Entries that change nothing in a backup. */
#define KINDS_WITHOUT_DATA                                                                         \
	(KIND_BIT(ENTRY_EMPTY) | KIND_BIT(ENTRY_MEMBER_ATTRIBUTES) | KIND_BIT(ENTRY_CLUSTER_VERSION) | \
	 KIND_BIT(ENTRY_LEVEL) | KIND_BIT(ENTRY_TIME) | KIND_BIT(ENTRY_LEASE_REMAINING) |              \
	 KIND_BIT(ENTRY_TOKEN) | KIND_BIT(ENTRY_POINT) | KIND_BIT(ENTRY_FULL) |                        \
	 KIND_BIT(ENTRY_HISTORY) | KIND_BIT(ENTRY_PEER_KEY))

/* A state to start from: a backup of the archive, a checkpoint, or the empty store. */
typedef struct Base
{
	uint64_t index;
	const ArchivedFile *backup;
	Checkpoint *checkpoint;
	bool is_unusable;
	uint64_t rank; /* of an incomplete checkpoint; see Merge */
} Base;

typedef struct Salvage
{
	RestoreFeed feed;
	const SalvagePlan *plan;
	Directory directories[DIRECTORIES_MAX];
	uint32_t directory_count;
	Checkpoint *sources[2 * DIRECTORIES_MAX];
	uint32_t source_count;
	uint64_t cluster_id;
	Archive *archive;      /* or NULL */
	uint64_t parts_begin;  /* the parts that end at or after this index have been read; 0: none */
	uint64_t shared_index; /* the archive's entries after it are of an abandoned history */
	Journal journal;
	Base *bases;
	size_t base_count;
	Base *last_resort; /* a checkpoint whose keys are all lost */
	/* The current attempt. */
	Merge merge;
	uint64_t last_index;
	bool is_lossy;
	Arena arena;
	Progress progress;
	uint64_t bytes_replayed;
	int64_t revision;
	char message[512];
} Salvage;

/* ---- the sources ---- */

/* Returns false if the record is unreadable.  Only the terms in the WAL are then compared. */
static bool
read_lineage(Checkpoint *checkpoint, RootHistory *lineage)
{
	return system_read_fixed(&checkpoint->snapshot, "history", lineage, sizeof(*lineage)) ==
		   RUSD_OK;
}

static const Voter *
voter_of(const Salvage *salvage, const Directory *directory)
{
	return &salvage->journal.voters[directory - salvage->directories];
}

static void
fork_lineage(RootHistory *lineage, uint64_t id)
{
	lineage->parent = lineage->id;
	lineage->id = id;
}

/*
 * [salvage-7] Forcing changes the history long before a checkpoint shows it.  If the WAL has lost
 * that entry, archive/lineage remains.  It no longer has the new ID once the archiver has run.
 */
static bool
read_current_lineage(const Salvage *salvage, Directory *directory, RootHistory *lineage)
{
	const Voter *voter = voter_of(salvage, directory);
	Lineage file = lineage_file_load(directory->view.data);
	const RootState *root = &directory->checkpoints->control.root;
	bool has_lost_fork;

	if (directory->checkpoint_count == 0 || !read_lineage(directory->checkpoints, lineage))
		return false;
	has_lost_fork = lineage_forced_since(
		&file, (LogPosition){term_untagged(root->applied_term), root->applied_index});
	for (size_t i = 0; i < voter->history_count; i++)
		if (voter->histories[i].entry.action == HISTORY_FORK &&
			voter->histories[i].index > root->applied_index)
		{
			fork_lineage(lineage, voter->histories[i].entry.value);
			has_lost_fork &= voter->histories[i].index <= file.forced_after.index;
		}
	if (has_lost_fork)
		fork_lineage(lineage, file.forced_id);
	return true;
}

static bool
lineages_differ(const Salvage *salvage, Directory *a, Directory *b)
{
	RootHistory one;
	RootHistory other;

	if (!read_current_lineage(salvage, a, &one) || !read_current_lineage(salvage, b, &other))
		return false;
	if (one.id == 0 && other.id == 0 && one.provisional != 0 && other.provisional != 0 &&
		one.provisional != other.provisional)
		return true;
	/* The ID after a forcing is unknown, but the other member must have left the same history. */
	if (((one.id == 0 && one.parent != 0) || (other.id == 0 && other.parent != 0)) &&
		one.parent != other.parent)
		return true;
	return one.origin != other.origin || (one.id != 0 && other.id != 0 && one.id != other.id);
}

static Status
add_directory(Salvage *salvage, Directory *directory)
{
	uint64_t cluster_id = 0;
	Status status = journal_add_directory(&salvage->journal, directory, &cluster_id);

	if (status != RUSD_OK)
		return status;
	if (salvage->cluster_id != 0 && cluster_id != salvage->cluster_id)
		return report_error(directory->path,
							"it belongs to cluster %" PRIx64 ", but %s to %" PRIx64, cluster_id,
							salvage->directories[0].path, salvage->cluster_id);
	salvage->cluster_id = cluster_id;
	for (Directory *other = salvage->directories; other < directory; other++)
		if (lineages_differ(salvage, directory, other))
			return report_error(directory->path,
								"it belongs to another history of the cluster than %s",
								other->path);
	/* Every store has members.  A control record without them stands for no data. */
	for (uint32_t i = 0; i < directory->checkpoint_count; i++)
		if (directory->checkpoints[i].control.root.system.page != PAGE_NONE)
			salvage->sources[salvage->source_count++] = &directory->checkpoints[i];
	return RUSD_OK;
}

static Status
read_part(Salvage *salvage, PartCursor *cursor)
{
	const Archive *archive = salvage->archive;
	PartHeader *part;
	Status status = part_cursor_read(cursor, true, &part);

	/* [restore-17] A later version can read it, so its entries are not lost. */
	if (status == RUSD_INVALID)
		return report_error(NULL, "%s", archive->message);
	if (status != RUSD_OK)
	{
		report_finding((Finding){.kind = status == RUSD_DAMAGED ? FINDING_CORRUPT : FINDING_NOTE,
								 .scope = SCOPE_ENTRIES,
								 .first = cursor->part->first_index,
								 .last = cursor->part->last_index},
					   "%s", archive->message);
		return RUSD_OK;
	}
	status =
		part->cluster_id == salvage->cluster_id
			? journal_add_part(&salvage->journal, part, salvage->shared_index)
			: report_error(archive->location,
						   "the archive belongs to cluster %" PRIx64 ", but the data to %" PRIx64,
						   part->cluster_id, salvage->cluster_id);
	free(part);
	return status;
}

/* Reads the parts with entries from `index` on that have not been read yet. */
static Status
read_parts_from(Salvage *salvage, uint64_t index)
{
	PartCursor cursor = {.archive = salvage->archive, .end_index = salvage->parts_begin};
	Status status = RUSD_OK, listing = RUSD_OK;

	if (salvage->archive == NULL)
		return RUSD_OK;
	/* The newest part is always read, because it shows whose archive this is. */
	cursor.from_index =
		Max(Min(Min(index, salvage->shared_index), salvage->archive->listed.wal_end), 1);
	if (cursor.end_index != 0 && cursor.from_index >= cursor.end_index)
		return RUSD_OK;
	salvage->parts_begin = cursor.from_index;
	while (status == RUSD_OK && (listing = part_cursor_next(&cursor)) == RUSD_OK)
		status = read_part(salvage, &cursor);
	part_cursor_close(&cursor);
	return listing == RUSD_IO ? report_error(NULL, "%s", salvage->archive->message) : status;
}

/* Returns the history under which the member last archived a file, or 0. */
static uint64_t
read_claimed_history(Directory *directory)
{
	ArchiveClaim claim = {.history_id = 0};

	(void) fs_read_small(directory->view.data, ARCHIVE_FOLDER "/" CLAIMED_NAME, &claim,
						 sizeof(claim));
	return claim.history_id;
}

/* A history's last directory is empty after a choice, so its earlier ones count too. */
static void
consider_history(Catalog *catalog, uint64_t id, const CatalogHistory **newest)
{
	for (uint32_t i = catalog->history_count; i-- > 0 && id != 0;)
		if (catalog->histories[i].id == id &&
			(*newest == NULL || catalog->histories[i].sequence > (*newest)->sequence) &&
			catalog_measure(catalog, &catalog->histories[i])->has_files)
			*newest = &catalog->histories[i];
}

/* [salvage-7] Returns the newest archived history that a member has belonged to, or 0. */
static uint64_t
find_own_history(Salvage *salvage)
{
	Catalog *catalog = salvage->archive->catalog;
	const CatalogHistory *newest = NULL;
	RootHistory lineage;

	for (uint32_t i = 0; i < salvage->directory_count; i++)
	{
		const Voter *voter = voter_of(salvage, &salvage->directories[i]);

		consider_history(catalog, read_claimed_history(&salvage->directories[i]), &newest);
		for (size_t n = voter->history_count; n-- > 0;)
			consider_history(catalog, voter->histories[n].entry.value, &newest);
	}
	for (uint32_t i = 0; i < salvage->source_count; i++)
		if (read_lineage(salvage->sources[i], &lineage))
		{
			consider_history(catalog, lineage.id, &newest);
			consider_history(catalog, lineage.parent, &newest);
		}
	return newest != NULL ? newest->id : 0;
}

/* Returns the last entry before forcing took a member out of this history, or UINT64_MAX. */
static uint64_t
find_shared_index(Salvage *salvage, uint64_t history_id)
{
	uint64_t last_index = UINT64_MAX;

	for (uint32_t i = 0; i < salvage->directory_count && history_id != 0; i++)
	{
		Directory *directory = &salvage->directories[i];
		const Voter *voter = voter_of(salvage, directory);
		RootHistory lineage = {.id = 0};
		bool is_inside = directory->checkpoint_count > 0 &&
						 read_lineage(directory->checkpoints, &lineage) && lineage.id == history_id;
		uint64_t left_at = 0;

		for (const HistoryChange *change = voter->histories;
			 change < voter->histories + voter->history_count; change++)
		{
			if (change->entry.value == history_id)
			{
				is_inside = true;
				left_at = 0;
			}
			else if (is_inside && left_at == 0 && change->entry.action == HISTORY_FORK)
				left_at = change->term_begin;
		}
		last_index = Min(last_index, left_at - 1);
	}
	return last_index;
}

static Status
open_archive(Salvage *salvage)
{
	Archive *archive = salvage->archive = salvage->plan->archive;
	uint64_t history_id = find_own_history(salvage);
	const ArchivedFile *backup;

	if (archive->catalog->is_incomplete)
		return report_error(NULL, "the archive is unreadable: %s",
							archive->catalog->storage->message);
	if (archive_open_history(archive, history_id) != RUSD_OK)
		return report_error(NULL, "%s", archive->message);
	salvage->shared_index =
		find_shared_index(salvage, history_id != 0 ? history_id : archive->listed.owner_id);
	if (archive->listed.count == 0)
		return report_error(archive->location, "the directory has no backup and no WAL part");
	if (archive->is_older_history)
		report_finding((Finding){.kind = FINDING_NOTE, .file = archive->location},
					   "the data belongs to this older history: later histories are left out");
	backup = archived_newest_backup(&archive->listed);
	if (backup != NULL && backup->last_index <= salvage->shared_index)
		salvage->journal.backup =
			(LogPosition){archive_peek_term_in(archive->catalog->storage, archive->history, backup),
						  backup->last_index};
	return RUSD_OK;
}

static Status
open_sources(Salvage *salvage)
{
	const SalvagePlan *plan = salvage->plan;
	uint32_t count = plan->count;
	uint64_t oldest = UINT64_MAX;
	Status status = RUSD_OK;

	if (count > DIRECTORIES_MAX)
		return report_error(NULL, "at most %d data directories can be combined", DIRECTORIES_MAX);
	for (size_t i = 0; i < count && status == RUSD_OK; i++)
		status =
			directory_open(&salvage->directories[salvage->directory_count++], plan->data_dirs[i],
						   plan->wal_dirs != NULL ? plan->wal_dirs[i] : "");
	if (status == RUSD_OK &&
		(salvage->journal.entries = sort_create(plan->scratch, SORT_RUN_BYTES)) == NULL)
		return report_error(plan->scratch, "could not create a temporary file: %s",
							strerror(errno));
	for (uint32_t i = 0; i < count && status == RUSD_OK; i++)
	{
		status = add_directory(salvage, &salvage->directories[i]);
		/* The members have mostly the same entries. */
		if (status == RUSD_OK && i > 0)
			status = sort_compact(&salvage->journal.entries);
	}
	for (uint32_t i = 0; i < salvage->source_count; i++)
		oldest = Min(oldest, salvage->sources[i]->control.root.applied_index);
	if (status == RUSD_OK && plan->archive != NULL)
		status = open_archive(salvage);
	if (status == RUSD_OK)
		status = read_parts_from(salvage, oldest);
	return status == RUSD_OK ? journal_decide(&salvage->journal) : status;
}

/* ---- one attempt ---- */

static Status
fill_from_checkpoints(RestoreFeed *feed, Store *store)
{
	Salvage *salvage = (Salvage *) feed;

	return salvage->merge.base != NULL ? merge_fill(&salvage->merge, store) : RUSD_OK;
}

/* Checkpoints show what the replay must produce [salvage-4]. */
static Status
check_replay(Salvage *salvage, const Store *store)
{
	const RootState *root = store_root(store);

	for (uint32_t i = 0; i < salvage->source_count && !salvage->merge.lacks_data; i++)
	{
		const RootState *expected = &salvage->sources[i]->control.root;

		if (expected->applied_index == root->applied_index && expected->revision != root->revision)
			return report_error(salvage->sources[i]->view->data_path,
								"the sources disagree: its checkpoint at entry %" PRIu64
								" has revision %" PRId64 ", but the replay has %" PRId64,
								root->applied_index, expected->revision, root->revision);
	}
	return RUSD_OK;
}

/* [salvage-5] Without the old records, authentication counts as on unless it is known to be off. */
static Status
end_replay(Salvage *salvage)
{
	progress_end(&salvage->progress);
	if (!salvage->merge.may_need_auth)
		return RUSD_END;
	salvage->feed.root_hash = root_password_hash();
	if (salvage->feed.root_hash == NULL && salvage->plan->accepts_loss)
		return report_error(NULL, "the auth records are lost, so the backup needs a new password "
								  "for root: use --root-password-file");
	report_finding((Finding){.kind = FINDING_LOSS},
				   "all users and roles are dropped: authentication is enabled, and root has the "
				   "password from --root-password-file");
	return RUSD_END;
}

static Status
next_entry(RestoreFeed *feed, const Store *store, const WalRecordHeader **result)
{
	Salvage *salvage = (Salvage *) feed;
	uint64_t index = store_root(store)->applied_index + 1;
	WalRecordHeader *record;
	Status status = check_replay(salvage, store);

	if (status != RUSD_OK || index > salvage->last_index)
		return status != RUSD_OK ? status : end_replay(salvage);
	arena_reset(&salvage->arena);
	status = journal_read(&salvage->journal, index, &salvage->arena, &record);
	if (status != RUSD_OK)
		return status;
	if (salvage->bytes_replayed == 0)
		salvage->progress =
			progress_begin("replaying the WAL", sort_bytes(salvage->journal.entries));
	salvage->bytes_replayed += sizeof(*record) + record->length;
	if (index % PROGRESS_ENTRIES == 0)
		progress_show(&salvage->progress, salvage->bytes_replayed);
	salvage->merge.may_need_auth |= salvage->merge.lacks_auth && record->kind == ENTRY_AUTH;
	/* The revisions in a point no longer match once data is missing. */
	if ((salvage->merge.lacks_auth &&
		 (record->kind == ENTRY_AUTH || record->kind == ENTRY_BUDGET)) ||
		(salvage->merge.lacks_data && record->kind == ENTRY_POINT))
	{
		record->kind = ENTRY_EMPTY;
		record->length = Min(record->length, sizeof(EntryHeader));
	}
	*result = record;
	return RUSD_OK;
}

/* Returns RUSD_NOT_FOUND if the backup is corrupt or unreadable. */
static Status
open_backup(Salvage *salvage, Base *base)
{
	Archive *archive = salvage->archive;
	BoltFile *file = &archive->backup.bolt;
	char path[PATH_MAX + PART_NAME_BYTES];
	uint64_t cluster_id = 0;
	Status status = archive_open_backup(archive, base->backup);

	(void) snprintf(path, sizeof(path), "%s/%s", archive->location, archive->backup.name);
	if (status == RUSD_OK)
		cluster_id = backup_meta_number(file, SCHEMA_META_CLUSTER, UINT64_MAX);
	if (status == RUSD_OK &&
		(cluster_id == UINT64_MAX ||
		 backup_meta_number(file, SCHEMA_META_INDEX, UINT64_MAX) != base->index))
		status = archive->backup.status != RUSD_OK ? archive->backup.status : RUSD_DAMAGED;
	if (status != RUSD_OK)
	{
		if (status == RUSD_DAMAGED)
			report_finding((Finding){.kind = FINDING_CORRUPT, .file = path},
						   "the backup is corrupt");
		else
			report_finding((Finding){.kind = FINDING_NOTE}, "%s", archive->message);
		base->is_unusable = true;
		return RUSD_NOT_FOUND;
	}
	if (cluster_id != salvage->cluster_id)
		return report_error(path,
							"the backup belongs to cluster %" PRIx64 ", but the data to %" PRIx64,
							cluster_id, salvage->cluster_id);
	return RUSD_OK;
}

static void
prepare_attempt(Salvage *salvage, const Base *base, bool accepts_gaps)
{
	static const RootState empty = {.revision = 1, .compacted = -1};
	const RootState *root = base->checkpoint != NULL ? &base->checkpoint->control.root : &empty;
	const Journal *journal = &salvage->journal;

	salvage->last_index = journal_reach(journal, base->index);
	/* [salvage-1] */
	salvage->is_lossy =
		accepts_gaps || journal->may_continue ||
		(journal_kinds(&salvage->journal, Min(salvage->last_index, journal->committed),
					   journal->acknowledged) &
		 ~KINDS_WITHOUT_DATA) != 0;
	salvage->bytes_replayed = 0;
	salvage->progress = (Progress){0};
	salvage->merge = (Merge){.base = base->checkpoint,
							 .sources = salvage->sources,
							 .source_count = salvage->source_count,
							 .journal = &salvage->journal,
							 .scratch = salvage->plan->scratch,
							 .accepts_loss = accepts_gaps};
	salvage->feed =
		(RestoreFeed){.fill = base->backup != NULL ? NULL : fill_from_checkpoints,
					  .root = {.revision = root->revision,
							   .compacted = root->compacted,
							   .compaction_done = root->compacted,
							   .applied_index = base->index,
							   .alarms = root->alarms},
					  .bytes = root->pages_used * PAGE_BYTES + sort_bytes(journal->entries),
					  .longest_entry_bytes = journal->longest_entry_bytes,
					  .next = next_entry,
					  /* The archive must never be replayed on a lossy backup. */
					  .cluster_id = salvage->is_lossy ? 0 : salvage->cluster_id};
}

/* Returns RUSD_NOT_FOUND if the base is incomplete, and that is not accepted. */
static Status
attempt(Salvage *salvage, Base *base, bool accepts_gaps)
{
	BoltFile none = {0};
	RestorePlan plan = {.file = base->backup != NULL ? &salvage->archive->backup.bolt : &none,
						.feed = &salvage->feed,
						.scratch = salvage->plan->scratch,
						.segment_bytes = 1 << 20};
	Status status = base->backup != NULL ? open_backup(salvage, base) : RUSD_OK;

	prepare_attempt(salvage, base, accepts_gaps);
	/* [salvage-6] Clients may have seen the revision of any checkpoint. */
	for (uint32_t i = 0; i < salvage->source_count && salvage->is_lossy; i++)
		plan.issued = Max(plan.issued, salvage->sources[i]->control.root.revision);
	plan.bump = salvage->is_lossy ? REVISION_BUMP : 0;
	if (status == RUSD_OK)
		status = restore_backup(
			&plan, !salvage->is_lossy || salvage->plan->accepts_loss ? salvage->plan->output : NULL,
			&salvage->revision, salvage->message, sizeof(salvage->message));
	if (base->backup != NULL && !base->is_unusable && salvage->archive->backup.status != RUSD_OK)
		return report_error(NULL, "%s", salvage->archive->message);
	base->rank = salvage->merge.rank;
	if (status == RUSD_OK || status == RUSD_NOT_FOUND)
		return status;
	return report_error(NULL, "could not %s the backup: %s",
						ferror(salvage->plan->output) ? "write" : "build",
						status == RUSD_NO_ROOM ? strerror(ENOSPC) : salvage->message);
}

/* ---- choosing ---- */

static int
compare_newest_first(const void *a, const void *b)
{
	uint64_t left = (*(Checkpoint *const *) a)->control.root.applied_index;
	uint64_t right = (*(Checkpoint *const *) b)->control.root.applied_index;

	return (left < right) - (left > right);
}

static void
add_base(Salvage *salvage, Base base)
{
	*(Base *) array_append(&salvage->bases, &salvage->base_count, sizeof(base)) = base;
}

static void
list_backups(Salvage *salvage, const ArchivedFiles *listed)
{
	Journal *journal = &salvage->journal;

	/* A file beyond all known entries shows that no source has the end of the Raft log. */
	if (Min(listed->last_index, salvage->shared_index) > journal->acknowledged)
	{
		journal->acknowledged = Min(listed->last_index, salvage->shared_index);
		journal->may_continue = true;
	}
	for (uint32_t i = listed->count; i-- > 0;)
	{
		const ArchivedFile *file = &listed->files[i];

		if (!file->is_backup || file->last_index > salvage->shared_index)
			continue;
		journal->committed = Max(journal->committed, file->last_index);
		add_base(salvage, (Base){.index = file->last_index, .backup = file});
	}
}

static void
list_bases(Salvage *salvage)
{
	if (salvage->archive != NULL)
		list_backups(salvage, &salvage->archive->listed);
	qsort(salvage->sources, salvage->source_count, sizeof(Checkpoint *), compare_newest_first);
	for (uint32_t i = 0; i < salvage->source_count; i++)
		add_base(salvage, (Base){.index = salvage->sources[i]->control.root.applied_index,
								 .checkpoint = salvage->sources[i]});
	add_base(salvage, (Base){.index = 0});
}

/* The empty store has no keys either, so it is better only if more entries follow it. */
static void
set_last_resort(Salvage *salvage, Base *base)
{
	const Journal *journal = &salvage->journal;
	Base *empty = &salvage->bases[salvage->base_count - 1];

	salvage->last_resort = base;
	empty->is_unusable =
		journal_reach(journal, 0) < journal_reach(journal, base->index) - base->index;
}

/* Tries the bases from which the log reaches `goal`.  Sets *next to the highest lower reach. */
static Status
try_bases(Salvage *salvage, uint64_t goal, Base **used, uint64_t *next)
{
	Base *fullest = NULL;

	*next = 0;
	for (Base *base = salvage->bases; base < salvage->bases + salvage->base_count; base++)
	{
		uint64_t begin = salvage->parts_begin;
		Status status = base->is_unusable ? RUSD_NOT_FOUND : read_parts_from(salvage, base->index);
		uint64_t reach;

		if (status == RUSD_OK && salvage->parts_begin != begin)
			status = journal_recheck(&salvage->journal);
		reach = journal_reach(&salvage->journal, base->index);
		if (status == RUSD_OK && reach < goal)
			*next = Max(*next, reach);
		if (status == RUSD_OK)
			status = reach < goal ? RUSD_NOT_FOUND : attempt(salvage, *used = base, false);
		if (status != RUSD_NOT_FOUND)
			return status;
		if (reach >= goal && base->checkpoint != NULL &&
			(fullest == NULL || base->rank > fullest->rank))
			fullest = base;
	}
	if (fullest != NULL && fullest->rank > 0)
		return attempt(salvage, *used = fullest, true);
	if (fullest != NULL && salvage->last_resort == NULL)
		set_last_resort(salvage, fullest);
	return RUSD_NOT_FOUND;
}

static void
report_entries_lost(uint64_t first, uint64_t last, const char *why)
{
	if (first <= last)
		report_finding(
			(Finding){.kind = FINDING_LOSS, .scope = SCOPE_ENTRIES, .first = first, .last = last},
			"%s", why);
}

static void
report_log_losses(Salvage *salvage, const Base *base)
{
	Journal *journal = &salvage->journal;
	uint64_t last = salvage->last_index;

	if (salvage->merge.lacks_data &&
		(journal_kinds(journal, base->index, last) & ~KINDS_WITHOUT_DATA) != 0)
		report_entries_lost(
			base->index + 1, last,
			salvage->merge.lacks_leases
				? "applied to incomplete data, so transactions and revisions may differ, and puts "
				  "and revocations that name a lost lease have no effect"
				: "applied to incomplete data, so transactions and revisions may differ");
	if ((journal_kinds(journal, journal->committed, last) & ~KINDS_WITHOUT_DATA) != 0)
		report_entries_lost(journal->committed + 1, last,
							"applied, but the sources do not show whether they were committed");
	if ((journal_kinds(journal, last, journal->acknowledged) & ~KINDS_WITHOUT_DATA) != 0)
		report_entries_lost(last + 1, journal->acknowledged,
							"not applied, because no source has the first of them");
	if (journal->may_continue)
		report_entries_lost(
			Max(last, journal->acknowledged) + 1, UINT64_MAX,
			"later writes may have been acknowledged, because the end of the WAL is "
			"corrupt or unavailable for too many members");
}

static void
report_sources(const Salvage *salvage, const Base *base)
{
	const char *name = base->checkpoint != NULL ? base->checkpoint->view->data_path : NULL;

	/* The pages of an older checkpoint are free, so they may have been overwritten. */
	for (uint32_t i = 0; i < salvage->directory_count; i++)
	{
		const Checkpoint *newest = salvage->directories[i].checkpoints;

		if (newest->was_scanned)
			checkpoint_report(newest);
	}
	report_finding((Finding){.kind = FINDING_NOTE,
							 .file = base->backup != NULL ? salvage->archive->location : name},
				   "started from %s at entry %" PRIu64 ", and replayed %" PRIu64 " entries",
				   base->backup != NULL ? "the backup"
				   : name != NULL       ? "the checkpoint"
										: "an empty store",
				   base->index, salvage->last_index - base->index);
}

/* Only the operator knows whether the lost keys or the newest entries matter more. */
static void
report_alternative(const Salvage *salvage)
{
	for (const Base *base = salvage->bases; base < salvage->bases + salvage->base_count; base++)
	{
		const Checkpoint *checkpoint = base->checkpoint;
		bool is_intact =
			checkpoint != NULL && checkpoint->was_scanned && checkpoint->gap_count == 0;

		if (base->is_unusable || !(base->backup != NULL || is_intact))
			continue;
		report_finding(
			(Finding){.kind = FINDING_NOTE,
					  .file = is_intact ? checkpoint->view->data_path : salvage->archive->location},
			"its %s at entry %" PRIu64
			" may have the lost data, but the Raft log leads from there only to entry %" PRIu64,
			is_intact ? "checkpoint" : "backup", base->index,
			journal_reach(&salvage->journal, base->index));
		return;
	}
}

static Status
salvage_best(Salvage *salvage)
{
	Base *base = NULL;
	Status status = RUSD_NOT_FOUND;

	list_bases(salvage);
	for (uint64_t goal = salvage->journal.acknowledged; goal > 0 && status == RUSD_NOT_FOUND;)
		status = try_bases(salvage, goal, &base, &goal);
	if (status == RUSD_NOT_FOUND && salvage->last_resort != NULL)
		status = attempt(salvage, base = salvage->last_resort, true);
	if (status == RUSD_NOT_FOUND)
		return report_error(NULL,
							"nothing can be salvaged: no checkpoint or backup is readable, and "
							"the WAL does not begin with the first entry");
	if (status != RUSD_OK)
		return status;
	report_log_losses(salvage, base);
	report_sources(salvage, base);
	if (salvage->merge.lacks_data)
		report_alternative(salvage);
	return RUSD_OK;
}

const Findings *
salvage_members(const SalvagePlan *plan)
{
	Salvage *salvage = LARGE_STATIC(Salvage);
	Status status;

	Check(salvage->plan == NULL && plan->count > 0);
	salvage->plan = plan;
	spill_begin((Bytes){0});
	status = root_password_load(true)
				 ? open_sources(salvage)
				 : report_error(config.root_password_file,
								"the file must be readable, and hold one line of 1 to 72 bytes");
	if (status == RUSD_OK)
		status = salvage_best(salvage);
	if (status == RUSD_NO_ROOM)
		(void) report_error(plan->scratch, "could not write a temporary file: %s",
							strerror(ENOSPC));
	sort_destroy(salvage->journal.entries);
	for (uint32_t i = 0; i < salvage->directory_count; i++)
		directory_close(&salvage->directories[i]);
	spill_end();
	return report_end(status, salvage->revision, salvage->last_index);
}
