/*
 * test_collector.c
 *	  Who reads and writes most: tables against a model, processes that end and are killed, and the file.
 *
 * test/unit/monitoring/test_collector.c
 */
#include "rusd.h"

#include "../../../src/backend/monitoring/collector/collector_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/ipc_fixture.h"
#include "../fixtures/memory_files.h"
#include "base/activity/metrics.h"
#include "base/ipc/area.h"
#include "base/ipc/slot.h"
#include "base/utils/log.h"

#define SEED UINT64_C(20261222)
#define HOUR 494000

/* ---- one table against a model ---- */

#define NAMES 3000
#define ADDS 200000

static Bytes
name_of(uint32_t number, char buffer[static 32])
{
	return (Bytes){(const uint8_t *) buffer,
				   (size_t) snprintf(buffer, 32, "/registry/kind%u/", number)};
}

/* Few names get most: the number of leading zeros of a random word decides. */
static uint32_t
choose_name(uint64_t *seed)
{
	uint64_t word = fixture_random(seed);
	uint32_t zeros = (uint32_t) __builtin_clzll(word | 1);

	return zeros >= 1 ? zeros : (uint32_t) (word % NAMES);
}

static TrafficSum
choose_sum(uint64_t *seed)
{
	uint64_t word = fixture_random(seed);

	return (word & 1) != 0 ? (TrafficSum){.writes = 1, .written_bytes = word >> 50}
						   : (TrafficSum){.reads = 1, .read_bytes = word >> 50};
}

/* The two promises of traffic.h: what is heavy is there, and no cost is too high by more than 1/room. */
static void
the_heaviest_names_are_kept(void **state)
{
	static TrafficTable table;
	static TrafficSum model[NAMES];
	const Traffic prefixes = TRAFFIC_OF(&table.prefixes);
	uint64_t seed = SEED, total = 0, heavy = 0;
	char buffer[32];

	(void) state;
	for (uint32_t i = 0; i < ADDS; i++)
	{
		uint32_t number = choose_name(&seed);
		TrafficSum sum = choose_sum(&seed);

		traffic_add(&prefixes, name_of(number, buffer), &sum);
		traffic_sum_add(&model[number], &sum);
		total += traffic_cost(&sum);
	}
	for (uint32_t number = 0; number < NAMES; number++)
	{
		uint64_t cost = traffic_cost(&model[number]);
		Bytes name = name_of(number, buffer);
		uint32_t row = 0;

		while (row < TRAFFIC_ROWS &&
			   (table.prefixes.rows[row].length != name.length ||
				memcmp(table.prefixes.rows[row].name, buffer, name.length) != 0))
			row++;
		heavy += cost > total / TRAFFIC_ROWS;
		assert_true(row < TRAFFIC_ROWS || cost <= total / TRAFFIC_ROWS);
		if (row == TRAFFIC_ROWS)
			continue;
		assert_in_range(table.prefixes.costs[row], cost, cost + total / TRAFFIC_ROWS);
		assert_true(table.prefixes.rows[row].sum.writes <= model[number].writes);
		assert_true(table.prefixes.rows[row].sum.read_bytes <= model[number].read_bytes);
	}
	assert_in_range(heavy, 3, TRAFFIC_ROWS);
}

/* ---- processes that come and go ---- */

#define BACKENDS 6

static Shm *
make_shm(void)
{
	Shm *shm = fixture_shm(BACKENDS + 1, false);

	shm->layout.collector_slots = 1;
	return shm;
}

/* What a backend does.  Each client writes below its own prefix. */
static void
write_some(Shm *shm, uint32_t slot, uint64_t bytes)
{
	TrafficTable *table = &shm->areas[slot]->traffic;
	const Traffic prefixes = TRAFFIC_OF(&table->prefixes);
	TrafficSum sum = {.writes = 1, .written_bytes = bytes};

	(void) snprintf(table->client, sizeof(table->client), "10.0.0.%u", slot);
	traffic_sum_add(&table->total, &sum);
	traffic_add(&prefixes, (Bytes){(const uint8_t *) table->client, strlen(table->client)}, &sum);
}

