/*
 * backup.c
 *	  "snapshot save" and "snapshot restore", with the server's own export and restore code.
 *
 * A restore reuses the cluster id and the member ids, as an operator does who keeps the flags.
 *
 * test/sim/backup.c
 */
#include "rusd.h"

#include "backup/restore/restore.h"
#include "etcdformat/export/export.h"
#include "sim.h"

static Status
export_all(Export *export, SimBackup *backup)
{
	uint64_t length = 0;
	Status status;

	while ((status = export_measure(export, &length)) == RUSD_AGAIN)
		continue;
	if (status != RUSD_OK)
		return status;
	backup->bytes = malloc(length);
	Check(backup->bytes != NULL);
	while (backup->length < length && (status == RUSD_OK || status == RUSD_AGAIN))
	{
		size_t got = 0;

		status = export_pull(export, backup->bytes + backup->length, length - backup->length, &got);
		backup->length += got;
	}
	return status;
}

/* Each backup has a higher revision than the one before, so two of them never hold the same state. */
void
backup_take(Member *member)
{
	World *world = member->world;
	SimBackup backup = {.source = member->history};
	PageAccess access;
	Snapshot snapshot;
	Export *export;
	Arena arena;
	Status status;

	if (member->state != MEMBER_UP || !member->control.ready)
		return;
	access = member_access(member, PROC_PAGER);
	status = snapshot_pin(&access, &snapshot);
	/* A snapshot installation admits no new readers while it waits for the old ones. */
	if (status == RUSD_TIMEOUT_WAIT_APPLIED)
		return;
	Check(status == RUSD_OK);
	backup.index = snapshot.root.applied_index;
	backup.revision = snapshot.root.revision;
	arena_init(&arena, NULL);
	status = export_create(&snapshot, &arena, &export);
	if (status == RUSD_OK)
	{
		status = export_all(export, &backup);
		export_end(export);
	}
	arena_destroy(&arena);
	snapshot_unpin(&snapshot);
	if (status != RUSD_OK)
		member_read_failed(member, "a backup", status);
	if (status != RUSD_OK || backup.revision <= world->backup.revision)
	{
		free(backup.bytes);
		return;
	}
	sim_tell(world, member, SIM_BACKUP, backup.index, 0);
	free(world->backup.bytes);
	world->backup = backup;
}

void
backup_restore(Member *member)
{
	World *world = member->world;
	SimBackup *backup = &world->backup;
	char message[256] = "";
	Founding founding;
	BoltFile file;
	/* One backup in four is restored as with --bump-revision=0, on all members alike. */
	RestorePlan plan = {
		.file = &file, .segment_bytes = SIM_SEGMENT_BYTES, .skips = backup->index % 4 != 0};
	ControlRecord control;
	Status status;

	if (backup->bytes == NULL)
		return;
	member_replace_volume(member, sim_disk_create(sim_random(&world->chaos)), member->history);
	plan.founding = member_founding(member, &founding);
	status = bolt_open_bytes(&file, (Bytes){backup->bytes, backup->length});
	if (status == RUSD_OK)
		status = restore_member(&member->disk->ops, &plan, message, sizeof(message));
	if (status == RUSD_OK)
		status = control_recover(&member->disk->ops, &control);
	if (status != RUSD_OK)
	{
		sim_violation(world, member, "a backup can be restored", "%s: %s", status_text(status),
					  message);
		return;
	}
	if (backup->restored == NULL)
		backup->restored = history_restore(backup->source, backup->index,
										   (uint32_t) control.root.applied_index, plan.skips);
	member->history = backup->restored;
	member->volume.has_begun = true;
	/* A second restore of the same backup amounts to a rollback. */
	member->volume.is_behind = backup->restored_on >> member->number & 1;
	member->volume.may_lack_key = member->volume.is_behind;
	backup->restored_on |= 1u << member->number;
	sim_tell(world, member, SIM_RESTORED, backup->index, member->history->number);
}
