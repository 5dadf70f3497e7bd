/*
 * walrepair.c
 *	  Decides at startup whether a member with a corrupt WAL repairs itself, and orders the steps.
 *
 * The floor and the count are durable before the WAL changes [wal-13].  Until the new WAL exists, a
 * killed start finds the same corruption again and repeats the steps.  Like nodestart.c, this file
 * has no global state.
 *
 * src/backend/bootstrap/startup/walrepair.c
 */
#include "rusd.h"

#include "base/ipc/inject.h"
#include "base/ipc/repairs.h"
#include "base/utils/log.h"
#include "bootstrap/datadir/lineagefile.h"
#include "bootstrap/startup/startup.h"
#include "bootstrap/startup/walrepair.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/wal/repair.h"

static bool
read_member(FileOps *fs, ControlRecord *control, WalState *state)
{
	return control_read(fs, control) == RUSD_OK &&
		   wal_state_read(fs, control->cluster_id, control->member_id, state) == 0;
}

/* Recovery has then started from a segment header, and cannot pass a snapshot installed later. */
static bool
read_without_control(FileOps *fs, ControlRecord *control, WalState *state)
{
	Status status = control_read(fs, control);

	memset(control, 0, sizeof(*control));
	return (status == RUSD_NOT_FOUND || status == RUSD_DAMAGED) &&
		   wal_state_read(fs, 0, 0, state) == 0;
}

/* A new WAL from there would return the member to its former cluster, which lacks later writes. */
static bool
precedes_forcing(FileOps *fs, const NodeRecovered *found)
{
	Lineage lineage = lineage_file_load(fs);

	return lineage_forced_since(
		&lineage, (LogPosition){term_untagged(found->applied_term), found->applied_index});
}

/* Returns why the member must not replace its WAL, or NULL. */
static const char *
find_obstacle(FileOps *fs, const RepairPolicy *policy, const ControlRecord *control,
			  const WalState *state, const NodeRecovered *found)
{
	if (state->valid_copies == 0)
		return WAL_STATE_NAME " with this member's vote is lost too, or belongs to another member";
	if (!wal_state_allows_repair(&state->body))
		return "the cluster's feature level is below 15";
	if ((state->body.flags & WAL_STATE_ALONE) != 0)
		return "no other voter has the data";
	/* The checkpoint's last entry was flushed, but the term in its hard state may not have been. */
	if (state->body.term < term_untagged(control->root.applied_term))
		return WAL_STATE_NAME " is older than the checkpoint";
	if (precedes_forcing(fs, found))
		return "only this WAL records that a new cluster was forced";
	if (policy->is_disabled)
		return "--corrupt-mend=false";
	return policy->is_forced ? "--force-new-cluster" : NULL;
}

static Status
refuse(Status failure, const char *obstacle, char *message, size_t message_size)
{
	size_t length = strlen(message);

	(void) snprintf(message + length, message_size - length, " (no automatic repair: %s)",
					obstacle);
	return failure;
}

static Status
record_repair(Shm *shm, FileOps *fs, const RepairPolicy *policy, WalState *state)
{
	bool is_new = (state->body.flags & WAL_STATE_REBUILDING) == 0;
	Status status = wal_raise_floor(fs, state, shm->recovered);

	if (status != RUSD_OK)
		return status;
	if (is_new)
		repair_limit_count(&state->body, policy->now);
	state->body.flags |= WAL_STATE_REBUILDING;
	INJECT("wal-repair-before-floor");
	status = fs_status(wal_state_write_both(fs, state, state->flushed));
	INJECT("wal-repair-after-floor");
	/* The walwriter may have found the fault before this restart. */
	repairs_note_found(shm, REPAIR_WAL);
	return status;
}

/* Returns RUSD_OK once the new WAL exists.  If it refuses, it returns `failure`. */
static Status
replace_wal(Shm *shm, FileOps *fs, const RepairPolicy *policy, Status failure, char *message,
			size_t message_size)
{
	const NodeRecovered *found = shm->recovered;
	const char *obstacle;
	ControlRecord control;
	WalState state;
	Status status;

	if (found->corruption[0] == '\0' ||
		!(read_member(fs, &control, &state) || read_without_control(fs, &control, &state)))
		return failure;
	obstacle = find_obstacle(fs, policy, &control, &state, found);
	if (obstacle != NULL)
		return refuse(failure, obstacle, message, message_size);
	status = record_repair(shm, fs, policy, &state);
	if (status == RUSD_OK &&
		repair_limit_is_exceeded(&state.body, policy->reset, message, message_size))
	{
		log_error("the WAL is corrupt", LOG_TEXT("detail", found->corruption));
		return RUSD_DAMAGED;
	}
	if (status == RUSD_OK)
		status = wal_rebuild(fs, &state, found);
	if (status != RUSD_OK)
	{
		(void) snprintf(message, message_size, "could not replace the corrupt WAL: %s",
						found->corruption);
		return status;
	}
	log_warn("the WAL is corrupt: restarting from the checkpoint, to catch up from the leader",
			 LOG_TEXT("detail", found->corruption),
			 LOG_UNSIGNED("checkpoint-index", found->applied_index),
			 LOG_UNSIGNED("vote-floor-term", state.body.floor.term),
			 LOG_UNSIGNED("vote-floor-index", state.body.floor.index));
	INJECT("wal-repair-after-rebuild");
	return RUSD_OK;
}

static Status
start_once(Shm *shm, FileOps *fs, const RepairPolicy *policy, char *message, size_t message_size)
{
	Status status = RUSD_DAMAGED;

	shm->recovered->corruption[0] = '\0';
	if (policy->without_store)
	{
		repairs_note_found(shm, REPAIR_DATA);
		(void) snprintf(message, message_size, "the applier needs a corrupt page");
	}
	else
		status = node_start(shm, fs, NULL, message, message_size);
	if (policy->without_store || (shm->recovered->store_is_unusable && !policy->is_disabled))
		status = node_start_without_store(shm, fs, message, message_size);
	return status;
}

Status
node_recover(Shm *shm, FileOps *fs, const RepairPolicy *policy, char *message, size_t message_size)
{
	const NodeRecovered *found = shm->recovered;
	Status status = start_once(shm, fs, policy, message, message_size);

	/* A read error may be transient. */
	if (status == RUSD_IO && found->corruption[0] != '\0')
		status = start_once(shm, fs, policy, message, message_size);
	if (status != RUSD_OK &&
		(status = replace_wal(shm, fs, policy, status, message, message_size)) == RUSD_OK)
		status = start_once(shm, fs, policy, message, message_size);
	if (status == RUSD_OK &&
		repair_limit_is_exceeded(&found->state, policy->reset, message, message_size))
		return RUSD_DAMAGED;
	return status;
}

bool
node_has_lost_vote(const Shm *shm, FileOps *fs, StartupOrders *orders)
{
	ControlRecord control;
	WalState state;

	/* A valid state file of another member means swapped volumes, and that member needs this WAL. */
	if (shm->recovered->corruption[0] == '\0' || control_read(fs, &control) != RUSD_OK ||
		wal_state_read(fs, 0, 0, &state) != 0 || state.valid_copies > 0)
		return false;
	orders->cluster_id = control.cluster_id;
	orders->revision = (uint64_t) control.root.revision;
	orders->had_peers = configuration_has_data_peer(&control.configuration, control.member_id);
	return true;
}