static void
end_backend(Shm *shm, uint32_t slot)
{
	uint32_t raft = 0, applier = 0;

	slot_mark_dead(shm, slot);
	slot_acknowledge_dead(shm, shm->raft_acks, &raft, NULL, NULL);
	slot_acknowledge_dead(shm, shm->applier_acks, &applier, NULL, NULL);
	assert_true(slot_try_free(shm, slot));
}

static uint64_t
written_by(FiguresHour *hour, const char *client)
{
	for (uint32_t i = 0; i < lengthof(hour->clients.rows); i++)
	{
		const TrafficRow *row = &hour->clients.rows[i];

		if (hour->clients.hashes[i] != 0 && row->length == strlen(client) &&
			memcmp(row->name, client, row->length) == 0)
			return row->sum.written_bytes;
	}
	return 0;
}

/*
 * [collector-1] Backends begin, write and end at any time, and the collector looks at any time.  In the end each
 * byte was counted once.
 */
static void
nothing_is_lost_when_backends_end(void **state)
{
	Shm *shm = make_shm();
	FiguresHour *hour = figures_hour(shm->figures, HOUR);
	uint64_t written[PROC_ESSENTIAL_COUNT + BACKENDS] = {0}, total = 0, seed = SEED;

	(void) state;
	for (int i = 0; i < 20000; i++)
	{
		uint64_t word = fixture_random(&seed);
		uint32_t slot = PROC_ESSENTIAL_COUNT + (uint32_t) (word >> 8) % BACKENDS;
		bool is_live = atomic_load(&shm->heads[slot].state) == SLOT_LIVE;

		if (word % 100 < 3)
			(void) collector_add_traffic(shm, hour);
		else if (word % 100 < 10 && is_live)
			end_backend(shm, slot);
		else if (!is_live)
			(void) slot_allocate(shm, &slot);
		else
		{
			write_some(shm, slot, word >> 48);
			written[slot] += word >> 48;
			total += word >> 48;
		}
	}
	(void) collector_add_traffic(shm, hour);
	(void) collector_add_traffic(shm, hour);
	assert_int_equal(hour->total.written_bytes, total);
	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < lengthof(written); slot++)
	{
		char client[32];

		(void) snprintf(client, sizeof(client), "10.0.0.%u", slot);
		assert_int_equal(written_by(hour, client), written[slot]);
	}
	assert_false(collector_add_traffic(shm, hour));
	shm_destroy(shm);
}

/* The table of a connection that ends comes once more.  It must not take the row of another client. */
static void
a_client_without_news_gets_no_row(void **state)
{
	Shm *shm = make_shm();
	FiguresHour *hour = figures_hour(shm->figures, HOUR);
	uint32_t slot;

	(void) state;
	assert_true(slot_allocate(shm, &slot));
	write_some(shm, slot, 1);
	(void) collector_add_traffic(shm, hour);
	end_backend(shm, slot);
	hour = figures_hour(shm->figures, HOUR + 1);
	(void) collector_add_traffic(shm, hour);
	for (uint32_t i = 0; i < lengthof(hour->clients.hashes); i++)
		assert_int_equal(hour->clients.hashes[i], 0);
	shm_destroy(shm);
}

/* [collector-1]: the postmaster does not wait for a collector that is dead. */
static void
only_the_last_tables_wait_for_the_collector(void **state)
{
	Shm *shm = make_shm();
	FiguresHour *hour = figures_hour(shm->figures, HOUR);
	uint32_t slot;

	(void) state;
	for (int i = 0; i < 3 * ENDED_TRAFFIC_CAPACITY; i++)
	{
		assert_true(slot_allocate(shm, &slot));
		write_some(shm, slot, 1);
		end_backend(shm, slot);
	}
	(void) collector_add_traffic(shm, hour);
	/* The postmaster may be overwriting the oldest one. */
	assert_int_equal(hour->total.written_bytes, ENDED_TRAFFIC_CAPACITY - 1);
	shm_destroy(shm);
}

