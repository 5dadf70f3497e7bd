/*
 * nodestart.c
 *	  Makes a new member, or recovers the one that the disk holds.
 *
 * src/backend/startup/nodestart.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <stdarg.h>

#include "format/entry.h"
#include "ipc/positions.h"
#include "ipc/requests.h"
#include "ipc/root.h"
#include "pagecache/checkpoint.h"
#include "port/fault.h"
#include "raft/raft.h"
#include "startup/fence.h"
#include "startup/startup.h"
#include "transfer/transfer.h"
#include "utils/log.h"

/* ==== the start ==== */

/*
 * Runs before any other process of the member begins.  So it may write regions of shared memory
 * that later belong to others.  It fills shm->recovered, the checkpoint's root, and the positions
 * from which walwriter, raft and applier go on.  Apart from logging warnings it uses no globals,
 * because the simulator starts many members in one process.
 */

typedef struct NodeStart
{
	Shm *shm;
	FileOps *fs;
	ControlRecord control;
	bool has_control;
	bool has_log;
	char *message;
	size_t message_size;
} NodeStart;

static Status node_start_fail(NodeStart *start, Status status, const char *format, ...)
	printf_like(3, 4);

static Status
node_start_fail(NodeStart *start, Status status, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(start->message, start->message_size, format, arguments);
	va_end(arguments);
	return status;
}

/*
 * Checks that the data file has all pages of the checkpoint (BOOT-31).  Even for a checkpoint
 * without pages the file must exist, because backends inherit the postmaster's mapping of it.
 *
 * The file is opened for writing, because overlayfs would otherwise go on showing an outdated copy
 * of a file from a lower layer.
 */
static Status
check_data_file(NodeStart *start)
{
	uint64_t expected = start->control.root.pages_used * PAGE_BYTES;
	char name[DATA_NAME_BYTES];
	int file;
	int64_t bytes;

	data_file_name(name, start->control.generation);
	file = start->fs->open(start->fs, name, expected > 0 ? O_RDWR : O_RDWR | O_CREAT);
	if (file == -ENOENT)
		return node_start_fail(start, RUSD_DAMAGED, "database file (%s) of the backend is missing",
							   name);
	if (file < 0)
		return RUSD_OK;
	bytes = start->fs->size(start->fs, file);
	start->fs->close(start->fs, file);
	atomic_store(&start->shm->positions->file_bytes, (uint64_t) Max(bytes, 0));
	/* Of the last page it may have the first half only. */
	if (bytes >= 0 && AlignUp((uint64_t) bytes, PAGE_BYTES) < expected)
		return node_start_fail(start, RUSD_DAMAGED,
							   "the data file is too short for its checkpoint: it has %" PRId64
							   " bytes, and needs at least %" PRIu64,
							   bytes, expected);
	return RUSD_OK;
}

static Status
look_at_disk(NodeStart *start)
{
	uint64_t segment_bytes;
	bool installed;
	Status status = control_recover(start->fs, &start->control);

	if (status != RUSD_OK && status != RUSD_NOT_FOUND)
		return node_start_fail(start, status, "could not read any copy of the control record");
	start->has_control = status == RUSD_OK;
	if (!start->has_control)
	{
		/*
		 * Without a control record, the whole log must be replayed.  That is impossible after a
		 * snapshot was installed, because the log lacks the entries that the snapshot has replaced.
		 */
		status = data_files_find_others(start->fs, 0, &installed);
		if (status != RUSD_OK)
			return node_start_fail(start, status, "could not read the data directory");
		if (installed)
			return node_start_fail(start, RUSD_DAMAGED,
								   "there is no control record, but a snapshot was installed here");
	}
	status = wal_segment_bytes_on_disk(start->fs, &segment_bytes);
	if (status == RUSD_NOT_FOUND && start->has_control)
		return node_start_fail(
			start, RUSD_DAMAGED,
			"found a control record but no WAL: check that --wal-dir is mounted");
	/* wal_recover() reports any other error, with the name of the file. */
	start->has_log = status != RUSD_NOT_FOUND;
	return start->has_control ? check_data_file(start) : RUSD_OK;
}

