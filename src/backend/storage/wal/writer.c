/*
 * writer.c
 *	  Writes the WAL buffers to disk: one write and one sync for everything that was appended
 *	  meanwhile.
 *
 * Runs in walwriter, and may block only on the disk of the log.  It owns written, flushed and
 * committed_by_flush, and advances each of them only when the write or sync that it reports is done
 * [wal-4].
 *
 * A failed write or sync ends the node.  After a failed sync the kernel may have dropped the pages,
 * and a second sync would not report that.
 *
 * src/backend/storage/wal/writer.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "base/activity/metrics.h"
#include "base/format/entry.h"
#include "base/ipc/area.h"
#include "base/ipc/inject.h"
#include "base/ipc/latch.h"
#include "base/ipc/logtimes.h"
#include "base/ipc/marks.h"
#include "base/ipc/positions.h"
#include "base/ipc/slot.h"
#include "base/utils/log.h"
#include "wal_int.h"

/*
 * The log counts as busy for this time after a flush.  While it is busy, segments are prepared only
 * in small steps.
 */
#define BUSY_NS ((uint64_t) 5 * 1000 * 1000)
#define IDLE_SLEEP_MS 1000
/* wal/state covers a flush after at most this time [wal-10]. */
#define STATE_DELAY_NS (1000 * NS_PER_MS)
/* Syncs that take longer than this are logged, as in etcd.  Administrators look for that line. */
#define SLOW_SYNC_NS ((uint64_t) 1000 * 1000 * 1000)

struct WalWriter
{
	Shm *shm;
	FileOps *fs;
	const ClockOps *clock;
	uint64_t now_ns; /* the time when the last sync ended, or this turn began */
	WalSupply *supply;
	WalCorruption corruption;
	WalKeeper keeper;
	uint64_t state_due_ns; /* when to update wal/state; UINT64_MAX while it is current */
	bool state_lacks_space;
	uint64_t sequence; /* sequence number of the segment that is being written */
	int file;
	/*
	 * The position where the next write begins.  Usually it is the same as `flushed`.  But after a
	 * segment was entered, it is the position of the opening header.
	 */
	uint64_t write_from;
	uint64_t flushed;
	uint64_t committed;
	uint64_t flushed_at; /* when the last flush ended */
	const char *what;    /* the operation that has failed */
	int error;
};

static Status
wal_writer_fail(WalWriter *writer, const char *what, int error)
{
	writer->what = what;
	writer->error = error;
	return RUSD_IO;
}

static Status
wal_writer_enter_segment(WalWriter *writer, uint64_t sequence, uint64_t first_index)
{
	char name[WAL_NAME_BYTES];

	if (writer->file >= 0)
		writer->fs->close(writer->fs, writer->file);
	writer->sequence = sequence;
	wal_supply_enter(writer->supply, sequence, first_index, name);
	writer->file = writer->fs->open(writer->fs, name, O_RDWR);
	/* Nothing in it is flushed, so recovery ends the WAL before it. */
	if (writer->file == -ENOENT)
	{
		memcpy(writer->corruption.file, name, sizeof(name));
		writer->what = writer->corruption.file;
		return RUSD_DAMAGED;
	}
	return writer->file < 0 ? wal_writer_fail(writer, "open", writer->file) : RUSD_OK;
}

Status
wal_writer_create(Shm *shm, FileOps *fs, const ClockOps *clock, bool keep_all, uint64_t keep_bytes,
				  WalWriter **result)
{
	const NodeRecovered *recovered = shm->recovered;
	WalWriter *writer = calloc(1, sizeof(*writer));
	Status status;

	if (writer == NULL)
		return RUSD_NO_MEMORY;
	writer->shm = shm;
	writer->fs = fs;
	writer->clock = clock;
	writer->file = -1;
	writer->write_from = recovered->log_end;
	writer->flushed = recovered->log_end;
	writer->committed = recovered->commit_position;
	atomic_store_explicit(&shm->positions->written, writer->flushed, memory_order_release);
	atomic_store_explicit(&shm->positions->flushed, writer->flushed, memory_order_release);
	atomic_store_explicit(&shm->positions->committed_by_flush, writer->committed,
						  memory_order_release);
	status = wal_supply_create(shm, fs, clock, keep_all, keep_bytes, &writer->supply);
	writer->corruption =
		(WalCorruption){.shm = shm, .fs = fs, .supply = writer->supply, .keeper = &writer->keeper};
	if (status == RUSD_OK)
		status = wal_keeper_init(&writer->keeper, shm, fs, clock);
	writer->state_due_ns = writer->keeper.state.flushed < writer->flushed ? 0 : UINT64_MAX;
	if (status == RUSD_OK)
		status = wal_writer_enter_segment(writer, recovered->next_sequence - 1, 0);
	if (status != RUSD_OK)
		wal_writer_destroy(writer);
	else
		*result = writer;
	return status;
}

