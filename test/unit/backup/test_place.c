/*
 * test_place.c
 *	  Copies in --archive-dir, where other members store theirs too.
 *
 * test/unit/backup/test_place.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <ftw.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../../../src/backend/backup/archiver/lanes_int.h"
#include "../../../src/backend/backup/catalog/storage_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/part_fixture.h"
#include "base/format/part.h"
#include "base/port/clock.h"
#include "base/port/fs.h"
#include "etcdformat/bolt/digest.h"
#include "etcdformat/bolt/format.h"

#define HOUR 3600
#define OWN_INDEX 100

static char directory[] = "/tmp/rusd-place.XXXXXX";
static char own_path[128]; /* the backup that waits for its copy */
static char own_name[PART_NAME_BYTES];

static HistoryIdentity own_identity;
static char archive[64];
static ArchiveSettings own_settings;
static Destination own_place;
static ArchiveView own_view;
static MemberPosition own_position;

static void
read_position(MemberPosition *position)
{
	*position = own_position;
}

static void
read_identity(HistoryIdentity *identity)
{
	*identity = own_identity;
}

static const char *
path_of(const char *name)
{
	static char path[128];

	(void) snprintf(path, sizeof(path), "%s/archive/%s", directory, name);
	return path;
}

/* Makes a backup that was written so many seconds ago. */
static void
make_file(const char *path, int age)
{
	time_t written = (time_t) (clock_os.wall_ns(&clock_os) / NS_PER_S) - age;
	const struct timespec times[] = {{.tv_sec = written}, {.tv_sec = written}};
	int file = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	Digest *digest = digest_begin();
	uint8_t bytes[512 + 32] = {0};

	assert_true(file >= 0);
	memcpy(bytes + 16, &(uint32_t){BOLT_MAGIC}, sizeof(uint32_t));
	digest_add(digest, bytes, 512);
	digest_end(digest, bytes + 512);
	assert_int_equal(write(file, bytes, sizeof(bytes)), sizeof(bytes));
	assert_int_equal(futimens(file, times), 0);
	assert_int_equal(close(file), 0);
}

static bool
is_there(const char *name)
{
	return access(path_of(name), F_OK) == 0;
}

static int
set_up(void **state)
{
	(void) state;
	backup_name(own_name, OWN_INDEX);
	own_identity = (HistoryIdentity){.history.id = 3, .is_member = true};
	own_view = (ArchiveView){.pause_ns = 0};
	own_position = (MemberPosition){.applied = {2 * OWN_INDEX, 5}};
	own_settings = (ArchiveSettings){.kind = &archive_kinds[ARCHIVE_TO_DIRECTORY],
									 .staging = storage_directory(directory),
									 .cluster_id = 1,
									 .read_identity = read_identity,
									 .read_position = read_position,
									 .quota_bytes = UINT64_MAX,
									 .interval_ns = 24 * HOUR * NS_PER_S};
	own_place = (Destination){
		.settings = &own_settings, .storage = storage_directory(archive), .view = &own_view};
	own_place.storage.writer_id = 2;
	memcpy(strchr(directory, '.') + 1, "XXXXXX", 6);
	if (mkdtemp(directory) == NULL || mkdir(path_of(""), 0700) != 0)
		return -1;
	(void) snprintf(own_path, sizeof(own_path), "%s/%s", directory, own_name);
	(void) snprintf(archive, sizeof(archive), "%s/archive", directory);
	return 0;
}

static int
remove_one(const char *path, const struct stat *about, int kind, struct FTW *place)
{
	(void) about;
	(void) kind;
	(void) place;
	return remove(path);
}

static int
tear_down(void **state)
{
	(void) state;
	return nftw(directory, remove_one, 8, FTW_DEPTH | FTW_PHYS);
}

static bool
copy_backup(bool is_wanted)
{
	own_place.is_wanted = is_wanted;
	own_place.file = own_name;
	return destination_run(&own_place, &(Job){.kind = SEND_BACKUP,
											  .files = {{.last_index = OWN_INDEX}}}) == SEND_DONE;
}

