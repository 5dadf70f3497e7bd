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
#include "backup/catalog/archive.h"
#include "backup/catalog/summary.h"
#include "base/port/clock.h"
#include "etcdformat/bolt/digest.h"
#include "etcdformat/bolt/schema.h"

#define CLUSTER 7

static char folder[] = "/tmp/test_archive.XXXXXX";
static char subdirectory[CATALOG_NAME_BYTES]; /* where new files go */
static uint32_t parts_max;
static Archive archive;
static char warnings[4096];

static int
set_up(void **state)
{
	(void) state;
	(void) snprintf(folder + strlen("/tmp/test_archive."), 7, "XXXXXX");
	subdirectory[0] = '\0';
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

	(void) snprintf(path, sizeof(path), "%s/%s%s%s", folder, subdirectory,
					*catalog_directory(subdirectory) != '\0' ? "/" : "", name);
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
static Bytes
make_backup(uint64_t index, uint64_t term)
{
	static TestFile backup;
	uint8_t numbers[3][SCHEMA_NUMBER_BYTES], revision[SCHEMA_REVISION_MAX], bucket[512];
	size_t length = schema_put_revision(revision, &(SchemaRevision){.main = 10 * index});
	const TestPair pairs[] = {
		{.key = SCHEMA_META_INDEX, .value = (const char *) numbers[0], .value_length = 8},
		{.key = SCHEMA_META_FINISHED, .value = (const char *) revision, .value_length = length},
		{.key = SCHEMA_META_CLUSTER, .value = (const char *) numbers[1], .value_length = 8},
		{.key = SCHEMA_META_TERM, .value = (const char *) numbers[2], .value_length = 8}};
	TestPair meta = {
		.key = schema_bucket_names[SCHEMA_META], .value = (const char *) bucket, .is_bucket = true};
	Digest *digest = digest_begin();

	schema_put_number(numbers[0], index);
	schema_put_number(numbers[1], CLUSTER);
	schema_put_number(numbers[2], term);
	meta.value_length = file_small_bucket(bucket, pairs, lengthof(pairs));
	for (uint64_t page = 0; page < 2; page++)
		file_put_meta(&backup, page, page, 2);
	file_put_leaf(&backup, 2, 0, &meta, 1);
	digest_add(digest, backup.pages, sizeof(backup.pages));
	digest_end(digest, backup.digest);
	return (Bytes){(const uint8_t *) &backup, sizeof(backup)};
}

static void
add_backup(uint64_t index)
{
	Bytes backup = make_backup(index, 1);
	char name[PART_NAME_BYTES];

	backup_name(name, index);
	write_file(name, backup.data, backup.length);
}

static void
note_warning(const char *text)
{
	(void) snprintf(warnings + strlen(warnings), sizeof(warnings) - strlen(warnings), "%s\n", text);
}

static Status
open_archive(BoltFile *file, RestoreTarget target, ArchivePurpose purpose)
{
	static Storage storage;
	static Catalog catalog;

	archive_close(&archive);
	catalog_free(&catalog);
	storage = storage_directory(folder);
	assert_true(catalog_read(&catalog, &storage, NULL));
	archive = (Archive){.catalog = &catalog,
						.target = target,
						.purpose = purpose,
						.warn = note_warning,
						.file = file,
						.parts_max = parts_max};
	warnings[0] = '\0';
	return archive_open(&archive);
}

/* Every entry must come once, and in order. */
static Status
apply_entry(void *arg, const WalRecordHeader *record)
{
	(void) arg;
	archive.revision += 10;
	assert_int_equal(archive.revision, 10 * record->index);
	return RUSD_OK;
}

/* Returns the last entry that is applied, or what is wrong without the advice. */
static const char *
replay(Status status)
{
	static char text[ARCHIVE_MESSAGE_BYTES];
	char *advice;

	archive.revision = 10 * (int64_t) archive.index;
	if (status == RUSD_OK)
		status = archive_replay(&archive, apply_entry, NULL);
	(void) snprintf(text, sizeof(text), "%s%" PRId64, status == RUSD_END ? "only " : "",
					archive.revision / 10);
	if (status != RUSD_OK && status != RUSD_END)
		(void) snprintf(text, sizeof(text), "%s", archive.message + strlen(folder));
	if ((advice = strstr(text, "; the last revision")) != NULL)
		*advice = '\0';
	return text;
}

static const char *
replay_after(uint64_t index, uint64_t term, RestoreTarget target)
{
	static BoltFile file;

	assert_int_equal(bolt_open_bytes(&file, make_backup(index, term)), RUSD_OK);
	return replay(open_archive(&file, target, PURPOSE_MANUAL));
}

static const char *
choose(uint64_t index, RestoreTarget target)
{
	return replay_after(index, 1, target);
}

static const RestoreTarget newest = {.revision = 0};

static void
the_log_behind_the_backup_is_taken(void **state)
{
	(void) state;
	add_part(CLUSTER, 1, 10, 0);
	add_part(CLUSTER, 11, 20, 0);
	add_part(CLUSTER, 21, 30, 0);
	assert_string_equal(choose(0, newest), "30");
	assert_string_equal(choose(10, newest), "30");
	assert_string_equal(choose(11, newest), "30");
	assert_string_equal(choose(30, newest), "30");
	/* The point at 15 tells revision 150. */
	assert_string_equal(choose(5, (RestoreTarget){.revision = 150}), "15");
	/* The next point, at 15, is later than that.  So the point at 10 is the last one. */
	assert_string_equal(choose(5, (RestoreTarget){.wall_ms = 14999}), "10");
}

static const char *
oldest(void)
{
	(void) open_archive(NULL, newest, PURPOSE_CHANGES);
	return archive.backup.name;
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
	assert_string_equal(choose(0, newest), "20");
}

static void
a_missing_part_is_named(void **state)
{
	(void) state;
	add_part(CLUSTER, 1, 10, 0);
	add_part(CLUSTER, 21, 30, 0);
	assert_string_equal(choose(0, newest), ": the WAL part with entries b to 14 is missing");
	assert_non_null(strstr(archive.message, "--to-revision 100"));
	assert_string_equal(choose(20, newest), "30");
	/* Nothing behind the target is needed. */
	assert_string_equal(choose(0, (RestoreTarget){.revision = 90}), "9");
	assert_string_equal(choose(0, (RestoreTarget){.wall_ms = 5000}), "5");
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
	assert_string_equal(choose(0, (RestoreTarget){.revision = 90}), "9");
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
	return open_archive(NULL, target, PURPOSE_MANUAL) == RUSD_OK ? archive.index : 0;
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
	(void) state;
	write_file("0000000000000018.db", "cut off", 7);
	assert_int_equal(open_archive(NULL, newest, PURPOSE_MANUAL), RUSD_DAMAGED);
	assert_non_null(strstr(archive.message, "0000000000000018.db: "));
	/* An older one will do. */
	add_backup(9);
	assert_int_equal(open_archive(NULL, newest, PURPOSE_KEYS), RUSD_OK);
	assert_non_null(strstr(warnings, "may not be the latest state"));
	/* [restore-7] */
	for (ArchivePurpose purpose = PURPOSE_MANUAL; purpose <= PURPOSE_UNATTENDED; purpose++)
	{
		assert_non_null(strstr(replay(open_archive(NULL, newest, purpose)), "a later backup"));
		assert_non_null(strstr(archive.message, "to-revision 90"));
		assert_string_equal(replay(open_archive(NULL, (RestoreTarget){.revision = 90}, purpose)),
							"9");
	}
	add_part(CLUSTER, 1, 30, 0);
	assert_string_equal(replay(open_archive(NULL, newest, PURPOSE_UNATTENDED)), "30");
	assert_int_equal(open_archive(NULL, newest, PURPOSE_REHEARSAL), RUSD_DAMAGED);
}

/* A backup that holds more than was asked for cannot be used. */
static void
a_backup_behind_the_target_is_refused(void **state)
{
	(void) state;
	add_part(CLUSTER, 1, 40, 0);
	assert_non_null(strstr(choose(24, (RestoreTarget){.wall_ms = 21000}), "use an older one"));
	assert_string_equal(choose(19, (RestoreTarget){.wall_ms = 21000}), "20");
}

/* The last entry that a restore to this time applies, or what is wrong. */
static const char *
end_for(uint64_t wall_ms)
{
	return choose(0, (RestoreTarget){.wall_ms = wall_ms});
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
							"revision 150 and last at revision 350: to give up the writes in "
							"between, use --to-revision 150 instead of --to-time; to keep them, "
							"use --to-revision 350 instead of --to-time");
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
	(void) state;
	add_part(CLUSTER, 1, 10, 0);
	add_part(CLUSTER, 11, 20, 0);
	put_part(part_make_behind(CLUSTER, 11, 30, 15, 0), 11, 30, 0);
	add_part(CLUSTER, 31, 40, 0);
	assert_non_null(strstr(choose(0, newest), "belong to different histories"));
	assert_string_equal(choose(0, (RestoreTarget){.revision = 50}), "5");
	assert_non_null(strstr(replay_after(35, 2, newest), "entry 23 has the terms 2 and 1"));
	assert_string_equal(choose(35, newest), "40");
	add_backup(35);
	assert_non_null(
		strstr(replay(open_archive(NULL, newest, PURPOSE_MANUAL)), "holds two histories"));
}

