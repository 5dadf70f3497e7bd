/*
 * collector.c
 *	  Process collector: adds up who reads and writes how much, takes samples, and keeps them hour by hour.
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
#include "base/port/crc32c.h"
#include "base/port/largestatic.h"
#include "base/utils/log.h"
#include "collector_int.h"
#include "monitoring/collector/collector.h"
#include "storage/pagecache/page.h"

/* ==== the file of figures ==== */

/*
 * Nothing waits for this file, so it is never synced.  After a power cut some minutes may be
 * missing.  doc/formats/figures.md describes the bytes.
 */

#define MAGIC "rusd figures 1\n"
#define HEAD_BYTES 4096
#define PLACE_BYTES AlignUp(sizeof(FiguresHour), HEAD_BYTES)
/*
 * The file has one place for each hour, and a spare place.  The record of the present hour is
 * written alternately to its own place and to the spare one.
 */
#define SPARE_PLACE FIGURES_HOURS
#define FILE_BYTES (HEAD_BYTES + (FIGURES_HOURS + 1) * PLACE_BYTES)

typedef struct FileHead
{
	char magic[16];
	uint64_t hours;
	uint64_t hour_bytes;
} FileHead;

static const FileHead good_head = {
	.magic = MAGIC, .hours = FIGURES_HOURS, .hour_bytes = sizeof(FiguresHour)};

static uint64_t
offset_of(uint64_t place)
{
	return HEAD_BYTES + place * PLACE_BYTES;
}

static uint64_t
checksum_of(const FiguresHour *hour)
{
	size_t from = sizeof(hour->checksum);

	return crc32c(0, (const uint8_t *) hour + from, sizeof(*hour) - from);
}

/* Logs the first error, and then nothing until a write has succeeded or another error comes. */
static void
figures_file_complain(FiguresFile *file, Status status)
{
	if (status == file->complaint)
		return;
	file->complaint = status;
	if (status != RUSD_OK)
		log_warn("could not write the statistics file, so new statistics are kept only in memory: "
				 "check the file's owner and free disk space",
				 LOG_TEXT("file", FIGURES_FILE), LOG_TEXT("error", status_text(status)));
}

static void
close_file(FiguresFile *file)
{
	file->fs->close(file->fs, file->file);
	file->file = -1;
}

/*
 * Makes an empty file that already has its full size.  The record of an hour takes no room on the
 * disk before it is written.
 */
static Status
figures_file_begin_file(FiguresFile *file)
{
	FileOps *fs = file->fs;
	int64_t result;

	file->file = fs->open(fs, FIGURES_FILE, O_RDWR | O_CREAT | O_TRUNC);
	if (file->file < 0)
		return fs_status(file->file);
	result = fs->truncate(fs, file->file, FILE_BYTES);
	if (result >= 0)
		result = fs->pwrite(fs, file->file, &good_head, sizeof(good_head), 0);
	if (result < 0)
	{
		close_file(file);
		(void) fs->unlink(fs, FIGURES_FILE);
	}
	return fs_status(result);
}

static bool
has_good_head(const FiguresFile *file)
{
	FileHead head;

	return file->fs->size(file->fs, file->file) == (int64_t) FILE_BYTES &&
		   file->fs->pread(file->fs, file->file, &head, sizeof(head), 0) == sizeof(head) &&
		   memcmp(&head, &good_head, sizeof(head)) == 0;
}

static bool
is_newer(const FiguresHour *a, const FiguresHour *b)
{
	return a->hour != b->hour ? a->hour > b->hour : a->saved > b->saved;
}

static Status
write_to(const FiguresFile *file, FiguresHour *hour, uint64_t place)
{
	hour->saved++;
	hour->checksum = checksum_of(hour);
	return fs_status(file->fs->pwrite(file->fs, file->file, hour, sizeof(*hour), offset_of(place)));
}

/*
 * Returns false if the place is damaged.  `is_counted` marks the hours whose records are already in
 * memory.  Such a record is newer than its copy in the file.
 */
static bool
load_place(FiguresFile *file, uint64_t place, const bool is_counted[FIGURES_HOURS],
		   Figures *figures)
{
	FiguresHour *hour = LARGE_STATIC(FiguresHour);
	FiguresHour *known;

	if (file->fs->pread(file->fs, file->file, hour, sizeof(*hour), offset_of(place)) !=
		sizeof(*hour))
		return false;
	if (hour->hour == 0 && hour->checksum == 0)
		return true;
	if (hour->checksum != checksum_of(hour))
		return false;
	known = &figures->hours[hour->hour % FIGURES_HOURS];
	if (is_counted[hour->hour % FIGURES_HOURS] && known->hour == hour->hour)
		known->saved = Max(known->saved, hour->saved);
	if (!is_newer(hour, known))
		return true;
	memcpy(known, hour, sizeof(*hour));
	/* Copies the hour to its own place, because the next hour will overwrite the spare place. */
	if (place == SPARE_PLACE)
		figures_file_complain(file, write_to(file, known, hour->hour % FIGURES_HOURS));
	return true;
}