void
wal_writer_keep_as_data(WalWriter *writer)
{
	wal_supply_keep_as_data(writer->supply);
}

void
wal_writer_limit_repairs(WalWriter *writer, int64_t reset)
{
	writer->keeper.reset = reset;
}

const char *
wal_writer_over_limit(const WalWriter *writer)
{
	return writer->keeper.is_over_limit ? writer->keeper.message : NULL;
}

void
wal_writer_destroy(WalWriter *writer)
{
	if (writer->file >= 0)
		writer->fs->close(writer->fs, writer->file);
	if (writer->supply != NULL)
		wal_supply_destroy(writer->supply);
	free(writer);
}

const char *
wal_writer_failure(const WalWriter *writer, int *error)
{
	*error = writer->error;
	return writer->what != NULL ? writer->what : "none";
}

/* Returns where the last batch in this segment ends.  The log goes on in the next segment. */
static uint64_t
batches_end(const WalWriter *writer, uint64_t segment_end)
{
	const Shm *shm = writer->shm;
	uint64_t first = segment_end - shm->layout.wal_segment_bytes + WAL_HEADER_BYTES;
	uint64_t at = Max(writer->write_from, first);

	while (at < segment_end)
	{
		const WalBatchHeader *batch = wal_batch_in_buffers(shm, at);

		if (!wal_batch_is_at(batch, at))
			break;
		at += wal_batch_sectors(batch->length);
	}
	return at;
}

static Status
wal_writer_sync_file(WalWriter *writer)
{
	uint64_t began = writer->clock->monotonic_ns(writer->clock);
	uint64_t took;
	uint32_t before = wait_event_begin(WAIT_EVENT_WAL_SYNC);
	int result;

	INJECT("wal-before-sync");
	result = INJECT_ERROR("wal-sync-error") ? -EIO : writer->fs->sync(writer->fs, writer->file);
	if (result == 0)
		INJECT("wal-after-sync");
	wait_event_end(before);
	if (result < 0)
		return wal_writer_fail(writer, "sync", result);
	writer->now_ns = writer->clock->monotonic_ns(writer->clock);
	took = writer->now_ns - began;
	observe(writer->shm->areas[PROC_WALWRITER], WAL_FSYNC, took);
	if (unlikely(took > SLOW_SYNC_NS))
		log_warn("slow fdatasync", LOG_TIME("took", took),
				 LOG_TIME("expected-duration", SLOW_SYNC_NS));
	return RUSD_OK;
}

/*
 * Commits what was flushed, but nothing after `ceiling`, and nothing at all until the log is
 * flushed up to `floor`.  Returns false if these two limits could not be read.
 */
static bool
wal_writer_publish_commit(WalWriter *writer)
{
	Shm *shm = writer->shm;
	ShmPositions *positions = shm->positions;
	uint64_t ceiling = 0;
	uint64_t floor = 0;
	bool known = shm_bounds_read(shm, &ceiling, &floor);

	if (known && floor != 0 && writer->flushed >= floor &&
		Min(writer->flushed, ceiling) > writer->committed)
	{
		/*
		 * If other members have this part of the log too, raft may already have committed it and
		 * woken the applier.  In that case the applier is not woken again.
		 */
		bool is_news = Min(writer->flushed, ceiling) > positions_committed(positions);

		writer->committed = Min(writer->flushed, ceiling);
		atomic_store_explicit(&positions->committed_by_flush, writer->committed,
							  memory_order_release);
		log_time_record(&shm->log_times[LOG_STEP_COMMITTED_BY_FLUSH], writer->committed,
						writer->now_ns);
		if (is_news)
			latch_set(&shm->latches[PROC_APPLIER]);
	}
	return known;
}

/*
 * To be called once after each flush.  If raft asks for a flush later, it finds in `flushed` that
 * this one was made, and does not sleep.
 */
static void
wake_raft(const WalWriter *writer)
{
	Shm *shm = writer->shm;
	uint64_t wanted = atomic_load_explicit(&shm->positions->flush_wanted, memory_order_seq_cst);

	if (wanted != 0 && writer->flushed >= wanted)
		latch_set(&shm->latches[PROC_RAFT]);
}

/*
 * A link that waits for a flush sets its bit in `flush_marks`.  This function clears the bit and
 * wakes the link.  If the link has to wait for a later flush, it sets the bit again.
 */
static void
wake_links(Shm *shm)
{
	uint32_t word = 0;
	uint64_t bits;

	for (; marks_take(shm->flush_marks, &word, &bits); word++)
	{
		for (; bits != 0; bits &= bits - 1)
		{
			uint32_t slot = word * 64 + (uint32_t) __builtin_ctzll(bits);

			if (shm_is_link(&shm->layout, slot))
				latch_set(&shm->latches[slot]);
		}
	}
}