/* [collector-2]: whatever a backend writes into its area harms only the figures. */
static void
a_hostile_table_does_no_harm(void **state)
{
	Shm *shm = make_shm();
	FiguresHour *hour = figures_hour(shm->figures, HOUR);
	uint64_t seed = SEED;
	uint32_t slot, other;

	(void) state;
	assert_true(slot_allocate(shm, &slot) && slot_allocate(shm, &other));
	for (int i = 0; i < 200; i++)
	{
		uint8_t *bytes = (uint8_t *) &shm->areas[slot]->traffic;

		for (size_t at = 0; at < sizeof(TrafficTable); at++)
			bytes[at] = (uint8_t) (fixture_random(&seed) >> 56);
		(void) collector_add_traffic(shm, hour);
	}
	end_backend(shm, slot);
	write_some(shm, other, 77);
	(void) collector_add_traffic(shm, hour);
	(void) collector_add_traffic(shm, hour);
	for (uint32_t i = 0; i < lengthof(hour->prefixes.rows); i++)
		assert_true(hour->prefixes.rows[i].length <= TRAFFIC_NAME_BYTES);
	assert_int_equal(written_by(hour, shm->areas[other]->traffic.client), 77);
	shm_destroy(shm);
}

/* What a backend does, if it is not killed before the end. */
static void
offer_slow(Shm *shm, uint32_t slot, uint64_t took_ns, bool is_torn)
{
	SlowRequest *request = &shm->areas[slot]->traffic.slowest;

	*request = (SlowRequest){.wall_ms = HOUR * MS_PER_HOUR + 1, .took_ns = took_ns};
	request->checksum = slow_request_checksum(request) + is_torn;
}

static void
the_slowest_requests_are_kept_once(void **state)
{
	Shm *shm = make_shm();
	FiguresHour *hour = figures_hour(shm->figures, HOUR);
	uint64_t kept = 0;
	uint32_t slot;

	(void) state;
	assert_true(slot_allocate(shm, &slot));
	for (uint32_t i = 0; i < 10; i++)
	{
		offer_slow(shm, slot, 1U << (i * 3 % 10), i == 3);
		(void) collector_add_traffic(shm, hour);
		write_some(shm, slot, 1);
		(void) collector_add_traffic(shm, hour);
	}
	end_backend(shm, slot);
	/* This connection has nothing but a request that has timed out. */
	assert_true(slot_allocate(shm, &slot));
	offer_slow(shm, slot, 1024, false);
	end_backend(shm, slot);
	(void) collector_add_traffic(shm, hour);
	for (uint32_t i = 0; i < FIGURES_SLOW; i++)
		kept += hour->samples[0].slowest[i].took_ns;
	assert_int_equal(kept, 1024 + 256 + 128 + 64);
	shm_destroy(shm);
}

/* ---- samples ---- */

