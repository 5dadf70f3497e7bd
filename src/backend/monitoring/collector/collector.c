/*
 * collector.c
 *	  The collector process: aggregates client traffic and health samples into hourly statistics.
 *
 * src/backend/monitoring/collector/collector.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <unistd.h>

#include "base/activity/metrics.h"
#include "base/activity/procinfo.h"
#include "base/ipc/area.h"
#include "base/ipc/control.h"
#include "base/ipc/latch.h"
#include "base/ipc/positions.h"
#include "base/ipc/process.h"
#include "base/ipc/root.h"
#include "base/ipc/slot.h"
#include "base/ipc/timelinefile.h"
#include "base/port/crc32c.h"
#include "base/port/largestatic.h"
#include "base/utils/log.h"
#include "collector_int.h"
#include "monitoring/collector/collector.h"
#include "storage/pagecache/page.h"
#include "storage/wal/recovery.h"

/* ==== the statistics file ==== */

/*
 * Nothing depends on this file, so it is never synced, and a power failure may lose some minutes.
 * doc/internals/formats/figures.md describes the format.
 */

#define HEADER_BYTES 4096
/*
 * The file has one slot per hour, and a spare slot.  The current hour is written alternately to its
 * own slot and to the spare.
 */
#define SPARE_SLOT FIGURES_HOURS
#define FILE_SLOTS (FIGURES_HOURS + 1)

typedef struct FileHeader
{
	char magic[16];
	uint64_t hours;
	uint64_t hour_bytes;
} FileHeader;

StaticAssert(sizeof(FiguresHour) == 75040, "another layout needs another format");

static const FileHeader format_1 = {"rusd figures 1\n", FIGURES_HOURS, 56280};
static const FileHeader format_2 = {"rusd figures 2\n", FIGURES_HOURS, sizeof(FiguresHour)};

static uint64_t
slot_offset(const FileHeader *format, uint64_t file_slot)
{
	return HEADER_BYTES + file_slot * AlignUp(format->hour_bytes, HEADER_BYTES);
}

static uint64_t
hour_checksum(const FileHeader *format, const FiguresHour *hour)
{
	size_t from = sizeof(hour->checksum);

	return crc32c(0, (const uint8_t *) hour + from, format->hour_bytes - from);
}

/* Logs an error once, until a write succeeds or a different error occurs. */
static void
report_file_status(const char *name, Status *complaint, Status status)
{
	if (status == *complaint)
		return;
	*complaint = status;
	if (status != RUSD_OK)
		log_warn("could not write the statistics file, so new statistics are kept only in memory: "
				 "check the file's owner and free disk space",
				 LOG_TEXT("file", name), LOG_TEXT("error", status_text(status)));
}

static void
report_status(FiguresFile *file, Status status)
{
	report_file_status(FIGURES_FILE, &file->complaint, status);
}

static void
close_file(FiguresFile *file)
{
	file->fs->close(file->fs, file->file);
	file->file = -1;
}

/* Creates a sparse file of the full size, so a slot uses no disk space until it is written. */
static Status
create_file(FiguresFile *file)
{
	FileOps *fs = file->fs;
	int64_t result;

	file->file = fs->open(fs, FIGURES_FILE, O_RDWR | O_CREAT | O_TRUNC);
	if (file->file < 0)
		return fs_status(file->file);
	result = fs->truncate(fs, file->file, slot_offset(&format_2, FILE_SLOTS));
	if (result >= 0)
		result = fs->pwrite(fs, file->file, &format_2, sizeof(format_2), 0);
	if (result < 0)
	{
		close_file(file);
		(void) fs->unlink(fs, FIGURES_FILE);
	}
	return fs_status(result);
}

static bool
has_format(const FiguresFile *file, const FileHeader *format)
{
	FileHeader head;

	return file->file >= 0 &&
		   file->fs->size(file->fs, file->file) == (int64_t) slot_offset(format, FILE_SLOTS) &&
		   file->fs->pread(file->fs, file->file, &head, sizeof(head), 0) == sizeof(head) &&
		   memcmp(&head, format, sizeof(head)) == 0;
}

static bool
is_newer(const FiguresHour *a, const FiguresHour *b)
{
	return a->hour != b->hour ? a->hour > b->hour : a->saved > b->saved;
}

static Status
write_slot(const FiguresFile *file, FiguresHour *hour, uint64_t file_slot)
{
	hour->saved++;
	hour->checksum = hour_checksum(&format_2, hour);
	return fs_status(file->fs->pwrite(file->fs, file->file, hour, sizeof(*hour),
									  slot_offset(&format_2, file_slot)));
}