typedef struct Case
{
	uint64_t index; /* of another member's backup */
	int age;        /* how long ago that backup was stored, in seconds */
	int own_age;    /* how long ago this member took its own one */
	bool is_wanted;
	bool succeeds;
	bool is_stored;
} Case;

static void
one_of_several_backups_is_stored(void **state)
{
	static const Case cases[] = {
		/* Another member has just stored one. */
		{.index = 90, .age = HOUR, .succeeds = true},
		{.index = 110, .age = HOUR, .succeeds = true},
		/* It does not have the entries that are missing in the archive. */
		{.index = 90, .age = HOUR, .is_wanted = true, .succeeds = true, .is_stored = true},
		/* It has them. */
		{.index = 110, .age = HOUR, .own_age = 2 * HOUR, .is_wanted = true, .succeeds = true},
		{.index = 110, .age = 2 * HOUR, .own_age = HOUR, .is_wanted = true, .succeeds = true},
		/* The own one could not be copied for days. */
		{.index = 110, .age = 40 * HOUR, .own_age = 50 * HOUR, .succeeds = true},
		{.index = 90, .age = 40 * HOUR, .own_age = HOUR, .succeeds = true, .is_stored = true},
		/* The cluster was restored to an earlier state. */
		{.index = 210, .age = HOUR},
		{.index = 210, .age = 40 * HOUR},
		{.index = 210, .age = 40 * HOUR, .is_wanted = true},
		/* The clock was wrong. */
		{.index = 90, .age = -HOUR, .succeeds = true, .is_stored = true},
	};

	(void) state;
	for (size_t i = 0; i < lengthof(cases); i++)
	{
		const Case *now = &cases[i];
		char other[PART_NAME_BYTES];

		own_view = (ArchiveView){.pause_ns = 0};
		backup_name(other, now->index);
		make_file(path_of(other), now->age);
		make_file(own_path, now->own_age);
		assert_int_equal(copy_backup(now->is_wanted), now->succeeds);
		assert_int_equal(is_there(own_name), now->is_stored);
		(void) unlink(path_of(own_name));
		assert_int_equal(unlink(path_of(other)), 0);
	}
}

typedef bool Visit(void *arg, int folder, const char *name);
bool __real_fs_each(int at, const char *path, Visit *visit, void *arg);
bool __wrap_fs_each(int at, const char *path, Visit *visit, void *arg);

static int scans_left; /* until another member's backup arrives */
static char arriving[PART_NAME_BYTES];

bool
__wrap_fs_each(int at, const char *path, Visit *visit, void *arg)
{
	if (scans_left > 0 && --scans_left == 0)
		make_file(path_of(arriving), 1);
	return __real_fs_each(at, path, visit, arg);
}

static void
a_later_backup_may_arrive_before_any_scan(void **state)
{
	int scan = 0;

	(void) state;
	backup_name(arriving, OWN_INDEX + 1);
	make_file(own_path, 0);
	do
	{
		scans_left = ++scan;
		assert_true(copy_backup(false));
		(void) unlink(path_of(own_name));
	} while (unlink(path_of(arriving)) == 0);
	scans_left = 0;
	assert_true(scan > 2);
}

/* Whatever was copied when the process was killed, and whether or not it is copied again. */
static void
interrupted_copies_are_removed(void **state)
{
	static const char *const own[] = {".0000000000000064.db.0000000000000002",
									  ".0000000000000001-0000000000000009.part.0000000000000002"};
	static const char other[] = ".0000000000000064.db.0000000000000003";
	char covering[PART_NAME_BYTES];

	(void) state;
	for (size_t i = 0; i < lengthof(own); i++)
		make_file(path_of(own[i]), 0);
	make_file(path_of(other), 0);
	backup_name(covering, OWN_INDEX + 1);
	make_file(path_of(covering), 0);
	make_file(own_path, 0);
	assert_true(copy_backup(false));
	assert_false(is_there(own_name));
	for (size_t i = 0; i < lengthof(own); i++)
		assert_false(is_there(own[i]));
	assert_true(is_there(other));
}

#define DAY (24 * HOUR)

