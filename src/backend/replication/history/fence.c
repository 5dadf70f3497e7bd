/*
 * fence.c
 *	  Remembers which witnesses must be fenced after --force-new-cluster.
 *
 * src/backend/replication/history/fence.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "base/format/entry.h"
#include "base/ipc/requests.h"
#include "base/ipc/slot.h"
#include "base/port/smallfile.h"
#include "replication/history/fence.h"
#include "storage/btree/btree.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/store/store.h"
#include "storage/wal/recovery.h"
#include "storage/wal/wal.h"

/* ---- the files ------------------------------------------------------------------------------- */

void
fence_file_name(uint64_t witness_id, char name[FENCE_NAME_BYTES])
{
	snprintf(name, FENCE_NAME_BYTES, FENCE_FILE_PREFIX "%" PRIx64, witness_id);
}

typedef struct FenceSearch
{
	uint64_t after;
	uint64_t found;
} FenceSearch;

static void
fence_visit(void *arg, const char *entry)
{
	FenceSearch *search = arg;
	char name[FENCE_NAME_BYTES];
	uint64_t id;

	if (strncmp(entry, FENCE_FILE_PREFIX, strlen(FENCE_FILE_PREFIX)) != 0)
		return;
	id = strtoull(entry + strlen(FENCE_FILE_PREFIX), NULL, 16);
	fence_file_name(id, name);
	if (strcmp(name, entry) == 0 && id > search->after &&
		(search->found == 0 || id < search->found))
		search->found = id;
}

Status
fence_next(FileOps *fs, uint64_t *witness_id)
{
	FenceSearch search = {.after = *witness_id};
	int result = fs->list(fs, ".", fence_visit, &search);

	if (result < 0)
		return fs_status(result);
	*witness_id = search.found;
	return search.found != 0 ? RUSD_OK : RUSD_END;
}

Status
fence_read_url(FileOps *fs, uint64_t witness_id, char url[CONFIG_URL_SIZE])
{
	char name[FENCE_NAME_BYTES];
	ssize_t length;

	fence_file_name(witness_id, name);
	length = fs_read_small(fs, name, url, CONFIG_URL_SIZE - 1);
	if (length < 0)
		return fs_status(length);
	url[length] = '\0';
	url[strcspn(url, "\n")] = '\0'; /* the operator may have corrected the URL */
	return RUSD_OK;
}

/* A crash can leave a partial file, but the WAL is unchanged then and fence_resume() deletes it. */
static Status
fence_write_url(FileOps *fs, uint64_t witness_id, const char *url)
{
	char name[FENCE_NAME_BYTES];
	int result;

	fence_file_name(witness_id, name);
	result = fs_write_small(fs, name, O_CREAT | O_TRUNC, url, strlen(url));
	return fs_status(result < 0 ? result : fs->sync_dir(fs, "."));
}

Status
fence_remove(FileOps *fs, uint64_t witness_id)
{
	char name[FENCE_NAME_BYTES];
	int result;

	fence_file_name(witness_id, name);
	result = fs->unlink(fs, name);
	return fs_status(result == 0 || result == -ENOENT ? fs->sync_dir(fs, ".") : result);
}

/* ---- finding the URL before the applier runs ------------------------------------------------- */

static Status
find_in_checkpoint(Shm *shm, FileOps *fs, uint64_t witness_id, StoreMember *member)
{
	PageAccess access;
	Snapshot snapshot;
	Status status = pager_open_checkpoint(shm, fs, tree_page_is_sane, &access);

	if (status == RUSD_OK)
		status = snapshot_pin(&access, &snapshot);
	if (status == RUSD_OK)
	{
		status = store_next_member(&snapshot, witness_id - 1, member);
		snapshot_unpin(&snapshot);
	}
	pager_destroy(access.arg);
	return status;
}

static Status
find_in_wal(Shm *shm, FileOps *fs, uint64_t witness_id, StoreMember *member)
{
	WalReader *reader;
	WalRecord record;
	Status status = wal_reader_create(shm, fs, shm->recovered->replay_position, &reader);

	if (status != RUSD_OK)
		return status;
	while ((status = wal_reader_next(reader, shm->recovered->log_end, &record)) == RUSD_OK)
	{
		RaftChange change;

		if (record.header.kind != ENTRY_MEMBER)
			continue;
		change = raft_change_of_entry(record.header.index, record.payload);
		if (change.kind == CHANGE_ADD_WITNESS && change.member_id == witness_id)
		{
			status = store_decode_member(record.payload + sizeof(EntryHeader),
										 record.header.length - sizeof(EntryHeader), member);
			break;
		}
	}
	wal_reader_destroy(reader);
	return status;
}

static Status
fence_prepare_one(Shm *shm, FileOps *fs, uint64_t witness_id)
{
	const RaftConfiguration *applied = &shm->recovered->applied_configuration;
	StoreMember member = {.id = 0};
	Status status = raft_configuration_find(applied, witness_id) < applied->member_count
						? find_in_checkpoint(shm, fs, witness_id, &member)
						: find_in_wal(shm, fs, witness_id, &member);

	if (status == RUSD_END ||
		(status == RUSD_OK && (member.id != witness_id || member.peer_url_count != 1)))
		status = RUSD_DAMAGED;
	if (status == RUSD_OK)
	{
		const char *url = member.peer_urls[0];

		if (strncmp(url, WITNESS_URL, strlen(WITNESS_URL)) == 0)
			url += strlen(WITNESS_URL);
		status = fence_write_url(fs, witness_id, url);
	}
	store_member_free(&member);
	return status;
}

/* ---- startup --------------------------------------------------------------------------------- */

/* Other members may or may not have committed the pending changes, so both outcomes count. */
static uint32_t
list_witnesses(const NodeRecovered *found, uint64_t ids[1 + RAFT_CHANGES_MAX])
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < found->configuration.member_count && count == 0; i++)
		if (configuration_has_witness_at(&found->configuration, i))
			ids[count++] = found->configuration.members[i].id;
	for (uint32_t i = 0; i < found->change_count; i++)
		if (found->changes[i].kind == CHANGE_ADD_WITNESS)
			ids[count++] = found->changes[i].member_id;
	return count;
}

Status
fence_prepare(Shm *shm, FileOps *fs)
{
	uint64_t ids[1 + RAFT_CHANGES_MAX];
	uint32_t count = list_witnesses(shm->recovered, ids);
	Status status = RUSD_OK;

	for (uint32_t i = 0; i < count && status == RUSD_OK; i++)
		status = fence_prepare_one(shm, fs, ids[i]);
	return status;
}

Status
fence_resume(Shm *shm, FileOps *fs)
{
	uint64_t current[1 + RAFT_CHANGES_MAX];
	uint32_t count = list_witnesses(shm->recovered, current);
	uint64_t id = 0;
	Status status;

	atomic_store(&shm->requests->fence_pending, 0);
	while ((status = fence_next(fs, &id)) == RUSD_OK)
	{
		bool is_in_use = false;

		/* A forced start that failed before it changed the WAL must not disable the witness. */
		for (uint32_t i = 0; i < count; i++)
			is_in_use |= current[i] == id;
		if (!is_in_use)
			atomic_store(&shm->requests->fence_pending, 1);
		else if ((status = fence_remove(fs, id)) != RUSD_OK)
			break;
	}
	return status == RUSD_END ? RUSD_OK : status;
}
