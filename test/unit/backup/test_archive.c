/*
 * test_archive.c
 *	  A directory of the archive: which backup and which parts a restore takes, and what it refuses.
 *
 * test/unit/backup/test_archive.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <ftw.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../fixtures/bolt_fixture.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/part_fixture.h"
#include "backup/restore/archive.h"
#include "etcdformat/bolt/schema.h"

#define CLUSTER 7

static char folder[] = "/tmp/test_archive.XXXXXX";

static int
set_up(void **state)
{
	(void) state;
	(void) snprintf(folder + strlen("/tmp/test_archive."), 7, "XXXXXX");
	return mkdtemp(folder) == NULL;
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
	return nftw(folder, remove_one, 8, FTW_DEPTH | FTW_PHYS);
}

static void
write_file(const char *name, const void *bytes, size_t length)
{
	char path[PATH_MAX];
	int file;

	(void) snprintf(path, sizeof(path), "%s/%s", folder, name);
	file = open(path, O_WRONLY | O_CREAT | O_TRUNC, 0600);
	assert_true(file >= 0);
	assert_int_equal(write(file, bytes, length), (ssize_t) length);
	close(file);
}

static void
put_part(PartBytes part, uint64_t first, uint64_t last, size_t cut)
{
	char name[PART_NAME_BYTES];

	part_name(name, first, last);
	write_file(name, part.data, part.length - cut);
	free(part.data);
}

/* cut: so many bytes are missing at the end. */
static void
add_part(uint64_t cluster_id, uint64_t first, uint64_t last, size_t cut)
{
	put_part(part_make(cluster_id, first, last), first, last, cut);
}

/* A database without keys.  A compaction tells which revision it has. */
static void
add_backup_of(uint64_t index, uint64_t revision)
{
	static TestFile file;
	char name[PART_NAME_BYTES];
	uint8_t number[SCHEMA_REVISION_MAX], bucket[256];
	const SchemaRevision newest_change = {.main = revision};
	const TestPair compaction = {.key = SCHEMA_META_FINISHED,
								 .value = (const char *) number,
								 .value_length = schema_put_revision(number, &newest_change)};
	const TestPair meta = {.key = schema_bucket_names[SCHEMA_META],
						   .value = (const char *) bucket,
						   .value_length = file_small_bucket(bucket, &compaction, 1),
						   .is_bucket = true};

	for (uint64_t page = 0; page < 2; page++)
		file_put_meta(&file, page, page, 2);
	file_put_leaf(&file, 2, 0, &meta, 1);
	backup_name(name, index);
	write_file(name, &file, sizeof(file));
}

static void
add_backup(uint64_t index)
{
	add_backup_of(index, 10 * index);
}

/* The parts that are needed behind the index, as "first-last ..."; or what is wrong. */
static const char *
choose(uint64_t index, RestoreTarget target)
{
	static char text[600];
	Archive archive;

	text[0] = '\0';
	assert_int_equal(archive_open(&archive, folder, target), RUSD_OK);
	if (archive_check(&archive, index, CLUSTER) != RUSD_OK)
		(void) snprintf(text, sizeof(text), "%s", archive.message + strlen(folder));
	else
		for (uint32_t i = 0; i < archive.part_count; i++)
			(void) snprintf(text + strlen(text), sizeof(text) - strlen(text),
							"%" PRIu64 "-%" PRIu64 " ", archive.parts[i].first_index,
							archive.parts[i].last_index);
	archive_close(&archive);
	return text;
}

static const RestoreTarget newest = {.revision = 0};

