/*
 * fuzz_salvage.c
 *	  Any data directory (member_files.c) for the journal and the merge of rusdctl salvage.
 *
 * The chosen Raft log is readable as far as it claims to reach, and its terms never fall.  A merge
 * that lacks data reports a loss.
 *
 * test/fuzz/fuzz_salvage.c
 */
#include "rusd.h"

#include "../../src/backend/backup/salvage/salvage_int.h"
#include "member_files.h"

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

typedef struct MergeFeed
{
	RestoreFeed feed;
	Merge merge;
} MergeFeed;

static void
read_log(Journal *journal, uint64_t after)
{
	uint64_t reach = journal_reach(journal, after);
	uint64_t term = 0;
	Arena arena = {0};

	for (uint64_t index = after; index < reach; index++)
	{
		WalRecordHeader *record;

		Check(journal_read(journal, index + 1, &arena, &record) == RUSD_OK);
		Check(record->index == index + 1 && record->term >= term);
		term = record->term;
	}
	arena_destroy(&arena);
}

static Status
fill_store(RestoreFeed *feed, Store *store)
{
	return merge_fill(&((MergeFeed *) feed)->merge, store);
}

/* The replay is left out, because it is the work of the applier. */
static Status
no_entries(RestoreFeed *feed, const Store *store, const WalRecordHeader **record)
{
	(void) feed;
	(void) store;
	(void) record;
	return RUSD_END;
}

static void
merge_checkpoints(Directory *directory, Journal *journal)
{
	Checkpoint *sources[] = {&directory->checkpoints[0], &directory->checkpoints[1]};
	const RootState *root = &sources[0]->control.root;
	MergeFeed merging = {.feed = {.fill = fill_store,
								  .root = {.revision = root->revision,
										   .compacted = root->compacted,
										   .compaction_done = root->compacted,
										   .applied_index = root->applied_index,
										   .alarms = root->alarms},
								  .next = no_entries},
						 .merge = {.base = sources[0],
								   .sources = sources,
								   .source_count = directory->checkpoint_count,
								   .journal = journal,
								   .scratch = directory->path,
								   .accepts_loss = true}};
	BoltFile none = {.mapping = NULL};
	RestorePlan plan = {.file = &none, .feed = &merging.feed, .segment_bytes = 1 << 20};
	char message[512];
	int64_t revision;
	uint32_t kinds;
	Status status;

	findings_begin();
	status = restore_backup(&plan, NULL, &revision, message, sizeof(message));
	kinds = findings_end();
	Check(status == RUSD_OK || message[0] != '\0');
	Check(!merging.merge.lacks_data || (kinds & 1u << FINDING_LOSS) != 0);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static Directory directory;
	const char *path = member_files_write((Bytes){data, size});
	Journal journal = {.entries = sort_create(path, 4096)};
	uint64_t cluster_id;
	uint32_t kinds;
	Status status;

	Check(journal.entries != NULL);
	findings_begin();
	status = directory_open(&directory, path, "");
	if (status == RUSD_OK)
		status = journal_add_directory(&journal, &directory, &cluster_id);
	if (status == RUSD_OK)
		status = journal_decide(&journal);
	kinds = findings_end();
	Check((status != RUSD_OK) == ((kinds & 1u << FINDING_ERROR) != 0));
	if (status == RUSD_OK)
	{
		Check(journal.committed <= journal.acknowledged);
		read_log(&journal, 0);
	}
	if (status == RUSD_OK && directory.checkpoint_count > 0)
	{
		read_log(&journal, directory.checkpoints[0].control.root.applied_index);
		merge_checkpoints(&directory, &journal);
	}
	sort_destroy(journal.entries);
	free(journal.runs);
	free(journal.terms);
	free(journal.changes);
	for (uint32_t i = 0; i < journal.voter_count; i++)
		free(journal.voters[i].histories);
	directory_close(&directory);
	return 0;
}