static void
samples_tell_what_is_new(void **state)
{
	Shm *shm = make_shm();
	FiguresHour *hour = figures_hour(shm->figures, HOUR);
	const FiguresSample *sample = &hour->samples[2];
	const uint64_t at_ns = HOUR * NS_PER_HOUR + UINT64_C(11) * 60 * 1000000000;
	const TrafficSum traffic = {.writes = 3};
	BackendArea *walwriter = shm->areas[PROC_WALWRITER];
	Sampler sampler = {0};
	uint32_t slot;

	(void) state;
	/* What was counted before this process began is not new. */
	observe(walwriter, WAL_FSYNC, 900000000);
	count(shm->areas[PROC_RAFT], COUNTER_LEADER_CHANGES, 1);
	log_warn("a message");
	assert_true(slot_allocate(shm, &slot));
	observe_request(shm->areas[slot], OPERATION_PUT, false, 3000000);
	collector_take_sample(&sampler, shm, at_ns, &traffic, hour);
	assert_int_equal(sample->syncs, 0);
	assert_int_equal(sample->leader_changes, 0);
	observe(walwriter, WAL_FSYNC, 3000000);
	observe(walwriter, WAL_FSYNC, 500000);
	count(shm->areas[PROC_RAFT], COUNTER_LEADER_CHANGES, 1);
	log_warn("a message");
	log_error("another message");
	log_info("no warning");
	observe_request(shm->areas[slot], OPERATION_RANGE, true, 4000000);
	observe_request(shm->areas[slot], OPERATION_COMPACT, false, 4000000);
	end_backend(shm, slot);
	collector_take_sample(&sampler, shm, at_ns + 5000000000, &traffic, hour);
	assert_int_equal(sample->wall_ms, at_ns / 1000000 + 5000);
	assert_int_equal(sample->syncs, 2);
	assert_int_equal(sample->latencies[2], 1);
	assert_int_equal(sample->slowest_sync_ns, 4000000);
	assert_int_equal(sample->leader_changes, 1);
	assert_int_equal(sample->traffic.writes, 6);
	assert_int_equal(sample->warnings, 3);
	assert_string_equal(hour->warnings[0].message, "a message");
	assert_int_equal(hour->warnings[0].lines, 2);
	assert_string_equal(hour->warnings[1].message, "another message");
	assert_int_equal(hour->warnings[2].lines, 0);
	shm_destroy(shm);
}

static void
the_first_leader_after_a_start_is_no_change(void **state)
{
	Shm *shm = make_shm();
	FiguresHour *hour = figures_hour(shm->figures, HOUR);
	const TrafficSum nothing = {0};
	Sampler sampler = {0};

	(void) state;
	collector_take_sample(&sampler, shm, HOUR * NS_PER_HOUR, &nothing, hour);
	count(shm->areas[PROC_RAFT], COUNTER_LEADER_CHANGES, 1);
	collector_take_sample(&sampler, shm, HOUR * NS_PER_HOUR, &nothing, hour);
	assert_int_equal(hour->samples[0].leader_changes, 0);
	count(shm->areas[PROC_RAFT], COUNTER_LEADER_CHANGES, 1);
	collector_take_sample(&sampler, shm, HOUR * NS_PER_HOUR, &nothing, hour);
	assert_int_equal(hour->samples[0].leader_changes, 1);
	shm_destroy(shm);
}

static void
idle_samples_need_no_save(void **state)
{
	Shm *shm = make_shm();
	FiguresHour *hour = figures_hour(shm->figures, HOUR);
	const TrafficSum nothing = {0};
	Sampler sampler = {0};
	uint64_t activity;

	(void) state;
	collector_take_sample(&sampler, shm, HOUR * NS_PER_HOUR, &nothing, hour);
	activity = figures_activity(hour);
	for (uint64_t ns = 0; ns < NS_PER_HOUR; ns += NS_PER_HOUR / 60)
		collector_take_sample(&sampler, shm, HOUR * NS_PER_HOUR + ns, &nothing, hour);
	assert_int_equal(figures_activity(hour), activity);
	log_warn("a message");
	collector_take_sample(&sampler, shm, HOUR * NS_PER_HOUR, &nothing, hour);
	assert_int_equal(figures_activity(hour), activity + 1);
	hour->total.reads++;
	assert_true(figures_activity(hour) > activity + 1);
	shm_destroy(shm);
}

/* ---- the quota ---- */