static const char *
backup_at(uint64_t index)
{
	static char name[PART_NAME_BYTES];

	backup_name(name, index);
	return name;
}

/* Stores a backup after those with the indexes 1, 2, ...  Returns the oldest one that is left. */
static uint64_t
oldest_after_expiry(uint32_t keep, const int *ages, void (*spoil)(void))
{
	uint64_t count = 0, oldest = OWN_INDEX;

	for (; ages[count] != 0; count++)
		make_file(path_of(backup_at(count + 1)), ages[count]);
	if (spoil != NULL)
		spoil();
	make_file(own_path, 0);
	own_settings.keep = keep;
	assert_true(copy_backup(true));
	assert_int_equal(unlink(path_of(own_name)), 0);
	for (; count > 0; count--)
		if (unlink(path_of(backup_at(count))) == 0)
			oldest = count;
	return oldest;
}

static void
truncate_third(void)
{
	assert_int_equal(truncate(path_of(backup_at(3)), 512), 0);
}

static void
corrupt_third(void)
{
	struct stat about;
	int file = open(path_of(backup_at(3)), O_WRONLY | O_CLOEXEC);

	assert_int_equal(fstat(file, &about), 0);
	assert_int_equal(write(file, "x", 1), 1);
	assert_int_equal(futimens(file, (struct timespec[]){about.st_mtim, about.st_mtim}), 0);
	close(file);
}

static void
retention_keeps_the_recovery_window(void **state)
{
	static const int daily[] = {3 * DAY + 30, 2 * DAY + 20, DAY + 10, 0};

	(void) state;
	assert_int_equal(oldest_after_expiry(0, daily, NULL), 1);
	assert_int_equal(oldest_after_expiry(1, daily, NULL), OWN_INDEX);
	assert_int_equal(oldest_after_expiry(2, daily, NULL), 3);
	assert_int_equal(oldest_after_expiry(3, daily, NULL), 2);
	assert_int_equal(oldest_after_expiry(2, daily, truncate_third), 1);
	assert_int_equal(oldest_after_expiry(2, daily, corrupt_third), 2);
	/* Extra backups. */
	assert_int_equal(oldest_after_expiry(2, (int[]){3 * DAY, DAY + HOUR, 60, 30, 0}, NULL), 2);
	/* The clock was set forward by a year, was wrong once, or is wrong on one member. */
	assert_int_equal(oldest_after_expiry(2, (int[]){367 * DAY, 366 * DAY, 365 * DAY, 0}, NULL), 2);
	assert_int_equal(oldest_after_expiry(2, (int[]){DAY + 10, 90, -365 * DAY, 30, 0}, NULL), 1);
	assert_int_equal(oldest_after_expiry(2, (int[]){90, 365 * DAY, 60, 365 * DAY, 0}, NULL), 1);
	/* Backups that are always late still expire. */
	assert_int_equal(oldest_after_expiry(2, (int[]){15 * DAY, 10 * DAY, 5 * DAY, 0}, NULL), 2);
}

static void
write_part(const char *path, PartBytes part)
{
	int file = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);

	assert_int_equal(write(file, part.data, part.length), part.length);
	close(file);
	free(part.data);
}

/* A new term begins at the entry `fork`. */
static SendResult
copy_part(uint64_t first, uint64_t last, uint64_t fork)
{
	static char name[PART_NAME_BYTES];
	char path[128];
	SendResult result;

	part_name(name, first, last);
	(void) snprintf(path, sizeof(path), "%s/%s", directory, name);
	write_part(path, part_make_behind(own_settings.cluster_id, first, last, fork, 0));
	own_place.file = name;
	own_place.sent_index = first - 1;
	result =
		destination_run(&own_place, &(Job){.kind = SEND_PARTS,
										   .files = {{.first_index = first, .last_index = last}},
										   .file_count = 1});
	own_place.sent_index = last;
	assert_int_equal(unlink(path), 0);
	return result;
}

static bool
has_gap(void)
{
	own_place.file = NULL;
	assert_int_equal(destination_run(&own_place, &(Job){.kind = SEND_CHECK}), SEND_DONE);
	return own_view.chain.has_gap;
}