static Status
node_start_recover(NodeStart *start)
{
	NodeRecovered *found = start->shm->recovered;
	const ControlRecord *control = &start->control;
	char detail[512] = "";
	Status status;

	memset(found, 0, sizeof(*found));
	/* A log that was just made has nothing to replay. */
	if (!start->has_control && start->has_log)
		log_warn("no checkpoint found: replaying the whole WAL, which may take a long time");
	if (start->has_control)
	{
		found->applied_index = control->root.applied_index;
		found->applied_term = control->root.applied_term;
		found->applied_configuration = control->configuration;
		found->log_begin = control->log_begin;
	}
	status = wal_recover(start->fs, found, detail, sizeof(detail));
	if (status != RUSD_OK)
		return node_start_fail(start, status, "could not recover the WAL: %s", detail);
	/* After a transient read error, shared memory may have been sized without the WAL. */
	if (wal_segment_of(found->log_end, start->shm->layout.wal_segment_bytes) + 1 !=
		found->next_sequence)
		return node_start_fail(start, RUSD_IO, "could not read the WAL segment size");
	status = version_file_read(start->fs, &found->directory_version);
	if (status != RUSD_OK && status != RUSD_NOT_FOUND)
		return node_start_fail(start, status, "could not read RUSD_VERSION");
	if (start->has_control &&
		(control->cluster_id != found->cluster_id || control->member_id != found->member_id))
		return node_start_fail(start, RUSD_DAMAGED,
							   "control record and WAL belong to different members: %" PRIx64
							   " and %" PRIx64,
							   control->member_id, found->member_id);
	return RUSD_OK;
}

static bool
has_first_data_file(FileOps *fs)
{
	char name[DATA_NAME_BYTES];
	int file;

	data_file_name(name, 0);
	file = fs->open(fs, name, O_RDONLY);
	if (file >= 0)
		fs->close(fs, file);
	return file != -ENOENT;
}

/*
 * Writes the first control record of a member.  The member may be new, it may have died before its
 * first checkpoint, or its checkpoint may have been removed on purpose.  The whole log is replayed
 * into the empty store.
 */
static Status
first_control(NodeStart *start)
{
	const NodeRecovered *found = start->shm->recovered;
	ControlRecord *control = &start->control;
	Status status;

	/* The data file is created after the control record.  A restore fills it without any entry. */
	if (found->last_index == 0 && has_first_data_file(start->fs))
		return node_start_fail(start, RUSD_DAMAGED,
							   "there is no control record, and the WAL cannot rebuild the data "
							   "file: replace this member or restore a backup");
	memset(control, 0, sizeof(*control));
	control->cluster_id = found->cluster_id;
	control->member_id = found->member_id;
	control->hard_state = found->hard_state;
	control->configuration = found->applied_configuration;
	control->root = (RootState){.revision = 1,
								.compacted = -1,
								.compaction_done = -1,
								.pages_free = start->shm->layout.frame_count,
								.keys.page = PAGE_NONE,
								.revisions.page = PAGE_NONE,
								.system.page = PAGE_NONE};
	status = control_write(start->fs, control);
	return status == RUSD_OK ? status
							 : node_start_fail(start, status, "could not write the control record");
}