/* A file that cannot be opened may be good, so it stays as it is. */
static Status
figures_file_open_file(FiguresFile *file, Figures *figures)
{
	file->file = file->fs->open(file->fs, FIGURES_FILE, O_RDWR);
	if (file->file < 0 && file->file != -ENOENT)
		return fs_status(file->file);
	if (file->file >= 0 && has_good_head(file))
	{
		bool is_counted[FIGURES_HOURS];
		uint64_t damaged = 0;

		for (uint64_t place = 0; place < FIGURES_HOURS; place++)
			is_counted[place] = figures->hours[place].hour != 0;
		for (uint64_t place = 0; place <= SPARE_PLACE; place++)
			damaged += !load_place(file, place, is_counted, figures);
		/*
		 * One damaged place is not reported, because an interrupted write can cause it.  The other
		 * copy of that hour is whole.
		 */
		if (damaged > 1)
			log_warn("skipping corrupt hourly statistics", LOG_TEXT("file", FIGURES_FILE),
					 LOG_UNSIGNED("hours", damaged));
		return RUSD_OK;
	}
	if (file->file >= 0)
	{
		log_warn("statistics file is corrupt or from another version: creating a new one",
				 LOG_TEXT("file", FIGURES_FILE));
		close_file(file);
	}
	return figures_file_begin_file(file);
}

void
figures_load(FiguresFile *file, Figures *figures)
{
	figures_file_complain(file, figures_file_open_file(file, figures));
}

void
figures_save(FiguresFile *file, Figures *figures, FiguresHour *hour, bool is_over)
{
	Status status = file->file >= 0 ? RUSD_OK : figures_file_open_file(file, figures);
	bool is_spare_next = hour->saved % 2 != 0; /* write_to() adds 1 to `saved` */

	if (status == RUSD_OK && (is_over || is_spare_next))
		status = write_to(file, hour, SPARE_PLACE);
	if (status == RUSD_OK && (is_over || !is_spare_next))
		status = write_to(file, hour, hour->hour % FIGURES_HOURS);
	if (status == RUSD_OK && file->complaint != RUSD_OK)
	{
		/*
		 * Write all other hours again, because the file may lack some of them after a failed write.
		 */
		for (uint64_t place = 0; place < FIGURES_HOURS && status == RUSD_OK; place++)
			if (figures->hours[place].hour != 0 && &figures->hours[place] != hour)
				status = write_to(file, &figures->hours[place], place);
	}
	figures_file_complain(file, status);
}

/* ==== what clients read and write ==== */

/*
 * The numbers in the table of a connection only grow.  So the collector keeps a copy of each table
 * as it has last seen it, in its own region of shared memory, and adds the difference.  If the
 * collector is killed, the next one goes on with these copies.  For one connection, what was being
 * added at that moment may then be missing or be counted twice.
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

/* Returns what is new in a row of a client's table.  `before` is the table as it was last seen. */
static TrafficSum
new_in_row(const TrafficRow *now, const TrafficTable *before, uint32_t row)
{
	const TrafficRow *old = &before->prefixes.rows[row];

	if (before->prefixes.hashes[row] == 0 || old->length != now->length ||
		memcmp(old->name, now->name, now->length) != 0)
		return now->sum;
	return traffic_sum_since(&now->sum, &old->sum);
}

/*
 * Adds the traffic that is in the table `now`, but not yet in taken->table.  Then copies `now` to
 * taken->table.
 */