static Status
write_hours(const FiguresFile *file, Figures *figures, const FiguresHour *except)
{
	Status status = RUSD_OK;

	for (uint64_t file_slot = 0; file_slot < FIGURES_HOURS && status == RUSD_OK; file_slot++)
		if (figures->hours[file_slot].hour != 0 && &figures->hours[file_slot] != except)
			status = write_slot(file, &figures->hours[file_slot], file_slot);
	return status;
}

/* ---- format 1: the same fields in the same order, without the costs and latencies ---- */

#define SUM_1_BYTES offsetof(TrafficSum, examined_bytes)

static void
take_fields(Bytes *from, void *to, size_t length)
{
	(void) bytes_take(from, to, length);
}

static void
convert_table(Bytes *from, Traffic table)
{
	take_fields(from, (void *) (uintptr_t) table.hashes, table.room * sizeof(*table.hashes));
	take_fields(from, table.costs, table.room * sizeof(*table.costs));
	for (TrafficRow *row = table.rows; row < table.rows + table.room; row++)
	{
		take_fields(from, &row->sum, SUM_1_BYTES);
		take_fields(from, &row->length, sizeof(row->length));
		take_fields(from, row->name, sizeof(row->name));
	}
}

static void
convert_hour(Bytes from, FiguresHour *hour)
{
	memset(hour, 0, sizeof(*hour));
	take_fields(&from, hour, offsetof(FiguresHour, begun_ms));
	take_fields(&from, &hour->total, SUM_1_BYTES);
	convert_table(&from, TRAFFIC_OF(&hour->prefixes));
	convert_table(&from, TRAFFIC_OF(&hour->clients));
	convert_table(&from, TRAFFIC_OF(&hour->both));
	for (FiguresSample *sample = hour->samples; sample < hour->samples + FIGURES_SAMPLES; sample++)
	{
		take_fields(&from, sample, offsetof(FiguresSample, traffic) + SUM_1_BYTES);
		take_fields(&from, (uint8_t *) sample + offsetof(FiguresSample, syncs),
					offsetof(FiguresSample, latencies) - offsetof(FiguresSample, syncs));
	}
	Assert(from.length == sizeof(hour->warnings));
	take_fields(&from, hour->warnings, sizeof(hour->warnings));
}

/* ---- loading and saving ---- */

/*
 * Returns false if the slot is corrupt.  `is_in_memory` marks the hours that already have a record
 * in memory, which is newer than the file's copy.
 */
static bool
load_slot(FiguresFile *file, const FileHeader *format, uint64_t file_slot,
		  const bool is_in_memory[FIGURES_HOURS], Figures *figures)
{
	FiguresHour *hour = LARGE_STATIC(FiguresHour);
	FiguresHour *in_memory;

	if (file->fs->pread(file->fs, file->file, hour, format->hour_bytes,
						slot_offset(format, file_slot)) != (ssize_t) format->hour_bytes)
		return false;
	if (hour->hour == 0 && hour->checksum == 0)
		return true;
	if (hour->checksum != hour_checksum(format, hour))
		return false;
	in_memory = &figures->hours[hour->hour % FIGURES_HOURS];
	if (is_in_memory[hour->hour % FIGURES_HOURS] && in_memory->hour == hour->hour)
		in_memory->saved = Max(in_memory->saved, hour->saved);
	if (!is_newer(hour, in_memory))
		return true;
	if (format == &format_1)
	{
		convert_hour((Bytes){(const uint8_t *) hour, format->hour_bytes}, in_memory);
		return true;
	}
	memcpy(in_memory, hour, sizeof(*hour));
	/* Copy the record to its own slot, because the next hour will overwrite the spare. */
	if (file_slot == SPARE_SLOT)
		report_status(file, write_slot(file, in_memory, hour->hour % FIGURES_HOURS));
	return true;
}