static void
the_log_behind_the_backup_is_taken(void **state)
{
	(void) state;
	add_part(CLUSTER, 1, 10, 0);
	add_part(CLUSTER, 11, 20, 0);
	add_part(CLUSTER, 21, 30, 0);
	assert_string_equal(choose(0, newest), "1-10 11-20 21-30 ");
	assert_string_equal(choose(10, newest), "11-20 21-30 ");
	assert_string_equal(choose(11, newest), "11-20 21-30 ");
	assert_string_equal(choose(30, newest), "");
	/* The point at 15 tells revision 150. */
	assert_string_equal(choose(5, (RestoreTarget){.revision = 150}), "1-10 11-20 ");
	/* The next point, at 15, is later than that.  So the point at 10 is the last one. */
	assert_string_equal(choose(5, (RestoreTarget){.wall_ms = 14999}), "1-10 11-20 ");
}

static const char *
oldest(void)
{
	static char path[PATH_MAX];
	Archive archive;

	assert_int_equal(archive_open(&archive, folder, newest), RUSD_OK);
	assert_int_equal(archive_find_oldest(&archive, path), RUSD_OK);
	archive_close(&archive);
	return strrchr(path, '/') + 1;
}

/* Changes are listed from the oldest backup on, unless a part behind it is missing. */
static void
the_oldest_backup_with_all_of_its_log_is_found(void **state)
{
	char name[PART_NAME_BYTES];

	(void) state;
	add_backup(5);
	add_backup(12);
	add_backup(25);
	add_part(CLUSTER, 1, 10, 0);
	add_part(CLUSTER, 11, 20, 0);
	add_part(CLUSTER, 21, 30, 0);
	backup_name(name, 5);
	assert_string_equal(oldest(), name);
	add_part(CLUSTER, 41, 50, 0);
	backup_name(name, 25);
	assert_string_equal(oldest(), name);
	add_backup(40);
	backup_name(name, 40);
	assert_string_equal(oldest(), name);
}

/* Members that join, or come back, begin where their log begins. */
static void
parts_may_overlap(void **state)
{
	(void) state;
	add_part(CLUSTER, 1, 10, 0);
	add_part(CLUSTER, 7, 14, 0);
	add_part(CLUSTER, 7, 20, 0);
	add_part(CLUSTER, 15, 20, 0);
	assert_string_equal(choose(0, newest), "1-10 7-20 ");
}

static void
a_missing_part_is_named(void **state)
{
	(void) state;
	add_part(CLUSTER, 1, 10, 0);
	add_part(CLUSTER, 21, 30, 0);
	assert_string_equal(choose(0, newest), ": the WAL part with entries b to 14 is missing");
	assert_string_equal(choose(20, newest), "21-30 ");
	/* Nothing behind the target is needed. */
	assert_string_equal(choose(0, (RestoreTarget){.revision = 90}), "1-10 ");
	assert_string_equal(choose(0, (RestoreTarget){.wall_ms = 5000}), "1-10 ");
	/* The missing part tells what was written up to then. */
	assert_string_equal(choose(0, (RestoreTarget){.wall_ms = 15000}),
						": the WAL part with entries b to 14 is missing");
}

static void
a_damaged_part_is_named(void **state)
{
	(void) state;
	add_part(CLUSTER, 1, 10, 0);
	add_part(CLUSTER, 11, 20, 3);
	assert_string_equal(choose(0, newest),
						"/000000000000000b-0000000000000014.part: file is truncated");
	assert_string_equal(choose(0, (RestoreTarget){.revision = 90}), "1-10 ");
	write_file("000000000000000b-0000000000000014.part", "", 0);
	assert_string_equal(choose(0, newest),
						"/000000000000000b-0000000000000014.part: file is empty");
}

static void
a_part_of_another_cluster_is_named(void **state)
{
	(void) state;
	add_part(CLUSTER + 1, 1, 10, 0);
	assert_string_equal(
		choose(0, newest),
		"/0000000000000001-000000000000000a.part: file belongs to cluster 8, the backup to 7");
}

static uint64_t
backup_for(RestoreTarget target)
{
	char path[PATH_MAX];
	Archive archive;
	uint64_t index = 0;

	assert_int_equal(archive_open(&archive, folder, target), RUSD_OK);
	if (archive_find_backup(&archive, path) == RUSD_OK)
		assert_true(backup_parse(strrchr(path, '/') + 1, &index));
	archive_close(&archive);
	return index;
}

