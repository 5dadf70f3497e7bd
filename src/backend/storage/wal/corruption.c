/*
 * corruption.c
 *	  Handles corruption that a reader finds in the WAL of a running member [wal-11].
 *
 * A reader's report is only a hint: the reader may be untrusted, or may have raced with the removal
 * of a segment.  The walwriter, which owns the files, verifies it.  It then raises a condition,
 * which makes a leader transfer leadership, and moves all readers past the applied part of the
 * corrupt segment.  Lagging peers get a snapshot, and the archiver takes a full backup.
 *
 * raft begins no further batch in the segment.  Once the applier has left it too, a checkpoint makes
 * it unnecessary and it is removed.  A member that cannot leave it, as on a full disk, restarts, and
 * recovery replaces its WAL [wal-13].  A leader first waits for a successor, because its memory may
 * hold the only intact copy of the data.
 *
 * src/backend/storage/wal/corruption.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "base/activity/metrics.h"
#include "base/ipc/area.h"
#include "base/ipc/condition.h"
#include "base/ipc/latch.h"
#include "base/ipc/repairs.h"
#include "base/ipc/requests.h"
#include "base/ipc/root.h"
#include "base/ipc/slot.h"
#include "base/utils/log.h"
#include "storage/wal/repair.h"
#include "wal_int.h"

/* Verification delays flushes, so false reports must not trigger it continuously. */
#define VERIFY_INTERVAL_NS (1000 * NS_PER_MS)
/* A reader may have failed in the next segment, whose end only the one after it can confirm. */
#define VERIFY_SEGMENTS 3
/* A former leader keeps running this long, because its successor may need its vote. */
#define STOP_DELAY_NS (3000 * NS_PER_MS)

void
wal_report_unreadable(Shm *shm, uint64_t position)
{
	/* Prefer the higher position.  If a race loses a report, its reader fails and reports again. */
	if (position > atomic_load(shm->wal_unreadable))
		atomic_store(shm->wal_unreadable, position);
	latch_set(&shm->latches[PROC_WALWRITER]);
}

void
wal_report_corrupt(Shm *shm, uint64_t position)
{
	if (position > atomic_load(&shm->segments->confirmed_corrupt))
		atomic_store(&shm->segments->confirmed_corrupt, position);
	latch_set(&shm->latches[PROC_WALWRITER]);
}

/* Reports the newest segment that recovery would need and that is missing, too short or replaced. */
void
wal_corruption_check_files(WalCorruption *corruption, uint64_t current, int current_file,
						   uint64_t now_ns)
{
	Shm *shm = corruption->shm;
	FileOps *fs = corruption->fs;
	uint64_t segment_bytes = shm->layout.wal_segment_bytes;

	if (likely(now_ns < corruption->check_files_ns))
		return;
	corruption->check_files_ns = now_ns + VERIFY_INTERVAL_NS;
	wal_supply_verify_next(corruption->supply);
	for (uint64_t sequence = current; sequence > atomic_load(&shm->segments->corrupt); sequence--)
	{
		char name[WAL_NAME_BYTES];
		int64_t size;
		int file;

		wal_supply_name(corruption->supply, sequence, name);
		file = fs->open(fs, name, O_RDONLY);
		size = file < 0 ? file : fs->size(fs, file);
		if (file >= 0)
			fs->close(fs, file);
		if (size < (int64_t) segment_bytes)
		{
			wal_report_unreadable(shm, sequence * segment_bytes + WAL_HEADER_BYTES);
			return;
		}
		/* Even an exact copy lacks what is written from now on. */
		if (sequence == current && fs->is_named != NULL &&
			fs->is_named(fs, current_file, name) == 0)
		{
			wal_report_corrupt(shm, sequence * segment_bytes + WAL_HEADER_BYTES);
			return;
		}
		if (sequence == wal_supply_oldest(corruption->supply) ||
			wal_supply_last_index(corruption->supply, sequence - 1) <=
				atomic_load(&shm->positions->durable_index))
			return;
	}
}

static uint64_t
first_batch_after(const Shm *shm, uint64_t sequence)
{
	return (sequence + 1) * shm->layout.wal_segment_bytes + WAL_HEADER_BYTES;
}

/* Verifies the checksum chain from segment `first` on.  On failure, *bad is the faulty segment. */
static Status
verify_segments(const WalCorruption *corruption, uint64_t first, uint64_t *bad)
{
	const Shm *shm = corruption->shm;
	WalScanner scanner = {.fs = corruption->fs,
						  .position = first_batch_after(shm, first - 1),
						  .flushed = atomic_load(&shm->positions->flushed)};
	uint64_t limit = Min(scanner.flushed, first_batch_after(shm, first + VERIFY_SEGMENTS - 1));
	Status status = scanner.position > limit
						? RUSD_OK
						: wal_scanner_check_chain(&scanner, shm->layout.wal_segment_bytes, limit);

	*bad = scanner.fault.sequence;
	return status;
}

/* Makes raft and all new readers skip the applied WAL up to the end of this segment. */
static void
skip_applied(const WalCorruption *corruption, uint64_t sequence)
{
	Shm *shm = corruption->shm;
	uint64_t position = atomic_load(&shm->positions->applied_position);
	uint64_t index = wal_supply_last_index(corruption->supply, sequence);
	RootState root;

	/* Unlike applied_index, the root is published before the position, so it covers it. */
	shm_root_read(shm, &root);
	index = Min(index, root.applied_index);
	if (index > atomic_load(&shm->segments->compacted))
		atomic_store(&shm->segments->compacted, index);
	atomic_store(&shm->segments->readable_from, Min(position, first_batch_after(shm, sequence)));
}