/* A file that cannot be opened may still be valid, so it is left alone. */
static Status
open_file(FiguresFile *file, Figures *figures)
{
	const FileHeader *format;
	Status status;

	file->file = file->fs->open(file->fs, FIGURES_FILE, O_RDWR);
	if (file->file < 0 && file->file != -ENOENT)
		return fs_status(file->file);
	format = has_format(file, &format_1) ? &format_1 : &format_2;
	if (has_format(file, format))
	{
		bool is_in_memory[FIGURES_HOURS];
		uint64_t corrupt = 0;

		for (uint64_t file_slot = 0; file_slot < FIGURES_HOURS; file_slot++)
			is_in_memory[file_slot] = figures->hours[file_slot].hour != 0;
		for (uint64_t file_slot = 0; file_slot <= SPARE_SLOT; file_slot++)
			corrupt += !load_slot(file, format, file_slot, is_in_memory, figures);
		/*
		 * An interrupted write can tear one slot, so that is not reported.  The other copy of that
		 * hour is intact.
		 */
		if (corrupt > 1)
			log_warn("skipping corrupt hourly statistics", LOG_TEXT("file", FIGURES_FILE),
					 LOG_UNSIGNED("hours", corrupt));
		if (format == &format_2)
			return RUSD_OK;
	}
	else if (file->file >= 0)
		log_warn("statistics file is corrupt or from another version: creating a new one",
				 LOG_TEXT("file", FIGURES_FILE));
	if (file->file >= 0)
		close_file(file);
	status = create_file(file);
	return status == RUSD_OK ? write_hours(file, figures, NULL) : status;
}

void
figures_load(FiguresFile *file, Figures *figures)
{
	report_status(file, open_file(file, figures));
}

void
figures_save(FiguresFile *file, Figures *figures, FiguresHour *hour, bool is_final)
{
	Status status = file->file >= 0 ? RUSD_OK : open_file(file, figures);
	bool is_spare_next = hour->saved % 2 != 0; /* write_slot() increments `saved` */

	/* An idle hour is saved only once, and has no earlier copy to protect. */
	if (status == RUSD_OK && hour->saved != 0 && (is_final || is_spare_next))
		status = write_slot(file, hour, SPARE_SLOT);
	if (status == RUSD_OK && (is_final || !is_spare_next))
		status = write_slot(file, hour, hour->hour % FIGURES_HOURS);
	/* After a failed write the file may lack other hours, so rewrite them all. */
	if (status == RUSD_OK && file->complaint != RUSD_OK)
		status = write_hours(file, figures, hour);
	report_status(file, status);
}

/* ==== client traffic ==== */

/*
 * A connection's counters only increase.  The collector keeps the last seen copy of each table in
 * its own shared memory region, and adds the difference.  If it is killed, its successor continues
 * from these copies, and may lose or double-count the one delta that was being added.
 */

FiguresHour *
figures_hour(Figures *figures, uint64_t number)
{
	FiguresHour *hour = &figures->hours[number % FIGURES_HOURS];

	if (hour->hour != number)
	{
		memset(hour, 0, sizeof(*hour));
		hour->hour = number;
	}
	return hour;
}

/* Returns the increase of a row since `before`, the last seen copy of its table. */
static TrafficSum
row_delta(const TrafficRow *now, const TrafficTable *before, uint32_t row)
{
	const TrafficRow *old = &before->prefixes.rows[row];

	if (before->prefixes.hashes[row] == 0 || old->length != now->length ||
		memcmp(old->name, now->name, now->length) != 0)
		return now->sum;
	return traffic_sum_since(&now->sum, &old->sum);
}

#define SAMPLE_NS (NS_PER_HOUR / FIGURES_SAMPLES)

/* A request that began in the previous hour counts for the first sample. */
static void
add_slow(FiguresHour *hour, const SlowRequest *request)
{
	uint64_t began_ns = Max(request->wall_ms * NS_PER_MS, hour->hour * NS_PER_HOUR);
	SlowRequest *list = hour->samples[began_ns % NS_PER_HOUR / SAMPLE_NS].slowest, *fastest = list;

	for (SlowRequest *each = list; each < list + FIGURES_SLOW; each++)
		if (each->took_ns < fastest->took_ns)
			fastest = each;
	if (request->took_ns > fastest->took_ns)
		*fastest = *request;
}