static void
a_copy_with_the_same_ids_is_refused(void **state)
{
	(void) state;
	assert_int_equal(copy_part(1, 20, UINT64_MAX), SEND_DONE);
	assert_int_equal(copy_part(10, 30, 25), SEND_DONE);
	assert_false(is_there("refused-0000000000000001"));
	assert_int_equal(copy_part(21, 40, 35), SEND_FOREIGN);
	assert_true(is_there("refused-0000000000000001"));
	/* Its backups are refused too. */
	own_position.applied = (LogPoint){34, 1};
	assert_false(copy_backup(true));
	assert_int_equal(destination_run(&own_place, &(Job){.kind = SEND_CHECK}), SEND_FOREIGN);
}

static void
a_directory_without_markers_is_examined(void **state)
{
	char name[PART_NAME_BYTES];

	(void) state;
	part_name(name, 1, 10);
	write_part(path_of(name), part_make(9, 1, 10));
	assert_int_equal(copy_part(11, 20, UINT64_MAX), SEND_FOREIGN);
	write_part(path_of(name), part_make(1, 1, 10));
	own_identity.history.origin = 5;
	assert_int_equal(copy_part(11, 20, UINT64_MAX), SEND_FOREIGN);
	own_identity.history.origin = 0;
	assert_int_equal(copy_part(11, 20, UINT64_MAX), SEND_DONE);
}

static void
a_member_without_a_history_id_waits(void **state)
{
	(void) state;
	assert_int_equal(copy_part(1, 10, UINT64_MAX), SEND_DONE);
	own_identity = (HistoryIdentity){.log_term = term_tagged(2, 7), .is_member = true};
	assert_int_equal(copy_part(11, 20, UINT64_MAX), SEND_UNDECIDED);
}

static void
a_gap_is_found(void **state)
{
	(void) state;
	assert_true(has_gap());
	make_file(path_of(backup_at(5)), 0);
	assert_int_equal(copy_part(1, 10, UINT64_MAX), SEND_DONE);
	assert_false(has_gap());
	assert_int_equal(copy_part(12, 20, UINT64_MAX), SEND_DONE);
	assert_true(has_gap());
	assert_int_equal(own_view.chain.reach, 10);
	make_file(path_of(backup_at(11)), 0);
	assert_false(has_gap());
	assert_int_equal(own_view.chain.reach, 20);
	assert_int_equal(truncate(path_of("000000000000000c-0000000000000014.part"), 200), 0);
	assert_true(has_gap());
}

static void
an_old_empty_part_is_a_gap(void **state)
{
	(void) state;
	make_file(path_of(backup_at(1)), 0);
	for (uint64_t i = 1; i < 20; i++)
		assert_int_equal(copy_part(i, i, UINT64_MAX), SEND_DONE);
	assert_false(has_gap());
	assert_int_equal(truncate(path_of("0000000000000003-0000000000000003.part"), 0), 0);
	assert_true(has_gap());
}

#define SCRUBBED_PARTS 150
#define PARTS_PER_CHECK 64

/* Returns the number of checks until one finds a gap, or 0 after two whole rounds without one. */
static uint32_t
checks_until_gap(void)
{
	uint32_t end = own_view.chain.scrub.rounds + 2;

	for (uint32_t checks = 1; own_view.chain.scrub.rounds < end; checks++)
	{
		if (has_gap())
			return checks;
		assert_true(checks <= 2 * (SCRUBBED_PARTS / PARTS_PER_CHECK + 2));
	}
	return 0;
}