static void
the_newest_backup_before_the_target_is_taken(void **state)
{
	(void) state;
	assert_int_equal(backup_for(newest), 0);
	add_part(CLUSTER, 1, 20, 0);
	add_part(CLUSTER, 21, 40, 0);
	add_backup(9);
	add_backup(24);
	assert_int_equal(backup_for(newest), 24);
	/* The points at 20 and 25 have the times 20,000 and 25,000. */
	assert_int_equal(backup_for((RestoreTarget){.wall_ms = 24999}), 9);
	assert_int_equal(backup_for((RestoreTarget){.wall_ms = 25000}), 24);
	assert_int_equal(backup_for((RestoreTarget){.revision = 239}), 9);
	assert_int_equal(backup_for((RestoreTarget){.revision = 240}), 24);
	assert_int_equal(backup_for((RestoreTarget){.revision = 89}), 0);
	assert_int_equal(backup_for((RestoreTarget){.wall_ms = 4000}), 0);
}

static void
a_backup_that_cannot_be_read_is_named(void **state)
{
	char path[PATH_MAX];
	Archive archive;

	(void) state;
	write_file("0000000000000018.db", "cut off", 7);
	assert_int_equal(archive_open(&archive, folder, newest), RUSD_OK);
	assert_int_not_equal(archive_find_backup(&archive, path), RUSD_OK);
	assert_non_null(strstr(archive.message, "0000000000000018.db: "));
	archive_close(&archive);
	/* An older one will do. */
	add_backup(9);
	assert_int_equal(backup_for(newest), 9);
}

/* A backup that holds more than was asked for cannot be used. */
static void
a_backup_behind_the_target_is_refused(void **state)
{
	(void) state;
	add_part(CLUSTER, 1, 40, 0);
	assert_non_null(strstr(choose(24, (RestoreTarget){.wall_ms = 21000}), "use an older one"));
	assert_string_equal(choose(19, (RestoreTarget){.wall_ms = 21000}), "1-40 ");
}

/* The last entry that a restore to this time applies, or what is wrong. */
static const char *
end_for(uint64_t wall_ms)
{
	static char text[600];
	Archive archive;

	assert_int_equal(archive_open(&archive, folder, (RestoreTarget){.wall_ms = wall_ms}), RUSD_OK);
	if (archive_check(&archive, 0, CLUSTER) == RUSD_OK)
		(void) snprintf(text, sizeof(text), "%" PRIu64, archive.stop_index);
	else
		(void) snprintf(text, sizeof(text), "%s", archive.message + strlen(folder));
	archive_close(&archive);
	return text;
}

/*
 * Parts that begin with these entries, up to 60.  From the entry 30 on another member leads.  Its
 * clock is behind.
 */
static void
add_parts(const uint64_t *begins, uint64_t behind_ms)
{
	for (; *begins < 60; begins++)
		put_part(part_make_behind(CLUSTER, begins[0], begins[1] - 1, 30, behind_ms), begins[0],
				 begins[1] - 1, 0);
}

static const uint64_t new_part[] = {1, 11, 21, 30, 41, 61};
static const uint64_t within_part[] = {1, 11, 21, 41, 61};
static const uint64_t one_part[] = {1, 61};

/* After the point at 25 comes one with the time 10,000. */
static void
a_time_that_came_twice_is_refused(void **state)
{
	const uint64_t *const all[] = {new_part, within_part, one_part};

	(void) state;
	for (size_t i = 0; i < lengthof(all); i++)
	{
		add_parts(all[i], 20000);
		assert_string_equal(end_for(9999), "5");
		assert_string_equal(end_for(19999),
							": the target time is ambiguous because of clock skew, first at "
							"revision 150 and last at revision 350: use --to-revision");
		assert_non_null(strstr(end_for(10000), "at revision 100 and last at revision 300:"));
		assert_non_null(strstr(end_for(24999), "at revision 200 and last at revision 400:"));
		assert_string_equal(end_for(25000), "45");
		assert_string_equal(end_for(29999), "45");
		assert_int_equal(backup_for((RestoreTarget){.wall_ms = 19999}), 0);
		assert_int_equal(tear_down(NULL), 0);
		assert_int_equal(set_up(NULL), 0);
	}
}