static void
a_fork_between_two_parts_is_found(void **state)
{
	(void) state;
	put_part(part_make_in_term(CLUSTER, 1, 10, term_tagged(1, 1)), 1, 10, 0);
	put_part(part_make_in_term(CLUSTER, 11, 20, term_tagged(2, 2)), 11, 20, 0);
	assert_string_equal(choose(0, newest), "20");
	put_part(part_make_in_term(CLUSTER, 11, 20, term_tagged(1, 2)), 11, 20, 0);
	assert_non_null(strstr(choose(0, newest), "a and b belong to different histories"));
	assert_string_equal(choose(0, (RestoreTarget){.revision = 100}), "10");
}

/* Entries after the last point may have been written before or after the target time. */
static void
a_target_after_the_end_is_not_reached(void **state)
{
	(void) state;
	add_part(CLUSTER, 1, 22, 0);
	assert_string_equal(choose(0, (RestoreTarget){.revision = 220}), "22");
	assert_string_equal(choose(0, (RestoreTarget){.revision = 221}), "only 22");
	assert_string_equal(end_for(19999), "15");
	assert_string_equal(end_for(20001), "only 20");
}

/* The entries 11 and 12 are of a leader that has logged no point after them. */
static void
writes_without_times_make_a_time_ambiguous(void **state)
{
	(void) state;
	put_part(part_make_behind(CLUSTER, 1, 30, 13, 0), 1, 30, 0);
	assert_string_equal(end_for(11000), "10");
	assert_non_null(strstr(end_for(11001), "at a revision from 100 to 150"));
	assert_string_equal(end_for(19999), "15");
}