/*
 * Records a synced position in wal/state.  A member that was upgraded on a full disk may be unable
 * to create the file.  It must keep running, so that the operator can delete data.
 */
static Status
record_flushed(WalWriter *writer, uint64_t position)
{
	uint32_t before = wait_event_begin(WAIT_EVENT_WAL_SYNC);
	int result = wal_keeper_write(&writer->keeper, position);

	wait_event_end(before);
	writer->now_ns = writer->clock->monotonic_ns(writer->clock);
	if (result < 0 && fs_status(result) != RUSD_NO_ROOM)
		return wal_writer_fail(writer, "update " WAL_STATE_NAME, result);
	if (result < 0 && !writer->state_lacks_space)
		log_warn("no disk space for the WAL state file: corruption at the end of the WAL may go "
				 "undetected until space is freed",
				 LOG_TEXT("file", WAL_STATE_NAME));
	writer->state_lacks_space = result < 0;
	writer->state_due_ns = result < 0 ? writer->now_ns + STATE_DELAY_NS : UINT64_MAX;
	return RUSD_OK;
}

/* Takes the last term and vote from the range just synced, which is still in the buffers. */
static void
take_vote(WalWriter *writer, uint64_t from, uint64_t end)
{
	WalStateBody *body = &writer->keeper.state.body;
	uint64_t at =
		Max(from, writer->sequence * writer->shm->layout.wal_segment_bytes + WAL_HEADER_BYTES);

	while (at < end)
	{
		const WalBatchHeader *batch = wal_batch_in_buffers(writer->shm, at);
		const WalRecordHeader *record = wal_batch_first_record(batch);
		const HardState *found = NULL;

		if (wal_is_fragment(batch))
			found = &((const WalFragment *) batch)->hard_state;
		else
			for (uint32_t i = 0; i < batch->record_count; i++, record = wal_record_next(record))
				found = record->kind == ENTRY_HARD_STATE ? (const HardState *) (record + 1) : found;
		if (found != NULL)
		{
			/* Both copies get it, or one bad block could take the vote from a WAL repair. */
			writer->keeper.is_dirty |= body->term != found->term || body->vote != found->vote;
			body->term = found->term;
			body->vote = found->vote;
		}
		at += wal_batch_sectors(batch->length);
	}
}

/*
 * Updates wal/state for the range just synced, or schedules the update [wal-10].  A new term, vote
 * or segment must be recorded before it is published: a forgotten vote can elect a second leader,
 * and a lost file leaves no other trace.
 */
static Status
cover_range(WalWriter *writer, uint64_t from, uint64_t end)
{
	const Shm *shm = writer->shm;
	bool opens_segment = from % shm->layout.wal_segment_bytes == WAL_OPENING_OFFSET;
	bool has_vote = atomic_load_explicit(&shm->positions->vote_end, memory_order_relaxed) > from;
	bool is_idle_mark =
		end - from == WAL_SECTOR && wal_batch_in_buffers(shm, from)->record_count == 0;

	if (has_vote)
		take_vote(writer, from, end);
	if (opens_segment || has_vote)
		return record_flushed(writer, end);
	writer->state_due_ns =
		is_idle_mark ? 0 : Min(writer->state_due_ns, writer->now_ns + STATE_DELAY_NS);
	return RUSD_OK;
}

static Status
write_range(WalWriter *writer, uint64_t end)
{
	Shm *shm = writer->shm;
	uint64_t from = writer->write_from;
	const uint8_t *bytes = shm->wal_buffers + from % shm->layout.wal_buffer_bytes;
	uint64_t offset = from - writer->sequence * shm->layout.wal_segment_bytes;
	uint64_t began = writer->clock->monotonic_ns(writer->clock);
	uint32_t before = wait_event_begin(WAIT_EVENT_WAL_WRITE);
	ssize_t written;
	Status status;

	/*
	 * What is flushed is never written again [wal-1], and a segment ends where the next one begins.
	 */
	Check(from >= writer->flushed && end > from &&
		  offset + (end - from) <= shm->layout.wal_segment_bytes);
	INJECT("wal-before-write");
	written = writer->fs->pwrite(writer->fs, writer->file, bytes, end - from, offset);
	wait_event_end(before);
	if (written < 0)
		return wal_writer_fail(writer, "write", (int) written);
	observe(shm->areas[PROC_WALWRITER], WAL_WRITE,
			writer->clock->monotonic_ns(writer->clock) - began);
	atomic_store_explicit(&shm->positions->written, end, memory_order_release);
	status = wal_writer_sync_file(writer);
	if (status == RUSD_OK)
		status = cover_range(writer, from, end);
	if (status != RUSD_OK)
		return status;
	writer->write_from = end;
	writer->flushed = end;
	/*
	 * raft stores flush_wanted or ceiling, and then reads flushed.  walwriter stores flushed, and
	 * then reads flush_wanted and ceiling.  So at least one of the two sees the other's new value.
	 */
	atomic_store_explicit(&shm->positions->flushed, end, memory_order_seq_cst);
	log_time_record(&shm->log_times[LOG_STEP_FLUSHED], end, writer->now_ns);
	return RUSD_OK;
}