/* The archive begins while the clock is ahead.  The time was before that, or it comes later. */
static void
a_time_before_the_archive_may_come_again(void **state)
{
	(void) state;
	add_parts((const uint64_t[]){21, 61}, 20000);
	assert_non_null(strstr(end_for(19999), "at revision 250 and last at revision 350:"));
}

/* After the point at 25 comes one with the time 24,000. */
static void
clocks_may_differ_a_little(void **state)
{
	const uint64_t *const all[] = {new_part, within_part, one_part};

	(void) state;
	for (size_t i = 0; i < lengthof(all); i++)
	{
		add_parts(all[i], 6000);
		assert_string_equal(end_for(23999), "20");
		assert_string_equal(end_for(24999), "20");
		assert_string_equal(end_for(25000), "30");
		assert_int_equal(tear_down(NULL), 0);
		assert_int_equal(set_up(NULL), 0);
	}
}

/* The first and the last point of the part do not show it. */
static void
a_jump_of_the_clock_ends_no_restore(void **state)
{
	(void) state;
	put_part(part_make_jumping(CLUSTER, 1, 40, 15), 1, 40, 0);
	add_part(CLUSTER, 41, 60, 0);
	assert_string_equal(end_for(44999), "40");
	add_backup(24);
	assert_int_equal(backup_for((RestoreTarget){.wall_ms = 44999}), 24);
}

/* The same entries in two parts are no time that goes back. */
static void
overlapping_parts_pass_a_time_once(void **state)
{
	(void) state;
	add_part(CLUSTER, 1, 40, 0);
	add_part(CLUSTER, 11, 50, 0);
	add_part(CLUSTER, 11, 60, 0);
	add_part(CLUSTER, 41, 60, 0);
	assert_string_equal(end_for(34999), "30");
	assert_string_equal(end_for(44999), "40");
	assert_string_equal(end_for(54999), "50");
}

static void
two_histories_are_not_mixed(void **state)
{
	Archive archive;

	(void) state;
	add_part(CLUSTER, 1, 10, 0);
	add_part(CLUSTER, 11, 20, 0);
	put_part(part_make_behind(CLUSTER, 11, 30, 15, 0), 11, 30, 0);
	add_part(CLUSTER, 31, 40, 0);
	assert_non_null(strstr(choose(0, newest), "belong to different histories"));
	assert_string_equal(choose(0, (RestoreTarget){.revision = 50}), "1-10 ");
	assert_int_equal(archive_open(&archive, folder, newest), RUSD_OK);
	assert_int_equal(archive_check_term(&archive, 35, 1), RUSD_OK);
	assert_int_equal(archive_check_term(&archive, 35, 2), RUSD_INVALID);
	assert_int_equal(archive_check(&archive, 35, CLUSTER), RUSD_OK);
	assert_int_equal(archive.fork_index, 11);
	archive_close(&archive);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(the_log_behind_the_backup_is_taken),
		TEST(the_oldest_backup_with_all_of_its_log_is_found),
		TEST(parts_may_overlap),
		TEST(two_histories_are_not_mixed),
		TEST(a_missing_part_is_named),
		TEST(a_damaged_part_is_named),
		TEST(a_part_of_another_cluster_is_named),
		TEST(the_newest_backup_before_the_target_is_taken),
		TEST(a_backup_that_cannot_be_read_is_named),
		TEST(a_backup_behind_the_target_is_refused),
		TEST(a_time_that_came_twice_is_refused),
		TEST(a_time_before_the_archive_may_come_again),
		TEST(clocks_may_differ_a_little),
		TEST(a_jump_of_the_clock_ends_no_restore),
		TEST(overlapping_parts_pass_a_time_once),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