/* Even root cannot open a link to itself. */
static void
add_unreadable(const char *name)
{
	char path[PATH_MAX];

	(void) snprintf(path, sizeof(path), "%s/%s", folder, name);
	assert_int_equal(symlink(name, path), 0);
}

static void
unreadable_files_matter_only_after_the_backup(void **state)
{
	(void) state;
	add_backup(5);
	add_unreadable("0000000000000001-000000000000000a.part");
	add_part(CLUSTER, 11, 20, 0);
	assert_non_null(strstr(choose(5, newest), "a.part: file is unreadable"));
	add_backup(10);
	assert_string_equal(replay(open_archive(NULL, newest, PURPOSE_REHEARSAL)), "20");
	assert_int_equal(backup_for((RestoreTarget){.wall_ms = 16000}), 10);
	assert_int_equal(open_archive(NULL, (RestoreTarget){.wall_ms = 6000}, PURPOSE_MANUAL), RUSD_IO);
	assert_non_null(strstr(replay(open_archive(NULL, newest, PURPOSE_CHANGES)), "unreadable"));
	assert_true(archive_skip_unreadable(&archive));
	assert_string_equal(replay(RUSD_OK), "20");
	add_unreadable("000000000000001e.db");
	assert_int_equal(open_archive(NULL, newest, PURPOSE_REHEARSAL), RUSD_IO);
}