/* Adds the difference between `now` and taken->table, and then copies `now` to taken->table. */
static void
add_table(FiguresHour *hour, const TrafficTable *now, uint32_t generation, CollectedTable *taken)
{
	static const TrafficTable empty_table;
	const TrafficTable *before = taken->generation == generation ? &taken->table : &empty_table;
	Traffic prefixes = TRAFFIC_OF(&hour->prefixes), clients = TRAFFIC_OF(&hour->clients);
	Traffic both = TRAFFIC_OF(&hour->both);
	TrafficSum sum = traffic_sum_since(&now->total, &before->total);

	traffic_sum_add(&hour->total, &sum);
	if (now->slowest.checksum != before->slowest.checksum)
		add_slow(hour, &now->slowest);
	if (traffic_weight(&sum) != 0)
		traffic_add(&clients, bytes_of_text(now->client), &sum);
	for (uint32_t i = 0; i < TRAFFIC_ROWS; i++)
	{
		const TrafficRow *row = &now->prefixes.rows[i];
		uint8_t name[TRAFFIC_NAME_BYTES];
		size_t length = strlen(now->client) + 1;
		size_t rest = Min(row->length, TRAFFIC_PREFIX_BYTES);

		if (now->prefixes.hashes[i] == 0)
			continue;
		sum = row_delta(row, before, i);
		if (traffic_weight(&sum) == 0)
			continue;
		traffic_add(&prefixes, (Bytes){row->name, row->length}, &sum);
		/* Also count it for the pair of client and prefix. */
		memcpy(name, now->client, length);
		memcpy(name + length, row->name, rest);
		traffic_add(&both, (Bytes){name, length + rest}, &sum);
	}
	taken->generation = generation;
	/* Rows without a name are not copied, so they take no memory. */
	traffic_copy(now, &taken->table);
}

static bool
collect_exited(Shm *shm, FiguresHour *hour)
{
	const EndedTraffic *ended = shm->ended_traffic;
	CollectedTraffic *taken = shm->taken_traffic;
	uint64_t head = atomic_load_explicit(&ended->head, memory_order_acquire);
	bool has_traffic = taken->ended != head;

	/*
	 * The postmaster never waits for the collector, and overwrites the oldest table if the ring is
	 * full.  Skip the overwritten tables, and also the oldest, which it may be overwriting now.
	 */
	if (head - taken->ended >= ENDED_TRAFFIC_CAPACITY)
		taken->ended = head - ENDED_TRAFFIC_CAPACITY + 1;
	for (; taken->ended != head; taken->ended++)
	{
		const EndedTable *entry = &ended->places[taken->ended % ENDED_TRAFFIC_CAPACITY];
		TrafficTable copy;
		uint32_t slot = entry->slot, generation = entry->generation;
		bool is_intact;

		traffic_copy(&entry->table, &copy);
		/* The postmaster may have overwritten the table while it was copied. */
		atomic_thread_fence(memory_order_acquire);
		is_intact = atomic_load_explicit(&ended->head, memory_order_relaxed) - taken->ended <
					ENDED_TRAFFIC_CAPACITY;
		if (is_intact && slot < shm->layout.slot_count)
			add_table(hour, &copy, generation, &taken->slots[slot]);
	}
	return has_traffic;
}

static bool
collect_slot(Shm *shm, uint32_t slot, FiguresHour *hour)
{
	TrafficTable copy;
	const SlotHead *slot_head = &shm->heads[slot];
	CollectedTable *taken = &shm->taken_traffic->slots[slot];
	uint32_t generation = atomic_load_explicit(&slot_head->generation, memory_order_acquire);

	if (atomic_load_explicit(&slot_head->state, memory_order_acquire) == SLOT_FREE)
		return false;
	/* Even reading `taken` would allocate a page for an idle client. */
	if (traffic_is_idle(&shm->areas[slot]->traffic))
		return false;
	if (taken->generation == generation &&
		shm->areas[slot]->traffic.slowest.checksum == taken->table.slowest.checksum &&
		memcmp(&shm->areas[slot]->traffic.total, &taken->table.total, sizeof(TrafficSum)) == 0)
		return false;
	traffic_copy(&shm->areas[slot]->traffic, &copy);
	/*
	 * If the process has exited meanwhile, the postmaster may have cleared the table.
	 * collect_exited() then finds the complete table in shm->ended_traffic.
	 */
	atomic_thread_fence(memory_order_acquire);
	if (atomic_load_explicit(&shm->ended_traffic->head, memory_order_relaxed) !=
			shm->taken_traffic->ended ||
		atomic_load_explicit(&slot_head->generation, memory_order_relaxed) != generation ||
		traffic_is_idle(&copy))
		return false;
	add_table(hour, &copy, generation, taken);
	return true;
}

bool
collector_add_traffic(Shm *shm, FiguresHour *hour)
{
	bool has_traffic = false;

	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < shm->layout.slot_count; slot++)
	{
		/* collect_slot() skips its slot if the ring is not empty, so drain the ring each time. */
		has_traffic |= collect_exited(shm, hour);
		has_traffic |= collect_slot(shm, slot, hour);
	}
	return has_traffic;
}