/* [archive-22]  With sizes in the listing, as in a bucket, one request reads many parts. */
static void
older_parts_are_scrubbed_in_rotation(void **state)
{
	char name[PART_NAME_BYTES];

	(void) state;
	make_file(path_of(backup_at(5)), 0);
	for (uint64_t i = 1; i <= SCRUBBED_PARTS; i++)
	{
		part_name(name, i, i);
		write_part(path_of(name), part_make(1, i, i));
	}
	own_place.sent_index = SCRUBBED_PARTS;
	assert_int_equal(truncate(path_of("0000000000000005-0000000000000005.part"), 100), 0);
	assert_false(has_gap());
	assert_int_equal(own_view.chain.scrub.next.first_index, 5 + PARTS_PER_CHECK);
	for (uint64_t fault = 0; fault < 12; fault++)
	{
		uint64_t index = 6 + 11 * fault;
		PartBytes part = part_make(1, index + (fault / 2 == 5), index + (fault / 2 == 5));

		own_place.storage.skips_details = fault % 2 == 0;
		assert_int_equal(checks_until_gap(), 0);
		part.data[40] ^= fault / 2 == 0;
		part.data[part.length - 1] ^= fault / 2 == 1;
		part_name(name, index, index);
		write_part(path_of(name), part);
		assert_int_equal(
			truncate(path_of(name), (off_t) (size_t[]){part.length, part.length, 0, part.length - 8,
													   part.length + 8, part.length}[fault / 2]),
			0);
		assert_int_not_equal(checks_until_gap(), 0);
		assert_true(has_gap() && own_view.chain.reach == index - 1);
		if (fault < 11)
			write_part(path_of(name), part_make(1, index, index));
		else
			make_file(path_of(backup_at(index)), 0);
	}
	assert_int_equal(checks_until_gap(), 0);
}

#define OLD_PART "0000000000000002-0000000000000002.part"

/* As a crypt remote does for a part whose ciphertext has changed. */
static bool
get_all_but_one(Storage *storage, const char *place, const char *names, uint64_t offset,
				uint64_t bytes, StorageSink *sink, void *arg)
{
	return storage_directory(archive).ops->get(storage, place, names, offset, bytes, sink, arg) &&
		   (strstr(names, OLD_PART) == NULL || storage_fail(storage, "unexpected EOF"));
}

/* Starts an archiver whose parts up to OWN_INDEX have left its queue. */
static Archiver
start_archiver(uint64_t durable_ns)
{
	own_position = (MemberPosition){
		.applied = {OWN_INDEX, 2}, .revision = 7, .election_term = 5, .has_leader = true};
	return (Archiver){.settings = own_settings,
					  .schedule = schedule_begin(durable_ns, 0),
					  .facts = {.own = own_position,
								.has_identity = true,
								.identity = own_identity,
								.free_bytes = -1,
								.queue.next_index = OWN_INDEX + 1}};
}

/* Runs the next check, and returns the revision that is then reported as archived. */
static int64_t
check_and_report(Archiver *archiver, SendResult expected)
{
	Destination place;

	while (lanes_next(archiver).kind != ACTION_START)
		archiver->facts.now_ns += NS_PER_S;
	place = lanes_describe(archiver, LANE_MAIN, &own_view);
	assert_int_equal(destination_run(&place, &archiver->lanes[LANE_MAIN]), expected);
	lanes_finish(archiver, LANE_MAIN, expected, &own_view);
	return archiver_status(archiver).archived.revision;
}

/* [archive-22]  A restart neither brings the report back, nor loses a postponed backup. */
static void
an_unreadable_part_is_not_reported_as_archived(void **state)
{
	StorageOps failing = *own_place.storage.ops;
	char name[PART_NAME_BYTES];
	Archiver archiver;

	(void) state;
	make_file(path_of(backup_at(1)), 0);
	for (uint64_t first = 1, last; first <= OWN_INDEX; first = last + 1)
	{
		last = first < 20 ? first : OWN_INDEX;
		part_name(name, first, last);
		write_part(path_of(name), part_make(1, first, last));
	}
	own_settings.storage = own_place.storage;
	archiver = start_archiver(0);
	assert_int_equal(check_and_report(&archiver, SEND_DONE), 7);

	failing.get = get_all_but_one;
	own_settings.storage.ops = &failing;
	archiver = start_archiver(0);
	archiver.repair_at_ns = HOUR * NS_PER_S;
	for (int check = 1; check <= UNREADABLE_AFTER_FAILURES + 1; check++)
	{
		assert_int_equal(archiver.schedule.durable_ns, 0);
		assert_int_equal(check_and_report(&archiver, check < UNREADABLE_AFTER_FAILURES ? SEND_FAILED
																					   : SEND_DONE),
						 0);
	}
	assert_int_equal(archiver.view.chain.reach, 1);
	assert_false(schedule_is_pending(&archiver.schedule));

	/* The next round may take long to reach the part. */
	own_settings.storage = own_place.storage;
	archiver = start_archiver(archiver.schedule.durable_ns);
	assert_true(schedule_is_pending(&archiver.schedule));
	assert_int_equal(check_and_report(&archiver, SEND_DONE), 0);
}