static void
add_history(uint32_t sequence, uint64_t id)
{
	char path[PATH_MAX];

	(void) snprintf(subdirectory, sizeof(subdirectory), "%08" PRIu32 "-%016x-%016" PRIx64, sequence,
					1u, id);
	(void) snprintf(path, sizeof(path), "%s/%s", folder, subdirectory);
	assert_int_equal(mkdir(path, 0700), 0);
}

static void
histories_are_not_passed_over_silently(void **state)
{
	const RestoreTarget early = {.revision = 150};

	(void) state;
	add_history(1, 0xa);
	add_backup(5);
	add_part(CLUSTER, 1, 20, 0);
	add_history(2, 0xb);
	add_part(CLUSTER, 31, 40, 0);
	assert_non_null(strstr(replay(open_archive(NULL, newest, PURPOSE_MANUAL)), "but no backup"));
	add_backup(30);
	assert_string_equal(replay(open_archive(NULL, newest, PURPOSE_UNATTENDED)), "40");
	assert_string_equal(warnings, "");
	assert_string_equal(replay(open_archive(NULL, early, PURPOSE_UNATTENDED)), "15");
	assert_non_null(strstr(warnings, "older history"));
	assert_int_equal(archive.highest_revision, 400);
	write_file(ARCHIVE_REFUSED "7", "", 0);
	assert_int_equal(open_archive(NULL, newest, PURPOSE_UNATTENDED), RUSD_INVALID);
	assert_int_equal(open_archive(NULL, newest, PURPOSE_MANUAL), RUSD_INVALID);
	assert_int_equal(open_archive(NULL, newest, PURPOSE_KEYS), RUSD_OK);
}

static void
a_chosen_directory_stands_for_its_own_history(void **state)
{
	(void) state;
	add_history(1, 0xa);
	add_backup(5);
	add_part(CLUSTER, 1, 20, 0);
	write_file(ARCHIVE_REFUSED "7", "", 0);
	add_history(2, 0xb);
	add_backup(10);
	add_part(CLUSTER, 1, 62, 0);
	add_history(3, 0xa);
	write_file(ARCHIVE_CHOSEN, "", 0);
	assert_string_equal(replay(open_archive(NULL, newest, PURPOSE_UNATTENDED)), "20");
	/* Clients of the rival have seen its revisions [restore-8]. */
	assert_int_equal(archive.highest_revision, 602);
	add_part(CLUSTER, 21, 30, 0);
	assert_int_equal(open_archive(NULL, newest, PURPOSE_UNATTENDED), RUSD_DAMAGED);
	assert_int_equal(open_archive(NULL, newest, PURPOSE_MANUAL), RUSD_DAMAGED);
	add_backup(25);
	assert_string_equal(replay(open_archive(NULL, newest, PURPOSE_UNATTENDED)), "30");
	assert_int_equal(backup_for((RestoreTarget){.revision = 70}), 5);
	/* The choice has ended, and the rival has an earlier backup [restore-18]. */
	assert_int_equal(backup_for((RestoreTarget){.revision = 150}), 0);
	assert_non_null(strstr(archive.message, "is ambiguous"));
}