/* Sets the positions from which walwriter, raft and applier go on. */
static void
fill_positions(NodeStart *start)
{
	Shm *shm = start->shm;
	const NodeRecovered *found = shm->recovered;
	RootState *root = &start->control.root;
	ShmPositions *positions = shm->positions;

	/* The checkpoint may come from a node with another number of frames. */
	root->pages_free = shm->layout.frame_count - Min(root->pages_used, shm->layout.frame_count);
	shm_root_write(shm, root);
	atomic_store(&positions->appended, found->log_end);
	atomic_store(&positions->written, found->log_end);
	atomic_store(&positions->flushed, found->log_end);
	atomic_store(&positions->committed_by_flush, found->commit_position);
	atomic_store(&positions->applied_position, found->replay_position);
	atomic_store(&positions->applied_index, root->applied_index);
	atomic_store(&positions->log_begin, found->log_begin.position);
	atomic_store(&shm->root->data_generation, start->control.generation);
	atomic_store(&shm->requests->generation_wanted, start->control.generation);
	atomic_store(&positions->durable_root, root->number);
	atomic_store(&positions->durable_index, root->applied_index);
	atomic_store(&shm->segments->compacted, found->log_begin.index);
	atomic_store(&shm->segments->ready_end, found->next_sequence);
	atomic_store(&shm->segments->salt[(found->next_sequence - 1) % WAL_READY_SEGMENTS],
				 found->segment_salt);
}

Status
node_start(Shm *shm, FileOps *fs, const NodeBootstrap *bootstrap, char *message,
		   size_t message_size)
{
	NodeStart start = {.shm = shm, .fs = fs, .message = message, .message_size = message_size};
	Status status = look_at_disk(&start);

	/* If the disk is full, the log needs the space that leftovers take.  So remove them first. */
	if (status == RUSD_OK)
	{
		/* A crash may have interrupted the transfer or the installation of a snapshot. */
		status = data_files_remove_others(start.fs, start.control.generation);
		if (status == RUSD_OK)
			status = transfer_incoming_remove(start.fs);
		if (status != RUSD_OK)
			status = node_start_fail(
				&start, status, "could not remove the files of a snapshot that was not installed");
	}
	if (status == RUSD_OK && !start.has_log)
	{
		static const RaftConfiguration nobody;

		if (bootstrap == NULL)
			return RUSD_NOT_FOUND;
		status = wal_initialize(start.fs, start.shm->layout.wal_segment_bytes,
								bootstrap->cluster_id, bootstrap->member_id, &nobody,
								bootstrap->entries, bootstrap->entry_count);
		if (status != RUSD_OK)
			status = node_start_fail(&start, status, "could not create the WAL");
	}
	if (status == RUSD_OK)
		status = node_start_recover(&start);
	if (status == RUSD_OK && !start.has_control)
		status = first_control(&start);
	if (status == RUSD_OK && !start.has_control)
		status = check_data_file(&start);
	if (status == RUSD_OK && (status = fence_resume(shm, fs)) != RUSD_OK)
		status = node_start_fail(&start, status, "could not check for witnesses to fence");
	if (status == RUSD_OK)
		fill_positions(&start);
	return status;
}

/* ==== --force-new-cluster ==== */

/*
 * Other members that still run do not learn of it: the operator has to stop them for good.  The
 * entries that this file adds to the log have a new term.  So nobody can mistake them for entries
 * that another member has written at the same indexes.
 */

/* The uint32_t at the end is the length of the member's name, which is empty. */
typedef struct Change
{
	alignas(8) uint8_t payload[sizeof(EntryHeader) + sizeof(EntryMember) + sizeof(uint32_t)];
} Change;

typedef struct Force
{
	/* The members that result from the log and from the new entries in `entries`. */
	RaftConfiguration configuration;
	uint64_t next_index;
	Change changes[CONFIG_MEMBERS_MAX + 1];
	struct
	{
		EntryHeader header;
		EntryHistory body;
	} fork;
	InitialEntry entries[CONFIG_MEMBERS_MAX + 2];
	uint32_t count;
	uint32_t others;
} Force;

