/*
 * keeper.c
 *	  Keeps the body of wal/state current while the member runs.
 *
 * Runs in the walwriter, the only process that writes the file after startup.  It collects what
 * other processes publish: the vote floor, the members, the peer key, the feature level and data
 * repairs.  These change rarely, and go to both copies.  writer.c supplies the position, the term and
 * the vote.
 *
 * src/backend/storage/wal/keeper.c
 */
#include "rusd.h"

#include "base/format/entry.h"
#include "base/ipc/inject.h"
#include "base/ipc/latch.h"
#include "base/ipc/peerkey.h"
#include "base/ipc/positions.h"
#include "base/ipc/repairs.h"
#include "base/ipc/root.h"
#include "base/ipc/slot.h"
#include "base/utils/log.h"
#include "storage/wal/repair.h"
#include "wal_int.h"

#define CHECK_INTERVAL_NS (1000 * NS_PER_MS)

static int64_t
unix_time(const WalKeeper *keeper)
{
	return (int64_t) (keeper->clock->wall_ns(keeper->clock) / (1000 * NS_PER_MS));
}

Status
wal_keeper_init(WalKeeper *keeper, Shm *shm, FileOps *fs, const ClockOps *clock)
{
	const NodeRecovered *recovered = shm->recovered;
	int result;

	*keeper = (WalKeeper){.shm = shm, .fs = fs, .clock = clock, .reset = INT64_MAX};
	keeper->rewrites = atomic_load(&shm->repairs->rewrite_wanted[REPAIR_WAL_STATE]);
	result = wal_state_read(fs, recovered->cluster_id, recovered->member_id, &keeper->state);
	/* Recovery may have lacked the disk space for its update. */
	keeper->is_dirty = memcmp(&keeper->state.body, &recovered->state, sizeof(WalStateBody)) != 0;
	keeper->state.body = recovered->state;
	keeper->is_repairing =
		wal_has_set_aside(fs) || atomic_load(&shm->repairs->found[REPAIR_WAL]) >
									 atomic_load(&shm->repairs->repaired[REPAIR_WAL]);
	return fs_status(result);
}

void
wal_keeper_count_repair(WalKeeper *keeper)
{
	WalStateBody *body = &keeper->state.body;

	/* Stopping a single member would only turn a repaired fault into an outage. */
	if (!wal_state_allows_repair(body) || (body->flags & WAL_STATE_ALONE) != 0)
		return;
	repair_limit_count(body, unix_time(keeper));
	keeper->is_dirty = true;
}

static void
update_members(WalKeeper *keeper)
{
	uint64_t changes = atomic_load(&keeper->shm->configuration->change_count);
	uint32_t flags = keeper->state.body.flags;
	RaftConfiguration configuration;

	if (likely(changes == keeper->configuration_changes) ||
		!shm_configuration_try_read(keeper->shm, &configuration))
		return;
	keeper->configuration_changes = changes;
	wal_state_set_members(&keeper->state, &configuration);
	keeper->is_dirty |= keeper->state.body.flags != flags;
}

static void
update_peer_key(WalKeeper *keeper)
{
	uint64_t changes = atomic_load(&keeper->shm->peer_key->change_count);
	PeerKey *kept = &keeper->state.body.peer_key;
	PeerKey stored;

	if (likely(changes == keeper->peer_key_changes) || !shm_peer_key_read(keeper->shm, &stored))
		return;
	keeper->peer_key_changes = changes;
	if (memcmp(peer_key_newest(&stored, kept), kept, sizeof(*kept)) == 0)
		return;
	*kept = stored;
	keeper->is_dirty = true;
}

bool
wal_keeper_collect(WalKeeper *keeper)
{
	const Shm *shm = keeper->shm;
	WalStateBody *body = &keeper->state.body;
	uint32_t level = atomic_load(&shm->root->level);
	uint32_t version = atomic_load(&shm->root->directory_version);
	bool repairs_data = atomic_load(&shm->segments->data_repair_wanted) != 0;
	VoteFloor floor;

	if (shm_vote_floor_read(shm, &floor) && memcmp(&floor, &body->floor, sizeof(floor)) != 0)
	{
		body->floor = floor;
		keeper->is_dirty = true;
	}
	/* Replay from an older checkpoint passes through lower levels. */
	if (unlikely(level > body->cluster_level || version > body->directory_version))
	{
		body->cluster_level = Max(body->cluster_level, level);
		body->directory_version = Max(body->directory_version, version);
		keeper->is_dirty = true;
	}
	if (unlikely(repairs_data != ((body->flags & WAL_STATE_REPAIRING_DATA) != 0)))
	{
		if (repairs_data)
			repair_limit_count(body, unix_time(keeper));
		else
			atomic_store(&shm->segments->data_repair_counted, 0);
		body->flags ^= WAL_STATE_REPAIRING_DATA;
		keeper->is_dirty = true;
	}
	update_members(keeper);
	update_peer_key(keeper);
	return keeper->is_dirty;
}