static void
a_refusal_fails_every_restore_without_a_target(void **state)
{
	(void) state;
	add_backup(5);
	add_part(CLUSTER, 1, 20, 0);
	write_file(ARCHIVE_REFUSED "8", "", 0);
	for (ArchivePurpose purpose = PURPOSE_KEYS; purpose <= PURPOSE_REHEARSAL; purpose++)
	{
		const char *end = replay(open_archive(NULL, newest, purpose));

		assert_non_null(strstr(purpose < PURPOSE_MANUAL ? warnings : end, ARCHIVE_REFUSED "8"));
		assert_non_null(strstr(purpose < PURPOSE_MANUAL ? end : archive.message,
							   purpose < PURPOSE_MANUAL ? "20" : "to-revision 200"));
		assert_string_equal(replay(open_archive(NULL, (RestoreTarget){.revision = 200}, purpose)),
							"20");
	}
}

/* The following files get the names that --archive-command would. */
static void
use_prefix(uint64_t id, Lineage lineage)
{
	catalog_make_prefix(subdirectory, id, 0, &lineage);
}

/* [archive-21] */
static void
the_histories_of_a_command_are_told_apart(void **state)
{
	(void) state;
	add_backup(2);
	add_part(CLUSTER, 1, 5, 0);
	use_prefix(0xa, (Lineage){.count = 0});
	add_backup(5);
	add_part(CLUSTER, 6, 60, 0);
	assert_string_equal(replay(open_archive(NULL, newest, PURPOSE_MANUAL)), "60");
	assert_int_equal(backup_for((RestoreTarget){.revision = 30}), 2);
	use_prefix(0xb, (Lineage){.count = 1, .entries = {{1, 0xa, {0, 60}, 100}}});
	add_backup(10);
	add_part(CLUSTER, 11, 20, 0);
	assert_string_equal(replay(open_archive(NULL, newest, PURPOSE_MANUAL)), "20");
	assert_string_equal(replay(open_archive(NULL, (RestoreTarget){.revision = 70}, PURPOSE_MANUAL)),
						"7");
	/* The parent goes on, so its child was a drill. */
	use_prefix(0xa, (Lineage){.count = 0});
	add_part(CLUSTER, 61, 70, 0);
	assert_non_null(
		strstr(replay(open_archive(NULL, newest, PURPOSE_MANUAL)), "several histories"));
}

static void
unfinished_copies_expire(void **state)
{
	static const char *const names[] = {"0000000000000003.db.0a1b2c3d.partial",
										".0000000000000001-0000000000000002.part.00000000000000ff",
										"0000000000000009.db.0a1b2c3d.partial",
										".0000000000000009.db.00000000000000ff", "notes.partial"};
	Storage storage = storage_directory(folder);
	char path[PATH_MAX];

	(void) state;
	storage.writer_id = 1;
	add_backup(2);
	add_backup(5);
	for (size_t i = 0; i < lengthof(names); i++)
		write_file(names[i], "", 0);
	assert_true(archived_expire(&storage, "", NS_PER_S, 1, 0));
	for (size_t i = 0; i < lengthof(names); i++)
	{
		(void) snprintf(path, sizeof(path), "%s/%s", folder, names[i]);
		assert_int_equal(access(path, F_OK) == 0, i >= 2);
	}
}

static void
long_histories_are_listed_in_windows(void **state)
{
	(void) state;
	add_backup(3);
	for (uint64_t first = 1; first < 90; first += 3)
		add_part(CLUSTER, first, first + 2 + first % 2, 0);
	for (parts_max = 7; parts_max > 0; parts_max--)
	{
		assert_string_equal(replay(open_archive(NULL, newest, PURPOSE_UNATTENDED)), "90");
		assert_int_equal(archive.listed.part_count, parts_max);
		assert_string_equal(end_for(52000), "50");
		assert_string_equal(choose(86, newest), "90");
	}
}