static void
add_table(FiguresHour *hour, const TrafficTable *now, uint32_t generation, TakenTable *taken)
{
	static const TrafficTable nothing;
	const TrafficTable *before = taken->generation == generation ? &taken->table : &nothing;
	Traffic prefixes = TRAFFIC_OF(&hour->prefixes), clients = TRAFFIC_OF(&hour->clients);
	Traffic both = TRAFFIC_OF(&hour->both);
	TrafficSum sum = traffic_sum_since(&now->total, &before->total);

	traffic_sum_add(&hour->total, &sum);
	if (traffic_cost(&sum) != 0)
		traffic_add(&clients, (Bytes){(const uint8_t *) now->client, strlen(now->client)}, &sum);
	for (uint32_t i = 0; i < TRAFFIC_ROWS; i++)
	{
		const TrafficRow *row = &now->prefixes.rows[i];
		uint8_t name[TRAFFIC_NAME_BYTES];
		size_t length = strlen(now->client) + 1;
		size_t rest = Min(row->length, TRAFFIC_PREFIX_BYTES);

		if (now->prefixes.hashes[i] == 0)
			continue;
		sum = new_in_row(row, before, i);
		if (traffic_cost(&sum) == 0)
			continue;
		traffic_add(&prefixes, (Bytes){row->name, row->length}, &sum);
		/* Add the sum to the row for this pair of a client and a prefix. */
		memcpy(name, now->client, length);
		memcpy(name + length, row->name, rest);
		traffic_add(&both, (Bytes){name, length + rest}, &sum);
	}
	taken->generation = generation;
	/* Rows without a name are not copied, so they take no memory. */
	traffic_copy(now, &taken->table);
}

static bool
take_ended(Shm *shm, FiguresHour *hour)
{
	const EndedTraffic *ended = shm->ended_traffic;
	TakenTraffic *taken = shm->taken_traffic;
	uint64_t head = atomic_load_explicit(&ended->head, memory_order_acquire);
	bool any = taken->ended != head;

	/*
	 * The postmaster does not wait for the collector.  If the ring is full, each new table
	 * overwrites the oldest table.  So this function skips the tables that were overwritten.  It
	 * also skips the oldest table in the ring, because the postmaster may be overwriting it now.
	 */
	if (head - taken->ended >= ENDED_TRAFFIC)
		taken->ended = head - ENDED_TRAFFIC + 1;
	for (; taken->ended != head; taken->ended++)
	{
		const EndedTable *place = &ended->places[taken->ended % ENDED_TRAFFIC];
		TrafficTable copy;
		uint32_t slot = place->slot, generation = place->generation;
		bool is_whole;

		traffic_copy(&place->table, &copy);
		/* The postmaster may have overwritten the table while it was copied. */
		atomic_thread_fence(memory_order_acquire);
		is_whole =
			atomic_load_explicit(&ended->head, memory_order_relaxed) - taken->ended < ENDED_TRAFFIC;
		if (is_whole && slot < shm->layout.slot_count)
			add_table(hour, &copy, generation, &taken->slots[slot]);
	}
	return any;
}

static bool
take_slot(Shm *shm, uint32_t slot, FiguresHour *hour)
{
	TrafficTable copy;
	const SlotHead *head = &shm->heads[slot];
	TakenTable *taken = &shm->taken_traffic->slots[slot];
	uint32_t generation = atomic_load_explicit(&head->generation, memory_order_acquire);

	if (atomic_load_explicit(&head->state, memory_order_acquire) == SLOT_FREE)
		return false;
	if (taken->generation == generation &&
		memcmp(&shm->areas[slot]->traffic.total, &taken->table.total, sizeof(TrafficSum)) == 0)
		return false;
	traffic_copy(&shm->areas[slot]->traffic, &copy);
	/*
	 * If the process has ended meanwhile, the postmaster may have cleared the table.  take_ended()
	 * then finds the whole table in shm->ended_traffic.
	 */
	atomic_thread_fence(memory_order_acquire);
	if (atomic_load_explicit(&shm->ended_traffic->head, memory_order_relaxed) !=
			shm->taken_traffic->ended ||
		atomic_load_explicit(&head->generation, memory_order_relaxed) != generation ||
		traffic_cost(&copy.total) == 0)
		return false;
	add_table(hour, &copy, generation, taken);
	return true;
}

bool
take_traffic(Shm *shm, FiguresHour *hour)
{
	bool any = false;

	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < shm->layout.slot_count; slot++)
	{
		/*
		 * take_slot() skips a slot if the ring has new tables.  So take_ended() must empty the ring
		 * before each call of take_slot().
		 */
		any |= take_ended(shm, hour);
		any |= take_slot(shm, slot, hour);
	}
	return any;
}

/* ==== samples ==== */

#define NS_PER_MS 1000000
#define SAMPLE_NS (NS_PER_HOUR / FIGURES_SAMPLES)

StaticAssert(HISTOGRAM_BOUNDS_WAL_FSYNC + 1 <= lengthof(((Sampler *) 0)->syncs),
			 "the histogram fits");
StaticAssert(LOG_MESSAGE_BYTES <= sizeof(((FiguresWarning *) 0)->message), "a message fits");

static uint64_t
figures_sample_load(const _Atomic uint64_t *word)
{
	return atomic_load_explicit(word, memory_order_relaxed);
}