/* ==== samples ==== */

StaticAssert(HISTOGRAM_BOUNDS_WAL_FSYNC + 1 <= lengthof(((Sampler *) 0)->syncs),
			 "the histogram fits");
StaticAssert(LOG_MESSAGE_BYTES <= sizeof(((FiguresWarning *) 0)->message), "a message fits");

static uint64_t
load_counter(const _Atomic uint64_t *word)
{
	return atomic_load_explicit(word, memory_order_relaxed);
}

/* Returns the increase of a counter since *before, and updates *before. */
static uint64_t
counter_delta(uint64_t *before, uint64_t now)
{
	uint64_t delta = now - Min(*before, now);

	*before = now;
	return delta;
}

/* Raft counts each leader that this member learns of.  The first after a start is not a change. */
static uint64_t
leader_change_delta(Sampler *sampler, uint64_t now)
{
	bool had_leader = sampler->leader_changes != 0;
	uint64_t delta = counter_delta(&sampler->leader_changes, now);

	if (!sampler->has_begun)
		return 0;
	return had_leader ? delta : delta - Min(delta, 1);
}

/* The histogram does not keep exact durations, so each sync counts as its bucket's upper bound. */
static void
add_syncs(Sampler *sampler, const Shm *shm, FiguresSample *sample)
{
	const _Atomic uint64_t *buckets = &shm->areas[PROC_WALWRITER]->counters[HISTOGRAM_WAL_FSYNC];
	uint64_t bound = HISTOGRAM_FIRST_WAL_FSYNC;

	for (uint32_t i = 0; i <= HISTOGRAM_BOUNDS_WAL_FSYNC; i++, bound *= 2)
	{
		uint64_t delta = counter_delta(&sampler->syncs[i], load_counter(&buckets[i]));

		if (delta == 0 || !sampler->has_begun)
			continue;
		sample->syncs += delta;
		sample->slowest_sync_ns = Max(sample->slowest_sync_ns, bound);
	}
}

static void
add_latencies(Sampler *sampler, const Shm *shm, FiguresSample *sample)
{
	uint64_t buckets[lengthof(sample->latencies)];

	metrics_sum_latencies(shm, buckets);
	for (size_t i = 0; i < lengthof(buckets); i++)
	{
		uint64_t delta = counter_delta(&sampler->latencies[i], buckets[i]);

		sample->latencies[i] += sampler->has_begun ? delta : 0;
	}
}

static void
add_warning(FiguresHour *hour, const char *message, uint64_t lines, uint64_t wall_ms)
{
	for (uint32_t i = 0; i < FIGURES_WARNINGS; i++)
	{
		FiguresWarning *warning = &hour->warnings[i];

		if (warning->lines != 0 &&
			strncmp(warning->message, message, sizeof(warning->message)) != 0)
			continue;
		(void) snprintf(warning->message, sizeof(warning->message), "%s", message);
		warning->wall_ms = wall_ms;
		warning->lines += lines;
		return;
	}
}

static void
add_warnings(FiguresHour *hour, FiguresSample *sample, uint64_t wall_ms)
{
	char message[LOG_MESSAGE_BYTES];
	uint32_t at = 0;
	uint64_t lines;

	while ((lines = log_take_warnings(&at, message)) != 0)
	{
		sample->warnings += lines;
		add_warning(hour, message, lines, wall_ms);
	}
}

void
collector_take_sample(Sampler *sampler, const Shm *shm, uint64_t wall_ns, const TrafficSum *traffic,
					  FiguresHour *hour)
{
	FiguresSample *sample = &hour->samples[wall_ns % NS_PER_HOUR / SAMPLE_NS];
	ControlState control;
	RootState root;
	uint64_t count = 0;

	shm_control_read(shm, &control);
	shm_root_read(shm, &root);
	traffic_sum_add(&sample->traffic, traffic);
	add_syncs(sampler, shm, sample);
	add_latencies(sampler, shm, sample);
	add_warnings(hour, sample, wall_ns / NS_PER_MS);
	sample->leader_changes += leader_change_delta(
		sampler, load_counter(&shm->areas[PROC_RAFT]->counters[COUNTER_LEADER_CHANGES]));
	sample->leads = control.role == ROLE_LEADER;
	sample->data_bytes = load_counter(&shm->positions->size_pages) * PAGE_BYTES;
	sample->used_bytes = root.pages_used * PAGE_BYTES;
	for (uint32_t slot = shm_first_backend(&shm->layout); slot < shm_end_of_backends(&shm->layout);
		 slot++)
		count += atomic_load_explicit(&shm->heads[slot].state, memory_order_relaxed) == SLOT_LIVE;
	sample->connections = count;
	sample->wall_ms = wall_ns / NS_PER_MS;
	sampler->has_begun = true;
}