static Summary summary;

/* Describes the only history, and returns its ranges. */
static const char *
summarize(void)
{
	static Storage storage;
	static Catalog catalog;
	static char text[256];

	summary_close(&summary);
	catalog_free(&catalog);
	storage = storage_directory(folder);
	assert_true(catalog_read(&catalog, &storage, NULL));
	summary = (Summary){.catalog = &catalog, .depth = SUMMARY_ALL_WAL};
	assert_true(summary_next(&summary));
	text[0] = '\0';
	for (const SummaryRange *range = summary.ranges; range < summary.ranges + summary.range_count;
		 range++)
		(void) snprintf(text + strlen(text), sizeof(text) - strlen(text),
						"%" PRId64 "-%" PRId64 "%s;", range->first_revision, range->last_revision,
						range->has_gap_after ? " gap" : "");
	return text;
}

static void
directories_of_one_history_are_listed_as_one(void **state)
{
	(void) state;
	add_history(1, 0xa);
	add_backup(5);
	add_backup(15);
	add_part(CLUSTER, 1, 10, 0);
	add_part(CLUSTER, 11, 20, 0);
	add_part(CLUSTER, 31, 40, 0);
	add_history(2, 0xa);
	add_backup(15);
	for (uint64_t first = 11; first < 50; first += 10)
		add_part(CLUSTER, first, first + 9, 0);
	assert_string_equal(summarize(), "50-150;150-500;");
	assert_true(summary.backup_count == 2 && summary.part_count == 5 && !summary.has_corrupt);
	assert_string_equal(
		replay(open_archive(NULL, (RestoreTarget){.revision = 140}, PURPOSE_MANUAL)), "14");
	assert_string_equal(
		replay(open_archive(NULL, (RestoreTarget){.revision = 250}, PURPOSE_MANUAL)), "25");
}

/* The members have begun together, and the later directory has no part to compare. */
static void
a_second_directory_with_only_a_backup_is_no_rival(void **state)
{
	(void) state;
	add_history(1, 0xa);
	add_backup(5);
	add_part(CLUSTER, 1, 20, 0);
	add_history(2, 0xa);
	add_backup(5);
	subdirectory[0] = '\0';
	write_file("lineage-2-a-1-a-0-5-0", "", 0);
	assert_string_equal(replay(open_archive(NULL, newest, PURPOSE_UNATTENDED)), "20");
	assert_string_equal(summarize(), "50-200;");
	assert_int_equal(summary.backup_count, 1);
}

#define RESTORED_FROM(id, index) ((Lineage){.count = 1, .entries = {{0, id, {0, index}, 0}}})

/* [archive-21]  Only the seed knows the parent, so the members that join it use another prefix. */
static void
all_prefixes_of_a_history_are_one_wal(void **state)
{
	(void) state;
	use_prefix(0xa, (Lineage){.count = 0});
	add_backup(2);
	add_part(CLUSTER, 1, 10, 0);
	use_prefix(0xb, RESTORED_FROM(0xa, 10));
	add_backup(10);
	add_part(CLUSTER, 11, 20, 0);
	add_part(CLUSTER, 21, 30, 8);
	add_part(CLUSTER, 31, 40, 0);
	use_prefix(0xb, (Lineage){.count = 0});
	add_part(CLUSTER, 21, 30, 0);
	add_part(CLUSTER, 31, 40, 8);
	add_part(CLUSTER, 41, 50, 0);
	for (ArchivePurpose purpose = PURPOSE_KEYS; purpose <= PURPOSE_REHEARSAL; purpose++)
		assert_string_equal(replay(open_archive(NULL, newest, purpose)), "50");
	assert_string_equal(choose(15, newest), "50");
	assert_string_equal(choose(15, (RestoreTarget){.wall_ms = 46000}), "45");
	assert_int_equal(backup_for((RestoreTarget){.revision = 50}), 2);
	assert_string_equal(summarize(), "20-100;");
	assert_true(!summary.is_current && summary_next(&summary) && summary.is_current);
	assert_true(summary.part_count == 4 && summary.range_count == 1 && !summary.has_corrupt);
	assert_false(summary_next(&summary));
	/* Its prefix has the number of its parent's. */
	use_prefix(0x1, RESTORED_FROM(0xb, 50));
	add_backup(50);
	add_part(CLUSTER, 51, 60, 0);
	assert_string_equal(replay(open_archive(NULL, newest, PURPOSE_MANUAL)), "60");
	add_part(CLUSTER, 61, 70, 8);
	assert_string_equal(replay(open_archive(NULL, newest, PURPOSE_MANUAL)),
						"/00000002-0000000000000001-b-0-32-0_000000000000003d-0000000000000046."
						"part: file is truncated");
}