static void
the_quota_is_told_early(void **state)
{
	Shm *shm = make_shm();
	FiguresHour *hour = figures_hour(shm->figures, HOUR);
	const Traffic prefixes = TRAFFIC_OF(&hour->prefixes);
	static const struct
	{
		const char *name;
		uint64_t bytes;
	} written[] = {{"/registry/pods/", 700},
				   {"/registry/events/", 90000},
				   {"read", 0},
				   {"a\nb", 800},
				   {"/registry/leases/", 5000}};
	char text[200];

	(void) state;
	/* A quota of 6,000 bytes. */
	assert_int_equal(quota_stage(6000, 4499, 0), 0);
	assert_int_equal(quota_stage(6000, 4500, 0), 1);
	assert_int_equal(quota_stage(6000, 5399, 1), 1);
	assert_int_equal(quota_stage(6000, 5400, 0), 2);
	/* It is told anew only after some room was made. */
	assert_int_equal(quota_stage(6000, 5100, 2), 2);
	assert_int_equal(quota_stage(6000, 5099, 2), 1);
	assert_int_equal(quota_stage(6000, 4200, 1), 1);
	assert_int_equal(quota_stage(6000, 4199, 1), 0);
	assert_int_equal(quota_stage(UINT64_MAX, UINT64_MAX - 1, 0), 0);
	quota_describe(hour, text, sizeof(text));
	assert_string_equal(text, "");
	for (size_t i = 0; i < lengthof(written); i++)
		traffic_add(&prefixes, (Bytes){(const uint8_t *) written[i].name, strlen(written[i].name)},
					&(TrafficSum){.reads = 1, .written_bytes = written[i].bytes});
	quota_describe(hour, text, sizeof(text));
	assert_string_equal(text, "/registry/events/, /registry/leases/, a?b");
	quota_describe(hour, text, 20);
	assert_string_equal(text, "/registry/events/, ");
	traffic_add(&prefixes, (Bytes){(const uint8_t *) "", 0}, &(TrafficSum){.written_bytes = 6000});
	quota_describe(hour, text, sizeof(text));
	assert_string_equal(text, "/registry/events/, (no prefix), /registry/leases/");
	shm_destroy(shm);
}

/* ---- hours and clocks ---- */

static void
write_hour(Figures *figures, uint64_t number, uint64_t bytes)
{
	FiguresHour *hour = figures_hour(figures, number);
	const Traffic clients = TRAFFIC_OF(&hour->clients);
	TrafficSum sum = {.writes = 1, .written_bytes = bytes};

	traffic_sum_add(&hour->total, &sum);
	traffic_add(&clients, (Bytes){(const uint8_t *) "c", 1}, &sum);
}

static uint64_t
bytes_in(const Figures *figures, uint64_t number)
{
	const FiguresHour *hour = &figures->hours[number % FIGURES_HOURS];

	return hour->hour == number ? hour->total.written_bytes : 0;
}

static void
a_clock_that_goes_back_loses_nothing(void **state)
{
	Figures *figures = calloc(1, sizeof(*figures));

	(void) state;
	write_hour(figures, HOUR, 1);
	write_hour(figures, HOUR + 100, 2);
	write_hour(figures, HOUR, 4);
	assert_int_equal(bytes_in(figures, HOUR), 5);
	assert_int_equal(bytes_in(figures, HOUR + 100), 2);
	/* A week later the place is needed. */
	write_hour(figures, HOUR + FIGURES_HOURS, 8);
	assert_int_equal(bytes_in(figures, HOUR), 0);
	assert_int_equal(bytes_in(figures, HOUR + FIGURES_HOURS), 8);
	free(figures);
}

/* ---- the file ---- */

typedef struct Disk
{
	MemoryFiles *files;
	FiguresFile file;
	Figures *figures;
} Disk;

static void
load_again(Disk *disk)
{
	if (disk->figures != NULL && disk->file.file >= 0)
		disk->file.fs->close(disk->file.fs, disk->file.file);
	free(disk->figures);
	disk->figures = calloc(1, sizeof(*disk->figures));
	disk->file = (FiguresFile){.fs = memory_files_ops(disk->files)};
	figures_load(&disk->file, disk->figures);
}