uint64_t
figures_activity(const FiguresHour *hour)
{
	uint64_t activity = traffic_cost(&hour->total);

	for (uint32_t i = 0; i < FIGURES_SAMPLES; i++)
		activity += hour->samples[i].warnings + hour->samples[i].leader_changes;
	return activity;
}

/* ==== the process ==== */

#define COLLECT_INTERVAL_MS 5000
#define SAVE_INTERVAL_NS (60 * 1000 * NS_PER_MS)

typedef struct Collector
{
	FiguresFile file;
	Sampler sampler;
	FiguresHour *hour;           /* the current hour */
	uint64_t saved_ns;           /* when it was last saved, by the monotonic clock */
	uint64_t saved_activity;     /* figures_activity() at that time */
	uint32_t logged_quota_stage; /* see quota_stage() */
	TimelineSaved timeline;
	Status timeline_complaint;
} Collector;

static void
save(Collector *collector, bool is_final)
{
	figures_save(&collector->file, my_shm->figures, collector->hour, is_final);
	collector->saved_activity = is_final ? 0 : figures_activity(collector->hour);
	collector->saved_ns = clock_os.monotonic_ns(&clock_os);
}

/* If the applier is writing, the next round catches up. */
static void
save_timeline(Collector *collector)
{
	TimelineOwner owner = {.member_id = my_shm->recovered->member_id};
	Status status;

	if (!shm_history_read(my_shm, &owner.history))
		return;
	status = timeline_save(my_fs, my_shm->timeline, &owner, &collector->timeline);
	if (status != RUSD_AGAIN)
		report_file_status(TIMELINE_FILE, &collector->timeline_complaint, status);
}

static void
collect(Collector *collector)
{
	uint64_t wall_ns = clock_os.wall_ns(&clock_os);
	TrafficSum before, traffic;
	uint64_t now = wall_ns / NS_PER_HOUR;

	/*
	 * When the hour changes, save the old record and switch to the new one.  `now` may be an
	 * earlier hour if the clock was set back.
	 */
	if (collector->hour == NULL || collector->hour->hour != now)
	{
		bool is_first =
			collector->hour == NULL && my_shm->figures->hours[now % FIGURES_HOURS].hour != now;

		if (collector->hour != NULL)
			save(collector, true);
		collector->hour = figures_hour(my_shm->figures, now);
		if (is_first)
			collector->hour->begun_ms = wall_ns / NS_PER_MS;
	}
	save_timeline(collector);
	before = collector->hour->total;
	(void) collector_add_traffic(my_shm, collector->hour);
	traffic = traffic_sum_since(&collector->hour->total, &before);
	collector_take_sample(&collector->sampler, my_shm, wall_ns, &traffic, collector->hour);
	quota_warn_on_new_stage(&collector->logged_quota_stage, my_shm,
							&my_shm->figures->hours[(now - 1) % FIGURES_HOURS], collector->hour);
}

does_not_return void
collector_main(void (*check)(void))
{
	static Collector collector;
	bool is_woken = true;
	Status status = shm_restrict_collector(my_shm, my_slot);

	if (status != RUSD_OK)
	{
		log_warn("could not start the collector", LOG_TEXT("error", status_text(status)));
		_exit(1);
	}
	process_yields();
	collector.file.fs = my_fs;
	figures_load(&collector.file, my_shm->figures);
	while (!stop_requested)
	{
		/* /metrics sets the latch.  An idle node does not read /proc. */
		if (is_woken)
		{
			latch_reset(my_latch);
			procinfo_publish(my_shm, getppid());
		}
		collect(&collector);
		check();
		/* An idle node saves only at the end of each hour, to spare flash storage. */
		if (clock_os.monotonic_ns(&clock_os) - collector.saved_ns >= SAVE_INTERVAL_NS &&
			(figures_activity(collector.hour) != collector.saved_activity ||
			 collector.file.complaint != RUSD_OK))
			save(&collector, false);
		if (!stop_requested)
			is_woken = latch_wait(my_latch, COLLECT_INTERVAL_MS, WAIT_EVENT_COLLECTOR_MAIN);
	}
	collect(&collector);
	check();
	save(&collector, true);
	_exit(0);
}