static void
files_without_a_prefix_belong_to_the_log_that_continues_them(void **state)
{
	Storage storage = storage_directory(folder);

	(void) state;
	add_part(CLUSTER, 1, 10, 0);
	add_part(CLUSTER, 11, 20, 0);
	use_prefix(0x1, (Lineage){.count = 0});
	add_part(CLUSTER + 1, 21, 25, 0);
	assert_string_equal(choose(5, newest), "20");
	use_prefix(0xa, RESTORED_FROM(0x1, 25));
	add_backup(22);
	add_part(CLUSTER, 21, 30, 0);
	assert_string_equal(choose(5, newest), "30");
	assert_string_equal(choose(5, (RestoreTarget){.revision = 150}), "15");
	/* The retention of --archive-dir in the same directory leaves the command's files alone. */
	subdirectory[0] = '\0';
	add_backup(30);
	assert_true(archived_expire(&storage, "", NS_PER_S, 1, 0));
	assert_string_equal(
		replay(open_archive(NULL, (RestoreTarget){.revision = 250}, PURPOSE_MANUAL)), "25");
}

static void
files_without_a_prefix_are_no_wal_for_another_cluster(void **state)
{
	(void) state;
	add_part(CLUSTER + 1, 1, 10, 0);
	use_prefix(0xa, (Lineage){.count = 0});
	add_part(CLUSTER + 2, 1, 10, 0);
	assert_non_null(strstr(choose(15, newest), "no history belongs to the backup's cluster"));
}

static void
a_part_of_a_later_level_is_not_corrupt(void **state)
{
	PartBytes part = part_make(CLUSTER, 11, 20);
	PartHeader *header = (PartHeader *) (void *) part.data;

	(void) state;
	add_backup(5);
	add_part(CLUSTER, 1, 10, 0);
	header->version = 1000;
	part_seal(header);
	put_part(part, 11, 20, 0);
	assert_string_equal(summarize(), "50-100 gap;");
	assert_true(summary.has_unreadable && !summary.has_corrupt);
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
		TEST(a_fork_between_two_parts_is_found),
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
		TEST(a_target_after_the_end_is_not_reached),
		TEST(writes_without_times_make_a_time_ambiguous),
		TEST(unreadable_files_matter_only_after_the_backup),
		TEST(histories_are_not_passed_over_silently),
		TEST(a_chosen_directory_stands_for_its_own_history),
		TEST(a_refusal_fails_every_restore_without_a_target),
		TEST(the_histories_of_a_command_are_told_apart),
		TEST(unfinished_copies_expire),
		TEST(long_histories_are_listed_in_windows),
		TEST(directories_of_one_history_are_listed_as_one),
		TEST(a_second_directory_with_only_a_backup_is_no_rival),
		TEST(all_prefixes_of_a_history_are_one_wal),
		TEST(files_without_a_prefix_belong_to_the_log_that_continues_them),
		TEST(files_without_a_prefix_are_no_wal_for_another_cluster),
		TEST(a_part_of_a_later_level_is_not_corrupt),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