static Disk
make_disk(uint64_t seed)
{
	Disk disk = {.files = memory_files_create(seed)};

	load_again(&disk);
	return disk;
}

static void
free_disk(Disk *disk)
{
	free(disk->figures);
	memory_files_destroy(disk->files);
}

static void
save_hour(Disk *disk, uint64_t number, bool is_over)
{
	figures_save(&disk->file, disk->figures, figures_hour(disk->figures, number), is_over);
}

static void
hours_are_there_after_a_restart(void **state)
{
	Disk disk = make_disk(SEED);

	(void) state;
	for (uint64_t number = HOUR; number < HOUR + 200; number++)
	{
		write_hour(disk.figures, number, number);
		save_hour(&disk, number, false);
		write_hour(disk.figures, number, 1);
		save_hour(&disk, number, true);
	}
	write_hour(disk.figures, HOUR + 200, 5);
	save_hour(&disk, HOUR + 200, false);
	write_hour(disk.figures, HOUR + 200, 6);
	save_hour(&disk, HOUR + 200, false);
	load_again(&disk);
	assert_int_equal(bytes_in(disk.figures, HOUR + 32), 0);
	for (uint64_t number = HOUR + 33; number < HOUR + 200; number++)
		assert_int_equal(bytes_in(disk.figures, number), number + 1);
	assert_int_equal(bytes_in(disk.figures, HOUR + 200), 11);
	free_disk(&disk);
}

/* [collector-3] A write that is cut off harms one of the two copies of the present hour. */
static void
a_torn_hour_has_another_copy(void **state)
{
	(void) state;
	for (uint64_t seed = 1; seed <= 50; seed++)
	{
		Disk disk = make_disk(seed);
		FileOps *fs = disk.file.fs;

		write_hour(disk.figures, HOUR, 1);
		save_hour(&disk, HOUR, true);
		save_hour(&disk, HOUR, false);
		assert_int_equal(fs->sync(fs, disk.file.file), 0);
		assert_int_equal(fs->sync_dir(fs, "."), 0);
		write_hour(disk.figures, HOUR, 2);
		save_hour(&disk, HOUR, false);
		memory_files_crash(disk.files);
		disk.file.file = -1;
		load_again(&disk);
		assert_true(bytes_in(disk.figures, HOUR) == 1 || bytes_in(disk.figures, HOUR) == 3);
		free_disk(&disk);
	}
}

static void
an_idle_day_writes_little(void **state)
{
	Disk disk = make_disk(SEED);
	uint64_t writes = 0;

	(void) state;
	for (uint64_t number = HOUR; number < HOUR + 24; number++)
		save_hour(&disk, number, true);
	load_again(&disk);
	for (uint64_t number = HOUR; number < HOUR + 24; number++)
		writes += figures_hour(disk.figures, number)->saved;
	assert_int_equal(writes, 24);
	assert_true(writes * AlignUp(sizeof(FiguresHour), 4096) < 2000000);
	free_disk(&disk);
}

static void
a_damaged_file_is_begun_anew(void **state)
{
	Disk disk = make_disk(SEED);
	uint64_t length;

	(void) state;
	write_hour(disk.figures, HOUR, 1);
	save_hour(&disk, HOUR, true);
	memory_files_bytes(disk.files, FIGURES_FILE, &length)[3] ^= 1;
	load_again(&disk);
	assert_int_equal(bytes_in(disk.figures, HOUR), 0);
	write_hour(disk.figures, HOUR, 2);
	save_hour(&disk, HOUR, true);
	load_again(&disk);
	assert_int_equal(bytes_in(disk.figures, HOUR), 2);
	free_disk(&disk);
}