/* Returns how much a counter has grown since *before, and sets *before to the new value. */
static uint64_t
grown(uint64_t *before, uint64_t now)
{
	uint64_t more = now - Min(*before, now);

	*before = now;
	return more;
}

/*
 * raft counts each leader that this member learns of.  The first leader after a start does not
 * count as a change.
 */
static uint64_t
changes_of_leader(Sampler *sampler, uint64_t now)
{
	bool knew_one = sampler->leader_changes != 0;
	uint64_t more = grown(&sampler->leader_changes, now);

	if (!sampler->has_begun)
		return 0;
	return knew_one ? more : more - Min(more, 1);
}

/*
 * Each place of the histogram counts the syncs that took at most as long as the bound of the place.
 * Their real durations are not known, so the bound is used instead.
 */
static void
add_syncs(Sampler *sampler, const Shm *shm, FiguresSample *sample)
{
	const _Atomic uint64_t *places = &shm->areas[PROC_WALWRITER]->counters[HISTOGRAM_WAL_FSYNC];
	uint64_t bound = HISTOGRAM_FIRST_WAL_FSYNC;

	for (uint32_t i = 0; i <= HISTOGRAM_BOUNDS_WAL_FSYNC; i++, bound *= 2)
	{
		uint64_t more = grown(&sampler->syncs[i], figures_sample_load(&places[i]));

		if (more == 0 || !sampler->has_begun)
			continue;
		sample->syncs += more;
		sample->slowest_sync_ns = Max(sample->slowest_sync_ns, bound);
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
sample_take(Sampler *sampler, const Shm *shm, uint64_t wall_ns, const TrafficSum *traffic,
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
	add_warnings(hour, sample, wall_ns / NS_PER_MS);
	sample->leader_changes += changes_of_leader(
		sampler, figures_sample_load(&shm->areas[PROC_RAFT]->counters[COUNTER_LEADER_CHANGES]));
	sample->leads = control.role == ROLE_LEADER;
	sample->data_bytes = figures_sample_load(&shm->positions->size_pages) * PAGE_BYTES;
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

#define COLLECTOR_NS_PER_MS UINT64_C(1000000)
#define TAKE_MS 5000
#define SAVE_NS (60 * 1000 * COLLECTOR_NS_PER_MS)

typedef struct Collector
{
	FiguresFile file;
	Sampler sampler;
	FiguresHour *hour;       /* the present hour */
	uint64_t saved_ns;       /* when it was last saved, by the monotonic clock */
	uint64_t saved_activity; /* figures_activity() at that time */
	uint32_t quota_told;     /* see quota_stage() */
} Collector;

static void
save(Collector *collector, bool is_over)
{
	figures_save(&collector->file, my_shm->figures, collector->hour, is_over);
	collector->saved_activity = is_over ? 0 : figures_activity(collector->hour);
	collector->saved_ns = clock_os.monotonic_ns(&clock_os);
}

static void
collector_collect(Collector *collector)
{
	uint64_t wall_ns = clock_os.wall_ns(&clock_os);
	TrafficSum before, traffic;
	uint64_t now = wall_ns / NS_PER_HOUR;

	/*
	 * If a new hour has begun, save the record of the old hour, and continue with the record of the
	 * new one.  `now` can also be an earlier hour, because the clock may be set back.
	 */
	if (collector->hour == NULL || collector->hour->hour != now)
	{
		if (collector->hour != NULL)
			save(collector, true);
		collector->hour = figures_hour(my_shm->figures, now);
	}
	before = collector->hour->total;
	(void) take_traffic(my_shm, collector->hour);
	traffic = traffic_sum_since(&collector->hour->total, &before);
	sample_take(&collector->sampler, my_shm, wall_ns, &traffic, collector->hour);
	quota_tell(&collector->quota_told, my_shm, &my_shm->figures->hours[(now - 1) % FIGURES_HOURS],
			   collector->hour);
}

does_not_return void
collector_main(void)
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
		collector_collect(&collector);
		/* An idle node saves only at the end of each hour, to spare flash storage. */
		if (clock_os.monotonic_ns(&clock_os) - collector.saved_ns >= SAVE_NS &&
			(figures_activity(collector.hour) != collector.saved_activity ||
			 collector.file.complaint != RUSD_OK))
			save(&collector, false);
		if (!stop_requested)
			is_woken = latch_wait(my_latch, TAKE_MS, WAIT_EVENT_COLLECTOR_MAIN);
	}
	collector_collect(&collector);
	save(&collector, true);
	_exit(0);
}