static void
add_change(Force *force, MemberAction action, uint64_t member_id)
{
	Change *change = &force->changes[force->count];
	EntryMember member = {
		.member_id = member_id, .action = action, .judged_at = force->configuration.index};
	RaftChange applied;

	memset(change, 0, sizeof(*change));
	memcpy(change->payload + sizeof(EntryHeader), &member, sizeof(member));
	applied = raft_change_of_entry(force->next_index++, change->payload);
	Check(raft_configuration_change(&force->configuration, &applied) == RUSD_OK);
	force->entries[force->count++] =
		(InitialEntry){.kind = ENTRY_MEMBER, .payload = {change->payload, sizeof(change->payload)}};
}

/* The removed members may have committed more entries, so this member starts a history of its own. */
static void
add_fork(Force *force, uint64_t id)
{
	memset(&force->fork, 0, sizeof(force->fork));
	force->fork.body = (EntryHistory){.value = id, .action = HISTORY_FORK};
	force->entries[force->count++] = (InitialEntry){
		.kind = ENTRY_HISTORY, .payload = {(const uint8_t *) &force->fork, sizeof(force->fork)}};
}

static bool
make_changes(Force *force, const NodeRecovered *found)
{
	const RaftConfiguration *configuration = &force->configuration;
	uint32_t own;

	force->configuration = found->configuration;
	force->next_index = found->last_index + 1;
	force->count = 0;
	for (uint32_t i = 0; i < found->change_count; i++)
		(void) raft_configuration_change(&force->configuration, &found->changes[i]);
	own = raft_configuration_find(configuration, found->member_id);
	if (own == configuration->member_count)
		return false;
	if (configuration->members[own].is_learner)
		add_change(force, MEMBER_PROMOTE, found->member_id);
	force->others = configuration->member_count - 1;
	while (configuration->member_count > 1)
		add_change(force, MEMBER_REMOVE,
				   configuration->members[configuration->members[0].id == found->member_id].id);
	/* If only an uncommitted removal leaves this member alone, an entry is needed to commit it. */
	if (force->count == 0 && found->configuration.member_count > 1)
	{
		static const EntryHeader empty;

		force->others = found->configuration.member_count - 1;
		force->entries[force->count++] = (InitialEntry){
			.kind = ENTRY_EMPTY, .payload = {(const uint8_t *) &empty, sizeof(empty)}};
	}
	return true;
}

Status
node_force_single(Shm *shm, FileOps *fs, uint32_t *removed, char *message, size_t message_size)
{
	const NodeRecovered *found = shm->recovered;
	HardState hard_state = found->hard_state;
	Force force;
	Status status = RUSD_OK;

	*removed = 0;
	if (!make_changes(&force, found))
	{
		snprintf(message, message_size,
				 "member %" PRIx64 " is not among the members of its cluster, or was removed",
				 found->member_id);
		status = RUSD_INVALID;
	}
	else if ((status = fence_prepare(shm, fs)) != RUSD_OK)
		snprintf(message, message_size,
				 "could not save the URL of the witness in order to fence it");
	else if (force.count > 0)
	{
		hard_state.term = Max(hard_state.term, term_untagged(found->last_term)) + 1;
		hard_state.vote = found->member_id;
		*removed = force.others;
		/* A tagged term proves LEVEL_HISTORY.  The incarnation is random, and not 0. */
		if (term_is_tagged(found->last_term) && !FAULT(force_keeps_id))
			add_fork(&force, shm->incarnation);
		status = wal_extend(fs, found, &hard_state, force.entries, force.count);
		if (status != RUSD_OK)
			snprintf(message, message_size, "could not append entries to the WAL");
		else
			status = node_start(shm, fs, NULL, message, message_size);
	}
	return status;
}

/* ==== members ==== */

bool
node_members(const Shm *shm, RaftConfiguration *configuration)
{
	const NodeRecovered *recovered = shm->recovered;
	uint64_t applied = atomic_load_explicit(&shm->positions->applied_index, memory_order_acquire);

	if (!shm_configuration_try_read(shm, configuration))
		return false;
	if (applied < recovered->hard_state.commit_index || configuration->member_count == 0)
		*configuration = recovered->configuration;
	return true;
}