/* An idle member would otherwise find a bad file only at its next start, and take a vote floor. */
static void
verify_file(WalKeeper *keeper)
{
	const WalState *state = &keeper->state;
	uint64_t rewrites = atomic_load(&keeper->shm->repairs->rewrite_wanted[REPAIR_WAL_STATE]);
	WalState stored;

	/* The scrubber reads past the OS page cache, and has counted what it found. */
	if (rewrites != keeper->rewrites)
	{
		keeper->rewrites = rewrites;
		keeper->is_corrupt = keeper->is_dirty = true;
	}
	if (keeper->is_corrupt || keeper->is_unwritten || state->valid_copies < WAL_STATE_COPIES ||
		wal_state_read(keeper->fs, state->cluster_id, state->member_id, &stored) < 0 ||
		(stored.valid_copies == WAL_STATE_COPIES && stored.sequence == state->sequence))
		return;
	log_warn("the WAL state file is corrupt or missing: rewriting it",
			 LOG_TEXT("file", WAL_STATE_NAME));
	repairs_count_found(keeper->shm, REPAIR_WAL_STATE);
	keeper->is_corrupt = keeper->is_dirty = true;
}

int
wal_keeper_write(WalKeeper *keeper, uint64_t flushed)
{
	Shm *shm = keeper->shm;
	const WalStateBody *body = &keeper->state.body;
	int result;

	/* The update would overwrite a fault, and so hide the bad disk. */
	verify_file(keeper);
	result = keeper->is_dirty ? wal_state_write_both(keeper->fs, &keeper->state, flushed)
							  : wal_state_write(keeper->fs, &keeper->state, flushed);
	keeper->is_unwritten = result < 0;
	if (result < 0 || likely(!keeper->is_dirty))
		return result;
	keeper->is_dirty = false;
	keeper->check_at_ns = 0;
	if (keeper->is_corrupt)
		repairs_count_repaired(shm, REPAIR_WAL_STATE);
	keeper->is_corrupt = false;
	keeper->is_over_limit =
		repair_limit_is_exceeded(body, keeper->reset, keeper->message, sizeof(keeper->message));
	if ((body->flags & WAL_STATE_REPAIRING_DATA) != 0 && !keeper->is_over_limit)
	{
		atomic_store(&shm->segments->data_repair_counted, 1);
		latch_set(&shm->latches[PROC_RAFT]);
	}
	return 0;
}

/* Deletes one segment per call, because each deletion delays flushes. */
static void
delete_set_aside(WalKeeper *keeper)
{
	int result;

	if (likely(!keeper->is_repairing) || keeper->is_dirty || keeper->state.body.floor.term != 0)
		return;
	result = wal_delete_set_aside(keeper->fs);
	keeper->is_repairing = result == 0;
	if (result == -ENOENT)
	{
		repairs_count_repaired(keeper->shm, REPAIR_WAL);
		log_info("the WAL is repaired");
	}
	else if (result < 0)
		log_warn("could not delete the segments of the corrupt WAL", LOG_ERRNO(-result));
}

/* [peerkey-2] The spare serves a member that loses wal/state together with its store. */
static void
keep_spare(WalKeeper *keeper)
{
	const PeerKey *key = &keeper->state.body.peer_key;
	int result = keeper->is_unwritten ? -ENOSPC : 0;
	PeerKeyCopies before = atomic_load(&keeper->shm->peer_key->copies), copies;
	WalState spare;

	if (key->index == 0 || (keeper->is_dirty && result == 0))
		return;
	spare = wal_state_read_spare(keeper->fs, &keeper->state);
	/* After a failed sync, the file may be right only in the OS page cache. */
	if (result == 0 && (before == KEY_COPIES_FAILING || spare.valid_copies < WAL_STATE_COPIES ||
						memcmp(&spare.body.peer_key, key, sizeof(*key)) != 0))
	{
		spare.body.peer_key = *key;
		result = wal_state_write(keeper->fs, &spare, 0);
	}
	copies = result == 0 ? KEY_COPIES_DURABLE : KEY_COPIES_FAILING;
	if (copies == before)
		return;
	atomic_store(&keeper->shm->peer_key->copies, copies);
	latch_set(&keeper->shm->latches[PROC_RAFT]);
	if (result < 0)
		log_warn("could not store the peer key: retrying", LOG_TEXT("file", WAL_KEY_NAME),
				 LOG_ERRNO(-result));
}

bool
wal_keeper_check(WalKeeper *keeper, uint64_t now_ns)
{
	delete_set_aside(keeper);
	if (unlikely(now_ns >= keeper->check_at_ns))
	{
		keeper->check_at_ns = now_ns + CHECK_INTERVAL_NS;
		verify_file(keeper);
		keep_spare(keeper);
		atomic_store(&keeper->shm->repairs->recent,
					 repair_limit_recent(&keeper->state.body, keeper->reset, unix_time(keeper)));
	}
	return keeper->is_repairing && keeper->state.body.floor.term == 0 && !keeper->is_dirty;
}