static ssize_t
no_room(FileOps *self, int file, const void *buffer, size_t length, uint64_t offset)
{
	(void) self, (void) file, (void) buffer, (void) length, (void) offset;
	return -ENOSPC;
}

static void
a_full_disk_keeps_figures_in_memory(void **state)
{
	Disk disk = make_disk(SEED);
	FileOps *fs = disk.file.fs;
	ssize_t (*pwrite)(FileOps *, int, const void *, size_t, uint64_t) = fs->pwrite;

	(void) state;
	fs->pwrite = no_room;
	for (uint64_t number = HOUR; number < HOUR + 3; number++)
	{
		write_hour(disk.figures, number, 1);
		save_hour(&disk, number, true);
		assert_int_equal(disk.file.complaint, RUSD_NO_ROOM);
	}
	fs->pwrite = pwrite;
	save_hour(&disk, HOUR + 2, false);
	assert_int_equal(disk.file.complaint, RUSD_OK);
	load_again(&disk);
	for (uint64_t number = HOUR; number < HOUR + 3; number++)
		assert_int_equal(bytes_in(disk.figures, number), 1);
	free_disk(&disk);
}

static int
no_descriptor(FileOps *self, const char *name, int flags)
{
	(void) self, (void) name, (void) flags;
	return -EMFILE;
}

static void
a_file_that_does_not_open_keeps_its_hours(void **state)
{
	Disk disk = make_disk(SEED);
	FileOps *fs = disk.file.fs;
	int (*open)(FileOps *, const char *, int) = fs->open;

	(void) state;
	write_hour(disk.figures, HOUR, 1);
	save_hour(&disk, HOUR, true);
	fs->open = no_descriptor;
	load_again(&disk);
	assert_int_equal(disk.file.complaint, RUSD_IO);
	assert_int_equal(bytes_in(disk.figures, HOUR), 0);
	fs->open = open;
	write_hour(disk.figures, HOUR + 1, 2);
	save_hour(&disk, HOUR + 1, true);
	assert_int_equal(disk.file.complaint, RUSD_OK);
	load_again(&disk);
	assert_int_equal(bytes_in(disk.figures, HOUR), 1);
	assert_int_equal(bytes_in(disk.figures, HOUR + 1), 2);

	/* What was counted in the meantime takes the place of an older copy of the same hour. */
	fs->open = no_descriptor;
	load_again(&disk);
	fs->open = open;
	write_hour(disk.figures, HOUR + 1, 4);
	save_hour(&disk, HOUR + 1, false);
	assert_int_equal(bytes_in(disk.figures, HOUR), 1);
	assert_int_equal(bytes_in(disk.figures, HOUR + 1), 4);
	load_again(&disk);
	assert_int_equal(bytes_in(disk.figures, HOUR + 1), 4);
	free_disk(&disk);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_heaviest_names_are_kept),
		cmocka_unit_test(nothing_is_lost_when_backends_end),
		cmocka_unit_test(a_client_without_news_gets_no_row),
		cmocka_unit_test(only_the_last_tables_wait_for_the_collector),
		cmocka_unit_test(a_hostile_table_does_no_harm),
		cmocka_unit_test(the_slowest_requests_are_kept_once),
		cmocka_unit_test(samples_tell_what_is_new),
		cmocka_unit_test(the_first_leader_after_a_start_is_no_change),
		cmocka_unit_test(idle_samples_need_no_save),
		cmocka_unit_test(the_quota_is_told_early),
		cmocka_unit_test(a_clock_that_goes_back_loses_nothing),
		cmocka_unit_test(hours_are_there_after_a_restart),
		cmocka_unit_test(a_torn_hour_has_another_copy),
		cmocka_unit_test(an_idle_day_writes_little),
		cmocka_unit_test(a_damaged_file_is_begun_anew),
		cmocka_unit_test(a_full_disk_keeps_figures_in_memory),
		cmocka_unit_test(a_file_that_does_not_open_keeps_its_hours),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