static void
begin_retiring(WalCorruption *corruption, uint64_t bad, Status status, uint64_t now_ns)
{
	Shm *shm = corruption->shm;

	skip_applied(corruption, bad);
	if (bad <= atomic_load(&shm->segments->corrupt))
		return;
	wal_supply_verify_next(corruption->supply);
	atomic_store(&shm->segments->corrupt, bad);
	latch_set(&shm->latches[PROC_RAFT]);
	if (!corruption->is_pending)
		repairs_count_found(shm, REPAIR_WAL);
	corruption->is_pending = true;
	corruption->checkpoint_requested = false;
	corruption->stop_at_ns = now_ns + STOP_DELAY_NS;
	wal_supply_name(corruption->supply, bad, corruption->file);
	(void) condition_raise(shm->areas[PROC_WALWRITER], CONDITION_WAL_CORRUPT, bad);
	count(shm->areas[PROC_WALWRITER], COUNTER_WAL_CORRUPTIONS, 1);
	log_error(
		"a WAL segment is corrupt or unreadable: replacing it by a checkpoint; check the disk",
		LOG_TEXT("file", corruption->file), LOG_TEXT("error", status_text(status)));
}

/* The applier may still find the entries in memory.  If not, its own failure restarts the member. */
static void
take_confirmed(WalCorruption *corruption, uint64_t now_ns)
{
	Shm *shm = corruption->shm;
	uint64_t position = atomic_exchange(&shm->segments->confirmed_corrupt, 0);
	uint64_t bytes = shm->layout.wal_segment_bytes;
	uint64_t sequence = position / bytes;

	/* A segment that was recycled during the read only looks corrupt. */
	if (sequence >= wal_supply_oldest(corruption->supply) &&
		sequence <= wal_segment_of(atomic_load(&shm->positions->flushed), bytes))
		begin_retiring(corruption, sequence, RUSD_DAMAGED, now_ns);
}

/* Returns RUSD_DAMAGED if the corruption affects entries that are not applied yet. */
static Status
verify_report(WalCorruption *corruption, uint64_t now_ns)
{
	Shm *shm = corruption->shm;
	uint64_t position = atomic_exchange(shm->wal_unreadable, 0);
	uint64_t sequence = wal_segment_of(position, shm->layout.wal_segment_bytes);
	uint64_t bad = 0;
	Status status;

	if (sequence < wal_supply_oldest(corruption->supply) ||
		position < atomic_load(&shm->segments->readable_from))
		return RUSD_OK;
	corruption->verify_at_ns = now_ns + VERIFY_INTERVAL_NS;
	status = verify_segments(corruption, sequence, &bad);
	if (status == RUSD_OK || status == RUSD_NO_MEMORY)
	{
		log_warn("a process could not read the WAL, but no corruption was confirmed",
				 LOG_UNSIGNED("position", position), LOG_TEXT("result", status_text(status)));
		return RUSD_OK;
	}
	begin_retiring(corruption, bad, status, now_ns);
	return position >= atomic_load(&shm->positions->applied_position) ? RUSD_DAMAGED : RUSD_OK;
}

static Status
retire_segment(WalCorruption *corruption, uint64_t now_ns)
{
	Shm *shm = corruption->shm;
	uint64_t sequence = atomic_load(&shm->segments->corrupt);
	uint64_t last_index = wal_supply_last_index(corruption->supply, sequence);

	if (atomic_load(&shm->positions->applied_position) < first_batch_after(shm, sequence) ||
		atomic_load(&shm->positions->applied_index) < last_index)
	{
		bool is_leader = atomic_load(&shm->positions->floor) != 0;

		if (is_leader)
			corruption->stop_at_ns = now_ns + STOP_DELAY_NS;
		return now_ns >= corruption->stop_at_ns ? RUSD_DAMAGED : RUSD_OK;
	}
	if (atomic_load(&shm->positions->durable_index) >= last_index)
	{
		skip_applied(corruption, sequence);
		corruption->is_pending = false;
		repairs_count_repaired(shm, REPAIR_WAL);
		wal_keeper_count_repair(corruption->keeper);
		/* The condition lingers, so that leadership leaves this disk even after a quick repair. */
		(void) condition_clear(shm->areas[PROC_WALWRITER], CONDITION_WAL_CORRUPT);
		condition_report(shm->areas[PROC_WALWRITER], CONDITION_WAL_CORRUPT, sequence, now_ns);
		log_warn("a checkpoint covers the corrupt WAL segment: this member no longer needs it",
				 LOG_TEXT("file", corruption->file));
	}
	else if (!corruption->checkpoint_requested)
	{
		corruption->checkpoint_requested = true;
		atomic_fetch_add(&shm->requests->checkpoint_wanted, 1);
		latch_set(&shm->latches[PROC_CHECKPOINTER]);
	}
	return RUSD_OK;
}

Status
wal_corruption_step(WalCorruption *corruption, uint64_t now_ns)
{
	Status status = RUSD_OK;

	if (unlikely(atomic_load(&corruption->shm->segments->confirmed_corrupt) != 0))
		take_confirmed(corruption, now_ns);
	if (unlikely(atomic_load(corruption->shm->wal_unreadable) != 0) &&
		now_ns >= corruption->verify_at_ns)
		status = verify_report(corruption, now_ns);
	if (unlikely(corruption->is_pending) && status == RUSD_OK)
		status = retire_segment(corruption, now_ns);
	return status;
}
