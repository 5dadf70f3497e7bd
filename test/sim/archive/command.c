/*
 * command.c
 *	  The checks of what --archive-command has copied: the files of one history are one WAL.
 *
 * Their prefixes differ between members and versions, so these checks never look at a name.
 *
 * test/sim/archive/command.c
 */
#include "rusd.h"

#include "world.h"

#define SNAPSHOTS 3

/* A file of "snapshot save", which the operator keeps outside the archive. */
typedef struct Saved
{
	Object file;
	Cluster cluster; /* its Raft log goes on growing */
} Saved;

static Saved saved[SNAPSHOTS];
static uint32_t saved_count;

void
command_begin(void)
{
	saved_count = 0;
}

void
command_save_snapshot(const Member *member)
{
	const Cluster *cluster = &member->site->cluster;

	if (member->volume.last_index == 0)
		return;
	trace("saves a snapshot at entry %" PRIx64, member->volume.last_index);
	saved[saved_count++ % SNAPSHOTS] =
		(Saved){file_backup(cluster, member->volume.last_index), *cluster};
}

Restored
command_restore_snapshot(RestoreTarget target)
{
	if (saved_count == 0)
		return (Restored){.status = RUSD_NOT_FOUND};
	return files_restore_from(&world.bucket, tokens[0], target, PURPOSE_MANUAL,
							  &saved[(saved_count - 1) % SNAPSHOTS].file);
}

/* The last entry of a history in any file, or only in a backup. */
static uint64_t
archived_end(uint64_t history_id, bool of_backups)
{
	uint64_t index = 0;

	for (const Object *file = world.bucket.items; file < world.bucket.items + world.bucket.count;
		 file++)
		if (file->history_id == history_id && (!of_backups || file->first_index == 0))
			index = Max(index, file->last_index);
	return index;
}

/* It has the same cluster ID, so a restore may go on into it. */
static bool
was_forced(uint64_t history_id)
{
	for (uint64_t id = history_id + 1; id <= world.history_count; id++)
		if (world.histories[id].cluster_id == world.histories[history_id].cluster_id)
			return true;
	return world.histories[history_id].cluster_id != history_id;
}

static void
check_snapshot(const Saved *snapshot)
{
	uint64_t id = snapshot->cluster.history.id, index = snapshot->file.last_index;
	uint64_t reach = parts_reach(id, NULL, index), end = archived_end(id, false);
	RestoreTarget target = {.revision = 0};
	const LogEntry *wanted = &snapshot->cluster.log[Max(end, index)];
	Restored restored;

	if (was_forced(id) || reach == index)
		return;
	if (sim_percent(&world.copy_random, 50))
	{
		wanted = &snapshot->cluster.log[index + sim_below(&world.copy_random, reach - index + 1)];
		target.revision = wanted->revision;
	}
	restored =
		files_restore_from(&world.bucket, tokens[0], target, PURPOSE_MANUAL, &snapshot->file);
	if (restored.status == RUSD_OK && memcmp(&restored.state, &wanted->state, sizeof(Writes)) != 0)
		violation("a snapshot gets all its parts",
				  "entry %" PRIx64 " of history %" PRIx64 " leads to revision %" PRId64
				  ", and not to %" PRId64,
				  index, id, restored.revision, wanted->revision);
	else if (restored.status != RUSD_OK && restored.question == ASKS_NOTHING &&
			 (target.revision != 0 || reach == end))
		violation("unbroken parts restore", "after entry %" PRIx64 " of history %" PRIx64 ": %s",
				  index, id, restored.message);
}

static void
check_newest_history(void)
{
	uint64_t id = world.history_count, base = archived_end(id, true);
	Restored restored;

	if (world.may_need_choice || base == 0 || parts_reach(id, NULL, base) < archived_end(id, false))
		return;
	restored =
		files_restore_from(&world.bucket, tokens[0], (RestoreTarget){0}, PURPOSE_MANUAL, NULL);
	if (restored.status != RUSD_OK && restored.question == ASKS_NOTHING)
		violation("unbroken parts restore", "history %" PRIx64 ": %s", id, restored.message);
}

void
command_check(void)
{
	if (sim_percent(&world.copy_random, 20))
		check_newest_history();
	if (saved_count > 0)
		check_snapshot(&saved[sim_below(&world.copy_random, Min(saved_count, SNAPSHOTS))]);
}