/* [archive-10]  In a full bucket, the backup that replaces the part needs that space. */
static void
an_unreadable_part_does_not_prevent_expiry(void **state)
{
	StorageOps failing = *own_place.storage.ops;

	(void) state;
	make_file(path_of(backup_at(1)), 30 * HOUR);
	for (uint64_t i = 1; i <= 3; i++)
		assert_int_equal(copy_part(i, i, UINT64_MAX), SEND_DONE);
	make_file(path_of(backup_at(3)), 0);
	failing.get = get_all_but_one;
	own_place.storage.ops = &failing;
	own_place.file = NULL;
	own_settings.keep = 1;
	for (int check = 1; check <= UNREADABLE_AFTER_FAILURES; check++)
	{
		assert_true(is_there(backup_at(1)));
		assert_int_equal(destination_run(&own_place, &(Job){.kind = SEND_CHECK, .expires = true}),
						 check < UNREADABLE_AFTER_FAILURES ? SEND_FAILED : SEND_DONE);
	}
	assert_false(is_there(backup_at(1)));
}

static void
an_archive_ahead_of_the_leader_is_refused(void **state)
{
	(void) state;
	assert_int_equal(copy_part(100, 110, 105), SEND_DONE);
	own_view = (ArchiveView){.pause_ns = 0};
	own_position = (MemberPosition){
		.applied = {20, 1}, .last_index = 20, .election_term = 3, .has_leader = true};
	assert_int_equal(copy_part(11, 20, UINT64_MAX), SEND_UNDECIDED);
	own_position.is_leader = true;
	own_settings.deposed_ns = UINT64_MAX;
	assert_int_equal(copy_part(11, 20, UINT64_MAX), SEND_UNDECIDED);
	own_settings.deposed_ns = 0;
	assert_int_equal(copy_part(11, 20, UINT64_MAX), SEND_FOREIGN);
}

static void
a_backup_beyond_all_parts_is_not_trusted_at_startup(void **state)
{
	(void) state;
	assert_int_equal(copy_part(1, 10, UINT64_MAX), SEND_DONE);
	make_file(path_of(backup_at(12)), 1);
	own_view = (ArchiveView){.pause_ns = 0};
	assert_int_equal(copy_part(11, 20, UINT64_MAX), SEND_DONE);
	assert_true(has_gap());
	make_file(own_path, 0);
	assert_true(copy_backup(false));
	assert_false(has_gap());
}

/* The archive ends with entry 10 of term 2.  This member is in term 9, and has staged 11 to 20. */
static SendResult
check_after_restart(uint64_t staged_term, bool has_skipped)
{
	char name[PART_NAME_BYTES], path[128];

	part_name(name, 1, 10);
	write_part(path_of(name), part_make_in_term(1, 1, 10, term_tagged(2, 1)));
	part_name(name, 11, 20);
	(void) snprintf(path, sizeof(path), "%s/%s", directory, name);
	write_part(path, part_make_in_term(1, 11, 20, staged_term));
	own_view = (ArchiveView){.pause_ns = 0};
	own_position.applied.term = term_tagged(9, 1);
	own_place.sent_index = 10;
	own_place.has_skipped = has_skipped;
	return destination_run(&own_place, &(Job){.kind = SEND_CHECK});
}

static void
discarded_parts_do_not_hide_a_rollback(void **state)
{
	(void) state;
	assert_int_equal(check_after_restart(term_tagged(3, 1), true), SEND_DONE);
	assert_int_equal(check_after_restart(term_tagged(2, 5), true), SEND_FOREIGN);
	/* Now the directory has a refusal. */
	assert_int_equal(check_after_restart(term_tagged(3, 1), true), SEND_FOREIGN);
	assert_int_equal(check_after_restart(term_tagged(3, 1), false), SEND_DONE);
	assert_int_equal(check_after_restart(term_tagged(2, 1), true), SEND_DONE);
}