/*
 * Writes and syncs the log up to `appended`.  Usually this part is in one segment, so one write and
 * one sync are enough.
 */
static Status
write_gathered(WalWriter *writer, uint64_t appended)
{
	uint64_t segment_bytes = writer->shm->layout.wal_segment_bytes;

	for (;;)
	{
		uint64_t segment_end = (writer->sequence + 1) * segment_bytes;
		uint64_t end = appended <= segment_end ? appended : batches_end(writer, segment_end);
		const WalSegmentHeader *opening;
		Status status = RUSD_OK;

		if (end > writer->write_from)
			status = write_range(writer, end);
		if (status != RUSD_OK || end == appended)
			return status;
		/* Everything in this segment is synced, so the next one may be opened [wal-3]. */
		writer->write_from = segment_end + WAL_OPENING_OFFSET;
		opening =
			(const WalSegmentHeader *) (const void *) (writer->shm->wal_buffers +
													   writer->write_from %
														   writer->shm->layout.wal_buffer_bytes);
		Check(opening->sequence == writer->sequence + 1);
		status = wal_writer_enter_segment(writer, writer->sequence + 1, opening->first_index);
		if (status != RUSD_OK)
			return status;
	}
}

Status
wal_writer_step(WalWriter *writer)
{
	const ShmPositions *positions = writer->shm->positions;
	uint64_t appended = atomic_load_explicit(&positions->appended, memory_order_acquire);
	bool did_write = appended > writer->flushed;
	bool is_known;
	Status status = RUSD_OK;

	if (did_write)
		status = write_gathered(writer, appended);
	if (status != RUSD_OK)
		return status;
	/* A write has read the clock when its sync ended. */
	if (!did_write)
		writer->now_ns = writer->clock->monotonic_ns(writer->clock);
	is_known = wal_writer_publish_commit(writer);
	if (did_write)
	{
		wake_raft(writer);
		wake_links(writer->shm);
	}
	if (!is_known)
		did_write = true; /* try wal_writer_publish_commit() again at once, in another turn */
	if (did_write)
		writer->flushed_at = writer->now_ns;
	/* This follows the wakeups, so that the flush above does not wait for a second sync. */
	if (wal_keeper_collect(&writer->keeper) && !writer->state_lacks_space)
		writer->state_due_ns = 0;
	if (writer->now_ns >= writer->state_due_ns &&
		record_flushed(writer, writer->flushed) != RUSD_OK)
		return RUSD_IO;
	if (writer->keeper.is_over_limit)
		return RUSD_DAMAGED;
	did_write |= wal_keeper_check(&writer->keeper, writer->now_ns);
	if (wal_corruption_step(&writer->corruption, writer->now_ns) != RUSD_OK)
	{
		/* Otherwise the next recovery could mistake recent corruption for a torn write. */
		if (wal_writer_finish(writer) != RUSD_OK)
			return RUSD_IO;
		writer->what = writer->corruption.file;
		return RUSD_DAMAGED;
	}
	status = wal_supply_step(writer->supply, writer->now_ns - writer->flushed_at < BUSY_NS,
							 &writer->what, &writer->error);
	did_write |= writer->keeper.is_dirty && !writer->state_lacks_space;
	return status == RUSD_AGAIN && did_write ? RUSD_OK : status;
}

void
wal_writer_check_files(WalWriter *writer)
{
	wal_corruption_check_files(&writer->corruption, writer->sequence, writer->file, writer->now_ns);
}

Status
wal_writer_finish(WalWriter *writer)
{
	return wal_keeper_collect(&writer->keeper) || writer->keeper.state.flushed < writer->flushed
			   ? record_flushed(writer, writer->flushed)
			   : RUSD_OK;
}

int
wal_writer_sleep_ms(const WalWriter *writer)
{
	uint64_t state_ns = writer->state_due_ns - Min(writer->state_due_ns, writer->now_ns);

	if (wal_supply_is_hungry(writer->supply) || writer->corruption.is_pending)
		return (int) (BUSY_NS / NS_PER_MS);
	return (int) Min(state_ns / NS_PER_MS + 1, IDLE_SLEEP_MS);
}