static void
expiry_keeps_the_last_part(void **state)
{
	(void) state;
	assert_int_equal(copy_part(1, 10, UINT64_MAX), SEND_DONE);
	assert_int_equal(copy_part(11, 20, UINT64_MAX), SEND_DONE);
	make_file(path_of(backup_at(22)), DAY);
	make_file(path_of(backup_at(25)), 0);
	assert_true(archived_expire(&own_place.storage, "", NS_PER_S, 1, 0));
	assert_false(is_there(backup_at(22)) || is_there("0000000000000001-000000000000000a.part"));
	assert_true(is_there("000000000000000b-0000000000000014.part"));
}

static void
expire_in_check(uint32_t keep)
{
	own_settings.keep = keep;
	own_place.file = NULL;
	assert_int_equal(destination_run(&own_place, &(Job){.kind = SEND_CHECK, .expires = true}),
					 SEND_DONE);
}

static void
expiry_without_a_new_backup_keeps_one_that_restores(void **state)
{
	(void) state;
	assert_int_equal(copy_part(1, 10, UINT64_MAX), SEND_DONE);
	for (int i = 1; i <= 3; i++)
		make_file(path_of(backup_at((uint64_t) i)), (4 - i) * DAY);
	corrupt_third();
	/* This one may stem from before a rollback. */
	make_file(path_of(backup_at(12)), 0);
	own_view = (ArchiveView){.pause_ns = 0};
	expire_in_check(3);
	assert_true(is_there(backup_at(1)));
	expire_in_check(1);
	assert_false(is_there(backup_at(1)));
	assert_true(is_there(backup_at(2)));
}

static void
listing_and_expiry_are_bounded(void **state)
{
	const uint64_t count = 2 * ARCHIVED_PARTS_MAX + 10;
	ArchivedFiles newest = {.prefers_newest = true}, left = {.count = 0};
	char name[PART_NAME_BYTES];

	(void) state;
	for (uint64_t i = 1; i <= count; i++)
	{
		part_name(name, i, i);
		assert_int_equal(mknod(path_of(name), S_IFREG | 0600, 0), 0);
	}
	make_file(path_of(backup_at(count - 2)), 0);
	assert_true(archived_list(&own_place.storage, "", &newest));
	assert_int_equal(newest.count, ARCHIVED_PARTS_MAX + 1);
	assert_int_equal(archived_reach(&newest, count - ARCHIVED_PARTS_MAX), count);
	assert_true(archived_expire(&own_place.storage, "", NS_PER_S, 1, 0));
	assert_true(archived_list(&own_place.storage, "", &left));
	assert_int_equal(left.count, 4);
	free(newest.files);
	free(left.files);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(one_of_several_backups_is_stored),
		TEST(a_later_backup_may_arrive_before_any_scan),
		TEST(interrupted_copies_are_removed),
		TEST(retention_keeps_the_recovery_window),
		TEST(a_copy_with_the_same_ids_is_refused),
		TEST(a_directory_without_markers_is_examined),
		TEST(a_member_without_a_history_id_waits),
		TEST(a_gap_is_found),
		TEST(an_old_empty_part_is_a_gap),
		TEST(older_parts_are_scrubbed_in_rotation),
		TEST(an_unreadable_part_is_not_reported_as_archived),
		TEST(an_unreadable_part_does_not_prevent_expiry),
		TEST(an_archive_ahead_of_the_leader_is_refused),
		TEST(a_backup_beyond_all_parts_is_not_trusted_at_startup),
		TEST(expiry_without_a_new_backup_keeps_one_that_restores),
		TEST(discarded_parts_do_not_hide_a_rollback),
		TEST(expiry_keeps_the_last_part),
		TEST(listing_and_expiry_are_bounded),
	};

	return cmocka_run_group_tests_name("place", tests, NULL, NULL);
}
